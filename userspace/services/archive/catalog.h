/*
 * catalog.h - the layout of the archive in its bucket, and a copy of its list in memory.
 *
 *   cluster.json        {"format": 1, "cluster": ID}: whose archive this is
 *   encrypted           a sentence: a node had keys, so no pack may be written without them
 *   probe               tests the store, see bucket_probe()
 *   first.json          {"first": INDEX}: the log has no older records. The entry that says so may
 *                       reach the bucket after their packs have left it. Only this is replaced
 *   heads/NUMBER.json   {"cluster": ID, "epoch": N, "first": INDEX, "index": INDEX, "digest":
 *                       DIGEST}: the log of the leader that may write. The highest NUMBER, of 20
 *                       digits, counts (fence.c)
 *   packs/STEM.pack     a pack. Its first segment has the section "base": the encoded checkpoint
 *                       of the record before it, unless it begins with record 1
 *   catalog/STEM.json   {"version": ID, "bytes": N, "verifiedBy": NODE}: a node has read this
 *                       version of the pack back, and has compared it with its own log
 *   catalog/STEM.tail   the pack's bytes after its last frame, if the pack may become frozen
 *   catalog/STEM.bad    a sentence: a node has found the pack damaged
 *   catalog/STEM.cut    a sentence: a failover has cut the pack's last records from the log. This
 *                       may be their only copy, so only retention removes it
 *   catalog/STEM.lost   {"bytes": N}: an operator has accepted the loss of this pack of N bytes.
 *                       With its tail, it counts as a good pack that is frozen for ever (loss.c)
 *   catalog/STEM.gone   {"since": SECONDS}: from this Unix time on, the pack awaits its removal,
 *                       and is no part of the log (removal.c)
 *
 *   STEM = FIRST-LAST-TIME-eEVENTS-tTOTAL-DIGEST-nNODE-cCOPY, and perhaps ".recent"
 *
 * FIRST and LAST are indexes with 20 digits, and TIME is the last record's. TOTAL counts the events
 * since record 1. DIGEST is the beginning of the chain's digest at LAST. NODE has uploaded the
 * pack, and COPY counts its attempts. Only a damaged tail or note is ever overwritten.
 *
 * A recent pack limits what a disaster loses. No node frees its records, and it is removed once a
 * larger pack has them.
 *
 * Thread:  one owner for a catalog.
 * Errors:  those of bucket.h.
 */
#ifndef SLUICE_ARCHIVE_CATALOG_H
#define SLUICE_ARCHIVE_CATALOG_H

#include "archive/bucket/bucket.h"
#include "cluster/disk/tiers.h"

#define CATALOG_OWNER        "cluster.json"
#define CATALOG_PACKS        "packs/"
#define CATALOG_FOLDER       "catalog/"
#define CATALOG_BASE_SECTION TIERS_BASE_SECTION
#define CATALOG_DIGEST_BYTES 8u

enum catalog_file {
    CATALOG_PACK,
    CATALOG_ENTRY,
    CATALOG_TAIL,
    CATALOG_BAD,
    CATALOG_CUT,
    CATALOG_LOST,
    CATALOG_GONE,
    CATALOG_FILES
};

struct catalog_object {
    /* From its name. */
    uint64_t first, last, time_s, events, total;
    uint8_t digest[CATALOG_DIGEST_BYTES];
    uint16_t node, copy;
    bool is_recent;

    /* From the list. */
    bool has[CATALOG_FILES];
    bool is_given_up; /* it has records of a lost pack, whose events may have been sent again */
    char storage_class[20];
    uint64_t bytes;

    /* The owner's notes, which a refresh keeps. */
    struct catalog_notes {
        bool has_stub, stub_lacks_room;
        bool is_locked;           /* the store has refused its removal, and has Object Lock */
        uint64_t fetched_until_s; /* the stub has the whole pack; Unix time */
        uint64_t compared_epoch;  /* in which it was found to be of the owner's history */
        uint64_t seen_ns;         /* first listed; monotonic */
        uint64_t checked_ns;      /* it was read whole then or later; 0: that is not known */
        uint64_t good_bytes;      /* its size when it was last found good; 0: not known */
        uint64_t opened_ns;       /* by a leader, for a check that it may repeat */
        uint64_t retry_ns;        /* after a failure */
        uint64_t verify_ns;       /* the same for its verification, which another node may do */
    } notes;
};

/* By `first`. Of the objects that begin there, the longest comes first. Zeroed, it is empty. */
struct catalog {
    struct catalog_object *at;
    size_t n, room;
};

struct catalog_head {
    uint64_t number; /* 0: the bucket has none */
    uint64_t epoch;  /* of its writer; 0: the head is damaged */
    uint64_t first;  /* that log has no older records */
    uint64_t index;  /* a record with a successor, at which it has the digest; 0: none yet */
    uint8_t digest[CATALOG_DIGEST_BYTES], cluster[16];
};

#define CATALOG_EACH(o, c)                                                                         \
    for (struct catalog_object *o = (c)->at; o != NULL && o < (c)->at + (c)->n; o++)

static inline bool catalog_is_usable(const struct catalog_object *o)
{
    return (o->has[CATALOG_LOST] ? o->has[CATALOG_TAIL]
                                 : o->has[CATALOG_PACK] && !o->has[CATALOG_BAD]) &&
           !o->has[CATALOG_CUT] && !o->has[CATALOG_GONE] && !o->is_given_up;
}

static inline bool catalog_is_good(const struct catalog_object *o)
{
    return catalog_is_usable(o) && o->has[CATALOG_ENTRY];
}

void catalog_name(const struct catalog_object *o, enum catalog_file file,
                  char ret[BUCKET_NAME_BYTES]);
/* Returns the kind of file, or -EINVAL for a name that is not ours. */
int catalog_name_read(const char *name, struct catalog_object *ret);

/* Lists the objects that begin at `from` or later into a catalog of their own. Only the second
 * function lists those that await their removal. */
int catalog_list(struct catalog *ret, struct bucket *b, struct bucket_call *call, uint64_t from);
int catalog_list_all(struct catalog *ret, struct bucket *b, struct bucket_call *call,
                     uint64_t from);
/* Puts such a list in the place of c's objects from there on. Returns 1 if that changes anything,
 * 0, or -ENOMEM. */
int catalog_update(struct catalog *c, const struct catalog *list, uint64_t from, uint64_t now_ns);
/* The position of the first object that is not before o; and that object, if it is the same one. */
size_t catalog_position(const struct catalog *c, const struct catalog_object *o);
struct catalog_object *catalog_find(const struct catalog *c, const struct catalog_object *o);
/* The first lost pack that has any of these records, or NULL. */
const struct catalog_object *catalog_hole_in(const struct catalog *c, uint64_t first,
                                             uint64_t last);
void catalog_fini(struct catalog *c);

/* Writes one of an object's files. A file that exists
 * already is no error. */
[[nodiscard]] int catalog_write(struct bucket *b, struct bucket_call *call,
                                const struct catalog_object *o, enum catalog_file file,
                                const void *data, size_t bytes);
/* Records that `node` has verified this version of the pack. */
[[nodiscard]] int catalog_write_entry(struct bucket *b, struct bucket_call *call,
                                      const struct catalog_object *o,
                                      const struct bucket_object *pack, unsigned node);
/* Finds the version of the pack that was verified, or else the newest one. */
int catalog_locate(struct bucket *b, struct bucket_call *call, const struct catalog_object *o,
                   struct bucket_object *ret);
/* Removes one of an object's files; with `versions`, all its versions. */
[[nodiscard]] int catalog_remove(struct bucket *b, struct bucket_call *call,
                                 const struct catalog_object *o, enum catalog_file file,
                                 bool versions);
/* Removes all versions of a name, also those behind a delete marker. */
[[nodiscard]] int catalog_remove_versions(struct bucket *b, struct bucket_call *call,
                                          const char *name);

[[nodiscard]] int catalog_write_lost(struct bucket *b, struct bucket_call *call,
                                     const struct catalog_object *o, uint64_t bytes);
/* Only a mark that was listed is replaced. The reader gives 0 for a missing or damaged one. */
[[nodiscard]] int catalog_write_gone(struct bucket *b, struct bucket_call *call,
                                     const struct catalog_object *o, uint64_t since_s);
int catalog_read_gone(struct bucket *b, struct bucket_call *call, const struct catalog_object *o,
                      uint64_t *ret_since_s);

void catalog_head_name(uint64_t number, char ret[BUCKET_NAME_BYTES]);
/* Leaves the number 0, and for a damaged head all else. */
struct catalog_head catalog_head_parse(const void *text, size_t bytes);
/* Reads the newest head, and finds the number of the oldest one. */
int catalog_read_head(struct bucket *b, struct bucket_call *call, struct catalog_head *ret,
                      uint64_t *ret_oldest);
/* A head of this number that exists already stays, and is no error. */
[[nodiscard]] int catalog_create_head(struct bucket *b, struct bucket_call *call,
                                      const struct catalog_head *h);
[[nodiscard]] int catalog_remove_head(struct bucket *b, struct bucket_call *call, uint64_t number,
                                      bool versions);

/* Reads whose archive the bucket has. -ENOENT: it has none. */
int catalog_read_owner(struct bucket *b, struct bucket_call *call, uint8_t ret_cluster_id[16]);
/* Returns 0 if it is this cluster's, -ENOENT, or -EXDEV with a sentence. */
int catalog_check_owner(struct bucket *b, struct bucket_call *call, const uint8_t cluster_id[16]);
/* The same for an owner that is known. */
int catalog_refuse_other(struct bucket *b, struct bucket_call *call, const uint8_t owner[16],
                         const uint8_t cluster_id[16]);
/* Makes an empty bucket this cluster's, and checks again. */
int catalog_claim(struct bucket *b, struct bucket_call *call, const uint8_t cluster_id[16]);
/* Notes the log's first record. The reader gives 0 if there is no such note. */
[[nodiscard]] int catalog_write_first(struct bucket *b, struct bucket_call *call, uint64_t first);
int catalog_read_first(struct bucket *b, struct bucket_call *call, uint64_t *ret);
/* From now on, nodes without keys refuse the archive. */
int catalog_require_keys(struct bucket *b, struct bucket_call *call);
/* For a node without keys. Returns -ENOKEY if the archive requires them. */
int catalog_check_keyless(struct bucket *b, struct bucket_call *call);

#endif
