/*
 * fetch_serve.c - sends the entries that other nodes fetch (fetch.c), also in a repair.
 *
 * Thread:  the cluster thread's.  Memory:  a post and a reader, from the first request on.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "cluster/log/record.h"
#include "cluster/repair/readback.h"
#include "cluster/repair/repair.h"
#include "cluster/wire/peer_fetch.h"

#define FETCH_POST       (256 << 10) /* a turn sends up to the entry that reaches it */
#define FETCH_CREDIT_MAX ((int64_t)PEER_FETCH_BYTES_MAX)
static_assert(FETCH_POST + PEER_ENTRY_BYTES + PEER_PAYLOAD_MAX <= PEER_POST_MAX, "fits");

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

/* Borrows an entry, with its header in front of its payload, until the next call. A failover
 * gets what is on the disk now. Other requests may have to wait: -EINPROGRESS. */
static int fetch_read(struct cluster *c, const struct fetch_request *r, uint64_t index,
                      struct peer_entry *ret)
{
    int e = r->recovers ? -ENOENT : readback_get(c, index, ret);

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
    f->compressor.hash_key =
        fetch_coding(c) == FETCH_LEAN && r->coding == FETCH_LEAN ? c->genesis_hash_key : NULL;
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

int fetch_serve_turn(struct cluster *c, uint64_t now_ns)
{
    struct fetch *f = c->fetch;

    log_reader_begin(f->reader, c->config.log.base.index + 1);
    /* One post, whoever's turn it is. */
    for (unsigned i = 0; i < CLUSTER_MEMBERS_MAX; i++) {
        struct fetch_request *r = &f->request[(f->turn + i) % CLUSTER_MEMBERS_MAX];

        if (request_due_ns(c, r) <= now_ns) {
            int e = r->next <= c->config.log.base.index ? fetch_serve_base(c, r, now_ns)
                                                        : fetch_serve(c, r, now_ns);

            f->turn += i + 1;
            return e;
        }
    }
    return 0;
}

uint64_t fetch_serve_due_ns(const struct cluster *c)
{
    uint64_t at = UINT64_MAX;

    for (unsigned i = 0; i < CLUSTER_MEMBERS_MAX; i++)
        at = MIN(at, request_due_ns(c, &c->fetch->request[i]));
    return at;
}
