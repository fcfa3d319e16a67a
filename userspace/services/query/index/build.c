/*
 * build.c - see build.h. Decodes each event once, in the order of the log, and keeps what the
 * totals need of it.
 */
#include "query/index/build_private.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "base/decimal.h"
#include "base/job/budget.h"
#include "proto/event.pb.h"
#include "query/index/format/fields.h"
#include "query/index/format/traits.h"
#include "query/index/risk/risk.h"

static_assert(BLOCK_TYPES <= TAG_AMENDS, "the bit is free");
static_assert(UINT64_MAX / INDEX_MINUTE_NS < UINT32_MAX, "an item has room for any minute");

static _Atomic uint64_t events_taken;

uint64_t index_build_events_taken(void) { return events_taken; }

int index_build_begin(struct index_build **build, uint64_t epoch, uint64_t first)
{
    struct index_build *b = *build = *build ?: calloc(1, sizeof *b);

    if (b == NULL)
        return -ENOMEM;
    b->epoch = epoch;
    b->first = first;
    b->records = b->events = b->trades = b->risk_origin = 0;
    pages_fini(&b->state);
    names_fini(&b->kinds);
    names_fini(&b->symbols);
    return 0;
}

void index_build_close(struct index_build *b)
{
    if (b == NULL)
        return;
    pages_fini(&b->state);
    names_fini(&b->kinds);
    names_fini(&b->symbols);
    free(b->record);
    free(b->item);
    free(b->score);
    free(b->trade);
    free(b);
}

/* Returns the trade's number, or ITEM_NO_TRADE if no bar has the event. */
static uint32_t take_trade(struct index_build *b, const struct block_desc *d,
                           const struct index_fields *f)
{
    if (!f->has_trade || d->type != sluice_v1_EventType_TRADE ||
        f->price_scale > DECIMAL_SCALE_MAX || f->size_scale > DECIMAL_SCALE_MAX)
        return ITEM_NO_TRADE;
    b->trade[b->trades] = (struct item_trade){
        .time_ns = d->timestamp_ns,
        .price = f->price,
        .size = f->size,
        .sequence = f->number[sluice_v1_Trade_sequence_tag],
        .price_scale = (uint8_t)f->price_scale,
        .size_scale = (uint8_t)f->size_scale,
        .venue = traits_venue(f->trade.venue.at, f->trade.venue.bytes),
        .is_special = traits_are_special(f->trade.conditions.at, f->trade.conditions.bytes),
    };
    return (uint32_t)b->trades++;
}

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

/* The score comes from `risk`, or else from `scores`. */
static int take_event(struct index_build *b, const struct block_view *view, uint32_t slot,
                      struct risk *risk, const uint8_t *scores)
{
    const struct block_desc *d = &view->desc[slot];
    struct hint *hint = &b->hint[(d->symbol_hash + d->type) % BUILD_HINTS];
    struct index_fields f;

    index_fields_at(&f, view, slot);
    const int score = risk != NULL ? risk_take_event(risk, view, slot, &f) : scores[slot];
    const int64_t symbol =
        names_get_hinted(&b->symbols, &hint->symbol, 0, f.symbol, f.symbol_bytes);
    const int64_t kind = find_kind(b, &hint->kind, d->type, &f);

    if (symbol < 0 || kind < 0 || score < 0)
        return -ENOMEM;
    b->score[b->events] = (uint8_t)score;
    b->item[b->events++] = (struct item){ .minute = (uint32_t)(d->timestamp_ns / INDEX_MINUTE_NS),
                                          .symbol = (uint32_t)symbol,
                                          .kind = (uint32_t)kind,
                                          .trade = take_trade(b, d, &f) };
    return 0;
}

static int take_block(struct index_build *b, const struct block_view *view, struct risk *risk,
                      const uint8_t *scores, struct index_record *row)
{
    const size_t events = b->events + view->header->events;
    int e = events < UINT32_MAX ? budget_check(0) : -EFBIG;

    if (e == 0 && !(ALLOC_GROW(b->item, b->item_room, events) &&
                    ALLOC_GROW(b->score, b->score_room, events) &&
                    ALLOC_GROW(b->trade, b->trade_room, b->trades + view->header->events)))
        e = -ENOMEM;
    row->events = view->header->events;
    row->time_min = row->events > 0 ? UINT64_MAX : 0;
    for (uint32_t slot = 0; e == 0 && slot < row->events; slot++) {
        row->time_min = MIN(row->time_min, view->desc[slot].timestamp_ns);
        row->time_max = MAX(row->time_max, view->desc[slot].timestamp_ns);
        e = take_event(b, view, slot, risk, scores);
    }
    events_taken += e == 0 ? row->events : 0;
    return e;
}

static int take_record(struct index_build *b, const struct log_record *record, const void *payload,
                       uint64_t offset, struct risk *risk, const uint8_t *scores)
{
    struct index_record row = { .page = (uint32_t)(offset / LOG_ALIGN),
                                .payload_bytes = record->payload_bytes,
                                .first_event = (uint32_t)b->events,
                                .term = record->term,
                                .record_time_ns = record->time_ns };
    struct block_view view;
    int e = ALLOC_GROW(b->record, b->record_room, b->records + 1) ? 0 : -ENOMEM;

    assert(record->index == b->first + b->records && offset % LOG_ALIGN == 0);
    if (e == 0 && record->type == LOG_EVENTS)
        e = block_view(&view, payload, record->payload_bytes)
                ?: take_block(b, &view, risk, scores, &row);
    if (e == 0)
        b->record[b->records++] = row;
    return e;
}

int index_build_add(struct index_build *b, const struct log_record *record, const void *payload,
                    uint64_t offset, const uint8_t *scores)
{
    return take_record(b, record, payload, offset, NULL, scores);
}

int index_build_add_scoring(struct index_build *b, const struct log_record *record,
                            const void *payload, uint64_t offset, struct risk *risk)
{
    return take_record(b, record, payload, offset, risk, NULL)
               ?: risk_take(risk, record, payload, NULL);
}

int index_build_state(struct index_build *b, uint64_t origin, const uint8_t *state, size_t bytes)
{
    b->risk_origin = origin;
    return pages_bytes(&b->state, state, bytes);
}
