/*
 * test_group.c - group commit with a virtual clock: when groups are due, and how blocks are joined.
 * The test plays the workers and the log.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <string.h>

#include "cluster/group.h"
#include "cluster/log/block_join.h"
#include "proto/wire.pb.h"
#include "tests/lib/node_rig.h"

#define INTERVAL_NS NS_PER_MS
#define STEP_NS     (50 * NS_PER_US)
#define NODES       3u

static const struct cluster_group_config config = { INTERVAL_NS, BLOCK_BYTES_MAX };
static struct cluster_schedule schedule[NODES];
static struct group group[NODES];
static uint8_t scratch[BLOCK_BYTES_MAX];

static int setup(void **state)
{
    memset(schedule, 0, sizeof schedule);
    for (unsigned n = 0; n < NODES; n++)
        assert_int_equal(group_init(&group[n], config, &schedule[n]), 0);
    return node_rig_setup(state);
}

static int teardown(void **state)
{
    for (unsigned n = 0; n < NODES; n++)
        group_fini(&group[n]);
    return node_rig_teardown(state);
}

/* Returns a small block of this worker, with three requests. */
static struct block *small(unsigned worker)
{
    struct block *b = t.block[worker];

    node_rig_fill(b, SELF, 1000 * (worker + 1));
    b->worker = worker;
    b->opened_ns = t.now_ns;
    b->is_grouped = true;
    return b;
}

static struct block *one_request(unsigned worker)
{
    struct block *b = small(worker);

    b->requests = 1;
    b->request[0].events = EVENTS;
    return b;
}

/* Submits b to node n if its group is due, and commits it at once. Returns whether it was due. */
static bool commit_if_due(unsigned n, struct block *b)
{
    const struct block_header header = { .node = (uint16_t)(n + 1), .events = EVENTS };

    if (t.now_ns < schedule[n].due_ns)
        return false;
    group_add(&group[n], b, t.now_ns);
    assert_true(group_due_ns(&group[n]) <= t.now_ns);
    group_release(&group[n], t.now_ns);
    assert_ptr_equal(group_answer(&group[n], group_next(&group[n]), scratch, t.now_ns), b);
    for (unsigned other = 0; other < NODES; other++) {
        if (other != n)
            group_note_foreign(&group[other], &header);
    }
    return true;
}

/* Joins the blocks of the first workers. */
static struct block *join(unsigned workers)
{
    struct block *joined;

    for (unsigned i = 0; i < workers; i++)
        group_add(group, t.block[i], t.now_ns);
    group_release(group, t.now_ns);
    joined = group_next(group);
    assert_null(group_next(group));
    return joined;
}

static void busy_nodes_share_one_record_for_each_interval(void **state)
{
    for (unsigned nodes = 1; nodes <= NODES; nodes++) {
        const uint64_t end_ns = t.now_ns + 300 * INTERVAL_NS;
        unsigned records[NODES] = { 0 };

        for (; t.now_ns < end_ns; t.now_ns += STEP_NS) {
            for (unsigned n = 0; n < nodes; n++)
                records[n] += commit_if_due(n, small(0));
        }
        for (unsigned n = 0; n < nodes; n++)
            assert_in_range(records[n], 300 / nodes - 3, 300 / nodes + GROUP_SAVED_INTERVALS + 1);
    }
}

static void a_low_rate_is_not_delayed_even_if_it_is_uneven(void **state)
{
    for (unsigned i = 0; i < 100; i++) {
        t.now_ns += i % 4 == 0 ? 4 * INTERVAL_NS : STEP_NS;
        assert_true(commit_if_due(0, small(0)));
    }
}

static void a_client_is_not_delayed_while_it_is_alone(void **state)
{
    struct block *overlapping;

    for (unsigned i = 0; i < 100; i++, t.now_ns += STEP_NS)
        assert_true(commit_if_due(0, one_request(0)));
    overlapping = one_request(1);
    overlapping->opened_ns -= 2 * STEP_NS;
    assert_true(commit_if_due(0, overlapping));
    assert_false(commit_if_due(0, one_request(0)));
    for (unsigned i = 0; i < 100; i++) {
        t.now_ns += i < 2 ? INTERVAL_NS : STEP_NS;
        assert_true(commit_if_due(0, one_request(0)));
    }
}

static void a_far_node_spreads_its_groups_over_a_round_trip(void **state)
{
    group_note_response(group, 60 * NS_PER_MS);
    assert_true(schedule->is_far);
    assert_true(commit_if_due(0, small(0)));
    assert_int_equal(schedule->due_ns, t.now_ns + 10 * NS_PER_MS);
    group_note_response(group, NS_PER_MS); /* a nearby node leads */
    assert_false(schedule->is_far);
    for (unsigned i = 0; i < CLUSTER_FORWARD_WINDOW; i++)
        group_note_response(group, NS_PER_S); /* that leader stalls once */
    assert_false(schedule->is_far);
}

static void a_group_waits_for_an_expected_worker_for_one_interval(void **state)
{
    schedule->due_ns = t.now_ns;
    schedule->expected = cluster_link_bit(0) | cluster_link_bit(5);
    group_add(group, small(0), t.now_ns);
    assert_int_equal(group_due_ns(group), t.now_ns + INTERVAL_NS);
    group_add(group, small(5), t.now_ns);
    assert_int_equal(group_due_ns(group), t.now_ns);
}

static void a_full_block_neither_waits_nor_overtakes(void **state)
{
    schedule->due_ns = t.now_ns + INTERVAL_NS;
    group_add(group, small(0), t.now_ns);
    assert_null(group_next(group));
    small(1)->is_grouped = false;
    group_add(group, t.block[1], t.now_ns);
    assert_ptr_equal(group_next(group), t.block[0]);
    assert_ptr_equal(group_next(group), t.block[1]);
}

static void joining_keeps_events_receive_times_and_ranges(void **state)
{
    const struct block *joined;
    struct block_view v;

    for (unsigned i = 0; i < BLOCKS; i++) {
        struct block *b = small(i);

        b->receive_time_ns = 5000 - i % 3;
        b->desc[1].receive_delta_ns = 7;
        b->range[b->ranges++] = (struct block_range){ .first = i, .last = i };
        block_seal(b, SELF, 2);
    }
    joined = join(BLOCKS);
    assert_int_equal(block_view(&v, block_payload(joined), joined->write.record.payload_bytes), 0);
    assert_true(v.header->node == SELF && v.header->region == 2);
    assert_int_equal(v.header->events, BLOCKS * EVENTS);
    for (unsigned i = 0; i < BLOCKS * EVENTS; i++) {
        const struct block *part = t.block[i / EVENTS];
        const struct block_desc *d = &part->desc[i % EVENTS];

        assert_memory_equal(v.payload + v.desc[i].offset, block_payload(part) + d->offset,
                            d->bytes);
        assert_int_equal(v.header->receive_time_ns + v.desc[i].receive_delta_ns,
                         part->receive_time_ns + d->receive_delta_ns);
        assert_int_equal(joined->content[i], part->content[i % EVENTS]);
        assert_int_equal(block_ranges(v.header)[i / EVENTS].first, i / EVENTS);
    }
}

static void blocks_that_cannot_share_a_record_are_not_joined(void **state)
{
    struct block *a = small(0), *b = small(1);

    a->next = b;
    assert_ptr_equal(block_join_last(a, BLOCK_BYTES_MAX), b);
    assert_ptr_equal(block_join_last(a, 2 * a->write.record.payload_bytes), a);
    small(1)->fence = 7;
    assert_ptr_equal(block_join_last(a, BLOCK_BYTES_MAX), a);
    small(1)->receive_time_ns = 5 * NS_PER_S; /* the clock was set */
    assert_ptr_equal(block_join_last(a, BLOCK_BYTES_MAX), a);
    small(1)->events = BLOCK_EVENTS_MAX;
    assert_ptr_equal(block_join_last(a, BLOCK_BYTES_MAX), a);
    small(1)->ranges = a->ranges = BLOCK_RANGES_MAX / 2 + 1;
    assert_ptr_equal(block_join_last(a, BLOCK_BYTES_MAX), a);
}

/* Starts the rig's node with group commit, and submits three blocks before their group is due. */
static void start_and_hold_three(bool alone)
{
    node_rig_start(alone);
    assert_int_equal(group_init(&t.c->engine->group, config, &t.link.common.schedule), 0);
    t.link.common.schedule.due_ns = t.now_ns + INTERVAL_NS;
    for (unsigned i = 0; i < 3; i++) {
        node_rig_submit(i);
        t.block[i]->is_grouped = true;
    }
    node_rig_turn();
    assert_null(node_rig_answer());
    assert_false(propose_idle(t.c));
    assert_int_equal(node_deadline_ns(t.c, t.now_ns), t.now_ns + INTERVAL_NS);
}

static void each_part_gets_its_own_slots_and_exceptions(void **state)
{
    const struct block *second = t.block[1], *third = t.block[2];
    uint64_t number;

    t.duplicates = EVENTS + 5;
    t.conflicts = 1;
    start_and_hold_three(true);
    node_rig_later_ms(1);
    assert_int_equal(t.admitted, 1);
    for (unsigned i = 0; i < 3; i++)
        assert_ptr_equal(node_rig_answer(), t.block[i]);
    assert_true(t.block[0]->accepted == 0 && t.block[0]->index == 0);
    assert_true(second->accepted == 6 && second->first_slot == 0 && second->exceptions == 4);
    assert_true(second->exception[3].request == 1 && second->exception[3].position == 1);
    assert_int_equal(second->exception[3].reason, sluice_v1_Reason_ID_CONFLICT);
    memcpy(&number, block_payload(second) + second->desc[5].offset, sizeof number);
    assert_int_equal(number, 2005); /* the event in conflict can still be compared */
    assert_int_equal(((const struct block_header *)block_payload(second))->events, 6);
    assert_true(third->accepted == EVENTS && third->first_slot == 6 && third->exceptions == 0);
    assert_true(third->index == log_last_index(t.c->log) && second->index == third->index);
}

static void a_node_that_gives_up_refuses_the_held_blocks(void **state)
{
    start_and_hold_three(false);
    forward_give_up(t.c);
    node_rig_turn();
    for (unsigned i = 0; i < 3; i++) {
        assert_ptr_equal(node_rig_answer(), t.block[i]);
        assert_int_equal(t.block[i]->refuse_reason, sluice_v1_Reason_NOT_LEADER);
        assert_int_equal(t.block[i]->verdict[EVENTS - 1], VERDICT_REFUSED);
    }
}

static void no_worker_overtakes_a_joined_block_that_is_looked_up(void **state)
{
    t.looks_up = true;
    start_and_hold_three(true);
    t.block[0]->worker = 1;
    node_rig_later_ms(1);
    assert_int_equal(t.taken_n, 1);
    t.looks_up = false;
    node_rig_submit(3);
    node_rig_turn();
    assert_int_equal(t.admitted, 0);
}

#define UNIT(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        UNIT(busy_nodes_share_one_record_for_each_interval),
        UNIT(a_low_rate_is_not_delayed_even_if_it_is_uneven),
        UNIT(a_client_is_not_delayed_while_it_is_alone),
        UNIT(a_far_node_spreads_its_groups_over_a_round_trip),
        UNIT(a_group_waits_for_an_expected_worker_for_one_interval),
        UNIT(a_full_block_neither_waits_nor_overtakes),
        UNIT(joining_keeps_events_receive_times_and_ranges),
        UNIT(blocks_that_cannot_share_a_record_are_not_joined),
        UNIT(each_part_gets_its_own_slots_and_exceptions),
        UNIT(a_node_that_gives_up_refuses_the_held_blocks),
        UNIT(no_worker_overtakes_a_joined_block_that_is_looked_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
