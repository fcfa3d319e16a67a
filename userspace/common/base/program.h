/*
 * program.h - runs another program, and takes what it prints.
 *
 * Thread:  any that may wait.
 * Limits:  PROGRAM_BYTES_MAX of its output, from the end; a time, after which it is killed.
 *          program_ask() kills and refuses a command that prints more.
 */
#ifndef SLUICE_BASE_PROGRAM_H
#define SLUICE_BASE_PROGRAM_H

#include <stddef.h>

#define PROGRAM_BYTES_MAX ((size_t)8 << 20)

struct program_output {
    int code;   /* its exit code; -1: it could not be run, or was killed */
    char *text; /* NULL: none */
    size_t bytes;
    bool is_late;    /* it was killed */
    char error[512]; /* the beginning of what it has written to stderr */
};

/* argv[0] is looked up in PATH, if it has no slash. ret needs program_fini() in every case. */
void program_run(struct program_output *ret, char *const argv[], int ms_max);
/* Runs a command line of the operator's with /bin/sh, for what it prints. `stop` ends it early, and
 * may be NULL. Returns 0 and a terminated text; or -ETIMEDOUT or -EIO, and in `why` the rest of a
 * sentence that begins with the command's name: "has failed with ...". */
int program_ask(struct program_output *ret, const char *command, int ms_max,
                const _Atomic bool *stop, char *why, size_t why_bytes);
void program_fini(struct program_output *o);

#endif
