/*
 * tcp_totals.h - what a TCP connection has sent and lost since its start.
 *
 * This is a file of its own because <linux/tcp.h>, which has these counters, conflicts with the
 * <netinet/tcp.h> that libuv includes.
 *
 * Thread: any.  Errors: a counter that the kernel does not give is 0.
 */
#ifndef SLUICE_NET_TCP_TOTALS_H
#define SLUICE_NET_TCP_TOTALS_H

#include <stdint.h>

struct tcp_totals {
    uint64_t bytes;   /* acknowledged */
    uint32_t packets; /* sent with data */
    uint32_t lost;    /* retransmitted; falls again if the receiver reports a duplicate */
};

struct tcp_totals tcp_totals_read(int fd);

#endif
