/*
 * watch.h - have files been changed since they were last read?
 *
 * Told by what stat(2) says of them, so a file that is replaced by a rename or through a link is
 * seen, too. Files that were read and refused are due again with every look, because a certificate
 * may become valid later.
 *
 * Thread:  one at a time.
 * Memory:  the names are copied.
 * Limits:  WATCH_FILES_MAX.
 */
#ifndef SLUICE_BASE_WATCH_H
#define SLUICE_BASE_WATCH_H

#include <stdint.h>

#define WATCH_FILES_MAX 3u

enum watch_when {
    WATCH_CHANGED, /* since they were last read */
    WATCH_SETTLED, /* the same, but not while they change from one look to the next */
    WATCH_ALWAYS,
};

struct watch_stamp {
    uint64_t device, inode, bytes;
    int64_t changed_ns, written_ns;
};

struct watch {
    unsigned n;
    char *path[WATCH_FILES_MAX];
    struct watch_stamp read[WATCH_FILES_MAX], looked[WATCH_FILES_MAX];
    bool refused; /* the caller's to say of what it has read */
};

/* As if they were read now: the caller does that next. 0 or -ENOMEM, for watch_fini(), too. */
int watch_init(struct watch *w, const char *const path[], unsigned n);
void watch_fini(struct watch *w);

/* Are they to be read now? Then the caller does so. */
bool watch_due(struct watch *w, enum watch_when when);

#endif
