/*
 * fuzz_event_meaning.c - any bytes as an event: what they mean, in another order and changed.
 *
 * byte 0: which of its fields comes first then; bytes 1 and 2: one byte that is changed, and how;
 * the rest: the event. Checks beside the sanitizers': what decode admits has a meaning, whichever
 * field comes first has the same one, and bytes of one meaning are decoded alike.
 */
#include <assert.h>
#include <string.h>

#include "base/protobuf/call_rows.h"
#include "base/protobuf/event_meaning.h"
#include "base/protobuf/wire.h"
#include "tests/lib/line.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static struct event_meaning meaning, other;
static uint8_t changed[EVENT_MEANING_BYTES_MAX];

/* The offset of the n-th field, counted around. */
static size_t field_at(const uint8_t *event, size_t bytes, unsigned n)
{
    struct wire w = wire_init(event, bytes);
    uint32_t number;
    unsigned type;

    for (; n > 0 && wire_left(&w) > 0; n--) {
        bool ok = wire_tag(&w, &number, &type) && wire_skip(&w, type);

        assert(ok);
    }
    return wire_left(&w) > 0 ? (size_t)(w.at - event) : 0;
}

static bool slice_equal(struct slice a, struct slice b)
{
    return a.bytes == b.bytes && (a.bytes == 0 || memcmp(a.data, b.data, a.bytes) == 0);
}

static void check_alike(const struct event *a, const struct event *b)
{
    assert(a->type == b->type && a->detail == b->detail);
    assert(a->timestamp_ns == b->timestamp_ns || meaning.extra.timestamp_assigned);
    assert(slice_equal(a->source, b->source) && slice_equal(a->id, b->id));
    assert(slice_equal(a->symbol, b->symbol) && slice_equal(a->traceparent, b->traceparent));
    assert(a->attributes == b->attributes);
    if (a->detail == sluice_v1_Event_trade_tag) {
        assert((a->trade.price < 0) == (b->trade.price < 0));
        assert(a->trade.price_scale != b->trade.price_scale || a->trade.price == b->trade.price);
        assert(a->trade.sequence == b->trade.sequence && a->trade.aggressor == b->trade.aggressor);
        assert(strcmp(a->trade.venue, b->trade.venue) == 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static struct event before;
    static struct line *l;
    const uint8_t *event = data + 3;
    size_t from;
    int e;

    if (l == NULL)
        l = line_new();
    if (bytes <= 3 || bytes - 3 > EVENT_BYTES_MAX)
        return 0;
    bytes -= 3;
    e = event_meaning_read(&meaning, event, bytes);
    struct call_row row[] = { call_row_read(event, bytes), call_row_read(event, bytes) };

    if (call_ids_make(row, 2, 0, 0)) /* equal rows of one call stay apart */
        assert(memcmp(row[0].id, row[1].id, CALL_ID_BYTES) != 0);
    if (line_decode(l, event, bytes) != 0)
        return 0;
    assert(e == 0);
    before = l->ev[0];

    from = field_at(event, bytes, data[0]);
    memcpy(changed, event + from, bytes - from);
    memcpy(changed + bytes - from, event, from);
    e = event_meaning_read(&other, changed, bytes);
    assert(e == 0 && event_meaning_compare(&meaning, &other) == EVENT_SAME);

    memcpy(changed, event, bytes);
    changed[data[1] % bytes] ^= data[2];
    if (event_meaning_read(&other, changed, bytes) == 0 && line_decode(l, changed, bytes) == 0 &&
        event_meaning_compare(&meaning, &other) == EVENT_SAME)
        check_alike(&before, &l->ev[0]);
    return 0;
}
