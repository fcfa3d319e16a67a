/*
 * recall.c - see recall.h.
 */
#include "query/follow/recall.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/utf8.h"

enum outcome { GOES_ON, NOTICE_IS_FULL, SEARCH_IS_DONE, SEARCH_HAS_FAILED };

static const struct ingestion_id log_end = { .index = UINT64_MAX };

static void end_search(struct recall *r)
{
    if (r->search != NULL)
        follower_fini(r->search);
    free(r->search);
    r->search = NULL;
}

void recall_fini(struct recall *r)
{
    end_search(r);
    free(r->mark);
    r->mark = NULL;
    r->marks = r->marks_room = 0;
    r->list = NULL;
}

/* --- what the reader has read ----------------------------------------------------------------- */

static const struct recall_mark *find_mark(const struct recall *r, uint32_t number)
{
    for (uint32_t i = 0; i < r->marks; i++) {
        if (r->mark[i].number == number)
            return &r->mark[i];
    }
    return NULL;
}

/* Notes that the follower has used this list from that position on. A withdrawal without a mark
 * counts as read to its end, so a lack of memory only causes a needless notice. */
static void add_marks(struct recall *r, const struct withdrawn *list, const struct ingestion_id *at)
{
    for (uint32_t i = 0; list != r->list && i < withdrawn_count(list); i++) {
        const struct withdrawal *w = &list->at[i];

        if (w->last >= at->index && find_mark(r, w->number) == NULL &&
            ALLOC_GROW(r->mark, r->marks_room, r->marks + 1))
            r->mark[r->marks++] = (struct recall_mark){ w->number, *at };
    }
    r->list = list;
}

/* The reader may have the withdrawal's events of this share after past->began, up to the result. */
static struct ingestion_id read_to(const struct recall *r, const struct recall_past *past)
{
    if (!past->is_assigned || past->start.index >= r->entry || past->began_entry > r->entry)
        return past->began;
    if (past->may_have_more)
        return log_end;
    return position_is_after(&r->given_to, &past->start) ? r->given_to : past->start;
}

/* Has the reader read this event of the search's record? Returns 1, 0 or a negative errno. */
static int has_read(const struct recall *r, const struct receiver *to, uint32_t slot)
{
    const struct follower *s = r->search;
    const struct recall_past *past = &r->past[s->view.desc[slot].symbol_hash % r->shares];
    const struct ingestion_id at = { .index = s->record.index, .slot = slot },
                              end = read_to(r, past);
    struct event_out event;

    if (!position_is_after(&at, &past->began) || position_is_after(&at, &end) ||
        (!r->is_member && to->selects(to->arg, at.index, &s->view, slot) != 1))
        return 0;
    if (to->matches == NULL)
        return 1;
    event_out_init(&event, &s->record, &s->view, slot);
    follower_add_risk(s, &event);
    return to->matches(to->arg, &event);
}

/* --- the search ------------------------------------------------------------------------------- */

/* Starts a search in the records that may have events which the reader has read. */
static enum outcome begin_search(struct recall *r, const struct follower *f,
                                 const struct record_source *log)
{
    const struct recall_mark *mark = find_mark(r, f->withdrawal.number);
    uint64_t first = UINT64_MAX, last = 0;
    struct expiry now;

    r->notice = (sluice_v1_Withdrawn){ .number = f->withdrawal.number };
    r->is_span_open = false;
    r->entry = f->next;
    r->given_to = mark != NULL ? mark->at : log_end;
    log->expiry(log->arg, &now);
    r->withdrawal = withdrawn_by_entry(now.withdrawn, f->withdrawal);
    if (r->withdrawal == NULL)
        return SEARCH_IS_DONE;
    for (const struct recall_past *past = r->past; past < r->past + r->shares; past++) {
        const struct ingestion_id end = read_to(r, past);

        if (position_is_after(&end, &past->began)) {
            first = MIN(first, past->began.index);
            last = MAX(last, end.index);
        }
    }
    first = MAX(MAX(first, r->withdrawal->first), now.first);
    last = MIN(last, r->withdrawal->last);
    if (first > last)
        return SEARCH_IS_DONE;
    r->search = calloc(1, sizeof *r->search);
    if (r->search == NULL)
        return SEARCH_HAS_FAILED;
    follower_seek(r->search, log, first);
    r->search->expiry.withdrawn = now.withdrawn;
    r->search->history = f->history;
    r->search->last = last;
    return f->wants_risk && follower_open_risk(r->search, log) < 0 ? SEARCH_HAS_FAILED : GOES_ON;
}

/* An event belongs to the first withdrawal that hides it, so overlapping ones tell of it once. */
static enum outcome look_at_event(struct recall *r, const struct receiver *to, uint32_t slot)
{
    const struct follower *s = r->search;
    const struct block_desc *d = &s->view.desc[slot];
    const uint64_t index = s->record.index;
    const struct withdrawal *by = withdrawn_find_event(s->expiry.withdrawn, index, index,
                                                       s->view.payload + d->offset, d->bytes);
    const int is_read = by == r->withdrawal ? has_read(r, to, slot) : 0;
    sluice_v1_Withdrawn *n = &r->notice;

    r->is_span_open &= by != NULL;
    if (is_read <= 0)
        return is_read < 0 ? SEARCH_HAS_FAILED : GOES_ON;
    if (!r->lists_spans) {
        r->has_notice = true;
        return SEARCH_IS_DONE;
    }
    if (!r->is_span_open && n->spans_count == pb_arraysize(sluice_v1_Withdrawn, spans))
        return NOTICE_IS_FULL;
    if (!r->is_span_open)
        n->spans[n->spans_count++] = (sluice_v1_PositionSpan){ index, slot, index, slot };
    n->spans[n->spans_count - 1].last_index = index;
    n->spans[n->spans_count - 1].last_slot = slot;
    r->is_span_open = true;
    return GOES_ON;
}

static enum outcome look_at_record(struct recall *r, const struct receiver *to)
{
    struct follower *s = r->search;

    for (; s->record.type == LOG_EVENTS && s->next_slot < s->view.header->events; s->next_slot++) {
        const enum outcome outcome = look_at_event(r, to, s->next_slot);

        if (outcome != GOES_ON)
            return outcome;
    }
    follower_pass(s);
    return GOES_ON;
}

static enum outcome search(struct recall *r, const struct record_source *log,
                           const struct receiver *to, unsigned records_max)
{
    const size_t bytes_max = (size_t)records_max * FOLLOWER_BYTES_PER_RECORD;
    struct follower *s = r->search;
    enum outcome outcome = GOES_ON;
    size_t bytes = 0;

    for (unsigned n = 0; outcome == GOES_ON && n < records_max && bytes < bytes_max; n++) {
        if (s->next > s->last)
            return SEARCH_IS_DONE;
        const int e = follower_read(s, log);

        if (e == 0 || e == FOLLOWER_WAITS || e == -ESTALE) /* the next run handles a cut */
            break;
        if (e < 0)
            return SEARCH_HAS_FAILED;
        bytes += s->record.payload_bytes;
        outcome = look_at_record(r, to);
    }
    return outcome;
}

static void write_message(struct recall *r, bool has_failed)
{
    snprintf(r->notice.message, sizeof r->notice.message,
             has_failed ? "withdrawal %" PRIu32 " may hide events of the source \"%s\" that were "
                          "delivered before it, and the node cannot read which"
                        : "withdrawal %" PRIu32 " hides events of the source \"%s\" that were "
                          "delivered before it: see `sluice withdraw list`",
             r->notice.number, r->withdrawal->source);
    utf8_make_plain(r->notice.message);
}

/* Does a piece of the work at a withdrawal's entry. */
static void settle(struct recall *r, struct follower *f, const struct record_source *log,
                   const struct receiver *to, unsigned records_max)
{
    enum outcome outcome = r->search == NULL ? begin_search(r, f, log) : GOES_ON;
    struct expiry now;

    log->expiry(log->arg, &now);
    if (withdrawn_by_entry(now.withdrawn, f->withdrawal) == NULL) { /* it is undone */
        r->notice.spans_count = 0;
        outcome = SEARCH_IS_DONE;
    }
    if (outcome == GOES_ON)
        outcome = search(r, log, to, records_max);
    /* The next search ends where this one has, so the notice is kept. */
    if (outcome == GOES_ON || (r->notice.spans_count > 0 && follower_must_wait(f, log, r->entry)))
        return;
    /* The spans that were found before a failure go first, and the search then tries again. */
    if (outcome == SEARCH_HAS_FAILED && r->notice.spans_count > 0)
        outcome = NOTICE_IS_FULL;
    r->has_notice |= outcome == SEARCH_HAS_FAILED || r->notice.spans_count > 0;
    if (r->has_notice)
        write_message(r, outcome == SEARCH_HAS_FAILED);
    if (outcome == NOTICE_IS_FULL)
        return;
    end_search(r);
    follower_pass_withdrawal(f);
}

enum follow_code recall_run(struct recall *r, struct follower *f, const struct record_source *log,
                            const struct receiver *to, unsigned records_max,
                            struct follow_fault *ret_fault)
{
    const struct ingestion_id before = f->at;

    assert(r->shares >= 1 && r->shares <= RECALL_SHARES_MAX);
    f->awaited = 0;
    f->awaited_last = log->last(log->arg);
    if (r->has_notice) {
        r->has_notice = r->is_span_open = false;
        r->notice.spans_count = 0;
    }
    /* After a failover, another withdrawal may have the number of a mark. */
    if (log->history(log->arg) != f->history) {
        recall_fini(r);
    } else if (f->withdrawal.number != 0) {
        settle(r, f, log, to, records_max);
        return FOLLOW_OK;
    }
    end_search(r);
    const enum follow_code code = follower_run(f, log, to, records_max, ret_fault);

    if (f->stops_at_withdrawals)
        add_marks(r, f->expiry.withdrawn, &before);
    return code;
}
