/*
 * send_groups.c - `sluice send` to multicast groups: each datagram goes to all of them, as on the
 * lines of a feed.
 *
 * Thread:  the caller's alone.
 */
#include "cli/send/send.h"

#include <errno.h>
#include <net/if.h>
#include <netdb.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "cli/common/cli.h"

/* Copies the list's next item. After the last one, *list is NULL. */
static void next_item(const char **list, char *ret, size_t room)
{
    const size_t bytes = strcspn(*list, ",");

    snprintf(ret, room, "%.*s", (int)bytes, *list);
    *list = (*list)[bytes] == ',' ? *list + bytes + 1 : NULL;
}

/* Returns NULL unless the text is GROUP:PORT. */
static struct addrinfo *group_of(const char *address)
{
    const struct addrinfo hints = { .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV,
                                    .ai_socktype = SOCK_DGRAM };
    struct send_to to;
    struct addrinfo *a;

    if (send_to_split(&to, address) < 0 || getaddrinfo(to.host, to.port, &hints, &a) != 0)
        return NULL;
    if (a->ai_family == AF_INET
            ? IN_MULTICAST(ntohl(((struct sockaddr_in *)a->ai_addr)->sin_addr.s_addr))
            : IN6_IS_ADDR_MULTICAST(&((struct sockaddr_in6 *)a->ai_addr)->sin6_addr))
        return a;
    freeaddrinfo(a);
    return NULL;
}

bool send_is_to_groups(const char *addresses)
{
    char address[128];
    struct addrinfo *a;

    next_item(&addresses, address, sizeof address);
    a = group_of(address);
    if (a != NULL)
        freeaddrinfo(a);
    return a != NULL;
}

/* An empty name leaves the interface to the routes. Returns 0, or -1 with errno. */
static int connect_group(int fd, struct addrinfo *group, const char *interface, int ttl)
{
    struct ip_mreqn by = { .imr_ifindex = (int)if_nametoindex(interface) };
    struct ifreq r = { 0 };

    if (fd < 0 || (interface[0] != '\0' && by.imr_ifindex == 0))
        return -1;
    if (group->ai_family == AF_INET6) {
        if (by.imr_ifindex != 0)
            ((struct sockaddr_in6 *)group->ai_addr)->sin6_scope_id = (uint32_t)by.imr_ifindex;
        if (setsockopt(fd, IPPROTO_IPV6, IPV6_MULTICAST_IF, &by.imr_ifindex, sizeof(int)) < 0 ||
            setsockopt(fd, IPPROTO_IPV6, IPV6_MULTICAST_HOPS, &ttl, sizeof ttl) < 0)
            return -1;
        return connect(fd, group->ai_addr, group->ai_addrlen);
    }
    /* On loopback, the kernel would take the address of another interface as the source. */
    snprintf(r.ifr_name, sizeof r.ifr_name, "%.15s", interface);
    if (ioctl(fd, SIOCGIFADDR, &r) == 0)
        by.imr_address = ((struct sockaddr_in *)&r.ifr_addr)->sin_addr;
    if (setsockopt(fd, IPPROTO_IP, IP_MULTICAST_IF, &by, sizeof by) < 0 ||
        setsockopt(fd, IPPROTO_IP, IP_MULTICAST_TTL, &ttl, sizeof ttl) < 0)
        return -1;
    return connect(fd, group->ai_addr, group->ai_addrlen);
}

int send_groups_open(struct send_groups *g, const struct send_options *o)
{
    const char *addresses = o->address, *interfaces = o->interface;
    char address[128], interface[IF_NAMESIZE + 1] = "";

    while (addresses != NULL) {
        struct addrinfo *group;
        int e;

        next_item(&addresses, address, sizeof address);
        if (interfaces != NULL)
            next_item(&interfaces, interface, sizeof interface);
        if (g->n == SEND_TO_MAX)
            return cli_usage("--address has %u groups at most", SEND_TO_MAX);
        group = group_of(address);
        if (group == NULL)
            return cli_usage("--address: %s is no multicast GROUP:PORT, as the first one is",
                             address);
        g->fd[g->n] = socket(group->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
        e = connect_group(g->fd[g->n++], group, interface, (int)o->ttl) < 0 ? errno : 0;
        freeaddrinfo(group);
        if (e != 0) {
            fprintf(stderr, "sluice: %s%s%s: %s%s\n", address, interface[0] != '\0' ? " on " : "",
                    interface, strerror(e), interface[0] == '\0' ? "; try --interface" : "");
            return SEND_UNREACHABLE;
        }
    }
    return interfaces == NULL ? 0 : cli_usage("--interface has more names than there are groups");
}

void send_groups_close(struct send_groups *g)
{
    while (g->n > 0) {
        if (g->fd[--g->n] >= 0)
            close(g->fd[g->n]);
    }
}

int send_groups_put(const struct send_groups *g, const struct msghdr *datagram)
{
    bool is_sent = false;

    for (unsigned i = 0; i < g->n; i++)
        is_sent |= sendmsg(g->fd[i], datagram, 0) >= 0;
    return is_sent ? 1 : -1;
}
