/*
 * network.c - the links between the nodes: each carries messages in order, late, or breaks and
 * loses all that is under way.
 */
#include "tests/sim/sim.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/peers/peer.h"
#include "cluster/repair/repair.h"
#include "cluster/wire/peer_decoder.h"
#include "tests/sim/readback.h"

#define POST_IOVS 256u
#define PING_NS   (PEER_PING_MS * NS_PER_MS)

/* The messages that wait at their sender, because the first one needs entries from the readback. A
 * message without bytes stands for the entries of its raft.append_entries. */
static struct message *queued[NODES + 1][NODES + 1];

static void message_free(struct message *m)
{
    for (unsigned i = m->taken; i < m->entries; i++)
        proposal_free(m->entry[i]);
    if (m->decoded && m->type == PEER_INSTALL_SNAPSHOT && !m->given) {
        raft_configuration_close(&m->raft.install_snapshot.conf);
        raft_free(m->raft.install_snapshot.data.base);
    }
    free(m->bytes);
    free(m);
}

static void queue_add(unsigned from, unsigned to, struct message *m)
{
    struct message **end = &queued[from][to];

    while (*end != NULL)
        end = &(*end)->next;
    *end = m;
    sim.link[from][to].n++;
}

static struct message *queue_take(unsigned from, unsigned to)
{
    struct message *m = queued[from][to];

    queued[from][to] = m->next;
    m->next = NULL;
    sim.link[from][to].n--;
    return m;
}

void link_break(unsigned from, unsigned to)
{
    struct link *l = &sim.link[from][to];

    while (queued[from][to] != NULL)
        message_free(queue_take(from, to));
    while (l->head != NULL) {
        struct message *m = l->head;

        l->head = m->next;
        message_free(m);
    }
    l->tail = &l->head;
    l->n = 0;
    l->waits = false;
}

static struct message *message_new(const void *head, size_t bytes, const struct iovec *iov,
                                   int iovs)
{
    struct message *m = calloc(1, sizeof *m);

    for (int i = 1; i < iovs; i++)
        bytes += iov[i].iov_len;
    m->bytes = malloc(bytes);
    m->n = iovs > 0 ? iov[0].iov_len : bytes;
    memcpy(m->bytes, head, m->n);
    for (int i = 1; i < iovs; i++) {
        memcpy(m->bytes + m->n, iov[i].iov_base, iov[i].iov_len);
        m->n += iov[i].iov_len;
    }
    return m;
}

/* Delivers it after all messages that are under way on that link. */
static void transmit(unsigned from, unsigned to, struct message *m)
{
    struct link *l = &sim.link[from][to];
    uint64_t last_ns = 0;

    for (struct message *x = l->head; x != NULL; x = x->next)
        last_ns = x->due_ns;
    m->due_ns = sim.now_ns + between(50000, chance(3) ? 60 * NS_PER_MS : 2 * NS_PER_MS);
    if (region_of(from) != region_of(to))
        m->due_ns += between(sim.wan_ns / 2, sim.wan_ns);
    if (m->due_ns < last_ns)
        m->due_ns = last_ns;
    *l->tail = m;
    l->tail = &m->next;
    l->n++;
    sim.messages++;
}

static void post(unsigned from, unsigned to, const void *head, size_t bytes,
                 const struct iovec *iov, int iovs)
{
    struct message *m = message_new(head, bytes, iov, iovs);

    if (queued[from][to] != NULL)
        queue_add(from, to, m);
    else
        transmit(from, to, m);
}

/* Replaces an entry from the disk by its copy in the leader's cache, which must be the same,
 * unless rot.c has brought back an entry of another term. */
static void prefer_cached(struct sim_node *n, struct peer_entry *e)
{
    struct peer_entry copy;

    if (entry_cache_get(n->c, e->record->index, &copy) < 0 ||
        e->record->term != consensus_term(n->c, e->record->index))
        return;
    if (memcmp(copy.record, e->record, sizeof *e->record) != 0 ||
        copy.payload_crc != e->payload_crc ||
        memcmp(copy.payload, e->payload, e->record->payload_bytes) != 0)
        violation("node %u has a wrong copy of entry %" PRIu64, number_of(n), e->record->index);
    *e = copy;
}

/* Takes an entry from the same places as peer_out.c. */
static int entry_find(struct sim_node *n, uint64_t index, struct peer_entry *ret)
{
    int e = -ENOENT;

    if (!entry_in_memory(n->c, index) && entry_cache_get(n->c, index, ret) < 0)
        e = readback_get(n->c, index, ret);
    return e == -ENOENT ? entry_get(n->c, index, ret) : e;
}

/* Sends as many messages as the entries need, and leaves the unsent ones in *rest. Each entry is
 * copied, because reading the next one invalidates it. Returns 0, -EINPROGRESS or -EILSEQ. */
static int send_entries(struct sim_node *n, unsigned to, struct raft_append_entries *rest)
{
    static alignas(8) uint8_t buf[PEER_APPEND_BUF(PEER_ENTRIES_MAX)];
    static uint8_t payload[PEER_ENTRIES_MAX][LOG_RECORD_BYTES_MAX];
    static struct log_record record[PEER_ENTRIES_MAX];
    static struct peer_compressor compressor = { .level = 1 };
    struct peer_entry entry[PEER_ENTRIES_MAX];
    struct iovec iov[PEER_ENTRIES_MAX + 1];

    do {
        struct raft_append_entries a = *rest;
        unsigned many = a.n_entries < PEER_ENTRIES_MAX ? a.n_entries : PEER_ENTRIES_MAX;
        int iovs;

        for (unsigned i = 0; i < many; i++) {
            struct peer_entry e;
            int rc = entry_find(n, a.prev_log_index + 1 + i, &e);

            if (rc == -EINPROGRESS && i > 0) {
                many = i;
                break;
            }
            if (rc == -EINPROGRESS || rc == -EILSEQ)
                return rc;
            if (rc < 0)
                violation("node %u has no entry %llu to send: %s", number_of(n),
                          a.prev_log_index + 1 + i, strerror(-rc));
            prefer_cached(n, &e);
            record[i] = *e.record;
            memcpy(payload[i], e.payload, e.record->payload_bytes);
            entry[i] = (struct peer_entry){ &record[i], payload[i], e.payload_crc, 0, NULL };
            if (region_of(number_of(n)) != region_of(to))
                peer_compress(&compressor, &entry[i], false);
        }
        a.n_entries = many > 0 ? peer_entries_fit(entry, many) : 0;
        iovs = peer_encode_append_entries(buf, sizeof buf, n->c->state.term >> CLUSTER_EPOCH_SHIFT,
                                          &a, entry, iov, PEER_ENTRIES_MAX + 1);
        if (iovs < 0)
            violation("a message cannot be encoded: %s", strerror(-iovs));
        transmit(number_of(n), to, message_new(buf, iov[0].iov_len, iov, iovs));
        if (a.n_entries > 0)
            rest->prev_log_term = record[a.n_entries - 1].term;
        rest->prev_log_index += a.n_entries;
        rest->n_entries -= a.n_entries;
    } while (rest->n_entries > 0);
    return 0;
}

static void link_flush(struct sim_node *n, unsigned to)
{
    const unsigned from = number_of(n);
    int e = 0;

    while (e == 0 && queued[from][to] != NULL) {
        struct raft_append_entries *a = &queued[from][to]->raft.append_entries;

        if (queued[from][to]->bytes != NULL) {
            transmit(from, to, queue_take(from, to));
            continue;
        }
        /* As in peer_out.c, a message is lost if its entries may have left the log. */
        if (a->term == n->c->state.term &&
            (a->n_entries == 0 ||
             (consensus_leads(n->c) && a->prev_log_index >= n->c->config.log.base.index)))
            e = send_entries(n, to, a);
        if (e == 0)
            message_free(queue_take(from, to));
    }
    if (e == -EILSEQ) /* damaged, so the connection ends */
        link_break(from, to);
}

void links_flush(struct sim_node *n)
{
    for (unsigned to = 1; to <= NODES; to++)
        link_flush(n, to);
}

int sim_send(void *arg, const struct raft_message *raft)
{
    static alignas(8) uint8_t buf[PEER_HEADER_BYTES + PEER_HEAD_MAX];
    struct sim_node *n = arg;
    unsigned from = number_of(n), to = (unsigned)raft->server_id;
    struct link *l = &sim.link[from][to];
    ssize_t bytes;

    assert(to >= 1 && to <= NODES && to != from);
    if (raft->type == RAFT_APPEND_ENTRIES) {
        bool *has_voted = sim.has_voted[n->c->state.term >> CLUSTER_EPOCH_SHIFT];

        has_voted[region_of(from)] = true;
        has_voted[region_of(to)] |= guard_votes_in(&n->c->raft.configuration, to) ||
                                    to == n->c->raft.leader_state.promotee_id;
    }
    if (raft->type == RAFT_APPEND_ENTRIES_RESULT && raft->append_entries_result.rejected == 0 &&
        raft->append_entries_result.last_log_index > log_persisted_index(n->c->log))
        violation("node %u promises entry %llu, but has only %" PRIu64 " durably", from,
                  raft->append_entries_result.last_log_index, log_persisted_index(n->c->log));
    if (l->n == LINK_MAX || sim.now_ns < l->blocked_ns || sim.node[to].c == NULL ||
        (!sim.healing && draw(2000) == 0))
        link_break(from, to);
    if (sim.now_ns < l->blocked_ns || sim.node[to].c == NULL)
        return 0;
    if (raft->type == RAFT_APPEND_ENTRIES) {
        struct message *m = calloc(1, sizeof *m);

        m->raft = *raft;
        queue_add(from, to, m);
        link_flush(n, to);
        return 0;
    }
    bytes = peer_encode(buf, sizeof buf, n->c->state.term >> CLUSTER_EPOCH_SHIFT, raft);
    if (bytes < 0)
        violation("a message of type %d cannot be encoded: %s", raft->type, strerror((int)-bytes));
    post(from, to, buf, (size_t)bytes, NULL, 0);
    return 0;
}

int sim_post(void *arg, const struct node_post *p)
{
    static alignas(8) uint8_t header[PEER_HEADER_BYTES];
    struct sim_node *n = arg;
    struct link *l = &sim.link[number_of(n)][p->to];
    struct iovec iov[POST_IOVS + 1] = { { header, sizeof header } };

    assert(p->to >= 1 && p->to <= NODES && p->to != number_of(n) && p->iovs <= POST_IOVS);
    if (p->type == PEER_REGION) /* and it may give up its place in the same turn */
        region_check(n);
    if (l->n >= LINK_MAX / 2 || sim.now_ns < l->blocked_ns || sim.node[p->to].c == NULL)
        return -EAGAIN;
    memcpy(iov + 1, p->iov, p->iovs * sizeof *iov);
    peer_frame_put_post(header, p->type, n->c->state.term >> CLUSTER_EPOCH_SHIFT, p->iov, p->iovs);
    post(number_of(n), p->to, header, sizeof header, iov, (int)p->iovs + 1);
    return 0;
}

/* Decodes it from its bytes, in pieces. */
static void decode(struct message *m, unsigned from)
{
    static struct peer_decoder d; /* for as long as the process lives */
    const struct peer_message *got;
    size_t at = 0;
    int e = d.head == NULL ? peer_decoder_init(&d, &proposal_memory, PEER_TYPES_WELCOMED) : 0;

    while (e == 0) {
        void *to;
        size_t want = peer_decoder_want(&d, &to), piece = between(1, 4096);

        if (want > piece)
            want = piece;
        if (want == 0 || want > m->n - at)
            violation("a message of %zu bytes ends early, at %zu", m->n, at);
        memcpy(to, m->bytes + at, want);
        at += want;
        e = peer_decoder_got(&d, want);
    }
    if (e < 0 || at != m->n)
        violation("a message of node %u cannot be decoded: %s", from, peer_decoder_error(&d));
    got = peer_decoder_message(&d);
    m->type = (enum peer_type)got->frame.type;
    m->epoch = got->frame.epoch;
    m->raft = got->raft;
    m->raft.server_id = from;
    m->raft.server_address = "";
    if (m->type == PEER_APPEND_ENTRIES) {
        m->entries = m->raft.append_entries.n_entries;
        for (unsigned i = 0; i < m->entries; i++)
            m->entry[i] = (struct proposal *)got->write[i];
    }
    if (m->type == PEER_INSTALL_SNAPSHOT && peer_snapshot_take(&m->raft.install_snapshot, got) != 0)
        violation("no memory");
    m->decoded = true;
}

static bool has_as_member(unsigned node, unsigned other)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    int n = consensus_newest_members(sim.node[node].c, m);

    return n > 0 && members_find(m, (unsigned)n, (uint16_t)other) != NULL;
}

/* Tells the node's epoch to a member, or to a node that has it as a member and has connected to
 * it. The latter also learns what its clock shows. */
static void ping(unsigned from, unsigned to)
{
    struct cluster *c = sim.node[from].c, *other = sim.node[to].c;

    if (from == to || c == NULL || other == NULL || sim.now_ns < sim.link[from][to].blocked_ns ||
        sim.now_ns < sim.node[from].stopped_ns || sim.now_ns < sim.node[to].stopped_ns)
        return;
    if (has_as_member(to, from))
        log_time_heard(other, (uint16_t)from, node_unix_ns(c));
    if (c->state.term <= other->state.term)
        return;
    if (!has_as_member(from, to) && !has_as_member(to, from))
        return;
    (void)recovery_hears(other, (uint16_t)from, PEER_PING, c->state.term >> CLUSTER_EPOCH_SHIFT);
    sim.node[to].turn_ns = sim.now_ns;
}

/* All members are connected to each other, even if they have nothing to send. */
static void ping_all(void)
{
    if (sim.now_ns < sim.ping_ns)
        return;
    sim.ping_ns = sim.now_ns + PING_NS;
    for (unsigned from = 1; from <= sim.nodes; from++) {
        for (unsigned to = 1; to <= sim.nodes; to++)
            ping(from, to);
    }
}

void deliver(unsigned from, unsigned to)
{
    struct link *l = &sim.link[from][to];
    struct sim_node *n = &sim.node[to];
    struct message *m = l->head;
    unsigned taken;
    int e;

    if (sim.now_ns < l->blocked_ns) {
        link_break(from, to);
        return;
    }
    if (!m->decoded)
        decode(m, from);
    repair_introduced(n->c, (uint16_t)from); /* by the HELLO of its connection */
    ping_all();
    clock_greet(from, to);
    if (!recovery_hears(n->c, (uint16_t)from, m->type, m->epoch)) {
        e = 0;
    } else if (m->type >= PEER_POST_FIRST) {
        e = node_receive(n->c, (uint16_t)from, m->type, m->bytes + PEER_HEADER_BYTES,
                         m->n - PEER_HEADER_BYTES);
    } else {
        m->given = true;
        if (m->arrived_ms == 0)
            m->arrived_ms = node_now_ns(n->c) / NS_PER_MS;
        e = consensus_receive(n->c, &m->raft, m->arrived_ms, m->entry + m->taken, &taken);
        m->taken += taken;
    }
    if (e == -EAGAIN) {
        l->waits = true;
        if (n->disk_ns == UINT64_MAX)
            n->disk_ns = sim.now_ns + NS_PER_MS;
        return;
    }
    if (e == -EBADMSG)
        violation("node %u does not believe node %u", to, from);
    if (!machine_check(n, e))
        return; /* with its links */
    l->head = m->next;
    if (l->head == NULL)
        l->tail = &l->head;
    l->n--;
    message_free(m);
    machine_run(n);
}
