/*
 * mapper_book.c - collects the levels of order books from lists, columns and rows.
 *
 * A book that one event cannot hold becomes several: the first has the best levels and is the
 * snapshot, and the others add the rest as changes. Changes after a snapshot that was refused are
 * refused too, because they would be applied to an older book.
 */
#include "import/mapping/mapper_book.h"

#include <errno.h>
#include <stdlib.h>
#include <xxhash.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/decimal.h"
#include "import/mapping/mapper_private.h"

static bool is_snapshot(const struct quick_json *q)
{
    return (q->seen & BIT(IS_SNAPSHOT)) != 0 && q->number[IS_SNAPSHOT] != 0;
}

void mapper_book_allow_odd(struct mapper *x) { x->allows_odd_levels = true; }

struct mapped_side mapper_book_side(const struct mapper *x, unsigned side)
{
    const struct book_side *s = &(x->holds ? x->held : x->draft)->side[side];

    return (struct mapped_side){ s->levels + s->left_out, s->before_odd };
}

/* --- levels ----------------------------------------------------------------------------------- */

int mapper_level_add(struct mapper *x, struct draft *d, const struct book_level *l)
{
    struct book_side *s = &d->side[l->is_ask];

    if (s->levels == MAPPER_LEVELS_MAX || !ALLOC_GROW(s->at, s->room, s->levels + 1))
        return mapper_refuse(x, "", "the book has more than %zu levels on one side", s->levels);
    s->at[s->levels] = *l;
    s->at[s->levels].place = (uint32_t)s->levels;
    s->levels++;
    return 0;
}

static int level_take(struct mapper *x, const struct json_node *n, const struct mapping_field *f)
{
    const uint32_t made_bytes = x->made_bytes;
    struct book_level l = { .is_ask = f->member == ASKS };

    for (unsigned i = 0; i < (f->has_sides ? LEVEL_FIELDS : LEVEL_SIDE); i++) {
        const int rc = mapper_field_take(x, n, &f->level[i], &l);

        x->made_bytes = made_bytes;
        if (rc < 0 || (rc == 0 && i == LEVEL_PRICE))
            return rc;
    }
    return mapper_level_add(x, x->draft, &l);
}

static int level_refuse(struct mapper *x, const char *member, unsigned number)
{
    const struct mapping_fault inner = x->fault;

    return mapper_refuse(x, member, "level %u: %s", number, inner.sentence);
}

static int list_take(struct mapper *x, const struct mapping_field *f)
{
    const struct json_node *list;
    const struct mapping_path *p = mapper_try(x, x->scope.record, f->from, &list);
    struct book_side *s = &x->draft->side[f->member == ASKS];
    unsigned number = 0;

    if (p == NULL)
        return x->mapping->allows_no_levels ? 1 : 0;
    if (list->value.kind != VALUE_LIST)
        return mapper_refuse(x, p->text, "has to be a list of levels");
    JSON_EACH (n, &x->tree, list) {
        number++;
        if (level_take(x, n, f) >= 0)
            continue;
        if (!x->allows_odd_levels || f->has_sides || s->levels == 0 ||
            s->levels == MAPPER_LEVELS_MAX)
            return level_refuse(x, p->text, number);
        s->before_odd = s->before_odd ?: s->levels;
        s->left_out++;
    }
    mapper_use(x, list);
    return 1;
}

static int columns_take(struct mapper *x, const struct mapping_field *f)
{
    const struct mapping_path *price = f->level[LEVEL_PRICE].from.at;

    if (!x->is_table || (x->found_slots >> price->slot & 1) == 0)
        return mapper_refuse(x, price->text, "there are no such columns");
    for (unsigned n = 0; n < x->level_numbers; n++) {
        x->level_number = n;
        if (level_take(x, x->scope.record, f) < 0)
            return level_refuse(x, f->name, n);
    }
    return 1;
}

static uint64_t key_of(struct mapper *x, const struct mapping_field *f)
{
    const struct quick_json *q = &x->draft->event;
    uint64_t key = mapper_symbol_hash(q) + is_snapshot(q);

    if (f->same.at == NULL && (q->seen & BIT(TIMESTAMP)) != 0)
        key = XXH3_64bits_withSeed(&q->number[TIMESTAMP], sizeof q->number[0], key);
    for (const struct mapping_path *p = f->same.at; p != f->same.end; p++) {
        const struct json_node *n = mapper_follow(x, x->scope.record, p);
        const struct text v =
            mapper_has_value(n) && !mapper_is_nested(n) ? mapper_scalar(n) : mapping_text("");

        key = XXH3_64bits_withSeed(v.at, v.bytes, key);
    }
    return key | UINT64_C(1) << 63; /* never 0 */
}

int mapper_levels_take(struct mapper *x, const struct mapping_field *f)
{
    struct draft *d = x->draft;
    int rc;

    d->needs_order |= f->has_sides || f->level[LEVEL_PRICE].may_lack;
    if (f->from.at != NULL) {
        rc = list_take(x, f);
    } else if (f->is_numbered) {
        rc = columns_take(x, f);
    } else {
        d->joins = true;
        d->key = key_of(x, f);
        rc = level_take(x, x->scope.record, f) < 0 ? -EINVAL : 1;
    }
    d->event.seen |= rc > 0 ? BIT(BIDS) | BIT(ASKS) : 0;
    return rc;
}

/* --- snapshots -------------------------------------------------------------------------------- */

/* Negative if a has the better price. */
static int price_compare(const struct book_level *a, const struct book_level *b)
{
    const struct decimal *p = &a->level.price, *q = &b->level.price;
    const __int128 left = (__int128)p->digits * decimal_power(q->scale) * (p->negative ? -1 : 1);
    const __int128 right = (__int128)q->digits * decimal_power(p->scale) * (q->negative ? -1 : 1);

    return ((left < right) - (left > right)) * (a->is_ask ? -1 : 1);
}

static int best_first(const void *left, const void *right)
{
    const struct book_level *a = left, *b = right;
    const int order = price_compare(a, b);

    return order != 0 ? order : (a->place > b->place) - (a->place < b->place);
}

/* The first level that the node would refuse in a snapshot, or s->levels. */
static size_t disorder_find(const struct book_side *s)
{
    size_t i = 0;

    while (i < s->levels && s->at[i].level.size.digits != 0 &&
           (i == 0 || price_compare(&s->at[i - 1], &s->at[i]) < 0))
        i++;
    return i;
}

static bool is_sorted(const struct book_side *s)
{
    for (size_t i = 1; i < s->levels; i++)
        if (price_compare(&s->at[i - 1], &s->at[i]) > 0)
            return false;
    return true;
}

static bool has_same_size(const struct book_level *a, const struct book_level *b)
{
    const struct decimal *p = &a->level.size, *q = &b->level.size;

    return (__int128)p->digits * decimal_power(q->scale) ==
           (__int128)q->digits * decimal_power(p->scale);
}

/* Of levels with one price, the last one counts. Their sizes may differ only if the mapping
 * expects levels in any order; otherwise the price is odd. */
static int snapshot_order(struct mapper *x, const struct draft *d, struct book_side *s)
{
    const size_t wrong = disorder_find(s);
    size_t kept = 0, before_odd = SIZE_MAX;

    if (wrong == s->levels)
        return 0;
    /* Only the order tells where an unreadable level belongs. */
    if ((!d->needs_order && !x->allows_odd_levels) || (s->before_odd != 0 && !is_sorted(s)))
        return mapper_refuse(x, s->at->is_ask ? "asks" : "bids",
                             "level %zu: a snapshot has its best price first, and no size 0",
                             wrong + 1);
    qsort(s->at, s->levels, sizeof *s->at, best_first);
    for (size_t i = 0; i < s->levels; i++) {
        const struct book_level *l = &s->at[i];
        const bool is_repeated = i + 1 < s->levels && price_compare(l, l + 1) == 0;
        const bool is_odd = is_repeated && !d->needs_order && !has_same_size(l, l + 1);

        if (l->level.size.digits != 0 && !is_repeated)
            s->at[kept++] = *l;
        if (before_odd == SIZE_MAX && (is_odd || i + 1 == s->before_odd))
            before_odd = kept;
    }
    if (before_odd == 0)
        return mapper_refuse(x, s->at->is_ask ? "asks" : "bids",
                             "the best level is unreadable, or has two sizes");
    s->before_odd = before_odd != SIZE_MAX ? before_odd : 0;
    s->left_out += s->levels - kept;
    s->levels = kept;
    return 0;
}

void mapper_book_lose(struct mapper *x, const struct draft *d)
{
    const struct mapping_fault fault = x->fault;
    struct symbol_memory *s;

    if (!is_snapshot(&d->event) || !x->mapping->is_extended)
        return;
    const bool is_held = x->holds && is_snapshot(&x->held->event) &&
                         mapper_symbol_hash(&x->held->event) == mapper_symbol_hash(&d->event) &&
                         (!d->joins || d->key == x->held->key);

    if (d != x->held && x->holds && !is_held)
        mapper_book_flush(x); /* that book came before it */
    s = mapper_symbol_memory(x, &d->event);
    x->fault = fault;
    if (s != NULL) {
        x->lost_snapshots += !s->lacks_snapshot;
        s->lacks_snapshot = true;
        s->lost_key = d->joins ? d->key : is_held ? x->held->key : 0;
    }
}

/* Rows of other symbols may stand between those of a snapshot. The later ones add to it then. */
static int history_check(struct mapper *x, struct draft *d)
{
    struct symbol_memory *s = mapper_symbol_memory(x, &d->event);
    const bool was_snapshot = is_snapshot(&d->event);

    if (s == NULL)
        return -EINVAL;
    if (d->joins && s->lacks_snapshot && s->lost_key == d->key)
        return mapper_refuse(x, "", "these levels belong to a snapshot of which a row was refused");
    if (d->joins && was_snapshot && s->snapshot_key == d->key)
        d->event.number[IS_SNAPSHOT] = 0;
    s->snapshot_key = d->joins && was_snapshot ? d->key : 0;
    if (s->lacks_snapshot && !is_snapshot(&d->event))
        return mapper_refuse(x, "", "these changes belong to a snapshot that was refused");
    x->lost_snapshots -= s->lacks_snapshot;
    s->lacks_snapshot = false;
    return 0;
}

/* Books are rebuilt in the order of time. So where an exchange's clock goes back a little, a book
 * takes the time of the one before it. Numbered changes are checked when the book is rebuilt. */
static int time_keep_in_order(struct mapper *x, struct quick_json *q)
{
    struct symbol_memory *s = mapper_symbol_memory(x, q);
    const uint64_t ns = q->number[TIMESTAMP];

    if (s == NULL)
        return -EINVAL;
    if (ns < s->book_ns && s->book_ns - ns <= 60 * NS_PER_S && (q->seen & BIT(SEQUENCE)) == 0 &&
        (s->has_changed || !is_snapshot(q))) {
        if ((q->seen & BIT(VENUE_TIMESTAMP)) == 0)
            q->number[VENUE_TIMESTAMP] = ns;
        q->seen |= BIT(VENUE_TIMESTAMP);
        q->number[TIMESTAMP] = s->book_ns;
    }
    s->book_ns = q->number[TIMESTAMP];
    s->has_changed = !is_snapshot(q);
    return 0;
}

/* --- events ----------------------------------------------------------------------------------- */

/* Writes the levels from `done` on, at most `most` on each side. With 0, it writes one level. */
static ssize_t part_write(struct mapper *x, struct draft *d, const size_t done[2], size_t most)
{
    struct quick_json *q = &d->event;

    for (unsigned side = 0; side < 2; side++) {
        const struct book_side *s = &d->side[side];
        const size_t room = most ?: side == 0 || q->levels[0] == 0;

        q->levels[side] = 0;
        for (size_t i = done[side]; i < s->levels && q->levels[side] < room; i++)
            q->level[side][q->levels[side]++] = s->at[i].level;
    }
    q->seen &= ~(BIT(PRICE_SCALE) | BIT(SIZE_SCALE));
    return mapper_detail_finish(x, d) < 0 ? -EINVAL : mapper_event_write(x, d);
}

static int parts_give(struct mapper *x, struct draft *d)
{
    const bool splits = !x->has_one_event && !x->mapping->stores_invalid;
    const bool asks_are_more = d->side[1].levels > d->side[0].levels;
    const size_t levels = d->side[asks_are_more].levels;
    size_t most = x->context->levels_max, done[2] = { 0 };
    bool has_more;

    most = most > 0 && most < LEVELS_MAX ? most : LEVELS_MAX;
    if (levels > most && !splits)
        return mapper_refuse(x, asks_are_more ? "asks" : "bids", "has more than %zu levels", most);
    do {
        ssize_t n = part_write(x, d, done, most);

        /* A huge number may not fit beside one with many decimals, so smaller parts are tried. */
        for (size_t fewer = most; n < 0 && fewer > 0 && splits && x->allows_odd_levels; fewer /= 2)
            n = part_write(x, d, done, fewer / 2);
        if (n < 0)
            return -EINVAL;
        done[0] += d->event.levels[0];
        done[1] += d->event.levels[1];
        has_more = done[0] < d->side[0].levels || done[1] < d->side[1].levels;
        d->has_more = has_more;
        mapper_event_give(x, d, (size_t)n);
        d->has_more = false;
        d->event.number[IS_SNAPSHOT] = 0;
        d->extra = (struct event_extra){ 0 };
        d->part++;
    } while (has_more && x->stopped == 0);
    return 0;
}

int mapper_book_give(struct mapper *x, struct draft *d)
{
    const bool was_snapshot = is_snapshot(&d->event);

    if (!was_snapshot && d->side[0].left_out + d->side[1].left_out > 0)
        return mapper_refuse(x, "", "a level of the change is unreadable");
    if ((d->joins || x->lost_snapshots > 0) && history_check(x, d) < 0)
        return -EINVAL;
    if (x->mapping->is_in_order && time_keep_in_order(x, &d->event) < 0)
        return -EINVAL;
    if ((!was_snapshot ||
         (snapshot_order(x, d, &d->side[0]) == 0 && snapshot_order(x, d, &d->side[1]) == 0)) &&
        parts_give(x, d) == 0)
        return 0;
    d->event.number[IS_SNAPSHOT] = was_snapshot;
    mapper_book_lose(x, d);
    return -EINVAL;
}

/* --- rows with one level each ----------------------------------------------------------------- */

void mapper_book_flush(struct mapper *x)
{
    if (x->holds && mapper_book_give(x, x->held) < 0)
        mapper_give_fault(x, x->held->line);
    x->holds = false;
}

static void text_hold(struct text *t, char **at)
{
    t->at = memcpy(*at, t->at, t->bytes);
    *at += t->bytes;
}

int mapper_book_join(struct mapper *x)
{
    static const uint8_t texts[] = { SOURCE, ID, SYMBOL, TRACEPARENT, VENUE, CURRENCY };
    struct draft *d = x->draft;
    char *at = x->held_texts;

    static_assert(COUNT(texts) * 128 +
                          ATTRIBUTES_MAX * ROOM(sluice_v1_Event_AttributesEntry, value) <=
                      sizeof x->held_texts,
                  "all texts of a book fit");
    if (x->holds && x->held->key == d->key) {
        x->held->may_not_fit |= d->may_not_fit;
        x->held->is_rounded |= d->is_rounded;
        for (unsigned side = 0; side < 2; side++) {
            for (size_t i = 0; i < d->side[side].levels; i++) {
                if (mapper_level_add(x, x->held, &d->side[side].at[i]) < 0)
                    return -EINVAL;
            }
        }
        return 0;
    }
    mapper_book_flush(x);
    for (size_t i = 0; i < COUNT(texts); i++) {
        if ((d->event.seen & BIT(texts[i])) != 0)
            text_hold(&d->event.text[texts[i]], &at);
    }
    for (uint32_t i = 0; i < d->event.attributes; i++)
        text_hold(&d->event.attribute[i][1], &at);
    x->draft = x->held;
    x->held = d;
    x->holds = true;
    return 0;
}
