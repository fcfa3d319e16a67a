/*
 * test_peers.c - three nodes in one process, over real connections on loopback: a cluster is made,
 * takes blocks, loses its leader, and gets it back.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/log/segment.h"
#include "cluster/peers/peer_internal.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/peers_rig.h"

#define BRIEF_S 10u /* a slow machine must have founded its cluster by then */

static void three_nodes_become_a_cluster_and_take_blocks(void **state)
{
    int lead;

    (void)state;
    peers_rig_start();
    peers_rig_found(0);
    lead = peers_rig_leader();
    peers_rig_blocks(lead, 100, 0);
    peers_rig_together(lead);
    for (int i = 0; i < NODES; i++)
        assert_true(rig_app[i].seen[999] <= 1);
    peers_rig_found(2); /* again, elsewhere: it is there */
}

static void the_active_region_has_three_nodes(void **state)
{
    char sentence[LOG_ERROR_BYTES] = "";

    (void)state;
    rig_app[0].region = 2;
    peers_rig_start();
    assert_int_equal(cluster_found(rig_app[1].cluster, rig_member, NODES, sentence), -EINVAL);
    assert_string_equal(sentence, "in region 1, which is the active one since this node is in it, "
                                  "there are 2 of these nodes; it takes 3");
    assert_int_equal(peers_rig_state(1), CLUSTER_WAITING);
}

static void a_cluster_begins_in_its_region_s_epoch(void **state)
{
    struct cluster_status s;

    (void)state;
    for (int i = 0; i < NODES; i++)
        rig_app[i].region = 2;
    peers_rig_start();
    peers_rig_found(1);
    peers_rig_blocks(peers_rig_leader(), 3, 0);
    peers_rig_together(peers_rig_leader());
    cluster_status(rig_app[1].cluster, &s);
    assert_int_equal(s.epoch, 2);
}

static void over_tls_it_is_the_same(void **state)
{
    sluice_v1_Member listed[CLUSTER_MEMBERS_MAX];
    sluice_v1_NodeReply reply[CLUSTER_MEMBERS_MAX];
    int lead;

    (void)state;
    peers_rig_secure(3, YEAR_S);
    peers_rig_start();
    peers_rig_found(0);
    lead = peers_rig_leader();
    for (unsigned i = 0; i < 20; i++) {
        test_app_fill(&rig_app[lead], 0, 100, 2000, 100ull * i);
        test_app_submit(&rig_app[lead], 0);
        assert_int_equal(test_app_answer(&rig_app[lead])->accepted, 100);
    }
    peers_rig_together(lead);
    assert_int_equal(cluster_members(rig_app[lead].cluster, 5 * NS_PER_S, listed, reply), NODES);
    assert_true(reply[0].status.certificate_until_s > (int64_t)(clock_unix_ns() / NS_PER_S));
}

static void a_certificate_of_another_node_is_refused(void **state)
{
    char sentence[LOG_ERROR_BYTES];

    (void)state;
    peers_rig_secure(7, YEAR_S);
    peers_rig_start();
    assert_true(cluster_found(rig_app[0].cluster, rig_member, NODES, sentence) < 0);
    assert_non_null(strstr(sentence, "its certificate is that of another node"));
}

static uint64_t last_of(int i)
{
    struct cluster_status s;

    cluster_status(rig_app[i].cluster, &s);
    return s.last_index;
}

/* The others close what they have with it, in both directions, and take nothing new from it. */
static void a_node_whose_certificate_expires_is_cut_off(void **state)
{
    const uint64_t until = clock_unix_ns() + BRIEF_S * NS_PER_S;
    static sluice_v1_NodeReply reply[CLUSTER_MEMBERS_MAX];
    sluice_v1_Member listed[CLUSTER_MEMBERS_MAX];
    uint64_t first = 0, early = 0;

    (void)state;
    peers_rig_secure(3, BRIEF_S);
    peers_rig_start();
    peers_rig_found(0);
    (void)peers_rig_leader();
    peers_rig_blocks(0, 1, first);
    peers_rig_together(0);
    /* Before the expiry, a lag only means that node 3 has stalled. */
    while (clock_unix_ns() < until || last_of(0) < last_of(2) + 50) {
        assert_true(clock_unix_ns() < until + WAIT_NS);
        peers_rig_blocks(0, 1, first += 10);
        if (clock_unix_ns() < until - BRIEF_S * NS_PER_S / 4)
            early = last_of(0);
        peers_rig_pause();
    }
    assert_true(last_of(2) >= early); /* it was not cut off long before */
    assert_int_not_equal(peers_rig_leader(), 2);
    /* And who asks is told why. */
    assert_int_equal(cluster_members(rig_app[0].cluster, 5 * NS_PER_S, listed, reply), NODES);
    assert_false(reply[2].has_status);
    assert_non_null(strstr(reply[2].sentence, "there is no connection to node 3: "));
    assert_non_null(strstr(reply[2].sentence, "certificate"));
}

static void without_its_leader_it_goes_on_and_the_old_one_follows(void **state)
{
    int old, lead;

    (void)state;
    peers_rig_start();
    peers_rig_found(1);
    old = peers_rig_leader();
    peers_rig_blocks(old, 20, 0);
    test_app_stop(&rig_app[old]);
    lead = peers_rig_leader();
    assert_int_not_equal(lead, old);
    peers_rig_blocks(lead, 20, 1000);
    test_app_start(&rig_app[old]);
    peers_rig_blocks(lead, 20, 2000);
    peers_rig_together(lead);
}

/* Wherever they come from; and while the leader goes, what it had in hand goes to the next. */
static void blocks_may_come_to_any_node(void **state)
{
    int old, lead;

    (void)state;
    peers_rig_start();
    peers_rig_found(0);
    old = peers_rig_leader();
    for (int i = 0; i < NODES; i++)
        peers_rig_blocks(i, 30, 1000ull * (uint64_t)i);
    peers_rig_together(old);
    for (int i = 0; i < NODES; i++) {
        for (unsigned e = 0; e < 300; e++)
            assert_int_equal(rig_app[old].seen[1000 * i + e], 1);
    }
    for (int i = 0; i < NODES; i++) {
        for (int b = 0; b < TEST_APP_BLOCKS && i != old; b++) {
            test_app_fill(&rig_app[i], b, 10, 200,
                          5000 + 100ull * (uint64_t)(i * TEST_APP_BLOCKS + b));
            test_app_submit(&rig_app[i], b);
        }
    }
    test_app_stop(&rig_app[old]);
    for (int i = 0; i < NODES; i++) {
        for (int b = 0; b < TEST_APP_BLOCKS && i != old; b++)
            assert_int_equal(test_app_answer(&rig_app[i])->accepted, 10);
    }
    lead = peers_rig_leader();
    assert_int_not_equal(lead, old);
    peers_rig_blocks(lead, 5, 9000);
    peers_rig_together(lead);
}

static _Atomic enum { DNS_WORKS, DNS_FAILS, DNS_HANGS } dns;

/* In place of the C library's, for libuv: a host with an IPv6 and an IPv4 address, of which only
 * the second is listened at. */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                struct addrinfo **ret)
{
    struct both {
        struct addrinfo a[2];
        struct sockaddr_in6 six;
        struct sockaddr_in four;
    } *both = calloc(1, sizeof *both);
    uint16_t port = htons((uint16_t)strtoul(service, NULL, 10));

    (void)hints;
    assert_string_equal(name, "both.example.org");
    assert_non_null(both);
    while (dns == DNS_HANGS)
        peers_rig_pause();
    if (dns == DNS_FAILS) {
        free(both);
        return EAI_AGAIN;
    }
    both->six = (struct sockaddr_in6){ .sin6_family = AF_INET6,
                                       .sin6_port = port,
                                       .sin6_addr = in6addr_loopback };
    both->four = (struct sockaddr_in){ .sin_family = AF_INET,
                                       .sin_port = port,
                                       .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    both->a[0] = (struct addrinfo){ .ai_family = AF_INET6,
                                    .ai_socktype = SOCK_STREAM,
                                    .ai_addr = (void *)&both->six,
                                    .ai_addrlen = sizeof both->six,
                                    .ai_next = &both->a[1] };
    both->a[1] = (struct addrinfo){ .ai_family = AF_INET,
                                    .ai_socktype = SOCK_STREAM,
                                    .ai_addr = (void *)&both->four,
                                    .ai_addrlen = sizeof both->four };
    *ret = both->a;
    return 0;
}

void freeaddrinfo(struct addrinfo *a) /* the first member of what getaddrinfo() allocated */
{
    free(a);
}

static void all_addresses_of_a_name_are_tried(void **state)
{
    (void)state;
    for (int i = 0; i < NODES; i++)
        snprintf(rig_member[i].address, sizeof rig_member[i].address, "both.example.org%s",
                 strchr(rig_peering[i].listen, ':'));
    peers_rig_start();
    peers_rig_found(0);
    peers_rig_together(peers_rig_leader());
}

static void break_connection(void *arg)
{
    const struct cluster *c = arg;

    out_lost(peers_out(c->peers, 2), NULL);
}

/* Waits until node 1 has a connection to node 2. Returns false at the deadline. */
static bool await_connection(void)
{
    const uint64_t until_ns = clock_monotonic_ns() + WAIT_NS;
    uint64_t connected_ns[CLUSTER_MEMBERS_MAX] = { 0 };
    sluice_v1_NodeStatus s;

    while (connected_ns[1] == 0 && clock_monotonic_ns() < until_ns) {
        peers_rig_pause();
        assert_int_equal(cluster_self(rig_app[0].cluster, &s, connected_ns), 0);
    }
    return connected_ns[1] != 0;
}

static void the_last_known_addresses_are_dialled_while_dns_fails_or_hangs(void **state)
{
    all_addresses_of_a_name_are_tried(state);
    assert_true(await_connection());
    for (unsigned fault = DNS_FAILS; fault <= DNS_HANGS; fault++) {
        bool is_connected;

        dns = fault;
        assert_int_equal(cluster_call(rig_app[0].cluster, break_connection, rig_app[0].cluster), 0);
        is_connected = await_connection();
        dns = DNS_WORKS;
        assert_true(is_connected);
    }
}

static atomic_bool is_blocked;

static void block(void *arg)
{
    for (is_blocked = true; is_blocked;)
        peers_rig_pause();
}

static void call_block(void *arg) { (void)cluster_call(arg, block, NULL); }
static void set_flag(void *arg) { *(bool *)arg = true; }

static void an_impatient_thread_gets_the_last_status_of_a_blocked_node(void **state)
{
    struct cluster_status before, during, after;
    struct thread blocker = { 0 };
    bool has_run = false;
    struct cluster *c;
    int e;

    peers_rig_start();
    peers_rig_found(0);
    c = rig_app[peers_rig_leader()].cluster;
    cluster_status(c, &before);
    assert_int_equal(thread_start(&blocker, "blocker", call_block, c), 0);
    while (!is_blocked)
        peers_rig_pause();
    cluster_set_impatient(true);
    cluster_status(c, &during);
    e = cluster_call(c, set_flag, &has_run);
    cluster_set_impatient(false);
    is_blocked = false;
    thread_join(&blocker);
    cluster_status(c, &after);

    assert_true(during.is_blocked && during.applied_index >= before.applied_index);
    assert_true(during.lag_ns >= PULSE_HUNG_NS && during.state != CLUSTER_LEADER);
    assert_non_null(strstr(during.unready, "has been blocked for"));
    assert_int_equal(e, -ETIMEDOUT);
    assert_false(has_run || after.is_blocked);
}

/* Makes node 1 dial the others at its own port, which refuses it, as if for ten seconds already. */
static void misdirect(void *arg)
{
    const struct cluster *c = arg;
    char host[PEER_HOST_BYTES];
    uint16_t port;

    (void)link_split(c->config.peering->listen, host, &port);
    for (uint16_t node = 2; node <= NODES; node++) {
        out_readdress(peers_out(c->peers, node), host, port);
        peers_out(c->peers, node)->seek_ns = UINT64_MAX;
        peers_out(c->peers, node)->down_ns = node_now_ns(c) - PULSE_STALLED_NS;
    }
}

static void a_node_that_cannot_dial_its_leader_is_unready(void **state)
{
    struct cluster_status s = { 0 };

    peers_rig_start();
    peers_rig_found(0);
    peers_rig_together(peers_rig_leader());
    assert_int_equal(cluster_call(rig_app[0].cluster, misdirect, rig_app[0].cluster), 0);
    for (const uint64_t until_ns = clock_monotonic_ns() + WAIT_NS; s.unready[0] == '\0';) {
        assert_true(clock_monotonic_ns() < until_ns);
        peers_rig_pause();
        cluster_status(rig_app[0].cluster, &s);
    }
    assert_non_null(strstr(s.unready, "the link from node 1 to the leader"));
}

static void members_say_what_they_are(void **state)
{
    sluice_v1_Member listed[CLUSTER_MEMBERS_MAX];
    sluice_v1_NodeReply reply[CLUSTER_MEMBERS_MAX];
    int lead, n;

    (void)state;
    peers_rig_start();
    assert_int_equal(cluster_members(rig_app[0].cluster, NS_PER_S, listed, reply), 0);
    peers_rig_found(0);
    lead = peers_rig_leader();
    peers_rig_together(lead);
    n = cluster_members(rig_app[(lead + 1) % NODES].cluster, 5 * NS_PER_S, listed, reply);
    assert_int_equal(n, NODES);
    for (int i = 0; i < n; i++) {
        if (!reply[i].has_status)
            fail_msg("node %u: %s", listed[i].node, reply[i].sentence);
        assert_int_equal(reply[i].status.node, listed[i].node);
        assert_string_equal(reply[i].status.role,
                            (int)listed[i].node == lead + 1 ? "leader" : "follower");
        assert_int_equal(reply[i].status.leader, lead + 1);
        assert_int_equal(reply[i].status.members_count, NODES);
        assert_string_equal(reply[i].status.zone, rig_peering[listed[i].node - 1].zone);
    }
}

static void a_setting_can_be_changed_at_any_node(void **state)
{
    sluice_v1_Setting s = sluice_v1_Setting_init_zero;
    char sentence[LOG_ERROR_BYTES];
    int64_t last = 0;
    int lead;

    (void)state;
    peers_rig_start();
    peers_rig_found(0);
    lead = peers_rig_leader();
    snprintf(s.key, sizeof s.key, "skew.past_ms");
    for (int i = 0; i < NODES; i++) {
        int64_t index;

        snprintf(s.value, sizeof s.value, "%d", 1000 + i);
        index = cluster_propose_setting(rig_app[i].cluster, cluster_epoch(rig_app[i].cluster, 0),
                                        &s, sentence);
        if (index < 0)
            fail_msg("node %d: %s", i + 1, sentence);
        assert_true(index > last);
        assert_true(cluster_commit_index(rig_app[i].cluster) >= (uint64_t)index);
        last = index;
    }
    peers_rig_together(lead);
}

static void what_cannot_become_a_cluster_is_refused(void **state)
{
    char sentence[LOG_ERROR_BYTES];

    (void)state;
    peers_rig_start();
    assert_int_equal(cluster_found(rig_app[0].cluster, rig_member, 2, sentence), -EINVAL);
    assert_int_equal(cluster_found(rig_app[0].cluster, rig_member + 1, 2, sentence), -EINVAL);
    snprintf(rig_member[1].address, sizeof rig_member[1].address, "nowhere");
    assert_int_equal(cluster_found(rig_app[0].cluster, rig_member, NODES, sentence), -EINVAL);
    snprintf(rig_member[1].address, sizeof rig_member[1].address, "%s", rig_member[2].address);
    assert_true(cluster_found(rig_app[0].cluster, rig_member, NODES, sentence) < 0);
    assert_non_null(strstr(sentence, "node 2"));
    for (int i = 0; i < NODES; i++)
        assert_int_equal(peers_rig_state(i), CLUSTER_WAITING);
}

/* What a node leaves that dies between the name of its first segment and its first entry. */
static void leave_empty_segment(const struct test_app *a)
{
    const struct segment s = { .epoch = 1, .first = 1, .bytes = SEGMENT_BYTES_MIN };
    const uint8_t before[SHA256_BYTES] = { 0 };
    struct segment_header h;
    char dir[128], name[SEGMENT_NAME_BYTES], path[256];
    struct disk *d;
    FILE *f;

    snprintf(dir, sizeof dir, "%s/log", a->dir);
    segment_encode(&h, &s, 0, SEGMENT_BYTES_MIN, before);
    segment_name(&s, name);
    snprintf(path, sizeof path, "%s/%s", dir, name);
    f = fopen(path, "we");
    assert_non_null(f);
    assert_int_equal(fwrite(&h, sizeof h, 1, f), 1);
    assert_int_equal(ftruncate(fileno(f), SEGMENT_BYTES_MIN), 0);
    assert_int_equal(fclose(f), 0);
    assert_int_equal(disk_real_open(&d, dir, 8), 0);
    assert_int_equal(fixture_mark_init(d, 0), 0);
    d->ops->fini(d);
}

static void one_that_died_while_it_began_waits_again(void **state)
{
    (void)state;
    test_app_start(&rig_app[0]);
    assert_int_equal(peers_rig_state(0), CLUSTER_WAITING);
    test_app_stop(&rig_app[0]);
    leave_empty_segment(&rig_app[0]);
    test_app_start(&rig_app[0]);
    assert_int_equal(peers_rig_state(0), CLUSTER_WAITING);
}

static void a_request_of_another_epoch_is_not_committed(void **state)
{
    const sluice_v1_Setting s = { .key = "gaps.wait_ms", .value = "501" };
    char sentence[LOG_ERROR_BYTES];

    (void)state;
    peers_rig_start();
    peers_rig_found(0);
    peers_rig_together(peers_rig_leader());
    for (int i = 0; i < NODES; i++) {
        struct cluster *c = rig_app[i].cluster;
        const uint64_t epoch = cluster_epoch(c, 0);

        assert_int_equal(cluster_propose_setting(c, epoch + 1, &s, sentence), -ESTALE);
        assert_int_equal(cluster_begins(c, epoch + 1, &(sluice_v1_Begins){ .index = 2 }, sentence),
                         -ESTALE);
        assert_non_null(strstr(sentence, "another epoch"));
    }
}

static void a_member_can_be_added_again_and_again(void **state)
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_membership_tag };
    sluice_v1_MembershipRequest *m = &request.body.membership;
    sluice_v1_NodeReply reply;
    sluice_v1_NodeStatus self;
    uint64_t connected[CLUSTER_MEMBERS_MAX], after[CLUSTER_MEMBERS_MAX];
    int lead;

    (void)state;
    peers_rig_start();
    peers_rig_found(0);
    lead = peers_rig_leader();
    peers_rig_together(lead);
    m->kind = sluice_v1_MembershipRequest_Kind_ADD;
    m->node = (uint32_t)((lead + 1) % NODES) + 1;
    snprintf(m->address, sizeof m->address, "%s", rig_peering[m->node - 1].listen);
    assert_int_equal(cluster_self(rig_app[lead].cluster, &self, connected), 0);
    for (int i = 0; i < 3; i++) {
        if (cluster_ask(rig_app[lead].cluster, &request, WAIT_NS, &reply) < 0)
            fail_msg("added again: %s", reply.sentence);
    }
    m->node = (uint32_t)lead + 1; /* the leader itself */
    snprintf(m->address, sizeof m->address, "%s", rig_peering[lead].listen);
    if (cluster_ask(rig_app[(lead + 1) % NODES].cluster, &request, WAIT_NS, &reply) < 0)
        fail_msg("the leader, added again: %s", reply.sentence);
    assert_int_equal(cluster_self(rig_app[lead].cluster, &self, after), 0);
    assert_memory_equal(after, connected, self.members_count * sizeof *after);
}

/* What follows is behind by a heartbeat or so, and knows it; who waits, knows nothing. */
static void how_far_a_node_is_behind_is_known(void **state)
{
    struct cluster_status s;
    uint64_t until = clock_monotonic_ns() + WAIT_NS;
    int lead;

    (void)state;
    peers_rig_start();
    cluster_status(rig_app[1].cluster, &s);
    assert_true(s.lag_ns == UINT64_MAX);
    peers_rig_found(0);
    lead = peers_rig_leader();
    peers_rig_together(lead);
    cluster_status(rig_app[lead].cluster, &s);
    assert_int_equal(s.leader, lead + 1);
    assert_int_equal(s.lag_ns, 0);
    for (int i = 0; i < NODES; i++) {
        do {
            cluster_status(rig_app[i].cluster, &s);
        } while (s.lag_ns == UINT64_MAX && clock_monotonic_ns() < until);
        assert_true(s.lag_ns < WAIT_NS);
        assert_int_equal(s.leader, lead + 1);
    }
    /* Without a leader it grows. */
    for (int i = 0; i < NODES; i++) {
        if (i != (lead + 1) % NODES)
            test_app_stop(&rig_app[i]);
    }
    do {
        peers_rig_pause();
        cluster_status(rig_app[(lead + 1) % NODES].cluster, &s);
    } while (s.lag_ns < NS_PER_S && clock_monotonic_ns() < until);
    assert_true(s.lag_ns >= NS_PER_S && s.lag_ns < WAIT_NS);
}

/* Of blocks taken here, since this start: not those of others, nor of an earlier run. */
static void own_events_are_counted_apart(void **state)
{
    struct cluster_status s;
    int lead, other;

    (void)state;
    peers_rig_start();
    peers_rig_found(0);
    lead = peers_rig_leader();
    other = (lead + 1) % NODES;
    peers_rig_blocks(lead, 5, 0);
    peers_rig_blocks(other, 3, 1000); /* forwarded */
    peers_rig_together(lead);
    cluster_status(rig_app[lead].cluster, &s);
    assert_int_equal(s.events, 80);
    assert_int_equal(s.events_own, 50);
    cluster_status(rig_app[other].cluster, &s);
    assert_int_equal(s.events, 80);
    assert_int_equal(s.events_own, 30);
    test_app_stop(&rig_app[other]);
    test_app_start(&rig_app[other]);
    assert_int_equal(cluster_wait(rig_app[other].cluster, s.commit_index, WAIT_NS), 0);
    cluster_status(rig_app[other].cluster, &s);
    assert_int_equal(s.events, 80);
    assert_int_equal(s.events_own, 0);
}

static void who_waits_for_an_answer_is_let_go_before_a_stop(void **state)
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_barrier_tag };
    sluice_v1_NodeReply reply;
    char sentence[LOG_ERROR_BYTES];

    (void)state;
    test_app_start(&rig_app[0]);
    assert_int_equal(cluster_ask(rig_app[0].cluster, &request, WAIT_NS, &reply), -ENXIO);
    cluster_interrupt(rig_app[0].cluster);
    assert_int_equal(cluster_wait(rig_app[0].cluster, 1, WAIT_NS), -ESHUTDOWN);
    assert_int_equal(cluster_found(rig_app[0].cluster, rig_member, NODES, sentence), -ESHUTDOWN);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, peers_rig_setup, peers_rig_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(three_nodes_become_a_cluster_and_take_blocks),
        TEST(the_active_region_has_three_nodes),
        TEST(a_cluster_begins_in_its_region_s_epoch),
        TEST(over_tls_it_is_the_same),
        TEST(a_certificate_of_another_node_is_refused),
        TEST(a_node_whose_certificate_expires_is_cut_off),
        TEST(blocks_may_come_to_any_node),
        TEST(without_its_leader_it_goes_on_and_the_old_one_follows),
        TEST(all_addresses_of_a_name_are_tried),
        TEST(the_last_known_addresses_are_dialled_while_dns_fails_or_hangs),
        TEST(an_impatient_thread_gets_the_last_status_of_a_blocked_node),
        TEST(a_node_that_cannot_dial_its_leader_is_unready),
        TEST(members_say_what_they_are),
        TEST(a_setting_can_be_changed_at_any_node),
        TEST(what_cannot_become_a_cluster_is_refused),
        TEST(one_that_died_while_it_began_waits_again),
        TEST(a_request_of_another_epoch_is_not_committed),
        TEST(a_member_can_be_added_again_and_again),
        TEST(how_far_a_node_is_behind_is_known),
        TEST(own_events_are_counted_apart),
        TEST(who_waits_for_an_answer_is_let_go_before_a_stop),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
