/*
 * home.h - recognises a copy of a data directory, and keeps it out of the original's bucket.
 *
 * While the original writes nothing, the log of a copy continues the history in the bucket, so no
 * comparison of logs can refuse the copy. DATA/archive-home and DATA/table-home therefore name
 * their own inode, its time of birth, and the machine. In a copy, these do not fit.
 *
 * They do not fit after a move either, so there are two exceptions (docs/design/archive.md): the
 * bucket confirms a move at the same path (runs.h), or other voters clear the member as witnesses.
 *
 *   | struct home_file | struct home_path | struct home_run |
 *
 * Each file is little-endian, and is overwritten in place. If its first part is missing or damaged,
 * the directory counts as an original. A file of release 0.5 has only that part, and one of 0.6
 * only the first two.
 *
 * Thread:  any that may wait.
 */
#ifndef SLUICE_ARCHIVE_HOME_H
#define SLUICE_ARCHIVE_HOME_H

#include "archive/bucket/bucket.h"

#define HOME_BARRED_MAX 32u

enum home_kind { HOME_ARCHIVE, HOME_TABLE, HOME_KINDS };

struct home_file {
    uint32_t crc, version;   /* CRC-32C of the rest; 1 */
    uint64_t inode, born_ns; /* of this file; born_ns is 0 if the file system does not tell */
    uint64_t machine;        /* hash of /etc/machine-id; 0: there is none */
    uint64_t place;          /* the bucket or table that this directory uses */
    /* The places of the directories from which it descends, oldest first, and then zeros. */
    uint64_t barred[HOME_BARRED_MAX];
};

struct home_path {
    uint64_t path; /* hash of the directory's resolved path; 0: not known */
    uint32_t zero;
    uint32_t crc; /* CRC-32C from home_file.version to here, so a write by 0.5 voids the path */
};

/* A run is one process of the node, and has a random id. */
struct home_run {
    uint64_t id;         /* the last run that this directory has noted in the place; 0: none */
    uint64_t moved_from; /* if it has passed as a move: the last run of the files that it copied */
    uint32_t is_stopped; /* 1 from a clean stop to the next start */
    uint32_t crc;        /* CRC-32C from home_file.version to here */
};

enum home_verdict {
    HOME_PASSED,   /* the node may change the place */
    HOME_DOUBTFUL, /* the directory was copied or moved while it used the place */
    HOME_BARRED,   /* the place belongs to an ancestor, and only an operator frees it */
    HOME_PENDING,  /* doubtful, but stopped cleanly at this path: the bucket may confirm a move */
};

/* Notes that the directory uses this place, which is a hash of its URL and the cluster's id.
 * Returns a verdict, or a negative errno if the file cannot be read. */
int home_judge(const char *data_dir, enum home_kind kind, uint64_t place,
               char why[BUCKET_WHY_BYTES]);
/* As home_judge(), for a member that has enough witnesses: a doubtful directory passes from now on.
 * Also fails if that cannot be saved. */
int home_clear(const char *data_dir, enum home_kind kind, uint64_t place,
               char why[BUCKET_WHY_BYTES]);
/* As home_judge(), but returns 0 if the directory has passed, and -EXDEV for another verdict. */
int home_check(const char *data_dir, enum home_kind kind, uint64_t place,
               char why[BUCKET_WHY_BYTES]);

/* Gives the file's run, and a number that differs between the file and each copy of it. */
int home_read_run(const char *data_dir, enum home_kind kind, struct home_run *ret,
                  uint64_t *ret_identity);

/* Each event applies to one verdict, and changes nothing if the directory has another by now. */
enum home_event {
    HOME_RUN_NOTED,     /* passed: the bucket has the id `run` */
    HOME_STOPPED,       /* passed: the node has stopped cleanly */
    HOME_MOVE_ACCEPTED, /* pending, which becomes passed */
    HOME_MOVE_REFUSED,  /* pending, which becomes doubtful */
    HOME_MOVE_REVOKED,  /* passed as a move, which becomes barred */
};
/* Saves the event. Returns 0 or a negative errno. */
int home_record(const char *data_dir, enum home_kind kind, enum home_event event, uint64_t run);

/* Makes the directory an original, by removing both files. Returns 0 or a negative errno. */
int home_take_over(const char *data_dir);
/* "archive" or "table". */
const char *home_kind_name(enum home_kind kind);

#endif
