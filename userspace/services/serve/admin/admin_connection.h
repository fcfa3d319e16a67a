/*
 * admin_connection.h - one connection of the admin server; for serve/admin*.c and its fuzzer only.
 *
 * Bytes come in with connection_read(), requests are answered into the output buffer by
 * connection_work(), and connection_flush() writes it out. Only read and flush touch the socket.
 *
 * Thread:  the server's.
 * Memory:  both buffers are allocated with the connection.
 */
#ifndef SLUICE_SERVE_ADMIN_ADMIN_CONNECTION_H
#define SLUICE_SERVE_ADMIN_ADMIN_CONNECTION_H

#include <assert.h>
#include <netinet/in.h>

#include "cluster/log/block.h"
#include "serve/admin/admin.h"
#include "serve/task.h"
#include "base/audit/notes.h"

#define ADMIN_UID_NOBODY UINT32_MAX

/* Nothing more is produced for a connection with so much output waiting ... */
#define ADMIN_OUT_HIGH_BYTES (256u * 1024u)
/* ... so that no single piece of work overflows this. */
#define ADMIN_OUT_BYTES (ADMIN_OUT_HIGH_BYTES + ADMIN_RESPONSE_BYTES_MAX + ADMIN_DELIMITER_MAX)
#define ADMIN_IN_BYTES  (ADMIN_REQUEST_BYTES_MAX + ADMIN_DELIMITER_MAX)
/* The bytes that an event in a response takes besides its stored bytes: enrichment and five
 * heads. */
#define ADMIN_EVENT_EXTRA 152u

static_assert(UINT16_MAX + ADMIN_EVENT_EXTRA + ADMIN_ERROR_BYTES + 64u <=
                  ADMIN_OUT_BYTES - ADMIN_OUT_HIGH_BYTES,
              "there is room for a tail's last event and its error");

/* The state of a connection decides how long it may stay. */
enum connection_state { CONNECTION_IDLE, CONNECTION_REQUEST, CONNECTION_OUTPUT, CONNECTION_TAIL };

struct admin_tap {
    bool on;
    uint64_t next_ns; /* when the source is asked for samples again; monotonic */
    uint64_t left;    /* samples to send; UINT64_MAX: no limit */
};

struct admin_tail {
    bool on, follow;
    bool is_unconfirmed;   /* it ends before records that the node has had since its start */
    uint64_t left;         /* events to send; UINT64_MAX: no limit */
    uint64_t look_ns;      /* monotonic: when it next looks for a leader's confirmation; 0: never */
    uint64_t give_up_ns;   /* monotonic: when it begins without one */
    uint64_t until_ns;     /* monotonic: when it stops following; 0: never, or it has */
    uint64_t heartbeat_ns; /* monotonic: when the next heartbeat is due; 0: never */
    uint64_t heartbeat_interval_ns;
    uint64_t log_epoch; /* at the tail's start */
    bool is_from_now;
    struct follower *follower;
    struct tail_filter *filter;
};

struct admin_connection {
    int fd;                     /* -1: none (fuzzer) */
    struct tls *tls;            /* NULL: by the socket */
    uid_t uid;                  /* the user, by the socket; else nobody's */
    pid_t pid;                  /* its process */
    enum certificate_role role; /* over TLS, once it is ready */
    char name[CERTIFICATE_NAME_BYTES];
    struct in6_addr from; /* address, over TLS; IPv4 as ::ffff:a.b.c.d */
    enum connection_state state;
    uint64_t since_ns; /* when state began, or its last output was taken; monotonic */
    short revents;     /* of the last poll() */
    bool eof;          /* the peer sends no more */
    bool closing;      /* close when the output is out */
    bool broken;       /* close now */
    bool looked;       /* over TLS: at its first byte */
    size_t in_bytes, out_at, out_bytes; /* out: [out_at, out_bytes) is not sent yet */
    const uint8_t *lent;                /* of connection_lend(): these bytes follow `out` */
    size_t lent_bytes;
    struct admin_tail tail;
    struct admin_tap tap;
    struct admin_operation *operation; /* the operation that it waits for; NULL: none */
    struct admin_query *query;         /* the query whose answer it gets; NULL: none */
    struct status_list status_list;    /* the snapshot whose pages the client is reading */
    bool has_status_list;
    uint8_t *in, *out;
};

#define ADMIN_OPERATIONS_MAX 24u
static_assert(ADMIN_OPERATIONS_MAX < CONFIG_ADMIN_RESERVE, "and places for who only asks");

struct admin_operation;
struct admin_query;

/* The part of the server that the files with answers share. */
struct admin_answerer {
    struct admin_source source;
    struct tasks tasks; /* slices of queries; operations wake the server by its wake, too */
    struct fetch_buffer fetched;
    struct auth_view *auth; /* NULL: there are no identities, or no clients over TLS */
    struct admin_operation *operation[ADMIN_OPERATIONS_MAX]; /* NULL: a free place */
    struct admin_connection *tap; /* the connection that has the tap; NULL: none */
    union {
        sluice_v1_StatusResponse status;
        sluice_v1_StatusPage status_page;
        sluice_v1_LedgerResponse ledger;
        sluice_v1_XdpStatusResponse xdp_status;
        sluice_v1_PolicyTestResponse policy_test;
        sluice_v1_TapSample tap_sample;
    } scratch;
};

/* Owns fd from then on. Returns 0, or -ENOMEM (fd then stays the caller's). */
int connection_open(struct admin_connection **ret, int fd, uid_t uid, uint64_t now_ns);
void connection_close(struct admin_connection *c);

static inline size_t connection_pending(const struct admin_connection *c)
{
    return c->out_bytes - c->out_at + c->lent_bytes;
}

/* Is there room for the answer of another piece of work? */
static inline bool connection_has_room(const struct admin_connection *c)
{
    return c->lent_bytes == 0 && connection_pending(c) < ADMIN_OUT_HIGH_BYTES;
}

/* Is the client known? */
static inline bool connection_is_known(const struct admin_connection *c)
{
    return c->tls == NULL || tls_is_ready(c->tls);
}

/* Would connection_work() do anything now? */
bool connection_runnable(const struct admin_connection *c, const struct record_source *log,
                         uint64_t now_ns);

/* Is there room for more input? */
static inline bool connection_wants_input(const struct admin_connection *c)
{
    return !c->eof && !c->closing && !c->tail.on && !c->tap.on && c->operation == NULL &&
           c->query == NULL && c->in_bytes < ADMIN_IN_BYTES && connection_has_room(c);
}

/* Reads the bytes that are there, at most the room in the buffer. */
void connection_read(struct admin_connection *c);

/* Does one request, or a piece of the tail or tap. Returns the number of things done. */
int connection_work(struct admin_answerer *a, struct admin_connection *c, uint64_t now_ns);

/* Writes as much as the socket takes. */
void connection_flush(struct admin_connection *c, uint64_t now_ns);

/* Determines the state, and the time since when it holds. */
void connection_update(struct admin_connection *c, uint64_t now_ns);

/* Answers with an error. fatal: closes the connection afterwards. */
void connection_fail(struct admin_connection *c, int code, bool fatal, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* admin_audit.c. The note of a request; its action is empty if the request changes nothing. */
struct audit_note audit_change(const struct admin_connection *c, const struct admin_request *r);
/* Notes the change with its result, which is 0 or a negative errno. */
void audit_result(struct audit_note *n, int result, const char *error);
/* Notes a request that is refused before it begins. */
void audit_refusal(const struct admin_connection *c, const struct admin_request *r, int code,
                   const char *why);
/* Notes a request that is let in, if it reads events and these are recorded. */
void audit_request(const struct admin_connection *c, const struct admin_request *r);
void audit_stranger(uid_t uid, pid_t pid, const char *why);

/* Sends a response with that message as its body. */
void connection_reply(struct admin_connection *c, bool done, enum admin_response_body which,
                      const pb_msgdesc_t *fields, const void *message);
/* Sends the last response, with a body that is encoded already. */
void connection_reply_bytes(struct admin_connection *c, enum admin_response_body which,
                            const void *body, size_t bytes);

/* The place for the next response. Makes room for ADMIN_OUT_BYTES - ADMIN_OUT_HIGH_BYTES bytes. */
[[nodiscard]] uint8_t *admin_reserve(struct admin_connection *c, size_t *ret_cap);
static inline void connection_commit(struct admin_connection *c, size_t bytes)
{
    c->out_bytes += bytes;
    assert(c->out_bytes <= ADMIN_OUT_BYTES);
}

#define ADMIN_LENT_BYTES_MAX (512u * 1024u)
/* Appends output without a copy, while there is room. The caller keeps the bytes until there is
 * room again, or until it calls admin_reserve(), which copies the rest of them. */
void connection_lend(struct admin_connection *c, const uint8_t *data, size_t bytes);

/* The handlers of the requests that the server answers itself. */
#define ADMIN_HANDLER(name, number, member, message, handler, ...)                                 \
    void handler(struct admin_answerer *a, struct admin_connection *c,                             \
                 const sluice_v1_##message *request);
ADMIN_REQUESTS(ADMIN_HANDLER, ADMIN_SKIP)

/* serve/admin/admin_remote.c */
/* Returns a socket that listens, or a negative errno with a sentence. */
int remote_listen(const struct in6_addr *ip, uint16_t port, char error[ADMIN_OPEN_ERROR_BYTES]);
/* Starts TLS on a connection that was accepted. Returns 0 or a negative errno. */
int remote_begin(struct admin_connection *c, struct tls_context *tls);
/* Ends a connection whose client's certificate has expired, without any further input or output. */
void remote_expire(struct admin_answerer *a, struct admin_connection *c);
/* Takes a step of the handshake. If it fails, the connection is broken. */
void remote_handshake(struct admin_connection *c);
/* Is this a client for events, which has come to the wrong port? */
bool remote_wants_events(const struct admin_connection *c);
/* May this client send this request? */
bool remote_may(const struct admin_connection *c, const struct admin_row *row);

/* serve/admin/admin_query.c */
/* After query_begin(): takes the lists that are beside the request, and leaves them empty. */
void query_take_lists(struct admin_connection *c, struct admin_request *request);
void query_begin_get(struct admin_answerer *a, struct admin_connection *c,
                     const struct live_get *get);
/* Would query_work() do anything now? */
bool query_runnable(const struct admin_connection *c, uint64_t now_ns);
/* Has c a query that follows? Such a query is runnable after commits, and at query_turn_ns(). */
bool query_follows(const struct admin_connection *c);
uint64_t query_turn_ns(const struct admin_connection *c);
/* When query_work() sends the next QueryProgress; monotonic. UINT64_MAX: none is pending. */
uint64_t query_progress_due_ns(const struct admin_connection *c);
int query_work(struct admin_connection *c, uint64_t now_ns);
/* To be called before c is closed. Does nothing if it has no query. */
void query_leave(struct admin_connection *c);

/* serve/admin/admin_operation.c */
void operation_begin(struct admin_answerer *a, struct admin_connection *c,
                     const struct admin_request *request);
/* The operation of a connection that waits. */
bool operation_has_ended(const struct admin_connection *c);
int operation_work(struct admin_answerer *a, struct admin_connection *c);
/* To be called before c is closed. Does nothing if it does not wait. */
void operation_leave(struct admin_connection *c);
/* Frees the operations that have ended, and that nobody waits for. */
void operations_reap(struct admin_answerer *a);
/* Waits for all operations, when no connection waits any more. */
void operations_end(struct admin_answerer *a);

/* serve/admin/admin_tail.c */
bool tail_is_due(const struct admin_connection *c, const struct record_source *log,
                 uint64_t now_ns);
int tail_work(struct admin_answerer *a, struct admin_connection *c, uint64_t now_ns);
void tail_close(struct admin_tail *t);

/* serve/admin/admin_xdp.c */
int tap_work(struct admin_answerer *a, struct admin_connection *c, uint64_t now_ns);
/* To be called before c is closed. Does nothing if it has no tap. */
void tap_stop(struct admin_answerer *a, struct admin_connection *c);

#endif
