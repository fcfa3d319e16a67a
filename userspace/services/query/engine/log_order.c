/*
 * log_order.c - query_log_order(), for replays too: a receiver of query/follow/follower.h, and a
 * source of records for it. The indexes show which segments and records can be left out and where
 * the others are, and they have the risk scores.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "query/engine/doubt.h"
#include "query/engine/filter.h"
#include "query/engine/records.h"
#include "query/follow/follower.h"

#define RECORDS_PER_RUN 1024u

struct walk {
    struct run run;
    struct filter filter;
    struct query_place after; /* the last event that was given */
    uint64_t limit;
    int (*each)(void *arg, const struct event_out *event);
    void *arg;
    struct record_reader records;
    uint64_t wanted_next; /* the end of the segment that source_skip() has found wanted */
    struct follower follower;
};

/* --- the source ------------------------------------------------------------------------------- */

static int source_get(void *arg, uint64_t index, struct log_record *ret, const void **ret_payload)
{
    return records_get(&((struct walk *)arg)->records, index, ret, ret_payload);
}

static int source_add_score(void *arg, struct event_out *event)
{
    return records_add_score(&((struct walk *)arg)->records, event);
}

/* Moves *index to the next record before `next` that may have a wanted event, and returns 1. */
static int skip_records(struct walk *s, uint64_t next, uint64_t *index)
{
    const struct query *q = s->run.query;

    for (struct record_range r; *index < next; *index = r.next) {
        const int e = records_range(&s->records, *index, &r);

        if (e < 0 || (r.events > 0 && r.time_max >= q->from_ns && r.time_min < q->to_ns))
            return e ?: 1;
    }
    return 0;
}

/* The same for these parts. It first leaves out whole segments. */
static int skip_parts(struct walk *s, const struct part_list *list, uint64_t *index)
{
    struct run *r = &s->run;
    int e = 0;

    for (size_t i = parts_search(list, *index); e == 0 && i < list->n; i++) {
        struct part *part = list->at[i];
        struct part_list segments = { 0 };

        *index = MAX(*index, part->first);
        if (!run_wants(r, part) || run_leaves_out(r, part) || run_excludes(r, part))
            e = 0;
        else if (part_is_segment(part))
            e = skip_records(s, s->wanted_next = part->next, index);
        else
            e = run_list_segments(r, part, *index, UINT64_MAX, &segments)
                    ?: skip_parts(s, &segments, index);
        parts_put(&segments);
        *index = e == 0 ? part->next : *index;
    }
    return e;
}

static int source_skip(void *arg, uint64_t *index)
{
    struct walk *s = arg;

    const int e = skip_records(s, s->wanted_next, index) ?: skip_parts(s, &s->run.list, index);

    return MIN(e, 0);
}

static void source_expiry(void *arg, struct expiry *ret)
{
    const struct expiry *x = ((const struct walk *)arg)->run.query->expiry;

    *ret = x != NULL ? *x : (struct expiry){ 0 };
}

static uint64_t source_first(void *arg)
{
    const struct run *r = &((const struct walk *)arg)->run;
    const uint64_t first = r->list.n > 0 ? r->list.at[0]->first : 1;
    const struct expiry *x = r->query->expiry;

    return x != NULL && x->first > first ? x->first : first;
}

static uint64_t source_last(void *arg)
{
    const struct run *r = &((const struct walk *)arg)->run;

    return r->list.n > 0 ? r->list.at[r->list.n - 1]->next - 1 : 0;
}

/* The parts do not change during a query. */
static uint64_t source_history(void *arg) { return 0; }

static struct record_source source_of(struct walk *s)
{
    s->records.run = &s->run;
    return (struct record_source){ .arg = s,
                                   .get = source_get,
                                   .expiry = source_expiry,
                                   .first = source_first,
                                   .last = source_last,
                                   .history = source_history,
                                   .skip = source_skip,
                                   .add_score = source_add_score };
}

static void source_close(struct walk *s)
{
    record_reader_fini(&s->records);
    s->wanted_next = 0;
}

bool query_parts_doubt(struct parts *p, uint64_t last, const struct query_cursor *c,
                       struct follow_fault *ret_warning)
{
    const struct query all = { .to_ns = UINT64_MAX, .last = last };
    struct query_result result = { 0 };
    struct walk s = { 0 };
    const struct record_source log = source_of(&s);
    bool is_in_doubt = false;

    if (c->after.index == 0 && c->as_of.index == 0)
        return false;
    do {
        if (run_begin(&s.run, p, &all, &result) == 0)
            is_in_doubt = query_cursor_is_in_doubt(&log, c, ret_warning);
        source_close(&s);
        run_end(&s.run);
    } while (run_again(&s.run, &(int){ -EILSEQ })); /* only if an index was damaged */
    return is_in_doubt && ret_warning->code != FOLLOW_NOT_READY;
}

/* --- the receiver ----------------------------------------------------------------------------- */

static int selects(void *arg, uint64_t index, const struct block_view *view, uint32_t slot)
{
    struct walk *s = arg;
    int e = run_count(&s->run);

    return e < 0 ? e : e > 0 ? RECEIVER_PAUSE : filter_wants(&s->filter, view, slot);
}

static int matches(void *arg, const struct event_out *event)
{
    const struct query *q = ((const struct walk *)arg)->run.query;

    return q->match(q->match_arg, event);
}

static int take(void *arg, const struct event_out *event)
{
    struct walk *s = arg;
    int e;

    s->after = (struct query_place){ event->index, event->slot, event->epoch };
    s->run.result->events++;
    s->run.result->expired = s->follower.expired;
    e = s->each(s->arg, event);
    return e < 0 ? e : e > 0 || s->run.result->events == s->limit ? RECEIVER_DONE : 0;
}

static int follow(struct walk *s)
{
    const struct record_source log = source_of(s);
    const struct query *q = s->run.query;
    const struct receiver receiver = { s, selects, q->match != NULL ? matches : NULL, take };
    struct ingestion_id after = { s->after.epoch, s->after.index, s->after.slot };
    struct query_result *result = s->run.result;
    struct follower *f = &s->follower;
    enum follow_code code = FOLLOW_OK;

    *f = (struct follower){ .last = source_last(s), .counts_expired = true };
    f->last = f->last < q->last ? f->last : q->last;
    if (after.index != 0 && after.epoch == 0)
        position_guess_epoch(&log, &after);
    if (after.index != 0)
        code = follower_start_after(f, &log, &after, &result->fault);
    else
        follower_seek(f, &log, q->first > source_first(s) ? q->first : source_first(s));
    f->expired = result->expired; /* up to the last event of an earlier try */
    while (code == FOLLOW_OK && !f->ended && !result->late && !result->full)
        code = follower_run(f, &log, &receiver, RECORDS_PER_RUN, &result->fault);
    if (result->fault.error == -EBADMSG) /* a record that is no block */
        result->fault.error = -EILSEQ;
    if (code == FOLLOW_OK)
        result->expired = f->expired;
    follower_fini(f);
    source_close(s);
    return code == FOLLOW_OK                                ? 0
           : code == FOLLOW_NOT_READY && source_last(s) > 0 ? result->fault.error
                                                            : -ENOENT;
}

int query_log_order(struct parts *p, const struct query *q, uint64_t limit,
                    struct query_place after, int (*each)(void *arg, const struct event_out *event),
                    void *arg, struct query_result *ret)
{
    struct walk s = { .after = after, .limit = limit, .each = each, .arg = arg };
    int e;

    assert(q->from_ns < q->to_ns);
    *ret = (struct query_result){ 0 };
    filter_init(&s.filter, q);
    do {
        e = run_begin(&s.run, p, q, ret);
        if (e == 0)
            e = follow(&s);
        run_end(&s.run);
    } while (run_again(&s.run, &e));
    return run_result(&s.run, e);
}
