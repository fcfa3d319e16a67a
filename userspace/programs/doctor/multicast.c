/*
 * multicast.c - whether the datagrams of each feed's lines can reach the node: interfaces, routes,
 * reverse path filters, and the kernel's limits of memberships.
 *
 * No group is joined, because that would make the switches send its traffic here.
 */
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "doctor/checks.h"
#include "net/multicast.h"

#define SUBJECT "multicast"
/* The kernel's memory for a membership with CONFIG_ADDRESSES_MAX IPv6 sources is below this. */
#define MEMBERSHIP_BYTES 1024u

/* Returns `unknown` if the file cannot be read. */
static uint64_t sysctl_of(const char *path, uint64_t unknown)
{
    char file[96], text[32];

    snprintf(file, sizeof file, "/proc/sys/net/%s", path);
    return file_read_line(file, text, sizeof text) ? strtoull(text, NULL, 10) : unknown;
}

static void check_limit(struct doctor *d, const char *line, const char *group, const char *name,
                        uint32_t needed)
{
    char path[64];
    uint64_t limit;

    snprintf(path, sizeof path, "%s/%s", group, name);
    limit = sysctl_of(path, UINT64_MAX);
    if (limit >= needed)
        return;
    doctor_say(d, DOCTOR_DANGER, SUBJECT, "%s: net.%s.%s is %ju, and the line needs %u", line,
               group, name, (uintmax_t)limit, needed);
    doctor_cost(d, "its group cannot be joined");
    doctor_mend(d, "sysctl -w net.%s.%s=%u", group, name, needed);
}

/* The interface of the route to an IPv4 address, or 0 if there is none. */
static uint32_t route_to(const struct in6_addr *ip)
{
    const struct {
        struct nlmsghdr header;
        struct rtmsg route;
        struct rtattr attribute;
        uint32_t destination;
    } request = {
        { .nlmsg_len = sizeof request, .nlmsg_type = RTM_GETROUTE, .nlmsg_flags = NLM_F_REQUEST },
        { .rtm_family = AF_INET, .rtm_dst_len = 32 },
        { .rta_len = RTA_LENGTH(4), .rta_type = RTA_DST },
        ip->s6_addr32[3],
    };
    struct {
        struct nlmsghdr header;
        struct rtmsg route;
        struct rtattr attributes[256];
    } answer;
    const int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE);
    ssize_t left =
        send(fd, &request, sizeof request, 0) > 0 ? recv(fd, &answer, sizeof answer, 0) : 0;
    uint32_t ifindex = 0;

    left = left > 0 && answer.header.nlmsg_type == RTM_NEWROUTE
               ? left - (ssize_t)NLMSG_LENGTH(sizeof answer.route)
               : 0;
    for (struct rtattr *a = answer.attributes; RTA_OK(a, left); a = RTA_NEXT(a, left)) {
        if (a->rta_type == RTA_OIF)
            memcpy(&ifindex, RTA_DATA(a), sizeof ifindex);
    }
    if (fd >= 0)
        close(fd);
    return ifindex;
}

/* The kernel drops a datagram if the way back to its sender leaves by another interface
 * (rp_filter 1), or if there is none (2). */
static void check_route(struct doctor *d, const char *line, const struct config_line *l,
                        const struct config_network *from, enum doctor_level level)
{
    const uint64_t all = sysctl_of("ipv4/conf/all/rp_filter", 0);
    char path[64], ip[INET6_ADDRSTRLEN], other[IF_NAMESIZE] = "";
    struct in6_addr host = from->ip;
    uint32_t route;
    uint64_t filter;

    snprintf(path, sizeof path, "ipv4/conf/%s/rp_filter", l->interface);
    filter = sysctl_of(path, 0) > all ? sysctl_of(path, 0) : all;
    host.s6_addr[15] |= from->bits < 128;
    route = route_to(&host);
    if (filter == 0 || route == if_nametoindex(l->interface) || (filter == 2 && route != 0))
        return;
    config_address_text(&from->ip, ip);
    (void)if_indextoname(route, other);
    doctor_say(d, level, SUBJECT, "%s: rp_filter is %ju on %s, and the route to %s/%u %s%s", line,
               (uintmax_t)filter, l->interface, ip, from->bits - 96,
               route != 0 ? "goes by " : "is missing", other);
    doctor_cost(d, "the kernel drops the datagrams from there before they reach the socket");
    doctor_mend(d, "ip route add %s/%u dev %s, or sysctl -w net.ipv4.conf.all.rp_filter=0 net/%s=0",
                ip, from->bits - 96, l->interface, path);
}

static void check_sources(struct doctor *d, const char *line, const struct config_line *l)
{
    const struct config_networks *allow = &d->config->ingest.udp.allow;
    const bool v4 = IN6_IS_ADDR_V4MAPPED(&l->group.ip);
    char ip[INET6_ADDRSTRLEN];

    for (uint32_t i = 0; i < l->sources.n; i++) {
        const struct config_network source = { l->sources.at[i].ip, 128 };
        bool is_allowed = false;

        if (v4)
            check_route(d, line, l, &source, DOCTOR_DANGER);
        for (uint32_t k = 0; k < allow->n; k++)
            is_allowed |= config_network_holds(&allow->at[k], &source.ip);
        if (is_allowed)
            continue;
        config_address_text(&source.ip, ip);
        doctor_say(d, DOCTOR_NOTE, SUBJECT, "%s: its source %s is not in ingest.udp.allow", line,
                   ip);
        doctor_cost(d, "its datagrams are dropped as source_denied, unless a setting allows them");
        doctor_mend(d, "add it to ingest.udp.allow");
    }
}

/* The senders of an any-source line are not known, but are in ingest.udp.allow. It is enough if the
 * way to one of these networks is right. */
static void check_any_source(struct doctor *d, const char *line, const struct config_line *l)
{
    const struct config_networks *allow = &d->config->ingest.udp.allow;
    const struct config_network *first = NULL;

    for (const struct config_network *n = allow->at; n < allow->at + allow->n; n++) {
        struct in6_addr host = n->ip;

        host.s6_addr[15] |= n->bits < 128;
        if (!IN6_IS_ADDR_V4MAPPED(&host))
            continue;
        if (route_to(&host) == if_nametoindex(l->interface))
            return;
        if (first == NULL && !config_address_is_loopback(&host))
            first = n;
    }
    if (first != NULL)
        check_route(d, line, l, first, DOCTOR_NOTE);
}

static void check_line(struct doctor *d, const char *line, const struct config_line *l)
{
    const bool v4 = IN6_IS_ADDR_V4MAPPED(&l->group.ip);
    const int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    bool is_up;
    const bool exists = multicast_interface(fd, l->interface, &is_up) != 0;

    if (fd >= 0)
        close(fd);
    if (v4)
        check_limit(d, line, "ipv4", "igmp_max_memberships", 1); /* it counts for each socket */
    check_limit(d, line, v4 ? "ipv4" : "ipv6", v4 ? "igmp_max_msf" : "mld_max_msf", l->sources.n);
    check_limit(d, line, "core", "optmem_max", MEMBERSHIP_BYTES);
    if (!is_up) {
        doctor_say(d, DOCTOR_DANGER, SUBJECT, "%s: the interface %s %s", line, l->interface,
                   exists ? "is down" : "does not exist");
        doctor_cost(d, "the line receives nothing");
        doctor_mend(d, "ip link shows the names and states");
        return;
    }
    check_sources(d, line, l);
    if (v4 && l->sources.n == 0)
        check_any_source(d, line, l);
}

void doctor_multicast(struct doctor *d)
{
    const struct config_feeds *f = &d->config->ingest.feeds;
    const size_t before = d->n;
    char line[2 * CONFIG_FEED_NAME_BYTES];

    for (const struct config_line *l = f->line; l < f->line + f->lines; l++) {
        snprintf(line, sizeof line, "%.31s/%.31s", f->at[l->feed].name, l->name);
        check_line(d, line, l);
    }
    if (f->lines > 0 && d->n == before)
        doctor_say(d, DOCTOR_GOOD, SUBJECT,
                   "the interfaces, routes, rp_filter and limits of memberships suit all lines");
}
