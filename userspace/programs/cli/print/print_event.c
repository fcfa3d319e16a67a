/*
 * print_event.c - see print_event.h. The names and the order of fields come from event_form's
 * tables; as in protobuf's JSON, a field with its default value is left out.
 */
#include "cli/print/print_event.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <pb_decode.h>

#include "base/digits.h"
#include "base/protobuf/event_known.h"
#include "base/text.h"
#include "cli/common/type_names.h"
#include "cli/print/quick_decode.h"
#include "import/event_form.h"
#include "proto/event.pb.h"
#include "schema/body.h"
#include "schema/schemas.h"

static int event_decode(sluice_v1_Event **ret, const uint8_t *event, size_t bytes)
{
    sluice_v1_Event *e = malloc(sizeof(*e) + bytes);

    if (!e)
        return -ENOMEM;
    e->extra = (pb_callback_t){ 0 }; /* pb_decode() clears all else */
    uint8_t *const known = (uint8_t *)(e + 1);
    const size_t known_bytes = event_known_copy(known, event, bytes);
    pb_istream_t in = pb_istream_from_buffer(known, known_bytes);
    const bool ok =
        quick_decode_event(e, known, known_bytes) || pb_decode(&in, sluice_v1_Event_fields, e);

    if (!ok) {
        free(e);
        return -EBADMSG;
    }
    *ret = e;
    return 0;
}

/* --- JSON ----------------------------------------------------------------------------------- */

/* A line is built in memory, because a call of stdio costs more than most values. Each x_put()
 * writes at `to`, and returns the end of what it wrote.
 *
 * A byte of an event becomes at most this many bytes of JSON. A field has at least two bytes, which
 * pay for its name, punctuation and a number or an enum's name. A byte of text takes up to six. */
#define JSON_GROWTH_MAX FORM_NAME_BYTES_MAX
/* A copy of fixed size is quicker, and may write up to this many bytes past the end. */
#define JSON_SLACK_BYTES 64u

static char *char_put(char *to, char c)
{
    *to = c;
    return to + 1;
}

static char *string_put(char *to, const char *text)
{
    return to + text_json_put(to, text, strlen(text));
}

static char *number_put(char *to, uint64_t v) { return digits_put_scaled(to, v, 0); }

static char *enum_put(char *to, const struct form_field *f, unsigned value)
{
    const char *name = form_enum_name(f, value);

    return name ? string_put(to, name) : number_put(to, value);
}

static uint64_t magnitude(int64_t v) { return v < 0 ? 0 - (uint64_t)v : (uint64_t)v; }

/* Integers of 64 bits are strings, because JavaScript's numbers would round them. */
static char *wide_put(char *to, uint64_t v, bool negative)
{
    *to++ = '"';
    if (negative)
        *to++ = '-';
    return char_put(number_put(to, v), '"');
}

static char *value_put(char *to, const struct form_field *f, const void *at)
{
    const pb_bytes_array_t *data = at;
    unsigned value;

    switch (f->kind) {
    case FORM_SINT64:
        return wide_put(to, magnitude(*(const int64_t *)at), *(const int64_t *)at < 0);
    case FORM_UINT64:
    case FORM_FIXED64:
        return wide_put(to, *(const uint64_t *)at, false);
    case FORM_UINT32:
        return number_put(to, *(const uint32_t *)at);
    case FORM_STRING:
        return string_put(to, at);
    case FORM_BYTES:
        *to++ = '"';
        return char_put(to + text_base64_put(to, data->bytes, data->size), '"');
    case FORM_BOOL:
        return stpcpy(to, "true");
    case FORM_UENUM:
        memcpy(&value, at, sizeof(value));
        return enum_put(to, f, value);
    case FORM_MESSAGE:
        break;
    }
    return to;
}

static bool is_default(const struct form_field *f, const void *at)
{
    switch (f->kind) {
    case FORM_SINT64:
    case FORM_UINT64:
    case FORM_FIXED64:
        return *(const uint64_t *)at == 0;
    case FORM_UINT32:
    case FORM_UENUM:
        return *(const uint32_t *)at == 0;
    case FORM_STRING:
        return *(const char *)at == '\0';
    case FORM_BYTES:
        return ((const pb_bytes_array_t *)at)->size == 0;
    case FORM_BOOL:
        return !*(const bool *)at;
    case FORM_MESSAGE:
        break;
    }
    return true;
}

/* Begins a member of an open object, with a comma unless it is the first. Names are constants, so
 * their JSON form is cached by their address. */
static char *name_put(char *to, const char *snake)
{
    static struct json_name {
        const char *snake;
        uint32_t bytes;
        char text[FORM_NAME_BYTES_MAX + 4];
    } cache[1024];
    struct json_name *name = &cache[(uintptr_t)snake % (sizeof cache / sizeof *cache)];

    static_assert(sizeof name->text <= JSON_SLACK_BYTES, "it is copied whole");
    if (name->snake != snake) {
        name->snake = snake;
        form_camel(char_put(name->text, '"'), snake);
        name->bytes = (uint32_t)(stpcpy(strchr(name->text, '\0'), "\":") - name->text);
    }
    if (to[-1] != '{')
        *to++ = ',';
    memcpy(to, name->text, sizeof name->text);
    return to + name->bytes;
}

static char *object_begin(char *to, const char *name) { return char_put(name_put(to, name), '{'); }

static char *fields_put(char *to, const struct form_message *m, const void *message)
{
    for (size_t i = 0; i < m->fields; i++) {
        const struct form_field *f = &m->field[i];
        const void *at = (const uint8_t *)message + f->offset;

        if (!is_default(f, at))
            to = value_put(name_put(to, f->name), f, at);
    }
    return to;
}

static char *levels_put(char *to, const char *name, const sluice_v1_Level *level, pb_size_t n)
{
    if (n == 0)
        return to;
    to = name_put(to, name);
    for (pb_size_t i = 0; i < n; i++) {
        *to++ = i ? ',' : '[';
        *to++ = '{';
        to = char_put(fields_put(to, &form_level, &level[i]), '}');
    }
    return char_put(to, ']');
}

static char *detail_put(char *to, const sluice_v1_Event *e)
{
    const struct form_message *m = form_detail(e->which_detail);

    if (!m)
        return to;
    to = object_begin(to, m->name);
    if (m == &form_orderbook) {
        const sluice_v1_OrderBook *book = &e->detail.orderbook;

        to = levels_put(to, "bids", book->bids, book->bids_count);
        to = levels_put(to, "asks", book->asks, book->asks_count);
    }
    return char_put(fields_put(to, m, &e->detail), '}');
}

static char *attributes_put(char *to, const sluice_v1_Event *e)
{
    if (e->attributes_count == 0)
        return to;
    to = name_put(to, "attributes");
    for (pb_size_t i = 0; i < e->attributes_count; i++) {
        *to++ = i ? ',' : '{';
        to = char_put(string_put(to, e->attributes[i].key), ':');
        to = string_put(to, e->attributes[i].value);
    }
    return char_put(to, '}');
}

/* Writes a field of Extra that is text, unless it is empty. */
static char *text_put(char *to, const char *name, const char *text, const char *end)
{
    if (text == NULL)
        return to;
    to = name_put(to, name);
    return to + text_json_put(to, text, (size_t)(end - text));
}

static char *flag_put(char *to, const char *name, bool flag)
{
    return flag ? stpcpy(name_put(to, name), "true") : to;
}

static char *extra_put(char *to, const struct event_extra *x)
{
    to = object_begin(to, "extra");
    to = text_put(to, "json", x->json.at, x->json.end);
    to = flag_put(to, "is_whole", x->is_whole);
    if (x->type != NULL)
        to = text_put(to, "type", x->type, x->type + x->type_bytes);
    to = text_put(to, "envelope", x->envelope.at, x->envelope.end);
    to = flag_put(to, "timestamp_assigned", x->timestamp_assigned);
    return char_put(to, '}');
}

static char *enrichment_put(char *to, const sluice_v1_Enrichment *enrichment)
{
    to = fields_put(object_begin(to, "enrichment"), &form_enrichment, enrichment);
    if (enrichment->has_risk) {
        to = name_put(object_begin(to, "risk"), "score");
        to = char_put(number_put(to, enrichment->risk.score), '}');
    }
    return char_put(to, '}');
}

int event_print_json(FILE *out, const uint8_t *event, size_t bytes)
{
    const size_t line_bytes_max = (bytes + 1) * JSON_GROWTH_MAX;
    char *const line = malloc(line_bytes_max + JSON_SLACK_BYTES), *to;
    struct event_extra extra;
    sluice_v1_Event *e;
    const int rc = line ? event_decode(&e, event, bytes) : -ENOMEM;

    if (rc < 0) {
        free(line);
        return rc;
    }
    to = fields_put(char_put(line, '{'), &form_event, e);
    to = detail_put(to, e);
    to = attributes_put(to, e);
    if (event_extra_of(&extra, event, bytes) && (extra.json.at || extra.timestamp_assigned))
        to = extra_put(to, &extra);
    if (e->has_enrichment)
        to = enrichment_put(to, &e->enrichment);
    to = stpcpy(to, "}\n");
    assert(to < line + line_bytes_max);
    fwrite(line, 1, (size_t)(to - line), out);
    free(e);
    free(line);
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
    decimal_print(out, v < 0, magnitude(v), scale);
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

/* Prints the body by its schema, or why it does not fit. Returns whether that has told all. */
static bool message_print(FILE *out, const sluice_v1_Event *e)
{
    const struct schema *s =
        e->which_detail == sluice_v1_Event_custom_tag ? schemas_of_type(e->type) : NULL;
    const struct body_cell body = { e->detail.custom.body.size, e->detail.custom.body.bytes };
    char sentence[BODY_SENTENCE_BYTES];
    struct body_check check = { 0 };
    struct buffer json = { 0 };

    if (s == NULL)
        return false;
    const bool fits = body_check(&check, s->field, body);

    if ((!fits || check.has_unknown) && type_names_doubt_schemas() && schemas_of_type(e->type) != s)
        return message_print(out, e);
    putc(' ', out);
    if (!fits) {
        fprintf(out, "(%s)", body_sentence(sentence, check.fault, check.field));
        return false;
    }
    body_append_json(&json, (struct body_node){ s->field, body, .is_entry = false }, false);
    fputs(buffer_text(&json), out);
    const bool is_all = !json.failed && !check.has_unknown;

    buffer_fini(&json);
    return is_all;
}

int event_print_text(FILE *out, const uint8_t *event, size_t bytes)
{
    return event_print_named(out, event, bytes, NULL);
}

/* quote may be NULL. */
static int line_print(FILE *out, const uint8_t *event, size_t bytes, const sluice_v1_Event *quote,
                      const char *(*name_of)(unsigned type))
{
    char time[TEXT_TIME_BYTES_MAX];
    struct event_extra extra = { 0 };
    sluice_v1_Event *e;
    int rc = event_decode(&e, event, bytes);

    if (rc < 0)
        return rc;
    const char *name = form_enum_name(&form_event.field[0], (unsigned)e->type);

    if (!name && name_of)
        name = name_of((unsigned)e->type);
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
    if (!message_print(out, e))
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
                      const char *(*name_of)(unsigned type))
{
    return line_print(out, event, bytes, NULL, name_of);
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
