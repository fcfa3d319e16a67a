/*
 * region.c - how far the log is durable in both regions: what a receipt for REGION waits for.
 *
 * The leader computes this index from the confirmations of the members: for each region, the
 * highest index that a majority of its members has; then the lowest of these, but no more than the
 * commit index. It counts only from the leader's first own entry on. Older entries may be on
 * majorities and still be replaced by the log of another region (figure 8 of the Raft paper, where
 * the next leader comes from a failover). Once an index is durable in both regions it stays so,
 * whoever leads. So each node may rely on what it has heard, and one leader may confirm blocks that
 * another has committed.
 *
 * The leader tells the other nodes when the index grows, and repeats it, since a post may be lost
 * with its connection. It also tells whether it hears a majority of each region at all.
 *
 *   REGION   0       8         12          16
 *            | index | reaches | silent_ms |
 *
 * silent_ms: for how long it has not heard one. A node that has just started cannot know that
 * itself.
 *
 * Each node also notes since when the other region owes a confirmation. Receipts of the default
 * durability stop waiting when that has lasted too long (ingest/blocks/region_receipts.c).
 *
 * Thread: the node's. Memory: struct cluster, and what the links say to the workers. Errors: of the
 * log's configuration, which are final.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "cluster/raft/consensus.h"

#define REGIONS     2u
#define TELL_NS     (1 * NS_PER_MS)   /* between two, when it has become more */
#define REPEAT_NS   (100 * NS_PER_MS) /* when it has not */
#define BELIEVED_NS (NS_PER_S)        /* a leader that says nothing may hear nobody */

#define FIRST_ELECTIONS 2u /* timeouts in which a new leader hears whom there is to hear */

struct region_post {
    uint64_t index;
    uint32_t reaches;
    uint32_t silent_ms;
};
static_assert(sizeof(struct region_post) == 16, "sent");

/* Reads the region of each member from the engine's configuration, committed or not. */
static int region_members(struct cluster *c)
{
    const struct raft *r = &c->raft;
    struct region *g = &c->engine->region;
    struct member m[CLUSTER_MEMBERS_MAX];
    int n;

    if (g->members > 0 && g->seen_committed == r->configuration_committed_index &&
        g->seen_uncommitted == r->configuration_uncommitted_index)
        return 0;
    n = consensus_members(c, m);
    if (n < 0)
        return cluster_fail(c, n, "the members of the configuration cannot be read: %s",
                            strerror(-n));
    g->members = (unsigned)n;
    g->two = false;
    for (unsigned i = 0; i < g->members; i++) {
        g->node[i] = m[i].node;
        g->of[i] = m[i].region != 0 ? m[i].region : c->config.region; /* it has been alone */
        g->two = g->two || g->of[i] != c->config.region;
    }
    g->seen_committed = r->configuration_committed_index;
    g->seen_uncommitted = r->configuration_uncommitted_index;
    return 0;
}

/* The highest index that a majority of the region's members has; 0: the region has fewer than two
 * members, so it cannot lose one. */
static uint64_t region_match(const struct cluster *c, uint8_t region, bool *ret_heard)
{
    const struct region *g = &c->engine->region;
    uint64_t match[CLUSTER_MEMBERS_MAX];
    unsigned n = 0, heard = 0;

    for (unsigned i = 0; i < g->members; i++) {
        raft_index at = 0;
        unsigned to = n;

        if (g->of[i] != region)
            continue;
        if (g->node[i] == c->config.node)
            at = log_persisted_index(c->log);
        else
            (void)raft_match_index(&c->raft, g->node[i], &at);
        heard += g->node[i] == c->config.node || guard_healthy(c, g->node[i]);
        for (; to > 0 && match[to - 1] < at; to--) /* the highest first */
            match[to] = match[to - 1];
        match[to] = at;
        n++;
    }
    assert(n <= g->members && heard <= n);
    *ret_heard = n > 1 && heard >= n / 2 + 1;
    return n > 1 ? match[n / 2] : 0;
}

/* The value of cluster_common.region_owes_ns. */
static uint64_t region_owes_ns(const struct region *g)
{
    if (!g->is_pair)
        return 0;
    if (g->lost_ns == 0)
        return g->awaited_ns;
    return g->is_given_up ? 1 : MIN(g->lost_ns, g->awaited_ns ?: UINT64_MAX);
}

/* Tells the workers. A worker that is about to sleep either sees the news itself, or is seen to
 * hold receipts, and is woken. */
static void region_publish(struct cluster *c)
{
    /* Receipts of the epoch before the promised one are not given any more. */
    uint64_t epoch =
        state_is_promised(c) ? c->state.promised : c->state.term >> CLUSTER_EPOCH_SHIFT;
    struct cluster_common *to;

    if (c->config.links == 0)
        return;
    to = cluster_common(c->config.link);
    atomic_store_explicit(&to->region_reached, c->engine->region.reached, memory_order_relaxed);
    atomic_store_explicit(&to->region_lost_ns, c->engine->region.lost_ns, memory_order_relaxed);
    atomic_store_explicit(&to->region_is_pair, c->engine->region.is_pair, memory_order_relaxed);
    atomic_store_explicit(&to->region_owes_ns, region_owes_ns(&c->engine->region),
                          memory_order_relaxed);
    atomic_store_explicit(&to->region_epoch, epoch, memory_order_relaxed);
    atomic_store_explicit(&to->region_index, c->engine->region.index, memory_order_release);
    atomic_thread_fence(memory_order_seq_cst);
    for (uint64_t m = atomic_load_explicit(&to->holders, memory_order_relaxed); m != 0; m &= m - 1)
        wake_up(&c->config.link[__builtin_ctzll(m)].wake);
}

void region_fenced(struct cluster *c)
{
    c->engine->region.reached = false;
    c->engine->region.is_given_up |= state_is_promised(c);
    region_publish(c);
}

/* The node starts from 0 in a new epoch, until its leader speaks: that epoch's log may lack entries
 * which most of a region had (--dead), so an index may be another entry's. */
void region_opened(struct cluster *c)
{
    c->engine->region.members = 0; /* they are read anew */
    c->engine->region.index = c->engine->region.told_index = 0;
    c->engine->region.awaited_index = c->engine->region.awaited_ns = 0;
    region_changed(c);
}

/* If all members are of one region, there is no other region to lose. */
void region_changed(struct cluster *c)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    int n = members_list(c->engine->configuration, c->engine->configuration_bytes, m);
    int others = 0;

    for (int i = 0; i < n; i++)
        others += m[i].region != 0 && m[i].region != c->config.region;
    c->engine->region.is_pair = others > 1 && n - others > 1;
    if (n > 0 && others == 0)
        c->engine->region.lost_ns = 0;
    region_publish(c);
}

/* Notes the commit index, and when both regions have it, the next one. A new term begins anew,
 * because no region could confirm anything while there was no leader. */
static void region_await(struct cluster *c, uint64_t now_ns)
{
    struct region *g = &c->engine->region;
    const uint64_t before_ns = g->awaited_ns;

    if (g->is_pair && g->index < g->awaited_index && g->awaited_term == c->state.term)
        return;
    g->awaited_index = g->is_pair ? c->commit_index : 0;
    g->awaited_term = c->state.term;
    g->awaited_ns = g->index < g->awaited_index ? now_ns : 0;
    if (g->awaited_ns != before_ns && c->config.links > 0)
        atomic_store_explicit(&cluster_common(c->config.link)->region_owes_ns, region_owes_ns(g),
                              memory_order_relaxed);
}

/* lost_ns: since when, if it is not reached; 0: nobody can say. */
static void region_know(struct cluster *c, uint64_t index, bool reached, uint64_t lost_ns,
                        uint64_t now_ns)
{
    struct region *g = &c->engine->region;
    bool news = index > g->index || reached != g->reached;

    assert(lost_ns <= now_ns && (!reached || lost_ns == 0));
    if (index > g->index)
        g->index = index;
    if (reached || lost_ns != 0) {
        news = news || lost_ns != g->lost_ns;
        g->lost_ns = lost_ns;
    }
    g->reached = reached;
    g->is_given_up &= !reached;
    g->said_ns = now_ns;
    region_await(c, now_ns);
    if (news)
        region_publish(c);
}

/* Of the leader. */
static void region_count(struct cluster *c, uint64_t now_ns)
{
    uint64_t index = c->commit_index;
    bool reaches = true;

    for (uint8_t region = 1; region <= REGIONS; region++) {
        bool heard;
        uint64_t match = region_match(c, region, &heard);

        index = match < index ? match : index;
        reaches = reaches && heard;
    }
    if (index < c->lead_index)
        index = 0;
    /* A new leader has not heard anybody yet. Until it should have, the word of the leader before
     * holds. */
    if (!reaches && now_ns < c->engine->region.follows_ns +
                                 FIRST_ELECTIONS * c->raft.election_timeout * NS_PER_MS)
        reaches = c->engine->region.reached;
    region_know(c, index, reaches,
                reaches                          ? 0
                : c->engine->region.lost_ns != 0 ? c->engine->region.lost_ns
                                                 : now_ns,
                now_ns);
}

static int region_tell(struct cluster *c, uint64_t now_ns)
{
    struct region *g = &c->engine->region;
    struct region_post body = { .index = g->index, .reaches = g->reached };
    const uint64_t silent_ms = g->lost_ns > 0 ? (now_ns - g->lost_ns) / NS_PER_MS : 0;
    const struct iovec iov = { &body, sizeof body };

    assert(g->index >= g->told_index && g->two);
    body.silent_ms = silent_ms < UINT32_MAX ? (uint32_t)silent_ms : UINT32_MAX;
    g->told_index = g->index;
    g->told_ns = now_ns;
    for (unsigned i = 0; i < g->members; i++) {
        const struct node_post post = {
            .to = g->node[i], .type = PEER_REGION, .iov = &iov, .iovs = 1
        };
        int e;

        if (g->node[i] == c->config.node)
            continue;
        e = c->environment.post(c->environment.arg, &post);
        if (e < 0 && e != -EAGAIN) /* it is repeated */
            return cluster_fail(c, e, "a post to node %u: %s", g->node[i], strerror(-e));
    }
    return 1;
}

/* Events that were reported as durable in a region are on a majority of the members that it had
 * then. If members came and went one by one, that majority could be taken apart before others have
 * the events. So before each change, a majority of the present members has to have everything, also
 * what an earlier leader has reported: that was committed, so it is below this leader's first
 * entry. A region with one member promises nothing more, but that member may be the last one that
 * has what was promised. */
bool region_allows(struct cluster *c, uint8_t region, bool leaves, char *ret_why, size_t bytes)
{
    uint64_t wanted =
        c->engine->region.index > c->lead_index ? c->engine->region.index : c->lead_index;
    unsigned members = 0;
    bool heard;

    /* A majority must also know the last change: otherwise it could go on with members that it
     * knows from before. */
    if (c->raft.configuration_committed_index > wanted)
        wanted = c->raft.configuration_committed_index;
    assert(consensus_leads(c));
    if (region_members(c) < 0) /* which ends the node */
        return false;
    for (unsigned i = 0; i < c->engine->region.members; i++)
        members += c->engine->region.of[i] == region;
    if (!c->engine->region.two || (members < 2 && !leaves) ||
        (members >= 2 && region_match(c, region, &heard) >= wanted))
        return true;
    if (members < 2) {
        snprintf(ret_why, bytes,
                 "it is the last node of region %u, and has the events that were reported as "
                 "durable there; stop it, and declare it dead",
                 region);
        return false;
    }
    snprintf(ret_why, bytes, "most of region %u does not have the log to index %" PRIu64 " yet",
             region, wanted);
    return false;
}

bool region_has_two(struct cluster *c) { return region_members(c) == 0 && c->engine->region.two; }

bool region_keeps(struct cluster *c, uint64_t index)
{
    /* A node that does not lead has not counted the regions. */
    return c->engine->region.index >= index || (region_members(c) == 0 && !c->engine->region.two);
}

uint64_t region_deadline_ns(const struct cluster *c, uint64_t now_ns)
{
    const struct region *g = &c->engine->region;

    if (c->lead == LEAD_NONE || c->environment.post == NULL || !g->two)
        return UINT64_MAX;
    return g->told_ns + (g->index > g->told_index ? TELL_NS : REPEAT_NS);
}

int region_turn(struct cluster *c, uint64_t now_ns)
{
    struct region *g = &c->engine->region;
    int e;

    region_await(c, now_ns);
    if (c->lead == LEAD_NONE || c->environment.post == NULL) {
        g->members = 0; /* another leader may have another change at the same index */
        g->follows_ns = now_ns;
        if (now_ns >= g->said_ns + BELIEVED_NS)
            region_know(c, 0, false, 0, now_ns);
        return 0;
    }
    e = region_members(c);
    if (e < 0)
        return e;
    if (!g->two)
        return 0;
    region_count(c, now_ns);
    return now_ns >= region_deadline_ns(c, now_ns) ? region_tell(c, now_ns) : 0;
}

/* The leader says since when it has not heard both regions. A node that does not lead cannot know.
 * */
int region_told(struct cluster *c, uint16_t from, const void *body, size_t bytes)
{
    const struct region_post *p = body;
    const uint64_t now_ns = node_now_ns(c);
    uint64_t lost_ns = 0;

    assert(((uintptr_t)body & 7) == 0);
    if (bytes != sizeof *p || p->reaches > 1 || (p->reaches == 1 && p->silent_ms > 0))
        return -EBADMSG;
    if (c->lead != LEAD_NONE || from != consensus_leader(c))
        return 0;
    if (p->reaches == 0)
        lost_ns = p->silent_ms * NS_PER_MS < now_ns ? now_ns - p->silent_ms * NS_PER_MS : 1;
    region_know(c, p->index, p->reaches != 0, lost_ns, now_ns);
    return 0;
}
