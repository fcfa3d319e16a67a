/*
 * fake_ring.h - stands in for the kernel's side of one worker's io_uring, so that the worker does
 * exactly the same in each run.
 *
 * The program is linked with --wrap for liburing's system calls. The worker's thread stops in each
 * io_uring_enter(), and the caller's thread prepares the completions of its next turn. Sends
 * complete at once.
 *
 * Errors:  an assertion fails if the worker has not asked for what the caller wants to complete.
 */
#ifndef SLUICE_TESTS_INSTRUCTIONS_FAKE_RING_H
#define SLUICE_TESTS_INSTRUCTIONS_FAKE_RING_H

#include <stddef.h>
#include <stdint.h>

/* The caller defines it. The worker's thread calls it when it leaves and enters the kernel. */
void fake_ring_on_turn(bool begins);

/* Waits until the worker, which has just been started, enters the kernel. */
void fake_ring_begin(void);
/* Lets the worker run one turn. Returns the number of its sends. */
unsigned fake_ring_turn(void);

/* Accepts the connection that waits at one of the worker's listeners. Returns the worker's end. */
int fake_ring_accept(void);
/* Completes the receive on that end with up to a buffer of bytes. Returns how many were taken. */
size_t fake_ring_receive(int fd, const uint8_t *data, size_t bytes);
/* A datagram arrives from 127.0.0.1. */
void fake_ring_datagram(const uint8_t *data, size_t bytes);

#endif
