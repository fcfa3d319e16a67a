/*
 * network.c - the ports that a node will listen on, the kernel's buffers, and the cards for XDP.
 */
#include <errno.h>
#include <net/if.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/file.h"
#include "doctor/checks.h"
#include "doctor/memory.h"
#include "doctor/ports.h"
#include "ingest/xdp/card.h"

/* --- ports --------------------------------------------------------------------------------------
 */

/* Returns how many findings it has made. */
static unsigned check_port(struct doctor *d, const char *key, const struct config_endpoint *at,
                           int type)
{
    const char *protocol = type == SOCK_DGRAM ? "UDP" : "TCP";
    char text[CONFIG_ITEM_BYTES];
    int e = ports_try(at, type);

    if (e == 0)
        return 0;
    config_endpoint_text(at, text);
    doctor_say(d, DOCTOR_DANGER, "ports", "%s: %s %s: %s", key, protocol, text, strerror(-e));
    doctor_cost(d, "the node does not start");
    if (e == -EADDRINUSE)
        doctor_mend(d, "ss -lnp%c 'sport = :%u' names the program; end it, or change the port",
                    type == SOCK_DGRAM ? 'u' : 't', at->port);
    else if (e == -EADDRNOTAVAIL)
        doctor_mend(d, "ip address show lists the addresses of this machine");
    else if (e == -EACCES)
        doctor_mend(d, "choose a port above 1023");
    return 1;
}

static void check_ports(struct doctor *d)
{
    struct listen_ports all;
    unsigned wrong = 0;

    if (d->node != 0) {
        doctor_say(d, DOCTOR_GOOD, "ports", "the node that runs here (process %d) has its ports",
                   (int)d->node);
        return;
    }
    ports_list(d->config, &all);
    for (unsigned i = 0; i < all.n; i++)
        wrong += check_port(d, all.port[i].key, &all.port[i].at, all.port[i].type);
    if (wrong == 0)
        doctor_say(d, DOCTOR_GOOD, "ports", "the ports are free");
}

/* --- buffers ------------------------------------------------------------------------------------
 */

void doctor_judge_buffers(struct doctor *d, uint64_t rmem_max)
{
    const uint64_t wanted = d->config->ingest.udp.receive_buffer_bytes;

    if (!d->config->ingest.udp.enabled || rmem_max >= wanted)
        return;
    doctor_say(d, DOCTOR_NOTE, "network",
               "net.core.rmem_max is %ju, and ingest.udp.receive_buffer_bytes %ju",
               (uintmax_t)rmem_max, (uintmax_t)wanted);
    doctor_cost(d, "a burst of datagrams overflows the smaller buffer, and the rest is lost");
    doctor_mend(d, "sysctl -w net.core.rmem_max=%ju", (uintmax_t)wanted);
}

/* The configuration of a member in region 1 does not show whether there is a second region. */
static bool may_have_two_regions(const struct doctor *d)
{
    return d->config->node.region == 2 || (d->config->peer.listen.port != 0 && !d->has_one_region);
}

void doctor_judge_tcp_buffer(struct doctor *d, const char *name, const char *values)
{
    const uintmax_t wanted = 16u << 20;
    uintmax_t least, initial, most;

    if (!may_have_two_regions(d) || sscanf(values, "%ju %ju %ju", &least, &initial, &most) != 3 ||
        most >= wanted)
        return;
    doctor_say(d, DOCTOR_NOTE, "network", "net.ipv4.%s limits a TCP buffer to %ju bytes", name,
               most);
    /* The kernel uses up to half of a buffer for its own data. */
    doctor_cost(d, "a connection to a region that is 60 ms away may be limited to %ju Mbit/s",
                most / 2 * 8 / 60000);
    doctor_mend(d,
                "sysctl -w net.ipv4.%s='%ju %ju %ju', on all nodes of a cluster with two regions",
                name, least, initial, wanted);
}

static void check_buffers(struct doctor *d)
{
    char text[64];

    if (file_read_line("/proc/sys/net/ipv4/tcp_rmem", text, sizeof text))
        doctor_judge_tcp_buffer(d, "tcp_rmem", text);
    if (file_read_line("/proc/sys/net/ipv4/tcp_wmem", text, sizeof text))
        doctor_judge_tcp_buffer(d, "tcp_wmem", text);
    if (file_read_line("/proc/sys/net/core/rmem_max", text, sizeof text))
        doctor_judge_buffers(d, strtoull(text, NULL, 10));
}

/* --- cards --------------------------------------------------------------------------------------
 */

static void check_card(struct doctor *d, int fd, uint32_t port)
{
    const char *name = d->config->ingest.xdp.interfaces.at[port];
    char why[CARD_TEXT_BYTES];
    struct card card;

    if (if_nametoindex(name) == 0) {
        doctor_say(d, DOCTOR_DANGER, "xdp", "there is no interface %s", name);
        doctor_cost(d, "the datagrams that it was to receive do not come by XDP");
        doctor_mend(d, "ip link shows the names; see ingest.xdp.interfaces");
        return;
    }
    card_look(&card, fd, name);
    card_refusal(&card, EINVAL, why);
    if (card_is_above(&card)) {
        doctor_say(d, DOCTOR_NOTE, "xdp", "%s passes XDP programs on to the cards below it", name);
        doctor_cost(d, "its datagrams come by the kernel's sockets, which is slower");
        doctor_mend(d, "name these cards in ingest.xdp.interfaces: %s", card.below);
    } else if (why[0] != '\0') {
        doctor_say(d, DOCTOR_NOTE, "xdp", "%s (%s) may refuse an XDP program as it is: %s", name,
                   card.driver, why);
        doctor_cost(
            d, "its datagrams then come by generic XDP or the kernel's sockets, which is slower");
        doctor_mend(d, "as the sentence says, unless `sluice xdp status` shows native; "
                       "docs/operate/xdp.md has each driver");
    } else if (d->node != 0 && !d->xdp.is_known) {
        doctor_say(d, DOCTOR_NOTE, "xdp", "%s: the running node does not say whether XDP works",
                   name);
        doctor_mend(d, "run `sluice xdp status` when the node is ready");
    } else if (d->xdp.is_known && (d->xdp.ports_with_rings >> port & 1) == 0) {
        doctor_say(d, DOCTOR_NOTE, "xdp", "%s: the running node receives by the kernel's sockets",
                   name);
        doctor_cost(d, "that is slower than AF_XDP");
        doctor_mend(d, "`sluice xdp status` has the reason");
    } else if (d->xdp.is_bypassed) {
        doctor_say(d, DOCTOR_NOTE, "xdp", "%s has the XDP program, but datagrams bypass it", name);
        doctor_cost(d, "they come by the kernel's sockets, which is slower");
        doctor_mend(d, "name the card on which they arrive in ingest.xdp.interfaces");
    } else {
        doctor_say(d, DOCTOR_GOOD, "xdp", "%s: driver %s, %u receive queues for %u workers", name,
                   card.driver[0] != '\0' ? card.driver : "(none)", card.queues,
                   config_workers(d->config));
    }
}

static void check_cards(struct doctor *d)
{
    const struct config_xdp *xdp = &d->config->ingest.xdp;
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    struct rlimit limit;
    struct memory_limit memory;
    uint64_t locked;

    memory_limit_of(d->config, &memory);
    locked = memory_of_rings(d->config, memory.bytes);
    for (uint32_t i = 0; i < xdp->interfaces.n && xdp->mode != CONFIG_XDP_SOCKET; i++)
        check_card(d, fd, i);
    if (fd >= 0)
        close(fd);
    /* Root may lock what it wants, but the service is not root. */
    if (locked == 0 || prlimit(d->node, RLIMIT_MEMLOCK, NULL, &limit) < 0 ||
        limit.rlim_max >= locked)
        return;
    doctor_say(d, DOCTOR_NOTE, "xdp", "%ju MiB of memory may be locked, and the rings take %ju",
               (uintmax_t)limit.rlim_max >> 20, (uintmax_t)locked >> 20);
    doctor_cost(d, "the rings are made smaller, unless the node has CAP_IPC_LOCK");
    doctor_mend(d, "LimitMEMLOCK=infinity in the service, or a smaller ingest.xdp.ring");
}

void doctor_network(struct doctor *d)
{
    check_ports(d);
    check_buffers(d);
    check_cards(d);
}
