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
