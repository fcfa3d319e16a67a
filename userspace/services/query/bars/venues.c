/*
 * venues.c - finds the calendar of an event by its venue (docs/reference/market-data.md#calendars).
 * The hours of a session are never assumed: an event whose calendar is unknown is refused.
 */
#include <errno.h>

#include "base/text_fault.h"
#include "query/bars/search.h"
#include "query/bars/ticks.h"

/* Returns the calendar that lists this venue, or NULL. */
static const struct calendar *listing_of(const struct calendar_set *set, const struct name *venue)
{
    const struct calendar *c = set->calendar[calendar_of_venue(set, venue->text, venue->bytes)];

    for (uint32_t i = 0; i < c->venues; i++)
        if (strlen(c->venue[i]) == venue->bytes &&
            memcmp(c->venue[i], venue->text, venue->bytes) == 0)
            return c;
    return NULL;
}

/* Returns the calendar of a source's events at a venue, or NULL if it is unknown. */
static const struct calendar *calendar_of(const struct making *m, uint32_t source, uint32_t venue)
{
    const struct calendar *const us_equities = m->calendars->calendar[0];
    const struct name *name = &m->names.at[venue];
    const struct calendar *listing = listing_of(m->calendars, name);
    const uint8_t code = traits_venue((const uint8_t *)name->text, name->bytes);
    /* The feeds of a tape give a venue as a letter or a number, or not at all. */
    const bool fits_tape = code == VENUE_NONE ? !m->facts[source].is_exchange : code < VENUE_NAMES;

    if (listing != NULL)
        return listing;
    /* Without sessions, a calendar only says when the day of a table's rule `first` begins. */
    return m->periods.sessions == 0 || (m->names_tape && fits_tape) ? us_equities : m->unlisted;
}

static int refuse(const struct making *m, const struct detail *d, uint32_t venue)
{
    const struct name *name = &m->names.at[venue];

    return text_refuse(m->error, MAKING_ERROR_BYTES,
                       "the sessions of %.80s are unknown, because %s%.*s: give --calendar "
                       "us_equities, cme, or one that you add to the configuration; or choose once "
                       "with `sluice config set " SETTINGS_CALENDAR_KEY " NAME`",
                       m->symbols.at[d->symbol].text,
                       name->bytes > 0 ? "no calendar lists its venue "
                                       : "its events have no venue",
                       name->bytes, name->text);
}

int venues_find(struct making *m, const struct detail *d, uint32_t field, uint32_t *ret,
                const struct calendar **ret_calendar)
{
    const size_t bytes = detail_bytes(d, field);
    const int64_t number =
        m->calendars != NULL
            ? making_name(m, &m->venue_hint, (const char *)d->text[field] ?: "", bytes)
            : 0;

    *ret = (uint32_t)number;
    *ret_calendar = m->calendar;
    if (number < 0 || m->calendars == NULL || m->calendar != NULL)
        return (int)MIN(number, 0);
    const struct calendar **known =
        bytes > 0 ? &m->facts[number].of_venue : &m->facts[d->source].of_source;

    *known = *known ?: calendar_of(m, d->source, *ret);
    *ret_calendar = *known;
    return *known != NULL ? 0 : refuse(m, d, *ret);
}

static int check_event(void *arg, const struct event_out *event)
{
    struct making *m = arg;
    const bool is_quote = m->query.type[0] == sluice_v1_EventType_QUOTE;
    const struct calendar *c;
    struct detail d;
    uint32_t venue;
    const int e = making_detail(
        m, event, is_quote ? sluice_v1_Event_quote_tag : sluice_v1_Event_trade_tag, &d);

    if (e <= 0)
        return e;
    return venues_find(m, &d, is_quote ? ticks_quote_venue(m, &d) : sluice_v1_Trade_venue_tag,
                       &venue, &c);
}

/* A date begins where the known calendars begin it, and an eastern market may have closed by then.
 * Its answer would be empty instead of refused. */
int venues_check_eve(struct making *m)
{
    struct query_reader to = { .each = check_event, .arg = m, .fields = UINT32_MAX };
    struct query q = m->query;

    if (!making_needs_venues(m) || m->asked.from_date == 0 || m->set.n > 0)
        return 0;
    q.from_ns = ((uint64_t)m->asked.from_date * PERIODS_DAY_S - DATES_EAST_S_MAX) * NS_PER_S;
    q.to_ns = m->from_ns;
    return m->request->book_quotes
               ? m->book_quotes(m->parts, &q, m->request, check_event, m, m->result)
               : search_read(NULL, m->parts, &q, &to, m->result);
}
