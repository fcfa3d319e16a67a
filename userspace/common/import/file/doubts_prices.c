/*
 * doubts_prices.c - compares the prices of each event with the last ones of its series. It finds
 * signs that give the day's direction, and snapshots of a day in the columns of bars.
 *
 * Most files have no negative price, and soon show that their bars are real. So a series only keeps
 * the bytes of its last prices, and they are decoded while a doubt is possible.
 */
#include <math.h>
#include <string.h>
#include <sys/param.h>

#include "base/decimal.h"
#include "import/event_form_private.h"
#include "import/file/doubts_private.h"

#define SNAPSHOTS_MIN  4u
#define FRESH_BARS_MAX 1024u /* so many real bars settle that the rows are no snapshots */

struct bar_prices {
    double open, high, low, close;
};

/* Reads the first four fields as prices. The first is a trade's price, a bid, or a bar's open. */
static struct bar_prices prices_read(struct wire detail, uint8_t type)
{
    static_assert(sluice_v1_Quote_price_scale_tag == sluice_v1_Bar_price_scale_tag, "");
    const uint32_t scale_tag = type == sluice_v1_EventType_TRADE ? sluice_v1_Trade_price_scale_tag
                                                                 : sluice_v1_Bar_price_scale_tag;
    uint64_t value[sluice_v1_Bar_price_scale_tag + 1] = { 0 }, number;
    uint32_t field;

    while (wire_next_varint(&detail, &field, &number) && field <= scale_tag)
        value[field] = number;
    const double unit = (double)decimal_power((unsigned)value[scale_tag]);

    return (struct bar_prices){ (double)wire_unzigzag(value[sluice_v1_Bar_open_tag]) / unit,
                                (double)wire_unzigzag(value[sluice_v1_Bar_high_tag]) / unit,
                                (double)wire_unzigzag(value[sluice_v1_Bar_low_tag]) / unit,
                                (double)wire_unzigzag(value[sluice_v1_Bar_close_tag]) / unit };
}

/* Zigzag encoding puts the sign into the lowest bit. */
static bool begins_negative(struct wire detail)
{
    return wire_left(&detail) >= 2 && detail.at[0] == sluice_v1_Trade_price_tag << 3 &&
           (detail.at[1] & 1) != 0;
}

/* A price that really passes zero is within a few of its steps from it. */
static void flip_add(struct plan_prices *p, struct plan_last *last, uint64_t line, double from,
                     double to)
{
    const double own_step = fabs(fabs(to) - fabs(from)), step = MAX(own_step, last->price_step);

    if (from == 0 || to == 0)
        return;
    last->price_step = own_step > 0 ? own_step : last->price_step;
    if ((from < 0) == (to < 0) || step == 0)
        return;
    if (10 * step > fabs(from)) {
        p->near_flips++;
    } else if (p->far_flips++ == 0) {
        p->flip_line = line;
        p->flip_from = from;
        p->flip_to = to;
    }
}

/* A day's snapshots keep their open, and their range can only grow. Those of the last 24 hours keep
 * their range, and their open moves far from their last price. */
static bool is_same_period(struct bar_prices older, struct bar_prices newer)
{
    if (newer.open == older.open)
        return newer.high >= older.high && newer.low <= older.low;
    return newer.high == older.high && newer.low == older.low && newer.close != older.close &&
           fabs(newer.open - older.close) > 4 * fabs(newer.close - older.close);
}

/* Real bars of a market with two prices may all have the same open, high and low. */
static bool only_bounces(struct bar_prices older, struct bar_prices newer)
{
    return MAX(older.close, newer.close) == newer.high &&
           MIN(older.close, newer.close) == newer.low && newer.high == older.high &&
           newer.low == older.low;
}

static void bar_add(struct plan_prices *p, struct bar_prices older, struct bar_prices newer)
{
    if (is_same_period(older, newer))
        p->snapshots += newer.close != older.close && !only_bounces(older, newer);
    else
        p->fresh_bars++;
}

void doubts_prices_add(struct plan_prices *p, struct plan_last *last, const struct plan_row *row)
{
    const uint64_t ns = row->fields->ns, apart_ns = MAX(ns, last->ns) - MIN(ns, last->ns);
    const uint8_t type = row->fields->type;
    const bool may_be_snapshot = type == sluice_v1_EventType_BAR &&
                                 p->fresh_bars < FRESH_BARS_MAX + p->snapshots && apart_ns > 0 &&
                                 apart_ns < FORM_DAY_NS / 2;

    p->has_negative |= begins_negative(row->detail);
    if ((p->has_negative || may_be_snapshot) && last->detail_bytes > 0) {
        const struct bar_prices from =
                                    prices_read(wire_init(last->detail, last->detail_bytes), type),
                                to = prices_read(row->detail, type);

        if (p->has_negative)
            flip_add(p, last, row->line, from.open, to.open);
        if (may_be_snapshot)
            bar_add(p, ns > last->ns ? from : to, ns > last->ns ? to : from);
    }
    last->detail_bytes = (uint8_t)MIN(wire_left(&row->detail), sizeof last->detail);
    if (last->detail_bytes > 0)
        memcpy(last->detail, row->detail.at, last->detail_bytes);
}

void doubts_prices_check(const struct doubts *d)
{
    const struct plan_prices *p = &d->plan->prices;
    const struct survey_column *open = doubts_column(d, "open"),
                               *volume = doubts_column(d, "volume"),
                               *first = open ?: d->price ?: doubts_column(d, "bid_price");

    if (first != NULL && p->far_flips > p->near_flips && !doubts_is_confirmed(d, first))
        doubts_say(
            d,
            "in line %ju, \"%s\" jumps from %.15g to %.15g without passing zero, so its sign "
            "may only give a direction, such as the day's: remove the signs in the file, or "
            "confirm the negative prices with %s",
            (uintmax_t)p->flip_line, first->name, p->flip_from, p->flip_to,
            CONFIRM_CHOSEN(d, first));
    /* The same doubt about a volume that only rises is confirmed at the volume. */
    if (open != NULL && d->price != NULL && p->snapshots >= SNAPSHOTS_MIN &&
        p->snapshots > 3 * p->fresh_bars && !doubts_is_confirmed(d, open) &&
        (volume == NULL || !doubts_is_confirmed(d, volume)))
        doubts_say(
            d,
            "\"%s\" moves while the open, high and low stay those of a longer period, so the "
            "rows seem to be snapshots of a day and no bars: --type trade %s reads only "
            "their last prices, and %s confirms the reading",
            d->price->name, MAP(d->price, "price"), CONFIRM_CHOSEN(d, open));
}
