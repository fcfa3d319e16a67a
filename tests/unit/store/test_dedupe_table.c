/*
 * test_dedupe_table.c - the index's table against a plain list: what is not written yet is always
 * there, what was dropped is known to be, and a walk meets the entries in order.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdlib.h>
#include <string.h>

#include "store/dedupe/table.h"

#define ENTRIES_MAX 6000u
#define NOW         (1000ull << 40)

static uint64_t seed;
static struct entry list[ENTRIES_MAX]; /* in the order of their indexes */
static size_t listed;

static uint64_t draw(uint64_t below)
{
    uint64_t z = (seed += 0x9e3779b97f4a7c15ull);

    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9ull;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebull;
    return (z ^ (z >> 31)) % below;
}

/* Mostly of now; some late, some of the future. */
static uint64_t draw_time(uint64_t index)
{
    uint64_t kind = draw(20);

    if (kind == 0)
        return NOW - draw(NOW / 2);
    if (kind == 1)
        return NOW + index * 100 + draw(100000);
    return NOW + index * 100 + draw(300);
}

static const struct entry *find(const struct table *t, const struct entry *e, bool *ret_dropped)
{
    const struct entry *at = table_find(t, &e->key, e->timestamp_ns, ret_dropped);

    return at != NULL && at->timestamp_ns == e->timestamp_ns ? at : NULL;
}

static void check(const struct table *t)
{
    for (size_t i = 0; i < listed; i++) {
        bool dropped;
        const struct entry *at = find(t, &list[i], &dropped);

        if (at != NULL) {
            assert_memory_equal(at, &list[i], sizeof *at);
            continue;
        }
        assert_true(entry_index(&list[i]) <= t->covered);
        assert_true(dropped);
        assert_true(list[i].timestamp_ns <= t->dropped_ns);
        assert_true(entry_index(&list[i]) <= t->dropped_index);
    }
}

/* What the other thread reads is what the list has of those indexes, in order. */
static void check_read(const struct table *t, uint64_t above, uint64_t to)
{
    static struct entry stash[TABLE_STASH], read[TABLE_SCAN_MAX];
    size_t stashed = table_read_stash(t, above, to, stash), at = 0, n = 0, want = 0;
    struct entry before = { .place = 0 };

    for (uint64_t b = 0; b < t->buckets; b++) {
        size_t of_bucket = table_read(t, b, above, to, stash, stashed, &at, read);

        for (size_t i = 0; i < of_bucket; i++) {
            assert_true(n == 0 || entry_compare(&before, &read[i]) < 0);
            before = read[i];
            n++;
        }
    }
    assert_int_equal(at, stashed);
    for (size_t i = 0; i < listed; i++)
        want += entry_index(&list[i]) > above && entry_index(&list[i]) <= to;
    assert_int_equal(n, want);
}

static void add(struct table *t, uint64_t index)
{
    struct entry e = { .key = { draw(UINT64_MAX), draw(UINT64_MAX) }, .content = draw(99) };

    if (listed > 0 && draw(10) == 0)
        e.key = list[draw(listed)].key; /* the same id at another time */
    e.timestamp_ns = draw_time(index);
    e.place = entry_place(index, 0);
    for (size_t i = 0; i < listed; i++)
        if (entry_compare(&list[i], &e) == 0)
            return;
    if (draw(4) == 0 || !table_put_unknown(t, &e))
        table_put(t, &e);
    list[listed++] = e;
}

/* Entries come, some of the last ones are withdrawn, and now and then most are written. */
static void campaign(uint64_t buckets, unsigned steps, unsigned write_every)
{
    struct table t;
    uint64_t index = 0;

    listed = 0;
    assert_int_equal(table_init(&t, buckets), 0);
    for (unsigned i = 0; i < steps; i++) {
        add(&t, ++index);
        if (draw(10) == 0 && entry_index(&list[listed - 1]) > t.covered) {
            struct entry other = list[--listed];

            other.place++;
            assert_false(table_remove(&t, &other)); /* the event, but at another place */
            assert_true(table_remove(&t, &list[listed]));
            assert_false(table_remove(&t, &list[listed]));
        }
        if (i % write_every == write_every - 1) {
            uint64_t to = index - draw(write_every / 4 + 1);

            check_read(&t, t.covered, to);
            table_cover(&t, to);
            check(&t);
        }
    }
    check(&t);
    table_cover(&t, index);
    check(&t);
    assert_int_equal(t.stash_used, 0);
    assert_true(table_fits(&t, TABLE_STASH));
    table_fini(&t);
}

static void what_is_not_written_is_there_and_the_rest_is_there_or_known_to_be_dropped(void **state)
{
    for (seed = 1; seed <= 10; seed++)
        campaign(1 + draw(20), 1000, 20 + (unsigned)draw(100));
}

static void more_than_a_bucket_holds_goes_to_the_stash_and_comes_back(void **state)
{
    seed = 77;
    campaign(1, 2000, 500);
    campaign(7, 4000, 1900);
}

/* An event of the future leaves last, and one that is late does not push out those of now. */
static void the_earliest_event_that_is_written_leaves_first(void **state)
{
    struct table t;
    bool dropped;
    struct entry e = { .content = 1 }, last;

    assert_int_equal(table_init(&t, 1), 0);
    for (uint64_t i = 1; i <= BUCKET_ENTRIES; i++) {
        e = (struct entry){ { i, i }, entry_place(i, 0), 1, i == 3 ? 9000 : 100 * i };
        table_put(&t, &e);
    }
    table_cover(&t, BUCKET_ENTRIES);
    for (uint64_t i = 0; i < BUCKET_ENTRIES - 1; i++) {
        last = (struct entry){ { 50 + i, 1 }, entry_place(50 + i, 0), 1, 5 + i };
        table_put(&t, &last);
        assert_non_null(find(&t, &last, &dropped)); /* late, but not written */
        assert_int_equal(t.dropped_ns, 100 * (i + 1 + (i >= 2)));
    }
    e = (struct entry){ { 3, 3 }, 0, 1, 9000 };
    assert_non_null(find(&t, &e, &dropped));
    assert_false(dropped);
    table_fini(&t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_not_written_is_there_and_the_rest_is_there_or_known_to_be_dropped),
        cmocka_unit_test(more_than_a_bucket_holds_goes_to_the_stash_and_comes_back),
        cmocka_unit_test(the_earliest_event_that_is_written_leaves_first),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
