/*
 * totals.c - writes and reads the totals of a segment. The functions code_...() do both (bits.h).
 */
#include "query/index/totals.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "query/index/format/pack.h"

#define TIME_ZEROS_MAX 9u

static const struct totals_header *header_of(const struct index *x) { return x->totals; }

static size_t groups_at(uint32_t kinds)
{
    return sizeof(struct totals_header) + kinds * sizeof(struct index_kind);
}

static size_t rows_at(uint32_t kinds, uint32_t symbols)
{
    return groups_at(kinds) + (symbols / TOTALS_GROUP_ROWS + 1) * sizeof(uint32_t);
}

/* --- entries ---------------------------------------------------------------------------------- */

/* row has the name before it, and gets this one. */
static void code_name(struct bits *b, struct index_symbol *row, const struct index_symbol *next)
{
    unsigned __int128 shared = 0, more;

    while (shared < row->name_bytes && shared < next->name_bytes &&
           row->name[shared] == next->name[shared])
        shared++;
    shared = bits_number(b, 1, shared);
    more = bits_number(b, 1, next->name_bytes - shared);
    if (shared > row->name_bytes || more > sizeof row->name - shared) {
        b->failed = true;
        return;
    }
    for (size_t i = (size_t)(shared + more); i < row->name_bytes; i++)
        row->name[i] = '\0';
    row->name_bytes = (uint8_t)(shared + more);
    for (size_t i = (size_t)shared; i < row->name_bytes; i++)
        row->name[i] = (char)bits_fixed(b, 8, (uint8_t)next->name[i]);
}

static void code_counts_begin(struct index_list *l, const struct totals_header *h, uint64_t events)
{
    l->minute = h->time_min / INDEX_MINUTE_NS;
    l->dense = (struct index_dense){ l->dense.bits, .time_zeros = (uint8_t)h->time_zeros };
    l->dense.left = (uint64_t)bits_number(&l->dense.bits, 3, events);
}

static struct index_count code_count(struct index_list *l, struct index_count c)
{
    struct index_dense *d = &l->dense;
    struct bits *b = &d->bits;

    c.minute = l->minute += (uint64_t)bits_number(b, 0, c.minute - l->minute);
    if (bits_fixed(b, 1, c.kind != d->kind[0])) {
        c.kind = bits_fixed(b, 1, c.kind != d->kind[1]) ? (uint32_t)bits_number(b, 2, c.kind)
                                                        : d->kind[1];
        d->kind[1] = d->kind[0];
        d->kind[0] = c.kind;
    }
    c.kind = d->kind[0];
    c.events = (uint64_t)bits_adaptive(b, &d->order.events, c.events - 1) + 1;
    b->failed |= c.events > d->left;
    d->left -= c.events;
    return c;
}

static uint8_t code_scale(struct bits *b, uint8_t scale)
{
    const unsigned __int128 v = bits_number(b, 1, scale);

    b->failed |= v > DECIMAL_SCALE_MAX;
    return b->failed ? 0 : (uint8_t)v;
}

static void code_bars_begin(struct index_list *l, const struct totals_header *h, uint64_t bars)
{
    struct index_dense *d = &l->dense;

    l->bar = (struct index_bar){ .minute = h->time_min / INDEX_MINUTE_NS };
    d->left = (uint64_t)bits_number(&d->bits, 1, bars);
    if (d->left == 0)
        return;
    l->price_scale = code_scale(&d->bits, l->price_scale);
    l->size_scale = code_scale(&d->bits, l->size_scale);
    d->volume_zeros = code_scale(&d->bits, d->volume_zeros);
    d->order.price = 2;
    d->order.volume = 3;
}

static uint64_t code_time(struct index_list *l, uint64_t ns)
{
    const uint64_t unit = decimal_power(l->dense.time_zeros),
                   from = l->bar.minute * INDEX_MINUTE_NS;

    return from + unit * bits_fixed(&l->dense.bits, bits_length(INDEX_MINUTE_NS / unit),
                                    (ns - from) / unit);
}

/* A multiple of 10^zeros. The product may wrap around, because a reader may find any numbers. */
static unsigned __int128 code_multiple(struct bits *b, uint8_t *order, unsigned zeros,
                                       unsigned __int128 v)
{
    return bits_adaptive(b, order, b->writes ? v / decimal_power(zeros) : 0) * decimal_power(zeros);
}

/* Makes l->bar of the next one. */
static void code_bar(struct index_list *l, const struct index_bar *next)
{
    const unsigned zeros = DECIMAL_SCALE_MAX - l->price_scale;
    const __int128 unit = decimal_power(zeros);
    struct index_dense *d = &l->dense;
    struct index_bar *bar = &l->bar;
    struct bits *b = &d->bits;
    uint8_t first_order = 15, part_order = (uint8_t)(3 * l->size_scale);
    uint8_t *order = bar->trades == 0 ? &first_order : &d->order.price;
    unsigned __int128 open = b->writes ? pack_sign_wide((next->open - bar->close) / unit) : 0, low;

    bar->minute += (uint64_t)bits_number(b, 0, next->minute - bar->minute);
    bar->trades = (uint64_t)bits_adaptive(b, &d->order.trades, next->trades - 1) + 1;
    bar->first_ns = bar->last_ns = code_time(l, next->first_ns);
    open = (unsigned __int128)pack_unsign_wide(bits_adaptive(b, order, open)) * (uint64_t)unit +
           (unsigned __int128)bar->close;
    bar->open = bar->high = bar->low = bar->close = (__int128)open;
    if (bar->trades > 1) {
        order = &d->order.price;
        bar->last_ns = code_time(l, next->last_ns);
        bar->high = (__int128)(open + code_multiple(b, order, zeros, next->high - open));
        low = open - code_multiple(b, order, zeros, open - next->low);
        bar->low = (__int128)low;
        bar->close = (__int128)(low + code_multiple(b, order, zeros, next->close - low));
    }
    bar->volume.whole = code_multiple(b, &d->order.volume, d->volume_zeros, next->volume.whole);
    if (l->size_scale > 0)
        bar->volume.part = (uint64_t)code_multiple(
            b, &part_order, DECIMAL_SCALE_MAX - l->size_scale, next->volume.part);
    b->failed |= bar->volume.part >= DECIMAL_ONE;
    d->left--;
}

/* --- writing ---------------------------------------------------------------------------------- */

/* Lowers *zeros to those that v ends with. */
static void keep_zeros(uint8_t *zeros, unsigned __int128 v)
{
    while (v % decimal_power(*zeros) != 0)
        --*zeros;
}

struct survey {
    uint64_t bars;
    uint8_t time_zeros, volume_zeros;
};

/* time_zeros is only lowered. */
static int survey_bars(struct survey *s, const struct index *x, uint32_t symbol)
{
    const struct index_bar *bar;
    struct index_list from;
    int e = index_bars_open(&from, x, symbol);

    s->bars = 0;
    s->volume_zeros = 6;
    while (e >= 0 && (e = index_bars_next(&from, &bar)) == 1) {
        s->bars++;
        keep_zeros(&s->time_zeros, bar->first_ns);
        keep_zeros(&s->time_zeros, bar->last_ns);
        keep_zeros(&s->volume_zeros, bar->volume.whole);
    }
    return e;
}

/* Writes what follows the row's length. */
static int write_lists(struct bits *b, const struct totals_header *h, const struct index *x,
                       uint32_t symbol, const struct index_symbol *row, const struct survey *s)
{
    struct index_list from, to;
    const struct index_bar *bar;
    struct index_count count;
    int e = index_counts_open(&from, x, symbol);

    to.dense.bits = *b;
    code_counts_begin(&to, h, row->events);
    while (e >= 0 && (e = index_counts_next(&from, &count)) == 1)
        code_count(&to, count);
    if (e < 0 || to.dense.left != 0)
        return e < 0 ? e : -EILSEQ;
    to.price_scale = row->price_scale;
    to.size_scale = row->size_scale;
    to.dense.volume_zeros = s->volume_zeros;
    code_bars_begin(&to, h, s->bars);
    e = index_bars_open(&from, x, symbol);
    while (e >= 0 && (e = index_bars_next(&from, &bar)) == 1)
        code_bar(&to, bar);
    *b = to.dense.bits;
    return e == 0 && b->failed ? -EILSEQ : e;
}

/* Makes room for so many more bits, after the first ones. */
static bool make_room(struct bits *b, size_t *room, uint64_t bits)
{
    const size_t before = *room;

    if (!ALLOC_GROW(b->data, *room, (b->at + bits) / 8 + 1 + BITS_PADDING))
        return false;
    memset(b->data + before, 0, *room - before);
    return true;
}

static int write_rows(struct bits *b, size_t *room, const struct totals_header *h,
                      const struct index *x)
{
    struct index_symbol before = { 0 }, row;
    struct survey s = { 0 };
    int e = 0;

    for (uint32_t i = 0; e == 0 && i <= h->symbols; i++) {
        struct bits counted = { .writes = true };

        e = index_get_symbol(x, i, &row) ?: survey_bars(&s, x, i);
        e = e ?: write_lists(&counted, h, x, i, &row, &s);
        if (e < 0 || !make_room(b, room, counted.at + 16 * sizeof row))
            return e < 0 ? e : -ENOMEM;
        if (i % TOTALS_GROUP_ROWS == 0) {
            const uint32_t at = (uint32_t)((b->at + 7) / 8);

            memcpy(b->data + groups_at(h->kinds) + i / TOTALS_GROUP_ROWS * sizeof at, &at,
                   sizeof at);
            b->at = 8ull * at;
            before = (struct index_symbol){ 0 };
        }
        code_name(b, &before, &row);
        bits_number(b, 7, counted.at);
        e = b->at / 8 < INT32_MAX ? write_lists(b, h, x, i, &row, &s) : -EFBIG;
    }
    return e;
}

int totals_encode(const struct index *x, void **ret, size_t *ret_bytes)
{
    const struct index_header *of = &x->header;
    struct totals_header h = { TOTALS_VERSION,  0,          of->kinds,    of->symbols,
                               of->first,       of->events, of->time_min, of->time_max,
                               of->risk_origin, { 0 } };
    struct bits b = { .at = 8 * rows_at(h.kinds, h.symbols), .writes = true };
    struct survey s = { .time_zeros = TIME_ZEROS_MAX };
    size_t room = 0;
    int e = make_room(&b, &room, 0) ? 0 : -ENOMEM;

    assert(x->totals == NULL);
    for (uint32_t i = 1; e == 0 && i <= h.symbols && s.time_zeros > 0; i++)
        e = survey_bars(&s, x, i);
    h.time_zeros = s.time_zeros;
    memcpy(h.digest, of->digest, sizeof h.digest);
    for (uint32_t i = 0; e == 0 && i < h.kinds; i++)
        e = index_get_kind(x, i, (struct index_kind *)(b.data + groups_at(i)));
    e = e ?: write_rows(&b, &room, &h, x);
    if (e < 0) {
        free(b.data);
        return e;
    }
    *ret = memcpy(b.data, &h, sizeof h);
    *ret_bytes = (b.at + 7) / 8 + BITS_PADDING;
    return 0;
}

/* --- reading ---------------------------------------------------------------------------------- */

int totals_take(struct index **ret, void *data, size_t bytes)
{
    const struct totals_header *h = data;
    const bool is_good = bytes >= sizeof *h && h->version == TOTALS_VERSION &&
                         h->time_zeros <= TIME_ZEROS_MAX && h->time_min <= h->time_max &&
                         rows_at(h->kinds, h->symbols) + h->symbols + BITS_PADDING <= bytes;
    struct index *x = is_good ? malloc(sizeof *x) : NULL;

    if (x == NULL) {
        free(data);
        return is_good ? -ENOMEM : -EILSEQ;
    }
    *x = (struct index){ .file = -1,
                         .totals = data,
                         .totals_bytes = bytes,
                         .header = { .magic = INDEX_SUMMARY_MAGIC,
                                     .first = h->first,
                                     .events = h->events,
                                     .time_min = h->time_min,
                                     .time_max = h->time_max,
                                     .kinds = h->kinds,
                                     .symbols = h->symbols,
                                     .risk_origin = h->risk_origin } };
    memcpy(x->header.digest, h->digest, sizeof h->digest);
    *ret = x;
    return 0;
}

const struct index_kind *totals_kinds(const struct index *x)
{
    return (const struct index_kind *)(header_of(x) + 1);
}

/* Leaves the row's name in the cache, and the bits of its rest. It goes on from the cache's row if
 * that is earlier in the same group. */
static int find_row(const struct index *x, struct index_cache *c, uint32_t number)
{
    static const struct index_symbol none;
    const uint64_t end = 8 * (x->totals_bytes - BITS_PADDING);
    const uint32_t group = number / TOTALS_GROUP_ROWS;
    struct bits *b = &c->rest;

    if (number > x->header.symbols)
        return -EILSEQ;
    if (c->number <= group * TOTALS_GROUP_ROWS || c->number > number + 1) {
        uint32_t at;

        memcpy(&at, (uint8_t *)x->totals + groups_at(x->header.kinds) + group * sizeof at,
               sizeof at);
        *b = (struct bits){ .data = x->totals, .end = 8ull * at, .failed = 8ull * at > end };
        c->symbol = none;
        c->number = group * TOTALS_GROUP_ROWS;
    }
    for (; !b->failed && c->number <= number; c->number++) {
        b->at = b->end;
        b->end = end;
        code_name(b, &c->symbol, &none);
        const unsigned __int128 bits = bits_number(b, 7, 0);

        b->failed |= bits > end - b->at;
        b->end = b->at + (uint64_t)bits;
    }
    return b->failed ? -EILSEQ : 0;
}

int totals_get_symbol(const struct index *x, struct index_cache *cache, uint32_t number,
                      struct index_symbol *ret)
{
    const int e = find_row(x, cache, number);

    if (e < 0)
        return e;
    struct bits b = cache->rest;

    *ret = cache->symbol;
    ret->events = (uint32_t)bits_number(&b, 3, 0);
    return b.failed ? -EILSEQ : 0;
}

int totals_list_open(struct index_list *l, uint32_t symbol)
{
    struct index_count count;
    const int e = find_row(l->index, &l->rows, symbol);

    l->dense.bits = e == 0 ? l->rows.rest : (struct bits){ .failed = true };
    if (e < 0)
        return e;
    code_counts_begin(l, header_of(l->index), 0);
    if (l->section == SECTION_BARS) {
        while (totals_next_count(l, &count) == 1) {
        }
        l->price_scale = l->size_scale = 0;
        code_bars_begin(l, header_of(l->index), 0);
    }
    return l->dense.bits.failed ? -EILSEQ : 0;
}

int totals_next_count(struct index_list *l, struct index_count *ret)
{
    struct bits *b = &l->dense.bits;

    if (b->failed || l->dense.left == 0)
        return b->failed ? -EILSEQ : 0;
    *ret = code_count(l, (struct index_count){ 0 });
    b->failed |= ret->kind >= l->index->header.kinds;
    return b->failed ? -EILSEQ : 1;
}

int totals_next_bar(struct index_list *l, const struct index_bar **ret)
{
    static const struct index_bar none;
    const struct bits *b = &l->dense.bits;

    if (b->failed || l->dense.left == 0)
        return b->failed ? -EILSEQ : 0;
    code_bar(l, &none);
    *ret = &l->bar;
    return b->failed ? -EILSEQ : 1;
}
