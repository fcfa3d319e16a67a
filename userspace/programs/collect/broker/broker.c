/*
 * broker.c - see broker.h.
 */
#include "collect/broker/broker.h"

#include <inttypes.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/json/json_span.h"
#include "import/json/json_event.h"
#include "import/mapping/mapping_rows.h"
#include "net/trades/known_trades.h"
#include "query/market/event_list.h"

#define EARLIEST_NS 1 /* a node would take 0 for the present */

static void refuse(struct broker *b, const char *why)
{
    snprintf(b->why, sizeof b->why, "%s", why);
}

/* Only a trade id or a sequence shows that equal events of two messages are one. Without both, it
 * returns a copy whose id from the contents depends on the message, too. */
static const uint8_t *event_set_apart(struct broker *b, const struct mapped *m)
{
    const struct event_out out = { .event = m->event, .event_bytes = (uint32_t)m->bytes };
    struct trade_fields f = { 0 };
    const struct trade_field *id = &f.event[sluice_v1_Event_id_tag];
    const struct trade_field *trade_id = &f.trade[sluice_v1_Trade_trade_id_tag];
    char hex[2 * sizeof(uint64_t) + 1];

    (void)trade_fields_read(&f, m->event, m->bytes);
    if (m->bytes > sizeof b->event || /* no node takes it */
        trade_id->n > 1 || (trade_id->n == 1 && *trade_id->at != '0') ||
        (f.event[sluice_v1_Event_bar_tag].at == NULL && event_sequence(&out) != 0))
        return m->event;
    assert(id->n >= sizeof hex - 1);
    snprintf(hex, sizeof hex, "%016" PRIx64,
             XXH3_64bits_withSeed(id->at, id->n, XXH3_64bits(b->id, b->context.id_bytes)));
    memcpy(b->event, m->event, m->bytes);
    memcpy(b->event + (id->at - m->event), hex, sizeof hex - 1);
    return b->event;
}

static int on_result(void *arg, const struct mapped *result)
{
    struct broker *b = arg;

    if (result->kind == MAPPED_EVENT)
        feed_event(b->feed, result->has_content_id ? event_set_apart(b, result) : result->event,
                   result->bytes);
    else if (result->kind == MAPPED_REFUSED)
        refuse(b, result->why);
    else if (result->is_error)
        feed_error(b->feed, "%s", result->why);
    return 0;
}

/* Returns the bytes of the first object. */
static size_t own_take(struct broker *b, const char *text, size_t bytes)
{
    const struct mapping_context *c = &b->context;
    sluice_v1_Event *e = &b->form.event;
    size_t end = 0;
    ssize_t n = (ssize_t)quick_json_read(b->quick, &b->form, text, bytes, c->id, c->id_bytes,
                                         b->event, sizeof b->event, &end);

    if (n == 0 || c->id_wins || !quick_json_event(b->quick).timestamp) {
        end = 0;
        if (*text != '{' ||
            json_span(&(struct json_span){ 0 }, text, bytes, &end) != JSON_SPAN_DONE)
            end = bytes;
        n = json_event_read(&b->form, text, end);
        if (e->source[0] == '\0')
            snprintf(e->source, sizeof e->source, "%s", c->source);
        if (e->id.size == 0 || c->id_wins)
            memcpy(e->id.bytes, c->id, e->id.size = (pb_size_t)c->id_bytes);
        e->timestamp_ns = e->timestamp_ns != 0 ? e->timestamp_ns : c->now_ns;
        n = n < 0 ? n : form_encode(&b->form, b->event, sizeof b->event);
    }
    if (n < 0)
        refuse(b, n == -EMSGSIZE ? "the event is too large" : b->form.error);
    else
        feed_event(b->feed, b->event, (size_t)n);
    return end;
}

/* The id has a digest of the message, since a topic that is made again repeats its offsets. */
static void id_set(struct broker *b, uint64_t offset, uint64_t digest, size_t place)
{
    b->context.id_bytes =
        (size_t)snprintf(b->id, sizeof b->id, "%" PRIu64 "-%016" PRIx64, offset, digest + place);
}

static void rows_take(struct broker *b, uint64_t offset, uint64_t digest, FILE *file)
{
    struct mapping_rows rows = { 0 };
    int e = file == NULL
                ? -ENOMEM
                : mapping_rows_open(&rows, b->mapper, b->mapping, &(struct input){ .file = file });

    if (e < 0)
        refuse(b, strerror(-e));
    for (size_t i = 0; i == 0 ? e == 0 : e > 0 || e == -EINVAL; i++) {
        id_set(b, offset, digest, i);
        if ((e = mapping_rows_next(&rows)) < 0)
            refuse(b, rows.error);
    }
    mapping_rows_close(&rows);
    if (file != NULL)
        fclose(file);
}

static void objects_take(struct broker *b, uint64_t offset, uint64_t digest, const char *text,
                         size_t bytes)
{
    const char *between =
        b->mapping != NULL && mapping_is_extended(b->mapping) ? " \t\r\n" : " \t\r\n[,]";

    for (size_t at = 0, n = 1; at < bytes && n > 0; at += n) {
        n = 1;
        if (text[at] != '\0' && strchr(between, text[at]) != NULL)
            continue;
        id_set(b, offset, digest, at);
        if (b->mapping != NULL)
            mapper_object(b->mapper, text + at, bytes - at, &n, 1);
        else
            n = own_take(b, text + at, bytes - at);
    }
}

uint64_t broker_digest(const char *topic, int partition, uint64_t time_ns, const char *text,
                       size_t bytes)
{
    const uint64_t place = XXH3_64bits_withSeed(topic, strlen(topic), (uint64_t)partition);

    return XXH3_64bits_withSeed(text, bytes, place + time_ns);
}

void broker_take(struct broker *b, struct feed_range *r, uint64_t digest, const char *text,
                 size_t bytes)
{
    struct mapping_fault fault;

    b->why[0] = '\0';
    b->context.now_ns = r->to_ns;
    if (b->mapping != NULL && mapper_begin(b->mapper, b->mapping, &b->context, &fault) < 0)
        refuse(b, fault.sentence);
    else if (bytes > 0 && b->mapping != NULL && mapping_is_for_csv(b->mapping))
        rows_take(b, r->first, digest, fmemopen((char *)text, bytes, "r"));
    else if (bytes > 0 && !mapping_skips_word(b->mapping, text, bytes))
        objects_take(b, r->first, digest, text, bytes);
    id_set(b, r->first, digest, bytes);
    if (b->mapping != NULL)
        mapper_end(b->mapper);
    broker_cover(b, r, r->first + 1, b->why[0] != '\0');
    if (r->is_missing) {
        feed_lose(b->feed, "message %" PRIu64 " of %s: %s", r->last, r->stream, b->why);
        feed_wait(b->feed, NULL, 0, 0); /* ends the message, which a missing range does not */
    }
}

void broker_cover(struct broker *b, struct feed_range *r, uint64_t end, bool is_missing)
{
    const uint64_t reused_end = rollback_end(&b->rollback, r);

    if (r->first < MIN(reused_end, end)) {
        broker_miss(b, r, MIN(reused_end, end), r->to_ns);
        feed_wait(b->feed, NULL, 0, 0); /* ends the message, which a missing range does not */
    }
    r->is_missing = is_missing;
    r->last = end - 1;
    r->from_ns = r->to_ns;
    if (r->first < end)
        feed_cover(b->feed, r);
    r->first = end;
}

void broker_miss(struct broker *b, struct feed_range *r, uint64_t end, uint64_t since_ns)
{
    assert(r->first < end);
    r->is_missing = true;
    r->last = end - 1;
    r->from_ns = MAX(MIN(since_ns, r->to_ns), EARLIEST_NS);
    feed_cover(b->feed, r);
    r->first = end;
}

void broker_expect(struct broker *b, const struct feed_range *r, uint64_t first, uint64_t end)
{
    struct feed_range done = {
        .is_missing = true, .first = first, end - 1, EARLIEST_NS, clock_unix_ns()
    };

    strcpy(done.stream, r->stream);
    if (first < end)
        feed_cover(b->feed, &done);
}

void broker_name(const struct broker *b, struct feed_range *r, const char *topic,
                 const char *ending)
{
    char name[512];
    const size_t n =
        (size_t)snprintf(name, sizeof name, "%s/%.256s%s", feed_source(b->feed), topic, ending);

    if (n >= sizeof r->stream)
        snprintf(name + sizeof r->stream - 10, 10, "~%08x", XXH32(name, n, 0));
    snprintf(r->stream, sizeof r->stream, "%.64s", name);
}

int broker_fail(struct broker *b, const char *words)
{
    refuse(b, words);
    target_error_clean(b->target, b->why);
    feed_error(b->feed, "%s", b->why);
    return -EIO;
}

void broker_stream_fail(struct broker *b, const char *stream, const char *words)
{
    refuse(b, words);
    target_error_clean(b->target, b->why);
    feed_stream_fail(b->feed, stream, "%s", b->why);
}

/* Reads the keys for the connection as those of a rule's target, which never sends. */
static int target_read(struct broker *b, const struct yaml_node *keys, struct text_fault *f)
{
    const char *kind = yaml_child(keys, "from")->text;
    /* clang-format off */
    const char *const name[][2] = {
        { "servers", kind }, { "from", strcmp(kind, "kafka") == 0 ? "topic" : "subject" },
        { "server_ca", "ca" }, { "client_cert", "cert" }, { "client_key", "key" }, { "tls" },
        { "user" }, { "password" }, { "sasl" }, { "token" }, { "creds" }, { "nkey" } };
    /* clang-format on */
    struct yaml_node copy[sizeof name / sizeof *name], group = { .type = YAML_MAPPING };

    for (size_t i = 0; i < sizeof name / sizeof *name; i++) {
        if (yaml_child(keys, name[i][0]) == NULL)
            continue;
        copy[i] = *yaml_child(keys, name[i][0]);
        copy[i].name = name[i][name[i][1] != NULL];
        copy[i].next = group.first;
        group.first = &copy[i];
    }
    if (target_spec_read(&b->spec, &group, f) < 0)
        return -EINVAL;
    for (; b->config.hosts.n < b->spec.options->hosts; b->config.hosts.n++)
        snprintf(b->config.hosts.at[b->config.hosts.n], CONFIG_TEXT_BYTES, "%.199s",
                 b->spec.options->host[b->config.hosts.n].name);
    b->host.config = &b->config;
    return target_open(&b->target, &b->spec, "sluice", ROLE_TARGET, &b->host);
}

static int keys_read(struct broker *b, const struct yaml_node *keys, const char **format,
                     struct text_fault *f)
{
    const struct yaml_node *topics = yaml_child(keys, "topics");
    const char *dir = getenv("CREDENTIALS_DIRECTORY");

    b->group = "sluice";
    b->timeout_ms = 15000;
    if (topics == NULL || (b->topics = topics->first) == NULL || !yaml_child(keys, "servers"))
        return spec_fault(f, keys, "a broker's feed needs servers, and a list of topics");
    if (strlen(feed_source(b->feed)) > 54) /* broker_name() would cut into it */
        return spec_fault(f, keys, "the source of this feed has 54 bytes at most");
    if (spec_text(keys, "consumer", 128, &b->group, f) < 0 ||
        spec_time(keys, "timeout", 100, 300000, &b->timeout_ms, f) < 0 ||
        spec_text(keys, "format", CONFIG_PATH_BYTES, format, f) < 0 ||
        spec_text(keys, "symbol", EVENT_SYMBOL_BYTES_MAX, &b->context.symbol, f) < 0 ||
        spec_bool(keys, "offset_ids", &b->context.id_wins, f) < 0 ||
        spec_bool(keys, "insecure", &b->config.insecure, f) < 0 ||
        spec_text(keys, "secrets_dir", CONFIG_PATH_BYTES - 1, &dir, f) < 0)
        return -EINVAL;
    snprintf(b->config.secrets_dir, CONFIG_PATH_BYTES, "%s", dir != NULL ? dir : ".");
    return target_read(b, keys, f);
}

int broker_init(struct broker *b, struct library *l, struct feed *f, const char *file,
                const struct yaml_node *keys, char error[YAML_ERROR_BYTES])
{
    struct text_fault fault = { keys->line, keys->column, "there is no memory for the feed" };
    struct mapping_fault lack;
    const char *format = NULL;
    char *rules;
    int e = 0;

    b->feed = f;
    b->context = feed_mapping_context(f);
    b->context.id = b->id;
    b->context.take = on_result;
    b->context.take_arg = b;
    b->form.type_of = b->context.type_of;
    b->form.type_arg = b->context.type_arg;
    if (mapper_open(&b->mapper) < 0 || quick_json_open(&b->quick) < 0 ||
        keys_read(b, keys, &format, &fault) < 0 || target_prepare(b->target, fault.sentence) < 0 ||
        library_load(l, fault.sentence, sizeof fault.sentence) < 0) {
        if ((rules = strstr(fault.sentence, " rules.")) != NULL) /* a feed has these keys itself */
            memmove(rules + 1, rules + 7, strlen(rules + 6));
        e = yaml_refuse(error, file, fault.line, fault.column, "%s", fault.sentence);
    } else if (format == NULL) {
        quick_json_source_set(b->quick, b->context.source);
    } else if ((b->mapping = feed_mapping(f, format, error)) == NULL) {
        e = -EINVAL;
    } else if (mapper_begin(b->mapper, b->mapping, &b->context, &lack) < 0) {
        e = yaml_refuse(error, file, keys->line, keys->column, "%s", lack.sentence);
    }
    return e;
}

void broker_fini(struct broker *b)
{
    rollback_fini(&b->rollback);
    target_close(b->target);
    target_spec_fini(&b->spec);
    mapper_close(b->mapper);
    quick_json_close(b->quick);
}
