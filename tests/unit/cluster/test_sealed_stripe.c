/*
 * test_sealed_stripe.c - a query's way to one stripe of a local or archived pack: its ranges, and
 * its errors.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "cluster/disk/packed.h"
#include "tests/lib/archive_rig.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/sample.h"

#define EVENTS 20000u

static struct {
    char path[FIXTURE_DIR_BYTES];
    int dir;
    struct sealed_pack pack;
    struct sealed_stripe stripe;
    struct pack_span announced[4];
    unsigned announcements;
} t;

static void on_announce(void *arg, const char *locator, size_t bytes, uint64_t offset)
{
    assert_true(t.announcements < 4);
    t.announced[t.announcements++] = (struct pack_span){ offset, (uint32_t)bytes };
}

static void open_stripe(enum sealed_tier tier, bool waits)
{
    struct tiers_access access;
    struct sealed_list list;
    struct event_log l;

    memset(&t, 0, sizeof t);
    archive_rig_begin();
    archive_rig.uses_stripes = archive_rig.is_bare = true;
    access = *packed_access();
    access.announce = on_announce;
    tiers_set_access(&access);
    fixture_dir_make(t.path);
    event_log_open(&l, t.path, 16u << 20);
    for (unsigned i = 0; i < EVENTS; i++) {
        uint8_t event[SAMPLE_BYTES_MAX];

        archive_rig_add(&l, event,
                        sample_event(event, sizeof event, &(struct sample){ .type = 1, .n = i }));
    }
    event_log_seal(&l);
    event_log_seal(&l);
    event_log_close(&l);
    t.dir = open(t.path, O_RDONLY | O_DIRECTORY);
    assert_int_equal(sealed_list_read(&list, t.dir), 0);
    archive_rig_pack(t.path, 1, list.at[0].next - 1, tier);
    assert_int_equal(sealed_pack_open(t.dir, &list.at[0], waits, &t.pack), 0);
    assert_int_equal(sealed_stripe_init(&t.stripe, &t.pack, pack_stripe_of(t.pack.pack, 1)), 0);
    sealed_list_fini(&list);
}

static int end(void **state)
{
    sealed_pack_close(&t.pack);
    close(t.dir);
    archive_rig_end();
    fixture_dir_remove(t.path);
    return 0;
}

/* As a query does it. */
static int read_directory(void)
{
    struct stripe *s = NULL;
    int e;

    do {
        e = stripe_open(&s, &t.stripe.source, t.stripe.stripe->extent);
        e = e < 0 ? sealed_stripe_failed(&t.stripe, e) : 0;
    } while (e == 0 && s == NULL);
    assert_true(e < 0 || (pack_stripe_fits(t.stripe.stripe, s) && s->events == EVENTS));
    stripe_close(s);
    return e;
}

static void a_damaged_local_stripe_is_damage(void **state)
{
    uint8_t byte;
    int fd;

    open_stripe(SEALED_PACKED, true);
    sealed_stripe_announce(&t.stripe, &(struct pack_span){ 0, 10 }, 1);
    assert_int_equal(t.announcements, 0);
    assert_int_equal(read_directory(), 0);
    fd = openat(t.dir, t.pack.source.name, O_RDWR);
    assert_int_equal(pread(fd, &byte, 1, t.stripe.stripe->extent.bytes - 1), 1);
    byte ^= 1;
    assert_int_equal(pwrite(fd, &byte, 1, t.stripe.stripe->extent.bytes - 1), 1);
    close(fd);
    assert_int_equal(read_directory(), -EILSEQ);
    assert_non_null(strstr(tiers_error(), ".pack is damaged or altered in the stripe at byte 0"));
}

static void garbled_bytes_are_downloaded_once_more(void **state)
{
    open_stripe(SEALED_COLD, true);
    archive_rig.is_garbled = true;
    assert_int_equal(read_directory(), 0);
    assert_int_equal(archive_rig.downloads, 2);
    archive_rig.object[0].data[t.stripe.stripe->extent.bytes - 1] ^= 1;
    assert_int_equal(sealed_stripe_init(&t.stripe, &t.pack, t.stripe.stripe), 0);
    assert_int_equal(read_directory(), -EREMOTEIO);
    assert_int_equal(archive_rig.downloads, 4);
    assert_true(tiers_error_is_of_pack() && !tiers_error_is_of_hole());
    assert_non_null(strstr(tiers_error(), "run `sluice archive verify 1`"));
}

static void a_bucket_that_is_slow_or_away_is_no_damage(void **state)
{
    open_stripe(SEALED_COLD, false);
    archive_rig.is_slow = true;
    assert_int_equal(read_directory(), -EINPROGRESS);
    archive_rig.is_away = true;
    assert_int_equal(read_directory(), -EREMOTEIO);
    assert_false(tiers_error_is_of_pack());
    assert_string_equal(tiers_error(), ARCHIVE_RIG_AWAY);
    archive_rig.is_away = archive_rig.is_slow = false;
    assert_int_equal(read_directory(), 0);
}

static void ranges_that_lie_close_together_are_announced_as_one(void **state)
{
    struct pack_span range[] = { { 50000, 100 }, { 2000, 100 }, { 10, 100 }, { 50050, 10 } };

    open_stripe(SEALED_COLD, true);
    sealed_stripe_announce(&t.stripe, range, 4);
    assert_int_equal(t.announcements, 2);
    assert_true(t.announced[0].offset == 10 && t.announced[0].bytes == 2090);
    assert_true(t.announced[1].offset == 50000 && t.announced[1].bytes == 100);
}

#define TEST(name) cmocka_unit_test_teardown(name, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_damaged_local_stripe_is_damage),
        TEST(garbled_bytes_are_downloaded_once_more),
        TEST(a_bucket_that_is_slow_or_away_is_no_damage),
        TEST(ranges_that_lie_close_together_are_announced_as_one),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
