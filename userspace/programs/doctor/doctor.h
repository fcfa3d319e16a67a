/*
 * doctor.h - finds what on this host will hurt a node, before it does.
 *
 * It works with or without a running node, and changes nothing. The first file has the order of the
 * checks, and each other file those of one subject:
 *
 *   doctor.c        the order; the configuration, and the memory that it takes
 *   log_growth.c    the memory for the log's symbols and archived packs
 *   kernel.c        version, io_uring, huge pages, limits of a process
 *   clock.c         is the clock set by others?
 *   disk.c          the file system of data.dir: kind, space, speed
 *   service.c       may the service of systemd write its directories?
 *   encryption.c    is that file system encrypted?
 *   network.c       ports, buffers, and the cards for XDP
 *   certificates.c  the files for TLS: do they belong together, and until when are they good?
 *   access.c        the files of tokens, and the clients that need one
 *   rules.c         the directories for the secrets and files of rules
 *   multicast.c     what the lines of feeds need: interfaces, routes, rp_filter, limits
 *   archive.c       the keys for encryption, and the bucket
 *   libraries.c     the libraries that are loaded on demand
 *
 * Thread:  one.
 * Memory:  the caller's.
 * Limits:  DOCTOR_FINDINGS_MAX; further findings are left out.
 * Errors:  what cannot be found out for lack of rights is a note that says so.
 */
#ifndef SLUICE_DOCTOR_H
#define SLUICE_DOCTOR_H

#include <sys/types.h>

#include "config/config.h"

#define DOCTOR_FINDINGS_MAX 64u

enum doctor_level {
    DOCTOR_GOOD,
    DOCTOR_NOTE,   /* it costs something, but neither data nor service */
    DOCTOR_DANGER, /* it endangers data or service */
};

struct doctor_finding {
    enum doctor_level level;
    const char *subject; /* "clock" */
    char what[1024];     /* a sentence's end, without a full stop; and these, which may be empty: */
    char cost[256];      /* what follows from it */
    char remedy[256];    /* a command, or what to change */
};

/* The state of the XDP program, as the running node reports it. */
struct doctor_xdp {
    bool is_known, is_bypassed;
    uint32_t ports_with_rings; /* a bit for each of ingest.xdp.interfaces that delivers by AF_XDP */
};

struct doctor {
    const struct config *config;
    const char *config_error; /* NULL: it is good. Else only the host is examined */
    pid_t node;               /* of the node that runs with this configuration; 0: none does */
    const char *units_root;   /* where the units of systemd are looked for; NULL: under / */
    struct doctor_xdp xdp;
    bool has_one_region; /* the running node has confirmed that there is no standby region */
    unsigned n;
    struct doctor_finding at[DOCTOR_FINDINGS_MAX];
};

/* Fills in the findings; the rest is the caller's. */
void doctor_examine(struct doctor *d);

#endif
