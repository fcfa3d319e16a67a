/*
 * attempt.c - see attempt.h.
 */
#include "deliver/target/attempt.h"

#include <errno.h>
#include <pthread.h>
#include <search.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/hex.h"
#include "base/format_rest.h"
#include "deliver/message/attributes.h"
#include "event/event_message.h"
#include "net/transfer.h"
#include "proto/event.pb.h"

static const char unreadable[] = "the event cannot be read";

int attempt_fail(struct target_outcome *ret, const char *format, ...)
{
    ret->result = TARGET_FAILED;
    FORMAT_REST(ret->error, sizeof ret->error, format);
    return -EIO;
}

int attempt_give_up(struct target_outcome *ret, const struct delivery *d, const char *whom)
{
    if (d->stop != NULL && atomic_load(d->stop))
        return attempt_fail(ret, "the attempt was stopped");
    return attempt_fail(ret, "%s did not answer in time", whom);
}

int attempt_check_memory(const struct target *t, struct target_outcome *ret)
{
    if (t->out.failed || t->text.failed || t->scratch.failed || t->extra.failed)
        return attempt_fail(ret, "there is no memory for the message");
    return 0;
}

void attempt_renew(struct delivery *d) { d->deadline_ns = clock_monotonic_ns() + d->timeout_ns; }

int attempt_step_ms(uint64_t deadline_ns, const _Atomic bool *stop)
{
    const long left_ms = attempt_left_ms(deadline_ns);

    if ((stop != NULL && atomic_load(stop)) || clock_monotonic_ns() >= deadline_ns)
        return 0;
    return left_ms < ATTEMPT_STEP_MS ? (int)left_ms : ATTEMPT_STEP_MS;
}

long attempt_left_ms(uint64_t deadline_ns)
{
    const uint64_t now_ns = clock_monotonic_ns();
    const uint64_t ms = deadline_ns > now_ns ? (deadline_ns - now_ns) / NS_PER_MS + 1 : 1;

    return ms < INT32_MAX ? (long)ms : INT32_MAX;
}

const char *attempt_key(char ret[ATTEMPT_KEY_BYTES], struct key128 key)
{
    const uint64_t digits[] = { __builtin_bswap64(key.hi), __builtin_bswap64(key.lo) };

    return hex_put(ret, digits, sizeof digits);
}

const char *attempt_batch_key(char ret[ATTEMPT_KEY_BYTES], const struct delivery *d)
{
    uint8_t digest[crypto_hash_sha256_BYTES];
    crypto_hash_sha256_state hash;

    if (d->n == 1)
        return attempt_key(ret, d->event[0].key);
    crypto_hash_sha256_init(&hash);
    for (size_t i = 0; i < d->n; i++)
        crypto_hash_sha256_update(&hash, (const uint8_t *)&d->event[i].key, sizeof(struct key128));
    crypto_hash_sha256_final(&hash, digest);
    return hex_put(ret, digest, ATTEMPT_KEY_BYTES / 2);
}

const char *attempt_ca(const struct target *t, char ret[SECRET_PATH_BYTES])
{
    if (t->o->secret[SECRET_CA] != NULL)
        return secret_path(ret, t->host->config, t->o->secret[SECRET_CA]);
    return t->host->config->ca[0] != '\0' ? t->host->config->ca : NULL;
}

int attempt_open_transfer(struct target *t, struct transfer *x, struct target_outcome *ret)
{
    const struct target_options *o = t->o;
    char path[3][SECRET_PATH_BYTES], server[HOST_NAME_BYTES + 16];
    char error[TARGET_ERROR_BYTES] = "libcurl cannot read the URL";
    struct transfer_options options = { .scheme = o->scheme };
    struct host found;

    if (x->easy != NULL)
        return 0;
    t->text.bytes = 0;
    buffer_print(&t->text, "%s://", o->scheme);
    host_put(&t->text, &o->host[0]);
    buffer_put_text(&t->text, o->path != NULL ? o->path : "");
    buffer_put(&t->text, t->secret[SECRET_PATH].at, t->secret[SECRET_PATH].bytes);
    options.url = buffer_text(&t->text);
    options.ca = attempt_ca(t, path[0]);
    if (o->secret[SECRET_CERT] != NULL) {
        options.cert = secret_path(path[1], t->host->config, o->secret[SECRET_CERT]);
        options.key = secret_path(path[2], t->host->config, o->secret[SECRET_KEY]);
    }
    if (transfer_open(x, &options) < 0)
        return attempt_fail(ret, "%s", x->why);
    /* libcurl connects to the host that it has found in the URL, so that is the one to check. */
    if (transfer_server(x, server, sizeof server) &&
        host_read(&found, server, strlen(server)) == 0 &&
        host_check(&found, o->tls, t->host->config, error) == 0)
        return 0;
    transfer_close(x);
    return attempt_fail(ret, "%s", error);
}

static const char *error_of(const struct target *t, const struct delivery *d)
{
    return t->role != ROLE_ON_FAILURE ? NULL : d->error != NULL ? d->error : "";
}

/* `extra` is an object. Here it may be longer and deeper than that of an event. */
static void look_at_result(struct target *t, const struct delivery_event *e)
{
    const bool is_object = e->result[0] == '{';
    struct buffer *b = &t->extra;

    b->bytes = 0;
    buffer_put_text(b, is_object ? "" : "{\"output\":");
    buffer_put(b, e->result, e->result_bytes);
    buffer_put_text(b, is_object ? "" : "}");
    t->values.result = (struct json_slice){ e->result, e->result + e->result_bytes };
    t->view.extra_is_read = true;
    t->view.extra = (struct event_extra){ .type = NULL };
    if (b->failed)
        return;
    t->view.extra.json = (struct json_slice){ b->at, b->at + b->bytes };
    t->view.top[sluice_v1_Event_extra_tag] = (struct event_field){ b->bytes, (uint8_t *)b->at };
}

bool attempt_look(struct target *t, struct delivery *d, size_t i)
{
    struct delivery_event *e = &d->event[i];

    t->values = (struct template_values){
        .view = &t->view,
        .shape = t->spec->shape,
        .rule = t->rule,
        .key = attempt_key(t->key, e->key),
        .error = error_of(t, d),
        .secret = t->secret[SECRET_BODY].at,
        .attempts = t->role == ROLE_ON_FAILURE ? d->attempts : d->attempt,
        .count = d->n + d->more,
        .scratch = &t->scratch,
    };
    if (event_view_init(&t->view, e->data, e->bytes, NULL, 0, d->type_name) < 0) {
        e->refused = unreadable;
        return false;
    }
    if (e->result != NULL)
        look_at_result(t, e);
    return true;
}

static int compare_texts(const void *a, const void *b) { return strcmp(a, b); }

/* A refusal is a constant text, so each sentence is kept once, until the process ends. There are
 * only a few for each field of a schema. */
const char *attempt_why_unreadable(struct target *t)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static void *sentences;
    const struct schema *s = event_schema(&t->view);
    char sentence[BODY_SENTENCE_BYTES], *copy;

    if (s == NULL || event_message(&t->view, s).field != NULL ||
        asprintf(&copy, "the event does not fit its schema: %s",
                 body_sentence(sentence, t->view.whole.fault, t->view.whole.field)) < 0)
        return unreadable;
    pthread_mutex_lock(&lock);
    char *const *node = tsearch(copy, &sentences, compare_texts);
    const char *kept = node != NULL ? *node : unreadable;

    pthread_mutex_unlock(&lock);
    if (kept != copy)
        free(copy);
    return kept;
}

static bool undo(struct target *t, struct delivery_event *e, struct buffer *out, size_t begin)
{
    e->refused = attempt_why_unreadable(t);
    out->bytes = begin;
    return false;
}

bool attempt_render(struct target *t, struct delivery_event *e, const struct template *template,
                    struct buffer *out)
{
    const size_t begin = out->bytes;

    return template_render(template, &t->values, out) == 0 || undo(t, e, out, begin);
}

bool attempt_put(struct target *t, struct delivery_event *e, struct buffer *out)
{
    const char *error = t->values.error;
    const size_t begin = out->bytes;

    if (t->o->body.part != NULL)
        return attempt_render(t, e, &t->o->body, out);
    if (t->o->format == FORMAT_PROTOBUF) {
        buffer_put(out, e->data, e->bytes);
        return true;
    }
    if (error != NULL) {
        buffer_put_text(out, "{\"rule\":");
        buffer_put_json(out, t->rule, strlen(t->rule));
        buffer_put_text(out, ",\"error\":");
        buffer_put_json(out, error, strlen(error));
        buffer_print(out, ",\"attempts\":%u,\"event\":", t->values.attempts);
    }
    if (template_put_whole(out, &t->values) < 0)
        return undo(t, e, out, begin);
    buffer_put(out, "}", error != NULL);
    return true;
}

void attempt_put_marked(struct target *t, const struct delivery_event *e, bool with_enrichment,
                        struct buffer *out)
{
    const uint32_t own_bytes = e->bytes - e->enrichment_bytes;
    struct attributes a = { .out = out, .end_max = SIZE_MAX };
    struct wire w = wire_init(e->data, own_bytes);
    uint32_t number;
    unsigned type;

    if (t->values.error == NULL) {
        buffer_put(out, e->data, with_enrichment ? e->bytes : own_bytes);
        return;
    }
    for (const uint8_t *at = w.at; wire_tag(&w, &number, &type) && wire_skip(&w, type); at = w.at)
        if (number != sluice_v1_Event_attributes_tag)
            buffer_put(out, at, (size_t)(w.at - at));
    attributes_add(&a, "rule", t->rule, strlen(t->rule));
    attributes_add_failure(&a, t->values.error, t->values.attempts);
    attributes_copy(&a, &t->view);
    buffer_put(out, e->data + own_bytes, with_enrichment ? e->enrichment_bytes : 0);
}

void attempt_headers(struct target *t, const struct delivery *d,
                     void (*put)(void *arg, const char *name, const char *value), void *arg)
{
    const char *error = error_of(t, d);
    char digits[16];

    put(arg, "Content-Type", t->o->content_type);
    put(arg, "Sluice-Rule", t->rule);
    if (error == NULL)
        return;
    t->text.bytes = 0;
    template_escape(&t->text, TEMPLATE_HEADER, error, strlen(error));
    put(arg, "Sluice-Error", buffer_text(&t->text));
    snprintf(digits, sizeof digits, "%u", d->attempts);
    put(arg, "Sluice-Attempts", digits);
}
