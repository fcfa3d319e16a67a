/*
 * admin_frame.c - see admin_frame.h.
 *
 * A response is written front to back in one pass: body first in size, then the head, then the body
 * itself, so events are copied once, from the log's buffer into the connection's.
 */
#include "net/admin_frame.h"

#include <assert.h>
#include <errno.h>
#include <pb_decode.h>
#include <pb_encode.h>
#include <string.h>

#include "base/protobuf/field_walk.h"
#include "base/protobuf/wire.h"

/* Field numbers of AdminResponse outside its body, and of EventResponse. */
enum { RESPONSE_ERROR = 1, RESPONSE_CODE = 2, RESPONSE_DONE = 3 };
enum {
    EVENT_EVENT = 1,
    EVENT_INDEX = 2,
    EVENT_SLOT = 3,
    EVENT_EPOCH = 4,
    EVENT_ENRICHMENT_BYTES = 5,
    EVENT_TIME = 6,
};

#define FITS(name, number, member, message, ...)                                                   \
    static_assert(sluice_v1_##message##_size <= sluice_v1_QueryRequest_size, #name);
ADMIN_REQUESTS(FITS, FITS)
static_assert(ADMIN_REQUEST_ENCODED_MAX + WATCH_LIST_MAX * (2 + EVENT_SYMBOL_BYTES_MAX) <=
                  WATCH_LIST_BYTES_MAX,
              "the longest request without times");

#define QUERY_TIMES 102u /* the number of QueryRequest.times */

/* Bytes of a field with a one-byte tag. */
static size_t string_bytes(size_t bytes) { return 1 + wire_varint_bytes(bytes) + bytes; }
/* The same of a body, whose tag may have two bytes. */
static size_t body_field_bytes(uint32_t which, size_t bytes)
{
    return wire_varint_bytes((uint64_t)which << 3) + wire_varint_bytes(bytes) + bytes;
}
static size_t number_bytes(uint64_t value) { return value ? 1 + wire_varint_bytes(value) : 0; }

static uint8_t *put_head(uint8_t *to, uint32_t tag, size_t bytes)
{
    return wire_put_varint(wire_put_varint(to, (uint64_t)tag << 3 | WIRE_LENGTH), bytes);
}

int admin_frame_find(const uint8_t *data, size_t bytes, size_t bytes_max, size_t *ret_head,
                     size_t *ret_body)
{
    struct wire w = wire_init(data, bytes < ADMIN_DELIMITER_MAX ? bytes : ADMIN_DELIMITER_MAX);
    uint64_t length;

    assert(bytes_max <= UINT32_MAX);
    if (!wire_varint(&w, &length))
        return bytes < ADMIN_DELIMITER_MAX ? -EAGAIN : -EBADMSG;
    if (length > bytes_max)
        return -EMSGSIZE;
    *ret_head = (size_t)(w.at - data);
    *ret_body = (size_t)length;
    return bytes - *ret_head < length ? -EAGAIN : 0;
}

#define FIELDS(name, number, member, message, ...) [number] = sluice_v1_##message##_fields,

static const pb_msgdesc_t *request_fields(uint32_t which)
{
    static const pb_msgdesc_t *const fields[ADMIN_REQUESTS_END] = { ADMIN_REQUESTS(FIELDS,
                                                                                   FIELDS) };

    return which < sizeof fields / sizeof *fields ? fields[which] : NULL;
}

bool admin_request_is_known(uint32_t which) { return request_fields(which) != NULL; }

/* nanopb's struct has no room for a watch list or times, so it gets only the other fields. */
static int decode_query(struct admin_request *ret, const struct field *body)
{
    const uint8_t *at = body->data;
    struct field_walk walk;
    struct field f;
    int e;

    field_walk_init(&walk, body->data, body->bytes);
    while ((e = field_walk_next(&walk, &f)) > 0) {
        const uint8_t *end = walk.end - walk.in.bytes_left;
        pb_istream_t in = pb_istream_from_buffer(at, (size_t)(end - at));

        at = end;
        if (f.tag == sluice_v1_QueryRequest_symbols_tag && f.wire == PB_WT_STRING)
            e = watch_list_add(&ret->watch, (const char *)f.data, f.bytes);
        else if (f.tag == QUERY_TIMES && f.wire == PB_WT_STRING)
            buffer_put(&ret->times, f.data, f.bytes);
        else if (!pb_decode_ex(&in, sluice_v1_QueryRequest_fields, &ret->query, PB_DECODE_NOINIT))
            e = -EBADMSG;
        if (e < 0)
            break;
    }
    e = ret->times.failed ? -ENOMEM : e;
    if (e == 0) {
        watch_list_end(&ret->watch, &ret->query);
    } else {
        watch_list_fini(&ret->watch);
        buffer_fini(&ret->times);
    }
    return e == 0 || e == -ENOMEM ? e : -EBADMSG;
}

int admin_request_decode(struct admin_request *ret, const uint8_t *message, size_t bytes)
{
    struct field_walk walk;
    struct field f, body = { 0 };
    pb_istream_t in;
    int rc;

    field_walk_init(&walk, message, bytes);
    while ((rc = field_walk_next(&walk, &f)) > 0) {
        if (request_fields(f.tag) == NULL)
            continue;
        if (f.wire != PB_WT_STRING || body.tag != 0)
            return -EBADMSG;
        body = f;
    }
    if (rc < 0 || body.tag == 0)
        return -EBADMSG;
    memset(ret, 0, sizeof *ret);
    ret->which = (enum admin_request_body)body.tag;
    if (ret->which == ADMIN_QUERY)
        return decode_query(ret, &body);
    in = pb_istream_from_buffer(body.data, body.bytes);
    /* The members of the union all begin where it begins. */
    return pb_decode(&in, request_fields(body.tag), &ret->status) ? 0 : -EBADMSG;
}

static bool encode_body(pb_ostream_t *out, const struct admin_request *r)
{
    bool fits = pb_encode(out, request_fields(r->which), &r->status);

    for (unsigned i = 0; fits && r->which == ADMIN_QUERY && i < r->watch.n; i++) {
        const char *symbol = r->watch.at[i].text;

        fits = pb_encode_tag(out, PB_WT_STRING, sluice_v1_QueryRequest_symbols_tag) &&
               pb_encode_string(out, (const pb_byte_t *)symbol, strlen(symbol));
    }
    if (fits && r->which == ADMIN_QUERY && r->times.bytes > 0)
        fits = pb_encode_tag(out, PB_WT_STRING, QUERY_TIMES) &&
               pb_encode_string(out, r->times.data, r->times.bytes);
    return fits;
}

int64_t admin_request_encode(const struct admin_request *r, uint8_t *buf, size_t cap)
{
    pb_ostream_t out = pb_ostream_from_buffer(buf, cap), sizing = PB_OSTREAM_SIZING;

    assert(admin_request_is_known(r->which));
    if (!encode_body(&sizing, r))
        return -EMSGSIZE;
    const size_t body = sizing.bytes_written, message = body_field_bytes(r->which, body);

    assert(message <= ADMIN_REQUEST_BYTES_MAX);
    if (!pb_encode_varint(&out, message) || !pb_encode_tag(&out, PB_WT_STRING, r->which) ||
        !pb_encode_varint(&out, body) || !encode_body(&out, r))
        return -EMSGSIZE;
    assert(out.bytes_written == wire_varint_bytes(message) + message);
    return (int64_t)out.bytes_written;
}

int admin_response_decode(struct admin_response *ret, const uint8_t *message, size_t bytes)
{
    struct field_walk walk;
    struct field f;
    size_t length;
    int rc;

    memset(ret, 0, sizeof *ret);
    field_walk_init(&walk, message, bytes);
    while ((rc = field_walk_next(&walk, &f)) > 0) {
        switch (f.tag) {
        case RESPONSE_ERROR:
            if (f.wire != PB_WT_STRING)
                return -EBADMSG;
            length = f.bytes < ADMIN_ERROR_BYTES ? f.bytes : ADMIN_ERROR_BYTES - 1;
            memcpy(ret->error, f.data, length);
            ret->error[length] = '\0';
            break;
        case RESPONSE_CODE:
            ret->code = (uint32_t)f.value;
            break;
        case RESPONSE_DONE:
            ret->done = f.value != 0;
            break;
        default:
            if (f.tag < ADMIN_BODY_STATUS || f.tag >= ADMIN_BODIES_END)
                break;
            if (f.wire != PB_WT_STRING || ret->body != NULL)
                return -EBADMSG;
            ret->which = (enum admin_response_body)f.tag;
            ret->body = f.data;
            ret->body_bytes = f.bytes;
        }
    }
    assert(ret->error[ADMIN_ERROR_BYTES - 1] == '\0');
    return rc;
}

int64_t admin_response_begin(uint8_t *buf, size_t cap, const char *error, uint32_t code, bool done,
                             enum admin_response_body which, size_t body_bytes)
{
    size_t error_bytes = error ? strnlen(error, ADMIN_ERROR_BYTES - 1) : 0, message;
    uint8_t *to = buf;

    assert(which != ADMIN_BODY_NONE || body_bytes == 0);
    message = (error_bytes ? string_bytes(error_bytes) : 0) + number_bytes(code) +
              number_bytes(done) + (which ? body_field_bytes(which, body_bytes) : 0);
    if (message > ADMIN_RESPONSE_BYTES_MAX || wire_varint_bytes(message) + message > cap)
        return -EMSGSIZE;
    to = wire_put_varint(to, message);
    if (error_bytes) {
        to = put_head(to, RESPONSE_ERROR, error_bytes);
        memcpy(to, error, error_bytes);
        to += error_bytes;
    }
    to = wire_put_number(to, RESPONSE_CODE, code);
    to = wire_put_number(to, RESPONSE_DONE, done);
    if (which)
        to = put_head(to, which, body_bytes);
    assert((size_t)(to - buf) + body_bytes == wire_varint_bytes(message) + message);
    return to - buf;
}

int64_t admin_response_encode(uint8_t *buf, size_t cap, bool done, enum admin_response_body which,
                              const pb_msgdesc_t *fields, const void *message)
{
    pb_ostream_t out;
    int64_t head;
    size_t body;

    assert(which != ADMIN_BODY_NONE);
    if (!pb_get_encoded_size(&body, fields, message))
        return -EMSGSIZE;
    head = admin_response_begin(buf, cap, NULL, 0, done, which, body);
    if (head < 0)
        return head;
    out = pb_ostream_from_buffer(buf + head, body);
    if (!pb_encode(&out, fields, message))
        return -EMSGSIZE;
    assert(out.bytes_written == body);
    return head + (int64_t)body;
}

int64_t admin_response_event(uint8_t *buf, size_t cap, bool done, const struct admin_event *e,
                             uint8_t **ret_event)
{
    size_t body = string_bytes(e->event_bytes) + number_bytes(e->index) + number_bytes(e->slot) +
                  number_bytes(e->epoch) + number_bytes(e->enrichment_bytes) +
                  (e->time_ns ? 1 + sizeof e->time_ns : 0);
    int64_t head = admin_response_begin(buf, cap, NULL, 0, done, ADMIN_BODY_EVENT, body);
    uint8_t *to;

    if (head < 0)
        return head;
    to = wire_put_number(buf + head, EVENT_INDEX, e->index);
    to = wire_put_number(to, EVENT_SLOT, e->slot);
    to = wire_put_number(to, EVENT_EPOCH, e->epoch);
    to = wire_put_number(to, EVENT_ENRICHMENT_BYTES, e->enrichment_bytes);
    to = wire_put_fixed64(to, EVENT_TIME, e->time_ns);
    to = put_head(to, EVENT_EVENT, e->event_bytes);
    assert((size_t)(to - buf) + e->event_bytes == (size_t)head + body);
    *ret_event = to;
    return head + (int64_t)body;
}

/* Does what field_walk_next() does, but faster, because it runs for each event of a tail. */
static int event_field_next(struct wire *w, struct field *f)
{
    uint32_t bytes = 0;
    unsigned type;
    bool ok;

    *f = (struct field){ 0 };
    if (wire_left(w) == 0)
        return 0;
    if (!wire_tag(w, &f->tag, &type))
        return -EBADMSG;
    if (type == WIRE_VARINT)
        ok = wire_varint(w, &f->value);
    else if (type == WIRE_FIXED64)
        ok = wire_fixed64(w, &f->value);
    else if (type == WIRE_LENGTH)
        ok = wire_bytes(w, &f->data, &bytes);
    else
        ok = wire_skip(w, type);
    f->wire = (pb_wire_type_t)type;
    f->bytes = bytes;
    return ok ? 1 : -EBADMSG;
}

int admin_event_decode(struct admin_event *ret, const uint8_t *body, size_t bytes)
{
    struct wire w = wire_init(body, bytes);
    struct field f;
    int rc;

    memset(ret, 0, sizeof *ret);
    while ((rc = event_field_next(&w, &f)) > 0) {
        if (f.tag == EVENT_EVENT && f.wire == PB_WT_STRING) {
            ret->event = f.data;
            ret->event_bytes = f.bytes;
        } else if (f.tag == EVENT_INDEX) {
            ret->index = f.value;
        } else if (f.tag == EVENT_SLOT) {
            ret->slot = (uint32_t)f.value;
        } else if (f.tag == EVENT_EPOCH) {
            ret->epoch = f.value;
        } else if (f.tag == EVENT_ENRICHMENT_BYTES) {
            ret->enrichment_bytes = (uint32_t)f.value;
        } else if (f.tag == EVENT_TIME) {
            ret->time_ns = f.value;
        }
    }
    if (rc < 0 || ret->event == NULL || ret->enrichment_bytes > ret->event_bytes)
        return -EBADMSG;
    assert(ret->event >= body && ret->event + ret->event_bytes <= body + bytes);
    return 0;
}
