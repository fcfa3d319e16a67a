/*
 * print_event.c - see print_event.h. The names and the order of fields come from event_form's
 * tables; as in protobuf's JSON, a field with its default value is left out.
 */
#include "cli/print/print_event.h"

#include <errno.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include <pb_decode.h>

#include "base/protobuf/event_known.h"
#include "base/text.h"
#include "import/event_form.h"
#include "proto/event.pb.h"

static int event_decode(sluice_v1_Event **ret, const uint8_t *event, size_t bytes)
{
    sluice_v1_Event *e = malloc(sizeof(*e) + bytes);
    pb_istream_t in;

    if (!e)
        return -ENOMEM;
    e->extra = (pb_callback_t){ 0 }; /* pb_decode() clears all else */
    in = pb_istream_from_buffer((uint8_t *)(e + 1),
                                event_known_copy((uint8_t *)(e + 1), event, bytes));
    if (!pb_decode(&in, sluice_v1_Event_fields, e)) {
        free(e);
        return -EBADMSG;
    }
    *ret = e;
    return 0;
}

/* --- JSON ----------------------------------------------------------------------------------- */

static void enum_print(FILE *out, const struct form_field *f, unsigned value)
{
    const char *name = form_enum_name(f, value);

    if (name)
        fprintf(out, "\"%s\"", name);
    else
        fprintf(out, "%u", value);
}

static uint64_t magnitude(int64_t v) { return v < 0 ? 0 - (uint64_t)v : (uint64_t)v; }

/* Writes the same as fprintf(), but faster: an event has a dozen numbers. */
static void number_print(FILE *out, uint64_t v, bool negative, bool quoted)
{
    char text[24];
    size_t at = sizeof(text);

    if (quoted)
        text[--at] = '"';
    do {
        text[--at] = (char)('0' + v % 10);
        v /= 10;
    } while (v > 0);
    if (negative)
        text[--at] = '-';
    if (quoted)
        text[--at] = '"';
    fwrite(text + at, 1, sizeof(text) - at, out);
}

/* Integers of 64 bits are strings, because JavaScript's numbers would round them. */
static void value_print(FILE *out, const struct form_field *f, const void *at)
{
    const pb_bytes_array_t *data = at;
    unsigned value;

    switch (f->kind) {
    case FORM_SINT64:
        number_print(out, magnitude(*(const int64_t *)at), *(const int64_t *)at < 0, true);
        break;
    case FORM_UINT64:
    case FORM_FIXED64:
        number_print(out, *(const uint64_t *)at, false, true);
        break;
    case FORM_UINT32:
        number_print(out, *(const uint32_t *)at, false, false);
        break;
    case FORM_STRING:
        text_json_print(out, at);
        break;
    case FORM_BYTES:
        putc('"', out);
        text_base64_print(out, data->bytes, data->size);
        putc('"', out);
        break;
    case FORM_BOOL:
        fputs("true", out);
        break;
    case FORM_UENUM:
        memcpy(&value, at, sizeof(value));
        enum_print(out, f, value);
        break;
    case FORM_MESSAGE:
        break;
    }
}

static bool is_default(const struct form_field *f, const void *at)
{
    static const uint8_t zeros[8];

    if (f->kind == FORM_STRING)
        return *(const char *)at == '\0';
    if (f->kind == FORM_BYTES)
        return ((const pb_bytes_array_t *)at)->size == 0;
    return f->kind == FORM_MESSAGE || memcmp(at, zeros, f->bytes) == 0;
}

static void name_print(FILE *out, const char *snake, bool *first)
{
    char text[FORM_NAME_BYTES_MAX + 4] = ",\"";
    size_t n;

    form_camel(text + 2, snake);
    n = strlen(text);
    text[n++] = '"';
    text[n++] = ':';
    fwrite(text + *first, 1, n - *first, out);
    *first = false;
}

static void fields_print(FILE *out, const struct form_message *m, const void *message, bool *first)
{
    for (size_t i = 0; i < m->fields; i++) {
        const struct form_field *f = &m->field[i];
        const void *at = (const uint8_t *)message + f->offset;

        if (is_default(f, at))
            continue;
        name_print(out, f->name, first);
        value_print(out, f, at);
    }
}

static void levels_print(FILE *out, const char *name, const sluice_v1_Level *level, pb_size_t n,
                         bool *first)
{
    if (n == 0)
        return;
    name_print(out, name, first);
    putc('[', out);
    for (pb_size_t i = 0; i < n; i++) {
        bool level_first = true;

        fputs(i ? ",{" : "{", out);
        fields_print(out, &form_level, &level[i], &level_first);
        putc('}', out);
    }
    putc(']', out);
}

static void detail_print(FILE *out, const sluice_v1_Event *e, bool *first)
{
    const struct form_message *m = form_detail(e->which_detail);
    bool inner = true;

    if (!m)
        return;
    name_print(out, m->name, first);
    putc('{', out);
    if (m == &form_orderbook) {
        const sluice_v1_OrderBook *book = &e->detail.orderbook;

        levels_print(out, "bids", book->bids, book->bids_count, &inner);
        levels_print(out, "asks", book->asks, book->asks_count, &inner);
    }
    fields_print(out, m, &e->detail, &inner);
    putc('}', out);
}

/* Prints a field of Extra that is text, unless it is empty. */
static void text_print(FILE *out, const char *name, const char *text, const char *end, bool *first)
{
    char quoted[6 * JSON_CHECK_BYTES_MAX + 2];
    size_t bytes;

    if (text == NULL)
        return;
    name_print(out, name, first);
    bytes = text_json_put(quoted, text, (size_t)(end - text));
    fwrite(quoted, 1, bytes, out);
}

static void flag_print(FILE *out, const char *name, bool flag, bool *first)
{
    if (!flag)
        return;
    name_print(out, name, first);
    fputs("true", out);
}

static void extra_print(FILE *out, const struct event_extra *x, bool *first)
{
    bool inner = true;

    name_print(out, "extra", first);
    putc('{', out);
    text_print(out, "json", x->json.at, x->json.end, &inner);
    flag_print(out, "is_whole", x->is_whole, &inner);
    if (x->type != NULL)
        text_print(out, "type", x->type, x->type + x->type_bytes, &inner);
    text_print(out, "envelope", x->envelope.at, x->envelope.end, &inner);
    flag_print(out, "timestamp_assigned", x->timestamp_assigned, &inner);
    putc('}', out);
}

int event_print_json(FILE *out, const uint8_t *event, size_t bytes)
{
    struct event_extra extra;
    sluice_v1_Event *e;
    bool first = true, inner = true;
    int rc = event_decode(&e, event, bytes);

    if (rc < 0)
        return rc;
    putc('{', out);
    fields_print(out, &form_event, e, &first);
    detail_print(out, e, &first);
    if (e->attributes_count) {
        name_print(out, "attributes", &first);
        for (pb_size_t i = 0; i < e->attributes_count; i++) {
            putc(i ? ',' : '{', out);
            text_json_print(out, e->attributes[i].key);
            putc(':', out);
            text_json_print(out, e->attributes[i].value);
        }
        putc('}', out);
    }
    if (event_extra_of(&extra, event, bytes) && (extra.json.at || extra.timestamp_assigned))
        extra_print(out, &extra, &first);
    if (e->has_enrichment) {
        name_print(out, "enrichment", &first);
        putc('{', out);
        fields_print(out, &form_enrichment, &e->enrichment, &inner);
        if (e->enrichment.has_risk) {
            name_print(out, "risk", &inner);
            fprintf(out, "{\"score\":%u}", (unsigned)e->enrichment.risk.score);
        }
        putc('}', out);
    }
    fputs("}\n", out);
    free(e);
    return ferror(out) ? -EIO : 0;
}

/* --- a line to read ------------------------------------------------------------------------- */

static void decimal_print(FILE *out, bool negative, uint64_t v, uint32_t scale)
{
    char digits[32];
    int n = snprintf(digits, sizeof(digits), "%" PRIu64, v);
    uint32_t whole = (uint32_t)n > scale ? (uint32_t)n - scale : 0;

    if (scale > 18) { /* no reader would believe such a scale, so the stored numbers are shown */
        fprintf(out, "%s%se-%" PRIu32, negative ? "-" : "", digits, scale);
        return;
    }
    fprintf(out, "%s%.*s", negative ? "-" : "", (int)whole, digits);
    if (whole == 0)
        putc('0', out);
    if (scale == 0)
        return;
    putc('.', out);
    for (uint32_t zeros = (uint32_t)n < scale ? scale - (uint32_t)n : 0; zeros; zeros--)
        putc('0', out);
    fputs(digits + whole, out);
}

static void price_print(FILE *out, int64_t v, uint32_t scale)
{
    decimal_print(out, v < 0, v < 0 ? 0 - (uint64_t)v : (uint64_t)v, scale);
}

void event_print_id(FILE *out, const uint8_t *id, size_t bytes)
{
    bool readable = bytes > 0;

    for (size_t i = 0; i < bytes; i++)
        readable = readable && id[i] > 0x20 && id[i] < 0x7f;
    if (readable) {
        fwrite(id, 1, bytes, out);
        return;
    }
    fputs("hex:", out);
    text_hex_print(out, id, bytes);
}

static void pair_print(FILE *out, int64_t price, uint32_t price_scale, uint64_t size,
                       uint32_t size_scale)
{
    price_print(out, price, price_scale);
    fputs(" x ", out);
    decimal_print(out, false, size, size_scale);
}

static void side_print(FILE *out, const char *name, const sluice_v1_Level *level, pb_size_t n,
                       const sluice_v1_OrderBook *book)
{
    fprintf(out, " %s[%u]", name, (unsigned)n);
    if (n == 0)
        return;
    putc(' ', out);
    pair_print(out, level->price, book->price_scale, level->size, book->size_scale);
}

static void bar_print(FILE *out, const sluice_v1_Bar *b)
{
    static const char *const name[] = { " open ", " high ", " low ", " close " };
    const int64_t price[] = { b->open, b->high, b->low, b->close };

    for (unsigned i = 0; i < 4; i++) {
        fputs(name[i], out);
        price_print(out, price[i], b->price_scale);
    }
    fputs(" volume ", out);
    decimal_print(out, false, b->volume, b->size_scale);
    fprintf(out, " in %.12g s", (double)b->length_ns / 1e9);
}

static void word_print(FILE *out, const char *before, const char *text)
{
    fputs(text[0] ? before : "", out);
    text_plain_print(out, text, strlen(text));
}

static void detail_text(FILE *out, const sluice_v1_Event *e)
{
    const sluice_v1_Trade *t = &e->detail.trade;
    const sluice_v1_Quote *q = &e->detail.quote;
    const sluice_v1_OrderBook *b = &e->detail.orderbook;

    switch (e->which_detail) {
    case sluice_v1_Event_trade_tag:
        if (t->cancels[0] == '\0' || t->price != 0 || t->size != 0) {
            putc(' ', out);
            pair_print(out, t->price, t->price_scale, t->size, t->size_scale);
        }
        word_print(out, " ", t->currency);
        word_print(out, " at ", t->venue);
        word_print(out, " cancels ", t->cancels);
        word_print(out, " corrects ", t->corrects);
        break;
    case sluice_v1_Event_bar_tag:
        bar_print(out, &e->detail.bar);
        break;
    case sluice_v1_Event_quote_tag:
        fputs(" bid ", out);
        pair_print(out, q->bid_price, q->price_scale, q->bid_size, q->size_scale);
        fputs(" ask ", out);
        pair_print(out, q->ask_price, q->price_scale, q->ask_size, q->size_scale);
        break;
    case sluice_v1_Event_orderbook_tag:
        fputs(b->is_snapshot ? " book" : " changes", out);
        side_print(out, "bids", b->bids, b->bids_count, b);
        side_print(out, "asks", b->asks, b->asks_count, b);
        break;
    case sluice_v1_Event_custom_tag:
        putc(' ', out);
        text_plain_print(out, e->detail.custom.schema, strlen(e->detail.custom.schema));
        fprintf(out, " %u bytes", (unsigned)e->detail.custom.body.size);
        break;
    }
}

static void json_print(FILE *out, struct json_slice json)
{
    char text[6 * JSON_CHECK_BYTES_MAX + 6];
    const char *end = json_compact(text, text + sizeof text, json);

    putc(' ', out);
    fwrite(text, 1, (size_t)(end - text), out);
}

int event_print_text(FILE *out, const uint8_t *event, size_t bytes)
{
    return event_print_named(out, event, bytes, NULL);
}

/* quote may be NULL. */
static int line_print(FILE *out, const uint8_t *event, size_t bytes, const sluice_v1_Event *quote,
                      const char *(*type_name)(unsigned type))
{
    char time[TEXT_TIME_BYTES_MAX];
    struct event_extra extra = { 0 };
    sluice_v1_Event *e;
    int rc = event_decode(&e, event, bytes);

    if (rc < 0)
        return rc;
    const char *name = form_enum_name(&form_event.field[0], (unsigned)e->type);

    if (!name && type_name)
        name = type_name((unsigned)e->type);
    (void)event_extra_of(&extra, event, bytes);
    text_time_put(time, e->timestamp_ns);
    text_plain_print(out, e->has_enrichment ? e->enrichment.ingestion_id : "-",
                     e->has_enrichment ? strlen(e->enrichment.ingestion_id) : 1);
    fprintf(out, " %s ", time);
    if (e->type == sluice_v1_EventType_OTHER && extra.type != NULL)
        text_plain_print(out, extra.type, extra.type_bytes);
    else if (name)
        fputs(name, out);
    else
        fprintf(out, "%u", (unsigned)e->type);
    putc(' ', out);
    text_plain_print(out, e->source, strlen(e->source));
    putc('/', out);
    if (e->id.size > 0)
        event_print_id(out, e->id.bytes, e->id.size);
    else
        putc('-', out);
    putc(' ', out);
    text_plain_print(out, e->symbol[0] ? e->symbol : "-", e->symbol[0] ? strlen(e->symbol) : 1);
    detail_text(out, e);
    if (quote != NULL) {
        detail_text(out, quote);
        text_time_put(time, quote->timestamp_ns);
        fprintf(out, " since %s", time);
    }
    if (e->enrichment.has_risk)
        fprintf(out, " risk %u", (unsigned)e->enrichment.risk.score);
    if (extra.json.at != NULL)
        json_print(out, extra.json);
    putc('\n', out);
    free(e);
    return ferror(out) ? -EIO : 0;
}

int event_print_named(FILE *out, const uint8_t *event, size_t bytes,
                      const char *(*type_name)(unsigned type))
{
    return line_print(out, event, bytes, NULL, type_name);
}

int event_print_with_quote(FILE *out, const uint8_t *trade, size_t bytes, const uint8_t *quote,
                           size_t quote_bytes)
{
    sluice_v1_Event *q;
    int rc = event_decode(&q, quote, quote_bytes);

    if (rc < 0)
        return rc;
    rc = line_print(out, trade, bytes, q, NULL);
    free(q);
    return rc;
}
