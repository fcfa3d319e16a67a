/*
 * webhook.c - the target `webhook`: one HTTP POST for each attempt. lane.c retries it.
 *
 * The signature is that of the Standard Webhooks specification: HMAC-SHA256 over
 * "id.timestamp.body", in the header webhook-signature as "v1," and base64.
 *
 * Limits:  ANSWER_BYTES_MAX. Only the status and Retry-After of an answer count. Only the body of
 *          a refusal enters an error, because others may repeat the request's secrets.
 */
#include <errno.h>
#include <sodium.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "deliver/target/attempt.h"
#include "net/transfer.h"
#include "proto/event.pb.h"

#define ANSWER_BYTES_MAX  65536u
#define SAID_BYTES_MAX    100u /* of the answer's body, for an error */
#define RETRY_AFTER_S_MAX 86400
#define KEY_PREFIX        "whsec_"
#define SIGNATURES_MAX    4u

struct webhook {
    struct transfer transfer;
    struct buffer line;
};

/* A target with a batch sends a list, also of one event. Returns the number of events. */
static size_t body_make(struct target *t, struct delivery *d)
{
    const bool is_list = t->spec->batch > 1, is_json = t->o->format == FORMAT_JSON;
    const bool is_array = is_list && is_json && t->o->body.context == TEMPLATE_JSON;
    size_t n = 0;

    buffer_put(&t->out, "[", is_array);
    for (size_t i = 0; i < d->n; i++) {
        if (!attempt_look(t, d, i))
            continue;
        if (is_list && !is_json)
            buffer_put_field(&t->out, sluice_v1_EventBatch_events_tag, NULL, d->event[i].bytes);
        if (!attempt_put(t, &d->event[i], &t->out))
            continue;
        buffer_put(&t->out, is_array ? "," : "\n", is_list && is_json);
        n++;
    }
    if (is_array && n > 0 && !t->out.failed)
        t->out.at[t->out.bytes - 1] = ']';
    return n;
}

static void header_add(void *arg, const char *name, const char *value)
{
    struct webhook *w = arg;

    /* libcurl sends "name;" as a header without a value. */
    w->line.bytes = 0;
    buffer_put_text(&w->line, name);
    buffer_put_text(&w->line, value[strspn(value, " ")] != '\0' ? ": " : ";");
    buffer_put_text(&w->line, value + strspn(value, " "));
    transfer_add_line(&w->transfer, buffer_text(&w->line));
    w->transfer.lines_failed |= w->line.failed;
}

/* Appends the signature by one key to t->text. */
static int sign_with(struct target *t, const char *key, size_t bytes, const char *signed_head)
{
    const size_t prefix = strlen(KEY_PREFIX);
    uint8_t decoded[256], mac[crypto_auth_hmacsha256_BYTES];
    crypto_auth_hmacsha256_state state;

    if (bytes >= prefix && memcmp(key, KEY_PREFIX, prefix) == 0) {
        const ssize_t n = text_base64(key + prefix, bytes - prefix, decoded, sizeof decoded);

        if (n <= 0)
            return -EINVAL;
        key = (const char *)decoded;
        bytes = (size_t)n;
    }
    crypto_auth_hmacsha256_init(&state, (const uint8_t *)key, bytes);
    crypto_auth_hmacsha256_update(&state, (const uint8_t *)signed_head, strlen(signed_head));
    crypto_auth_hmacsha256_update(&state, (const uint8_t *)buffer_text(&t->out), t->out.bytes);
    crypto_auth_hmacsha256_final(&state, mac);
    sodium_memzero(decoded, sizeof decoded);
    buffer_put_text(&t->text, " v1,");
    buffer_put_base64(&t->text, mac, sizeof mac);
    return 0;
}

/* Each line of the secret is a key, so that a receiver can change from one to the next. */
static int sign(struct target *t, const char *id, struct target_outcome *ret)
{
    const struct buffer *secret = &t->secret[SECRET_SIGNING];
    char timestamp[24], head[ATTEMPT_KEY_BYTES + sizeof timestamp + 2];
    unsigned keys = 0;

    snprintf(timestamp, sizeof timestamp, "%llu", clock_unix_ns() / NS_PER_S);
    snprintf(head, sizeof head, "%s.%s.", id, timestamp);
    t->text.bytes = 0;
    for (size_t at = 0, bytes; at < secret->bytes; at += bytes + 1) {
        bytes = strcspn(secret->at + at, "\r\n");
        if (at + bytes < secret->bytes && secret->at[at + bytes] == '\0')
            return attempt_fail(ret, "the secret %s is no text", t->o->secret[SECRET_SIGNING]);
        if (bytes > 0 &&
            (++keys > SIGNATURES_MAX || sign_with(t, secret->at + at, bytes, head) < 0))
            return attempt_fail(ret, "the secret %s needs up to %u lines, with base64 behind %s",
                                t->o->secret[SECRET_SIGNING], SIGNATURES_MAX, KEY_PREFIX);
    }
    header_add(t->state, "webhook-id", id);
    header_add(t->state, "webhook-timestamp", timestamp);
    header_add(t->state, "webhook-signature", buffer_text(&t->text));
    return 0;
}

static int headers_make(struct target *t, struct delivery *d, struct target_outcome *ret)
{
    const struct target_options *o = t->o;
    struct webhook *w = t->state;
    char key[ATTEMPT_KEY_BYTES];

    transfer_clear_lines(&w->transfer);
    buffer_reset(&w->line);
    header_add(w, "Idempotency-Key", attempt_batch_key(key, d));
    attempt_headers(t, d, header_add, w);
    t->values.key = key;
    for (uint32_t i = 0; i < o->n_named; i++) {
        t->text.bytes = 0;
        (void)template_render(&o->named[i].value, &t->values, &t->text);
        header_add(w, o->named[i].name, buffer_text(&t->text));
    }
    t->values.key = t->key;
    for (unsigned i = 0; i < SECRET_HEADERS_MAX && o->secret_header[i] != NULL; i++)
        header_add(w, o->secret_header[i], t->secret[SECRET_HEADER + i].at);
    if (o->secret[SECRET_TOKEN] != NULL) {
        t->text.bytes = 0;
        buffer_print(&t->text, "Bearer %s", t->secret[SECRET_TOKEN].at);
        header_add(w, "Authorization", buffer_text(&t->text));
    }
    if (o->secret[SECRET_SIGNING] != NULL && sign(t, key, ret) < 0)
        return -EIO;
    t->out.failed |= w->transfer.lines_failed;
    return attempt_check_memory(t, ret);
}

/* Does the status show that the receiver may still be at work on the request? 502 and 504 come from
 * a proxy that has had no answer. A receiver that honours Idempotency-Key answers with 409 until it
 * has finished the first request. */
static bool is_unanswered(const struct transfer *x, long status)
{
    return status < 200 || status == 502 || status == 504 ||
           (status == 409 && transfer_header(x, "Retry-After") != NULL);
}

/* The body of a refusal is about the event. Others may repeat a token, and are not kept. */
static void status_judge(const struct transfer *x, const struct delivery *d, long status,
                         const char *said, struct target_outcome *ret)
{
    const bool refuses = status == 400 || (status == 409 && !d->unanswered) || status == 413 ||
                         status == 415 || status == 422;
    const int64_t pause_s = transfer_retry_after_s(x);

    if (status / 100 == 2)
        return;
    attempt_fail(ret, "the server answered with HTTP status %ld%s%s", status,
                 status / 100 == 3          ? "; Sluice follows no redirects"
                 : refuses && *said != '\0' ? ": "
                                            : "",
                 refuses ? said : "");
    ret->blame = blame_of_status(status, pause_s > 0);
    ret->is_selective = !refuses && pause_s == 0 && ret->blame != BLAME_OUTAGE && status != 409 &&
                        ((status >= 400 && status <= 500) || ret->blame == BLAME_SILENCE);
    if (refuses)
        ret->result = TARGET_REFUSED;
    else
        ret->retry_after_ms =
            1000 * (uint32_t)(pause_s < RETRY_AFTER_S_MAX ? pause_s : RETRY_AFTER_S_MAX);
}

static void webhook_send(struct target *t, struct delivery *d, struct target_outcome *ret)
{
    struct webhook *w = t->state;
    char said[SAID_BYTES_MAX + 1] = "";
    struct transfer_request r = { .wait = { .deadline_ns = d->deadline_ns, .stop = d->stop },
                                  .method = "POST",
                                  .answer = said,
                                  .answer_room = SAID_BYTES_MAX,
                                  .answer_bytes_max = ANSWER_BYTES_MAX,
                                  .counts_head = true };
    int e;

    if (body_make(t, d) == 0 || headers_make(t, d, ret) < 0 ||
        attempt_open_transfer(t, &w->transfer, ret) < 0)
        return;
    r.body = buffer_text(&t->out);
    r.body_bytes = t->out.bytes;
    e = transfer_http(&w->transfer, &r);
    d->unanswered |= r.sent > 1 || is_unanswered(&w->transfer, r.status);
    if (r.sent > 0)
        ret->blame = BLAME_SILENCE;
    ret->is_selective = ret->blame == BLAME_SILENCE && r.status < 200;
    /* The status counts even if the rest of the answer is cut or too long. */
    if (r.status >= 200)
        status_judge(&w->transfer, d, r.status, said, ret);
    else if (e == -ETIMEDOUT)
        attempt_give_up(ret, d, "the server");
    else
        attempt_fail(ret, "%s", e < 0 ? w->transfer.why : "the answer has no final status");
}

static void webhook_disconnect(struct target *t)
{
    struct webhook *w = t->state;

    transfer_close(&w->transfer);
    secret_fini(&w->line);
}

const struct target_driver webhook_driver = { sizeof(struct webhook), webhook_send,
                                              webhook_disconnect, &transfer_library };
