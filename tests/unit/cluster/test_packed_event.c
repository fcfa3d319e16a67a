/*
 * test_packed_event.c - single events of a local pack come back by their place, with or without a
 * good guess of their type, symbol and time.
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

#include "cluster/pack/pack.h"
#include "cluster/read/packed_event.h"
#include "tests/lib/archive_rig.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/sample.h"

#define EVENTS 40000u /* two stripes */

static struct {
    char path[FIXTURE_DIR_BYTES];
    struct sealed_segment segment;
    struct entry entry[EVENTS];
    struct packed_events *reader;
} t;

static struct wire make_event(uint8_t buf[SAMPLE_BYTES_MAX], unsigned n)
{
    const struct sample s = { .type = 1 + n % 3, .n = n, .attributes = n % 11 == 0 };

    return wire_init(buf, sample_event(buf, SAMPLE_BYTES_MAX, &s));
}

static void begin(enum sealed_tier tier, bool uses_stripes)
{
    struct sealed_list list;
    struct event_log l;

    archive_rig_begin();
    archive_rig.uses_stripes = uses_stripes;
    archive_rig.is_bare = true;
    fixture_dir_make(t.path);
    event_log_open(&l, t.path, 16u << 20);
    for (unsigned n = 0; n < EVENTS; n++) {
        uint8_t buf[SAMPLE_BYTES_MAX];
        const struct wire event = make_event(buf, n);

        t.entry[n] = archive_rig_add(&l, event.at, wire_left(&event));
    }
    event_log_seal(&l);
    event_log_seal(&l);
    event_log_close(&l);
    const int dir = open(t.path, O_RDONLY | O_DIRECTORY);

    assert_int_equal(sealed_list_read(&list, dir), 0);
    t.segment = list.at[0];
    assert_true(entry_index(&t.entry[EVENTS - 1]) < t.segment.next);
    sealed_list_fini(&list);
    close(dir);
    if (tier != SEALED_PLAIN)
        archive_rig_pack(t.path, 1, t.segment.next - 1, tier);
    assert_int_equal(packed_events_open(&t.reader, t.path), 0);
}

static int end(void **state)
{
    packed_events_close(t.reader);
    archive_rig_end();
    fixture_dir_remove(t.path);
    return 0;
}

/* Asks for event n with event `like` as the guess, and checks the bytes if it gets any. */
static int get(unsigned n, unsigned like)
{
    uint8_t buf[SAMPLE_BYTES_MAX], like_buf[SAMPLE_BYTES_MAX];
    const struct wire wanted = make_event(buf, n);
    struct wire got;
    const int e = packed_events_get(t.reader, entry_index(&t.entry[n]), entry_slot(&t.entry[n]),
                                    make_event(like_buf, like), &got);

    if (e == 0) {
        assert_int_equal(wire_left(&got), wire_left(&wanted));
        assert_memory_equal(got.at, wanted.at, wire_left(&wanted));
    }
    return e;
}

static void every_event_comes_back_whatever_the_guess(void **state)
{
    struct wire got;

    begin(SEALED_PACKED, true);
    const uint64_t index = entry_index(&t.entry[0]);

    for (unsigned n = 0; n < EVENTS; n++)
        assert_int_equal(get(n, n), 0);
    for (unsigned i = 0; i < 200; i++) {
        assert_int_equal(get(i * 7919 % EVENTS, i), 0);
        packed_events_rest(t.reader);
    }
    assert_int_equal(packed_events_get(t.reader, index, 0, wire_init("\xff", 1), &got), 0);
    assert_int_equal(packed_events_get(t.reader, index, UINT16_MAX, got, &got), -ENOENT);
    assert_int_equal(packed_events_get(t.reader, t.segment.next, 0, got, &got), -ENODATA);
}

/* The first byte of a pack belongs to the first chunk of its first stripe. */
static void an_event_needs_only_its_own_chunk(void **state)
{
    unsigned damaged = 0;
    struct sealed_pack p;
    uint8_t byte;

    begin(SEALED_PACKED, true);
    const int dir = open(t.path, O_RDONLY | O_DIRECTORY);

    assert_int_equal(sealed_pack_open(dir, &t.segment, false, &p), 0);
    const int fd = openat(dir, p.source.name, O_RDWR);

    assert_int_equal(pread(fd, &byte, 1, 0), 1);
    byte ^= 1;
    assert_int_equal(pwrite(fd, &byte, 1, 0), 1);
    close(fd);
    sealed_pack_close(&p);
    close(dir);
    for (unsigned n = 0; n < EVENTS; n += 10) {
        const int e = get(n, n);

        assert_true(e == 0 || e == -EILSEQ);
        damaged += e < 0;
    }
    assert_in_range(damaged, 1, STRIPE_CHUNK_ROWS / 10 + 1);
}

static void other_segments_are_left_to_the_caller(void **state)
{
    begin(SEALED_PLAIN, true);
    assert_int_equal(get(5, 5), -ENODATA);
    end(state);
    begin(SEALED_PACKED, false);
    assert_int_equal(get(5, 5), -ENODATA);
    end(state);
    begin(SEALED_COLD, true);
    archive_rig.downloads = 0;
    assert_int_equal(get(5, 5), -ENODATA);
    assert_int_equal(archive_rig.downloads, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(every_event_comes_back_whatever_the_guess, end),
        cmocka_unit_test_teardown(an_event_needs_only_its_own_chunk, end),
        cmocka_unit_test_teardown(other_segments_are_left_to_the_caller, end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
