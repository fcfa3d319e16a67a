/*
 * latest_file.h - the saved.h file `latest`: the table of last_events.h, as far as it covers sealed
 * segments.
 *
 *   body    | since_ns of trades, of quotes | number of edges | the edges | entry | entry | ...
 *   entry   | kind | first_ns | amended_ns | place | time_ns | epoch | index | record_ns | slot |
 *           | arrival | symbol | event | enrichment |
 *
 * Numbers are varints, and the last three have their lengths before them. Rivals follow each other.
 * The kinds 2 and 3 are the events of a struct settled, for trades and quotes. Its mark follows
 * each as four numbers, and the index is 0 if no trade stands. Their place is 1, or 0 in a file of
 * release 0.8 or earlier, whose cancels and corrections are settled again.
 *
 * Thread, memory and errors: as saved.h, and the table.
 */
#ifndef SLUICE_STORE_MARKET_LATEST_FILE_H
#define SLUICE_STORE_MARKET_LATEST_FILE_H

#include "query/market/last_events.h"
#include "query/market/saved.h"

#define LATEST_NAME "latest"
#define LATEST_GIVEN_UP                                                                            \
    "the log has too many symbols to save the last event of each, so queries for the latest "      \
    "events search the log: name their symbols"

uint64_t latest_file_records(const struct last_events *t);
/* These two fill an empty table, which stays empty after an error. The file has to fit the log
 * and the withdrawals that the query sees. */
int latest_file_load(struct parts *p, const struct query *q, struct last_events *t,
                     struct saved_head *ret);
int latest_file_parse(struct last_events *t, const void *body, size_t bytes);

/* It begins as zeros and parts, which no other thread uses. */
struct latest_saver {
    struct parts *parts;
    uint64_t history;
    uint64_t last;      /* the file is complete up to here; 0: it is not, or that is not known */
    uint64_t bytes;     /* of its body */
    uint64_t index_min; /* of its events */
    unsigned *frames;   /* that the job may still download; may be NULL */
    bool has_given_up;  /* there are too many symbols */
};

/* Brings the file up to date if that is worth the write. q: for the whole committed log. Returns 0,
 * 1 if its deadline has left some work, -EAGAIN if the log cannot be read yet, -EREMOTEIO if the
 * search has failed or was stopped, or an error of the write. */
[[nodiscard]] int latest_file_save(struct latest_saver *s, const struct query *q);

#endif
