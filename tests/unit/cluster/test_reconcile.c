/*
 * test_reconcile.c - how a reconcile joins records, paces and counts its blocks, and spares other
 * nodes the same work.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <fcntl.h>
#include <unistd.h>
#include <string.h>

#include "cluster/log/block_join.h"
#include "cluster/sieve.h"
#include "proto/wire.pb.h"
#include "tests/lib/regions_rig.h"

static struct block part, joined;
static struct reconcile_report report;
static sluice_v1_ReconcileRequest request;

static struct block_view seal(struct block *b)
{
    struct block_view v;

    block_seal(b, 1, 1);
    assert_int_equal(block_view(&v, block_payload(b), b->write.record.payload_bytes), 0);
    return v;
}

/* Joins a record of one event if it fits. The event's bytes and ranges have its slot's number. */
static bool join(uint16_t bytes, uint32_t ranges, uint64_t received_ns)
{
    block_reset(&part);
    memset(block_payload(&part) + part.bytes, (int)joined.events, bytes);
    part.desc[part.events++] =
        (struct block_desc){ .offset = part.bytes, .bytes = bytes, .receive_delta_ns = 5 };
    part.bytes += bytes;
    part.receive_time_ns = received_ns - 5;
    while (part.ranges < ranges)
        part.range[part.ranges++].first = joined.events;
    const struct block_view v = seal(&part);

    if (joined.events > 0 && !block_join_fits(&joined, &v))
        return false;
    block_join_record(&joined, &v);
    return true;
}

static void joined_events_keep_their_order_ranges_and_receive_times(void **state)
{
    const uint64_t ns[] = { 1000, 3000, 100, 95ull + UINT32_MAX };

    block_reset(&joined);
    for (uint16_t i = 0; i < 4; i++)
        assert_true(join(i + 1, 1, ns[i]));
    assert_false(join(1, 0, ns[3] + 1));
    assert_false(join(1, 0, ns[2] - 1));
    const struct block_view v = seal(&joined);

    for (uint8_t i = 0; i < 4; i++) {
        assert_int_equal(v.header->receive_time_ns + v.desc[i].receive_delta_ns, ns[i]);
        assert_int_equal(v.desc[i].bytes, i + 1);
        assert_memory_equal(v.payload + v.desc[i].offset, ((uint8_t[]){ i, i, i, i }), i + 1);
        assert_int_equal(block_ranges(v.header)[i].first, i);
    }
}

static struct block_view join_until_full(uint16_t bytes, uint32_t ranges)
{
    block_reset(&joined);
    for (bool fits = true; fits;)
        fits = join(bytes, ranges, 100);
    return seal(&joined);
}

static void records_are_joined_up_to_each_limit_of_a_block(void **state)
{
    assert_int_equal(join_until_full(1, 0).header->events, BLOCK_EVENTS_MAX);
    assert_int_equal(join_until_full(1, 2).header->ranges, BLOCK_RANGES_MAX);
    const uint32_t room =
        BLOCK_PAYLOAD_MAX - join_until_full(60000, 1).payload_bytes - block_event_cost(0);

    assert_false(join((uint16_t)(room + 1), 0, 100));
    assert_true(join((uint16_t)room, 0, 100));
    assert_int_equal(seal(&joined).payload_bytes, BLOCK_PAYLOAD_MAX);
}

/* Region 1 commits these records alone, and one of its followers misses the last one. After a
 * failover, the request names the files of the old leader and of that follower, in this order. */
static void set_aside(unsigned records, unsigned *ret_long, unsigned *ret_short)
{
    const unsigned leader = regions_leader_of(1), follower = leader % 3 + 1;
    struct orphan_file file;

    regions_part(true);
    for (unsigned i = 1; i < records; i++)
        regions_commit_block(leader);
    regions_settle(1, 3);
    regions_cut_off(follower, true);
    regions_commit_block(leader);
    assert_int_equal(regions_fail_over(5, 2), 0);
    regions_part(false);
    regions_pass_ms(2000); /* the old leader must be fenced before the follower can hear it */
    regions_cut_off(follower, false);
    regions_settle(1, NODES);
    regions_pass_ms(500);
    request = (sluice_v1_ReconcileRequest){ .names_count = 2 };
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(orphan_list(regions_node[i == 0 ? leader : follower].dir, &file, 1), 1);
        assert_int_equal(file.head.events, (records - i) * EVENTS);
        strcpy(request.names[i], file.name);
    }
    *ret_long = leader;
    *ret_short = follower;
}

static void on_done(void *arg, int result, const struct reconcile_report *r)
{
    assert_int_equal(result, 0);
    report = *r;
    request.covered = r->covered;
    request.epoch = r->epoch;
}

static struct cluster *leader(void) { return regions_node[regions_leader_of(2)].c; }

/* Lets node n begin or continue a reconcile for this time. Returns the number of new records. */
static uint64_t reconcile(unsigned n, unsigned ms)
{
    struct cluster *c = regions_node[n].c;
    const uint64_t before = log_last_index(leader()->log);

    if (c->reconcile == NULL) {
        report = (struct reconcile_report){ 0 };
        assert_true(reconcile_begin(c, NULL, on_done, NULL));
        reconcile_set_request(c, &request);
    }
    for (; ms > 0 && c->reconcile != NULL; ms--) {
        regions_turn();
        thread_join(&c->sifter);
    }
    return log_last_index(leader()->log) - before;
}

static void a_longer_file_is_sent_as_one_block_and_covers_a_shorter_one(void **state)
{
    unsigned longer, shorter;

    set_aside(5, &longer, &shorter);
    char *other_digest = strcpy(request.names[request.names_count++], request.names[1]);

    other_digest[strlen(other_digest) - 1] ^= 1;
    assert_int_equal(reconcile(longer, WAIT_MS), 1);
    assert_int_equal(report.accepted, 5 * EVENTS);
    assert_int_equal(report.covered, 3);
    assert_int_equal(reconcile(shorter, WAIT_MS), 0);
    assert_int_equal(report.duplicates, 4 * EVENTS);
    assert_int_equal(orphan_open_events(regions_node[shorter].dir), 0);
}

static void neither_a_shorter_file_nor_another_epoch_covers_a_file(void **state)
{
    unsigned longer, shorter;

    set_aside(2, &longer, &shorter);
    assert_int_equal(reconcile(shorter, WAIT_MS), 1);
    assert_int_equal(report.covered, 2);
    request.covered = 3;
    request.epoch--;
    assert_int_equal(reconcile(longer, WAIT_MS), 1);
}

static void sift_nothing(struct sieve *s, struct sifting *file, struct block *b) {}

static void join_nothing(struct sieve_mix *mix, const struct block_view *record)
{
    mix->rows = mix->longs = 1;
}

static void eight_blocks_go_ahead_of_a_stalled_region_and_a_kept_file_covers_none(void **state)
{
    static struct sieve sieve = { .sift = sift_nothing, .mix = join_nothing };
    sluice_v1_NodeStatus status;
    unsigned longer, shorter;

    set_aside(12, &longer, &shorter);
    cluster_set_sieve(regions_node[longer].c, &sieve);
    for (unsigned n = 1; n <= 3; n++)
        regions_node[n].starved = true;
    assert_int_equal(reconcile(longer, 200), 8);
    reconcile_tell_progress(regions_node[longer].c, &status);
    assert_int_equal(status.reconcile_events, 12 * EVENTS);
    assert_int_equal(status.reconcile_read, 9 * EVENTS); /* one record waits for its block */
    assert_int_equal(reconcile(longer, WAIT_MS), 4);
    assert_int_equal(report.kept, 1);
    assert_int_equal(report.covered, 0);
}

static void name_nothing(void *arg, uint64_t index, struct sieve_names *ret) {}

/* The file has no schema, but its note of them is damaged. */
static void a_file_that_may_have_schemas_waits_until_its_node_is_current(void **state)
{
    static struct sieve sieve = { .sift = sift_nothing, .names_before = name_nothing };
    char path[PATH_MAX];
    unsigned longer, shorter;

    set_aside(2, &longer, &shorter);
    cluster_set_sieve(regions_node[longer].c, &sieve);
    assert_true(snprintf(path, sizeof path, "%s/orphans/%s", regions_node[longer].dir,
                         request.names[0]) < (int)sizeof path);
    const int file = open(path, O_WRONLY | O_CLOEXEC);

    assert_int_equal(pwrite(file, "x", 1, sizeof(struct orphan_head) + sizeof(struct orphan_note)),
                     1);
    close(file);
    request.index = log_last_index(leader()->log) + 1;
    assert_int_equal(reconcile(longer, 200), 0);
    assert_non_null(regions_node[longer].c->reconcile);
    regions_commit_block(regions_leader_of(2));
    reconcile(longer, WAIT_MS);
    assert_int_equal(report.accepted, 2 * EVENTS);
}

static int (*rig_post)(void *arg, const struct node_post *p);
static uint64_t stored_at;
static unsigned admissions;

static int lose_first_answer(void *arg, const struct node_post *p)
{
    return p->type == PEER_FORWARDED && admissions == 1 ? 0 : rig_post(arg, p);
}

/* The first event has long been in the log. The others are new when they first come. */
static int admit_once(void *arg, struct block *b, uint64_t index)
{
    const uint32_t duplicates = admissions == 0 ? 1 : b->events;

    stored_at = stored_at ?: index;
    admissions++;
    for (uint16_t i = 0; i < duplicates; i++) {
        b->verdict[i] = VERDICT_DUPLICATE;
        b->exception[b->exceptions++] =
            (struct block_exception){ .first_index = i == 0 ? 1 : stored_at,
                                      .position = i,
                                      .reason = sluice_v1_Reason_DUPLICATE };
    }
    return (int)(b->events - duplicates);
}

static void events_count_as_recovered_although_their_block_was_sent_twice(void **state)
{
    unsigned longer, shorter;

    set_aside(2, &longer, &shorter);
    rig_post = leader()->environment.post;
    leader()->environment.post = lose_first_answer;
    leader()->app.admit = admit_once;
    assert_int_equal(reconcile(longer, WAIT_MS), 1);
    assert_int_equal(admissions, 2);
    assert_int_equal(report.accepted, 2 * EVENTS - 1);
    assert_int_equal(report.duplicates, 1);
}

static int setup(void **state) { return block_init(&part, 0) ?: block_init(&joined, 0); }

static int teardown(void **state)
{
    block_fini(&part);
    block_fini(&joined);
    return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, regions_setup, regions_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(joined_events_keep_their_order_ranges_and_receive_times),
        cmocka_unit_test(records_are_joined_up_to_each_limit_of_a_block),
        TEST(a_longer_file_is_sent_as_one_block_and_covers_a_shorter_one),
        TEST(neither_a_shorter_file_nor_another_epoch_covers_a_file),
        TEST(eight_blocks_go_ahead_of_a_stalled_region_and_a_kept_file_covers_none),
        TEST(a_file_that_may_have_schemas_waits_until_its_node_is_current),
        TEST(events_count_as_recovered_although_their_block_was_sent_twice),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
