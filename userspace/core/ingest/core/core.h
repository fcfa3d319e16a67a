/*
 * core.h - struct worker, which all files of a worker share. Its thread owns it.
 *
 * From the highest part to the lowest; a file uses only those below it:
 *
 *   worker.c              the loop, and requests of other threads
 *   receive.c             datagrams into blocks
 *   listen.c              TCP: new connections, and deadlines
 *   stream.c, http.c      their protocols: frames, and HTTP with http_*.c
 *   tcp.c                 bytes of connections to their protocol, and requests into blocks
 *   sequence.c            the numbers of tracked batches into blocks
 *   blocks.c, late.c blocks to the cluster and back; both use fill.c
 *   datagram_queue.c      events without a request, while the cluster cannot store them
 *   ack.c                 answers to a block that came back; they may have to wait in doubt.c and
 *                         region_receipts.c; receipt.c sends them
 *   range_queue.c         numbers that brought no new event, for the log
 *   reports.c             the reports of collectors, for the log
 *   arbiter.c             multicast feeds, whose files feeds.h lists
 *   tracer.c              when requests and events pass the stages and the log
 *   sender.c              who sends, by token, certificate or address
 *   connection.c          a TCP connection's life; secure.c, connection_output.c, error_frame.c
 *   refused.c             tells operators who was refused, and why
 *   socket.c, afxdp.c     datagrams from the kernel and from the driver; datagram.c, flood.c, tap.c
 *   inner.c               HTTP/2 streams, which come as connections inside the process
 *   endpoint.c, core.c    addresses; notes for the operator
 *   netio.h               operations on sockets, by io_uring or epoll
 *
 * Memory:  worker_open() allocates all parts in one piece.
 */
#ifndef SLUICE_INGEST_CORE_CORE_H
#define SLUICE_INGEST_CORE_CORE_H

#include <stdint.h>

#include "ingest/netio/netio.h"
#include "ingest/stages/event.h"
#include "ingest/core/worker.h"

#define WORKER_CLASSES   4u    /* class 0 is served first and dropped last */
#define TURN_EVENTS_MAX  4096u /* events run in one turn, UDP and TCP each */
#define BATCH_EVENTS_MAX 1024u /* of one request */
#define NONE32           UINT32_MAX

struct worker_loop;
struct blocks;
struct connection;
struct datagram_queue;
struct late;
struct ack;
struct arbiter;
struct auth_view;
struct doubts;
struct flood;
struct hold;
struct moderation;
struct range_queue;
struct reports;
struct receive;
struct refusals;
struct tcp;
struct http;
struct inner;
struct udp;
struct rings;
struct tap;
struct tracer;

/* The sender of events. */
struct origin {
    struct in6_addr ip;                  /* of a datagram */
    const struct connection *connection; /* NULL: they came in a datagram */
};

struct worker {
    struct worker_config wc;
    const struct config *config;
    struct cluster_link *link;
    struct auth_view *auth; /* NULL: there are neither JSON Web Tokens nor identities */
    struct netio *io;
    uint8_t cluster_id[16];

    /* This turn. */
    uint64_t now_ns, now_unix_ns;
    uint32_t turn_events; /* of datagrams */
    bool draining;        /* the worker is to end */
    bool ends_turn;       /* it has taken this turn's events, and is about to submit */

    struct ledger ledger;
    struct refusals *refusals;
    struct origin origin;     /* of the events that come now: sender.c */
    struct latency latency;   /* from a block's first event to its answer, for each event */
    struct stages stages;     /* with the open block */
    uint32_t block_bytes_max; /* of a payload */
    char fallback[160];       /* worker_note() */
    /* The latest receive_time_ns of a block that this worker or an earlier process submitted. */
    uint64_t block_time_ns_max;

    /* The parts. Each has its struct in the header of that name. */
    struct worker_loop *loop; /* worker.c */
    struct blocks *blocks;
    struct late *late;
    struct datagram_queue *queue;
    struct ack *ack;
    struct doubts *doubts; /* doubt.h */
    struct hold *hold;     /* region_receipts.h */
    struct range_queue *range_queue;
    struct reports *reports;
    struct receive *receive;
    struct tcp *tcp; /* connection.h */
    struct http *http;
    struct inner *inner;
    struct udp *udp;     /* socket.h */
    struct rings *rings; /* afxdp.h */
    struct flood *flood;
    struct moderation *moderation;
    struct tap *tap;
    struct arbiter *arbiter; /* NULL: there are no feeds */
    struct tracer *tracer;   /* tracer.h; NULL: off */
};

void worker_wake_cluster(struct worker *w);
/* Tells operators why the worker is slower than it could be. */
void worker_note(struct worker *w, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
