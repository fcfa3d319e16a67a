/*
 * batch.c - last stage: copies the events' bytes and descriptors into the open block.
 *
 * This is the only copy that is made of an event's bytes. A refused event leaves an exception if a
 * request waits for it.
 *
 * Thread:  the worker, which owns the open block.
 * Memory:  none; the caller has made sure that a run's events and exceptions fit.
 * Limits:  BLOCK_EVENTS_MAX, BLOCK_EXCEPTIONS_MAX, BLOCK_PAYLOAD_MAX.
 * Counts:  by_type of the block; events that it refuses when its time is up.
 */
#include <assert.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "cluster/log/block_lean.h"
#include "ingest/stages/admission.h"
#include "ingest/stages/stages.h"
#include "store/dedupe/dedupe.h"

#define SPOOLED_NS (2 * NS_PER_S) /* dedupe still has younger events in memory */

/* Tag and length of field 3, which come before an id that we append. */
static const uint8_t id_head[2] = { sluice_v1_Event_id_tag << 3 | 2, ASSIGNED_ID_BYTES };
#define ID_FIELD_BYTES ((uint32_t)sizeof id_head + ASSIGNED_ID_BYTES)

static void payload_add(struct block *b, const struct event *ev)
{
    uint8_t *to = block_payload(b) + b->bytes;

    memcpy(to, ev->raw.data, ev->raw.bytes);
    if (ev->id_assigned) {
        memcpy(to + ev->raw.bytes, id_head, sizeof id_head);
        memcpy(to + ev->raw.bytes + sizeof id_head, ev->assigned_id, ASSIGNED_ID_BYTES);
    }
}

/* Gives b a base from which it can express this time, and returns the delta. The latest times stay
 * exact, so no event seems to have been received before it was sent. */
__attribute__((noinline)) static uint32_t rebase(struct block *b, uint64_t ns)
{
    const uint64_t before_ns = b->receive_time_ns;
    uint64_t base_ns = b->events > 0 ? MIN(before_ns, ns) : ns, latest_ns = ns;

    for (uint32_t i = 0; i < b->events; i++)
        latest_ns = MAX(latest_ns, before_ns + b->desc[i].receive_delta_ns);
    if (latest_ns - base_ns > UINT32_MAX)
        base_ns = latest_ns - BATCH_SPAN_NS; /* leaves room for the next events */
    for (struct block_desc *d = b->desc; d < b->desc + b->events; d++)
        d->receive_delta_ns = (uint32_t)(MAX(before_ns + d->receive_delta_ns, base_ns) - base_ns);
    b->receive_time_ns = base_ns;
    return (uint32_t)(MAX(ns, base_ns) - base_ns);
}

uint32_t batch_place_time(struct block *b, uint64_t receive_time_ns)
{
    const uint64_t delta_ns = receive_time_ns - b->receive_time_ns; /* wraps if it is earlier */

    return b->events > 0 && delta_ns <= UINT32_MAX ? (uint32_t)delta_ns
                                                   : rebase(b, receive_time_ns);
}

static void event_add(const struct stages *s, struct block *b, const struct event *ev)
{
    const uint32_t delta_ns = batch_place_time(b, ev->receive_time_ns);
    uint32_t i = b->events;
    uint32_t bytes = ev->raw.bytes + (ev->id_assigned ? ID_FIELD_BYTES : 0);

    assert(i < BLOCK_EVENTS_MAX);
    assert(b->bytes >= sizeof(struct block_header));
    assert(b->bytes + i * sizeof(struct block_desc) + block_event_cost(bytes) <= BLOCK_PAYLOAD_MAX);
    assert(ev->type != 0 && ev->type < BLOCK_TYPES);
    assert(bytes <= UINT16_MAX);
    payload_add(b, ev);
    b->desc[i] = (struct block_desc){
        .key = ev->key,
        .timestamp_ns = ev->timestamp_ns,
        .receive_delta_ns = delta_ns,
        .offset = b->bytes,
        .bytes = (uint16_t)bytes,
        .type = ev->type,
        .session_flags = (uint8_t)(ev->session | (ev->id_assigned ? DESC_ID_ASSIGNED : 0) |
                                   (s->is_retry ? DESC_RETRY : 0) | s->arrival),
        .symbol_hash = hash_symbol(ev->symbol.bytes > 0 ? (const void *)ev->symbol.data : "",
                                   ev->symbol.bytes),
    };
    /* Hashes the bytes as they are stored, so that a stored event can be sent again. */
    b->content[i] = ev->id_assigned ? hash_content(s->hash_key, block_payload(b) + b->bytes, bytes)
                                    : ev->content;
    b->position[i] = ev->position;
    b->request_of[i] = ev->request;
    b->type[i] = ev->type;
    b->verdict[i] = VERDICT_COMMITTED; /* until the cluster thread says otherwise */
    b->by_type[ev->type]++;
    b->bytes += bytes;
    b->events = i + 1;
}

static void exception_add(const struct stages *s, struct block *b, const struct event *ev)
{
    struct block_exception *e = &b->exception[b->exceptions];

    assert(b->exceptions < BLOCK_EXCEPTIONS_MAX);
    b->exceptions++;
    *e = (struct block_exception){
        .request = ev->request,
        .position = ev->position,
        .reason = ev->reason,
    };
    if (ev->reason == REASON(BODY_INVALID)) { /* a published schema is never freed */
        e->unfit_field = ev->custom.check.field;
        e->unfit_fault = (uint16_t)ev->custom.check.fault;
    } else if (ev->reason == REASON(DECODE_BOUNDS) && ev->type >= SETTINGS_CUSTOM_MIN) {
        const uint32_t allowed = event_bytes_allowed(&s->admission->settings, ev);

        e->is_long_body = event_has_long_body(ev);
        e->bytes_max = e->is_long_body ? BODY_BYTES_LIMIT : ev->raw.bytes > allowed ? allowed : 0;
    }
}

/* After a wait in a spool, a quote without a time counts as a retry. It is the block's last one. */
__attribute__((noinline)) static void mark_if_spooled(struct stages *s, const struct event *ev)
{
    struct block_desc *d = &s->open->desc[s->open->events - 1];

    if (ev->request == REQUEST_NONE || ev->timestamp_ns + SPOOLED_NS > s->now_unix_ns ||
        !block_is_timeless_quote(d, block_payload(s->open) + d->offset))
        return;
    d->session_flags |= DESC_RETRY;
    s->late |= ev->timestamp_ns <= s->late_before_ns + DEDUPE_RETRY_NS;
}

size_t batch_run(struct stages *s, struct event *ev, size_t n)
{
    bool late = false;
    struct block *b = s->open;
    const uint64_t back_ns = s->is_retry ? DEDUPE_RETRY_NS : 0; /* dedupe looks back so far */
    size_t added = 0;

    assert(n <= EVENTS_RUN_MAX);
    if (n > 0 && b->events == 0 && b->exceptions == 0)
        b->opened_ns = clock_monotonic_ns();
    for (size_t i = 0; i < n; i++) {
        if (ev[i].reason == REASON(REASON_NONE) && stage_is_late(s, STAGE_BATCH, &late, i))
            event_refuse(s, &ev[i], REASON(STAGE_TIMEOUT));
        if (ev[i].reason == REASON(REASON_NONE)) {
            event_add(s, b, &ev[i]);
            s->late |= ev[i].timestamp_ns - back_ns <= s->late_before_ns;
            if (ev[i].extra.bytes > 0)
                mark_if_spooled(s, &ev[i]);
            added++;
        } else if (ev[i].request != REQUEST_NONE) {
            exception_add(s, b, &ev[i]);
        }
    }
    return added;
}
