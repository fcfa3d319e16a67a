/*
 * other_source.c - see other_source.h. A set of sources has a bit for each place in search.rival.
 */
#include "trades/other_source.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "net/trades/known_rows.h"
#include "net/trades/trade_exchanges.h"
#include "proto/event.pb.h"
#include "query/index/format/traits.h"

#define RIVALS_MAX 64u
#define SKEW_NS    (10 * NS_PER_S)
#define PROOFS_MIN 3u /* fewer samples may have their twins by chance */

struct search {
    const char *own;
    const struct settings_bars *settings;
    struct rival {
        char name[KNOWN_SOURCE_BYTES];
        bool is_exempt;
        unsigned twins, proofs;
        uint64_t prices; /* of the last sample that had a twin here */
    } rival[RIVALS_MAX];
    unsigned rivals;

    struct row_fields sample;
    struct row_values values;
    bool is_stored;
    /* The sources that have the sample's price and size; also its id or millisecond; and any trade
     * before and after it. */
    uint64_t alike, same, before, after;
};

static uint8_t venue_of(const struct row_fields *f, const char *source)
{
    const char *exchange = trade_source_venue(source);
    struct trade_fields t;

    (void)trade_fields_read(&t, f->event.at, f->event.n);
    const struct trade_field venue = t.trade[sluice_v1_Trade_venue_tag];

    return t.event[sluice_v1_Event_trade_tag].at != NULL && venue.at != NULL && venue.n > 0
               ? traits_venue(venue.at, venue.n)
               : traits_venue((const uint8_t *)exchange, strlen(exchange));
}

/* Returns NULL if there are too many. */
static struct rival *rival_get(struct search *s, struct trade_field source)
{
    struct rival *r = s->rival;

    for (; r < s->rival + s->rivals; r++) {
        if (strlen(r->name) == source.n && memcmp(r->name, source.at, source.n) == 0)
            return r;
    }
    if (s->rivals == RIVALS_MAX)
        return NULL;
    s->rivals++;
    memcpy(r->name, source.at, source.n);
    r->is_exempt = strcmp(r->name, s->own) == 0 || trade_sources_are_matched(r->name, s->own) ||
                   settings_preference(s->settings, r->name) != SETTINGS_NOT_PREFERRED;
    return r;
}

static int on_trade(void *search, const struct event_out *event)
{
    struct search *s = search;
    struct row_fields f;

    if (!row_fields_read(&f, event->event, event->event_bytes))
        return 0;
    const struct rival *r = rival_get(s, f.source);

    s->is_stored =
        f.ns == s->sample.ns && row_digest_make(&f).name == row_digest_make(&s->sample).name;
    if (s->is_stored || r == NULL || r->is_exempt)
        return s->is_stored;
    const uint64_t bit = UINT64_C(1) << (r - s->rival);
    const struct row_values v = row_values_read(&f);

    *(f.ns < s->sample.ns ? &s->before : &s->after) |= bit;
    if (v.prices != s->values.prices || v.size != s->values.size)
        return 0;
    const uint8_t venue = venue_of(&f, r->name), own = venue_of(&s->sample, s->own);

    if (venue != own && traits_venues_compare(venue, own))
        return 0;
    s->alike |= bit;
    if (f.ns / NS_PER_MS == s->sample.ns / NS_PER_MS ||
        (v.trade_id != 0 && v.trade_id == s->values.trade_id))
        s->same |= bit;
    return 0;
}

/* Counts the sample's twins. An equal trade with another id and time is one only if its source
 * goes on around the sample, because a source that follows the file may repeat its prices. */
static int sample_search(struct search *s, struct parts *parts, struct query *q)
{
    struct query_result result = { 0 };

    s->values = row_values_read(&s->sample);
    s->alike = s->same = s->before = s->after = s->is_stored = 0;
    q->from_ns = s->sample.ns - MIN(s->sample.ns, SKEW_NS);
    q->to_ns = s->sample.ns + SKEW_NS;
    *(char *)mempcpy(q->symbol[0].text, s->sample.symbol.at, s->sample.symbol.n) = '\0';
    const int e = query_events(parts, q, false, 0, (struct query_place){ 0 }, on_trade, s, &result);
    const uint64_t twins = s->is_stored ? 0 : s->same | (s->alike & s->before & s->after);

    for (unsigned i = 0; i < s->rivals; i++) {
        struct rival *r = &s->rival[i];

        if ((twins >> i & 1) == 0)
            continue;
        r->twins++;
        r->proofs += (s->same >> i & 1) || r->prices != s->values.prices;
        r->prices = s->values.prices;
    }
    return e < 0 ? e : result.late ? -ETIME : 0;
}

int other_source_find(struct parts *parts, const struct query *own,
                      const struct settings_bars *settings, const sluice_v1_LoadQuestion *q,
                      sluice_v1_LoadAnswer *ret)
{
    struct search s = { .own = own->source[0].text, .settings = settings };
    struct query all = *own;

    if (settings_preference(settings, s.own) != SETTINGS_NOT_PREFERRED)
        return 0;
    all.sources = 0;
    all.symbols = all.types = 1;
    all.type[0] = sluice_v1_EventType_TRADE;
    all.amendments = AMENDMENTS_NONE;
    for (unsigned i = 0, n = q->samples_count, most = 0; i < n && 2 * (most + n - i) > n; i++) {
        /* The generator's symbols end with ~. */
        if (!row_fields_read(&s.sample, q->samples[i].bytes, q->samples[i].size) ||
            s.sample.symbol.n == 0 || s.sample.symbol.at[s.sample.symbol.n - 1] == '~')
            continue;
        const int e = sample_search(&s, parts, &all);

        if (e == -EREMOTEIO || e == -ENOKEY || e == -EILSEQ || e == -ETIME) {
            strcpy(ret->unsearched, "a pack of their time is frozen, or cannot be read");
            return 0;
        }
        if (e < 0)
            return e;
        for (const struct rival *r = s.rival; r < s.rival + s.rivals; r++) {
            most = MAX(most, r->twins);
            if (2 * r->twins > n && r->proofs >= PROOFS_MIN) {
                strcpy(ret->copy_source, r->name);
                return 0;
            }
        }
    }
    return 0;
}
