/*
 * peer.h - runs other programs for comparison in benches, in the daemon's namespace of a veth pair.
 * Both come as Debian packages. The functions return false if one is not installed.
 *
 *   xdp-filter  (xdp-tools) drops by port in the driver, and does not read the datagrams' contents
 *   rsyslogd    (rsyslog) imudp into a file: neither acknowledged nor deduplicated, nor forced to
 *               disk; one receiving thread, a kernel buffer as large as ours, no parsing
 *
 * Thread:  one.
 * Errors:  a sentence on stderr, and exit(1).
 */
#ifndef SLUICE_TESTS_PEER_H
#define SLUICE_TESTS_PEER_H

#include <stdint.h>
#include <sys/types.h>

#include "tests/lib/veth.h"

/* Drops datagrams with this source port at d0. */
bool peer_xdp_filter_open(const struct veth *v, uint16_t source_port);
/* A descriptor of the program at d0, or -1. */
int peer_xdp_filter_program(const struct veth *v);
void peer_xdp_filter_close(const struct veth *v);

struct peer_rsyslog {
    pid_t pid;
    char dir[256], file[280];
};

/* Starts it in a directory of its own below dir. When this returns, it listens on `port`. */
bool peer_rsyslog_open(struct peer_rsyslog *r, const struct veth *v, const char *dir,
                       uint16_t port);
/* Counts the lines in its file. When their number stays the same, it has written all that it
 * received. */
uint64_t peer_rsyslog_lines(const struct peer_rsyslog *r);
void peer_rsyslog_close(struct peer_rsyslog *r);

#endif
