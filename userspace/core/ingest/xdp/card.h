/*
 * card.h - facts about network drivers: how AF_XDP sockets are bound to them, and what to do if one
 * refuses a program.
 *
 * Each figure comes from the kernel's sources; docs/reference/xdp.md names the file and function.
 *
 * Thread:  any; no state.
 * Memory:  the caller's.
 */
#ifndef SLUICE_INGEST_XDP_CARD_H
#define SLUICE_INGEST_XDP_CARD_H

#include <stddef.h>
#include <stdint.h>

#include "config/config.h"

#define CARD_TEXT_BYTES     240u
#define CARD_FRAME_HEADROOM 256u /* XDP_PACKET_HEADROOM, which AF_XDP leaves free in every frame */
/* Rings above this size have small frames (ingest/udp/umem.c). Linux allows none smaller. */
#define CARD_FULL_RING_MAX     32768u
#define CARD_SMALL_FRAME_BYTES 448u
/* Large rings shrink to their share of the node's memory, but not below so many full frames. */
#define CARD_MEMORY_PARTS    8u
#define CARD_FULL_RING_USUAL 8192u

/* The kernel's facts about an interface. */
struct card {
    char name[CONFIG_INTERFACE_BYTES];
    char driver[32]; /* "": none */
    char bus[32];    /* its address on the bus */
    uint32_t mtu;
    uint32_t queues;                 /* for receiving */
    uint32_t combined, combined_max; /* channels for both directions; 0: not known */
    uint32_t tx, tx_max;             /* channels only for sending */
    uint32_t descriptors;            /* of a receive queue; 0: not known */
    char below[64];                  /* names of the interfaces below it, separated by blanks */
    bool lro;                        /* it joins received packets (LRO, or GRO in hardware) */
};

/* Asks the kernel; fd is any socket. Values that it does not report stay 0. */
void card_look(struct card *ret, int fd, const char *name);

/* Asks only for the number of receive queues; 0: the driver does not report it. */
uint32_t card_queues(int fd, const char *name);

/* On this interface, senders on the same machine may deliver joined datagrams, and unfinished
 * checksums. */
bool card_is_virtual(const struct card *c);
/* The same, but only for joined datagrams, which generic XDP would take for one. */
bool card_joins_datagrams(const struct card *c);
/* The same, but only for unfinished checksums. */
bool card_leaves_checksums(const struct card *c);

/* A bond, and Hyper-V's interface with a card of its own, pass the program on to the cards below
 * them. Their frames would then count as those of another interface, so the program has to be
 * attached to these cards. */
bool card_is_above(const struct card *c);

/* How sockets are bound to the driver. */
struct card_plan {
    uint32_t frame_bytes; /* of UMEM */
    uint16_t bind_flags;  /* XDP_COPY, XDP_ZEROCOPY */
    uint32_t held;        /* frames that the driver keeps for new packets */
    bool zero_copy;
};

/* zero_copy: the user wants it; native: the program runs in the driver. If zero copy is not
 * possible, frames are copied, and `why` has the reason. Otherwise it is empty. */
void card_plan(struct card_plan *ret, const struct card *c, bool native, bool zero_copy,
               char why[CARD_TEXT_BYTES]);

/* Says why the driver has refused the program with this errno, and which commands help; or
 * empty. */
void card_refusal(const struct card *c, int error, char ret[CARD_TEXT_BYTES]);

#endif
