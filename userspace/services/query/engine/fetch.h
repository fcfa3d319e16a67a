/*
 * fetch.h - reads one record of a segment where its index says, through the page cache, and checks
 * it.
 *
 * Thread:  a buffer has one owner.
 * Errors:  -EILSEQ: the log is damaged there, or was cut. -ENOENT: there is no such event, or no
 *          such segment any more.
 */
#ifndef SLUICE_STORE_QUERY_FETCH_H
#define SLUICE_STORE_QUERY_FETCH_H

#include "query/engine/parts.h"
#include "store/event_out.h"

struct fetch_buffer {
    void *record; /* LOG_RECORD_BYTES_MAX */
};

int fetch_buffer_init(struct fetch_buffer *b);
void fetch_buffer_fini(struct fetch_buffer *b);

/* The payload is borrowed from the buffer. */
int fetch_record(struct fetch_buffer *b, const struct sealed_file *segment, uint64_t index,
                 const struct index_record *row, struct log_record *ret, const void **ret_payload);

/* Reads a single event of the log by its place, and its record's epoch. The event is borrowed from
 * the buffer. Never waits for queries, so it returns -ENOENT also when parts_find() does not know
 * the place, and for a packed segment. */
int fetch_one(struct fetch_buffer *b, struct parts *p, uint64_t index, uint32_t slot,
              struct event_out *ret, uint64_t *ret_epoch);

#endif
