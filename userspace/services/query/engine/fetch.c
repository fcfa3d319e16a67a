/*
 * fetch.c - see fetch.h.
 */
#include "query/engine/fetch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "query/index/risk/risk.h"

int fetch_buffer_init(struct fetch_buffer *b)
{
    b->owner = NULL;
    b->record = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX + FETCH_EVENT_BYTES);
    if (b->record == NULL)
        return -ENOMEM;
    b->event = (uint8_t *)b->record + LOG_RECORD_BYTES_MAX;
    return 0;
}

void fetch_buffer_fini(struct fetch_buffer *b)
{
    free(b->record);
    b->record = NULL;
}

void fetch_init(struct fetch *f, struct part *part, const struct part_index *x,
                struct fetch_buffer *b)
{
    f->part = part;
    f->index = x->index;
    f->frame = x->frame;
    f->buffer = b;
    f->file.fd = -1;
    f->index_is_bad = false;
    f->known = false;
    f->rows.number = f->sums.number = f->scores.number = 0;
}

void fetch_fini(struct fetch *f)
{
    sealed_close(&f->file);
    if (f->buffer != NULL && f->buffer->owner == f)
        f->buffer->owner = NULL;
}

static int read_whole(struct fetch *f)
{
    const void *payload;
    int e = 0;

    f->buffer->owner = NULL;
    if (f->frame != NULL) {
        f->record = f->frame->record[f->number].record;
        payload = f->frame->record[f->number].payload;
    } else {
        e = sealed_read_record(&f->file, f->row.page * (uint64_t)LOG_ALIGN,
                               f->part->first + f->number, f->buffer->record, &f->record, &payload);
    }
    if (e == 0 && f->record.type == LOG_EVENTS)
        e = block_view(&f->view, payload, f->record.payload_bytes) == 0 ? 0 : -EILSEQ;
    if (e < 0)
        return e;
    f->header = *f->view.header;
    f->sum = index_block_sum(&f->header); /* the rest may be read alone, once the buffer is lost */
    f->alone = 0;
    f->buffer->owner = f;
    return 0;
}

/* Takes the buffer over if it has the record. The fetches of several busy symbols take turns within
 * each record. */
static bool take_buffer(struct fetch *f)
{
    const struct fetch *other = f->buffer->owner;

    if (other == NULL || !other->known || other->part != f->part || other->number != f->number ||
        f->frame != NULL)
        return false;
    f->record = other->record;
    f->header = other->header;
    f->sum = other->sum;
    f->view = other->view;
    f->buffer->owner = f;
    return true;
}

/* Does the record have its events where the index says? Nothing else in the header is checked
 * yet. */
static bool header_fits(const struct fetch *f)
{
    uint32_t bytes = f->record.payload_bytes, desc = f->header.desc_offset;

    return f->record.type == LOG_EVENTS && bytes == f->row.payload_bytes &&
           f->header.events == f->row.events && desc <= bytes &&
           f->header.events <= (bytes - desc) / sizeof(struct block_desc);
}

static int take_record(struct fetch *f, int dir, uint32_t number, uint32_t near)
{
    int e = f->frame == NULL && f->file.fd < 0 ? sealed_open(&f->file, dir, &f->part->segment) : 0;

    f->known = false;
    if (f->buffer->owner == f)
        f->buffer->owner = NULL;
    if (e == 0) {
        e = index_get_record_next(f->index, &f->rows, number, &f->row);
        f->index_is_bad = e == -EILSEQ;
    }
    if (e == 0 && f->row.events == 0)
        e = -ENOENT;
    if (e < 0)
        return e;
    f->number = number;
    f->alone = 0;
    if (take_buffer(f)) {
        e = 0;
    } else if (near >= FETCH_ALONE_MAX || f->frame != NULL) {
        e = read_whole(f);
    } else {
        e = sealed_read_header(&f->file, f->row.page * (uint64_t)LOG_ALIGN, f->part->first + number,
                               &f->record, &f->header, sizeof f->header);
        f->sum = index_block_sum(&f->header);
    }
    if (e == 0 && !header_fits(f))
        e = -EILSEQ;
    f->known = e == 0;
    return e;
}

/* Reads the pieces of the block that have these bytes. Returns 1 when one does not fit its sum. */
static int read_pieces(struct fetch *f, uint32_t at, uint32_t bytes, const uint8_t **ret)
{
    const uint32_t all = f->record.payload_bytes,
                   first = at / INDEX_PIECE_BYTES * INDEX_PIECE_BYTES;
    uint32_t end = (at + bytes + INDEX_PIECE_BYTES - 1) / INDEX_PIECE_BYTES * INDEX_PIECE_BYTES;
    int e;

    if (at + (uint64_t)bytes > all)
        return 1;
    end = end < all ? end : all;
    e = sealed_read(&f->file, f->row.page * (uint64_t)LOG_ALIGN, f->record.index, first,
                    f->buffer->event, end - first);
    for (uint32_t i = first; e == 0 && i < end; i += INDEX_PIECE_BYTES) {
        uint32_t sum;

        e = index_get_sum_next(f->index, &f->sums,
                               (uint64_t)f->row.first_sum + i / INDEX_PIECE_BYTES, &sum);
        f->index_is_bad = e == -EILSEQ;
        if (e == 0 && index_piece_sum(f->sum, f->buffer->event + (i - first), end - i) != sum)
            return 1;
    }
    *ret = f->buffer->event + (at - first);
    return e;
}

/* An index before version 4 has a sum for each event: of the block's header, the descriptor and the
 * event. Returns 1 when it does not fit. */
static int read_alone_old(struct fetch *f, uint32_t slot, struct event_out *ret)
{
    const uint64_t offset = f->row.page * (uint64_t)LOG_ALIGN;
    struct block_desc desc;
    uint32_t sum;
    int e = index_get_sum_next(f->index, &f->sums, (uint64_t)f->row.first_event + slot, &sum);

    f->index_is_bad = e == -EILSEQ;
    if (e == 0)
        e = sealed_read(&f->file, offset, f->record.index,
                        f->header.desc_offset + slot * sizeof desc, &desc, sizeof desc);
    if (e == 0 && desc.offset + (uint64_t)desc.bytes > f->record.payload_bytes)
        return 1;
    if (e == 0)
        e = sealed_read(&f->file, offset, f->record.index, desc.offset, f->buffer->event,
                        desc.bytes);
    if (e == 0 && crc32c(crc32c(f->sum, &desc, sizeof desc), f->buffer->event, desc.bytes) != sum)
        return 1;
    if (e == 0)
        event_out_make(ret, &f->record, &f->header, &desc, slot, f->buffer->event);
    return e;
}

static int read_alone(struct fetch *f, uint32_t slot, struct event_out *ret)
{
    struct block_desc desc;
    const uint8_t *data;
    int e;

    if (f->index->header.version < 4)
        return read_alone_old(f, slot, ret);
    e = read_pieces(f, f->header.desc_offset + slot * (uint32_t)sizeof desc, sizeof desc, &data);
    if (e != 0)
        return e;
    memcpy(&desc, data, sizeof desc);
    e = read_pieces(f, desc.offset, desc.bytes, &data);
    if (e == 0)
        event_out_make(ret, &f->record, &f->header, &desc, slot, data);
    return e;
}

int fetch_without_score(struct fetch *f, int dir, uint32_t record, uint32_t slot, uint32_t near,
                        struct event_out *ret)
{
    int e = 0;

    if (!f->known || f->number != record)
        e = take_record(f, dir, record, near);
    if (e == 0 && slot >= f->header.events)
        e = -ENOENT;
    if (e == 0 && f->buffer->owner != f && f->frame == NULL && !take_buffer(f)) {
        if (f->alone++ < FETCH_ALONE_MAX && (e = read_alone(f, slot, ret)) != 1)
            return e;
        /* If the event did not fit, the record's own checksum shows whether the log or the index is
         * damaged. */
        f->index_is_bad = e == 1;
        e = read_whole(f);
        if (e == 0 && f->index_is_bad && part_has_file(f->part))
            return -EILSEQ;
        f->index_is_bad = false;
    }
    if (e == 0)
        event_out_init(ret, &f->record, &f->view, slot);
    return e;
}

int fetch_event(struct fetch *f, int dir, uint32_t record, uint32_t slot, uint32_t near,
                struct event_out *ret)
{
    int e = fetch_without_score(f, dir, record, slot, near, ret);
    uint8_t score;

    if (e < 0)
        return e;
    e = index_get_scores(f->index, &f->scores, f->row.first_event + slot, 1, &score);
    f->index_is_bad = e == -EILSEQ;
    if (e == 0 && score != RISK_UNKNOWN)
        event_out_add_risk(ret, score);
    return e;
}

int fetch_copy(struct fetch *f, const struct index_event *event, struct event_out *ret)
{
    const struct copy *copy = event->copy;
    const struct block_desc desc = { .timestamp_ns = event->time_ns,
                                     .receive_delta_ns = copy->receive_delta_ns,
                                     .bytes = (uint16_t)copy_event(copy, event->time_ns,
                                                                   f->buffer->event),
                                     .session_flags = copy->session_flags };
    struct log_record record = { .index = f->part->first + event->record, .type = LOG_EVENTS };
    struct block_header header;
    struct index_record row;
    int e = index_get_record_next(f->index, &f->rows, event->record, &row);

    f->index_is_bad = e == -EILSEQ || (e == 0 && event->slot >= row.events);
    if (e < 0 || f->index_is_bad)
        return e < 0 ? e : -EILSEQ;
    record.term = row.term;
    record.time_ns = row.record_time_ns;
    header.events = row.events;
    header.receive_time_ns = row.receive_time_ns;
    header.node = row.node;
    header.region = row.region;
    event_out_make(ret, &record, &header, &desc, event->slot, f->buffer->event);
    if (copy->score != RISK_UNKNOWN)
        event_out_add_risk(ret, copy->score);
    return 0;
}

int fetch_one(struct fetch_buffer *b, struct parts *p, uint64_t index, uint32_t slot,
              struct event_out *ret, uint64_t *ret_epoch)
{
    struct part *part = parts_find(p, index);
    struct frame_reader reader = { .dir = parts_dir(p) };
    struct part_index x = { 0 };
    struct fetch f;
    int e;

    if (part == NULL)
        return -ENOENT;
    e = part->form == PART_INDEXED ? part_index_open(&x, &reader, part) : -ENOENT;
    if (e == 0) {
        fetch_init(&f, part, &x, b);
        e = fetch_without_score(&f, parts_dir(p), (uint32_t)(index - part->first), slot, 0, ret);
        if (e == 0)
            *ret_epoch = f.record.term >> CLUSTER_EPOCH_SHIFT;
        fetch_fini(&f);
    }
    part_index_close(&x);
    parts_put_one(part);
    return e;
}

int fetch_record(struct fetch *f, int dir, uint32_t record)
{
    return take_record(f, dir, record, BLOCK_EVENTS_MAX);
}
