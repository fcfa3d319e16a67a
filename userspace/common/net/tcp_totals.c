/*
 * tcp_totals.c - see tcp_totals.h.
 */
#include "net/tcp_totals.h"

#include <assert.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

struct tcp_totals tcp_totals_read(int fd)
{
    struct tcp_info info = { 0 };
    socklen_t bytes = sizeof info;

    assert(fd >= 0);
    (void)getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &bytes);
    return (struct tcp_totals){ .bytes = info.tcpi_bytes_acked,
                                .packets = info.tcpi_data_segs_out,
                                .lost = info.tcpi_total_retrans - info.tcpi_dsack_dups };
}
