/*
 * files.h - a node's files of the audit trail: changes them, vouches for them by their digests
 * (audit/trail/digests.h), and makes them anew from the log when it cannot.
 *
 * A file that does not fit its digest, or has none, puts its day and all later ones in doubt. Their
 * digests stand still until trail_files_settle() has compared them with the log.
 *
 * Thread:  any that may wait; the functions take the lock.
 * Errors:  a negative errno.
 */
#ifndef SLUICE_AUDIT_TRAIL_FILES_H
#define SLUICE_AUDIT_TRAIL_FILES_H

#include <pthread.h>

#include "audit/trail/check.h"

#define TRAIL_NO_DOUBT UINT64_MAX

struct trail_files {
    struct days days;
    pthread_mutex_t lock;
    struct day_digests digests;
    _Atomic uint64_t doubt;  /* the first day that is in doubt */
    _Atomic uint64_t doubts; /* grows with each finding */
    _Atomic bool is_changed; /* a file does not fit its digest, so the archive is worth reading */
};

/* Takes the directory, which may be -1, and looks at all files. */
void trail_files_init(struct trail_files *f, int dir);
void trail_files_fini(struct trail_files *f);

/* Looks for files that are missing, or of another size. */
void trail_files_look(struct trail_files *f);
/* For struct days. A file whose lines were changed is -EILSEQ. One that is merely in doubt is read,
 * so the caller looks at `doubt` afterwards. */
int trail_files_read(struct days *d, uint64_t day, struct buffer *to);
/* The same, but a day in doubt is -EAGAIN. */
int trail_files_read_sure(struct days *d, uint64_t day, struct buffer *to);

[[nodiscard]] int trail_files_append(struct trail_files *f, uint64_t day, const char *text,
                                     size_t bytes);
/* Notes that the files have all lines up to this record. */
[[nodiscard]] int trail_files_save(struct trail_files *f, uint64_t index);
/* Removes the lines after this record. */
int trail_files_cut(struct trail_files *f, uint64_t index);
/* Removes all lines, for a copy that reads every record. To it, an empty file is an empty day. */
int trail_files_clear(struct trail_files *f);
/* If lines_lose_after(*index), it lowers that to the last line that stays, and returns 1. */
int trail_files_before_loss(struct trail_files *f, bool with_holes, uint64_t *index);
void trail_files_remove(struct trail_files *f, uint64_t day);

/* Ends the doubt from that day on, by a pass up to the last record that was copied. Does nothing if
 * an earlier day has come into doubt meanwhile. Files before `kept_day` may be missing. */
int trail_files_settle(struct trail_files *f, const struct trail_pass *p, uint64_t day,
                       uint64_t kept_day);

#endif
