/*
 * position.c - the one check of a reader's position, and the sentences that readers are told.
 */
#include "query/follow/position.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <pb_decode.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/format_rest.h"
#include "cluster/cluster.h"
#include "cluster/log/epoch.h"

#define SEARCH_RECORDS_MAX 65536u /* an idle subscription writes so many in a week */

const char *position_text(char ret[POSITION_TEXT_BYTES], const struct ingestion_id *at)
{
    snprintf(ret, POSITION_TEXT_BYTES, "%" PRIu64 "-%" PRIu64 "-%" PRIu32, at->epoch, at->index,
             at->slot);
    return ret;
}

int position_parse(struct ingestion_id *ret, uint64_t *ret_log_epoch, const char *text)
{
    const char *rest = strchrnul(text, '@');
    char id[POSITION_TEXT_BYTES];
    struct ingestion_id at;
    uint64_t epoch = 0;

    if (snprintf(id, sizeof id, "%.*s", (int)(rest - text), text) >= (int)sizeof id ||
        ingestion_id_parse(&at, id) < 0)
        return -EINVAL;
    if (*rest == '@') {
        epoch = strtoull(rest + 1, NULL, 10);
        if (rest[1 + strspn(rest + 1, "0123456789")] != '\0' || epoch < MAX(at.epoch, 1) ||
            epoch > UINT64_MAX >> CLUSTER_EPOCH_SHIFT)
            return -EINVAL;
    }
    *ret = at;
    *ret_log_epoch = epoch;
    return 0;
}

/* --- places in the log ------------------------------------------------------------------------ */

/* Returns the number of the record's events, or a negative errno. */
static int read_place(const struct record_source *log, uint64_t index, struct ingestion_id *ret)
{
    struct log_record record;
    struct block_view view;
    const void *payload;
    uint32_t events = 0;
    int e = log->get(log->arg, index, &record, &payload);

    if (e < 0)
        return e;
    if (record.type == LOG_EVENTS) {
        if (block_view(&view, payload, record.payload_bytes) < 0)
            return -EBADMSG;
        events = view.header->events;
    }
    *ret = (struct ingestion_id){ record.term >> CLUSTER_EPOCH_SHIFT, index,
                                  events > 0 ? events - 1 : 0 };
    return (int)events;
}

int position_of_record(const struct record_source *log, uint64_t index, struct ingestion_id *ret)
{
    uint64_t epoch = log->archived_epoch != NULL ? log->archived_epoch(log->arg, index) : 0;
    const int e = epoch == 0 ? read_place(log, index, ret) : 0;
    const struct tiers_hole *hole = e == -EREMOTEIO ? tiers_hole_at(index) : NULL;

    if (hole != NULL && index == hole->last)
        epoch = hole->epoch;
    if (epoch != 0) /* other readers of this thread do not wait for the archive */
        *ret = (struct ingestion_id){ epoch, index, POSITION_RECORD_END };
    return e < 0 && epoch == 0 ? e : 0;
}

bool position_is_in_bad_pack(const struct record_source *log, uint64_t index, int error,
                             struct record_outline *ret)
{
    return (error == -EILSEQ || (error == -EREMOTEIO && tiers_error_is_of_pack())) &&
           tiers_hole_at(index) == NULL && log->outline != NULL &&
           log->outline(log->arg, index, ret) == 0;
}

bool position_may_pass(const struct record_source *log, uint64_t index, int error)
{
    struct record_outline o;

    return position_is_in_bad_pack(log, index, error, &o) && !o.may_have_events;
}

/* The record in front of the first one is gone, so that position has the first one's epoch. */
static int before_first(const struct record_source *log, uint64_t first, struct ingestion_id *ret)
{
    struct ingestion_id at = { 0 };
    int e = position_of_record(log, first, &at);

    if (e == 0)
        *ret = (struct ingestion_id){ at.epoch, first - 1, POSITION_RECORD_END };
    return e;
}

int position_before(const struct record_source *log, uint64_t index, struct ingestion_id *ret)
{
    if (index <= 1) {
        *ret = (struct ingestion_id){ 0 };
        return 0;
    }
    return index > log->first(log->arg) ? position_of_record(log, index - 1, ret)
                                        : before_first(log, index, ret);
}

uint64_t position_last_epoch(const struct record_source *log)
{
    const uint64_t last = log->last(log->arg);
    struct ingestion_id newest = { 0 };

    if (last > 0 && last >= log->first(log->arg))
        (void)position_of_record(log, last, &newest);
    return newest.epoch;
}

void position_guess_epoch(const struct record_source *log, struct ingestion_id *at)
{
    const uint64_t first = log->first(log->arg), last = log->last(log->arg);
    const uint64_t index = at->index < first ? first : at->index;
    struct ingestion_id there = { 0 };

    if (first > 0 && first <= last) /* position_check() reports any error */
        (void)position_of_record(log, index < last ? index : last, &there);
    at->epoch = there.epoch;
}

/* Finds the last record in [first, end) of this epoch or of an earlier one. If there is none, it
 * gives record `first`. */
static int find_epoch_end(const struct record_source *log, uint64_t epoch, uint64_t first,
                          uint64_t end, struct ingestion_id *ret)
{
    uint64_t low = end, step = 1;
    int e = 0;

    for (; low > first && e == 0; step *= 2) { /* it is usually near the end */
        low = low - first > step ? low - step : first;
        e = position_of_record(log, low, ret);
        if (e == 0 && ret->epoch <= epoch)
            break;
        end = low;
    }
    while (e == 0 && low + 1 < end) {
        uint64_t middle = low + (end - low) / 2;

        e = position_of_record(log, middle, ret);
        if (ret->epoch <= epoch)
            low = middle;
        else
            end = middle;
    }
    return e == 0 ? position_of_record(log, low, ret) : e;
}

/* Searches backwards in stretches that double, and forwards in each, because the disk is read
 * ahead. */
int position_find_last_event(const struct record_source *log, uint64_t last,
                             struct last_event *memo)
{
    struct last_event m = { .history = log->history(log->arg) };
    struct ingestion_id at = { 0 }, found = { 0 };
    uint64_t end = last + 1, floor;
    struct expiry x;

    if (memo->history == m.history && memo->searched <= last)
        m = *memo;
    log->expiry(log->arg, &x);
    if (m.searched + 1 < x.first) {
        m.at = x.last_pruned;
        m.searched = x.first - 1;
        if (m.at.index == 0 && m.at.epoch == 0)
            m.at = (struct ingestion_id){ 0, m.searched, POSITION_RECORD_END };
    }
    floor = m.searched + 1;
    for (uint64_t step = 1; end > floor && found.index == 0; step *= 2) {
        const uint64_t from = end - floor > step ? end - step : floor;

        if (step > SEARCH_RECORDS_MAX / 2)
            found = (struct ingestion_id){ 0, end - 1, POSITION_RECORD_END };
        for (uint64_t i = from; i < end && step <= SEARCH_RECORDS_MAX / 2; i++) {
            int events = read_place(log, i, &at);
            struct record_outline o;

            if (events == -EREMOTEIO && tiers_hole_at(i) != NULL) { /* it may have had any */
                found = (struct ingestion_id){ 0, i, POSITION_RECORD_END };
                continue;
            }
            if (position_is_in_bad_pack(log, i, events, &o)) {
                at = (struct ingestion_id){ 0, i, POSITION_RECORD_END };
                events = o.may_have_events;
            }
            if (events < 0)
                return events;
            if (events > 0)
                found = at;
        }
        end = from;
    }
    if (log->history(log->arg) != m.history)
        return -EAGAIN;
    *memo = (struct last_event){ found.index != 0 ? found : m.at, last, m.history };
    return 0;
}

void position_note_last_event(const struct record_source *log, sluice_v1_Begins *b)
{
    struct last_event last = { .searched = 0 };

    if (b->index == 0 || position_find_last_event(log, b->index - 1, &last) < 0)
        return;
    b->last_event_epoch = last.at.index != 0 ? last.at.epoch : 1;
    b->last_event_index = last.at.index;
    b->last_event_slot = last.at.slot;
}

uint64_t position_lag_entries(const struct ingestion_id *at, const struct ingestion_id *last_event,
                              uint64_t first)
{
    const uint64_t from = at->index < first ? first - 1 : at->index;

    if (!position_is_after(last_event, at) || last_event->index < first)
        return 0;
    return last_event->index > from ? last_event->index - from : 1;
}

/* --- faults ----------------------------------------------------------------------------------- */

__attribute__((format(printf, 4, 5))) static enum follow_code
fault(struct follow_fault *ret, enum follow_code code, int error, const char *format, ...)
{
    *ret = (struct follow_fault){ .code = code, .error = error };
    FORMAT_REST(ret->message, sizeof ret->message, format);
    return code;
}

enum follow_code fault_no_log(struct follow_fault *ret)
{
    return fault(ret, FOLLOW_NOT_READY, -EAGAIN,
                 "this node has no log open that is known as committed (see sluice status): ask "
                 "another");
}

/* The history also changes without a failover, when a lagging node takes another node's base. */
enum follow_code fault_log_cut(struct follow_fault *ret, const struct record_source *log,
                               uint64_t epoch)
{
    if (record_source_freshness(log, 0).epoch == MAX(epoch, 1))
        return fault(ret, FOLLOW_NOT_READY, -EAGAIN,
                     "this node has reloaded its log, for example to catch up after a prune: ask "
                     "again with the last position that you have");
    return fault(ret, FOLLOW_NOT_READY, -ESTALE,
                 "a failover has cut the log of this node: ask again with the last position that "
                 "you have, to learn whether it is still valid");
}

enum follow_code fault_unreadable(struct follow_fault *ret, uint64_t index, int error)
{
    return fault(ret, FOLLOW_NOT_READY, error, "index %" PRIu64 " cannot be read: %s", index,
                 error == -EILSEQ || error == -EBADMSG ? "what is on disk is damaged"
                                                       : tiers_strerror(error));
}

enum follow_code fault_not_read(struct follow_fault *ret, uint64_t index, int error)
{
    const struct tiers_hole *hole = error == -EREMOTEIO ? tiers_hole_at(index) : NULL;

    if (hole == NULL)
        return fault_unreadable(ret, index, error);
    fault(ret, FOLLOW_EXPIRED, -ENOENT, "%s", tiers_strerror(tiers_refuse_hole(hole)));
    ret->resume = (struct ingestion_id){ hole->epoch, hole->last, POSITION_RECORD_END };
    return ret->code;
}

enum follow_code fault_no_risk(struct follow_fault *ret, int error)
{
    return fault(ret, FOLLOW_NOT_READY, error, "the risk scores are not known now: %s",
                 error == -EAGAIN ? "this node is still making the indexes of its log"
                                  : tiers_strerror(error));
}

enum follow_code fault_pruned(struct follow_fault *ret, const struct record_source *log,
                              uint64_t first)
{
    char text[POSITION_TEXT_BYTES];
    struct ingestion_id before = { 0 };
    int e = before_first(log, first, &before);

    if (e < 0)
        return fault_unreadable(ret, first, e);
    fault(ret, FOLLOW_PRUNED, -ENOENT,
          "retention has removed the next events, and the log begins at index %" PRIu64
          ": to go on there, continue after %s",
          first, position_text(text, &before));
    ret->resume = before;
    return ret->code;
}

enum follow_code fault_expired(struct follow_fault *ret, const struct ingestion_id *record_end,
                               uint64_t events)
{
    char text[POSITION_TEXT_BYTES];

    fault(ret, FOLLOW_EXPIRED, -ENOENT,
          "events have expired before they were read: %" PRIu64 " up to index %" PRIu64
          ", and perhaps later ones. For the events that are left, continue after %s",
          events, record_end->index, position_text(text, record_end));
    ret->resume = *record_end;
    return ret->code;
}

/* Has a restore ended the epoch at this record? The restores of earlier releases took the next
 * epoch, as failovers do. But they begin it with the members, and a failover with an audit. */
static bool is_restored_after(const struct record_source *log, const struct ingestion_id *kept)
{
    struct log_record next;
    const void *payload;

    return log->get(log->arg, kept->index + 1, &next, &payload) == 0 &&
           (next.type == LOG_CHANGE ||
            epoch_restore_between(kept->epoch, next.term >> CLUSTER_EPOCH_SHIFT));
}

static enum follow_cause cause_of(bool is_restored)
{
    return is_restored ? FOLLOW_CAUSE_RESTORE : FOLLOW_CAUSE_FAILOVER;
}

const char *position_cause_text(enum follow_cause cause)
{
    assert(cause != FOLLOW_CAUSE_NONE);
    return cause == FOLLOW_CAUSE_RESTORE ? "a restore from a backup" : "a forced failover";
}

/* kept: the last record that the reader may keep. */
static enum follow_code fault_taken_back(struct follow_fault *ret, const struct ingestion_id *kept,
                                         bool is_restored)
{
    const enum follow_cause cause = cause_of(is_restored);
    char text[POSITION_TEXT_BYTES];

    fault(ret, FOLLOW_TAKEN_BACK, -ESTALE,
          "%s has removed events: continue after %s, and drop the later events that you have",
          position_cause_text(cause), position_text(text, kept));
    ret->resume = *kept;
    ret->cause = cause;
    return ret->code;
}

/* The log has no record of the position's epoch in front of it. So it cannot know where that epoch
 * began, and which of its events the reader may keep. */
static enum follow_code fault_other_history(struct follow_fault *ret, uint64_t epoch,
                                            uint64_t epoch_here)
{
    const enum follow_cause cause = cause_of(epoch_restore_between(epoch, epoch_here));

    fault(ret, FOLLOW_INVALID, -ENOENT,
          "the position belongs to another history, which %s has separated from this one: "
          "begin at a time, or after an event that this log has",
          position_cause_text(cause));
    ret->cause = cause;
    return ret->code;
}

static enum follow_code fault_pruned_doubt(struct follow_fault *ret,
                                           const struct record_source *log, uint64_t first,
                                           bool is_restored)
{
    char text[POSITION_TEXT_BYTES];

    if (fault_pruned(ret, log, first) != FOLLOW_PRUNED)
        return ret->code;
    ret->cause = cause_of(is_restored);
    snprintf(ret->message, sizeof ret->message,
             "retention has removed the next events, and %s may have removed your last ones: to "
             "go on, continue after %s",
             position_cause_text(ret->cause), position_text(text, &ret->resume));
    return ret->code;
}

/* --- the check -------------------------------------------------------------------------------- */

/* The position's epoch has ended in front of the log's first record. Returns FOLLOW_OK if the log
 * has had the position. */
static enum follow_code check_pruned_epoch(const struct record_source *log,
                                           const struct ingestion_id *at,
                                           const struct ingestion_id *before,
                                           struct follow_fault *ret)
{
    struct epoch_end end = { before->index + 1, before->epoch, 0 };
    int e = log->epoch_end != NULL ? log->epoch_end(log->arg, at->epoch, end.next, &end) : 0;
    const struct ingestion_id kept = { at->epoch, end.next - 1, POSITION_RECORD_END };
    const bool is_restored = epoch_restore_between(at->epoch, end.epoch_next);

    if (e < 0)
        return fault_unreadable(ret, before->index, e);
    if (end.epoch_last == at->epoch)
        return at->index < end.next ? FOLLOW_OK : fault_taken_back(ret, &kept, is_restored);
    if (end.epoch_last != 0 || end.next == 1)
        return fault_other_history(ret, at->epoch, end.epoch_next);
    /* It is not known any more where the epoch has ended. */
    if (at->index >= end.next) {
        fault(ret, FOLLOW_INVALID, -ENOENT,
              "%s has removed events up to this position, and retention the place where they "
              "begin: rebuild your results, from a time or after an event that this log has",
              position_cause_text(cause_of(is_restored)));
        ret->cause = cause_of(is_restored);
        return ret->code;
    }
    return fault_pruned_doubt(ret, log, before->index + 1, is_restored);
}

/* The position, or the end of its epoch, is in front of the log's first record. */
static enum follow_code check_pruned(const struct record_source *log, const struct ingestion_id *at,
                                     uint64_t first, struct follow_fault *ret)
{
    struct ingestion_id before = { 0 };
    struct expiry x;
    bool is_last_event;
    int e = first > 1 ? before_first(log, first, &before) : 0;

    if (first == 1)
        return FOLLOW_OK;
    if (e < 0)
        return fault_unreadable(ret, first, e);
    if (at->index > 0 && at->epoch > before.epoch)
        return fault_other_history(ret, at->epoch, before.epoch);
    log->expiry(log->arg, &x);
    is_last_event = at->epoch == x.last_pruned.epoch && at->index == x.last_pruned.index;
    if (at->index > 0 && at->epoch < before.epoch && !is_last_event &&
        check_pruned_epoch(log, at, &before, ret) != FOLLOW_OK)
        return ret->code;
    if (!position_is_after(&before, at) ||
        (x.first == first && expiry_has_pruned_none(&x, at->index, at->slot + 1)))
        return FOLLOW_OK;
    return fault_pruned(ret, log, first);
}

/* The log has gone on in a later epoch, and has no record of the position's epoch at its index. */
static enum follow_code check_lost(const struct record_source *log, const struct ingestion_id *at,
                                   uint64_t first, uint64_t last, struct follow_fault *ret)
{
    struct ingestion_id kept = { 0 };
    int e = find_epoch_end(log, at->epoch, first, (at->index < last ? at->index : last) + 1, &kept);

    if (e < 0)
        return fault_unreadable(ret, at->index, e);
    if (kept.epoch == at->epoch)
        return fault_taken_back(ret, &kept, is_restored_after(log, &kept));
    if (kept.epoch > at->epoch && first > 1) /* the logs parted in front of the first record */
        return check_pruned(log, at, first, ret);
    return fault_other_history(ret, at->epoch, kept.epoch);
}

static enum follow_code check(const struct record_source *log, const struct ingestion_id *at,
                              struct follow_fault *ret)
{
    const uint64_t first = log->first(log->arg), last = log->last(log->arg);
    const uint64_t index = at->index < last ? at->index : last;
    struct ingestion_id there = { 0 }, end = { 0 };
    int e = 0;

    if (first == 0 || last < first)
        return fault_no_log(ret);
    if (index >= first && (e = position_of_record(log, index, &there)) < 0)
        return fault_unreadable(ret, index, e);
    if (there.index == at->index && there.epoch == at->epoch && at->index > 0)
        return at->slot <= there.slot || at->slot >= POSITION_RECORD_END
                   ? FOLLOW_OK
                   : fault(ret, FOLLOW_INVALID, -ENOENT, "there is no event at this position");
    /* This is the position in front of the first record of a node that has pruned more. */
    if (there.index == at->index && at->index >= first && at->index < last &&
        at->slot >= POSITION_RECORD_END && there.epoch < at->epoch &&
        position_of_record(log, at->index + 1, &end) == 0 && end.epoch == at->epoch)
        return FOLLOW_OK;
    if ((e = position_of_record(log, last, &end)) < 0)
        return fault_unreadable(ret, last, e);
    if (at->epoch > end.epoch && epoch_restore_between(at->epoch, end.epoch))
        return fault_other_history(ret, at->epoch, end.epoch);
    /* A node that has not heard of a failover knows nothing about the positions after it. */
    if (at->epoch > end.epoch)
        return fault(ret, FOLLOW_AHEAD, -ENOENT,
                     "the position is not in the log of this node, whose last epoch is %" PRIu64
                     ": the node has not heard of a failover yet",
                     end.epoch);
    if (at->index < first)
        return check_pruned(log, at, first, ret);
    if (at->epoch == end.epoch && at->index > last)
        return fault(ret, FOLLOW_AHEAD, -ENOENT,
                     "the position is not in the log of this node, which goes up to index %" PRIu64
                     " now",
                     last);
    return check_lost(log, at, first, last, ret);
}

/* The position in front of a record that a reader may not keep. */
static int position_in_front(const struct record_source *log, uint64_t index, uint64_t epoch,
                             struct ingestion_id *ret)
{
    const uint64_t first = log->first(log->arg);
    int e = position_of_record(log, index > first ? index - 1 : first, ret);
    struct epoch_end end;

    if (index > first)
        return e;
    /* A node that has pruned less compares the epoch. None is later than the first record's. */
    *ret = (struct ingestion_id){ MIN(ret->epoch, epoch), index - 1, POSITION_RECORD_END };
    while (e == 0 && log->epoch_end != NULL && ret->epoch > 1 &&
           (e = log->epoch_end(log->arg, ret->epoch - 1, first, &end)) == 0 && end.next >= index &&
           end.epoch_last != 0)
        ret->epoch = end.epoch_last;
    return e;
}

/* The logs may diverge before the epoch's end. A node that has cut its own log knows where. */
static enum follow_code go_back_to_cut(const struct record_source *log, struct follow_fault *ret)
{
    struct ingestion_id kept = ret->resume;
    uint64_t cut = UINT64_MAX;
    int e = log->first_cut != NULL ? log->first_cut(log->arg, kept.epoch, NULL, &cut) : 0;

    if (e == 0 && cut <= kept.index)
        e = position_in_front(log, cut, ret->resume.epoch, &kept);
    if (e < 0)
        return fault_unreadable(ret, kept.index, e);
    /* A cut in front of the epoch has removed another one. */
    return kept.epoch == ret->resume.epoch && kept.index > 0
               ? fault_taken_back(ret, &kept, ret->cause == FOLLOW_CAUSE_RESTORE)
               : ret->code;
}

int position_first_uncertain(const struct record_source *log, uint64_t epoch_end, uint64_t *ret)
{
    sluice_v1_Audit audit = { 0 };
    struct log_record r;
    const void *payload;
    const int e = log->get(log->arg, epoch_end + 1, &r, &payload);

    if (e == 0 && r.type == LOG_AUDIT) {
        pb_istream_t in = pb_istream_from_buffer(payload, r.payload_bytes);

        if (!pb_decode_ex(&in, sluice_v1_Audit_fields, &audit, PB_DECODE_NULLTERMINATED))
            return -EBADMSG;
    }
    *ret = audit.uncertain;
    return e == -ENOENT || (e == -EREMOTEIO && tiers_hole_at(epoch_end + 1) != NULL) ? 0 : e;
}

/* A node that has cut nothing knows only what the failover has recorded. Record 1 has no events. */
static enum follow_code go_back_to_certain(const struct record_source *log, uint64_t epoch_end,
                                           const struct reader_name *name, struct follow_fault *ret)
{
    struct ingestion_id kept = ret->resume;
    struct stored_position stored = { 0 };
    uint64_t uncertain = 0;
    int e = position_first_uncertain(log, epoch_end, &uncertain);

    if (e == 0 && uncertain > 0 && name->text[0] != '\0' && log->named != NULL)
        e = log->named(log->arg, name->text, name->share, &stored);
    const uint64_t from = MAX(uncertain, MAX(stored.index, 1) + 1);

    if (e == 0 && (uncertain == 0 || from > kept.index))
        return ret->code;
    e = e ?: position_in_front(log, from, ret->resume.epoch, &kept);
    return e < 0 ? fault_unreadable(ret, kept.index, e) : fault_taken_back(ret, &kept, false);
}

/* The log has a record of that epoch at the position, but the reader may have read another one. */
static enum follow_code check_certain(const struct record_source *log,
                                      const struct ingestion_id *at, const struct reader_name *name,
                                      struct follow_fault *ret)
{
    const uint64_t first = log->first(log->arg), last = log->last(log->arg);
    struct follow_fault back = { .resume = *at };
    struct ingestion_id end = { 0 }, next = { 0 };
    int e;

    if (name->epoch == 0 || at->index == 0)
        return FOLLOW_OK;
    if (position_of_record(log, last, &end) == 0 && end.epoch < name->epoch &&
        !epoch_restore_between(end.epoch, name->epoch) && log->epoch != NULL &&
        log->epoch(log->arg) < name->epoch)
        return fault(ret, FOLLOW_AHEAD, -ENOENT,
                     "the position is from after a failover that this node has not heard of yet");
    e = find_epoch_end(log, at->epoch, MAX(at->index, first), last + 1, &end);
    if (e == 0 && at->index < first && end.epoch > at->epoch) {
        struct epoch_end pruned = { 0 };

        if (name->epoch >= end.epoch)
            return FOLLOW_OK;
        e = log->epoch_end != NULL ? log->epoch_end(log->arg, at->epoch, first, &pruned) : 0;
        /* The failover's record is gone, unless the log begins with it. */
        if (e == 0 && (pruned.epoch_last != at->epoch || pruned.next != first))
            return fault_pruned_doubt(ret, log, first, epoch_restore_between(at->epoch, end.epoch));
        end.index = first - 1;
    }
    if (e == 0 && end.index < last)
        e = position_of_record(log, end.index + 1, &next);
    if (e < 0)
        return fault_unreadable(ret, at->index, e);
    if (end.index >= last && log->epoch != NULL &&
        log->epoch(log->arg) > MAX(name->epoch, at->epoch))
        return fault(ret, FOLLOW_AHEAD, -ENOENT,
                     "this node has not applied the entry of its last failover yet");
    if (name->epoch >= next.epoch || go_back_to_certain(log, end.index, name, &back) == FOLLOW_OK)
        return FOLLOW_OK;
    *ret = back;
    return ret->code;
}

static enum follow_code check_whole(const struct record_source *log, const struct ingestion_id *at,
                                    const struct reader_name *reader, struct follow_fault *ret)
{
    const uint64_t history = log->history(log->arg);
    enum follow_code code = check(log, at, ret);

    if (code == FOLLOW_TAKEN_BACK) {
        const uint64_t epoch_end = ret->resume.index;

        code = go_back_to_cut(log, ret);
        if (code == FOLLOW_TAKEN_BACK && reader != NULL)
            code = go_back_to_certain(log, epoch_end, reader, ret);
    } else if (reader != NULL &&
               (code == FOLLOW_OK || (code == FOLLOW_PRUNED && ret->cause == FOLLOW_CAUSE_NONE))) {
        const enum follow_code doubt = check_certain(log, at, reader, ret);

        if (doubt != FOLLOW_OK)
            code = doubt;
    }
    return log->history(log->arg) == history
               ? code
               : fault_log_cut(ret, log, MAX(at->epoch, reader != NULL ? reader->epoch : 0));
}

enum follow_code position_check(const struct record_source *log, const struct ingestion_id *at,
                                struct follow_fault *ret_fault)
{
    return check_whole(log, at, NULL, ret_fault);
}

enum follow_code position_check_reader(const struct record_source *log,
                                       const struct ingestion_id *at,
                                       const struct reader_name *name,
                                       struct follow_fault *ret_fault)
{
    return check_whole(log, at, name, ret_fault);
}

/* Finds the end of the last epoch up to this one, also in front of the log's first record. */
static int find_any_epoch_end(const struct record_source *log, uint64_t epoch, uint64_t first,
                              uint64_t last, struct ingestion_id *ret)
{
    struct epoch_end end = { 0 };
    int e = find_epoch_end(log, epoch, first, last + 1, ret);

    if (e < 0 || ret->epoch <= epoch)
        return e;
    e = log->epoch_end != NULL ? log->epoch_end(log->arg, epoch, first, &end) : 0;
    if (e == 0 && end.epoch_last == 0)
        return position_before(log, first, ret);
    *ret = (struct ingestion_id){ end.epoch_last, end.next - 1, POSITION_RECORD_END };
    return e;
}

enum follow_code position_of_parting(const struct record_source *log, uint64_t epoch,
                                     struct ingestion_id *ret, struct follow_fault *ret_fault)
{
    const uint64_t history = log->history(log->arg);
    const uint64_t first = log->first(log->arg), last = log->last(log->arg);
    struct last_event event = { .searched = 0 };
    struct ingestion_id end = { 0 };

    if (first == 0 || last < first)
        return fault_no_log(ret_fault);
    const int e = find_any_epoch_end(log, epoch, first, last, &end);

    if (e < 0)
        return fault_unreadable(ret_fault, last, e);
    fault_taken_back(ret_fault, &end, false);
    if (go_back_to_cut(log, ret_fault) != FOLLOW_TAKEN_BACK ||
        go_back_to_certain(log, end.index, &(struct reader_name){ 0 }, ret_fault) !=
            FOLLOW_TAKEN_BACK)
        return ret_fault->code;
    end = ret_fault->resume;
    /* A reader that has the last event in front of that position has nothing more to read. */
    if (position_find_last_event(log, end.index, &event) == 0 && event.at.epoch != 0 &&
        position_is_after(&end, &event.at))
        end = event.at;
    if (log->history(log->arg) != history)
        return fault_log_cut(ret_fault, log, epoch);
    *ret = end;
    return FOLLOW_OK;
}

bool position_name_hides_doubt(const struct record_source *log, const struct ingestion_id *at,
                               const struct reader_name *name, struct ingestion_id *ret_certain)
{
    if (name->text[0] == '\0' || log->named == NULL)
        return false;
    const uint64_t first = log->first(log->arg), last = log->last(log->arg);
    const struct reader_name nameless = { .epoch = name->epoch ?: at->epoch };
    struct follow_fault fault = { 0 };
    struct ingestion_id end = { 0 };
    struct stored_position stored;
    struct log_record failover;
    const void *payload;

    if (at->index > last || last < first ||
        (log->epoch != NULL && log->epoch(log->arg) <= nameless.epoch) ||
        check_certain(log, at, &nameless, &fault) != FOLLOW_TAKEN_BACK)
        return false;
    *ret_certain = fault.resume;
    /* The failover's record follows the epoch's end, or begins the log if that end is pruned. */
    if (find_epoch_end(log, at->epoch, MAX(at->index, first), last + 1, &end) < 0 ||
        log->get(log->arg, end.index + (end.epoch == at->epoch), &failover, &payload) < 0 ||
        log->named(log->arg, name->text, name->share, &stored) < 0)
        return true; /* nothing disproves the doubt */
    return stored.index > ret_certain->index && stored.moved_ns >= failover.time_ns;
}

/* --- positions without the epoch of their log ------------------------------------------------- */

bool position_is_in_doubt(const struct record_source *log, const struct ingestion_id *at,
                          const struct reader_name *name, struct follow_fault *ret_warning)
{
    const uint64_t last = log->last(log->arg);
    char text[POSITION_TEXT_BYTES];
    struct reader_name earliest = *name;
    struct follow_fault f = { 0 };

    if (at->index > last || last < log->first(log->arg) ||
        (log->epoch != NULL && log->epoch(log->arg) <= at->epoch))
        return false;
    earliest.epoch = at->epoch;
    if (check_certain(log, at, &earliest, &f) == FOLLOW_OK)
        return false;
    *ret_warning = f;
    if (f.code != FOLLOW_TAKEN_BACK) /* there is no position to go back to */
        ret_warning->resume = (struct ingestion_id){ 0 };
    if (f.code == FOLLOW_TAKEN_BACK)
        snprintf(ret_warning->message, sizeof ret_warning->message,
                 "a forced failover may have replaced events: if you got your position before it, "
                 "continue after %s, and drop the later events that you have",
                 position_text(text, &f.resume));
    else
        snprintf(ret_warning->message, sizeof ret_warning->message,
                 "it is not known whether a failover has replaced your last events: %.130s",
                 f.code == FOLLOW_PRUNED ? "retention has removed the end of their epoch"
                                         : f.message);
    return true;
}

uint64_t position_first_in_doubt(const struct record_source *log, const struct ingestion_id *at)
{
    const uint64_t first = log->first(log->arg), last = log->last(log->arg);
    struct ingestion_id end = { 0 };
    uint64_t uncertain = 0;

    if (MAX(at->index, first) > last ||
        find_epoch_end(log, at->epoch, MAX(at->index, first), last + 1, &end) < 0 ||
        end.epoch != at->epoch || end.index >= last ||
        position_first_uncertain(log, end.index, &uncertain) < 0)
        return 0; /* the log cannot tell, so all are */
    return uncertain ?: UINT64_MAX;
}
