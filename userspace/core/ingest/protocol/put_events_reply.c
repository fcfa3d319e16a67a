/*
 * put_events_reply.c - writes the answers of PutEvents in EventBridge's form.
 *
 * SDKs retry only a call that fails as a whole, and many programs never look at FailedEntryCount.
 * So if a retry may help any entry, the whole call fails, unless that would store others twice.
 */
#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>

#include "base/hex.h"
#include "base/text.h"
#include "ingest/protocol/put_events.h"
#include "net/frame.h"
#include "net/http/http_response.h"

#define HEAD_BYTES  1024u
#define NAMES_BYTES 96u /* of an entry or an error, apart from its message */
#define THROTTLING  "ThrottlingException"
#define INTERNAL    "InternalFailure"

static_assert(HEAD_BYTES + 64 +
                      PUT_EVENTS_ENTRIES_MAX *
                          (128 + 6 * sizeof((struct put_events_error *)0)->message) <=
                  PUT_EVENTS_ANSWER_BYTES,
              "the entries fit");
static_assert(HEAD_BYTES + 128 + 6 * FORM_ERROR_BYTES_MAX <= PUT_EVENTS_ANSWER_BYTES,
              "an error fits");

void put_events_uuid(char ret[PUT_EVENTS_ID_BYTES], const uint8_t bytes[16])
{
    char hex[33];

    hex_put(hex, bytes, 16);
    snprintf(ret, PUT_EVENTS_ID_BYTES, "%.8s-%.4s-4%.3s-%c%.3s-%.12s", hex, hex + 8, hex + 13,
             "89ab"[bytes[8] >> 6], hex + 17, hex + 20);
}

/* Writes the head before the body. SDKs log the request's id, which has no other use. */
static size_t finish(char *body, const char *end, unsigned status,
                     const struct http_reply_head *more, const char **ret_reply)
{
    char head[HEAD_BYTES], id[PUT_EVENTS_ID_BYTES];
    struct http_head h = http_head_begin(head, sizeof head, status, more->keep_alive);
    uint8_t random[16] = { 0 };
    size_t n;

    (void)!getrandom(random, sizeof random, GRND_NONBLOCK);
    put_events_uuid(id, random);
    http_head_put(&h, "Content-Type", "application/x-amz-json-1.1");
    http_head_put(&h, "x-amzn-RequestId", id);
    http_head_put_lines(&h, more->lines);
    http_head_length(&h, (uint64_t)(end - body));
    n = http_head_end(&h);
    assert(n > 0);
    *ret_reply = memcpy(body - n, head, n);
    return n + (size_t)(end - body);
}

static char *error_put(char *at, const char *code_name, const char *code, const char *message_name,
                       const char *message)
{
    at += snprintf(at, NAMES_BYTES, "{\"%s\":\"%s\",\"%s\":", code_name, code, message_name);
    return stpcpy(at + text_json_put(at, message, strlen(message)), "}");
}

size_t put_events_reply_error(char *to, unsigned status, const char *code, const char *message,
                              const struct http_reply_head *head, const char **ret_reply)
{
    if (code == NULL)
        code = status == 503 ? "ServiceUnavailable" : "ValidationException";
    return finish(to + HEAD_BYTES, error_put(to + HEAD_BYTES, "__type", code, "message", message),
                  status, head, ret_reply);
}

/* NULL: the event is stored. As the id is a hash of the request, a conflict can only be with an
 * earlier attempt, of which other settings have made other bytes. */
static const char *code_of(unsigned reason)
{
    if (reason == REASON(DUPLICATE) || reason == REASON(ID_CONFLICT))
        return NULL;
    switch (http_reply_status(reason)) {
    case 403:
        return reason == REASON(SOURCE_NOT_PERMITTED) ? "NotAuthorizedForSourceException"
                                                      : "AccessDeniedException";
    case 429:
        return THROTTLING;
    case 503:
    case 504:
        return INTERNAL;
    default:
        return "InvalidArgument";
    }
}

/* Enters the receipt's refusals. Returns one that is worth a retry of the call, or NULL. */
static const struct put_events_error *receipt_take(struct put_events_call *call,
                                                   const struct receipt *r)
{
    const struct put_events_error *temporary = NULL;
    unsigned reason[PUT_EVENTS_ENTRIES_MAX] = { 0 };
    const bool is_whole = r->exceptions == 1 && r->accepted + r->duplicates == 0;
    struct receipt_exception x;

    for (size_t at = 0; receipt_next_exception(r, &at, &x);) {
        assert(x.position < PUT_EVENTS_ENTRIES_MAX);
        reason[x.position] = x.reason;
    }
    for (uint32_t i = 0, position = 0; i < call->entries; i++) {
        struct put_events_error *e = &call->entry[i].error;
        unsigned why;

        if (e->code != NULL)
            continue;
        why = reason[is_whole ? 0 : position++];
        e->code = why != 0 ? code_of(why) : NULL;
        if (e->code == NULL)
            continue;
        snprintf(e->message, sizeof e->message, "The event is refused: %s.", reason_name(why));
        if (strcmp(e->code, THROTTLING) == 0 || strcmp(e->code, INTERNAL) == 0)
            temporary = e;
    }
    return call->is_repeatable || r->accepted == 0 ? temporary : NULL;
}

size_t put_events_reply(char *to, struct put_events_call *call, const uint8_t *receipt,
                        size_t receipt_bytes, const struct http_reply_head *head,
                        const char **ret_reply)
{
    const struct put_events_error *whole;
    char *at = to + HEAD_BYTES;
    unsigned failed = 0;
    struct receipt r;
    struct frame f;
    int rc = frame_parse_server(&f, receipt, receipt_bytes, (uint32_t)receipt_bytes);

    assert(rc == 0 && f.kind == SERVER_RECEIPT);
    rc = frame_get_receipt(&r, f.body, f.body_bytes);
    assert(rc == 0);
    whole = receipt_take(call, &r);
    if (whole != NULL && strcmp(whole->code, THROTTLING) == 0)
        return put_events_reply_error(to, 400, THROTTLING, whole->message, head, ret_reply);
    if (whole != NULL)
        return put_events_reply_error(to, 503, NULL, whole->message, head, ret_reply);
    at = stpcpy(at, "{\"Entries\":[");
    for (uint32_t i = 0; i < call->entries; i++) {
        const struct put_events_error *e = &call->entry[i].error;

        at = stpcpy(at, i > 0 ? "," : "");
        if (e->code != NULL)
            at = error_put(at, "ErrorCode", e->code, "ErrorMessage", e->message);
        else
            at += snprintf(at, NAMES_BYTES, "{\"EventId\":\"%s\"}", call->entry[i].id);
        failed += e->code != NULL;
    }
    at += snprintf(at, NAMES_BYTES, "],\"FailedEntryCount\":%u}", failed);
    return finish(to + HEAD_BYTES, at, 200, head, ret_reply);
}
