/*
 * put_events.h - EventBridge's PutEvents: turns the entries of a request into events, and a receipt
 * into its answer. docs/send/http-send.md#putevents describes both.
 *
 * An event's id is a hash of the body, the entry's position and the SDK's invocation id, which is
 * the same for all attempts of one call. So every node gives a retry the same ids.
 *
 * Thread:  any.
 * Memory:  the body's tree is allocated while it is read.
 * Limits:  below.
 */
#ifndef SLUICE_INGEST_PROTOCOL_PUT_EVENTS_H
#define SLUICE_INGEST_PROTOCOL_PUT_EVENTS_H

#include "import/mapping/mapper.h"
#include "ingest/protocol/http_reply.h"

#define PUT_EVENTS_TARGET       "AWSEvents.PutEvents"
#define PUT_EVENTS_ENTRIES_MAX  10u
#define PUT_EVENTS_BYTES_MAX    (256u << 10) /* of all entries, as EventBridge counts them */
#define PUT_EVENTS_ROOM_BYTES   ((PUT_EVENTS_ENTRIES_MAX + 2) * (size_t)EVENT_BYTES_MAX)
#define PUT_EVENTS_ANSWER_BYTES 16384u
#define PUT_EVENTS_ID_BYTES     37u /* a UUID, with the terminator */

struct put_events_error {
    const char *code;   /* EventBridge's name; NULL: there is no error */
    const char *member; /* the one at fault, or NULL */
    char message[200];
};

/* All that the answer needs. */
struct put_events_call {
    struct put_events_error error; /* of the whole call */
    bool is_repeatable;            /* it has an invocation id, so a retry stores nothing twice */
    bool is_retry;                 /* an earlier attempt may have been stored */
    uint32_t entries;
    uint32_t events, event_bytes; /* of the entries that have no error */
    struct put_events_entry {
        char id[PUT_EVENTS_ID_BYTES];
        struct put_events_error error;
    } entry[PUT_EVENTS_ENTRIES_MAX];
};

struct put_events_reader {
    struct mapper *mapper;
    const struct mapping *mapping;  /* `open` */
    struct mapping_context context; /* its time and its types */
    uint64_t unique[2]; /* takes the place of an invocation id: different for each call */
    uint32_t event_bytes_max;
    uint8_t *room; /* PUT_EVENTS_ROOM_BYTES, which the slices point into */
};

/* Fills ret->events slices. Returns false if the whole call is refused. */
bool put_events_read(const struct put_events_reader *r, const struct http_request *request,
                     struct http_text body, struct slice *slices, struct put_events_call *ret);

/* put_events_reply.c. These write a whole answer to `to`, which has PUT_EVENTS_ANSWER_BYTES. They
 * return its bytes, and in *ret_reply where it begins. */

/* The receipt is a frame. */
size_t put_events_reply(char *to, struct put_events_call *call, const uint8_t *receipt,
                        size_t receipt_bytes, const struct http_reply_head *head,
                        const char **ret_reply);
/* code NULL: the status decides it. */
size_t put_events_reply_error(char *to, unsigned status, const char *code, const char *message,
                              const struct http_reply_head *head, const char **ret_reply);

/* Formats 16 bytes as a UUID of version 4, terminated. */
void put_events_uuid(char ret[PUT_EVENTS_ID_BYTES], const uint8_t bytes[16]);

#endif
