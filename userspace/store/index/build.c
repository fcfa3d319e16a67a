/*
 * build.c - see build.h. Takes events in the order of the log, sorts them by time, then by symbol,
 * and writes the lists of format.h from that.
 *
 * Events mostly come in the order of their times, so the sort by time is a merge sort that finds
 * most of its pieces in order already.
 */
#include "store/index/build.h"

#include <assert.h>
#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/decimal.h"
#include "proto/event.pb.h"
#include "store/index/format/copies.h"
#include "store/index/format/fields.h"
#include "store/index/format/names.h"
#include "store/index/format/pack.h"
#include "store/index/format/pages.h"
#include "store/index/risk/risk.h"

#define AHEAD           8u   /* events of a symbol are far from each other in memory */
#define LOG_BYTES_EVENT 100u /* of log for an event: hardly ever less */
#define HINTS           4096u
#define TAG_AMENDS      0x80u /* beside the type, in the tag of a kind */
/* A symbol gets no copies if it has an event in each so many bytes of the log, on average. Reading
 * whole records is then about as quick. */
#define DENSE_BYTES 1024u

_Static_assert(BLOCK_TYPES <= TAG_AMENDS, "the bit is free");

struct item {
    uint64_t time_ns, place;
    uint32_t symbol, kind; /* numbers by first appearance */
    uint32_t copy;
    bool is_trade; /* the rest is of trades only */
    uint8_t price_scale, size_scale;
    int64_t price;
    uint64_t size, sequence;
};

/* The numbers that the last event with this type and hash of its symbol had. */
struct hint {
    uint32_t symbol, kind;
};

struct index_build {
    struct index_header header;
    uint32_t records, events; /* also those that are left out */
    const uint32_t *only;
    unsigned only_n;
    struct names kinds, symbols;
    struct copies copies;
    struct item *item, *scratch; /* [room] */
    size_t n, room;
    uint32_t sums;
    uint64_t log_bytes;
    struct hint hint[HINTS];
    struct risk *risk;                /* only within index_build_add_scoring() */
    uint8_t scores[BLOCK_EVENTS_MAX]; /* of the last record */
    uint32_t *row;                    /* of each symbol, while lists are written */
    bool sorted, has_sequences, is_frame, without_copies, needs_records;
    struct pages section[SECTION_N];
    /* Used while lists are written: */
    uint32_t *count;   /* events of each kind in the current minute */
    uint32_t *touched; /* the kinds whose count is not 0 */
    uint32_t touched_n, long_symbols;
};

int index_build_open(struct index_build **ret, uint64_t epoch, uint64_t first)
{
    struct index_build *b = calloc(1, sizeof *b);

    if (b == NULL)
        return -ENOMEM;
    index_build_again(b, epoch, first);
    *ret = b;
    return 0;
}

void index_build_again(struct index_build *b, uint64_t epoch, uint64_t first)
{
    b->header = (struct index_header){ .magic = INDEX_MAGIC,
                                       .version = INDEX_VERSION,
                                       .epoch = epoch,
                                       .first = first,
                                       .next = first };
    b->sorted = true;
    b->has_sequences = b->is_frame = b->without_copies = b->needs_records = false;
    b->records = b->events = b->sums = b->only_n = 0;
    b->n = b->log_bytes = 0;
    for (unsigned i = 0; i < SECTION_N; i++)
        b->section[i].n = 0;
    names_fini(&b->kinds);
    names_fini(&b->symbols);
    copies_clear(&b->copies);
}

void index_build_for_frame(struct index_build *b, const uint32_t *symbol_hash, unsigned n)
{
    b->is_frame = true;
    b->without_copies = n == 0;
    b->only = symbol_hash;
    b->only_n = n;
}

bool index_build_needs_records(const struct index_build *b)
{
    return b->without_copies || b->needs_records;
}

void index_build_close(struct index_build *b)
{
    if (b == NULL)
        return;
    for (unsigned i = 0; i < SECTION_N; i++)
        pages_fini(&b->section[i]);
    names_fini(&b->kinds);
    names_fini(&b->symbols);
    copies_fini(&b->copies);
    free(b->item);
    free(b->scratch);
    free(b);
}

/* --- taking events ---------------------------------------------------------------------------- */

/* Memory that is reserved and not used costs nothing. */
static int make_room(struct index_build *b, size_t events)
{
    if (b->n + events > b->room) {
        size_t room = 2 * b->room + events + BLOCK_EVENTS_MAX;
        struct item *item = alloc_larger(b->item, b->n * sizeof *item, room * sizeof *item);

        if (item == NULL)
            return -ENOMEM;
        free(b->scratch);
        b->scratch = NULL;
        b->item = item;
        b->room = room;
    }
    return 0;
}

void index_build_expect(struct index_build *b, uint64_t log_bytes)
{
    (void)make_room(b, log_bytes / LOG_BYTES_EVENT);
}

static void take_trade(struct item *item, unsigned type, const struct index_fields *f)
{
    item->is_trade = f->has_trade && type == sluice_v1_EventType_TRADE &&
                     f->price_scale <= DECIMAL_SCALE_MAX && f->size_scale <= DECIMAL_SCALE_MAX;
    if (!item->is_trade)
        return;
    item->price = f->price;
    item->size = f->size;
    item->sequence = f->number[sluice_v1_Trade_sequence_tag];
    item->price_scale = (uint8_t)f->price_scale;
    item->size_scale = (uint8_t)f->size_scale;
}

static int take_event(struct index_build *b, const struct block_view *view, uint32_t slot,
                      const uint8_t *scores, struct index_record *row)
{
    const struct block_desc *d = &view->desc[slot];
    struct item *item = &b->item[b->n];
    struct hint *hint = &b->hint[(d->symbol_hash + d->type) % HINTS];
    struct index_fields f;
    int64_t symbol, kind, copy = 0;
    int score;

    index_fields_at(&f, view, slot);
    score = b->risk != NULL ? risk_take_event(b->risk, &f) : scores[slot];
    symbol = names_get_hinted(&b->symbols, &hint->symbol, 0, f.symbol, f.symbol_bytes);
    kind = names_get_hinted(&b->kinds, &hint->kind,
                            f.amends && d->type == sluice_v1_EventType_TRADE ? d->type | TAG_AMENDS
                                                                             : d->type,
                            f.source, f.source_bytes);
    if (!b->without_copies)
        copy = copies_add(&b->copies, d, view->payload + d->offset, &f, (uint32_t)kind,
                          (uint8_t)score);
    if (symbol < 0 || kind < 0 || copy < 0 || score < 0)
        return -ENOMEM;
    b->scores[slot] = (uint8_t)score;
    b->symbols.at[symbol].uses++;
    b->kinds.at[kind].uses++;
    b->needs_records |= copy == 0;
    *item = (struct item){ .time_ns = d->timestamp_ns,
                           .place = (uint64_t)b->records << INDEX_SLOT_BITS | slot,
                           .symbol = (uint32_t)symbol,
                           .kind = (uint32_t)kind,
                           .copy = (uint32_t)copy };
    take_trade(item, d->type, &f);
    b->has_sequences |= item->sequence != 0;
    if (b->n > 0 && item->time_ns < item[-1].time_ns)
        b->sorted = false;
    if (item->time_ns < row->time_min)
        row->time_min = item->time_ns;
    if (item->time_ns > row->time_max)
        row->time_max = item->time_ns;
    b->n++;
    return 0;
}

static bool is_left_out(const struct index_build *b, const struct block_desc *d)
{
    for (unsigned i = 0; i < b->only_n; i++)
        if (b->only[i] == d->symbol_hash)
            return false;
    return b->only_n > 0;
}

static int take_sums(struct index_build *b, const struct block_view *view, struct index_record *row)
{
    const uint32_t block = index_block_sum(view->header);
    int e = 0;

    row->first_sum = b->sums;
    for (uint32_t at = 0; e == 0 && at < row->payload_bytes; at += INDEX_PIECE_BYTES, b->sums++) {
        const uint32_t sum = index_piece_sum(block, view->payload + at, row->payload_bytes - at);

        e = pages_row(&b->section[SECTION_SUMS], &sum, sizeof sum);
    }
    return e;
}

static int take_events(struct index_build *b, const struct block_view *view, const uint8_t *scores,
                       struct index_record *row)
{
    int e = b->n + view->header->events < UINT32_MAX ? make_room(b, view->header->events) : -EFBIG;

    row->time_min = UINT64_MAX;
    for (uint32_t slot = 0; e == 0 && slot < view->header->events; slot++)
        if (!is_left_out(b, &view->desc[slot]))
            e = take_event(b, view, slot, scores, row);
    if (e == 0 && !b->is_frame) /* the records of a frame are in memory */
        e = take_sums(b, view, row);
    row->events = view->header->events;
    b->events += row->events;
    row->receive_time_ns = view->header->receive_time_ns;
    row->node = view->header->node;
    row->region = view->header->region;
    return e;
}

int index_build_add(struct index_build *b, const struct log_record *record, const void *payload,
                    uint64_t offset, const uint8_t *scores)
{
    struct index_record row = { .page = (uint32_t)(offset / LOG_ALIGN),
                                .payload_bytes = record->payload_bytes,
                                .first_event = b->events,
                                .term = record->term,
                                .record_time_ns = record->time_ns };
    struct block_view view;
    int e = 0;

    assert(record->index == b->header.next && offset % LOG_ALIGN == 0);
    if (record->type == LOG_EVENTS) {
        e = block_view(&view, payload, record->payload_bytes);
        if (e == 0)
            e = take_events(b, &view, scores, &row);
    }
    if (e == 0)
        e = pages_bytes(&b->section[SECTION_SCORES], scores, row.events);
    if (e == 0)
        e = pages_row(&b->section[SECTION_RECORDS], &row, sizeof row);
    b->header.next++;
    b->header.record_time_ns = record->time_ns;
    b->records++;
    b->log_bytes += LOG_ALIGN + record->payload_bytes;
    return e;
}

int index_build_add_scoring(struct index_build *b, const struct log_record *record,
                            const void *payload, uint64_t offset, struct risk *risk)
{
    int e;

    assert(b->only_n == 0 && risk_lookup_of(risk) == NULL);
    b->risk = risk;
    e = index_build_add(b, record, payload, offset, b->scores);
    b->risk = NULL;
    return e == 0 ? risk_take(risk, record, payload, NULL) : e;
}

int index_build_state(struct index_build *b, uint64_t origin, const uint8_t *state, size_t bytes)
{
    b->header.risk_origin = origin;
    return pages_bytes(&b->section[SECTION_STATE], state, bytes);
}

/* --- sorting ---------------------------------------------------------------------------------- */

/* Merges a[0, middle) and a[middle, n) into the same place; stable. */
static void merge(struct item *a, struct item *scratch, size_t middle, size_t n)
{
    size_t left = 0, right = middle, to = 0;

    if (a[middle - 1].time_ns <= a[middle].time_ns)
        return;
    memcpy(scratch, a, middle * sizeof *a);
    while (left < middle && right < n)
        a[to++] = a[right].time_ns < scratch[left].time_ns ? a[right++] : scratch[left++];
    memcpy(a + to, scratch + left, (middle - left) * sizeof *a);
}

static void sort_by_time(struct item *a, size_t n, struct item *scratch)
{
    for (size_t width = 1; width < n; width *= 2)
        for (size_t at = 0; at + width < n; at += 2 * width)
            merge(a + at, scratch, width, n - at < 2 * width ? n - at : 2 * width);
}

struct ranked {
    const struct name *name;
    uint32_t number;
};

static int by_name(const void *a, const void *b)
{
    const struct name *x = ((const struct ranked *)a)->name, *y = ((const struct ranked *)b)->name;
    int order = memcmp(x->text, y->text, INDEX_SYMBOL_BYTES);

    return order != 0 ? order : x->bytes - y->bytes;
}

/* Sorts the symbols by name, and gives them their rows, from 1 on. */
static void rank_symbols(struct index_build *b, struct ranked *ranked)
{
    for (uint32_t i = 0; i < b->symbols.n; i++)
        ranked[i] = (struct ranked){ &b->symbols.at[i], i };
    qsort(ranked, b->symbols.n, sizeof *ranked, by_name);
    for (uint32_t i = 0; i < b->symbols.n; i++)
        b->row[ranked[i].number] = i + 1;
}

/* --- lists ------------------------------------------------------------------------------------ */

/* The entries so far of a list of events in a page. The next one is stored as a difference. */
struct before {
    uint64_t time_ns, place;
    uint32_t events, copies_bytes;
    struct copy_history copies;
};

/* Writes the entry, and notes it in *before. copy: NULL if it gets none. */
static inline uint8_t *pack_event(const struct index_build *b, uint8_t *to, const struct item *item,
                                  const struct copy *copy, struct before *before, bool all)
{
    const int64_t step = (int64_t)(item->place - before->place);

    if (all) {
        const uint64_t row = b->row[item->symbol];

        to = pack_put_pair(to, item->time_ns - before->time_ns,
                           (row << index_bits(b->kinds.n) | item->kind) << 1 | (step != 1),
                           index_low_bits(&b->header));
    } else {
        to = wire_put_varint(to, item->time_ns - before->time_ns);
    }
    if (!all || step != 1)
        to = wire_put_varint(to, pack_sign(step));
    before->time_ns = item->time_ns;
    before->place = item->place;
    before->events++;
    before->copies_bytes += copy != NULL ? copy_room(copy->layout.bytes) : 0;
    return all ? to : copy_pack(to, copy, item->kind, &before->copies);
}

/* Are the events of a symbol read as quickly from the log? Not if their order by time jumps between
 * records, as with several workers: each jump reads a record again. */
static bool is_dense(const struct index_build *b, const struct item *item, size_t n)
{
    const uint32_t rows = INDEX_ROWS(struct index_record);
    uint64_t bytes = 0;

    if (b->is_frame || n * DENSE_BYTES < b->log_bytes)
        return false;
    for (size_t i = 0; !b->sorted && i < n; i++) {
        const uint64_t record = item[i].place >> INDEX_SLOT_BITS;
        struct index_record row;

        if (i > 0 && record == item[i - 1].place >> INDEX_SLOT_BITS)
            continue;
        memcpy(&row,
               b->section[SECTION_RECORDS].at[record / rows].data + record % rows * sizeof row,
               sizeof row);
        bytes += LOG_ALIGN + row.payload_bytes;
    }
    return n * DENSE_BYTES >= bytes;
}

static int write_events(struct index_build *b, const struct item *item, size_t n, bool all)
{
    const bool with_copies = !all && !is_dense(b, item, n);
    const struct before none = { .time_ns = b->header.time_min };
    struct pages *p = &b->section[SECTION_EVENTS];
    struct before before = none;

    for (size_t i = 0; i < n; i++) {
        const struct copy *copy = copies_get(&b->copies, with_copies ? item[i].copy : 0);
        uint8_t entry[INDEX_EVENT_BYTES_MAX + COPY_PACKED_MAX];
        /* Mostly the longest entry fits, and the entry is written in its place. */
        uint8_t *to = pages_left(p) >= (copy != NULL ? sizeof entry : INDEX_EVENT_BYTES_MAX)
                          ? pages_end(p)
                          : entry,
                *end = pack_event(b, to, &item[i], copy, &before, all);
        size_t bytes = (size_t)(end - to);

        if (with_copies && i + AHEAD < n)
            copies_prefetch(&b->copies, item[i + AHEAD].copy);
        __builtin_prefetch(&item[i + 4 * AHEAD < n ? i + 4 * AHEAD : i]);
        if (bytes > pages_left(p) || before.copies_bytes > INDEX_COPIES_BYTES ||
            before.events > INDEX_PAGE_EVENTS_MAX) {
            if (to != entry)
                memset(to, 0, bytes);
            if (pages_reserve(p, INDEX_ROOM) < 0 ||
                pages_row(&b->section[SECTION_TIMES], &item[i].time_ns, sizeof(uint64_t)) < 0)
                return -ENOMEM;
            before = none;
            end = pack_event(b, pages_end(p), &item[i], copy, &before, all);
        } else if (to == entry) {
            end = mempcpy(pages_end(p), entry, bytes);
        }
        pages_take(p, end);
    }
    return 0;
}

static int by_number(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

    return (x > y) - (x < y);
}

/* Writes the counts of one minute; *before: the list's last count before them. */
static int write_minute(struct index_build *b, uint64_t minute, uint64_t *before)
{
    struct pages *p = &b->section[SECTION_COUNTS];

    if (b->touched_n > 1)
        qsort(b->touched, b->touched_n, sizeof *b->touched, by_number);
    for (uint32_t i = 0; i < b->touched_n; i++) {
        uint32_t kind = b->touched[i];
        int e = pages_reserve(p, INDEX_COUNT_BYTES_MAX);
        uint8_t *to;

        if (e < 0)
            return e;
        if (e == 1)
            *before = 0;
        to = wire_put_varint(pages_end(p), minute - *before);
        to = wire_put_varint(to, kind);
        to = wire_put_varint(to, b->count[kind]);
        pages_take(p, to);
        *before = minute;
        b->count[kind] = 0;
    }
    b->touched_n = 0;
    return 0;
}

static int write_counts(struct index_build *b, const struct item *item, size_t n)
{
    uint64_t end_ns = 0, minute = 0, before = 0;
    int e = 0;

    for (size_t i = 0; e == 0 && i < n; i++) {
        if (i == 0 || item[i].time_ns >= end_ns) {
            e = write_minute(b, minute, &before);
            minute = item[i].time_ns / INDEX_MINUTE_NS;
            end_ns = minute == UINT64_MAX / INDEX_MINUTE_NS ? UINT64_MAX
                                                            : (minute + 1) * INDEX_MINUTE_NS;
        }
        if (b->count[item[i].kind]++ == 0)
            b->touched[b->touched_n++] = item[i].kind;
    }
    return e == 0 ? write_minute(b, minute, &before) : e;
}

struct bar {
    uint64_t minute, trades, first_ns, last_ns;
    __int128 open, high, low, close;
    struct decimal_sum volume;
};

static int write_bar(struct index_build *b, const struct bar *bar, const struct index_symbol *row,
                     struct bar *before)
{
    struct pages *p = &b->section[SECTION_BARS];
    __int128 unit = decimal_power(DECIMAL_SCALE_MAX - row->price_scale);
    int e = pages_reserve(p, INDEX_BAR_BYTES_MAX);
    uint8_t *to;

    if (e < 0)
        return e;
    if (e == 1)
        *before = (struct bar){ 0 };
    to = wire_put_varint(pages_end(p), bar->minute - before->minute);
    to = wire_put_varint(to, bar->trades);
    to = wire_put_varint(to, bar->first_ns - bar->minute * INDEX_MINUTE_NS);
    to = wire_put_varint(to, bar->last_ns - bar->first_ns);
    to = pack_put_wide(to, pack_sign_wide((bar->open - before->close) / unit));
    to = pack_put_wide(to, (unsigned __int128)((bar->high - bar->open) / unit));
    to = pack_put_wide(to, (unsigned __int128)((bar->open - bar->low) / unit));
    to = pack_put_wide(to, pack_sign_wide((bar->close - bar->open) / unit));
    to = pack_put_wide(to, bar->volume.whole);
    to = wire_put_varint(to, bar->volume.part / decimal_power(DECIMAL_SCALE_MAX - row->size_scale));
    pages_take(p, to);
    *before = *bar;
    return 0;
}

/* Finds the scales that can hold each of the symbol's trades. */
static void find_scales(const struct item *item, size_t n, struct index_symbol *row)
{
    for (const struct item *t = item; t < item + n; t++) {
        if (!t->is_trade)
            continue;
        if (t->price_scale > row->price_scale)
            row->price_scale = t->price_scale;
        if (t->size_scale > row->size_scale)
            row->size_scale = t->size_scale;
    }
}

/* Goes from a bar's first or last trade through those of the same time, and returns the price of
 * the one that its source has numbered as the first or last. */
static __int128 edge_price(const struct item *edge, const struct item *other_edge)
{
    const int step = edge < other_edge ? 1 : -1;
    const struct item *best = edge;

    for (const struct item *t = edge; t != other_edge && (t += step)->time_ns == edge->time_ns;)
        if (t->is_trade && t->kind == edge->kind &&
            (step > 0 ? t->sequence < best->sequence : t->sequence > best->sequence))
            best = t;
    return decimal_of(best->price, best->price_scale);
}

static int write_bars(struct index_build *b, const struct item *item, size_t n,
                      const struct index_symbol *row)
{
    struct bar before = { 0 };
    int e = 0;

    for (const struct item *t = item, *end = item + n; e == 0 && t < end;) {
        struct bar bar = { .minute = t->time_ns / INDEX_MINUTE_NS };
        const uint64_t minute_ns = bar.minute * INDEX_MINUTE_NS;
        const struct item *first = NULL, *last = NULL;

        for (; t < end && t->time_ns - minute_ns < INDEX_MINUTE_NS; t++) {
            __int128 price;

            if (!t->is_trade)
                continue;
            price = decimal_of(t->price, t->price_scale);
            if (bar.trades++ == 0) {
                first = t;
                bar.high = bar.low = price;
            }
            last = t;
            bar.high = price > bar.high ? price : bar.high;
            bar.low = price < bar.low ? price : bar.low;
            decimal_add(&bar.volume, t->size, t->size_scale);
        }
        if (first == NULL)
            continue;
        bar.first_ns = first->time_ns;
        bar.last_ns = last->time_ns;
        bar.open = edge_price(first, last);
        bar.close = edge_price(last, first);
        e = write_bar(b, &bar, row, &before);
    }
    return e;
}

_Static_assert(INDEX_SYMBOL_BYTES <= NAMES_BYTES_MAX, "a name has room");

static int write_symbol(struct index_build *b, const struct index_symbol *symbol)
{
    struct index_symbol_row row;

    memcpy(row.name, symbol->name, sizeof row.name);
    memcpy(row.rest, (const char *)symbol + offsetof(struct index_symbol, events_at),
           sizeof row.rest);
    if (symbol->name_bytes > sizeof row.name)
        row.longer.end_row = b->symbols.n + 2 + b->long_symbols++;
    return pages_row(&b->section[SECTION_SYMBOLS], &row, sizeof row);
}

static int write_name_ends(struct index_build *b, const struct ranked *ranked)
{
    const struct index_symbol_row *row = NULL;
    int e = 0;

    for (uint32_t r = 0; e == 0 && r < b->symbols.n; r++) {
        const struct name *name = ranked[r].name;
        char end[sizeof *row] = { 0 };

        if (name->bytes <= sizeof row->name)
            continue;
        memcpy(end, name->text + sizeof row->longer.head, name->bytes - sizeof row->longer.head);
        e = pages_row(&b->section[SECTION_SYMBOLS], end, sizeof end);
    }
    return e;
}

/* Writes a row, and the lists that it leads to. name: NULL for the row of all symbols. */
static int write_list(struct index_build *b, const struct item *item, size_t n,
                      const struct name *name)
{
    struct index_symbol row = { .events_at = pages_place(&b->section[SECTION_EVENTS]),
                                .counts_at = pages_place(&b->section[SECTION_COUNTS]),
                                .bars_at = pages_place(&b->section[SECTION_BARS]),
                                .events = (uint32_t)n };
    int e;

    if (name != NULL) {
        memcpy(row.name, name->text, INDEX_SYMBOL_BYTES);
        row.name_bytes = name->bytes;
        find_scales(item, n, &row);
    }
    e = write_symbol(b, &row);
    if (e == 0)
        e = write_events(b, item, n, name == NULL);
    if (e == 0)
        e = write_counts(b, item, n);
    if (e == 0 && name != NULL)
        e = write_bars(b, item, n, &row);
    return e;
}

/* Sorts the events by symbol into b->scratch; each symbol's stay sorted by time. */
static void sort_by_symbol(struct index_build *b, const struct ranked *ranked, uint32_t *next)
{
    for (uint32_t r = 0, at = 0; r < b->symbols.n; at += ranked[r++].name->uses)
        next[ranked[r].number] = at;
    for (size_t i = 0; i < b->n; i++) {
        struct item *to = &b->scratch[next[b->item[i].symbol]++];

        __builtin_prefetch(to + 2, 1);
        __builtin_prefetch(&b->item[i + 4 * AHEAD < b->n ? i + 4 * AHEAD : i]);
        *to = b->item[i];
    }
}

static int write_lists(struct index_build *b)
{
    const uint32_t symbols = b->symbols.n;
    struct ranked *ranked = malloc((symbols + 1) * sizeof *ranked);
    const struct item *item = b->scratch;
    int e;

    if (ranked == NULL)
        return -ENOMEM;
    rank_symbols(b, ranked);
    b->long_symbols = 0;
    e = write_list(b, b->item, b->n, NULL);
    sort_by_symbol(b, ranked, b->row); /* only the list of all needs the rows */
    for (uint32_t r = 0; e == 0 && r < symbols; item += ranked[r++].name->uses)
        e = write_list(b, item, ranked[r].name->uses, ranked[r].name);
    e = e ?: write_list(b, NULL, 0, NULL);
    e = e ?: write_name_ends(b, ranked);
    free(ranked);
    return e;
}

static int write_kinds(struct index_build *b)
{
    int e = 0;

    for (uint32_t k = 0; e == 0 && k < b->kinds.n; k++) {
        const struct name *name = &b->kinds.at[k];
        struct index_kind row = { .events = name->uses,
                                  .type = name->tag & ~TAG_AMENDS,
                                  .source_bytes = name->bytes };

        row.flags = ((name->tag & TAG_AMENDS) != 0 ? KIND_AMENDS : 0) |
                    (b->has_sequences ? KIND_SEQUENCED : 0);
        memcpy(row.source, name->text, sizeof row.source);
        e = pages_row(&b->section[SECTION_KINDS], &row, sizeof row);
    }
    return e;
}

/* --- the end ---------------------------------------------------------------------------------- */

static int join(struct index_build *b, void **ret_image, size_t *ret_bytes)
{
    uint32_t seed = index_seed(b->header.digest);
    struct index_page *image;
    size_t pages = 1;

    for (unsigned s = 0; s < SECTION_N; s++) {
        b->header.section[s].page = (uint32_t)pages;
        b->header.section[s].pages = (uint32_t)b->section[s].n;
        pages += b->section[s].n;
        if (pages > INDEX_PAGES_MAX)
            return -EFBIG;
    }
    b->header.pages = (uint32_t)pages;
    image = alloc_large(pages * sizeof *image);
    if (image == NULL)
        return -ENOMEM;
    memset(image, 0, sizeof *image);
    memcpy(image, &b->header, sizeof b->header);
    image->used = sizeof b->header;
    for (unsigned s = 0; s < SECTION_N; s++) {
        if (b->section[s].n > 0)
            memcpy(image + b->header.section[s].page, b->section[s].at,
                   b->section[s].n * sizeof *image);
    }
    for (uint32_t i = 0; i < pages; i++)
        image[i].crc = index_page_crc(&image[i], seed, i);
    *ret_image = image;
    *ret_bytes = pages * sizeof *image;
    return 0;
}

static int write_sections(struct index_build *b)
{
    int e;

    b->count = calloc(b->kinds.n + 1, sizeof *b->count);
    b->touched = malloc((b->kinds.n + 1) * sizeof *b->touched);
    b->row = malloc((b->symbols.n + 1) * sizeof *b->row);
    e = b->count != NULL && b->touched != NULL && b->row != NULL ? 0 : -ENOMEM;
    if (e == 0)
        e = pages_expect(&b->section[SECTION_EVENTS],
                         b->n * INDEX_EVENT_BYTES_MAX / 2 + copies_bytes(&b->copies));
    if (e == 0)
        e = write_kinds(b);
    if (e == 0)
        e = write_lists(b);
    free(b->count);
    free(b->touched);
    free(b->row);
    return e;
}

int index_build_end(struct index_build *b, const uint8_t digest[SHA256_BYTES], void **ret_image,
                    size_t *ret_bytes)
{
    int e;

    if (b->scratch == NULL)
        b->scratch = alloc_large((b->room + 2) * sizeof *b->scratch);
    if (b->scratch == NULL)
        return -ENOMEM;
    if (!b->sorted)
        sort_by_time(b->item, b->n, b->scratch);
    if (b->n > 0) {
        b->header.time_min = b->item[0].time_ns;
        b->header.time_max = b->item[b->n - 1].time_ns;
    }
    b->header.events = b->n;
    b->header.kinds = b->kinds.n;
    b->header.symbols = b->symbols.n;
    if (index_low_bits(&b->header) >= 64)
        return -EFBIG;
    memcpy(b->header.digest, digest, SHA256_BYTES);
    e = write_sections(b);
    return e == 0 ? join(b, ret_image, ret_bytes) : e;
}
