/*
 * copy_dir.h - makes a data directory with a copy of another log, for `restore` and `backup`.
 *
 *   DIR/log/         the log, and `state`, which says that no node was started on it yet
 *   DIR/backup.json  for a backup: its node, and its last record
 *   DIR/encrypted    for a backup that has only encrypted packs
 *   DIR/unfinished   exists until the first copy is complete
 */
#ifndef SLUICE_CLI_RESTORE_COPY_DIR_H
#define SLUICE_CLI_RESTORE_COPY_DIR_H

#include <limits.h>

#include "cluster/copy/copy.h"

/* The state of DIR before anything is written there. */
enum copy_target {
    COPY_TARGET_NEW,        /* it does not exist, or is empty */
    COPY_TARGET_UNFINISHED, /* a copy was begun there */
    COPY_TARGET_BACKUP,
    COPY_TARGET_OTHER, /* something else */
};

struct copy_dir {
    const char *path;
    enum copy_target was;
    char log[PATH_MAX];
    int lock;          /* DIR, locked against other copies; -1: not yet */
    struct disk *disk; /* NULL: closed; held so that no node starts there */
    bool link;         /* as in struct log_copy */
    uint64_t mb_per_s; /* the most to copy; 0: no limit */
};

/* Looks at DIR without changing it. Returns CLI_OK, or an exit code after an error message. */
int copy_dir_look(struct copy_dir *d, const char *path);
/* Creates DIR if it is missing, keeps other copies out of it until copy_dir_close(), and looks at
 * it again, because one may have ended since. Returns as above. */
int copy_dir_lock(struct copy_dir *d);
/* Creates the missing parts, and opens DIR. Returns as above. */
int copy_dir_open(struct copy_dir *d);
/* Copies the log, and shows the progress on stderr. bytes: the approximate size of the source.
 * Returns as above. */
int copy_dir_fill(struct copy_dir *d, const struct log_copy *c, uint64_t bytes,
                  struct log_copied *ret);
/* Says that its disk is full, and returns the exit code. */
int copy_dir_refuse_full(const struct copy_dir *d);
/* Prepares it, so that a node may begin a cluster with it. Returns as above. */
[[nodiscard]] int copy_dir_finish(struct copy_dir *d, const uint8_t log_id[COPY_LOG_ID_BYTES],
                                  uint64_t term);
/* Marks the copy as complete. Returns as above. */
int copy_dir_end(const struct copy_dir *d);
/* Closes the log, and keeps the lock. */
void copy_dir_close_log(struct copy_dir *d);
void copy_dir_close(struct copy_dir *d);

/* Was a copy begun in this directory, and never completed? */
bool copy_dir_is_unfinished(const char *path);

/* Is this file of a log's directory a segment or a pack? */
bool copy_dir_holds_records(const char *name);
/* The size of the segment files in a log's directory. */
uint64_t copy_dir_bytes(const char *log);

#endif
