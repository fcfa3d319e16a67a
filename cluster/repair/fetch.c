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
 * Entries that the leader has packed come as packs instead (node/pack_loan.h).
 *
 * Thread:  the cluster thread's.  Memory:  up to FETCH_WINDOW and one post.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/report.h"
#include "cluster/raft/consensus.h"
#include "cluster/repair/readback.h"
#include "cluster/repair/repair.h"
#include "cluster/wire/peer_fetch.h"
#include "cluster/write/pack_append.h"

#define FETCH_WINDOW    (16 << 20)
#define FETCH_PROBE     1 /* one entry: a body may go beyond what was asked for by one */
#define FETCH_GRANT_MIN (64 << 10)

/* A body that was received: all checked but its place. */
struct fetched {
    struct fetched *next;
    struct peer_fetched body;
    size_t bytes;
    alignas(8) uint8_t copy[];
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

/* The last entry that may be asked for now. */
static uint64_t fetch_end(const struct cluster *c)
{
    return c->copies_packs ? MIN(c->fetch->records_to, c->fetch->to.index) : c->fetch->to.index;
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
    f->ask_ns = f->retry_ns = f->records_to = 0;
    fetch_drop_queue(f);
    if (f->to.index <= c->commit_index)
        return cluster_fail(c, -EPROTO,
                            "engine: it wants a snapshot at index %llu, but %" PRIu64
                            " is committed here",
                            f->to.index, c->commit_index);
    /* It has another entry there. */
    if (log_last_index(c->log) >= f->to.index)
        return propose_withdraw(c, f->to.index);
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
    /* A log that waits only for this node's own limit has not stalled (lag.c). */
    if (rate != 0 && f->tokens < FETCH_GRANT_MIN && f->silences == 0)
        c->copy_steps++;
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
                            .to = f->searching ? f->next : fetch_end(c),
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
        return f->next <= fetch_end(c) ? fetch_ask(c, now_ns, false) : 0;
    }
    return !f->searching && f->silences == 0 && f->next <= fetch_end(c) ? fetch_ask(c, now_ns, true)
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
    if (memcmp(digest, c->fetch->digest, sizeof digest) != 0)
        return cluster_fail(c, -EILSEQ,
                            "the log that was fetched up to index %llu from node %u is not the one "
                            "that node %u has offered: the chain's digests differ",
                            c->fetch->to.index, c->fetch->source, c->fetch->offered_by);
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

bool fetch_awaits_pack(const struct cluster *c)
{
    return c->fetching && log_last_index(c->log) >= fetch_end(c) &&
           log_last_index(c->log) < c->fetch->to.index;
}

void fetch_skip_packs(struct cluster *c, uint64_t last)
{
    assert(fetch_awaits_pack(c) && c->fetch->queue == NULL && last > log_last_index(c->log));
    c->fetch->records_to = last;
    c->fetch->ask_ns = 0;
}

int fetch_take_pack(struct cluster *c, const struct pack_append *pack)
{
    const struct log_origin end = pack_append_end(pack);
    struct fetch *f = c->fetch;
    int e;

    assert(fetch_awaits_pack(c) && f->queue == NULL && !f->searching);
    if (end.index > f->to.index || end.term > f->to.term || !pack_append_fits(c->log, pack))
        return -EXDEV;
    f->checked = true;
    c->commit_index = MAX(c->commit_index, log_last_index(c->log));
    /* The entries in memory must have no hole, and each pack gets a checkpoint. */
    if (c->applied_index < log_last_index(c->log))
        return -EAGAIN;
    assert(c->engine->appended_n == 0);
    e = pack_append(c->log, pack);
    if (e < 0)
        return e;
    c->commit_index = end.index;
    c->engine->copied_end = end;
    c->engine->seal_due_ns = 0;
    return end.index == f->to.index ? fetch_check_end(c) : 0;
}

static bool fetch_is_whole(const struct cluster *c)
{
    uint64_t index = c->fetch->to.index;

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
    if (fetch_awaits_pack(c))
        job_wake(&c->copy_job);
    fetch_refill(c, now_ns);
    e = fetch_ask_turn(c, now_ns);
    return e < 0 ? e : done + e;
}

/* Is this the expected answer? Answers to earlier requests, also to other nodes, may still arrive.
 */
static bool fetch_expects(const struct cluster *c, uint16_t from, const struct peer_fetched *m)
{
    const struct fetch *f = c->fetch;

    return from == f->source && m->from == f->next && f->granted > 0 &&
           m->from + m->entries - 1 <= fetch_end(c);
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
    if (m.open || !c->fetching || !fetch_expects(c, from, &m))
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

/* --- turns --------------------------------------------------------------------------------------
 */

int fetch_turn(struct cluster *c, uint64_t now_ns)
{
    struct fetch *f = c->fetch;
    int done = c->fetching ? fetch_own_turn(c, now_ns) : 0, e;

    assert(c->fetching || f->queue == NULL);
    if (done < 0)
        return done;
    e = fetch_serve_turn(c, now_ns);
    return e < 0 ? e : done + e;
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

    if (!c->fetching || (f->queue == NULL && log_last_index(c->log) >= fetch_end(c)))
        return UINT64_MAX;
    if (anew || (more && f->next <= fetch_end(c)))
        at = fetch_tokens_due_ns(c);
    if (at < f->retry_ns)
        at = f->retry_ns;
    return f->queue == NULL && !anew && f->ask_ns < at ? f->ask_ns : at;
}

uint64_t fetch_deadline_ns(const struct cluster *c, uint64_t now_ns)
{
    return MIN(fetch_ask_due_ns(c, now_ns), fetch_serve_due_ns(c));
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
