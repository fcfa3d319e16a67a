/*
 * load.h - sends datagrams into a veth pair, at an exact pace or as fast as possible.
 *
 * BPF_PROG_TEST_RUN on live frames (Linux >= 5.18): they come to the other end as a network card's
 * driver would bring them, without a socket buffer, checksums complete. A frame costs this sender
 * some 170 ns; by AF_PACKET past the queue discipline it was 1,900 on a veth whose other end runs
 * a program, since the kernel copies every socket buffer there. Starting a run takes 30 ms, so all
 * of a stream is one run, and its program waits for what is due. The drivers' softirq work of both
 * ends runs on the sender's processor. While no frame is due, the sender keeps that processor busy,
 * and load_spun_ns() tells for how long. The sender does not leave the kernel, so interrupts of a
 * disk would wait there for a tick. So it uses the processor that devices interrupt least.
 *
 * Some hosts refuse live frames for every user. There, AF_PACKET is used (load_packet.h), with a
 * note on stderr. SLUICE_LOAD=packet chooses it everywhere.
 *
 * Thread:  one of its own.
 * Errors:  a sentence on stderr, and exit(1).
 */
#ifndef SLUICE_TESTS_LOAD_H
#define SLUICE_TESTS_LOAD_H

#include <pthread.h>
#include <stdint.h>

#include "tests/lib/veth.h"

#define LOAD_PORT 7400u

/* The properties of all datagrams of a stream. Events get their ids and times when they are sent.
 * With one time for all, they would become late as soon as the dedupe table is full. */
struct load_kind {
    const void *payload;
    uint32_t bytes;
    uint32_t ids, id_at, time_at, stride; /* where in the payload these eight bytes are */
    uint16_t source_port, port;
    uint64_t per_s; /* 0: as many as possible */
    bool naps; /* bursts leave the processor idle, which keeps a virtual machine in its quota */
};

struct load {
    struct sender *program;     /* NULL: by AF_PACKET */
    struct sender_state *state; /* the program's, or of its own */
    const struct veth *veth;
    pthread_t thread;
    _Atomic int began, ended;
    uint64_t cpu_ns;
};

void load_open(struct load *l, const struct veth *v);
void load_close(struct load *l);
/* Sends `first` at its pace, and `second`, which may be NULL, in the time that is left. Both have
 * frames of the same size. */
void load_start(struct load *l, const struct load_kind *first, const struct load_kind *second);
void load_stop(struct load *l);
/* Starts, waits, stops. Returns how many of the first were sent. */
uint64_t load_for(struct load *l, const struct load_kind *first, const struct load_kind *second,
                  double seconds);
uint64_t load_sent(const struct load *l, unsigned stream);
/* The sender's. */
unsigned load_processor(void);
/* The time since load_open() in which the sender's processor had no frame to send. */
uint64_t load_spun_ns(const struct load *l);

/* The processor time of its threads since load_open(), with softirqs. */
uint64_t load_cpu_ns(const struct load *l);

/* Makes a payload of n trades of 128 bytes each, or of other events of `type`; n = 0: one without a
 * batch. The buffer must stay valid. */
void load_events(struct load_kind *k, uint8_t *buf, uint32_t bytes, unsigned type, uint32_t n);

#endif
