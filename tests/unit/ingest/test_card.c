/*
 * test_card.c - what is done with each driver is what the kernel's sources ask for (xdp.md).
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <linux/if_xdp.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "ingest/udp/umem.h"
#include "ingest/xdp/card.h"
#include "ingest/xdp/prefilter_internal.h"

static struct card card(const char *driver, uint32_t mtu)
{
    struct card c = { .name = "eth0", .bus = "0000:01:00.0", .mtu = mtu, .queues = 4 };

    snprintf(c.driver, sizeof c.driver, "%s", driver);
    return c;
}

static void frames_are_copied_unless_asked_otherwise(void **state)
{
    static const char *const drivers[] = { "ixgbe", "i40e", "ena", "virtio_net", "veth", "" };
    char why[CARD_TEXT_BYTES];
    struct card_plan p;

    (void)state;
    for (size_t i = 0; i < sizeof drivers / sizeof *drivers; i++) {
        struct card c = card(drivers[i], 1500);

        card_plan(&p, &c, true, false, why);
        assert_int_equal(p.bind_flags, XDP_COPY);
        assert_int_equal(p.frame_bytes, 2048);
        assert_int_equal(p.held, 1024);
        assert_false(p.zero_copy);
        assert_string_equal(why, "");
    }
}

/* A datagram of the interface's MTU fits a frame, with its link's header and two tags. */
static void frames_have_room_for_the_mtu(void **state)
{
    static const struct {
        uint32_t mtu, frame;
    } cases[] = { { 1500, 2048 }, { 1770, 2048 }, { 1771, 4096 }, { 3498, 4096 }, { 9000, 4096 } };
    char why[CARD_TEXT_BYTES];
    struct card_plan p;

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct card c = card("ena", cases[i].mtu);

        card_plan(&p, &c, true, false, why);
        assert_int_equal(p.frame_bytes, cases[i].frame);
    }
}

static void zero_copy_is_had_only_where_it_loses_nothing(void **state)
{
    static const struct {
        const char *driver;
        uint32_t mtu;
        bool native;
        const char *why; /* NULL: it is had */
    } cases[] = {
        { "ixgbe", 1500, true, NULL },
        { "ixgbe", 3046, true, NULL },
        { "ixgbe", 3047, true,
          "no zero copy: ixgbe would lose frames of more than 3072 bytes: ip link set dev eth0 mtu "
          "3046" },
        { "igc", 1500, true, NULL },
        { "i40e", 1500, true, NULL },
        { "i40e", 3050, true, NULL },
        { "ice", 3046, true, NULL },
        { "mlx5_core", 3498, true, NULL },
        { "mlx5_core", 9000, true,
          "no zero copy: mlx5_core would lose frames of more than 3840 bytes: ip link set dev eth0 "
          "mtu 3814" },
        { "ixgbe", 1500, false, "no zero copy: it needs native XDP" },
        { "stmmac", 1500, true,
          "no zero copy: it is not known whether the driver stmmac would lose frames" },
        { "veth", 1500, true,
          "no zero copy: it is not known whether the driver veth would lose frames" },
        { "", 1500, true,
          "no zero copy: it is not known whether the driver (none) would lose frames" },
    };
    char why[CARD_TEXT_BYTES];
    struct card_plan p;

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct card c = card(cases[i].driver, cases[i].mtu);

        c.descriptors = 4096;
        card_plan(&p, &c, cases[i].native, true, why);
        assert_string_equal(why, cases[i].why ? cases[i].why : "");
        assert_int_equal(p.zero_copy, cases[i].why == NULL);
        /* ixgbe and igc tell the card of whole KiB: of a frame of 2 KiB, 1 is left. */
        assert_int_equal(p.frame_bytes, p.zero_copy || c.mtu > 1770 ? 4096 : 2048);
        /* With XDP_USE_NEED_WAKEUP a full ring would end the queue. */
        assert_int_equal(p.bind_flags, p.zero_copy ? XDP_ZEROCOPY : XDP_COPY);
        /* The card's queue is full of our frames, and there are more when some come back. */
        assert_int_equal(p.held, p.zero_copy ? 4096 + 1024 : 1024);
    }
}

static void a_card_that_does_not_tell_its_queues_length_gets_enough(void **state)
{
    struct card c = card("ice", 1500);
    char why[CARD_TEXT_BYTES];
    struct card_plan p;

    (void)state;
    card_plan(&p, &c, true, true, why);
    assert_true(p.zero_copy);
    assert_int_equal(p.held, 8192 + 1024);
}

static void a_refusal_says_what_to_type(void **state)
{
    static const struct {
        const char *driver;
        uint32_t mtu, combined, combined_max;
        bool lro;
        int error;
        const char *text;
    } cases[] = {
        { "ena", 9001, 4, 8, false, EINVAL,
          "its MTU of 9001 is too large for it with ena: ip link set dev eth0 mtu 3498" },
        { "ena", 3498, 8, 8, false, EINVAL,
          "ena needs a second channel for each, and has 8 of 8 in use: ethtool -L eth0 combined "
          "4" },
        { "ena", 9001, 8, 8, false, EINVAL,
          "its MTU of 9001 is too large for it with ena: ip link set dev eth0 mtu 3498, and "
          "ena needs a second channel for each, and has 8 of 8 in use: ethtool -L eth0 combined "
          "4" },
        { "ena", 1500, 4, 8, false, EINVAL, "" },
        { "ena", 9001, 8, 8, false, EBUSY, "" },
        { "virtio_net", 9000, 4, 4, false, EINVAL,
          "its MTU of 9000 is too large for it with virtio_net: ip link set dev eth0 mtu 3506" },
        { "virtio_net", 1500, 4, 4, false, EOPNOTSUPP, "" },
        { "vif", 9000, 0, 0, false, EINVAL,
          "its MTU of 9000 is too large for it with vif: ip link set dev eth0 mtu 3840" },
        { "ice", 9000, 8, 8, false, EOPNOTSUPP,
          "its MTU of 9000 is too large for it with ice: ip link set dev eth0 mtu 3046" },
        { "igc", 1501, 4, 4, false, EOPNOTSUPP,
          "its MTU of 1501 is too large for it with igc: ip link set dev eth0 mtu 1500" },
        { "mlx5_core", 1500, 8, 8, true, EINVAL,
          "the card joins what it receives: ethtool -K eth0 lro off" },
        { "bnxt_en", 1500, 0, 8, false, EOPNOTSUPP,
          "its channels are not for both directions: ethtool -L eth0 rx 0 tx 0 combined 4" },
        { "802.1Q VLAN Support", 1500, 0, 0, false, EOPNOTSUPP,
          "it is a VLAN: name the interface below it, whose frames have the tag" },
        { "some_new", 9000, 8, 8, false, EINVAL, "" }, /* the driver's own words are all there is */
        { "", 9000, 0, 0, false, EINVAL, "" },
    };
    char text[CARD_TEXT_BYTES];

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct card c = card(cases[i].driver, cases[i].mtu);

        c.combined = cases[i].combined;
        c.combined_max = cases[i].combined_max;
        c.lro = cases[i].lro;
        card_refusal(&c, cases[i].error, text);
        assert_string_equal(text, cases[i].text);
    }
}

static void a_refusal_by_gve_names_its_cause(void **state)
{
    static const struct {
        uint32_t mtu, tx, tx_max;
        int error;
        const char *text;
    } cases[] = {
        { 1460, 4, 4, EINVAL, "gve needs half of its 4 queues free: ethtool -L eth0 rx 2 tx 2" },
        { 1460, 2, 4, EINVAL, "gve needs half of its 4 queues free: ethtool -L eth0 rx 2 tx 2" },
        { 1460, 1, 1, EINVAL, "gve needs a second queue: give the machine's card more queues" },
        { 1460, 4, 8, EINVAL, "" },
        { 8896, 4, 8, EOPNOTSUPP,
          "its MTU of 8896 is too large for it with gve: ip link set dev eth0 mtu 2032" },
        { 1460, 4, 4, EOPNOTSUPP,
          "this gve has no XDP, or none for the queue format (DQO): use a newer driver" },
    };
    char text[CARD_TEXT_BYTES];

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct card c = card("gve", cases[i].mtu);

        c.tx = cases[i].tx;
        c.tx_max = cases[i].tx_max;
        card_refusal(&c, cases[i].error, text);
        assert_string_equal(text, cases[i].text);
    }
}

static void virtual_interfaces_are_known_by_driver_and_bus(void **state)
{
    static const struct {
        const char *driver, *bus;
        bool is_virtual, checksums;
    } cases[] = {
        { "veth", "", true, true },
        { "bridge", "N/A", true, true },
        { "tun", "tun", true, true },
        { "virtio_net", "0000:00:03.0", true, true },
        { "vif", "vif-0", true, true }, /* Xen's */
        { "vmxnet3", "0000:0b:00.0", false, true },
        { "hv_netvsc", "000d3a7c-1c2b-000d-3a7c-1c2b000d3a7c", false, true },
        { "ena", "0000:00:05.0", false, false },
        { "ixgbe", "0000:01:00.0", false, false },
        { "", "", true, true },
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct card c = card(cases[i].driver, 1500);

        snprintf(c.bus, sizeof c.bus, "%.31s", cases[i].bus);
        assert_int_equal(card_is_virtual(&c), cases[i].is_virtual);
        assert_int_equal(card_leaves_checksums(&c), cases[i].checksums);
    }
}

static void what_stands_on_cards_gives_way_to_them(void **state)
{
    struct card bond = card("bonding", 1500), slave = card("ixgbe", 1500);
    struct card azure = card("hv_netvsc", 1500);

    (void)state;
    assert_true(card_is_above(&bond));
    assert_false(card_is_above(&slave));
    assert_false(card_is_above(&azure));
    strcpy(slave.bus, "0000:01:00.0");
    strcpy(azure.bus, "000d3a7c-1c2b");
    assert_false(card_joins_datagrams(&slave));
    assert_true(card_joins_datagrams(&azure)); /* its card may come later */
    strcpy(azure.below, "enP1s1");
    assert_true(card_is_above(&azure));
}

static void loopback_is_looked_at(void **state)
{
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    struct card c;

    (void)state;
    assert_true(fd >= 0);
    card_look(&c, fd, "lo");
    assert_string_equal(c.name, "lo");
    assert_true(c.mtu > 0);
    assert_int_equal(c.queues, 1);
    assert_true(card_is_virtual(&c));
    card_look(&c, fd, "no-such-card");
    assert_int_equal(c.mtu, 0);
    assert_int_equal(c.queues, 1);
    close(fd);
}

static void little_memory_leaves_the_default_ring_its_usual_full_frames(void **state)
{
    static struct prefilter f = { .ports = 1,
                                  .port[0] = { .mode = PREFILTER_NATIVE, .queues = 4 } };
    static struct config config;
    static struct worker w = { .config = &config, .wc.prefilter = &f };
    const struct card c = card("ixgbe", 1500);
    char why[CARD_TEXT_BYTES];
    const char *limit;
    uint32_t usual;

    card_plan(&f.port[0].plan, &c, true, false, why);
    config.ingest.workers = 1;
    config.ingest.xdp.ring = CARD_FULL_RING_USUAL;
    usual = umem_ring(&w, false, &limit); /* less, if this process may lock little */
    config.ingest.xdp.ring = 131072;
    for (w.wc.memory_bytes = 1u << 30; w.wc.memory_bytes < 1ull << 35; w.wc.memory_bytes *= 2) {
        for (int small = 0; small < 2; small++) {
            const uint32_t ring = umem_ring(&w, small, &limit);

            assert_in_range(umem_shape(&f.port[0].plan, ring, small).descriptors, usual, 131072);
        }
    }
}

static void rings_take_at_most_half_of_the_memory(void **state)
{
    const struct card c = card("ena", 9001);
    struct umem_cards cards = { .n = 1 };
    char why[CARD_TEXT_BYTES];
    const char *limit;

    card_plan(&cards.at[0].plan, &c, true, false, why);
    for (cards.at[0].queues = 1; cards.at[0].queues <= XDP_QUEUES_MAX; cards.at[0].queues++) {
        for (uint64_t memory = 1u << 31; memory < 1ull << 40; memory += memory / 2) {
            for (int small = 0; small < 2; small++) {
                for (uint32_t wanted = UMEM_RING_MIN; wanted <= 1u << 20; wanted *= 2) {
                    const uint32_t ring = umem_fit(&cards, wanted, small, memory, &limit);

                    assert_in_range(ring, UMEM_RING_MIN, wanted);
                    assert_true(umem_total(&cards, ring, small).bytes <= memory / 2);
                }
            }
        }
    }
    assert_int_equal(umem_fit(&cards, 131072, true, 1u << 30, &limit), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(frames_are_copied_unless_asked_otherwise),
        cmocka_unit_test(frames_have_room_for_the_mtu),
        cmocka_unit_test(zero_copy_is_had_only_where_it_loses_nothing),
        cmocka_unit_test(a_card_that_does_not_tell_its_queues_length_gets_enough),
        cmocka_unit_test(a_refusal_says_what_to_type),
        cmocka_unit_test(a_refusal_by_gve_names_its_cause),
        cmocka_unit_test(virtual_interfaces_are_known_by_driver_and_bus),
        cmocka_unit_test(what_stands_on_cards_gives_way_to_them),
        cmocka_unit_test(loopback_is_looked_at),
        cmocka_unit_test(rings_take_at_most_half_of_the_memory),
        cmocka_unit_test(little_memory_leaves_the_default_ring_its_usual_full_frames),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
