/*
 * test_liveness.c - a leader with a sick disk hands over, and conditions that only resemble that
 * change nothing. The nodes run in the test's own time, and each has a producer.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <string.h>

#include "cluster/peers/peer_delay.h"
#include "cluster/write/log_private.h"
#include "net/fault.h"
#include "tests/lib/regions_rig.h"

#define HANGS   UINT32_MAX /* as write_ms */
#define STEP_MS 10u
#define SEND_MS 250u /* between two blocks of a producer */

static struct machine {
    uint32_t write_ms, waited_ms; /* of its disk */
    bool is_idle, has_block;      /* its producer */
    uint64_t sent_ns, latency_ns;
    unsigned receipts;
    struct pulse_watch watch;
    bool has_dismissed, has_yielded;
} machine[NODES + 1];

static unsigned leader, follower, other; /* the voters at the start */
static uint64_t term;
static bool is_overloaded;

static void disk_step(struct machine *m, struct disk *d)
{
    m->waited_ms = test_disk_in_flight(d) > 0 ? m->waited_ms + STEP_MS : 0;
    if (m->waited_ms < m->write_ms)
        return;
    while (test_disk_in_flight(d) > 0)
        (void)d->ops->poll(d, true);
    m->waited_ms = 0;
}

static void producer_step(struct machine *m, struct regions_node *n)
{
    const struct block *answered = ring_pop(&n->link.answer);

    if (answered != NULL) {
        m->has_block = false;
        m->receipts += answered->refuse_reason == 0;
        m->latency_ns = regions_now_ns - m->sent_ns;
    }
    if (m->has_block || m->is_idle || regions_now_ns < m->sent_ns + SEND_MS * NS_PER_MS)
        return;
    node_rig_fill(&n->block, n->c->config.node, regions_now_ns);
    assert_true(cluster_link_submit(&n->link, &n->block));
    m->has_block = true;
    m->sent_ns = regions_now_ns;
}

static void run_ms(unsigned ms)
{
    for (unsigned passed = 0; passed < ms; passed += STEP_MS) {
        for (unsigned i = 1; i <= NODES; i++) {
            struct regions_node *n = &regions_node[i];
            struct machine *m = &machine[i];

            if (n->c == NULL)
                continue;
            if (is_overloaded) /* counts as 100 MiB/s, which a disk in memory could not hold */
                prepare_note_append(n->c->log, 1u << 20);
            test_disk_stall(n->disk, true);
            disk_step(m, n->disk);
            producer_step(m, n);
            m->has_dismissed |= pulse_dismisses(&n->link.common.pulse, &m->watch, regions_now_ns);
            m->has_yielded |= n->c->engine->liveness.handover != HANDOVER_NONE;
        }
        regions_now_ns += (STEP_MS - 1) * NS_PER_MS;
        regions_turn();
    }
}

static void start(unsigned members)
{
    memset(machine, 0, sizeof machine);
    is_overloaded = false;
    regions_make(members);
    leader = regions_leader_of(1);
    follower = leader % 3 + 1;
    other = follower % 3 + 1;
    term = regions_node[leader].c->state.term;
    run_ms(1000);
}

static void set_disks(uint32_t leader_ms, uint32_t others_ms)
{
    for (unsigned i = 1; i <= NODES; i++)
        machine[i].write_ms = i == leader ? leader_ms : others_ms;
}

static bool leads(unsigned n) { return consensus_leads(regions_node[n].c); }

static void assert_nobody_reacted(void)
{
    for (unsigned i = 1; i <= NODES; i++)
        assert_false(machine[i].has_dismissed || machine[i].has_yielded);
}

static void assert_undisturbed(void)
{
    assert_nobody_reacted();
    assert_true(leads(leader));
    assert_int_equal(regions_node[leader].c->state.term, term);
}

static void assert_hang_is_over_in_5_s(void)
{
    set_disks(HANGS, 0);
    run_ms(2900);
    assert_undisturbed();
    machine[follower].receipts = machine[other].receipts = 0;
    run_ms(2100);
    assert_false(leads(leader));
    assert_true(machine[follower].receipts > 0 && machine[other].receipts > 0);
    assert_true(machine[leader].has_dismissed);
    assert_false(machine[follower].has_dismissed || machine[other].has_dismissed);
}

static void a_leader_whose_disk_hangs_hands_over_and_later_follows(void **state)
{
    start(3);
    assert_hang_is_over_in_5_s();
    set_disks(0, 0);
    run_ms(100);
    machine[leader].has_dismissed = false;
    machine[leader].receipts = 0;
    run_ms(2000);
    assert_true(machine[leader].receipts > 1 && !machine[leader].has_dismissed);
    assert_int_equal(regions_node[leader].c->state.term, term + 1);
}

static void without_a_transfer_its_silence_causes_an_election(void **state)
{
    start(3);
    regions_node[leader].c->changing = true;
    assert_hang_is_over_in_5_s();
}

static void on_transferred(void *arg, int result, const char *sentence)
{
    assert_int_equal(result, 0);
}

/* Transfers the lead while all logs are equal, and returns the new leader. With `to` 0, the leader
 * chooses, as it does when it stops. */
static unsigned transfer(unsigned to)
{
    const struct change_request r = { .kind = CHANGE_TRANSFER, .node = (uint16_t)to, .actor = "t" };

    for (unsigned i = 1; i <= 3; i++)
        machine[i].is_idle = true;
    run_ms(1000);
    (void)change_begin(regions_node[regions_leader_of(1)].c, &r, on_transferred, NULL);
    run_ms(1000);
    for (unsigned i = 1; i <= 3; i++)
        machine[i].is_idle = false;
    return regions_leader_of(1);
}

/* Makes the first leader lead again, and returns after how many seconds it has handed over. */
static unsigned leads_again_s(void)
{
    unsigned seconds = 0;

    if (!leads(leader))
        assert_int_equal(transfer(leader), leader);
    for (; leads(leader) && seconds < 100; seconds++)
        run_ms(1000);
    return seconds;
}

static void a_slow_leader_hands_over_again_with_backoff(void **state)
{
    start(3);
    set_disks(200, 0);
    run_ms(19000);
    assert_undisturbed();
    run_ms(3000);
    assert_false(leads(leader) || machine[leader].has_dismissed);
    assert_true(machine[other].latency_ns < 100 * NS_PER_MS);
    assert_in_range(leads_again_s(), 15, 25);
    assert_in_range(leads_again_s(), 55, 65);

    regions_now_ns += 2 * 3600 * NS_PER_S;
    run_ms(5000);
    assert_in_range(leads_again_s(), 10, 25);
    assert_in_range(leads_again_s(), 15, 25);
}

static void a_transfer_avoids_a_slow_voter_until_it_recovers(void **state)
{
    start(3);
    if (leader != 2)
        assert_int_equal(transfer(2), 2);
    machine[1].write_ms = 200;
    run_ms(15000);
    assert_int_equal(transfer(0), 3);
    assert_int_equal(yield_next_voter(regions_node[3].c, 0, true)->node, 2);
    assert_int_equal(transfer(0), 2);
    machine[1].write_ms = 0;
    run_ms(5000);
    assert_int_equal(transfer(0), 1);
}

static void a_slow_voter_gets_the_lead_if_no_other_answers(void **state)
{
    start(3);
    machine[follower].write_ms = 200;
    regions_stop(other);
    run_ms(15000);
    assert_true(guard_heard_of(regions_node[leader].c, (uint16_t)follower)->has_slow_disk);
    assert_int_equal(transfer(0), follower);
}

static void a_load_that_follows_the_lead_moves_it_ever_less(void **state)
{
    start(3);
    machine[follower].is_idle = machine[other].is_idle = true;
    for (unsigned seconds = 0; seconds < 300; seconds++) {
        for (unsigned i = 1; i <= 3; i++)
            machine[i].write_ms = leads(i) ? 200 : 0;
        run_ms(1000);
    }
    /* Each node hands over at most three times. Without backoff, there would be 14 handovers. */
    assert_in_range(regions_node[leader].c->state.term - term, 3, 9);
}

static void short_slow_phases_do_not_add_up(void **state)
{
    start(3);
    for (unsigned i = 0; i < 4; i++) {
        set_disks(2500, 0);
        run_ms(8000);
        set_disks(0, 0);
        run_ms(4000);
    }
    assert_undisturbed();
}

static void equally_slow_disks_change_nothing(void **state)
{
    start(3);
    set_disks(200, 200);
    run_ms(30000);
    set_disks(4500, 4000);
    machine[follower].is_idle = machine[other].is_idle = true;
    run_ms(40000);
    assert_undisturbed();
}

static void disks_that_hang_one_after_the_other_change_nothing(void **state)
{
    start(3);
    set_disks(HANGS, 0);
    run_ms(1000);
    set_disks(HANGS, HANGS);
    machine[follower].is_idle = machine[other].is_idle = true;
    run_ms(30000);
    assert_undisturbed();
}

static void an_overload_that_queues_at_the_leader_changes_nothing(void **state)
{
    start(3);
    is_overloaded = true;
    set_disks(400, 0);
    run_ms(30000);
    assert_undisturbed();
}

/* Raft itself may elect another leader after such a pause. */
static void paused_processes_do_not_blame_their_disks(void **state)
{
    start(3);
    for (unsigned i = 0; i < 5; i++) {
        leader = regions_leader_of(1);
        set_disks(HANGS, 0);
        run_ms(500);
        regions_now_ns += 20 * NS_PER_S;
        run_ms(200);
        set_disks(0, 0);
        run_ms(2000);
    }
    assert_nobody_reacted();
}

static void a_single_node_keeps_the_lead_and_its_producers(void **state)
{
    start(1);
    set_disks(HANGS, 0);
    run_ms(30000);
    assert_undisturbed();
    assert_int_equal(regions_node[leader].link.common.pulse.role, PULSE_KEEPS_PRODUCERS);
}

static void a_cut_between_the_regions_changes_nothing(void **state)
{
    start(NODES);
    regions_part(true);
    run_ms(30000);
    assert_undisturbed();
}

static void one_voter_and_the_standbys_are_no_majority(void **state)
{
    start(NODES);
    regions_cut_off(other, true);
    set_disks(HANGS, 0);
    run_ms(15000);
    assert_undisturbed();
}

static void a_follower_whose_disk_hangs_dismisses_nobody(void **state)
{
    start(3);
    machine[follower].write_ms = HANGS;
    run_ms(15000);
    assert_undisturbed();
}

static void the_configuration_can_forbid_a_handover(void **state)
{
    start(3);
    regions_node[leader].c->config.ignores_sick_disk = true;
    set_disks(HANGS, 0);
    run_ms(15000);
    assert_undisturbed();
}

/* Only the write of the next segment's header is lost, so the leader never trails. */
static void a_leader_that_cannot_begin_a_segment_hands_over(void **state)
{
    struct log *log;

    start(3);
    log = regions_node[leader].c->log;
    log->header_writing = true;
    assert_int_equal(propose_entry(regions_node[leader].c, proposal_new(LOG_SEAL, NULL, 0)), 0);
    run_ms(12000);
    log->header_writing = false;
    assert_true(leads(follower) || leads(other));
}

static void assert_described(unsigned n, sluice_v1_FaultKind kind, const char *words)
{
    char text[CLUSTER_DELAY_BYTES];

    assert_int_equal(node_describe_delay(regions_node[n].c, text), kind);
    assert_true(words != NULL ? strstr(text, words) != NULL : text[0] == '\0');
}

static void a_node_is_unready_until_its_hung_write_finishes(void **state)
{
    start(1);
    set_disks(HANGS, 0);
    run_ms(9500);
    assert_described(leader, FAULT_KIND(OTHER), NULL);
    run_ms(1000);
    assert_described(leader, FAULT_KIND(NO_PROGRESS), "has finished no write for 10 s");
    machine[leader].is_idle = true;
    set_disks(0, 0);
    run_ms(STEP_MS);
    assert_described(leader, FAULT_KIND(OTHER), NULL);
}

static void a_follower_that_hears_no_leader_names_its_hung_disk(void **state)
{
    start(3);
    machine[follower].write_ms = HANGS;
    run_ms(3500);
    assert_described(follower, FAULT_KIND(OTHER), "has finished no write for 3 s");
    regions_stop(leader);
    regions_stop(other);
    run_ms(5500);
    assert_described(follower, FAULT_KIND(NO_PROGRESS), "has finished no write for");
}

static void a_slow_disk_is_named_before_and_after_the_handover(void **state)
{
    start(3);
    machine[leader].is_idle = machine[other].is_idle = true;
    set_disks(200, 0);
    for (unsigned i = 0; i < 2; i++) {
        run_ms(15000);
        assert_described(leader, FAULT_KIND(DISK_SLOW), "takes 200 ms for a write");
        assert_described(follower, FAULT_KIND(OTHER), NULL);
    }
    set_disks(0, 0);
    machine[other].write_ms = 200;
    run_ms(15000);
    assert_described(leader, FAULT_KIND(OTHER), NULL);
    assert_described(other, FAULT_KIND(OTHER), "takes 200 ms for a write");
}

/* Returns for how long a worker watches a pulse that stands still, until it dismisses producers. */
static uint64_t dismissal_ms(enum pulse_role role)
{
    const struct pulse p = { .turn_ns = 1, .role = role };
    struct pulse_watch w = { 0 };
    uint64_t ms = 0;

    while (ms < WAIT_MS && !pulse_dismisses(&p, &w, ms * NS_PER_MS))
        ms += 100;
    return ms;
}

static void a_blocked_node_dismisses_sooner_if_it_was_deposed(void **state)
{
    assert_int_equal(dismissal_ms(PULSE_DEPOSED), 3000);
    assert_int_equal(dismissal_ms(PULSE_MEMBER), 10000);
    assert_int_equal(dismissal_ms(PULSE_KEEPS_PRODUCERS), WAIT_MS);
}

/* Adds samples of a link that sends 100 packets in each, and returns whether it was ever sick. */
static bool becomes_sick(struct peer_delay *d, unsigned samples, uint64_t round_trip_ms,
                         uint32_t lost, uint64_t bytes)
{
    bool was_sick = false;

    for (unsigned i = 0; i < samples; i++) {
        struct peer_sample s = d->last;

        s.round_trip_ns = round_trip_ms * NS_PER_MS;
        s.at_ns += (round_trip_ms / 1000 + 1) * NS_PER_S;
        s.tcp = (struct tcp_totals){ s.tcp.bytes + bytes, s.tcp.packets + 100, s.tcp.lost + lost };
        peer_delay_add(d, &s);
        was_sick |= d->is_sick;
    }
    return was_sick;
}

static void a_far_thin_or_lossy_link_is_sick_until_it_recovers(void **state)
{
    struct peer_delay far = { 0 }, thin = { 0 }, lossy = { 0 };

    assert_true(becomes_sick(&far, 10, 800, 0, 1000));
    assert_true(becomes_sick(&thin, 3, 6000, 0, 1500000));
    assert_true(becomes_sick(&lossy, 10, 1, 20, 1000));
    assert_true(becomes_sick(&far, 11, 60, 0, 1000));
    assert_false(far.is_sick);
}

static void distance_bursts_pauses_and_load_make_no_link_sick(void **state)
{
    struct peer_delay d = { 0 };

    for (unsigned i = 0; i < 10; i++) {
        assert_false(becomes_sick(&d, 8, 900, 15, 1000));
        assert_false(becomes_sick(&d, 10, 200, 2, 1000));
        assert_false(becomes_sick(&d, 1, 25000, 0, 1000));
        assert_false(becomes_sick(&d, 10, 60, 0, 1000));
    }
    assert_false(becomes_sick(&d, 100, 900, 0, 10000000));
    d.last.is_busy = true;
    assert_false(becomes_sick(&d, 100, 900, 0, 1000));
}

#define TEST(name) cmocka_unit_test_teardown(name, regions_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_leader_whose_disk_hangs_hands_over_and_later_follows),
        TEST(without_a_transfer_its_silence_causes_an_election),
        TEST(a_slow_leader_hands_over_again_with_backoff),
        TEST(a_transfer_avoids_a_slow_voter_until_it_recovers),
        TEST(a_slow_voter_gets_the_lead_if_no_other_answers),
        TEST(a_load_that_follows_the_lead_moves_it_ever_less),
        TEST(short_slow_phases_do_not_add_up),
        TEST(equally_slow_disks_change_nothing),
        TEST(disks_that_hang_one_after_the_other_change_nothing),
        TEST(an_overload_that_queues_at_the_leader_changes_nothing),
        TEST(paused_processes_do_not_blame_their_disks),
        TEST(a_single_node_keeps_the_lead_and_its_producers),
        TEST(a_cut_between_the_regions_changes_nothing),
        TEST(one_voter_and_the_standbys_are_no_majority),
        TEST(a_follower_whose_disk_hangs_dismisses_nobody),
        TEST(the_configuration_can_forbid_a_handover),
        TEST(a_leader_that_cannot_begin_a_segment_hands_over),
        TEST(a_node_is_unready_until_its_hung_write_finishes),
        TEST(a_follower_that_hears_no_leader_names_its_hung_disk),
        TEST(a_slow_disk_is_named_before_and_after_the_handover),
        cmocka_unit_test(a_blocked_node_dismisses_sooner_if_it_was_deposed),
        cmocka_unit_test(a_far_thin_or_lossy_link_is_sick_until_it_recovers),
        cmocka_unit_test(distance_bursts_pauses_and_load_make_no_link_sick),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
