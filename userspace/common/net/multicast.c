/*
 * multicast.c - joins a multicast group, with the options of RFC 3678 that serve IPv4 and IPv6.
 */
#include "net/multicast.h"

#include <assert.h>
#include <errno.h>
#include <net/if.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/text_fault.h"

uint32_t multicast_interface(int fd, const char *name, bool *ret_is_up)
{
    struct ifreq r = { 0 };
    uint32_t ifindex = 0;

    static_assert(CONFIG_INTERFACE_BYTES == IFNAMSIZ, "no name is cut");
    snprintf(r.ifr_name, sizeof r.ifr_name, "%s", name);
    if (ioctl(fd, SIOCGIFINDEX, &r) == 0)
        ifindex = (uint32_t)r.ifr_ifindex;
    *ret_is_up = ioctl(fd, SIOCGIFFLAGS, &r) == 0 && (r.ifr_flags & IFF_RUNNING) != 0;
    return ifindex;
}

static int set_option(int fd, int level, int name, int value)
{
    return setsockopt(fd, level, name, &value, sizeof value) < 0 ? -errno : 0;
}

int multicast_own_groups_only(int fd, bool ipv4)
{
    return ipv4 ? set_option(fd, IPPROTO_IP, IP_MULTICAST_ALL, 0)
                : set_option(fd, IPPROTO_IPV6, IPV6_MULTICAST_ALL, 0);
}

/* The group's address keeps out other groups with the same port, and the interface keeps out the
 * same group on other interfaces. */
static int bind_group(int fd, const struct config_line *l, uint32_t ifindex)
{
    struct sockaddr_storage group;
    const socklen_t bytes = config_socket_address(&l->group.ip, (uint16_t)l->group.port, &group);

    assert(ifindex != 0 && l->group.port != 0); /* 0 would let the kernel choose */
    if (set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1) < 0 ||
        set_option(fd, SOL_SOCKET, SO_REUSEPORT, 1) < 0 ||
        set_option(fd, SOL_SOCKET, SO_BINDTOIFINDEX, (int)ifindex) < 0 ||
        multicast_own_groups_only(fd, group.ss_family == AF_INET) < 0 ||
        bind(fd, (const struct sockaddr *)&group, bytes) < 0)
        return -errno;
    return 0;
}

static int level_of(const struct config_line *l)
{
    return IN6_IS_ADDR_V4MAPPED(&l->group.ip) ? IPPROTO_IP : IPPROTO_IPV6;
}

static int add_memberships(int fd, const struct config_line *l, uint32_t ifindex)
{
    const int level = level_of(l);
    struct group_source_req one = { .gsr_interface = ifindex };
    struct group_req any = { .gr_interface = ifindex };

    assert(l->sources.n <= CONFIG_ADDRESSES_MAX);
    (void)config_socket_address(&l->group.ip, 0, &any.gr_group);
    if (l->sources.n == 0)
        return setsockopt(fd, level, MCAST_JOIN_GROUP, &any, sizeof any) < 0 ? -errno : 0;
    one.gsr_group = any.gr_group;
    for (uint32_t i = 0; i < l->sources.n; i++) {
        (void)config_socket_address(&l->sources.at[i].ip, 0, &one.gsr_source);
        if (setsockopt(fd, level, MCAST_JOIN_SOURCE_GROUP, &one, sizeof one) < 0)
            return -errno;
    }
    return 0;
}

int multicast_join(const struct config_line *l, uint32_t ifindex, char why[MULTICAST_WHY_BYTES])
{
    const bool ipv4 = IN6_IS_ADDR_V4MAPPED(&l->group.ip);
    int fd, e;

    if (ifindex == 0)
        return text_fail(why, MULTICAST_WHY_BYTES, -ENODEV, "there is no interface %s",
                         l->interface);
    fd = socket(ipv4 ? AF_INET : AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    e = fd < 0 ? -errno : bind_group(fd, l, ifindex);
    if (e == 0)
        e = add_memberships(fd, l, ifindex);
    if (e == 0)
        return fd;
    if (fd >= 0)
        close(fd);
    if (e == -ENOBUFS || e == -ENOMEM)
        return text_fail(why, MULTICAST_WHY_BYTES, e,
                         "a limit of memberships is reached: see %s and net.core.optmem_max",
                         ipv4 ? "net.ipv4.igmp_max_memberships, igmp_max_msf"
                              : "net.ipv6.mld_max_msf");
    if (e == -EADDRINUSE)
        return text_fail(why, MULTICAST_WHY_BYTES, e,
                         "another program has bound port %u without SO_REUSEADDR", l->group.port);
    return text_fail(why, MULTICAST_WHY_BYTES, e, "%s", strerror(-e));
}

/* The option also removes all sources. It fails only if the membership has ended already. */
void multicast_leave(int fd, const struct config_line *l, uint32_t ifindex)
{
    struct group_req group = { .gr_interface = ifindex };

    assert(fd >= 0 && ifindex != 0);
    (void)config_socket_address(&l->group.ip, 0, &group.gr_group);
    (void)setsockopt(fd, level_of(l), MCAST_LEAVE_GROUP, &group, sizeof group);
}
