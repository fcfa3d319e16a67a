/*
 * latest_file.h - the file `latest` in the log's directory: the table of last_events.h, as far as
 * it covers sealed segments. Like an index, it is derived and may be deleted.
 *
 *   | struct latest_head | body, which is an encrypted_file.h if the node has keys |
 *
 *   body    | since_ns of trades, of quotes | number of edges | the edges | entry | entry | ...
 *   entry   | kind | first_ns | amended_ns | place | time_ns | epoch | index | record_ns | slot |
 *           | arrival | symbol | event | enrichment |
 *
 * Numbers are varints, and the last three have their lengths before them. Rivals follow each other.
 *
 * The anchor is a hash of the chain's digest and the time at the record `last`, the origin of the
 * risk scores there, and the lost packs. So a file of another log, or from before a cut, is not
 * used. Its reader applies retention with last_events_expire().
 *
 * Thread:  any may read; one saver writes.
 * Memory:  the table, and twice the file.
 * Errors:  -EILSEQ: the file is damaged, or not of this log; those of query.h and of the disk.
 */
#ifndef SLUICE_STORE_MARKET_LATEST_FILE_H
#define SLUICE_STORE_MARKET_LATEST_FILE_H

#include "store/market/last_events.h"

#define LATEST_NAME    "latest"
#define LATEST_MAGIC   0x54414c4543554c53ull /* "SLUCELAT" */
#define LATEST_VERSION 1u

struct latest_head {
    uint64_t magic;
    uint32_t version;
    uint32_t crc;     /* of all after it */
    uint64_t last;    /* ends a segment; no later record is covered */
    uint64_t records; /* that are covered */
    uint8_t anchor[SHA256_BYTES];
};
_Static_assert(sizeof(struct latest_head) == 64, "stored");

uint64_t latest_file_records(const struct last_events *t);
/* Reads the head, and does not check it. */
int latest_file_peek(struct parts *p, struct latest_head *ret);
/* These two fill an empty table, which stays empty after an error. committed: as of parts_get(). */
int latest_file_load(struct parts *p, uint64_t committed, struct last_events *t,
                     struct latest_head *ret);
int latest_file_parse(struct last_events *t, const void *body, size_t bytes);

/* It begins as zeros and parts, which no other thread uses. */
struct latest_saver {
    struct parts *parts;
    uint64_t history;
    uint64_t last;      /* the file is complete up to here; 0: it is not, or that is not known */
    uint64_t bytes;     /* of its body */
    uint64_t index_min; /* of its events */
    bool has_given_up;  /* there are too many symbols */
};

/* Brings the file up to date if that is worth the write. q: for the whole committed log. Returns 0,
 * 1 if its deadline has left some work, -EAGAIN if the log cannot be read yet, or an error of the
 * write. */
int latest_file_save(struct latest_saver *s, const struct query *q);

#endif
