/*
 * stale_leftovers.c - suggests withdrawals for the events of an earlier load that lie outside the
 * cover (stale.h). It hides nothing.
 */
#include <sys/param.h>

#include "cli/load/stale_scan.h"

struct leftover_search {
    struct stale_scan scan;
    const struct leftovers *leftovers;
    struct {
        uint64_t key;
        sluice_v1_WithdrawalScope scope;
        struct stale_extent extent;
    } group[STALE_NAMED_MAX];
    size_t groups;
};

/* Groups the events by series, and by the spans before them, so that no group encloses a row. */
static int on_leftover(void *search, const struct row_fields *f, struct log_place at)
{
    struct leftover_search *s = search;
    const struct cover *cover = &s->scan.plan->rows->cover;
    const struct leftovers *l = s->leftovers;
    const struct cover_series *series = cover_find_series(cover, f);
    uint64_t before = 0;
    size_t i = 0;

    if (series != NULL) {
        while (before < series->spans && cover->span[series->span + before].last_ns < f->ns)
            before++;
        if (cover_find(cover, f) != NULL ||
            cover_has_left(cover, series, s->scan.plan->motion, f->ns))
            return CLI_OK;
    } else if (l->only_series || l->symbol[0] != '\0' || (l->type != 0 && l->type != f->type) ||
               f->ns < l->first_ns || f->ns > l->last_ns) {
        return CLI_OK;
    }
    const uint64_t key = cover_series_key(f) + before * KNOWN_TYPES;

    while (i < s->groups && s->group[i].key != key)
        i++;
    if (i == STALE_NAMED_MAX)
        return CLI_OK;
    s->groups = MAX(s->groups, i + 1);
    s->group[i].key = key;
    s->group[i].scope =
        (sluice_v1_WithdrawalScope){ .by_symbol = true, .types_count = 1, .types = { f->type } };
    memcpy(s->group[i].scope.symbol, f->symbol.at, f->symbol.n);
    stale_extent_add(&s->group[i].extent, f->ns, at);
    return CLI_OK;
}

int stale_suggest_leftovers(struct stale_plan *p, const struct leftovers *l)
{
    const struct cover *cover = &p->rows->cover;
    int rc = CLI_OK;

    for (size_t from = 0; from < cover->spans; from = cover_source_end(cover, from)) {
        struct leftover_search s = { .scan = { p, cover_series_of(cover, from)->source },
                                     .leftovers = l };

        for (size_t i = 0; rc == CLI_OK && i < l->n; i++)
            rc = stale_scan_records(&s.scan, l->range[i].first, l->range[i].last, on_leftover, &s);
        for (size_t i = 0; rc == CLI_OK && i < s.groups; i++)
            stale_scan_suggest(&s.scan, &s.group[i].extent, &s.group[i].scope);
    }
    return rc;
}

/* --- earlier versions of the files ------------------------------------------------------------ */

struct version_search {
    struct stale_scan scan;
    const sluice_v1_Withdrawal *range;
    bool is_file_type[KNOWN_TYPES];
    uint64_t events;
    struct stale_extent extent;
    sluice_v1_WithdrawalScope scope; /* has the events' symbol and type if they have only one */
};

static void version_add(struct version_search *s, const struct row_fields *f, struct log_place at)
{
    if (s->events++ == 0) {
        s->scope = (sluice_v1_WithdrawalScope){ .by_symbol = true,
                                                .types_count = 1,
                                                .types = { f->type } };
        memcpy(s->scope.symbol, f->symbol.at, f->symbol.n);
    }
    s->scope.by_symbol &= row_text_is(f->symbol, s->scope.symbol);
    s->scope.types_count &= s->scope.types[0] == f->type;
    stale_extent_add(&s->extent, f->ns, at);
}

static int on_version(void *search, const struct row_fields *f, struct log_place at)
{
    struct version_search *s = search;
    const struct stale_plan *p = s->scan.plan;
    const bool is_of_files = p->hides_other_series ? s->is_file_type[f->type]
                                                   : cover_find_series(&p->rows->cover, f) != NULL;

    if (is_of_files && at.epoch <= s->range->last_epoch && cover_find(&p->rows->cover, f) == NULL)
        version_add(s, f, at);
    return CLI_OK;
}

static int on_kept(void *search, const struct row_fields *f, struct log_place at)
{
    struct version_search *s = search;

    if (at.epoch <= s->range->last_epoch && stale_row_find(s->scan.plan->rows, f) == NULL)
        version_add(s, f, at);
    return CLI_OK;
}

int stale_suggest_kept(struct stale_plan *p, const sluice_v1_Withdrawal *range)
{
    struct version_search s = { .scan = { p, range->source }, .range = range };
    const int rc = range->last >= p->first && range->first <= p->last
                       ? stale_scan_records(&s.scan, range->first, range->last, on_kept, &s)
                       : CLI_OK;

    if (rc == CLI_OK && s.events > 0)
        stale_scan_suggest(&s.scan, &s.extent, &s.scope);
    return rc;
}

int stale_warn_versions(struct stale_plan *p, const sluice_v1_Withdrawal *ranges, size_t n,
                        uint64_t *sum)
{
    struct version_search s = { .scan = { p, ranges->source } };
    int rc = CLI_OK;

    for (size_t i = 0; i < p->rows->cover.series_n; i++)
        s.is_file_type[p->rows->cover.series[i].type] = true;
    for (s.range = ranges; rc == CLI_OK && s.range < ranges + n; s.range++) {
        if (s.range->last >= p->first && s.range->first <= p->last)
            rc = stale_scan_records(&s.scan, s.range->first, s.range->last, on_version, &s);
    }
    if (rc != CLI_OK || s.events == 0)
        return rc;
    cli_error(CLI_OK,
              "warning: earlier versions of these files were also loaded with the old options, "
              "and %ju of their events %s. They may be these rows at other times or under another "
              "name. If they are wrong, run this, and then send any rows that these files lack. "
              "If `withdraw` counts more events, it would also hide those of another load:",
              (uintmax_t)s.events, s.events == 1 ? "stays" : "stay");
    stale_scan_suggest(&s.scan, &s.extent, &s.scope);
    *sum += s.events;
    return CLI_OK;
}
