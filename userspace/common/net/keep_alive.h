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

/* A watched client has gone when its machine has acknowledged nothing for so long. */
#define KEEP_ALIVE_WATCH_MS 30000
#ifndef TCP_RTO_MAX_MS
#define TCP_RTO_MAX_MS 44 /* since Linux 6.15 */
#endif

/* Makes the kernel probe often enough for keep_alive_has_gone(). Without TCP_RTO_MAX_MS, the probes
 * of a window that has been closed for minutes are two minutes apart. */
static inline void keep_alive_watch(int fd)
{
    const int idle_s = KEEP_ALIVE_WATCH_MS / 6000, backoff_ms_max = KEEP_ALIVE_WATCH_MS / 3;

    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof idle_s);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &idle_s, sizeof idle_s);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_RTO_MAX_MS, &backoff_ms_max, sizeof backoff_ms_max);
}

/* Has the client's machine stopped answering? The age of the last acknowledgement alone does not
 * show that, because a paused reader is seldom probed. Its kernel may also discard retransmitted
 * data, but it answers each attempt. */
static inline bool keep_alive_has_gone(const struct tcp_info *i)
{
    const bool is_data_unanswered = i->tcpi_retransmits >= 3 && i->tcpi_last_data_sent >= 1000 &&
                                    i->tcpi_last_data_sent < i->tcpi_last_ack_recv;

    return i->tcpi_last_ack_recv >= KEEP_ALIVE_WATCH_MS &&
           (i->tcpi_probes >= 3 || is_data_unanswered);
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
