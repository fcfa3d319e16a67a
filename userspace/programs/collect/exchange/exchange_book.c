/*
 * exchange_book.c - checks the updates of a book, and stores them so that it can be rebuilt.
 *
 * A node applies events by their times, then by their numbers. The order of the log says little,
 * since two collectors write to it. So the times alone must put unnumbered updates in order, and a
 * snapshot must never be stamped after a change that follows it. Too early a stamp does no lasting
 * harm: changes have whole sizes, and give the same book when they are applied again.
 *
 * Unnumbered changes of one time, a moment, are stamped a nanosecond apart, and each names the time
 * of the one before it, so that a node notices a wrong order. A new connection can do neither for
 * its first moment. It folds that into its snapshot, and stamps this after all that another
 * connection may have stored of the moment. Until a later change shows that the moment is over, the
 * snapshot is stored only as a provisional one (query/market/book.c).
 */
#include "collect/exchange/exchange.h"

#include <pb_decode.h>
#include <pb_encode.h>
#include <stdio.h>
#include <xxhash.h>

#include "base/protobuf/event_bounds.h"
#include "base/protobuf/wire.h"
#include "collect/websocket.h"
#include "query/index/format/fields.h"

#define WAITING_BYTES_MAX (1u << 20)
/* An older snapshot gets a new stamp. So the daily renewal stores each book anew, before the
 * shortest retention removes its last snapshot. */
#define DORMANT_NS        (12 * 3600 * NS_PER_S)
#define DORMANT_QUIETS    6u /* its book is expected to pause for so many times quiet_ms */
#define MINUTE_NS         (60 * NS_PER_S)
#define BACK_NS_MAX       (60 * NS_PER_S)
#define OLD_CHANGE_NS_MAX (2 * NS_PER_S) /* so much later than a snapshot that has it */
#define MOMENT_NS         999u           /* exchanges count in microseconds */

static bool part_next(struct wire *parts, struct wire *ret)
{
    uint32_t field, bytes;

    if (!wire_next_bytes(parts, &field, &ret->at, &bytes))
        return false;
    ret->end = ret->at + bytes;
    return true;
}

#define EACH_PART(part, u)                                                                         \
    for (struct wire part, all = wire_init((u)->parts.at, (u)->parts.bytes);                       \
         part_next(&all, &part);)

/* It leaves out ids and times of arrival, which differ between collectors. */
static uint64_t update_hash(const struct book_update *u)
{
    uint64_t hash = u->has_time ? u->time_ns : 0;
    struct index_fields f;

    EACH_PART (part, u) {
        index_fields_read(&f, part.at, wire_left(&part));
        hash = XXH3_64bits_withSeed(f.detail, f.detail_bytes, hash);
    }
    return hash;
}

/* Makes x->scratch a change without levels. */
static sluice_v1_Event *scratch_begin(struct exchange_stream *s)
{
    sluice_v1_Event *e = &s->line->channel->exchange->scratch;

    *e = (sluice_v1_Event){ .type = sluice_v1_EventType_ORDERBOOK,
                            .id.size = 1, /* it is replaced */
                            .which_detail = sluice_v1_Event_orderbook_tag,
                            .detail.orderbook.is_snapshot = false };
    strcpy(e->source, s->book.source);
    strcpy(e->symbol, s->symbol->name); /* an event has had it */
    strcpy(e->detail.orderbook.venue, s->book.venue);
    return e;
}

/* Stores x->scratch as a change of the collector's own. */
static void scratch_store_at(struct exchange_stream *s, uint64_t time_ns, uint64_t number,
                             const struct event_edit *edit)
{
    sluice_v1_Event *e = &s->line->channel->exchange->scratch;
    uint8_t event[UINT16_MAX];
    pb_ostream_t out = pb_ostream_from_buffer(event, sizeof event);

    e->timestamp_ns = time_ns;
    e->detail.orderbook.sequence = number;
    e->detail.orderbook.is_snapshot = false;
    if (pb_encode(&out, sluice_v1_Event_fields, e))
        exchange_store(s, event, out.bytes_written, edit);
}

/* The ids of parts depend on the whole, or another snapshot's part would pass for a duplicate. */
void exchange_book_store(struct exchange_stream *s, const struct book_update *u, uint64_t time_ns,
                         uint64_t hash)
{
    struct event_edit edit = {
        .time_ns = time_ns != u->time_ns || !u->has_time ? time_ns : 0,
        .keeps_time = time_ns != u->time_ns && u->has_time,
        .sequence = u->lacks_sequence ? u->number : 0,
        .previous = !u->is_snapshot && u->previous + 1 < u->number ? u->previous : 0,
        .previous_ns = u->number == 0 && (u->is_snapshot || u->has_time) ? s->book.link_ns : 0,
        .provisional = s->book.provisionals,
    };

    EACH_PART (part, u) {
        if (edit.seed != 0 || u->is_folded || wire_left(&all) > 0)
            edit.seed = (edit.seed ?: hash) + 1;
        exchange_store(s, part.at, wire_left(&part), &edit);
        edit.previous_ns = 0;
    }
    if (u->is_snapshot && book_range_is_bounded(&s->book.range)) {
        exchange_range_describe(&s->book.range, scratch_begin(s));
        scratch_store_at(s, time_ns, u->number,
                         &(struct event_edit){ .seed = hash | 1, .provisional = edit.provisional });
    }
}

static void update_store(struct exchange_stream *s, const struct book_update *u, uint64_t time_ns)
{
    assert(u->is_snapshot || (s->book.held_ns == 0 && s->book.provisionals == 0)); /* invariant 3 */
    assert(u->is_snapshot || time_ns >= s->book.time_ns + (u->number == 0));       /* invariant 4 */
    exchange_book_store(s, u, time_ns, s->book.hash);
    s->book.time_ns = time_ns;
    exchange_stream_begin(s);
}

static bool part_decode(struct exchange *x, struct wire part)
{
    pb_istream_t in = pb_istream_from_buffer(part.at, wire_left(&part));

    return pb_decode(&in, sluice_v1_Event_fields, &x->scratch);
}

/* Reads the update's last part into x->scratch, as the model for events derived from it. */
static bool scratch_read(struct exchange *x, const struct book_update *u)
{
    struct wire last = wire_init(NULL, 0);

    EACH_PART (part, u)
        last = part;
    return part_decode(x, last);
}

/* The same book on the channel's other connection, if it is in order there. */
static struct exchange_book *twin_find(const struct exchange_stream *s)
{
    struct exchange_stream *twin = exchange_stream_twin(s);

    return twin != NULL && exchange_stream_is_live(twin) ? &twin->book : NULL;
}

/* Stores x->scratch as a change of the collector's own, right after the last update. */
static void scratch_store(struct exchange_stream *s)
{
    scratch_store_at(s, s->book.time_ns, s->book.number,
                     &(struct event_edit){ .seed = s->book.hash | 1 });
}

static bool may_fold(const struct exchange_stream *s)
{
    return (!exchange_stream_is_live(s) || s->book.provisionals > 0) && s->book.number == 0;
}

/* A connection that began after the times went back places the next changes elsewhere. */
static bool has_gone_back(const struct exchange_book *b)
{
    return b->number == 0 && b->venue_ns != 0 && b->venue_ns + MOMENT_NS < b->time_ns;
}

/* Moves the time of a dormant book's snapshot near the present, or the cluster would refuse it as
 * too old. A minute is left for clocks that differ. */
static uint64_t held_time(const struct exchange_stream *s)
{
    const uint64_t clock_ns = clock_unix_ns();
    const uint64_t present_ns = MIN(s->line->newest_unix_ns ?: clock_ns, clock_ns);

    if (s->book.held.time_ns + DORMANT_NS >= present_ns)
        return s->book.held.time_ns;
    return present_ns - present_ns % MINUTE_NS - MINUTE_NS;
}

static void held_store(struct exchange_stream *s, uint64_t latest_ns, bool is_provisional)
{
    struct exchange_book *b = &s->book;
    const uint64_t time_ns = MIN(held_time(s) + (may_fold(s) ? MOMENT_NS : 0), latest_ns);

    /* The silence of a dormant book is no sign of a dead subscription. */
    if (time_ns > b->held.time_ns + MOMENT_NS)
        s->symbol->pause_ns[CHANNEL_BOOKS] =
            DORMANT_QUIETS * s->line->channel->keys.quiet_ms * NS_PER_MS;
    b->provisionals = is_provisional ? b->provisionals + 1 : 0;
    b->held_ns = 0;
    update_store(s, &b->held, time_ns);
    exchange_cover_event(s, time_ns, !b->is_by_clock || s->line->newest_unix_ns != 0);
    if (!is_provisional)
        buffer_fini(&b->held.parts);
}

/* Our own clock may be ahead, and would put the snapshot over the changes that follow it. */
static void held_time_borrow(struct exchange_stream *s)
{
    struct exchange_book *b = &s->book;
    const struct exchange_book *twin = twin_find(s);
    const bool is_same = twin != NULL && b->number != 0 && twin->number == b->number;
    const uint64_t time_ns = s->line->newest_unix_ns ?: is_same ? twin->time_ns : 0;

    if (twin != NULL)
        b->may_lag = twin->number != b->number;
    if (b->held_ns == 0 || b->held.has_time || time_ns == 0)
        return;
    if (b->is_by_clock) {
        b->held.time_ns = time_ns;
        b->held_ns = s->line->channel->exchange->now_ns;
        b->is_by_clock = false;
    }
    /* This connection may lag, and the snapshot is no older than a change that it has. */
    if (twin != NULL && twin->state == BOOK_CHANGING && b->number != 0 && twin->number <= b->number)
        b->held.time_ns = MAX(b->held.time_ns, twin->time_ns);
}

/* Then a snapshot has another number only if the book has changed. */
static bool has_every_number(const struct exchange_keys *k)
{
    return k->numbered && k->previous == NULL;
}

/* Does the held snapshot lack a time, and have changes that a lagging stream has yet to bring? With
 * the stream's present time, it would pass for the book of a moment before those changes. Until
 * the stream has brought a change of this book, only a twin or a ping can rule the lag out. */
static bool held_is_ahead(const struct exchange_stream *s)
{
    const struct exchange_book *b = &s->book;
    const struct exchange_book *twin = twin_find(s);

    if (b->held.has_time || !has_every_number(&s->line->channel->keys))
        return false;
    if (b->skipped_number != 0)
        return b->skipped_number < b->number;
    if (twin != NULL)
        return twin->number != b->number;
    /* The answer to a later ping shows that this connection has no such change on its way. */
    return b->may_lag && websocket_answered_ns(s->line->socket) < b->held_ns;
}

void exchange_book_release(struct exchange_stream *s, bool is_last)
{
    const struct exchange *x = s->line->channel->exchange;
    const struct exchange_book *b = &s->book;

    held_time_borrow(s);
    if (b->held_ns == 0 || b->is_by_clock || held_is_ahead(s))
        return;
    /* Cut off within a moment, it would hide the rest, which another connection stores. */
    if (is_last ? !may_fold(s) : x->now_ns >= b->held_ns + x->keys.hold_ms * NS_PER_MS)
        held_store(s, UINT64_MAX, may_fold(s));
}

static struct book_update *update_free(struct book_update *u)
{
    struct book_update *next = u->next;

    buffer_fini(&u->parts);
    free(u);
    return next;
}

void book_queue_fini(struct book_queue *q)
{
    while (q->first != NULL)
        q->first = update_free(q->first);
    *q = (struct book_queue){ 0 };
}

void book_queue_add(struct book_queue *q, const struct book_update *u, uint64_t time_ns)
{
    struct book_update *kept = malloc(sizeof *kept);

    if (kept == NULL) {
        book_queue_fini(q);
        q->dropped_number = u->number;
        return;
    }
    *kept = *u;
    kept->next = NULL;
    kept->time_ns = time_ns;
    kept->parts = (struct buffer){ .failed = u->parts.failed };
    buffer_put(&kept->parts, u->parts.at, u->parts.bytes);
    *(q->first != NULL ? &q->last->next : &q->first) = kept;
    q->last = kept;
    q->bytes += kept->parts.room;
    while (q->bytes > WAITING_BYTES_MAX && q->first != kept) {
        q->bytes -= q->first->parts.room;
        q->dropped_number = q->first->number;
        q->first = update_free(q->first);
    }
}

void exchange_book_fini(struct exchange_book *b)
{
    book_queue_fini(&b->waiting);
    exchange_refresh_fini(&b->refresh);
    buffer_fini(&b->held.parts);
    depth_fini(&b->depth);
    *b = (struct exchange_book){ 0 };
}

/* The stored book is doubtful from here on, unless another connection has what is missing. */
static void interruption_store(struct exchange_stream *s)
{
    struct exchange_book *b = &s->book, *twin = twin_find(s);
    sluice_v1_Event *e;

    exchange_book_release(s, true);
    if (b->twin_ns >= b->time_ns) {
        b->time_ns = b->twin_ns;
        b->number = MAX(b->number, b->twin_number);
    }
    if (twin != NULL && has_gone_back(b)) {
        s->line->link->line->is_faulty = true;
    } else if (twin != NULL && !b->is_behind &&
               (exchange_stream_is_old(s) || b->state != BOOK_CHANGING ||
                twin->time_ns >= b->time_ns)) {
        twin->twin_ns = b->time_ns;
        twin->twin_number = b->number;
        return;
    }
    e = scratch_begin(s);
    e->attributes[e->attributes_count++] = (sluice_v1_Event_AttributesEntry){ "interrupted", "1" };
    scratch_store(s);
}

void exchange_book_restart(struct exchange_stream *s, const char *why)
{
    struct exchange_line *l = s->line;
    const struct exchange *x = l->channel->exchange;

    if (why != NULL) {
        feed_error(x->feed, "the book of %s begins again, because %s", s->symbol->name, why);
        s->symbol->failures += s->book.state != BOOK_FAILED;
    }
    if (exchange_stream_is_live(s))
        interruption_store(s);
    exchange_book_fini(&s->book);
    s->book.state = BOOK_FAILED;
    exchange_stream_interrupt(s);
    if (l->channel->keys.snapshot == NULL)
        exchange_stream_resubscribe(s);
}

bool exchange_book_is_same(const struct exchange_stream *s, const struct exchange_book *old)
{
    const struct exchange_book *b = &s->book;

    return exchange_book_has_snapshot(b) && exchange_book_has_snapshot(old) &&
           ((b->number != 0 && b->number == old->number) ||
            (!has_every_number(&s->line->channel->keys) && b->state != BOOK_CHANGING &&
             !b->held.is_folded && depth_is_equal(&b->depth, &old->depth)));
}

/* Applies the levels. Returns NULL, or what is wrong. */
static const char *levels_check(struct exchange_stream *s, const struct book_update *u)
{
    const struct exchange_keys *k = &s->line->channel->keys;
    struct depth *d = &s->book.depth;
    const bool needs_levels = u->is_snapshot || k->depth > 0 || !has_every_number(k) ||
                              book_range_is_bounded(&s->book.range);

    if (u->parts.failed)
        return "there is no memory for it";
    if ((k->numbered || k->checksum != NULL) && u->number == 0 && !u->has_checksum)
        return "an update has neither a number nor a checksum";
    if (needs_levels && !depth_apply_update(d, u))
        return "there is no memory for it";
    if (u->number == 0 && u->has_checksum &&
        depth_checksum(d, strcmp(k->checksum_of, "digits") == 0) != u->checksum)
        return "its checksum is wrong";
    return NULL;
}

/* A change whose number is not above the book's is in it already, unless the count is a new one. */
static const char *old_change_take(struct exchange_book *b, const struct book_update *u)
{
    const bool is_later =
        b->state == BOOK_CHANGING
            ? u->time_ns > b->time_ns
            : b->held.has_time && u->time_ns > b->held.time_ns + OLD_CHANGE_NS_MAX;

    if (u->previous > u->number || (u->number < b->number && is_later))
        return "its numbers have begun again";
    if (b->state != BOOK_CHANGING)
        b->skipped_number = MAX(b->skipped_number, u->number);
    if (b->held_ns != 0 && !b->held.has_time) {
        b->held.time_ns = u->time_ns;
        b->is_by_clock = !u->has_time;
    }
    return NULL;
}

/* Writes the held snapshot anew, with the change in it. */
static const char *change_fold(struct exchange_stream *s, const struct book_update *u)
{
    struct exchange *x = s->line->channel->exchange;
    const size_t most = s->line->channel->keys.depth ?: SIZE_MAX;
    struct exchange_book *b = &s->book;
    sluice_v1_OrderBook *part = &x->scratch.detail.orderbook;
    struct depth d = { 0 };
    bool is_good =
        depth_apply_update(&d, &b->held) && depth_apply_update(&d, u) && scratch_read(x, u);
    uint8_t event[UINT16_MAX];
    size_t done[BOOK_SIDES] = { 0 };

    while (depth_trim(&d, most, part) || depth_trim(&b->depth, most, part))
        continue;
    /* Between two stored snapshots, a single change is not lost. */
    if (b->provisionals == 0 || !u->has_time || u->time_ns <= b->held.time_ns)
        exchange_cover_skip(s);
    if (u->has_time) {
        b->held.time_ns =
            MAX(u->time_ns, b->held.has_time || b->provisionals > 0 ? b->held.time_ns : 0);
        b->held.has_time = true;
        b->is_by_clock = false;
        b->link_ns = u->link_ns;
    }
    x->scratch.timestamp_ns = b->held.time_ns;
    buffer_reset(&b->held.parts);
    do {
        pb_ostream_t out = pb_ostream_from_buffer(event, sizeof event);

        part->is_snapshot = done[BOOK_BIDS] + done[BOOK_ASKS] == 0;
        depth_part(&d, done, part);
        is_good = is_good && pb_encode(&out, sluice_v1_Event_fields, &x->scratch);
        buffer_put_field(&b->held.parts, 1, event, out.bytes_written);
    } while (done[BOOK_BIDS] < d.side[BOOK_BIDS].levels ||
             done[BOOK_ASKS] < d.side[BOOK_ASKS].levels);
    depth_fini(&d);
    b->held.is_folded = true;
    b->held_ns = x->now_ns;
    return is_good && !b->held.parts.failed ? NULL : "a change does not fit into its snapshot";
}

/* Stores changes that remove the levels which `u` has pushed below the depth. */
static void excess_remove(struct exchange_stream *s, const struct book_update *u)
{
    struct exchange *x = s->line->channel->exchange;
    const size_t most = s->line->channel->keys.depth ?: SIZE_MAX;
    struct depth *d = &s->book.depth;

    if (MAX(d->side[BOOK_BIDS].levels, d->side[BOOK_ASKS].levels) <= most || !scratch_read(x, u))
        return;
    while (depth_trim(d, most, &x->scratch.detail.orderbook))
        scratch_store(s);
}

static const char *change_take(struct exchange_stream *s, const struct book_update *u,
                               uint64_t hash)
{
    struct exchange_line *l = s->line;
    struct exchange_book *b = &s->book;
    const uint64_t step_ns = u->number == 0;
    /* The time of arrival counts only where the exchange has given none at all. */
    const bool has_time =
        u->has_time || (b->is_by_clock && l->newest_unix_ns == 0 && !l->channel->keys.timed);
    const bool is_early =
        u->has_time ? b->link_ns == 0 || u->time_ns <= b->held.time_ns : !has_time;
    const bool is_held = b->held_ns != 0 || b->provisionals > 0;
    const char *why;

    if (u->number != 0 && u->number <= b->number)
        return old_change_take(b, u);
    if (u->number != 0 && u->previous > b->number)
        return "a change is missing";
    if (b->state == BOOK_CHANGING && has_time && u->time_ns + BACK_NS_MAX < b->time_ns)
        return "its time goes back";
    if (has_gone_back(b) && u->has_time && u->time_ns > b->venue_ns && u->time_ns <= b->time_ns)
        return "its times have gone back, and go on from there";
    if ((why = levels_check(s, u)) != NULL)
        return why;
    if (!is_held && b->state != BOOK_CHANGING &&
        (has_time ? u->time_ns < b->time_ns + step_ns : u->number == 0))
        return "its first change is not later than the stored snapshot";
    if (u->has_time)
        l->newest_unix_ns = MAX(l->newest_unix_ns, u->time_ns);
    if (may_fold(s) && is_early) {
        b->hash = hash;
        return change_fold(s, u);
    }
    if (b->held_ns != 0 && has_time && !b->held.has_time)
        b->held.time_ns = u->time_ns;
    if (is_held)
        held_store(s, has_time ? u->time_ns - step_ns : UINT64_MAX, false);
    if (!exchange_stream_is_old(s))
        s->symbol->failures = 0;
    b->hash = hash;
    b->number = u->number;
    b->state = BOOK_CHANGING;
    b->venue_ns = u->has_time ? u->time_ns : b->venue_ns;
    update_store(s, u, MAX(has_time ? u->time_ns : 0, b->time_ns + step_ns));
    b->link_ns = u->has_time ? u->link_ns : b->link_ns;
    excess_remove(s, u);
    exchange_cover_event(s, u->time_ns, u->has_time);
    return book_range_is_bounded(&b->range) ? exchange_refresh_on_change(s, u) : NULL;
}

static const char *snapshot_take(struct exchange_stream *s, struct book_update *u, uint64_t hash)
{
    struct exchange_book *b = &s->book;
    struct book_update *waiting = b->waiting.first;
    struct exchange *x = s->line->channel->exchange;
    struct wire parts = wire_init(u->parts.at, u->parts.bytes), part;
    const char *why;

    /* An exchange may send nothing but snapshots. */
    if (b->held_ns != 0 && !held_is_ahead(s) && !(b->is_by_clock && s->line->channel->keys.timed))
        held_store(s, MAX(b->held.time_ns, b->provisionals > 0 ? b->time_ns : 0), false);
    depth_clear(&b->depth);
    if ((why = levels_check(s, u)) != NULL)
        return why;
    if (!exchange_stream_is_live(s) || b->is_stale)
        exchange_cover_skip(s);
    buffer_fini(&b->held.parts);
    s->line->snapshot_ns = x->now_ns;
    *b = (struct exchange_book){ .state = BOOK_BEGUN,
                                 .is_by_clock = !u->has_time,
                                 .may_lag = s->line->channel->keys.snapshot != NULL,
                                 .time_ns = b->time_ns,
                                 .number = u->number,
                                 .hash = hash,
                                 .held = *u,
                                 .held_ns = x->now_ns,
                                 .depth = b->depth };
    if (part_next(&parts, &part) && part_decode(x, part)) {
        strcpy(b->source, x->scratch.source);
        strcpy(b->venue, x->scratch.detail.orderbook.venue);
    }
    exchange_range_set(s, u);
    u->parts = (struct buffer){ 0 };
    held_time_borrow(s);
    for (; waiting != NULL; waiting = update_free(waiting))
        exchange_book_take(s, waiting);
    return NULL;
}

static void invariants_check(const struct exchange_book *b)
{
    if (exchange_book_has_snapshot(b)) {
        assert(b->waiting.first == NULL); /* invariant 2 */
    } else {
        assert(b->held_ns == 0 && b->number == 0); /* invariant 1 */
        assert(b->depth.side[BOOK_BIDS].levels + b->depth.side[BOOK_ASKS].levels == 0);
        assert(!book_range_is_bounded(&b->range));
    }
    assert(b->refresh.state == REFRESH_IDLE || b->state == BOOK_CHANGING); /* invariant 5 */
}

void exchange_book_take(struct exchange_stream *s, struct book_update *u)
{
    struct exchange_book *b = &s->book;
    const uint64_t hash = update_hash(u) + u->number;
    const char *why = NULL;

    if (exchange_book_has_snapshot(b) && hash == b->hash)
        return;
    if (u->is_snapshot && b->refresh.state != REFRESH_IDLE)
        why = exchange_refresh_on_snapshot(s, u, hash);
    else if (u->is_snapshot)
        why = snapshot_take(s, u, hash);
    else if (exchange_book_has_snapshot(b))
        why = change_take(s, u, hash);
    else if (s->line->channel->keys.snapshot == NULL && b->state != BOOK_FAILED)
        why = "a change has come before the snapshot";
    if (why != NULL)
        exchange_book_restart(s, why);
    if (!u->is_snapshot && !exchange_book_has_snapshot(b) &&
        s->line->channel->keys.snapshot != NULL)
        book_queue_add(&b->waiting, u, u->time_ns);
    invariants_check(b);
}
