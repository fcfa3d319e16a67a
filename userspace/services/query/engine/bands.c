/*
 * bands.c - see bands.h. A 0 gets a key of its own, because it may mean that a member is absent.
 */
#include "query/engine/bands.h"

#include <sys/param.h>

#include "base/decimal.h"
#include "event/event_member.h"
#include "proto/event.pb.h"

static bool add_cuts(void *arg, struct value text)
{
    const struct decimal number = decimal_read(text.text, text.bytes);
    struct banded *b = arg;
    bool is_exact;
    const __int128 units = decimal_units(&number, DECIMAL_SCALE_MAX, &is_exact);

    if (b->cuts + 2u > BANDS_CUTS_MAX)
        return false;
    b->cut[b->cuts++] = units;
    if (is_exact)
        b->cut[b->cuts++] = units - 1;
    return true;
}

static unsigned keys_of(const struct banded *b) { return 2 * (b->cuts + 1u); }

void bands_init(struct bands *ret, const struct pattern *p, uint32_t fields, uint8_t type)
{
    const bool of_trades = type == sluice_v1_EventType_TRADE;
    const uint32_t detail = of_trades ? sluice_v1_Event_trade_tag : sluice_v1_Event_quote_tag;

    assert(of_trades || type == sluice_v1_EventType_QUOTE);
    *ret = (struct bands){ .type = type, .keys = 1 };
    for (unsigned member = 0; member < event_members(); member++) {
        const struct member *m = event_member_at(member);
        const uint8_t field = of_trades ? m->trade : m->quote;

        if (field == 0 || (fields & EVENT_DETAIL_BIT(field)) == 0 ||
            (m->kind != KIND_PRICE && m->kind != KIND_SIZE && m->kind != KIND_COUNT))
            continue;
        struct banded *b = &ret->of[ret->n++];

        b->field = field;
        b->is_price = m->kind == KIND_PRICE;
        if (m->kind != KIND_COUNT)
            b->scale_field = (uint8_t)event_scale_field(detail, b->is_price);
        if (!pattern_numbers_of(p, member, NULL, add_cuts, b)) {
            ret->fields = 0;
            return;
        }
        if (b->cuts == 0) /* the pattern may not have asked for its scale */
            b->scale_field = 0;
        ret->fields |= EVENT_DETAIL_BIT(field);
        ret->keys *= keys_of(b);
    }
    if (ret->n > 0)
        ret->fields |= EVENT_DETAIL_BIT(event_scale_field(detail, true)) |
                       EVENT_DETAIL_BIT(event_scale_field(detail, false));
}

void bands_find(const struct bands *bands, const struct scan *s, unsigned chunk,
                uint64_t ret[STRIPE_CHUNK_ROWS])
{
    const enum scan_message message =
        bands->type == sluice_v1_EventType_TRADE ? SCAN_TRADE : SCAN_QUOTE;
    const uint32_t rows = s->stripe->chunk[chunk].rows;

    assert(bands->fields != 0 && bands->type == s->stripe->chunk[chunk].type);
    memset(ret, 0, rows * sizeof *ret);
    for (unsigned k = 0; k < bands->n; k++) {
        const struct banded b = bands->of[k];
        const struct stripe_vector number = *scan_column(s, chunk, message, b.field);
        const struct stripe_vector scale = *scan_column(s, chunk, message, b.scale_field);

        for (uint32_t i = 0; i < rows; i++) {
            const uint64_t n = stripe_value(&number, i);
            /* A row with a higher scale is not plain. */
            const uint64_t unit = decimal_power(
                DECIMAL_SCALE_MAX - (unsigned)MIN(stripe_value(&scale, i), DECIMAL_SCALE_MAX));
            const __int128 units = b.is_price ? (__int128)wire_unzigzag(n) * (int64_t)unit
                                              : (__int128)((unsigned __int128)n * unit);
            unsigned band = 0;

            for (unsigned c = 0; c < b.cuts; c++)
                band += units > b.cut[c];
            ret[i] = ret[i] * keys_of(&b) + 2 * band + (n == 0);
        }
    }
}
