/*
 * daemon.h - a real sluiced on loopback, in a directory and on a port of its own.
 *
 * The directory lies in ${SLUICE_BENCH_DIR:-/tmp}, the programs in ${SLUICE_BIN:-build/release}.
 * daemon_close() kills the process and removes the directory; it must run at every end of the
 * program (daemon_close_at_exit()). If the program is killed, the kernel kills the process. For
 * several daemons in one cluster, see trio.h.
 *
 * Thread:  one.
 * Errors:  a sentence on stderr, and exit(1).
 */
#ifndef SLUICE_TESTS_DAEMON_H
#define SLUICE_TESTS_DAEMON_H

#include <sched.h>
#include <stdint.h>
#include <sys/types.h>

#include "proto/admin.pb.h"

struct daemon {
    pid_t pid;        /* 0: not running */
    uint32_t address; /* IPv4 in network order, of a node that a script has started; 0: loopback */
    uint16_t port;
    int netns; /* -1: on the processors of this program */
    const char *ingest;
    char more[1400]; /* more lines for its config */
    char dir[256];   /* of all */
    char data[280];  /* data.dir; the log is in log/ */
    char file[280];  /* config */
};

/* Makes the directory, starts the process, and returns when it answers as leader. */
void daemon_open(struct daemon *d);
/* The same in a network namespace, with these lines below `ingest:` of its config. */
void daemon_open_in(struct daemon *d, int netns, uint16_t port, const char *ingest);
/* Only makes the directory; daemon_configure() comes next, then daemon_launch(). */
void daemon_make(struct daemon *d);
/* The same, with these additional lines in the config. */
void daemon_configure(struct daemon *d, const char *more);
/* Starts it again on its data. */
void daemon_start(struct daemon *d);
/* The same, but returns when it answers in any role. */
void daemon_launch(struct daemon *d);
void daemon_kill(struct daemon *d); /* SIGKILL, and waits */
void daemon_close(struct daemon *d);
/* Closes d when the program ends, also by a signal. */
void daemon_close_at_exit(struct daemon *d);

/* A port that neither the kernel nor another test program gives out while this one runs. */
uint16_t daemon_port_free(void);
/* Runs a program of the build, the first one in argv, and waits. It must succeed. */
void daemon_call(const char *const argv[]);

void daemon_status(const struct daemon *d, sluice_v1_StatusResponse *ret);
/* Returns false if the daemon does not answer. */
bool daemon_try_status(const struct daemon *d, sluice_v1_StatusResponse *ret);
/* Processor time of all its threads so far, also of those that have ended. */
uint64_t daemon_cpu_ns(const struct daemon *d);

#define DAEMON_THREADS_MAX 1024u
struct daemon_thread {
    pid_t id;
    char name[24];
    uint64_t cpu_ns;
};
/* Lists the threads that it has now, and returns their number. */
unsigned daemon_threads(const struct daemon *d, struct daemon_thread ret[DAEMON_THREADS_MAX]);
/* Pins all of its threads, and those that they start. */
void daemon_run_on(const struct daemon *d, const cpu_set_t *processors);
/* Prints a line for each thread on stderr: its processor time, and how often it slept. */
void daemon_print_threads(const struct daemon *d);

/* A connected TCP socket. */
int daemon_dial(const struct daemon *d);
/* -1: nobody listens. */
int daemon_try_dial(const struct daemon *d);

#endif
