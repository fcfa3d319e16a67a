/*
 * sealed_keys_rig.h - a log of five segments, and a dedupe index that searches it as a node's does.
 * It is the state of one test program, and is included once.
 */
#ifndef SLUICE_TESTS_LIB_SEALED_KEYS_RIG_H
#define SLUICE_TESTS_LIB_SEALED_KEYS_RIG_H

#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/protobuf/wire.h"
#include "proto/event.pb.h"
#include "store/dedupe/archived.h"
#include "store/dedupe/fingerprints.h"
#include "store/unpacked.h"
#include "tests/lib/archive_rig.h"
#include "tests/lib/dedupe_rig.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/pack_rig.h"
#include "tests/lib/sample.h"

#define BLOCK    100u
#define SEGMENT  5000u /* events: two frames, and two sections of the filter */
#define SEGMENTS 5u
#define EVENTS   (SEGMENTS * SEGMENT)
#define COLD     (4 * SEGMENT)
#define TABLE    4000u /* events */

static const uint8_t TWO_SOURCES[] = { sluice_v1_Event_source_tag << 3 | WIRE_LENGTH, 1, 'a',
                                       sluice_v1_Event_source_tag << 3 | WIRE_LENGTH, 1, 'b' };

static char log_dir[FIXTURE_DIR_BYTES], dedupe_dir[FIXTURE_DIR_BYTES];
static struct entry event[EVENTS];
static struct archived *archived;
static struct dedupe *dedupe;
static uint64_t last, base, lost_first, lost_last;
static uint64_t packed, snapshot_index, snapshot_ns, table_keys;

static int find_archived(void *arg, const struct dedupe_question *q, struct entry *ret)
{
    int e = archived_find(archived, q, ret);

    dedupe_archive_ends(dedupe, archived_latest_ns(archived));
    return e == 1 && entry_index(ret) >= lost_first && entry_index(ret) <= lost_last ? 0 : e;
}

static uint64_t filtered_to(void *arg, uint64_t after, uint64_t to)
{
    return fingerprints_reach(log_dir, after, to);
}

static struct dedupe_events events_of(const struct entry *e, size_t n)
{
    static uint64_t content[BLOCK];

    for (size_t i = 0; i < n; i++)
        content[i] = e[i].content;
    return (struct dedupe_events){ &e->key, &e->timestamp_ns, sizeof *e, content, n, NULL };
}

static void settle(void)
{
    int r;

    while ((r = dedupe_do_work(dedupe)) > 0) {
    }
    assert_int_equal(r, 0);
}

/* Starts as a node does, which has only the entries after its base. */
static void start(void)
{
    const struct dedupe_config config = { .dir = dedupe_dir,
                                          .memory_bytes_max = DEDUPE_MEMORY_BYTES_MIN,
                                          .log_last_index = last,
                                          .table_keys_max = table_keys,
                                          .merges_at_once = true,
                                          .find_archived = find_archived,
                                          .filtered_to = filtered_to,
                                          .archived_index = base,
                                          .lost_index = lost_last,
                                          .latest_ns = snapshot_ns,
                                          .latest_index = snapshot_index };
    uint64_t covered;

    dedupe_close(dedupe);
    archived_close(archived);
    assert_int_equal(archived_open(&archived, log_dir, PACK_RIG_KEY, false), 0);
    assert_int_equal(dedupe_open(&dedupe, &config, &covered), 0);
    assert_true(covered >= base);
    dedupe_packed(dedupe, packed);
    for (const struct entry *e = event; e < event + EVENTS; e += BLOCK) {
        const struct dedupe_events events = events_of(e, BLOCK);

        if (entry_index(e) <= covered)
            continue;
        assert_int_equal(dedupe_enter(dedupe, &events, entry_index(e)), 0);
        dedupe_commit(dedupe, entry_index(e));
        while (dedupe_write(dedupe) > 0) {
        }
        if (packed == 0)
            settle();
    }
    dedupe_commit(dedupe, last);
}

/* One event in fifty is a day late, so the times of all frames overlap. One in 700 ends with a
 * padded varint, so a stripe keeps it whole. One in the third segment has two more sources. */
static int begin(void **state)
{
    struct sample_random luck = { 1 };
    struct event_log l;
    uint8_t bytes[SAMPLE_BYTES_MAX];

    archive_rig_begin();
    file_fault = dedupe_rig_skip_syncs;
    fixture_dir_make(log_dir);
    fixture_dir_make(dedupe_dir);
    event_log_open(&l, log_dir, 2u << 20);
    for (unsigned i = 0; i < EVENTS; i++) {
        const uint64_t late_ns = sample_below(&luck, 50) == 0 ? 86400000000000 : 0;
        const struct sample s = { .type = 1,
                                  .n = i,
                                  .time_ns = SAMPLE_TIME_NS + i * 1000 - late_ns };
        size_t n = sample_event(bytes, sizeof bytes, &s);

        if (i % 700 == 0)
            n = (size_t)((uint8_t *)mempcpy(bytes + n, "\xa0\x06\x81\x00", 4) - bytes);
        if (i == 2 * SEGMENT + 325)
            n = (size_t)((uint8_t *)mempcpy(bytes + n, TWO_SOURCES, sizeof TWO_SOURCES) - bytes);
        event[i] = archive_rig_add(&l, bytes, n);
        if ((i + 1) % BLOCK == 0)
            event_log_flush(&l);
        if ((i + 1) % SEGMENT == 0 && i + 1 < EVENTS)
            event_log_seal(&l);
    }
    last = event_log_index(&l) - 1;
    base = lost_first = lost_last = packed = snapshot_index = 0;
    snapshot_ns = UINT64_MAX;
    table_keys = TABLE;
    event_log_close(&l);
    return 0;
}

static int end(void **state)
{
    dedupe_close(dedupe);
    archived_close(archived);
    dedupe = NULL;
    archived = NULL;
    archive_rig_end();
    fixture_dir_remove(log_dir);
    fixture_dir_remove(dedupe_dir);
    return 0;
}

static uint8_t verdict[BLOCK];
static struct dedupe_place first[BLOCK];

static int admit(const struct entry *e, size_t n)
{
    const struct dedupe_events events = events_of(e, n);

    assert_int_equal(dedupe_ready(dedupe, n), 0);
    return dedupe_admit(dedupe, &events, last + 1, (void *)e, verdict, first);
}

/* Returns the number of new events, or an error. */
static int decide(const struct entry *e, size_t n)
{
    int r;

    while ((r = admit(e, n)) == -EINPROGRESS) {
        void *owner;

        while ((owner = dedupe_looked_up(dedupe)) == NULL)
            assert_true(dedupe_look_up(dedupe) > 0);
        assert_ptr_equal(owner, e);
    }
    if (r > 0)
        dedupe_commit(dedupe, ++last);
    settle();
    return r;
}

static void expect_duplicates(unsigned from, unsigned to)
{
    for (const struct entry *e = &event[from]; e < &event[to]; e += BLOCK) {
        assert_int_equal(decide(e, BLOCK), 0);
        for (unsigned i = 0; i < BLOCK; i++) {
            assert_int_equal(verdict[i], DEDUPE_DUPLICATE);
            assert_int_equal(entry_place(first[i].index, first[i].slot), e[i].place);
        }
    }
}

/* An event at the time of event i, with another key. */
[[maybe_unused]] static struct entry late_event(unsigned i)
{
    struct entry e = event[i];

    e.key = dedupe_rig_key(i);
    return e;
}

#endif
