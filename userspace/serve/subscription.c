/*
 * subscription.c - see subscription.h.
 */
#include "serve/subscription.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/wire.h"
#include "cluster/cluster.h"
#include "cluster/log/block.h"
#include "pattern/pattern.h"
#include "store/event_out.h"
#include "store/risk/follow.h"

#define CODE(name)           sluice_v1_ErrorCode_ERROR_##name
#define RECORDS_PER_FILL     64u
#define BYTES_PER_FILL       (4u << 20) /* of payload read */
#define PROGRESS_NS          NS_PER_S   /* between two frames without events */
#define EVENT_HEAD_BYTES_MAX 4u         /* tag, and the length of 64 KiB */
#define END_BYTES_MAX        64u        /* position and end */

struct subscription {
    struct pattern *pattern; /* NULL: every event */
    uint32_t share, shares;
    struct ingestion_id at;    /* the last event that was looked at; index 0: none */
    struct ingestion_id begun; /* the place behind which it began */
    /* The epochs of the records since: epoch_before for those before epoch_from. 0: all are of
     * one. */
    uint64_t epoch, epoch_before, epoch_from;
    uint64_t next;            /* the record to look at next, */
    uint32_t next_slot;       /* and the first event in it */
    uint64_t last;            /* the last record that is wanted */
    uint64_t to_ns;           /* ends with the first record from that time on; 0: no such end */
    uint64_t history;         /* of the log that surely had `at` */
    uint64_t told_ns;         /* when the last frame was made; 0: none was */
    struct ingestion_id told; /* in it */
    bool ended;
    const char *(*type_name)(unsigned type);
    bool wants_risk;
    struct risk_follow risk;
    struct event_view view;
};

/* --- errors ----------------------------------------------------------------------------------- */

__attribute__((format(printf, 3, 4))) static unsigned fail(sluice_v1_Error *ret, unsigned code,
                                                           const char *format, ...)
{
    va_list args;

    ret->code = (sluice_v1_ErrorCode)code;
    va_start(args, format);
    vsnprintf(ret->message, sizeof ret->message, format, args);
    va_end(args);
    return code;
}

static void position_put(char *ret, size_t bytes, const struct ingestion_id *at)
{
    int n =
        snprintf(ret, bytes, "%" PRIu64 "-%" PRIu64 "-%" PRIu32, at->epoch, at->index, at->slot);

    assert(n > 0 && (size_t)n < bytes);
}

static unsigned fail_without_log(sluice_v1_Error *ret_error)
{
    return fail(ret_error, CODE(NOT_READY),
                "this node has no log open that is known as committed (see sluice status)");
}

/* Is a further on in the log than b? */
static bool is_behind(const struct ingestion_id *a, const struct ingestion_id *b)
{
    return a->index > b->index || (a->index == b->index && a->slot > b->slot);
}

/* --- places in the log ------------------------------------------------------------------------ */

/* The slot of a position behind all events of its record, however many it has. */
#define RECORD_END (BLOCK_EVENTS_MAX - 1)

/* Finds the last place of a record: its last event, or 0 if it has none. */
static int place_of(const struct subscription_log *log, uint64_t index, struct ingestion_id *ret)
{
    struct log_record record;
    struct block_view view;
    const void *payload;
    int e = log->get(log->arg, index, &record, &payload);

    if (e < 0)
        return e;
    *ret = (struct ingestion_id){ .epoch = record.term >> CLUSTER_EPOCH_SHIFT, .index = index };
    if (record.type != LOG_EVENTS)
        return 0;
    if (block_view(&view, payload, record.payload_bytes) < 0)
        return -EBADMSG;
    ret->slot = view.header->events - 1;
    return 0;
}

/* The place in front of the log's first record. */
static int place_before(const struct subscription_log *log, uint64_t first,
                        struct ingestion_id *ret)
{
    int e = place_of(log, first, ret);

    *ret = (struct ingestion_id){ .epoch = ret->epoch, .index = first - 1, .slot = RECORD_END };
    return e;
}

/* The position is of an epoch that a forced failover has ended before this place. Finds the last
 * record in the log of this epoch, or of one before it. That works because epochs only grow with
 * the index. */
static unsigned taken_back(const struct subscription_log *log, const struct ingestion_id *lost,
                           sluice_v1_Error *ret_error)
{
    uint64_t first = log->first(log->arg), step = 1, high = lost->index, low;
    struct ingestion_id at = { 0 };
    int e = 0;

    if (high > log->last(log->arg))
        high = log->last(log->arg) + 1;
    for (low = high; low > first && e == 0; step *= 2) { /* far back last: it is near */
        low = low - first > step ? low - step : first;
        e = place_of(log, low, &at);
        if (e == 0 && at.epoch <= lost->epoch)
            break;
        high = low;
    }
    while (e == 0 && low + 1 < high) {
        uint64_t middle = low + (high - low) / 2;

        e = place_of(log, middle, &at);
        if (at.epoch <= lost->epoch)
            low = middle;
        else
            high = middle;
    }
    if (e == 0)
        e = place_of(log, low, &at);
    if (e < 0)
        return fail(ret_error, CODE(NOT_READY), "the log cannot be read now: %s", strerror(-e));
    position_put(ret_error->position, sizeof ret_error->position, &at);
    return fail(ret_error, CODE(TAKEN_BACK),
                "a forced failover has removed events: subscribe again after %s, and drop the "
                "later events that you have",
                ret_error->position);
}

/* Tells the position behind which the log begins. */
static unsigned begins_later(const struct subscription_log *log, uint64_t first,
                             sluice_v1_Error *ret_error)
{
    struct ingestion_id before;
    int e = place_before(log, first, &before);

    if (e < 0)
        return fail(ret_error, CODE(NOT_READY), "the log cannot be read now: %s", strerror(-e));
    position_put(ret_error->position, sizeof ret_error->position, &before);
    return fail(ret_error, CODE(LOG_BEGINS_LATER),
                "the log begins at index %" PRIu64 ": to continue there, subscribe after %s", first,
                ret_error->position);
}

/* Is the event at this position still in the log? */
static unsigned check(const struct subscription_log *log, const struct ingestion_id *at,
                      sluice_v1_Error *ret_error)
{
    uint64_t first = log->first(log->arg);
    struct ingestion_id there;
    int e;

    if (first == 0 || log->last(log->arg) == 0)
        return fail_without_log(ret_error);
    if (at->index + 1 == first && (at->slot >= RECORD_END || at->index == 0))
        return 0; /* no event behind it is missing */
    if (at->index < first)
        return begins_later(log, first, ret_error);
    e = at->index > log->last(log->arg) ? -EAGAIN : place_of(log, at->index, &there);
    if (e == 0 && there.epoch == at->epoch && (at->slot <= there.slot || at->slot >= RECORD_END))
        return 0;
    if (e < 0 && e != -EAGAIN)
        return fail(ret_error, CODE(NOT_READY), "the log cannot be read now: %s", strerror(-e));
    if (e == 0 && there.epoch == at->epoch)
        return fail(ret_error, CODE(SUBSCRIPTION), "there is no event at this position");
    if (e == 0)
        return taken_back(log, at, ret_error);
    /* The position is of a later epoch than ours, or not committed here yet, so another node is
     * ahead. */
    e = place_of(log, log->last(log->arg), &there);
    if (e == 0 && there.epoch > at->epoch)
        return taken_back(log, at, ret_error);
    return fail(ret_error, CODE(NOT_READY),
                "the position is beyond this node's log, which goes up to index %" PRIu64 " now",
                log->last(log->arg));
}

/* --- opening ---------------------------------------------------------------------------------- */

static unsigned check_request(const sluice_v1_Subscribe *r, sluice_v1_Error *ret_error)
{
    if ((r->after[0] != '\0') + (r->from_time_ns != 0) + r->from_first > 1)
        return fail(ret_error, CODE(SUBSCRIPTION),
                    "only one of after, from_time_ns and from_first can be the beginning");
    if (r->to_time_ns != 0 && r->to_now)
        return fail(ret_error, CODE(SUBSCRIPTION),
                    "only one of to_time_ns and to_now can be the end");
    if (r->to_time_ns != 0 && r->from_time_ns >= r->to_time_ns)
        return fail(ret_error, CODE(SUBSCRIPTION), "from_time_ns is not before to_time_ns");
    if (r->shares > SUBSCRIPTION_SHARES_MAX || (r->share != 0 && r->share >= r->shares))
        return fail(ret_error, CODE(SUBSCRIPTION),
                    "share must be below shares, which is %u at most", SUBSCRIPTION_SHARES_MAX);
    return 0;
}

static unsigned open_pattern(struct subscription *s, const char *text, sluice_v1_Error *ret_error)
{
    struct text_fault fault;
    int e;

    if (text[0] == '\0')
        return 0;
    e = pattern_compile(&s->pattern, text, strlen(text), PATTERN_OF_EVENTS, &fault);
    if (e == -ENOMEM)
        return fail(ret_error, CODE(NOT_READY), "no memory for the pattern");
    s->wants_risk = e == 0 && pattern_asks_for(s->pattern, "risk");
    return e == 0 ? 0
                  : fail(ret_error, CODE(SUBSCRIPTION), "the pattern, line %u, column %u: %s",
                         fault.line, fault.column, fault.sentence);
}

static void begin_behind(struct subscription *s, const struct subscription_log *log,
                         const struct ingestion_id *at)
{
    uint64_t first = log->first(log->arg);

    s->at = s->begun = *at;
    s->epoch = at->epoch;
    s->epoch_from = 0;
    /* Not `first`: if the beginning has moved since the check, the reader has to be told. */
    s->next = at->index < first ? at->index + 1 : at->index;
    s->next_slot = at->index < first ? 0 : at->slot + 1;
}

static unsigned open_place(struct subscription *s, const struct subscription_log *log,
                           const sluice_v1_Subscribe *r, sluice_v1_Error *ret_error)
{
    uint64_t last = log->last(log->arg);
    struct ingestion_id id;
    unsigned code;
    int e = 0;

    s->history = log->history(log->arg);
    if (last == 0 || log->first(log->arg) == 0)
        return fail_without_log(ret_error);
    s->last = r->to_now ? last : UINT64_MAX;
    s->to_ns = r->to_time_ns;
    if (r->after[0] != '\0') {
        if (ingestion_id_parse(&id, r->after) < 0)
            return fail(ret_error, CODE(SUBSCRIPTION), "a position is <epoch>-<index>-<slot>");
        code = check(log, &id, ret_error);
        if (code == 0)
            begin_behind(s, log, &id);
        return code;
    }
    s->next = last + 1;
    if (r->from_first)
        s->next = log->first(log->arg);
    else if (r->from_time_ns != 0)
        e = log->since(log->arg, r->from_time_ns, &s->next);
    if (s->next < log->first(log->arg)) /* its file is not removed yet */
        s->next = log->first(log->arg);
    if (e == 0 && s->next > log->first(log->arg))
        e = place_of(log, s->next - 1, &s->at);
    else if (e == 0 && s->next > 1) /* a name that begins here is not behind the log */
        e = place_before(log, s->next, &s->at);
    s->begun = s->at;
    s->epoch = s->at.epoch;
    return e == 0
               ? 0
               : fail(ret_error, CODE(NOT_READY), "the log cannot be read now: %s", strerror(-e));
}

/* Called whenever the subscription gets another place, and after the log was cut, because the
 * epochs may be of records that are gone. */
static unsigned open_risk(struct subscription *s, const struct subscription_log *log,
                          sluice_v1_Error *ret_error)
{
    struct risk *risk;
    int e = s->wants_risk ? log->risk(log->arg, s->next, &risk) : -ENOENT;

    if (e == 0)
        risk_follow_begin(&s->risk, risk);
    return e == 0 || !s->wants_risk
               ? 0
               : fail(ret_error, CODE(NOT_READY), "the risk scores are not known now: %s",
                      e == -EAGAIN ? "this node is still making the indexes of its log"
                                   : strerror(-e));
}

unsigned subscription_open(struct subscription **ret, const struct subscription_log *log,
                           const sluice_v1_Subscribe *request, sluice_v1_Error *ret_error)
{
    struct subscription *s = calloc(1, sizeof *s);
    unsigned code;

    *ret_error = (sluice_v1_Error)sluice_v1_Error_init_zero;
    if (s == NULL)
        return fail(ret_error, CODE(NOT_READY), "no memory for the subscription");
    s->share = request->share;
    s->shares = request->shares;
    code = check_request(request, ret_error);
    if (code == 0)
        code = open_pattern(s, request->pattern, ret_error);
    if (code == 0)
        code = open_place(s, log, request, ret_error);
    if (code == 0)
        code = open_risk(s, log, ret_error);
    if (code == 0)
        *ret = s;
    else
        subscription_close(s);
    return code;
}

void subscription_begun(const struct subscription *s, struct ingestion_id *ret) { *ret = s->begun; }

unsigned subscription_go_to(struct subscription *s, const struct subscription_log *log,
                            const struct ingestion_id *at, sluice_v1_Error *ret_error)
{
    struct ingestion_id record = *at;
    unsigned code;

    *ret_error = (sluice_v1_Error)sluice_v1_Error_init_zero;
    s->history = log->history(log->arg);
    if (at->index >= log->first(log->arg)) /* a slot behind the last one is the record's end */
        record.slot = 0;
    code = check(log, &record, ret_error);
    if (code == 0) {
        begin_behind(s, log, at);
        code = open_risk(s, log, ret_error);
    }
    s->told_ns = 0;
    return code;
}

bool subscription_has_given(const struct subscription *s, const struct subscription_log *log,
                            const struct ingestion_id *at)
{
    const uint64_t epoch =
        s->epoch_from != 0 && at->index < s->epoch_from ? s->epoch_before : s->epoch;

    return s->history == log->history(log->arg) && s->told_ns != 0 && at->epoch == epoch &&
           !is_behind(&s->begun, at) && !is_behind(at, &s->told);
}

bool subscription_all_given(const struct subscription *s, const struct ingestion_id *at)
{
    return s->ended && !is_behind(&s->told, at);
}

void subscription_close(struct subscription *s)
{
    if (s == NULL)
        return;
    pattern_free(s->pattern);
    risk_close(s->risk.risk);
    free(s);
}

/* --- events ----------------------------------------------------------------------------------- */

/* The memory in which the body of a frame is made. */
struct body {
    uint8_t *at, *end;
    uint32_t events;
};

static void put_varint(struct body *b, uint64_t value)
{
    for (; value >= 0x80; value >>= 7)
        *b->at++ = (uint8_t)(value | 0x80);
    *b->at++ = (uint8_t)value;
}

static void put_tag(struct body *b, uint32_t tag, unsigned type) { put_varint(b, tag << 3 | type); }

/* Returns 1, or 0 if there is no room for it. */
static int put_event(struct body *b, const struct event_out *out)
{
    size_t bytes = event_out_bytes(out);

    if ((size_t)(b->end - b->at) < EVENT_HEAD_BYTES_MAX + bytes)
        return 0;
    put_tag(b, sluice_v1_Events_events_tag, WIRE_LENGTH);
    put_varint(b, bytes);
    event_out_write(out, b->at);
    b->at += bytes;
    b->events++;
    return 1;
}

static bool is_shared(const struct subscription *s, const struct block_desc *d)
{
    return s->shares <= 1 || d->symbol_hash % s->shares == s->share;
}

/* Adds the events of a block from next_slot on, as far as there is room. -ENOBUFS: there was
 * none. */
static int put_block(struct subscription *s, struct body *b, const struct expiry *expiry,
                     const struct log_record *record, const struct block_view *view)
{
    for (; s->next_slot < view->header->events; s->next_slot++) {
        const struct block_desc *d = &view->desc[s->next_slot];
        struct event_out out;
        int wanted = 1;

        if (!is_shared(s, d) || !expiry_sees(expiry, record->index, record->time_ns, d->type))
            continue;
        event_out_init(&out, record, view, s->next_slot);
        risk_follow_add(&s->risk, &out);
        if (s->pattern != NULL) {
            wanted = event_view_init(&s->view, out.event, out.event_bytes, out.enrichment,
                                     out.enrichment_bytes, s->type_name);
            if (wanted == 0)
                wanted = pattern_match_event(s->pattern, &s->view);
        }
        if (wanted < 0)
            return wanted;
        if (wanted > 0 && !put_event(b, &out))
            return -ENOBUFS;
        s->at = (struct ingestion_id){ record->term >> CLUSTER_EPOCH_SHIFT, record->index,
                                       s->next_slot };
    }
    s->at = (struct ingestion_id){ record->term >> CLUSTER_EPOCH_SHIFT, record->index,
                                   view->header->events - 1 };
    return 0;
}

/* Looks at one record. Returns 1 to continue, 0 if nothing can be done now, or a negative errno. */
static int put_record(struct subscription *s, const struct subscription_log *log,
                      const struct expiry *expiry, struct body *b, size_t *bytes)
{
    struct log_record record;
    struct block_view view;
    const void *payload;
    int e;

    if (s->next > s->last) {
        s->ended = true;
        return 0;
    }
    e = log->get(log->arg, risk_follow_next(&s->risk, s->next), &record, &payload);
    if (e == 0)
        e = risk_follow_take(&s->risk, &record, payload);
    if (e < 0)
        return e == -EAGAIN ? 0 : e;
    assert(record.index <= s->next);
    if (record.index < s->next) { /* read for the scores of the next ones */
        *bytes += record.payload_bytes;
        return 1;
    }
    if (s->to_ns != 0 && record.time_ns >= s->to_ns) {
        s->ended = true;
        return 0;
    }
    *bytes += record.payload_bytes;
    if (record.type == LOG_EVENTS) {
        if (record.term >> CLUSTER_EPOCH_SHIFT != s->epoch) {
            s->epoch_before = s->epoch;
            s->epoch_from = record.index;
            s->epoch = record.term >> CLUSTER_EPOCH_SHIFT;
        }
        e = block_view(&view, payload, record.payload_bytes);
        if (e == 0)
            e = put_block(s, b, expiry, &record, &view);
        if (e < 0)
            return e == -ENOBUFS ? 0 : e;
    }
    s->next++;
    s->next_slot = 0;
    return 1;
}

/* The reader was so slow that the log has forgotten events which it has not got yet. */
static unsigned check_expiry(const struct subscription *s, const struct subscription_log *log,
                             const struct expiry *x, sluice_v1_Error *ret_error)
{
    return s->next < x->first ? begins_later(log, x->first, ret_error) : 0;
}

static void put_end(struct subscription *s, struct body *b)
{
    char position[sizeof((sluice_v1_Events *)0)->position] = "";
    size_t bytes;

    if (s->at.index != 0) {
        position_put(position, sizeof position, &s->at);
        bytes = strlen(position);
        put_tag(b, sluice_v1_Events_position_tag, WIRE_LENGTH);
        put_varint(b, bytes);
        memcpy(b->at, position, bytes);
        b->at += bytes;
    }
    if (s->ended) {
        put_tag(b, sluice_v1_Events_end_tag, WIRE_VARINT);
        put_varint(b, 1);
    }
}

/* Is a frame without events due, which tells the position? */
static bool is_progress_due(const struct subscription *s, uint64_t now_ns)
{
    return s->told_ns == 0 ||
           (memcmp(&s->told, &s->at, sizeof s->at) != 0 && now_ns - s->told_ns >= PROGRESS_NS);
}

bool subscription_is_due(const struct subscription *s, const struct subscription_log *log,
                         uint64_t now_ns)
{
    return !s->ended && (s->next <= log->last(log->arg) || s->next > s->last ||
                         s->history != log->history(log->arg) || is_progress_due(s, now_ns));
}

unsigned subscription_fill(struct subscription *s, const struct subscription_log *log,
                           uint64_t now_ns, uint8_t *to, size_t room, size_t *ret_bytes,
                           sluice_v1_Error *ret_error)
{
    struct body b = { .at = to, .end = to + room - END_BYTES_MAX };
    uint64_t history = log->history(log->arg);
    struct expiry expiry;
    size_t bytes = 0;
    int e = 1;

    assert(room >= SUBSCRIPTION_ROOM_MIN && !s->ended);
    *ret_bytes = 0;
    *ret_error = (sluice_v1_Error)sluice_v1_Error_init_zero;
    if (history != s->history && s->at.index != 0) {
        unsigned code = check(log, &s->at, ret_error);

        if (code != 0)
            return code;
    }
    if (history != s->history && open_risk(s, log, ret_error) != 0)
        return ret_error->code;
    s->history = history;
    log->expiry(log->arg, &expiry);
    if (check_expiry(s, log, &expiry, ret_error) != 0)
        return ret_error->code;
    if (s->pattern != NULL)
        s->type_name = log->type_names(log->arg);
    for (unsigned n = 0; n < RECORDS_PER_FILL && bytes < BYTES_PER_FILL && e > 0; n++)
        e = put_record(s, log, &expiry, &b, &bytes);
    /* The records may have been read partly before a cut and partly after it. The next call checks
     * that. */
    if (log->history(log->arg) != history)
        return fail(ret_error, CODE(NOT_READY), "the log of this node is changing: try again");
    if (e < 0)
        return fail(ret_error, CODE(NOT_READY), "index %" PRIu64 " cannot be read: %s", s->next,
                    e == -EILSEQ || e == -EBADMSG ? "what is on disk is damaged" : strerror(-e));
    if (b.events == 0 && !s->ended && !is_progress_due(s, now_ns))
        return 0;
    put_end(s, &b);
    s->told_ns = now_ns;
    s->told = s->at;
    *ret_bytes = (size_t)(b.at - to);
    return 0;
}

bool subscription_has_ended(const struct subscription *s) { return s->ended; }
