/*
 * exchange_range.c - keeps a book within the range of prices that its snapshot has covered. It
 * states that range in the log, and puts a new snapshot among the changes before the price leaves
 * it (docs/design/books.md).
 */
#include "collect/exchange/exchange.h"

#include <stdio.h>

#include "base/decimal.h"

#define DOUBLINGS_MAX  6u
#define RENEWAL_NS_MIN (60 * NS_PER_S)

void exchange_range_set(struct exchange_stream *s, const struct book_update *snapshot)
{
    const struct exchange_channel *c = s->line->channel;
    struct book_range *r = &s->book.range;
    /* Within a depth, the exchange sends the levels that move up. */
    const bool may_be_cut = c->keys.snapshot_levels > 0 &&
                            (c->keys.depth == 0 || c->keys.depth >= c->keys.snapshot_levels);

    *r = (struct book_range){ .since_ns = c->exchange->now_ns };
    for (unsigned side = 0; side < BOOK_SIDES; side++) {
        const struct depth_side *d = &s->book.depth.side[side];
        const struct mapped_side *m = &snapshot->side[side];
        const size_t known = MIN(m->before_odd ?: SIZE_MAX, d->levels);
        const bool is_cut = may_be_cut && m->listed >= c->keys.snapshot_levels;

        if (known == 0 || (m->before_odd == 0 && !is_cut))
            continue;
        r->bound[side].kind = m->before_odd != 0 ? BOUND_ODD : BOUND_CUT;
        r->bound[side].price = d->level[known - 1].price;
        r->levels_min[side] = (MIN(known, c->keys.depth ?: known) + 1) / 2;
        if (m->before_odd != 0)
            feed_error(c->exchange->feed,
                       "the snapshot of %s has an odd level, so only %zu %s are certain",
                       s->symbol->name, known, side == BOOK_BIDS ? "bids" : "asks");
    }
}

static void attribute_add(sluice_v1_Event *e, const char *key, const char *value)
{
    sluice_v1_Event_AttributesEntry *a = &e->attributes[e->attributes_count++];

    snprintf(a->key, sizeof a->key, "%s", key);
    snprintf(a->value, sizeof a->value, "%s", value);
}

void exchange_range_describe(const struct book_range *r, sluice_v1_Event *e)
{
    char text[DECIMAL_TEXT_BYTES];
    unsigned odd_sides = 0;

    for (unsigned side = 0; side < BOOK_SIDES; side++) {
        if (r->bound[side].kind != BOUND_NONE)
            attribute_add(e, side == BOOK_BIDS ? BOOK_LOWEST_BID : BOOK_HIGHEST_ASK,
                          decimal_price_text(text, r->bound[side].price));
        if (r->bound[side].kind == BOUND_ODD)
            odd_sides |= 1u << side;
    }
    snprintf(text, sizeof text, "%u", odd_sides);
    if (odd_sides != 0)
        attribute_add(e, BOOK_ODD_LEVEL, text);
}

static bool needs_snapshot(const struct exchange_book *b, uint64_t now_ns)
{
    const struct book_range *r = &b->range;

    for (unsigned side = 0; side < BOOK_SIDES; side++) {
        const struct depth_side *d = &b->depth.side[side];
        const size_t least = r->levels_min[side];

        if (r->bound[side].kind == BOUND_NONE)
            continue;
        assert(least > 0);
        if (d->levels < least || !book_bound_has(&r->bound[side], side, d->level[least - 1].price))
            return true;
        if (r->bound[side].kind == BOUND_ODD && now_ns >= r->since_ns + EXCHANGE_RETRY_NS)
            return true;
    }
    return false;
}

void exchange_refresh_fini(struct book_refresh *r)
{
    book_queue_fini(&r->changes);
    buffer_fini(&r->snapshot.parts);
    *r = (struct book_refresh){ .state = REFRESH_IDLE };
}

/* Asks for a new snapshot if the range has become narrow. */
static void refresh_consider(struct exchange_stream *s)
{
    struct exchange_line *l = s->line;
    const struct exchange *x = l->channel->exchange;
    struct exchange_book *b = &s->book;

    assert(b->refresh.state == REFRESH_IDLE);
    if (!needs_snapshot(b, x->now_ns))
        return;
    if (b->number == 0 || l->channel->keys.snapshot == NULL) {
        l->renew_ns = MIN(l->renew_ns, b->range.since_ns + RENEWAL_NS_MIN);
        return;
    }
    b->refresh.state = REFRESH_WANTED;
    b->refresh.changes.dropped_number = b->number;
    b->refresh.due_ns = b->range.since_ns + x->keys.rest_ms * NS_PER_MS;
}

/* Stores the new snapshot once the changes have reached it, and applies the later ones to it. */
static const char *refresh_finish(struct exchange_stream *s)
{
    struct exchange_book *b = &s->book;
    struct book_refresh *r = &b->refresh;
    const struct book_update *change = r->changes.first;

    assert(b->state == BOOK_CHANGING && b->number != 0); /* invariant 5 */
    if (r->state != REFRESH_AHEAD || r->snapshot.number > b->number)
        return NULL;
    if (r->snapshot.number < r->changes.dropped_number) {
        r->state = REFRESH_WANTED;
        return NULL;
    }
    while (change != NULL && change->number < r->snapshot.number)
        change = change->next;
    assert(change != NULL || r->snapshot.number == b->number); /* invariant 5 */
    depth_clear(&b->depth);
    if (!depth_apply_update(&b->depth, &r->snapshot))
        return "there is no memory for it";
    exchange_range_set(s, &r->snapshot);
    exchange_book_store(s, &r->snapshot, change != NULL ? change->time_ns : b->time_ns, r->hash);
    for (; change != NULL; change = change->next)
        if (!depth_apply_update(&b->depth, change))
            return "there is no memory for it";
    exchange_refresh_fini(r);
    refresh_consider(s);
    return NULL;
}

const char *exchange_refresh_on_change(struct exchange_stream *s, const struct book_update *u)
{
    struct exchange_book *b = &s->book;

    if (b->refresh.state == REFRESH_IDLE) {
        refresh_consider(s);
        return NULL;
    }
    if (u->number == 0)
        return "a change has no number";
    book_queue_add(&b->refresh.changes, u, b->time_ns);
    return refresh_finish(s);
}

const char *exchange_refresh_on_snapshot(struct exchange_stream *s, struct book_update *u,
                                         uint64_t hash)
{
    const struct exchange *x = s->line->channel->exchange;
    struct book_refresh *r = &s->book.refresh;
    /* A stream that lags would never reach a snapshot if each newer one replaced it. */
    const bool is_nearer = r->state == REFRESH_WANTED || u->number < r->snapshot.number;

    assert(r->state != REFRESH_IDLE);
    r->snapshots++;
    r->due_ns = x->now_ns + (x->keys.rest_ms * NS_PER_MS << MIN(r->snapshots, DOUBLINGS_MAX));
    if (!is_nearer || u->parts.failed)
        return NULL;
    buffer_fini(&r->snapshot.parts);
    r->state = REFRESH_AHEAD;
    r->snapshot = *u;
    r->hash = hash;
    u->parts = (struct buffer){ 0 };
    return refresh_finish(s);
}

bool exchange_book_wants_snapshot(const struct exchange_stream *s)
{
    const struct book_refresh *r = &s->book.refresh;

    return s->book.waiting.first != NULL ||
           (r->state != REFRESH_IDLE && s->line->channel->exchange->now_ns >= r->due_ns);
}
