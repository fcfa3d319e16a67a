/*
 * bucket_dir.h - makes a bucket look like a log's directory, for commands that have no node.
 *
 * The directory is in $TMPDIR, and goes when the process ends, in whatever way. It has the last
 * packs whole, as a node would. Functions return CLI_OK, or an exit code after an error message.
 */
#ifndef SLUICE_CLI_FILES_BUCKET_DIR_H
#define SLUICE_CLI_FILES_BUCKET_DIR_H

#include <jansson.h>
#include <limits.h>

#include "archive/access.h"
#include "base/time/time_left.h"
#include "cli/common/times.h"
#include "restore/bucket_log.h"

struct bucket_dir {
    /* The caller's. */
    const char *name;
    const struct as_of *point; /* the directory ends with the pack that has it; NULL: the last */
    const struct pack_visitor *visitor; /* see struct pack_chain */
    uint64_t parallel;                  /* requests at a time; 0: the default */

    struct bucket_log log; /* the caller sets `since` and `for_queries` */
    char path[PATH_MAX];
    uint64_t told_ns;
    struct time_left left; /* of the current step */
};

/* Is it a URL, or a directory with an archive? */
bool bucket_dir_is(const char *name);

/* Only once in a process, before it has threads. The access has this bucket. */
int bucket_dir_make(struct bucket_dir *b, const struct archive_access *access);

/* The lost packs up to the point, as objects for --json. Each one is also printed to `out`. */
json_t *bucket_dir_holes(const struct bucket_dir *b, FILE *out);

/* Shows b->log.work, its progress and its time left now and then. With `done` equal to `all`, it
 * ends the step, and clears the line. */
void bucket_dir_progress(void *b, uint64_t done, uint64_t all);
/* Reports an error of b->log.chain. */
int bucket_dir_refuse(const struct bucket_dir *b, int e);

#endif
