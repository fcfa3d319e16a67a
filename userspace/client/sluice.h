/*
 * sluice.h - libsluice: sends events to Sluice over TCP and reports the result for each, or reads
 * events.
 *
 * A client owns one thread, which connects, sends, and receives receipts. After a broken connection
 * it connects again (with back-off, through the given addresses in turn), and sends all events
 * without a receipt again, with the same ids. Sluice answers events that it already has as
 * duplicates, so no event is lost or stored twice. Events without an id cannot be recognised that
 * way, and the client refuses them unless options.allow_missing_ids is set. They may be stored
 * twice after a broken connection, and NOT_LEADER or REGION_UNREACHABLE (see below) is reported for
 * them at once. If retry_ms_max is also SLUICE_RETRY_FOREVER, the client assigns the missing ids
 * itself, so these events are retried like all others, and stored once. It also does so, from their
 * contents, for a batch that cannot recur by chance (docs/reference/duplicates.md).
 *
 * Events that the server cannot take now (NOT_LEADER, OVERLOADED, STOPPING, PAUSED), or that are
 * not durable in the other region in time (REGION_UNREACHABLE), are sent again, after a pause,
 * until retry_ms_max has passed since they were first sent. Only then the refusal is reported. So
 * an election is usually not noticed. Events of such a batch that were decided before are reported
 * with that decision. With retry_ms_max = 0 every receipt is passed on as the server gave it, for
 * programs that decide themselves whether an old quote is still worth sending. DISK_FULL and
 * STAGE_TIMEOUT are transient, too (sluice_reason_is_transient()), but may last longer, so they are
 * reported at once unless options.retry_transient is set. To try again, send the same bytes with
 * the same id in a new batch; that never makes a second copy.
 *
 * With ca, cert and key the connection is mutual TLS 1.3: the server must be a node with a
 * certificate of that CA (the name of its host does not matter), and ours must be a producer's, an
 * admin's or a node's.
 *
 * A name may stand for several addresses, each of which may be another server: they are tried one
 * after the other, and the name is looked up again for every connection.
 *
 * The client connects again, without an error for the caller, if a connection is refused, breaks,
 * stays silent for receipt_timeout_ms or breaks the protocol, and if a server has too many
 * connections or is stopping. The client ends for good if all servers, one after the other, refuse
 * the token or the certificate (-EACCES) or report a wrong protocol (-EPROTO), or if one of them
 * reports that for a frame. All waiting requests then get their callback with that status, and
 * every later sluice_send() returns it.
 *
 * The client reads token_file, ca, cert and key again for each connection, also after a chdir(). If
 * the files are missing, empty or do not match, the last valid ones stay in use. With token_file or
 * retry_credentials, a client that a server has accepted before ends with -EACCES only retry_ms_max
 * after all servers have refused it. That leaves time to replace the files. on_state gets each
 * refusal.
 *
 * If SIGTERM, SIGINT or SIGHUP would kill the process while events wait, the library first sends
 * them, for up to 5 seconds, and prints to stderr how many got no receipt. The program runs on
 * meanwhile, until it calls sluice_send(), sluice_close() or exit(). A signal that the program
 * handles, ignores or blocks is left alone. exit() without sluice_close() only prints the number.
 *
 * Functions return 0 or a negative errno. They may be called from any number of threads at once,
 * sluice_send() and sluice_stats() also from the callbacks, where sluice_send() never waits.
 * C and C++. Link with -lsluice -lprotobuf-nanopb -lssl -lcrypto -lpthread.
 */
#ifndef SLUICE_H
#define SLUICE_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define SLUICE_VERSION "0.10.0"

/* Later releases may append members to the structs. The symbol of a function that takes one of your
 * structs names the layout, so an object that was compiled with another layout does not link. Fill
 * in a struct and pass it to the library in code that was compiled with the same header. */
#define SLUICE_SYMBOL(name) __asm__(#name "_0_9")

struct sluice_client;

/* The places where events are durable. Numbers are sluice.v1.Durability. */
enum sluice_durability {
    SLUICE_TYPES_FLOOR = 0, /* as the settings say for the events' types. With two regions, that is
                             * SLUICE_REGION by default, or SLUICE_DEGRADED in an outage */
    SLUICE_QUORUM = 1,      /* on a majority of the active region's nodes */
    SLUICE_REGION = 2,      /* on a majority of the other region's, too: survives the loss of
                             * either */
    SLUICE_DEGRADED = 3,    /* in receipts: as SLUICE_QUORUM, where more was wanted; the other
                             * region did not confirm in time */
};

/* The result for one event of a batch. Numbers are sluice.v1.Reason; 0 is accepted. */
struct sluice_outcome {
    uint32_t reason; /* 0 accepted, 100 duplicate (index/slot are the first one's), else refused */
    uint32_t slot;
    uint64_t index;    /* log index of its block; 0 when refused. REGION_UNREACHABLE with an index:
                        * it is in the log there, and the other region has not confirmed it yet */
    const uint8_t *id; /* the id that was assigned, or NULL; valid during the callback */
    size_t id_bytes;
    const char *detail; /* BODY_INVALID: a sentence that names the field, or NULL if the receipt had
                         * no room for it; valid during the callback */
};

struct sluice_receipt {
    uint64_t request; /* what sluice_send() returned */
    void *user;       /* what was given to sluice_send() */
    int status; /* 0: decided by the server, outcomes are valid. Else there are no outcomes, and
                 * what was sent before (attempts > 0) may or may not have been accepted:
                 * -ECANCELED: closed before an answer came; -EPROTO, -EACCES: the client was
                 * refused for good; -EMSGSIZE: more than the server now connected takes;
                 * -ENOENT: the type of sluice_send_custom() is gone, or has another number now */
    uint64_t epoch, term;
    int durability; /* enum sluice_durability: of what is accepted or a duplicate; 0: nothing is */
    size_t outcomes;
    const struct sluice_outcome *outcome; /* by position in the batch; valid during the callback */
    uint64_t latency_ns;                  /* from the first time it was sent */
    uint32_t attempts;                    /* times it was sent */
};

/* Called once for every batch that sluice_send() took, in the order of the answers. Runs on the
 * client's thread, which sends and receives nothing meanwhile; must not call sluice_close() or
 * sluice_flush(). */
typedef void (*sluice_receipt_fn)(void *arg, const struct sluice_receipt *receipt);
/* Reports in one sentence that the client is connected, was disconnected, or is refused. Before a
 * receipt with ARCHIVE_UNREADABLE, it names the pack. May be NULL. Runs on the client's thread,
 * except for errors that sluice_open() finds in the files for TLS. */
typedef void (*sluice_state_fn)(void *arg, int connected, const char *sentence);

/* For retry_ms_max: sends refused events again without a limit of time, for example until an
 * operator has failed over. The limits in flight still bound the client's memory. */
#define SLUICE_RETRY_FOREVER UINT32_MAX

/* The default of requests_in_flight_max. The limit starts at 64 batches, and grows to 32768 while
 * receipts come quickly. Batches beyond 64 need ids. Any other number from 1 to 65536 is a fixed
 * limit. */
#define SLUICE_IN_FLIGHT_AUTO 8191u

struct sluice_options {
    const char *addresses;       /* "host:port[,...]"; IPv6 in brackets; default 127.0.0.1:7400 */
    const char *producer;        /* its name in `sluice gaps`, at most 64 bytes; may be NULL */
    const uint8_t *token;        /* may be NULL */
    size_t token_bytes;          /* at most 8192 */
    const char *ca, *cert, *key; /* PEM files, as `sluice cert` makes them: all three, or no TLS */
    uint32_t requests_in_flight_max; /* at the limit, sluice_send() waits or says -EAGAIN */
    uint64_t bytes_in_flight_max;    /* default 16 MiB */
    uint32_t connect_timeout_ms;     /* default 3000 */
    uint32_t receipt_timeout_ms;     /* no answer for so long, not to a ping either, while a receipt
                                      * is due, or none to one request for four times so long:
                                      * connect again; default 10000 */
    uint32_t backoff_ms_max;         /* default 2000 */
    uint32_t retry_ms_max;           /* default 30000; 0: refusals are reported at once */
    int durability;                  /* enum sluice_durability, but for DEGRADED: what receipts wait
                                      * for; default: SLUICE_TYPES_FLOOR */
    int allow_missing_ids;
    sluice_receipt_fn on_receipt;
    sluice_state_fn on_state;
    void *arg;
    int retry_transient; /* sends again for DISK_FULL and STAGE_TIMEOUT, too */
    uint32_t ping_ms;    /* a server that owes an answer is pinged after so long a silence; default
                          * 5000, and never later than half of receipt_timeout_ms */
    int history;      /* not 0: events of any time since 1971 are taken, which skew.past_ms bounds
                  * otherwise. For operators: see Hello.history in wire.proto */
    int mark_batches; /* not 0: each batch names the producer, too (EventBatch.producer) */
    const char *token_file; /* instead of token: its first token. It is read for each connection, so
                             * a token that expires can be replaced there; may be NULL */
    int retry_credentials;  /* not 0: retries refused credentials without token_file, too */
    int insecure; /* not 0: the token may travel without TLS to an address other than loopback.
                   * Otherwise such a server counts as refusing the client: -EACCES */
};

/* Fills in the defaults. */
void sluice_options_init(struct sluice_options *o) SLUICE_SYMBOL(sluice_options_init);

/* Starts the client's thread; does not wait for the connection. Copies all that options points to.
 * -EINVAL: an invalid address, length or durability, no on_receipt, or only some of ca, cert and
 * key. Errors in those files are reported to on_state first. */
int sluice_open(struct sluice_client **ret, const struct sluice_options *options)
    SLUICE_SYMBOL(sluice_open);

/* Queues a batch: n (>= 1) serialized sluice.v1.Event messages. Copies them. Waits while the limits
 * in flight are reached, at most timeout_ms (-1: for ever; -EAGAIN when there is still no room,
 * with 0 at once). ret_request may be NULL. -EMSGSIZE: larger than the limit of a frame, a batch or
 * bytes_in_flight_max; -EINVAL: not an Event, or one without type, source or id; -ECANCELED: the
 * client is being closed; -EACCES, -EPROTO: see above. The callback may run before this returns. */
int sluice_send(struct sluice_client *c, const void *const *event, const size_t *event_bytes,
                size_t n, void *user, int timeout_ms, uint64_t *ret_request);

/* An event of one of your own types (docs/send/own-messages.md). */
struct sluice_custom {
    const char *source, *id;
    const char *symbol; /* may be NULL */
    uint64_t timestamp_ns;
    const void *body; /* your serialized message */
    size_t body_bytes;
};

/* As sluice_send(), for n events of the type with this name. timeout_ms includes the wait until a
 * server has named the type. For a name that is new to it, the client connects again, at most once
 * a second. -ENOENT: the cluster has no type of your own with this name. If a node may be
 * behind, the call asks the next one, until its timeout. */
int sluice_send_custom(struct sluice_client *c, const char *type, const struct sluice_custom *event,
                       size_t n, void *user, int timeout_ms, uint64_t *ret_request)
    SLUICE_SYMBOL(sluice_send_custom);

/* Waits until all requests have been answered and their callbacks have returned. Returns 0,
 * -ETIMEDOUT, -ECANCELED (the client is being closed), or -EDEADLK when called from a callback. */
int sluice_flush(struct sluice_client *c, int timeout_ms);

struct sluice_stats {
    uint64_t requests, receipts, events_accepted, events_duplicate, events_refused;
    uint64_t connects, disconnects, resent, in_flight, bytes_sent;
    uint64_t receipts_unknown; /* for requests that do not wait any more: ignored */
};
void sluice_stats(struct sluice_client *c, struct sluice_stats *ret) SLUICE_SYMBOL(sluice_stats);

/* 0, or the reason why the client has ended for good: -EACCES or -EPROTO, see above. */
int sluice_failed(struct sluice_client *c);

/* --- reading ------------------------------------------------------------------------------------
 *
 * A client either sends events or reads them. A client that reads connects again in the same way,
 * and continues behind the last events that it has passed on. With TLS it needs the certificate of
 * a reader or an admin. docs/read/subscriptions.md says more.
 *
 * A reader leaves a server that sends neither events nor heartbeats for receipt_timeout_ms, but at
 * least 3 s. Time spent in callbacks does not count. If the server is 15 s behind its cluster,
 * on_state gets a warning, and the reader moves as soon as it finds a current server. A reader that
 * has held its name waits for it after a reconnect, as with wait_for_name. A standby may take the
 * name as soon as on_state reports a lost connection, so keep any queue of your own short.
 */

struct sluice_event {
    const uint8_t *data; /* a serialized sluice.v1.Event, with its enrichment */
    size_t bytes;
};

/* Passes on events in the order of the log; n may be 0. All wanted events up to `position` have
 * been given. Keep it with your results, and set `after` to it to continue from there. Runs on the
 * client's thread; all arguments are valid during the callback. Must not call sluice_close(). */
typedef void (*sluice_events_fn)(void *arg, const struct sluice_event *event, size_t n,
                                 const char *position);

/* The events from one position up to and including another one, which compare by index and then by
 * slot. The position 1-42-7 has the index 42 and the slot 7. */
struct sluice_span {
    uint64_t first_index, last_index;
    uint32_t first_slot, last_slot;
};

/* An operator has withdrawn events that the reader has read, or may have read. */
struct sluice_withdrawal {
    uint32_t number; /* as in `sluice withdraw list` */
    const char *message;
    size_t n;                       /* at least 1 */
    const struct sluice_span *span; /* all events of these spans are withdrawn */
    const char *position;           /* reading continues there; with ack_by_hand, acknowledge it */
    const struct sluice_assignment *assignment; /* NULL outside a group */
};

/* Undoes the results of withdrawn events. One withdrawal may take several calls, and a call may be
 * repeated. Returns 0. Any other result ends the client with -ECANCELED, and the next reader of the
 * position gets the withdrawal again. */
typedef int (*sluice_withdrawal_fn)(void *arg, const struct sluice_withdrawal *withdrawal);

/* Reports an end or an error. 0: the end that was asked for is reached. -ESTALE: a forced failover
 * has removed the events behind `position`, though they were given before; the events that took
 * their places follow. -ENOENT: retention has removed wanted events, or they have expired. With a
 * name, those that are left after `position` follow. Without one, the client ends, and another can
 * begin there. -EIDRM: events that were given before are withdrawn, and no on_withdrawal has undone
 * them; on_state got the message, and the events after `position` follow.
 * The others end the client, too: -EINVAL: the subscription is refused, and on_state
 * got the reason; -EBUSY: another program reads the subscription of this name, and on_state got its
 * address; -EACCES, -EPROTO: the client is refused. */
typedef void (*sluice_reading_fn)(void *arg, int status, const char *position);

/* Fields of Subscribe in wire.proto. NULL and 0 leave a field out. */
struct sluice_subscription {
    const char *pattern; /* which events, as docs/reference/patterns.md says */
    const char *after;
    uint64_t from_time_ns;
    int from_first;
    uint64_t to_time_ns;
    int to_now;
    uint32_t share, shares;
    sluice_events_fn on_events;
    sluice_reading_fn on_reading;
    /* The cluster keeps the position of a subscription with a name. Without `after`, it continues
     * behind the last acknowledged event, also in another process. The fields above about the
     * beginning only count the first time then. */
    const char *name;
    int ack_by_hand;      /* not 0: only sluice_ack() acknowledges, not the return of on_events */
    int wait_for_name;    /* not 0: while another program reads it this one waits, and takes over */
    uint64_t after_epoch; /* what sluice_epoch() gave with that position */
    sluice_withdrawal_fn on_withdrawal;
    int ignore_withdrawals; /* not 0: without on_withdrawal, there is no -EIDRM either */
};

/* As sluice_open(), for a client that reads. Of the options about receipts and requests, it uses
 * only receipt_timeout_ms, and retry_ms_max for refused credentials. -EINVAL also: no callback, or
 * a text that is too long, whose limit on_state gets before this returns. */
int sluice_subscribe(struct sluice_client **ret, const struct sluice_options *options,
                     const struct sluice_subscription *subscription)
    SLUICE_SYMBOL(sluice_subscribe);

/* Within a callback: the epoch of the log that has given the position. Store it with the position,
 * so that the node can check whether a failover has given up the events before that position.
 * Without it, on_state only gets a warning if that may be so. */
uint64_t sluice_epoch(const struct sluice_client *c);

/* For a subscription with a name: reports that all events up to this position of on_events have
 * been dealt with. Any thread; does not wait. The cluster learns of it about once a second.
 * -EINVAL: on_events has not given this position, or there is no name. */
int sluice_ack(struct sluice_client *c, const char *position);

/* --- consumer groups ----------------------------------------------------------------------------
 *
 * All programs that join the same name divide its events among them, by symbol. The nodes move the
 * group's shares when a member joins, leaves or stalls. Delivery is at least once; for more, see
 * docs/read/exactly-once.md. A member connects and changes nodes like any other reader.
 *
 * The callbacks run on the client's thread with options.arg, and must not call sluice_close().
 * Their arguments are valid during the call.
 */

#define SLUICE_SHARES_MAX 64u

struct sluice_share {
    uint32_t share;
    int rollback;      /* not 0: undo this share's results after that position */
    const char *after; /* the share's events follow this position, "EPOCH-INDEX-SLOT" */
};

/* The shares that a member reads, until a rebalance or the end of its connection. */
struct sluice_assignment {
    struct sluice_client *client;
    const char *generation; /* at most 40 bytes; a share's later one is greater by strcmp() */
    uint32_t shares;        /* of the whole group */
    size_t n;               /* 0: the member is a spare, and the generation is empty */
    const struct sluice_share *granted;
    const char *warning; /* about a rollback; empty without one, or if it is only a precaution */
};

struct sluice_batch {
    const struct sluice_assignment *assignment;
    size_t n;                         /* at least 1 */
    const struct sluice_event *event; /* in the order of the log */
    const uint8_t *share;             /* of each event */
    const char *position;             /* at most 40 bytes; commits the whole batch */
};

/* name, on_batch and on_error are required. NULL and 0 choose the other members' defaults. */
struct sluice_member {
    const char *name;
    const char *pattern;   /* the same in all members of the group */
    uint32_t shares;       /* the same in all members; default 16 */
    int from_first;        /* where a new group starts; default: at new events */
    uint64_t from_time_ns; /* instead of from_first */
    uint32_t stall_s;      /* a member that is blocked for so long loses its shares; default 300 */
    uint32_t batch_events; /* the most events in a batch, which has up to 256 KiB; default 4096 */
    int commit_by_hand;    /* not 0: only sluice_commit() commits, not the return of on_batch */
    /* The greatest generation that is stored with the program's results. The nodes refuse the
     * member if it is from a history that a failover or restore has given up. */
    const char *last_generation;
    /* Returns 0. Any other result ends the member without on_revoke, and commits nothing. */
    int (*on_batch)(void *arg, const struct sluice_batch *batch);
    /* -ENOENT: retention has removed events, `shares` has bit i set if share i may lack some, and
     * the member continues. -EIDRM: events that the group has read are withdrawn, no on_withdrawal
     * has undone them, and the member continues. Any other status is the member's end, so call
     * sluice_close() on another thread. -EINVAL: the nodes refuse this member;
     * -EACCES, -EPROTO: the client is refused; -ECANCELED: a callback has ended the member. */
    void (*on_error)(void *arg, int status, const char *message, uint64_t shares);
    /* Precedes the batches of an assignment, and returns as on_batch. Without it, a rollback is
     * only a warning to on_state. */
    int (*on_assign)(void *arg, const struct sluice_assignment *assignment);
    /* The last chance to commit in an assignment that has shares. sluice_close() calls it, too. */
    void (*on_revoke)(void *arg, const struct sluice_assignment *assignment);
    const char *member_name;            /* for operators, at most 80 bytes; default HOST/PID */
    sluice_withdrawal_fn on_withdrawal; /* between two batches of an assignment */
    int ignore_withdrawals; /* not 0: without on_withdrawal, there is no -EIDRM either */
};

/* As sluice_subscribe(), for a member. sluice_close() leaves the group. */
int sluice_join(struct sluice_client **ret, const struct sluice_options *options,
                const struct sluice_member *member) SLUICE_SYMBOL(sluice_join);

/* Reports that the member has dealt with all events of an assignment up to the position of a batch
 * or an event. Any thread; does not wait. -ESTALE: the assignment has ended, so its uncommitted
 * events are delivered again. -EINVAL: c is no member, or has not reached this position. */
int sluice_commit(struct sluice_client *c, const char *generation, const char *position);

/* --- all clients ------------------------------------------------------------------------------ */

/* The time for which no server has sent anything while a request waits for its receipt; 0: none
 * waits. */
uint64_t sluice_silence_ms(struct sluice_client *c);

/* From now on every refusal is reported at once, as with retry_ms_max = 0. For programs that are
 * about to end. */
void sluice_stop_retrying(struct sluice_client *c);

/* The number of an event type, by its name (`sluice config set type.NAME NUMBER`, or trade, quote
 * and orderbook), in either case of letters. The server sends the names after connecting: -ENOTCONN
 * before the first time, -ENOENT when it has no such type.
 * "bar" is a type of your own if one has that name, and else the built-in one; "_bar" always is. */
int sluice_type(struct sluice_client *c, const char *name);

/* The id of the server's cluster, 16 bytes. -ENOTCONN before the first connection, -ENOENT when the
 * server did not send it. */
int sluice_cluster_id(struct sluice_client *c, uint8_t *ret_id);

/* The name of a reason as sluice.v1.Reason spells it ("ID_CONFLICT"); "UNKNOWN" for a newer one. */
const char *sluice_reason_name(uint32_t reason);
/* 1 if the server could not take the event at that moment; 0 if a policy or the event itself is the
 * reason. */
int sluice_reason_is_transient(uint32_t reason);

/* Ends the thread. A client that sends first waits up to 5 seconds for its receipts, unless
 * sluice_flush() has timed out since the last batch. Requests without a receipt then get their
 * callback with -ECANCELED, and the number of their events is printed to stderr. Callers that
 * wait return -ECANCELED. If a callback is running, this waits for it. A connected subscription
 * with a name sends its last acknowledgement, and waits up to a second for the node to get it. If
 * the acknowledgement may be lost, on_state gets a warning. Safe on NULL. */
void sluice_close(struct sluice_client *c);

#ifdef __cplusplus
}
#endif

#endif
