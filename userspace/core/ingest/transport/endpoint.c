/*
 * endpoint.c - addresses and ports: sockets bound to ours, and those of peers.
 *
 * Thread:  any; nothing is shared.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/report.h"
#include "ingest/core/core.h"
#include "ingest/transport/endpoint.h"
#include "net/free_bind.h"

#define BUSY_WAIT_MS  3000u
#define BUSY_PAUSE_MS 10u

/* The kernel takes down the io_uring of a killed process some time after the process, and the ring
 * keeps its sockets bound until then. */
static int bind_when_free(int fd, const struct sockaddr_storage *address, socklen_t len,
                          uint16_t port)
{
    const struct timespec pause = clock_timespec(BUSY_PAUSE_MS * NS_PER_MS);

    for (unsigned waited_ms = 0;; waited_ms += BUSY_PAUSE_MS) {
        if (free_bind(fd, (const struct sockaddr *)address, len) == 0)
            return 0;
        if (errno != EADDRINUSE || waited_ms >= BUSY_WAIT_MS)
            return -1;
        if (waited_ms == 0)
            report_info("port_busy", "port %u is in use: waiting up to %u ms for it", port,
                        BUSY_WAIT_MS);
        nanosleep(&pause, NULL);
    }
}

int endpoint_bind(struct worker *w, const struct in6_addr *ip, int type, uint16_t port,
                  char error[256])
{
    struct sockaddr_storage address;
    socklen_t len = config_socket_address(ip, port, &address);
    char text[INET6_ADDRSTRLEN];
    int one = 1, rc, fd = socket(address.ss_family, type | SOCK_CLOEXEC, 0);
    /* Workers share a port, but another daemon must not join, because it would silently get half of
     * the datagrams. So the first worker binds alone, and lets the others in afterwards. A port
     * that the kernel chooses is also used by no other process. */
    int shared = w->config->ingest.port != 0, joins = shared && w->wc.id > 0;

    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &joins, sizeof joins) < 0 ||
        (type == SOCK_STREAM && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one) < 0) ||
        (address.ss_family == AF_INET6 &&
         setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &one, sizeof one) < 0) ||
        bind_when_free(fd, &address, len, port) < 0 ||
        setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &shared, sizeof shared) < 0)
        goto fail;
    return fd;

fail:
    rc = -errno;
    config_address_text(ip, text);
    snprintf(error, 256, "cannot bind %s port %u on %s: %s", type == SOCK_DGRAM ? "UDP" : "TCP",
             port, text, strerror(-rc));
    if (fd >= 0)
        close(fd);
    return rc;
}

uint16_t endpoint_port(int fd)
{
    struct sockaddr_storage a;
    socklen_t len = sizeof a;

    if (getsockname(fd, (struct sockaddr *)&a, &len) < 0)
        return 0;
    if (a.ss_family == AF_INET)
        return ntohs(((struct sockaddr_in *)&a)->sin_port);
    return ntohs(((struct sockaddr_in6 *)&a)->sin6_port);
}

/* The address is stored as one vector, because a load of it would wait for smaller stores. */
void endpoint_map_ipv4(struct sockaddr_in6 *ret, const void *name)
{
    struct sockaddr_in v4;

    memcpy(&v4, name, sizeof v4);
    const uint32_t ip
        __attribute__((vector_size(16))) = { 0, 0, htonl(0xffff), v4.sin_addr.s_addr };

    if (v4.sin_family != AF_INET) {
        memmove(ret, name, sizeof *ret);
        return;
    }
    *ret = (struct sockaddr_in6){ .sin6_family = AF_INET6, .sin6_port = v4.sin_port };
    memcpy(&ret->sin6_addr, &ip, sizeof ip);
}

bool endpoint_peer(int fd, struct in6_addr *ret)
{
    struct sockaddr_in6 peer = { 0 };
    socklen_t bytes = sizeof peer;

    if (getpeername(fd, (struct sockaddr *)&peer, &bytes) < 0)
        return false;
    endpoint_map_ipv4(&peer, &peer);
    *ret = peer.sin6_addr;
    return true;
}
