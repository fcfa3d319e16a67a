/*
 * quote_sides.c - brings the numbers of a bid and an ask to common scales.
 */
#include "event/quote_sides.h"

#include <string.h>
#include <sys/param.h>

#include "base/decimal.h"

#define TAG(field) sluice_v1_Quote_##field##_tag

bool quote_sides_combine(uint64_t *quote, const uint64_t *other)
{
    const enum quote_side side = quote_sides_of(quote);
    uint64_t both[TAG(size_scale) + 1];

    if (side == QUOTE_WHOLE || quote_sides_of(other) != (side == QUOTE_BID ? QUOTE_ASK : QUOTE_BID))
        return false;
    for (unsigned field = TAG(bid_price); field <= TAG(ask_size); field++) {
        const bool is_price = field == TAG(bid_price) || field == TAG(ask_price);
        const unsigned scale = is_price ? TAG(price_scale) : TAG(size_scale);
        const uint64_t *of = (field <= TAG(bid_size)) == (side == QUOTE_BID) ? quote : other;

        if ((both[scale] = MAX(quote[scale], other[scale])) > DECIMAL_SCALE_MAX)
            return false;
        const uint64_t factor = decimal_power((unsigned)(both[scale] - of[scale]));
        const unsigned negative = is_price && of[field] % 2 == 1; /* zigzag: 2 * |price| - 1 */
        const unsigned __int128 scaled =
            ((unsigned __int128)of[field] + negative) * factor - negative;

        if (scaled > UINT64_MAX)
            return false;
        both[field] = (uint64_t)scaled;
    }
    memcpy(quote + TAG(bid_price), both + TAG(bid_price), TAG(size_scale) * sizeof *both);
    return true;
}
