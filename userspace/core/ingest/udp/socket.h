/*
 * socket.h - UDP from the kernel's sockets.
 */
#ifndef SLUICE_INGEST_UDP_SOCKET_H
#define SLUICE_INGEST_UDP_SOCKET_H

#include "config/config.h"
#include "ingest/core/core.h"
#include "ingest/udp/datagram.h"
#include "ingest/transport/endpoint.h"
#include "ingest/udp/meter.h"
#include "ingest/udp/moderation.h"
#include "ingest/transport/reserve.h"

#define UDP_SEGMENTS_MAX 256u /* the kernel joins at most 128 datagrams */

/* The waiting datagrams of one class in one buffer: a buffer holds up to UDP_SEGMENTS_MAX. */
struct udp_node {
    uint64_t mask[UDP_SEGMENTS_MAX / 64];
    uint32_t next; /* buffer with the next node of this class */
};

struct udp_buffer {
    uint64_t arrival_ns; /* Unix */
    uint64_t number;     /* in the order in which the buffers were filled */
    struct sockaddr_in6 peer;
    struct in6_addr local; /* the address it was sent to, for a socket on every address; else :: */
    uint32_t bytes, segment_bytes; /* of the payload */
    uint16_t socket;
    uint16_t nodes; /* datagrams that still wait */
    struct udp_node node[WORKER_CLASSES];
};

struct udp_queue {
    uint32_t head, tail;
};

/* Moderation uses these facts about a socket. */
struct udp_rest {
    struct queue_pace pace;
    uint32_t capacity; /* of its kernel buffer, in datagrams */
    uint32_t taken;    /* buffers, in this turn */
    bool was_read;     /* in the turn that has just ended */
    bool is_resting;   /* its receive is cancelled */
};

struct udp {
    struct listener at[CONFIG_ADDRESSES_MAX + CONFIG_LINES_MAX];
    struct udp_rest rest[CONFIG_ADDRESSES_MAX + CONFIG_LINES_MAX];
    uint64_t rests_until_ns; /* when all resting sockets are read again; UINT64_MAX: none rests */
    uint32_t n;
    uint32_t lines_at; /* the sockets of lines follow those of addresses; they may be closed (-1) */
    uint8_t line_of[CONFIG_LINES_MAX];
    uint32_t released; /* the sockets before this index are no longer read: udp_release() */
    bool gro;
    bool stopped; /* empty once while draining, so new datagrams count as STOPPING */
    uint64_t drain_until_ns;
    uint64_t arrival_ns_min; /* R7 of docs/design/restart.md */
    struct reserve memory;
    struct udp_buffer *buffer;
    uint32_t buffers, low_water;
    uint32_t *free; /* LIFO, so that warm buffers are used first */
    uint32_t free_n, published, published_max;
    struct udp_queue queue[WORKER_CLASSES];
    uint64_t next_number;       /* of a buffer */
    uint32_t remote_n;          /* this turn's buffers that XDP should have seen: bypass.h ... */
    uint64_t remote_arrival_ns; /* ... and when the oldest one arrived */
    struct meter received, charged; /* buffers, and about what they took of the kernel's */
    bool holds;                     /* new datagrams stay in the kernel: udp_shed() */
    uint64_t overload_until_ns;
};

int udp_open(struct worker *w, char error[256]);
/* Lends free buffers to the worker's netio, as many as its pool takes. */
void udp_provide(struct worker *w);
/* Takes the socket of a feed's line, or -1, in place of the one that it had. Datagrams that are
 * still in that one count as DROP_KERNEL. */
void udp_set_line(struct worker *w, uint32_t line, int fd);
/* Returns the socket of a feed's line, or -1. */
int udp_line_socket(const struct worker *w, uint32_t line);
void udp_close(struct worker *w);
void udp_on_receive(struct worker *w, uint32_t at, const struct netio_completion *done);
/* The first waiting datagram of a class. udp_done() removes it. Its bytes stay until the turn's
 * end. */
bool udp_next(struct worker *w, unsigned class, struct datagram *ret);
void udp_done(struct worker *w, unsigned class);
struct oldest udp_oldest(const struct worker *w);
void udp_shed(struct worker *w);
bool udp_waiting(const struct worker *w, unsigned class);
/* May the datagrams of a class stay in their buffers for now? flood.h has the limits. */
bool udp_may_delay(const struct worker *w, unsigned class);
void udp_turn_end(struct worker *w);
/* Before a sleep: cancels the receives of the sockets that may rest. Returns true if there is one.
 * The worker then needs another turn, or the cancellation's completion would end its sleep. */
bool udp_begin_rests(struct worker *w);
/* After a sleep: requests the receives of the resting sockets. Returns true if there is one. */
bool udp_end_rests(struct worker *w);
void udp_count_kernel_drops(struct worker *w);
/* How long no datagram is lost at the present rate while none is served, or METER_FOREVER.
 * `running`: the worker still receives. */
uint32_t udp_lasts_ms(const struct worker *w, bool running);
/* Stops reading the first n sockets, and counting their drops. They stay open for receipts. */
void udp_release(struct worker *w, uint32_t n);
/* Have the receives of the released sockets ended, and are the other sockets empty? */
bool udp_is_drained(const struct worker *w);
/* Drops the waiting datagrams, and all new ones. */
void udp_stop(struct worker *w);

#endif
