/*
 * build_write.c - index_build_write(): sorts a build's events by minute and then by symbol, and
 * writes the sections of format.h from that.
 */
#include "query/index/build_private.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "base/compare.h"
#include "base/job/budget.h"
#include "base/protobuf/wire.h"
#include "proto/event.pb.h"
#include "query/index/format/traits.h"
#include "query/index/stripes.h"

static_assert(INDEX_SYMBOL_BYTES <= NAMES_BYTES_MAX, "a name has room");

struct symbol_total {
    const struct name *name;
    uint64_t stripes;
    uint32_t events;
    uint32_t next;                   /* the place of its next event in `sorted` */
    uint8_t price_scale, size_scale; /* that can hold each of its trades */
};

struct kind_total {
    const struct name *name;
    uint32_t events;
    uint32_t count; /* of the minute that is being counted */
    bool has_trades, is_special;
    uint8_t venue;
};

struct writing {
    const struct index_build *build;
    struct index_header header;
    const struct item *item; /* the first one of this index */
    struct item *sorted;     /* by symbol and minute, and then in the order of the log */
    /* The index may lack some of the build's symbols and kinds. These two have, by the build's
     * number, the number + 1 in the next two, which are in the order of appearance. */
    uint32_t *symbol_number, *kind_number;
    struct symbol_total *symbol;
    struct kind_total *kind;
    struct symbol_total **by_name;
    uint32_t *counted, counted_n; /* the kinds whose count is not 0 */
    uint32_t long_symbols;
    bool has_sequences;
    struct pages section[SECTION_N];
};

/* --- in the order of the log ------------------------------------------------------------------ */

static inline void add_event(struct writing *w, const struct item *item, uint64_t stripe_bit)
{
    const struct index_build *b = w->build;

    if (w->symbol_number[item->symbol] == 0) {
        w->symbol[w->header.symbols] =
            (struct symbol_total){ .name = &b->symbols.at[item->symbol] };
        w->symbol_number[item->symbol] = ++w->header.symbols;
    }
    if (w->kind_number[item->kind] == 0) {
        w->kind[w->header.kinds] = (struct kind_total){ .name = &b->kinds.at[item->kind] };
        w->kind_number[item->kind] = ++w->header.kinds;
    }
    struct symbol_total *symbol = &w->symbol[w->symbol_number[item->symbol] - 1];
    struct kind_total *kind = &w->kind[w->kind_number[item->kind] - 1];

    symbol->stripes |= stripe_bit;
    symbol->events++;
    kind->events++;
    if (item->trade == ITEM_NO_TRADE)
        return;
    const struct item_trade *t = &b->trade[item->trade];

    symbol->price_scale = MAX(symbol->price_scale, t->price_scale);
    symbol->size_scale = MAX(symbol->size_scale, t->size_scale);
    kind->venue = kind->has_trades && kind->venue != t->venue ? VENUE_SEVERAL : t->venue;
    kind->is_special |= t->is_special;
    kind->has_trades = true;
    w->has_sequences |= t->sequence != 0;
}

/* Writes the records' rows and the scores, and adds up the symbols and kinds. */
static int write_records(struct writing *w)
{
    const struct index_build *b = w->build;
    const size_t first_event = b->events - w->header.events;
    struct index_header *h = &w->header;
    struct index_filling filling = { 0 };
    int e = 0;

    h->time_min = h->events > 0 ? UINT64_MAX : 0;
    for (size_t i = h->first - b->first; e == 0 && i < b->records; i++) {
        struct index_record row = b->record[i];

        for (uint32_t slot = 0; slot < row.events; slot++)
            add_event(w, &b->item[row.first_event + slot], index_stripe_bit(filling.stripe));
        (void)index_fill(&filling, row.events, row.payload_bytes);
        if (row.events > 0) {
            h->time_min = MIN(h->time_min, row.time_min);
            h->time_max = MAX(h->time_max, row.time_max);
        }
        h->record_time_ns = row.record_time_ns;
        row.first_event -= (uint32_t)first_event;
        e = pages_row(&w->section[SECTION_RECORDS], &row, sizeof row);
    }
    if (e == 0 && h->events > 0)
        e = pages_bytes(&w->section[SECTION_SCORES], b->score + first_event, h->events);
    return e;
}

static int write_kinds(struct writing *w)
{
    int e = 0;

    for (const struct kind_total *k = w->kind; e == 0 && k < w->kind + w->header.kinds; k++) {
        const uint8_t source_at = k->name->tag == sluice_v1_EventType_TRADE ? sizeof(uint32_t) : 0;
        struct index_kind row = { .events = k->events,
                                  .type = k->name->tag & ~TAG_AMENDS,
                                  .source_bytes = k->name->bytes - source_at,
                                  .venue = k->venue };

        row.flags = ((k->name->tag & TAG_AMENDS) != 0 ? KIND_AMENDS : 0) |
                    (w->has_sequences ? KIND_SEQUENCED : 0) | KIND_HAS_TRAITS |
                    (k->is_special ? KIND_SPECIAL : 0);
        memcpy(&row.currency, k->name->text, source_at);
        memcpy(row.source, k->name->text + source_at, sizeof row.source);
        e = pages_row(&w->section[SECTION_KINDS], &row, sizeof row);
    }
    return e;
}

/* --- counts ----------------------------------------------------------------------------------- */

/* A list of counts while it is written. */
struct counts {
    uint32_t minute; /* whose events are being counted */
    uint32_t before; /* the minute of its last count in this page */
};

static int by_number(const void *a, const void *b)
{
    return COMPARE(*(const uint32_t *)a, *(const uint32_t *)b);
}

static int write_minute(struct writing *w, struct counts *c)
{
    struct pages *p = &w->section[SECTION_COUNTS];

    if (w->counted_n > 1)
        qsort(w->counted, w->counted_n, sizeof *w->counted, by_number);
    for (uint32_t i = 0; i < w->counted_n; i++) {
        const uint32_t kind = w->counted[i];
        const int e = pages_reserve(p, INDEX_COUNT_BYTES_MAX);
        uint8_t *to;

        if (e < 0)
            return e;
        to = wire_put_varint(pages_end(p), c->minute - (e == 1 ? 0 : c->before));
        to = wire_put_varint(to, kind);
        pages_take(p, wire_put_varint(to, w->kind[kind].count));
        c->before = c->minute;
        w->kind[kind].count = 0;
    }
    w->counted_n = 0;
    return 0;
}

static inline int count_event(struct writing *w, struct counts *c, const struct item *item)
{
    const uint32_t kind = w->kind_number[item->kind] - 1;
    const int e = item->minute != c->minute ? write_minute(w, c) : 0;

    c->minute = item->minute;
    if (e == 0 && w->kind[kind].count++ == 0)
        w->counted[w->counted_n++] = kind;
    return e;
}

/* --- symbols ---------------------------------------------------------------------------------- */

/* Writes the row whose lists begin now. */
static int write_symbol_row(struct writing *w, struct index_symbol *symbol)
{
    struct index_symbol_row row;

    symbol->counts_at = pages_place(&w->section[SECTION_COUNTS]);
    symbol->bars_at = pages_place(&w->section[SECTION_BARS]);
    memcpy(row.name, symbol->name, sizeof row.name);
    memcpy(row.rest, (const char *)symbol + offsetof(struct index_symbol, stripes),
           sizeof row.rest);
    if (symbol->name_bytes > sizeof row.name)
        row.longer.end_row = w->header.symbols + 2 + w->long_symbols++;
    return pages_row(&w->section[SECTION_SYMBOLS], &row, sizeof row);
}

/* Writes the row and the counts of all symbols together. Meanwhile it fills w->sorted. */
static int write_all(struct writing *w)
{
    struct index_symbol row = { .stripes = UINT64_MAX, .events = (uint32_t)w->header.events };
    struct order_slice *slice = NULL;
    struct counts counts = { 0 };
    size_t slices = 0;
    int e = order_by_minute(w->item, row.events, &slice, &slices) ?: write_symbol_row(w, &row);

    if (e == 0 && (w->sorted = alloc_large(row.events * sizeof *w->sorted)) == NULL)
        e = -ENOMEM;
    for (size_t s = 0; e == 0 && s < slices; s++) {
        for (uint32_t i = slice[s].first; e == 0 && i < slice[s].first + slice[s].n; i++) {
            const struct item *item = &w->item[i];

            w->sorted[w->symbol[w->symbol_number[item->symbol] - 1].next++] = *item;
            e = count_event(w, &counts, item);
        }
    }
    free(slice);
    return e ?: write_minute(w, &counts);
}

static int write_symbol(struct writing *w, const struct symbol_total *symbol)
{
    const struct item *item = &w->sorted[symbol->next - symbol->events];
    struct index_symbol row = { .stripes = symbol->stripes,
                                .events = symbol->events,
                                .name_bytes = symbol->name->bytes,
                                .price_scale = symbol->price_scale,
                                .size_scale = symbol->size_scale };
    struct counts counts = { 0 };
    int e;

    assert(&w->build->symbols.at[item->symbol] == symbol->name);
    memcpy(row.name, symbol->name->text, sizeof row.name);
    e = write_symbol_row(w, &row);
    for (uint32_t i = 0; e == 0 && i < row.events; i++) {
        if (item[i].trade != ITEM_NO_TRADE) /* a symbol's trades are far from each other */
            __builtin_prefetch(&w->build->trade[item[i].trade]);
        e = count_event(w, &counts, &item[i]);
    }
    e = e ?: write_minute(w, &counts);
    return e ?: minute_bars_write(&w->section[SECTION_BARS], &row, item, w->build->trade);
}

static int write_name_end(struct writing *w, const struct name *name)
{
    const struct index_symbol_row *row = NULL;
    char end[sizeof *row] = { 0 };

    if (name->bytes <= sizeof row->name)
        return 0;
    memcpy(end, name->text + sizeof row->longer.head, name->bytes - sizeof row->longer.head);
    return pages_row(&w->section[SECTION_SYMBOLS], end, sizeof end);
}

static int by_name(const void *a, const void *b)
{
    const struct name *x = (*(struct symbol_total *const *)a)->name;
    const struct name *y = (*(struct symbol_total *const *)b)->name;

    return memcmp(x->text, y->text, INDEX_SYMBOL_BYTES) ?: x->bytes - y->bytes;
}

static int write_symbols(struct writing *w)
{
    const uint32_t symbols = w->header.symbols;
    int e;

    for (uint32_t i = 0, at = 0; i < symbols; at += w->symbol[i++].events) {
        w->symbol[i].next = at;
        w->by_name[i] = &w->symbol[i];
    }
    qsort(w->by_name, symbols, sizeof *w->by_name, by_name);
    e = write_all(w);
    for (uint32_t i = 0; e == 0 && i < symbols; i++)
        e = budget_check(0) ?: write_symbol(w, w->by_name[i]);
    e = e ?: write_symbol_row(w, &(struct index_symbol){ 0 });
    for (uint32_t i = 0; e == 0 && i < symbols; i++)
        e = write_name_end(w, w->by_name[i]->name);
    return e;
}

/* --- the file --------------------------------------------------------------------------------- */

static int write_sections(struct writing *w)
{
    const struct index_build *b = w->build;
    const size_t symbols = MIN(b->symbols.n, w->header.events) + 1;
    const size_t kinds = MIN(b->kinds.n, w->header.events) + 1;
    int e = budget_check(w->header.events * sizeof *w->sorted);

    w->symbol_number = calloc(b->symbols.n + 1, sizeof *w->symbol_number);
    w->kind_number = calloc(b->kinds.n + 1, sizeof *w->kind_number);
    w->symbol = malloc(symbols * sizeof *w->symbol);
    w->by_name = malloc(symbols * sizeof *w->by_name);
    w->kind = malloc(kinds * sizeof *w->kind);
    w->counted = malloc(kinds * sizeof *w->counted);
    if (w->symbol_number == NULL || w->kind_number == NULL || w->symbol == NULL ||
        w->by_name == NULL || w->kind == NULL || w->counted == NULL)
        e = -ENOMEM;
    e = e ?: write_records(w) ?: write_kinds(w) ?: write_symbols(w);
    free(w->symbol_number);
    free(w->kind_number);
    free(w->symbol);
    free(w->by_name);
    free(w->kind);
    free(w->counted);
    free(w->sorted);
    return e;
}

static const struct pages *section_of(const struct writing *w, enum index_section s)
{
    return s == SECTION_STATE ? &w->build->state : &w->section[s];
}

/* Puts the header and the sections together, and gives each page its checksum. */
static int join_sections(struct writing *w, struct index **ret)
{
    struct index_header *h = &w->header;
    const uint32_t seed = index_seed(h->digest);
    struct index_page *page;
    size_t pages = 1;
    int e;

    for (enum index_section s = 0; s < SECTION_N; pages += section_of(w, s++)->n) {
        h->section[s].page = (uint32_t)pages;
        h->section[s].pages = (uint32_t)section_of(w, s)->n;
    }
    if ((e = pages <= INDEX_PAGES_MAX ? budget_check(pages * sizeof *page) : -EFBIG) < 0)
        return e;
    if ((page = alloc_large(pages * sizeof *page)) == NULL)
        return -ENOMEM;
    h->pages = (uint32_t)pages;
    page[0] = (struct index_page){ .used = sizeof *h };
    memcpy(page->data, h, sizeof *h);
    for (enum index_section s = 0; s < SECTION_N; s++) {
        for (uint32_t i = 0; i < h->section[s].pages; i++)
            page[h->section[s].page + i] = section_of(w, s)->at[i];
    }
    for (uint32_t i = 0; i < pages; i++)
        page[i].crc = index_page_crc(&page[i], seed, i);
    return index_take_built(ret, page, pages * sizeof *page);
}

int index_build_write(const struct index_build *b, uint64_t first,
                      const uint8_t digest[SHA256_BYTES], struct index **ret)
{
    const uint64_t next = b->first + b->records;
    struct writing w = { .build = b,
                         .header = { .magic = INDEX_MAGIC,
                                     .version = INDEX_VERSION,
                                     .epoch = b->epoch,
                                     .first = first,
                                     .next = next,
                                     .risk_origin = b->risk_origin } };
    int e;

    assert(first >= b->first && first <= next);
    w.header.events = first < next ? b->events - b->record[first - b->first].first_event : 0;
    w.item = b->item + (b->events - w.header.events);
    memcpy(w.header.digest, digest, SHA256_BYTES);
    e = write_sections(&w) ?: join_sections(&w, ret);
    for (enum index_section s = 0; s < SECTION_N; s++)
        pages_fini(&w.section[s]);
    return e;
}
