/*
 * reachable.h - finds an address of a name that takes TCP connections.
 *
 * Thread:  any; it waits for the network.
 * Limits:  the first REACHABLE_ADDRESSES_MAX addresses are tried.
 */
#ifndef SLUICE_DELIVER_TARGET_REACHABLE_H
#define SLUICE_DELIVER_TARGET_REACHABLE_H

#include <netdb.h>
#include <stdatomic.h>
#include <stdint.h>

#define REACHABLE_ADDRESSES_MAX 32u

/* Replaces a list of getaddrinfo() by one with only such an address. The list stays as it is if it
 * has one address, or if none answers in time. */
void reachable_choose(struct addrinfo **list, uint64_t deadline_ns, const _Atomic bool *stop);

#endif
