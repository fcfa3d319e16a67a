/*
 * stale_noted.c - plans the withdrawals of a noted range: the records in which the same files were
 * loaded with other options (stale.h).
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
    struct stale_extent kept; /* the events of types, or of a symbol, that the files lack */
    bool is_file_type[KNOWN_TYPES], is_noted_type[KNOWN_TYPES];
    char symbol[KNOWN_SYMBOL_BYTES]; /* of the first event */
    bool has_symbols;                /* further ones */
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
    stale_extent_add(s->is_file_type[f->type] ? &s->replaced : &s->kept, f->ns, at);
    s->is_noted_type[f->type] = true;
    if (s->events++ == 0)
        memcpy(s->symbol, f->symbol.at, f->symbol.n);
    s->has_symbols |= !row_text_is(f->symbol, s->symbol);
    const struct file_rows *rows = s->scan.plan->rows;
    const bool is_stale = s->is_file_type[f->type] && stale_row_find(rows, f) == NULL;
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

/* Plans to hide the noted types that the files have, or suggests that for those that they lack. */
static int types_hide(struct noted_search *s, bool of_files)
{
    sluice_v1_WithdrawalScope scope = { .by_symbol = !of_files && !s->has_symbols };
    int rc = CLI_OK;

    strcpy(scope.symbol, scope.by_symbol ? s->symbol : "");
    for (uint32_t type = 0; rc == CLI_OK && type < KNOWN_TYPES; type++) {
        if (s->is_noted_type[type] && s->is_file_type[type] == of_files)
            scope.types[scope.types_count++] = type;
        if (scope.types_count == WITHDRAWN_TYPES_MAX ||
            (scope.types_count > 0 && type + 1 == KNOWN_TYPES)) {
            if (of_files)
                rc = stale_scan_plan(&s->scan, &s->replaced, &scope);
            else
                stale_scan_suggest(&s->scan, &s->kept, &scope);
            scope.types_count = 0;
        }
    }
    return rc;
}

/* May the noted load have stored other data than the files' rows? Identical files in two
 * directories can be of two symbols or days, and a wide file has several symbols' columns. */
static bool may_be_other_data(const struct noted_search *s)
{
    const struct stale_plan *p = s->scan.plan;

    return (p->is_other_path && (p->has_date ? s->stale : s->foreign) > 0) ||
           (!s->has_symbols && strcmp(s->symbol, p->rows->cover.series[0].symbol) != 0 &&
            p->keeps_symbol(p->arg, s->symbol));
}

/* Divides the noted events into those that the files replace, and those that stay. */
static int noted_read(struct noted_search *s)
{
    const struct stale_plan *p = s->scan.plan;
    const struct cover *cover = &p->rows->cover;

    if (s->range->last < p->first || s->range->first > p->last)
        return CLI_OK;
    for (size_t i = 0; i < cover->series_n; i++)
        s->is_file_type[cover->series[i].type] = true;
    const int rc = stale_scan_records(&s->scan, s->range->first, s->range->last, on_noted, s);

    if (s->replaced.first.index > 0 && may_be_other_data(s)) {
        stale_extent_add(&s->kept, s->replaced.first_ns, s->replaced.first);
        stale_extent_add(&s->kept, s->replaced.last_ns, s->replaced.last);
        s->replaced = (struct stale_extent){ 0 };
        memset(s->is_file_type, 0, sizeof s->is_file_type);
    }
    return rc;
}

int stale_suggest_kept(struct stale_plan *p, const sluice_v1_Withdrawal *range)
{
    struct noted_search s = { .scan = { p, range->source }, .range = range };

    return noted_read(&s) ?: types_hide(&s, false);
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

    if (p->is_other_path && p->has_date) /* see may_be_other_data() */
        return false;
    return p->rows->cover.series_n == 1 && events > 0 && s->own.events == events &&
           s->own.foreign == 0 && (s->has_symbols || is_partly_withdrawn(p, s->range));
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

    p->has_kept = false;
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
    int rc = noted_read(&s);

    if (rc == CLI_OK && !is_open && is_one_among_others(&s, events))
        return own_series_hide(&s);
    p->has_kept = s.kept.first.index > 0;
    if (rc != CLI_OK || s.replaced.first.index == 0 || (!is_open && s.stale == 0))
        return rc;
    if (is_open)
        return cli_error(CLI_REFUSED,
                         "a load of these files with other options was killed, and may extend "
                         "beyond %s. First repeat that load, and run the commands that it prints "
                         "after \"to undo\"",
                         stale_text(text, range));
    /* Only the number of events reveals a simultaneous load, and a withdrawal has lowered it. */
    if (s.foreign > 0 && (s.foreign == s.stale || s.events <= events) &&
        is_partly_withdrawn(p, range))
        return cli_error(
            CLI_OK,
            "warning: a load of these files with other options is partly withdrawn, and %s still "
            "has events of other sources, symbols or days. They stay, because they may belong to a "
            "simultaneous load; if they are wrong, too, hide them with `sluice withdraw add`",
            stale_text(text, range));
    if (s.events > events)
        return cli_error(CLI_REFUSED,
                         "a load of these files with other options stored %ju events, but %s has "
                         "%ju. The others may belong to a simultaneous load, so first hide the "
                         "wrong events with `sluice withdraw add`",
                         (uintmax_t)events, stale_text(text, range), (uintmax_t)s.events);
    if (is_partly_withdrawn(p, range))
        cli_error(CLI_OK,
                  "warning: a load of these files with other options is partly withdrawn, so a "
                  "simultaneous load of the same symbols cannot be told from it. If there was one "
                  "in %s, it gets hidden, too: send its files again with --replace",
                  stale_text(text, range));
    p->events += s.stale;
    p->hides_other_series |= s.own.events == 0;
    rc =
        s.kept.first.index > 0 ? types_hide(&s, true) : stale_scan_plan(&s.scan, &s.replaced, NULL);
    p->noted = p->n;
    return rc;
}
