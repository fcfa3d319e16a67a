/*
 * reconcile.c - offers what this node has set aside (orphan.c) to the cluster again.
 *
 * The records of a file are joined into blocks (reconcile_read.h).
 *
 * Each such block goes the way of any block of this node, to admission at whoever leads: what
 * is in the log again by now, since its producer has sent it again, is a duplicate there, also when
 * it has other bytes (compare.h); what is not enters it; an id that has another event by now is a
 * conflict, and its event stays in the file. So it may be done again, after any interruption, from
 * the beginning. Entries that are no events (settings, schemas and audit) are counted and not
 * offered: an operator decides about those. The outputs of this cluster's flows are not offered
 * either. Their events run through the flow again, and an old output would name a place of the
 * abandoned log, or be in conflict with the new one. The reports of collectors follow the events
 * before them. Trades that the log has under other ids are left out first (sieve.h). Events of the
 * users' types go by the type's name. A name that the log lacks ends the reconcile, and so does an
 * event that the log's schema would misread.
 *
 * A file of which all was offered, and nothing was in conflict, gets another name, once both
 * regions have its events: until then a failover may take them out of the log again, and the file
 * is where they are. None is removed. A renamed file covers the files of other nodes that are
 * a prefix of it. In the same epoch, their owners count and rename these without offering them.
 *
 * Thread: the node's. Memory: BLOCKS blocks and a reader while it runs. Errors: of a file, its
 * result; others are final for the node.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <search.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/protobuf/event_extra.h"
#include "cluster/log/block_lean.h"
#include "cluster/log/gaps_head.h"
#include "cluster/disk/tiers.h"
#include "cluster/raft/consensus.h"
#include "cluster/failover/failover.h"
#include "cluster/failover/reconcile_read.h"
#include "proto/event.pb.h"
#include "proto/wire.pb.h"

#define BLOCKS      RECONCILE_BLOCKS
#define AGAIN_NS    (100 * NS_PER_MS) /* to one that was refused */
#define PATIENCE_NS (30 * NS_PER_S)   /* without any that was taken; for the other region */
#define SAFE_NS     (5 * NS_PER_MS)   /* to look whether that has it */
#define AHEAD_MAX   8u                /* blocks that one of the regions may lack */
#define AHEAD_NS    (10 * NS_PER_S)   /* a region that takes longer for a block is not waited for */
static_assert(AHEAD_NS < PATIENCE_NS && BLOCKS <= AHEAD_MAX, "a slow region ends no reconcile");

struct offer {
    struct block block;
    enum {
        OFFER_FREE,
        OFFER_FILLING,
        OFFER_READY,
        OFFER_SENT,
        OFFER_DOUBTED, /* what is in conflict is to be compared */
        OFFER_ASKED,
        OFFER_SIFTED, /* the sifter's thread looks for the block's trades in the log */
    } state;
    uint64_t retry_ns, fence;
    uint64_t committed;        /* an index that was committed before the block was first sent */
    bool is_repeated;          /* an earlier sending may have stored some of its events */
    struct comparison *doubts; /* NULL: there were none yet */
    uint8_t *payload;          /* as it was joined: the block's may have been closed up */
    uint32_t payload_bytes;
};
static_assert(offsetof(struct offer, block) == 0, "an offer is found by its block");

struct reconcile {
    struct orphan_file file[ORPHANS_MAX];
    int files, at;
    sluice_v1_ReconcileRequest request;
    struct reconcile_reader reader; /* of file[at]; without a file, it is not open */
    bool ended;                     /* all of it was read */
    int broken;                     /* or no more of it can be: why */
    uint64_t conflicts;             /* of this file */
    uint64_t epoch, last;           /* in which it was opened; the last entry that has any of it */
    struct offer offer[BLOCKS];
    struct offer *filling;      /* the one that the next records go to, or NULL */
    uint64_t stored[AHEAD_MAX]; /* a ring with the indexes of this file's latest blocks */
    unsigned stored_n;
    bool is_region_slow; /* AHEAD_MAX does not apply to the rest of this file */
    uint64_t content[BLOCK_EVENTS_MAX];
    sluice_v1_NodeRequest feeds; /* a GAPS_RECONCILED, with the reports that were read */
    struct sifting sifting;
    struct offer *sifted; /* is being sifted, or has a fence and no answer yet; reading waits */
    _Atomic bool has_sifted;
    reconcile_ask *ask;
    uint64_t ask_ns; /* UINT64_MAX while the leader is asked */
    uint64_t progress_ns;
    struct reconcile_report report;
    void (*done)(void *arg, int result, const struct reconcile_report *report);
    void *arg;
};

__attribute__((format(printf, 3, 4))) static int end(struct cluster *c, int result,
                                                     const char *format, ...)
{
    struct reconcile *r = c->reconcile;
    void (*done)(void *, int, const struct reconcile_report *) = r->done;
    struct reconcile_report report = r->report;
    void *arg = r->arg;
    va_list a;

    va_start(a, format);
    vsnprintf(report.sentence, sizeof report.sentence, format, a);
    va_end(a);
    reconcile_close(c);
    done(arg, result, &report);
    return 1;
}

void reconcile_close(struct cluster *c)
{
    struct reconcile *r = c->reconcile;

    if (r == NULL)
        return;
    reconcile_read_close(&r->reader);
    for (unsigned i = 0; i < BLOCKS; i++) {
        block_fini(&r->offer[i].block);
        free(r->offer[i].payload);
        free(r->offer[i].doubts);
    }
    tdestroy(r->sifting.taken, free);
    free(r);
    c->reconcile = NULL;
}

/* Is any of its blocks with the cluster, or being compared? */
static bool is_waited_for(const struct reconcile *r)
{
    for (unsigned i = 0; i < BLOCKS; i++) {
        if (r->offer[i].state >= OFFER_SENT)
            return true;
    }
    return false;
}

static struct reconcile *reconcile_new(void)
{
    struct reconcile *r = calloc(1, sizeof *r);
    bool ok = r != NULL;

    for (unsigned i = 0; ok && i < BLOCKS; i++) {
        r->offer[i].payload = aligned_alloc(8, LOG_RECORD_BYTES_MAX);
        ok = r->offer[i].payload != NULL && block_init(&r->offer[i].block, RECONCILE_WORKER) == 0;
    }
    return r;
}

static bool is_idle(const struct reconcile *r)
{
    for (unsigned i = 0; i < BLOCKS; i++) {
        if (r->offer[i].state != OFFER_FREE)
            return false;
    }
    return true;
}

bool reconcile_begin(struct cluster *c, reconcile_ask *ask,
                     void (*done)(void *arg, int result, const struct reconcile_report *report),
                     void *arg)
{
    struct reconcile_report no = { .files = 0 };
    struct reconcile *r;
    int e = 0;

    if (c->reconcile != NULL)
        e = -EBUSY;
    else if (c->log == NULL || c->repairing || c->fenced || !c->have_genesis ||
             (c->config.leases != NULL && c->sieve == NULL))
        e = -EAGAIN;
    else if ((c->reconcile = reconcile_new()) == NULL)
        e = -ENOMEM;
    if (e == 0) {
        r = c->reconcile;
        r->files = orphan_list(c->config.dir, r->file, ORPHANS_MAX);
        if (r->offer[BLOCKS - 1].block.buf == NULL)
            e = -ENOMEM;
        else if (r->files < 0)
            e = r->files;
        r->ask = ask;
        r->done = done;
        r->arg = arg;
        r->progress_ns = node_now_ns(c);
        if (e == 0)
            return true;
        reconcile_close(c);
    }
    snprintf(no.sentence, sizeof no.sentence, "node %u: %s", c->config.node,
             e == -EBUSY    ? "it is already offering them"
             : e == -EAGAIN ? "its log is not open: see sluice cluster status"
                            : strerror(-e));
    done(arg, e, &no);
    return false;
}

void reconcile_set_request(struct cluster *c, const sluice_v1_ReconcileRequest *request)
{
    struct reconcile *r = c->reconcile;

    assert(r->at == 0 && r->reader.file == NULL);
    r->request = *request;
    r->report.covered = request->covered;
    r->report.epoch = request->epoch;
}

void reconcile_tell_progress(const struct cluster *c, sluice_v1_NodeStatus *ret)
{
    const struct reconcile *r = c->reconcile;

    ret->reconcile_events = 0;
    ret->reconcile_read = r != NULL && r->reader.file != NULL ? r->reader.events : 0;
    for (int i = 0; r != NULL && i < r->files; i++) {
        if (r->file[i].reconciled || r->file[i].error != 0)
            continue;
        ret->reconcile_events += r->file[i].head.events;
        ret->reconcile_read += i < r->at ? r->file[i].head.events : 0;
    }
}

/* --- the reports of collectors ---------------------------------------------------------------- */

static void gather_reports(struct reconcile *r)
{
    const struct gaps_head head = { GAPS_VERSION, GAPS_RECONCILED, r->epoch, "" };
    sluice_v1_NodeRequest_gaps_t *to = &r->feeds.body.gaps;
    const size_t at = to->size ?: sizeof head;

    assert(r->ask_ns != UINT64_MAX);
    if (r->reader.reports == NULL || at + r->reader.reports_bytes > sizeof to->bytes)
        return;
    r->feeds.which_body = sluice_v1_NodeRequest_gaps_tag;
    memcpy(to->bytes, &head, sizeof head);
    memcpy(to->bytes + at, r->reader.reports, r->reader.reports_bytes);
    to->size = (pb_size_t)(at + r->reader.reports_bytes);
    r->reader.reports = NULL;
}

void reconcile_asked(struct cluster *c, int status, uint64_t index)
{
    struct reconcile *r = c->reconcile;

    if (r == NULL)
        return;
    assert(r->ask_ns == UINT64_MAX);
    r->ask_ns = status < 0 ? node_now_ns(c) + AGAIN_NS : 0;
    if (status < 0 && status != -EOPNOTSUPP)
        return;
    if (index > r->last)
        r->last = index;
    r->progress_ns = node_now_ns(c);
    r->feeds.body.gaps.size = 0;
    gather_reports(r);
}

/* After a conflict or another failover, the log may lack their events, so they are left out. */
static int offer_reports(struct cluster *c, uint64_t now_ns)
{
    struct reconcile *r = c->reconcile;

    assert(is_idle(r) && r->ask != NULL);
    if (now_ns < r->ask_ns)
        return 0;
    if (r->ask_ns != 0 && now_ns >= r->progress_ns + PATIENCE_NS)
        return end(c, -ETIMEDOUT, "node %u: no report is accepted now; ask again", c->config.node);
    r->ask_ns = UINT64_MAX;
    if (r->conflicts > 0 || r->epoch != c->state.term >> CLUSTER_EPOCH_SHIFT)
        reconcile_asked(c, 0, 0);
    else
        r->ask(c, r->epoch, &r->feeds);
    return 1;
}

/* --- a file -------------------------------------------------------------------------------------
 */

/* Returns 1, or what done was told. */
static int open_next(struct cluster *c)
{
    struct reconcile *r = c->reconcile;
    const struct orphan_file *f = &r->file[r->at];
    int e;

    assert(r->reader.file == NULL && r->at < r->files && is_idle(r));
    if (f->reconciled) {
        r->at++;
        return 1;
    }
    r->epoch = c->state.term >> CLUSTER_EPOCH_SHIFT;
    if (r->report.epoch != r->epoch)
        r->report.covered = 0;
    r->report.epoch = r->epoch;
    r->reader = (struct reconcile_reader){ .sieve = c->sieve, .request = &r->request };
    r->reader.is_covered = (r->report.covered & reconcile_name_bit(&r->request, f->name)) != 0;
    e = reconcile_read_open(&r->reader, c->config.dir, f);
    /* A restored cluster also takes the files of the cluster with which its log began. */
    if (e == 0 && memcmp(f->head.cluster_id, c->state.cluster_id, sizeof f->head.cluster_id) != 0 &&
        memcmp(f->head.cluster_id, state_log_id(&c->state), sizeof f->head.cluster_id) != 0)
        return end(c, -EINVAL, "node %u: %s is of another cluster", c->config.node, f->name);
    if (e < 0)
        return end(c, e, "node %u: %s cannot be read: %s", c->config.node, f->name,
                   e == -EILSEQ ? "it is damaged" : strerror(-e));
    tdestroy(r->sifting.taken, free);
    r->sifting = (struct sifting){ .first = f->head.first };
    r->ended = false;
    r->conflicts = 0;
    r->last = 0;
    r->stored_n = 0;
    r->is_region_slow = false;
    r->progress_ns = node_now_ns(c); /* of the one before nothing may have come for long */
    return 1;
}

/* Do both regions have that entry, if there are two? One node is none (region.c). */
static bool is_safe(struct cluster *c, uint64_t index)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    int n = consensus_members(c, m), others = 0;

    for (int i = 0; i < n; i++)
        others += m[i].region != c->config.region;
    return others > 1 && others < n - 1 ? c->engine->region.index >= index : n > 0;
}

/* Must the next block wait for the other region? Live events with receipts for `region` queue
 * behind all blocks that this region still lacks. */
static bool is_too_far_ahead(struct cluster *c)
{
    const struct reconcile *r = c->reconcile;
    unsigned room = AHEAD_MAX;

    for (unsigned i = 0; i < BLOCKS; i++)
        room -= r->offer[i].state != OFFER_FREE;
    return r->stored_n >= room && !r->is_region_slow && c->engine->region.lost_ns == 0 &&
           !is_safe(c, r->stored[(r->stored_n - room) % AHEAD_MAX]);
}

static int close_file(struct cluster *c)
{
    struct reconcile *r = c->reconcile;
    const struct orphan_file *f = &r->file[r->at];
    const bool safe = is_safe(c, r->last);
    int e;

    assert(r->ended && is_idle(r) && r->at < r->files);
    reconcile_read_close(&r->reader);
    if (r->epoch != c->state.term >> CLUSTER_EPOCH_SHIFT)
        return 1; /* from its beginning: the new log may lack what the one before had */
    r->at++;
    r->report.files++;
    r->report.kept += !safe;
    r->report.others += r->reader.others;
    r->report.duplicates += r->reader.covered;
    if (r->conflicts > 0 || !safe)
        return 1;
    e = orphan_mark_reconciled(c->config.dir, f->name);
    if (e < 0)
        return end(c, e, "node %u: %s: %s", c->config.node, f->name, strerror(-e));
    r->report.covered |= r->reader.met;
    return 1;
}

void cluster_set_sieve(struct cluster *c, struct sieve *s) { c->sieve = s; }

static void sifter_main(void *cluster)
{
    struct cluster *c = cluster;
    struct reconcile *r = c->reconcile;
    struct sieve *s = c->sieve;

    s->sift(s, &r->sifting, &r->sifted->block);
    r->has_sifted = true;
    cluster_wake(c);
}

static void sift_begin(struct cluster *c, struct offer *o)
{
    struct reconcile *r = c->reconcile;

    assert(r->sifted == NULL && !r->has_sifted);
    if (memchr(o->block.type, sluice_v1_EventType_TRADE, o->block.events) == NULL)
        return;
    r->sifted = o;
    r->sifting.last = r->last;
    o->state = OFFER_SIFTED;
    if (thread_start(&c->sifter, "sluice-sift", sifter_main, c) < 0) {
        memset(o->block.verdict, VERDICT_CONFLICT, o->block.events);
        r->has_sifted = r->sifting.has_failed = true;
    }
}

static void sift_end(struct cluster *c, struct offer *o)
{
    struct reconcile *r = c->reconcile;
    struct block *b = &o->block;

    assert(o == r->sifted);
    thread_join(&c->sifter);
    for (uint32_t i = 0; i < b->events; i++) {
        r->report.duplicates += b->verdict[i] == VERDICT_DUPLICATE;
        r->report.conflicts += b->verdict[i] == VERDICT_CONFLICT;
        r->conflicts += b->verdict[i] == VERDICT_CONFLICT;
    }
    /* A range would close its producer's gap, although some trades stay in the file. */
    if (memchr(b->verdict, VERDICT_CONFLICT, b->events) != NULL)
        b->ranges = 0;
    block_seal(b, 0, c->config.region);
    if (b->accepted < b->events && r->last < cluster_commit_index(c))
        r->last = cluster_commit_index(c); /* the stored twins must reach both regions, too */
    memcpy(o->payload, block_payload(b), o->payload_bytes = b->write.record.payload_bytes);
    o->state = b->accepted > 0 ? OFFER_READY : OFFER_FREE;
    o->fence = b->fence;
    r->sifted = o->fence != 0 && b->accepted > 0 ? o : NULL;
    r->progress_ns = node_now_ns(c);
}

/* Begins the next block in a free place, unless reading has to wait. */
static void fill_begin(struct cluster *c, struct offer *o, uint64_t now_ns)
{
    struct reconcile *r = c->reconcile;

    assert(o->state == OFFER_FREE);
    if (r->ended || r->reader.reports != NULL || r->sifted != NULL || r->filling != NULL)
        return;
    if (is_too_far_ahead(c)) {
        r->is_region_slow = is_idle(r) && now_ns >= r->progress_ns + AHEAD_NS;
        return;
    }
    block_reset(&o->block);
    o->state = OFFER_FILLING;
    r->filling = o;
}

/* Reads a turn's share of records into the block, and makes it ready if no more can join it. */
static void fill(struct cluster *c, struct offer *o)
{
    struct reconcile *r = c->reconcile;
    struct block *b = &o->block;
    const int e = reconcile_read(&r->reader, b);

    assert(o == r->filling && !r->ended);
    r->progress_ns = node_now_ns(c);
    gather_reports(r);
    if (e == RECONCILE_READ_MORE && r->reader.reports == NULL)
        return;
    r->broken = MIN(e, 0); /* the records before the damage are still offered */
    r->ended = e < 0 || e == RECONCILE_READ_END;
    r->filling = NULL;
    o->state = b->events > 0 ? OFFER_READY : OFFER_FREE;
    if (b->events == 0)
        return;
    block_seal(b, 0, c->config.region);
    o->payload_bytes = b->write.record.payload_bytes;
    memcpy(o->payload, block_payload(b), o->payload_bytes);
    o->retry_ns = o->fence = 0;
    o->committed = MAX(r->last, cluster_commit_index(c));
    o->is_repeated = false;
    if (c->sieve != NULL)
        sift_begin(c, o);
}

static void send_block(struct cluster *c, struct offer *o)
{
    struct reconcile *r = c->reconcile;
    struct block *b = &o->block;
    struct block_view v;
    int e = block_view(&v, o->payload, o->payload_bytes);

    assert(e == 0);
    for (uint32_t i = 0; i < v.header->events; i++)
        r->content[i] =
            hash_content(c->genesis_hash_key, v.payload + v.desc[i].offset, v.desc[i].bytes);
    block_fill(b, &v, r->content);
    /* The cluster may have begun anew since, with another key. */
    for (uint32_t i = 0; i < v.header->events; i++) {
        const uint8_t *event = v.payload + v.desc[i].offset;
        struct event_extra x;

        (void)block_describe(c->genesis_hash_key, event, v.desc[i].bytes, &b->desc[i]);
        /* Even a first attempt is a retry now, and the other copy has its own time of arrival. */
        if (event_extra_of(&x, event, v.desc[i].bytes) && x.timestamp_assigned)
            b->desc[i].session_flags |= DESC_RETRY;
    }
    block_seal(b, 0, c->config.region);
    b->fence = o->fence;
    b->next = NULL;
    b->wait_index = 0;
    b->refuse_reason = 0;
    b->exceptions = b->exceptions_before = 0;
    b->forward = (struct block_forward){ .arrived_ns = node_now_ns(c) };
    memset(b->verdict, VERDICT_COMMITTED, b->events);
    *c->engine->arrived_tail = b;
    c->engine->arrived_tail = &b->next;
    o->state = OFFER_SENT;
}

static void close_offer(struct cluster *c, struct offer *o, uint64_t conflicts)
{
    struct reconcile *r = c->reconcile;

    r->report.conflicts += conflicts;
    r->conflicts += conflicts;
    assert(r->report.conflicts >= r->conflicts);
    o->state = OFFER_FREE;
    if (r->sifted == o)
        r->sifted = NULL;
    r->progress_ns = node_now_ns(c);
}

/* Their producers may have sent the same events again, in other bytes. */
static bool doubt(struct cluster *c, struct offer *o)
{
    const struct block *b = &o->block;
    struct block_view v;
    int e = block_view(&v, o->payload, o->payload_bytes);

    assert(e == 0 && v.header->events == b->events);
    if (atomic_load(&c->compare.comparer) == NULL)
        return false;
    if (o->doubts == NULL)
        o->doubts = malloc(sizeof *o->doubts + BLOCK_EVENTS_MAX * sizeof o->doubts->event[0]);
    if (o->doubts == NULL)
        return false;
    *o->doubts = (struct comparison){ .asker = o };
    for (uint32_t i = 0; i < b->events; i++) {
        if (b->verdict[i] == VERDICT_CONFLICT)
            o->doubts->event[o->doubts->events++] =
                (struct compare_event){ .first_index = block_first_index(b, i),
                                        .first_slot = block_first_slot(b, i),
                                        .bytes = v.desc[i].bytes,
                                        .data = v.payload + v.desc[i].offset };
    }
    o->state = OFFER_DOUBTED;
    o->retry_ns = 0;
    return o->doubts->events > 0;
}

static int ask_doubts(struct cluster *c, struct offer *o, uint64_t now_ns)
{
    struct wake *comparer = atomic_load(&c->compare.comparer);
    bool pushed;

    assert(o->state == OFFER_DOUBTED && comparer != NULL);
    if (now_ns < o->retry_ns)
        return 0;
    o->doubts->asked_ns = now_ns;
    o->state = OFFER_ASKED;
    pushed = ring_push(&c->compare.asked, o->doubts);
    assert(pushed);
    wake_up(comparer);
    return 1;
}

/* An event that cannot be compared for a long time is treated like a conflict, and stays in its
 * file. */
static int take_answers(struct cluster *c, uint64_t now_ns)
{
    struct reconcile *r = c->reconcile;
    struct comparison *d;
    int done = 0;

    if (atomic_load(&c->compare.comparer) == NULL)
        return 0;
    while ((d = ring_pop(&c->compare.answered)) != NULL) {
        struct offer *o = d->asker;
        uint32_t events = d->events;
        uint64_t others = 0;

        assert(o->state == OFFER_ASKED && o->doubts == d);
        d->events = 0;
        for (uint32_t i = 0; i < events; i++) {
            r->report.duplicates += d->event[i].answer == COMPARE_SAME;
            others += d->event[i].answer == COMPARE_OTHER;
            if (d->event[i].answer == COMPARE_UNKNOWN)
                d->event[d->events++] = d->event[i];
        }
        r->report.conflicts += others;
        r->conflicts += others;
        o->state = OFFER_DOUBTED;
        o->retry_ns = now_ns + AGAIN_NS;
        if (d->events == 0 || now_ns >= r->progress_ns + PATIENCE_NS)
            close_offer(c, o, d->events);
        done++;
    }
    return done;
}

/* Counts the duplicates that were missing when the block was first sent. A block whose answer is
 * late or lost is sent again, and then meets its own events in the log. */
static uint32_t count_own_duplicates(const struct offer *o)
{
    const struct block *b = &o->block;
    uint32_t n = 0;

    for (uint32_t i = 0; o->is_repeated && i < b->exceptions; i++)
        n += b->exception[i].reason == sluice_v1_Reason_DUPLICATE &&
             b->exception[i].first_index > o->committed;
    return n;
}

void reconcile_answered(struct cluster *c, struct block *b)
{
    struct reconcile *r = c->reconcile;
    struct offer *o = (struct offer *)b;
    uint64_t conflicts = 0;

    assert(r != NULL && b->worker == RECONCILE_WORKER && o->state == OFFER_SENT);
    if (b->index > r->last)
        r->last = b->index;
    if (b->index != 0)
        r->stored[r->stored_n++ % AHEAD_MAX] = b->index;
    o->is_repeated |= b->forward.again || (b->forward.sent && c->lead == LEAD_READY);
    if (b->refuse_reason == sluice_v1_Reason_TRADES_UNCHECKED) {
        /* Ends the reconcile, because the sieve's pairs assume that these trades get stored. */
        r->broken = -ETIMEDOUT;
        r->ended = true;
        close_offer(c, o, 0);
        return;
    }
    if (memchr(b->verdict, VERDICT_REFUSED, b->events) != NULL) {
        o->is_repeated = true;
        o->state = OFFER_READY;
        o->retry_ns = node_now_ns(c) + AGAIN_NS;
        return;
    }
    for (uint32_t i = 0; i < b->exceptions; i++) {
        if (b->exception[i].first_index > r->last)
            r->last = b->exception[i].first_index;
    }
    for (uint32_t i = 0; i < b->events; i++) {
        r->report.accepted += b->verdict[i] == VERDICT_COMMITTED;
        r->report.duplicates += b->verdict[i] == VERDICT_DUPLICATE;
        conflicts += b->verdict[i] == VERDICT_CONFLICT;
        /* An event with the id of a withdrawn one stays in its file, whatever its contents. */
        r->report.conflicts += b->verdict[i] == VERDICT_WITHDRAWN;
        r->conflicts += b->verdict[i] == VERDICT_WITHDRAWN;
    }
    const uint32_t own = count_own_duplicates(o);

    assert(own <= r->report.duplicates);
    r->report.accepted += own;
    r->report.duplicates -= own;
    if (conflicts == 0 || !doubt(c, o))
        close_offer(c, o, conflicts);
}

/* --- turns --------------------------------------------------------------------------------------
 */

static int offers_turn(struct cluster *c, uint64_t now_ns)
{
    struct reconcile *r = c->reconcile;
    int done = take_answers(c, now_ns);
    bool has_read = false;

    for (unsigned i = 0; i < BLOCKS; i++) {
        struct offer *o = &r->offer[i];

        if (o->state == OFFER_SIFTED && atomic_exchange(&r->has_sifted, false)) {
            sift_end(c, o);
            done++;
        }
        if (o->state == OFFER_FREE && !has_read)
            fill_begin(c, o, now_ns);
        if (o->state == OFFER_FILLING) {
            fill(c, o);
            has_read = true;
            done++;
        }
        if (o->state == OFFER_READY && now_ns >= o->retry_ns) {
            send_block(c, o);
            done++;
        }
        if (o->state == OFFER_DOUBTED)
            done += ask_doubts(c, o, now_ns);
    }
    return done;
}

/* Starts over if a failover has set aside another file during this reconcile, which would otherwise
 * report success without it. Returns 0 if there is no new file. */
static int list_again(struct cluster *c)
{
    struct reconcile *r = c->reconcile;
    const int files = orphan_list(c->config.dir, r->file, ORPHANS_MAX);

    if (files < 0)
        return end(c, files, "node %u: %s", c->config.node, strerror(-files));
    if (files <= r->files)
        return 0;
    r->files = files;
    r->at = 0;
    return 1;
}

int reconcile_turn(struct cluster *c, uint64_t now_ns)
{
    struct reconcile *r = c->reconcile;

    if (r == NULL || atomic_load(&c->drain_wanted))
        return 0;
    if (r->reader.file == NULL && r->at < r->files)
        return open_next(c);
    const int listed = r->reader.file == NULL ? list_again(c) : 0;

    if (listed != 0)
        return listed;
    if (r->reader.file == NULL)
        return end(c, 0,
                   "node %u: %u files offered again: %" PRIu64
                   " events were missing and are in the "
                   "log now, %" PRIu64 " were in it, %" PRIu64 " conflict with others of their id",
                   c->config.node, r->report.files, r->report.accepted, r->report.duplicates,
                   r->report.conflicts);
    /* A node that is behind would compare the lost schemas with outdated ones. */
    if (r->reader.ahead != NULL && c->applied_index < r->request.index)
        return now_ns < r->progress_ns + PATIENCE_NS
                   ? 0
                   : end(c, -ETIMEDOUT, "node %u is behind its cluster; ask again", c->config.node);
    if (r->ended && is_idle(r) && r->broken == -ETIMEDOUT)
        return end(c, r->broken, "node %u: a new leader or a sender has ended its lease; ask again",
                   c->config.node);
    if (r->ended && is_idle(r) && r->broken == -ENOMSG)
        return end(c, r->broken, "node %u has %s", c->config.node, r->reader.why);
    if (r->ended && is_idle(r) && r->broken < 0)
        return end(c, r->broken, "node %u: %s %s%s", c->config.node, r->file[r->at].name,
                   r->broken == -ENOKEY ? "needs its key: " : "is damaged",
                   r->broken == -ENOKEY ? tiers_error() : "");
    if ((r->ended || r->reader.reports != NULL) && is_idle(r) && r->feeds.body.gaps.size > 0)
        return offer_reports(c, now_ns);
    /* Where the other region was not there for one file, it is not waited for again. */
    if (r->ended && is_idle(r) && !is_safe(c, r->last) && r->report.kept == 0 &&
        now_ns < r->progress_ns + PATIENCE_NS)
        return 0;
    if (r->ended && is_idle(r))
        return close_file(c);
    if (now_ns >= r->progress_ns + PATIENCE_NS && !is_waited_for(r))
        return end(c, -ETIMEDOUT, "node %u: no events are accepted now; ask again", c->config.node);
    return offers_turn(c, now_ns);
}

uint64_t reconcile_deadline_ns(const struct cluster *c, uint64_t now_ns)
{
    const struct reconcile *r = c->reconcile;
    uint64_t at = r != NULL && is_idle(r) && !atomic_load(&c->drain_wanted) ? now_ns : UINT64_MAX;

    if (at == now_ns && r->reader.file != NULL)
        at = now_ns + SAFE_NS;
    if (r != NULL && (r->has_sifted || r->filling != NULL) && !atomic_load(&c->drain_wanted))
        return now_ns;
    for (unsigned i = 0; r != NULL && i < BLOCKS; i++) {
        if ((r->offer[i].state == OFFER_READY || r->offer[i].state == OFFER_DOUBTED) &&
            r->offer[i].retry_ns < at)
            at = r->offer[i].retry_ns;
    }
    return at < now_ns ? now_ns : at;
}
