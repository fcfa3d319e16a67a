/*
 * build.c - see build.h. Takes events in the order of the log, sorts them by time, then by symbol,
 * and writes the lists of format.h from that.
 *
 * A segment's events are far larger than the processor's cache, so each pass over them does as much
 * as it can, and they are moved only once.
 */
#include "query/index/build_private.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/decimal.h"
#include "base/job/budget.h"
#include "base/protobuf/short_text.h"
#include "proto/event.pb.h"
#include "query/index/format/fields.h"
#include "query/index/format/pack.h"
#include "query/index/format/traits.h"
#include "query/index/minute_bars.h"
#include "query/index/risk/risk.h"

#define AHEAD           8u    /* events of a symbol are far from each other in memory */
#define LOG_BYTES_EVENT 100u  /* of log for an event: hardly ever less */
#define TAG_AMENDS      0x80u /* beside the type, in the tag of a kind */
/* A symbol gets no copies if it has an event in each so many bytes of the log, on average. Reading
 * whole records is then about as quick. */
#define DENSE_BYTES 1024u

static_assert(BLOCK_TYPES <= TAG_AMENDS, "the bit is free");
static_assert(offsetof(struct item, time_ns) == 0 &&
                  sizeof(struct item) >= sizeof(struct order_slice),
              "for order_by_time()");

/* The state of a symbol while the lists are written. */
struct listed {
    uint32_t row;
    uint32_t next;                   /* the place of its next event in `scratch` */
    uint8_t price_scale, size_scale; /* that can hold each of its trades */
};

/* What the trades of a kind have in common, while the lists are written. */
struct kind_traits {
    bool has_trades, is_special;
    uint8_t venue;
};

static _Atomic uint64_t events_taken;

uint64_t index_build_events_taken(void) { return events_taken; }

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

#define SWAP(x, y)                                                                                 \
    do {                                                                                           \
        typeof(x) was = (x);                                                                       \
        (x) = (y);                                                                                 \
        (y) = was;                                                                                 \
    } while (0)

void index_build_take_memory(struct index_build *b, struct index_build *ended)
{
    if (ended->room <= b->room)
        return;
    SWAP(ended->copies, b->copies);
    SWAP(ended->item, b->item);
    SWAP(ended->scratch, b->scratch);
    SWAP(ended->slice, b->slice);
    SWAP(ended->room, b->room);
    ended->n = b->n = 0;
}

void index_build_for_frame(struct index_build *b, const uint32_t *symbol_hash, unsigned n)
{
    b->is_frame = true;
    b->without_copies = n == 0;
    b->only = symbol_hash;
    b->only_n = n;
}

void index_build_drop_copies(struct index_build *b) { b->without_copies = true; }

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
    free(b->slice);
    free(b);
}

/* --- taking events ---------------------------------------------------------------------------- */

/* The index of a frame is small, and a receipt may depend on it. */
static int check_memory(const struct index_build *b, uint64_t more_bytes)
{
    return b->is_frame ? 0 : budget_check(more_bytes);
}

/* Memory that is reserved and not used costs nothing. */
int build_make_room(struct index_build *b, size_t events)
{
    if (b->n + events > b->room) {
        size_t room = 2 * b->room + events + BLOCK_EVENTS_MAX;
        struct item *item = alloc_larger(b->item, b->n * sizeof *item, room * sizeof *item);

        if (item == NULL)
            return -ENOMEM;
        free(b->scratch);
        free(b->slice);
        b->scratch = NULL;
        b->slice = NULL;
        b->item = item;
        b->room = room;
    }
    return 0;
}

void index_build_expect(struct index_build *b, uint64_t log_bytes)
{
    (void)build_make_room(b, log_bytes / LOG_BYTES_EVENT);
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
    item->venue = traits_venue(f->trade.venue.at, f->trade.venue.bytes);
    item->is_special = traits_are_special(f->trade.conditions.at, f->trade.conditions.bytes);
}

/* A kind's name is its source. That of trades has the code of their currency in front. */
static inline int64_t find_kind(struct index_build *b, uint32_t *hint, uint8_t type,
                                const struct index_fields *f)
{
    uint8_t name[sizeof(uint32_t) + INDEX_SOURCE_BYTES];
    uint32_t currency;

    if (type != sluice_v1_EventType_TRADE)
        return names_get_hinted(&b->kinds, hint, type, f->source, f->source_bytes);
    if (f->amends)
        return names_get_hinted(&b->kinds, hint, type | TAG_AMENDS, f->source, f->source_bytes);
    currency = traits_currency(f->trade.currency.at, f->trade.currency.bytes);
    memcpy(name, &currency, sizeof currency);
    short_copy(name + sizeof currency, f->source, f->source_bytes);
    return names_get_hinted(&b->kinds, hint, type, name, sizeof currency + f->source_bytes);
}

static int take_event(struct index_build *b, const struct block_view *view, uint32_t slot,
                      const uint8_t *scores, struct index_record *row)
{
    const struct block_desc *d = &view->desc[slot];
    struct item *item = &b->item[b->n];
    struct hint *hint = &b->hint[(d->symbol_hash + d->type) % BUILD_HINTS];
    struct index_fields f;
    int64_t symbol, kind, copy = 0;
    int score;

    item_prefetch_later(item);
    index_fields_at(&f, view, slot);
    score = b->risk != NULL ? risk_take_event(b->risk, view, slot, &f) : scores[slot];
    symbol = names_get_hinted(&b->symbols, &hint->symbol, 0, f.symbol, f.symbol_bytes);
    kind = find_kind(b, &hint->kind, d->type, &f);
    if (!b->without_copies)
        copy = copies_add(&b->copies, d, view->payload + d->offset, &f, (uint32_t)kind,
                          (uint8_t)score);
    if (symbol < 0 || kind < 0 || copy < 0 || score < 0)
        return -ENOMEM;
    b->scores[slot] = (uint8_t)score;
    b->symbols.at[symbol].uses++;
    b->kinds.at[kind].uses++;
    *item = (struct item){ .time_ns = d->timestamp_ns,
                           .place = (uint64_t)b->records << INDEX_SLOT_BITS | slot,
                           .symbol = (uint32_t)symbol,
                           .kind = (uint32_t)kind,
                           .copy = (uint32_t)copy };
    take_trade(item, d->type, &f);
    if (item->time_ns < row->time_min)
        row->time_min = item->time_ns;
    if (item->time_ns > row->time_max)
        row->time_max = item->time_ns;
    build_note_item(b);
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
    int e = b->n + view->header->events < UINT32_MAX ? build_make_room(b, view->header->events)
                                                     : -EFBIG;

    row->time_min = UINT64_MAX;
    for (uint32_t slot = 0; e == 0 && slot < view->header->events; slot++)
        if (!is_left_out(b, &view->desc[slot]))
            e = take_event(b, view, slot, scores, row);
    if (e == 0 && !b->is_frame) /* the records of a frame are in memory */
        e = take_sums(b, view, row);
    row->events = view->header->events;
    b->events += row->events;
    if (!b->is_frame)
        events_taken += row->events;
    row->receive_time_ns = view->header->receive_time_ns;
    row->node = view->header->node;
    row->region = view->header->region;
    return e;
}

int build_add_row(struct index_build *b, const struct index_record *row)
{
    b->header.next++;
    b->header.record_time_ns = row->record_time_ns;
    b->records++;
    b->log_bytes += LOG_ALIGN + row->payload_bytes;
    return pages_row(&b->section[SECTION_RECORDS], row, sizeof *row);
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
        e = e ?: check_memory(b, 0);
        if (e == 0)
            e = take_events(b, &view, scores, &row);
    }
    if (e == 0)
        e = pages_bytes(&b->section[SECTION_SCORES], scores, row.events);
    return e ?: build_add_row(b, &row);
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

/* Fills b->slice, and the header's range of time. */
static int sort_by_time(struct index_build *b)
{
    const struct order_slice *last;

    b->scratch = b->scratch ?: alloc_large((b->room + 2) * sizeof *b->scratch);
    /* Mostly only a few slices are used, so these get no large pages. */
    b->slice = b->slice ?: malloc((b->room + 1) * sizeof *b->slice);
    if (b->scratch == NULL || b->slice == NULL)
        return -ENOMEM;
    b->slices = 0;
    if (b->n == 0)
        return 0;
    if (b->sorted)
        b->slice[b->slices++] = (struct order_slice){ b->item[0].time_ns, 0, (uint32_t)b->n };
    else
        b->slices =
            order_by_time(b->slice, (void *)b->scratch, b->item, sizeof *b->item, (uint32_t)b->n);
    last = &b->slice[b->slices - 1];
    b->header.time_min = b->slice[0].time_ns;
    b->header.time_max = b->item[last->first + last->n - 1].time_ns;
    return 0;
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

/* Sorts the symbols by name, and gives them their rows, from 1 on, and their places. */
static void rank_symbols(struct index_build *b, struct ranked *ranked)
{
    for (uint32_t i = 0; i < b->symbols.n; i++)
        ranked[i] = (struct ranked){ &b->symbols.at[i], i };
    qsort(ranked, b->symbols.n, sizeof *ranked, by_name);
    for (uint32_t i = 0, at = 0; i < b->symbols.n; at += ranked[i++].name->uses)
        b->listed[ranked[i].number] = (struct listed){ .row = i + 1, .next = at };
}

/* --- lists ------------------------------------------------------------------------------------ */

/* The entries so far of a list of events in a page. The next one is stored as a difference. */
struct before {
    uint64_t time_ns, place;
    uint32_t events, copies_bytes;
    struct copy_history copies;
};

/* A list of events and its counts, while they are written. */
struct list {
    struct before before;
    uint64_t minute, minute_end_ns; /* whose events are being counted */
    uint64_t minute_before;         /* of the last count in this page */
};

/* Writes the entry, and notes it in *before. copy: NULL if it gets none. */
__attribute__((always_inline)) static inline uint8_t *
pack_event(const struct index_build *b, uint8_t *to, const struct item *item,
           const struct copy *copy, struct before *before, bool all)
{
    const int64_t step = (int64_t)(item->place - before->place);

    if (all) {
        const uint64_t row = b->listed[item->symbol].row;

        to = pack_put_pair(to, item->time_ns - before->time_ns,
                           (row << b->kind_bits | item->kind) << 1 | (step != 1), b->low_bits);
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
    uint64_t bytes = 0;

    if (b->is_frame || n * DENSE_BYTES < b->log_bytes)
        return false;
    for (size_t i = 0; !b->sorted && i < n && bytes <= n * DENSE_BYTES; i++) {
        const uint64_t record = item[i].place >> INDEX_SLOT_BITS;

        item_prefetch_later(&item[i]);
        if (i > 0 && record == item[i - 1].place >> INDEX_SLOT_BITS)
            continue;
        bytes += LOG_ALIGN + build_record(b, record).payload_bytes;
    }
    return n * DENSE_BYTES >= bytes;
}

/* Begins a page of events with this one. */
static int write_event_in_new_page(struct index_build *b, const struct item *item,
                                   const struct copy *copy, struct before *before, bool all)
{
    struct pages *p = &b->section[SECTION_EVENTS];

    if (pages_reserve(p, INDEX_ROOM) < 0 ||
        pages_row(&b->section[SECTION_TIMES], &item->time_ns, sizeof item->time_ns) < 0)
        return -ENOMEM;
    *before = (struct before){ .time_ns = b->header.time_min };
    pages_take(p, pack_event(b, pages_end(p), item, copy, before, all));
    return 0;
}

__attribute__((always_inline)) static inline int write_event(struct index_build *b,
                                                             const struct item *item,
                                                             const struct copy *copy,
                                                             struct before *before, bool all)
{
    const struct pages *p = &b->section[SECTION_EVENTS];
    uint8_t entry[INDEX_EVENT_BYTES_MAX + COPY_PACKED_MAX], *to;
    struct index_page *page;
    uint32_t used, bytes;

    if (p->n == 0)
        return write_event_in_new_page(b, item, copy, before, all);
    page = &p->at[p->n - 1];
    used = page->used;
    /* Mostly the longest entry fits, and the entry is written in its place. */
    to = used + (copy != NULL ? sizeof entry : INDEX_EVENT_BYTES_MAX) <= INDEX_ROOM
             ? page->data + used
             : entry;
    bytes = (uint32_t)(pack_event(b, to, item, copy, before, all) - to);
    if (used + bytes > INDEX_ROOM || before->copies_bytes > INDEX_COPIES_BYTES ||
        before->events > INDEX_PAGE_EVENTS_MAX) {
        memset(to, 0, bytes);
        return write_event_in_new_page(b, item, copy, before, all);
    }
    if (to == entry)
        short_copy(page->data + used, entry, bytes);
    page->used = used + bytes;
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

static inline int count_event(struct index_build *b, struct list *l, const struct item *item)
{
    int e = 0;

    if (item->time_ns >= l->minute_end_ns) {
        e = write_minute(b, l->minute, &l->minute_before);
        l->minute = item->time_ns / INDEX_MINUTE_NS;
        l->minute_end_ns = l->minute == UINT64_MAX / INDEX_MINUTE_NS
                               ? UINT64_MAX
                               : (l->minute + 1) * INDEX_MINUTE_NS;
    }
    if (b->count[item->kind]++ == 0)
        b->touched[b->touched_n++] = item->kind;
    return e;
}

static_assert(INDEX_SYMBOL_BYTES <= NAMES_BYTES_MAX, "a name has room");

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

/* The row for the lists that begin now. */
static struct index_symbol row_here(const struct index_build *b, size_t events)
{
    return (struct index_symbol){ .events_at = pages_place(&b->section[SECTION_EVENTS]),
                                  .counts_at = pages_place(&b->section[SECTION_COUNTS]),
                                  .bars_at = pages_place(&b->section[SECTION_BARS]),
                                  .events = (uint32_t)events };
}

static void give_to_symbol(struct index_build *b, const struct item *item)
{
    struct listed *symbol = &b->listed[item->symbol];
    struct item *to = &b->scratch[symbol->next++];

    __builtin_prefetch(to + 2, 1);
    *to = *item;
    symbol->price_scale = MAX(symbol->price_scale, item->price_scale);
    symbol->size_scale = MAX(symbol->size_scale, item->size_scale);
}

static inline void note_traits(struct kind_traits *t, const struct item *item)
{
    if (!item->is_trade)
        return;
    t->venue = t->has_trades && t->venue != item->venue ? VENUE_SEVERAL : item->venue;
    t->is_special |= item->is_special;
    t->has_trades = true;
}

/* Writes the row and the lists of all events. Meanwhile it sorts the events by symbol into
 * b->scratch, where each symbol's are in the order of their times. */
static int write_lists_of_all(struct index_build *b)
{
    const struct index_symbol row = row_here(b, b->n);
    struct list l = { .before.time_ns = b->header.time_min };
    int e = write_symbol(b, &row);

    for (size_t s = 0; e == 0 && s < b->slices; s++) {
        const struct item *item = &b->item[b->slice[s].first], *end = item + b->slice[s].n;

        if (s + AHEAD < b->slices)
            __builtin_prefetch(&b->item[b->slice[s + AHEAD].first]);
        for (; e == 0 && item < end; item++) {
            if (end - item > ITEMS_AHEAD)
                item_prefetch_later(item);
            give_to_symbol(b, item);
            note_traits(&b->traits[item->kind], item);
            e = write_event(b, item, NULL, &l.before, true) ?: count_event(b, &l, item);
        }
    }
    return e ?: write_minute(b, l.minute, &l.minute_before);
}

/* Writes a symbol's row, and the lists that it leads to. */
static int write_lists_of(struct index_build *b, const struct ranked *symbol)
{
    const struct listed *listed = &b->listed[symbol->number];
    const size_t n = symbol->name->uses;
    const struct item *item = &b->scratch[listed->next - n];
    const bool with_copies = !b->without_copies && !is_dense(b, item, n);
    struct index_symbol row = row_here(b, n);
    struct list l = { .before.time_ns = b->header.time_min };
    int e;

    assert(item[0].symbol == symbol->number && item[n - 1].symbol == symbol->number);
    memcpy(row.name, symbol->name->text, INDEX_SYMBOL_BYTES);
    row.name_bytes = symbol->name->bytes;
    row.price_scale = listed->price_scale;
    row.size_scale = listed->size_scale;
    e = write_symbol(b, &row);
    for (size_t i = 0; e == 0 && i < n; i++) {
        const struct copy *copy = copies_get(&b->copies, with_copies ? item[i].copy : 0);

        item_prefetch_later(&item[i]);
        /* Near the end of the list, this asks for the copies of the next symbol. */
        if (with_copies && listed->next - n + i + AHEAD < b->n)
            copies_prefetch(&b->copies, item[i + AHEAD].copy);
        e = write_event(b, &item[i], copy, &l.before, false) ?: count_event(b, &l, &item[i]);
    }
    e = e ?: write_minute(b, l.minute, &l.minute_before);
    return e ?: minute_bars_write(&b->section[SECTION_BARS], item, n, &row);
}

/* On a node with little memory, a build frees each array after its last use. */
static bool is_lean(const struct index_build *b) { return budget_is_tight() && !b->is_frame; }

static void free_items(struct index_build *b)
{
    free(b->item);
    free(b->slice);
    b->item = NULL;
    b->slice = NULL;
    b->room = 0;
}

static void free_sorted(struct index_build *b)
{
    free(b->scratch);
    b->scratch = NULL;
    copies_fini(&b->copies);
}

static int write_lists(struct index_build *b)
{
    const uint32_t symbols = b->symbols.n;
    struct ranked *ranked = malloc((symbols + 1) * sizeof *ranked);
    struct index_symbol end;
    int e;

    if (ranked == NULL)
        return -ENOMEM;
    rank_symbols(b, ranked);
    b->long_symbols = 0;
    e = write_lists_of_all(b);
    if (is_lean(b))
        free_items(b);
    for (uint32_t r = 0; e == 0 && r < symbols; r++)
        e = check_memory(b, 0) ?: write_lists_of(b, &ranked[r]);
    if (is_lean(b))
        free_sorted(b);
    end = row_here(b, 0);
    e = e ?: write_symbol(b, &end);
    e = e ?: write_name_ends(b, ranked);
    free(ranked);
    return e;
}

static int write_kinds(struct index_build *b)
{
    int e = 0;

    for (uint32_t k = 0; e == 0 && k < b->kinds.n; k++) {
        const struct name *name = &b->kinds.at[k];
        const uint8_t source_at = name->tag == sluice_v1_EventType_TRADE ? sizeof(uint32_t) : 0;
        struct index_kind row = { .events = name->uses,
                                  .type = name->tag & ~TAG_AMENDS,
                                  .source_bytes = name->bytes - source_at,
                                  .venue = b->traits[k].venue };

        row.flags = ((name->tag & TAG_AMENDS) != 0 ? KIND_AMENDS : 0) |
                    (b->has_sequences ? KIND_SEQUENCED : 0) | KIND_HAS_TRAITS |
                    (b->traits[k].is_special ? KIND_SPECIAL : 0);
        memcpy(&row.currency, name->text, source_at);
        memcpy(row.source, name->text + source_at, sizeof row.source);
        e = pages_row(&b->section[SECTION_KINDS], &row, sizeof row);
    }
    return e;
}

/* --- the end ---------------------------------------------------------------------------------- */

/* Makes the header's page, and gives each page its checksum. */
static int seal(struct index_build *b, struct index_pieces *ret)
{
    uint32_t seed = index_seed(b->header.digest);
    size_t pages = 1;

    for (unsigned s = 0; s < SECTION_N; s++) {
        b->header.section[s].page = (uint32_t)pages;
        b->header.section[s].pages = (uint32_t)b->section[s].n;
        pages += b->section[s].n;
        if (pages > INDEX_PAGES_MAX)
            return -EFBIG;
    }
    b->header.pages = (uint32_t)pages;
    memcpy(b->header_page.data, &b->header, sizeof b->header);
    b->header_page.used = sizeof b->header;
    b->header_page.crc = index_page_crc(&b->header_page, seed, 0);
    *ret = index_pieces_of(&b->header_page, sizeof b->header_page);
    for (unsigned s = 0; s < SECTION_N; s++) {
        const struct pages *p = &b->section[s];

        for (uint32_t i = 0; i < p->n; i++)
            p->at[i].crc = index_page_crc(&p->at[i], seed, b->header.section[s].page + i);
        if (p->n > 0)
            ret->at[ret->n++] = (struct index_piece){ p->at, p->n * sizeof *p->at };
    }
    ret->bytes = pages * INDEX_PAGE_BYTES;
    return 0;
}

static int write_sections(struct index_build *b)
{
    int e;

    b->count = calloc(b->kinds.n + 1, sizeof *b->count);
    b->touched = malloc((b->kinds.n + 1) * sizeof *b->touched);
    b->touched_n = 0; /* the last build may have failed in the middle of a minute */
    b->listed = malloc((b->symbols.n + 1) * sizeof *b->listed);
    b->traits = calloc(b->kinds.n + 1, sizeof *b->traits);
    e = b->count != NULL && b->touched != NULL && b->listed != NULL && b->traits != NULL ? 0
                                                                                         : -ENOMEM;
    if (e == 0)
        e = pages_expect(&b->section[SECTION_EVENTS],
                         b->n * INDEX_EVENT_BYTES_MAX / 2 + copies_bytes(&b->copies));
    if (e == 0)
        e = write_lists(b) ?: write_kinds(b);
    free(b->traits);
    free(b->count);
    free(b->touched);
    free(b->listed);
    return e;
}

int index_build_end_in_place(struct index_build *b, const uint8_t digest[SHA256_BYTES],
                             struct index_pieces *ret)
{
    b->header.events = b->n;
    b->header.kinds = b->kinds.n;
    b->header.symbols = b->symbols.n;
    b->kind_bits = index_bits(b->kinds.n);
    b->low_bits = index_low_bits(&b->header);
    if (b->low_bits >= 64)
        return -EFBIG;
    memcpy(b->header.digest, digest, SHA256_BYTES);
    if (b->scratch == NULL && check_memory(b, b->n * sizeof *b->scratch) < 0)
        return BUDGET_SHORT;
    return sort_by_time(b) ?: write_sections(b) ?: seal(b, ret);
}

int index_build_end(struct index_build *b, const uint8_t digest[SHA256_BYTES], void **ret_image,
                    size_t *ret_bytes)
{
    struct index_pieces pieces;
    const int e = index_build_end_in_place(b, digest, &pieces) ?: check_memory(b, pieces.bytes);
    void *to;

    if (e != 0)
        return e;
    to = alloc_large(pieces.bytes);
    if (to == NULL)
        return -ENOMEM;
    *ret_image = to;
    *ret_bytes = pieces.bytes;
    for (unsigned i = 0; i < pieces.n; i++)
        to = mempcpy(to, pieces.at[i].data, pieces.at[i].bytes);
    return 0;
}
