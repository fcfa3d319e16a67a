/*
 * worker.h - one worker: its sockets and connections, its pipeline, its blocks.
 *
 * A thread that owns its sockets (by ingest/netio/netio.h) and runs to completion: receive an
 * array of datagrams and frames, highest class first, run the stages over them, seal a block when
 * it is full, old enough, or when the cluster thread has nothing of this worker's in flight; take
 * back answered blocks, write receipts, free the blocks. After worker_open() it allocates nothing,
 * but for connections over TLS, unusual JSON (import/json/quick_json.h), datagrams that wait for a
 * leader, and the threads that ask about the trades of a body.
 *
 * core.h lists the files of a worker.
 */
#ifndef SLUICE_INGEST_CORE_WORKER_H
#define SLUICE_INGEST_CORE_WORKER_H

#include "base/output/buffer.h"
#include "base/io_engine.h"
#include "cluster/cluster.h"
#include "config/config.h"
#include "net/auth/identity.h"
#include "ingest/stages/admission.h"
#include "ingest/stages/limits.h"
#include "ingest/xdp/prefilter.h"
#include "telemetry/latency.h"
#include "telemetry/ledger.h"
#include "telemetry/refusals.h"

struct auth;
struct body_question;
struct feed_producers;
struct feeds;
struct spill;
struct tls;
struct trace_pool;
struct worker;

#define LATE_BLOCKS 5u /* for late events (late.c), beside pipeline.blocks */

struct worker_config {
    const struct config *config;
    uint32_t id;                  /* 0.. */
    enum io_engine engine;        /* by which it receives and sends */
    struct cluster_link *link;    /* ring_init()ed and wake_open()ed by the caller */
    void (*on_report)(void *arg); /* worker_report() has one more; NULL: nobody takes them */
    void *report_arg;
    uint64_t memory_bytes;        /* that the node may use; 0: not known */
    uint64_t queue_bytes_max;     /* of all workers' datagram queues; 0: nothing is queued */
    struct spill *spill;          /* NULL: the queue stays in memory */
    struct limits *limits;        /* shared by all workers */
    struct feeds *multicast;      /* shared by all workers; NULL: there are none */
    struct prefilter *prefilter;  /* NULL: only the kernel's sockets are used */
    struct tls_context *tls;      /* NULL: TCP is plaintext; borrowed until worker_close() */
    struct tls_context *http_tls; /* the same for HTTP */
    struct auth *auth;            /* NULL: none; the same */
    struct trace_pool *traces;    /* NULL: no tracing; the same */
    struct feed_producers *feed_producers; /* NULL: no producer is tracked; the same */
    struct refusal_sample *refused;        /* NULL: single refusals are not kept; the same */
    /* Takes a connection whose client wants to read events, with its TLS or NULL, who that client
     * is, and the body of its Subscribe. Returns 0. After a negative errno, the
     * worker still owns the connection. */
    int (*take_reader)(void *arg, int fd, struct tls *tls, const struct identity *who,
                       const uint8_t *subscribe, uint32_t subscribe_bytes);
    void *take_reader_arg;
    /* Takes a connection whose HTTP request is not for a worker, with its TLS or NULL, and the
     * bytes of the request that have arrived. One that speaks HTTP/2 is taken after the handshake,
     * with the bytes that its TLS has not seen yet. `origin` is the worker for worker_take_back(),
     * or NULL if that has no room for an idle connection. Returns as take_reader(). NULL: there is
     * no server for such requests. */
    int (*take_http)(void *arg, int fd, struct tls *tls, const uint8_t *data, size_t bytes,
                     struct worker *origin);
    void *take_http_arg;
    /* Does the server for HTTP/2 take more connections now? Else clients get HTTP/1.1. NULL: there
     * is none. With take_http_arg. */
    bool (*has_http2)(void *arg);
    /* Answers on the question's thread, and may wait. NULL: nobody asks. With take_http_arg. */
    void (*ask_trades)(void *arg, struct body_question *q);
};

/* Opens and binds the sockets (so that errors come before threads start), and allocates everything.
 * On error, a sentence names the address or limit. worker_set_admission() must follow before
 * worker_start(). */
int worker_open(struct worker **ret, const struct worker_config *config, char error[256]);

/* Gives the worker new settings, which it uses from its next turn on. The earlier ones may be freed
 * when worker_admission_seen() returns the new ones. Any one thread. */
void worker_set_admission(struct worker *w, const struct admission *admission);
const struct admission *worker_admission_seen(struct worker *w);

/* cluster_id: 16 bytes; hash_key: HASH_KEY_BYTES. Both are copied. */
int worker_start(struct worker *w, const uint8_t *cluster_id, const uint8_t *hash_key);

/* The listener for HTTP, or -1. Until worker_start(), nobody accepts its connections. */
int worker_http_listener(const struct worker *w);

/* Gives the worker one end of a socket pair, on which an HTTP/2 stream comes as an HTTP/1.1
 * request, with its TLS of tls_new_inner(). Returns 0 or, if the worker has no room, -EAGAIN: then
 * the caller still owns both. Any thread, between worker_start() and worker_close(). */
int worker_take_stream(struct worker *w, int fd, struct tls *tls);
/* The same for a connection that take_http() got, when its request is answered. `unread` has the
 * decrypted bytes that followed that request, and is the worker's after a result of 0. */
int worker_take_back(struct worker *w, int fd, struct tls *tls, struct buffer unread);

/* Stops taking events: reads and accepts no more, and hands over all decoded events. Returns at
 * once. */
void worker_drain(struct worker *w);
/* True if all blocks that were handed over have come back, and their receipts were written (or the
 * client did not read them within ingest.tcp.output_s_max). */
bool worker_drained(struct worker *w);
/* Ends the thread. Safe on NULL, and twice. */
void worker_stop(struct worker *w);
/* Stops and closes. Before that, the cluster must have given back this worker's blocks, or have
 * stopped. Safe on NULL. */
void worker_close(struct worker *w);

/* A consistent copy, which the worker makes between two turns. Waits for it. Any one thread. */
struct worker_snapshot {
    struct ledger ledger;
    struct refusals refusals;
    struct latency latency; /* of all events that were answered in this run */
    uint64_t rests;         /* of busy datagram queues, by ingest.udp.moderation_us */
    uint32_t connections, blocks_free, blocks;
    /* How long the worker, or the log, may pause at the present rate before a datagram is lost;
     * UINT32_MAX: no datagrams come. */
    uint32_t worker_pause_ms, disk_pause_ms;
    uint16_t udp_port, tcp_port; /* the port that was bound, if the configuration has port 0 */
    bool late;                   /* there were late events within the last minute */
    bool flood;                  /* the lowest class is held back: flood.c */
    char fallback[160]; /* the reason why the worker is slower than it could be, or empty */
};
void worker_snapshot(struct worker *w, struct worker_snapshot *ret);

/* Numbers of tracked batches that brought no new event, and so are not in the log yet. */
struct worker_range {
    struct block_range range;
    uint64_t epoch;     /* whose log has their events; 0: they have none */
    bool is_from_spill; /* the spill waits for spill_confirm_ranges() */
    bool is_on_disk;    /* in a record of the spill, so a stop need not save it */
};
/* Returns false if there is none. Any one thread. */
bool worker_take_range(struct worker *w, struct worker_range *ret);
/* Batches that were taken, but whose numbers could not be noted. Any thread. */
uint64_t worker_unreported(struct worker *w);

struct worker_report {
    sluice_v1_FeedReport report;
    sluice_v1_FeedAnswer answer;
    uint32_t connection, generation;
};
/* Lends the next report of a collector; NULL: there is none. worker_report_done() takes all of them
 * back, with their answers filled in. Any one thread. */
struct worker_report *worker_report(struct worker *w);
void worker_report_done(struct worker *w);

/* Selects the drops that are sampled (bits of enum datagram_drop), and returns the samples since
 * the last call, to one reader at a time. SAMPLE_INTERVAL_NS limits their number. */
void worker_sample(struct worker *w, uint32_t drops);
void worker_samples(struct worker *w, void (*each)(void *arg, const struct drop_sample *s),
                    void *arg);

#endif
