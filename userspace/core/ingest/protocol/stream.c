/*
 * stream.c - TCP: frames in and out of a connection.
 *
 * The first frame must be a Hello of protocol 1, by a client that may do what it wants
 * (sender.c). Then Batch, Ping and FeedReport frames; every Batch gets one Receipt, in order. A
 * client that reads events sends a Subscribe in their place, and its connection goes to the threads
 * of serve/subscribe/readers.c.
 * A client that breaks the protocol gets the receipts that are due, and an Error with the reason.
 * Then its connection is closed.
 *
 * Thread:  the worker's.
 * Limits:  ingest.tcp.*.
 * Counts:  frames, frames_malformed, connections_unauthenticated.
 */
#include <assert.h>
#include <errno.h>
#include <pb_decode.h>
#include <stdio.h>
#include <string.h>

#include "cluster/freshness.h"
#include "import/mapping/mapping_set.h"
#include "ingest/blocks/blocks.h"
#include "ingest/blocks/receipt.h"
#include "ingest/core/core.h"
#include "ingest/protocol/stream.h"
#include "ingest/protocol/tcp.h"
#include "ingest/stages/stages.h"
#include "ingest/transport/connection.h"
#include "ingest/transport/error_frame.h"
#include "ingest/transport/refused.h"
#include "ingest/transport/reports.h"
#include "ingest/transport/sender.h"
#include "net/frame.h"
#include "schema/misread.h"
#include "schema/schemas.h"
#include "base/audit/notes.h"

#define PROTOCOL 1u

/* --- frames out ---------------------------------------------------------------------------- */

static void put_types(sluice_v1_Welcome *m, const struct settings *settings)
{
    static_assert(sizeof m->types / sizeof m->types[0] >= SETTINGS_TYPES - SETTINGS_CUSTOM_MIN &&
                      sizeof m->types[0].name == SETTINGS_NAME_BYTES,
                  "every type that can have a name");

    for (unsigned t = SETTINGS_CUSTOM_MIN; t < SETTINGS_TYPES; t++) {
        sluice_v1_TypeName *name = &m->types[m->types_count];

        if (settings->name[t][0] == '\0')
            continue;
        name->type = t;
        memcpy(name->name, settings->name[t], sizeof name->name);
        m->types_count++;
    }
}

/* `sluice` has the ready formats, and chooses among those of a vendor by itself. */
static bool is_left_to_sender(const struct named_mapping *format)
{
    const char *ready =
        mapping_list_find(mapping_ready_list, mapping_ready_list_bytes, format->name);
    char names[256];

    return ready != NULL && strcmp(ready, format->text) == 0 &&
           mapping_vendor_names(format->name, names, sizeof names) > 1;
}

/* `sluice replay` asks for a schema as the format schema:TYPE, which no mapping can be called.
 * Returns false if this node's schemas may be old, or if there is no memory. */
static bool put_schema(const struct worker *w, sluice_v1_Welcome *m, const char *format)
{
    const size_t n = strlen(MISREAD_SCHEMA_FORMAT);

    if (strncmp(format, MISREAD_SCHEMA_FORMAT, n) != 0)
        return true;
    if (!event_types_are_current(&w->stages))
        return false;
    const struct schema *s = schemas_named(schemas_now(), format + n, strlen(format + n));

    static_assert(sizeof m->mapping > SCHEMA_BYTES_MAX, "a schema fits");
    return s == NULL || schema_write(m->mapping, s) == 0;
}

/* Returns 0, or the ErrorCode to end with. */
static int send_welcome(struct worker *w, struct connection *c, const sluice_v1_Hello *hello)
{
    const struct named_mapping *format =
        mapping_set_find(w->stages.admission->mappings, hello->format);
    sluice_v1_Welcome m = sluice_v1_Welcome_init_zero;
    uint8_t frame[sluice_v1_Welcome_size + 2 * FRAME_LENGTH_BYTES_MAX + 1];
    ssize_t n;

    m.protocol = PROTOCOL;
    m.node = w->config->node.id;
    m.region = w->config->node.region;
    m.frame_bytes_max = (uint32_t)w->config->ingest.tcp.frame_bytes_max;
    m.batch_events_max = w->tcp->batch_events_max;
    m.knows_cancels = m.knows_feeds = true;
    m.epoch = atomic_load_explicit(&cluster_common(w->link)->region_epoch, memory_order_relaxed);
    m.withdrawn_last = w->stages.admission->withdrawn_last;
    m.knows_groups = true;
    m.compares_rows = w->config->ingest.tcp.readers_max > 0;
    m.has_freshness = hello->reads;
    m.freshness = freshness_of_link(w->link, w->now_ns);
    m.cluster_id.size = 16;
    memcpy(m.cluster_id.bytes, w->cluster_id, 16);
    static_assert(sizeof m.mapping > MAPPING_TEXT_BYTES_MAX, "a mapping fits");
    if (format != NULL && !is_left_to_sender(format))
        snprintf(m.mapping, sizeof m.mapping, "%s", format->text);
    if (!put_schema(w, &m, hello->format))
        return sluice_v1_ErrorCode_ERROR_NOT_READY;
    if (hello->types_wanted)
        put_types(&m, &w->stages.admission->settings);
    m.types_may_be_old = hello->types_wanted && !event_types_are_current(&w->stages);
    n = frame_put_welcome(frame, sizeof frame, &m);
    assert(n > 0);
    connection_write(w, c, frame, (size_t)n);
    return 0;
}

static void send_pong(struct worker *w, struct connection *c, uint64_t nonce)
{
    uint8_t frame[ERROR_BYTES_MAX];
    ssize_t n = frame_put_pong(frame, sizeof frame, nonce);

    assert(n > 0);
    connection_write(w, c, frame, (size_t)n);
}

/* --- frames in ----------------------------------------------------------------------------- */

/* Returns 0, the ErrorCode to end with, or TAKE_LATER: the connection is paused, and the frame
 * stays. */
enum { TAKE_LATER = -1 };

static int take_hello(struct worker *w, struct connection *c, const struct frame *f)
{
    sluice_v1_Hello hello = sluice_v1_Hello_init_zero;
    enum auth_verdict verdict;

    if (c->state != CONN_HELLO)
        return sluice_v1_ErrorCode_ERROR_HELLO_EXPECTED;
    if (frame_get_hello(&hello, f) < 0)
        return sluice_v1_ErrorCode_ERROR_MALFORMED_FRAME;
    if (hello.protocol != PROTOCOL)
        return sluice_v1_ErrorCode_ERROR_PROTOCOL_VERSION;
    verdict = sender_identify(w, c, hello.token.bytes, hello.token.size, hello.producer);
    if (verdict == AUTH_LATER || verdict == AUTH_ELSEWHERE)
        return sluice_v1_ErrorCode_ERROR_NOT_READY;
    if (verdict == AUTH_EXPIRED)
        return sluice_v1_ErrorCode_ERROR_TOKEN_EXPIRED;
    if (verdict == AUTH_REFUSED)
        return sluice_v1_ErrorCode_ERROR_UNAUTHENTICATED;
    if (!sender_has_role(w, c, hello.reads ? ROLE_READER : ROLE_PRODUCER))
        return hello.reads ? sluice_v1_ErrorCode_ERROR_READING_NOT_PERMITTED
                           : sluice_v1_ErrorCode_ERROR_NOT_PERMITTED;
    const bool is_operator = c->who.is_local || (c->who.roles & ROLE_ADMIN) != 0;

    /* Live feeds have to be within skew.past_ms, because a feed that is years late has a wrong
     * clock or unit. An operator may state that old times are intended. */
    if (hello.history && !is_operator)
        return sluice_v1_ErrorCode_ERROR_HISTORY_NOT_PERMITTED;
    c->history = hello.history;
    c->copies = hello.copies && is_operator;
    c->reads = hello.reads;
    c->held_wanted = hello.held_wanted;
    c->run = (struct client_run){ hello.run, hello.stored, w->now_ns, "", 0 };
    strcpy(c->run.producer, hello.producer[0] != '\0' ? hello.producer : "unnamed");
    c->run.producer_bytes = (uint8_t)strlen(c->run.producer);
    c->state = CONN_OPEN;
    return send_welcome(w, c, &hello);
}

static int take_ping(struct worker *w, struct connection *c, const struct frame *f)
{
    sluice_v1_Ping ping;

    if (frame_get_ping(&ping, f) < 0)
        return sluice_v1_ErrorCode_ERROR_MALFORMED_FRAME;
    if (!connection_has_room(w, c, ERROR_BYTES_MAX)) {
        connection_pause(w, c, PAUSE_OUTPUT);
        return TAKE_LATER;
    }
    if (ping.presence != sluice_v1_Ping_Presence_BUSY)
        sequence_heartbeat(w, c, ping.presence == sluice_v1_Ping_Presence_ENDS);
    if (ping.presence != sluice_v1_Ping_Presence_ENDS) /* that client is gone */
        send_pong(w, c, ping.nonce);
    return 0;
}

static int take_batch(struct worker *w, struct connection *c, const struct frame *f)
{
    struct tcp_request request = { 0 };
    struct batch_walk walk = { 0 };
    struct frame_batch batch;
    int rc;

    if (frame_get_batch(&batch, f) < 0 || batch.durability > sluice_v1_Durability_REGION)
        return sluice_v1_ErrorCode_ERROR_MALFORMED_FRAME;
    rc = batch_walk(&walk, w->blocks->slices, w->tcp->batch_events_max, batch.batch,
                    batch.batch_bytes);
    if (rc < 0 && rc != -E2BIG)
        return sluice_v1_ErrorCode_ERROR_MALFORMED_FRAME;
    request = (struct tcp_request){
        .request = batch.request,
        .events = walk.events,
        .event_bytes = walk.event_bytes,
        .answer_bytes = receipt_bytes_max(rc == -E2BIG ? 1 : walk.events),
        .durability = (uint8_t)batch.durability,
        .too_large = rc == -E2BIG,
        .fence = batch.fence,
        .batch = sequence_of(w, (struct slice){ batch.batch, (uint32_t)batch.batch_bytes }, &walk,
                             false),
    };
    if (request.batch.producer.bytes == 0 && c->run.number != 0)
        request.batch = sequence_of_client(w, c, batch.request);
    return tcp_admit(w, c, &request) ? 0 : TAKE_LATER;
}

/* A producer's Subscribe may only ask about the trades of sources that it may write. */
static int question_check(struct worker *w, struct connection *c, const struct frame *f)
{
    const struct identities *all = w->stages.identities;
    pb_istream_t in = pb_istream_from_buffer(f->body, f->body_bytes);
    sluice_v1_Subscribe s;

    if (c->requests > 0 || w->config->ingest.tcp.readers_max == 0 ||
        !pb_decode(&in, sluice_v1_Subscribe_fields, &s) || !s.has_known)
        return sluice_v1_ErrorCode_ERROR_SUBSCRIPTION;
    for (size_t i = 0; all != NULL && i < s.known.sources_count; i++) {
        if ((c->who.roles & ROLE_READER) == 0 &&
            !identities_permit(all, sender_entry(w, c), s.known.sources[i],
                               strlen(s.known.sources[i])))
            return sluice_v1_ErrorCode_ERROR_READING_NOT_PERMITTED;
    }
    return 0;
}

/* Hands the connection over, once the kernel has no operation of it any more. */
static int take_subscribe(struct worker *w, struct connection *c, const struct frame *f)
{
    int e = c->reads ? 0 : question_check(w, c, f);

    if (e != 0)
        return e;
    assert(!c->receiving && c->requests == 0);
    if (connection_owes(c) || c->sending) {
        connection_pause(w, c, PAUSE_OUTPUT);
        return TAKE_LATER;
    }
    connection_detach(w, c);
    e = w->wc.take_reader == NULL ? -EAGAIN
                                  : w->wc.take_reader(w->wc.take_reader_arg, c->fd, c->tls, &c->who,
                                                      f->body, f->body_bytes);
    if (e < 0)
        return e == -ENOSPC ? sluice_v1_ErrorCode_ERROR_TOO_MANY_READERS
                            : sluice_v1_ErrorCode_ERROR_NOT_READY;
    if (c->reads)
        audit_read(c->who.name, &c->ip, "subscribe");
    c->fd = -1;
    c->tls = NULL;
    c->state = CONN_DEAD;
    return 0;
}

static int take_report(struct worker *w, struct connection *c, const struct frame *f)
{
    const int e = reports_take(w, c, f);

    return e == -EAGAIN ? TAKE_LATER : e < 0 ? sluice_v1_ErrorCode_ERROR_MALFORMED_FRAME : 0;
}

static int take_frame(struct worker *w, struct connection *c, const struct frame *f)
{
    if (c->state == CONN_HELLO && f->kind != CLIENT_HELLO)
        return sluice_v1_ErrorCode_ERROR_HELLO_EXPECTED;
    if ((c->reads && f->kind == CLIENT_BATCH) || f->kind == CLIENT_ACK)
        return sluice_v1_ErrorCode_ERROR_SUBSCRIPTION;
    switch (f->kind) {
    case CLIENT_HELLO:
        return take_hello(w, c, f);
    case CLIENT_BATCH:
        return take_batch(w, c, f);
    case CLIENT_FEED_REPORT:
        return take_report(w, c, f);
    case CLIENT_SUBSCRIBE:
        return take_subscribe(w, c, f);
    default:
        assert(f->kind == CLIENT_PING);
        return take_ping(w, c, f);
    }
}

static void fail(struct worker *w, struct connection *c, unsigned error)
{
    static const char *const reason[_sluice_v1_ErrorCode_ARRAYSIZE] = {
        /* sender.c notes others */
        [sluice_v1_ErrorCode_ERROR_MALFORMED_FRAME] = "malformed_frame",
        [sluice_v1_ErrorCode_ERROR_FRAME_TOO_LARGE] = "frame_too_large",
        [sluice_v1_ErrorCode_ERROR_HELLO_EXPECTED] = "hello_expected",
        [sluice_v1_ErrorCode_ERROR_PROTOCOL_VERSION] = "protocol_version",
        [sluice_v1_ErrorCode_ERROR_HISTORY_NOT_PERMITTED] = "history_not_permitted",
    };

    if (reason[error] != NULL)
        refused_on(w, c,
                   (struct refusal){ .reason = reason[error], .message = error_frame_text(error) });
    w->ledger.frames_malformed++;
    connection_finish(w, c, error);
}

static bool takes(const struct connection *c)
{
    return (c->state == CONN_HELLO || c->state == CONN_OPEN) && c->pause == PAUSE_NONE;
}

static uint32_t frame_max(const struct worker *w)
{
    return (uint32_t)w->config->ingest.tcp.frame_bytes_max;
}

/* Takes the frames in data that can be taken now. Returns their bytes. */
static size_t take(struct worker *w, struct connection *c, const uint8_t *data, size_t bytes)
{
    const unsigned lapsed = c->state == CONN_OPEN ? sender_lapsed(w, c) : 0;
    size_t at = 0;

    if (lapsed != 0)
        connection_finish(w, c, lapsed);
    while (at < bytes && takes(c)) {
        struct frame f;
        int error, rc = frame_parse_client(&f, data + at, bytes - at, frame_max(w));

        if (rc == -EAGAIN) {
            if (c->frame_ns == 0)
                c->frame_ns = w->now_ns;
            break;
        }
        error = rc == -EMSGSIZE ? sluice_v1_ErrorCode_ERROR_FRAME_TOO_LARGE
                : rc < 0        ? sluice_v1_ErrorCode_ERROR_MALFORMED_FRAME
                                : take_frame(w, c, &f);
        if (error == TAKE_LATER)
            break;
        if (error != 0) {
            fail(w, c, (unsigned)error);
            break;
        }
        w->ledger.frames++;
        w->tcp->turn_events++;
        c->active_ns = w->now_ns;
        c->frame_ns = 0;
        at += f.frame_bytes;
    }
    return at;
}

/* Takes frames from the region as far as possible, and moves the rest to its front. */
static void region_take(struct worker *w, struct connection *c)
{
    uint8_t *in = connection_in(w, c);

    if (c->in_end == c->in_start)
        return;
    c->in_start += (uint32_t)take(w, c, in + c->in_start, c->in_end - c->in_start);
    if (c->in_start >= c->in_end) {
        c->in_start = c->in_end = 0; /* also if the connection has ended meanwhile */
    } else if (c->in_start > 0) {
        memmove(in, in + c->in_start, c->in_end - c->in_start);
        c->in_end -= c->in_start;
        c->in_start = 0;
    }
}

/* The bytes that the frame at the region's front still needs, as far as that is known. */
static size_t region_misses(const struct worker *w, const struct connection *c)
{
    struct frame f = { 0 };

    if (frame_parse_client(&f, connection_in(w, c), c->in_end, frame_max(w)) == -EAGAIN &&
        f.frame_bytes > c->in_end)
        return f.frame_bytes - c->in_end;
    return 1;
}

static void bytes_received(struct worker *w, struct connection *c, const uint8_t *data,
                           size_t bytes)
{
    size_t n;

    while (c->in_end > 0 && bytes > 0 && takes(c)) {
        n = region_misses(w, c);
        n = n < bytes ? n : bytes;
        connection_keep(w, c, data, n);
        data += n;
        bytes -= n;
        region_take(w, c);
    }
    if (takes(c)) {
        n = take(w, c, data, bytes);
        data += n;
        bytes -= n;
    }
    if (bytes > 0 && (c->state == CONN_HELLO || c->state == CONN_OPEN))
        connection_keep(w, c, data, bytes);
}

/* There may be room now for waiting connections. */
static void resume(struct worker *w, struct connection *c)
{
    connection_unpause(w, c);
    region_take(w, c);
    if (c->state == CONN_DEAD) { /* handed over */
        connection_kill(w, c);
        return;
    }
    if (c->ended && c->pause == PAUSE_NONE)
        connection_finish(w, c, 0);
    connection_receive(w, c);
}

static void receipt_write(struct worker *w, struct connection *c, const uint8_t *receipt,
                          size_t bytes)
{
    connection_write(w, c, receipt, bytes);
}

static size_t error_write(const struct worker *w, const struct connection *c, unsigned code,
                          uint8_t ret[ERROR_BYTES_MAX])
{
    return error_frame(code, ret);
}

const struct connection_frames stream_frames = {
    .bytes = bytes_received,
    .resume = resume,
    .receipt = receipt_write,
    .error = error_write,
};
