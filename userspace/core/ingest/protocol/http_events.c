/*
 * http_events.c - turns the body of POST /ingest into events. import/json/ parses the JSON.
 */
#include "ingest/protocol/http_events.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>
#include <zlib.h>
#include <zstd.h>

#include "base/encoding.h"
#include "base/json/json_span.h"
#include "base/format_rest.h"
#include "base/protobuf/event_bounds.h"
#include "base/protobuf/event_extra.h"
#include "base/protobuf/wire.h"
#include "base/text.h"
#include "import/json/json_event.h"
#include "import/json/quick_json.h"
#include "import/mapping/mapping_rows.h"
#include "ingest/stages/stages.h"

/* Two full sides of an order book, each level with three members, and all others have fewer. The
 * parser would take long to find out what is wrong with more. Only `extra`, and the decoded
 * message beside a body, may have them. */
#define EVENT_COMMAS_MAX (2 * EVENT_LEVELS_MAX * 3 + 700)
#define GZIP_WINDOW_BITS (15 + 16) /* the largest window; zlib's header is not taken */
#define ID_TAG           (sluice_v1_Event_id_tag << 3 | WIRE_LENGTH)
#define DIGEST_ID_BYTES  24u /* hexadecimal digits */

struct http_reader {
    size_t body_bytes_max, events_bytes_max;
    uint8_t *plain;   /* body_bytes_max: a body after decompression */
    uint8_t *events;  /* events_bytes_max: what was made of JSON */
    size_t used;      /* of it */
    uint8_t *renamed; /* events_bytes_max: the events with the ids of ids_rewrite() */
    struct http_events unreadable;
    struct form form;
    struct quick_json *quick;
    struct mapper *mapper; /* NULL: none was needed yet */
    z_stream gzip;
    bool gzip_open;
    ZSTD_DCtx *zstd;
};

/* A call of http_events_read(). */
struct reading {
    struct http_reader *r;
    struct http_text key;
    struct slice *slices;
    uint32_t max;
    struct http_events *ret;
    const struct mapping *mapping; /* NULL: the strict form */
    struct mapping_context context;
    char id[HTTP_KEY_BYTES_MAX + 8]; /* the context's */
    bool is_shipper;
    uint32_t newlines, counted; /* line_of() has found so many newlines in so many bytes */
};

enum http_media http_media_of(struct http_text content_type)
{
    static const struct {
        const char *name;
        enum http_media media;
    } known[] = {
        { "application/json", MEDIA_JSON },
        { "application/x-ndjson", MEDIA_NDJSON },
        { "application/ndjson", MEDIA_NDJSON },
        { "application/jsonl", MEDIA_NDJSON },
        { "application/x-protobuf", MEDIA_PROTOBUF },
        { "application/protobuf", MEDIA_PROTOBUF },
        { "text/csv", MEDIA_CSV },
    };
    struct http_text type = http_without_parameters(content_type);

    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (http_text_is_name(type, known[i].name))
            return known[i].media;
    }
    return MEDIA_UNKNOWN;
}

enum http_coding http_coding_of(struct http_text content_encoding)
{
    if (content_encoding.at == NULL || http_text_is_name(content_encoding, "identity"))
        return CODING_NONE;
    return http_text_is_name(content_encoding, "gzip")   ? CODING_GZIP
           : http_text_is_name(content_encoding, "zstd") ? CODING_ZSTD
                                                         : CODING_UNKNOWN;
}

/* --- memory --------------------------------------------------------------------------------- */

int http_reader_open(struct http_reader **ret, size_t body_bytes_max, size_t events_bytes_max)
{
    struct http_reader *r = calloc(1, sizeof *r);

    if (r == NULL)
        return -ENOMEM;
    r->body_bytes_max = body_bytes_max;
    r->events_bytes_max = events_bytes_max;
    r->plain = malloc(body_bytes_max);
    r->events = malloc(events_bytes_max);
    r->renamed = malloc(events_bytes_max);
    r->zstd = ZSTD_createDCtx();
    r->gzip_open = inflateInit2(&r->gzip, GZIP_WINDOW_BITS) == Z_OK;
    if (r->plain != NULL && r->events != NULL && r->renamed != NULL && r->zstd != NULL &&
        r->gzip_open && quick_json_open(&r->quick) == 0) {
        *ret = r;
        return 0;
    }
    http_reader_close(r);
    return -ENOMEM;
}

void http_reader_close(struct http_reader *r)
{
    if (r == NULL)
        return;
    if (r->gzip_open)
        inflateEnd(&r->gzip);
    ZSTD_freeDCtx(r->zstd);
    quick_json_close(r->quick);
    mapper_close(r->mapper);
    free(r->plain);
    free(r->events);
    free(r->renamed);
    free(r);
}

struct mapper *http_reader_mapper(struct http_reader *r)
{
    return r->mapper != NULL || mapper_open(&r->mapper) == 0 ? r->mapper : NULL;
}

__attribute__((format(printf, 3, 4))) static bool refuse(struct http_events *ret, unsigned status,
                                                         const char *format, ...)
{
    ret->status = status;
    FORMAT_REST(ret->error, sizeof ret->error, format);
    return false;
}

/* --- compressed bodies ---------------------------------------------------------------------- */

static bool too_long(const struct http_reader *r, struct http_events *ret)
{
    return refuse(ret, 413, "the body is longer than %zu bytes after decompression",
                  r->body_bytes_max);
}

/* Such a body may have several parts, each with a header. */
static bool gunzip(struct http_reader *r, const uint8_t **body, size_t *bytes,
                   struct http_events *ret)
{
    z_stream *z = &r->gzip;
    int rc = Z_STREAM_END;

    assert(*bytes <= UINT32_MAX && r->body_bytes_max <= UINT32_MAX);
    z->next_in = (uint8_t *)(uintptr_t)*body;
    z->avail_in = (uInt)*bytes;
    z->next_out = r->plain;
    z->avail_out = (uInt)r->body_bytes_max;
    while (rc == Z_STREAM_END && z->avail_in > 0) {
        inflateReset(z);
        rc = inflate(z, Z_FINISH);
    }
    if (rc != Z_STREAM_END)
        return z->avail_out == 0 ? too_long(r, ret) : refuse(ret, 400, "the body is not gzip");
    *body = r->plain;
    *bytes = r->body_bytes_max - z->avail_out;
    return true;
}

static bool unzstd(struct http_reader *r, const uint8_t **body, size_t *bytes,
                   struct http_events *ret)
{
    size_t n = ZSTD_decompressDCtx(r->zstd, r->plain, r->body_bytes_max, *body, *bytes);

    if (ZSTD_isError(n) && strcmp(ZSTD_getErrorName(n), "Destination buffer is too small") == 0)
        return too_long(r, ret);
    if (ZSTD_isError(n))
        return refuse(ret, 400, "the body is not zstd: %s", ZSTD_getErrorName(n));
    *body = r->plain;
    *bytes = n;
    return true;
}

/* --- events --------------------------------------------------------------------------------- */

struct http_event_names http_event_names(struct slice event)
{
    struct wire w = wire_init(event.data, event.bytes);
    struct http_event_names names = { 0 };
    struct slice value;
    uint32_t number;

    while (wire_next_bytes(&w, &number, &value.data, &value.bytes)) {
        if (number == sluice_v1_Event_source_tag)
            names.source = value;
        else if (number == sluice_v1_Event_id_tag)
            names.id = value;
        if (names.id.data != NULL && names.source.data != NULL)
            break;
    }
    return names;
}

/* Adds an event whose bytes stay where they are. */
static bool event_add(struct reading *x, const uint8_t *data, size_t bytes)
{
    struct http_events *ret = x->ret;

    if (ret->n == x->max)
        return refuse(ret, 413, "more than %u events: send them in several requests", x->max);
    x->slices[ret->n++] = (struct slice){ data, (uint32_t)bytes };
    ret->bytes += (uint32_t)bytes;
    return true;
}

/* Returns true if reading goes on after a record was refused, as it does in a shipper's body. The
 * record then keeps its place, as an event that is no protobuf. */
static bool bad_record_pass(struct reading *x)
{
    static const uint8_t malformed[] = { 0 };
    struct http_events *ret = x->ret;

    if (!x->is_shipper || ret->status != 400)
        return false;
    if (ret->unreadable == NULL) {
        x->r->unreadable = *ret;
        ret->unreadable = &x->r->unreadable;
    }
    ret->status = ret->event = ret->line = 0;
    ret->member[0] = '\0';
    ret->kind = FORM_FAULT_OTHER;
    return event_add(x, malformed, sizeof malformed);
}

static bool no_room(struct reading *x)
{
    return refuse(x->ret, 413, "the events have more than %zu bytes: send them in several requests",
                  x->r->events_bytes_max);
}

/* The id of event n, for those that have none: the same when the request is sent again. */
static size_t id_make(const struct reading *x, uint32_t n, char ret[HTTP_KEY_BYTES_MAX + 8])
{
    char *at = mempcpy(ret, x->key.at, x->key.bytes);

    assert(n < 10000000);
    *at++ = '/';
    return (size_t)(text_uint64_put(at, n) - ret);
}

/* --- mappings ------------------------------------------------------------------------------- */

/* A record that is left out is no fault. The caller adds the line to a refusal. */
static int mapped_take(void *arg, const struct mapped *m)
{
    struct reading *x = arg;
    struct http_reader *r = x->r;
    uint8_t *to = r->events + r->used;

    if (m->kind == MAPPED_SKIPPED) {
        x->ret->left_out++;
        return 0;
    }
    if (m->kind == MAPPED_REFUSED) {
        x->ret->event = x->ret->n + 1;
        x->ret->line = (uint32_t)m->line;
        snprintf(x->ret->member, sizeof x->ret->member, "%s", m->member);
        x->ret->kind = m->member[0] != '\0' ? FORM_FAULT_VALUE : FORM_FAULT_OTHER;
        refuse(x->ret, 400, "%s", m->why);
        /* A number in another unit shows that the other records would be misread. */
        return mapper_mismatch(r->mapper) == NULL && bad_record_pass(x) ? 0 : -1;
    }
    /* A shipper could not correct a record with two values, which is stored as unread. */
    if (m->notices != 0 && mapped_doubt(m, !x->is_shipper) != NULL) {
        x->ret->event = x->ret->n + 1;
        x->ret->line = (uint32_t)m->line;
        return refuse(x->ret, 400, "%s", mapped_doubt(m, !x->is_shipper)) - 1;
    }
    if (m->bytes > r->events_bytes_max - r->used)
        return no_room(x) - 1;
    memcpy(to, m->event, m->bytes);
    x->ret->has_arrival_times |= m->has_arrival_time;
    x->ret->has_content_ids |= m->has_content_id;
    x->ret->notices |= m->notices;
    r->used += m->bytes;
    return event_add(x, to, m->bytes) - 1;
}

/* Before each call of the mapper. */
static void id_renew(struct reading *x)
{
    x->context.id = x->id;
    x->context.id_bytes = x->key.bytes > 0 ? id_make(x, x->ret->n, x->id) : 0;
}

/* Like mapping_rows_next(), but passes over a malformed row of a shipper's table. */
static int row_next(struct reading *x, struct mapping_rows *rows)
{
    const int rc = mapping_rows_next(rows);

    if (rc != -EINVAL || !x->is_shipper)
        return rc;
    x->ret->event = x->ret->n + 1;
    x->ret->line = (uint32_t)rows->row.line_number;
    refuse(x->ret, 400, "%s", rows->error);
    return bad_record_pass(x) ? 1 : -ECANCELED;
}

static bool table_read(struct reading *x, const uint8_t *body, size_t bytes)
{
    FILE *in = fmemopen((void *)(uintptr_t)body, bytes, "r");
    struct mapping_rows rows = { 0 };
    int rc = in != NULL
                 ? mapping_rows_open(&rows, x->r->mapper, x->mapping, &(struct input){ .file = in })
                 : -ENOMEM;

    for (rc = rc == 0 ? 1 : rc; rc > 0; rc = row_next(x, &rows))
        id_renew(x);
    if (rc < 0 && x->ret->line == 0)
        x->ret->line = (uint32_t)rows.row.line_number;
    if (rc == -EINVAL || rc == -EILSEQ)
        x->ret->event = x->ret->n + 1;
    if (rc == -ENOMEM)
        refuse(x->ret, 503, "there is no memory for a table");
    else if (rc < 0 && rc != -ECANCELED)
        refuse(x->ret, 400, "%s", rows.error);
    mapping_rows_close(&rows);
    if (in != NULL)
        fclose(in);
    return rc == 0;
}

static bool json_read(struct reading *x, const char *text, size_t bytes, enum http_media media);

static bool mapped_read(struct reading *x, enum http_media media, const uint8_t *body, size_t bytes)
{
    struct mapping_fault fault;

    if (http_reader_mapper(x->r) == NULL)
        return refuse(x->ret, 503, "there is no memory for a mapping");
    /* A book takes memory long before it gives an event. Beyond this limit each book gives a mark
     * of an interruption, so the body is refused for having too many events. */
    x->context.books_max = x->max + 1;
    x->context.take = mapped_take;
    x->context.take_arg = x;
    if (mapper_begin(x->r->mapper, x->mapping, &x->context, &fault) < 0) {
        snprintf(x->ret->member, sizeof x->ret->member, "%s", fault.member);
        return refuse(x->ret, 400, "%s. In a URL, --NAME VALUE is ?NAME=VALUE", fault.sentence);
    }
    if (media == MEDIA_CSV || mapping_is_for_csv(x->mapping)
            ? bytes > 0 && !table_read(x, body, bytes)
            : !json_read(x, (const char *)body, bytes, media))
        return false;
    id_renew(x);
    return mapper_end(x->r->mapper) == 0;
}

/* --- JSON ----------------------------------------------------------------------------------- */

static uint32_t line_of(struct reading *x, const char *text, size_t at)
{
    assert(at >= x->counted);
    for (; x->counted < at; x->counted++)
        x->newlines += text[x->counted] == '\n';
    return x->newlines + 1;
}

static bool wrong_event(struct reading *x, const char *text, size_t at, const char *error)
{
    x->ret->event = x->ret->n + 1;
    x->ret->line = line_of(x, text, at);
    x->ret->at = (uint32_t)at;
    return refuse(x->ret, 400, "%s", error);
}

/* Refuses the event at text[at] with the error that the form has found in it. */
static bool wrong_form(struct reading *x, const char *text, size_t at)
{
    const struct form *f = &x->r->form;

    wrong_event(x, text, at, f->error);
    x->ret->kind = f->fault.kind;
    snprintf(x->ret->member, sizeof x->ret->member, "%s", f->fault.member);
    if (f->fault.names_option)
        refuse(x->ret, 400, "%s. In a URL, --NAME VALUE is ?NAME=VALUE", f->error);
    return false;
}

/* Reads the object that begins at text[*at], and moves behind it. */
static bool object_read(struct reading *x, const char *text, size_t bytes, size_t *at)
{
    struct http_reader *r = x->r;
    struct form *f = &r->form;
    uint8_t *to = r->events + r->used;
    size_t id_bytes, end, begin = *at, cap = r->events_bytes_max - r->used;
    char id[HTTP_KEY_BYTES_MAX + 8];
    ssize_t n;

    if (x->mapping != NULL) {
        id_renew(x);
        if (mapper_object(r->mapper, text + begin, bytes - begin, &end, 0) == 0) {
            *at = begin + end;
            return true;
        }
        x->ret->line = line_of(x, text, begin);
        x->ret->at = (uint32_t)begin;
        return false;
    }
    id_bytes = x->key.bytes > 0 ? id_make(x, x->ret->n, id) : 0;
    n = (ssize_t)quick_json_read(r->quick, f, text + begin, bytes - begin, id, id_bytes, to, cap,
                                 &end);
    if (n > 0) {
        *at = begin + end;
    } else {
        struct json_span span = { 0 };

        /* Of one that is broken, the parser needs no more to say why. */
        if (json_span(&span, text, bytes, at) == JSON_SPAN_BROKEN)
            *at = *at < bytes ? *at + 1 : bytes;
        if (span.depth == JSON_SPAN_DEPTH_MAX)
            return wrong_event(x, text, begin, "is nested more deeply than an event can be");
        if (span.commas > EVENT_COMMAS_MAX &&
            (span.commas > EVENT_BYTES_MAX / 2 ||
             (!memmem(text + begin, *at - begin, "\"extra\"", 7) &&
              !memmem(text + begin, *at - begin, "\"body", 5))))
            return wrong_event(x, text, begin, "has more members than an event can have");
        if (*at - begin >= JSON_LINE_BYTES_MAX)
            return wrong_event(x, text, begin, "the event is longer than 256 KiB, or has no end");
        if (json_event_read(f, text + begin, *at - begin) < 0)
            return wrong_form(x, text, begin);
        if (f->event.id.size == 0) {
            memcpy(f->event.id.bytes, id, id_bytes);
            f->event.id.size = (pb_size_t)id_bytes;
        }
        n = form_encode(f, to, cap);
        if (n < 0)
            return no_room(x);
    }
    r->used += (size_t)n;
    return event_add(x, to, (size_t)n);
}

static size_t blanks_skip(const char *text, size_t bytes, size_t at)
{
    while (at < bytes &&
           (text[at] == ' ' || text[at] == '\t' || text[at] == '\r' || text[at] == '\n'))
        at++;
    return at;
}

static bool is_at(const char *text, size_t bytes, size_t at, char c)
{
    return at < bytes && text[at] == c;
}

/* Reads a shipper's record from text[*at] to text[end], good or bad, and moves behind it. */
static bool record_read(struct reading *x, const char *text, size_t *at, size_t end)
{
    size_t begin = *at;

    *at = end;
    if (x->mapping != NULL) {
        id_renew(x);
        x->ret->at = (uint32_t)begin;
        return mapper_object(x->r->mapper, text + begin, end - begin, NULL,
                             line_of(x, text, begin)) == 0;
    }
    const bool good = is_at(text, end, begin, '{')
                          ? object_read(x, text, end, &begin)
                          : wrong_event(x, text, begin, "an event begins with {");

    return good || bad_record_pass(x);
}

/* Returns the end of the list's element at text[at], by its quotes and brackets alone. */
static size_t element_end(const char *text, size_t bytes, size_t at)
{
    bool in_string = false;

    for (size_t depth = 0; at < bytes; at++) {
        const char c = text[at];

        if (c == '"')
            in_string = !in_string;
        else if (in_string)
            at += c == '\\';
        else if (depth == 0 && (c == ',' || c == ']' || c == '}'))
            return at;
        else if (depth == 1 && (c == ']' || c == '}'))
            return at + 1;
        else if (c == '[' || c == '{')
            depth++;
        else if (c == ']' || c == '}')
            depth--;
    }
    return bytes;
}

/* Reads a shipper's records, one a line, so that a line that was cut off takes no other with it. */
static bool lines_read(struct reading *x, const char *text, size_t bytes, size_t at)
{
    bool good = true;

    for (size_t line_end = 0; good && at < bytes; at = blanks_skip(text, bytes, at)) {
        if (at >= line_end) {
            const char *newline = memchr(text + at, '\n', bytes - at);

            line_end = newline != NULL ? (size_t)(newline - text) : bytes;
        }
        /* Some shippers write objects one after the other, without newlines. */
        good =
            record_read(x, text, &at, text[at] == '{' ? element_end(text, line_end, at) : line_end);
    }
    return good;
}

/* Reads what follows the list's bracket. */
static bool list_read(struct reading *x, const char *text, size_t bytes, size_t at)
{
    bool more;

    at = blanks_skip(text, bytes, at);
    more = !is_at(text, bytes, at, ']');
    while (more) {
        if (!x->is_shipper && !is_at(text, bytes, at, '{'))
            return wrong_event(x, text, at,
                               "the list needs another event here, which begins with {");
        const bool good = x->is_shipper ? record_read(x, text, &at, element_end(text, bytes, at))
                                        : object_read(x, text, bytes, &at);

        if (!good)
            return false;
        at = blanks_skip(text, bytes, at);
        more = is_at(text, bytes, at, ',');
        at = more ? blanks_skip(text, bytes, at + 1) : at;
    }
    if (!is_at(text, bytes, at, ']'))
        return wrong_event(x, text, at, "the list of events needs a comma or its end here");
    at = blanks_skip(text, bytes, at + 1);
    return at == bytes || wrong_event(x, text, at, "there is something behind the list of events");
}

/* Reads a shipper's body, which is one list, one object, or lines. Its first line may be as bad as
 * any other, so that line says nothing about the body's shape or encoding. */
static bool shipped_read(struct reading *x, const char *text, size_t bytes, enum http_media media,
                         bool maps_lists)
{
    const bool has_order_mark = bytes >= 3 && memcmp(text, "\xef\xbb\xbf", 3) == 0;
    size_t at = blanks_skip(text, bytes, has_order_mark ? 3 : 0), end = at;
    const bool is_list = is_at(text, bytes, at, '[');

    if (!is_list && !is_at(text, bytes, at, '{'))
        return lines_read(x, text, bytes, at);
    const enum json_span_end span = json_span(&(struct json_span){ 0 }, text, bytes, &end);
    const bool is_one_value = span == JSON_SPAN_DONE && blanks_skip(text, bytes, end) == bytes;

    if (is_list && !maps_lists && (is_one_value || media == MEDIA_JSON))
        return list_read(x, text, bytes, at + 1);
    return is_one_value ? record_read(x, text, &at, end) : lines_read(x, text, bytes, at);
}

static bool json_read(struct reading *x, const char *text, size_t bytes, enum http_media media)
{
    const bool many = media == MEDIA_NDJSON || x->mapping != NULL;
    const bool maps_lists = x->mapping != NULL && mapping_is_extended(x->mapping);
    enum encoding encoding;
    size_t at;

    if (x->is_shipper)
        return shipped_read(x, text, bytes, media, maps_lists);
    if (encoding_detect(text, bytes, &encoding, &at) != NULL || encoding != ENCODING_UTF8)
        return refuse(x->ret, 400,
                      "the body is not UTF-8; a compressed one needs the header Content-Encoding");
    at = blanks_skip(text, bytes, at); /* behind a byte order mark */
    if ((!many || x->mapping != NULL) && !maps_lists && is_at(text, bytes, at, '['))
        return list_read(x, text, bytes, at + 1);
    while ((is_at(text, bytes, at, '{') || (maps_lists && is_at(text, bytes, at, '['))) &&
           (many || x->ret->n == 0)) {
        if (!object_read(x, text, bytes, &at))
            return false;
        at = blanks_skip(text, bytes, at);
    }
    if (at == bytes)
        return true;
    return wrong_event(x, text, at,
                       many ? "an event begins with {"
                            : "the body is not one event or a list of events; several events "
                              "without a list are application/x-ndjson");
}

/* --- protobuf ------------------------------------------------------------------------------- */

/* Copies the events without an id, with one behind them. */
static bool ids_add(struct reading *x)
{
    struct http_reader *r = x->r;

    for (uint32_t i = 0; i < x->ret->n && x->key.bytes > 0; i++) {
        struct slice *e = &x->slices[i];
        char id[HTTP_KEY_BYTES_MAX + 8];
        uint8_t *to = r->events + r->used;
        size_t n = id_make(x, i, id);

        if (http_event_names(*e).id.bytes > 0)
            continue;
        if (r->events_bytes_max - r->used < e->bytes + n + 2)
            return no_room(x);
        memcpy(to, e->data, e->bytes);
        to[e->bytes] = ID_TAG;
        to[e->bytes + 1] = (uint8_t)n;
        memcpy(to + e->bytes + 2, id, n);
        *e = (struct slice){ to, (uint32_t)(e->bytes + n + 2) };
        r->used += e->bytes;
        x->ret->bytes += (uint32_t)n + 2;
    }
    return true;
}

static bool protobuf_read(struct reading *x, const uint8_t *body, size_t bytes)
{
    struct batch_walk walk;
    int rc;

    if (bytes > 0 && body[0] == 0x08)
        return event_add(x, body, bytes) && ids_add(x);
    rc = batch_walk(&walk, x->slices, x->max, body, bytes);
    if (rc == -E2BIG)
        return refuse(x->ret, 413, "more than %u events: send them in several requests", x->max);
    if (rc < 0)
        return refuse(x->ret, 400,
                      "the body is neither a sluice.v1.Event, which begins with its "
                      "type, nor a sluice.v1.EventBatch");
    x->ret->walk = walk;
    x->ret->encoded = (struct slice){ body, (uint32_t)bytes };
    x->ret->n = walk.events;
    x->ret->bytes = walk.event_bytes;
    return ids_add(x);
}

/* --- the ids of shippers and generations ---------------------------------------------------- */

/* Finds a field of an event, with its tag. If there is none, *ret is empty and at the event's end.
 * Returns false if the event is malformed. */
static bool field_find(struct slice event, uint32_t number, unsigned type, struct wire *ret)
{
    struct wire w = wire_init(event.data, event.bytes);

    *ret = (struct wire){ w.end, w.end };
    while (wire_left(&w) > 0) {
        const uint8_t *begin = w.at;
        uint32_t its_number;
        unsigned its_type;

        if (!wire_tag(&w, &its_number, &its_type) || !wire_skip(&w, its_type))
            return false;
        if (its_number == number && its_type == type)
            *ret = (struct wire){ begin, w.at };
    }
    return true;
}

static bool has_arrival_time(const struct reading *x, struct slice event)
{
    struct event_extra extra;

    return x->ret->has_arrival_times && event_extra_of(&extra, event.data, event.bytes) &&
           extra.timestamp_assigned;
}

/* Extends the digest of a body's events by one more. A time of arrival is left out, because a
 * repeat has another one. Ids are made of this digest, so it must never change. */
static void digest_extend(XXH128_canonical_t *digest, struct slice event, bool leaves_time_out)
{
    const uint8_t *end = event.data + event.bytes;
    XXH128_canonical_t parts[3] = { *digest };
    struct wire time = { end, end };

    if (leaves_time_out)
        (void)field_find(event, sluice_v1_Event_timestamp_ns_tag, WIRE_FIXED64, &time);
    XXH128_canonicalFromHash(&parts[1], XXH3_128bits(event.data, (size_t)(time.at - event.data)));
    XXH128_canonicalFromHash(&parts[2], XXH3_128bits(time.end, (size_t)(end - time.end)));
    XXH128_canonicalFromHash(digest, XXH3_128bits(parts, sizeof parts));
}

/* Gives a shipper's events the ids that they lack, and appends the generation to every id. Such an
 * id is the digest of the body up to its event. So equal events stay apart, and a repeat gets the
 * same ids even if the shipper has added records at its end. But records without a time recur, as
 * the lines of a log do, so their ids also depend on every byte of the body.
 *
 * Cancels and corrections name a trade_id, which stays as it is. The stages refuse overlong ids. */
__attribute__((noinline)) static bool ids_rewrite(struct reading *x, struct slice body,
                                                  uint32_t generation)
{
    uint8_t *to = x->r->renamed;
    const uint64_t body_hash = x->ret->has_arrival_times ? XXH3_64bits(body.data, body.bytes) : 0;
    XXH128_canonical_t digest = { 0 };
    char hex[DIGEST_ID_BYTES + 1], suffix[16] = "";
    const size_t suffix_bytes =
        generation > 0 ? (size_t)snprintf(suffix, sizeof suffix, "~%u", generation) : 0;

    for (struct slice *e = x->slices; e < x->slices + x->ret->n; e++) {
        struct slice id = http_event_names(*e).id;
        struct wire old;

        if (e->bytes == 0 || !field_find(*e, sluice_v1_Event_id_tag, WIRE_LENGTH, &old))
            continue;
        const bool lacks_time = has_arrival_time(x, *e);

        digest_extend(&digest, *e, lacks_time);
        if (id.bytes > 0 ? generation == 0 : !x->is_shipper)
            continue;
        if (id.bytes == 0) {
            XXH128_canonical_t own = digest;

            if (lacks_time)
                XXH128_canonicalFromHash(&own,
                                         XXH3_128bits_withSeed(&digest, sizeof digest, body_hash));
            x->ret->has_digest_ids = true;
            text_hex_put(hex, own.digest, DIGEST_ID_BYTES / 2);
            id = (struct slice){ (const uint8_t *)hex, DIGEST_ID_BYTES };
        }
        const size_t id_bytes = id.bytes + suffix_bytes;
        const size_t bytes =
            e->bytes - wire_left(&old) + 1 + wire_varint_bytes(id_bytes) + id_bytes;

        if (bytes > x->r->events_bytes_max - (size_t)(to - x->r->renamed))
            return no_room(x);
        to = mempcpy(to, e->data, (size_t)(old.at - e->data));
        *to++ = ID_TAG;
        to = mempcpy(wire_put_varint(to, id_bytes), id.data, id.bytes);
        to = mempcpy(to, suffix, suffix_bytes);
        to = mempcpy(to, old.end, (size_t)(e->data + e->bytes - old.end));
        x->ret->bytes = x->ret->bytes - e->bytes + (uint32_t)bytes;
        *e = (struct slice){ to - bytes, (uint32_t)bytes };
    }
    return true;
}

void http_events_read(struct http_reader *r, const struct http_form *form, const uint8_t *body,
                      size_t bytes, struct http_text key,
                      int (*type_of)(void *arg, const char *name), void *type_arg,
                      struct slice *slices, uint32_t max, struct http_events *ret)
{
    struct reading x = { r,
                         key,
                         slices,
                         max,
                         ret,
                         form->mapping,
                         .context = { .source = form->source,
                                      .now_ns = form->now_ns,
                                      .file = form->file,
                                      .symbol = form->symbol,
                                      .date = form->date,
                                      .zone = form->zone,
                                      .bar_length = form->bar_length,
                                      .type_of = type_of,
                                      .type_arg = type_arg },
                         .is_shipper = form->is_shipper };
    bool good = true;

    assert(key.bytes <= HTTP_KEY_BYTES_MAX && bytes <= r->body_bytes_max);
    ret->n = ret->bytes = ret->status = ret->event = ret->line = ret->at = ret->left_out = 0;
    ret->member[0] = '\0';
    ret->kind = FORM_FAULT_OTHER;
    ret->notices = 0;
    ret->has_arrival_times = ret->has_digest_ids = ret->has_content_ids = false;
    ret->unreadable = NULL;
    r->used = 0;
    r->form.type_of = type_of;
    r->form.type_arg = type_arg;
    r->form.text_ids = form->text_ids;
    r->form.needs_size = true;
    r->form.numbers = (enum form_numbers)form->numbers;
    r->form.round = form->round;
    r->form.time_unit = (enum form_time_unit)form->time_unit;
    if (form->coding == CODING_GZIP)
        good = gunzip(r, &body, &bytes, ret);
    if (form->coding == CODING_ZSTD)
        good = unzstd(r, &body, &bytes, ret);
    if (good && x.mapping != NULL)
        good = mapped_read(&x, (enum http_media)form->media, body, bytes);
    else if (good && form->media == MEDIA_PROTOBUF)
        good = protobuf_read(&x, body, bytes);
    else if (good)
        good = json_read(&x, (const char *)body, bytes, (enum http_media)form->media);
    if (good && (form->is_shipper || form->generation > 0))
        good = ids_rewrite(&x, (struct slice){ body, (uint32_t)bytes }, form->generation);
    if (good && ret->n == 0 && ret->left_out == 0 && !form->is_shipper)
        refuse(ret, 400, "the body has no event");
}
