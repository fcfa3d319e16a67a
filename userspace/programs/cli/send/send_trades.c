/*
 * send_trades.c - tells the check of trades (trades/trade_check.h) in which sources to look for an
 * input's trades, and collects the ranges of trade numbers with which a daily file closes gaps.
 */
#include "cli/send/send.h"

#include <string.h>

#include "base/alloc.h"
#include "client/feed_report.h"
#include "trades/trade_check.h"

#define RANGES_MAX 262144u

/* Sets up the check for a file, or a member of an archive. It runs at the first event, because only
 * then is the number of columns known, which tells futures from spot. */
static void member_begin(struct send_events *e, struct trade_check *c)
{
    const struct trade_format *k = trade_format_find(e->mapping_name);
    const char *source = send_is_bitmex(e) ? "bitmex" : e->options->source;

    if (k == NULL || e->options->fill != NULL) /* a fill pairs the trades by itself */
        return;
    const struct trade_exchange *exchange = trade_exchange_of_format(k->number);
    const unsigned columns = mapper_columns(e->mapped->mapper);
    const char *first = source ?: trade_format_source(k, 0, columns);

    e->covers_futures = columns < k->spot_columns;
    c->has_aggregates = exchange->has_aggregates;
    e->overlap = exchange->has_row_numbers ? TRADE_PAIRS_MAX : 0;
    c->may_be_live = e->is_json && !e->unpack.is_file;
    /* Two JSON inputs of one format may differ in the precision of times, and so in their ids. */
    c->holder.lease.ids = e->is_json ? 0 : k->number;
    trade_question_source(&c->question, first);
    for (unsigned i = 1; source == NULL && i < TRADE_FORMAT_SOURCES && k->looks_in[i] != NULL; i++)
        trade_question_source(&c->question, k->looks_in[i]);
    e->covered_source =
        k->closes_gaps && e->options->table.onlys == 0 && strstr(e->name, "-aggtrades-") == NULL
            ? first
            : NULL;
}

void send_trades_doubt(struct send_events *e, uint64_t ms)
{
    if (ms != 0 && ms != e->doubted_ms)
        send_error(
            0,
            "%s: the rows of millisecond %ju may not all be in one batch. Unless all get stored, "
            "an equal trade of Bybit's stream can be taken for a duplicate; the whole file, "
            "sent with --restart, mends that",
            e->name, (uintmax_t)ms);
    e->doubted_ms = ms;
}

void send_trades_note(struct send_events *e, const void *event, size_t bytes)
{
    const bool is_first = e->checked_member != e->members;
    struct trade_fields f;

    if (is_first)
        member_begin(e, send_tcp_check_begin(e->tcp));
    e->checked_member = e->members;
    e->row_ms = 0;
    if ((e->covered_source == NULL && e->overlap == 0) || !trade_fields_read(&f, event, bytes))
        return;
    if (e->covered_source == NULL) {
        const struct trade_digest d = trade_digest_make(&f);
        const struct trade_field *id = &f.trade[sluice_v1_Trade_trade_id_tag];

        e->row_ms = d.numbering == NUMBERING_ROW && !e->is_json ? d.ms : 0;
        if (is_first && (id->n > 1 || *id->at > '1'))
            send_trades_doubt(e, e->row_ms);
        return;
    }
    const struct trade_field symbol = f.event[sluice_v1_Event_symbol_tag];
    const uint64_t number = f.trade[sluice_v1_Trade_sequence_tag].n;
    const uint64_t ns = f.event[sluice_v1_Event_timestamp_ns_tag].n;
    const char *ending = e->covers_futures && send_market_has_namesake(e, symbol.at, symbol.n)
                             ? KNOWN_PERPETUAL "/trades"
                             : "/trades";
    struct feed_range *r = e->ranges > 0 ? &e->range[e->ranges - 1] : NULL;
    const char *last = r != NULL ? r->stream + strlen(e->covered_source) + 1 : NULL;
    /* Rows that the mapping has left out also have trade numbers, so they do not end a range. */
    const uint64_t skipped = e->filtered - e->noted_filtered;

    e->noted_filtered = e->filtered;
    if (r != NULL && number == r->last + 1 + skipped && strlen(last) == symbol.n + strlen(ending) &&
        memcmp(last, symbol.at, symbol.n) == 0) {
        r->last = number;
        r->to_ns = ns;
    } else if (e->ranges < RANGES_MAX && ALLOC_GROW(e->range, e->range_room, e->ranges + 1)) {
        r = &e->range[e->ranges];
        *r = (struct feed_range){
            .only_closes = true, .first = number, .last = number, .from_ns = ns, .to_ns = ns
        };
        e->ranges += snprintf(r->stream, sizeof r->stream, "%s/%.*s%s", e->covered_source,
                              (int)symbol.n, symbol.at, ending) < (int)sizeof r->stream;
    }
}
