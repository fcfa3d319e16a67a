/*
 * learn.h - reads the times of events from the log for the dedupe index, because runs of release
 * 0.1 do not have them.
 *
 * Thread:  the store's working thread.
 * Memory:  a record, and a reader of the log, while there is something to learn.
 */
#ifndef SLUICE_STORE_STATE_LEARN_H
#define SLUICE_STORE_STATE_LEARN_H

#include "store/dedupe/dedupe.h"

struct log_reader;

struct learner {
    struct log_reader *reader; /* NULL: nothing is being learned */
    void *buf;
    uint64_t next, to;
    uint64_t retry_ns; /* time of the next try, after a record could not be read */
};

/* Reads some of the log in log_dir. Returns 1, or 0 when there is nothing to learn now. A record
 * that cannot be read is tried again later, because another part of the node repairs it or ends the
 * node. */
int learner_do_work(struct learner *l, struct dedupe *d, const char *log_dir);
void learner_stop(struct learner *l);

#endif
