/*
 * endpoint.h - addresses and ports: sockets bound to ours, and those of peers.
 */
#ifndef SLUICE_INGEST_TRANSPORT_ENDPOINT_H
#define SLUICE_INGEST_TRANSPORT_ENDPOINT_H

#include <netinet/in.h>
#include <stdint.h>

struct worker;

struct listener {
    int fd;
    bool armed;
    struct in6_addr ip;
    uint32_t drops_seen; /* UDP: the kernel's counter so far */
};

/* Does a listener on this address accept connections to every address of its family? */
static inline bool listener_is_any(const struct in6_addr *ip)
{
    return IN6_IS_ADDR_V4MAPPED(ip) ? ip->s6_addr32[3] == 0 : IN6_IS_ADDR_UNSPECIFIED(ip);
}

/* Returns a socket bound to the address, or a negative errno with the reason. */
int endpoint_bind(struct worker *w, const struct in6_addr *ip, int type, uint16_t port,
                  char error[256]);
uint16_t endpoint_port(int fd);
/* Copies a peer's address, which may be at ret already. IPv4 becomes a mapped address. */
void endpoint_map_ipv4(struct sockaddr_in6 *ret, const void *name);
/* The address at the other end of a connection, converted in the same way. */
bool endpoint_peer(int fd, struct in6_addr *ret);

#endif
