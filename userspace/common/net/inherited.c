/*
 * inherited.c - see inherited.h.
 */
#include "net/inherited.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/text.h"

#define PREFIX_BYTES 4u
#define IFINDEX_KEY  "ifindex:\t"

static struct inherited_list list;

struct inherited_list *inherited_of_process(void) { return &list; }

void inherited_name(const struct inherited *d, char ret[INHERITED_NAME_BYTES])
{
    static_assert(sizeof "udp-4294967295-18446744073709551615" <= INHERITED_NAME_BYTES,
                  "the longest name fits");
    if (d->kind == INHERITED_SOCKET)
        snprintf(ret, INHERITED_NAME_BYTES, "udp-%u-%ju", d->drops_seen,
                 (uintmax_t)d->block_time_ns_max);
    else
        snprintf(ret, INHERITED_NAME_BYTES, "xdp-%u", d->ifindex);
}

int inherited_parse(const char *name, int fd, struct inherited *ret)
{
    const bool is_socket = strncmp(name, "udp-", PREFIX_BYTES) == 0;
    const bool is_link = strncmp(name, "xdp-", PREFIX_BYTES) == 0;
    uint64_t n = 0, time_ns = 0;
    const char *end = is_socket || is_link ? text_number(name + PREFIX_BYTES, &n) : NULL;

    assert(fd >= 0);
    if (is_socket && end != NULL)
        end = *end == '-' ? text_number(end + 1, &time_ns) : NULL;
    if (end == NULL || *end != '\0' || n > UINT32_MAX)
        return -EINVAL;
    if (is_socket)
        *ret = (struct inherited){ .kind = INHERITED_SOCKET,
                                   .fd = fd,
                                   .drops_seen = (uint32_t)n,
                                   .block_time_ns_max = time_ns };
    else
        *ret = (struct inherited){ .kind = INHERITED_LINK, .fd = fd, .ifindex = (uint32_t)n };
    return 0;
}

void inherited_close(struct inherited *d)
{
    if (d->fd >= 0)
        close(d->fd);
    d->fd = -1;
}

bool inherited_is_udp(const struct inherited *d)
{
    int protocol = 0;
    socklen_t bytes = sizeof protocol;

    (void)getsockopt(d->fd, SOL_SOCKET, SO_PROTOCOL, &protocol, &bytes);
    return protocol == IPPROTO_UDP;
}

/* What a socket keeps of the process that has opened it. */
struct origin {
    uint64_t network; /* the namespace's cookie; 0 for all sockets if the kernel does not tell */
    uid_t user;
};

static struct origin origin_of(int fd)
{
    struct origin o = { 0 };
    socklen_t bytes = sizeof o.network;
    struct stat st;

    (void)getsockopt(fd, SOL_SOCKET, SO_NETNS_COOKIE, &o.network, &bytes);
    if (fstat(fd, &st) == 0)
        o.user = st.st_uid;
    return o;
}

/* The sockets also speak for the links, which one process has stored together with them. */
bool inherited_are_foreign(void)
{
    const int fresh = list.n > 0 ? socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0) : -1;
    bool is_foreign = false;

    if (fresh < 0)
        return list.n > 0;
    const struct origin own = origin_of(fresh);

    close(fresh);
    for (const struct inherited *d = list.at; d < list.at + list.n; d++) {
        const struct origin o = d->kind == INHERITED_SOCKET ? origin_of(d->fd) : own;

        is_foreign |= o.network != own.network || o.user != own.user;
    }
    return is_foreign;
}

static bool is_connected(int fd)
{
    struct sockaddr_storage peer;
    socklen_t bytes = sizeof peer;

    return getpeername(fd, (struct sockaddr *)&peer, &bytes) == 0;
}

/* The offset of the port is the same in both families. Returns 0 after an error. */
static in_port_t port_of(int fd, bool is_peer)
{
    struct sockaddr_in6 address = { 0 };
    socklen_t bytes = sizeof address;

    if (is_peer)
        (void)getpeername(fd, (struct sockaddr *)&address, &bytes);
    else
        (void)getsockname(fd, (struct sockaddr *)&address, &bytes);
    return address.sin6_port;
}

/* A node's socket shares its port, and has no peer but itself. A wrapper's own socket, as for
 * sending its log, does not look like that. */
static bool is_socket_of_node(int fd)
{
    int is_shared = 0;
    socklen_t bytes = sizeof is_shared;

    (void)getsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &is_shared, &bytes);
    return is_shared && inherited_is_udp(&(struct inherited){ .fd = fd }) &&
           port_of(fd, false) != 0 &&
           (!is_connected(fd) || port_of(fd, true) == port_of(fd, false));
}

/* Returns the interface of an XDP link, or 0 for any other descriptor. */
static uint32_t ifindex_of_link(int fd)
{
    char path[48], line[128];
    bool is_xdp = false;
    uint64_t ifindex = 0;

    snprintf(path, sizeof path, "/proc/self/fdinfo/%d", fd);
    FILE *f = fopen(path, "re");

    if (f == NULL)
        return 0;
    while (fgets(line, sizeof line, f) != NULL) {
        is_xdp |= strcmp(line, "link_type:\txdp\n") == 0;
        if (is_xdp && strncmp(line, IFINDEX_KEY, strlen(IFINDEX_KEY)) == 0)
            (void)text_number(line + strlen(IFINDEX_KEY), &ifindex);
    }
    fclose(f);
    return (uint32_t)ifindex;
}

int inherited_recognise(int fd, struct inherited *ret)
{
    const struct sockaddr no_peer = { .sa_family = AF_UNSPEC };
    const uint32_t ifindex = ifindex_of_link(fd);

    if (ifindex != 0) {
        *ret = (struct inherited){ INHERITED_LINK, fd, .ifindex = ifindex, .is_nameless = true };
        return 0;
    }
    if (!is_socket_of_node(fd))
        return -EINVAL;
    if (is_connected(fd))
        (void)connect(fd, &no_peer, sizeof no_peer);
    /* No block of an earlier process is later than now (R7). */
    *ret = (struct inherited){ INHERITED_SOCKET, fd, .block_time_ns_max = clock_unix_ns(),
                               .is_nameless = true };
    return 0;
}

bool inherited_listens_on(const struct inherited *d, const struct in6_addr *ip, uint16_t port)
{
    struct sockaddr_storage wanted = { 0 }, bound = { 0 };
    const socklen_t wanted_bytes = config_socket_address(ip, port, &wanted);
    socklen_t bytes = sizeof bound;

    if (d->kind != INHERITED_SOCKET || d->fd < 0)
        return false;
    (void)getsockname(d->fd, (struct sockaddr *)&bound, &bytes);
    return bytes == wanted_bytes && memcmp(&bound, &wanted, bytes) == 0 && !is_connected(d->fd);
}

int inherited_adopt_socket(const struct in6_addr *ip, uint16_t port, uint32_t *ret_drops_seen)
{
    for (struct inherited *d = list.at; d < list.at + list.n; d++) {
        if (d->is_adopted || !inherited_listens_on(d, ip, port))
            continue;
        const int fd = fcntl(d->fd, F_DUPFD_CLOEXEC, 0);

        if (fd < 0)
            return -errno;
        assert(d->kind == INHERITED_SOCKET);
        d->is_adopted = true;
        *ret_drops_seen = d->drops_seen;
        return fd;
    }
    return -ENOENT;
}

uint64_t inherited_block_time_ns_max(void)
{
    uint64_t ns = 0;

    for (const struct inherited *d = list.at; d < list.at + list.n; d++)
        ns = MAX(ns, d->block_time_ns_max);
    return ns;
}

int inherited_take_link(uint32_t ifindex)
{
    assert(ifindex != 0);
    for (struct inherited *d = list.at; d < list.at + list.n; d++) {
        const int fd = d->fd;

        if (d->kind == INHERITED_LINK && d->ifindex == ifindex) {
            d->fd = -1;
            return fd;
        }
    }
    return -1;
}
