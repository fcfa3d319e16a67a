/*
 * internal.h - shared by the files of libsluice, and no part of its interface.
 *
 * client.c   the functions of sluice.h and the requests that wait, under one mutex
 * connect.c  one connection after the other: Hello and Welcome, back-off
 * address.c  the server to connect to: names, each of which may stand for several addresses
 * credentials.c  the token and the PEM files, and retries after they are refused
 * lookup.c getaddrinfo() without waiting for it
 * serve.c    the traffic of one connection: requests out, frames in, time-outs
 * reply.c    takes the frames of the server
 * retry.c    requests that are sent again later, since the server cannot take them now
 * read.c     a client that reads events, in place of sending them
 * group.c    a reader that is a member of a consumer group
 * finder.c   looks for a better node while a reader's own node is stale
 * feed_report.c  the reports of a collector
 * types.c    names of event types
 * custom.c   events of the users' own types
 *
 * A request is in the list, oldest first, from sluice_send() until its answer; or, while it waits
 * to be sent again, in a heap. Only the client's thread takes requests out, so it may read a
 * request's bytes without the mutex.
 */
#ifndef SLUICE_CLIENT_INTERNAL_H
#define SLUICE_CLIENT_INTERNAL_H

#include <stddef.h>
#include <stdint.h>

#include "base/clock.h"
#include "base/thread/thread.h"
#include "client/format.h"
#include "client/sluice.h"
#include "client/window.h"
#include "net/frame.h"
#include "net/tls/tls.h"

#define CLIENT_ADDRESSES_MAX    16u
#define CLIENT_CHOICES_MAX      64u /* addresses of one name that are told apart */
#define CLIENT_HOST_BYTES_MAX   256u
#define CLIENT_PRODUCER_MAX     64u
#define CLIENT_TOKEN_BYTES_MAX  8192u
#define CLIENT_REQUESTS_MAX     65536u
#define CLIENT_FRAME_BYTES_MAX  (1u << 30) /* until a server has named a lower limit */
#define CLIENT_INPUT_BYTES_MIN  65536u
#define CLIENT_INPUT_BYTES_MAX  (8u << 20)
#define CLIENT_SENTENCE_MAX     512u
#define CLIENT_PING_IDLE_MS     5000u /* unless options.ping_ms is less */
#define CLIENT_CLUSTER_ID_BYTES 16u
#define CLIENT_ID_PREFIX_BYTES  12u
#define CLIENT_TYPES_MAX        64u /* those of Welcome.types */
#define CLIENT_TYPES_FRESH_MS   1000u

struct address {
    char host[CLIENT_HOST_BYTES_MAX];
    char port[8];
};

/* The state of a name, from the connections so far. */
struct choices {
    uint64_t tried[CLIENT_CHOICES_MAX]; /* hashes of the addresses that had their turn */
    unsigned n_tried;
    unsigned n;          /* how many addresses it had last */
    bool had_round;      /* each of them has had a turn, at some time */
    unsigned refusals;   /* of token, certificate or protocol, in a row */
    unsigned timeouts;   /* recent turns in which a connect has timed out */
    uint64_t timeout_ns; /* when the last one did */
    bool was_cut_short;  /* the last turn has left an address before its full time */
};

struct request {
    struct request *next, *prev, *hash_next;
    uint64_t number;
    void *user;
    uint64_t first_sent_ns, sent_ns;
    uint64_t connection; /* the last one on which it was sent completely */
    uint32_t attempts, events;
    sluice_v1_TypeName type; /* of sluice_send_custom(); else its number is 0 */
    bool nameless;           /* an event has no id */
    bool *is_id_assigned;    /* for each event, behind the data (ids.h); NULL: for none */
    uint8_t id_prefix[CLIENT_ID_PREFIX_BYTES];
    size_t bytes;
    bool waiting; /* in the heap of waiting requests, until due_ns */
    uint64_t due_ns;
    unsigned retries;
    uint32_t durability;         /* of the events that were decided before; 0: none was */
    struct sluice_outcome *kept; /* what was decided of it before, or NULL; 40 bytes an event */
    const uint8_t *frame;        /* in data: the header grows backwards from the events */
    uint8_t data[];
};

/* No log reaches this position, so a node ignores its Ack. A named reader sends it as a probe:
 * behind a backlog, only a write reveals that the node has closed the connection. */
#define PROBE_POSITION "1-9223372036854775807-0"

/* Decides whether a named reader still delivers the frames that it has received. Once the
 * connection has broken, another consumer may be reading the same events. */
enum backlog {
    BACKLOG_LIVE,    /* the connection works, as far as the reader knows */
    BACKLOG_KEPT,    /* broken, but delivered: a rollback or retention error follows the frames */
    BACKLOG_STALE,   /* broken: frames with events are dropped */
    BACKLOG_DROPPED, /* an event was dropped, so later positions must be ignored, too */
};

/* The thread's own. */
struct connection {
    int fd;          /* -1: none */
    struct tls *tls; /* NULL: plaintext */
    uint64_t number;
    uint64_t read_ns, written_ns, answered_ns, ping_ns;
    bool ping_waits;
    bool welcome;
    bool has_subscribed;
    enum backlog backlog;
    bool has_acked;                /* a commit was sent, or is being sent */
    sluice_v1_Freshness freshness; /* of the welcome, or of the last heartbeat */
    bool useful;                   /* it has brought an answer, so the next back-off starts anew */
    uint64_t leave_ns; /* nothing new is sent, and it ends when all is answered, or then; 0: not */
    uint64_t ping_nonce;
    unsigned useless; /* frames in a row that answered nothing */
    size_t offset;    /* bytes sent of the first unsent request */
    uint8_t *input;
    size_t input_bytes, input_max;
    uint8_t control[sluice_v1_FeedReport_size + 16]; /* a ping, ack or report being sent */
    size_t control_bytes, control_offset;
    char peer[CLIENT_HOST_BYTES_MAX + 80];
};

struct finder;
struct membership;
struct reading;

enum report_stage { REPORT_SETTLED, REPORT_QUEUED, REPORT_SENT };

/* How far a reader's last commit has come. */
enum last_commit {
    COMMIT_SAFE, /* there is none, or the node has read it */
    COMMIT_DUE,
    COMMIT_SENT, /* on a connection that the node had not closed */
};

struct sluice_client {
    struct reading *reading;  /* NULL: it sends events */
    struct membership *group; /* NULL: it is no member of a group */

    /* Does not change after sluice_open(). */
    uint64_t run;     /* Hello.run; 0: it is not tracked */
    bool is_watched;  /* by ending.h */
    bool assigns_ids; /* ids.h; sluice_retry_on() does not set it, so a feed keeps `idAssigned` */
    struct sluice_options options;
    struct address address[CLIENT_ADDRESSES_MAX];
    unsigned addresses;
    char producer[CLIENT_PRODUCER_MAX + 1];
    uint8_t token[CLIENT_TOKEN_BYTES_MAX];
    char *token_file;              /* NULL: it stays as it is */
    struct tls_context *tls;       /* NULL: plaintext */
    uint32_t credentials_retry_ms; /* 0: none; sluice_retry_on() does not lift this limit */
    struct thread thread;
    int wake_fd;

    /* Under the mutex. */
    pthread_mutex_t mutex;
    pthread_cond_t room; /* a request was answered, or the client ends */
    struct request *head, *tail, *unsent;
    struct request **waiting; /* waiting.h */
    uint32_t n_waiting;
    struct window window;
    struct request **bucket;
    uint32_t buckets; /* a power of two */
    uint32_t requests;
    uint64_t bytes;
    uint64_t request_last;
    uint32_t waiters;
    bool calling; /* a callback runs */
    bool asleep;  /* the thread must be woken for a new request */
    bool closing;
    bool is_finishing;  /* sluice_close() waits for the last receipts, and takes no new batch */
    bool has_given_up;  /* sluice_flush() has timed out since the last batch */
    uint64_t cancelled; /* events that sluice_close() has given up */
    _Atomic bool has_events; /* a reader's program has got some */
    enum last_commit last_commit;
    int failed; /* for good */
    uint32_t frame_bytes_max, batch_events_max;
    uint64_t busy_ns; /* since when something waits */
    uint64_t heard_ns;
    bool no_retries;
    bool has_window; /* the limit of requests in flight follows the receipts (window.h) */
    bool (*is_stale)(void *arg, void *user); /* format.h; may be NULL */
    void (*on_held)(void *arg, void *user);  /* format.h; may be NULL */
    uint64_t epoch;                          /* of the last welcome */
    uint8_t
        cluster_id[CLIENT_CLUSTER_ID_BYTES]; /* as the server's last welcome said; 0: it did not */
    uint32_t types;                          /* that the server named there */
    sluice_v1_TypeName type[CLIENT_TYPES_MAX];
    _Atomic bool wants_types; /* a caller waits for the next welcome, so the connection is left */
    _Atomic bool types_may_be_old; /* as the last welcome said */
    uint64_t types_fresh_ns;       /* until then, a name that the last welcome lacks is unknown */
    const char *format;            /* format.h; NULL: no mapping is wanted */
    bool copies;                   /* format.h */
    char *mapping;
    struct sluice_stats stats;
    _Atomic enum report_stage report_stage; /* only the thread ends REPORT_QUEUED */
    unsigned report_agains; /* the thread's: such answers in a row, on this connection */
    sluice_v1_FeedReport report;
    sluice_v1_FeedAnswer answer;

    /* The thread's own. */
    struct connection connection;
    struct finder *finder;          /* NULL: no better node is looked for */
    struct sluice_outcome *outcome; /* of the receipt being passed on */
    size_t outcomes_max;
    struct choices choices[CLIENT_ADDRESSES_MAX]; /* of address[] */
    unsigned at_address;                          /* the one that is being tried or connected to */
    unsigned failures;                            /* in a row */
    _Atomic bool has_untried;                     /* these two are for format.h, on any thread */
    _Atomic unsigned welcome_address;
    _Atomic bool compares_rows;      /* of the last welcome */
    _Atomic uint64_t withdrawn_last; /* of the last welcome */
    uint64_t stray_ns; /* since when no server could take anything; 0: the last one did */
    uint64_t random;
    uint64_t stored;                   /* Hello.stored */
    char failure[CLIENT_SENTENCE_MAX]; /* a member's last reason to end a connection */
    /* A welcome resets these two to 0. */
    _Atomic uint64_t refused_attempts; /* failed connections since credentials were first refused */
    uint64_t all_refused_ns;           /* when all servers had refused the credentials */
};

/* credentials.c. The first two return 0 or a negative errno, and report an unusable file. */
int credentials_open(struct sluice_client *c, const struct sluice_options *o);
int credentials_load_token(struct sluice_client *c);
/* -EACCES, with a sentence, if the token must not travel over this connection. */
int credentials_check_connection(struct sluice_client *c);
/* Does this client connect again if all servers refuse its credentials? */
bool credentials_are_retried(struct sluice_client *c);
void credentials_accepted(struct sluice_client *c);
/* Notes that a connection has ended with rc. all_refuse is the result of address_all_refuse().
 * Returns true if the client must end. */
bool credentials_note_failure(struct sluice_client *c, int rc, bool all_refuse);

/* client.c: requests. All take the mutex themselves. */
struct request *client_find(struct sluice_client *c, uint64_t number);
/* Takes r out of the list, passes the receipt on and frees r. This fills in request, user, latency
 * and attempts of the receipt. */
void client_complete(struct sluice_client *c, struct request *r, struct sluice_receipt *receipt);
/* r waits until due_ns, and is then sent like a new request. */
void client_put_off(struct sluice_client *c, struct request *r, uint64_t due_ns);
/* Takes requests back whose time has come. */
void client_resume(struct sluice_client *c, uint64_t now_ns);
/* The time at which the next one is due, or UINT64_MAX. */
uint64_t client_due_ns(struct sluice_client *c);
/* Completes all requests with status. */
void client_complete_all(struct sluice_client *c, int status);
bool client_is_closing(struct sluice_client *c);
/* Changes last_commit to `to` if it is `from`. Takes the mutex. */
void client_move_commit(struct sluice_client *c, enum last_commit from, enum last_commit to);
void client_say(struct sluice_client *c, int connected, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* client.c: ends a client_poll(). Any thread. */
void client_wake(struct sluice_client *c);
/* client.c: pieces for the thread. Waits for events on fd (may be -1) or a wake-up until
 * deadline_ns (monotonic). Returns revents of fd, 0 after a wake-up or at the deadline. */
int client_poll(struct sluice_client *c, int fd, short events, uint64_t deadline_ns);

uint64_t client_deadline(int timeout_ms);
/* One wait on `room`, with the mutex held. -ETIMEDOUT once the deadline has passed. */
int client_wait(struct sluice_client *c, int timeout_ms, uint64_t deadline);

/* types.c, with the mutex held: the number that the last welcome has for this name, or 0. */
int client_own_type(const struct sluice_client *c, const char *name);
void client_take_types(struct sluice_client *c, const sluice_v1_Welcome *w);
/* client.c: as sluice_send(). The batch is sent only to a server that gives `type` this name. */
int client_send_named(struct sluice_client *c, const sluice_v1_TypeName *type,
                      const void *const *event, const size_t *event_bytes, size_t n, void *user,
                      int timeout_ms, uint64_t *ret_request);

/* feed_report.c. Between two frames: puts a queued report into `control`, or refuses it. Returns
 * false if there is none to send. */
bool feed_report_start(struct sluice_client *c);
/* f NULL: the connection has ended. Returns 0 or -EBADMSG. */
int feed_report_answered(struct sluice_client *c, const struct frame *f);

/* address.c */
int address_parse(struct sluice_client *c, const char *addresses);
/* Connects to the next address of at_address. Returns a socket, or a negative errno after reporting
 * the reason. */
int address_connect(struct sluice_client *c);
/* Is there another server to connect to? */
bool address_has_others(const struct sluice_client *c);
/* After the end of a connection: have all servers refused us, one after the other? */
bool address_all_refuse(struct sluice_client *c, bool refused);

/* connect.c */
void connect_thread(void *arg);
/* Connects to the next server of at_address, and waits for its Welcome. Returns 0, or as
 * serve_run(). The caller calls connect_close() in both cases. */
int connect_open(struct sluice_client *c);
void connect_close(struct connection *conn);
uint64_t client_random(struct sluice_client *c);

/* A pause that doubles with each step, up to options.backoff_ms_max. Half of it is jitter, so that
 * clients do not come back all at once. */
static inline uint64_t client_pause_ns(struct sluice_client *c, uint64_t ms_min, unsigned step)
{
    uint64_t ms = ms_min << (step < 16 ? step : 16);

    if (ms > c->options.backoff_ms_max)
        ms = c->options.backoff_ms_max;
    return ms * NS_PER_MS / 2 + client_random(c) % (ms * NS_PER_MS / 2 + 1);
}

/* finder.c. For the client's thread. */
/* After a heartbeat: starts, updates or stops the search, as connection.freshness requires. */
void finder_update(struct sluice_client *c);
/* Is a connection to a better node ready? */
bool finder_has_found(const struct sluice_client *c);
/* Moves that connection to the client, whose own connection is closed, and ends the search. */
void finder_take(struct sluice_client *c);
void finder_stop(struct sluice_client *c); /* safe without a search */

#define CLIENT_MEMBER_NAME_BYTES 81u

/* read.c. All but the first and the last function are for the client's thread only. */
/* Returns -EINVAL if a text is too long, and then tells on_state the limit. */
int reading_check(const struct sluice_options *o, const struct sluice_subscription *s,
                  const char *member_name);
int reading_new(struct reading **ret, const struct sluice_subscription *subscription,
                const sluice_v1_TradesQuestion *q, sluice_refusal_fn on_refusal);
void reading_free(struct reading *r); /* safe on NULL */
/* Writes the request for a new connection. */
const sluice_v1_Subscribe *reading_request(const struct reading *r);
/* Returns the callback that was given to sluice_ask_trades(), or NULL. r may be NULL. */
sluice_refusal_fn reading_on_refusal(const struct reading *r);
/* Takes an Events or Error frame. Returns 0, or as serve_run(). */
int reading_take(struct sluice_client *c, const struct frame *f);
int reading_refused(struct sluice_client *c, const sluice_v1_Error *error, int status);
/* Does reading continue at this error's position? */
bool reading_is_moved_by(const sluice_v1_Error *error);
/* Prepares the request for a new connection. Returns how long the server may be silent, in
 * nanoseconds, or 0 if the server sends no heartbeats. */
uint64_t reading_connected(struct sluice_client *c);
/* The server has closed the connection. Was that the end of the subscription? */
bool reading_ended(struct sluice_client *c);
/* The next Ack for this connection; false: none. */
bool reading_ack(struct sluice_client *c, sluice_v1_Ack *ret);
/* Sends the Acks that are due. Returns 0, 1 if the socket is full, or an error. */
int sluice_acks_write(struct sluice_client *c);
/* Is there no reason to connect again? */
bool reading_is_over(const struct reading *r);
/* The client has ended for good. */
void reading_failed(struct sluice_client *c, int status);

/* serve.c: asks for events and takes them, until the connection ends. Returns as serve_run(). */
int serve_reading(struct sluice_client *c);

/* serve.c: serves a connection until it ends. Returns -EACCES or -EPROTO if the server has refused
 * the client for good, or else another reason to connect again. The reason has been reported. */
int serve_run(struct sluice_client *c);
/* Sends Hello and waits for Welcome. Returns 0 when it has come, or as serve_run(). */
int serve_greet(struct sluice_client *c, uint64_t deadline_ns);

/* Reports the error of TLS, and returns it as serve_run() does. */
int serve_tls_lost(struct sluice_client *c, int rc);

/* retry.c: does c->outcome ask for r to be sent again? (durability: the one that was reached.) If
 * so, r is put off. Otherwise, c->outcome is completed with earlier decisions, and can be
 * reported. */
bool retry_later(struct sluice_client *c, struct request *r, uint32_t durability);
/* The durability of all events of r, if this is that of its last receipt. */
uint32_t retry_durability(const struct request *r, uint32_t durability);
/* After r's receipt: should the connection be left? That is so if there are other servers, and for
 * too long this one has taken nothing, because it knows no leader or does not reach the other
 * region. */
void retry_stray(struct sluice_client *c, const struct request *r);

/* reply.c: acts on one frame of the server. Returns 0, or as serve_run(). */
int reply_take(struct sluice_client *c, const struct frame *f);

#endif
