/*
 * copy_compare.c - tells whose log a directory has, and the digest of its chain at a record. With
 * these, a backup proves that it reads the right log, and that this log continues the copy.
 *
 * Thread: one.  Memory: SCAN_BYTES during a call.  Errors: a negative errno, as copy.h lists them.
 */
#include "cluster/copy/copy.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/disk/base.h"
#include "cluster/write/log_private.h"
#include "cluster/log/state.h"

int log_copy_is_of(struct disk *d, const uint8_t id[16], uint32_t node)
{
    struct node_state s;
    int e = twoslot_peek(d, STATE_NAME, STATE_MAGIC, &s, STATE_BYTES_PLAIN);

    assert(node != 0); /* that is the node of a finished copy */
    if (e == -EILSEQ)
        e = twoslot_peek(d, STATE_NAME, STATE_MAGIC, &s, sizeof s);
    if (e < 0)
        return e == -ENOENT ? 0 : e;
    return s.node == node && memcmp(s.cluster_id, id, sizeof s.cluster_id) == 0;
}

/* Reads a segment up to that record, or as far as it has good ones, and leaves the scan there. */
static int scan_to(struct scan *scan, struct disk *d, const struct segment *s, uint64_t index)
{
    void *buf = aligned_alloc(LOG_ALIGN, SCAN_BYTES);
    enum scan_result r = SCAN_RECORD;
    const struct record_header *h;
    int e;

    assert(s->first <= index);
    *scan = (struct scan){ .file = -1 };
    e = buf != NULL ? scan_open(scan, d, s, false, buf) : -ENOMEM;
    if (e < 0)
        scan->index = s->first;
    while (e == 0 && r == SCAN_RECORD && scan->index <= index)
        r = scan_next(scan, &h);
    scan_close(scan);
    free(buf);
    if (e == 0 && r == SCAN_BAD)
        e = scan->ahead.failure;
    return e < 0 ? e : r == SCAN_RECORD ? 0 : r == SCAN_BAD ? -EILSEQ : -ENOENT;
}

static void take_place(struct log_origin *ret, const struct scan *scan)
{
    assert(scan->index > scan->segment.first);
    *ret = (struct log_origin){ .index = scan->index - 1,
                                .term = scan->term,
                                .time_ns = scan->time_ns };
    memcpy(ret->digest, scan->digest, SHA256_BYTES);
}

static int place_in_segments(struct disk *d, uint64_t index, struct log_origin *ret,
                             char error[LOG_ERROR_BYTES])
{
    char name[SEGMENT_NAME_BYTES];
    struct segment_list list;
    struct scan scan;
    int e = segment_list_read(&list, d);
    size_t n;

    if (e < 0)
        return e;
    for (n = list.n; n > 0 && list.at[n - 1].first > index; n--) {
    }
    e = n > 0 ? scan_to(&scan, d, &list.at[n - 1], index) : -ENOENT;
    if (e == 0)
        take_place(ret, &scan);
    if (e == -EILSEQ) {
        segment_name(&list.at[n - 1], name);
        snprintf(error, LOG_ERROR_BYTES, "%s, offset %" PRIu64 ", record %" PRIu64 ": %s", name,
                 scan.offset, scan.index, scan.why);
    }
    segment_list_fini(&list);
    return e;
}

int log_copy_place(struct disk *d, uint64_t index, struct log_origin *ret,
                   char error[LOG_ERROR_BYTES])
{
    struct log_base base;
    int e;

    assert(index > 0);
    error[0] = '\0';
    e = place_in_segments(d, index, ret, error);
    /* The base is read last, because a node writes it before it removes segments. */
    if (e == -ENOENT && base_read(d, &base) >= 0) {
        free(base.state);
        e = index == base.at.index ? 0 : index < base.at.index ? -ESTALE : -ENOENT;
        if (e == 0)
            *ret = base.at;
    }
    if (e < 0 && error[0] == '\0')
        snprintf(error, LOG_ERROR_BYTES, "record %" PRIu64 ": %s", index,
                 e == -ENOENT || e == -ESTALE ? "the record is missing" : tiers_strerror(e));
    return e;
}

int log_copy_end(struct disk *d, struct log_origin *ret)
{
    struct segment_list list;
    struct scan scan;
    int e = segment_list_read(&list, d);

    if (e < 0)
        return e;
    e = -ENOENT;
    for (size_t n = list.n; e == -ENOENT && n > 0; n--) {
        e = scan_to(&scan, d, &list.at[n - 1], UINT64_MAX);
        assert(e < 0); /* no record has that index */
        if (e == -ENOENT || e == -EILSEQ)
            e = scan.index > list.at[n - 1].first ? 0 : -ENOENT;
    }
    if (e == 0)
        take_place(ret, &scan);
    segment_list_fini(&list);
    return e;
}

/* The base is read last, because a node writes it before it removes segments. */
bool log_copy_lacks_beginning(struct disk *d, char error[LOG_ERROR_BYTES])
{
    struct segment_list list;
    int e = segment_list_read(&list, d);
    const uint64_t first = e == 0 && list.n > 0 && list.archived_first == 0 ? list.at[0].first : 0;
    uint64_t base = 0;

    segment_list_fini(&list);
    e = first > 1 ? base_read_index(d, &base) : 0;
    snprintf(error, LOG_ERROR_BYTES, "the records %" PRIu64 " to %" PRIu64 " are missing", base + 1,
             first - 1);
    return (e == 0 || e == -ENOENT) && base + 1 < first;
}

bool log_copy_lacks_end(struct disk *d, char error[LOG_ERROR_BYTES])
{
    struct mark m = { 0 };
    struct log_origin end;
    int e = twoslot_peek(d, SEGMENT_MARK, MARK_MAGIC, &m, sizeof m);

    if (e < 0 || m.durable == 0)
        return false;
    e = log_copy_place(d, m.durable, &end, error);
    return e == -ENOENT || e == -EILSEQ;
}
