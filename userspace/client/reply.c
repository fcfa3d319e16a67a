/*
 * reply.c - takes the frames of the server: welcome, receipt, held, error, pong.
 *
 * A receipt counts only if it is consistent: every position is in the batch and named once, and the
 * counts are those of the events. Any other receipt ends the connection, and the request is sent
 * again, because its result would be a guess.
 *
 * Thread:  the client's.
 * Memory:  the outcomes of the largest batch so far.
 */
#include "client/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/utf8.h"
#include "client/ids.h"
#include "net/fault.h"
#include "net/frame.h"

#define USELESS_MAX 1000u

static int nonsense(struct sluice_client *c, const char *what)
{
    client_say(c, 0, "%s: sent %s that makes no sense", c->connection.peer, what);
    return -EBADMSG;
}

/* --- receipts ------------------------------------------------------------------------------- */

static int outcomes_grow(struct sluice_client *c, size_t events)
{
    if (events <= c->outcomes_max)
        return 0;
    struct sluice_outcome *outcome = realloc(c->outcome, events * sizeof(*outcome));

    if (!outcome)
        return -ENOMEM;
    c->outcome = outcome;
    c->outcomes_max = events;
    return 0;
}

/* A batch that the server refused whole has one exception, which stands for every event. */
static bool refused_whole(struct sluice_outcome *outcome, uint32_t events,
                          const struct receipt *receipt)
{
    struct receipt_exception e;
    size_t at = 0;

    if (receipt->exceptions != 1 || receipt->refused != events ||
        !receipt_next_exception(receipt, &at, &e) || e.position != 0 ||
        (e.reason != sluice_v1_Reason_BATCH_TOO_LARGE &&
         e.reason != sluice_v1_Reason_REGION_UNREACHABLE) ||
        receipt->accepted > 0 || receipt->duplicates > 0)
        return false;
    for (uint32_t i = 0; i < events; i++)
        outcome[i].reason = e.reason;
    return true;
}

/* False if the exceptions are not those of a batch of that many events. */
static bool exceptions_place(struct sluice_outcome *outcome, uint32_t events,
                             const struct receipt *receipt)
{
    struct receipt_exception e;
    uint32_t duplicates = 0, refused = 0;
    size_t at = 0;

    while (receipt_next_exception(receipt, &at, &e)) {
        if (e.position >= events || e.reason == sluice_v1_Reason_REASON_NONE ||
            outcome[e.position].reason != sluice_v1_Reason_REASON_NONE)
            return false;
        outcome[e.position].reason = e.reason;
        if (e.reason != sluice_v1_Reason_DUPLICATE) {
            refused++;
            continue;
        }
        if (e.first_index == 0)
            return false;
        outcome[e.position].index = e.first_index;
        outcome[e.position].slot = e.first_slot;
        duplicates++;
    }
    return !receipt->truncated && receipt->duplicates == duplicates &&
           receipt->refused == refused &&
           (uint64_t)receipt->accepted + duplicates + refused == events &&
           (receipt->accepted == 0 || receipt->index != 0) &&
           receipt->durability <= sluice_v1_Durability_DEGRADED;
}

static bool ids_place(struct sluice_outcome *outcome, uint32_t events,
                      const struct receipt *receipt)
{
    struct receipt_assigned a;
    size_t at = 0;

    while (receipt_next_assigned(receipt, &at, &a)) {
        if (a.position >= events || outcome[a.position].id || a.id_bytes == 0)
            return false;
        outcome[a.position].id = a.id;
        outcome[a.position].id_bytes = a.id_bytes;
    }
    return true;
}

/* Accepted events have consecutive slots in the batch's order. */
static void accepted_place(struct sluice_outcome *outcome, uint32_t events,
                           const struct receipt *receipt)
{
    uint32_t slot = receipt->first_slot;

    for (uint32_t i = 0; i < events; i++) {
        if (outcome[i].reason != sluice_v1_Reason_REASON_NONE)
            continue;
        outcome[i].index = receipt->index;
        outcome[i].slot = slot++;
    }
}

static bool outcomes_place(struct sluice_outcome *outcome, uint32_t events,
                           const struct receipt *receipt)
{
    memset(outcome, 0, events * sizeof(*outcome));
    if (!exceptions_place(outcome, events, receipt) || !ids_place(outcome, events, receipt))
        return false;
    accepted_place(outcome, events, receipt);
    return true;
}

/* The event is in the log at this place, but the other region has not confirmed it. */
static bool stored_place(struct sluice_outcome *outcome, uint32_t events,
                         const struct receipt *receipt)
{
    struct receipt stored;

    if (frame_get_receipt(&stored, receipt->stored, receipt->stored_bytes) < 0 ||
        !outcomes_place(outcome, events, &stored))
        return false;
    for (uint32_t i = 0; i < events; i++) {
        if (outcome[i].index == 0)
            continue;
        outcome[i].reason = sluice_v1_Reason_REGION_UNREACHABLE;
    }
    return true;
}

/* An outcome has no room for the record. */
static void tell_archived(struct sluice_client *c, const struct receipt *receipt)
{
    struct receipt_exception e = { 0 };

    for (size_t at = 0;
         receipt->refused > 0 && e.archived == 0 && receipt_next_exception(receipt, &at, &e);) {
    }
    if (e.archived != 0)
        client_say(
            c, 1,
            "some events may repeat those of a pack that is frozen, lost or damaged: `sluice "
            "archive fetch %ju` thaws an archived one, or says that it is missing",
            (uintmax_t)e.archived);
}

/* Gives the outcomes their sentences. Returns the memory of those, or NULL. */
static char *details_place(struct sluice_outcome *outcome, uint32_t events,
                           const struct receipt *receipt, size_t frame_bytes)
{
    struct receipt_exception e;
    struct receipt stored;
    char *texts = NULL;

    if (receipt->stored && frame_get_receipt(&stored, receipt->stored, receipt->stored_bytes) == 0)
        receipt = &stored;
    for (size_t at = 0, used = 0;
         receipt->refused > 0 && receipt_next_exception(receipt, &at, &e);) {
        if (e.detail_bytes == 0 || e.position >= events || outcome[e.position].reason != e.reason)
            continue;
        texts = texts ?: calloc(1, frame_bytes); /* a tag's byte makes room for each NUL */
        if (!texts)
            return NULL;
        outcome[e.position].detail = memcpy(texts + used, e.detail, e.detail_bytes);
        utf8_make_plain(texts + used);
        used += e.detail_bytes + 1;
    }
    return texts;
}

static int receipt_take(struct sluice_client *c, const struct frame *f)
{
    struct receipt receipt;

    if (frame_get_receipt(&receipt, f->body, f->body_bytes) < 0)
        return nonsense(c, "a receipt");
    struct request *r = client_find(c, receipt.request);

    /* The server cannot have seen requests that were sent only on an earlier connection. */
    if (!r || r->connection != c->connection.number) {
        pthread_mutex_lock(&c->mutex);
        c->stats.receipts_unknown++;
        pthread_mutex_unlock(&c->mutex);
        return 0;
    }
    c->connection.useless = 0;
    if (outcomes_grow(c, r->events) < 0) {
        client_say(c, 0, "no memory for a receipt");
        return -ENOMEM;
    }
    memset(c->outcome, 0, r->events * sizeof(*c->outcome));
    if (!refused_whole(c->outcome, r->events, &receipt)
            ? !outcomes_place(c->outcome, r->events, &receipt)
            : receipt.stored && !stored_place(c->outcome, r->events, &receipt))
        return nonsense(c, "a receipt");

    if (receipt.accepted > 0 && r->number > c->stored)
        c->stored = r->number;
    retry_stray(c, r);
    for (uint32_t i = 0; receipt.refused > 0 && i < r->events; i++) {
        if (c->outcome[i].reason != sluice_v1_Reason_TRADES_UNCHECKED)
            continue;
        client_complete(c, r, &(struct sluice_receipt){ .status = -ETIME });
        c->connection.answered_ns = clock_monotonic_ns();
        return 0;
    }
    if (retry_later(c, r, receipt.durability)) {
        c->connection.answered_ns = clock_monotonic_ns();
        return 0;
    }
    struct sluice_receipt out = {
        .epoch = receipt.epoch,
        .term = receipt.term,
        .durability = (int)retry_durability(r, receipt.durability),
        .outcomes = r->events,
        .outcome = c->outcome,
    };

    c->connection.useful = true;
    ids_report(r, c->outcome);
    tell_archived(c, &receipt);
    char *details = details_place(c->outcome, r->events, &receipt, f->body_bytes);

    client_complete(c, r, &out);
    free(details);
    c->connection.answered_ns = clock_monotonic_ns(); /* after the callback: its time is ours */
    return 0;
}

/* --- the other frames ----------------------------------------------------------------------- */

static int welcome_take(struct sluice_client *c, const struct frame *f)
{
    sluice_v1_Welcome welcome;

    if (c->connection.welcome || frame_get_welcome(&welcome, f) < 0)
        return nonsense(c, "a welcome");
    if (welcome.protocol != 1) {
        client_say(c, 0, "%s: speaks protocol %u, this library speaks 1", c->connection.peer,
                   welcome.protocol);
        return -EPROTO;
    }
    pthread_mutex_lock(&c->mutex);
    /* 0: the server has not named a limit. */
    c->frame_bytes_max = welcome.frame_bytes_max ? welcome.frame_bytes_max : CLIENT_FRAME_BYTES_MAX;
    c->batch_events_max = welcome.batch_events_max ? welcome.batch_events_max : UINT32_MAX;
    memset(c->cluster_id, 0, sizeof(c->cluster_id));
    memcpy(c->cluster_id, welcome.cluster_id.bytes, welcome.cluster_id.size);
    c->epoch = welcome.epoch;
    c->compares_rows = welcome.compares_rows;
    c->withdrawn_last = welcome.withdrawn_last;
    if (c->format && !c->mapping && welcome.mapping[0])
        c->mapping = strdup(welcome.mapping);
    client_take_types(c, &welcome);
    pthread_cond_broadcast(&c->room); /* a caller may wait with a batch that is too large now */
    pthread_mutex_unlock(&c->mutex);
    c->connection.freshness = welcome.freshness;
    c->connection.welcome = true;
    return 0;
}

/* An error ends the client if a new connection would only meet it again. */
static int error_status(sluice_v1_ErrorCode code)
{
    switch (code) {
    case sluice_v1_ErrorCode_ERROR_UNAUTHENTICATED:
    case sluice_v1_ErrorCode_ERROR_TOKEN_EXPIRED:
    case sluice_v1_ErrorCode_ERROR_NOT_PERMITTED:
    case sluice_v1_ErrorCode_ERROR_HISTORY_NOT_PERMITTED:
        return -EACCES;
    case sluice_v1_ErrorCode_ERROR_MALFORMED_FRAME:
    case sluice_v1_ErrorCode_ERROR_FRAME_TOO_LARGE:
    case sluice_v1_ErrorCode_ERROR_HELLO_EXPECTED:
    case sluice_v1_ErrorCode_ERROR_PROTOCOL_VERSION:
    case sluice_v1_ErrorCode_ERROR_TLS_REQUIRED:
    case sluice_v1_ErrorCode_ERROR_WRONG_PORT:
        return -EPROTO;
    default:
        return -ECONNABORTED;
    }
}

static int error_take(struct sluice_client *c, const struct frame *f)
{
    const sluice_refusal_fn on_refusal = reading_on_refusal(c->reading);
    char sentence[CLIENT_SENTENCE_MAX];
    sluice_v1_Error error;

    if (frame_get_error(&error, f) < 0)
        return nonsense(c, "an error");
    int status = error_status(error.code);

    utf8_make_plain(error.message);
    snprintf(sentence, sizeof sentence, "%.280s: %s (error %d)", c->connection.peer,
             error.message[0] ? error.message : "an error without words", (int)error.code);
    if (on_refusal != NULL)
        on_refusal(c->options.arg, error.kind, sentence);
    else
        client_say(c, 0, "%s", sentence);
    if (c->reading)
        status = reading_refused(c, &error, status);
    return error.closing || status != -ECONNABORTED ? status : 0;
}

static int pong_take(struct sluice_client *c, const struct frame *f)
{
    uint64_t nonce;

    if (frame_get_pong(&nonce, f) < 0)
        return nonsense(c, "a pong");
    if (nonce == c->connection.ping_nonce && c->connection.ping_waits) {
        c->connection.useless = 0;
        c->connection.ping_waits = false;
        c->connection.useful = true;
        c->connection.answered_ns = clock_monotonic_ns();
    }
    return 0;
}

static int held_take(struct sluice_client *c, const struct frame *f)
{
    uint64_t number;

    if (frame_get_held(&number, f) < 0 || c->on_held == NULL)
        return nonsense(c, "a frame");
    const struct request *r = client_find(c, number);

    if (r != NULL && r->connection == c->connection.number) {
        c->connection.useless = 0;
        c->on_held(c->options.arg, r->user);
    }
    return 0;
}

int reply_take(struct sluice_client *c, const struct frame *f)
{
    if (!c->connection.welcome && f->kind != SERVER_WELCOME && f->kind != SERVER_ERROR)
        return nonsense(c, "a frame before its welcome");
    if (++c->connection.useless > USELESS_MAX)
        return nonsense(c, "more and more that");
    switch (f->kind) {
    case SERVER_WELCOME:
        return welcome_take(c, f);
    case SERVER_RECEIPT:
        return receipt_take(c, f);
    case SERVER_ERROR:
        return error_take(c, f);
    case SERVER_PONG:
        return pong_take(c, f);
    case SERVER_HELD:
        return held_take(c, f);
    case SERVER_FEED_ANSWER:
        return feed_report_answered(c, f) < 0 ? nonsense(c, "an answer") : 0;
    case SERVER_EVENTS:
        return c->reading ? reading_take(c, f) : nonsense(c, "events");
    default:
        return nonsense(c, "a frame");
    }
}
