/*
 * lane.h - producers for benches: connections that send batches of events over TCP, without TLS,
 * and check the daemon's receipts.
 *
 * A lane keeps a circle of frames, serialized beforehand, that all have the same size; only the
 * events' ids and timestamps are written anew when a frame is sent for the first time. So the
 * sender costs little of the machine that it shares with what it measures. Every receipt must say
 * that all of its batch was accepted, in the order of the frames; anything else ends the bench.
 *
 * A lane that may reconnect connects to another daemon when its own has gone, refuses frames or is
 * silent, and sends all frames without an answer again, with the same bytes. Then a duplicate
 * counts as accepted, because an earlier node has committed it.
 *
 * Thread:  one for all lanes.
 * Errors:  a sentence on stderr, and exit(1).
 */
#ifndef SLUICE_TESTS_LANE_H
#define SLUICE_TESTS_LANE_H

#include <stddef.h>
#include <stdint.h>

#include "tests/lib/daemon.h"

#define LANES_MAX       16u
#define LANE_WINDOW_MAX 8192u
#define LANE_IN_BYTES   65536u

struct lane_kind {
    uint32_t event_bytes; /* of each */
    uint32_t batch;       /* events in a frame */
    uint32_t window;      /* frames in flight at most */
    bool custom;          /* SAMPLE_CUSTOM instead of trades, which have some 128 bytes */
    uint32_t symbols;     /* so many, at most 10,000, in random order; 0: the seven of sample.h */
};

struct lane {
    struct lane_kind kind;
    const struct daemon *to; /* [tos] the daemons that it may connect to */
    unsigned tos, at;
    bool reconnects;
    int fd; /* -1: not connected */
    uint8_t *frames;
    size_t frame_bytes;
    size_t id_at, time_at, event_stride; /* first id in a frame, and the step to the next one */
    uint64_t sent, answered, wanted;     /* frames */
    uint64_t renewed;                    /* all frames below this one have ids */
    size_t part;                         /* bytes of frame `sent` that are sent */
    uint64_t redial_ns, silent_ns;       /* not before; nothing was heard since */
    uint64_t *due_ns;                    /* [window] */
    uint64_t connects;
    size_t in_bytes;
    uint8_t in[LANE_IN_BYTES];
};

/* Ids count up from 1. A process that sends to the log of an earlier one must start higher. */
void lanes_set_next_id(uint64_t id);

/* Connects to to[at]. If tos > 1, another daemon may take its place. */
struct lane *lane_open(const struct lane_kind *kind, const struct daemon *to, unsigned tos,
                       unsigned at);
void lane_close(struct lane *l);

/* Connects to another of its daemons, if the lane may use one. */
void lane_move(struct lane *l, unsigned at);

/* Sends as much as the window and the limit allow. Returns false if the socket is full. */
bool lane_send(struct lane *l, uint64_t limit);
/* Takes the new receipts. latency_ns: NULL, or an array for the time from due to the receipt, by
 * frame. */
void lane_receive(struct lane *l, uint64_t *latency_ns);

/* One round of all lanes: sends up to `wanted` frames of each, waits for an answer, at most
 * timeout_ms, and takes it. Returns false, at once, when all wanted frames are answered. */
bool lanes_turn(struct lane *const lane[], unsigned lanes, int timeout_ms);
/* Sends until `seconds` have passed, and returns the events answered meanwhile. Frames stay in
 * flight, so lanes_run() has to follow. */
uint64_t lanes_send_for(struct lane *const lane[], unsigned lanes, double seconds);
/* Sends until `seconds` have passed, and then waits for all answers. Returns the number of events
 * answered, and in *ret_ns the time from the first one sent to the last receipt. */
uint64_t lanes_run(struct lane *const lane[], unsigned lanes, double seconds, uint64_t *ret_ns);

/* An open loop: `per_s` frames a second, each due at its time, even if the daemon is slow. ns[i] is
 * the time from when frame i was due to its receipt, so frames that a full window holds back count
 * as late. Returns when the first one was due (monotonic). */
uint64_t lane_run_paced(struct lane *l, uint64_t per_s, uint64_t frames, uint64_t *ns);

/* Sorts the values, and returns the one that `part` of n do not exceed. */
double lane_quantile(uint64_t *ns, uint64_t n, double part);

#endif
