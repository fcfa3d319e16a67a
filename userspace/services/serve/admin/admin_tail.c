/*
 * admin_tail.c - events out of the log for admin connections: `get` one, `tail` many.
 *
 * A tail is a receiver of query/follow/follower.h. It takes events from a bounded number of records
 * in a turn, and only while its connection's output has room. So a slow reader only costs its
 * buffer.
 */
#include "serve/admin/admin_connection.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/text_fault.h"
#include "cluster/cluster.h"
#include "net/heartbeat.h"
#include "query/engine/filter.h"
#include "query/follow/recall.h"

#define TAIL_RECORDS_PER_TURN 16u
#define TAIL_LOOK_NS          (10 * NS_PER_MS) /* while the end of the log awaits a leader */

static_assert(EVENT_OUT_ENRICHMENT_MAX + 40u <= ADMIN_EVENT_EXTRA, "heads of a response");

/* The events that a tail wants. */
struct tail_filter {
    struct query query; /* the request, without the pattern */
    struct filter filter;
    struct matcher matcher;
    struct recall recall;
    bool has_told_misfits;
};

/* Returns 0, or -EMSGSIZE for a block whose events overlap. No sealed block has such events. */
static int put_event(struct admin_connection *c, const struct event_out *out, bool done)
{
    const struct admin_event e = { .event_bytes = event_out_bytes(out),
                                   .index = out->index,
                                   .slot = out->slot };
    size_t cap;
    uint8_t *to = admin_reserve(c, &cap), *event = NULL;
    int64_t bytes = admin_response_event(to, cap, done, &e, &event);

    if (bytes < 0)
        return (int)bytes;
    event_out_write(out, event);
    connection_commit(c, (size_t)bytes);
    return 0;
}

static void tail_end(struct admin_connection *c)
{
    if (c->tail.on && c->tail.is_unconfirmed && c->tail.left > 0)
        connection_fail(c, EAGAIN, false, LIVE_UNCONFIRMED);
    else
        connection_reply_bytes(c, ADMIN_BODY_NONE, NULL, 0);
    c->tail.on = false;
}

static void fail(struct admin_connection *c, const struct follow_fault *fault)
{
    connection_fail(c, -fault->error, false, "%s", fault->message);
    c->tail.on = false;
}

/* A node that waits, is fenced or repairs its log shows none of its events. */
static bool has_log(const struct admin_answerer *a, struct admin_connection *c)
{
    struct follow_fault fault;

    if (a->source.log.last(a->source.log.arg) > 0)
        return true;
    (void)fault_no_log(&fault);
    fail(c, &fault);
    return false;
}

/* A node that is of no cluster yet has no events, so an empty answer is complete. */
static bool waits_for_cluster(const struct admin_answerer *a)
{
    sluice_v1_StatusResponse status = sluice_v1_StatusResponse_init_zero;

    if (a->source.log.last(a->source.log.arg) > 0)
        return false;
    a->source.status(a->source.arg, &status, NULL);
    return strcmp(status.role, "waiting") == 0;
}

static enum follow_code start(struct follower *f, const struct record_source *log,
                              const sluice_v1_TailRequest *request, struct follow_fault *ret_fault)
{
    struct ingestion_id after = { request->after_epoch, request->from_index,
                                  request->from_slot - 1 };

    if (request->from_index == 0)
        return follower_start_since(f, log, UINT64_MAX, ret_fault);
    if (request->from_slot == 0)
        return follower_start_at(f, log, request->from_index, ret_fault);
    if (after.epoch == 0) /* the client does not know it */
        position_guess_epoch(log, &after);
    f->name.epoch = request->log_epoch;
    return follower_start_after(f, log, &after, ret_fault);
}

/* A warning is a QueryEnd. Without takes_warning, the tail ends with it as an error. */
static void warn_of_doubt(struct admin_connection *c, const struct record_source *log,
                          bool takes_warning)
{
    const struct follower *f = c->tail.follower;
    sluice_v1_QueryEnd end = sluice_v1_QueryEnd_init_zero;
    char text[POSITION_TEXT_BYTES];
    struct follow_fault warning;

    if (!position_is_in_doubt(log, &f->at, &f->name, &warning))
        return;
    snprintf(end.warning, sizeof end.warning, "%s", warning.message);
    end.epoch_is_pruned = warning.code == FOLLOW_PRUNED;
    if (takes_warning)
        connection_reply(c, false, ADMIN_BODY_QUERY_END, sluice_v1_QueryEnd_fields, &end);
    else if (warning.code != FOLLOW_PRUNED) /* which would leave it no position to go on from */
        fail(c, &warning);
    if (!takes_warning || warning.code != FOLLOW_TAKEN_BACK)
        return;
    snprintf(end.warning, sizeof end.warning,
             "if you got your position after the last failover, nothing is missing: say so with "
             "--after %s@%" PRIu64,
             position_text(text, &f->at), position_last_epoch(log));
    connection_reply(c, false, ADMIN_BODY_QUERY_END, sluice_v1_QueryEnd_fields, &end);
}

static_assert(sizeof((sluice_v1_TailRequest *)0)->symbols / (EVENT_SYMBOL_BYTES_MAX + 1) <
                      QUERY_NAMES_MAX + 1 &&
                  sizeof((sluice_v1_TailRequest *)0)->sources / 65 < QUERY_NAMES_MAX,
              "a query takes all");

/* A request has the first name of each kind in a field of its own. */
static int take_name(struct query_name *to, unsigned *n, const char *name)
{
    if (name[0] == '\0')
        return 0;
    if (*n == QUERY_NAMES_MAX)
        return -EINVAL;
    snprintf(to[(*n)++].text, sizeof to->text, "%s", name);
    return 0;
}

static int take_names(struct query *q, const sluice_v1_TailRequest *r)
{
    int e = take_name(q->source, &q->sources, r->source);

    if (e == 0)
        e = take_name(q->symbol, &q->symbols, r->symbol);
    for (pb_size_t i = 0; e == 0 && i < r->sources_count; i++)
        e = take_name(q->source, &q->sources, r->sources[i]);
    for (pb_size_t i = 0; e == 0 && i < r->symbols_count; i++)
        e = take_name(q->symbol, &q->symbols, r->symbols[i]);
    for (pb_size_t i = 0; i < r->types_count; i++)
        q->type[q->types++] = r->types[i] < BLOCK_TYPES ? (uint8_t)r->types[i] : UINT8_MAX;
    return e;
}

static int take_filter(struct tail_filter *f, const sluice_v1_TailRequest *request,
                       char error[ADMIN_ERROR_BYTES])
{
    f->query.from_ns = request->from_ns;
    f->query.to_ns = request->to_ns != 0 ? request->to_ns : UINT64_MAX;
    if (take_names(&f->query, request) < 0)
        return text_refuse(error, ADMIN_ERROR_BYTES, "there are too many sources or symbols");
    filter_init(&f->filter, &f->query);
    for (pb_size_t i = 0; i < request->other_types_count; i++)
        matcher_add_other_type(&f->matcher, request->other_types[i]);
    return matcher_init(&f->matcher, request->pattern, error);
}

/* For a tail that has its place. One that continues after a position has the events before it. */
static void open_recall(struct admin_tail *t, const sluice_v1_TailRequest *request)
{
    struct recall *r = &t->filter->recall;

    t->follower->stops_at_withdrawals = request->tells_withdrawals;
    r->shares = 1;
    r->past[0] = (struct recall_past){ .is_assigned = true, .start = t->follower->at };
    if (request->from_index == 0 || request->from_slot == 0)
        r->past[0].began = t->follower->at;
}

void tail_close(struct admin_tail *t)
{
    if (t->follower != NULL)
        follower_fini(t->follower);
    free(t->follower);
    if (t->filter != NULL) {
        matcher_fini(&t->filter->matcher);
        recall_fini(&t->filter->recall);
    }
    free(t->filter);
    *t = (struct admin_tail){ .on = false };
}

void tail_begin(struct admin_answerer *a, struct admin_connection *c,
                const sluice_v1_TailRequest *request)
{
    const struct record_source *log = &a->source.log;
    char error[ADMIN_ERROR_BYTES] = "";
    struct admin_tail *t = &c->tail;
    struct follow_fault fault;
    int rc = -ENOMEM;

    if (!request->follow && request->from_index != 0 && request->from_slot == 0 &&
        waits_for_cluster(a)) {
        tail_end(c);
        return;
    }
    if (!request->follow && !has_log(a, c))
        return;
    tail_close(t);
    *t = (struct admin_tail){ .follow = request->follow,
                              .left = request->count_max > 0 ? request->count_max : UINT64_MAX,
                              .follower = calloc(1, sizeof *t->follower),
                              .filter = calloc(1, sizeof *t->filter) };
    if (t->follower != NULL && t->filter != NULL)
        rc = take_filter(t->filter, request, error);
    if (rc < 0) {
        connection_fail(c, -rc, false, "%s", error[0] != '\0' ? error : strerror(-rc));
        return;
    }
    t->filter->matcher.type_name = log->type_names(log->arg);
    t->follower->last = request->follow ? UINT64_MAX : log->last(log->arg);
    t->is_unconfirmed = live_lacks_inherited(log, t->follower->last);
    if (t->is_unconfirmed) {
        t->look_ns = clock_monotonic_ns();
        t->give_up_ns = t->look_ns + CLUSTER_RECEIPTED_NS;
    }
    if (request->follow && request->follow_ns != 0)
        t->until_ns = clock_monotonic_ns() + MIN(request->follow_ns, (uint64_t)INT64_MAX);
    t->is_from_now = request->from_index == 0;
    t->follower->wants_risk = matcher_asks_for_risk(&t->filter->matcher);
    t->on = true;
    if (request->heartbeat_ms != 0) {
        t->heartbeat_interval_ns = heartbeat_interval_ns(request->heartbeat_ms);
        t->heartbeat_ns = 1; /* at once */
        t->log_epoch = position_last_epoch(log);
    }
    if (start(t->follower, log, request, &fault) != FOLLOW_OK) {
        fault.error = request->resumes && fault.code == FOLLOW_AHEAD ? -EAGAIN : fault.error;
        fail(c, &fault);
        return;
    }
    open_recall(t, request);
    if (request->from_index != 0 && request->from_slot != 0 && request->log_epoch == 0)
        warn_of_doubt(c, log, request->takes_warning);
}

static int selects(void *arg, uint64_t index, const struct block_view *view, uint32_t slot)
{
    return filter_wants(&((struct admin_connection *)arg)->tail.filter->filter, view, slot);
}

static int matches(void *arg, const struct event_out *event)
{
    return matcher_matches(&((struct admin_connection *)arg)->tail.filter->matcher, event);
}

static int take(void *arg, const struct event_out *event)
{
    struct admin_connection *c = arg;

    if (!connection_has_room(c))
        return RECEIVER_PAUSE;
    if (put_event(c, event, false) < 0)
        return -EBADMSG;
    return --c->tail.left == 0 ? RECEIVER_DONE : 0;
}

static bool has_followed_enough(const struct admin_tail *t, uint64_t now_ns)
{
    return t->until_ns != 0 && t->until_ns <= now_ns;
}

static bool is_heartbeat_due(const struct admin_tail *t, uint64_t now_ns)
{
    return t->heartbeat_ns != 0 && t->heartbeat_ns <= now_ns;
}

static void put_heartbeat(struct admin_connection *c, const struct record_source *log,
                          uint64_t now_ns)
{
    const struct ingestion_id *at = &c->tail.follower->at;
    const sluice_v1_TailHeartbeat m = { .has_freshness = true,
                                        .freshness = record_source_freshness(log, now_ns),
                                        .epoch = at->epoch,
                                        .index = at->index,
                                        .slot = at->slot,
                                        .log_epoch = MAX(c->tail.log_epoch, at->epoch) };

    connection_reply(c, false, ADMIN_BODY_TAIL_HEARTBEAT, sluice_v1_TailHeartbeat_fields, &m);
    c->tail.heartbeat_ns = now_ns + c->tail.heartbeat_interval_ns;
}

/* A heartbeat gives the position past the entry, so that the next node does not warn again. */
static void warn_of_withdrawal(struct admin_connection *c, const struct record_source *log,
                               uint64_t now_ns)
{
    const sluice_v1_Withdrawn *notice = &c->tail.filter->recall.notice;
    sluice_v1_QueryEnd end = { .withdrawal = notice->number };

    snprintf(end.warning, sizeof end.warning, "%s", notice->message);
    connection_reply(c, false, ADMIN_BODY_QUERY_END, sluice_v1_QueryEnd_fields, &end);
    if (c->tail.heartbeat_ns != 0)
        put_heartbeat(c, log, now_ns);
}

static void warn_of_misfits(struct admin_connection *c)
{
    const sluice_v1_QueryEnd end = { .has_misfits = true, .warning = MATCHER_MISFITS_TEXT };

    connection_reply(c, false, ADMIN_BODY_QUERY_END, sluice_v1_QueryEnd_fields, &end);
    c->tail.filter->has_told_misfits = true;
}

bool tail_is_due(const struct admin_connection *c, const struct record_source *log, uint64_t now_ns)
{
    if (is_heartbeat_due(&c->tail, now_ns))
        return true;
    if (c->tail.look_ns != 0)
        return c->tail.look_ns <= now_ns;
    return has_followed_enough(&c->tail, now_ns) || follower_is_due(c->tail.follower, log);
}

/* Moves the tail's end to that of the log. The wait ends when that is confirmed, or the time is up.
 * In a healthy cluster, a member is confirmed a moment after its start, so its tails succeed. */
static void confirmation_await(struct admin_tail *t, const struct record_source *log,
                               uint64_t now_ns)
{
    t->follower->last = MAX(t->follower->last, log->last(log->arg));
    t->is_unconfirmed = live_lacks_inherited(log, t->follower->last);
    t->look_ns = t->is_unconfirmed && now_ns < t->give_up_ns ? now_ns + TAIL_LOOK_NS : 0;
}

/* The tail goes on to the present end of the log, however far its reader is behind. */
static void stop_following(struct admin_answerer *a, struct admin_connection *c)
{
    const struct record_source *log = &a->source.log;
    struct admin_tail *t = &c->tail;
    struct follow_fault fault;

    t->until_ns = 0;
    t->follower->last = log->last(log->arg);
    t->is_unconfirmed = !t->is_from_now && live_lacks_inherited(log, t->follower->last);
    if (t->follower->last > 0)
        return;
    (void)fault_no_log(&fault);
    if (waits_for_cluster(a))
        tail_end(c);
    else
        fail(c, &fault);
}

int tail_work(struct admin_answerer *a, struct admin_connection *c, uint64_t now_ns)
{
    const struct receiver receiver = { c, selects, matches, take };
    struct recall *recall = &c->tail.filter->recall;
    struct follower *f = c->tail.follower;
    struct follow_fault fault;

    if (is_heartbeat_due(&c->tail, now_ns))
        put_heartbeat(c, &a->source.log, now_ns);
    if (has_followed_enough(&c->tail, now_ns)) {
        stop_following(a, c);
        return 1;
    }
    if (c->tail.look_ns != 0)
        confirmation_await(&c->tail, &a->source.log, now_ns);
    if (c->tail.look_ns != 0 || !follower_is_due(f, &a->source.log))
        return 0;
    const enum follow_code code =
        recall_run(recall, f, &a->source.log, &receiver, TAIL_RECORDS_PER_TURN, &fault);

    if (c->tail.filter->matcher.has_misfits && !c->tail.filter->has_told_misfits)
        warn_of_misfits(c);
    if (code != FOLLOW_OK)
        fail(c, &fault);
    else if (recall->has_notice)
        warn_of_withdrawal(c, &a->source.log, now_ns);
    else if (f->ended)
        tail_end(c);
    return 1;
}

/* Finds the event's place. Returns 0, or a negative errno after an answer was given. The index
 * stays 0 if only the archive or an awaited record may have the event. */
static int get_place(struct admin_answerer *a, struct admin_connection *c,
                     const sluice_v1_GetRequest *request, struct ingestion_id *ret,
                     uint64_t *ret_awaited)
{
    int rc;

    if (request->ingestion_id[0] != '\0') {
        if (ingestion_id_parse(ret, request->ingestion_id) < 0) {
            connection_fail(c, EINVAL, false, "an ingestion id is <epoch>-<index>-<slot>");
            return -EINVAL;
        }
        *ret_awaited = live_awaited_by_get(&a->source.log, ret->index);
        return 0;
    }
    if (request->source[0] == '\0' || request->id.size == 0) {
        connection_fail(c, EINVAL, false, "an ingestion id, or source and id, must be given");
        return -EINVAL;
    }
    *ret_awaited = live_awaited_by_get(&a->source.log, 0);
    rc = a->source.log.find(a->source.log.arg, request->source, request->id.bytes, request->id.size,
                            ret);
    if (rc == -EINPROGRESS || (rc == -ENOENT && *ret_awaited != 0))
        return 0;
    if (rc < 0)
        connection_fail(c, -rc, false, "%s",
                        rc == -ENOENT ? "there is no such event" : strerror(-rc));
    return rc;
}

void get_answer(struct admin_answerer *a, struct admin_connection *c,
                const sluice_v1_GetRequest *request)
{
    struct ingestion_id id = { 0 };
    struct event_out out;
    uint64_t epoch, awaited = 0;
    int rc;

    if (!has_log(a, c) || get_place(a, c, request, &id, &awaited) < 0)
        return;
    rc = id.index == 0 && request->ingestion_id[0] == '\0'
             ? -EINPROGRESS
             : live_event(&a->source.log, a->source.parts, &a->fetched, &id, &out, &epoch);
    if (rc == -EINPROGRESS || (rc == -ENOENT && awaited != 0)) {
        struct live_get get = { .at = id, .id_bytes = request->id.size, .awaited = awaited };

        static_assert(sizeof get.source == sizeof request->source &&
                          sizeof get.id == sizeof request->id.bytes,
                      "they are copied");
        if (request->ingestion_id[0] == '\0')
            memcpy(get.source, request->source, sizeof get.source);
        memcpy(get.id, request->id.bytes, sizeof get.id);
        query_begin_get(a, c, &get);
        return;
    }
    /* An id that names the same place in another epoch names another event. */
    if (rc == -ENOENT || (rc == 0 && request->ingestion_id[0] != '\0' && id.epoch != epoch)) {
        connection_fail(c, ENOENT, false, "there is no such event");
        return;
    }
    if (rc == 0)
        rc = put_event(c, &out, true);
    if (rc < 0)
        connection_fail(c, -rc, false, "index %" PRIu64 " cannot be read: %s", id.index,
                        rc == -EILSEQ || rc == -EBADMSG ? "what is on disk is damaged"
                                                        : strerror(-rc));
}
