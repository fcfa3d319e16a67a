/*
 * unread.h - counts the unread datagrams of a UDP socket, before it is closed or at a restart.
 *
 * Thread:  any.
 */
#ifndef SLUICE_INGEST_UDP_UNREAD_H
#define SLUICE_INGEST_UDP_UNREAD_H

#include <stdint.h>

/* Does a datagram wait in the socket? False for -1. */
bool unread_has_datagrams(int fd);

/* The datagrams that the kernel has dropped since the socket's counter had the value drops_seen. */
uint32_t unread_drops(int fd, uint32_t drops_seen);

/* Makes the socket refuse new datagrams, as a closed port does, and discards those that wait in it.
 * Returns their number plus unread_drops(). The caller still has to close the socket. */
uint64_t unread_discard(int fd, uint32_t drops_seen);

#endif
