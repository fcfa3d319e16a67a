/*
 * stale_cover.c - plans the withdrawals of the cover's stale events (stale.h). Each source is read
 * twice: first to find them, and then to see what else one withdrawal around them would hide.
 *
 * Memory:  48 bytes for each span of the cover.
 */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/utf8.h"
#include "cli/load/stale_scan.h"

struct cover_search {
    struct stale_scan scan;
    struct stale_extent all;      /* what one withdrawal has to hide */
    struct stale_extent *of_span; /* the same for each span of the cover */
    uint64_t outside_index; /* the first record from all.first on with an event outside the cover */
    struct cover outside;   /* the events outside the cover that `all` encloses */
    const struct cover_span *read_from, *read_end; /* the spans that on_covered() takes */
    struct cover_motion motion;
    uint64_t spared_amendments;
    bool has_warned;
};

static int variant_refuse(const struct cover_series *series, uint64_t ns)
{
    char text[STALE_TEXT_BYTES], time[CLI_TIME_BYTES];

    snprintf(text, sizeof text, "the source \"%s\" has an event of \"%s\" at %s", series->source,
             series->symbol, cli_time(time, ns));
    utf8_make_plain(text);
    return cli_error(
        CLI_REFUSED,
        "%s with a venue, bar length or type that these files lack. Add that event's "
        "file to the command, or hide the event with `sluice withdraw add` if it is wrong",
        text);
}

/* Cancels and corrections alone replace only those with their ids. */
static bool is_spared(const struct file_rows *rows, const struct cover_span *span,
                      const struct row_fields *f)
{
    if (!span->only_amends)
        return false;
    const uint64_t stem = row_stem_name(f);

    return !cover_is_amendment(f) ||
           (digest_map_find(&rows->contents, row_digest_make(f).name) == NULL &&
            (stem == 0 || digest_map_find(&rows->contents, stem) == NULL));
}

/* Returns the span that may replace the event, or NULL. */
static const struct cover_span *span_find(const struct file_rows *rows, const struct row_fields *f)
{
    const struct cover_span *span = cover_find(&rows->cover, f);

    return span == NULL || is_spared(rows, span, f) ? NULL : span;
}

static int on_covered(void *search, const struct row_fields *f, struct log_place at)
{
    struct cover_search *s = search;
    const struct file_rows *rows = s->scan.plan->rows;
    const struct cover_span *span = cover_find(&rows->cover, f);

    if (span == NULL || span < s->read_from || span >= s->read_end)
        return CLI_OK;
    uint64_t *row = stale_row_find(rows, f);

    if (row != NULL && (*row & FILE_ROW_MATCHED) == 0) {
        *row |= FILE_ROW_MATCHED;
        return CLI_OK;
    }
    if (is_spared(rows, span, f)) {
        s->scan.plan->spared++;
        s->spared_amendments += cover_is_amendment(f);
        return CLI_OK;
    }
    if (digest_map_find(&rows->variants, file_rows_variant(f)) == NULL)
        return variant_refuse(&rows->cover.series[span->series], f->ns);
    s->scan.plan->events++;
    stale_extent_add(&s->all, f->ns, at);
    stale_extent_add(&s->of_span[span - rows->cover.span], f->ns, at);
    return CLI_OK;
}

/* Notes events outside the cover, and extends the withdrawals over later rows of the same times,
 * which would otherwise come before the rows that are sent again. */
static int on_enclosed(void *search, const struct row_fields *f, struct log_place at)
{
    struct cover_search *s = search;
    const struct cover *cover = &s->scan.plan->rows->cover;
    const struct cover_span *span = span_find(s->scan.plan->rows, f);

    if (at.index < s->all.first.index)
        return CLI_OK;
    if (span == NULL) {
        s->outside_index = MIN(s->outside_index, at.index);
    } else if (span->has_ties) {
        struct stale_extent *own = &s->of_span[span - cover->span];

        stale_extent_add(&s->all, f->ns, at);
        if (own->first_ns <= f->ns && f->ns <= own->last_ns && at.index > own->last.index)
            own->last = at;
    }
    return CLI_OK;
}

/* Warns if a record with stale events also has the same series outside the cover. That happens if
 * the files are a part of the earlier load, but also if that load had a wrong time zone. */
static int on_neighbour(void *search, const struct row_fields *f, struct log_place at)
{
    struct cover_search *s = search;
    const struct cover *cover = &s->scan.plan->rows->cover;
    const struct cover_series *series = cover_find_series(cover, f);
    char time[CLI_TIME_BYTES];

    if (s->has_warned || series == NULL || cover_find(cover, f) != NULL ||
        cover_has_left(cover, series, s->motion, f->ns))
        return CLI_OK;
    s->has_warned = true;
    return cli_error(CLI_OK,
                     "warning: the earlier load also has events outside the files' times, such as "
                     "%s in the record %ju-%ju. They stay; if they are wrong, too, hide them with "
                     "`sluice withdraw add`",
                     cli_time(time, f->ns), (uintmax_t)at.epoch, (uintmax_t)at.index);
}

/* Returns the narrowest scope that has the spans from..end, or only those with stale events. */
static sluice_v1_WithdrawalScope scope_make(const struct cover_search *s, size_t from, size_t end,
                                            bool only_stale)
{
    const struct cover *cover = &s->scan.plan->rows->cover;
    sluice_v1_WithdrawalScope scope = { .from_ns = UINT64_MAX, .by_symbol = true };
    bool has_type[KNOWN_TYPES] = { false };
    const char *symbol = NULL;
    size_t types = 0;

    for (size_t i = from; i < end; i++) {
        const struct cover_series *series = cover_series_of(cover, i);

        if (only_stale && s->of_span[i].first.index == 0)
            continue;
        symbol = symbol ?: series->symbol;
        scope.by_symbol &= strcmp(symbol, series->symbol) == 0;
        scope.from_ns =
            MIN(scope.from_ns, only_stale ? s->of_span[i].first_ns : cover->span[i].first_ns);
        scope.to_ns =
            MAX(scope.to_ns, 1 + (only_stale ? s->of_span[i].last_ns : cover->span[i].last_ns));
        if (!has_type[series->type] && types < pb_arraysize(sluice_v1_WithdrawalScope, types))
            scope.types[types] = series->type;
        types += !has_type[series->type];
        has_type[series->type] = true;
    }
    assert(symbol != NULL);
    scope.types_count =
        types <= pb_arraysize(sluice_v1_WithdrawalScope, types) ? (pb_size_t)types : 0;
    strcpy(scope.symbol, scope.by_symbol ? symbol : "");
    return scope;
}

/* Limits the query to the scope's times and types, and to its symbol if it has one. */
static void scope_apply(sluice_v1_QueryRequest *q, const sluice_v1_WithdrawalScope *scope)
{
    static_assert(sizeof q->types >= sizeof scope->types, "admin.options");
    q->from_ns = scope->from_ns;
    q->to_ns = scope->to_ns;
    q->types_count = scope->types_count;
    memcpy(q->types, scope->types, sizeof scope->types);
    if (scope->symbol[0] != '\0') {
        q->symbols_count = 1;
        strcpy(q->symbols[0], scope->symbol);
    }
}

static int scope_read(struct cover_search *s, const sluice_v1_WithdrawalScope *scope,
                      stale_each each)
{
    sluice_v1_QueryRequest q = sluice_v1_QueryRequest_init_zero;

    scope_apply(&q, scope);
    return stale_scan_query(&s->scan, &q, each, s);
}

/* Names the symbols of as many spans as fit into the query, and returns the end of those spans. */
static size_t symbols_name(sluice_v1_QueryRequest *q, const struct cover *cover, size_t from,
                           size_t end)
{
    for (; from < end; from++) {
        const char *symbol = cover_series_of(cover, from)->symbol;
        pb_size_t at = 0;

        while (at < q->symbols_count && strcmp(q->symbols[at], symbol) != 0)
            at++;
        if (at == pb_arraysize(sluice_v1_QueryRequest, symbols) || symbol[0] == '\0')
            break;
        if (at == q->symbols_count)
            strcpy(q->symbols[q->symbols_count++], symbol);
    }
    return from;
}

/* Finds the stale events of the spans from..end, with one query or by groups of symbols. */
static int covered_read(struct cover_search *s, size_t from, size_t end)
{
    const struct cover *cover = &s->scan.plan->rows->cover;
    int rc = CLI_OK;

    for (size_t next; rc == CLI_OK && from < end; from = next) {
        const bool names =
            s->scan.plan->is_by_series && cover_series_of(cover, from)->symbol[0] != '\0';
        sluice_v1_QueryRequest q = sluice_v1_QueryRequest_init_zero;

        next = names ? symbols_name(&q, cover, from, end) : end;
        const sluice_v1_WithdrawalScope scope = scope_make(s, from, next, false);

        scope_apply(&q, &scope);
        s->read_from = &cover->span[from];
        s->read_end = &cover->span[next];
        rc = stale_scan_query(&s->scan, &q, on_covered, s);
    }
    return rc;
}

static int on_outside(void *search, const struct row_fields *f, struct log_place at)
{
    struct cover_search *s = search;

    if (s->all.first.index <= at.index && at.index <= s->all.last.index &&
        span_find(s->scan.plan->rows, f) == NULL)
        cover_add(&s->outside, f, 1);
    return CLI_OK;
}

/* Names the events that keep the plan from using one withdrawal. Only the user knows whether the
 * vendor has dropped them, or the files are only a part of the load. */
static int outside_warn(struct cover_search *s, const sluice_v1_WithdrawalScope *scope,
                        size_t needed)
{
    char names[STALE_NAMED_MAX * (KNOWN_SYMBOL_BYTES + 4)] = "", *end = names;
    uint64_t events = 0;

    const int rc = scope_read(s, scope, on_outside);

    for (size_t i = 0; i < s->outside.spans; i++)
        events += s->outside.span[i].rows;
    for (size_t i = 0; i < MIN(s->outside.series_n, STALE_NAMED_MAX); i++)
        end += snprintf(end, KNOWN_SYMBOL_BYTES + 4, "%s\"%s\"", i > 0 ? ", " : "",
                        s->outside.series[i].symbol);
    utf8_make_plain(names);
    if (rc == CLI_OK) {
        cli_error(CLI_OK,
                  "warning: the files lack %ju stored event%s of %s%s. Keeping them takes %zu "
                  "withdrawals instead of one. If they are right, include their rows in the files. "
                  "If they are wrong, run this, and then repeat the replacement:",
                  (uintmax_t)events, events == 1 ? "" : "s", names,
                  s->outside.series_n > STALE_NAMED_MAX ? " and others" : "", needed);
        stale_scan_suggest(&s->scan, &s->all, scope);
    }
    cover_fini(&s->outside);
    return rc;
}

/* Refuses the withdrawal of a span if it would hide a spared event. */
static int on_withdrawn(void *search, const struct row_fields *f, struct log_place at)
{
    const struct cover_search *s = search;
    const struct file_rows *rows = s->scan.plan->rows;
    const struct cover_span *span = cover_find(&rows->cover, f);
    char time[CLI_TIME_BYTES];

    if (span == NULL || !is_spared(rows, span, f))
        return CLI_OK;
    const struct stale_extent *own = &s->of_span[span - rows->cover.span];

    if (at.index < own->first.index || at.index > own->last.index)
        return CLI_OK;
    return cli_error(CLI_REFUSED,
                     "the stored cancel or correction at %s cannot be hidden without another event "
                     "of its symbol and time. Add that event's file to the command",
                     cli_time(time, f->ns));
}

static int source_plan(struct cover_search *s, size_t from, size_t end)
{
    sluice_v1_WithdrawalScope scope = scope_make(s, from, end, false);
    int rc = covered_read(s, from, end);

    if (rc == CLI_OK && s->spared_amendments > 0)
        cli_error(CLI_OK,
                  "warning: the source has %ju more cancels or corrections with the symbols and "
                  "times of these rows, but other ids. They stay; if they are wrong, hide them "
                  "with `sluice withdraw add`",
                  (uintmax_t)s->spared_amendments);
    if (rc != CLI_OK || s->all.first.index == 0)
        return rc;
    /* A window whose rows have all changed, as adjusted prices do, differs from a corrected time
     * zone only by how far it has moved. */
    if (!s->scan.plan->has_copies)
        s->motion = (struct cover_motion){
            .is_forward = scope.to_ns - 1 > s->all.last_ns + STALE_ZONE_NS_MAX,
            .is_backward = scope.from_ns + STALE_ZONE_NS_MAX < s->all.first_ns
        };
    rc = stale_scan_records(&s->scan, s->all.first.index, s->all.first.index, on_neighbour, s)
             ?: stale_scan_records(&s->scan, s->all.last.index, s->all.last.index, on_neighbour, s);
    scope = scope_make(s, from, end, true);
    s->outside_index = UINT64_MAX;
    rc = rc ?: scope_read(s, &scope, on_enclosed);
    if (rc == CLI_OK && s->outside_index > s->all.last.index) /* L2 */
        return stale_scan_plan(&s->scan, &s->all, &scope);
    size_t needed = 0;

    if (rc == CLI_OK && s->scan.plan->spared > 0)
        rc = scope_read(s, &scope, on_withdrawn);
    for (size_t i = from; i < end; i++)
        needed += s->of_span[i].first.index > 0;
    if (rc == CLI_OK && needed > STALE_FEW_WITHDRAWALS)
        rc = outside_warn(s, &scope, needed) ?: stale_room_check(s->scan.plan, needed);
    for (size_t i = from; rc == CLI_OK && i < end; i++) {
        if (s->of_span[i].first.index == 0)
            continue;
        scope = scope_make(s, i, i + 1, false);
        assert(scope.from_ns <= s->of_span[i].first_ns &&
               s->of_span[i].last_ns < scope.to_ns); /* L2 */
        rc = stale_scan_plan(&s->scan, &s->of_span[i], &scope);
    }
    return rc;
}

int stale_plan_cover(struct stale_plan *p)
{
    const struct cover *cover = &p->rows->cover;
    struct stale_extent *of_span = cli_alloc((cover->spans + 1) * sizeof *of_span);
    int rc = CLI_OK;

    for (size_t from = 0, end; rc == CLI_OK && from < cover->spans; from = end) {
        struct cover_search s = { .scan = { p, cover_series_of(cover, from)->source },
                                  .of_span = of_span,
                                  .motion = p->motion };

        end = cover_source_end(cover, from);
        rc = source_plan(&s, from, end);
    }
    free(of_span);
    return rc;
}
