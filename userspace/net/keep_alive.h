/*
 * keep_alive.h - finds a client's machine that has gone without a word, also while there is nothing
 * to send. It does not end a client that reads slowly, or not for an hour.
 */
#ifndef SLUICE_NET_KEEP_ALIVE_H
#define SLUICE_NET_KEEP_ALIVE_H

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

/* The first probe goes out after half of that time, and the others a sixth of it apart. */
#define KEEP_ALIVE_S 60

static inline void keep_alive(int fd)
{
    const int on = 1, idle_s = KEEP_ALIVE_S / 2, interval_s = KEEP_ALIVE_S / 6;

    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof idle_s);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof interval_s);
}

/* For the reader of a node that sends no heartbeats: ends the connection when the node's machine
 * has been silent for so long. A node must not use this, because TCP_USER_TIMEOUT also ends the
 * connection of a reader that has paused. */
static inline void keep_alive_client(int fd, unsigned silence_ms)
{
    const int on = 1, idle_s = 3, interval_s = 1;

    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof idle_s);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof interval_s);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &silence_ms, sizeof silence_ms);
}

#endif
