/*
 * membership.c - joins the groups of the lines, and joins them again when an interface comes back.
 *
 * The kernel gives a multicast datagram to every socket that matches, also with SO_REUSEPORT. So a
 * line has one socket, at one worker. The lines of a feed have the same worker, which keeps their
 * window in its cache. With XDP, the socket still holds the membership, but a datagram goes to the
 * worker of its queue.
 *
 * A membership lasts while its interface is down, but not if that is deleted and made again. The
 * line then needs a new socket, which it gets when the worker has emptied the old one.
 *
 * Counts:  join_failures.
 */
#include "ingest/feed/membership.h"

#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/report.h"
#include "ingest/feed/feeds.h"
#include "ingest/udp/socket.h"
#include "ingest/udp/unread.h"

static_assert(CONFIG_LINES_MAX * CONFIG_ADDRESSES_MAX <= XDP_GROUPS_MAX, "every source has a key");

/* If the driver's map refuses a group, its datagrams come by the socket. */
static void tell_driver(struct worker *w, const struct config_line *l, uint32_t ifindex,
                        bool is_ours)
{
    struct group_key key = { .ifindex = ifindex, .port = htons((uint16_t)l->group.port) };

    memcpy(&key.group, &l->group.ip, sizeof key.group);
    for (uint32_t i = 0; l->xdp && (i == 0 || i < l->sources.n); i++) {
        if (l->sources.n > 0)
            memcpy(&key.source, &l->sources.at[i].ip, sizeof key.source);
        (void)prefilter_set_group(w->wc.prefilter, &key, is_ours);
    }
}

static void report_change(struct feeds *f, uint32_t line, const char *problem, bool has_failed)
{
    const struct config_line *c = &f->config->line[line];
    struct feed_line *l = &f->line[line];
    char group[CONFIG_ENDPOINT_BYTES];

    /* Only this thread writes the problem, so it may read it without the lock. */
    if (strcmp(l->problem, problem) != 0) {
        config_endpoint_text(&c->group, group);
        (problem[0] != '\0' ? report_warn : report_info)(
            problem[0] != '\0' ? "line_down" : "line_up",
            "the line %s of the feed %s %s %s on %s%s%s", c->name, f->config->at[c->feed].name,
            has_failed           ? "cannot join"
            : problem[0] != '\0' ? "cannot receive"
                                 : "receives",
            group, c->interface, problem[0] != '\0' ? ": " : "", problem);
    } else if (!has_failed) {
        return;
    }
    pthread_mutex_lock(&f->lock);
    strcpy(l->problem, problem);
    l->join_failures += has_failed;
    pthread_mutex_unlock(&f->lock);
}

/* A renamed interface still receives, so the socket would never become empty without this. */
static void leave_group(struct worker *w, uint32_t line)
{
    const struct config_line *c = &w->wc.multicast->config->line[line];
    struct feed_line *l = &w->wc.multicast->line[line];
    const uint32_t ifindex = l->ifindex;

    multicast_leave(udp_line_socket(w, line), c, ifindex);
    tell_driver(w, c, ifindex, false);
    for (uint32_t i = 0; i < prefilter_ports(w->wc.prefilter); i++) {
        if (prefilter_port(w->wc.prefilter, i)->ifindex == ifindex)
            l->left_ifindex = ifindex;
    }
    l->ifindex = 0; /* last, so that other workers always find one of the two */
}

static void check_line(struct worker *w, uint32_t line)
{
    struct feeds *f = w->wc.multicast;
    const struct config_line *c = &f->config->line[line];
    const uint32_t joined = f->line[line].ifindex;
    char problem[MULTICAST_WHY_BYTES] = "";
    bool is_up;
    /* A new socket could be refused, and the interface would then seem to be gone. */
    const uint32_t ifindex = multicast_interface(w->udp->at[0].fd, c->interface, &is_up);
    int fd = 0;

    if (joined != 0 && joined != ifindex)
        leave_group(w, line);
    if (f->line[line].ifindex == 0) {
        if (unread_has_datagrams(udp_line_socket(w, line))) {
            report_change(f, line, "datagrams of the previous interface are still unread", false);
            return;
        }
        fd = multicast_join(c, ifindex, problem);
        udp_set_line(w, line, fd >= 0 ? fd : -1);
        f->line[line].ifindex = fd >= 0 ? ifindex : 0;
        if (fd >= 0)
            tell_driver(w, c, ifindex, true);
    }
    if (fd >= 0 && !is_up)
        snprintf(problem, sizeof problem, "the interface %s is down", c->interface);
    report_change(f, line, problem, fd < 0);
}

uint64_t membership_check(struct worker *w)
{
    const struct feeds *f = w->wc.multicast;
    uint64_t next_ns = UINT64_MAX;

    if (w->draining) /* the sockets must stay as they are for worker_sockets() */
        return next_ns;
    for (uint32_t i = 0; i < f->config->lines; i++) {
        if (f->config->line[i].feed % f->workers != w->wc.id)
            continue;
        check_line(w, i);
        next_ns = w->now_ns + NS_PER_S;
    }
    return next_ns;
}

uint32_t membership_line_of(const struct worker *w, const struct datagram *d)
{
    const struct feeds *f = w->wc.multicast;
    const struct packet *p = d->packet;
    uint32_t left = NONE32;

    if (p == NULL)
        return d->socket >= w->udp->lines_at ? w->udp->line_of[d->socket - w->udp->lines_at]
                                             : NONE32;
    for (uint32_t i = 0; (p->mac[0] & 1) != 0 && i < f->config->lines; i++) {
        const struct config_line *l = &f->config->line[i];

        if (memcmp(&l->group.ip, &p->destination, sizeof p->destination) != 0 ||
            l->group.port != ntohs(p->port) || !config_line_has_source(l, datagram_sender(d)))
            continue;
        if (f->line[i].ifindex == d->ifindex)
            return i;
        if (f->line[i].left_ifindex == d->ifindex)
            left = i;
    }
    return left;
}
