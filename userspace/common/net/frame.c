/*
 * frame.c - the TCP frames and the UDP receipt. Read by base/protobuf/wire.h, written by nanopb.
 */
#include "net/frame.h"

#include <assert.h>
#include <errno.h>
#include <pb_decode.h>
#include <pb_encode.h>
#include <string.h>

#include "base/protobuf/wire.h"
#include "base/utf8.h"

/* --- reading -------------------------------------------------------------------------------- */

/* How a field gets into a struct: a varint goes to a member, and bytes go to a function. */
struct member {
    uint16_t offset, bytes; /* of a uint64_t, a uint32_t or a bool */
    int (*take)(void *to, const uint8_t *data, uint32_t bytes);
};

#define NUMBER(type, name)                                                                         \
    {                                                                                              \
        offsetof(struct type, name), sizeof((struct type *)0)->name, NULL                          \
    }
#define BYTES(function)                                                                            \
    {                                                                                              \
        0, 0, function                                                                             \
    }
#define COUNT(members) (sizeof members / sizeof *members)

static int member_get(void *to, const struct member *m, unsigned type, struct wire *w)
{
    void *at = (char *)to + m->offset;
    const uint8_t *data;
    uint32_t bytes;
    uint64_t value;

    if (m->take != NULL)
        return type == WIRE_LENGTH && wire_bytes(w, &data, &bytes) ? m->take(to, data, bytes)
                                                                   : -EBADMSG;
    if (type != WIRE_VARINT || !wire_varint(w, &value))
        return -EBADMSG;
    assert(m->bytes != 0); /* a table has no gaps */
    if (m->bytes == sizeof(uint64_t))
        *(uint64_t *)at = value;
    else if (m->bytes == sizeof(bool))
        *(bool *)at = value != 0;
    else if (value <= UINT32_MAX)
        *(uint32_t *)at = (uint32_t)value;
    else
        return -EBADMSG;
    return 0;
}

/* Reads a message by a table of its fields 1 to n - 1, and skips all others. With `once`, no field
 * of the table may be repeated. */
static int members_get(void *to, const struct member *members, size_t n, bool once,
                       const void *data, size_t bytes)
{
    struct wire w = wire_init(data, bytes);
    uint32_t seen = 0, number;
    unsigned type;

    assert(n <= 32);
    while (wire_left(&w) > 0) {
        if (!wire_tag(&w, &number, &type))
            return -EBADMSG;
        if (number >= n) {
            if (!wire_skip(&w, type))
                return -EBADMSG;
            continue;
        }
        if ((once && (seen & 1u << number) != 0) || member_get(to, &members[number], type, &w) < 0)
            return -EBADMSG;
        seen |= 1u << number;
    }
    return 0;
}

/* Finds the one field of a oneof whose members are the messages 1..kind_max. */
static int body_find(struct frame *ret, struct wire w, uint32_t kind_max)
{
    uint32_t number, kind = 0;
    unsigned type;

    while (wire_left(&w) > 0) {
        if (!wire_tag(&w, &number, &type))
            return -EBADMSG;
        if (number > kind_max) {
            if (!wire_skip(&w, type))
                return -EBADMSG;
            continue;
        }
        if (kind != 0 || type != WIRE_LENGTH)
            return -EBADMSG;
        kind = number;
        if (!wire_bytes(&w, &ret->body, &ret->body_bytes))
            return -EBADMSG;
    }
    ret->kind = kind;
    return kind != 0 ? 0 : -EBADMSG;
}

static int frame_parse(struct frame *ret, const void *data, size_t bytes, uint32_t frame_bytes_max,
                       uint32_t kind_max)
{
    size_t head_bytes = bytes < FRAME_LENGTH_BYTES_MAX ? bytes : FRAME_LENGTH_BYTES_MAX;
    struct wire w = wire_init(data, head_bytes);
    struct frame f = { 0 };
    uint64_t length;
    int r;

    assert(frame_bytes_max <= UINT32_MAX - FRAME_LENGTH_BYTES_MAX);
    if (!wire_varint(&w, &length)) {
        if (bytes >= FRAME_LENGTH_BYTES_MAX)
            return -EBADMSG;
        ret->frame_bytes = 0;
        return -EAGAIN;
    }
    if (length > frame_bytes_max)
        return -EMSGSIZE;
    f.frame_bytes = (uint32_t)(w.at - (const uint8_t *)data) + (uint32_t)length;
    if (bytes < f.frame_bytes) {
        ret->frame_bytes = f.frame_bytes;
        return -EAGAIN;
    }
    r = body_find(&f, wire_init(w.at, (size_t)length), kind_max);
    if (r == 0)
        *ret = f;
    return r;
}

int frame_parse_client(struct frame *ret, const void *data, size_t bytes, uint32_t frame_bytes_max)
{
    return frame_parse(ret, data, bytes, frame_bytes_max, CLIENT_FEED_REPORT);
}

int frame_parse_server(struct frame *ret, const void *data, size_t bytes, uint32_t frame_bytes_max)
{
    return frame_parse(ret, data, bytes, frame_bytes_max, SERVER_HELD);
}

static int message_get(const pb_msgdesc_t *fields, void *ret, const struct frame *f)
{
    pb_istream_t in = pb_istream_from_buffer(f->body, f->body_bytes);

    return pb_decode(&in, fields, ret) ? 0 : -EBADMSG;
}

int frame_get_hello(sluice_v1_Hello *ret, const struct frame *f)
{
    int r = message_get(sluice_v1_Hello_fields, ret, f);

    assert(f->kind == CLIENT_HELLO);
    if (r == 0 && !utf8_valid(ret->producer, strlen(ret->producer)))
        r = -EBADMSG;
    return r;
}

/* Pong and Held: a number in field 1. */
static int nonce_get(uint64_t *ret, const struct frame *f)
{
    static const struct member members[] = { [sluice_v1_Ping_nonce_tag] = { 0, sizeof *ret,
                                                                            NULL } };
    uint64_t nonce = 0;
    const int r = members_get(&nonce, members, COUNT(members), false, f->body, f->body_bytes);

    if (r == 0)
        *ret = nonce;
    return r;
}

int frame_get_ack(sluice_v1_Ack *ret, const struct frame *f)
{
    assert(f->kind == CLIENT_ACK);
    *ret = (sluice_v1_Ack)sluice_v1_Ack_init_zero;
    return message_get(sluice_v1_Ack_fields, ret, f);
}

int frame_get_feed_report(sluice_v1_FeedReport *ret, const struct frame *f)
{
    assert(f->kind == CLIENT_FEED_REPORT);
    if (message_get(sluice_v1_FeedReport_fields, ret, f) < 0)
        return -EBADMSG;
    utf8_make_plain(ret->source);
    utf8_make_plain(ret->state.name);
    utf8_make_plain(ret->state.collector);
    utf8_make_plain(ret->state.error);
    utf8_make_plain(ret->state.failure);
    utf8_make_plain(ret->state.notice);
    for (pb_size_t i = 0; i < ret->ranges_count; i++)
        utf8_make_plain(ret->ranges[i].stream);
    return 0;
}

int frame_get_feed_answer(sluice_v1_FeedAnswer *ret, const struct frame *f)
{
    assert(f->kind == SERVER_FEED_ANSWER);
    return message_get(sluice_v1_FeedAnswer_fields, ret, f);
}

int frame_get_ping(sluice_v1_Ping *ret, const struct frame *f)
{
    assert(f->kind == CLIENT_PING);
    return message_get(sluice_v1_Ping_fields, ret, f);
}

int frame_get_pong(uint64_t *ret_nonce, const struct frame *f)
{
    static_assert(sluice_v1_Ping_nonce_tag == sluice_v1_Pong_nonce_tag, "nonce_get() reads both");
    assert(f->kind == SERVER_PONG);
    return nonce_get(ret_nonce, f);
}

int frame_get_held(uint64_t *ret_request, const struct frame *f)
{
    static_assert(sluice_v1_Ping_nonce_tag == sluice_v1_Held_request_tag, "for nonce_get()");
    assert(f->kind == SERVER_HELD);
    return nonce_get(ret_request, f);
}

static int batch_take(void *to, const uint8_t *data, uint32_t bytes)
{
    struct frame_batch *b = to;

    b->batch = data;
    b->batch_bytes = bytes;
    return 0;
}

int frame_get_batch(struct frame_batch *ret, const struct frame *f)
{
    static const struct member members[] = {
        [sluice_v1_Batch_request_tag] = NUMBER(frame_batch, request),
        [sluice_v1_Batch_batch_tag] = BYTES(batch_take),
        [sluice_v1_Batch_durability_tag] = NUMBER(frame_batch, durability),
        [sluice_v1_Batch_fence_tag] = NUMBER(frame_batch, fence),
    };
    struct frame_batch b = { 0 };

    assert(f->kind == CLIENT_BATCH);
    /* Two batches would have to be joined, which cannot be done in place. */
    if (members_get(&b, members, COUNT(members), true, f->body, f->body_bytes) < 0)
        return -EBADMSG;
    *ret = b;
    return 0;
}

int frame_get_welcome(sluice_v1_Welcome *ret, const struct frame *f)
{
    assert(f->kind == SERVER_WELCOME);
    return message_get(sluice_v1_Welcome_fields, ret, f);
}

int frame_get_error(sluice_v1_Error *ret, const struct frame *f)
{
    int r = message_get(sluice_v1_Error_fields, ret, f);

    assert(f->kind == SERVER_ERROR);
    if (r == 0 && !utf8_valid(ret->message, strlen(ret->message)))
        r = -EBADMSG;
    return r;
}

/* --- reading a receipt ---------------------------------------------------------------------- */

static int first_take(void *to, const uint8_t *data, uint32_t bytes)
{
    static const struct member members[] = {
        [sluice_v1_Position_index_tag] = NUMBER(receipt_exception, first_index),
        [sluice_v1_Position_slot_tag] = NUMBER(receipt_exception, first_slot),
    };

    return members_get(to, members, COUNT(members), false, data, bytes);
}

static int detail_take(void *to, const uint8_t *data, uint32_t bytes)
{
    struct receipt_exception *e = to;

    e->detail = (const char *)data;
    e->detail_bytes = bytes;
    return 0;
}

static int exception_get(struct receipt_exception *ret, struct wire w)
{
    static const struct member members[] = {
        [sluice_v1_Exception_position_tag] = NUMBER(receipt_exception, position),
        [sluice_v1_Exception_reason_tag] = NUMBER(receipt_exception, reason),
        [sluice_v1_Exception_first_tag] = BYTES(first_take),
        [sluice_v1_Exception_archived_tag] = NUMBER(receipt_exception, archived),
        [sluice_v1_Exception_detail_tag] = BYTES(detail_take),
    };
    int e;

    *ret = (struct receipt_exception){ 0 };
    e = members_get(ret, members, COUNT(members), false, w.at, wire_left(&w));
    if (ret->reason != sluice_v1_Reason_OVERLOADED)
        ret->archived = 0;
    if (ret->archived != 0)
        ret->reason = sluice_v1_Reason_ARCHIVE_UNREADABLE;
    return e;
}

static int id_take(void *to, const uint8_t *data, uint32_t bytes)
{
    struct receipt_assigned *a = to;

    a->id = data;
    a->id_bytes = bytes;
    return bytes <= FRAME_RECEIPT_IDS_MAX ? 0 : -EBADMSG;
}

static int assigned_get(struct receipt_assigned *ret, struct wire w)
{
    static const struct member members[] = {
        [sluice_v1_AssignedId_position_tag] = NUMBER(receipt_assigned, position),
        [sluice_v1_AssignedId_id_tag] = BYTES(id_take),
    };

    *ret = (struct receipt_assigned){ 0 };
    return members_get(ret, members, COUNT(members), false, w.at, wire_left(&w));
}

static int exception_take(void *to, const uint8_t *data, uint32_t bytes)
{
    struct receipt_exception e;

    ((struct receipt *)to)->exceptions++;
    return exception_get(&e, wire_init(data, bytes));
}

static int assigned_take(void *to, const uint8_t *data, uint32_t bytes)
{
    struct receipt_assigned a;

    ((struct receipt *)to)->assigned++;
    return assigned_get(&a, wire_init(data, bytes));
}

static int stored_take(void *to, const uint8_t *data, uint32_t bytes)
{
    struct receipt *r = to;

    r->stored = data;
    r->stored_bytes = bytes;
    return 0;
}

int frame_get_receipt(struct receipt *ret, const void *data, size_t bytes)
{
    static const struct member members[] = {
        [sluice_v1_Receipt_request_tag] = NUMBER(receipt, request),
        [sluice_v1_Receipt_epoch_tag] = NUMBER(receipt, epoch),
        [sluice_v1_Receipt_term_tag] = NUMBER(receipt, term),
        [sluice_v1_Receipt_index_tag] = NUMBER(receipt, index),
        [sluice_v1_Receipt_first_slot_tag] = NUMBER(receipt, first_slot),
        [sluice_v1_Receipt_durability_tag] = NUMBER(receipt, durability),
        [sluice_v1_Receipt_accepted_tag] = NUMBER(receipt, accepted),
        [sluice_v1_Receipt_duplicates_tag] = NUMBER(receipt, duplicates),
        [sluice_v1_Receipt_refused_tag] = NUMBER(receipt, refused),
        [sluice_v1_Receipt_truncated_tag] = NUMBER(receipt, truncated),
        [sluice_v1_Receipt_exceptions_tag] = BYTES(exception_take),
        [sluice_v1_Receipt_assigned_tag] = BYTES(assigned_take),
        [sluice_v1_Receipt_stored_tag] = BYTES(stored_take),
    };
    struct receipt r = { .data = wire_init(data, bytes).at, .bytes = bytes };

    if (members_get(&r, members, COUNT(members), false, data, bytes) < 0)
        return -EBADMSG;
    *ret = r;
    return 0;
}

/* The next field `wanted`, from *at on. The receipt was checked, so nothing can fail but reaching
 * its end. */
static bool receipt_next(const struct receipt *r, size_t *at, uint32_t wanted, struct wire *ret)
{
    struct wire w = wire_init(r->data, r->bytes);
    uint32_t number, bytes;
    const uint8_t *data;

    assert(*at <= r->bytes);
    w.at += *at;
    while (wire_next_bytes(&w, &number, &data, &bytes)) {
        if (number == wanted) {
            *ret = wire_init(data, bytes);
            *at = (size_t)(w.at - r->data);
            return true;
        }
    }
    assert(wire_left(&w) == 0);
    *at = r->bytes;
    return false;
}

bool receipt_next_exception(const struct receipt *r, size_t *at, struct receipt_exception *ret)
{
    struct wire w;
    int got;

    if (!receipt_next(r, at, sluice_v1_Receipt_exceptions_tag, &w))
        return false;
    got = exception_get(ret, w);
    assert(got == 0);
    return true;
}

bool receipt_next_assigned(const struct receipt *r, size_t *at, struct receipt_assigned *ret)
{
    struct wire w;
    int got;

    if (!receipt_next(r, at, sluice_v1_Receipt_assigned_tag, &w))
        return false;
    got = assigned_get(ret, w);
    assert(got == 0);
    return true;
}

/* --- writing -------------------------------------------------------------------------------- */

/* Writes a body; the same bytes each time it is called with the same argument. */
typedef bool (*body_fn)(pb_ostream_t *s, const void *arg);

static pb_ostream_t ostream(uint8_t *buf, size_t buf_bytes)
{
    pb_ostream_t sizing = PB_OSTREAM_SIZING;

    return buf != NULL ? pb_ostream_from_buffer(buf, buf_bytes) : sizing;
}

static ssize_t written(bool ok, const pb_ostream_t *s)
{
    assert(s->bytes_written <= INT32_MAX);
    return ok ? (ssize_t)s->bytes_written : -ENOBUFS;
}

/* `more` bytes follow the body and belong to it. The body is written once, behind the shortest
 * head, and is moved if it needs a longer one. */
static ssize_t frame_put(uint8_t *buf, size_t buf_bytes, uint32_t kind, body_fn body,
                         const void *arg, uint32_t more)
{
    constexpr size_t head_min = 3; /* the frame's length, its kind, and the body's length */
    const bool has_room = buf != NULL && buf_bytes >= head_min;
    pb_ostream_t s = has_room ? ostream(buf + head_min, buf_bytes - head_min) : ostream(NULL, 0);
    const bool ok = body(&s, arg);
    const uint64_t body_bytes = (uint64_t)s.bytes_written + more;
    const uint64_t length = 1 + wire_varint_bytes(body_bytes) + body_bytes;
    const size_t head = wire_varint_bytes(length) + length - body_bytes;

    /* A string without an end, or bytes beyond their bound, are the caller's mistake. */
    assert(ok || body(&(pb_ostream_t)PB_OSTREAM_SIZING, arg));
    if (buf != NULL && (!ok || head + s.bytes_written > buf_bytes))
        return -ENOBUFS;
    if (buf != NULL && head > head_min)
        memmove(buf + head, buf + head_min, s.bytes_written);
    if (buf != NULL)
        wire_put_varint(wire_put_varint(wire_put_varint(buf, length), kind << 3 | WIRE_LENGTH),
                        body_bytes);
    return written(true, &s) + (ssize_t)head;
}

/* proto3 leaves zeros out. */
static bool put_number(pb_ostream_t *s, uint32_t number, uint64_t value)
{
    return value == 0 || (pb_encode_tag(s, PB_WT_VARINT, number) && pb_encode_varint(s, value));
}

struct message {
    const pb_msgdesc_t *fields;
    const void *message;
};

static bool message_body(pb_ostream_t *s, const void *arg)
{
    const struct message *m = arg;

    return pb_encode(s, m->fields, m->message);
}

static bool no_body(pb_ostream_t *s, const void *arg)
{
    (void)s;
    (void)arg;
    return true;
}

static bool nonce_body(pb_ostream_t *s, const void *arg)
{
    return put_number(s, sluice_v1_Ping_nonce_tag, *(const uint64_t *)arg);
}

/* The batch comes last, so that its bytes need not be moved behind the head. */
static bool batch_body(pb_ostream_t *s, const void *arg)
{
    const struct frame_batch *b = arg;

    return put_number(s, sluice_v1_Batch_request_tag, b->request) &&
           put_number(s, sluice_v1_Batch_durability_tag, b->durability) &&
           put_number(s, sluice_v1_Batch_fence_tag, b->fence) &&
           pb_encode_tag(s, PB_WT_STRING, sluice_v1_Batch_batch_tag) &&
           pb_encode_varint(s, b->batch_bytes);
}

ssize_t frame_put_feed_report(uint8_t *buf, size_t buf_bytes, const sluice_v1_FeedReport *report)
{
    return frame_put(buf, buf_bytes, CLIENT_FEED_REPORT, message_body,
                     &(struct message){ sluice_v1_FeedReport_fields, report }, 0);
}

ssize_t frame_put_feed_answer(uint8_t *buf, size_t buf_bytes, const sluice_v1_FeedAnswer *answer)
{
    return frame_put(buf, buf_bytes, SERVER_FEED_ANSWER, message_body,
                     &(struct message){ sluice_v1_FeedAnswer_fields, answer }, 0);
}

ssize_t frame_put_hello(uint8_t *buf, size_t buf_bytes, const sluice_v1_Hello *hello)
{
    return frame_put(buf, buf_bytes, CLIENT_HELLO, message_body,
                     &(struct message){ sluice_v1_Hello_fields, hello }, 0);
}

ssize_t frame_put_ack(uint8_t *buf, size_t buf_bytes, const sluice_v1_Ack *ack)
{
    assert(strnlen(ack->position, sizeof ack->position) < sizeof ack->position);
    return frame_put(buf, buf_bytes, CLIENT_ACK, message_body,
                     &(struct message){ sluice_v1_Ack_fields, ack }, 0);
}

ssize_t frame_put_subscribe(uint8_t *buf, size_t buf_bytes, const sluice_v1_Subscribe *subscribe)
{
    return frame_put(buf, buf_bytes, CLIENT_SUBSCRIBE, message_body,
                     &(struct message){ sluice_v1_Subscribe_fields, subscribe }, 0);
}

ssize_t frame_put_ping(uint8_t *buf, size_t buf_bytes, const sluice_v1_Ping *ping)
{
    return frame_put(buf, buf_bytes, CLIENT_PING, message_body,
                     &(struct message){ sluice_v1_Ping_fields, ping }, 0);
}

ssize_t frame_put_batch_head(uint8_t *buf, size_t buf_bytes, const struct frame_batch *batch)
{
    return frame_put(buf, buf_bytes, CLIENT_BATCH, batch_body, batch, batch->batch_bytes);
}

ssize_t frame_put_event_head(uint8_t *buf, size_t buf_bytes, uint32_t event_bytes)
{
    const size_t bytes = 1 + wire_varint_bytes(event_bytes);

    if (buf == NULL)
        return (ssize_t)bytes;
    if (bytes > buf_bytes)
        return -ENOBUFS;
    *buf = sluice_v1_EventBatch_events_tag << 3 | WIRE_LENGTH;
    wire_put_varint(buf + 1, event_bytes);
    return (ssize_t)bytes;
}

ssize_t frame_put_welcome(uint8_t *buf, size_t buf_bytes, const sluice_v1_Welcome *welcome)
{
    return frame_put(buf, buf_bytes, SERVER_WELCOME, message_body,
                     &(struct message){ sluice_v1_Welcome_fields, welcome }, 0);
}

ssize_t frame_put_events_head(uint8_t *buf, size_t buf_bytes, uint32_t body_bytes)
{
    return frame_put(buf, buf_bytes, SERVER_EVENTS, no_body, NULL, body_bytes);
}

ssize_t frame_put_error(uint8_t *buf, size_t buf_bytes, const sluice_v1_Error *error)
{
    return frame_put(buf, buf_bytes, SERVER_ERROR, message_body,
                     &(struct message){ sluice_v1_Error_fields, error }, 0);
}

ssize_t frame_put_pong(uint8_t *buf, size_t buf_bytes, uint64_t nonce)
{
    return frame_put(buf, buf_bytes, SERVER_PONG, nonce_body, &nonce, 0);
}

ssize_t frame_put_held(uint8_t *buf, size_t buf_bytes, uint64_t request)
{
    return frame_put(buf, buf_bytes, SERVER_HELD, nonce_body, &request, 0);
}

/* --- writing a receipt ---------------------------------------------------------------------- */

/* Bytes that put_number() writes; all numbers of the inner messages are below 16. */
static uint32_t number_bytes(uint64_t value)
{
    return value == 0 ? 0 : 1 + wire_varint_bytes(value);
}

/* The lengths are computed, not found by a trial run as pb_encode_submessage() does: a receipt may
 * hold thousands of these. */
static bool exception_put(pb_ostream_t *s, const struct receipt_exception *e)
{
    uint32_t first = number_bytes(e->first_index) + number_bytes(e->first_slot);
    const uint32_t reason = e->archived != 0 ? sluice_v1_Reason_OVERLOADED : e->reason;
    uint32_t bytes = number_bytes(e->position) + number_bytes(reason) + number_bytes(e->archived);

    if (first > 0)
        bytes += 1 + wire_varint_bytes(first) + first;
    if (e->detail_bytes > 0)
        bytes += 1 + wire_varint_bytes(e->detail_bytes) + e->detail_bytes;
    if (!pb_encode_tag(s, PB_WT_STRING, sluice_v1_Receipt_exceptions_tag) ||
        !pb_encode_varint(s, bytes) ||
        !put_number(s, sluice_v1_Exception_position_tag, e->position) ||
        !put_number(s, sluice_v1_Exception_reason_tag, reason) ||
        !put_number(s, sluice_v1_Exception_archived_tag, e->archived))
        return false;
    if (e->detail_bytes > 0 && (!pb_encode_tag(s, PB_WT_STRING, sluice_v1_Exception_detail_tag) ||
                                !pb_encode_string(s, (const uint8_t *)e->detail, e->detail_bytes)))
        return false;
    return first == 0 || (pb_encode_tag(s, PB_WT_STRING, sluice_v1_Exception_first_tag) &&
                          pb_encode_varint(s, first) &&
                          put_number(s, sluice_v1_Position_index_tag, e->first_index) &&
                          put_number(s, sluice_v1_Position_slot_tag, e->first_slot));
}

/* In one write, because every event of a batch may have one. */
static bool assigned_put(pb_ostream_t *s, const struct receipt_assigned *a)
{
    uint32_t bytes = number_bytes(a->position) + 1 + wire_varint_bytes(a->id_bytes) + a->id_bytes;
    uint8_t field[16 + FRAME_RECEIPT_IDS_MAX], *at;

    assert(a->id_bytes <= FRAME_RECEIPT_IDS_MAX);
    at = wire_put_varint(field, sluice_v1_Receipt_assigned_tag << 3 | WIRE_LENGTH);
    at =
        wire_put_number(wire_put_varint(at, bytes), sluice_v1_AssignedId_position_tag, a->position);
    *at++ = sluice_v1_AssignedId_id_tag << 3 | WIRE_LENGTH;
    at = wire_put_varint(at, a->id_bytes);
    if (a->id_bytes > 0)
        at = mempcpy(at, a->id, a->id_bytes);
    return pb_write(s, field, (size_t)(at - field));
}

static bool receipt_body(pb_ostream_t *s, const void *arg)
{
    const struct receipt *r = arg;
    const uint64_t number[] = {
        [sluice_v1_Receipt_request_tag] = r->request,
        [sluice_v1_Receipt_epoch_tag] = r->epoch,
        [sluice_v1_Receipt_term_tag] = r->term,
        [sluice_v1_Receipt_index_tag] = r->index,
        [sluice_v1_Receipt_first_slot_tag] = r->first_slot,
        [sluice_v1_Receipt_durability_tag] = r->durability,
        [sluice_v1_Receipt_accepted_tag] = r->accepted,
        [sluice_v1_Receipt_duplicates_tag] = r->duplicates,
        [sluice_v1_Receipt_refused_tag] = r->refused,
        [sluice_v1_Receipt_truncated_tag] = r->truncated,
    };
    uint8_t fields[sizeof number / sizeof number[0] * (1 + 10)]; /* a tag and a varint each */
    uint8_t *at = fields;

    static_assert(sizeof number / sizeof number[0] <= 16, "each tag is one byte");
#pragma GCC unroll 16
    for (uint32_t i = 1; i < sizeof number / sizeof number[0]; i++)
        at = wire_put_number(at, i, number[i]);
    if (!pb_write(s, fields, (size_t)(at - fields)))
        return false;
    for (uint32_t i = 0; i < r->exceptions; i++) {
        if (!exception_put(s, &r->exception[i]))
            return false;
    }
    for (uint32_t i = 0; i < r->assigned; i++) {
        if (!assigned_put(s, &r->assigned_id[i]))
            return false;
    }
    return true;
}

ssize_t frame_put_receipt(uint8_t *buf, size_t buf_bytes, const struct receipt *r)
{
    return frame_put(buf, buf_bytes, SERVER_RECEIPT, receipt_body, r, 0);
}

struct receipt_head {
    const struct receipt *receipt;
    uint32_t stored_bytes;
};

static bool receipt_head_body(pb_ostream_t *s, const void *arg)
{
    const struct receipt_head *h = arg;

    return receipt_body(s, h->receipt) &&
           pb_encode_tag(s, PB_WT_STRING, sluice_v1_Receipt_stored_tag) &&
           pb_encode_varint(s, h->stored_bytes);
}

ssize_t frame_put_receipt_head(uint8_t *buf, size_t buf_bytes, const struct receipt *r,
                               uint32_t stored_bytes)
{
    const struct receipt_head h = { .receipt = r, .stored_bytes = stored_bytes };

    return frame_put(buf, buf_bytes, SERVER_RECEIPT, receipt_head_body, &h, stored_bytes);
}

ssize_t frame_put_bare_receipt(uint8_t *buf, size_t buf_bytes, const struct receipt *r)
{
    pb_ostream_t s = ostream(buf, buf_bytes);
    bool ok = receipt_body(&s, r);

    return written(ok, &s);
}

void frame_set_durability(uint8_t *buf, size_t bytes, bool bare, uint32_t durability)
{
    struct wire w = wire_init(buf, bytes);
    uint32_t number = 0;
    uint64_t value = 0;
    unsigned type;
    bool ok = true;

    assert(durability > 0 && durability < 0x80); /* one byte, as the one before */
    if (!bare)
        ok = wire_varint(&w, &value) && wire_tag(&w, &number, &type) && wire_varint(&w, &value);
    while (ok && number != sluice_v1_Receipt_durability_tag) {
        ok = wire_tag(&w, &number, &type);
        if (number != sluice_v1_Receipt_durability_tag)
            ok = ok && wire_varint(&w, &value);
    }
    assert(ok && wire_left(&w) > 0);
    buf[w.at - buf] = (uint8_t)durability;
}
