/*
 * stale.c - see stale.h. Each source is read twice: first to find its stale events, and then to
 * see what else one withdrawal around all of them would hide.
 *
 * Memory:  48 bytes for each span of the cover.
 */
#include "cli/load/stale.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/utf8.h"
#include "cli/withdraw/ask.h"
#include "cluster/wire/peer_frame.h"
#include "store/follow/position.h"

#define READ_MS_MAX     3600000u
#define TEXT_BYTES      400u
#define FEW_WITHDRAWALS 8u                     /* a source that needs more gets advice */
#define NAMED_MAX       5u                     /* series that the advice names */
#define ZONE_NS_MAX     (20 * 3600 * NS_PER_S) /* how far a wrong time zone moves a load */

struct log_place {
    uint64_t epoch, index;
};

/* The times and records that enclose some events. It is empty while first.index is 0. */
struct extent {
    uint64_t first_ns, last_ns;
    struct log_place first, last;
};

/* The reading of one source. */
struct stale_scan {
    struct stale_plan *plan;
    const char *source;
    int (*each)(struct stale_scan *s, const struct row_fields *f, struct log_place at);
    struct extent all;      /* what one withdrawal has to hide */
    struct extent *of_span; /* the same for each span of the cover */
    uint64_t outside_index; /* the first record from all.first on with an event outside the cover */
    struct cover outside;   /* the events outside the cover that `all` encloses */
    struct cover_motion motion;
    bool has_warned;

    const sluice_v1_Withdrawal *noted;
    uint64_t noted_events, noted_stale;
    bool is_file_type[KNOWN_TYPES], is_noted_type[KNOWN_TYPES];
    struct extent other_types; /* the noted events of types, or of a symbol, that the files lack */
    char symbol[KNOWN_SYMBOL_BYTES]; /* of the first noted event */
    bool has_symbols;                /* further ones */

    const struct leftovers *leftovers;
    struct {
        uint64_t key;
        sluice_v1_WithdrawalScope scope;
        struct extent extent;
    } group[NAMED_MAX];
    size_t groups;
};

static void extent_add(struct extent *x, uint64_t ns, struct log_place at)
{
    if (x->first.index == 0)
        *x = (struct extent){ ns, ns, at, at };
    x->first_ns = MIN(x->first_ns, ns);
    x->last_ns = MAX(x->last_ns, ns);
    x->first = at.index < x->first.index ? at : x->first;
    x->last = at.index > x->last.index ? at : x->last;
}

static const char *withdrawal_text(char ret[TEXT_BYTES], const sluice_v1_Withdrawal *w)
{
    char from[CLI_TIME_BYTES], to[CLI_TIME_BYTES];
    const int n = snprintf(ret, TEXT_BYTES, "the source \"%s\" in the records %ju-%ju to %ju-%ju",
                           w->source, (uintmax_t)w->first_epoch, (uintmax_t)w->first,
                           (uintmax_t)w->last_epoch, (uintmax_t)w->last);

    if (w->has_scope)
        snprintf(ret + n, TEXT_BYTES - (size_t)n, ", %s from %s to %s",
                 w->scope.symbol[0] != '\0' ? w->scope.symbol : "events",
                 cli_time(from, w->scope.from_ns), cli_time(to, w->scope.to_ns - 1));
    utf8_make_plain(ret);
    return ret;
}

static int on_cluster_status(void *plan, const struct admin_response *r)
{
    sluice_v1_ClusterStatusResponse *status = cli_alloc(sizeof *status);
    const int rc =
        cli_decode(r, ADMIN_BODY_CLUSTER_STATUS, sluice_v1_ClusterStatusResponse_fields, status);
    struct stale_plan *p = plan;

    p->limit =
        status->self.writes_version >= PEER_VERSION_LONG_LIST ? WITHDRAWN_MAX : WITHDRAWN_OLD_MAX;
    free(status);
    return rc;
}

/* Checks that the list has room for further withdrawals, so that no replacement stops halfway. */
static int room_check(struct stale_plan *p, size_t further)
{
    const struct admin_request status = { .which = ADMIN_CLUSTER_STATUS };
    const size_t total = p->used + p->n + further;

    if (total < WITHDRAWN_OLD_MAX / 2)
        return CLI_OK;
    if (p->used > WITHDRAWN_OLD_MAX)
        p->limit = WITHDRAWN_MAX;
    const int rc =
        p->limit == 0 ? withdraw_answer_in_turn(p->admin, &status, on_cluster_status, p) : CLI_OK;

    if (rc != CLI_OK || total <= p->limit)
        return rc;
    p->lacks_room = further <= FEW_WITHDRAWALS;
    return cli_error(
        CLI_REFUSED,
        "the cluster has room for only %u more withdrawals, and this replacement needs more. %s",
        p->limit - p->used,
        p->limit < WITHDRAWN_MAX
            ? "A finished upgrade to 0.7 raises the limit (`sluice cluster upgrade finish`)"
            : "`sluice withdraw list` shows those in use");
}

/* Makes a withdrawal of the extent's records. With a scope, it is limited to the extent's times. */
static sluice_v1_Withdrawal withdrawal_make(const struct stale_scan *s, const struct extent *x,
                                            const sluice_v1_WithdrawalScope *scope)
{
    sluice_v1_Withdrawal w = { .first_epoch = x->first.epoch,
                               .first = x->first.index,
                               .last_epoch = x->last.epoch,
                               .last = x->last.index,
                               .has_scope = scope != NULL };

    assert(x->first.index > 0 && x->last.index <= s->plan->last);
    strcpy(w.source, s->source);
    if (scope != NULL) {
        w.scope = *scope;
        w.scope.from_ns = x->first_ns;
        w.scope.to_ns = x->last_ns + 1;
    }
    return w;
}

static int withdrawal_plan(struct stale_scan *s, const struct extent *x,
                           const sluice_v1_WithdrawalScope *scope)
{
    const int rc = room_check(s->plan, 1);

    if (rc == CLI_OK)
        s->plan->withdrawal[s->plan->n++] = withdrawal_make(s, x, scope);
    return rc;
}

static int withdrawal_suggest(struct stale_scan *s, const struct extent *x,
                              const sluice_v1_WithdrawalScope *scope)
{
    const sluice_v1_Withdrawal w = withdrawal_make(s, x, scope);

    s->plan->suggest(s->plan->arg, &w);
    return CLI_OK;
}

/* --- reading ---------------------------------------------------------------------------------- */

static bool is_planned(const struct stale_scan *s, uint64_t index, uint8_t type)
{
    for (unsigned i = 0; i < s->plan->noted; i++) {
        const sluice_v1_Withdrawal *w = &s->plan->withdrawal[i];
        bool has_type = !w->has_scope;

        for (pb_size_t t = 0; t < w->scope.types_count; t++)
            has_type |= w->scope.types[t] == type;
        if (has_type && w->first <= index && index <= w->last && strcmp(w->source, s->source) == 0)
            return true;
    }
    return false;
}

static int on_response(void *scan, const struct admin_response *r)
{
    sluice_v1_QueryEnd end = sluice_v1_QueryEnd_init_zero;
    struct stale_scan *s = scan;
    struct admin_event event;
    struct row_fields f;

    if (r->which != ADMIN_BODY_EVENT) {
        const int rc = cli_decode(r, ADMIN_BODY_QUERY_END, sluice_v1_QueryEnd_fields, &end);

        return end.late || end.full
                   ? cli_error(
                         CLI_REFUSED,
                         "the stored events cannot be read in time; replace fewer files at once")
                   : rc;
    }
    if (admin_event_decode(&event, r->body, r->body_bytes) < 0 ||
        !row_fields_read(&f, event.event, event.event_bytes))
        return cli_unreadable();
    return is_planned(s, event.index, f.type)
               ? CLI_OK
               : s->each(s, &f, (struct log_place){ event.epoch, event.index });
}

/* Passes the source's events to s->each(), except those of the noted ranges that will be hidden. */
static int events_read(struct stale_scan *s, const sluice_v1_QueryRequest *query)
{
    struct admin_request r = { .which = ADMIN_QUERY, .query = *query };

    strcpy(r.query.sources[r.query.sources_count++], s->source);
    r.query.as_of_index = MIN(query->as_of_index ?: UINT64_MAX, s->plan->last);
    r.query.timeout_ms = READ_MS_MAX;
    return cli_answers(s->plan->admin, &r, on_response, s);
}

static int records_read(struct stale_scan *s, uint64_t first, uint64_t last)
{
    sluice_v1_QueryRequest q = { .log_order = true, .as_of_index = last };

    if (first > MAX(s->plan->first, 1)) {
        q.after_index = first - 1;
        q.after_slot = POSITION_RECORD_END;
    }
    return events_read(s, &q);
}

/* Returns the entry of the row of which the event is a copy, or NULL. */
static uint64_t *row_find(const struct file_rows *rows, const struct row_fields *f)
{
    const struct row_digest d = row_digest_make(f);
    const uint64_t names[] = { d.name, row_stem_name(f) };

    for (size_t i = 0; i < 2 && names[i] != 0; i++) {
        uint64_t *row = digest_map_find(&rows->contents, names[i]);

        if (row != NULL && (*row | FILE_ROW_FLAGS) == (d.contents | FILE_ROW_FLAGS))
            return row;
    }
    return NULL;
}

/* --- noted ranges ----------------------------------------------------------------------------- */

static int on_noted(struct stale_scan *s, const struct row_fields *f, struct log_place at)
{
    /* After a failover, the end of the range may have other events, of a later epoch. */
    if (at.epoch > s->noted->last_epoch)
        return CLI_OK;
    extent_add(s->is_file_type[f->type] ? &s->all : &s->other_types, f->ns, at);
    s->is_noted_type[f->type] = true;
    if (s->noted_events++ == 0)
        memcpy(s->symbol, f->symbol.at, f->symbol.n);
    s->has_symbols |= !row_text_is(f->symbol, s->symbol);
    s->noted_stale += s->is_file_type[f->type] && row_find(s->plan->rows, f) == NULL;
    return CLI_OK;
}

/* Plans to hide the noted types that the files have, or suggests that for those that they lack. */
static int types_hide(struct stale_scan *s, bool of_files)
{
    sluice_v1_WithdrawalScope scope = { .by_symbol = !of_files && !s->has_symbols };
    int rc = CLI_OK;

    strcpy(scope.symbol, scope.by_symbol ? s->symbol : "");
    for (uint32_t type = 0; rc == CLI_OK && type < KNOWN_TYPES; type++) {
        if (s->is_noted_type[type] && s->is_file_type[type] == of_files)
            scope.types[scope.types_count++] = type;
        if (scope.types_count == WITHDRAWN_TYPES_MAX ||
            (scope.types_count > 0 && type + 1 == KNOWN_TYPES)) {
            rc = of_files ? withdrawal_plan(s, &s->all, &scope)
                          : withdrawal_suggest(s, &s->other_types, &scope);
            scope.types_count = 0;
        }
    }
    return rc;
}

/* Divides the noted events into those that the files replace, and those that stay. */
static int noted_read(struct stale_scan *s)
{
    const struct stale_plan *p = s->plan;
    const struct cover *cover = &p->rows->cover;

    if (s->noted->last < p->first || s->noted->first > p->last)
        return CLI_OK;
    for (size_t i = 0; i < cover->series_n; i++)
        s->is_file_type[cover->series[i].type] = true;
    const int rc = records_read(s, s->noted->first, s->noted->last);

    if (s->all.first.index > 0 && !s->has_symbols &&
        strcmp(s->symbol, cover->series[0].symbol) != 0 && p->keeps_symbol(p->arg, s->symbol)) {
        extent_add(&s->other_types, s->all.first_ns, s->all.first);
        extent_add(&s->other_types, s->all.last_ns, s->all.last);
        s->all = (struct extent){ 0 };
        memset(s->is_file_type, 0, sizeof s->is_file_type);
    }
    return rc;
}

int stale_suggest_kept(struct stale_plan *p, const sluice_v1_Withdrawal *range)
{
    struct stale_scan s = { .plan = p, .source = range->source, .each = on_noted, .noted = range };

    return noted_read(&s) ?: types_hide(&s, false);
}

int stale_plan_noted(struct stale_plan *p, const sluice_v1_Withdrawal *range, uint64_t events,
                     bool is_open)
{
    struct stale_scan s = { .plan = p, .source = range->source, .each = on_noted, .noted = range };
    char text[TEXT_BYTES];

    assert(p->n == p->noted);
    int rc = noted_read(&s);

    p->has_kept = s.other_types.first.index > 0;
    if (rc != CLI_OK || s.all.first.index == 0 || (!is_open && s.noted_stale == 0))
        return rc;
    if (is_open)
        return cli_error(CLI_REFUSED,
                         "a load of these files with other options was killed, and may extend "
                         "beyond %s. First repeat that load, and run the commands that it prints "
                         "after \"to undo\"",
                         withdrawal_text(text, range));
    if (s.noted_events > events)
        return cli_error(CLI_REFUSED,
                         "a load of these files with other options stored %ju events, but %s has "
                         "%ju. The others may belong to a simultaneous load, so first hide the "
                         "wrong events with `sluice withdraw add`",
                         (uintmax_t)events, withdrawal_text(text, range),
                         (uintmax_t)s.noted_events);
    p->events += s.noted_stale;
    rc = s.other_types.first.index > 0 ? types_hide(&s, true) : withdrawal_plan(&s, &s.all, NULL);
    p->noted = p->n;
    return rc;
}

/* --- the cover -------------------------------------------------------------------------------- */

static int variant_refuse(const struct cover_series *series, uint64_t ns)
{
    char text[TEXT_BYTES], time[CLI_TIME_BYTES];

    snprintf(text, sizeof text, "the source \"%s\" has an event of \"%s\" at %s", series->source,
             series->symbol, cli_time(time, ns));
    utf8_make_plain(text);
    return cli_error(
        CLI_REFUSED,
        "%s with a venue, bar length or type that these files lack. Add that event's "
        "file to the command, or hide the event with `sluice withdraw add` if it is wrong",
        text);
}

static int on_covered(struct stale_scan *s, const struct row_fields *f, struct log_place at)
{
    const struct file_rows *rows = s->plan->rows;
    const struct cover_span *span = cover_find(&rows->cover, f);
    struct row_digest legacy;

    if (span == NULL)
        return CLI_OK;
    uint64_t *row = row_find(rows, f);

    if (row != NULL && (*row & FILE_ROW_MATCHED) == 0) {
        *row |= FILE_ROW_MATCHED;
        return CLI_OK;
    }
    if (digest_map_find(&rows->variants, file_rows_variant(f)) == NULL &&
        !row_legacy_digest(f, true, &legacy))
        return variant_refuse(&rows->cover.series[span->series], f->ns);
    s->plan->events++;
    extent_add(&s->all, f->ns, at);
    extent_add(&s->of_span[span - rows->cover.span], f->ns, at);
    return CLI_OK;
}

/* Notes events outside the cover, and extends the withdrawals over later rows of the same times,
 * which would otherwise come before the rows that are sent again. */
static int on_enclosed(struct stale_scan *s, const struct row_fields *f, struct log_place at)
{
    const struct cover *cover = &s->plan->rows->cover;
    const struct cover_span *span = cover_find(cover, f);

    if (at.index < s->all.first.index)
        return CLI_OK;
    if (span == NULL) {
        s->outside_index = MIN(s->outside_index, at.index);
    } else if (span->has_ties) {
        struct extent *own = &s->of_span[span - cover->span];

        extent_add(&s->all, f->ns, at);
        if (own->first_ns <= f->ns && f->ns <= own->last_ns && at.index > own->last.index)
            own->last = at;
    }
    return CLI_OK;
}

/* Warns if a record with stale events also has the same series outside the cover. That happens if
 * the files are a part of the earlier load, but also if that load had a wrong time zone. */
static int on_neighbour(struct stale_scan *s, const struct row_fields *f, struct log_place at)
{
    const struct cover *cover = &s->plan->rows->cover;
    const uint64_t *place = digest_map_find(&cover->places, cover_series_key(f));
    char time[CLI_TIME_BYTES];

    if (s->has_warned || place == NULL || cover_find(cover, f) != NULL)
        return CLI_OK;
    const struct cover_series *series = &cover->series[*place - 1];

    if ((s->motion.is_forward && f->ns < cover_series_first_ns(cover, series)) ||
        (s->motion.is_backward && f->ns > cover_series_last_ns(cover, series)))
        return CLI_OK;
    s->has_warned = true;
    return cli_error(CLI_OK,
                     "warning: the earlier load also has events outside the files' times, such as "
                     "%s in the record %ju-%ju. They stay; if they are wrong, too, hide them with "
                     "`sluice withdraw add`",
                     cli_time(time, f->ns), (uintmax_t)at.epoch, (uintmax_t)at.index);
}

/* Returns the narrowest scope that has the spans from..end, or only those with stale events. */
static sluice_v1_WithdrawalScope scope_make(const struct stale_scan *s, size_t from, size_t end,
                                            bool only_stale)
{
    const struct cover *cover = &s->plan->rows->cover;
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

static int scope_read(struct stale_scan *s, const sluice_v1_WithdrawalScope *scope)
{
    sluice_v1_QueryRequest q = { .from_ns = scope->from_ns,
                                 .to_ns = scope->to_ns,
                                 .types_count = scope->types_count,
                                 .symbols_count = scope->symbol[0] != '\0' };

    _Static_assert(sizeof q.types >= sizeof scope->types, "admin.options");
    memcpy(q.types, scope->types, sizeof scope->types);
    strcpy(q.symbols[0], scope->symbol);
    return events_read(s, &q);
}

static int on_outside(struct stale_scan *s, const struct row_fields *f, struct log_place at)
{
    if (s->all.first.index <= at.index && at.index <= s->all.last.index &&
        cover_find(&s->plan->rows->cover, f) == NULL)
        cover_add(&s->outside, f, 1);
    return CLI_OK;
}

/* Names the events that keep the plan from using one withdrawal. Only the user knows whether the
 * vendor has dropped them, or the files are only a part of the load. */
static int outside_warn(struct stale_scan *s, const sluice_v1_WithdrawalScope *scope, size_t needed)
{
    char names[NAMED_MAX * (KNOWN_SYMBOL_BYTES + 4)] = "", *end = names;
    uint64_t events = 0;

    s->each = on_outside;
    int rc = scope_read(s, scope);

    for (size_t i = 0; i < s->outside.spans; i++) {
        events += s->outside.span[i].rows;
        if (i < NAMED_MAX)
            end += snprintf(end, KNOWN_SYMBOL_BYTES + 4, "%s\"%s\"", i > 0 ? ", " : "",
                            cover_series_of(&s->outside, i)->symbol);
    }
    utf8_make_plain(names);
    if (rc == CLI_OK) {
        cli_error(CLI_OK,
                  "warning: the files lack %ju stored event%s of %s%s. Keeping them takes %zu "
                  "withdrawals instead of one. If they are right, include their rows in the files. "
                  "If they are wrong, run this, and then repeat the replacement:",
                  (uintmax_t)events, events == 1 ? "" : "s", names,
                  s->outside.spans > NAMED_MAX ? " and others" : "", needed);
        rc = withdrawal_suggest(s, &s->all, scope);
    }
    cover_fini(&s->outside);
    return rc;
}

static int source_plan(struct stale_scan *s, size_t from, size_t end)
{
    sluice_v1_WithdrawalScope scope = scope_make(s, from, end, false);

    s->each = on_covered;
    int rc = scope_read(s, &scope);

    if (rc != CLI_OK || s->all.first.index == 0)
        return rc;
    /* A window whose rows have all changed, as adjusted prices do, differs from a corrected time
     * zone only by how far it has moved. */
    if (!s->plan->has_copies)
        s->motion =
            (struct cover_motion){ .is_forward = scope.to_ns - 1 > s->all.last_ns + ZONE_NS_MAX,
                                   .is_backward = scope.from_ns + ZONE_NS_MAX < s->all.first_ns };
    s->each = on_neighbour;
    rc = records_read(s, s->all.first.index, s->all.first.index)
             ?: records_read(s, s->all.last.index, s->all.last.index);
    scope = scope_make(s, from, end, true);
    s->each = on_enclosed;
    s->outside_index = UINT64_MAX;
    rc = rc ?: scope_read(s, &scope);
    if (rc == CLI_OK && s->outside_index > s->all.last.index) /* L2 */
        return withdrawal_plan(s, &s->all, &scope);
    size_t needed = 0;

    for (size_t i = from; i < end; i++)
        needed += s->of_span[i].first.index > 0;
    if (rc == CLI_OK && needed > FEW_WITHDRAWALS)
        rc = outside_warn(s, &scope, needed) ?: room_check(s->plan, needed);
    for (size_t i = from; rc == CLI_OK && i < end; i++) {
        if (s->of_span[i].first.index == 0)
            continue;
        scope = scope_make(s, i, i + 1, false);
        assert(scope.from_ns <= s->of_span[i].first_ns &&
               s->of_span[i].last_ns < scope.to_ns); /* L2 */
        rc = withdrawal_plan(s, &s->of_span[i], &scope);
    }
    return rc;
}

int stale_plan_cover(struct stale_plan *p)
{
    const struct cover *cover = &p->rows->cover;
    struct extent *of_span = cli_alloc((cover->spans + 1) * sizeof *of_span);
    int rc = CLI_OK;

    for (size_t from = 0, end; rc == CLI_OK && from < cover->spans; from = end) {
        struct stale_scan s = { .plan = p,
                                .source = cover_series_of(cover, from)->source,
                                .of_span = of_span,
                                .motion = p->motion };

        end = cover_source_end(cover, from);
        rc = source_plan(&s, from, end);
    }
    free(of_span);
    return rc;
}

/* --- leftovers -------------------------------------------------------------------------------- */

/* Groups the events by series, and by the spans before them, so that no group encloses a row. */
static int on_leftover(struct stale_scan *s, const struct row_fields *f, struct log_place at)
{
    const struct cover *cover = &s->plan->rows->cover;
    const struct leftovers *l = s->leftovers;
    const uint64_t *place = digest_map_find(&cover->places, cover_series_key(f));
    uint64_t before = 0;
    size_t i = 0;

    if (place != NULL) {
        const struct cover_series *series = &cover->series[*place - 1];

        while (before < series->spans && cover->span[series->span + before].last_ns < f->ns)
            before++;
        if (cover_find(cover, f) != NULL || (s->motion.is_forward && before == 0) ||
            (s->motion.is_backward && before == series->spans))
            return CLI_OK;
    } else if (l->only_series || l->symbol[0] != '\0' || (l->type != 0 && l->type != f->type) ||
               f->ns < l->first_ns || f->ns > l->last_ns) {
        return CLI_OK;
    }
    const uint64_t key = cover_series_key(f) + before * KNOWN_TYPES;

    while (i < s->groups && s->group[i].key != key)
        i++;
    if (i == NAMED_MAX)
        return CLI_OK;
    s->groups = MAX(s->groups, i + 1);
    s->group[i].key = key;
    s->group[i].scope =
        (sluice_v1_WithdrawalScope){ .by_symbol = true, .types_count = 1, .types = { f->type } };
    memcpy(s->group[i].scope.symbol, f->symbol.at, f->symbol.n);
    extent_add(&s->group[i].extent, f->ns, at);
    return CLI_OK;
}

int stale_suggest_leftovers(struct stale_plan *p, const struct leftovers *l)
{
    const struct cover *cover = &p->rows->cover;
    int rc = CLI_OK;

    for (size_t from = 0; from < cover->spans; from = cover_source_end(cover, from)) {
        struct stale_scan s = { .plan = p,
                                .source = cover_series_of(cover, from)->source,
                                .each = on_leftover,
                                .motion = p->motion,
                                .leftovers = l };

        for (size_t i = 0; rc == CLI_OK && i < l->n; i++)
            rc = records_read(&s, l->range[i].first, l->range[i].last);
        for (size_t i = 0; rc == CLI_OK && i < s.groups; i++)
            rc = withdrawal_suggest(&s, &s.group[i].extent, &s.group[i].scope);
    }
    return rc;
}

/* --- other requests --------------------------------------------------------------------------- */

static int on_read_point(void *point, const struct admin_response *r)
{
    return cli_decode(r, ADMIN_BODY_READ_POINT, sluice_v1_ReadPoint_fields, point);
}

int stale_begin(struct stale_plan *p, const uint8_t cluster[16])
{
    const struct admin_request barrier = { .which = ADMIN_READ_POINT, .read_point.barrier = true };
    const sluice_v1_WithdrawRequest list = { .kind = sluice_v1_WithdrawRequest_Kind_LIST,
                                             .while_running = true };
    sluice_v1_ReadPoint point = sluice_v1_ReadPoint_init_zero;
    sluice_v1_StatusResponse *status = cli_alloc(sizeof *status);
    struct withdraw_answer *answer = cli_alloc(sizeof *answer);
    int rc = cli_status(p->admin, status);

    if (rc == CLI_OK && memcmp(status->cluster_id.bytes, cluster, 16) != 0)
        rc =
            cli_error(CLI_USAGE,
                      "the admin interface belongs to another cluster than the address for events");
    rc = rc ?: withdraw_answer_in_turn(p->admin, &barrier, on_read_point, &point);
    rc = rc ?: withdraw_ask(p->admin, &list, answer);
    p->first = answer->head.first_index;
    p->last = point.applied_index;
    p->used = answer->withdrawals_count;
    free(answer);
    free(status);
    return rc;
}

int stale_withdraw(const struct stale_plan *p, bool is_dry_run)
{
    struct withdraw_answer *answer = cli_alloc(sizeof *answer);
    char text[TEXT_BYTES];
    int rc = CLI_OK;

    for (unsigned i = 0; rc == CLI_OK && i < p->n; i++) {
        const sluice_v1_WithdrawRequest r = { .kind = sluice_v1_WithdrawRequest_Kind_ADD,
                                              .has_withdrawal = true,
                                              .withdrawal = p->withdrawal[i],
                                              .while_running = true,
                                              .dry_run = is_dry_run };

        rc = withdraw_ask(p->admin, &r, answer);
        if (rc == CLI_OK)
            cli_error(CLI_OK, "withdrawal %u %s %s%s",
                      answer->withdrawals[0].number + (is_dry_run ? i : 0),
                      is_dry_run ? "would hide" : "hides", withdrawal_text(text, &r.withdrawal),
                      i < p->noted ? ", where these files were loaded with other options" : "");
    }
    free(answer);
    return rc;
}

int stale_id_is_visible(const struct stale_plan *p, const struct row_fields *row, bool *ret)
{
    struct admin_request r = { .which = ADMIN_GET, .get.id.size = (pb_size_t)row->id.n };
    struct admin_response response = { 0 };
    struct admin_client c;

    assert(row->id.n <= sizeof r.get.id.bytes);
    memcpy(r.get.source, row->source.at, row->source.n);
    memcpy(r.get.id.bytes, row->id.at, row->id.n);
    const int rc = cli_ask(&c, p->admin, &r) ?: cli_any_response_to(&c, &r, &response);

    *ret = response.code != ENOENT;
    admin_client_close(&c);
    return rc;
}
