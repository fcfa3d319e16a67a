/*
 * unread.c - see unread.h.
 */
#include "ingest/udp/unread.h"

#include <linux/sock_diag.h>
#include <netinet/udp.h>
#include <poll.h>
#include <string.h>

#include "ingest/netio/netio.h"

#define CHARGED_BYTES_MIN 256u /* a datagram takes more than this of a socket's buffer */

static uint32_t meminfo(int fd, unsigned which)
{
    uint32_t info[SK_MEMINFO_VARS] = { 0 };
    socklen_t bytes = sizeof info;

    (void)getsockopt(fd, SOL_SOCKET, SO_MEMINFO, info, &bytes);
    return info[which];
}

bool unread_has_datagrams(int fd)
{
    return poll(&(struct pollfd){ .fd = fd, .events = POLLIN }, 1, 0) == 1;
}

uint32_t unread_drops(int fd, uint32_t drops_seen)
{
    return meminfo(fd, SK_MEMINFO_DROPS) - drops_seen;
}

/* Connects the socket to its own address. It then matches no sender, but keeps its queue, which
 * close() would discard without a count. This fails if the host has lost the address, but then no
 * datagram arrives either. */
static void refuse_senders(int fd)
{
    struct sockaddr_storage own;
    socklen_t bytes = sizeof own;
    const int rc = getsockname(fd, (struct sockaddr *)&own, &bytes);

    if (rc == 0)
        (void)connect(fd, (struct sockaddr *)&own, bytes);
}

/* Discards the first buffer, and returns the number of datagrams that UDP_GRO has joined in it.
 * Returns 0 if the socket is empty. */
static uint32_t discard_first(int fd)
{
    alignas(struct cmsghdr) uint8_t control[NETIO_CONTROL_BYTES];
    struct msghdr m = { .msg_control = control, .msg_controllen = sizeof control };
    const ssize_t bytes = recvmsg(fd, &m, MSG_DONTWAIT | MSG_TRUNC);
    int segment_bytes = 0;

    if (bytes < 0)
        return 0;
    for (struct cmsghdr *c = CMSG_FIRSTHDR(&m); c != NULL; c = CMSG_NXTHDR(&m, c)) {
        if (c->cmsg_level == IPPROTO_UDP && c->cmsg_type == UDP_GRO)
            memcpy(&segment_bytes, CMSG_DATA(c), sizeof segment_bytes);
    }
    return bytes > 0 && segment_bytes > 0 ? (uint32_t)((bytes - 1) / segment_bytes + 1) : 1;
}

uint64_t unread_discard(int fd, uint32_t drops_seen)
{
    uint64_t datagrams = 0;

    refuse_senders(fd);
    for (uint32_t left = meminfo(fd, SK_MEMINFO_RMEM_ALLOC) / CHARGED_BYTES_MIN + 1; left > 0;
         left--) {
        const uint32_t n = discard_first(fd);

        if (n == 0)
            break;
        datagrams += n;
    }
    return datagrams + unread_drops(fd, drops_seen);
}
