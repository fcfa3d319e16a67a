/*
 * http_events.h - the body of POST /ingest as protobuf events.
 *
 *   application/json                an event, or a list of events
 *   application/x-ndjson            events, one after the other
 *   application/x-protobuf          an Event or an EventBatch, told apart as in a datagram
 *
 * With a mapping (import/mapping/), the body is JSON in any of these ways whatever its type says,
 * or a table if the mapping or the type text/csv says so.
 *
 * The events in JSON have the forms of import/json/json_event.h. A body may be compressed by gzip
 * or zstd. Either all events of a body can be read, or it is refused with the place of the first
 * wrong one. Only in a shipper's body, a record that cannot be read becomes a malformed event,
 * which the stages refuse and count like any other.
 *
 * Thread:  one reader, one thread.
 * Memory:  allocated in http_reader_open(); the decoders of gzip and zstd have theirs there, too.
 *          A mapper is allocated for the first body that needs one, and a table's reader for each.
 * Limits:  body_bytes_max, also after decompression; events_bytes_max for the protobuf.
 */
#ifndef SLUICE_INGEST_PROTOCOL_HTTP_EVENTS_H
#define SLUICE_INGEST_PROTOCOL_HTTP_EVENTS_H

#include <stddef.h>
#include <stdint.h>

#include "import/event_form.h"
#include "import/mapping/mapper.h"
#include "import/mapping/mapping_set.h"
#include "ingest/stages/stages.h"
#include "net/http/http_request.h"

#define HTTP_KEY_BYTES_MAX 56u /* of Idempotency-Key, so that an id made of it fits */

/* Only a mapping reads those from MEDIA_UNKNOWN on. */
enum http_media { MEDIA_JSON, MEDIA_NDJSON, MEDIA_PROTOBUF, MEDIA_UNKNOWN, MEDIA_CSV };
enum http_coding { CODING_NONE, CODING_GZIP, CODING_ZSTD, CODING_UNKNOWN };

enum http_media http_media_of(struct http_text content_type);
enum http_coding http_coding_of(struct http_text content_encoding);

/* How a body has to be read. */
struct http_form {
    uint8_t media, coding;
    uint8_t numbers, time_unit; /* enum form_numbers, form_time_unit */
    bool text_ids;
    struct form_round round;
    bool has_options;                  /* one of those four was given */
    char format[MAPPING_NAME_MAX + 1]; /* the name of its mapping; "": it has the strict form */
    bool is_shipper;     /* the client goes by the status alone, and repeats whole bodies */
    uint32_t generation; /* ~N is appended to each id; 0: nothing is */

    /* With a format, these are set for each call of http_events_read(). */
    const struct mapping *mapping;
    const char *source;
    uint64_t now_ns;
    const char *file, *symbol, *date, *zone, *bar_length; /* these as in struct mapping_context */
};

struct http_reader;

int http_reader_open(struct http_reader **ret, size_t body_bytes_max, size_t events_bytes_max);
void http_reader_close(struct http_reader *r); /* safe on NULL */
/* Returns NULL without memory. */
struct mapper *http_reader_mapper(struct http_reader *r);

/* The events of a body, or the reason why there are none. */
struct http_events {
    uint32_t n;             /* slices that are filled */
    uint32_t bytes;         /* of all of them */
    uint32_t left_out;      /* records that a mapping has skipped */
    unsigned notices;       /* of a mapping: bits of enum csv_notice */
    bool has_arrival_times; /* a mapping has given some of them the time of arrival */
    bool has_digest_ids;    /* a shipper has sent some without ids, and they have got digests */
    bool has_content_ids;   /* a mapping has computed the ids of some from their contents */
    struct batch_walk walk; /* of an EventBatch */
    struct slice encoded;   /* that EventBatch as a whole */
    /* Of a shipper's body: the error of the first record that could not be read, or NULL. It is
     * valid as long as the slices. */
    const struct http_events *unreadable;

    unsigned status; /* 0, or what to answer */
    uint32_t event;  /* the wrong one, from 1; 0: none of them */
    uint32_t line;   /* where it begins, from 1; 0: not known */
    uint32_t at;     /* the same in bytes of the body, from 0, which it is if that is not known */
    char error[FORM_ERROR_BYTES_MAX];
    char member[sizeof((struct mapping_fault *)0)->member]; /* the one at fault, or "" */
    enum form_fault_kind kind;                              /* says what is wrong with the member */
};

/* Events without an id get one made of `key`, if that is not empty. type_of names the types of
 * users, as in struct form. The slices are valid until the next call, and as long as the body. */
void http_events_read(struct http_reader *r, const struct http_form *form, const uint8_t *body,
                      size_t bytes, struct http_text key,
                      int (*type_of)(void *arg, const char *name), void *type_arg,
                      struct slice *slices, uint32_t max, struct http_events *ret);

/* The source and the id of an event that can be read. One without bytes is missing. */
struct http_event_names {
    struct slice source, id;
};
struct http_event_names http_event_names(struct slice event);

#endif
