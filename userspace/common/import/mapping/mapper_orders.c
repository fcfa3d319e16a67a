/*
 * mapper_orders.c - makes the snapshots and changes of books from records of single orders, whose
 * actions and flags are those of Databento's schema mbo. docs/design/books.md has the states.
 *
 * A level is given only while all orders of its book are known. Otherwise the book gets one mark of
 * an interruption, and its records are left out until it is cleared.
 *
 * In a table, a case with `order: {action: PATH, side: PATH, id: PATH, flags: PATH, instrument:
 * PATH}` reads single orders with Databento's actions and flags. Of its fields, only source,
 * symbol, venue, timestamp, price and size count.
 *
 * Memory:  about 1 KiB for each of at most BOOKS_MAX books, and their orders, until the input ends.
 */
#include <errno.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/decimal.h"
#include "import/csv/csv_value.h"
#include "import/mapping/mapper_private.h"
#include "import/orders.h"

#define BOOKS_MAX      2000000u
#define PRICE_DECIMALS 9u
#define NEAR_NS        (60 * NS_PER_S) /* a snapshot takes less, and clocks go back by less */

/* The key of a level is its price in billionths, above these two bits. */
#define KEY_ASK      1u
#define KEY_NEGATIVE 2u
#define KEY_PRICE_AT 2
#define KEY_NO_LEVEL KEY_NEGATIVE /* minus zero: of the orders without a price or a side */

#define FLAG_LAST     128u /* of the records that one message of the venue has for this book */
#define FLAG_TOP      64u  /* it replaces the best level of its side, and is no order */
#define FLAG_SNAPSHOT 32u
#define FLAG_LEVEL    16u /* it stands for all orders of its level */
#define FLAG_GAP      4u

#define BOTH_TOPS 3u

enum order_book_state { BOOK_UNSEEN, BOOK_FILLING, BOOK_WHOLE, BOOK_UNKNOWN };

struct order_book {
    enum order_book_state state;
    struct orders orders; /* only while it is filling or whole */
    uint64_t instrument;
    uint64_t sequence, time_ns; /* of its last event; while it fills, the time is the snapshot's */
    uint64_t begun_ns;          /* when it last began to fill */
    bool counts_orders;
    unsigned known_tops; /* of a feed of best levels: the sides in `top` that are known, as bits */
    struct orders_level top[2];
    char source[ROOM(sluice_v1_Event, source) + 1], symbol[ROOM(sluice_v1_Event, symbol) + 1];
    char venue[ROOM(sluice_v1_OrderBook, venue) + 1];
};

struct order_books {
    struct slots by_name; /* the value is a place in `book` */
    struct order_book *book;
    size_t books, room;
    bool has_known;   /* a book may be filling or whole, or have a top */
    size_t last_book; /* the place of the last record's */
    uint64_t last_ns; /* its time */
    bool is_unended;  /* more records of its message have to follow */
};

struct order_record {
    char action, side;
    uint64_t id, flags, instrument, time_ns, key;
    uint32_t size;
};

/* --- events ----------------------------------------------------------------------------------- */

/* Begins an event in x->draft. A node applies events by their times, so those never go back. */
static struct quick_json *event_begin(struct mapper *x, const struct order_book *b, uint64_t ns)
{
    struct quick_json *q = &x->draft->event;

    mapper_draft_clear(x);
    x->draft->needs_order = true;
    x->draft->has_arrival_time = false;
    q->type = sluice_v1_EventType_ORDERBOOK;
    q->detail = sluice_v1_Event_orderbook_tag;
    q->text[SOURCE] = mapping_text(b->source);
    q->text[SYMBOL] = mapping_text(b->symbol);
    q->text[VENUE] = mapping_text(b->venue);
    q->number[TIMESTAMP] = MAX(ns, b->time_ns);
    q->number[VENUE_TIMESTAMP] = ns;
    q->number[SEQUENCE] = b->sequence;
    q->seen = BIT(SOURCE) | BIT(SYMBOL) | BIT(VENUE) | BIT(TIMESTAMP) | BIT(SEQUENCE) | BIT(BIDS) |
              BIT(ASKS) | (ns < b->time_ns ? BIT(VENUE_TIMESTAMP) : 0);
    return q;
}

static int level_put(struct mapper *x, const struct order_book *b, struct orders_level l)
{
    struct decimal price = { l.key >> KEY_PRICE_AT, PRICE_DECIMALS,
                             .negative = (l.key & KEY_NEGATIVE) != 0 };

    if (l.key == KEY_NO_LEVEL)
        return 0;
    for (; price.scale > 0 && price.digits % 10 == 0; price.scale--)
        price.digits /= 10;
    const struct book_level level = {
        { price, { .digits = l.size }, b->counts_orders ? l.orders : 0 },
        .is_ask = (l.key & KEY_ASK) != 0
    };

    return mapper_level_add(x, x->draft, &level);
}

/* Forgets the book's orders, and marks it as doubtful. The notice tells the sender why. */
static void book_interrupt(struct mapper *x, struct order_book *b, unsigned notice)
{
    b->known_tops = 0;
    if (b->state == BOOK_UNKNOWN)
        return;
    b->state = BOOK_UNKNOWN;
    orders_fini(&b->orders);
    struct quick_json *q = event_begin(x, b, x->orders->last_ns);

    q->attribute[0][0] = mapping_text("interrupted");
    q->attribute[0][1] = mapping_text("1");
    q->attributes = 1;
    q->seen |= BIT(ATTRIBUTES);
    x->draft->notices = notice;
    if (mapper_book_give(x, x->draft) < 0)
        mapper_give_fault(x, x->line);
}

/* Gives the event in x->draft, unless `e` says that it lacks a level. */
static void event_give(struct mapper *x, struct order_book *b, int e)
{
    assert(b->state == BOOK_WHOLE && b->sequence != 0);
    b->time_ns = x->draft->event.number[TIMESTAMP];
    if ((e ?: mapper_book_give(x, x->draft)) == 0)
        return;
    mapper_give_fault(x, x->line);
    book_interrupt(x, b, CSV_NOTICE_BOOK_BROKEN);
}

/* A snapshot's number is its time in microseconds, and its changes count on from there. So files
 * that overlap give the same events, and a change follows no other snapshot than its own. */
static void snapshot_give(struct mapper *x, struct order_book *b)
{
    const struct slots *levels = &b->orders.levels;
    int e = 0;

    assert(b->state == BOOK_FILLING);
    b->state = BOOK_WHOLE;
    b->sequence = MAX(b->sequence + 1, b->time_ns / NS_PER_US);
    struct quick_json *q = event_begin(x, b, b->time_ns);

    q->number[IS_SNAPSHOT] = 1;
    q->seen |= BIT(IS_SNAPSHOT);
    for (const struct slot *s = levels->at; e == 0 && s <= &levels->at[levels->mask]; s++) {
        if (s->count != 0)
            e = level_put(x, b, (struct orders_level){ s->key, s->value, s->count });
    }
    for (unsigned side = 0; e == 0 && side < 2; side++) {
        if (b->top[side].size != 0)
            e = level_put(x, b, b->top[side]);
    }
    event_give(x, b, e);
}

static void skip(struct mapper *x, const char *why)
{
    mapper_give(x, &(struct mapped){ MAPPED_SKIPPED, x->line, .why = why });
}

/* --- actions ---------------------------------------------------------------------------------- */

/* Removes all orders, and lets the book fill. */
static void book_begin(struct mapper *x, struct order_book *b, const struct order_record *r)
{
    if (r->time_ns + NEAR_NS < b->time_ns) /* an earlier day follows a later one */
        b->time_ns = b->sequence = 0;
    b->time_ns = MAX(b->time_ns, r->time_ns);
    b->begun_ns = r->time_ns;
    b->instrument = r->instrument;
    b->state = BOOK_FILLING;
    b->counts_orders = true;
    b->known_tops = BOTH_TOPS;
    orders_fini(&b->orders);
    if (!orders_init(&b->orders))
        book_interrupt(x, b, CSV_NOTICE_BOOK_BROKEN);
}

/* In older files, no clear comes before a snapshot. */
static bool begins_snapshot(const struct order_book *b, const struct order_record *r)
{
    return r->action == 'A' && (r->flags & (FLAG_SNAPSHOT | FLAG_TOP)) == FLAG_SNAPSHOT &&
           MAX(r->time_ns, b->begun_ns) - MIN(r->time_ns, b->begun_ns) > NEAR_NS;
}

/* Each best level gives a snapshot, as soon as both sides are known. */
static void top_take(struct mapper *x, struct order_book *b, const struct order_record *r)
{
    const bool is_ask = r->side == 'A';

    if (r->side == 'N' || b->orders.by_id.used > 0)
        book_interrupt(x, b, CSV_NOTICE_BOOK_BROKEN);
    else if (b->state == BOOK_UNSEEN)
        book_interrupt(x, b, 0); /* the other side usually comes next, so nobody is warned */
    if (r->side != 'N') {
        b->top[is_ask] = (struct orders_level){ r->key, r->action == 'C' ? 0 : r->size, 0 };
        b->known_tops |= 1u << is_ask;
    }
    if (b->known_tops != BOTH_TOPS) {
        skip(x, "a best level whose other side is not known");
        return;
    }
    book_begin(x, b, r);
    if (b->state == BOOK_FILLING)
        snapshot_give(x, b);
}

/* Returns how many levels have changed, or -1 if the record contradicts the book. As in Databento's
 * own books, a modification of an unknown order adds it. */
static int order_apply(struct order_book *b, const struct order_record *r,
                       struct orders_level changed[2])
{
    struct slot *order = slots_find(&b->orders.by_id, r->id);
    int n = 0;

    if (b->top[0].size != 0 || b->top[1].size != 0 || (r->action == 'C' && r->size > order->count))
        return -1;
    if (r->action != 'A' && order->count != 0)
        changed[n++] = orders_reduce(&b->orders, order, r->action == 'C' ? r->size : order->count);
    if (r->action == 'C' || r->size == 0)
        return n;
    if (n == 1 && changed[0].key == r->key)
        n = 0;
    return orders_add(&b->orders, r->id, r->key, r->size, &changed[n]) == NULL ? n + 1 : -1;
}

static void order_take(struct mapper *x, struct order_book *b, const struct order_record *r)
{
    const bool is_known = b->state == BOOK_FILLING || b->state == BOOK_WHOLE;
    struct orders_level changed[2];
    const int n = is_known ? order_apply(b, r, changed) : -1;
    int e = 0;

    if (n < 0) {
        book_interrupt(x, b, is_known ? CSV_NOTICE_BOOK_BROKEN : CSV_NOTICE_BOOK_UNBEGUN);
        skip(x, "an order of a book whose other orders are not known");
        return;
    }
    b->counts_orders &= (r->flags & FLAG_LEVEL) == 0;
    if (b->state == BOOK_FILLING)
        return;
    b->sequence++;
    event_begin(x, b, r->time_ns);
    for (int i = 0; e == 0 && i < n; i++)
        e = level_put(x, b, changed[i]);
    event_give(x, b, e);
}

static void record_apply(struct mapper *x, struct order_book *b, const struct order_record *r)
{
    const bool is_of_snapshot = (r->flags & FLAG_SNAPSHOT) != 0;
    const bool begins = r->action == 'R' || begins_snapshot(b, r);
    const bool changes = r->action == 'A' || r->action == 'C' || r->action == 'M';

    if (b->state == BOOK_FILLING && (begins || !is_of_snapshot))
        snapshot_give(x, b); /* in older files, its end has no flag */
    /* Without a clear, a snapshot looks like the rest of one. So it is believed only in a file that
     * has lost no row, and neither in a pipe nor in the body of a request. */
    if (r->action == 'R' || (begins && x->context->is_recording && !x->has_lost_row)) {
        memset(b->top, 0, sizeof b->top);
        book_begin(x, b, r);
    } else if (begins) {
        book_interrupt(x, b, CSV_NOTICE_BOOK_UNBEGUN);
    }
    if ((r->flags & FLAG_GAP) != 0 || r->instrument != b->instrument)
        book_interrupt(x, b, CSV_NOTICE_BOOK_BROKEN);
    b->instrument = r->instrument;
    if (changes && (r->flags & FLAG_TOP) != 0)
        top_take(x, b, r);
    else if (changes)
        order_take(x, b, r);
    else if (r->action == 'F' || r->action == 'N')
        skip(x, "a fill, or a record without an action");
    if (b->state == BOOK_FILLING && (!is_of_snapshot || (r->flags & FLAG_LAST) != 0))
        snapshot_give(x, b);
}

/* --- records ---------------------------------------------------------------------------------- */

static struct text part_get(struct mapper *x, struct mapping_paths paths)
{
    const struct json_node *n;

    return mapper_try(x, x->scope.record, paths, &n) != NULL && !mapper_is_nested(n)
               ? mapper_scalar(n)
               : mapping_text("");
}

static int letter_read(struct mapper *x, struct mapping_paths paths, const char *letters, char *ret)
{
    const struct text v = part_get(x, paths);

    if (v.bytes != 1 || memchr(letters, *v.at, strlen(letters)) == NULL)
        return mapper_refuse(x, paths.at->text, "is none of the letters %s", letters);
    *ret = *v.at;
    return 0;
}

static int whole_read(struct mapper *x, struct mapping_paths paths, uint64_t *ret)
{
    const struct text v = part_get(x, paths);

    return text_uint64(v.at, v.bytes, ret) < 0
               ? mapper_refuse(x, paths.at->text, "is not a whole number")
               : 0;
}

/* Counts a number in units of 10^-scale. Returns false if it has more decimals, or is above max. */
static bool units_count(const struct decimal *d, unsigned scale, uint64_t max, uint64_t *ret)
{
    const uint64_t divisor = decimal_power(d->scale - MIN(d->scale, scale));
    const uint64_t factor = decimal_power(scale - MIN(d->scale, scale));

    if (d->digits % divisor != 0 || d->digits / divisor > max / factor)
        return false;
    *ret = d->digits / divisor * factor;
    return true;
}

/* Reads the case's fields into x->draft, and from there and the key `order` into r. */
static int record_read(struct mapper *x, const struct mapping_case *k, struct order_record *r)
{
    const uint64_t wanted =
        BIT(SOURCE) | BIT(SYMBOL) | BIT(VENUE) | BIT(TIMESTAMP) | BIT(PRICE) | BIT(SIZE);
    const struct quick_json *q = &x->draft->event;
    uint64_t price = 0, size = 0;

    mapper_draft_clear(x);
    for (uint32_t i = 1; i < k->fields; i++) {
        if ((BIT(k->field[i]->member) & wanted) != 0 &&
            mapper_field_take(x, x->scope.record, k->field[i], NULL) < 0)
            return -EINVAL;
    }
    const int e = letter_read(x, k->order.action, "ACMRTFN", &r->action)
                      ?: letter_read(x, k->order.side, "BAN", &r->side)
                      ?: whole_read(x, k->order.id, &r->id)
                      ?: whole_read(x, k->order.flags, &r->flags)
                      ?: whole_read(x, k->order.instrument, &r->instrument);

    if (e < 0)
        return e;
    if ((q->seen & BIT(TIMESTAMP)) == 0 || (q->seen & BIT(SIZE)) == 0 ||
        !units_count(&q->decimal[SIZE], 0, UINT32_MAX, &size))
        return mapper_refuse(x, "", "an order needs a time, and a whole size of 32 bits");
    r->time_ns = q->number[TIMESTAMP];
    r->size = (uint32_t)size;
    r->key = KEY_NO_LEVEL;
    if ((q->seen & BIT(PRICE)) == 0 || r->side == 'N')
        return 0;
    if (!units_count(&q->decimal[PRICE], PRICE_DECIMALS, UINT64_MAX >> KEY_PRICE_AT, &price))
        return mapper_refuse(x, "", "the order's price is too large, or has more than 9 decimals");
    r->key = price << KEY_PRICE_AT | (q->decimal[PRICE].negative ? KEY_NEGATIVE : 0) |
             (r->side == 'A' ? KEY_ASK : 0);
    return 0;
}

static void name_copy(char *to, size_t room, const struct quick_json *q, enum member m,
                      const char *otherwise)
{
    const struct text name = (q->seen & BIT(m)) != 0 ? q->text[m] : mapping_text(otherwise ?: "");

    assert(name.bytes < room);
    *(char *)mempcpy(to, name.at, name.bytes) = '\0';
}

static uint32_t books_max(const struct mapper *x) { return x->context->books_max ?: BOOKS_MAX; }

/* Finds or adds the book of the source, symbol and venue in x->draft. NULL: there is no room. */
static struct order_book *book_get(struct mapper *x, const struct order_record *r)
{
    const struct quick_json *q = &x->draft->event;
    const uint64_t name = mapper_symbol_hash(q);
    struct order_books *all = x->orders = x->orders ?: calloc(1, sizeof *x->orders);

    if (all == NULL || (all->by_name.at == NULL && !slots_grow(&all->by_name)))
        return NULL;
    struct slot *slot = slots_find(&all->by_name, name);

    if (slot->count != 0)
        return &all->book[slot->value];
    if (all->books == books_max(x) || !ALLOC_GROW(all->book, all->room, all->books + 1))
        return NULL;
    slot = slots_get(&all->by_name, name);
    if (slot == NULL)
        return NULL;
    *slot = (struct slot){ name, all->books, 1 };
    struct order_book *b = &all->book[all->books++];

    *b = (struct order_book){ .instrument = r->instrument };
    name_copy(b->source, sizeof b->source, q, SOURCE, x->context->source);
    name_copy(b->symbol, sizeof b->symbol, q, SYMBOL, x->context->symbol);
    name_copy(b->venue, sizeof b->venue, q, VENUE, NULL);
    return b;
}

/* --- the whole -------------------------------------------------------------------------------- */

void mapper_order_take(struct mapper *x, const struct mapping_case *k)
{
    struct order_record r = { 0 };

    mapper_book_flush(x);
    const int e = record_read(x, k, &r);
    struct order_book *b = e == 0 ? book_get(x, &r) : NULL;

    if (b == NULL) {
        if (e == 0)
            mapper_refuse(x, "", "there is no room for its book; an input may have %u",
                          books_max(x));
        mapper_orders_lose(x);
        mapper_give_fault(x, x->line);
        return;
    }
    x->orders->has_known = true;
    x->orders->last_book = (size_t)(b - x->orders->book);
    x->orders->last_ns = r.time_ns;
    x->orders->is_unended =
        (r.flags & FLAG_LAST) == 0 && (r.action != 'R' || (r.flags & FLAG_SNAPSHOT) != 0);
    record_apply(x, b, &r);
}

void mapper_orders_lose(struct mapper *x)
{
    x->has_lost_row = true;
    if (x->orders == NULL || !x->orders->has_known)
        return;
    const struct mapping_fault fault = x->fault;

    for (size_t i = 0; i < x->orders->books; i++)
        book_interrupt(x, &x->orders->book[i], CSV_NOTICE_BOOK_BROKEN);
    x->orders->has_known = false;
    x->fault = fault;
}

void mapper_orders_end(struct mapper *x)
{
    struct order_books *all = x->orders;

    if (all->is_unended)
        book_interrupt(x, &all->book[all->last_book], CSV_NOTICE_BOOK_CUT);
    for (size_t i = 0; i < all->books; i++) {
        if (all->book[i].state == BOOK_FILLING)
            snapshot_give(x, &all->book[i]);
    }
    mapper_orders_free(x);
}

void mapper_orders_free(struct mapper *x)
{
    for (size_t i = 0; i < x->orders->books; i++)
        orders_fini(&x->orders->book[i].orders);
    free(x->orders->by_name.at);
    free(x->orders->book);
    free(x->orders);
    x->orders = NULL;
}
