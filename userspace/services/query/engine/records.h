/*
 * records.h - reads the records of a run's parts by their indexes, for readers in the order of the
 * log and for single events. A plain segment is read record by record, and a pack frame by frame.
 *
 * Thread:  that of the run.
 * Memory:  one record or one frame.
 * Errors:  as query.h. -ENOENT: the log has no such record.
 */
#ifndef SLUICE_QUERY_ENGINE_RECORDS_H
#define SLUICE_QUERY_ENGINE_RECORDS_H

#include "query/engine/fetch.h"
#include "query/engine/run.h"

/* It begins as zeros and a run. */
struct record_reader {
    struct run *run;
    struct part *segment; /* NULL: none is open */

    struct part_index of; /* these five: of a plain segment */
    struct sealed_file file;
    struct fetch_buffer buffer;
    struct index_record row; /* of the record that was read last */
    struct index_cache rows, scores;

    struct sealed_pack pack; /* these four: of a packed one */
    const struct pack_frame *frame;
    struct cached_frame *records;
    struct unpacked *pack_scores;
};

void record_reader_fini(struct record_reader *r); /* it can be used again */

/* Records that can only be read together, as far as they are known without that. */
struct record_range {
    uint64_t first, next;
    uint64_t first_ns, last_ns; /* when the log took them */
    uint64_t events, time_min, time_max;
};

int records_range(struct record_reader *r, uint64_t index, struct record_range *ret);
/* The payload is borrowed until the next call. */
int records_get(struct record_reader *r, uint64_t index, struct log_record *ret,
                const void **ret_payload);
/* Adds the risk score, if it is known, to an event of the record that was read last. */
int records_add_score(struct record_reader *r, struct event_out *event);

#endif
