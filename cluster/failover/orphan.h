/*
 * orphan.h - what a node had that is not in the cluster's log: set aside in files of their own.
 *
 * After a forced failover the lost region's nodes may have entries that the new epoch's log does
 * not have, receipted or not. Before a node's log is cut for that (enter_epoch.c), they go to
 * a file
 *
 *   <dir>/orphans/orphan-<epoch>-<first index>-<last index>-<first 16 digits of the last digest>
 *
 * in hex digits, and, once all its events were offered to the cluster again (reconcile.c), to
 * `reconciled-...`. Nothing here removes one. An empty file of the same name in
 * <dir>/orphans.unchecked marks it until the node has looked in it for readers to roll back.
 *
 *   version 1  | struct orphan_head, zeros to 4 KiB | records, each to a 4 KiB boundary |
 *   version 2  | struct orphan_head, zeros to 4 KiB | u64 length | pack | u64 length | pack | ... |
 *
 * In version 1, the records are the bytes of the node's segments. A node that has packs writes
 * version 2, because its disk may have no room for the records unpacked. Each pack (pack/pack.h)
 * has about 4 MiB of records as one segment. Version 3 is version 2 with encrypted packs, which a
 * node with keys writes once the cluster's upgrade is finished. The chain goes from head.before to
 * head.after. A file has its name only when all of it is durable.
 *
 * Thread: a struct is its owner's. Memory: LOG_RECORD_BYTES_MAX when it is read, or one pack and
 * its unpacker. Errors: negative errno; -EILSEQ: the file is damaged; -ENOKEY: its key is missing
 * or wrong, and tiers_strerror() says which. The keys are those of tiers_set_access().
 */
#ifndef SLUICE_CLUSTER_ORPHAN_H
#define SLUICE_CLUSTER_ORPHAN_H

#include "cluster/log/log.h"
#include "cluster/copy/log_keys.h"
#include "proto/rule.pb.h"

#define ORPHAN_MAGIC             0x4e524f53u /* "SORN" */
#define ORPHAN_VERSION           1u
#define ORPHAN_VERSION_PACKED    2u
#define ORPHAN_VERSION_ENCRYPTED 3u
#define ORPHAN_PREFIX            "orphan-"
#define ORPHAN_PREFIX_RECONCILED "reconciled-"
#define ORPHAN_NAME_BYTES        96u
#define ORPHANS_MAX              256u /* files that are listed */

struct orphan_head {
    uint32_t magic, version;
    uint32_t crc; /* CRC32C of all that follows */
    uint16_t node;
    uint8_t region;
    uint8_t voters; /* by the last configuration that it knew; 0: it was none of them */
    uint8_t cluster_id[16];
    uint64_t epoch; /* of the last record */
    uint64_t into;  /* the epoch for which it was cut */
    uint64_t first, last;
    uint64_t events, entries, bytes; /* bytes: of the file after its head */
    uint64_t committed;              /* the highest index that this node knew to be committed */
    uint64_t events_committed;       /* of events, those up to there */
    uint64_t first_time_ns, last_time_ns; /* Unix, of the first and the last record */
    uint64_t set_aside_ns;                /* Unix */
    uint8_t before[SHA256_BYTES];         /* the chain's digest at first - 1 */
    uint8_t after[SHA256_BYTES];          /* and at last */
};
static_assert(sizeof(struct orphan_head) % 8 == 0 && sizeof(struct orphan_head) <= 4096, "stored");

/* Names entries that only an operator can repeat. Two notes follow the head in its page: one for
 * withdrawals and their undoing, and one for changes of schemas. Files without such entries, and
 * those of earlier releases, have zeros there. */
struct orphan_note {
    uint32_t crc; /* CRC32C of all that follows */
    uint32_t n;
    char text[248]; /* as Orphan.withdrawals_text and Orphan.schemas_text of node.proto */
};
static_assert(sizeof(struct orphan_note) == 256 && sizeof(struct orphan_head) + 2 * 256 <= 4096,
              "stored");

struct orphan_file {
    char name[ORPHAN_NAME_BYTES];
    bool reconciled;
    int error; /* 0, or why the head cannot be read */
    struct orphan_head head;
    struct orphan_note withdrawals, schemas;
    bool may_have_schemas; /* it has such changes, or their note is damaged */
};

/* The files under dir (a data directory), by name. Returns how many, at most max; if there are
 * more, those that are not reconciled before the others; or a negative errno; a directory that is
 * not there has none. */
int orphan_list(const char *dir, struct orphan_file *ret, int max);
/* The events in the first 16 files that are not reconciled. It opens no others. */
uint64_t orphan_open_events(const char *dir);

/* The lowest index at which this node has cut its log to leave that epoch or a later one;
 * UINT64_MAX: no file tells of such a cut. Unless `of` is NULL, only a cut counts that has removed
 * a record with that index, term and time, where 0 stands for any term or time. Any thread. */
struct cluster;
int orphan_first_cut(const struct cluster *c, uint64_t epoch, const struct log_record *of,
                     uint64_t *ret_index);

/* As log_keys_each(), for the files under dir. A file is told once for each of its keys. */
int orphan_keys_each(const char *dir, log_keys_fn each, void *arg);

/* Reads a file from its beginning; every record is checked, and the last digest at the end. dir:
 * the data directory, or NULL: name is a path. */
struct orphan_reader;
int orphan_reader_open(struct orphan_reader **ret, const char *dir, const char *name);
/* The next record, its payload borrowed until the next call. Returns 1, 0: there is no more, or a
 * negative errno. */
int orphan_reader_next(struct orphan_reader *r, struct log_record *ret, const void **ret_payload);
/* Gives the name that the file would have if it ended with the record that was just read. */
void orphan_reader_name(const struct orphan_reader *r, const struct log_record *last,
                        char ret[ORPHAN_NAME_BYTES]);
const struct orphan_head *orphan_reader_head(const struct orphan_reader *r);
void orphan_reader_close(struct orphan_reader *r);

/* Does a record set or delete a schema? Then ret has the change. */
bool orphan_schema_change(const struct log_record *r, const void *payload,
                          sluice_v1_RuleChange *ret);

void orphan_name(const struct orphan_head *h, char ret[ORPHAN_NAME_BYTES]);

/* Durably marks the file in orphans.unchecked. */
int orphan_mark_unchecked(const char *dir, const char *name);
/* Gives the name of one such file. -ENOENT: there is none. Any thread. */
int orphan_find_unchecked(const char *dir, char ret[ORPHAN_NAME_BYTES]);
/* Opens that file, also if it has been reconciled since. */
int orphan_reader_open_unchecked(struct orphan_reader **ret, const char *dir, const char *name);
int orphan_mark_checked(const char *dir, const char *name);

/* All of it was offered again: it has another name from now on. */
int orphan_mark_reconciled(const char *dir, const char *name);

#endif
