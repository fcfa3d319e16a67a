/*
 * test_datagram_queue.c - a worker keeps the datagrams that its cluster refuses, and stores each of
 * them once. The fake cluster has a log that recognises events by their keys, as dedupe does.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/job/job.h"
#include "ingest/core/core.h"
#include "ingest/spill/spill.h"
#include "store/gaps/feed_producers.h"
#include "tests/lib/ingest_rig.h"

#define TRADE      1u
#define EVENTS_MAX 4096u
#define UNCHECKED  11u /* the first event of the third batch of five */
#define NOT_LEADER sluice_v1_Reason_NOT_LEADER

enum behaviour {
    STORES,
    REFUSES,
    LOSES_ANSWERS, /* it stores the events, and refuses the block */
    RESEALS,       /* it removes the duplicates, and refuses the block */
    HAS_FULL_DISK,
    LACKS_PACK,    /* it refuses the event UNCHECKED, and stores the others without ranges */
    LACKS_ARCHIVE, /* it refuses a block with that event, and stores other blocks */
};

static struct rig r;
static struct rig_stream stream;
static struct rig_receipt receipt;
static struct feed_producers producers;
static int udp;
static _Atomic enum behaviour behaviour;
static _Atomic uint64_t retries; /* late blocks that the cluster has decided or refused */

/* Written by the cluster's thread. A test reads it after the worker has counted the answers. */
static struct {
    uint32_t n;
    struct stored {
        struct key128 key;
        uint64_t content, received_ns;
        uint32_t number;
    } event[EVENTS_MAX];
    uint64_t batches; /* a bit for each number in a range */
} the_log;

/* Replaces the C library's function, so that a test can move all clocks forward. */
static _Atomic time_t skipped_s;
int clock_gettime(clockid_t id, struct timespec *t)
{
    const int e = (int)syscall(SYS_clock_gettime, id, t);

    t->tv_sec += skipped_s;
    return e;
}

static struct stored stored_of(const struct block *b, uint32_t i)
{
    const struct block_desc *d = &b->desc[i];

    return (struct stored){ d->key, b->content[i], b->receive_time_ns + d->receive_delta_ns,
                            rig_event_number(block_payload(b) + d->offset, d->bytes) };
}

/* A retry has to be the same event, down to its time of arrival. */
static bool log_has(const struct stored *e, bool is_retry)
{
    for (const struct stored *s = the_log.event; s < the_log.event + the_log.n; s++) {
        if (memcmp(&s->key, &e->key, sizeof e->key) != 0)
            continue;
        assert(!is_retry || (s->content == e->content && s->received_ns == e->received_ns));
        return true;
    }
    return false;
}

static void decide(void *arg, struct block *b)
{
    const enum behaviour now = behaviour;
    bool stores = now == STORES || now == LOSES_ANSWERS || now >= LACKS_PACK;

    for (uint32_t i = 0; now >= LACKS_PACK && i < b->events; i++) {
        if (stored_of(b, i).number != UNCHECKED)
            continue;
        b->verdict[i] = VERDICT_REFUSED;
        b->ranges = 0;
        stores = now == LACKS_PACK;
    }
    for (uint32_t i = 0; i < b->events; i++) {
        const struct stored e = stored_of(b, i);

        assert(the_log.n < EVENTS_MAX);
        if (log_has(&e, b->late))
            b->verdict[i] = VERDICT_DUPLICATE;
        else if (stores && b->verdict[i] != VERDICT_REFUSED)
            the_log.event[the_log.n++] = e;
    }
    for (uint32_t i = 0; stores && i < b->ranges; i++) {
        for (uint64_t n = b->range[i].first; n <= b->range[i].last; n++)
            the_log.batches |= 1ull << n;
    }
    if (now == RESEALS)
        block_reseal(b, r.cluster.scratch);
    if (!stores || now == LOSES_ANSWERS) {
        memset(b->verdict, VERDICT_REFUSED, b->events);
        b->refuse_reason = now == HAS_FULL_DISK   ? sluice_v1_Reason_DISK_FULL
                           : now == LACKS_ARCHIVE ? sluice_v1_Reason_OVERLOADED
                                                  : NOT_LEADER;
    }
    retries += b->late;
}

static int setup(void **state)
{
    memset(&the_log, 0, sizeof the_log);
    retries = skipped_s = 0;
    rig_init(&r);
    rig_set(&r, "gaps.producers", "p");
    rig_set(&r, "skew.future_ms", "86400000"); /* the kernel's arrival times lack skipped_s */
    r.queue_bytes_max = 1 << 20;
    r.feed_producers = &producers;
    return 0;
}

static void begin(enum behaviour first)
{
    behaviour = first;
    rig_open(&r);
    r.cluster.decide = decide;
    r.cluster.link.common.current_ns = UINT64_MAX;
    rig_start(&r);
    udp = rig_udp(&r, false);
}

static int teardown(void **state)
{
    close(udp);
    rig_close(&r);
    assert_int_equal(r.cluster.link.common.queued.bytes, 0);
    return 0;
}

static uint64_t queued(void) { return r.cluster.link.common.queued.events; }

/* Sends a batch of the producer "p", which is tracked if seq is not 0, and waits until it is in a
 * block. With id 0, its events have no ids. */
static void send_batch(uint32_t n, uint64_t id, uint64_t seq, bool wants_receipt)
{
    const uint64_t before = rig_snapshot(&r)->decoded[TRADE];
    uint8_t data[16384];
    size_t bytes = rig_batch(data, sizeof data, TRADE, n, id, seq, wants_receipt);

    memcpy(data + bytes, "\x12\x01p", 3);
    rig_send(udp, data, bytes + (seq != 0 ? 3 : 0));
    RIG_WAIT(&r, l->decoded[TRADE] == before + n);
    rig_check_balance(&r.snap.ledger);
}

static void store_all(void)
{
    behaviour = STORES;
    fake_cluster_hold(&r.cluster, false);
    RIG_WAIT(&r, l->in_flight[TRADE] == 0);
}

static void datagrams_are_in_flight_until_they_are_stored_in_order(void **state)
{
    uint64_t before;

    begin(REFUSES);
    for (uint32_t i = 0; i < 30; i++)
        send_batch(100, 1 + 100 * i, 0, false);
    RIG_WAIT(&r, queued() == 3000);
    behaviour = HAS_FULL_DISK;
    before = retries;
    RIG_WAIT(&r, retries > before + 2);
    assert_int_equal(r.snap.ledger.in_flight[TRADE], 3000);
    store_all();
    assert_int_equal(r.snap.ledger.committed[TRADE], 3000);
    for (uint32_t i = 0; i < 3000; i++)
        assert_int_equal(the_log.event[i].number, i + 1);
}

static void a_lost_answer_does_not_double_events_without_ids(void **state)
{
    begin(LOSES_ANSWERS);
    for (uint32_t i = 1; i <= 5; i++) {
        send_batch(10, 0, 0, false);
        RIG_WAIT(&r, queued() == 10 * i);
        skipped_s += 2; /* one block cannot express the times of all five batches */
    }
    store_all();
    assert_int_equal(the_log.n, 50);
    assert_int_equal(r.snap.ledger.duplicate[TRADE], 50);
}

static void a_resealed_block_keeps_all_events_and_leaves_no_gap(void **state)
{
    struct worker_range range;

    begin(STORES);
    send_batch(1, 2, 0, false);
    store_all();
    behaviour = RESEALS;
    fake_cluster_hold_late(&r.cluster, true);
    send_batch(4, 1, 7, false);
    RIG_WAIT(&r, queued() == 4);
    the_log.n = 0; /* a failover removes the first copy of the duplicate */
    behaviour = STORES;
    fake_cluster_hold_late(&r.cluster, false);
    store_all();
    assert_int_equal(the_log.n, 4);
    for (uint32_t i = 0; i < 4; i++)
        assert_int_equal(the_log.event[i].number, i + 1);
    assert_int_equal(r.snap.ledger.reason[NOT_LEADER], 0);
    assert_int_equal(the_log.batches, 1 << 7);
    assert_false(worker_take_range(r.worker, &range));
}

/* While half of the blocks are with the cluster, the next batches share the open one. */
static void occupy_half_of_the_blocks(void)
{
    fake_cluster_hold(&r.cluster, true);
    for (uint32_t i = 1; i <= r.config.pipeline.blocks / 2; i++) {
        send_batch(1, i, 0, false);
        RIG_WAIT(&r, r.cluster.taken == i);
    }
}

static void requests_in_the_same_block_are_refused_with_their_numbers(void **state)
{
    struct worker_range range;
    uint8_t frame[1024];

    begin(REFUSES);
    rig_stream_open(&stream, &r, false);
    occupy_half_of_the_blocks();
    send_batch(1, 11, 1, false);
    send_batch(1, 12, 2, true);
    rig_send(stream.fd, frame, rig_request(frame, sizeof frame, 9, 2, 100));
    RIG_WAIT(&r, l->decoded[TRADE] == 8);
    send_batch(1, 13, 3, false);
    fake_cluster_hold(&r.cluster, false);
    rig_next_receipt(&stream, &receipt, 9);
    assert_int_equal(receipt.r.refused, 2);
    assert_int_equal(receipt.exception[0].reason, NOT_LEADER);
    close(stream.fd);
    RIG_WAIT(&r, queued() == 6);
    assert_false(worker_take_range(r.worker, &range));
    store_all();
    assert_int_equal(the_log.n, 6);
    assert_int_equal(the_log.batches, 1 << 1 | 1 << 3);
}

static void late_datagrams_are_queued_too(void **state)
{
    begin(REFUSES);
    fake_cluster_late_before(&r.cluster, clock_unix_ns() - 60 * NS_PER_S);
    rig_timestamp_ns = clock_unix_ns() - 120 * NS_PER_S;
    send_batch(5, 1, 1, false);
    rig_timestamp_ns = 0;
    RIG_WAIT(&r, queued() == 5 && l->late_events == 5);
    store_all();
    assert_int_equal(the_log.n, 5);
    assert_int_equal(the_log.batches, 1 << 1);
}

static void late_datagrams_without_room_are_queued_with_their_numbers(void **state)
{
    r.config.pipeline.block_bytes_max = 16384;
    begin(STORES);
    fake_cluster_hold_late(&r.cluster, true);
    fake_cluster_late_before(&r.cluster, clock_unix_ns() - 60 * NS_PER_S);
    rig_timestamp_ns = clock_unix_ns() - 120 * NS_PER_S;
    for (uint32_t i = 0; i < 20; i++)
        send_batch(70, 1 + 70 * i, i + 1, false);
    rig_timestamp_ns = 0;
    fake_cluster_hold_late(&r.cluster, false);
    store_all();
    assert_int_equal(the_log.n, 1400);
    assert_int_equal(the_log.batches, (1 << 21) - 2);
}

static void an_unreachable_region_refuses_no_plain_datagram_without_a_leader(void **state)
{
    rig_set(&r, "durability.trade", "region");
    rig_set(&r, "region.unreachable", "fail");
    rig_set(&r, "region.stop_after_s", "1");
    begin(REFUSES);
    send_batch(1, 1, 0, false);
    r.cluster.link.common.region_lost_ns = 1;
    RIG_WAIT(&r, queued() == 1);
    RIG_WAIT(&r, true);
    send_batch(2, 2, 0, false); /* the node is current, so the stop applies */
    r.cluster.link.common.current_ns = 0;
    RIG_WAIT(&r, true);
    send_batch(4, 4, 0, false);
    RIG_WAIT(&r, queued() == 5);
    assert_int_equal(r.snap.ledger.reason[sluice_v1_Reason_REGION_UNREACHABLE], 2);
    r.cluster.link.common.current_ns = UINT64_MAX;
    store_all();
}

static void a_paused_node_that_is_cut_off_queues_instead_of_refusing(void **state)
{
    rig_set(&r, "ingest.paused", "1");
    begin(STORES);
    send_batch(2, 1, 0, false);
    r.cluster.link.common.current_ns = 0;
    RIG_WAIT(&r, true);
    send_batch(4, 3, 0, false);
    RIG_WAIT(&r, queued() == 4);
    assert_int_equal(r.snap.ledger.reason[sluice_v1_Reason_PAUSED], 2);
    assert_int_equal(r.cluster.taken, 0);
}

/* The kernel's clock does not know skipped_s, so the datagrams seem to wait for an hour. */
static void a_backlog_is_judged_by_its_arrival(void **state)
{
    uint8_t data[1024];

    rig_set(&r, "skew.past_ms", "600000");
    rig_set(&r, "admit.trade", "rate 1000 burst 1");
    behaviour = STORES;
    rig_open(&r);
    udp = rig_udp(&r, false);
    rig_wait_for_stamps();
    for (uint64_t id = 1, sent_ns = 0; id <= 20; id++, sent_ns = clock_monotonic_ns()) {
        while (clock_monotonic_ns() < sent_ns + 2 * NS_PER_MS) {
        }
        rig_send(udp, data,
                 id % 2 == 0 ? rig_event(data, sizeof data, TRADE, 1, id)
                             : rig_batch(data, sizeof data, TRADE, 1, id, 0, false));
    }
    skipped_s += 3600;
    rig_start(&r);
    RIG_WAIT(&r, l->datagrams_seen == 20 && l->in_flight[TRADE] == 0);
    assert_int_equal(r.snap.ledger.committed[TRADE], 20);
}

static void a_full_queue_keeps_the_oldest_events_and_counts_the_others(void **state)
{
    r.queue_bytes_max = 4096;
    begin(REFUSES);
    send_batch(10, 1, 1, false);
    RIG_WAIT(&r, queued() == 10);
    send_batch(100, 11, 2, false);
    RIG_WAIT(&r, l->reason[NOT_LEADER] == 100);
    assert_int_equal(r.cluster.link.common.queued.dropped, 100);
    store_all();
    assert_int_equal(the_log.n, 10);
    assert_int_equal(the_log.batches, 1 << 1);
    assert_int_equal(r.cluster.link.common.queued.dropped, 0);
}

static void a_silent_cluster_does_not_use_up_the_blocks(void **state)
{
    r.config.pipeline.block_bytes_max = 16384;
    begin(REFUSES);
    occupy_half_of_the_blocks();
    skipped_s++;
    for (uint32_t i = 0; i < 50; i++)
        send_batch(50, 5 + 50 * i, 0, false);
    fake_cluster_hold(&r.cluster, false);
    RIG_WAIT(&r, queued() == 2504);
    const uint64_t before = retries; /* the retry under way may lack the oldest events */

    RIG_WAIT(&r, retries > before + 1);
    store_all();
    assert_int_equal(r.snap.ledger.committed[TRADE], 2504);
    /* The held blocks entered the queue last, but their events arrived first. */
    for (uint32_t i = 0; i < 2504; i++)
        assert_int_equal(the_log.event[i].number, i + 1);
}

static void a_stop_stores_the_queue_if_there_is_a_leader(void **state)
{
    begin(REFUSES);
    fake_cluster_hold_late(&r.cluster, true);
    for (uint32_t i = 0; i < 30; i++)
        send_batch(100, 0, 0, false);
    RIG_WAIT(&r, queued() == 3000);
    behaviour = STORES;
    worker_drain(r.worker);
    fake_cluster_hold_late(&r.cluster, false);
    RIG_WAIT(&r, worker_drained(r.worker));
    assert_int_equal(rig_snapshot(&r)->committed[TRADE], 3000);
}

static void a_pause_holds_the_queue_and_a_stop_counts_it(void **state)
{
    static struct admission paused;
    struct settings settings = r.admission.settings;

    begin(REFUSES);
    fake_cluster_hold_late(&r.cluster, true);
    send_batch(1, 1, 0, false);
    RIG_WAIT(&r, queued() == 1);
    send_batch(10, 2, 0, false);
    RIG_WAIT(&r, queued() == 11);
    settings.ingest_paused = true;
    admission_init(&paused, &settings, &r.config.ingest.udp.allow);
    worker_set_admission(r.worker, &paused);
    RIG_WAIT(&r, worker_admission_seen(r.worker) == &paused);
    behaviour = STORES;
    fake_cluster_hold_late(&r.cluster, false);
    RIG_WAIT(&r, l->committed[TRADE] > 0); /* the first event was submitted before the pause */
    worker_drain(r.worker);
    RIG_WAIT(&r, worker_drained(r.worker));
    assert_int_equal(rig_snapshot(&r)->reason[sluice_v1_Reason_STOPPING], 10);
    assert_int_equal(r.cluster.link.common.queued.abandoned, 10);
}

static void a_node_that_is_behind_submits_only_a_queue_that_fills_up(void **state)
{
    r.queue_bytes_max = 32768;
    begin(REFUSES);
    r.cluster.link.common.current_ns = 0;
    for (uint32_t i = 1; i <= 3; i++) {
        send_batch(1, 0, 0, false);
        RIG_WAIT(&r, queued() == i);
        skipped_s++;
    }
    assert_int_equal(retries, 0);
    while (r.cluster.link.common.queued.bytes < r.queue_bytes_max / 2) {
        const uint64_t before = queued();

        send_batch(10, 0, 0, false);
        RIG_WAIT(&r, queued() > before);
    }
    RIG_WAIT(&r, retries > 0);
    r.cluster.link.common.current_ns = UINT64_MAX;
    store_all();
}

/* --- the spill -------------------------------------------------------------------------------- */

static struct spill *spill;
static struct fake_cluster replay_cluster; /* at the other end of the job's link */
static char directory[32], spill_path[40];
static _Atomic uint64_t spare;
static _Atomic bool two_regions, sync_hangs, sync_fails;
static _Atomic unsigned syncs;

static bool always(void *arg) { return true; }
static bool never(void *arg) { return false; }
static bool has_two_regions(void *arg) { return two_regions; }
static uint64_t spare_bytes(void *arg) { return spare; }
static bool no_restart(void *arg, const struct block_range *range) { return false; }
static void nothing(void *arg) {}
static const uint8_t *hash_key(void *arg) { return r.worker->stages.hash_key; }

static int disk(enum file_op op, int fd)
{
    uint64_t deadline_ns = 0;

    if (op != FILE_SYNC)
        return 0;
    syncs++;
    while (sync_hangs)
        (void)rig_wait_more(&deadline_ns);
    return sync_fails ? -EIO : 0;
}

static struct spill_status status(void)
{
    struct spill_status s;

    jobs_hurry("spill"); /* the kernel does not know skipped_s, so the job would oversleep */
    spill_status(spill, &s);
    return s;
}

/* Skips the pause between two attempts. */
static struct spill_status status_later(void)
{
    skipped_s++;
    return status();
}

static void open_spill(void)
{
    const struct spill_config config = {
        .path = spill_path,
        .workers = 1,
        .node_id = 1,
        .region = 1,
        .bytes_max = 1 << 20,
        .events_per_s = 1000, /* so a block joins at most 20 events */
        .link = &replay_cluster.link,
        .node = { NULL, always, never, has_two_regions, hash_key, spare_bytes, no_restart, nothing,
                  nothing },
    };

    assert_int_equal(spill_open(&spill, &config), 0);
}

/* Begins an outage: the cluster refuses all blocks, and both links say that the node lags. */
static int setup_spill(void **state)
{
    setup(state);
    snprintf(spill_path, sizeof spill_path, "%s/spill",
             mkdtemp(strcpy(directory, "/tmp/spill-XXXXXX")));
    spare = UINT64_MAX;
    syncs = 0;
    two_regions = sync_fails = false;
    file_fault = disk;
    behaviour = REFUSES;
    rig_open(&r);
    assert_int_equal(fake_cluster_open(&replay_cluster), 0);
    r.cluster.decide = replay_cluster.decide = decide;
    r.cluster.link.common.current_ns = replay_cluster.link.common.current_ns = 0;
    open_spill();
    r.worker->wc.spill = spill;
    rig_start(&r);
    udp = rig_udp(&r, false);
    return fake_cluster_start(&replay_cluster) ?: spill_start(spill);
}

/* Fails if the spill has left a file. */
/* Plays the job `gaps`, and returns whether the spill's files are gone. */
static bool confirm_ranges(void)
{
    while (spill_take_range(spill, &(struct worker_range){ .epoch = 0 }))
        ;
    spill_confirm_ranges(spill);
    return status_later().is_known && access(spill_path, F_OK) < 0;
}

static int teardown_spill(void **state)
{
    sync_hangs = false;
    RIG_WAIT(&r, confirm_ranges());
    spill_stop(spill);
    fake_cluster_stop(&replay_cluster);
    teardown(state);
    spill_close(spill);
    fake_cluster_close(&replay_cluster);
    return rmdir(directory);
}

/* Makes one record of each batch. */
static void spill_batches(uint32_t batches, uint32_t events)
{
    for (uint32_t i = 0; i < batches; i++) {
        send_batch(events, 1 + i * events, i + 1, false);
        skipped_s++;
        RIG_WAIT(&r, l->spilled[TRADE] == (i + 1) * events);
    }
}

static void replay_all(void)
{
    behaviour = STORES;
    replay_cluster.link.common.current_ns = UINT64_MAX;
    RIG_WAIT(&r, status().is_known && status().bytes == 0);
}

/* The cluster answers nothing, so only a block that bypasses it can be spilled. */
static void a_known_outage_spills_at_once_also_beside_requests(void **state)
{
    fake_cluster_hold(&r.cluster, true);
    r.cluster.link.common.leaderless_ns = clock_monotonic_ns();
    send_batch(1, 1, 1, false); /* it may still be an election */
    RIG_WAIT(&r, r.cluster.taken == 1);
    skipped_s += 3;
    send_batch(2, 10, 2, false);
    for (uint32_t i = 2; i <= r.config.pipeline.blocks / 2; i++) {
        send_batch(1, 20 + i, 0, true);
        RIG_WAIT(&r, r.cluster.taken == i);
    }
    send_batch(4, 30, 3, false);
    send_batch(1, 40, 0, true); /* its block stays open */
    send_batch(8, 50, 4, false);
    skipped_s++;
    RIG_WAIT(&r, l->spilled[TRADE] == 14);
    assert_int_equal(r.snap.ledger.late_events, 0);
    r.cluster.link.common.leaderless_ns = 0;
    r.cluster.link.common.current_ns = UINT64_MAX;
    store_all();
    replay_all();
    assert_int_equal(the_log.batches, 0x1e);
}

static void a_node_that_only_lags_spills_nothing(void **state)
{
    behaviour = STORES;
    skipped_s += 10;
    send_batch(5, 1, 0, false);
    RIG_WAIT(&r, l->committed[TRADE] == 5);
}

static void a_refused_replay_releases_nothing(void **state)
{
    spill_batches(6, 2);
    assert_int_equal(status().events, 12);
    replay_cluster.link.common.current_ns = UINT64_MAX;
    RIG_WAIT(&r, status().wait == SPILL_WAIT_REFUSED || status().bytes == 0);
    replay_all();
    assert_int_equal(the_log.n, 12);
    assert_int_equal(the_log.batches, 0x7e);
}

/* log_has() compares the contents and the receive times with those of the first attempt. */
static void replayed_events_are_unchanged_and_report_their_ranges(void **state)
{
    struct worker_range range;
    uint64_t batches = 0;

    behaviour = LOSES_ANSWERS;
    spill_batches(7, 2);
    replay_all();
    assert_int_equal(status().duplicates, 14);
    while (spill_take_range(spill, &range))
        batches += range.range.last - range.range.first + 1;
    assert_true(batches == 7 && access(spill_path, F_OK) == 0); /* until they are confirmed */
}

static void a_stop_spills_and_damage_costs_only_its_record(void **state)
{
    char name[80];
    int fd;

    spill_batches(2, 10);
    send_batch(10, 21, 3, false);
    worker_drain(r.worker);
    RIG_WAIT(&r, worker_drained(r.worker));
    spill_stop(spill);
    spill_close(spill);
    snprintf(name, sizeof name, "%s/0000000000000000.v1", spill_path);
    fd = open(name, O_WRONLY);
    assert_int_equal(file_write(fd, "damage", 6, 100), 0);
    close(fd);
    open_spill();
    assert_int_equal(spill_start(spill), 0);
    replay_all();
    assert_true(status().damaged_bytes > 0);
    assert_int_equal(the_log.n, 20);
    assert_int_equal(the_log.batches, 1 << 2 | 1 << 3);
}

static void a_replay_that_is_ended_repeats_nothing(void **state)
{
    spill_batches(10, 20);
    behaviour = STORES;
    replay_cluster.link.common.current_ns = UINT64_MAX;
    RIG_WAIT(&r, status().committed >= 2 * 20);
    worker_drain(r.worker);
    RIG_WAIT(&r, worker_drained(r.worker));
    RIG_WAIT(&r, spill_end_replay(spill)); /* each call wakes the job, which would oversleep */
    spill_stop(spill);
    spill_close(spill);
    open_spill();
    assert_int_equal(spill_start(spill), 0);
    replay_all();
    assert_int_equal(the_log.n, 200);
    assert_int_equal(status().duplicates, 0);
}

static void check_that_one_event_blocks_nothing(enum behaviour fault)
{
    struct worker_range range;

    for (uint32_t i = 0; i < 6; i++) {
        rig_timestamp_ns = clock_unix_ns() - (i == UNCHECKED / 5 ? 3600 * NS_PER_S : 0);
        send_batch(5, 1 + i * 5, i + 1, false);
        skipped_s++;
        RIG_WAIT(&r, l->spilled[TRADE] == (i + 1) * 5);
    }
    rig_timestamp_ns = 0;
    behaviour = fault;
    replay_cluster.link.common.current_ns = UINT64_MAX;
    RIG_WAIT(&r, status_later().committed == 29 && status().wait == SPILL_WAIT_ARCHIVE);
    assert_int_equal(status().events, 1);
    while (spill_take_range(spill, &range))
        the_log.batches |= 1ull << range.range.first;
    assert_int_equal(the_log.batches, 0x7e & ~(1u << 3));
    behaviour = STORES;
    RIG_WAIT(&r, status_later().is_known && status().bytes == 0);
    assert_int_equal(status().committed, 30);
    assert_int_equal(the_log.batches, 0x7e);
}

static void an_event_in_an_unreadable_pack_is_set_aside(void **state)
{
    check_that_one_event_blocks_nothing(LACKS_PACK);
}

static void an_event_for_which_the_archive_is_down_is_set_aside(void **state)
{
    check_that_one_event_blocks_nothing(LACKS_ARCHIVE);
}

static void a_full_or_failing_disk_leaves_the_events_queued(void **state)
{
    spill_batches(1, 10);
    spare = status().bytes;
    send_batch(10, 11, 0, false);
    skipped_s++;
    RIG_WAIT(&r, status().write_error == -ENOSPC);
    sync_fails = true;
    spare = UINT64_MAX;
    RIG_WAIT(&r, status().write_error == -EIO);
    assert_int_equal(rig_snapshot(&r)->in_flight[TRADE], 10);
    sync_fails = false;
    RIG_WAIT(&r, l->spilled[TRADE] == 20);
    replay_all();
    assert_int_equal(the_log.n, 20);
}

static void a_hung_disk_does_not_hold_the_queue(void **state)
{
    sync_hangs = true;
    send_batch(10, 0, 0, false);
    skipped_s++;
    RIG_WAIT(&r, syncs > 0);
    skipped_s += 2;
    assert_false(status().is_writing);
    r.cluster.link.common.current_ns = UINT64_MAX;
    store_all();
    sync_hangs = false;
    RIG_WAIT(&r, status().written == 10);
    replay_all();
    assert_int_equal(the_log.n, 10);
    assert_int_equal(r.snap.ledger.spilled[TRADE], 0);
}

static void blocks_that_the_other_region_lacks_are_replayed_in_a_new_epoch(void **state)
{
    struct cluster_common *common = &replay_cluster.link.common;

    two_regions = true;
    common->region_epoch = FAKE_EPOCH;
    spill_batches(10, 20);
    behaviour = STORES;
    common->current_ns = UINT64_MAX;
    RIG_WAIT(&r, status().bytes > 0 && replay_cluster.taken == 8);
    skipped_s += 3;
    RIG_WAIT(&r, status().wait == SPILL_WAIT_REFUSED);
    assert_int_equal(status().events, 200);
    common->region_epoch = FAKE_EPOCH + 1;
    RIG_WAIT(&r, status().bytes > 0 && replay_cluster.taken > 8);
    assert_int_equal(status().committed, 0);
    common->region_epoch = FAKE_EPOCH;
    common->region_index = UINT64_MAX;
    replay_all();
    assert_int_equal(the_log.n, 200);
    assert_int_equal(status().committed, 200);
    assert_int_equal(status().duplicates, 0);
}

int main(void)
{
#define TEST(name)       cmocka_unit_test_setup_teardown(name, setup, teardown)
#define SPILL_TEST(name) cmocka_unit_test_setup_teardown(name, setup_spill, teardown_spill)
    const struct CMUnitTest tests[] = {
        TEST(datagrams_are_in_flight_until_they_are_stored_in_order),
        TEST(a_lost_answer_does_not_double_events_without_ids),
        TEST(a_resealed_block_keeps_all_events_and_leaves_no_gap),
        TEST(requests_in_the_same_block_are_refused_with_their_numbers),
        TEST(late_datagrams_are_queued_too),
        TEST(late_datagrams_without_room_are_queued_with_their_numbers),
        TEST(an_unreachable_region_refuses_no_plain_datagram_without_a_leader),
        TEST(a_paused_node_that_is_cut_off_queues_instead_of_refusing),
        TEST(a_backlog_is_judged_by_its_arrival),
        TEST(a_full_queue_keeps_the_oldest_events_and_counts_the_others),
        TEST(a_silent_cluster_does_not_use_up_the_blocks),
        TEST(a_stop_stores_the_queue_if_there_is_a_leader),
        TEST(a_pause_holds_the_queue_and_a_stop_counts_it),
        TEST(a_node_that_is_behind_submits_only_a_queue_that_fills_up),
        SPILL_TEST(a_known_outage_spills_at_once_also_beside_requests),
        SPILL_TEST(a_node_that_only_lags_spills_nothing),
        SPILL_TEST(a_refused_replay_releases_nothing),
        SPILL_TEST(replayed_events_are_unchanged_and_report_their_ranges),
        SPILL_TEST(a_stop_spills_and_damage_costs_only_its_record),
        SPILL_TEST(a_replay_that_is_ended_repeats_nothing),
        SPILL_TEST(an_event_in_an_unreadable_pack_is_set_aside),
        SPILL_TEST(an_event_for_which_the_archive_is_down_is_set_aside),
        SPILL_TEST(a_full_or_failing_disk_leaves_the_events_queued),
        SPILL_TEST(a_hung_disk_does_not_hold_the_queue),
        SPILL_TEST(blocks_that_the_other_region_lacks_are_replayed_in_a_new_epoch),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
