/*
 * gaps_dir.c - computes the gaps of a data directory, a backup or a bucket from its records.
 */
#include "cli/files/gaps_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/files/state_dir.h"
#include "query/index/state.h"

#define PROBED_RECORDS 64u

struct reading {
    struct log_reader *reader;
    void *buf;
    uint64_t index; /* the gaps are those up to here */
    struct cluster_gaps *gaps;
};

static void take_state(struct reading *r, const struct cluster_checkpoint *k)
{
    gaps_copy(r->gaps, &k->gaps);
    r->index = k->message.index;
}

static bool take_checkpoint(struct reading *r, int dir, uint64_t last)
{
    struct cluster_checkpoint *k = state_dir_checkpoint(dir, r->index, last);

    if (k == NULL)
        return false;
    take_state(r, k);
    free(k);
    return true;
}

/* The names of a segment's files begin with its first index. */
static bool has_one_segment(int dir)
{
    glob_t found = { 0 };
    char pattern[64];
    const size_t name = (size_t)snprintf(pattern, sizeof pattern, "/proc/self/fd/%d/0*", dir) - 2;
    bool is_one = glob(pattern, 0, NULL, &found) == 0;

    is_one = is_one && strtoull(found.gl_pathv[0] + name, NULL, 16) ==
                           strtoull(found.gl_pathv[found.gl_pathc - 1] + name, NULL, 16);
    globfree(&found);
    return is_one;
}

static int apply_records(struct reading *r, uint64_t first, uint64_t last)
{
    struct log_record record;
    struct block_view view;
    const void *payload;
    int e = 0;

    log_reader_bound(r->reader, last);
    for (uint64_t i = first; i <= last && e == 0; i++) {
        e = log_reader_get(r->reader, i, r->buf, LOG_RECORD_BYTES_MAX, &record, &payload);
        if (e == 0 && record.type == LOG_EVENTS)
            e = block_view(&view, payload, record.payload_bytes);
        if (e == 0)
            gaps_apply(r->gaps, NULL, &record, payload);
    }
    return e;
}

int gaps_dir_read(const char *log, bool in_passing, uint64_t last, struct cluster_gaps *ret)
{
    struct reading r = { .buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX), .gaps = ret };
    const int dir = open(log, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int e = dir < 0 ? -errno : r.buf == NULL ? -ENOMEM : log_reader_open(&r.reader, log);
    struct cluster_checkpoint *base = NULL;
    bool reads_all = true;

    cluster_gaps_clear(ret);
    if (e == 0 && state_read_base(dir, &base) == 0)
        take_state(&r, base);
    if (e == 0 && !take_checkpoint(&r, dir, last) && in_passing && ret->runs == 0 &&
        last > r.index + PROBED_RECORDS && !has_one_segment(dir)) {
        e = apply_records(&r, last - PROBED_RECORDS + 1, last);
        reads_all = ret->runs > 0;
        cluster_gaps_clear(ret);
    }
    if (e == 0 && reads_all)
        e = apply_records(&r, r.index + 1, last);
    if (r.reader != NULL)
        log_reader_close(r.reader);
    if (dir >= 0)
        close(dir);
    free(base);
    free(r.buf);
    return e;
}
