/*
 * trade_search.c - see trade_search.h. A query gives the stored trades in the order of time, and
 * the search merges them with the trades of the question, which have the same order.
 */
#include "trades/trade_search.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/clock.h"
#include "cluster/disk/tiers.h"
#include "net/fault.h"
#include "store/gaps/gaps.h"
#include "store/gaps/runs.h"
#include "store/gaps/untracked.h"
#include "store/state/apply.h"

#define PASSED_MAX  2000u    /* after so many unrelated events, a new query skips ahead */
#define AHEAD_MS    3600000u /* how far a query looks past the last trade, to find known.next_ms */
#define NEAR_MS     2u       /* how far a query must look past a trade to find its twin */
#define SHARED_MS   60000u   /* an unreadable pack may affect all trades within this time */
#define TIMEOUT_MS  60000u
#define CATCH_UP_NS (5 * NS_PER_MS) /* how long a node awaits a barrier before it asks the leader */
#define BARRIER_NS  (3 * NS_PER_S)

#define KNOWN_BEHIND      "the node may lack committed trades"
#define KNOWN_UNCONFIRMED "the other region has not confirmed the stored trades"

static enum trade_likeness compare(const struct trade_digest *asked,
                                   const struct trade_digest *stored)
{
    if (asked->key != stored->key)
        return TRADE_NEW;
    if (asked->name == stored->name)
        return TRADE_IDENTICAL;
    return asked->value == stored->value ? TRADE_SAME : TRADE_DIFFERS;
}

/* Returns true if a file's numbered row and a stream's trade agree in all but their trade ids. */
static bool is_alike(const struct trade_digest *a, const struct trade_digest *b)
{
    return a->numbering + b->numbering == NUMBERING_ROW + NUMBERING_LONG && a->ms == b->ms &&
           a->value == b->value && a->side == b->side;
}

bool trade_search_is_plain(const struct trade_fields *f)
{
    return f->trade[sluice_v1_Trade_venue_tag].n + f->trade[sluice_v1_Trade_conditions_tag].n +
               f->trade[sluice_v1_Trade_currency_tag].n +
               f->event[sluice_v1_Event_attributes_tag].n + f->event[sluice_v1_Event_extra_tag].n ==
           0;
}

/* Compares a stored event with the asked trades within a millisecond of it. Returns 1 to end the
 * query, when all trades are passed or the next one is far ahead. */
static int on_event(void *search, const struct event_out *event)
{
    struct trade_search *s = search;
    const uint64_t ms = event->time_ns / NS_PER_MS;
    struct trade_fields f;

    s->has_met = true;
    while (s->at < s->end && s->trade[s->at].ms + 1 < ms)
        s->at++;
    if (s->at == s->end) {
        s->known.next_ms = ms - ms % 1000;
        return 1;
    }
    s->passed = ms + 1 < s->trade[s->at].ms ? s->passed + 1 : 0;
    if (s->passed > 0 || !trade_fields_read(&f, event->event, event->event_bytes) ||
        (s->is_strict && !trade_search_is_plain(&f)))
        return s->passed > PASSED_MAX;
    const struct trade_digest stored = trade_digest_make(&f);
    const struct trade_field *source = &f.event[sluice_v1_Event_source_tag];
    const uint64_t source_hash = s->looks != NULL ? XXH3_64bits(source->at, source->n) : 0;

    for (size_t i = s->at; i < s->end && s->trade[i].ms <= ms + 1; i++) {
        const enum trade_likeness likeness = compare(&s->trade[i], &stored);
        struct trade_verdict *v = &s->known.verdict[i];

        if (s->looks != NULL && !trade_looks_in(&s->looks[s->trade[i].place], source_hash))
            continue;
        if (s->is_strict && likeness == TRADE_SAME &&
            (s->trade[i].zeros / 3 == stored.zeros / 3 || s->trade[i].side != stored.side))
            continue;
        if (likeness > v->likeness)
            *v = (struct trade_verdict){ event->index, event->slot, .likeness = (uint8_t)likeness };
        else if (v->likeness == TRADE_NEW && event->index >= s->alike_first &&
                 is_alike(&s->trade[i], &stored))
            *v = (struct trade_verdict){ event->index, event->slot,
                                         .alike = (uint16_t)MIN(v->alike + 1, UINT16_MAX) };
    }
    return 0;
}

static void on_cold(void *search)
{
    const struct trade_search *s = search;

    s->on_cold(s->cold_arg);
}

/* Gives verdicts to trade[from] to trade[end - 1]. Returns 0 or the query's error. */
static int part_search(struct trade_search *s, size_t from, size_t end, uint64_t ahead_ms)
{
    const struct answer_sink sink = { .arg = s,
                                      .event = on_event,
                                      .on_cold = s->on_cold != NULL ? on_cold : NULL };
    struct live_query *q = &s->query;

    assert(from < end && end <= s->n);
    *q = (struct live_query){ .request = q->request, .fault = FAULT_KIND(OTHER) };
    /* Sets the query's last entry, so that it does not wait for the node to catch up once more. */
    q->history = s->node.log->history(s->node.log->arg);
    q->end.last_index = s->node.log->last(s->node.log->arg);
    q->request.timeout_ms = TIMEOUT_MS;
    q->request.as_sent = true;
    s->at = from;
    s->end = end;
    memset(s->known.verdict + from, 0, (end - from) * sizeof *s->known.verdict);
    s->known.next_ms = s->trade[end - 1].ms + ahead_ms;
    q->request.to_ns = s->known.next_ms * NS_PER_MS;
    do {
        q->request.from_ns = (s->trade[s->at].ms - (s->trade[s->at].ms > 0)) * NS_PER_MS;
        q->request.after_index = q->request.after_epoch = s->passed = 0;
        live_query_slice(q, s->node.log, s->node.parts, s->node.stop, &sink);
    } while (q->more && s->at < end);
    live_query_fini(q); /* its result and error stay */
    /* A pack that is lost for good is no error here, because a file may bring its trades back. */
    if (q->lacks_only_hole)
        q->result = 0;
    if (q->result == 0 && q->end.late)
        q->result = -ETIMEDOUT;
    return q->result;
}

/* Gives verdicts to all trades. It looks for the next stored trade only if their own time has none.
 * Among stored trades that would save no question, and would decode the rest of a stripe. */
static int whole_search(struct trade_search *s)
{
    s->has_met = false;
    const int e = part_search(s, 0, s->n, NEAR_MS);

    return e < 0 || s->has_met ? e : part_search(s, 0, s->n, AHEAD_MS);
}

/* Returns true if a query's error concerns the whole bucket or its key, and not a single pack. */
static bool is_away(int e)
{
    return e == -ENOKEY || (e == -EREMOTEIO && !tiers_error_is_of_pack());
}

/* Searches ever smaller parts, so that a bad pack affects only the trades of its time. */
static void narrow_search(struct trade_search *s)
{
    for (size_t from = 0, end = s->n; from < s->n;) {
        const int e = part_search(s, from, end, NEAR_MS);

        if (e < 0 && e != -EILSEQ && !(e == -EREMOTEIO && tiers_error_is_of_pack()))
            return;
        if (e < 0 && s->trade[end - 1].ms - s->trade[from].ms > SHARED_MS) {
            end = (from + end) / 2;
            continue;
        }
        for (size_t i = from; e < 0 && i < end; i++)
            s->known.verdict[i].likeness = MAX(s->known.verdict[i].likeness, TRADE_UNREADABLE);
        from = end;
        end = s->n;
    }
    s->query.result = 0;
}

/* Records that the node could not reach the leader, or could not catch up with it. */
static void behind_fail(struct trade_search *s, int e, const char *why)
{
    assert(e < 0);
    s->query.result = e;
    s->query.fault = FAULT_KIND(NODE_BEHIND);
    snprintf(s->query.error, sizeof s->query.error, KNOWN_BEHIND ": %.150s",
             why[0] != '\0' ? why : strerror(-e));
}

static int leader_ask(struct trade_search *s, uint64_t epoch, const struct trade_lease *lease,
                      sluice_v1_NodeReply *ret)
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_barrier_tag };

    request.body.barrier.lease.size = sizeof *lease;
    memcpy(request.body.barrier.lease.bytes, lease, sizeof *lease);
    return cluster_ask_in(s->node.cluster, epoch, &request, BARRIER_NS, ret);
}

static uint64_t barrier_make(uint64_t epoch, uint64_t index)
{
    return index != 0 ? (epoch << KNOWN_EPOCH_SHIFT) + index : 0;
}

void trade_search_lease(struct trade_search *s, const struct trade_lease *lease)
{
    const uint64_t epoch = cluster_epoch(s->node.cluster, BARRIER_NS);
    sluice_v1_NodeReply reply = { 0 };

    s->query.fault = FAULT_KIND(OTHER);
    s->query.result = leader_ask(s, epoch, lease, &reply);
    s->known.index = barrier_make(epoch, reply.index);
    s->known.fence = reply.fence;
    if (s->query.result < 0)
        behind_fail(s, s->query.result, reply.sentence);
}

/* Waits until the node has committed the barrier, and returns false if that fails. The same index
 * means different entries in different epochs. So a barrier of an earlier epoch is replaced by a
 * new one, and a barrier of a later epoch cannot be passed. */
bool trade_search_pass_barrier(struct trade_search *s)
{
    struct cluster *c = s->node.cluster;
    const uint64_t epoch = cluster_epoch(c, BARRIER_NS);
    uint64_t index = s->barrier % (1ull << KNOWN_EPOCH_SHIFT);
    const bool has_index = index != 0 && s->barrier >> KNOWN_EPOCH_SHIFT == epoch;
    sluice_v1_NodeReply reply = { 0 };

    s->known.index = s->barrier;
    if (s->barrier >> KNOWN_EPOCH_SHIFT > epoch) {
        behind_fail(s, -ESTALE, "it has missed a failover");
        return false;
    }
    if (has_index && (index <= cluster_commit_index(c) || cluster_wait(c, index, CATCH_UP_NS) == 0))
        return true;
    /* Asks for a new barrier, which makes the leader tell its followers what is committed. On a
     * quiet log, they would otherwise learn that only from the next heartbeat. */
    int e = leader_ask(s, epoch, &(struct trade_lease){ 0 }, &reply);

    if (e == 0) {
        index = has_index ? MIN(index, reply.index) : reply.index;
        s->known.index = s->barrier = barrier_make(epoch, index);
        e = cluster_wait(c, index, BARRIER_NS);
    }
    if (e < 0)
        behind_fail(s, e, reply.sentence);
    return e == 0;
}

/* Sets known.is_collected if a collector has a stream in one of the search's sources. For a client
 * any stream counts, and for the node's own searches only an exchange's stream of trades. It runs
 * on the cluster thread. */
static void collector_find(void *search)
{
    struct trade_search *s = search;
    const struct cluster_gaps *g = store_gaps(s->node.store);

    for (size_t i = 0; i < s->query.request.sources_count; i++) {
        const char *source = s->query.request.sources[i];
        const size_t n = strlen(source);

        for (const sluice_v1_ProducerRun *r = g->run; r < g->run + g->runs; r++)
            s->known.is_collected |= r->unit != GAPS_BATCHES &&
                                     (s->is_for_client || runs_is_channel(r->producer, "/trades") ||
                                      untracked_is_marker(r->producer)) &&
                                     strncmp(r->producer, source, n) == 0 && r->producer[n] == '/';
    }
}

struct query trade_search_query(const struct trade_search *s, const char *source,
                                struct expiry *expiry, const struct tiers_hole **hole,
                                uint64_t timeout_ns)
{
    const struct record_source *log = s->node.log;
    struct query q = { .sources = 1,
                       .history = log->history(log->arg),
                       .expiry = expiry,
                       .deadline_ns = clock_monotonic_ns() + timeout_ns,
                       .stop = s->node.stop,
                       .on_cold = s->on_cold,
                       .on_cold_arg = s->cold_arg,
                       .hole = hole };

    strcpy(q.source[0].text, source);
    q.last = log->last(log->arg);
    log->expiry(log->arg, expiry);
    parts_follow(s->node.parts, q.history);
    parts_begin(s->node.parts, expiry->first);
    return q;
}

bool trade_search_has_collector(struct trade_search *s)
{
    s->known.is_collected = false;
    return cluster_call(s->node.cluster, collector_find, s) == 0 && s->known.is_collected;
}

bool trade_search_confirm(struct trade_search *s, uint64_t index, uint32_t durability)
{
    bool is_degraded = false;

    if (s->query.result == 0 && index > 0 && s->node.is_durable != NULL &&
        !s->node.is_durable(s->node.arg, index, durability, &is_degraded)) {
        s->query.result = -EAGAIN;
        s->query.fault = FAULT_KIND(REGION_UNCONFIRMED);
        strcpy(s->query.error, KNOWN_UNCONFIRMED);
    }
    return is_degraded;
}

void trade_search_run(struct trade_search *s)
{
    uint64_t index = 0;

    assert(s->n > 0 && s->n <= KNOWN_TRADES_MAX);
    /* T3: past the barrier, the node has all trades that earlier holders have stored. */
    const bool has_passed = trade_search_pass_barrier(s);

    if (!has_passed)
        return;
    if (whole_search(s) < 0) {
        if (cluster_call(s->node.cluster, collector_find, s) < 0)
            return;
        if (!is_away(s->query.result))
            narrow_search(s);
    }
    if (is_away(s->query.result)) {
        for (size_t i = 0; i < s->n; i++)
            s->known.verdict[i].likeness = MAX(s->known.verdict[i].likeness, TRADE_AWAY);
        s->known.next_ms = 0;
        s->query.result = 0;
    }
    /* Checks that the twins are durable, because their verdicts take the place of receipts. An
     * identical trade is sent again, and gets a real receipt. */
    for (size_t i = 0; i < s->n; i++)
        if (s->known.verdict[i].likeness != TRADE_IDENTICAL)
            index = MAX(index, s->known.verdict[i].index);
    const bool is_degraded = trade_search_confirm(s, index, s->trade[0].durability);

    for (size_t i = 0; i < s->n; i++)
        s->known.verdict[i].is_degraded = is_degraded;
}

void trade_search_answer(struct trade_search *s)
{
    assert(s->is_for_client);
    if (s->n == 0)
        trade_search_lease(s, &s->lease);
    else
        trade_search_run(s);
}

void trade_search_aim(struct trade_search *s, const sluice_v1_TradesQuestion *q)
{
    sluice_v1_QueryRequest *r = &s->query.request;

    for (size_t i = 0; i < sizeof q->sources / sizeof *q->sources; i++)
        s->lease.looks[i] = trade_source_hash(q->sources[i], strlen(q->sources[i]));
    for (; r->sources_count < q->sources_count; r->sources_count++)
        strcpy(r->sources[r->sources_count], q->sources[r->sources_count]);
    for (; r->symbols_count < q->symbols_count; r->symbols_count++)
        memcpy(r->symbols[r->symbols_count], q->symbols[r->symbols_count], sizeof *r->symbols - 1);
    r->types[r->types_count++] = sluice_v1_EventType_TRADE;
}

bool trade_search_read(struct trade_search *s, const sluice_v1_TradesQuestion *q)
{
    bool is_good =
        q->sources_count > 0 && (q->trades.size >= sizeof *s->trade) != (q->lease.size > 0);

    static_assert(sizeof s->trade == sizeof q->trades.bytes, "a question fits");
    s->is_for_client = true;
    s->n = q->trades.size / sizeof *s->trade;
    memcpy(s->trade, q->trades.bytes, q->trades.size);
    for (size_t i = 0; i < s->n; i++)
        is_good &= s->trade[i].ms <= (i + 1 < s->n ? s->trade[i + 1].ms : INT64_MAX / NS_PER_MS);
    s->barrier = q->index;
    memcpy(&s->lease, q->lease.bytes, q->lease.size);
    s->lease.writes |= 1; /* an even value would give the client a lease for all sources */
    trade_search_aim(s, q);
    return is_good;
}
