/*
 * fetch.c - brings up a node that is too far behind for the engine, or empty: the log is the
 * snapshot.
 *
 * The engine of a leader keeps terms for a limited part of the log. A follower that is behind that
 * is sent a snapshot: its data is the digest of the chain at its last index, nothing else. The
 * follower then asks for the entries that it lacks up to there, which are all committed, appends
 * and applies them as any others, and tells the engine when it has them. A crash leaves nothing but
 * a log, and the next start continues from its end.
 *
 * Above its commit index, the follower may have entries of another leader. The chain's digest
 * before the first entry that arrives shows whether this is so. If it is, a binary search finds the
 * place where the two logs part, and the follower cuts its log there. It keeps everything before
 * that place, because a leader may have counted on this node when it committed those entries, and
 * so may both regions (region.c).
 *
 * The node that is asked sends only entries that it has applied: one post in each turn, and as many
 * bytes as it was granted. The follower grants more as it continues, so that at most FETCH_WINDOW
 * bytes wait in its memory. A post may be lost with its connection. After some silence the follower
 * therefore asks again: first the leader, then the other nodes one by one.
 *
 * Thread:  the cluster thread's.  Memory:  while it is fetched, up to FETCH_WINDOW and one post;
 * for serving, a post and a reader, from the first request on.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/report.h"
#include "cluster/raft/consensus.h"
#include "cluster/repair/readback.h"
#include "cluster/repair/repair.h"
#include "cluster/wire/peer_fetch.h"
#include "cluster/log/record.h"

#define FETCH_WINDOW     (16 << 20)
#define FETCH_PROBE      1 /* one entry: a body may go beyond what was asked for by one */
#define FETCH_GRANT_MIN  (64 << 10)
#define FETCH_POST       (256 << 10) /* a turn sends up to the entry that reaches it */
#define FETCH_SILENCE_NS (1 * NS_PER_S)
#define FETCH_RETRY_NS   (10 * NS_PER_MS) /* a post did not go */
#define FETCH_CREDIT_MAX ((int64_t)PEER_FETCH_BYTES_MAX)
_Static_assert(FETCH_POST + PEER_ENTRY_BYTES + PEER_PAYLOAD_MAX <= PEER_POST_MAX, "fits");

/* A body that was received: all checked but its place. */
struct fetched {
    struct fetched *next;
    struct peer_fetched body;
    size_t bytes;
    _Alignas(8) uint8_t copy[];
};

/* --- the node that is behind --------------------------------------------------------------------
 */

static void fetch_drop_queue(struct fetch *f)
{
    while (f->queue != NULL) {
        struct fetched *q = f->queue;

        f->queue = q->next;
        free(q);
    }
    f->tail = &f->queue;
    f->queued = f->granted = 0;
}

int fetch_begin(struct cluster *c, uint16_t from, struct raft_update *u)
{
    struct fetch *f = c->fetch;

    assert(!c->fetching && u->snapshot.chunk.len == sizeof f->digest && u->snapshot.last);
    f->to = u->snapshot.metadata;
    memcpy(f->digest, u->snapshot.chunk.base, sizeof f->digest);
    raft_free(u->snapshot.chunk.base);
    c->fetching = true;
    f->checked = f->searching = false;
    f->offered_by = from;
    f->silences = 0;
    f->ask_ns = f->retry_ns = 0;
    fetch_drop_queue(f);
    if (f->to.index <= c->commit_index)
        return cluster_fail(c, -EPROTO,
                            "engine: it wants a snapshot at index %llu, but %" PRIu64
                            " is committed here",
                            f->to.index, c->commit_index);
#ifndef PLANT_FETCH_UNCHECKED
    /* It has another entry there. */
    if (log_last_index(c->log) >= f->to.index)
        return propose_withdraw(c, f->to.index);
#endif
    return 0;
}

/* Does this node know the cluster's key? A fenced node does, too, if the part of the log that it
 * shares with the others contains the genesis. Otherwise theirs may be another one (commit.c). */
static bool knows_key(const struct cluster *c)
{
    return c->have_genesis || (c->begun && c->fenced && c->engine->genesis_index <= c->shared);
}

static uint16_t fetch_choose(const struct cluster *c)
{
    const struct raft_configuration *conf = &c->fetch->to.configuration;
    uint64_t node = c->raft.follower_state.current_leader.id;

    assert(c->fetching && !consensus_leads(c) && c->fetch->offered_by != c->config.node);
    if (c->fetch->silences > 0 && conf->n > 0)
        node = conf->servers[(c->fetch->silences - 1) % conf->n].id;
    return node == 0 || node == c->config.node ? c->fetch->offered_by : (uint16_t)node;
}

static void fetch_refill(struct cluster *c, uint64_t now_ns)
{
    struct fetch *f = c->fetch;
    uint64_t rate = c->config.fetch_bytes_per_s, past = now_ns - f->tokens_ns;
    const int64_t tokens_max = (int64_t)(rate / 4) + FETCH_GRANT_MIN;

    if (past < NS_PER_MS) /* or what is below a byte would be lost each time */
        return;
    if (past > NS_PER_S)
        past = NS_PER_S;
    f->tokens_ns = now_ns;
    f->tokens += (int64_t)((double)rate * (double)past / (double)NS_PER_S);
    if (f->tokens > tokens_max)
        f->tokens = tokens_max;
}

/* Bytes that may be asked for now. */
static int64_t fetch_grant(const struct cluster *c)
{
    const struct fetch *f = c->fetch;
    int64_t room = FETCH_WINDOW - f->granted - f->queued;

    assert(f->granted >= 0 && f->granted <= FETCH_WINDOW && f->queued >= 0);
    if (room < FETCH_WINDOW / 2)
        return 0;
    if (c->config.fetch_bytes_per_s == 0)
        return room;
    if (f->tokens < FETCH_GRANT_MIN)
        return 0;
    return room < f->tokens ? room : f->tokens;
}

uint8_t fetch_coding(const struct cluster *c) { return knows_key(c) ? FETCH_LEAN : FETCH_ZSTD; }

/* Asks from the beginning, or for more of what is already on its way. */
static int fetch_ask(struct cluster *c, uint64_t now_ns, bool more)
{
    struct fetch *f = c->fetch;
    int64_t grant = fetch_grant(c), bytes = f->searching && grant > 0 ? FETCH_PROBE : grant;
    struct peer_fetch m = { .from = f->next,
                            .to = f->searching ? f->next : f->to.index,
                            .bytes = (uint32_t)bytes,
                            .more = more,
                            .coding = fetch_coding(c) };
    uint8_t body[PEER_FETCH_BYTES] __attribute__((aligned(8)));
    struct iovec iov = { body, sizeof body };
    struct node_post post = { .type = PEER_FETCH, .iov = &iov, .iovs = 1 };
    int e;

    assert(f->next > 0 && f->next <= f->to.index && (!more || f->source != 0));
    if (bytes == 0 || now_ns < f->retry_ns)
        return 0;
    if (!more)
        f->source = fetch_choose(c);
    post.to = f->source;
    m.settled = f->source == consensus_leader(c); /* one before it may have what was cut since */
    peer_fetch_put(body, &m);
    e = c->environment.post(c->environment.arg, &post);
    if (e < 0 && e != -EAGAIN)
        return cluster_fail(c, e, "a message to node %u: %s", post.to, strerror(-e));
    if (e < 0) {
        f->retry_ns = now_ns + FETCH_RETRY_NS;
        f->silences += !more;
        return 0;
    }
    if (!more) {
        f->ask_ns = now_ns + FETCH_SILENCE_NS;
        f->silences++; /* until something comes */
    }
    f->granted += bytes;
    if (c->config.fetch_bytes_per_s != 0)
        f->tokens -= bytes;
    return 1;
}

/* The entry whose digest is wanted. The answer to a request for the next entry contains it. */
static uint64_t fetch_probe(const struct fetch *f)
{
    assert(f->searching && f->same + 1 < f->differs);
    return f->same + (f->differs - f->same) / 2;
}

static int fetch_ask_turn(struct cluster *c, uint64_t now_ns)
{
    struct fetch *f = c->fetch;

    if (f->searching && f->same + 1 == f->differs)
        return 0; /* there is no room to cut it */
    if (f->queue == NULL && now_ns >= f->ask_ns) {
        f->granted = 0;
        f->next = f->searching ? fetch_probe(f) + 1 : log_last_index(c->log) + 1;
        return f->next <= f->to.index ? fetch_ask(c, now_ns, false) : 0;
    }
    return !f->searching && f->silences == 0 && f->next <= f->to.index ? fetch_ask(c, now_ns, true)
                                                                       : 0;
}

/* Do the received entries continue our log? If not, the search for the place where the two logs
 * part begins. Returns 1, 0 if they do not, or an error. */
static int fetch_check_link(struct cluster *c, const struct fetched *q)
{
    struct fetch *f = c->fetch;
    uint8_t digest[SHA256_BYTES];

    assert(q->body.from == log_last_index(c->log) + 1);
    log_digest(c->log, digest);
#ifdef PLANT_FETCH_UNCHECKED
    f->checked = true;
    c->commit_index = log_last_index(c->log);
    return 1;
#endif
    if (memcmp(digest, q->body.before, sizeof digest) == 0) {
        f->checked = true;
        if (log_last_index(c->log) > c->commit_index)
            c->commit_index = log_last_index(c->log);
        return 1;
    }
    if (f->checked || log_last_index(c->log) <= c->commit_index)
        return cluster_fail(c, -EILSEQ,
                            "the log differs from node %u's at or before index %" PRIu64
                            ", where both are committed",
                            f->source, q->body.from - 1);
    f->searching = true;
    f->same = c->commit_index;
    f->differs = log_last_index(c->log);
#ifdef PLANT_FETCH_CUT_ALL
    f->differs = f->same + 1;
#endif
    fetch_drop_queue(f);
    f->ask_ns = 0;
    return 0;
}

/* A digest of the source has come, for an entry between f->same and f->differs. When no entry is
 * left between them, the log is cut behind f->same. Returns 0, -EAGAIN if there is no room for that
 * now, or an error. */
static int fetch_search(struct cluster *c)
{
    struct fetch *f = c->fetch;
    uint8_t digest[SHA256_BYTES];
    int e;

    assert(f->searching && f->same >= c->commit_index && f->differs <= log_last_index(c->log));
    assert(f->same < f->differs);
    if (f->queue != NULL) {
        assert(f->queue->body.from == fetch_probe(f) + 1);
        e = entry_digest(c, fetch_probe(f), digest);
        if (e < 0) /* rot: the next start mends it */
            return cluster_fail(c, e, "log: index %" PRIu64 " cannot be read: %s", fetch_probe(f),
                                strerror(-e));
        if (memcmp(digest, f->queue->body.before, sizeof digest) == 0)
            f->same = fetch_probe(f);
        else
            f->differs = fetch_probe(f);
        fetch_drop_queue(f);
        f->ask_ns = 0;
    }
    if (f->same + 1 < f->differs)
        return 0;
    if (log_cut_room(c->log, f->same + 1) == -ENOSPC) {
        f->ask_ns = node_now_ns(c) + FETCH_SILENCE_NS;
        c->engine->disk_full = true;
        return 0;
    }
    f->searching = false;
    f->checked = true; /* what is left is committed */
    f->ask_ns = 0;
    c->commit_index = f->same;
    e = propose_withdraw(c, f->same + 1);
    return e < 0 ? e : 1;
}

void fetch_same(struct cluster *c, uint64_t index)
{
    struct fetch *f = c->fetch;

    f->ask_ns = 0;
    if (f->searching && index > f->same && index < f->differs)
        f->same = index;
}

/* The last entry is there. Is this the log that was offered? */
static int fetch_check_end(struct cluster *c)
{
    uint8_t digest[SHA256_BYTES];

    assert(log_last_index(c->log) == c->fetch->to.index && c->fetch->checked);
    log_digest(c->log, digest);
#ifndef PLANT_FETCH_UNCHECKED
    if (memcmp(digest, c->fetch->digest, sizeof digest) != 0)
        return cluster_fail(c, -EILSEQ,
                            "the log that was fetched up to index %llu from node %u is not the one "
                            "that node %u has offered: the chain's digests differ",
                            c->fetch->to.index, c->fetch->source, c->fetch->offered_by);
#endif
    return 0;
}

/* Appends one entry. Returns 1, 0 if there is no room now, or an error. */
static int fetch_append(struct cluster *c, const struct log_record *r,
                        const struct peer_entry *entry)
{
    int e;

    assert(r->index <= c->fetch->to.index);
    if (r->term < log_last_term(c->log) || r->time_ns < log_last_time_ns(c->log) ||
        r->term > c->fetch->to.term)
        return cluster_fail(c, -EILSEQ,
                            "node %u has sent entry %" PRIu64 ", which is not possible there",
                            c->fetch->source, r->index);
    e = propose_fetched(c, r, entry, "fetching");
    if (e <= 0)
        return e;
    if (r->index > c->commit_index)
        c->commit_index = r->index;
    e = r->index == c->fetch->to.index ? fetch_check_end(c) : 0;
    return e < 0 ? e : 1;
}

/* Appends the received entries to the log. */
static int fetch_queue_turn(struct cluster *c)
{
    struct fetch *f = c->fetch;
    int done = 0;

    while (f->queue != NULL && !f->searching) {
        struct fetched *q = f->queue;
        struct peer_fetched rest = q->body;
        struct log_record record;
        struct peer_entry entry;
        int e = rest.done == 0 ? fetch_check_link(c, q) : 1;

        if (e <= 0)
            return e < 0 ? e : done + 1;
        while (peer_fetched_next(&rest, &record, &entry)) {
            e = fetch_append(c, &record, &entry);
            if (e <= 0)
                return e < 0 ? e : done;
            q->body = rest;
            done++;
        }
        f->queue = q->next;
        if (f->queue == NULL)
            f->tail = &f->queue;
        f->queued -= (int64_t)q->bytes;
        assert(f->queued >= 0 && (f->queue != NULL || f->queued == 0));
        free(q);
    }
    return done;
}

static bool fetch_is_whole(const struct cluster *c)
{
    uint64_t index = c->fetch->to.index;

#ifdef PLANT_FETCH_EARLY
    return log_last_index(c->log) == index;
#endif
    return log_last_index(c->log) == index && c->applied_index == index;
}

static int fetch_own_turn(struct cluster *c, uint64_t now_ns)
{
    struct fetch *f = c->fetch;
    int done = fetch_queue_turn(c), e;

    if (done >= 0 && f->searching) {
        e = fetch_search(c);
        done = e < 0 ? e : done + e;
    }
    if (done < 0)
        return done;
    assert(log_last_index(c->log) <= f->to.index || f->queue == NULL);
    if (fetch_is_whole(c)) {
        assert(f->queue == NULL);
        c->fetching = false;
        fetch_drop_queue(f);
        e = consensus_fetched(c, &f->to);
        return e < 0 ? e : done + 1;
    }
    fetch_refill(c, now_ns);
    e = fetch_ask_turn(c, now_ns);
    return e < 0 ? e : done + e;
}

/* Is this the expected answer? Answers to earlier requests, also to other nodes, may still arrive.
 */
static bool fetch_expects(const struct fetch *f, uint16_t from, const struct peer_fetched *m)
{
    return from == f->source && m->from == f->next && f->granted > 0 &&
           m->from + m->entries - 1 <= f->to.index;
}

int fetch_decompress(struct cluster *c, const void **body, size_t *bytes)
{
    struct fetch *f = c->fetch;
    int e;

    if (!peer_fetched_is_compressed(*body, *bytes))
        return 0;
    if (f->decompressed == NULL)
        f->decompressed = aligned_alloc(8, PEER_POST_MAX);
    /* The key that was known when the entries were requested. With another key, the payload does
     * not match its CRC. */
    f->decompressor.hash_key = c->have_genesis || c->begun ? c->genesis_hash_key : NULL;
    e = f->decompressed != NULL
            ? peer_fetched_decompress(&f->decompressor, *body, *bytes, f->decompressed, bytes)
            : -ENOMEM;
    *body = f->decompressed;
    return e == -ENOMEM ? cluster_fail(c, e, "fetching: out of memory") : e;
}

int fetch_received(struct cluster *c, uint16_t from, const void *body, size_t bytes)
{
    struct fetch *f = c->fetch;
    struct peer_fetched m;
    struct fetched *q;

    if (peer_fetched_get(&m, body, bytes) != NULL)
        return -EBADMSG;
    if (m.open || !c->fetching || !fetch_expects(f, from, &m))
        return 0;
    if (peer_fetched_check_payloads(&m) != NULL)
        return -EBADMSG;
    q = malloc(sizeof *q + bytes);
    if (q == NULL)
        return cluster_fail(c, -ENOMEM, "fetching: out of memory");
    assert(((uintptr_t)q->copy & 7) == 0 && (f->searching || f->next > log_last_index(c->log)));
    memcpy(q->copy, body, bytes);
    q->next = NULL;
    q->bytes = bytes;
    q->body = m;
    q->body.body = q->copy;
    q->body.before = q->copy + (m.before - (const uint8_t *)body);
    *f->tail = q;
    f->tail = &q->next;
    f->next += m.entries;
    f->queued += (int64_t)bytes;
    f->granted -= (int64_t)bytes;
    if (f->granted < 0) {
        f->tokens += f->granted;
        f->granted = 0;
    }
    f->silences = 0;
    f->ask_ns = node_now_ns(c) + FETCH_SILENCE_NS;
    return 0;
}

/* --- whom it asks -------------------------------------------------------------------------------
 */

/* Is the node in the other region? The line between the regions is what limits them, so entries are
 * compressed for it. */
static bool is_far(struct cluster *c, uint16_t node)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    int n = c->log == NULL || c->repairing ? 0 : consensus_newest_members(c, m);
    const struct member *found = n > 0 ? members_find(m, (unsigned)n, node) : NULL;

    return found != NULL && found->region != c->config.region;
}

int fetch_asked(struct cluster *c, uint16_t from, const void *body, size_t bytes)
{
    struct fetch *f = c->fetch;
    struct fetch_request *r = NULL;
    struct peer_fetch m;

    if (from == 0 || peer_fetch_get(&m, body, bytes) != NULL)
        return -EBADMSG;
    for (unsigned i = 0; i < CLUSTER_MEMBERS_MAX; i++) {
        if (f->request[i].node == from)
            r = &f->request[i];
    }
    if (m.more) {
        if (r != NULL && r->credit + m.bytes <= FETCH_CREDIT_MAX)
            r->credit += m.bytes;
        return 0;
    }
    for (unsigned i = 0; i < CLUSTER_MEMBERS_MAX && r == NULL; i++) {
        if (f->request[i].node == 0)
            r = &f->request[i];
    }
    if (r == NULL) /* there are fewer others than places, so one is of a node that has left */
        r = &f->request[f->turn % CLUSTER_MEMBERS_MAX];
    assert(m.from > 0 && m.to >= m.from && m.bytes > 0);
    *r = (struct fetch_request){
        .node = from,
        .recovers = m.recovers,
        .proves = m.proves,
        .settled = m.settled,
        .coding = c->config.peering != NULL && is_far(c, from) ? m.coding : FETCH_PLAIN,
        .next = m.from,
        .to = m.to,
        .credit = m.bytes,
        .since_ns = node_now_ns(c),
    };
    return 0;
}

/* The last index that is certainly committed. A node that repairs its log knows at least that of
 * its checkpoint, and a fenced node knows what it knew before. */
static uint64_t known_committed(const struct cluster *c)
{
    if (c->log != NULL && !c->repairing && c->fenced)
        return c->committed_before;
    return c->repairing && c->origin.index > c->applied_index ? c->origin.index : c->applied_index;
}

/* The last index that this node may send. During a failover, the other nodes want everything that a
 * fenced node has: it is durable, and nothing is added to it. A node that repairs its log and can
 * check what it receives takes entries of any node, also of one that repairs its own log, as far as
 * that log can be read. */
static uint64_t fetch_limit(const struct cluster *c, const struct fetch_request *r)
{
    /* A leader has everything that is committed, also if its checkpoint is older. */
    bool all = r->proves || (r->recovers && c->fenced) ||
               (r->settled && c->raft_open && consensus_leads(c));

    if (c->log != NULL && !c->repairing)
        return all ? log_persisted_index(c->log) : known_committed(c);
    return r->proves ? r->to : known_committed(c);
}

/* When something can be sent. UINT64_MAX if the request waits for credit, or for entries that are
 * not applied or not read yet. */
static uint64_t request_due_ns(const struct cluster *c, const struct fetch_request *r)
{
    if (r->node == 0 || r->credit <= 0 || r->next > r->to || r->next > fetch_limit(c, r))
        return UINT64_MAX;
    return readback_rounds(c) < r->round ? UINT64_MAX : r->retry_ns;
}

static int fetch_prepare(struct cluster *c)
{
    struct fetch *f = c->fetch;

    assert(c->disk != NULL && c->environment.post != NULL);
    if (f->buf == NULL)
        f->buf = aligned_alloc(8, PEER_POST_MAX);
    if (f->buf == NULL)
        return -ENOMEM;
    return f->reader == NULL ? log_reader_open_on(&f->reader, c->disk) : 0;
}

/* Borrows an entry, with its header in front of its payload, until the next call. A repair or a
 * failover gets what is on the disk now. Other requests may have to wait: -EINPROGRESS. */
static int fetch_read(struct cluster *c, const struct fetch_request *r, uint64_t index,
                      struct peer_entry *ret)
{
    int e = r->proves || r->recovers ? -ENOENT : readback_get(c, index, ret);

    if (e != -ENOENT)
        return e;
    *ret = (struct peer_entry){ .record = &c->read_record };
    e = log_reader_get(c->fetch->reader, index, c->read_buf, LOG_RECORD_BYTES_MAX, &c->read_record,
                       &ret->payload);
    if (e == 0)
        ret->payload_crc = log_reader_crc(c->read_buf);
    return e;
}

/* Fills the body of a post from the disk. Returns its size or an error. *ret_plain is its size when
 * it is decompressed. */
static int64_t fetch_fill(struct cluster *c, const struct fetch_request *r, uint64_t *ret_next,
                          int64_t *ret_plain)
{
    struct fetch *f = c->fetch;
    uint64_t last = r->to < fetch_limit(c, r) ? r->to : fetch_limit(c, r), i;
    int64_t want = r->credit < FETCH_POST ? r->credit : FETCH_POST;
    size_t used = 0, before;
    int64_t plain = PEER_FETCHED_BYTES;
    int e = fetch_prepare(c);

    assert(r->next <= last && want > 0);
    f->compressor.level = r->coding != FETCH_PLAIN ? (int)c->config.peering->pack_level : 0;
    f->compressor.hash_key = knows_key(c) && r->coding == FETCH_LEAN ? c->genesis_hash_key : NULL;
    if (e == 0)
        log_reader_bound(f->reader, c->fenced ? 0 : c->applied_index);
    for (i = r->next; e == 0 && i <= last && (used == 0 || plain < want); i++) {
        const struct record_header *h;
        struct peer_entry entry;

        e = fetch_read(c, r, i, &entry);
        if (e < 0)
            break;
        h = (const void *)((const uint8_t *)entry.payload - LOG_HEADER_BYTES);
        if (used == 0)
            used = peer_fetched_begin(f->buf, i, h->agreed.before);
        peer_compress(&f->compressor, &entry, r->coding == FETCH_LEAN);
        before = used;
        used = peer_fetched_add(f->buf, used, &entry);
        plain += PEER_ENTRY_BYTES + (int64_t)entry.record->payload_bytes;
        assert(used > before && plain <= (int64_t)PEER_POST_MAX);
    }
    if (e == -EINPROGRESS && used > 0)
        e = 0;
    if (e < 0 && r->proves && used > 0)
        e = 0; /* what is behind that, another may have */
    if (e == 0 && r->proves && i - 1 > known_committed(c))
        peer_fetched_open(f->buf);
    *ret_next = i;
    *ret_plain = plain;
    return e < 0 ? e : (int64_t)used;
}

/* Sends a post with some of the entries that r wants. If they cannot be read here, r may get them
 * from another node. */
static int fetch_serve(struct cluster *c, struct fetch_request *r, uint64_t now_ns)
{
    uint64_t next;
    int64_t plain, bytes = fetch_fill(c, r, &next, &plain);
    struct iovec iov = { c->fetch->buf, (size_t)bytes };
    struct node_post post = { .to = r->node, .type = PEER_FETCHED, .iov = &iov, .iovs = 1 };
    int e;

    if (bytes == -EINPROGRESS) {
        r->round = readback_rounds(c) + 1;
        return 0;
    }
    if (bytes < 0) {
        if (bytes == -EILSEQ)
            cluster_want_scrub(c, next);
        r->node = 0;
        return 0;
    }
    e = c->environment.post(c->environment.arg, &post);
    if (e == -EAGAIN) {
        r->retry_ns = now_ns + FETCH_RETRY_NS;
        if (now_ns - r->since_ns >= FETCH_SILENCE_NS)
            r->node = 0; /* by now it has asked another */
        return 0;
    }
    if (e < 0)
        return cluster_fail(c, e, "a message to node %u: %s", r->node, strerror(-e));
    assert(next > r->next && next <= r->to + 1 && next <= fetch_limit(c, r) + 1);
    r->next = next;
    r->credit -= plain;
    r->since_ns = now_ns;
    if (r->next > r->to)
        r->node = 0;
    return 1;
}

/* The entries that r wants were removed here. */
static int fetch_serve_base(struct cluster *c, struct fetch_request *r, uint64_t now_ns)
{
    int e = adopt_offer(c, r->node);

    if (e == -EAGAIN && now_ns - r->since_ns < FETCH_SILENCE_NS) {
        r->retry_ns = now_ns + FETCH_RETRY_NS;
        return 0;
    }
    r->node = 0;
    return e == 0;
}

/* --- turns --------------------------------------------------------------------------------------
 */

int fetch_turn(struct cluster *c, uint64_t now_ns)
{
    struct fetch *f = c->fetch;
    int done = c->fetching ? fetch_own_turn(c, now_ns) : 0;

    assert(c->fetching || f->queue == NULL);
    log_reader_begin(f->reader, c->config.log.base.index + 1);
    /* One post, whoever's turn it is. */
    for (unsigned i = 0; done >= 0 && i < CLUSTER_MEMBERS_MAX; i++) {
        struct fetch_request *r = &f->request[(f->turn + i) % CLUSTER_MEMBERS_MAX];

        if (request_due_ns(c, r) <= now_ns) {
            int e = r->next <= c->config.log.base.index ? fetch_serve_base(c, r, now_ns)
                                                        : fetch_serve(c, r, now_ns);

            f->turn += i + 1;
            return e < 0 ? e : done + e;
        }
    }
    return done;
}

/* When there are enough tokens for a request. */
static uint64_t fetch_tokens_due_ns(const struct cluster *c)
{
    const struct fetch *f = c->fetch;
    double missing = FETCH_GRANT_MIN - (double)f->tokens;
    double rate = (double)c->config.fetch_bytes_per_s;

    if (rate == 0 || missing <= 0)
        return f->tokens_ns;
    return f->tokens_ns + (uint64_t)(missing / rate * (double)NS_PER_S) + NS_PER_MS;
}

/* When this node should ask for more. While received entries wait for room in the log, the
 * completions of the log's writes wake it. */
static uint64_t fetch_ask_due_ns(const struct cluster *c, uint64_t now_ns)
{
    const struct fetch *f = c->fetch;
    bool anew = f->queue == NULL && f->ask_ns <= now_ns;
    bool more = !f->searching && f->silences == 0 &&
                FETCH_WINDOW - f->granted - f->queued >= FETCH_WINDOW / 2;
    uint64_t at = UINT64_MAX;

    if (!c->fetching || (f->queue == NULL && log_last_index(c->log) == f->to.index))
        return UINT64_MAX;
    if (anew || (more && f->next <= f->to.index))
        at = fetch_tokens_due_ns(c);
    if (at < f->retry_ns)
        at = f->retry_ns;
    return f->queue == NULL && !anew && f->ask_ns < at ? f->ask_ns : at;
}

uint64_t fetch_deadline_ns(const struct cluster *c, uint64_t now_ns)
{
    const struct fetch *f = c->fetch;
    uint64_t at = fetch_ask_due_ns(c, now_ns), due;

    for (unsigned i = 0; i < CLUSTER_MEMBERS_MAX; i++) {
        due = request_due_ns(c, &f->request[i]);
        at = due < at ? due : at;
    }
    return at;
}

void fetch_log_cut(struct cluster *c)
{
    readback_invalidate(c);
    log_reader_close(c->fetch->reader);
    c->fetch->reader = NULL;
}

void fetch_close(struct cluster *c)
{
    struct fetch *f = c->fetch;

    fetch_drop_queue(f);
    adopt_drop(c);
    assert(f->queue == NULL && f->queued == 0);
    if (c->fetching)
        raft_configuration_close(&f->to.configuration);
    c->fetching = false;
    fetch_log_cut(c);
    free(f->buf);
    free(f->decompressed);
    f->buf = f->decompressed = NULL;
    peer_compressor_fini(&f->compressor);
    peer_decompressor_fini(&f->decompressor);
}
