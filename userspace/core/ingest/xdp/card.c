/*
 * card.c - see card.h.
 *
 * Zero copy avoids two configurations that lose packets. ixgbe and igc round a frame's buffer down
 * to whole KiB (ixgbe_configure_srrctl(), igc_configure_rx_ring()), so a frame of 2 KiB would leave
 * 1 KiB, and frames have 4 KiB. With XDP_USE_NEED_WAKEUP, i40e, ice and ixgbe stop at the first
 * packet whose ring is full (i40e_run_xdp_zc()), so sockets are bound without it.
 *
 * On mlx5_core, BPF_F_XDP_HAS_FRAGS may give the program an empty first buffer, so it is left out.
 * Frames arrive at the cards of a bond (bond_xdp_set()), and at the card behind Hyper-V's interface
 * (netvsc_vf_setxdp()).
 */
#include "ingest/xdp/card.h"

#include <dirent.h>
#include <errno.h>
#include <linux/ethtool.h>
#include <linux/if_xdp.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/file.h"
#include "base/format_rest.h"

#define FRAME_BYTES     2048u
#define FRAME_BYTES_BIG 4096u
#define LINK_BYTES      22u   /* Ethernet header and two VLAN tags */
#define FCS_BYTES       4u    /* some cards count these bytes */
#define HELD            1024u /* while the worker sleeps */
#define HELD_UNKNOWN    8192u /* a card's longest queue */

/* --- what the kernel says -----------------------------------------------------------------------
 */

static int ethtool(int fd, const char *name, void *command)
{
    struct ifreq r = { .ifr_data = command };

    snprintf(r.ifr_name, sizeof r.ifr_name, "%s", name);
    return ioctl(fd, SIOCETHTOOL, &r);
}

/* /sys may be that of another network namespace, with another interface of this name. */
static bool is_listed(const char *name)
{
    char path[64 + CONFIG_INTERFACE_BYTES], number[16];

    snprintf(path, sizeof path, "/sys/class/net/%s/ifindex", name);
    return file_read_line(path, number, sizeof number) &&
           strtoul(number, NULL, 10) == if_nametoindex(name);
}

/* Calls each() for the entries of an interface whose names begin with a prefix, and passes the rest
 * of the name. */
static void listed(const char *name, const char *where, const char *begins, struct card *c,
                   void (*each)(struct card *c, const char *rest))
{
    char path[64 + CONFIG_INTERFACE_BYTES];
    DIR *d;

    snprintf(path, sizeof path, "/sys/class/net/%s/%s", name, where);
    d = opendir(path);
    if (!d)
        return;
    for (const struct dirent *e = readdir(d); e != NULL; e = readdir(d)) {
        if (strncmp(e->d_name, begins, strlen(begins)) == 0)
            each(c, e->d_name + strlen(begins));
    }
    closedir(d);
}

static void add_queue(struct card *c, const char *rest)
{
    (void)rest;
    c->queues++;
}

static void add_below(struct card *c, const char *rest)
{
    size_t used = strlen(c->below);

    if (used + strlen(rest) + 2 < sizeof c->below)
        snprintf(c->below + used, sizeof c->below - used, "%s%s", used > 0 ? " " : "", rest);
}

uint32_t card_queues(int fd, const char *name)
{
    struct ethtool_channels channels = { .cmd = ETHTOOL_GCHANNELS };

    return ethtool(fd, name, &channels) == 0 ? channels.rx_count + channels.combined_count : 0;
}

void card_look(struct card *ret, int fd, const char *name)
{
    struct ethtool_drvinfo info = { .cmd = ETHTOOL_GDRVINFO };
    struct ethtool_channels channels = { .cmd = ETHTOOL_GCHANNELS };
    struct ethtool_ringparam ring = { .cmd = ETHTOOL_GRINGPARAM };
    struct ethtool_value flags = { .cmd = ETHTOOL_GFLAGS };
    struct ifreq r = { 0 };

    *ret = (struct card){ 0 };
    snprintf(ret->name, sizeof ret->name, "%s", name);
    snprintf(r.ifr_name, sizeof r.ifr_name, "%s", name);
    if (ioctl(fd, SIOCGIFMTU, &r) == 0)
        ret->mtu = (uint32_t)r.ifr_mtu;
    if (ethtool(fd, name, &info) == 0) {
        snprintf(ret->driver, sizeof ret->driver, "%.*s", (int)sizeof info.driver - 1, info.driver);
        snprintf(ret->bus, sizeof ret->bus, "%.*s", (int)sizeof info.bus_info - 1, info.bus_info);
    }
    if (ethtool(fd, name, &channels) == 0) {
        ret->queues = channels.rx_count + channels.combined_count;
        ret->combined = channels.combined_count;
        ret->combined_max = channels.max_combined;
        ret->tx = channels.tx_count;
        ret->tx_max = channels.max_tx;
    }
    if (is_listed(name)) {
        listed(name, "", "lower_", ret, add_below);
        if (ret->queues == 0) /* some drivers (Xen's) have several, but do not report them */
            listed(name, "queues", "rx-", ret, add_queue);
    }
    if (ret->queues == 0)
        ret->queues = 1;
    if (ethtool(fd, name, &ring) == 0)
        ret->descriptors = ring.rx_pending;
    if (ethtool(fd, name, &flags) == 0)
        ret->lro = (flags.data & ETH_FLAG_LRO) != 0;
}

/* Is this a device on a bus? The address there has digits. Virtio and Xen devices count, too.
 * Devices without a bus have an empty address (veth), "N/A" (bridge) or "tun". */
bool card_is_virtual(const struct card *c)
{
    return strncmp(c->driver, "virtio", 6) == 0 || strcmp(c->driver, "vif") == 0 ||
           strpbrk(c->bus, "0123456789") == NULL;
}

/* A card below the interface joins datagrams (GRO) before generic XDP sees them. Hyper-V can add
 * such a card at any time. */
bool card_joins_datagrams(const struct card *c)
{
    return card_is_virtual(c) || card_is_above(c) || strcmp(c->driver, "hv_netvsc") == 0;
}

bool card_leaves_checksums(const struct card *c)
{
    return card_is_virtual(c) || strcmp(c->driver, "vmxnet3") == 0 ||
           strcmp(c->driver, "hv_netvsc") == 0;
}

bool card_is_above(const struct card *c)
{
    return strcmp(c->driver, "bonding") == 0 ||
           (strcmp(c->driver, "hv_netvsc") == 0 && c->below[0] != '\0');
}

/* --- binding ------------------------------------------------------------------------------------
 */

/* Drivers that can use zero copy without losing frames, as long as the frames fit the buffer size
 * that the card gets: the room in a UMEM frame, rounded down to `unit`. */
static const struct {
    const char *driver;
    uint32_t unit;
} zero_copy_drivers[] = {
    { "i40e", 128 }, { "ice", 128 }, { "igc", 1024 }, { "ixgbe", 1024 }, { "mlx5_core", 1 },
};

/* The longest frame that the card can put into one frame of a UMEM, or 0. */
static uint32_t zero_copy_room(const struct card *c, uint32_t frame_bytes)
{
    for (size_t i = 0; i < sizeof zero_copy_drivers / sizeof *zero_copy_drivers; i++) {
        const uint32_t room = frame_bytes - CARD_FRAME_HEADROOM;

        if (strcmp(c->driver, zero_copy_drivers[i].driver) == 0)
            return room - room % zero_copy_drivers[i].unit;
    }
    return 0;
}

void card_plan(struct card_plan *ret, const struct card *c, bool native, bool zero_copy,
               char why[CARD_TEXT_BYTES])
{
    const uint32_t frame = c->mtu + LINK_BYTES;
    const uint32_t room = zero_copy_room(c, FRAME_BYTES_BIG);

    why[0] = '\0';
    *ret = (struct card_plan){
        .frame_bytes = frame <= FRAME_BYTES - CARD_FRAME_HEADROOM ? FRAME_BYTES : FRAME_BYTES_BIG,
        .bind_flags = XDP_COPY,
        .held = HELD,
    };
    if (!zero_copy)
        return;
    if (!native)
        snprintf(why, CARD_TEXT_BYTES, "no zero copy: it needs native XDP");
    else if (room == 0)
        snprintf(why, CARD_TEXT_BYTES,
                 "no zero copy: it is not known whether the driver %s would lose frames",
                 c->driver[0] != '\0' ? c->driver : "(none)");
    else if (frame + FCS_BYTES > room)
        snprintf(why, CARD_TEXT_BYTES,
                 "no zero copy: %s would lose frames of more than %u bytes: ip link set dev %s mtu "
                 "%u",
                 c->driver, room, c->name, room - LINK_BYTES - FCS_BYTES);
    else
        /* Without XDP_USE_NEED_WAKEUP: with it, a driver stops at the first frame whose ring is
         * full. All frames behind it would wait, also those of other classes and of the host. */
        *ret = (struct card_plan){
            .frame_bytes = FRAME_BYTES_BIG,
            .bind_flags = XDP_ZEROCOPY,
            .held = HELD + (c->descriptors > 0 ? c->descriptors : HELD_UNKNOWN),
            .zero_copy = true,
        };
}

/* --- attaching ----------------------------------------------------------------------------------
 */

/* The largest MTU at which a driver keeps a frame in one buffer, with pages of 4 KiB. */
static uint32_t mtu_max(const struct card *c)
{
    static const struct {
        const char *driver;
        uint32_t mtu;
    } known[] = {
        { "bnxt_en", 3500 }, { "ena", 3498 },       { "gve", 2032 }, { "hv_netvsc", 3506 },
        { "i40e", 3050 },    { "ice", 3046 },       { "igb", 3046 }, { "igc", 1500 },
        { "ixgbe", 3050 },   { "mlx5_core", 3498 }, { "vif", 3840 }, { "virtio_net", 3506 },
    };

    for (size_t i = 0; i < sizeof known / sizeof *known; i++) {
        if (strcmp(c->driver, known[i].driver) == 0)
            return known[i].mtu;
    }
    return UINT32_MAX; /* not known */
}

__attribute__((format(printf, 2, 3))) static void add_cause(char causes[CARD_TEXT_BYTES],
                                                            const char *format, ...)
{
    size_t used = strlen(causes);

    if (used > 0) {
        snprintf(causes + used, CARD_TEXT_BYTES - used, ", and ");
        used = strlen(causes);
    }
    FORMAT_REST(causes + used, CARD_TEXT_BYTES - used, format);
}

/* Lists all causes, because each further try costs the operator a restart. */
void card_refusal(const struct card *c, int error, char ret[CARD_TEXT_BYTES])
{
    const bool is_gve = strcmp(c->driver, "gve") == 0;
    const uint32_t mtu = mtu_max(c);

    ret[0] = '\0';
    /* The errno alone does not tell the reason, so the driver's name decides. */
    if ((error != EINVAL && error != EOPNOTSUPP) || c->driver[0] == '\0')
        return;
    if (strcmp(c->driver, "802.1Q VLAN Support") == 0) {
        add_cause(ret, "it is a VLAN: name the interface below it, whose frames have the tag");
        return;
    }
    if (c->mtu > mtu)
        add_cause(ret, "its MTU of %u is too large for it with %s: ip link set dev %s mtu %u",
                  c->mtu, c->driver, c->name, mtu);
    if (c->lro)
        add_cause(ret, "the card joins what it receives: ethtool -K %s lro off", c->name);
    if (strcmp(c->driver, "ena") == 0 && 2 * c->combined > c->combined_max)
        add_cause(ret,
                  "ena needs a second channel for each, and has %u of %u in use: ethtool -L %s "
                  "combined %u",
                  c->combined, c->combined_max, c->name, c->combined_max / 2);
    else if (strcmp(c->driver, "bnxt_en") == 0 && c->combined == 0)
        add_cause(ret,
                  "its channels are not for both directions: ethtool -L %s rx 0 tx 0 combined %u",
                  c->name, c->queues);
    else if (is_gve && error == EOPNOTSUPP && ret[0] == '\0')
        add_cause(ret,
                  "this gve has no XDP, or none for the queue format (DQO): use a newer driver");
    else if (is_gve && c->tx_max == 1)
        add_cause(ret, "gve needs a second queue: give the machine's card more queues");
    else if (is_gve && c->tx_max > 1 && (2 * c->tx > c->tx_max || c->tx != c->queues))
        add_cause(ret, "gve needs half of its %u queues free: ethtool -L %s rx %u tx %u", c->tx_max,
                  c->name, c->tx_max / 2, c->tx_max / 2);
}
