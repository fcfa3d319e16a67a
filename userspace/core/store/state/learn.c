/*
 * learn.c - see learn.h.
 */
#include "store/state/learn.h"

#include <errno.h>
#include <stdlib.h>

#include "base/clock.h"
#include "cluster/log/block.h"
#include "cluster/log/log.h"

#define STEP_RECORDS 64u
#define RETRY_NS     (10 * NS_PER_S)

static int begin(struct learner *l, const char *log_dir, uint64_t to)
{
    learner_stop(l);
    l->buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    if (l->buf == NULL || log_reader_open(&l->reader, log_dir) < 0)
        return -EAGAIN;
    log_reader_bound(l->reader, to);
    l->to = to;
    return 0;
}

static int learn_record(struct learner *l, struct dedupe *d)
{
    struct log_record record;
    struct block_view v;
    const void *payload;
    int e = log_reader_get(l->reader, l->next, l->buf, LOG_RECORD_BYTES_MAX, &record, &payload);

    if (e < 0 || record.type != LOG_EVENTS)
        return e;
    if (block_view(&v, payload, record.payload_bytes) < 0)
        return -EILSEQ;
    for (uint32_t i = 0; i < v.header->events; i++)
        dedupe_learn(d, v.desc[i].timestamp_ns);
    return 0;
}

int learner_do_work(struct learner *l, struct dedupe *d, const char *log_dir)
{
    uint64_t from, to;
    int e = 0;

    if (clock_monotonic_ns() < l->retry_ns)
        return 0;
    if (!dedupe_untimed(d, &from, &to)) {
        learner_stop(l);
        return 0;
    }
    if (l->reader == NULL || l->to != to)
        e = begin(l, log_dir, to);
    if (l->next < from) /* the log's beginning may have moved */
        l->next = from;
    for (unsigned i = 0; i < STEP_RECORDS && l->next <= l->to && e == 0; i++) {
        e = learn_record(l, d);
        l->next += e == 0;
    }
    if (e < 0) {
        learner_stop(l);
        l->retry_ns = clock_monotonic_ns() + RETRY_NS;
        return 0;
    }
    if (l->next > l->to) {
        dedupe_learned(d);
        learner_stop(l);
    }
    return 1;
}

void learner_stop(struct learner *l)
{
    log_reader_close(l->reader);
    free(l->buf);
    *l = (struct learner){ .reader = NULL };
}
