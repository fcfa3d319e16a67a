/*
 * trade_check.c - see trade_check.h.
 */
#include "trades/trade_check.h"

#include <assert.h>
#include <errno.h>
#include <pb_decode.h>
#include <pb_encode.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "client/format.h"

#define EDGE_MS       2u /* the time known to be empty begins this long after the last trade */
#define POLL_MS       100u
#define PATIENCE_MS   2000u /* how long one node may take to answer; each timeout doubles it */
#define DOUBLINGS_MAX 6u

/* One question or request for a lease, while it waits for an answer. */
struct asking {
    struct trade_check *check;
    struct trades_known known;
    void *other; /* receives the answer in place of `known`, unless it is NULL */
    size_t bytes, other_bytes;
    uint64_t waited_ms, sent_ns;
    bool is_once; /* only one node is tried */
    bool is_connected;
    int status;
    sem_t ended;
    pthread_mutex_t lock; /* guards the check's error and fault, which gives_up() may read */
};

void trade_check_init(struct trade_check *c, const struct sluice_options *options,
                      trade_gives_up_fn gives_up, void *arg)
{
    uint64_t random;

    *c = (struct trade_check){ .options = options, .gives_up = gives_up, .arg = arg };
    c->pairs = (struct trade_pairs){ .paired = c->paired, .room = TRADE_PAIRS_MAX };
    arc4random_buf(&random, sizeof random);
    trade_holder_init(&c->holder, random);
}

static void error_set(struct trade_check *c, sluice_v1_FaultKind kind, const char *sentence)
{
    c->fault = kind;
    snprintf(c->error, sizeof c->error, "%s", sentence);
}

static void on_answer(void *arg, const struct sluice_event *answer, size_t n, const char *position)
{
    struct asking *a = arg;

    if (n == 1 && answer->bytes <= (a->other != NULL ? a->other_bytes : sizeof a->known)) {
        a->bytes = answer->bytes;
        memcpy(a->other ?: &a->known, answer->data, a->bytes);
    }
}

static void on_end(void *arg, int status, const char *position)
{
    ((struct asking *)arg)->status = status;
    sem_post(&((struct asking *)arg)->ended);
}

static void on_state(void *arg, int connected, const char *sentence)
{
    struct asking *a = arg;

    pthread_mutex_lock(&a->lock);
    a->is_connected = connected;
    if (connected)
        a->sent_ns = clock_monotonic_ns();
    else
        error_set(a->check, FAULT_KIND(OTHER), sentence);
    pthread_mutex_unlock(&a->lock);
}

static void on_refusal(void *arg, sluice_v1_FaultKind kind, const char *sentence)
{
    struct asking *a = arg;

    pthread_mutex_lock(&a->lock);
    a->is_connected = false;
    error_set(a->check, kind, sentence);
    pthread_mutex_unlock(&a->lock);
}

static int request_carry(struct trade_check *c, struct asking *a, enum holder_request kind,
                         bool is_busy);

/* Extends the lease if that is due, even without batches in flight, because the batch that is being
 * checked will need it. */
static void lease_keep(struct trade_check *c)
{
    if (clock_monotonic_ns() >= trade_holder_due_ns(&c->holder))
        (void)request_carry(c, &(struct asking){ .check = c }, HOLDER_TEND, true);
}

/* Keeps the lease while a node searches for more than a second. Otherwise two rivals with long
 * searches would take the lease from each other for ever. */
static void search_tend(struct trade_check *c, struct asking *a)
{
    const uint64_t now_ns = clock_monotonic_ns();
    const size_t address_at = c->address_at;

    if (!a->is_connected || now_ns - a->sent_ns < NS_PER_S)
        return;
    lease_keep(c);
    c->address_at = address_at;
    a->waited_ms += (clock_monotonic_ns() - now_ns) / NS_PER_MS;
}

/* Sends the question, and waits for the answer. Returns -EAGAIN if the node takes too long. */
static int answer_wait(struct trade_check *c, struct asking *a, const sluice_v1_TradesQuestion *q)
{
    const struct sluice_subscription how = { .on_events = on_answer, .on_reading = on_end };
    struct sluice_options options = *c->options;
    struct sluice_client *client = NULL;
    const uint64_t until_ms =
        a->waited_ms + (PATIENCE_MS << MIN(c->timeouts, a->is_once ? 0 : DOUBLINGS_MAX));
    char *addresses;
    int e;

    if (asprintf(&addresses, "%s,%s", options.addresses + c->address_at, options.addresses) < 0)
        return -ENOMEM;
    addresses[strlen(options.addresses)] = '\0';
    options.addresses = addresses;
    options.on_state = on_state;
    options.arg = a;
    a->is_connected = false;
    sem_init(&a->ended, 0, 0);
    e = sluice_ask_trades(&client, &options, &how, q, on_refusal);
    while (e == 0) {
        const uint64_t ns = clock_monotonic_ns() + POLL_MS * NS_PER_MS;
        const struct timespec until = { (time_t)(ns / NS_PER_S), (long)(ns % NS_PER_S) };

        if (sem_clockwait(&a->ended, CLOCK_MONOTONIC, &until) == 0)
            break;
        a->waited_ms += POLL_MS;
        pthread_mutex_lock(&a->lock);
        if (c->gives_up(c->arg, a->waited_ms))
            e = -ETIMEDOUT;
        else if (a->waited_ms >= until_ms)
            e = -EAGAIN;
        else if (q->trades.size > 0)
            search_tend(c, a);
        pthread_mutex_unlock(&a->lock);
    }
    sluice_close(client);
    sem_destroy(&a->ended);
    free(addresses);
    return e < 0 ? e : a->status;
}

/* Asks one node after the other, skipping those that hang or take no questions. The node that
 * answers is asked first next time. */
static int nodes_ask(struct trade_check *c, struct asking *a, const sluice_v1_TradesQuestion *q)
{
    const size_t first_at = c->address_at;
    int e;

    error_set(c, FAULT_KIND(OTHER), "no answer");
    for (;;) {
        e = answer_wait(c, a, q);
        if (e != -EAGAIN && e != -EINVAL)
            break;
        const char *comma = strchr(c->options->addresses + c->address_at, ',');

        c->address_at = comma != NULL ? (size_t)(comma + 1 - c->options->addresses) : 0;
        c->timeouts += e == -EAGAIN && !a->is_once;
        if (a->is_once || (e == -EINVAL && c->address_at == first_at))
            break;
    }
    if (e == -EINVAL)
        error_set(c, FAULT_KIND(OTHER), "the node takes no readers");
    return e;
}

int trade_check_ask(struct trade_check *c, const sluice_v1_TradesQuestion *q, void *answer,
                    size_t bytes)
{
    struct asking a = { .check = c, .other = answer, .other_bytes = bytes };
    const int e = nodes_ask(c, &a, q);

    return e == 0 && a.bytes != bytes ? -EBADMSG : e;
}

int trade_check_ask_loads(struct trade_check *c, const char *source,
                          const sluice_v1_LoadQuestion *q, sluice_v1_LoadAnswer *ret)
{
    sluice_v1_TradesQuestion frame = { .is_of_loads = true };
    pb_ostream_t out = pb_ostream_from_buffer(frame.rows.bytes, sizeof frame.rows.bytes);
    uint8_t answer[sluice_v1_LoadAnswer_size];
    struct asking a = { .check = c, .other = answer, .other_bytes = sizeof answer };
    const bool fits = pb_encode(&out, sluice_v1_LoadQuestion_fields, q);

    static_assert(sluice_v1_LoadQuestion_size - 2 * sluice_v1_LoadSpan_size <=
                      sizeof frame.rows.bytes,
                  "wire.options; spans never come with samples");
    assert(fits);
    frame.rows.size = (pb_size_t)out.bytes_written;
    trade_question_source(&frame, source);
    const int e = nodes_ask(c, &a, &frame);
    pb_istream_t in = pb_istream_from_buffer(answer, a.bytes);

    return e ?: pb_decode(&in, sluice_v1_LoadAnswer_fields, ret) ? 0 : -EBADMSG;
}

/* Carries one request of the holder to the leader, and the answer back. A denial is no error. */
static int request_carry(struct trade_check *c, struct asking *a, enum holder_request kind,
                         bool is_busy)
{
    sluice_v1_TradesQuestion q = c->question;

    q.trades.size = 0;
    q.lease.size = sizeof(struct trade_lease);
    memcpy(q.lease.bytes, trade_holder_request(&c->holder, kind, is_busy), q.lease.size);
    if (kind == HOLDER_TEND)
        q.sources_count = 1; /* the sender may lack the right to name the other sources */
    a->is_once = kind == HOLDER_TEND;
    const int e = nodes_ask(c, a, &q);
    const struct trade_grant answer = { .barrier = a->known.index, .fence = a->known.fence };

    trade_holder_answer(&c->holder, e == 0 ? &answer : NULL, clock_monotonic_ns());
    return e;
}

/* Tells the holder of the refused batches that libsluice's thread has noted. */
static void refusals_tell(struct trade_check *c)
{
    const bool was_refused = atomic_exchange(&c->was_refused, false);

    if (was_refused)
        trade_holder_spend(&c->holder);
    trade_holder_lengthen(&c->holder, 1 + c->losses);
}

/* Asks the leader until the holder has a current lease for the span, or the sender gives up. */
static int lease_await(struct trade_check *c, struct trade_span span)
{
    const struct timespec pause = clock_timespec(POLL_MS * NS_PER_MS);

    refusals_tell(c);
    trade_holder_need(&c->holder, span, c->in_flight > 0, clock_monotonic_ns());
    if (c->holder.state == HOLDER_CURRENT)
        return 0;
    c->empty_to_ms = 0; /* a rival may store trades in the empty time before the next grant */
    for (struct asking a = { .check = c };;) {
        const int e = request_carry(c, &a, HOLDER_TAKE, c->in_flight > 0);

        if (e < 0 || c->holder.state == HOLDER_CURRENT)
            return e;
        a.waited_ms += POLL_MS;
        if (c->gives_up(c->arg, a.waited_ms))
            break;
        nanosleep(&pause, NULL);
        refusals_tell(c);
    }
    error_set(c, FAULT_KIND(OTHER), "another sender of these trades awaits receipts");
    return -ETIMEDOUT;
}

void trade_check_tend(struct trade_check *c, bool ends)
{
    const bool is_busy = c->in_flight > 0;

    if (c->holder.state == HOLDER_FREE)
        return;
    if (ends ? !is_busy : clock_monotonic_ns() >= trade_holder_due_ns(&c->holder))
        (void)request_carry(c, &(struct asking){ .check = c }, HOLDER_TEND, is_busy);
}

bool trade_check_is_stale(struct trade_check *c, uint64_t due_ns)
{
    if (due_ns != TRADE_LEASED && clock_monotonic_ns() >= due_ns)
        c->is_recalled = true;
    return c->is_recalled;
}

void trade_check_receipt(struct trade_check *c, uint64_t due_ns, const struct sluice_receipt *r)
{
    bool is_first = false;

    if (r->status == -ETIME)
        is_first = !atomic_exchange(&c->is_recalled, true);
    if (due_ns != TRADE_LEASED)
        return;
    c->losses += is_first;
    if (r->status == -ETIME)
        c->was_refused = true;
    c->in_flight--;
}

/* Asks about n trades, and writes each verdict to ret[place of the trade]. */
static int ask(struct trade_check *c, struct trade_digest *trade, size_t n,
               struct trade_verdict *ret)
{
    struct asking a = { .check = c };
    bool is_away = false;
    int e;

    assert(n > 0 && n <= KNOWN_TRADES_MAX);
    assert(c->question.index == c->holder.grant.barrier && c->fence == c->holder.grant.fence);
    qsort(trade, n, sizeof *trade, trade_digest_compare);
    c->question.trades.size = (pb_size_t)(n * sizeof *trade);
    memcpy(c->question.trades.bytes, trade, c->question.trades.size);
    e = nodes_ask(c, &a, &c->question);
    if (e == 0 && a.bytes != offsetof(struct trades_known, verdict) + n * sizeof *ret)
        e = -EBADMSG;
    for (size_t i = 0; e == 0 && i < n; i++) {
        struct trade_verdict v = a.known.verdict[i];
        const bool is_paired = trade_pairs_take(&c->pairs, &trade[i], v.alike);

        if (is_paired)
            v.likeness = TRADE_SAME;
        if (v.likeness == TRADE_DIFFERS && c->has_aggregates)
            v.likeness = TRADE_NEW;
        is_away |= v.likeness == TRADE_AWAY;
        ret[trade[i].place] = v;
    }
    c->is_collected |= a.known.is_collected != 0;
    if (e == 0)
        lease_keep(c);
    if (is_away) {
        error_set(c, FAULT_KIND(OTHER), "the node cannot read the archive");
        e = -EREMOTEIO;
    }
    /* Notes the time after these trades in which the log has none, so that it needs no questions. A
     * known empty time that begins just ahead is kept: if it moved on with each question, a dense
     * input would never reach it. */
    if (e == 0 && c->empty_to_ms > c->empty_from_ms + EDGE_MS &&
        c->empty_from_ms - trade[n - 1].ms <= EDGE_MS)
        return 0;
    c->empty_from_ms = trade[n - 1].ms + EDGE_MS;
    c->empty_to_ms = a.known.next_ms;
    return e;
}

/* Limits the questions and the lease to one symbol, until the input shows a second one. */
static void symbol_note(struct trade_check *c, struct trade_field symbol)
{
    sluice_v1_TradesQuestion *q = &c->question;

    if (q->symbols_count == 0) {
        c->holder.lease.symbol = trade_question_symbol(q, symbol);
    } else if (strlen(q->symbols[0]) != symbol.n || memcmp(q->symbols[0], symbol.at, symbol.n)) {
        c->has_many_symbols = true;
        q->symbols_count = 0;
        c->holder.lease.symbol = 0;
        trade_holder_spend(&c->holder);
    }
}

uint32_t trade_verdict_reason(const struct trade_verdict *v)
{
    switch (v->likeness) {
    case TRADE_SAME:
        return sluice_v1_Reason_DUPLICATE;
    case TRADE_DIFFERS:
        return sluice_v1_Reason_ID_CONFLICT;
    case TRADE_UNREADABLE:
        return sluice_v1_Reason_ARCHIVE_UNREADABLE;
    default:
        return 0;
    }
}

void trade_check_live(struct trade_check *c, uint64_t first_ms)
{
    c->due_ns = clock_monotonic_ns() + TRADE_LIVE_NS;
    c->fence = first_ms < UINT64_MAX ? trade_fence_live(c->holder.lease.writes, first_ms) : 0;
}

/* Returns true if the log is known to have no trade within a millisecond of this time. */
static bool is_empty_at(const struct trade_check *c, uint64_t ms)
{
    return ms > c->empty_from_ms && ms + 1 < c->empty_to_ms;
}

/* Asks about the batch's trades up to the time latest_ms, in as many questions as they need. */
static int batch_ask(struct trade_check *c, const void *const *event, const size_t *bytes, size_t n,
                     uint64_t latest_ms, struct trade_verdict *ret)
{
    struct trade_digest trade[KNOWN_TRADES_MAX] = { 0 };
    struct trade_fields f;
    size_t asked = 0, base = 0;

    for (size_t i = 0; i < n; i++) {
        if (asked == KNOWN_TRADES_MAX || (asked > 0 && i - base > UINT16_MAX)) {
            const int e = ask(c, trade, asked, ret + base);

            if (e < 0)
                return e;
            asked = 0;
        }
        if (!trade_fields_read(&f, event[i], bytes[i]))
            continue;
        const uint64_t ms = f.event[sluice_v1_Event_timestamp_ns_tag].n / NS_PER_MS;

        if (ms == 0 || ms > latest_ms || is_empty_at(c, ms))
            continue;
        if (asked == 0)
            base = i;
        struct trade_digest *d = &trade[asked++];

        *d = trade_digest_make(&f);
        d->place = (uint16_t)(i - base);
        d->durability = (uint16_t)c->options->durability;
    }
    return asked > 0 ? ask(c, trade, asked, ret + base) : 0;
}

int trade_check(struct trade_check *c, const void *const *event, const size_t *bytes, size_t n,
                bool are_back, struct trade_verdict *ret)
{
    const uint64_t now_ms = clock_unix_ns() / NS_PER_MS;
    struct trade_fields f;
    uint64_t first_ms = UINT64_MAX, last_ms = 0;

    memset(ret, 0, n * sizeof *ret);
    c->due_ns = UINT64_MAX;
    c->fence = 0;
    for (size_t i = 0; i < n && c->question.sources_count > 0; i++) {
        if (!trade_fields_read(&f, event[i], bytes[i]))
            continue;
        const uint64_t ms = f.event[sluice_v1_Event_timestamp_ns_tag].n / NS_PER_MS;
        const struct trade_field source = f.event[sluice_v1_Event_source_tag];

        if (!c->has_many_symbols)
            symbol_note(c, f.event[sluice_v1_Event_symbol_tag]);
        if (last_ms == 0)
            c->holder.lease.writes = trade_source_hash(source.at, source.n);
        if (ms > 2 * now_ms)
            continue;
        first_ms = MIN(first_ms, ms);
        last_ms = MAX(last_ms, ms + 1);
    }
    if (last_ms == 0)
        return 0;
    const bool is_live = c->may_be_live && first_ms > now_ms - KNOWN_FRESH_MS;
    const bool is_stream = is_live || c->holder.lease.ids == LEASE_COLLECTOR;

    if (is_live && !are_back) {
        trade_check_live(c, first_ms);
        return 0;
    }
    const struct trade_span span = { .first_day = (uint16_t)(first_ms / KNOWN_DAY_MS),
                                     .last_day = (uint16_t)(last_ms / KNOWN_DAY_MS),
                                     .until_s = is_stream ? 0 : trade_until_s(last_ms) };
    const int e = lease_await(c, span);

    if (e < 0)
        return e;
    const struct trade_grant grant = trade_holder_grant(&c->holder);

    c->due_ns = TRADE_LEASED;
    c->fence = grant.fence;
    c->question.index = grant.barrier;
    if (is_empty_at(c, first_ms) && is_empty_at(c, last_ms - 1))
        return 0;
    return batch_ask(c, event, bytes, n, last_ms - 1, ret);
}
