/*
 * entries.h - what settings, rules and other entries of the log say about operators' requests.
 *
 * Thread:  any.
 */
#ifndef SLUICE_AUDIT_TRAIL_ENTRIES_H
#define SLUICE_AUDIT_TRAIL_ENTRIES_H

#include "cluster/log/log.h"

struct audit_entry {
    uint64_t index, time_ns;
    char actor[80], what[600];
    const char *result; /* empty: it begins here; NULL: there is no result */
    int error;
};

struct audit_sink {
    void (*each)(void *arg, const struct audit_entry *e);
    void *arg;
};

/* Gives all that the record has, which may be nothing. Returns 0 or -EBADMSG. */
int audit_entries(const struct log_record *r, const void *payload, const struct audit_sink *to);

#endif
