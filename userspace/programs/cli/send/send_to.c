/*
 * send_to.c - chooses the address for `sluice send --udp`: one address of a name after the other.
 *
 * With UDP, only errors are reported, and not always: the host answers that the port is closed, or
 * a router that there is no route. Then the next address has its turn. If a name has several
 * addresses, each must first take one datagram without such an error. Otherwise that datagram goes
 * to the next address, so the search loses none. A thread looks the name up again from time to
 * time, because a host that has gone sends no error. After an error it does so every second for a
 * while: the errors end when the old host is gone, which is before the name has its new address.
 *
 * Multicast groups need no choice: each datagram goes to all of them, as on the lines of a feed.
 *
 * Thread:  the caller's alone.
 */
#include "cli/send/send.h"

#include <assert.h>
#include <errno.h>
#include <net/if.h>
#include <netdb.h>
#include <poll.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/common/cli.h"
#include "client/lookup.h"

#define SOCKET_BYTES  (8 << 20)
#define PROVE_NS      (NS_PER_S / 4) /* an error arrives within one round trip */
#define LOOK_AGAIN_NS (30 * NS_PER_S)
#define DOUBT_NS      (60 * NS_PER_S) /* outlasts the old address in a name server's cache */

int send_to_split(struct send_to *to, const char *address)
{
    const char *colon = strrchr(address, ':');
    size_t bytes = colon ? (size_t)(colon - address) : 0;

    if (bytes >= 2 && address[0] == '[' && address[bytes - 1] == ']') {
        address++;
        bytes -= 2;
    }
    if (bytes == 0 || bytes >= sizeof(to->host) || !colon[1] || strchr(address, ',') ||
        strlen(colon + 1) >= sizeof(to->port))
        return -EINVAL;
    memcpy(to->host, address, bytes);
    to->host[bytes] = '\0';
    strcpy(to->port, colon + 1);
    return 0;
}

static int socket_open(const struct sockaddr_storage *at, socklen_t bytes)
{
    int fd = socket(at->ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0), room = SOCKET_BYTES;

    if (fd < 0)
        return -errno;
    if (connect(fd, (const struct sockaddr *)at, bytes) < 0) {
        int rc = -errno;

        close(fd);
        return rc;
    }
    /* As large as the system allows. */
    setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &room, sizeof(room));
    setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &room, sizeof(room));
    return fd;
}

/* Finds the first address from `first` on that has a route. */
static int connect_from(struct send_to *to, unsigned first)
{
    int rc = -EHOSTUNREACH;

    for (unsigned i = 0; i < to->n; i++) {
        unsigned at = (first + i) % to->n;

        rc = socket_open(&to->at[at], to->bytes[at]);
        if (rc < 0)
            continue;
        if (to->fd >= 0)
            close(to->fd);
        to->fd = rc;
        to->now = at;
        to->proven = to->n == 1;
        return 0;
    }
    return rc;
}

static void list_take(struct send_to *to, const struct addrinfo *list)
{
    to->n = 0;
    for (; list && to->n < SEND_TO_MAX; list = list->ai_next) {
        assert(list->ai_addrlen <= sizeof(to->at[0]));
        memset(&to->at[to->n], 0, sizeof(to->at[0]));
        memcpy(&to->at[to->n], list->ai_addr, list->ai_addrlen);
        to->bytes[to->n++] = list->ai_addrlen;
    }
}

static bool is_name(const char *host)
{
    struct addrinfo *list;

    if (getaddrinfo(host, NULL, &(struct addrinfo){ .ai_flags = AI_NUMERICHOST }, &list) != 0)
        return true;
    freeaddrinfo(list);
    return false;
}

int send_to_open(struct send_to *to, const char *address)
{
    struct addrinfo *list;
    int rc;

    *to = (struct send_to){ .fd = -1 };
    if (send_to_split(to, address) < 0) {
        fprintf(stderr, "sluice: --address %s: is not one HOST:PORT\n", address);
        return SEND_USAGE;
    }
    to->is_name = is_name(to->host);
    rc = lookup_start(&to->lookup, to->host, to->port, SOCK_DGRAM);
    if (rc < 0) {
        fprintf(stderr, "sluice: %s: %s\n", address, strerror(-rc));
        return SEND_UNREACHABLE;
    }
    while (!send_wait(lookup_fd(to->lookup), POLLIN, clock_monotonic_ns() + NS_PER_S))
        if (send_is_interrupted())
            return SEND_UNREACHABLE;
    rc = lookup_take(to->lookup, &list);
    to->lookup = NULL;
    to->looked_ns = clock_monotonic_ns();
    if (rc != 0) {
        fprintf(stderr, "sluice: %s: %s\n", address, gai_strerror(rc));
        return SEND_UNREACHABLE;
    }
    list_take(to, list);
    freeaddrinfo(list);
    rc = connect_from(to, 0);
    if (rc == 0)
        return 0;
    fprintf(stderr, "sluice: %s: %s\n", address, strerror(-rc));
    return SEND_UNREACHABLE;
}

void send_to_close(struct send_to *to)
{
    lookup_drop(to->lookup);
    to->lookup = NULL;
    if (to->fd >= 0)
        close(to->fd);
    to->fd = -1;
}

/* The address in use may have moved in the list, or may be missing in it. */
static void list_renew(struct send_to *to, const struct addrinfo *list)
{
    const struct send_to old = *to;

    list_take(to, list);
    for (unsigned i = 0; i < to->n; i++)
        if (memcmp(&to->at[i], &old.at[old.now], sizeof(old.at[0])) == 0) {
            to->now = i;
            return;
        }
    to->refused = 0;
    if (connect_from(to, 0) < 0)
        *to = old; /* so that the next lookup tries the new addresses again */
}

void send_to_doubt(struct send_to *to) { to->doubt_ns = clock_monotonic_ns() + DOUBT_NS; }

void send_to_turn(struct send_to *to)
{
    struct addrinfo *list;

    if (!to->is_name)
        return;
    if (!to->lookup) {
        const uint64_t now_ns = clock_monotonic_ns();

        if (now_ns - to->looked_ns < (now_ns < to->doubt_ns ? NS_PER_S : LOOK_AGAIN_NS))
            return;
        to->looked_ns = now_ns;
        if (lookup_start(&to->lookup, to->host, to->port, SOCK_DGRAM) < 0)
            to->lookup = NULL;
        return;
    }
    struct pollfd p = { .fd = lookup_fd(to->lookup), .events = POLLIN };

    if (poll(&p, 1, 0) <= 0)
        return;
    if (lookup_take(to->lookup, &list) == 0) {
        list_renew(to, list);
        freeaddrinfo(list);
    } else {
        send_to_doubt(to);
    }
    to->lookup = NULL;
}

bool send_to_next(struct send_to *to)
{
    send_to_doubt(to);
    if (to->n == 1)
        return false;
    (void)connect_from(to, to->now + 1);
    return ++to->refused % to->n != 0;
}

bool send_to_prove(struct send_to *to)
{
    int error = 0;
    socklen_t bytes = sizeof(error);

    if (send_wait(to->fd, POLLIN, clock_monotonic_ns() + PROVE_NS))
        getsockopt(to->fd, SOL_SOCKET, SO_ERROR, &error, &bytes);
    if (error != 0)
        return false;
    to->proven = true;
    to->refused = 0;
    return true;
}

/* --- multicast groups ----------------------------------------------------------------------- */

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
