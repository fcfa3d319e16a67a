/*
 * bypass.h - notices datagrams that reach the sockets without going through the XDP program.
 *
 * They may come on an interface that has no program, through a tunnel, or to an address that the
 * kernel translates. The workers count what their sockets accept from other hosts. Once a second,
 * that count is compared with what the program has passed to the kernel. Every doubt counts for the
 * program, so a few datagrams can go unnoticed beside many fragments or oversized frames.
 *
 * Thread:  bypass_look() one at a time; the others any.
 * Memory:  struct bypass is part of struct prefilter.
 */
#ifndef SLUICE_INGEST_XDP_BYPASS_H
#define SLUICE_INGEST_XDP_BYPASS_H

#include <stdint.h>

#define BYPASS_NOTE                                                                                \
    "xdp is bypassed: datagrams from other hosts have reached the sockets in the last minute "     \
    "without it. Check that ingest.xdp.interfaces names the card on which they arrive"

struct prefilter;

struct bypass {
    _Atomic uint64_t begun_ns;   /* monotonic, like the other times; 0: the program takes nothing */
    _Atomic uint64_t by_sockets; /* since the last comparison */
    _Atomic uint64_t noticed_ns; /* 0: never */
    uint64_t compared_ns;
    uint64_t passed; /* by the program, up to the last comparison ... */
    uint64_t unread; /* ... and those of them that the sockets may still report */
};

/* To be called after prefilter_go(). Safe on NULL. */
void bypass_begin(struct prefilter *f);
/* Reports n datagrams from the sockets, of which the oldest arrived at this Unix time. */
void bypass_add(struct prefilter *f, uint32_t n, uint64_t arrival_ns);
/* To be called at least once a second. */
void bypass_look(struct prefilter *f);
/* Has an attached program been bypassed in the last minute? Safe on NULL. */
bool bypass_is_recent(const struct prefilter *f);

#endif
