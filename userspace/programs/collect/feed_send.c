/*
 * feed_send.c - sends the spool in rounds. A round ends when each of its events is stored or
 * refused for good, and only then its ranges count.
 *
 * A batch can overtake one that is refused for now. So nothing follows a batch with books until it
 * has its place in the log, and after such a refusal that holds for all batches. The node tells of
 * the place by the receipt, or by a Held frame if the receipt waits for the other region. Within a
 * batch, the node keeps the order of books, unless it needs an unreadable pack. Their places in the
 * log show that.
 */
#include "collect/feed_run.h"

#include <sys/param.h>

#include "base/protobuf/event_bounds.h"
#include "base/protobuf/event_extra.h"
#include "client/format.h"
#include "net/frame.h"
#include "proto/wire.pb.h"
#include "query/index/format/fields.h"
#include "query/market/book_state.h"

#define REASON(name)     sluice_v1_Reason_##name
#define UNSETTLED        UINT32_MAX
#define MIXED_EPOCHS     UINT64_MAX /* every cluster answers that it is stale */
#define BOOK             sluice_v1_EventType_ORDERBOOK
#define SEQUENCE         sluice_v1_OrderBook_sequence_tag
#define ROUND_BYTES_MIN  (900u << 10)
#define ROUND_NS         (500 * NS_PER_MS) /* rounds shrink if they take longer */
#define BATCH_EVENTS_MAX 1000u
#define BATCH_BYTES_MAX  (160u << 10)
#define UNPLACED_MAX     32u
#define RANGES_BYTES_MAX (4u << 20) /* that wait for a report */
/* The feed reports early once this many sent items are not yet acknowledged to their broker,
 * because a broker stops delivering when too many messages are unacknowledged. */
#define EARLY_ITEMS 512u
/* The longest wait for a check of trades. It allows for two searches of a minute each. */
#define CHECK_MS_MAX  150000u
#define RECHECK_NS    (250 * NS_PER_MS) /* after a longer pause, a retry checks its trades again */
#define REPEAT_LOG_NS (3600 * NS_PER_S)
#define ALL_STREAMS   "all streams" /* fail while the cluster makes their events wait */

struct parcel {
    const uint8_t *event;
    uint32_t bytes, reason;
    uint64_t type, time_ns, arrival_ns;
    uint64_t place, place_max; /* in the log, or 0; the highest one of the round up to here */
    bool is_alone, is_placed;  /* of a batch's first parcel: it has no others; it has its place */
};

static struct parcel parcel_of(const struct item *i, uint64_t arrival_ns)
{
    struct parcel p = { .event = i->data, .bytes = i->bytes, .reason = UNSETTLED };
    struct wire in = wire_init(i->data, i->bytes);
    uint32_t field;
    unsigned type;

    for (bool ok = true; ok && !(p.type && p.time_ns) && wire_tag(&in, &field, &type);)
        ok = field == sluice_v1_Event_type_tag           ? wire_varint(&in, &p.type)
             : field == sluice_v1_Event_timestamp_ns_tag ? wire_fixed64(&in, &p.time_ns)
                                                         : wire_skip(&in, type);
    p.arrival_ns = arrival_ns;
    return p;
}

/* Judges an event that is too old now: was it young enough when it reached the broker or the spool?
 * Without the cluster's limit, it has to have waited for most of its life. That rule also holds for
 * a spool, or the old history with which a subscription begins could hold up all other events. */
static bool has_aged(const struct feed *f, const struct parcel *p)
{
    if (p->time_ns < HISTORY_BEGINS_NS)
        return false;
    if (f->kind->can_wait && !f->has_answer)
        return true; /* it is judged again when the limit is known */
    const uint64_t age_ms = (p->arrival_ns - MIN(p->time_ns, p->arrival_ns)) / NS_PER_MS;
    const uint64_t age_ms_max = f->skew_past_ms;

    if (f->kind->can_wait && age_ms_max != 0)
        return age_ms <= age_ms_max;
    return p->time_ns / 2 + clock_unix_ns() / 2 > p->arrival_ns;
}

static bool has_own_source(const struct feed *f, const struct parcel *p)
{
    struct index_fields e;

    index_fields_read(&e, p->event, p->bytes);
    return e.source_bytes == strlen(f->source) && memcmp(e.source, f->source, e.source_bytes) == 0;
}

static bool must_wait(const struct feed *f, const struct parcel *p, uint32_t reason)
{
    /* A broker's message may name any source, and must not stop the others by that. */
    if (reason == REASON(SOURCE_NOT_PERMITTED))
        return !f->kind->can_wait || has_own_source(f, p);
    if (reason == REASON(TIMESTAMP_PAST))
        return has_aged(f, p);
    return sluice_reason_is_transient(reason) || reason == REASON(RATE_LIMITED) ||
           (reason == REASON(BATCH_TOO_LARGE) && !p->is_alone);
}

static bool parcel_is_provisional(const struct parcel *p)
{
    const struct event_out event = { .event = p->event, .event_bytes = p->bytes };
    struct book_event book;

    return book_event_read(&book, &event) && book_event_is_provisional(&book);
}

/* A node applies the changes of a book by time, then by number, and only then as they came. A
 * provisional snapshot `a` yields to its final copy `b`, which the log may already have. */
static bool order_matters(const struct parcel *a, const struct parcel *b)
{
    uint64_t m[FIELDS_NUMBERS], n[FIELDS_NUMBERS];
    struct index_fields x, y;

    if (a->type != BOOK || b->type != BOOK || a->time_ns != b->time_ns)
        return false;
    index_fields_read(&x, a->event, a->bytes);
    index_fields_read(&y, b->event, b->bytes);
    if (x.symbol_bytes != y.symbol_bytes || memcmp(x.symbol, y.symbol, x.symbol_bytes) != 0 ||
        x.source_bytes != y.source_bytes || memcmp(x.source, y.source, x.source_bytes) != 0)
        return false;
    if (parcel_is_provisional(a) && !parcel_is_provisional(b))
        return false;
    (void)index_fields_numbers(m, x.detail, x.detail_bytes);
    (void)index_fields_numbers(n, y.detail, y.detail_bytes);
    return m[SEQUENCE] == n[SEQUENCE] || m[SEQUENCE] == 0 || n[SEQUENCE] == 0;
}

/* Has the log got it before a change that it has to follow? It is asked of each parcel in turn. */
static bool has_overtaken(const struct parcel *first, struct parcel *p)
{
    bool is_early = false;

    p->place_max = MAX(p->place, p > first ? p[-1].place_max : 0);
    if (p->type != BOOK || p->place == 0)
        return false;
    for (const struct parcel *q = p; q > first && (--q)->place_max >= p->place;) {
        if (q->place == p->place)
            return false; /* the feed has repeated it */
        is_early = is_early || (q->place > p->place && order_matters(q, p));
    }
    return is_early;
}

bool feed_is_stale(void *feed, void *parcels)
{
    struct trade_check *c = &((struct feed *)feed)->check;

    return trade_check_is_stale(c, c->due_ns);
}

/* Says why events wait. If only an operator can end that, and the cluster has no problem of its own
 * that says so, the feed's streams fail until the round is settled. */
static void hold_tell(struct feed *f, uint32_t reason)
{
    const bool is_old = reason == REASON(TIMESTAMP_PAST);
    char text[FEED_ERROR_BYTES];

    if (reason == REASON(NOT_LEADER))
        return;
    snprintf(text, sizeof text, "events wait, because the cluster answers %s%s",
             sluice_reason_name(reason), is_old ? ": raise skew.past_ms, or give --history" : "");
    feed_error(f, "%s", text);
    if (is_old || reason == REASON(SOURCE_NOT_PERMITTED) || reason == REASON(UPGRADE_UNFINISHED) ||
        reason == REASON(ARCHIVE_UNREADABLE))
        feed_stream_fail(f, ALL_STREAMS, "%s", text);
}

/* The caller holds f->sending.lock. */
static void batch_place(struct feed *f, struct parcel *first)
{
    assert(f->unplaced <= f->in_flight && (first->is_placed || f->unplaced > 0));
    f->unplaced -= !first->is_placed;
    first->is_placed = true;
}

void feed_on_held(void *feed, void *parcels)
{
    struct feed *f = feed;

    pthread_mutex_lock(&f->sending.lock);
    batch_place(f, *(struct parcel **)parcels);
    f->waits_for_region = true;
    pthread_mutex_unlock(&f->sending.lock);
    pthread_cond_signal(&f->sending.changed);
}

void feed_on_receipt(void *feed, const struct sluice_receipt *r)
{
    struct parcel **p = r->user;
    struct feed *f = feed;
    const bool is_unfit = r->status == -EMSGSIZE || r->status == -EINVAL;
    const bool can_judge_age = !f->kind->can_wait || f->has_answer;
    uint32_t held = 0;

    trade_check_receipt(&f->check, f->check.due_ns, r);
    pthread_mutex_lock(&f->sending.lock);
    for (size_t i = 0; i < r->outcomes; i++) {
        if (must_wait(f, p[i], r->outcome[i].reason))
            held = r->outcome[i].reason;
        else
            p[i]->reason = r->outcome[i].reason;
        p[i]->place = r->outcome[i].index * BLOCK_EVENTS_MAX + r->outcome[i].slot;
    }
    if (is_unfit && p[0]->is_alone)
        p[0]->reason = r->status == -EINVAL ? REASON(DECODE_MALFORMED) : REASON(DECODE_BOUNDS);
    else if (is_unfit || held == REASON(BATCH_TOO_LARGE) || held == REASON(SENDER_RATE_LIMITED))
        f->batch_events_max = ((unsigned)(r->outcomes ?: f->batch_events_max) + 1) / 2;
    else if (held == 0)
        f->batch_events_max = MIN(f->batch_events_max * 9 / 8 + 1, BATCH_EVENTS_MAX);
    if (r->epoch != 0)
        f->receipt_epoch = (f->receipt_epoch ?: r->epoch) == r->epoch ? r->epoch : MIXED_EPOCHS;
    f->is_held_up |= held != 0 || r->status < 0;
    if (held != 0 && (held != REASON(TIMESTAMP_PAST) || can_judge_age))
        hold_tell(f, held);
    if (held == 0 && r->status == 0)
        f->taken_ns = clock_monotonic_ns();
    assert(f->in_flight > 0);
    batch_place(f, p[0]);
    f->in_flight--;
    pthread_mutex_unlock(&f->sending.lock);
    pthread_cond_signal(&f->sending.changed);
}

/* Waits for f->sending.changed. If the lease on trades falls due first, it extends the lease or
 * gives it back. The caller holds f->sending.lock. */
static void change_wait(struct feed *f)
{
    if (thread_wait(&f->sending.changed, &f->sending.lock, trade_holder_due_ns(&f->check.holder)))
        return;
    pthread_mutex_unlock(&f->sending.lock);
    trade_check_tend(&f->check, false);
    pthread_mutex_lock(&f->sending.lock);
}

/* Waits until at most so many batches are in flight, and so many of them without their place.
 * Returns the size of the next one, or 0 for none. */
static unsigned receipts_await(struct feed *f, unsigned in_flight_max, unsigned unplaced_max)
{
    pthread_mutex_lock(&f->sending.lock);
    while ((f->in_flight > in_flight_max || f->unplaced > unplaced_max) &&
           !thread_stops(&f->sending))
        change_wait(f);
    const unsigned n = f->is_held_up || thread_stops(&f->sending) ? 0 : f->batch_events_max;

    pthread_mutex_unlock(&f->sending.lock);
    return n;
}

/* A batch beyond the node's limit would be refused, and the rest of its round would then take a
 * round trip for each batch. */
static size_t batch_bytes_max(struct feed *f)
{
    pthread_mutex_lock(&f->client_lock);
    const size_t bytes = sluice_batch_bytes_max(f->client);

    pthread_mutex_unlock(&f->client_lock);
    return MIN(bytes, BATCH_BYTES_MAX);
}

/* Sends the parcels until one is held up. Returns true if none was. */
static bool parcels_send(struct feed *f, struct parcel **p, size_t left, bool is_wary)
{
    const size_t bytes_max = batch_bytes_max(f);
    bool has_books = false;

    assert(f->in_flight == 0);
    f->is_held_up = false;
    for (size_t n, n_max; left > 0; p += n, left -= n) {
        const void *event[BATCH_EVENTS_MAX];
        size_t bytes[BATCH_EVENTS_MAX], sum = 0;
        int rc;

        n_max = receipts_await(f, FEED_IN_FLIGHT_MAX - 1, is_wary || has_books ? 0 : UNPLACED_MAX);
        if (n_max == 0)
            break;
        assert(n_max <= BATCH_EVENTS_MAX && (!has_books || f->unplaced == 0));
        for (n = 0, has_books = false; n < MIN(left, n_max); n++) {
            event[n] = p[n]->event;
            bytes[n] = p[n]->bytes;
            sum += FRAME_EVENT_HEAD_MAX + bytes[n];
            if (sum > bytes_max && n > 0)
                break;
            has_books |= p[n]->type == BOOK;
        }
        p[0]->is_alone = n == 1;
        p[0]->is_placed = false;
        pthread_mutex_lock(&f->sending.lock);
        f->in_flight++;
        f->unplaced++;
        pthread_mutex_unlock(&f->sending.lock);
        f->check.in_flight += f->check.due_ns == TRADE_LEASED;
        pthread_mutex_lock(&f->client_lock);
        rc = sluice_send_fenced(f->client, event, bytes, n, p, 0, f->check.fence);
        pthread_mutex_unlock(&f->client_lock);
        if (rc < 0)
            feed_on_receipt(f, &(struct sluice_receipt){ .user = p, .status = rc });
    }
    return receipts_await(f, 0, 0) > 0;
}

static bool check_gives_up(void *feed, uint64_t waited_ms)
{
    return thread_stops(&((struct feed *)feed)->sending) || waited_ms > CHECK_MS_MAX;
}

/* Sets where to look for twins: in the feed's source, and in the default source of daily files. */
static void check_begin(struct feed *f, struct trade_check *c)
{
    c->question.sources_count = 0;
    if (!f->has_daily_files)
        return;
    c->holder.lease.writes = trade_source_hash(f->source, strlen(f->source));
    trade_question_source(&c->question, f->source);
    if (trade_files_source(f->source) != NULL)
        trade_question_source(&c->question, trade_files_source(f->source));
}

/* Asks which of the round's trades the log has, unless all are live, and settles those that are not
 * to be sent. Returns false if the check has failed and the round has to wait. */
static bool round_check(struct feed *f, struct trade_check *c)
{
    struct parcel *p = (void *)f->parcels.at, **trade = (void *)f->unsent.at;
    const uint64_t now_ns = clock_unix_ns();
    bool asks = atomic_exchange(&c->is_recalled, false) || f->progress.position < f->late_end;
    uint64_t first_ms = UINT64_MAX;
    size_t n = 0;

    check_begin(f, c);
    for (size_t i = 0; c->question.sources_count > 0 && i < f->parcels.bytes / sizeof *p; i++) {
        if (p[i].type != sluice_v1_EventType_TRADE)
            continue;
        trade[n++] = &p[i];
        first_ms = MIN(first_ms, p[i].time_ns / NS_PER_MS);
        asks |= p[i].arrival_ns < now_ns - TRADE_LIVE_NS;
    }
    trade_check_live(c, first_ms);
    if (n == 0 || (!asks && first_ms >= now_ns / NS_PER_MS - KNOWN_LIVE_MS))
        return true;
    struct trade_verdict *v = calloc(n, sizeof *v + sizeof(void *) + sizeof(size_t));

    if (v == NULL)
        return false;
    const void **event = (void *)(v + n);
    size_t *bytes = (void *)(event + n);

    for (size_t i = 0; i < n; i++) {
        event[i] = trade[i]->event;
        bytes[i] = trade[i]->bytes;
    }
    int rc = trade_check(c, event, bytes, n, true, v);

    if (rc == -EACCES && c->question.sources_count > 1) {
        c->question.sources_count = 1;
        if ((rc = trade_check(c, event, bytes, n, true, v)) == 0)
            feed_error(f, "may not ask about the source %s, so late trades that it has count twice",
                       c->question.sources[1]);
    }
    for (size_t i = 0; i < n; i++)
        if (trade[i]->reason == UNSETTLED)
            trade[i]->reason = trade_verdict_reason(&v[i]) ?: UNSETTLED;
    free(v);
    if (rc < 0 && (rc == -EINVAL || !f->misses_cluster))
        feed_error(f, "cannot ask which late trades a daily file has stored, so %s: %s",
                   rc != -EINVAL ? "events wait" : "those will count twice", c->error);
    return rc == 0 || rc == -EINVAL;
}

/* Checks and sends the round until all its events are settled. Retries happen here, not in
 * libsluice, because a daily file may store a twin meanwhile, which only a new check finds. Returns
 * false if the feed ends first. */
static bool round_send(struct feed *f, struct trade_check *c)
{
    struct parcel *p = (void *)f->parcels.at, **unsent = (void *)f->unsent.at;
    const size_t pairs = c->pairs.n;
    struct trade_digest paired[TRADE_PAIRS_MAX];
    const size_t paired_bytes = MIN(pairs, TRADE_PAIRS_MAX) * sizeof *paired;
    uint64_t check_ns = 0;

    memcpy(paired, c->pairs.paired, paired_bytes);
    for (size_t before = SIZE_MAX, failures = 0, n = before;; before = n) {
        const bool is_checked = clock_monotonic_ns() < check_ns;

        /* Restores the pairs from before this round, because a new check pairs all its trades
         * again, and the last check may have overwritten older pairs. */
        if (!is_checked && c->pairs.n != pairs) {
            memcpy(c->pairs.paired, paired, paired_bytes);
            c->pairs.n = pairs;
        }
        if (!(f->has_daily_files && f->misses_cluster) && (is_checked || round_check(f, c))) {
            check_ns = clock_monotonic_ns() + RECHECK_NS;
            n = 0;
            for (size_t i = 0; i < f->parcels.bytes / sizeof *p; i++)
                if (p[i].reason == UNSETTLED)
                    unsent[n++] = &p[i];
            if (parcels_send(f, unsent, n, before != SIZE_MAX))
                return true;
            check_ns = c->is_recalled ? 0 : check_ns;
        }
        failures = n < before ? 1 : MIN(failures + 1, 9);
        if (!thread_sleep_until(&f->sending, clock_monotonic_ns() + (NS_PER_MS << failures)))
            return false;
    }
}

/* Returns false without memory. */
static bool round_load(struct feed *f, struct buffer *items, size_t bytes, uint64_t *at)
{
    const uint64_t end = f->spool.end;
    uint64_t arrival_ns = 0;

    buffer_reset(items);
    buffer_reset(&f->parcels);
    buffer_reset(&f->unsent);
    for (uint64_t from; (from = *at) < end && items->bytes < bytes && !items->failed;) {
        if (spool_read(&f->spool, at, items) != -EILSEQ)
            continue;
        feed_lose(f, "%ju bytes of the spool are torn or damaged", (uintmax_t)(*at - from));
        item_put(items, ITEM_LOSS, NULL, 0);
    }
    struct wire in = wire_init(items->at, items->bytes);

    for (struct item i; item_next(&in, &i);) {
        if (i.kind == ITEM_STAMP)
            memcpy(&arrival_ns, i.data, sizeof arrival_ns);
        if (i.kind != ITEM_EVENT)
            continue;
        const struct parcel p = parcel_of(&i, arrival_ns);

        buffer_put(&f->parcels, &p, sizeof p);
    }
    return buffer_room(&f->unsent, f->parcels.bytes) && !items->failed && !f->parcels.failed;
}

static bool parcel_is_stored(const struct parcel *p)
{
    return p->reason == REASON(REASON_NONE) || p->reason == REASON(DUPLICATE);
}

/* Has another collector stored the same liquidation with another base_size? That field comes from
 * the exchange's list, which the other collector may lack. */
static bool is_stored_liquidation(const struct feed *f, const struct parcel *p)
{
    static const char type[] = "liquidation", unit[] = "\"unit\":\"contracts\"";
    struct event_extra extra = { 0 };

    if (p->reason != REASON(ID_CONFLICT) || !f->has_symbol_streams)
        return false;
    const bool has_json = event_extra_of(&extra, p->event, p->bytes) && extra.json.at != NULL;

    return has_json && extra.type_bytes == strlen(type) &&
           memcmp(extra.type, type, strlen(type)) == 0 &&
           memmem(extra.json.at, (size_t)(extra.json.end - extra.json.at), unit, strlen(unit)) !=
               NULL;
}

/* Returns the bytes of f->refusals that concern the first `items`. The caller has the lock. */
static size_t refusals_bytes(const struct feed *f, uint64_t items)
{
    const uint64_t *number = (const void *)f->refusals.at;
    size_t n = 0;

    while (n < f->refusals.bytes / sizeof *number && number[n] <= items)
        n++;
    return n * sizeof *number;
}

void feed_refusals_take(struct feed *f, uint64_t settled, struct buffer *ret)
{
    assert(f->kind->takes_refusals && settled <= f->settled);
    pthread_mutex_lock(&f->sending.lock);
    const size_t bytes = refusals_bytes(f, settled);

    if (bytes > 0) {
        buffer_put(ret, f->refusals.at, bytes);
        f->refusals.bytes -= bytes;
        memmove(f->refusals.at, f->refusals.at + bytes, f->refusals.bytes);
    }
    ret->failed |= f->refusals.failed;
    pthread_mutex_unlock(&f->sending.lock);
}

/* Counts a refused event. Returns true if it leaves no gap. */
static bool refusal_count(struct feed *f, const struct parcel *p)
{
    struct wire in = wire_init(p->event, p->bytes);
    const uint8_t *id = p->event;
    uint32_t field = 0, bytes = 0;

    while (field != sluice_v1_Event_id_tag && wire_next_bytes(&in, &field, &id, &bytes)) {
    }
    feed_error(f, "the cluster has refused the event %.*s as %s",
               field == sluice_v1_Event_id_tag ? (int)bytes : 0, id, sluice_reason_name(p->reason));
    ++*(p->reason == REASON(ID_CONFLICT) ? &f->conflicts : &f->lost);
    if (f->kind->takes_refusals)
        buffer_put(&f->refusals, &f->progress.items, sizeof f->progress.items);
    /* An exchange's id names one event, but a broker's producer may have used it for two. */
    return p->reason == REASON(ID_CONFLICT) && !f->kind->can_wait;
}

/* Counts an event by its receipt, and tells the coverage and the reader if it is lost. `rest` has
 * the items behind it, and `end` is the round's end in the spool. */
static void parcel_settle(struct feed *f, struct parcel *p, struct wire rest, uint64_t end,
                          uint64_t now_ns)
{
    const bool is_old = p->reason == REASON(TIMESTAMP_PAST);
    const bool is_early = has_overtaken((const void *)f->parcels.at, p);

    if (is_stored_liquidation(f, p)) {
        f->duplicates++;
        return;
    }
    if (parcel_is_stored(p)) {
        ++*(p->reason == REASON(DUPLICATE) ? &f->duplicates : &f->stored);
        f->lag_ms = (now_ns - MIN(p->time_ns, now_ns)) / NS_PER_MS;
        if (!is_early)
            return;
        feed_error(f, "the log has changes of a book in another order, which leaves a gap");
    }
    struct coverage_event e = { .item = { ITEM_EVENT, p->bytes, p->event },
                                .type = p->type,
                                .time_ns = p->time_ns,
                                .arrival_ns = p->arrival_ns };

    if (wire_left(&rest) > 0)
        (void)item_next(&rest, &e.next);
    const bool is_repeated = is_old && coverage_excuse(&f->coverage, &e);

    if (is_repeated) {
        f->repeats++;
        report_every(&f->repeat_log_limit, REPEAT_LOG_NS, REPORT_INFO, "old_repeats",
                     "%s: the exchange repeats events that are older than skew.past_ms, which are "
                     "left out",
                     f->state.name);
        return;
    }
    const bool is_harmless = !parcel_is_stored(p) && refusal_count(f, p);

    if (is_harmless)
        return;
    const char *stream = coverage_lose_event(&f->coverage, &e);

    if (stream != NULL && p->type == BOOK)
        feed_loss_note(f, stream, end);
}

/* Warns once if an exchange's mapping names a source. Queries know a gap's source by its stream. */
static void source_check(struct feed *f, const struct parcel *p)
{
    if (f->coverage.source == NULL || f->has_foreign_source || !parcel_is_stored(p) ||
        has_own_source(f, p))
        return;
    f->has_foreign_source = true;
    feed_error(f, "events have another source than %s, and queries for it do not warn of gaps",
               f->source);
}

/* The caller has the lock. */
static void round_settle(struct feed *f, const struct buffer *items, uint64_t at)
{
    struct parcel *p = (void *)f->parcels.at;
    struct wire in = wire_init(items->at, items->bytes);
    const uint64_t now_ns = clock_unix_ns(), book_losses = f->coverage.losses[BOOK];
    size_t settled = 0;

    assert(f->in_flight == 0 && f->progress.position <= at && at <= f->spool.end);
    for (struct item i; item_next(&in, &i);) {
        coverage_add(&f->coverage, &i);
        f->progress.items += i.kind == ITEM_EVENT || i.kind == ITEM_RANGE;
        if (i.kind == ITEM_EVENT) {
            assert(p[settled].event == i.data);
            parcel_settle(f, &p[settled++], in, at, now_ns);
        } else if (i.kind == ITEM_RANGE && f->kind->can_wait && f->coverage.is_spoiled) {
            /* A broker's message has one range, so its loss ends here. */
            coverage_add(&f->coverage, &(struct item){ .kind = ITEM_BEGIN });
        }
    }
    assert(settled * sizeof *p == f->parcels.bytes);
    if (settled > 0)
        source_check(f, p);
    if (f->coverage.losses[BOOK] != book_losses)
        feed_loss_note(f, NULL, at);
    feed_stream_recover(f, ALL_STREAMS);
    f->progress.position = at;
    f->progress.epoch = f->progress.epoch ?: f->receipt_epoch;
    if (f->is_stopping || at - f->spool.released > f->spool.bytes_max / 8 ||
        (f->kind->can_wait && f->progress.items - f->settled >= EARLY_ITEMS))
        feed_wake(&f->reporting, &f->is_report_due);
}

/* Returns the size of the next round. A round ends with one idle round trip to the other region, so
 * it has to be long beside that. But it releases nothing until its end, so it must not take long,
 * or most of the spool. The caller has the lock. */
static size_t round_resize(const struct feed *f, size_t sent_bytes, uint64_t took_ns)
{
    const size_t bytes_max = MIN(FEED_ROUND_BYTES_MAX, f->spool.bytes_max / 2);
    const size_t bytes = took_ns < ROUND_NS ? sent_bytes * 4 : sent_bytes / 2;

    return f->waits_for_region ? MAX(MIN(bytes, bytes_max), ROUND_BYTES_MIN) : ROUND_BYTES_MIN;
}

void feed_send(void *feed)
{
    size_t round_bytes = ROUND_BYTES_MIN;
    struct buffer items = { 0 };
    struct feed *f = feed;

    trade_check_init(&f->check, &f->options, check_gives_up, f);
    f->check.holder.lease.ids = LEASE_COLLECTOR;
    pthread_mutex_lock(&f->sending.lock);
    f->batch_events_max = BATCH_EVENTS_MAX;
    while (!thread_stops(&f->sending)) {
        if (f->must_rewind) {
            f->progress = (struct feed_progress){ f->spool.released, f->settled, 0 };
            f->refusals.bytes = refusals_bytes(f, f->progress.items);
            coverage_rewind(&f->coverage);
            f->must_rewind = false;
        }
        uint64_t at = f->progress.position;

        if (at == f->spool.end || f->coverage.ranges.bytes > RANGES_BYTES_MAX) {
            change_wait(f);
            continue;
        }
        f->receipt_epoch = 0;
        f->waits_for_region = false;
        pthread_mutex_unlock(&f->sending.lock);
        const uint64_t began_ns = clock_monotonic_ns();
        const bool is_settled = round_load(f, &items, round_bytes, &at) && round_send(f, &f->check);

        if (!is_settled)
            thread_sleep_until(&f->sending, clock_monotonic_ns() + NS_PER_S);
        pthread_mutex_lock(&f->sending.lock);
        round_bytes = round_resize(f, items.bytes, clock_monotonic_ns() - began_ns);
        if (is_settled)
            round_settle(f, &items, at);
    }
    pthread_mutex_unlock(&f->sending.lock);
    trade_check_tend(&f->check, true);
    buffer_fini(&items);
}
