/*
 * member_stream.c - see member_stream.h.
 */
#include "serve/subscribe/member_stream.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <pb_encode.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/text.h"
#include "cluster/log/epoch.h"

#define CODE(name) sluice_v1_ErrorCode_ERROR_##name

#define LOG_CHANGED     "the log of this node has changed: join again"
#define STALL_S_DEFAULT 300u
/* A generation's text is its epoch and index, padded so that programs can compare it as text. The
 * beginning of the log's id follows, because each new cluster has the same epoch and indexes. */
#define EPOCH_DIGITS     14
#define INDEX_DIGITS     16
#define LOG_ID_DIGITS    8
#define LOG_ID_AT        (EPOCH_DIGITS + 1 + INDEX_DIGITS + 1)
#define GENERATION_BYTES (LOG_ID_AT + LOG_ID_DIGITS + 1)

static_assert(GENERATION_BYTES == sizeof((sluice_v1_Ack *)0)->generation, "wire.options");

struct member_stream {
    struct subscription *subscription;
    struct group_member *member;
    uint64_t epoch, history; /* of the log when the member connected */
    char log_id[LOG_ID_DIGITS + 1];
    uint32_t shares, stall_s;
    bool from_first;
    bool begins_now; /* a group that this member creates would begin at the end of the log */
    enum last_generation last_generation;

    uint64_t grants;                   /* the number of the last assignment that was sent */
    char generation[GENERATION_BYTES]; /* of that assignment; "": it has ended, or has no shares */
    uint64_t delivered;                /* the shares of which that assignment has sent events */
    struct skipped_events skipped;
    uint64_t skips; /* member_status.skips of that copy */
    bool has_sent_revoke;
    uint64_t catching_up;               /* those shares of the last assignment */
    struct ingestion_id catch_up_start; /* the earliest of their starts */
    bool has_caught_up;                 /* its frames have reached the parting of the logs */
    uint64_t sent, finished;            /* frames with events, or with spans of withdrawn ones */
    uint64_t awaited_ns; /* since when the program has made no progress, while it owes some */
    bool has_stalled;
    bool made_heartbeat; /* in the last turn */
};

/* --- joining ---------------------------------------------------------------------------------- */

/* Gives the position at the end of the entry that granted the generation. */
static bool generation_parse(struct ingestion_id *ret, const char *text)
{
    const char *digits = "0123456789";

    if (strspn(text, digits) != EPOCH_DIGITS || text[EPOCH_DIGITS] != '-' ||
        strspn(text + EPOCH_DIGITS + 1, digits) != INDEX_DIGITS || text[LOG_ID_AT - 1] != '-' ||
        strlen(text) + 1 != GENERATION_BYTES)
        return false;
    *ret =
        (struct ingestion_id){ strtoull(text, NULL, 10),
                               strtoull(text + EPOCH_DIGITS + 1, NULL, 10), POSITION_RECORD_END };
    return ret->epoch != 0 && ret->epoch <= UINT64_MAX >> CLUSTER_EPOCH_SHIFT && ret->index != 0;
}

/* Rule 4: finds the place after which a member with results of an ended epoch needs all events. Its
 * commit counts if the failover has removed its generation, and so perhaps its group. */
static unsigned find_resume(struct member_request *m, const struct record_source *log,
                            const struct ingestion_id *granted,
                            const struct ingestion_id *committed, sluice_v1_Error *ret_error)
{
    struct ingestion_id resume;
    struct follow_fault fault;

    if (position_of_parting(log, granted->epoch, &resume, &fault) != FOLLOW_OK)
        return subscription_fail(ret_error, CODE(NOT_READY), "%s", fault.message);
    if (committed->index != 0 && position_is_after(&resume, committed) &&
        position_check(log, granted, &fault) == FOLLOW_TAKEN_BACK)
        resume = *committed;
    if (position_is_after(&m->begin, &resume))
        m->begin = resume;
    /* Going back undoes results, which the log has to deliver again. */
    if (resume.index >= log->first(log->arg))
        m->resume = resume;
    return 0;
}

/* If this log has never had the generation's epoch, two failovers have competed, or one restore has
 * replaced another. The stored positions may then be past results of the other history, which no
 * rollback would undo. */
static unsigned check_history(const struct member_request *m, const struct record_source *log,
                              const struct ingestion_id *granted, sluice_v1_Error *ret_error)
{
    const struct reader_name reader = { .epoch = granted->epoch };
    struct follow_fault fault;
    enum follow_code code;

    if (granted->epoch > m->epoch && !epoch_restore_between(granted->epoch, m->epoch))
        return subscription_fail(ret_error, CODE(NOT_READY),
                                 "this node has not heard of a failover yet");
    code = position_check_reader(log, granted, &reader, &fault);
    if (code == FOLLOW_NOT_READY || code == FOLLOW_AHEAD)
        return subscription_fail(ret_error, CODE(NOT_READY), "%s", fault.message);
    if (code == FOLLOW_INVALID &&
        (fault.cause == FOLLOW_CAUSE_FAILOVER ||
         (fault.cause == FOLLOW_CAUSE_RESTORE && epoch_restore_between(1, granted->epoch))))
        return subscription_fail(ret_error, CODE(SUBSCRIPTION),
                                 "this member has read another history, which %s has given up: "
                                 "delete the group and its results, and start it again",
                                 position_cause_text(fault.cause));
    return 0;
}

/* Rule 5: asks the log whether a generation of the present epoch is one of this group. */
static unsigned check_owner(struct member_request *m, const struct record_source *log,
                            uint64_t generation, sluice_v1_Error *ret_error)
{
    struct follow_fault fault;
    struct log_record record;
    const void *payload;

    if (m->epoch == 1 || generation < log->first(log->arg) ||
        (log->archived != NULL && generation <= log->archived(log->arg)))
        return 0;
    const int e = log->get(log->arg, generation, &record, &payload);

    if (e == -EAGAIN)
        return subscription_fail(ret_error, CODE(NOT_READY),
                                 "this node has not applied this member's last generation yet");
    if (e < 0) {
        (void)fault_unreadable(&fault, generation, e);
        return subscription_fail(ret_error, CODE(NOT_READY), "%s", fault.message);
    }
    if (!positions_has_join(&record, payload, m->subscribe->name))
        m->last_generation = LAST_GENERATION_OF_OTHER_GROUP;
    return 0;
}

/* Takes the last commit of an earlier connection. A commit from another epoch does not count,
 * because this log may have other events at its index. */
static unsigned take_last_commit(struct member_request *m, const struct record_source *log,
                                 const char *log_id, sluice_v1_Error *ret_error)
{
    const sluice_v1_Membership *g = &m->subscribe->group;
    struct ingestion_id granted, committed = { 0 };
    struct follow_fault fault;
    enum follow_code code;

    if (g->generation[0] == '\0' && g->committed[0] == '\0')
        return 0;
    if (!generation_parse(&granted, g->generation) ||
        (g->committed[0] != '\0' && ingestion_id_parse(&committed, g->committed) < 0))
        return subscription_fail(ret_error, CODE(SUBSCRIPTION),
                                 "group.generation or group.committed is not as a node gave it");
    if (strcmp(g->generation + LOG_ID_AT, log_id) != 0)
        return subscription_fail(ret_error, CODE(SUBSCRIPTION),
                                 "this member's last generation is from another cluster, whose "
                                 "positions mean nothing here: start with empty results");
    if (granted.epoch != m->epoch) {
        m->last_generation = LAST_GENERATION_ENDED;
        m->results_epoch = granted.epoch < m->epoch ? granted.epoch : 0;
        return check_history(m, log, &granted, ret_error)
                   ?: m->results_epoch != 0 ? find_resume(m, log, &granted, &committed, ret_error)
                                            : 0;
    }
    m->last_generation = LAST_GENERATION_OWN;
    if (check_owner(m, log, granted.index, ret_error) != 0)
        return ret_error->code;
    code = committed.index != 0 ? position_check(log, &committed, &fault) : FOLLOW_OK;
    if (code == FOLLOW_NOT_READY || code == FOLLOW_AHEAD)
        return subscription_fail(ret_error, CODE(NOT_READY), "%s", fault.message);
    if (m->last_generation == LAST_GENERATION_OWN && (code == FOLLOW_OK || code == FOLLOW_PRUNED)) {
        m->generation = granted.index;
        m->committed = committed;
    }
    return 0;
}

unsigned member_stream_open(struct member_stream **ret, struct roster *roster,
                            const struct record_source *log, const sluice_v1_Subscribe *request,
                            const char *address, uint64_t now_ns, sluice_v1_Error *ret_error)
{
    static const uint8_t no_id[LOG_ID_DIGITS / 2];
    const uint64_t history = log->history(log->arg);
    struct member_request m = { .subscribe = request,
                                .address = address,
                                .epoch = position_last_epoch(log) };
    struct member_stream *s;
    unsigned code;

    assert(request->has_group);
    if (strlen(request->group.member_name) > MEMBER_NAME_MAX)
        return subscription_fail(ret_error, CODE(SUBSCRIPTION),
                                 "a member's name has at most %zu bytes", MEMBER_NAME_MAX);
    s = malloc(sizeof *s);
    if (s == NULL)
        return subscription_fail(ret_error, CODE(NOT_READY), "no memory for the subscription");
    *s = (struct member_stream){ .epoch = m.epoch,
                                 .history = history,
                                 .from_first = request->from_first,
                                 .begins_now = !request->from_first && request->from_time_ns == 0,
                                 .shares = request->shares ?: GROUP_SHARES_DEFAULT,
                                 .stall_s = request->group.stall_s ?: STALL_S_DEFAULT };
    text_hex_put(s->log_id, log->log_id != NULL ? log->log_id(log->arg) : no_id, LOG_ID_DIGITS / 2);
    code = subscription_open(&s->subscription, log, request, ret_error);
    if (code == 0) {
        subscription_begun(s->subscription, &m.begin);
        subscription_start_heartbeats(s->subscription, now_ns);
        code = take_last_commit(&m, log, s->log_id, ret_error);
        s->last_generation = m.last_generation;
    }
    s->member = code == 0 ? member_add(roster, &m, now_ns) : NULL;
    if (s->member == NULL) {
        member_stream_close(s, true);
        return code ?: subscription_fail(ret_error, CODE(NOT_READY), "no memory for the member");
    }
    *ret = s;
    return 0;
}

void member_stream_close(struct member_stream *s, bool is_by_node)
{
    if (s == NULL)
        return;
    if (s->delivered != 0)
        member_note_delivered(s->member, s->delivered);
    member_remove(s->member, is_by_node && !s->has_stalled);
    subscription_close(s->subscription);
    free(s);
}

/* --- frames ----------------------------------------------------------------------------------- */

static bool awaits_program(const struct member_stream *s)
{
    return s->sent > s->finished || s->has_sent_revoke;
}

static void await_program(struct member_stream *s, uint64_t now_ns)
{
    if (!awaits_program(s))
        s->awaited_ns = now_ns;
}

static bool is_stalled(const struct member_stream *s, uint64_t now_ns)
{
    return awaits_program(s) && now_ns >= s->awaited_ns + s->stall_s * NS_PER_S;
}

bool member_stream_has_ended(const struct member_stream *s, uint64_t now_ns)
{
    return is_stalled(s, now_ns) || member_status(s->member).state == MEMBER_REFUSED;
}

enum step {
    STEP_NONE,
    STEP_REFUSED,
    STEP_STALLED,
    STEP_LOG_CHANGED,
    STEP_HEARTBEAT,
    STEP_ASSIGNMENT,
    STEP_MISSED,
    STEP_REVOKE,
    STEP_EVENTS,
};

static enum step next_step(const struct member_stream *s, const struct record_source *log,
                           uint64_t now_ns)
{
    const struct member_status m = member_status(s->member);
    const bool is_heartbeat_due = subscription_heartbeat_is_due(s->subscription, now_ns);
    const enum step idle = is_heartbeat_due ? STEP_HEARTBEAT : STEP_NONE;

    if (m.state == MEMBER_REFUSED)
        return STEP_REFUSED;
    if (is_stalled(s, now_ns))
        return STEP_STALLED;
    /* A failover that cuts nothing from this node's log changes only the epoch. */
    if (log->history(log->arg) != s->history ||
        record_source_freshness(log, now_ns).epoch > s->epoch)
        return STEP_LOG_CHANGED;
    /* Heartbeats take at most every other turn, so events still flow if turns are seconds apart. */
    if (is_heartbeat_due && !s->made_heartbeat)
        return idle;
    if (now_ns >= m.leased_ns)
        return idle;
    if (m.grants != s->grants)
        return STEP_ASSIGNMENT;
    if (s->generation[0] == '\0' || s->has_sent_revoke)
        return idle;
    if (subscription_has_missed(s->subscription))
        return STEP_MISSED;
    if (m.state == MEMBER_REVOKING || subscription_has_caught_up(s->subscription))
        return STEP_REVOKE;
    if (s->sent - s->finished >= MEMBER_FRAMES_MAX)
        return idle;
    return subscription_is_due(s->subscription, log, now_ns) ? STEP_EVENTS : idle;
}

bool member_stream_is_due(const struct member_stream *s, const struct record_source *log,
                          uint64_t now_ns)
{
    return next_step(s, log, now_ns) != STEP_NONE;
}

/* Adds a warning if the log cannot tell whether the group skips events, or keeps lost ones. A new
 * group looks like one whose creation a failover has removed. */
static void warn_of_start(const struct member_stream *s, const struct member_grant *g,
                          sluice_v1_Events *frame)
{
    const bool is_new = g->shares.is_new && s->epoch > 1;
    const char *warning = "";

    if (is_new && s->last_generation == LAST_GENERATION_ENDED && !s->from_first)
        warning =
            "this group starts again after a failover or restore. If it was made with `create "
            "--from`, it skips the backlog of members that were restarted since: use `sluice "
            "subscription seek`";
    else if (is_new && s->last_generation != LAST_GENERATION_ENDED && s->begins_now)
        warning = "this group is new, and begins now. If it existed before a failover or restore, "
                  "it skips the events since then: stop its members, and use `sluice subscription "
                  "seek`";
    else if ((is_new && s->last_generation == LAST_GENERATION_NONE) ||
             (g->is_unproven && s->last_generation == LAST_GENERATION_OF_OTHER_GROUP))
        warning = "this group is new. If it existed before a failover or restore, the results from "
                  "then are not rolled back, because this member has no last generation of it";
    snprintf(frame->warning, sizeof frame->warning, "%s", warning);
}

/* Returns the shares that have just caught up, if the program has committed none of their events.
 * It would get those events for ever, so these shares are undone from their positions. */
static uint64_t shares_never_committed(const struct member_stream *s, const struct member_grant *g)
{
    for (uint32_t k = 0; s->has_caught_up && k < s->shares; k++) {
        if ((s->catching_up & g->shares.mask & share_bit(k)) != 0 &&
            position_is_same(&g->shares.after[k], &s->catch_up_start))
            return s->catching_up;
    }
    return 0;
}

/* Lets the shares that await a rollback first read up to where the logs part, so that the rollback
 * undoes nothing that this log has kept (rule 2). Sets g->shares.until, and takes those shares
 * out of g->rollback. Returns 0 or an ErrorCode. */
static unsigned plan_catch_up(struct member_stream *s, const struct record_source *log,
                              struct member_grant *g, sluice_v1_Error *ret_error)
{
    struct ingestion_id parting = { 0 }, start = { .index = UINT64_MAX }, until = start;
    const uint64_t futile = shares_never_committed(s, g);
    uint64_t parted_epoch = 0, behind = 0;
    struct follow_fault fault;

    for (uint32_t k = 0; k < s->shares; k++) {
        const uint64_t epoch = g->rollback_epoch[k];

        if (epoch == 0 || epoch >= s->epoch || (futile & share_bit(k)) != 0)
            continue;
        if (epoch != parted_epoch && position_of_parting(log, epoch, &parting, &fault) != FOLLOW_OK)
            return subscription_fail(ret_error, CODE(NOT_READY), "%s", fault.message);
        parted_epoch = epoch;
        if (!position_is_after(&parting, &g->shares.after[k]))
            continue;
        behind |= share_bit(k);
        start = position_is_after(&start, &g->shares.after[k]) ? g->shares.after[k] : start;
        until = position_is_after(&until, &parting) ? parting : until;
    }
    s->catching_up = behind;
    s->catch_up_start = start;
    s->has_caught_up = false;
    if (behind != 0)
        g->shares.until = until;
    g->rollback &= ~behind;
    member_catch_up(s->member, behind);
    return 0;
}

static unsigned assign(struct member_stream *s, const struct record_source *log,
                       sluice_v1_Events *frame, sluice_v1_Error *ret_error)
{
    sluice_v1_Assignment *ret = &frame->assignment;
    struct member_grant g;
    char text[64];

    assert(s->generation[0] == '\0');
    member_grant(s->member, &g);
    if (plan_catch_up(s, log, &g, ret_error) != 0)
        return ret_error->code;
    if (s->grants == 0)
        warn_of_start(s, &g, frame);
    frame->has_assignment = true;
    s->grants = g.number;
    ret->shares = s->shares;
    if (g.shares.mask == 0)
        return 0;
    snprintf(text, sizeof text, "%0*" PRIu64 "-%0*" PRIu64 "-%s", EPOCH_DIGITS, s->epoch,
             INDEX_DIGITS, g.generation, s->log_id);
    assert(strlen(text) + 1 == GENERATION_BYTES);
    memcpy(s->generation, text, GENERATION_BYTES);
    memcpy(ret->generation, text, GENERATION_BYTES);
    for (uint32_t k = 0; k < s->shares; k++) {
        if ((g.shares.mask & share_bit(k)) == 0)
            continue;
        sluice_v1_GrantedShare *granted = &ret->granted[ret->granted_count++];

        granted->share = k;
        granted->rollback = (g.rollback & share_bit(k)) != 0;
        position_text(granted->after, &g.shares.after[k]);
    }
    if (g.rollback != 0)
        snprintf(ret->warning, sizeof ret->warning,
                 "a failover or a restore may have removed events that this group has processed: "
                 "reading continues after the last events that the log has kept");
    subscription_assign(s->subscription, log, &g.shares);
    subscription_leave_out(s->subscription, &s->skipped);
    return 0;
}

/* Writes a frame without events. Returns as member_stream_fill(). */
static unsigned put_notice(struct member_stream *s, enum step step, const struct record_source *log,
                           uint64_t now_ns, uint8_t *to, size_t room, size_t *ret_bytes,
                           sluice_v1_Error *ret_error)
{
    sluice_v1_Events frame = { .epoch = s->epoch };
    pb_ostream_t out = pb_ostream_from_buffer(to, room);
    bool fits;

    if (step == STEP_ASSIGNMENT) {
        if (assign(s, log, &frame, ret_error) != 0)
            return ret_error->code;
    } else if (step == STEP_MISSED) {
        subscription_pass_missed(s->subscription, log, now_ns, &frame);
    } else {
        await_program(s, now_ns);
        s->has_sent_revoke = frame.revoke = true;
        s->has_caught_up = subscription_has_caught_up(s->subscription);
    }
    fits = pb_encode(&out, sluice_v1_Events_fields, &frame);
    assert(fits);
    *ret_bytes = out.bytes_written;
    return 0;
}

static unsigned put_events(struct member_stream *s, const struct record_source *log,
                           uint64_t now_ns, uint8_t *to, size_t room, size_t *ret_bytes,
                           sluice_v1_Error *ret_error)
{
    const uint64_t skips = member_status(s->member).skips;
    unsigned code;

    if (s->skips != skips)
        member_skips(s->member, &s->skipped);
    s->skips = skips;
    code = subscription_fill(s->subscription, log, now_ns, to, room, ret_bytes, ret_error);
    /* The next step tells the member of missed events, and the next assignment of a rollback. */
    if (code == CODE(LOG_BEGINS_LATER))
        return 0;
    if (code == CODE(TAKEN_BACK))
        return subscription_fail(ret_error, CODE(NOT_READY), LOG_CHANGED);
    if (code == 0 && *ret_bytes > 0 && subscription_frame_is_work(s->subscription)) {
        await_program(s, now_ns);
        s->sent++;
        s->delivered |= subscription_frame_shares(s->subscription);
    }
    return code;
}

unsigned member_stream_fill(struct member_stream *s, const struct record_source *log,
                            uint64_t now_ns, uint8_t *to, size_t room, size_t *ret_bytes,
                            sluice_v1_Error *ret_error)
{
    const enum step step = next_step(s, log, now_ns);

    *ret_bytes = 0;
    s->made_heartbeat = step == STEP_HEARTBEAT;
    switch (step) {
    case STEP_NONE:
        return 0;
    case STEP_REFUSED:
        member_refusal(s->member, ret_error);
        return ret_error->code;
    case STEP_STALLED:
        s->has_stalled = true;
        return subscription_fail(
            ret_error, CODE(MEMBER_STALLED),
            "this member has finished no batch for %u s (stall_s), so it has lost its shares",
            s->stall_s);
    case STEP_LOG_CHANGED:
        return subscription_fail(ret_error, CODE(NOT_READY), LOG_CHANGED);
    case STEP_HEARTBEAT:
        *ret_bytes = subscription_heartbeat(s->subscription, log, now_ns, to, room);
        return 0;
    case STEP_EVENTS:
        return put_events(s, log, now_ns, to, room, ret_bytes, ret_error);
    default:
        return put_notice(s, step, log, now_ns, to, room, ret_bytes, ret_error);
    }
}

bool member_stream_ack(struct member_stream *s, const struct record_source *log,
                       const sluice_v1_Ack *ack, uint64_t now_ns)
{
    const bool is_commit = ack->position[0] != '\0';
    struct ingestion_id at = { 0 };

    if (ack->finished > s->sent || ((is_commit || ack->revoked) && ack->generation[0] == '\0') ||
        (is_commit && ingestion_id_parse(&at, ack->position) < 0))
        return false;
    if (ack->finished > s->finished) {
        s->finished = ack->finished;
        s->awaited_ns = now_ns;
    }
    if (s->generation[0] == '\0')
        return true;
    if (strcmp(ack->generation, s->generation) != 0)
        return true;
    if (is_commit && subscription_ack(s->subscription, log, &at)) {
        const sluice_v1_ExpiryReport *report = subscription_acked_report(s->subscription);

        if (report != NULL)
            member_note_report(s->member, report);
        /* A program that commits single events of a long frame is slow, but not stalled. */
        if (member_commit(s->member, &at))
            s->awaited_ns = now_ns;
    }
    if (ack->revoked && s->has_sent_revoke) {
        s->has_sent_revoke = false;
        s->generation[0] = '\0';
        s->finished = s->sent;
        s->delivered = 0;
        member_revoked(s->member);
    }
    return true;
}
