/*
 * ports.c - see ports.h.
 */
#include "doctor/ports.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static void add(struct listen_ports *list, const char *key, struct config_endpoint at, int type)
{
    assert(list->n < sizeof list->port / sizeof *list->port);
    if (at.port != 0)
        list->port[list->n++] = (struct listen_port){ key, at, type };
}

void ports_list(const struct config *c, struct listen_ports *ret)
{
    ret->n = 0;
    for (uint32_t i = 0; i < c->ingest.address.n; i++) {
        const struct config_endpoint at = { c->ingest.address.at[i].ip, c->ingest.port };

        if (c->ingest.udp.enabled)
            add(ret, "ingest.port", at, SOCK_DGRAM);
        if (c->ingest.tcp.enabled)
            add(ret, "ingest.port", at, SOCK_STREAM);
    }
    add(ret, "peer.listen", c->peer.listen, SOCK_STREAM);
    add(ret, "admin.listen", c->admin.listen, SOCK_STREAM);
    add(ret, "http.listen", c->http.listen, SOCK_STREAM);
}

static bool is_wildcard(const struct in6_addr *ip)
{
    return IN6_IS_ADDR_UNSPECIFIED(ip) || (IN6_IS_ADDR_V4MAPPED(ip) && ip->s6_addr32[3] == 0);
}

static bool overlap(const struct in6_addr *a, const struct in6_addr *b)
{
    return IN6_IS_ADDR_V4MAPPED(a) == IN6_IS_ADDR_V4MAPPED(b) &&
           (is_wildcard(a) || is_wildcard(b) || IN6_ARE_ADDR_EQUAL(a, b));
}

bool ports_is_repeated(const struct listen_ports *list, const struct listen_port *p)
{
    for (const struct listen_port *q = list->port; q < p; q++) {
        if (strcmp(q->key, p->key) != 0 && q->type == p->type && q->at.port == p->at.port &&
            overlap(&q->at.ip, &p->at.ip))
            return true;
    }
    return false;
}

int ports_try(const struct config_endpoint *at, int type)
{
    const bool v4 = IN6_IS_ADDR_V4MAPPED(&at->ip);
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } to = { .any.sa_family = v4 ? AF_INET : AF_INET6 };
    int fd = socket(to.any.sa_family, type | SOCK_CLOEXEC, 0), one = 1, e = 0;

    if (fd < 0)
        return -errno;
    if (v4) {
        memcpy(&to.v4.sin_addr, at->ip.s6_addr + 12, sizeof to.v4.sin_addr);
        to.v4.sin_port = htons((uint16_t)at->port);
    } else {
        to.v6.sin6_addr = at->ip;
        to.v6.sin6_port = htons((uint16_t)at->port);
        (void)setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &one, sizeof one);
    }
    if (type == SOCK_STREAM) /* else a connection of the last run is in the way */
        (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    if (bind(fd, &to.any, v4 ? sizeof to.v4 : sizeof to.v6) < 0)
        e = -errno;
    close(fd);
    return e;
}
