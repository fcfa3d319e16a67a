/*
 * stale_noted.c - plans the withdrawals of a noted range: the records in which the same files were
 * loaded with another reading (stale.h).
 */
#include <assert.h>

#include "cli/load/stale_scan.h"

struct noted_search {
    struct stale_scan scan;
    const sluice_v1_Withdrawal *range;
    uint64_t events, stale;
    uint64_t foreign; /* stale events that a wrong time zone does not explain */
    struct {          /* the same for the events of the files' series */
        uint64_t events, stale, foreign;
        struct stale_extent extent;
    } own;
    struct stale_extent replaced;
};

static bool is_foreign(const struct cover *cover, const struct row_fields *f)
{
    const struct cover_series *series = cover_find_series(cover, f);

    return series == NULL || f->ns + STALE_ZONE_NS_MAX < cover_series_first_ns(cover, series) ||
           f->ns > cover_series_last_ns(cover, series) + STALE_ZONE_NS_MAX;
}

static int on_noted(void *search, const struct row_fields *f, struct log_place at)
{
    struct noted_search *s = search;

    /* After a failover, the end of the range may have other events, of a later epoch. */
    if (at.epoch > s->range->last_epoch)
        return CLI_OK;
    stale_extent_add(&s->replaced, f->ns, at);
    s->events++;
    const struct file_rows *rows = s->scan.plan->rows;
    const bool is_stale = stale_row_find(rows, f) == NULL;
    const bool is_far = is_stale && is_foreign(&rows->cover, f);

    s->stale += is_stale;
    s->foreign += is_far;
    if (cover_find_series(&rows->cover, f) != NULL) {
        s->own.events++;
        s->own.stale += is_stale;
        s->own.foreign += is_far;
        stale_extent_add(&s->own.extent, f->ns, at);
    }
    return CLI_OK;
}

static bool is_partly_withdrawn(const struct stale_plan *p, const sluice_v1_Withdrawal *range)
{
    for (size_t i = 0; i < p->list.withdrawals_count; i++) {
        const sluice_v1_Withdrawal *w = &p->list.withdrawals[i];

        if (w->first <= range->last && range->first <= w->last &&
            strcmp(w->source, range->source) == 0)
            return true;
    }
    return false;
}

/* Do the files' only series and times have exactly the noted events, in records that loads of
 * other symbols may share? */
static bool is_one_among_others(const struct noted_search *s, uint64_t events)
{
    const struct stale_plan *p = s->scan.plan;

    return p->rows->cover.series_n == 1 && events > 0 && s->own.events == events &&
           s->own.foreign == 0 && (s->events > events || is_partly_withdrawn(p, s->range));
}

static int own_series_hide(const struct noted_search *s)
{
    struct stale_plan *p = s->scan.plan;
    const struct cover_series *series = p->rows->cover.series;
    sluice_v1_WithdrawalScope scope = { .by_symbol = true,
                                        .types_count = 1,
                                        .types = { series->type } };

    strcpy(scope.symbol, series->symbol);
    const int rc = s->own.stale > 0 ? stale_scan_plan(&s->scan, &s->own.extent, &scope) : CLI_OK;

    p->events += s->own.stale;
    p->noted = p->n;
    return rc;
}

int stale_plan_noted(struct stale_plan *p, const sluice_v1_Withdrawal *range, uint64_t events,
                     bool is_open)
{
    struct noted_search s = { .scan = { p, range->source }, .range = range };
    char text[STALE_TEXT_BYTES];

    assert(p->n == p->noted);
    if (range->last < p->first || range->first > p->last)
        return CLI_OK;
    int rc = stale_scan_records(&s.scan, range->first, range->last, on_noted, &s);

    if (rc == CLI_OK && !is_open && is_one_among_others(&s, events))
        return own_series_hide(&s);
    if (rc != CLI_OK || (!is_open && s.stale == 0))
        return rc;
    if (is_open)
        return cli_error(CLI_REFUSED,
                         "a load of these files with another reading was killed, and may extend "
                         "beyond %s. First repeat that load, and run the commands that it prints "
                         "after \"to undo\"",
                         stale_text(text, range));
    /* Only the number of events reveals a simultaneous load, and a withdrawal has lowered it. */
    if (s.foreign > 0 && (s.foreign == s.stale || s.events <= events) &&
        is_partly_withdrawn(p, range))
        return cli_error(
            CLI_OK,
            "warning: a load of these files with another reading is partly withdrawn, and %s still "
            "has events of other sources, symbols or days. They stay, because they may belong to a "
            "simultaneous load; if they are wrong, too, hide them with `sluice withdraw add`",
            stale_text(text, range));
    if (s.events > events)
        return cli_error(CLI_REFUSED,
                         "a load of these files with another reading stored %ju events, but %s has "
                         "%ju. The others may belong to a simultaneous load, so first hide the "
                         "wrong events with `sluice withdraw add`",
                         (uintmax_t)events, stale_text(text, range), (uintmax_t)s.events);
    if (is_partly_withdrawn(p, range))
        cli_error(CLI_OK,
                  "warning: a load of these files with another reading is partly withdrawn, so a "
                  "simultaneous load of the same symbols cannot be told from it. If there was one "
                  "in %s, it gets hidden, too: send its files again with --replace",
                  stale_text(text, range));
    p->events += s.stale;
    p->hides_other_series |= s.own.events == 0;
    rc = stale_scan_plan(&s.scan, &s.replaced, NULL);
    p->noted = p->n;
    return rc;
}
