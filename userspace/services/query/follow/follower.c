/*
 * follower.c - the one loop over the committed log, with its handling of cuts, expiry and risk.
 */
#include "query/follow/follower.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/cluster.h"

static void end_scout(struct follower *f)
{
    if (f->scout != NULL)
        risk_lookup_close(&f->scout->risk);
    free(f->scout);
    f->scout = NULL;
}

void follower_fini(struct follower *f)
{
    risk_lookup_close(&f->risk);
    end_scout(f);
}

/* --- record by record ------------------------------------------------------------------------- */

void follower_seek(struct follower *f, const struct record_source *log, uint64_t index)
{
    const uint64_t history = log->history(log->arg);

    if (f->next != index || f->history != history)
        risk_lookup_close(&f->risk);
    f->history = history;
    f->at = (struct ingestion_id){ 0 };
    f->start = f->next = index;
    f->next_slot = f->withdrawal.number = 0;
    f->epoch = f->epoch_from = f->expired = f->tell_at = f->awaited = 0;
    end_scout(f);
    f->ended = false;
    log->expiry(log->arg, &f->expiry);
}

int follower_open_risk(struct follower *f, const struct record_source *log)
{
    if (f->risk != NULL)
        return 0;
    f->scored = 0;
    return log->risk(log->arg, f->next, &f->risk);
}

int follower_read(struct follower *f, const struct record_source *log)
{
    int e = (log->try_get != NULL ? log->try_get : log->get)(log->arg, f->next, &f->record,
                                                             &f->payload);

    if (log->history(log->arg) != f->history)
        return -ESTALE;
    if (e == -EAGAIN || e == -EINPROGRESS)
        return e == -EAGAIN ? 0 : FOLLOWER_WAITS;
    if (e == 0 && f->risk != NULL && f->scored != f->next)
        e = f->risk->take(f->risk, &f->record, f->payload, f->score);
    if (e == 0 && f->record.type == LOG_EVENTS &&
        block_view(&f->view, f->payload, f->record.payload_bytes) < 0)
        e = -EBADMSG;
    if (e < 0) {
        risk_lookup_close(&f->risk);
        return e;
    }
    assert(f->record.index == f->next);
    f->scored = f->next;
    return FOLLOWER_READ;
}

static bool is_seen(const struct follower *f, const struct expiry *x, uint32_t slot)
{
    return expiry_sees(x, f->record.index, f->record.time_ns, f->view.desc[slot].type);
}

bool follower_has_expired(const struct follower *f, uint32_t slot)
{
    return !is_seen(f, &f->expiry, slot);
}

void follower_add_risk(const struct follower *f, struct event_out *event)
{
    assert(f->risk == NULL || f->scored == event->index);
    if (f->risk != NULL && f->score[event->slot] != RISK_UNKNOWN)
        event_out_add_risk(event, f->score[event->slot]);
}

void follower_pass(struct follower *f)
{
    f->next++;
    f->next_slot = 0;
}

/* --- where it starts -------------------------------------------------------------------------- */

static enum follow_code prepare_risk(struct follower *f, const struct record_source *log,
                                     struct follow_fault *ret_fault)
{
    int e = f->wants_risk ? follower_open_risk(f, log) : 0;

    return e == 0 ? FOLLOW_OK : fault_no_risk(ret_fault, e);
}

static enum follow_code history_changed(const struct follower *f, const struct record_source *log,
                                        struct follow_fault *ret)
{
    return fault_log_cut(ret, log, MAX(f->name.epoch, f->at.epoch));
}

/* Ends a start that began in this history. */
static enum follow_code started(struct follower *f, const struct record_source *log,
                                uint64_t history, struct follow_fault *ret_fault)
{
    f->epoch = f->at.epoch;
    return f->history == history ? prepare_risk(f, log, ret_fault)
                                 : history_changed(f, log, ret_fault);
}

/* Checks the position, and goes there. */
static enum follow_code go_after(struct follower *f, const struct record_source *log,
                                 struct ingestion_id at, struct follow_fault *ret_fault)
{
    /* If the beginning moves after this, the first run finds out. */
    const uint64_t history = log->history(log->arg), first = log->first(log->arg);

    if (position_check_reader(log, &at, &f->name, ret_fault) != FOLLOW_OK)
        return ret_fault->code;
    if (at.index < first)
        follower_seek(f, log, first);
    else if (at.slot >= POSITION_RECORD_END)
        follower_seek(f, log, at.index + 1);
    else
        follower_seek(f, log, at.index);
    f->next_slot = f->next == at.index ? at.slot + 1 : 0;
    f->at = at;
    return started(f, log, history, ret_fault);
}

/* May this be the position of a FOLLOW_EXPIRED? It cannot say when that was, and so which of the
 * events after it had expired by then. */
static bool may_be_told(const struct ingestion_id *at, const struct expiry *x)
{
    return at->slot >= POSITION_RECORD_END && at->index >= x->first && x->since_ns_max > 0;
}

/* The scout goes through the records that are old enough to have expired events. Without it, the
 * reader is only told sooner. */
static void start_scout(struct follower *f, const struct record_source *log)
{
    const uint64_t last = log->last(log->arg), old_ns = f->expiry.since_ns_max;
    struct follower *scout = calloc(1, sizeof *scout);

    if (scout == NULL)
        return;
    follower_seek(scout, log, f->next);
    scout->history = f->history;
    scout->last = f->last < last ? f->last : last;
    scout->to_ns = f->to_ns != 0 && f->to_ns < old_ns ? f->to_ns : old_ns;
    scout->counts_expired = true;
    f->scout = scout;
    if (f->wants_risk && follower_open_risk(scout, log) < 0)
        end_scout(f);
}

enum follow_code follower_start_after(struct follower *f, const struct record_source *log,
                                      const struct ingestion_id *at, struct follow_fault *ret_fault)
{
    enum follow_code code = go_after(f, log, *at, ret_fault);

    f->known = (struct expiry){ 0 };
    if (code != FOLLOW_OK || f->counts_expired || f->is_untold || !may_be_told(&f->at, &f->expiry))
        return code;
    start_scout(f, log);
    return code;
}

enum follow_code follower_start_at(struct follower *f, const struct record_source *log,
                                   uint64_t index, struct follow_fault *ret_fault)
{
    const uint64_t history = log->history(log->arg), first = log->first(log->arg);
    const uint64_t last = log->last(log->arg);
    int e = 0;

    if (index < first)
        return fault_pruned(ret_fault, log, first);
    follower_seek(f, log, index);
    f->known = f->expiry;
    if (first > 0 && first <= last && index <= last + 1)
        e = position_before(log, index, &f->at);
    return e == 0 ? started(f, log, history, ret_fault) : fault_unreadable(ret_fault, index - 1, e);
}

enum follow_code follower_start_since(struct follower *f, const struct record_source *log,
                                      uint64_t time_ns, struct follow_fault *ret_fault)
{
    const uint64_t first = log->first(log->arg), last = log->last(log->arg);
    uint64_t index = time_ns == 0 ? first : last + 1;
    int e = 0;

    if (first == 0 || last < first)
        return fault_no_log(ret_fault);
    if (time_ns != 0 && time_ns != UINT64_MAX)
        e = log->since(log->arg, time_ns, &index);
    if (e < 0)
        return fault_unreadable(ret_fault, first, e);
    /* The files in front of the first record may still be there. */
    return follower_start_at(f, log, index < first ? first : index, ret_fault);
}

/* --- event by event --------------------------------------------------------------------------- */

static bool has_missed(const struct follower *f) { return f->expired > 0 && !f->counts_expired; }

static bool must_tell(const struct follower *f) { return has_missed(f) && f->next >= f->tell_at; }

static bool waits_for_scout(const struct follower *f)
{
    return f->scout != NULL && f->next >= f->tell_at;
}

/* The log was cut. The follower goes back to its position, because the records without events that
 * it has passed since may have been replaced by some with events. */
static enum follow_code recheck(struct follower *f, const struct record_source *log,
                                struct follow_fault *ret_fault)
{
    enum follow_code code;

    if (f->at.index == 0) {
        follower_seek(f, log, f->start);
        return prepare_risk(f, log, ret_fault);
    }
    if (has_missed(f)) /* and is not told yet */
        return history_changed(f, log, ret_fault);
    f->name.epoch = f->name.epoch ?: f->at.epoch;
    code = go_after(f, log, f->at, ret_fault);
    return code == FOLLOW_NOT_READY || code == FOLLOW_AHEAD ? history_changed(f, log, ret_fault)
                                                            : code;
}

/* Handles the case that the log begins after the next record. */
static enum follow_code check_beginning(struct follower *f, const struct record_source *log,
                                        struct follow_fault *ret_fault)
{
    log->expiry(log->arg, &f->expiry);
    if (f->next >= f->expiry.first)
        return FOLLOW_OK;
    if (has_missed(f) || !expiry_has_pruned_none(&f->expiry, f->next, f->next_slot))
        return fault_pruned(ret_fault, log, f->expiry.first);
    f->next = f->expiry.first;
    f->next_slot = 0;
    risk_lookup_close(&f->risk);
    return prepare_risk(f, log, ret_fault);
}

static int prepare_event(const struct follower *f, const struct record_source *log, uint32_t slot,
                         struct event_out *ret)
{
    event_out_init(ret, &f->record, &f->view, slot);
    follower_add_risk(f, ret);
    return log->add_score != NULL ? log->add_score(log->arg, ret) : 0;
}

static bool may_be_lost(const struct follower *f, const struct record_source *log, uint64_t entry)
{
    return f->awaits_region && log->safe != NULL && log->safe(log->arg) < entry;
}

bool follower_must_wait(struct follower *f, const struct record_source *log, uint64_t entry)
{
    f->awaited = may_be_lost(f, log, entry) ? entry : 0;
    return f->awaited != 0;
}

/* Offers one event of the record. Returns 0 to go on, or what the receiver has returned. */
static int offer(struct follower *f, const struct record_source *log, const struct receiver *to,
                 uint32_t slot)
{
    const bool has_expired = follower_has_expired(f, slot);
    const struct withdrawal *by = NULL;
    struct event_out event;
    int e =
        has_expired || to->take != NULL ? to->selects(to->arg, f->record.index, &f->view, slot) : 0;

    if (e != 1)
        return e;
    if (f->expiry.withdrawn != NULL)
        by = withdrawn_find_event(f->expiry.withdrawn, f->record.index, f->record.index,
                                  f->view.payload + f->view.desc[slot].offset,
                                  f->view.desc[slot].bytes);
    if (by != NULL && (has_expired || !may_be_lost(f, log, by->entry)))
        return 0;
    if (has_expired && !f->counts_expired && !is_seen(f, &f->known, slot))
        return 0;
    if ((e = prepare_event(f, log, slot, &event)) < 0)
        return e;
    if (to->matches != NULL && (e = to->matches(to->arg, &event)) <= 0)
        return e;
    if (by != NULL)
        return follower_must_wait(f, log, by->entry) ? RECEIVER_PAUSE : 0;
    if (has_expired) {
        f->expired++;
        f->expired_at = f->record.index;
        return 0;
    }
    e = to->take(to->arg, &event);
    if (e == 0 || e == RECEIVER_DONE)
        f->at = (struct ingestion_id){ f->epoch, f->record.index, slot };
    return e;
}

/* Takes the epoch of the record that was read, and returns it. */
static uint64_t note_epoch(struct follower *f)
{
    const uint64_t epoch = f->record.term >> CLUSTER_EPOCH_SHIFT;

    if (epoch != f->epoch) {
        f->epoch_before = f->epoch;
        f->epoch_from = f->record.index;
        f->epoch = epoch;
    }
    return epoch;
}

/* Offers the rest of the record's events. Returns as offer(). */
static int offer_record(struct follower *f, const struct record_source *log,
                        const struct receiver *to)
{
    const uint64_t epoch = note_epoch(f);
    const uint32_t events = f->view.header->events;

    for (; f->next_slot < events; f->next_slot++) {
        int e = offer(f, log, to, f->next_slot);

        if (e != 0)
            return e;
    }
    if (!must_tell(f)) /* otherwise only the fault may lead past the events that have expired */
        f->at = (struct ingestion_id){ epoch, f->record.index, events - 1 };
    return 0;
}

/* Reads the next record that the reader may want. Returns as follower_read(), and 0 at the end. */
static int read_wanted(struct follower *f, const struct record_source *log)
{
    uint64_t next = f->next;
    int e = log->skip != NULL && next <= f->last ? log->skip(log->arg, &next) : 0;

    if (e < 0)
        return e;
    f->next_slot = next == f->next ? f->next_slot : 0;
    f->next = next;
    f->ended = f->next > f->last;
    e = f->ended ? 0 : follower_read(f, log);
    f->ended |= e == FOLLOWER_READ && f->to_ns != 0 && f->record.time_ns >= f->to_ns;
    return f->ended ? 0 : e;
}

/* Passes a record without events. It is a position only for a reader that has none yet: each Ack
 * leads to such a record, which must not lead to another Ack. Returns as offer(). */
static int pass_other_record(struct follower *f)
{
    if (f->stops_at_withdrawals && f->record.type == LOG_SETTING && f->next_slot == 0)
        f->withdrawal = withdrawal_entry_of(f->payload, f->record.payload_bytes);
    if (f->withdrawal.number != 0)
        return RECEIVER_PAUSE;
    if (f->at.index == 0) {
        f->epoch = f->record.term >> CLUSTER_EPOCH_SHIFT;
        f->at = (struct ingestion_id){ f->epoch, f->record.index, 0 };
    }
    return 0;
}

void follower_pass_withdrawal(struct follower *f)
{
    assert(f->withdrawal.number != 0 && f->record.index == f->next);
    f->at = (struct ingestion_id){ note_epoch(f), f->next, 0 };
    f->withdrawal.number = 0;
    follower_pass(f);
}

static enum follow_code run_records(struct follower *f, const struct record_source *log,
                                    const struct receiver *to, unsigned records_max,
                                    struct follow_fault *ret_fault)
{
    const size_t bytes_max = (size_t)records_max * FOLLOWER_BYTES_PER_RECORD;
    size_t bytes = 0;

    for (unsigned n = 0; n < records_max && bytes < bytes_max && !waits_for_scout(f); n++) {
        int e = read_wanted(f, log);

        if (e == -ESTALE)
            return history_changed(f, log, ret_fault);
        if (e < 0 && !f->counts_expired)
            return fault_not_read(ret_fault, f->next, e);
        if (e <= 0)
            return e == 0 ? FOLLOW_OK : fault_unreadable(ret_fault, f->next, e);
        if (e == FOLLOWER_WAITS)
            break;
        bytes += f->record.payload_bytes;
        e = f->record.type == LOG_EVENTS ? offer_record(f, log, to) : pass_other_record(f);
        if (e == PATTERN_OUTDATED) {
            *ret_fault =
                (struct follow_fault){ FOLLOW_INVALID, -EINVAL, .message = PATTERN_OUTDATED_TEXT };
            return FOLLOW_INVALID;
        }
        if (e < 0)
            return fault_unreadable(ret_fault, f->next, e);
        if (e == RECEIVER_PAUSE)
            break;
        if (e == RECEIVER_DONE ? has_missed(f) : must_tell(f)) {
            const struct ingestion_id end = { f->epoch, f->next, POSITION_RECORD_END };

            /* A reader that stops in the midst of the record has not got the rest of it. */
            return fault_expired(ret_fault, e == RECEIVER_DONE ? &f->at : &end, f->expired);
        }
        f->ended = e == RECEIVER_DONE;
        if (f->ended)
            break;
        follower_pass(f);
    }
    return FOLLOW_OK;
}

/* If the scout meets a fault, the follower will find it, too, when it gets there. */
static void run_scout(struct follower *f, const struct record_source *log,
                      const struct receiver *to, unsigned records_max)
{
    const struct receiver filter = { to->arg, to->selects, to->matches, NULL };
    struct follow_fault ignored;
    enum follow_code code;

    f->scout->expiry.withdrawn = f->expiry.withdrawn;
    code = run_records(f->scout, log, &filter, records_max, &ignored);
    f->tell_at = f->scout->expired_at;
    if (code != FOLLOW_OK || f->scout->ended)
        end_scout(f);
}

enum follow_code follower_run(struct follower *f, const struct record_source *log,
                              const struct receiver *to, unsigned records_max,
                              struct follow_fault *ret_fault)
{
    assert(!f->ended);
    if (log->history(log->arg) != f->history && recheck(f, log, ret_fault) != FOLLOW_OK)
        return ret_fault->code;
    f->ended = f->next > f->last;
    if (f->ended)
        return FOLLOW_OK;
    if (check_beginning(f, log, ret_fault) != FOLLOW_OK)
        return ret_fault->code;
    if (waits_for_scout(f))
        run_scout(f, log, to, records_max);
    return run_records(f, log, to, records_max, ret_fault);
}

bool follower_is_due(const struct follower *f, const struct record_source *log)
{
    const uint64_t last = log->last(log->arg);
    const bool waits =
        f->awaited != 0 && f->awaited_last == last && may_be_lost(f, log, f->awaited);

    return !f->ended && ((f->next <= last && !waits) || f->next > f->last ||
                         f->history != log->history(log->arg));
}

bool follower_has_passed(const struct follower *f, const struct record_source *log,
                         const struct ingestion_id *at)
{
    const uint64_t epoch = at->index < f->epoch_from ? f->epoch_before : f->epoch;

    return f->history == log->history(log->arg) && at->epoch == epoch &&
           !position_is_after(at, &f->at);
}
