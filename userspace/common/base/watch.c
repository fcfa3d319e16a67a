/*
 * watch.c - see watch.h.
 */
#include "base/watch.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

static_assert(sizeof(struct watch_stamp) == 5 * sizeof(uint64_t), "compared as bytes");

/* Zeros for a file that cannot be seen. */
static void stamp(const struct watch *w, struct watch_stamp ret[WATCH_FILES_MAX])
{
    struct stat st;

    memset(ret, 0, WATCH_FILES_MAX * sizeof *ret);
    for (unsigned i = 0; i < w->n; i++) {
        if (stat(w->path[i], &st) < 0)
            continue;
        ret[i] = (struct watch_stamp){
            .device = st.st_dev,
            .inode = st.st_ino,
            .bytes = (uint64_t)st.st_size,
            .changed_ns = st.st_ctim.tv_sec * 1000000000ll + st.st_ctim.tv_nsec,
            .written_ns = st.st_mtim.tv_sec * 1000000000ll + st.st_mtim.tv_nsec,
        };
    }
}

int watch_init(struct watch *w, const char *const path[], unsigned n)
{
    assert(n > 0 && n <= WATCH_FILES_MAX);
    *w = (struct watch){ .n = n };
    for (unsigned i = 0; i < n; i++) {
        w->path[i] = strdup(path[i]);
        if (w->path[i] == NULL) {
            w->n = i;
            return -ENOMEM;
        }
    }
    stamp(w, w->read);
    memcpy(w->looked, w->read, sizeof w->looked);
    return 0;
}

void watch_fini(struct watch *w)
{
    for (unsigned i = 0; i < w->n; i++)
        free(w->path[i]);
    w->n = 0;
}

bool watch_due(struct watch *w, enum watch_when when)
{
    struct watch_stamp now[WATCH_FILES_MAX];
    bool moves, changed;

    stamp(w, now);
    moves = memcmp(now, w->looked, sizeof now) != 0;
    changed = memcmp(now, w->read, sizeof now) != 0;
    memcpy(w->looked, now, sizeof now);
    if (when != WATCH_ALWAYS && ((!changed && !w->refused) || (when == WATCH_SETTLED && moves)))
        return false;
    memcpy(w->read, now, sizeof now);
    return true;
}
