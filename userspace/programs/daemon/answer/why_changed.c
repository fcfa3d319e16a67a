/*
 * why_changed.c - tells whether a stored trade was cancelled or corrected.
 */
#include <inttypes.h>
#include <string.h>

#include "base/decimal.h"
#include "base/json/json_make.h"
#include "daemon/answer/why.h"
#include "query/answer/answer.h"
#include "query/bars/amendments.h"
#include "query/index/format/fields.h"

#define SEARCH_NS (10 * NS_PER_S)

static const char *tell(struct why *w, const struct change *c, uint64_t epoch)
{
    const char *kind = c->is_cancelled ? "cancelled" : "corrected";
    char by[sizeof w->place], time[TEXT_TIME_BYTES_MAX];
    char price[DECIMAL_TEXT_BYTES], size[DECIMAL_TEXT_BYTES];
    struct decimal_sum sum = { 0 };

    snprintf(by, sizeof by, "%" PRIu64 "-%" PRIu64 "-%" PRIu32, epoch, c->by.index, c->by.slot);
    why_time(time, c->by_ns);
    decimal_add(&sum, c->trade.size, c->trade.size_scale);
    decimal_sum_text(size, &sum);
    decimal_price_text(price, c->trade.price);
    if (c->is_cancelled)
        why_say(w, kind, "by the event %s of %s, so queries and bars leave it out", by, time);
    else
        why_say(w, kind, "by the event %s of %s, so queries and bars have it as %s x %s", by, time,
                price, size);
    why_set(w, "change",
            JSON_MAKE(MEMBER("kind", kind), MEMBER("by", by), MEMBER("time", time),
                      MEMBER_IF(!c->is_cancelled, "price", price),
                      MEMBER_IF(!c->is_cancelled, "size", size)));
    return kind;
}

const char *why_changed(struct why *w, const struct expiry *expiry)
{
    struct query q = { .symbols = 1,
                       .sources = 1,
                       .last = cluster_commit_index(w->p->cluster),
                       .history = cluster_history(w->p->cluster),
                       .expiry = expiry,
                       .deadline_ns = clock_monotonic_ns() + SEARCH_NS };
    struct query_result result = { 0 };
    struct changes changes = { 0 };
    struct index_fields f;
    struct event_out trade;
    const char *kind = NULL;
    uint64_t epoch;

    event_out_init(&trade, &w->record, &w->block, w->at.slot);
    index_fields_of(&f, &trade);
    if (!f.has_trade)
        return NULL;
    memcpy(q.symbol[0].text, f.symbol, f.symbol_bytes);
    memcpy(q.source[0].text, f.source, f.source_bytes);
    q.from_ns = trade.time_ns;
    q.to_ns = trade.time_ns + 1;
    parts_follow(w->p->parts, q.history);
    int e = amendments_of(w->p->parts, &q, &result, &changes);

    for (uint32_t i = 0; e == 0 && i < changes.n; i++) {
        const struct change *c = &changes.at[i];

        if (c->index == trade.index && c->slot == trade.slot &&
            (e = query_epoch_at(w->p->parts, &q, c->by.index, &epoch)) == 0)
            kind = tell(w, c, epoch);
    }
    if (e != 0)
        why_say(w, "changed", "whether it was cancelled or corrected is not known: %s",
                e > 0 ? "the search took too long" : query_sentence(e));
    amendments_fini(&changes);
    return kind;
}
