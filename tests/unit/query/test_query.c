/*
 * test_query.c - queries over random logs against a plain model: each event, count and bar,
 * whatever is indexed in files, in memory or not at all.
 */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "query/index/make.h"
#include "query/engine/fetch.h"
#include "query/engine/packs.h"
#include "event/event_view.h"
#include "query/engine/query.h"
#include "tests/lib/event_history.h"
#include "tests/lib/query_model.h"

/* Plays retention: a segment below this index is removed just before it is opened. */
static uint64_t removed_below;

static int begin(void **state)
{
    removed_below = 0;
    return model_begin(state);
}

static void queries_find_what_a_plain_search_finds(void **state)
{
    struct rig *r = *state;
    struct sample_random s = { 1 };

    model_write_history(r, 1);
    for (size_t i = 0; i < r->h->list.n; i++) /* some have an index file, others not */
        if (i % 3 != 0)
            assert_int_equal(index_save(r->h->fd, &r->h->list.at[i], NULL), 0);
    assert_int_equal(parts_open(&r->parts, r->h->dir, false), 0);
    model_expect_all(r, &s, 60);
}

static void a_growing_log_is_found_as_far_as_it_is_committed(void **state)
{
    struct rig *r = *state;
    struct sample_random s = { 2 };
    uint64_t last = 0;

    model_write_history(r, 2);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    for (unsigned i = 0; last < r->h->at[r->h->n - 1].index; i++) {
        struct query q = { .to_ns = UINT64_MAX };

        last = q.last = last + 1 + sample_below(&s, 5);
        model_select_events(r, &q);
        if (i % 10 == 0) {
            model_expect_events(r, &q, &s);
            model_expect_log_order(r, &q, &s);
            model_select_events(r, &q);
            model_expect_bars(r, &q, 1);
        }
        model_expect_counts(r, &q, GROUP_SYMBOL);
        if (i % 20 == 0) {
            (void)index_save(r->h->fd, &r->h->list.at[i / 20 % r->h->list.n], NULL);
            parts_look_again(r->parts);
        }
        if (i == 100)
            parts_follow(r->parts, 1);
    }
}

/* The files of the oldest segments go while queries know them. */
static void what_lies_below_the_beginning_is_not_looked_for(void **state)
{
    struct rig *r = *state;
    struct sample_random s = { 5 };
    struct expiry x = { 0 };
    struct query q = { .to_ns = UINT64_MAX, .last = UINT64_MAX, .expiry = &x };
    const struct sealed_segment *last;
    char name[SEALED_NAME_BYTES];

    model_write_history(r, 5);
    last = &r->h->list.at[r->h->list.n - 1];
    for (size_t i = 0; i < r->h->list.n; i++)
        assert_int_equal(index_save(r->h->fd, &r->h->list.at[i], NULL), 0);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    for (size_t i = 0; i + 1 < r->h->list.n; i++) {
        const struct sealed_segment *gone = &r->h->list.at[i];
        uint64_t index;

        x.first = gone->next;
        model_select_events(r, &q);
        model_expect_counts(r, &q, GROUP_TYPE);
        parts_begin(r->parts, x.first);
        sealed_index_name(gone->epoch, gone->first, name);
        (void)unlinkat(r->h->fd, name, 0);
        memcpy(strrchr(name, '.'), ".seg", 4);
        assert_int_equal(unlinkat(r->h->fd, name, 0), 0);
        if (i % 5 == 4)
            parts_look_again(r->parts);
        if (i == 10)
            parts_follow(r->parts, 1);
        model_expect_events(r, &q, &s);
        model_expect_log_order(r, &q, &s);
        assert_null(parts_find(r->parts, gone->first));
        assert_int_equal(
            parts_find_time(r->parts, UINT64_MAX, model_record_ns(gone->first), &index), 0);
        assert_true(index < x.first);
    }
    /* And the index of the last one is found to be whole. */
    sealed_index_name(last->epoch, last->first, name);
    assert_int_equal(faccessat(r->h->fd, name, F_OK, 0), 0);
}

int __real_sealed_walk_open(struct sealed_walk *w, int dir, const struct sealed_segment *s,
                            bool tail);
int __wrap_sealed_walk_open(struct sealed_walk *w, int dir, const struct sealed_segment *s,
                            bool tail);

int __wrap_sealed_walk_open(struct sealed_walk *w, int dir, const struct sealed_segment *s,
                            bool tail)
{
    char name[SEALED_NAME_BYTES];

    if (s->first < removed_below) {
        sealed_index_name(s->epoch, s->first, name);
        memcpy(strrchr(name, '.'), ".seg", 4);
        assert_int_equal(unlinkat(dir, name, 0), 0);
    }
    return __real_sealed_walk_open(w, dir, s, tail);
}

/* No index is made yet, so the scores are replayed from the segments that retention removes. */
static void a_query_outlasts_the_removal_of_what_it_replays(void **state)
{
    struct rig *r = *state;
    struct expiry x = { 0 };
    struct query q = { .to_ns = UINT64_MAX, .last = UINT64_MAX, .expiry = &x };
    struct sealed_list left;

    model_write_history(r, 6);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    x.first = r->h->list.at[3].first;
    parts_begin(r->parts, x.first);
    model_select_events(r, &q);
    removed_below = x.first;
    model_expect_counts(r, &q, GROUP_TYPE);
    assert_int_equal(sealed_list_read(&left, r->h->fd), 0);
    assert_int_equal(left.at[0].first, x.first);
    sealed_list_fini(&left);
}

static void a_rotten_index_is_replaced_while_it_is_read(void **state)
{
    struct rig *r = *state;
    struct sample_random s = { 3 };

    model_write_history(r, 3);
    for (unsigned round = 0; round < 8; round++) {
        for (size_t i = 0; i < r->h->list.n; i++) {
            char name[SEALED_NAME_BYTES];
            uint64_t at;
            uint8_t byte;
            int file;

            assert_int_equal(index_save(r->h->fd, &r->h->list.at[i], NULL), 0);
            sealed_index_name(r->h->list.at[i].epoch, r->h->list.at[i].first, name);
            file = openat(r->h->fd, name, O_RDWR);
            at = sample_below(&s, (uint64_t)lseek(file, 0, SEEK_END));
            assert_int_equal(pread(file, &byte, 1, (off_t)at), 1);
            byte ^= 1;
            assert_int_equal(pwrite(file, &byte, 1, (off_t)at), 1);
            close(file);
        }
        parts_close(r->parts);
        assert_int_equal(parts_open(&r->parts, r->h->dir, round % 2 == 0), 0);
        model_expect_all(r, &s, 3);
    }
}

/* Each event up to that index by its place, read without the rest of its record. Returns how many
 * were damaged. */
static unsigned get_all(struct rig *r, uint64_t next)
{
    struct fetch_buffer buffer;
    unsigned bad = 0;

    assert_int_equal(fetch_buffer_init(&buffer), 0);
    for (size_t i = 0; i < r->h->n && r->h->at[i].index < next; i++) {
        const struct event_known *k = &r->h->at[i];
        struct event_out out;
        uint8_t event[512];
        uint64_t epoch = 0;
        int e = fetch_one(&buffer, r->parts, k->index, k->slot, &out, &epoch);

        if (e == -EILSEQ) {
            bad++;
            continue;
        }
        assert_int_equal(e, 0);
        assert_int_equal(epoch, EVENT_LOG_EPOCH);
        assert_true(out.index == k->index && out.slot == k->slot && out.time_ns == k->e.time_ns);
        assert_int_equal(out.event_bytes, event_log_encode(event, &k->e));
        assert_memory_equal(out.event, event, out.event_bytes);
    }
    fetch_buffer_fini(&buffer);
    return bad;
}

static void what_is_rotten_in_the_log_is_never_shown(void **state)
{
    struct rig *r = *state;
    struct sample_random s = { 5 };
    char name[SEALED_NAME_BYTES];
    struct part_list list;
    unsigned bad = 0;
    int file;

    model_write_history(r, 5);
    for (size_t i = 0; i < r->h->list.n; i++)
        assert_int_equal(index_save(r->h->fd, &r->h->list.at[i], NULL), 0);
    assert_int_equal(parts_open(&r->parts, r->h->dir, false), 0);
    assert_int_equal(parts_get(r->parts, UINT64_MAX, &list), 0);
    assert_int_equal(get_all(r, UINT64_MAX), 0);
    sealed_index_name(r->h->list.at[0].epoch, r->h->list.at[0].first, name);
    memcpy(strrchr(name, '.'), ".seg", 4);
    file = openat(r->h->fd, name, O_RDWR);
    assert_true(file >= 0);
    for (unsigned i = 0; i < 20; i++) {
        off_t at =
            LOG_ALIGN + (off_t)sample_below(&s, (uint64_t)lseek(file, 0, SEEK_END) - LOG_ALIGN);
        uint8_t byte, other;

        assert_int_equal(pread(file, &byte, 1, at), 1);
        other = byte ^ (uint8_t)(1u << sample_below(&s, 8));
        assert_int_equal(pwrite(file, &other, 1, at), 1);
        bad += get_all(r, r->h->list.at[0].next);
        assert_int_equal(pwrite(file, &byte, 1, at), 1);
    }
    assert_true(bad > 5);
    assert_int_equal(get_all(r, UINT64_MAX), 0);
    close(file);
    parts_put(&list);
}

static void limits_end_a_query_and_are_told(void **state)
{
    struct rig *r = *state;
    struct query q = { .to_ns = UINT64_MAX, .last = UINT64_MAX, .events_read_max = 100 };
    struct query_result result;
    struct query_count *groups;
    _Atomic bool stop = true;
    size_t n;

    model_write_history(r, 4);
    assert_int_equal(parts_open(&r->parts, r->h->dir, false), 0);
    model_select_events(r, &q);
    assert_int_equal(query_events(r->parts, &q, false, 0, (struct query_place){ 0 },
                                  model_each_forwards, r, &result),
                     0);
    assert_true(result.full && !result.late && result.events <= 100 && result.events > 50);
    q.events_read_max = 0;
    q.deadline_ns = 1;
    r->at = 0;
    assert_int_equal(query_events(r->parts, &q, false, 0, (struct query_place){ 0 },
                                  model_each_forwards, r, &result),
                     0);
    assert_true(result.late && !result.full && result.events < r->n);
    q.match = model_match_even;
    q.match_arg = r->h;
    assert_int_equal(query_counts(r->parts, &q, GROUP_NONE, &groups, &n, &result), 0);
    assert_true(result.late && n == 0);
    q.stop = &stop;
    assert_int_equal(query_counts(r->parts, &q, GROUP_NONE, &groups, &n, &result), -ECANCELED);
    /* Also a count that reads nothing but an index file. */
    assert_int_equal(index_save(r->h->fd, r->h->list.at, NULL), 0);
    parts_close(r->parts);
    assert_int_equal(parts_open(&r->parts, r->h->dir, false), 0);
    q = (struct query){ .to_ns = UINT64_MAX, .last = r->h->list.at->next - 1, .stop = &stop };
    assert_int_equal(query_counts(r->parts, &q, GROUP_SYMBOL, &groups, &n, &result), -ECANCELED);
    q = (struct query){ .to_ns = UINT64_MAX, .last = UINT64_MAX };
    assert_int_equal(query_events(r->parts, &q, false, 0, (struct query_place){ .index = 1u << 30 },
                                  model_each_forwards, r, &result),
                     -ENOENT);
}

/* --- the work of a query ---------------------------------------------------------------------- */

#define BLOCKS       4u
#define BLOCK_EVENTS 500u

static unsigned records_read;

int __real_sealed_read_record(const struct sealed_file *f, uint64_t offset, uint64_t index,
                              void *buf, struct log_record *ret, const void **ret_payload);
int __wrap_sealed_read_record(const struct sealed_file *f, uint64_t offset, uint64_t index,
                              void *buf, struct log_record *ret, const void **ret_payload);

int __wrap_sealed_read_record(const struct sealed_file *f, uint64_t offset, uint64_t index,
                              void *buf, struct log_record *ret, const void **ret_payload)
{
    const int e = __real_sealed_read_record(f, offset, index, buf, ret, ret_payload);

    records_read += e == 0 && ret->type == LOG_EVENTS;
    return e;
}

/* The time tells all members of the event. Two symbols take turns, so both are busy. */
static struct event_log_event busy_event(uint64_t time_ns)
{
    return (struct event_log_event){ .type = 1,
                                     .source = "feed",
                                     .id = "id",
                                     .symbol = time_ns / BLOCKS % 2 == 0 ? "A" : "B",
                                     .time_ns = time_ns,
                                     .price = (int64_t)(time_ns - START),
                                     .size = 1 };
}

/* With `overlap`, all blocks have events of the same time, as those of several workers do. */
static void write_busy(struct rig *r, bool overlap, bool block_is_segment)
{
    struct event_log l;

    event_log_open(&l, r->h->dir, 4u << 20);
    for (unsigned b = 0; b < BLOCKS; b++) {
        for (unsigned i = 0; i < BLOCK_EVENTS; i++) {
            const struct event_log_event e =
                busy_event(START + (overlap ? i * BLOCKS + b : b * BLOCK_EVENTS + i));

            event_log_add(&l, &e);
        }
        event_log_flush(&l);
        if (block_is_segment)
            event_log_seal(&l);
    }
    event_log_close(&l);
    unpacked_set_limit(0);
    unpacked_set_limit(UNPACKED_BYTES_DEFAULT);
    assert_int_equal(parts_open(&r->parts, r->h->dir, false), 0);
}

static int expect_busy(void *arg, const struct event_out *event)
{
    const struct event_log_event e = busy_event((*(uint64_t *)arg)++);
    uint8_t bytes[512];

    assert_int_equal(event->event_bytes, event_log_encode(bytes, &e));
    assert_memory_equal(event->event, bytes, event->event_bytes);
    return 0;
}

/* Asks for all events, perhaps by their symbols. Returns how many records were read whole. */
static unsigned read_busy(struct rig *r, bool by_symbol)
{
    const struct query q = { .symbol = { { "A" }, { "B" } },
                             .symbols = by_symbol ? 2 : 0,
                             .to_ns = UINT64_MAX,
                             .last = UINT64_MAX };
    struct query_result result;
    uint64_t next_ns = START;

    records_read = 0;
    assert_int_equal(query_events(r->parts, &q, false, 0, (struct query_place){ 0 }, expect_busy,
                                  &next_ns, &result),
                     0);
    assert_int_equal(result.events, BLOCKS * BLOCK_EVENTS);
    return records_read;
}

static void busy_symbols_share_the_records_that_they_read(void **state)
{
    write_busy(*state, false, false);
    assert_int_equal(read_busy(*state, true), BLOCKS);
}

static void blocks_that_overlap_in_time_are_read_once_for_all_queries(void **state)
{
    write_busy(*state, true, false);
    assert_int_equal(read_busy(*state, true), BLOCKS);
    assert_int_equal(read_busy(*state, false), 0);
}

static void segments_that_overlap_in_time_are_not_read_for_each_event(void **state)
{
    write_busy(*state, true, true);
    assert_int_equal(read_busy(*state, true), BLOCKS);
}

struct found {
    struct query_place place;
    uint32_t sum;
};

static int note_found(void *arg, const struct event_out *event)
{
    *(struct found *)arg = (struct found){ { .index = event->index, .slot = event->slot },
                                           crc32c(0, event->event, event->event_bytes) };
    return 0;
}

static void a_released_index_finds_an_event_in_its_record(void **state)
{
    const struct query q = { .to_ns = UINT64_MAX, .last = UINT64_MAX };
    struct rig *r = *state;
    struct query_result result;
    struct found first, again;
    char command[FIXTURE_DIR_BYTES + 128];

    snprintf(
        command, sizeof command,
        "tar -xJf tests/released/release-0.2/one.tar.xz -C %s --strip-components=3 --wildcards "
        "'*/log/*'",
        r->h->dir);
    assert_int_equal(system(command), 0);
    assert_int_equal(parts_open(&r->parts, r->h->dir, false), 0);
    assert_int_equal(query_events(r->parts, &q, false, 50, (struct query_place){ 0 }, note_found,
                                  &first, &result),
                     0);
    assert_int_equal(result.events, 50);
    records_read = 0;
    assert_int_equal(query_find_event(r->parts, &q, first.place, note_found, &again), 0);
    assert_int_equal(again.sum, first.sum);
    assert_int_equal(records_read, 1);
}

int main(void)
{
#define QUERY_TEST(f) cmocka_unit_test_setup_teardown(f, begin, model_end)
    const struct CMUnitTest tests[] = {
        QUERY_TEST(queries_find_what_a_plain_search_finds),
        QUERY_TEST(a_growing_log_is_found_as_far_as_it_is_committed),
        QUERY_TEST(what_lies_below_the_beginning_is_not_looked_for),
        QUERY_TEST(a_query_outlasts_the_removal_of_what_it_replays),
        QUERY_TEST(a_rotten_index_is_replaced_while_it_is_read),
        QUERY_TEST(what_is_rotten_in_the_log_is_never_shown),
        QUERY_TEST(limits_end_a_query_and_are_told),
        QUERY_TEST(busy_symbols_share_the_records_that_they_read),
        QUERY_TEST(blocks_that_overlap_in_time_are_read_once_for_all_queries),
        QUERY_TEST(segments_that_overlap_in_time_are_not_read_for_each_event),
        QUERY_TEST(a_released_index_finds_an_event_in_its_record),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
