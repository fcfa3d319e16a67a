/*
 * copy_state.c - makes a copied log the beginning of a cluster: the log's id, and the file `state`.
 * See copy.h.
 */
#include "cluster/copy/copy.h"

#include <errno.h>
#include <pb_decode.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/disk/base.h"
#include "cluster/write/log_private.h"
#include "cluster/log/state.h"
#include "proto/entry.pb.h"

#define GENESIS_INDEX_MIN 2u /* after the first members */

static_assert(sizeof((struct node_state *)0)->log_id == COPY_LOG_ID_BYTES, "the same id");

static int take_genesis(const struct record_header *h, const uint8_t before[SHA256_BYTES],
                        uint8_t ret[COPY_LOG_ID_BYTES])
{
    pb_istream_t in = pb_istream_from_buffer((const void *)(h + 1), h->agreed.payload_bytes);
    sluice_v1_Genesis g = sluice_v1_Genesis_init_zero;
    uint8_t digest[SHA256_BYTES];

    assert(h->agreed.type == LOG_GENESIS);
    if (!pb_decode_ex(&in, sluice_v1_Genesis_fields, &g, PB_DECODE_NULLTERMINATED))
        return -EILSEQ;
    sha256(digest, g.cluster_id, sizeof g.cluster_id, NULL, 0);
    if (memcmp(digest, before, SHA256_BYTES) != 0)
        return -EILSEQ;
    memcpy(ret, g.cluster_id, COPY_LOG_ID_BYTES);
    return 0;
}

/* As log_copy_id(), for a log whose first records are removed. */
static int id_of_base(struct disk *d, uint8_t ret[COPY_LOG_ID_BYTES], uint64_t *ret_index)
{
    struct log_base b;
    int e = base_read(d, &b);

    if (e < 0)
        return e;
    memcpy(ret, b.log_id, COPY_LOG_ID_BYTES);
    *ret_index = b.at.index;
    free(b.state);
    return 0;
}

int log_copy_id(struct disk *d, uint8_t ret[COPY_LOG_ID_BYTES], uint64_t *ret_index)
{
    struct scan scan = { .file = -1 };
    const struct record_header *h;
    struct segment_list list;
    int e = id_of_base(d, ret, ret_index);
    void *buf;

    if (e == 0 && segment_list_read(&list, d) == 0) { /* archived segments lie below the base */
        if (list.n > 0 && list.at[0].tier == SEGMENT_COLD)
            *ret_index = list.at[0].first > 1 ? list.at[0].first - 1 : GENESIS_INDEX_MIN;
        segment_list_fini(&list);
    }
    if (e != -ENOENT)
        return e;
    buf = aligned_alloc(LOG_ALIGN, SCAN_BYTES);
    e = buf != NULL ? segment_list_read(&list, d) : -ENOMEM;
    if (e < 0) {
        free(buf);
        return e;
    }
    e = list.n > 0 && list.at[0].first == 1 ? scan_open(&scan, d, &list.at[0], false, buf)
                                            : -ENOENT;
    /* No event is accepted before this is durable. */
    while (e == 0) {
        if (scan_next(&scan, &h) != SCAN_RECORD || h->agreed.type == LOG_EVENTS)
            e = -ENOENT;
        else if (h->agreed.type == LOG_GENESIS)
            break;
    }
    if (e == 0)
        e = take_genesis(h, scan.header.before, ret);
    if (e == 0)
        *ret_index = h->agreed.index;
    scan_close(&scan);
    segment_list_fini(&list);
    free(buf);
    return e;
}

int log_copy_look(struct disk *d)
{
    struct node_state s;
    int e = twoslot_peek(d, STATE_NAME, STATE_MAGIC, &s, sizeof s);

    if (e < 0)
        return e == -EILSEQ ? COPY_NONE_THERE : e; /* other logs have a shorter state */
    return s.copied ? COPY_FINISHED : COPY_BEGUN;
}

int log_copy_finish(struct disk *d, const uint8_t log_id[COPY_LOG_ID_BYTES], uint64_t term)
{
    struct node_state s = { .term = term, .copied = 1 }, there;
    struct twoslot t;
    int e = log_copy_look(d);

    assert(segment_epoch(term) > 0);
    if (e != -ENOENT && e != COPY_FINISHED)
        return e < 0 ? e : -EEXIST;
    memcpy(s.log_id, log_id, sizeof s.log_id);
    there = s;
    e = twoslot_open(&t, d, STATE_NAME, STATE_MAGIC, &there, sizeof there);
    if (e < 0)
        return e;
    if (memcmp(&there, &s, sizeof s) != 0) /* of a copy before, which may have been another log's */
        e = twoslot_write(&t, &s, sizeof s);
    twoslot_close(&t);
    return e < 0 ? e : 0;
}
