/*
 * subscribe.c - see subscribe.h.
 *
 *   server-sent events                          NDJSON
 *   id: 1-42-7                                  {"type":"trade", ...}
 *   data: {"type":"trade", ...}
 *
 * A browser that reconnects sends the last id as Last-Event-ID, and so continues there. An id
 * without data comes when other events were passed over, so that it does not go far back.
 *
 * Where a failover may have replaced events, an id ends with the log's epoch: 1-42-7@2. So a
 * Last-Event-ID from there without it is from before the failover, and the browser is sent back.
 *
 * If the subscription cannot continue, the last message is {"error": "...", "position": "..."}, as
 * an event named `error`. Its id is the position from which the client can continue, if there is
 * one.
 *
 * The heartbeat is a comment, or in NDJSON a space. That becomes part of the next event's line,
 * where JSON allows it. An empty line would fail in every client that parses each line.
 * With `heartbeat-s`, the comment becomes an event, because a browser's script cannot see comments.
 * That parameter also enables the messages that a plain reader does not expect: warnings
 * as lines of NDJSON, and the warning that the node may have missed a failover.
 */
#include "serve/http/subscribe.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/protobuf/wire.h"
#include "base/text.h"
#include "event/event_json.h"
#include "net/heartbeat.h"
#include "query/follow/position.h"
#include "serve/http/parameters.h"

#define FRAME_BYTES  (128u << 10)
#define PIECE_BYTES  (64u << 10)     /* a piece ends with the event that exceeds it */
#define HEARTBEAT_NS (15 * NS_PER_S) /* proxies close a connection that is silent for long */
#define ID_BYTES     64u             /* of a position with its log's epoch */
#define RETRY_MS     "1000"

static_assert(FRAME_BYTES >= SUBSCRIPTION_ROOM_MIN, "the largest event fits into a frame");

struct follower {
    struct http_stream stream;
    const struct record_source *log;
    struct subscription *subscription;
    enum event_shape shape;
    enum time_form times;
    bool is_sse, begun;
    bool is_stale;                    /* the node was, in the last turn */
    bool is_region_silent;            /* the other region was, in the last turn */
    uint32_t lag_ms_max, heartbeat_s; /* of the request; 0: not given */
    uint64_t opened_ns;
    uint64_t told_ns;                  /* when something was sent last */
    struct wire left;                  /* of the frame: what is not sent yet */
    unsigned id_member;                /* the member of an event that is its position */
    uint64_t epoch;                    /* of the log, at the beginning */
    uint64_t doubt_epoch, doubt_index; /* position_first_in_doubt() of the last id's epoch */
    uint8_t frame[FRAME_BYTES];
    char piece[PIECE_BYTES + EVENT_JSON_BYTES_MAX + 256];
};

static void begin(struct follower *f, struct http_connection *c)
{
    static const char retry[] = "retry: " RETRY_MS "\n\n";

    if (f->begun)
        return;
    f->begun = true;
    http_put_head(c, f->is_sse ? HTTP_EVENT_STREAM : "application/x-ndjson", 0);
    if (f->is_sse)
        http_put(c, retry, strlen(retry));
}

/* Writes a position as the id of a message, in less than ID_BYTES. Returns how many. */
static size_t put_id(struct follower *f, char *to, const char *position, size_t bytes)
{
    struct ingestion_id at;

    bytes = MIN(bytes, POSITION_TEXT_BYTES - 1);
    memcpy(to, position, bytes);
    to[bytes] = '\0';
    if (ingestion_id_parse(&at, to) < 0 || at.epoch >= f->epoch)
        return bytes;
    if (at.epoch != f->doubt_epoch) {
        f->doubt_epoch = at.epoch;
        f->doubt_index = position_first_in_doubt(f->log, &at);
    }
    if (at.index < f->doubt_index)
        return bytes;
    return bytes + (size_t)snprintf(to + bytes, ID_BYTES - bytes, "@%" PRIu64, f->epoch);
}

/* --- errors ----------------------------------------------------------------------------------- */

/* A client that reconnects by itself gets these as an event, since it would not come back after a
 * status above 399. */
static bool can_continue(const struct follower *f, const sluice_v1_Error *error)
{
    return f->is_sse && error->position[0] != '\0';
}

static void fail(struct follower *f, struct http_connection *c, const sluice_v1_Error *error)
{
    char body[6 * sizeof error->message + 256], id[ID_BYTES];
    size_t n = 0;

    /* After events were taken back, those that the client keeps may still be in doubt. */
    snprintf(id, sizeof id, "%s", error->position);
    if (error->code == sluice_v1_ErrorCode_ERROR_LOG_BEGINS_LATER)
        put_id(f, id, error->position, strlen(error->position));
    if (!f->begun && !can_continue(f, error)) {
        if (error->position[0] != '\0')
            http_add_header(c, "Sluice-Resume-After", id);
        http_refuse(c, error->code == sluice_v1_ErrorCode_ERROR_NOT_READY ? 503 : 400, "%s",
                    error->message);
        return;
    }
    begin(f, c);
    if (can_continue(f, error))
        n += (size_t)snprintf(body, sizeof body, "id: %s\n", id);
    n += (size_t)snprintf(body + n, sizeof body - n,
                          "%s{\"error\":", f->is_sse ? "event: error\ndata: " : "");
    n += text_json_put(body + n, error->message, strlen(error->message));
    if (error->position[0] != '\0')
        n += (size_t)snprintf(body + n, sizeof body - n, ",\"position\":\"%s\"", error->position);
    n += (size_t)snprintf(body + n, sizeof body - n, "}\n%s", f->is_sse ? "\n" : "");
    http_put(c, body, n);
    http_end(c);
}

/* --- events ----------------------------------------------------------------------------------- */

static size_t put_text(char *to, const char *text, size_t bytes)
{
    memcpy(to, text, bytes);
    return bytes;
}

/* Writes an event. Returns how many bytes, or a negative errno. */
static ssize_t put_event(struct follower *f, char *to, const uint8_t *event, uint32_t bytes,
                         const char *(*type_name)(unsigned type))
{
    struct event_view view;
    struct value id;
    size_t n = 0;
    ssize_t json;
    int e = event_view_init(&view, event, bytes, NULL, 0, type_name);

    if (e < 0)
        return e;
    if (f->is_sse) {
        id = event_value(&view, f->id_member);
        n += put_text(to + n, "id: ", 4);
        n += id.kind == VALUE_TEXT ? put_id(f, to + n, id.text, id.bytes) : 0;
        n += put_text(to + n, "\ndata: ", 7);
    }
    view.times_in_ms = f->times == TIME_FORM_MS;
    json = event_shape_put(to + n, EVENT_JSON_BYTES_MAX, &view, f->shape);
    if (json < 0)
        return json;
    n += (size_t)json;
    n += put_text(to + n, "\n\n", f->is_sse ? 2 : 1);
    return (ssize_t)n;
}

static ssize_t put_position(struct follower *f, char *to, const char *position, size_t bytes)
{
    char *at = stpcpy(to, "id: ");

    at += put_id(f, at, position, bytes);
    return stpcpy(at, "\n\n") - to;
}

/* A plain reader of NDJSON would take a warning's line for an event. */
static bool takes_warnings(const struct follower *f) { return f->is_sse || f->heartbeat_s != 0; }

/* reason may be NULL. */
static size_t put_warning(const struct follower *f, char *to, const char *sentence, size_t bytes,
                          const char *reason)
{
    char *at;

    if (!takes_warnings(f))
        return 0;
    at = stpcpy(to, f->is_sse ? "event: warning\ndata: {\"warning\":" : "{\"warning\":");
    at += text_json_put(at, sentence, bytes);
    if (reason != NULL) {
        at = stpcpy(at, ",\"reason\":");
        at += text_json_put(at, reason, strlen(reason));
    }
    return (size_t)(stpcpy(at, f->is_sse ? "}\n\n" : "}\n") - to);
}

static void fail_for_misfits(struct follower *f, struct http_connection *c)
{
    const sluice_v1_Error error = {
        .code = sluice_v1_ErrorCode_ERROR_SUBSCRIPTION,
        .message = "events may be left out, because the pattern reads fields that do not fit their "
                   "schema in some of them; with heartbeat-s, this is only a warning"
    };

    fail(f, c, &error);
}

/* Sends a piece of the frame. In NDJSON, that is nothing if the frame has only a position. */
static void put_piece(struct follower *f, struct http_connection *c, uint64_t now_ns)
{
    const char *(*type_name)(unsigned type) = f->log->type_names(f->log->arg);
    const uint8_t *data = NULL;
    uint32_t field, bytes = 0;
    uint64_t number;
    bool has_event = false;
    size_t n = 0;
    unsigned type;

    while (n < PIECE_BYTES && wire_left(&f->left) > 0) {
        ssize_t more = 0;

        if (!wire_tag(&f->left, &field, &type) ||
            !(type == WIRE_LENGTH ? wire_bytes(&f->left, &data, &bytes)
                                  : wire_varint(&f->left, &number))) {
            http_abort(c); /* subscription.c writes no such frame */
            return;
        }
        if (field == sluice_v1_Events_has_misfits_tag && !takes_warnings(f)) {
            http_put(c, f->piece, n);
            fail_for_misfits(f, c);
            return;
        }
        if (field == sluice_v1_Events_events_tag)
            more = put_event(f, f->piece + n, data, bytes, type_name);
        else if (field == sluice_v1_Events_position_tag && f->is_sse)
            more = put_position(f, f->piece + n, (const char *)data, bytes);
        else if (field == sluice_v1_Events_warning_tag)
            more = (ssize_t)put_warning(f, f->piece + n, (const char *)data, bytes, NULL);
        if (more < 0) {
            http_abort(c);
            return;
        }
        n += (size_t)more;
        has_event |= field == sluice_v1_Events_events_tag;
    }
    http_put(c, f->piece, n);
    /* A script does not see an id without data, so that does not replace its heartbeat. */
    if (f->heartbeat_s != 0 ? has_event : n > 0)
        f->told_ns = now_ns;
}

/* --- the node's lag --------------------------------------------------------------------------- */

static bool exceeds_max_lag(const struct follower *f, uint64_t now_ns)
{
    return f->lag_ms_max != 0 && record_source_freshness(f->log, now_ns).lag_ms > f->lag_ms_max;
}

static void fail_for_lag(struct follower *f, struct http_connection *c)
{
    sluice_v1_Error error = { .code = sluice_v1_ErrorCode_ERROR_NOT_READY };

    snprintf(error.message, sizeof error.message,
             "this node may be more than %u s behind its cluster: try another node",
             f->lag_ms_max / 1000);
    fail(f, c, &error);
}

/* A node that has just started does not know its lag yet, so an unknown lag counts only after the
 * subscription's first seconds. */
static bool is_node_stale(const struct follower *f, uint64_t now_ns)
{
    const sluice_v1_Freshness node = record_source_freshness(f->log, now_ns);

    return heartbeat_is_stale(&node) &&
           (node.lag_ms != UINT64_MAX || now_ns >= f->opened_ns + HEARTBEAT_MS * NS_PER_MS);
}

/* A region that was cut off during a failover keeps its own leader, so it reports no lag. */
static bool is_region_silent(const struct follower *f, uint64_t now_ns)
{
    return f->heartbeat_s != 0 &&
           record_source_freshness(f->log, now_ns).region_silent_ms >= HEARTBEAT_STALE_MS;
}

static void send_warning(struct follower *f, struct http_connection *c, const char *reason,
                         const char *sentence)
{
    http_put(c, f->piece, put_warning(f, f->piece, sentence, strlen(sentence), reason));
}

/* Warns once each time that the node becomes stale, or loses contact with the other region. */
static void warn_of_node(struct follower *f, struct http_connection *c, uint64_t now_ns)
{
    const bool was_stale = f->is_stale, was_region_silent = f->is_region_silent;

    f->is_stale = is_node_stale(f, now_ns);
    f->is_region_silent = is_region_silent(f, now_ns);
    if (f->is_stale && !was_stale)
        send_warning(f, c, "behind",
                     "this node is behind its cluster, so new events may be delayed");
    if (f->is_region_silent && !was_region_silent)
        send_warning(f, c, "region",
                     "the other region is unreachable, so this node may have missed a failover");
}

static void put_heartbeat(struct follower *f, struct http_connection *c, uint64_t now_ns)
{
    const char *text = f->is_sse ? ":\n\n" : " ";

    if (f->is_sse && f->heartbeat_s != 0)
        text = f->is_stale ? "event: heartbeat\ndata: {\"behind\":true}\n\n"
                           : "event: heartbeat\ndata: {\"behind\":false}\n\n";
    http_put(c, text, strlen(text));
    f->told_ns = now_ns;
}

/* --- turns ------------------------------------------------------------------------------------ */

static struct follower *of(const struct http_stream *s) { return (struct follower *)(uintptr_t)s; }

static bool is_silent(const struct follower *f, uint64_t now_ns)
{
    return now_ns >= f->told_ns + (f->heartbeat_s != 0 ? f->heartbeat_s * NS_PER_S : HEARTBEAT_NS);
}

static void follower_work(struct http_stream *s, struct http_connection *c, uint64_t now_ns)
{
    struct follower *f = of(s);
    sluice_v1_Error error;
    size_t bytes = 0;

    if (exceeds_max_lag(f, now_ns)) {
        fail_for_lag(f, c);
        return;
    }
    begin(f, c);
    warn_of_node(f, c, now_ns);
    if (wire_left(&f->left) == 0 && !subscription_has_ended(f->subscription) &&
        subscription_is_due(f->subscription, f->log, now_ns)) {
        if (subscription_fill(f->subscription, f->log, now_ns, f->frame, sizeof f->frame, &bytes,
                              &error) != 0) {
            fail(f, c, &error);
            return;
        }
        f->left = wire_init(f->frame, bytes);
    }
    if (wire_left(&f->left) > 0)
        put_piece(f, c, now_ns);
    if (c->is_ended)
        return;
    if (wire_left(&f->left) == 0 && subscription_has_ended(f->subscription)) {
        http_end(c);
    } else if (is_silent(f, now_ns)) {
        put_heartbeat(f, c, now_ns);
    }
}

static bool follower_is_due(const struct http_stream *s, uint64_t now_ns)
{
    const struct follower *f = of(s);

    return !f->begun || wire_left(&f->left) > 0 || is_silent(f, now_ns) ||
           exceeds_max_lag(f, now_ns) || is_node_stale(f, now_ns) != f->is_stale ||
           is_region_silent(f, now_ns) != f->is_region_silent ||
           subscription_is_due(f->subscription, f->log, now_ns);
}

static void follower_end(struct http_stream *s, struct http_connection *c, const char *why)
{
    sluice_v1_Error error = sluice_v1_Error_init_zero;

    snprintf(error.message, sizeof error.message, "%s", why);
    begin(of(s), c);
    fail(of(s), c, &error);
}

static void follower_close(struct http_stream *s)
{
    subscription_close(of(s)->subscription);
    free(s);
}

static const struct http_stream_kind follower_kind = {
    .work = follower_work,
    .is_due = follower_is_due,
    .end = follower_end,
    .close = follower_close,
    .is_endless = true,
};

/* --- the request ------------------------------------------------------------------------------ */

/* Where a browser left off comes before the parameters, which it repeats. */
static int take_last_id(struct http_connection *c, sluice_v1_Subscribe *q,
                        char error[PARAMETERS_ERROR_BYTES])
{
    struct http_text id = http_header(&c->request, HEADER_LAST_EVENT_ID);
    struct ingestion_id place;
    char text[ID_BYTES];

    if (id.at == NULL || id.bytes == 0)
        return 0;
    snprintf(text, sizeof text, "%.*s", (int)MIN(id.bytes, ID_BYTES - 1), id.at);
    q->from_first = false;
    q->from_time_ns = 0;
    if (id.bytes < sizeof text && position_parse(&place, &q->after_epoch, text) == 0) {
        position_text(q->after, &place);
        return 0;
    }
    snprintf(error, PARAMETERS_ERROR_BYTES, "Last-Event-ID is no position, like 1-42-7");
    return -EINVAL;
}

static bool is_of_other_history(const struct follower *f, const char *position)
{
    struct follow_fault fault;
    struct ingestion_id at;

    return ingestion_id_parse(&at, position) == 0 &&
           position_check(f->log, &at, &fault) == FOLLOW_INVALID &&
           fault.cause != FOLLOW_CAUSE_NONE;
}

/* A browser cannot go back by itself, so its id counts as one from before the failover. That is not
 * done if retention has removed the failover's record, since there is nothing to go back to. */
static void date_last_id(const struct follower *f, sluice_v1_Subscribe *q)
{
    struct follow_fault doubt;
    struct ingestion_id at;

    if (q->after_epoch == 0 && ingestion_id_parse(&at, q->after) == 0 &&
        position_is_in_doubt(f->log, &at, &(struct reader_name){ 0 }, &doubt) &&
        doubt.code != FOLLOW_PRUNED)
        q->after_epoch = at.epoch;
}

static void open_subscription(struct http_answerer *a, struct http_connection *c,
                              struct follower *f, sluice_v1_Subscribe *request)
{
    sluice_v1_Error error;

    f->stream.kind = &follower_kind;
    f->log = &a->config->source.log;
    f->opened_ns = a->now_ns;
    /* A heartbeat after the first frame shows a script where the subscription has begun. */
    f->told_ns = f->heartbeat_s != 0 ? 0 : a->now_ns;
    f->id_member = (unsigned)event_member_find("ingestionId", strlen("ingestionId"));
    f->left = wire_init(NULL, 0);
    http_begin(c, &f->stream);
    f->epoch = position_last_epoch(f->log);
    if (f->is_sse && http_header(&c->request, HEADER_LAST_EVENT_ID).bytes > 0)
        date_last_id(f, request);
    if (subscription_open(&f->subscription, f->log, request, &error) == 0) {
        const struct follow_fault *warning = subscription_warning(f->subscription);
        const uint64_t lag_ms = record_source_freshness(f->log, a->now_ns).lag_ms;

        http_tell_lag(c, lag_ms != UINT64_MAX ? lag_ms * NS_PER_MS : UINT64_MAX);
        if (warning != NULL)
            http_warn_of_doubt(c, &warning->resume);
        return;
    }
    /* The request is not at fault, and a page cannot read the body of an error status. */
    if (f->is_sse && is_of_other_history(f, request->after))
        begin(f, c);
    fail(f, c, &error);
}

void http_answer_subscribe(struct http_answerer *a, struct http_connection *c)
{
    const struct parameters_from from = { .query = c->request.query,
                                          .now_ns = clock_unix_ns(),
                                          .accepted = FORMAT_ANY,
                                          .node = &a->config->source };
    sluice_v1_Subscribe *request = malloc(sizeof *request);
    struct follower *f = calloc(1, sizeof *f);
    char error[PARAMETERS_ERROR_BYTES];
    struct http_output output;

    if (request == NULL || f == NULL) {
        http_refuse(c, 503, "no memory for the subscription");
        free(f);
    } else if (parameters_subscribe(request, &output, &from, error) < 0 ||
               take_last_id(c, request, error) < 0) {
        http_refuse(c, 400, "%s", error);
        free(f);
    } else {
        f->shape = output.shape;
        f->times = output.times;
        f->lag_ms_max = output.read_point.lag_ms_max;
        f->heartbeat_s = output.heartbeat_s;
        f->is_sse = output.format == FORMAT_SSE ||
                    (output.format == FORMAT_ANY && !http_accepts(c, "application/x-ndjson"));
        open_subscription(a, c, f, request);
    }
    free(request);
}
