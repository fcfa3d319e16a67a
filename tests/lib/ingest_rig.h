/*
 * ingest_rig.h - a worker on loopback with a fake cluster behind it, and clients that send events.
 *
 * It waits for conditions, with a deadline (RIG_DEADLINE_S), and never sleeps for a fixed time.
 */
#ifndef SLUICE_TESTS_INGEST_RIG_H
#define SLUICE_TESTS_INGEST_RIG_H

#include "fake_cluster.h"
#include "ingest/core/worker.h"
#include "net/auth/auth.h"
#include "net/tls/tls.h"
#include "proto/event.pb.h"
#include "proto/wire.pb.h"

#define RIG_DEADLINE_S 20

struct rig {
    struct config config;
    struct admission admission; /* rig_set() before rig_open() */
    struct limits limits;
    struct fake_cluster cluster;
    struct worker *worker;
    struct tls_context *tls; /* of the worker; NULL: plaintext */
    struct tls_context *http_tls;
    int (*take_http)(void *arg, int fd, struct tls *tls, const uint8_t *data, size_t bytes,
                     struct worker *origin);
    void *take_http_arg;
    struct trace_pool *traces;             /* of the worker; NULL: no tracing */
    struct auth *auth;                     /* of the worker; NULL: the config names no tokens */
    uint64_t queue_bytes_max;              /* of the worker; 0: it queues no datagrams */
    struct feed_producers *feed_producers; /* of the worker; NULL: no producer is tracked */
    struct prefilter *prefilter;           /* of the worker; NULL: no XDP */
    struct worker_snapshot snap;           /* of the last rig_snapshot() */
    uint16_t udp_port, tcp_port;
};

/* The engine of the workers: the one that SLUICE_TEST_ENGINE names, or else the one that the kernel
 * allows. */
enum io_engine rig_engine(void);

/* Defaults for tests: 127.0.0.1 and ::1, port 0, few buffers. Change rig.config, then rig_open().
 */
void rig_init(struct rig *r);
void rig_set(struct rig *r, const char *key, const char *value);
void rig_open(struct rig *r);  /* sockets are bound */
void rig_start(struct rig *r); /* threads run */
/* Drains, checks that the ledger balances, closes. */
void rig_close(struct rig *r);
const struct ledger *rig_snapshot(struct rig *r);
/* Checks the equations of the ledger, also for each type. */
void rig_check_balance(const struct ledger *l);
/* Returns true until the deadline, which begins with the first call of a RIG_WAIT. */
bool rig_wait_more(uint64_t *deadline_ns);

/* Waits for a condition on the snapshot `l`; the test fails when the deadline passes. */
#define RIG_WAIT(rig, condition)                                                                   \
    do {                                                                                           \
        uint64_t deadline_ = 0;                                                                    \
        const struct ledger *l = rig_snapshot(rig);                                                \
        while (!(condition)) {                                                                     \
            if (!rig_wait_more(&deadline_)) {                                                      \
                rig_print(l);                                                                      \
                fail_msg("not within the deadline: %s", #condition);                               \
            }                                                                                      \
            l = rig_snapshot(rig);                                                                 \
        }                                                                                          \
    } while (0)

/* Linux begins to stamp packets a moment after the first socket has asked for it. Until then, a
 * datagram gets the time at which it is read. */
void rig_wait_for_stamps(void);

uint64_t rig_random(uint64_t *state);
void rig_print(const struct ledger *l);

/* The timestamp of the next events that this thread makes; 0: now. */
extern thread_local uint64_t rig_timestamp_ns;
/* Makes a valid trade with this source number and id number. id 0 leaves the id out. Returns its
 * bytes. */
size_t rig_event(uint8_t *buf, size_t cap, unsigned type, uint32_t source, uint64_t id);
/* Makes a batch of n such events with ids id, id + 1, ...; step 0: no ids. */
size_t rig_batch(uint8_t *buf, size_t cap, unsigned type, uint32_t n, uint64_t id, uint64_t seq,
                 bool receipt);
/* Frames. */
size_t rig_frame(uint8_t *buf, unsigned body_tag, const uint8_t *body, size_t bytes);
size_t rig_hello(uint8_t *buf, uint32_t protocol, const char *token);
extern uint64_t rig_fence; /* of the next frames; 0: none */
size_t rig_batch_frame(uint8_t *buf, size_t cap, uint64_t request, const uint8_t *batch,
                       size_t bytes);
size_t rig_ping(uint8_t *buf, uint64_t nonce);

int rig_udp(const struct rig *r, bool v6); /* connected sockets */
int rig_tcp(const struct rig *r, bool v6);
/* Connects with a small receive buffer. Its size is set before connect(), because TCP may stall if
 * the buffer becomes smaller than the window that it has already offered. */
int rig_tcp_narrow(uint16_t port);
void rig_send(int fd, const void *data, size_t bytes);

/* Receives the next datagram. The test fails at the deadline. */
size_t rig_answer(int fd, uint8_t *buf, size_t cap);

/* A received receipt, lists included. */
struct rig_receipt {
    sluice_v1_Receipt r;
    sluice_v1_Receipt stored; /* the receipt in it, without its lists; zeros if there is none */
    uint32_t exceptions, assigned;
    sluice_v1_Exception exception[1024];
    sluice_v1_AssignedId id[1024];
};
bool rig_receipt_decode(struct rig_receipt *ret, const uint8_t *data, size_t bytes);

/* Reads the server's frames on one connection. */
struct rig_stream {
    int fd;
    struct tls *tls; /* NULL: plaintext */
    size_t bytes;
    uint8_t buf[1 << 20];
};
/* Makes a TLS handshake, and waits for it. The test fails at the deadline. Returns
 * tls_handshake()'s result. */
int rig_tls_handshake(struct rig_stream *s);
void rig_tls_send(struct rig_stream *s, const void *data, size_t bytes);
/* Reads the next frame: returns its body's tag and bytes (valid until the next call), 0 at the end
 * of the stream, or -1 after a reset. The test fails at the deadline. */
int rig_next(struct rig_stream *s, const uint8_t **ret, size_t *ret_bytes);
enum { RIG_WELCOME = 1, RIG_RECEIPT = 2, RIG_ERROR = 3, RIG_PONG = 4 };

/* Sends a Hello on a new connection, and waits for the Welcome. */
void rig_stream_greet(struct rig_stream *s, int fd);
/* Connects, and does the same. */
void rig_stream_open(struct rig_stream *s, const struct rig *r, bool v6);
/* Writes a frame with a batch of n trades with ids id, id + 1, ... Returns its bytes. */
size_t rig_request(uint8_t *buf, size_t cap, uint64_t request, uint32_t n, uint64_t id);
/* The number in an event's id, if that has 8 bytes. 0: there is none. */
uint32_t rig_event_number(const uint8_t *event, size_t bytes);
/* Checks that the next frame is this request's receipt, with an exception for each duplicate and
 * each refused event, or one for a batch that was refused as a whole. */
void rig_next_receipt(struct rig_stream *s, struct rig_receipt *ret, uint64_t request);
/* Checks that the next frame is an error of this code, and the last frame. */
void rig_next_error(struct rig_stream *s, unsigned code);

#endif
