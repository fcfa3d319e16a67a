/*
 * test_host_drops.c - the kernel's counters, read from a made-up /proc and /sys. Its interfaces do
 * not exist, so the index 0 makes one belong to this network namespace.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "telemetry/host_drops.h"

#define DEV                                                                                        \
    "Inter-| Receive\n    lo: 1 2 3 4 5 6\n made0:10 11 12 13 14 15\n made1: 20 21 22 23 24 25\n"

static char root[64];
static struct config config;
static sluice_v1_LedgerResponse answer;

static void put(const char *name, const char *text)
{
    char path[256];
    FILE *f;

    snprintf(path, sizeof path, "%s/%s", root, name);
    for (char *slash = path + strlen(root); slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        (void)mkdir(path, 0700);
        *slash = '/';
    }
    f = fopen(path, "w");
    assert_non_null(f);
    fputs(text, f);
    fclose(f);
}

static int set_up(void **state)
{
    strcpy(root, "/tmp/sluice-host-drops-XXXXXX");
    assert_non_null(mkdtemp(root));
    memset(&config, 0, sizeof config);
    config.ingest.udp.enabled = true;
    config.ingest.address.n = 1; /* every address */
    put("proc/self/net/dev", DEV);
    return 0;
}

static int remove_one(const char *path, const struct stat *s, int kind, struct FTW *walk)
{
    return remove(path);
}

static int tear_down(void **state) { return nftw(root, remove_one, 8, FTW_DEPTH | FTW_PHYS); }

static const char *rows(void)
{
    static char text[4096];
    char *at = text;

    *at = '\0';
    host_drops_read(root, &config, &answer);
    for (pb_size_t i = 0; i < answer.host_drops_count; i++)
        at += sprintf(at, "%s/%s=%ju ", answer.host_drops[i].interface, answer.host_drops[i].reason,
                      (uintmax_t)answer.host_drops[i].count);
    return text;
}

static void a_card_has_four_counters_and_unnamed_virtual_interfaces_are_left_out(void **state)
{
    put("sys/class/net/made0/ifindex", "0\n");
    put("sys/class/net/made0/device", "");
    put("sys/class/net/made0/statistics/rx_missed_errors", "1\n");
    put("sys/class/net/made0/statistics/rx_over_errors", "2\n");
    put("sys/class/net/made0/statistics/rx_length_errors", "3\n");
    put("sys/class/net/made0/statistics/rx_dropped", "4\n");
    assert_string_equal(rows(), "made0/missed=1 made0/overrun=2 made0/length=3 made0/dropped=4 ");
    strcpy(config.ingest.xdp.interfaces.at[config.ingest.xdp.interfaces.n++], "made1");
    assert_non_null(strstr(rows(), "made1/dropped=23 made0/missed=1 "));
}

static void the_sys_of_another_namespace_is_not_used(void **state)
{
    put("sys/class/net/made0/ifindex", "7\n");
    put("sys/class/net/made0/device", "");
    put("sys/class/net/made0/statistics/rx_dropped", "4\n");
    assert_string_equal(rows(), "made0/frame=15 made0/dropped=13 made1/frame=25 made1/dropped=23 ");
}

static void a_node_on_loopback_lists_nothing(void **state)
{
    config.ingest.address.at[0].ip = in6addr_loopback;
    assert_string_equal(rows(), "");
}

static void counters_that_are_missing_are_left_out(void **state)
{
    put("proc/self/net/dev", "made0: 1 2\n:\n");
    put("proc/self/net/snmp", "Ip: ReasmOKs ReasmFails\nIp: 5\n");
    put("proc/self/net/snmp6", "Ip6ReasmOKs \t8\nIp6ReasmFails \t9\n");
    assert_string_equal(rows(), "/reassembly_ipv6=9 ");
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_card_has_four_counters_and_unnamed_virtual_interfaces_are_left_out),
        TEST(the_sys_of_another_namespace_is_not_used),
        TEST(a_node_on_loopback_lists_nothing),
        TEST(counters_that_are_missing_are_left_out),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
