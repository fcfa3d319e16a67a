/*
 * connection.h - the TCP connections of a worker, and the life of each.
 *
 * connection_output.c sends, and connection.c does the rest.
 */
#ifndef SLUICE_INGEST_TRANSPORT_CONNECTION_H
#define SLUICE_INGEST_TRANSPORT_CONNECTION_H

#include "base/clock.h"
#include "base/report.h"
#include "config/config.h"
#include "ingest/core/core.h"
#include "ingest/transport/endpoint.h"
#include "ingest/transport/error_frame.h"
#include "ingest/transport/pacing.h"
#include "ingest/transport/reserve.h"
#include "net/auth/identity.h"
#include "net/tls/tls.h"

#define TCP_BUFFERS      128u
#define TCP_BUFFER_BYTES 65536u
/* More than a buffer decrypts to, with what TLS has kept of an earlier one. */
#define TCP_PLAIN_BYTES (TCP_BUFFER_BYTES + TLS_HELD_BYTES + TLS_RECORD_BYTES)

#define CONNECTION_PATIENCE_NS (2 * NS_PER_S)

enum connection_state {
    CONN_FREE,
    CONN_HELLO,  /* only a Hello is accepted */
    CONN_OPEN,   /* frames are taken */
    CONN_FINISH, /* no more reads; due receipts are written, then an Error if there is one */
    CONN_LINGER, /* our side is shut; waits for the client's end, so that there is no reset */
    CONN_DEAD,   /* waits for the kernel to give back its operations */
};

enum connection_pause {
    PAUSE_NONE,
    PAUSE_BLOCK,
    PAUSE_LATE,
    PAUSE_PACED,
    PAUSE_OUTPUT,
    PAUSE_TIME,
    PAUSE_DISMISSAL, /* the next sweep calls connection_dismiss() */
};

struct connection {
    const struct connection_frames *frames;
    int fd;
    uint32_t generation;
    uint8_t state; /* enum connection_state */
    uint8_t pause; /* enum connection_pause */
    uint8_t error; /* ErrorCode to be sent in CONN_FINISH */
    bool http;
    bool is_spare;                  /* it is beyond the limit, and may send no events: listen.c */
    bool has_returned;              /* from the HTTP server, after a read: listen.c */
    bool is_dismissed;              /* it gets no more receipts */
    bool receiving, sending, ended; /* ended: the client's side */
    bool history;                   /* an operator loads the past: Hello.history */
    bool copies;                    /* an operator replays stored events: Hello.copies */
    bool reads;                     /* the client reads events, and sends none: Hello.reads */
    bool held_wanted;               /* Hello.held_wanted */
    uint32_t in_start, in_end;      /* unread bytes in the region */
    uint32_t in_touched;            /* highest byte ever used since it was given back */
    uint32_t out_start, out_bytes, out_touched;
    struct tls *tls;                     /* NULL: plaintext */
    uint32_t cipher_start, cipher_bytes; /* over TLS: bytes being sent, behind the output */
    uint32_t reserved;                   /* room that is reserved for coming receipts */
    uint32_t requests;                   /* requests that are not answered yet */
    uint32_t doubts;                     /* of those, receipts that wait in doubt.c */
    uint32_t late;                       /* and the number of requests in late blocks (late.c) */
    bool lately;                         /* the last request had late events */
    uint64_t active_ns;                  /* last whole frame or receipt */
    uint64_t frame_ns;                   /* 0, or the time at which an incomplete frame began */
    uint64_t output_ns;                  /* the time since when the client takes nothing */
    uint64_t paused_ns;                  /* when the pause began */
    uint64_t resume_ns;                  /* PAUSE_TIME: when it ends */
    uint64_t linger_ns;                  /* CONN_LINGER: when to give up */
    uint32_t next, prev;                 /* in the free or the paused list */
    struct in6_addr ip;                  /* sender.c: the client's address, and who it is ... */
    struct identity who;
    uint32_t entry, entry_version; /* ... and its entry in auth.identities_file, in that version */
    struct pacing pacing;
    struct client_run {          /* sequence.h */
        uint64_t number, stored; /* as in the Hello; receipts raise `stored` */
        uint64_t greeted_ns;
        char producer[65];
        uint8_t producer_bytes;
    } run;
};

/* The protocol of a connection: stream.c or http.c. */
struct connection_frames {
    /* Bytes of the protocol have arrived, and are decrypted. For HTTP/2, these are the bytes that
     * the connection's TLS has not seen yet. */
    void (*bytes)(struct worker *w, struct connection *c, const uint8_t *data, size_t bytes);
    /* A connection that waited for a block, for room in its output or for a time continues. */
    void (*resume)(struct worker *w, struct connection *c);
    /* A request has waited for a block for CONNECTION_PATIENCE_NS. NULL: it waits on. */
    void (*waited)(struct worker *w, struct connection *c);
    /* Sends a receipt, which is a frame. */
    void (*receipt)(struct worker *w, struct connection *c, const uint8_t *receipt, size_t bytes);
    /* Writes the last words of a connection that ends with this ErrorCode. c may be NULL: it has
     * not begun. Returns their bytes, or 0 if the client would not understand them. */
    size_t (*error)(const struct worker *w, const struct connection *c, unsigned code,
                    uint8_t ret[ERROR_BYTES_MAX]);
    bool outlives_token; /* each request shows a token of its own */
};

/* Connections that wait for a block, in the order in which they began to wait. */
struct paused {
    uint32_t head, tail;
};

struct tcp {
    struct listener at[CONFIG_ADDRESSES_MAX + 1]; /* of frames, and one of HTTP */
    uint32_t n;
    uint32_t http; /* the number of that one; NONE32: there is none */
    bool stopped;
    uint8_t *memory;
    struct connection *connection;
    uint32_t connections_max, connections, backlog;
    uint32_t http_connections;   /* of those */
    uint32_t spares_max, spares; /* of connections_max, and of http_connections */
    uint32_t free_head;
    struct paused paused, paused_late; /* PAUSE_BLOCK, PAUSE_LATE */
    struct paused paced;               /* PAUSE_PACED */
    struct reserve in, out;            /* regions */
    size_t in_bytes, out_bytes;        /* of one connection */
    size_t cipher_at;                  /* in the output's region, over TLS */
    uint8_t *plain;                    /* over TLS: TCP_PLAIN_BYTES, for all connections in turn */
    uint32_t output_bytes_max;         /* connection_output_bytes_max() */
    uint32_t batch_events_max;
    uint32_t sweep_at;
    uint64_t sweep_ns;
    struct pulse_watch pulse_watch;
    bool dismisses;     /* pulse_dismisses(), at the last sweep */
    uint64_t accept_ns; /* no new connections before this time, after descriptors ran out */
    uint32_t turn_events;
    struct pacer pacing;
    struct connection *quick; /* has a send of quick_bytes that does not block; or NULL */
    uint32_t quick_bytes;
};

/* One of the TCP_BUFFERS that all connections receive into. */
static inline uint8_t *connection_buffer(const struct worker *w, uint32_t b)
{
    return w->tcp->memory + (size_t)b * TCP_BUFFER_BYTES;
}

/* Lends that buffer to the coming receives. */
static inline void connection_provide(struct worker *w, uint32_t b)
{
    netio_provide(w->io, NETIO_POOL_STREAMS, connection_buffer(w, b), TCP_BUFFER_BYTES, b);
}

/* Is the worker too full to keep HTTP connections open after a read? Producers need the room. */
static inline bool connection_is_crowded(const struct tcp *t)
{
    const uint32_t quarter = (t->connections_max - t->spares_max) / 4;

    return t->http_connections > quarter || t->connections > 3 * quarter;
}

/* connection_receive() has to follow. */
void connection_start(struct worker *w, int fd, struct tls *tls,
                      const struct connection_frames *frames, bool http);
/* Copies bytes that cannot be taken yet to the connection's region. */
void connection_keep(struct worker *w, struct connection *c, const uint8_t *data, size_t bytes);
/* Starts the next receive, if this connection may read now. */
void connection_receive(struct worker *w, struct connection *c);
bool connection_has_room(const struct worker *w, const struct connection *c, size_t bytes);
/* Returns the size of each connection's output. */
uint32_t connection_output_bytes_max(const struct config *config);
/* Keeps room for the receipt of one request. */
void connection_reserve(struct connection *c, uint32_t bytes);
/* A receipt needs so many bytes less than were reserved. Waiting requests may continue. */
void connection_unreserve(struct worker *w, struct connection *c, uint32_t bytes);
/* Gives the room back. Returns true if the connection can still send a receipt. */
bool connection_answered(struct connection *c, uint32_t bytes);
void connection_write(struct worker *w, struct connection *c, const uint8_t *data, size_t bytes);
/* The kernel has taken so many bytes from connection_send(). */
void connection_passed(struct worker *w, struct connection *c, uint32_t bytes);
/* Sends the waiting output, unless a send is under way. */
void connection_send(struct worker *w, struct connection *c);
/* Is a send sure to complete at once, and to leave no work? Then that need not end a sleep. */
bool connection_send_can_wait(const struct worker *w);
/* Is there output that the client has not taken yet? */
static inline bool connection_owes(const struct connection *c)
{
    return c->out_bytes > 0 || c->cipher_bytes > 0;
}
/* To be called after a send. Returns false if that ended the connection. */
bool connection_sent(struct worker *w, struct connection *c, int res);
void connection_pause(struct worker *w, struct connection *c, enum connection_pause why);
/* Reads no more until the answer to this request is sent: frames->resume(). */
static inline void connection_wait(struct connection *c)
{
    c->pause = PAUSE_OUTPUT;
    c->frame_ns = 0;
}
void connection_unpause(struct worker *w, struct connection *c);
/* Reads no more frames, writes the receipts that are due, and then the Error, if it is not 0. */
void connection_finish(struct worker *w, struct connection *c, unsigned error);
/* Ends the connection with ERROR_NOT_READY, without waiting for the receipts that are due. */
void connection_dismiss(struct worker *w, struct connection *c);
/* Counts a client that is refused, notes it under `reason`, and reports its address and why. */
void connection_refused(struct worker *w, const struct connection *c, struct report_limit *limit,
                        const char *event, const char *reason, const char *why);
void connection_settle(struct worker *w, struct connection *c);
/* The output, or the reserved room, has become smaller, so waiting work continues. */
void connection_output_freed(struct worker *w, struct connection *c);
/* Returns the connection of a request; NULL: the request came by UDP, or the connection has
 * ended. */
struct connection *connection_of(const struct worker *w, const struct block_request *q);
/* Ends the connection now. Its slot is free when the kernel's operations have come back. */
void connection_kill(struct worker *w, struct connection *c);
/* Must be called before the descriptor is closed or offered to another thread, when it has neither
 * a receive nor a send. If that thread refuses it, the connection can go on. */
void connection_detach(struct worker *w, struct connection *c);
void connection_trim(struct worker *w, struct connection *c);
uint32_t connection_slot(const struct worker *w, const struct connection *c);
uint8_t *connection_in(const struct worker *w, const struct connection *c);
uint8_t *connection_out(const struct worker *w, const struct connection *c);

#endif
