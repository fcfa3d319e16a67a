/*
 * log_order.c - query_log_order(), for replays too: a receiver of query/follow/follower.h, and a
 * source of records for it. The indexes show which segments and records can be left out and where
 * the others are, and they have the risk scores.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "query/engine/doubt.h"
#include "query/engine/filter.h"
#include "query/engine/selection.h"
#include "query/follow/follower.h"

#define RECORDS_PER_RUN 1024u

struct scan {
    struct run run;
    struct filter filter;
    struct query_place after; /* the last event that was given */
    uint64_t limit;
    int (*each)(void *arg, const struct event_out *event);
    void *arg;
    struct part_list divided[2]; /* the pack and the segment that were read last */
    struct opened opened;        /* part NULL: none is open */
    struct fetch fetch;
    bool has_symbol; /* the open part has events of the wanted symbols */
    void *plain;     /* room for a record without events; NULL until one is read */
    struct follower follower;
};

/* --- the source ------------------------------------------------------------------------------- */

static void close_part(struct scan *s)
{
    if (s->opened.part == NULL)
        return;
    fetch_fini(&s->fetch);
    opened_fini(&s->opened);
    s->opened.part = NULL;
}

static int open_part(struct scan *s, struct part *part)
{
    int e;

    if (s->opened.part == part)
        return 0;
    close_part(s);
    e = opened_init(&s->opened, &s->run, part);
    fetch_init(&s->fetch, part, &s->opened.of, &s->run.buffer);
    e = e ?: opened_error(&s->opened, &s->run, query_has_row(s->run.query, s->opened.index));
    s->has_symbol = e > 0;
    if (e < 0)
        close_part(s);
    return e < 0 ? e : 0;
}

/* The segment or frame of that part that has this record. depth: how often it was divided. */
static int divide(struct scan *s, const struct part *packed, unsigned depth, uint64_t index,
                  struct part **ret)
{
    struct part_list *list = &s->divided[depth];
    int e = 0;

    if (depth == 2) /* its pack was replaced meanwhile */
        return -ENOENT;
    if (list->n == 0 || list->at[0]->first != packed->first) {
        close_part(s);
        parts_put(list);
        e = frames_list(&s->run.frames, &packed->segment, packed->first, packed->next, list);
    }
    if (e == 0)
        *ret = list->at[parts_search(list, index)];
    return e;
}

/* Reads the index's row about a record, and leaves its part open. */
static int read_row(struct scan *s, struct part *part, uint64_t index, struct index_record *ret)
{
    int e = open_part(s, part);

    if (e < 0)
        return e;
    e = index_get_record_next(s->opened.index, &s->fetch.rows, (uint32_t)(index - part->first),
                              ret);
    return opened_error(&s->opened, &s->run, e);
}

static int fetch_error(struct scan *s, int e)
{
    return e < 0 && s->fetch.index_is_bad ? opened_error(&s->opened, &s->run, e) : e;
}

/* The scan skips records without events, so only the check of a position asks for one. */
static int source_get(void *arg, uint64_t index, struct log_record *ret, const void **ret_payload)
{
    struct scan *s = arg;
    const size_t i = parts_search(&s->run.list, index);
    struct part *part = i < s->run.list.n ? s->run.list.at[i] : NULL;
    struct index_record row;
    struct sealed_file file;
    int e = part != NULL && index >= part->first ? 0 : -ENOENT;

    for (unsigned depth = 0; e == 0 && part_has_frames(part); depth++)
        e = divide(s, part, depth, index, &part);
    if (e == 0)
        e = read_row(s, part, index, &row);
    if (e < 0)
        return e;
    if (row.events > 0) {
        e = fetch_record(&s->fetch, parts_dir(s->run.parts), (uint32_t)(index - part->first));
        *ret = s->fetch.record;
        *ret_payload = s->fetch.view.payload;
        return fetch_error(s, e);
    }
    if (s->opened.of.frame != NULL) {
        *ret = s->opened.of.frame->record[index - part->first].record;
        *ret_payload = s->opened.of.frame->record[index - part->first].payload;
        return 0;
    }
    if (s->plain == NULL)
        s->plain = malloc(LOG_RECORD_BYTES_MAX);
    if (s->plain == NULL)
        return -ENOMEM;
    e = sealed_open(&file, parts_dir(s->run.parts), &part->segment);
    if (e < 0)
        return e;
    e = sealed_read_record(&file, row.page * (uint64_t)LOG_ALIGN, index, s->plain, ret,
                           ret_payload);
    sealed_close(&file);
    return e == 0 && ret->type == LOG_EVENTS ? opened_error(&s->opened, &s->run, -EILSEQ) : e;
}

static int source_event(void *arg, uint32_t slot, struct event_out *ret)
{
    struct scan *s = arg;

    return fetch_error(
        s, fetch_event(&s->fetch, parts_dir(s->run.parts), s->fetch.number, slot, 0, ret));
}

/* Moves *index to the part's next record that may have a wanted event, and returns 1, or else to
 * the part's end. */
static int skip_in(struct scan *s, struct part *part, unsigned depth, uint64_t *index)
{
    const struct query *q = s->run.query;
    struct index_record row;
    struct part *inner;
    bool wanted = run_wants(&s->run, part) && !run_leaves_out(&s->run, part);
    int e = 0;

    *index = *index > part->first ? *index : part->first;
    if (wanted && part_has_frames(part) && *index == part->first)
        wanted = !run_excludes(&s->run, part);
    while (wanted && e == 0 && *index < part->next) {
        if (part_has_frames(part)) {
            e = divide(s, part, depth, *index, &inner);
            e = e == 0 ? skip_in(s, inner, depth + 1, index) : e;
        } else if ((e = read_row(s, part, *index, &row)) == 0) {
            wanted = s->has_symbol;
            e = wanted && row.events > 0 && row.time_max >= q->from_ns && row.time_min < q->to_ns;
            *index += e == 0;
        }
    }
    if (e == 0)
        *index = part->next;
    return e;
}

static int source_skip(void *arg, uint64_t *index)
{
    struct scan *s = arg;
    int e = 0;

    for (size_t i = parts_search(&s->run.list, *index); e == 0 && i < s->run.list.n; i++)
        e = skip_in(s, s->run.list.at[i], 0, index);
    return e < 0 ? e : 0;
}

static void source_expiry(void *arg, struct expiry *ret)
{
    const struct expiry *x = ((const struct scan *)arg)->run.query->expiry;

    *ret = x != NULL ? *x : (struct expiry){ 0 };
}

static uint64_t source_first(void *arg)
{
    const struct run *r = &((const struct scan *)arg)->run;
    const uint64_t first = r->list.n > 0 ? r->list.at[0]->first : 1;
    const struct expiry *x = r->query->expiry;

    return x != NULL && x->first > first ? x->first : first;
}

static uint64_t source_last(void *arg)
{
    const struct run *r = &((const struct scan *)arg)->run;

    return r->list.n > 0 ? r->list.at[r->list.n - 1]->next - 1 : 0;
}

/* The parts do not change during a query. */
static uint64_t source_history(void *arg) { return 0; }

static struct record_source source_of(struct scan *s)
{
    return (struct record_source){ .arg = s,
                                   .get = source_get,
                                   .expiry = source_expiry,
                                   .first = source_first,
                                   .last = source_last,
                                   .history = source_history,
                                   .skip = source_skip,
                                   .event = source_event };
}

static void source_close(struct scan *s)
{
    close_part(s);
    parts_put(&s->divided[0]);
    parts_put(&s->divided[1]);
}

bool query_parts_doubt(struct parts *p, uint64_t last, const struct query_cursor *c,
                       struct follow_fault *ret_warning)
{
    const struct query all = { .to_ns = UINT64_MAX, .last = last };
    struct query_result result = { 0 };
    struct scan s = { 0 };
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
    free(s.plain);
    return is_in_doubt && ret_warning->code != FOLLOW_NOT_READY;
}

/* --- the receiver ----------------------------------------------------------------------------- */

static int selects(void *arg, uint64_t index, const struct block_view *view, uint32_t slot)
{
    struct scan *s = arg;
    int e = run_count(&s->run);

    return e < 0 ? e : e > 0 ? RECEIVER_PAUSE : filter_wants(&s->filter, view, slot);
}

static int matches(void *arg, const struct event_out *event)
{
    const struct query *q = ((const struct scan *)arg)->run.query;

    return q->match(q->match_arg, event);
}

static int take(void *arg, const struct event_out *event)
{
    struct scan *s = arg;
    int e;

    s->after = (struct query_place){ event->index, event->slot, event->epoch };
    s->run.result->events++;
    s->run.result->expired = s->follower.expired;
    e = s->each(s->arg, event);
    return e < 0 ? e : e > 0 || s->run.result->events == s->limit ? RECEIVER_DONE : 0;
}

static int follow(struct scan *s)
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
    struct scan s = { .after = after, .limit = limit, .each = each, .arg = arg };
    int e;

    assert(q->from_ns < q->to_ns);
    *ret = (struct query_result){ 0 };
    filter_init(&s.filter, q);
    do {
        e = run_begin(&s.run, p, q, ret);
        s.run.frames.symbols = 0; /* it reads whole records */
        if (e == 0)
            e = follow(&s);
        run_end(&s.run);
    } while (run_again(&s.run, &e));
    free(s.plain);
    return run_result(&s.run, e);
}
