/*
 * subscription.c - see subscription.h.
 */
#include "serve/subscribe/subscription.h"

#include <assert.h>
#include <errno.h>
#include <pb_encode.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/job/budget.h"
#include "net/heartbeat.h"
#include "query/answer/live.h"
#include "query/engine/filter.h"
#include "query/follow/recall.h"
#include "serve/subscribe/expiry_report.h"
#include "serve/subscribe/fixed_rollback.h"
#include "serve/subscribe/frame_body.h"
#include "store/state/groups.h"

#define CODE(name)           sluice_v1_ErrorCode_ERROR_##name
#define RECORDS_PER_FILL     64u
#define PROGRESS_NS          NS_PER_S /* between two frames without events */
#define ACK_NS               NS_PER_S /* an error waits so long for the Ack of the last frame */
#define RECEIPTED_NS         (2 * NS_PER_S) /* the longest wait for events that have a receipt */
#define EVENT_HEAD_BYTES_MAX 4u             /* tag, and the length of 64 KiB */
#define END_BYTES_MAX        64u            /* position, end and epoch */
#define MISFITS_BYTES_MAX    (sizeof MATCHER_MISFITS_TEXT + 8) /* the warning and its flag */
#define FRAME_EVENTS_DEFAULT 1000u                             /* for a member of a group */
#define FRAME_EVENTS_MAX     4096u

/* The part of a subscription that only the member of a group has. */
struct membership {
    struct assigned_shares shares;
    const struct skipped_events *skipped; /* may be NULL */
    struct expiry expiry_at_open;
    struct sent_reports reports;
    uint32_t frame_events_max;
    uint8_t selected;                      /* the share of the event that was selected last */
    uint8_t event_share[FRAME_EVENTS_MAX]; /* of each event in the frame */
};

struct subscription {
    struct membership *member; /* NULL outside a group */
    struct matcher matcher;
    uint32_t share, shares;
    bool has_name, has_after;
    uint64_t after_epoch;
    struct follower follower;
    struct follow_fault fault; /* it is told after the events in front of it */
    struct fixed_rollback rollback;
    struct recall recall;
    bool warns_of_withdrawals; /* the reader does not know Events.withdrawn */
    bool has_told_misfits;
    struct follow_fault warning; /* about `after` */
    bool is_name_past_doubt;     /* the warning is that of warn_of_moved_name() */
    struct ingestion_id begun;   /* the position after which it began */
    struct ingestion_id given;   /* the last event */
    struct ingestion_id acked;
    struct ingestion_id had;        /* up to here, an earlier connection may still await an Ack */
    uint64_t told_ns;               /* when the last frame was made; 0: none was */
    struct ingestion_id told;       /* in it */
    uint64_t heartbeat_interval_ns; /* 0: no heartbeats */
    uint64_t heartbeat_ns;          /* when the present interval began; 0: none has */
    uint64_t give_up_ns;   /* when it stops waiting for receipted events; 0: it has not waited */
    uint64_t last_at_open; /* the node's last record when the subscription was opened */
    struct body body;
};

/* --- opening ---------------------------------------------------------------------------------- */

static unsigned open_membership(struct subscription *s, const struct record_source *log,
                                const sluice_v1_Subscribe *r, sluice_v1_Error *ret_error)
{
    s->member = calloc(1, sizeof *s->member);
    if (s->member == NULL)
        return subscription_fail(ret_error, CODE(NOT_READY), "no memory for the subscription");
    s->shares = r->shares ?: GROUP_SHARES_DEFAULT;
    s->member->frame_events_max =
        MIN(r->group.frame_events ?: FRAME_EVENTS_DEFAULT, FRAME_EVENTS_MAX);
    log->expiry(log->arg, &s->member->expiry_at_open);
    return 0;
}

static unsigned open_pattern(struct subscription *s, const struct record_source *log,
                             const char *text, sluice_v1_Error *ret_error)
{
    const bool knows_types = log->knows_types == NULL || log->knows_types(log->arg);
    char error[MATCHER_ERROR_BYTES];
    const int e = matcher_init(&s->matcher, text, error);

    if (e == -ENOMEM)
        return subscription_fail(ret_error, CODE(NOT_READY), "no memory for the pattern");
    if (e < 0 && !knows_types)
        return subscription_fail(ret_error, CODE(NOT_READY),
                                 "this node may lack a new schema, and cannot take %s", error);
    s->follower.wants_risk = matcher_asks_for_risk(&s->matcher);
    return e == 0 ? 0 : subscription_fail(ret_error, CODE(SUBSCRIPTION), "%s", error);
}

/* Such a node would take its last applied record for "now", or for the record of any later time. */
static unsigned fail_unconfirmed(sluice_v1_Error *ret_error)
{
    return subscription_fail(
        ret_error, CODE(NOT_READY),
        "this node has restarted, and no leader has confirmed the end of its log yet");
}

/* A rollback would not help here: the name does not deliver those events again, and the consumer
 * might drop what a spare has stored. So the consumer only gets a warning. */
static void warn_of_moved_name(struct subscription *s, const struct record_source *log)
{
    char text[POSITION_TEXT_BYTES];
    struct ingestion_id certain;

    s->is_name_past_doubt = position_name_hides_doubt(log, &s->begun, &s->follower.name, &certain);
    if (!s->is_name_past_doubt)
        return;
    s->warning = (struct follow_fault){ .code = FOLLOW_TAKEN_BACK, .resume = certain };
    snprintf(s->warning.message, sizeof s->warning.message,
             "a forced failover may have replaced events that you read before it, and the name "
             "has moved on since: compare your events after %s with the log",
             position_text(text, &certain));
}

static unsigned open_place(struct subscription *s, const struct record_source *log,
                           const sluice_v1_Subscribe *r, sluice_v1_Error *ret_error)
{
    struct follower *f = &s->follower;
    const uint64_t awaited = live_awaited(log, 0); /* first, so that `last` covers it if it is 0 */
    const uint64_t last = log->last(log->arg);
    /* An epoch that is too early only takes a reader back without need. */
    const uint64_t epoch = position_last_epoch(log);
    const bool is_unconfirmed = last > 0 && live_lacks_inherited(log, last);

    if (is_unconfirmed && r->to_now)
        return fail_unconfirmed(ret_error);
    f->name.epoch = s->after_epoch = r->after_epoch;
    f->last = r->to_now ? MAX(last, awaited) : UINT64_MAX;
    s->last_at_open = last;
    f->to_ns = r->to_time_ns;
    snprintf(f->name.text, sizeof f->name.text, "%s", r->name);
    f->name.share = r->share;
    if (!s->has_after) {
        (void)follower_start_since(
            f, log, r->from_first || r->from_time_ns != 0 ? r->from_time_ns : UINT64_MAX,
            &s->fault);
        s->begun = f->at;
    } else if (ingestion_id_parse(&s->begun, r->after) < 0) {
        return subscription_fail(ret_error, CODE(SUBSCRIPTION),
                                 "a position is <epoch>-<index>-<slot>");
    } else {
        if (follower_start_after(f, log, &s->begun, &s->fault) == FOLLOW_OK && r->after_epoch == 0)
            (void)position_is_in_doubt(log, &s->begun, &f->name, &s->warning);
        if (s->fault.code == FOLLOW_OK || s->fault.code == FOLLOW_PRUNED)
            warn_of_moved_name(s, log);
    }
    f->name.epoch = epoch;
    if (s->has_after && s->has_name && s->fault.code == FOLLOW_PRUNED)
        return 0; /* the name may be further on */
    if (is_unconfirmed && !s->has_after && !r->from_first && f->start > last)
        return fail_unconfirmed(ret_error);
    return subscription_tell_fault(&s->fault, ret_error);
}

/* For a subscription that has its place. A member's past comes with each assignment. */
static void open_recall(struct subscription *s, const sluice_v1_Subscribe *r)
{
    static_assert(RECALL_SHARES_MAX == POSITIONS_SHARES_MAX, "each share has a past");
    s->follower.stops_at_withdrawals =
        r->on_withdrawal != sluice_v1_OnWithdrawal_ON_WITHDRAWAL_IGNORE;
    s->warns_of_withdrawals = r->on_withdrawal == sluice_v1_OnWithdrawal_ON_WITHDRAWAL_WARN;
    s->recall.lists_spans = r->on_withdrawal == sluice_v1_OnWithdrawal_ON_WITHDRAWAL_UNDO;
    s->follower.awaits_region = s->recall.lists_spans;
    s->recall.is_member = s->member != NULL;
    s->recall.shares = s->member != NULL ? s->shares : 1;
    s->recall.past[0] = (struct recall_past){ .is_assigned = true, .start = s->begun };
    if (!s->has_after)
        s->recall.past[0].began = s->begun;
}

unsigned subscription_open(struct subscription **ret, const struct record_source *log,
                           const sluice_v1_Subscribe *request, sluice_v1_Error *ret_error)
{
    const char *wrong = request_check(request);
    struct subscription *s;
    unsigned code;

    *ret_error = (sluice_v1_Error)sluice_v1_Error_init_zero;
    if (budget_is_spent(0)) {
        budget_count_refusal(BUDGET_DOWNLOADS);
        return subscription_fail(ret_error, CODE(NOT_READY), BUDGET_REFUSAL);
    }
    if (wrong != NULL)
        return subscription_fail(ret_error, CODE(SUBSCRIPTION), "%s", wrong);
    s = calloc(1, sizeof *s);
    if (s == NULL)
        return subscription_fail(ret_error, CODE(NOT_READY), "no memory for the subscription");
    s->share = request->share;
    s->shares = request->shares;
    s->heartbeat_interval_ns = heartbeat_interval_ns(request->heartbeat_ms);
    s->has_name = request->name[0] != '\0';
    s->has_after = request->after[0] != '\0';
    code = request->has_group ? open_membership(s, log, request, ret_error) : 0;
    if (code == 0)
        code = open_pattern(s, log, request->pattern, ret_error);
    if (code == 0)
        code = open_place(s, log, request, ret_error);
    if (code != 0) {
        subscription_close(s);
        return code;
    }
    open_recall(s, request);
    *ret = s;
    return 0;
}

void subscription_begun(const struct subscription *s, struct ingestion_id *ret) { *ret = s->begun; }

const struct follow_fault *subscription_warning(const struct subscription *s)
{
    return s->warning.code != FOLLOW_OK ? &s->warning : NULL;
}

static void say_forgotten(struct follow_fault *fault, const struct ingestion_id *at)
{
    char was[POSITION_TEXT_BYTES], is[POSITION_TEXT_BYTES];

    position_text(is, &fault->resume);
    if (at->index == 0)
        snprintf(fault->message, sizeof fault->message,
                 "the log has forgotten its first events, which this subscription had not "
                 "acknowledged: it continues after %s",
                 is);
    else
        snprintf(fault->message, sizeof fault->message,
                 "the log has forgotten events after %s, where this subscription was: it "
                 "continues after %s",
                 position_text(was, at), is);
}

/* A program that has had the name all the time knows best what it has: it may have undone events
 * that it had acknowledged. */
static void start_at_name(struct subscription *s, const struct record_source *log,
                          const struct subscription_name *name)
{
    const uint64_t epoch = s->follower.name.epoch;
    struct ingestion_id at = name->at, last;
    bool stays = name->continued ? s->has_after : name->is_new && position_is_same(&at, &s->begun);

    if (stays && position_is_after(&s->begun, &at))
        s->had = s->begun;
    if (stays && s->fault.code == FOLLOW_OK)
        return;
    if (stays)
        at = s->begun;
    /* An Ack may name a slot after the last one of its record. */
    if (at.slot < POSITION_RECORD_END && at.index >= log->first(log->arg) &&
        position_of_record(log, at.index, &last) == 0 && at.slot > last.slot)
        at.slot = last.slot;
    s->begun = at;
    s->fault.code = FOLLOW_OK;
    if (!s->is_name_past_doubt)
        s->warning.code = FOLLOW_OK;
    s->follower.name.epoch = stays ? s->after_epoch : epoch;
    if (follower_start_after(&s->follower, log, &at, &s->fault) == FOLLOW_PRUNED &&
        s->fault.cause == FOLLOW_CAUSE_NONE)
        say_forgotten(&s->fault, &at);
    s->follower.name.epoch = epoch;
}

unsigned subscription_resume(struct subscription *s, const struct record_source *log,
                             const struct subscription_name *name, sluice_v1_Error *ret_error)
{
    const struct ingestion_id after = s->has_after ? s->begun : (struct ingestion_id){ 0 };
    const struct fixed_reader reader = { name->rollback_epoch, name->at, after, s->after_epoch,
                                         name->has_lost_grant };

    s->follower.name.epoch = MAX(s->follower.name.epoch, name->epoch); /* a failover meanwhile */
    start_at_name(s, log, name);
    if (!name->is_new || !position_is_same(&name->at, &s->recall.past[0].start))
        s->recall.past[0] = (struct recall_past){
            .is_assigned = true,
            .may_have_more = s->recall.lists_spans && !(name->continued && s->has_after),
            .start = position_is_after(&after, &s->begun) ? after : s->begun,
        };
    if (name->rollback_epoch != 0)
        fixed_rollback_plan(&s->rollback, log, &reader, &s->follower, &s->fault);
    fixed_rollback_check(&s->rollback, &s->follower, &s->begun, &s->fault);
    if (name->is_new && !s->has_after && s->follower.name.epoch > 1)
        fixed_rollback_warn_of_new_name(&s->warning);
    return subscription_tell_fault(&s->fault, ret_error);
}

/* A consumer that has got events may have exited without reading the error behind them. */
uint64_t subscription_told_epoch(const struct subscription *s)
{
    const bool is_told_first = s->rollback.parting.index != 0 && !s->has_after &&
                               s->fault.code == FOLLOW_TAKEN_BACK && s->given.index == 0;

    return s->rollback.is_known || is_told_first ? s->follower.name.epoch : 0;
}

/* Is a position between the start and the last frame one of this log? A member's follower restarts
 * after missed events, and then no longer knows the epochs that it has passed. */
static bool has_passed(const struct subscription *s, const struct record_source *log,
                       const struct ingestion_id *at)
{
    struct follow_fault fault;

    if (follower_has_passed(&s->follower, log, at))
        return true;
    return s->member != NULL && s->follower.history == log->history(log->arg) &&
           (position_check(log, at, &fault) == FOLLOW_OK || fault.code == FOLLOW_PRUNED);
}

bool subscription_ack(struct subscription *s, const struct record_source *log,
                      const struct ingestion_id *at)
{
    if (s->told_ns == 0 || position_is_after(&s->begun, at) || position_is_after(at, &s->told) ||
        !has_passed(s, log, at))
        return false;
    s->acked = *at;
    return true;
}

bool subscription_has_ended(const struct subscription *s)
{
    return s->member == NULL && s->follower.ended && s->fault.code == FOLLOW_OK;
}

/* Has the program of a name yet to acknowledge events of this connection or an earlier one? */
static bool owes_ack(const struct subscription *s)
{
    return s->has_name &&
           (position_is_after(&s->given, &s->acked) || position_is_after(&s->had, &s->acked));
}

bool subscription_is_over(const struct subscription *s)
{
    return subscription_has_ended(s) && !owes_ack(s);
}

bool subscription_end(const struct subscription *s, const struct record_source *log,
                      struct ingestion_id *ret)
{
    *ret = s->told;
    return s->told.index != 0 && follower_has_passed(&s->follower, log, &s->told);
}

/* Events in front of expired ones are still in the log, so the name stays until the program has
 * dealt with them. A rollback waits too, because its error ends the connection. */
static bool waits_for_ack(const struct subscription *s)
{
    const bool is_rollback = s->fault.code == FOLLOW_TAKEN_BACK && s->rollback.parting.index != 0;

    return (s->fault.code == FOLLOW_EXPIRED || is_rollback) && owes_ack(s);
}

bool subscription_skips(const struct subscription *s, struct ingestion_id *ret_to)
{
    *ret_to = s->fault.resume;
    return (s->fault.code == FOLLOW_PRUNED || s->fault.code == FOLLOW_EXPIRED) && !waits_for_ack(s);
}

void subscription_close(struct subscription *s)
{
    if (s == NULL)
        return;
    matcher_fini(&s->matcher);
    recall_fini(&s->recall);
    follower_fini(&s->follower);
    free(s->member);
    free(s);
}

/* --- events ----------------------------------------------------------------------------------- */

/* Avoids the division for a power of two, which saves about 5% of the time for each event. */
static uint32_t share_of(const struct subscription *s, const struct block_desc *event)
{
    return powerof2(s->shares) ? event->symbol_hash & (s->shares - 1)
                               : event->symbol_hash % s->shares;
}

static int selects(void *arg, uint64_t index, const struct block_view *view, uint32_t slot)
{
    const struct subscription *s = arg;

    return s->shares <= 1 || share_of(s, &view->desc[slot]) == s->share;
}

static int matches(void *arg, const struct event_out *event)
{
    return matcher_matches(&((struct subscription *)arg)->matcher, event);
}

static int take(void *arg, const struct event_out *event)
{
    struct subscription *s = arg;
    struct body *b = &s->body;
    size_t bytes = event_out_bytes(event);

    if ((size_t)(b->end - b->at) < EVENT_HEAD_BYTES_MAX + bytes)
        return RECEIVER_PAUSE;
    put_tag(b, sluice_v1_Events_events_tag, WIRE_LENGTH);
    put_varint(b, bytes);
    event_out_write(event, b->at);
    b->at += bytes;
    b->events++;
    s->given = (struct ingestion_id){ event->epoch, event->index, event->slot };
    return 0;
}

/* Has the event expired, and has its share been told so? */
static bool is_reported(const struct subscription *s, const struct block_view *view, uint32_t slot)
{
    const sluice_v1_ExpiryReport *r = &s->member->shares.reported[s->member->selected];

    return expiry_report_covers(r, s->follower.record.time_ns, view->desc[slot].type) &&
           follower_has_expired(&s->follower, slot);
}

/* One follower reads from the earliest start, so each share skips the events up to its own. */
static int selects_assigned(void *arg, uint64_t index, const struct block_view *view, uint32_t slot)
{
    const struct subscription *s = arg;
    const struct ingestion_id event = { .index = index, .slot = slot };
    struct membership *m = s->member;

    m->selected = (uint8_t)share_of(s, &view->desc[slot]);
    return (m->shares.mask & share_bit(m->selected)) != 0 &&
           position_is_after(&event, &m->shares.after[m->selected]) && !is_reported(s, view, slot);
}

/* Has the follower just passed expired events that no report covers? The member is told before
 * it gets a later event, whose commit would hide the loss from the share's next holder. */
static bool has_unreported(const struct subscription *s) { return s->follower.expired > 0; }

static bool is_skipped(const struct membership *m, const struct event_out *event)
{
    const uint64_t *skips = m->skipped != NULL ? m->skipped->of[m->selected] : NULL;

    for (size_t i = 0; skips != NULL && i < GROUP_SKIPS_MAX && skips[i] != 0; i++) {
        if (skips[i] == skip_of(event->index, event->slot))
            return true;
    }
    return false;
}

/* A skipped event ends the frame, whose commit then frees the skip's place in the share. */
static int take_assigned(void *arg, const struct event_out *event)
{
    struct subscription *s = arg;
    struct membership *m = s->member;

    if (s->body.events == m->frame_events_max || has_unreported(s))
        return RECEIVER_PAUSE;
    if (is_skipped(m, event)) {
        s->body.has_skipped = true;
        return 0;
    }
    m->event_share[s->body.events] = m->selected;
    if (s->body.has_skipped || take(arg, event) == RECEIVER_PAUSE)
        return RECEIVER_PAUSE;
    s->body.shares |= share_bit(m->selected);
    return 0;
}

/* A name stays in front of the withdrawal until its reader has undone the results. */
static void put_notice(struct subscription *s)
{
    struct body *b = &s->body;
    pb_ostream_t out = pb_ostream_from_buffer(b->at, (size_t)(b->end - b->at));
    const bool fits = pb_encode_tag(&out, PB_WT_STRING, sluice_v1_Events_withdrawn_tag) &&
                      pb_encode_submessage(&out, sluice_v1_Withdrawn_fields, &s->recall.notice);

    assert(fits && b->events == 0);
    b->at += out.bytes_written;
    b->has_spans = s->recall.notice.spans_count > 0;
    if (b->has_spans)
        s->given = s->follower.at;
    if (s->warns_of_withdrawals)
        put_text(b, sluice_v1_Events_warning_tag, s->recall.notice.message);
}

/* Warns once that the pattern may have left out events. Returns whether this frame does so. */
static bool put_misfits(struct subscription *s)
{
    if (!s->matcher.has_misfits || s->has_told_misfits)
        return false;
    put_text(&s->body, sluice_v1_Events_warning_tag, MATCHER_MISFITS_TEXT);
    put_tag(&s->body, sluice_v1_Events_has_misfits_tag, WIRE_VARINT);
    put_varint(&s->body, 1);
    s->has_told_misfits = true;
    return true;
}

static void put_end(struct subscription *s)
{
    char position[POSITION_TEXT_BYTES];
    struct body *b = &s->body;

    if (s->member != NULL && b->events > 0) {
        put_tag(b, sluice_v1_Events_event_shares_tag, WIRE_LENGTH);
        put_varint(b, b->events);
        b->at = mempcpy(b->at, s->member->event_share, b->events);
    }
    if (s->follower.at.index != 0)
        put_text(b, sluice_v1_Events_position_tag, position_text(position, &s->follower.at));
    if (subscription_has_ended(s)) {
        put_tag(b, sluice_v1_Events_end_tag, WIRE_VARINT);
        put_varint(b, 1);
    }
    put_tag(b, sluice_v1_Events_epoch_tag, WIRE_VARINT);
    put_varint(b, MAX(s->follower.name.epoch, s->follower.at.epoch));
}

/* Is a frame without events due, which tells the position? */
static bool is_progress_due(const struct subscription *s, uint64_t now_ns)
{
    return s->told_ns == 0 ||
           (position_is_after(&s->follower.at, &s->told) && now_ns - s->told_ns >= PROGRESS_NS);
}

static bool is_fault_due(const struct subscription *s, uint64_t now_ns)
{
    return !waits_for_ack(s) || now_ns - s->told_ns >= ACK_NS;
}

/* A subscription "to now" ends at this node's last record, often before its first heartbeat. */
static bool ends_at_stale_node(const struct subscription *s, const struct record_source *log,
                               uint64_t now_ns)
{
    const sluice_v1_Freshness node = record_source_freshness(log, now_ns);

    return s->member == NULL && s->follower.last != UINT64_MAX && node.lag_ms != UINT64_MAX &&
           heartbeat_is_stale(&node);
}

/* A follower passes on receipts before it has applied their events. A subscription "to now"
 * includes those events, so its first frame waits for them. */
static bool lacks_receipted(const struct subscription *s, const struct record_source *log)
{
    return s->told_ns == 0 && s->fault.code == FOLLOW_OK && s->follower.last != UINT64_MAX &&
           s->follower.last > log->last(log->arg);
}

/* An error has no epoch. With its old one, the program would be taken back from the position that
 * the error gives, and get the same error again. So a frame goes first, also for a warning. */
static bool owes_epoch(const struct subscription *s)
{
    return (s->fault.code == FOLLOW_PRUNED || s->fault.code == FOLLOW_EXPIRED) && s->told_ns == 0 &&
           (s->warning.code != FOLLOW_OK ||
            (s->after_epoch != 0 && s->after_epoch < s->follower.name.epoch));
}

bool subscription_is_due(const struct subscription *s, const struct record_source *log,
                         uint64_t now_ns)
{
    if (s->fault.code != FOLLOW_OK)
        return is_fault_due(s, now_ns);
    if (lacks_receipted(s, log))
        return now_ns >= s->give_up_ns;
    return !s->follower.ended && (follower_is_due(&s->follower, log) || is_progress_due(s, now_ns));
}

unsigned subscription_fill(struct subscription *s, const struct record_source *log, uint64_t now_ns,
                           uint8_t *to, size_t room, size_t *ret_bytes, sluice_v1_Error *ret_error)
{
    const struct receiver receiver = { .arg = s,
                                       .selects = s->member != NULL ? selects_assigned : selects,
                                       .matches = s->matcher.pattern != NULL ? matches : NULL,
                                       .take = s->member != NULL ? take_assigned : take };

    assert(room >= SUBSCRIPTION_ROOM_MIN && !subscription_has_ended(s));
    *ret_bytes = 0;
    /* A node that is far behind would wait in vain. It serves what it has, with a warning. */
    if (lacks_receipted(s, log) && ends_at_stale_node(s, log, now_ns))
        s->follower.last = s->last_at_open;
    if (lacks_receipted(s, log)) {
        s->give_up_ns = s->give_up_ns ?: now_ns + RECEIPTED_NS;
        if (now_ns < s->give_up_ns)
            return 0;
        return subscription_fail(
            ret_error, CODE(NOT_READY),
            "this node does not have the newest events yet, so it cannot read up to now");
    }
    s->body = (struct body){ .at = to, .end = to + room - END_BYTES_MAX - MISFITS_BYTES_MAX };
    if (s->member != NULL)
        s->body.end -= EVENT_HEAD_BYTES_MAX + FRAME_EVENTS_MAX; /* for the events' shares */
    if (s->told_ns == 0 && s->warning.code != FOLLOW_OK)
        put_text(&s->body, sluice_v1_Events_warning_tag, s->warning.message);
    else if (s->told_ns == 0 && ends_at_stale_node(s, log, now_ns))
        put_text(&s->body, sluice_v1_Events_warning_tag,
                 "this node is behind its cluster, so the subscription may lack the newest events");
    if (s->matcher.pattern != NULL)
        s->matcher.type_name = log->type_names(log->arg);
    /* A frame has only one warning, so a pattern that may cause another waits for the next. */
    if (s->fault.code == FOLLOW_OK && (s->body.at == to || !s->matcher.reads_bodies))
        (void)recall_run(&s->recall, &s->follower, log, &receiver, RECORDS_PER_FILL, &s->fault);
    const bool has_notice = s->fault.code == FOLLOW_OK && s->recall.has_notice;
    const bool is_empty = !put_misfits(s) && s->body.events == 0;

    if (has_notice)
        put_notice(s);
    fixed_rollback_check(&s->rollback, &s->follower, s->told_ns != 0 ? &s->told : &s->begun,
                         &s->fault);
    if (is_empty && s->fault.code != FOLLOW_OK && !owes_epoch(s))
        return is_fault_due(s, now_ns) ? subscription_tell_fault(&s->fault, ret_error) : 0;
    if (is_empty && !has_notice && !s->follower.ended && !is_progress_due(s, now_ns))
        return 0;
    if (subscription_has_caught_up(s))
        s->follower.at = s->member->shares.until;
    put_end(s);
    subscription_start_heartbeats(s, now_ns);
    s->told_ns = now_ns;
    s->told = s->follower.at;
    *ret_bytes = (size_t)(s->body.at - to);
    return 0;
}

void subscription_start_heartbeats(struct subscription *s, uint64_t now_ns)
{
    s->heartbeat_ns = s->heartbeat_ns ?: now_ns;
}

bool subscription_heartbeat_is_due(const struct subscription *s, uint64_t now_ns)
{
    return s->heartbeat_interval_ns != 0 && s->heartbeat_ns != 0 &&
           now_ns >= s->heartbeat_ns + s->heartbeat_interval_ns;
}

size_t subscription_heartbeat(struct subscription *s, const struct record_source *log,
                              uint64_t now_ns, uint8_t *to, size_t room)
{
    sluice_v1_Events frame = { .end = subscription_has_ended(s),
                               .has_heartbeat = true,
                               .heartbeat = record_source_freshness(log, now_ns) };
    pb_ostream_t out = pb_ostream_from_buffer(to, room);
    bool fits;

    if (s->told_ns != 0)
        frame.epoch = MAX(s->follower.name.epoch, s->told.epoch);
    if (s->told.index != 0)
        position_text(frame.position, &s->told);
    fits = pb_encode(&out, sluice_v1_Events_fields, &frame);
    assert(fits);
    s->heartbeat_ns = now_ns;
    return out.bytes_written;
}

/* --- members of groups ------------------------------------------------------------------------ */

static void keep_expiry_at_open(struct subscription *s)
{
    if (s->member->shares.is_new)
        s->follower.known = s->member->expiry_at_open;
}

void subscription_assign(struct subscription *s, const struct record_source *log,
                         const struct assigned_shares *shares)
{
    struct subscription_name earliest = { .at.index = UINT64_MAX };

    assert(s->member != NULL && shares->mask != 0);
    recall_fini(&s->recall);
    for (uint32_t k = 0; k < s->shares; k++) {
        const bool is_assigned = (shares->mask & share_bit(k)) != 0;

        s->recall.past[k] = (struct recall_past){ .is_assigned = is_assigned,
                                                  .may_have_more = s->recall.lists_spans,
                                                  .began = shares->began[k],
                                                  .start = shares->after[k],
                                                  .began_entry = shares->began_entry };
        if (is_assigned && position_is_after(&earliest.at, &shares->after[k]))
            earliest.at = shares->after[k];
    }
    s->member->shares = *shares;
    s->given = s->acked = s->told = (struct ingestion_id){ 0 };
    s->told_ns = 0;
    s->member->reports = (struct sent_reports){ 0 };
    s->follower.is_untold = true; /* the shares' reports take the place of the scout */
    s->follower.last = shares->until.index ?: UINT64_MAX;
    start_at_name(s, log, &earliest); /* subscription_fill() reports a fault */
    keep_expiry_at_open(s);
}

void subscription_leave_out(struct subscription *s, const struct skipped_events *skipped)
{
    s->member->skipped = skipped;
}

bool subscription_frame_is_work(const struct subscription *s)
{
    return s->body.events > 0 || s->body.has_spans;
}

uint64_t subscription_frame_shares(const struct subscription *s) { return s->body.shares; }

bool subscription_has_caught_up(const struct subscription *s)
{
    return s->member != NULL && s->follower.ended && s->fault.code == FOLLOW_OK;
}

bool subscription_has_missed(const struct subscription *s)
{
    if (s->fault.code != FOLLOW_OK)
        return s->fault.code == FOLLOW_PRUNED || s->fault.code == FOLLOW_EXPIRED;
    return has_unreported(s);
}

const sluice_v1_ExpiryReport *subscription_acked_report(const struct subscription *s)
{
    return expiry_report_acked(&s->member->reports, &s->acked);
}

void subscription_pass_missed(struct subscription *s, const struct record_source *log,
                              uint64_t now_ns, sluice_v1_Events *frame)
{
    struct assigned_shares *assigned = &s->member->shares;
    sluice_v1_Missed *missed = &frame->missed;
    struct follower *f = &s->follower;

    if (s->fault.code == FOLLOW_OK) {
        const struct ingestion_id paused = { f->epoch, f->next, f->next_slot - 1 };

        (void)fault_expired(&s->fault, f->next_slot > 0 ? &paused : &f->at, f->expired);
    }
    const bool is_at_end =
        assigned->until.index != 0 && !position_is_after(&assigned->until, &s->fault.resume);
    const struct sent_report report = { s->fault.resume, expiry_report_make(f, log, &s->fault) };
    const bool has_range = report.range.before_ns != 0;

    if (has_range)
        expiry_report_sent(&s->member->reports, &report, &s->acked);
    for (uint32_t k = 0; has_range && k < s->shares; k++)
        assigned->reported[k] = report.range;
    if (is_at_end)
        s->fault.resume = assigned->until;
    frame->has_missed = true;
    snprintf(missed->message, sizeof missed->message, "%s", s->fault.message);
    /* A report of expired events also stands for later ones, which may be of any share. */
    for (uint32_t k = 0; k < s->shares; k++) {
        if ((assigned->mask & share_bit(k)) != 0 &&
            (s->fault.code == FOLLOW_EXPIRED || has_range ||
             position_is_after(&s->fault.resume, &assigned->after[k])))
            missed->shares.bytes[missed->shares.size++] = (uint8_t)k;
    }
    s->told = s->fault.resume;
    s->told_ns = now_ns;
    position_text(frame->position, &s->told);
    s->fault.code = FOLLOW_OK;
    f->expired = 0;
    f->ended = is_at_end;
    if (!is_at_end)
        (void)follower_start_after(f, log, &s->told, &s->fault);
    keep_expiry_at_open(s);
}
