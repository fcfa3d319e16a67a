/*
 * test_rules_largest.c - the largest state of rules gets through a checkpoint, a base, and the
 * connections to new members: real nodes with their threads and stores, on loopback.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cluster/core.h"
#include "cluster/disk/base.h"
#include "cluster/wire/peer_frame.h"
#include "deliver/bus.h"
#include "tests/lib/daemon.h"
#include "tests/lib/rules_rig.h"
#include "tests/lib/test_app.h"

#define NODES   3u
#define WAIT_NS (120 * NS_PER_S)

static struct test_app app[NODES]; /* for their directories and links */
static struct store *store[NODES];
static struct cluster_peering peering[NODES];
static struct cluster_rules *const t = &rules_rig.t;

static void on_settings(void *arg, const struct settings *s) {}

static void on_failed(void *arg, const char *sentence)
{
    fprintf(stderr, "a node has failed: %s\n", sentence);
    _exit(1);
}

static void start(unsigned i, bool has_peers)
{
    static char dedupe_dir[NODES][80];
    const struct store_config of_store = { .dir = dedupe_dir[i],
                                           .dedupe_memory_bytes_max = DEDUPE_MEMORY_BYTES_MIN,
                                           .on_settings = on_settings,
                                           .failed = on_failed };
    const struct cluster_config config = {
        .dir = app[i].dir,
        .node = (uint16_t)(i + 1),
        .region = 1,
        .peering = has_peers ? &peering[i] : NULL,
        .segment_age_ns_max = 3600 * NS_PER_S,
        .log = { .segment_bytes = 1 << 20, .writes_max = 8, .mark_idle_ms = 1000 },
        .link = &app[i].link,
        .links = 1,
    };
    char error[LOG_ERROR_BYTES] = "";
    struct cluster_app a;

    snprintf(dedupe_dir[i], sizeof dedupe_dir[i], "%s/dedupe", app[i].dir);
    if (has_peers)
        snprintf(peering[i].listen, sizeof peering[i].listen, "127.0.0.1:%u", daemon_port_free());
    peering[i].user_timeout_ms = 60000;
    assert_int_equal(store_init(&store[i], &of_store), 0);
    store_app(store[i], &a);
    a.failed = on_failed;
    if (cluster_start(&app[i].cluster, &config, &a, error) < 0)
        fail_msg("node %u does not start: %s", i + 1, error);
    assert_int_equal(store_start(store[i]), 0);
}

static void stop(unsigned i)
{
    test_app_stop(&app[i]);
    store_fini(store[i]);
    store[i] = NULL;
}

static uint64_t commit(const struct rule_entry *e)
{
    char sentence[LOG_ERROR_BYTES];
    const int64_t index = bus_commit(app[0].cluster, e, WAIT_NS, sentence);

    if (index < 0)
        fail_msg("%s", sentence);
    if (t->n < CLUSTER_RULES_MAX) { /* costs less than a thousand copies */
        const struct log_record r = { .index = (uint64_t)index,
                                      .term = (uint64_t)RULES_RIG_EPOCH << CLUSTER_EPOCH_SHIFT,
                                      .payload_bytes = (uint32_t)e->bytes };

        rules_apply(t, &r, e->data);
    } else {
        assert_int_equal(bus_copy_rules(app[0].cluster, store[0], t), 0);
    }
    return (uint64_t)index;
}

/* Each text and each count is as long as it can be. */
static void add_news(const sluice_v1_RuleState *rule)
{
    const uint64_t most = UINT64_MAX;
    sluice_v1_RuleProgress p = { .rule = rule->id,
                                 .has_counts = true,
                                 .counts = { .delivered = most,
                                             .failures = most,
                                             .failed = most,
                                             .compensated = most,
                                             .redriven = most },
                                 .has_health = true,
                                 .health = { 1, true, "", most, most, 0 } };
    sluice_v1_RuleAlarm a = { rule->id, 2, UINT32_MAX, most, "", true, rule->changed };

    memset(p.health.error, 'e', sizeof p.health.error - 1);
    memset(a.summary, 's', sizeof a.summary - 1);
    rules_rig_add(PART_PROGRESS, &p);
    rules_rig_add(PART_ALARM, &a);
}

static void fill(void)
{
    for (unsigned i = 0; i < CLUSTER_RULES_MAX; i++) {
        const int bytes =
            (int)((CLUSTER_RULES_TEXT_BYTES - t->text_bytes) / (CLUSTER_RULES_MAX - i));
        char name[RULE_NAME_MAX + 1], text[600];

        snprintf(name, sizeof name, "%048u", i);
        assert_int_equal(snprintf(text, sizeof text, "%0*u", bytes, i), bytes);
        rules_rig_set(name, text);
    }
    for (unsigned i = 0; i < CLUSTER_RULES_MAX; i += 25) {
        rules_rig_progress();
        for (unsigned k = i; k < i + 25; k++)
            add_news(&t->rule[k]);
        rules_rig_apply(&rules_rig.entry);
    }
    rules_rig_fill_rows(t->rule[999].id, CLUSTER_LETTER_ROWS_MAX / 2);
    rules_rig_fill_rows(t->rule[0].id, CLUSTER_LETTER_ROWS_MAX / 2);
    assert_true(t->n == 1000 && t->text_bytes == 512 << 10 && t->rows == 16384);
}

static struct cluster_status status_of(unsigned i)
{
    struct cluster_status s;

    cluster_status(app[i].cluster, &s);
    return s;
}

/* Adds entries that have no effect, until there is a checkpoint behind that index. */
static void fill_segment(uint64_t index)
{
    const uint64_t until_ns = clock_monotonic_ns() + WAIT_NS;
    char sentence[LOG_ERROR_BYTES];

    rules_rig_change(&(sluice_v1_RuleChange){ .kind = sluice_v1_RuleChange_Kind_DROP });
    while (status_of(0).checkpoint_index <= index) {
        assert_true(clock_monotonic_ns() < until_ns);
        assert_true(bus_commit(app[0].cluster, &rules_rig.entry, WAIT_NS, sentence) > 0);
    }
}

struct look {
    struct cluster *c;
    struct log_base base; /* index 0: there is none */
};

static void look_at_base(void *arg)
{
    struct look *l = arg;

    if (l->c->disk != NULL && base_read(l->c->disk, &l->base) >= 0)
        free(l->base.state);
}

/* Returns its size. */
static size_t wait_for_base(unsigned i, uint64_t index)
{
    const uint64_t until_ns = clock_monotonic_ns() + WAIT_NS;
    struct look l = { .c = app[i].cluster };

    while (cluster_call(l.c, look_at_base, &l) == 0 && l.base.at.index < index) {
        assert_true(clock_monotonic_ns() < until_ns);
        (void)poll(NULL, 0, 20);
    }
    assert_true(l.base.at.index >= index);
    return l.base.bytes;
}

static void assert_has_all(unsigned i, uint64_t index)
{
    static struct cluster_rules there;

    assert_int_equal(cluster_wait(app[i].cluster, index, WAIT_NS), 0);
    assert_int_equal(bus_copy_rules(app[i].cluster, store[i], &there), 0);
    rules_rig_assert_same(t, &there);
}

static void add_members(void)
{
    sluice_v1_NodeRequest r = { .which_body = sluice_v1_NodeRequest_membership_tag };
    sluice_v1_MembershipRequest *m = &r.body.membership;
    sluice_v1_NodeReply reply;

    m->kind = sluice_v1_MembershipRequest_Kind_ADD_ALL;
    for (unsigned i = 1; i < NODES; i++, m->all_count++) {
        start(i, true);
        m->all[m->all_count].node = i + 1;
        memcpy(m->all[m->all_count].address, peering[i].listen, sizeof peering[i].listen);
    }
    if (cluster_ask(app[0].cluster, &r, WAIT_NS, &reply) < 0)
        fail_msg("%s", reply.sentence);
}

static void the_largest_state_reaches_a_restarted_node_and_new_members(void **state)
{
    char sentence[LOG_ERROR_BYTES];
    uint64_t last, checkpoint;
    int64_t begins;

    for (unsigned i = 0; i < NODES; i++)
        test_app_init(&app[i]);
    rules_rig_setup(state);
    rules_rig.commit = commit;
    start(0, false);
    fill();
    last = rules_rig.index;
    fill_segment(last);
    checkpoint = status_of(0).checkpoint_index;
    stop(0);
    start(0, false);
    assert_true(status_of(0).checkpoint_index >= checkpoint);
    assert_has_all(0, last);

    begins = cluster_begins(app[0].cluster, cluster_epoch(app[0].cluster, 0),
                            &(sluice_v1_Begins){ .index = checkpoint + 1 }, sentence);
    assert_true(begins > 0);
    fill_segment((uint64_t)begins);
    assert_true(wait_for_base(0, last) > PEER_POST_MAX * 3 / 2);
    stop(0);
    start(0, true);
    add_members();
    for (unsigned i = 0; i < NODES; i++) {
        (void)wait_for_base(i, last);
        assert_has_all(i, (uint64_t)begins);
    }
    for (unsigned i = 0; i < NODES; i++) {
        stop(i);
        test_app_fini(&app[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_largest_state_reaches_a_restarted_node_and_new_members),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
