/*
 * restart.c - see restart.h.
 */
#include "daemon/restart.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/report.h"
#include "cluster/wire/peer_frame.h"
#include "daemon/state/pipeline_internal.h"
#include "daemon/supervisor.h"
#include "ingest/udp/unread.h"
#include "ingest/worker_sockets.h"
#include "net/inherited.h"

#define CATCH_UP_NS_MAX NS_PER_S

static_assert(INHERITED_LINKS_MAX == XDP_INTERFACES_MAX, "each interface can have a link");
static_assert(INHERITED_MAX < 2048, "FileDescriptorStoreMax of the unit has room for the probe");

static uint64_t unused_datagrams; /* discarded before the ledger was open */
static bool has_nameless;         /* descriptors, which the process cannot remove from the store */

/* No worker has seen these datagrams, so they are added to the totals of the earlier runs. */
static void count_as_stopping(struct pipeline *p, uint64_t datagrams)
{
    p->ledger_before.datagrams_seen += datagrams;
    p->ledger_before.datagram_drop[DROP_STOPPING] += datagrams;
}

/* --- the start -------------------------------------------------------------------------------- */

/* Takes fd if it is a node's socket or link (R10). Earlier drops may be in the ledger already. */
static bool inherit_nameless(int fd)
{
    struct inherited_list *list = inherited_of_process();
    struct inherited d;

    if (list->n == INHERITED_MAX || inherited_recognise(fd, &d) < 0)
        return false;
    if (d.kind == INHERITED_SOCKET)
        d.drops_seen = unread_drops(fd, 0);
    (void)fcntl(fd, F_SETFD, FD_CLOEXEC);
    list->at[list->n++] = d;
    has_nameless = true;
    return true;
}

static void inherit(const char *name, int fd)
{
    struct inherited_list *list = inherited_of_process();
    struct inherited d;
    const bool is_taken = fd >= 0 && name[0] == '\0' && inherit_nameless(fd);

    if (is_taken)
        return;
    if (fd >= 0 && (list->n == INHERITED_MAX || inherited_parse(name, fd, &d) < 0)) {
        report_warn("supervisor", "the passed descriptor \"%s\" has no use, and is closed", name);
        close(fd);
    } else if (fd < 0 || (d.kind == INHERITED_SOCKET && !inherited_is_udp(&d))) {
        report_warn("sockets_not_kept",
                    "a wrapper has closed or replaced the passed descriptor \"%s\", so its "
                    "datagrams are lost, and the port may be in use until the wrapper ends",
                    name);
    } else {
        list->at[list->n++] = d;
    }
}

static bool is_known(const char *name)
{
    struct inherited d;

    return inherited_parse(name, 0, &d) == 0;
}

/* The descriptors that the supervisor has named have FD_CLOEXEC by the time of the search. */
void restart_inherit(void)
{
    supervisor_take_all(is_known, inherit);
    for (int fd = STDERR_FILENO + 1; fd <= STDERR_FILENO + (int)INHERITED_MAX; fd++) {
        if (fcntl(fd, F_GETFD) == 0)
            (void)inherit_nameless(fd);
    }
    if (has_nameless)
        report_warn(
            "sockets_not_kept",
            "a wrapper hides LISTEN_FDS or LISTEN_FDNAMES, so the ledger lacks the datagrams "
            "that the kernel has dropped during the restart: pass on the whole environment, "
            "and then stop and start the service");
}

/* Closes d, and returns the number of datagrams that are lost with it. */
static uint64_t discard(struct inherited *d)
{
    const uint64_t lost =
        d->kind == INHERITED_SOCKET && d->fd >= 0 ? unread_discard(d->fd, d->drops_seen) : 0;

    inherited_close(d);
    return lost;
}

/* Closes a nameless socket that no address needs, unless a supervisor may have stored it. It could
 * be the parent's own, which discard() would break. */
static void spare_if_unknown(struct inherited *d)
{
    if (d->is_nameless && d->kind == INHERITED_SOCKET && !supervisor_is_there())
        inherited_close(d);
}

/* Returns the index of the configured address on which d listens, or -1. */
static int address_of(const struct config *c, const struct inherited *d)
{
    for (uint32_t i = 0; c->ingest.udp.enabled && i < c->ingest.address.n; i++) {
        if (inherited_listens_on(d, &c->ingest.address.at[i].ip, (uint16_t)c->ingest.port))
            return (int)i;
    }
    return -1;
}

static bool is_wanted_link(const struct config_xdp *x, const struct inherited *d)
{
    if (d->kind != INHERITED_LINK || (x->mode != CONFIG_XDP_AUTO && x->mode != CONFIG_XDP_NATIVE))
        return false;
    for (uint32_t i = 0; i < x->interfaces.n; i++) {
        if (if_nametoindex(x->interfaces.at[i]) == d->ifindex)
            return true;
    }
    return false;
}

void restart_close_unused(const struct pipeline *p)
{
    struct inherited_list *list = inherited_of_process();
    unsigned sockets[CONFIG_ADDRESSES_MAX] = { 0 };
    const bool is_foreign = inherited_are_foreign(); /* R8 */

    for (struct inherited *d = list->at; d < list->at + list->n; d++) {
        const int address = address_of(p->config, d);

        if (address < 0)
            spare_if_unknown(d);
        if (!is_foreign && address >= 0 && sockets[address] < p->workers)
            sockets[address]++;
        else if (is_foreign || !is_wanted_link(&p->config->ingest.xdp, d))
            unused_datagrams += discard(d);
    }
    if (unused_datagrams > 0)
        report_warn("datagrams_lost",
                    "%ju datagrams are dropped (stopping): they arrived during the restart for %s",
                    (uintmax_t)unused_datagrams,
                    is_foreign ? "the service's previous network namespace or user"
                               : "a worker, address or port that is no longer configured");
}

void restart_count_unused(struct pipeline *p) { count_as_stopping(p, unused_datagrams); }

/* Empties the list, once the workers are responsible for the datagrams in its sockets. */
static void close_originals(void)
{
    struct inherited_list *list = inherited_of_process();

    for (struct inherited *d = list->at; d < list->at + list->n; d++) {
        assert(d->kind != INHERITED_SOCKET || d->fd < 0 || d->is_adopted); /* R2 */
        inherited_close(d);
    }
    list->n = 0;
}

void restart_catch_up(const struct pipeline *p)
{
    const struct inherited_list *list = inherited_of_process();
    const uint64_t until_ns = clock_monotonic_ns() + CATCH_UP_NS_MAX;
    const struct timespec pause = clock_timespec(NS_PER_MS);
    uint64_t drops = 0;

    for (const struct inherited *d = list->at; d < list->at + list->n; d++) {
        if (!d->is_adopted)
            continue;
        /* New datagrams in the AF_XDP rings would overtake the older ones in the socket. */
        while (p->prefilter != NULL && unread_has_datagrams(d->fd) &&
               clock_monotonic_ns() < until_ns)
            nanosleep(&pause, NULL);
        drops += unread_drops(d->fd, d->drops_seen);
    }
    if (drops > 0)
        report_warn("datagrams_lost",
                    "the kernel dropped %ju datagrams during the restart: raise "
                    "net.core.rmem_max and ingest.udp.receive_buffer_bytes",
                    (uintmax_t)drops);
    close_originals();
}

void restart_abandon(void)
{
    struct inherited_list *list = inherited_of_process();
    uint64_t lost = 0;

    for (struct inherited *d = list->at; d < list->at + list->n; d++) {
        spare_if_unknown(d);
        lost += discard(d);
    }
    if (lost > 0)
        report_warn("datagrams_lost",
                    "%ju datagrams that arrived during the restart are dropped, because the node "
                    "cannot start; the ledger does not count them",
                    (uintmax_t)lost);
}

/* --- the stop --------------------------------------------------------------------------------- */

bool restart_may_keep(const struct pipeline *p)
{
    if (!supervisor_is_there() || !cluster_writes(p->cluster, PEER_VERSION_EDGE)) /* R5 */
        return false;
    const bool is_direct = supervisor_is_direct() && !has_nameless; /* R9 */

    if (!is_direct)
        report_warn("sockets_not_kept",
                    "the UDP port is closed until the next start: the service's wrapper has to "
                    "start sluiced with exec, and pass on its whole environment");
    return is_direct;
}

/* Lists the descriptors for the next process. The list borrows them. */
static void list_kept(struct pipeline *p, struct inherited_list *ret)
{
    ret->n = 0;
    for (unsigned w = 0; w < p->workers; w++) {
        const struct worker_sockets s = worker_sockets(p->worker[w]);

        for (const struct listener *l = s.at; l < s.at + s.unicast; l++)
            ret->at[ret->n++] =
                (struct inherited){ INHERITED_SOCKET, l->fd, .drops_seen = l->drops_seen,
                                    .block_time_ns_max = s.block_time_ns_max };
    }
    for (uint32_t i = 0; i < prefilter_ports(p->prefilter); i++) {
        const uint32_t ifindex = prefilter_port(p->prefilter, i)->ifindex;
        const int link = prefilter_native_link(p->prefilter, i);

        if (link >= 0)
            ret->at[ret->n++] = (struct inherited){ INHERITED_LINK, link, .ifindex = ifindex };
    }
    assert(ret->n <= INHERITED_MAX);
}

/* Stores all descriptors or none. Returns 0 or a negative errno. */
static int store_all(struct pipeline *p)
{
    char name[INHERITED_NAME_BYTES];
    struct inherited_list kept;
    uint32_t sent = 0;
    int e = 0;

    list_kept(p, &kept);
    for (; sent < kept.n && e == 0; sent++) {
        inherited_name(&kept.at[sent], name);
        e = supervisor_store(name, kept.at[sent].fd);
    }
    e = e ?: supervisor_confirm_store(sent);
    if (e == 0)
        return 0;
    report_warn("sockets_not_kept", "the UDP port is closed until the next start: %s",
                e == -ENOSPC ? "the service needs FileDescriptorStoreMax=2048" : strerror(-e));
    for (uint32_t i = 0; i < sent; i++) {
        inherited_name(&kept.at[i], name);
        supervisor_remove(name);
    }
    return e;
}

void restart_leave(struct pipeline *p, bool keep)
{
    const bool is_kept = keep && store_all(p) == 0;
    uint64_t lost = 0;

    close_originals();
    for (unsigned w = 0; w < p->workers; w++) {
        const struct worker_sockets s = worker_sockets(p->worker[w]);

        for (uint32_t i = is_kept ? s.unicast : 0; i < s.n; i++) {
            if (s.at[i].fd >= 0)
                lost += unread_discard(s.at[i].fd, s.at[i].drops_seen);
        }
    }
    count_as_stopping(p, lost);
    /* The next process may have another data directory, and so another ledger. */
    if (lost > 0 && p->workers_started == 0)
        report_warn("datagrams_lost",
                    "%ju datagrams are dropped (stopping): the node stops before it was ready to "
                    "read them",
                    (uintmax_t)lost);
}
