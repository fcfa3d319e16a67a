/*
 * test_quantity.c - numbers, sizes, durations and switches, and the one spelling in which a
 * setting is stored.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "config/quantity.h"
#include "config/settings/settings_spelling.h"
#include "tests/lib/config_file.h"
#include "tests/lib/settings_rig.h"

#define UNTOUCHED 77u

static void reads(const char *key, const char *text, int result, uint64_t wanted)
{
    uint64_t n = UNTOUCHED;
    const int e = quantity_read(key, text, &n);

    if (e != result || n != wanted)
        fail_msg("%s: \"%s\" gives %d and %ju", key, text, e, (uintmax_t)n);
}

#define takes(key, text, wanted) reads(key, text, 0, wanted)
#define refuses(key, text)       reads(key, text, -EINVAL, UNTOUCHED)

static void a_unit_is_converted_to_what_the_key_counts(void **state)
{
    takes("retention.bytes", "500GiB", 500ull << 30);
    takes("archive.local_bytes_max", "2TiB", 2ull << 40);
    takes("log.segment_bytes", "1.5GiB", 3ull << 29);
    takes("log.segment_bytes", "64 MiB", 64u << 20);
    takes("log.segment_bytes", "0.0009765625KiB", 1);
    takes("log.scrub_bytes_per_s", "1KiB", 1024);
    takes("timeout_ms", "1.5s", 1500);
    takes("table.delay_s_max", "2h", 7200);
    takes("table.delay_s_max", "5m", 300);
    takes("table.delay_s_max", "3000ms", 3);
    takes("retention.days", "48h", 2);
    takes("node.id", "0", 0);
}

static void a_unit_of_another_kind_is_refused(void **state)
{
    refuses("log.segment_bytes", "5s");
    refuses("log.scrub_bytes_per_s", "5s");
    refuses("events_per_s", "5s");
    refuses("timeout_ms", "1KiB");
    refuses("ingest.workers", "1s");
    refuses("pipeline.block_age_us_max", "1ms");
}

static void nothing_is_rounded_or_wraps_around(void **state)
{
    refuses("bytes", "1.1KiB");
    refuses("bytes", "1.0000000000000000000000001GiB");
    refuses("delay_s", "1500ms");
    refuses("days", "1m");
    takes("bytes", "18446744073709551615", UINT64_MAX);
    refuses("bytes", "18446744073709551616");
    takes("bytes", "16383.5PiB", 32767ull << 49);
    reads("bytes", "16384PiB", -ERANGE, UNTOUCHED);
    reads("bytes", "18446744073709551615PiB", -ERANGE, UNTOUCHED);
    reads("wait_ms", "18446744073709552s", -ERANGE, UNTOUCHED);
}

static void what_is_no_number_is_refused(void **state)
{
    static const char *const texts[] = { "",    "GiB",    "-1",    "+1",   "010",    "01KiB", "1.",
                                         "1.0", "1.KiB",  ".5KiB", "1e3",  "1e3KiB", "0x10",  "1 ",
                                         " 1",  "1  KiB", "1KiB ", "1kib", "1MB",    "1bytes" };

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        refuses("bytes", texts[i]);
}

static void a_switch_has_four_spellings_for_each_position(void **state)
{
    static const char *const words[][3] = { { "0", "1", "2" },
                                            { "off", "on", "o" },
                                            { "no", "yes", "y" },
                                            { "false", "true", "" },
                                            { "Off", "TRUE", "on " } };

    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        bool on = true;

        assert_true(quantity_switch(words[i][0], &on) && !on);
        assert_true(quantity_switch(words[i][1], &on) && on);
        assert_false(quantity_switch(words[i][2], &on));
    }
}

static void the_configuration_takes_units_and_all_switches(void **state)
{
    static struct config config;

    config_file_takes(&config, "ingest: {insecure: yes, udp: {enabled: 0}}\n"
                               "archive: {local_bytes_max: 2TiB}\n"
                               "log: {segment_bytes: 1.5GiB, scrub_pause_s: 2h}\n");
    assert_true(config.ingest.insecure && !config.ingest.udp.enabled);
    assert_int_equal(config.archive.local_bytes_max, 2ull << 40);
    assert_int_equal(config.log.segment_bytes, 3ull << 29);
    assert_int_equal(config.log.scrub_pause_s, 7200);
    config_fini(&config);
    config_file_refuses("log: {segment_bytes: 1.1GiB}\n", "f.yaml:1:22: ", "a number of bytes");
    config_file_refuses("log: {segment_bytes: 16384PiB}\n", "f.yaml:1:22: ", "allowed is");
}

static void a_setting_is_stored_as_earlier_releases_read_it(void **state)
{
    static const char *const cases[][3] = {
        { "retention.bytes", "500GiB", "536870912000" },
        { "retention.days.trade", "72h", "3" },
        { "event.bytes_max", "4KiB", "4096" },
        { "skew.future_ms", "1m", "60000" },
        { "ingest.paused", "on", "1" },
        { "ingest.paused", "false", "0" },
        { "audit.reads", "1", "on" },
        { "audit.tree", "no", "off" },
        { "log.packs", "true", "on" },
        /* These stay as they are. */
        { "log.packs", "auto", "auto" },
        { "retention.bytes", "", "" },
        { "retention.bytes", "1KiB", "1KiB" },
        { "risk.price", "yes", "yes" },
        { "limit.source_per_s", "1s", "1s" },
        { "envelope.source", "on", "on" },
        { "envelope.region", "1KiB", "1KiB" },
        { "unknown", "on", "on" },
    };
    static struct settings s;

    settings_init(&s);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char value[SETTINGS_VALUE_BYTES];

        snprintf(value, sizeof value, "%s", cases[i][1]);
        settings_respell(&s, cases[i][0], value);
        assert_string_equal(value, cases[i][2]);
        /* A node must not apply from the log what an older one would skip. */
        if (strcmp(value, cases[i][1]) != 0)
            settings_refuses(&s, cases[i][0], cases[i][1], "must be");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_unit_is_converted_to_what_the_key_counts),
        cmocka_unit_test(a_unit_of_another_kind_is_refused),
        cmocka_unit_test(nothing_is_rounded_or_wraps_around),
        cmocka_unit_test(what_is_no_number_is_refused),
        cmocka_unit_test(a_switch_has_four_spellings_for_each_position),
        cmocka_unit_test(the_configuration_takes_units_and_all_switches),
        cmocka_unit_test(a_setting_is_stored_as_earlier_releases_read_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
