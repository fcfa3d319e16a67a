/*
 * stale_scan.c - see stale_scan.h.
 */
#include "cli/load/stale_scan.h"

#include <assert.h>
#include <sys/param.h>

#include "query/follow/position.h"

#define READ_MS_MAX 3600000u

struct reading {
    const struct stale_scan *scan;
    stale_each each;
    void *arg;
};

void stale_extent_add(struct stale_extent *x, uint64_t ns, struct log_place at)
{
    if (x->first.index == 0)
        *x = (struct stale_extent){ ns, ns, at, at };
    x->first_ns = MIN(x->first_ns, ns);
    x->last_ns = MAX(x->last_ns, ns);
    x->first = at.index < x->first.index ? at : x->first;
    x->last = at.index > x->last.index ? at : x->last;
}

uint64_t *stale_row_find(const struct file_rows *rows, const struct row_fields *f)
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

static sluice_v1_Withdrawal withdrawal_make(const struct stale_scan *s,
                                            const struct stale_extent *x,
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

int stale_scan_plan(const struct stale_scan *s, const struct stale_extent *x,
                    const sluice_v1_WithdrawalScope *scope)
{
    const int rc = stale_room_check(s->plan, 1);

    if (rc == CLI_OK)
        s->plan->withdrawal[s->plan->n++] = withdrawal_make(s, x, scope);
    return rc;
}

void stale_scan_suggest(const struct stale_scan *s, const struct stale_extent *x,
                        const sluice_v1_WithdrawalScope *scope)
{
    const sluice_v1_Withdrawal w = withdrawal_make(s, x, scope);

    s->plan->suggest(s->plan->arg, &w);
}

/* --- reading ---------------------------------------------------------------------------------- */

static bool is_planned(const struct stale_scan *s, uint64_t index, const struct row_fields *f)
{
    for (unsigned i = 0; i < s->plan->noted; i++) {
        const sluice_v1_Withdrawal *w = &s->plan->withdrawal[i];
        bool has_type = !w->has_scope;

        for (pb_size_t t = 0; t < w->scope.types_count; t++)
            has_type |= w->scope.types[t] == f->type;
        if (w->scope.by_symbol && !row_text_is(f->symbol, w->scope.symbol))
            continue;
        if (has_type && w->first <= index && index <= w->last && strcmp(w->source, s->source) == 0)
            return true;
    }
    return false;
}

static int on_response(void *reading, const struct admin_response *r)
{
    sluice_v1_QueryEnd end = sluice_v1_QueryEnd_init_zero;
    const struct reading *by = reading;
    struct admin_event event;
    struct row_fields f;

    if (r->which != ADMIN_BODY_EVENT) {
        const int rc = cli_decode(r, ADMIN_BODY_QUERY_END, sluice_v1_QueryEnd_fields, &end);

        return end.late || end.full
                   ? cli_error(CLI_REFUSED,
                               "the stored events cannot be read in time; give fewer files at once")
                   : rc;
    }
    if (admin_event_decode(&event, r->body, r->body_bytes) < 0 ||
        !row_fields_read(&f, event.event, event.event_bytes))
        return cli_unreadable();
    return is_planned(by->scan, event.index, &f)
               ? CLI_OK
               : by->each(by->arg, &f, (struct log_place){ event.epoch, event.index });
}

int stale_scan_query(const struct stale_scan *s, const sluice_v1_QueryRequest *query,
                     stale_each each, void *arg)
{
    struct admin_request r = { .which = ADMIN_QUERY, .query = *query };

    strcpy(r.query.sources[r.query.sources_count++], s->source);
    r.query.as_of_index = MIN(query->as_of_index ?: UINT64_MAX, s->plan->last);
    r.query.as_sent = true;
    r.query.timeout_ms = READ_MS_MAX;
    return cli_answers(s->plan->admin, &r, on_response, &(struct reading){ s, each, arg });
}

int stale_scan_records(const struct stale_scan *s, uint64_t first, uint64_t last, stale_each each,
                       void *arg)
{
    sluice_v1_QueryRequest q = { .log_order = true, .as_of_index = last };

    if (first > MAX(s->plan->first, 1)) {
        q.after_index = first - 1;
        q.after_slot = POSITION_RECORD_END;
    }
    return stale_scan_query(s, &q, each, arg);
}
