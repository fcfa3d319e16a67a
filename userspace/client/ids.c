/*
 * ids.c - see ids.h.
 */
#include "client/ids.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/clock.h"
#include "base/protobuf/call_rows.h"
#include "base/protobuf/wire.h"
#include "proto/event.pb.h"

#define ID_BYTES       (CLIENT_ID_PREFIX_BYTES + 4u)
#define ID_FIELD_BYTES (2u + ID_BYTES)

static_assert(ID_BYTES == CALL_ID_BYTES);

/* Returns the request's EventBatch, whose first fields are the events. */
static struct wire body_of(const struct request *r)
{
    const uint8_t *body = r->data + FRAME_BATCH_HEAD_MAX;

    return wire_init(body, (size_t)(r->frame + r->bytes - body));
}

static uint32_t next_event(struct wire *body, const uint8_t **ret)
{
    uint32_t field = 0, bytes = 0;
    const bool is_there = wire_next_bytes(body, &field, ret, &bytes);

    assert(is_there && field == sluice_v1_EventBatch_events_tag);
    return bytes;
}

/* An empty id counts as none. The server accepts another id field after it. */
static bool has_id(const uint8_t *event, uint32_t bytes)
{
    struct wire w = wire_init(event, bytes);
    const uint8_t *data;
    uint32_t field, length;

    while (wire_next_bytes(&w, &field, &data, &length)) {
        if (field == sluice_v1_Event_id_tag && length > 0)
            return true;
    }
    return false;
}

static void copy_with_ids(struct request *to, const struct request *from,
                          const struct call_row *row)
{
    struct wire body = body_of(from);
    uint8_t *at = to->data + FRAME_BATCH_HEAD_MAX;

    to->frame = at;
    to->nameless = false;
    for (uint32_t i = 0; i < from->events; i++) {
        const uint8_t *event;
        const uint32_t bytes = next_event(&body, &event);
        const bool needs_id = !has_id(event, bytes);

        at +=
            frame_put_event_head(at, FRAME_EVENT_HEAD_MAX, bytes + (needs_id ? ID_FIELD_BYTES : 0));
        at = mempcpy(at, event, bytes);
        to->is_id_assigned[i] = needs_id;
        if (!needs_id)
            continue;
        *at++ = sluice_v1_Event_id_tag << 3 | WIRE_LENGTH;
        *at++ = ID_BYTES;
        memcpy(mempcpy(at, to->id_prefix, sizeof to->id_prefix), &i, sizeof i);
        if (row[i].is_named)
            memcpy(at, row[i].id, ID_BYTES);
        at += ID_BYTES;
    }
    at = mempcpy(at, body.at, (size_t)(body.end - body.at));
    to->bytes = (size_t)(at - to->frame);
}

static bool rows_name(struct call_row *row, const struct request *r)
{
    struct wire body = body_of(r);

    for (uint32_t i = 0; i < r->events; i++) {
        const uint8_t *event;
        const uint32_t bytes = next_event(&body, &event);

        row[i] = call_row_read(event, bytes);
    }
    return call_ids_make(row, r->events, clock_unix_ns(), 0);
}

int ids_assign(struct request **ret, struct sluice_client *c, struct request *r)
{
    /* The length in front of an event may need one more byte. */
    const size_t room = FRAME_BATCH_HEAD_MAX + r->bytes + (size_t)r->events * (ID_FIELD_BYTES + 1);
    struct request *copy;
    ssize_t got;
    int e;

    *ret = r;
    if (!r->nameless || (!c->assigns_ids && !c->is_watched))
        return 0;
    struct call_row *row = calloc(r->events, sizeof *row);

    /* The batches of Sluice's own commands are no calls, because they are cut by chance. */
    if (row != NULL && !(c->is_watched && rows_name(row, r)) && !c->assigns_ids) {
        free(row);
        return 0;
    }
    got = getrandom(r->id_prefix, sizeof r->id_prefix, 0);
    e = got < 0 ? -errno : 0;
    copy = e == 0 && row != NULL ? malloc(sizeof *copy + room + r->events) : NULL;
    if (copy != NULL) {
        *copy = *r;
        copy->is_id_assigned = (bool *)copy->data + room;
        copy_with_ids(copy, r, row);
        assert(FRAME_BATCH_HEAD_MAX + copy->bytes <= room);
        *ret = copy;
    }
    free(row);
    free(r);
    return e == 0 && copy == NULL ? -ENOMEM : e;
}

void ids_report(const struct request *r, struct sluice_outcome *outcome)
{
    struct wire body = body_of(r);

    for (uint32_t i = 0; r->is_id_assigned != NULL && i < r->events; i++) {
        const uint8_t *event;
        const uint32_t bytes = next_event(&body, &event);

        if (!r->is_id_assigned[i])
            continue;
        outcome[i].id = event + bytes - ID_BYTES;
        outcome[i].id_bytes = ID_BYTES;
    }
}
