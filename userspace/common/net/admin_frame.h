/*
 * admin_frame.h - AdminRequest and AdminResponse on the wire (admin.proto): a varint length,
 * then the message. The daemon and the CLI share this one reader and writer.
 *
 * The two messages are framed by hand, so that neither side keeps a union of every body in memory;
 * what is inside a body is nanopb's.
 *
 * Thread:  any; no state.
 * Memory:  the caller's. A decoded response points into the frame.
 * Limits:  ADMIN_REQUEST_BYTES_MAX, ADMIN_RESPONSE_BYTES_MAX, the delimiter not counted.
 * Errors:  -EAGAIN: more bytes are needed; -EMSGSIZE: over a limit; -EBADMSG: malformed.
 */
#ifndef SLUICE_NET_ADMIN_FRAME_H
#define SLUICE_NET_ADMIN_FRAME_H

#include <stddef.h>
#include <stdint.h>

#include "base/output/buffer.h"
#include "net/admin_requests.h"
#include "net/watch_list.h"
#include "proto/admin.pb.h"

#define ADMIN_REQUEST_BYTES_MAX  (WATCH_LIST_BYTES_MAX + TIMES_BYTES_MAX)
#define ADMIN_RESPONSE_BYTES_MAX (640u * 1024u)
#define ADMIN_DELIMITER_MAX      5u   /* a varint of 32 bits */
#define ADMIN_ERROR_BYTES        512u /* AdminResponse.error with its NUL */
/* The longest request without a watch list: a query with a pattern. */
#define ADMIN_REQUEST_ENCODED_MAX (sluice_v1_QueryRequest_size + 16u)

#define ADMIN_QUERY_TIMEOUT_MS 60000u /* of a query whose timeout_ms is 0 */

/* QueryRequest.what on the wire, if the request has `market`. */
#define ADMIN_QUERY_WHAT_MARKET ((sluice_v1_QueryRequest_What)7)

/* Field numbers of AdminRequest. */
#define ADMIN_NUMBER(name, number, ...) ADMIN_##name = number,
enum admin_request_body { ADMIN_REQUESTS(ADMIN_NUMBER, ADMIN_NUMBER) ADMIN_REQUESTS_END };
#define ADMIN_REQUEST_BODY_MAX (ADMIN_REQUESTS_END - 1)
/* Not all numbers up to that are in use. */
bool admin_request_is_known(uint32_t which);

#define ADMIN_MEMBER(name, number, member, message, ...) sluice_v1_##message member;
struct admin_request {
    enum admin_request_body which;
    union {
        ADMIN_REQUESTS(ADMIN_MEMBER, ADMIN_MEMBER)
    };
    struct watch_list watch; /* beside `query`; on the wire, these are its `symbols` */
    struct buffer times;     /* the same for its `times` */
};

struct admin_response {
    char error[ADMIN_ERROR_BYTES]; /* empty: all is well */
    uint32_t code;                 /* positive errno */
    bool done;
    enum admin_response_body which;
    const uint8_t *body; /* points into the frame; NULL without a body */
    size_t body_bytes;
};

struct admin_event {
    const uint8_t *event; /* serialized sluice.v1.Event */
    size_t event_bytes;
    uint64_t index;
    uint32_t slot;
    /* Of answers to queries alone; see EventResponse. */
    uint64_t epoch, time_ns;
    uint32_t enrichment_bytes;
};

/* Is there a whole frame in data? 0: its message is ret_body bytes at data + ret_head. -EAGAIN,
 * -EMSGSIZE (longer than bytes_max) or -EBADMSG. */
int admin_frame_find(const uint8_t *data, size_t bytes, size_t bytes_max, size_t *ret_head,
                     size_t *ret_body);

/* Exactly one body must be there; other fields are skipped. Returns 0, after which the caller owns
 * ret->watch and ret->times, or -EBADMSG or -ENOMEM. */
int admin_request_decode(struct admin_request *ret, const uint8_t *message, size_t bytes);

/* Writes the delimited frame; returns its bytes, or -EMSGSIZE when cap is too small. */
int64_t admin_request_encode(const struct admin_request *r, uint8_t *buf, size_t cap);

/* Returns 0 or -EBADMSG. */
int admin_response_decode(struct admin_response *ret, const uint8_t *message, size_t bytes);

/* Writes everything of a delimited response but its body, whose body_bytes the caller puts right
 * behind: the frame is complete then. Returns the bytes written, or -EMSGSIZE when the whole frame
 * would not fit cap or the limit. which ADMIN_BODY_NONE: no body. error may be NULL. */
int64_t admin_response_begin(uint8_t *buf, size_t cap, const char *error, uint32_t code, bool done,
                             enum admin_response_body which, size_t body_bytes);

/* The same with a body that nanopb encodes. Returns the whole frame's bytes. */
int64_t admin_response_encode(uint8_t *buf, size_t cap, bool done, enum admin_response_body which,
                              const pb_msgdesc_t *fields, const void *message);

/* A whole response that carries an event; the caller's write() of e->event_bytes goes to
 * *ret_event. Returns the frame's bytes or -EMSGSIZE. */
int64_t admin_response_event(uint8_t *buf, size_t cap, bool done, const struct admin_event *e,
                             uint8_t **ret_event);

/* The body of a response that carries an event. Returns 0 or -EBADMSG. */
int admin_event_decode(struct admin_event *ret, const uint8_t *body, size_t bytes);

#endif
