/*
 * http_options.c - reads the parameters and headers that say how a request's events are to be read
 * and stored.
 */
#include "ingest/protocol/http_options.h"

#include <stdio.h>

#include "base/distance.h"
#include "base/text.h"
#include "base/utf8.h"
#include "ingest/protocol/http_authorize.h"
#include "ingest/protocol/http_format.h"
#include "net/http/http_query.h"

#define GENERATION_MAX 999999999u /* as for `sluice send` */

static bool durability_take(struct http_exchange *x, struct http_text value)
{
    x->durability = http_text_is_name(value, "region")   ? sluice_v1_Durability_REGION
                    : http_text_is_name(value, "quorum") ? sluice_v1_Durability_QUORUM
                                                         : 0;
    return x->durability != 0;
}

static bool generation_take(struct http_exchange *x, struct http_text value)
{
    uint64_t n = 0;

    for (size_t i = 0; i < value.bytes && n <= GENERATION_MAX; i++) {
        if (value.at[i] < '0' || value.at[i] > '9')
            return false;
        n = n * 10 + (uint64_t)(value.at[i] - '0');
    }
    x->form.generation = (uint32_t)n;
    return n >= 1 && n <= GENERATION_MAX;
}

static const char *const for_mappings[] = { "source",    "symbol", "date",
                                            "time-zone", "file",   "bar-length" };

static int mapping_option_find(struct http_text name)
{
    for (size_t i = 0; i < sizeof for_mappings / sizeof *for_mappings; i++) {
        if (http_text_is(name, for_mappings[i]))
            return (int)i;
    }
    return -1;
}

static bool is_misleading_zone(const char *name)
{
    return strcmp(name, "EST") == 0 || strcmp(name, "MST") == 0 ||
           (strncmp(name, "Etc/GMT", 7) == 0 && strpbrk(name, "123456789") != NULL);
}

const char *http_mapping_options_read(struct http_mapping_options *o, struct http_text query,
                                      struct http_form *form)
{
    const struct {
        char *text;
        size_t cap;
        const char **in_form;
    } to[] = {
        { o->source, sizeof o->source, &form->source },
        { o->symbol, sizeof o->symbol, &form->symbol },
        { o->date, sizeof o->date, &form->date },
        { o->zone, sizeof o->zone, &form->zone },
        { o->file, sizeof o->file, &form->file },
        { o->bar_length, sizeof o->bar_length, &form->bar_length },
    };
    struct http_text name, value;

    while (http_query_next(&query, &name, &value)) {
        const int i = mapping_option_find(name);

        if (i < 0)
            continue;
        if (http_unescape(value, true, to[i].text, to[i].cap) <= 0)
            return "source, symbol, date, time-zone, bar-length or file is empty, too long or not "
                   "UTF-8";
        *to[i].in_form = to[i].text;
    }
    if (form->zone != NULL && is_misleading_zone(form->zone))
        return "time-zone is ambiguous, because EST and MST stay the same in summer, and Etc/GMT "
               "reverses its sign: write a name like America/New_York, or an offset like -05:00";
    return NULL;
}

/* The parameters have the names of the options of `sluice send`. */
static const char *parameter_take(struct http_exchange *x, struct http_text name,
                                  struct http_text value)
{
    enum form_time_unit unit;
    enum form_numbers numbers;
    char text[16];

    if (http_text_is(name, "durability"))
        return durability_take(x, value) ? NULL : "durability: is quorum or region";
    if (http_text_is(name, "format"))
        return http_unescape(value, true, x->form.format, sizeof x->form.format) >= 0 &&
                       mapping_name_is_good(x->form.format)
                   ? NULL
                   : "format: is a name of 1 to 48 letters, digits, _ and -";
    if (http_text_is(name, "generation"))
        return generation_take(x, value) ? NULL : "generation: is a number, 1 to 999999999";
    if (http_text_is(name, "shipper")) {
        x->form.is_shipper = http_text_is(value, "true");
        return x->form.is_shipper || http_text_is(value, "false") ? NULL
                                                                  : "shipper: is true or false";
    }
    x->form.has_options = true;
    if (http_text_is(name, "text-ids")) {
        x->form.text_ids = true;
        return NULL;
    }
    if (http_unescape(value, true, text, sizeof text) < 0)
        text[0] = '\0';
    if (http_text_is(name, "time-unit")) {
        if (!form_time_unit(text, &unit))
            return "time-unit: is ns, us, ms or s";
        x->form.time_unit = (uint8_t)unit;
        return NULL;
    }
    if (http_text_is(name, "numbers")) {
        if (!form_numbers(text, &numbers))
            return "numbers: is value or scaled";
        x->form.numbers = (uint8_t)numbers;
        return NULL;
    }
    if (http_text_is(name, "round"))
        return form_round(text, &x->form.round) ? NULL : "round: is a number of decimals, 0 to 18";
    return "the parameters are format, durability, shipper, generation, text-ids, time-unit, "
           "numbers and round; and beside a format, source, symbol, date, time-zone, bar-length "
           "and file";
}

static const char *const parameters[] = { "format",  "durability", "text-ids", "time-unit",
                                          "numbers", "round",      "shipper",  "generation" };

/* Returns the name as a string if parameter_take() knows it, and else "". */
static const char *parameter_name(struct http_text name)
{
    for (size_t i = 0; i < sizeof parameters / sizeof *parameters; i++) {
        if (http_text_is(name, parameters[i]))
            return parameters[i];
    }
    return "";
}

/* Is the parameter meant for somebody else? One that is nearly ours is a mistake. */
static bool is_foreign(struct http_text name)
{
    char text[16];

    snprintf(text, sizeof text, "%.*s", (int)name.bytes, name.at);
    for (size_t i = 0; i < sizeof parameters / sizeof *parameters; i++) {
        if (name_distance(text, parameters[i]) <= 1)
            return false;
    }
    return true;
}

/* Idempotency-Key may be in quotes. */
static bool key_take(struct http_exchange *x, struct http_text key, const uint8_t *in)
{
    if (key.bytes >= 2 && key.at[0] == '"' && key.at[key.bytes - 1] == '"')
        key = (struct http_text){ key.at + 1, key.bytes - 2 };
    x->key_at = key.bytes > 0 ? (uint32_t)((const uint8_t *)key.at - in) : 0;
    x->key_bytes = (uint32_t)key.bytes;
    return key.bytes <= HTTP_KEY_BYTES_MAX && utf8_valid(key.at, key.bytes);
}

unsigned http_options_take(struct worker *w, struct connection *c, struct http_exchange *x,
                           const struct http_request *r, const char **ret_error,
                           const char **ret_parameter)
{
    struct http_text rest = r->query, name, value, trace;
    unsigned status;

    if (r->method != METHOD_POST) {
        *ret_error = "events are sent by POST";
        return 405;
    }
    *ret_error = "the body is longer than http.body_bytes_max";
    if (x->is_put_events)
        return r->body_bytes > w->config->http.body_bytes_max ? 413 : 0;
    status = http_authorize(w, c, r, ret_error);
    x->is_noted = status != 0;
    if (status != 0)
        return status;
    x->form.media = (uint8_t)http_media_of(http_header(r, HEADER_CONTENT_TYPE));
    x->form.coding = (uint8_t)http_coding_of(http_header(r, HEADER_CONTENT_ENCODING));
    while (http_query_next(&rest, &name, &value)) {
        if (mapping_option_find(name) >= 0) {
            x->query_at = (uint32_t)((const uint8_t *)r->query.at - connection_in(w, c));
            x->query_bytes = (uint32_t)r->query.bytes;
            continue;
        }
        if (http_format_is_default(w) && is_foreign(name))
            continue;
        *ret_error = parameter_take(x, name, value);
        if (*ret_error != NULL) {
            *ret_parameter = parameter_name(name);
            return 400;
        }
    }
    status = http_format_choose(w, &x->form, ret_error);
    if (status != 0)
        return status;
    *ret_error =
        "the parameters source, symbol, date, time-zone, bar-length and file need a format";
    if (x->query_bytes > 0 && x->form.format[0] == '\0' && !http_format_is_default(w))
        return 400;
    *ret_error = "Content-Type has to be application/json, application/x-ndjson or "
                 "application/x-protobuf, and Content-Encoding gzip or zstd, if there is one";
    if ((x->form.media >= MEDIA_UNKNOWN && x->form.format[0] == '\0') ||
        x->form.coding == CODING_UNKNOWN)
        return 415;
    if (r->body == BODY_LENGTH && r->body_bytes > w->config->http.body_bytes_max) {
        *ret_error = "the body is longer than http.body_bytes_max";
        return 413;
    }
    if (http_header(r, HEADER_SLUICE_DURABILITY).at != NULL &&
        !durability_take(x, http_header(r, HEADER_SLUICE_DURABILITY))) {
        *ret_error = "Sluice-Durability is quorum or region";
        return 400;
    }
    trace = http_header(r, HEADER_TRACEPARENT);
    x->has_parent = w->tracer != NULL && trace.at != NULL &&
                    text_traceparent(trace.at, trace.bytes, x->parent) == 0;
    *ret_error = "Idempotency-Key has more than 56 bytes, or is not UTF-8";
    return key_take(x, http_header(r, HEADER_IDEMPOTENCY_KEY), connection_in(w, c)) ? 0 : 400;
}
