/*
 * bare_xdp.h - a bare AF_XDP receiver at the daemon's end of a veth pair. It reads one byte of each
 * frame, and gives the frame back. A bench prints its figures beside those of a node.
 *
 * Thread:  one. There is one receiver in a process.
 * Errors:  a sentence on stderr, and exit(1).
 */
#ifndef SLUICE_TESTS_BARE_XDP_H
#define SLUICE_TESTS_BARE_XDP_H

#include "tests/lib/veth.h"

#define BARE_XDP_FRAMES 131072u

void bare_xdp_open(const struct veth *v);
/* Takes frames until the ring is empty, and returns their number. */
uint64_t bare_xdp_drain(void);
void bare_xdp_close(const struct veth *v);

#endif
