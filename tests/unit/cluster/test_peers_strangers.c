/*
 * test_peers_strangers.c - three nodes in one process, and a connection of the test's own: who is
 * no member, or has said nothing yet, and what it is told.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <arpa/inet.h>
#include <errno.h>
#include <pb_decode.h>
#include <pb_encode.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cluster/wire/handshake.h"
#include "cluster/raft/consensus.h"
#include "cluster/peers/peer.h"
#include "cluster/repair/repair.h"
#include "cluster/wire/peer_fetch.h"
#include "tests/lib/peers_rig.h"

/* The end of a stopped node's io_uring interrupts this thread. The kernel restarts poll() then, but
 * not a recv() with a timeout. */
static void receive(int fd, void *ret, size_t n)
{
    for (ssize_t at = 0, got; (size_t)at < n; at += got) {
        assert_int_equal(poll(&(struct pollfd){ fd, POLLIN, 0 }, 1, WAIT_NS / NS_PER_MS), 1);
        got = recv(fd, (char *)ret + at, n - (size_t)at, MSG_DONTWAIT);
        if (got <= 0)
            fail_msg("the connection ends: %s", got < 0 ? strerror(errno) : "it is closed");
    }
}

static struct sockaddr_in place_of(int i)
{
    return (struct sockaddr_in){
        .sin_family = AF_INET,
        .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
        .sin_port = htons((uint16_t)strtoul(strchr(rig_peering[i].listen, ':') + 1, NULL, 10)),
    };
}

/* Node n says that it is of that cluster (NULL: of none) and epoch. */
static void node_says(int fd, int i, uint16_t n, const uint8_t cluster_id[16], uint64_t epoch)
{
    struct hello h = { .magic = HANDSHAKE_MAGIC,
                       .version_min = PEER_VERSION_MIN,
                       .version_max = PEER_VERSION_MAX,
                       .directory_id = { 9 },
                       .process = 9,
                       .connection = 1,
                       .node = n,
                       .dialled = (uint16_t)(i + 1),
                       .epoch = epoch,
                       .region = 1,
                       .unix_s = clock_unix_ns() / NS_PER_S };
    const struct sockaddr_in a = place_of(i);
    uint8_t frame[HANDSHAKE_FRAME_MAX] __attribute__((aligned(8)));
    int bytes;

    if (cluster_id != NULL)
        memcpy(h.cluster_id, cluster_id, sizeof h.cluster_id);
    assert_int_equal(connect(fd, (struct sockaddr *)&a, sizeof a), 0);
    bytes = handshake_put_hello(frame, sizeof frame, &h);
    assert_int_equal(send(fd, frame, (size_t)bytes, 0), bytes);
}

static void stranger_says(int fd, int i, const uint8_t cluster_id[16], uint64_t epoch)
{
    node_says(fd, i, 9, cluster_id, epoch);
}

static struct peer_header *receive_frame(int fd)
{
    static uint8_t frame[2048] __attribute__((aligned(8)));
    struct peer_header *head = (void *)frame;

    receive(fd, frame, PEER_HEADER_BYTES);
    assert_in_range(head->body_bytes, 0, sizeof frame - PEER_HEADER_BYTES);
    if (head->body_bytes > 0)
        receive(fd, frame + PEER_HEADER_BYTES, head->body_bytes);
    return head;
}

static void stranger_is_welcome(int fd) { assert_int_equal(receive_frame(fd)->type, PEER_WELCOME); }

static int dial_as_stranger(int i)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    stranger_says(fd, i, NULL, 0);
    stranger_is_welcome(fd);
    return fd;
}

/* Returns the status of the reply; frames as in peer_call.c. */
static int call(int fd, const sluice_v1_NodeRequest *request, sluice_v1_NodeReply *ret)
{
    uint64_t frame[512] = { 0 };
    struct peer_header *head = (void *)frame;
    uint64_t *body = frame + PEER_HEADER_BYTES / sizeof *frame;
    pb_ostream_t out = pb_ostream_from_buffer((uint8_t *)(body + 2), sizeof frame - 48);
    pb_istream_t in;
    uint32_t word[2];

    assert_true(pb_encode(&out, sluice_v1_NodeRequest_fields, request));
    body[0] = 1;
    body[1] = out.bytes_written;
    peer_frame_put(frame, PEER_CALL, 1, (uint32_t)(16 + ((out.bytes_written + 7) & ~7ull)), 0);
    assert_true(send(fd, frame, PEER_HEADER_BYTES + head->head_bytes, 0) > 0);
    receive(fd, head, PEER_HEADER_BYTES);
    assert_int_equal(head->type, PEER_REPLY);
    assert_in_range(head->head_bytes, 16, sizeof frame - PEER_HEADER_BYTES);
    receive(fd, body, head->head_bytes);
    memcpy(word, &body[1], sizeof word);
    in = pb_istream_from_buffer((uint8_t *)(body + 2), word[1]);
    assert_true(pb_decode(&in, sluice_v1_NodeReply_fields, ret));
    return (int)word[0];
}

static void who_is_not_a_member_changes_nothing(void **state)
{
    sluice_v1_NodeRequest r = { .which_body = sluice_v1_NodeRequest_status_tag };
    sluice_v1_NodeReply reply = sluice_v1_NodeReply_init_zero;
    struct cluster_status before, after;
    int lead, fd;

    (void)state;
    peers_rig_start();
    peers_rig_found(0);
    lead = peers_rig_leader();
    fd = dial_as_stranger(lead);
    assert_int_equal(call(fd, &r, &reply), 0);
    assert_int_equal(reply.status.leader, lead + 1);
    cluster_status(rig_app[lead].cluster, &before);
    r.which_body = sluice_v1_NodeRequest_barrier_tag;
    assert_int_equal(call(fd, &r, &reply), -EACCES);
    assert_non_null(strstr(reply.sentence, "not a member"));
    r.which_body = sluice_v1_NodeRequest_setting_tag;
    r.body.setting = (sluice_v1_Setting){ .key = "skew.past_ms", .value = "1" };
    assert_int_equal(call(fd, &r, &reply), -EACCES);
    r.which_body = sluice_v1_NodeRequest_membership_tag;
    r.body.membership =
        (sluice_v1_MembershipRequest){ .kind = sluice_v1_MembershipRequest_Kind_TRANSFER };
    assert_int_equal(call(fd, &r, &reply), -EACCES);
    close(fd);
    cluster_status(rig_app[lead].cluster, &after);
    assert_int_equal(after.state, CLUSTER_LEADER);
    assert_int_equal(after.last_index, before.last_index);
}

static void there_is_no_node_0(void **state)
{
    sluice_v1_NodeStatus self;
    int lead;

    (void)state;
    peers_rig_start();
    peers_rig_found(0);
    lead = peers_rig_leader();
    assert_int_equal(cluster_self(rig_app[lead].cluster, &self, NULL), 0);
    for (int i = 0; i < NODES; i++) {
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

        node_says(fd, i, 0, self.cluster_id, 0);
        assert_int_equal(receive_frame(fd)->type, PEER_REFUSE);
        close(fd);
    }
    peers_rig_blocks(lead, 10, 0);
}

/* It was taken out, say, and has its certificate still. A follower lets it in, since it might lag
 * behind; but it hears its leader. */
static void a_stranger_s_vote_disturbs_nobody(void **state)
{
    struct raft_message m = { .type = RAFT_REQUEST_VOTE,
                              .request_vote = { .term = (1ull << CLUSTER_EPOCH_SHIFT) | 0xfffff,
                                                .candidate_id = 9,
                                                .last_log_index = 1000000,
                                                .last_log_term = (1ull << CLUSTER_EPOCH_SHIFT) | 99,
                                                .disrupt_leader = true } };
    uint8_t frame[PEER_HEADER_BYTES + PEER_HEAD_MAX] __attribute__((aligned(8)));
    struct cluster_status before, after;
    sluice_v1_NodeStatus self;
    ssize_t bytes = peer_encode(frame, sizeof frame, 1, &m);
    int lead;

    (void)state;
    assert_true(bytes > 0);
    peers_rig_start();
    peers_rig_found(0);
    lead = peers_rig_leader();
    peers_rig_together(lead);
    assert_int_equal(cluster_self(rig_app[lead].cluster, &self, NULL), 0);
    cluster_status(rig_app[lead].cluster, &before);
    for (int i = 0; i < NODES; i++) {
        sluice_v1_NodeRequest r = { .which_body = sluice_v1_NodeRequest_status_tag };
        sluice_v1_NodeReply reply = sluice_v1_NodeReply_init_zero;
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

        if (i == lead) /* says an earlier epoch first, to be let in */
            stranger_says(fd, i, self.cluster_id, 0);
        else
            stranger_says(fd, i, self.cluster_id, 1);
        stranger_is_welcome(fd);
        assert_int_equal(send(fd, frame, (size_t)bytes, 0), bytes);
        assert_int_equal(call(fd, &r, &reply), 0); /* the vote has been looked at */
        close(fd);
    }
    peers_rig_blocks(lead, 50, 0);
    cluster_status(rig_app[lead].cluster, &after);
    assert_int_equal(after.term, before.term);
    assert_int_equal(after.state, CLUSTER_LEADER);
}

/* Nor one that comes while nobody leads: a term that is the epoch's last would be the last one. */
static void a_stranger_s_term_is_not_the_last_one(void **state)
{
    struct raft_message m = { .type = RAFT_REQUEST_VOTE,
                              .request_vote = { .term = (1ull << CLUSTER_EPOCH_SHIFT) | 0xfffff,
                                                .candidate_id = 9,
                                                .last_log_index = 1000000,
                                                .last_log_term = (1ull << CLUSTER_EPOCH_SHIFT) | 99,
                                                .disrupt_leader = true } };
    uint8_t frame[PEER_HEADER_BYTES + PEER_HEAD_MAX] __attribute__((aligned(8)));
    ssize_t bytes = peer_encode(frame, sizeof frame, 1, &m);
    sluice_v1_NodeRequest r = { .which_body = sluice_v1_NodeRequest_status_tag };
    sluice_v1_NodeReply reply = sluice_v1_NodeReply_init_zero;
    sluice_v1_NodeStatus self;
    int lead, fd;

    (void)state;
    peers_rig_start();
    peers_rig_found(0);
    lead = peers_rig_leader();
    peers_rig_together(lead);
    assert_int_equal(cluster_self(rig_app[0].cluster, &self, NULL), 0);
    for (int i = 0; i < NODES; i++)
        test_app_stop(&rig_app[i]);
    test_app_start(&rig_app[0]);
    fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    stranger_says(fd, 0, self.cluster_id, 1);
    stranger_is_welcome(fd);
    assert_int_equal(send(fd, frame, (size_t)bytes, 0), bytes);
    assert_int_equal(call(fd, &r, &reply), 0); /* the vote has been looked at */
    close(fd);
    for (int i = 1; i < NODES; i++)
        test_app_start(&rig_app[i]);
    peers_rig_blocks(peers_rig_leader(), 5, 100);
}

struct serving {
    struct cluster *c;
    bool stranger;
};

static void look_at_requests(void *arg)
{
    struct serving *s = arg;

    for (unsigned i = 0; i < CLUSTER_MEMBERS_MAX; i++)
        s->stranger |= s->c->fetch->request[i].node == 9;
}

/* The request is for entries that are not written yet, so a node that takes it keeps it. */
static bool takes_a_stranger_s_fetch(int i, uint64_t epoch)
{
    uint8_t frame[PEER_HEADER_BYTES + PEER_FETCH_BYTES] __attribute__((aligned(8)));
    sluice_v1_NodeRequest r = { .which_body = sluice_v1_NodeRequest_status_tag };
    sluice_v1_NodeReply reply = sluice_v1_NodeReply_init_zero;
    struct serving s = { .c = rig_app[i].cluster };
    sluice_v1_NodeStatus self;
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    peer_fetch_put(frame + PEER_HEADER_BYTES,
                   &(struct peer_fetch){ .from = 1000, .to = 2000, .bytes = 4096 });
    peer_frame_put(frame, PEER_FETCH, 1, PEER_FETCH_BYTES, 0);
    assert_int_equal(cluster_self(s.c, &self, NULL), 0);
    stranger_says(fd, i, self.cluster_id, epoch);
    stranger_is_welcome(fd);
    assert_int_equal(send(fd, frame, sizeof frame, 0), sizeof frame);
    assert_int_equal(call(fd, &r, &reply), 0); /* the request has been looked at */
    assert_int_equal(cluster_call(s.c, look_at_requests, &s), 0);
    close(fd);
    return s.stranger;
}

/* A node without a leader may lag, and a member that it does not know yet may need its log. */
static void a_stranger_fetches_only_from_a_node_without_a_leader(void **state)
{
    int lead;

    (void)state;
    peers_rig_start();
    peers_rig_found(0);
    lead = peers_rig_leader();
    peers_rig_together(lead);
    assert_false(takes_a_stranger_s_fetch(lead, 0));
    for (int i = 0; i < NODES; i++)
        test_app_stop(&rig_app[i]);
    test_app_start(&rig_app[0]);
    assert_true(takes_a_stranger_s_fetch(0, 1));
}

/* Of these no cluster could be made, and the node would end of it. */
static void a_beginning_that_cannot_be_is_refused(void **state)
{
    sluice_v1_NodeRequest r = { .which_body = sluice_v1_NodeRequest_bootstrap_tag };
    sluice_v1_Bootstrap *b = &r.body.bootstrap;
    sluice_v1_NodeReply reply = sluice_v1_NodeReply_init_zero;
    sluice_v1_NodeStatus self;
    int fd;

    (void)state;
    peers_rig_start();
    assert_int_equal(cluster_self(rig_app[0].cluster, &self, NULL), 0);
    memset(b->cluster_id, 7, sizeof b->cluster_id);
    b->members_count = 3;
    for (unsigned i = 0; i < 3; i++) { /* the second one twice */
        struct member m = { .node = i == 0 ? 1 : 7, .port = 1, .region = 1, .host = "h" };

        memcpy(m.directory_id, self.directory_id, sizeof m.directory_id);
        m.directory_id[0] ^= i > 0;
        b->members[i] = (sluice_v1_Member){ .node = m.node, .voter = true };
        assert_null(member_format(&m, b->members[i].address));
    }
    fd = dial_as_stranger(0);
    assert_int_equal(call(fd, &r, &reply), -EINVAL);
    assert_non_null(strstr(reply.sentence, "cannot make a cluster"));
    close(fd);
    assert_int_equal(peers_rig_state(0), CLUSTER_WAITING);
}

/* Who is of no cluster may ask, and leaves when others want to come in. */
static void idle_strangers_keep_no_member_out(void **state)
{
    int fd[PEER_IN_MAX], lead, other;

    (void)state;
    peers_rig_start();
    peers_rig_found(0);
    lead = peers_rig_leader();
    other = (lead + 1) % NODES;
    test_app_stop(&rig_app[other]);
    for (unsigned i = 0; i < PEER_IN_MAX; i++)
        fd[i] = dial_as_stranger(lead);
    test_app_start(&rig_app[other]);
    peers_rig_blocks(lead, 10, 0);
    peers_rig_together(lead);
    peers_rig_blocks(other, 10, 100000); /* by a connection to the leader */
    for (unsigned i = 0; i < PEER_IN_MAX; i++)
        close(fd[i]);
}

/* Its process has no descriptor left when somebody calls: nobody is hurt, and later it answers. */
static void who_calls_when_descriptors_are_short_is_answered_later(void **state)
{
    sluice_v1_NodeRequest r = { .which_body = sluice_v1_NodeRequest_status_tag };
    sluice_v1_NodeReply reply = sluice_v1_NodeReply_init_zero;
    struct rlimit before, none;
    ssize_t answered;
    int fd, lead;

    (void)state;
    peers_rig_start();
    peers_rig_found(0);
    lead = peers_rig_leader();
    peers_rig_together(lead); /* so the nodes have opened their files and connections */
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
    fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    /* Below all but the standard streams, since the nodes may still close a descriptor. */
    none = (struct rlimit){ STDERR_FILENO + 1, before.rlim_max };
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &none), 0);
    stranger_says(fd, lead, NULL, 0);
    peers_rig_blocks(lead, 50, 0);
    answered = recv(fd, &reply, 1, MSG_DONTWAIT);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &before), 0);
    assert_int_equal(answered, -1);
    stranger_is_welcome(fd);
    assert_int_equal(call(fd, &r, &reply), 0);
    close(fd);
}

/* A node whose place was in an epoch that was given up may know only this one, and has to hear of
 * the one that there is. */
static void who_leads_lets_in_a_stranger_of_an_earlier_epoch(void **state)
{
    sluice_v1_NodeStatus self;
    int lead;

    (void)state;
    for (int i = 0; i < NODES; i++)
        rig_app[i].region = 2;
    peers_rig_start();
    peers_rig_found(0);
    lead = peers_rig_leader();
    assert_int_equal(cluster_self(rig_app[lead].cluster, &self, NULL), 0);
    assert_int_equal(self.epoch, 2);
    for (uint64_t epoch = 1; epoch <= 3; epoch++) {
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

        stranger_says(fd, lead, self.cluster_id, epoch);
        assert_int_equal(receive_frame(fd)->type, epoch < 2 ? PEER_WELCOME : PEER_REFUSE);
        close(fd);
    }
}

/* Here to one that only welcomes it: whatever else it has to say, it tells its epoch. */
static void who_has_nothing_to_say_tells_its_epoch(void **state)
{
    const struct sockaddr_in a = place_of(2);
    struct welcome w = { .magic = HANDSHAKE_MAGIC, .version = PEER_VERSION_MAX, .node = 3 };
    uint8_t frame[HANDSHAKE_FRAME_MAX] __attribute__((aligned(8)));
    sluice_v1_NodeStatus self;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), c, n;

    (void)state;
    peers_rig_start();
    peers_rig_found(0);
    peers_rig_together(peers_rig_leader());
    assert_int_equal(cluster_self(rig_app[2].cluster, &self, NULL), 0);
    memcpy(w.directory_id, self.directory_id, sizeof w.directory_id);
    test_app_stop(&rig_app[1]);
    test_app_stop(&rig_app[2]);
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){ 1 }, sizeof(int)), 0);
    assert_int_equal(bind(fd, (struct sockaddr *)&a, sizeof a), 0);
    assert_int_equal(listen(fd, 8), 0);
    c = accept4(fd, NULL, NULL, SOCK_CLOEXEC);
    for (int i = 0, pings = 0; pings < 2; i++) {
        assert_true(i < 100);
        const struct peer_header *head = receive_frame(c);

        assert_int_equal(head->epoch, 1);
        pings += head->type == PEER_PING;
        n = head->type == PEER_HELLO ? handshake_put_welcome(frame, sizeof frame, 1, &w) : 0;
        assert_int_equal(send(c, frame, (size_t)n, 0), n);
    }
    close(c);
    close(fd);
}

/* It has entry 1, and knows nothing as committed until it hears from a leader. */
static void a_beginning_is_known_before_anybody_leads(void **state)
{
    sluice_v1_NodeRequest r = { .which_body = sluice_v1_NodeRequest_status_tag };
    sluice_v1_NodeReply reply = sluice_v1_NodeReply_init_zero;
    int fd;

    (void)state;
    peers_rig_start();
    peers_rig_found(0);
    peers_rig_together(peers_rig_leader());
    for (int i = 0; i < NODES; i++)
        test_app_stop(&rig_app[i]);
    test_app_start(&rig_app[2]);
    fd = dial_as_stranger(2);
    assert_int_equal(call(fd, &r, &reply), 0);
    assert_string_equal(reply.status.role, "follower");
    assert_int_equal(reply.status.leader, 0);
    assert_false(reply.status.has_bootstrap); /* which is read from the disk, for who asks */
    r.body.status.beginning = true;
    assert_int_equal(call(fd, &r, &reply), 0);
    assert_true(reply.status.has_bootstrap);
    assert_int_equal(reply.status.bootstrap.members_count, NODES);
    close(fd);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, peers_rig_setup, peers_rig_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(who_is_not_a_member_changes_nothing),
        TEST(there_is_no_node_0),
        TEST(a_stranger_s_vote_disturbs_nobody),
        TEST(a_stranger_s_term_is_not_the_last_one),
        TEST(a_stranger_fetches_only_from_a_node_without_a_leader),
        TEST(a_beginning_that_cannot_be_is_refused),
        TEST(idle_strangers_keep_no_member_out),
        TEST(who_leads_lets_in_a_stranger_of_an_earlier_epoch),
        TEST(who_calls_when_descriptors_are_short_is_answered_later),
        TEST(who_has_nothing_to_say_tells_its_epoch),
        TEST(a_beginning_is_known_before_anybody_leads),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
