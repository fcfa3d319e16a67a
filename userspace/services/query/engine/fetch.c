/*
 * fetch.c - see fetch.h.
 */
#include "query/engine/fetch.h"

#include <errno.h>
#include <stdlib.h>

#include "query/engine/packs.h"

int fetch_buffer_init(struct fetch_buffer *b)
{
    b->record = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    return b->record != NULL ? 0 : -ENOMEM;
}

void fetch_buffer_fini(struct fetch_buffer *b)
{
    free(b->record);
    b->record = NULL;
}

int fetch_record(struct fetch_buffer *b, const struct sealed_file *segment, uint64_t index,
                 const struct index_record *row, struct log_record *ret, const void **ret_payload)
{
    const int e = sealed_read_record(segment, row->page * (uint64_t)LOG_ALIGN, index, b->record,
                                     ret, ret_payload);

    /* After a cut of the log, another record may stand in the place of the one that was indexed. */
    return e ?: ret->term == row->term && ret->payload_bytes == row->payload_bytes ? 0 : -EILSEQ;
}

int fetch_one(struct fetch_buffer *b, struct parts *p, uint64_t index, uint32_t slot,
              struct event_out *ret, uint64_t *ret_epoch)
{
    struct part *part = parts_find(p, index);
    struct sealed_file file = { .fd = -1 };
    struct part_index x = { 0 };
    struct log_record record;
    struct index_record row;
    const void *payload;

    if (part == NULL)
        return -ENOENT;
    const int e = (part->form == PART_INDEXED ? part_index_open(&x, parts_dir(p), part) : -ENOENT)
                      ?: index_get_record(x.index, (uint32_t)(index - part->first), &row)
                      ?: sealed_open(&file, parts_dir(p), &part->segment)
                      ?: fetch_record(b, &file, index, &row, &record, &payload)
                      ?: event_out_find(ret, &record, payload, slot);

    if (e == 0)
        *ret_epoch = record.term >> CLUSTER_EPOCH_SHIFT;
    sealed_close(&file);
    part_index_close(&x);
    parts_put_one(part);
    return e;
}
