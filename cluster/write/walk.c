/*
 * walk.c - see walk.h.
 */
#include "cluster/write/walk.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/write/log_private.h"

bool log_segment_from(const struct log *l, uint64_t first, struct segment *ret)
{
    const struct segment *s = segment_list_find(&l->segments, first);

    assert(first > 0);
    if (s == NULL || s->first != first)
        return false;
    *ret = *s;
    return true;
}

static int walk(struct scan *s, log_replay_fn record, void *arg)
{
    const struct record_header *h;
    struct log_record r;
    enum scan_result result;
    int e = 0;

    while (e == 0 && (result = scan_next(s, &h)) == SCAN_RECORD) {
        record_decode(h, &r);
        e = record(arg, &r, h + 1);
    }
    return e == 0 && !s->ended ? -EILSEQ : e;
}

int log_walk_segment(struct disk *d, const struct segment *s, struct log_origin *at,
                     log_replay_fn record, void *arg)
{
    struct scan scan = { .file = -1 };
    void *buf = aligned_alloc(LOG_ALIGN, SCAN_BYTES);
    int e = buf != NULL ? scan_open(&scan, d, s, false, buf) : -ENOMEM;

    if (e == 0 &&
        (s->first != at->index + 1 || memcmp(scan.header.before, at->digest, SHA256_BYTES) != 0))
        e = -EILSEQ;
    if (e == 0) {
        scan.term = at->term;
        scan.time_ns = at->time_ns;
        e = walk(&scan, record, arg);
    }
    assert(e != 0 || (scan.index > s->first && scan.term >= at->term));
    if (e == 0) {
        *at = (struct log_origin){ scan.index - 1, scan.term, scan.time_ns, { 0 } };
        memcpy(at->digest, scan.digest, SHA256_BYTES);
    }
    scan_close(&scan);
    free(buf);
    return e;
}
