/*
 * custom.c - sends events of the users' own types: finds the type's number, and wraps each body in
 * an Event.
 *
 * Thread:  the caller's.
 * Memory:  one copy of the batch, during the call.
 */
#include "client/internal.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/protobuf/wire.h"
#include "proto/event.pb.h"

#define FRAMING_BYTES_MAX 64u /* of one event: its type, its time, and all tags and lengths */

static size_t text_bytes(const char *text) { return text ? strlen(text) : 0; }

static uint8_t *head_put(uint8_t *to, unsigned field, size_t bytes)
{
    *to++ = (uint8_t)(field << 3 | WIRE_LENGTH);
    return wire_put_varint(to, bytes);
}

static uint8_t *bytes_put(uint8_t *to, unsigned field, const void *data, size_t bytes)
{
    return bytes == 0 ? to : mempcpy(head_put(to, field, bytes), data, bytes);
}

static uint8_t *event_put(uint8_t *to, const struct sluice_custom *e, unsigned type)
{
    const size_t custom_bytes =
        e->body_bytes == 0 ? 0 : 1 + wire_varint_bytes(e->body_bytes) + e->body_bytes;

    to = wire_put_number(to, sluice_v1_Event_type_tag, type);
    to = bytes_put(to, sluice_v1_Event_source_tag, e->source, text_bytes(e->source));
    to = bytes_put(to, sluice_v1_Event_id_tag, e->id, text_bytes(e->id));
    to = wire_put_fixed64(to, sluice_v1_Event_timestamp_ns_tag, e->timestamp_ns);
    to = bytes_put(to, sluice_v1_Event_symbol_tag, e->symbol, text_bytes(e->symbol));
    to = head_put(to, sluice_v1_Event_custom_tag, custom_bytes);
    return bytes_put(to, sluice_v1_Custom_body_tag, e->body, e->body_bytes);
}

static int events_send(struct sluice_client *c, const sluice_v1_TypeName *type,
                       const struct sluice_custom *event, size_t n, void *user, int timeout_ms,
                       uint64_t *ret_request)
{
    size_t room = 0;

    for (const struct sluice_custom *e = event; e < event + n; e++) {
        if (e->body_bytes > CLIENT_FRAME_BYTES_MAX || room > CLIENT_FRAME_BYTES_MAX)
            return -EMSGSIZE;
        room += FRAMING_BYTES_MAX + text_bytes(e->source) + text_bytes(e->id) +
                text_bytes(e->symbol) + e->body_bytes;
    }
    const void **data = calloc(n, sizeof *data);
    size_t *bytes = calloc(n, sizeof *bytes);
    uint8_t *buffer = malloc(room), *at = buffer;
    int rc = data && bytes && buffer ? 0 : -ENOMEM;

    for (size_t i = 0; rc == 0 && i < n; i++) {
        data[i] = at;
        bytes[i] = (size_t)(event_put(at, &event[i], type->type) - at);
        at += bytes[i];
        assert(at <= buffer + room);
    }
    rc = rc ?: client_send_named(c, type, data, bytes, n, user, timeout_ms, ret_request);
    free(buffer);
    free(bytes);
    free(data);
    return rc;
}

int sluice_send_custom(struct sluice_client *c, const char *type, const struct sluice_custom *event,
                       size_t n, void *user, int timeout_ms, uint64_t *ret_request)
{
    if (n == 0 || !type || c->reading)
        return -EINVAL;
    const uint64_t begun_ns = clock_monotonic_ns();
    const int number = client_await_type(c, type, thread_is_self(&c->thread) ? 0 : timeout_ms);
    sluice_v1_TypeName named = { .type = (uint32_t)number };

    if (number < 0)
        return number;
    if (timeout_ms > 0) /* the wait for room has what is left */
        timeout_ms -= (int)MIN((clock_monotonic_ns() - begun_ns) / NS_PER_MS, (uint64_t)timeout_ms);
    snprintf(named.name, sizeof named.name, "%s", type);
    return events_send(c, &named, event, n, user, timeout_ms, ret_request);
}
