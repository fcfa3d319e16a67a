/*
 * bar_columns.c - chooses the columns that a request for bars has, and writes their cells as text.
 */
#include "event/bar_columns.h"

#include <errno.h>
#include <string.h>

#include "base/digits.h"

#define PRICE(member, flag)                                                                        \
#member, BAR_PRICE, offsetof(struct bar_out, member), offsetof(struct bar_out, flag)

enum { COMMON = 6, VOLUME = COMMON, TRADES, VWAP, QUOTES, STATE };

static const struct bar_column columns[] = {
    { "time", .kind = BAR_TIME },
    { "symbol", .kind = BAR_TEXT },
    { PRICE(open, has_open_close), false },
    { PRICE(high, has_high_low), false },
    { PRICE(low, has_high_low), false },
    { PRICE(close, has_open_close), false },
    [VOLUME] = { "volume", .kind = BAR_VOLUME },
    [TRADES] = { "trades", .kind = BAR_COUNT },
    [VWAP] = { PRICE(vwap, has_vwap), true },
    [QUOTES] = { "quotes", .kind = BAR_COUNT },
    [STATE] = { "state", .kind = BAR_STATE },
};

unsigned bar_columns(const sluice_v1_QueryRequest *r, const struct bar_column *ret[BAR_COLUMNS_MAX])
{
    const bool of_trades = r->bar_price == sluice_v1_QueryRequest_Price_TRADED;
    unsigned n = 0;

    for (; n < COMMON; n++)
        ret[n] = &columns[n];
    ret[n++] = &columns[of_trades ? VOLUME : QUOTES];
    if (of_trades)
        ret[n++] = &columns[TRADES];
    if (r->follow) /* before `vwap`, which the choice of columns may add later */
        ret[n++] = &columns[STATE];
    if (of_trades && r->bar_vwap)
        ret[n++] = &columns[VWAP];
    return n;
}

const char *bar_state_name(enum bar_state state)
{
    static const char *const name[] = { "closed", "open", "revised", "removed" };

    assert(state <= BAR_REMOVED);
    return name[state];
}

size_t bar_column_text(char ret[BAR_CELL_BYTES], const struct bar_column *c,
                       const sluice_v1_QueryRequest *r, const struct bar_out *bar,
                       enum time_form times)
{
    static_assert(BAR_CELL_BYTES >= DECIMAL_TEXT_BYTES && BAR_CELL_BYTES >= TEXT_TIME_BYTES_MAX,
                  "each cell fits");
    assert(bar->symbol_bytes <= BAR_SYMBOL_BYTES_MAX);
    char *end = ret;

    if (c->kind == BAR_TIME)
        end = time_form_put_period(ret, times, bar->time_ns, r->bar_seconds % 60 != 0);
    else if (c->kind == BAR_TEXT)
        end = mempcpy(ret, bar->symbol, bar->symbol_bytes);
    else if (c->kind == BAR_STATE)
        end = stpcpy(ret, bar_state_name(bar->state));
    else if (c->kind == BAR_COUNT)
        end = digits_put_scaled(ret, bar->trades, 0);
    else if (c->kind == BAR_VOLUME && bar->has_volume)
        end = digits_put_parts(ret, bar->volume.whole, bar->volume.part);
    else if (c->kind == BAR_PRICE && bar_column_price(c, bar) != NULL)
        end = digits_put_price(ret, *bar_column_price(c, bar));
    *end = '\0';
    return (size_t)(end - ret);
}

/* --- messages --------------------------------------------------------------------------------- */

#define PRICE_BYTES sizeof((sluice_v1_QueryBar *)0)->open

static void put_price(char to[PRICE_BYTES], __int128 price, bool is_there)
{
    char text[DECIMAL_TEXT_BYTES];

    *stpncpy(to, is_there ? decimal_price_text(text, price) : "", PRICE_BYTES - 1) = '\0';
}

void bar_to_message(sluice_v1_QueryBar *ret, const struct bar_out *bar)
{
    static_assert(sizeof ret->volume >= DECIMAL_TEXT_BYTES, "any sum fits");
    static_assert(sizeof ret->symbol == BAR_SYMBOL_BYTES_MAX + 1, "any symbol fits");
    assert(bar->symbol_bytes <= BAR_SYMBOL_BYTES_MAX);
    *ret = (sluice_v1_QueryBar){ .time_ns = bar->time_ns, .trades = bar->trades };
    memcpy(ret->symbol, bar->symbol, bar->symbol_bytes);
    put_price(ret->open, bar->open, bar->has_open_close);
    put_price(ret->high, bar->high, bar->has_high_low);
    put_price(ret->low, bar->low, bar->has_high_low);
    put_price(ret->close, bar->close, bar->has_open_close);
    put_price(ret->vwap, bar->vwap, bar->has_vwap);
    if (bar->has_volume)
        decimal_sum_text(ret->volume, &bar->volume);
}

/* Reads digits with at most 18 decimals. An empty text is 0. */
static bool read_sum(struct decimal_sum *ret, const char *text)
{
    unsigned scale = 0;

    *ret = (struct decimal_sum){ 0 };
    for (; *text >= '0' && *text <= '9'; text++)
        if (__builtin_mul_overflow(ret->whole, 10, &ret->whole) ||
            __builtin_add_overflow(ret->whole, *text - '0', &ret->whole))
            return false;
    for (text += *text == '.'; *text >= '0' && *text <= '9' && scale < DECIMAL_SCALE_MAX; text++)
        ret->part += (uint64_t)(*text - '0') * decimal_power(DECIMAL_SCALE_MAX - ++scale);
    return *text == '\0';
}

static bool read_price(__int128 *ret, const char *text)
{
    const bool is_negative = text[0] == '-';
    struct decimal_sum size;

    if (!read_sum(&size, text + is_negative) || size.whole > UINT64_MAX)
        return false;
    *ret = (__int128)(size.whole * DECIMAL_ONE + size.part) * (is_negative ? -1 : 1);
    return true;
}

int bar_from_message(struct bar_out *ret, const sluice_v1_QueryBar *message)
{
    struct bar_out bar = { .time_ns = message->time_ns,
                           .trades = message->trades,
                           .symbol = message->symbol,
                           .symbol_bytes = (uint32_t)strlen(message->symbol),
                           .has_open_close = message->open[0] != '\0',
                           .has_high_low = message->high[0] != '\0',
                           .has_volume = message->volume[0] != '\0',
                           .has_vwap = message->vwap[0] != '\0',
                           .state = (enum bar_state)message->state };

    if (message->state > BAR_REMOVED || !read_price(&bar.open, message->open) ||
        !read_price(&bar.high, message->high) || !read_price(&bar.low, message->low) ||
        !read_price(&bar.close, message->close) || !read_price(&bar.vwap, message->vwap) ||
        !read_sum(&bar.volume, message->volume))
        return -EBADMSG;
    *ret = bar;
    return 0;
}
