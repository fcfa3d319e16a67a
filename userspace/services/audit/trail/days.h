/*
 * days.h - the audit trail's days, on a node's disk and in the bucket.
 *
 *   DATA/trail/2026-12-21.jsonl   the lines of that day, as lines_print() has made them
 *   DATA/trail/position           "1 INDEX TERM DAY\n": the version, and the last record read
 *   DATA/trail/digests            see digests.h
 *   BUCKET/audit/2026-12-21.jsonl the settled lines of a finished day. With keys, it has the form
 *                                 of base/crypto/encrypted_file.h. It is never overwritten
 *   BUCKET/audit/2026-12-21_2.jsonl   the next edition of a day that lacked entries of the log, as
 *                                 one of another history does. Readers take the last edition
 *   BUCKET/audit/2026-12-21_2.mark    follows that edition, so that its loss is noticed. Empty
 *
 * A day is a number: the days since 1970, in UTC.
 *
 * Thread:  any that may wait.
 * Memory:  one whole day.
 * Errors:  a negative errno, and a sentence in call.why.
 */
#ifndef SLUICE_AUDIT_TRAIL_DAYS_H
#define SLUICE_AUDIT_TRAIL_DAYS_H

#include "archive/bucket/bucket.h"
#include "audit/trail/lines.h"
#include "base/output/byte_range.h"
#include "base/crypto/keyring.h"

#define DAYS_FOLDER     "trail"
#define DAYS_IN_BUCKET  "audit/"
#define DAYS_MARK       ".mark"
#define DAYS_POSITION   "position"
#define DAYS_NAME_BYTES 24u
#define DAYS_MAX        65536u
#define DAYS_LOCAL      31u /* a day that the bucket has stays so long on the disk */

struct days_position {
    uint64_t index, term, day;
};

struct days_set {
    uint8_t has[DAYS_MAX];
};

/* Where days are read from. */
struct days {
    int dir;               /* -1: none */
    struct bucket *bucket; /* NULL: none */
    struct keyring *ring;  /* NULL: no keys */
    struct bucket_call call;
    /* For a listing and an upload: reads a local day into an empty buffer, and vouches for it. */
    int (*read)(struct days *d, uint64_t day, struct buffer *to);
    void *arg;
    int edition, marked; /* what days_read_bucket() has read last, and that day's highest mark */
};

void days_name(uint64_t day, char ret[DAYS_NAME_BYTES]);
/* All zeros if there is none. */
struct days_position days_position_read(int dir);
[[nodiscard]] int days_position_write(int dir, const struct days_position *p);

/* These add to the set. */
int days_list_local(struct days *d, struct days_set *set);
int days_list_bucket(struct days *d, struct days_set *set);
/* These append to the buffer. */
int days_read_local(struct days *d, uint64_t day, struct buffer *to);
int days_read_bucket(struct days *d, uint64_t day, struct buffer *to);
/* As lines_settle(), but damage is an error. */
int days_settle(struct days *d, uint64_t day, const struct buffer *text, json_t **ret);
/* Writes a local day to the bucket. An edition that is there already is no error. Without
 * takes_short, a day that tells of a loss is not written, and the result is -ENODATA. */
int days_upload(struct days *d, uint64_t day, int edition, bool takes_short);
/* Compares a local day with the bucket's last edition, and adds the next one if that lacks entries
 * and the local day is whole. An object that cannot be read is DAYS_LACKS, so that it does not hold
 * the log. is_oldest: the node has no earlier day. */
enum { DAYS_LACKS, DAYS_HAS, DAYS_ADDED };
int days_mend(struct days *d, uint64_t day, bool is_oldest);

#endif
