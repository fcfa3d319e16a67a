/*
 * free_bind.c - see free_bind.h.
 */
#include "net/free_bind.h"

#include <assert.h>
#include <netinet/in.h>

static bool is_enabled;

void free_bind_enable(void) { is_enabled = true; }

int free_bind(int fd, const struct sockaddr *address, socklen_t bytes)
{
    const int one = 1;

    assert(address->sa_family == AF_INET || address->sa_family == AF_INET6);
    /* The option also applies to IPv6. If a sandbox refuses it, a present address still binds. */
    if (is_enabled)
        (void)setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &one, sizeof one);
    return bind(fd, address, bytes);
}
