/*
 * http_put_events.c - decides who may call PutEvents, and connects put_events.c to a worker.
 *
 * A signature covers the body, so nothing is checked before that is complete. On a node with tokens
 * or identities, the request must be signed with a known key. SDKs sign even where nothing is asked
 * for, so any other node ignores the signature, and treats the request like one to /ingest.
 */
#include "ingest/protocol/http_put_events.h"

#include <assert.h>
#include <stdio.h>

#include "ingest/blocks/blocks.h"
#include "ingest/protocol/http_authorize.h"
#include "ingest/stages/admission.h"
#include "ingest/transport/refused.h"
#include "ingest/transport/sender.h"

#define DENIED       "AccessDeniedException"
#define INVALID      "InvalidSignatureException"
#define UNRECOGNIZED "UnrecognizedClientException"

static const struct {
    const char *code, *message;
} faults[TOKEN_FAULTS] = {
    [TOKEN_MISSING] = { "MissingAuthenticationTokenException", "The request is not signed." },
    [TOKEN_MALFORMED] = { "IncompleteSignatureException", NULL },
    [TOKEN_OTHER_AUDIENCE] = { INVALID, "The signature is not for the service events." },
    [TOKEN_UNKNOWN_KEY] = { UNRECOGNIZED, "The access key is not in auth.identities_file." },
    [TOKEN_BAD_SIGNATURE] = { INVALID, "The signature does not match. Check the secret access key, "
                                       "and that no proxy changes the header Host or the path." },
    [TOKEN_EXPIRED] = { INVALID, "Signature expired: it is more than 5 minutes old." },
    [TOKEN_TOO_EARLY] = { INVALID, "Signature not yet current: it is more than 5 minutes ahead." },
};

static_assert(AUTH_SIGNATURE_S == 5 * 60, "as the messages say");

static bool refuse(struct worker *w, struct http_exchange *x, const char *code, const char *message)
{
    struct http_events *e = &w->http->events;

    *e = (struct http_events){ .status = code != NULL ? 400 : 503 };
    x->error_code = code;
    snprintf(e->error, sizeof e->error, "%s", message);
    return false;
}

static bool authorize(struct worker *w, struct connection *c, struct http_exchange *x,
                      const struct http_request *r, struct http_text body)
{
    const char *error = NULL;
    struct sigv4_received s;
    enum token_fault fault;

    x->is_noted = true;
    if (w->auth == NULL) {
        const unsigned status = http_authorize(w, c, r, &error);

        x->is_noted = status != 0;
        return status == 0 ||
               (status == 401 ? refuse(w, x, UNRECOGNIZED, faults[TOKEN_UNKNOWN_KEY].message)
                              : refuse(w, x, DENIED, error));
    }
    if (http_header(r, HEADER_AUTHORIZATION).at == NULL)
        fault = TOKEN_MISSING;
    else if ((error = sigv4_read(r, (const char *)connection_in(w, c), &s)) != NULL)
        fault = TOKEN_MALFORMED;
    else if (!http_text_is(s.covered.service, "events"))
        fault = TOKEN_OTHER_AUDIENCE;
    else
        fault = sender_identify_signed(w, c, &s, body);
    if (fault != TOKEN_GOOD) {
        sender_refused(w, c, fault, error ?: faults[fault].message);
        return refuse(w, x, faults[fault].code, error ?: faults[fault].message);
    }
    x->is_noted = !sender_has_role(w, c, ROLE_PRODUCER);
    return !x->is_noted || refuse(w, x, DENIED, "The role of this key may not send events.");
}

static int type_of(void *arg, const char *name) { return settings_type(arg, name); }

static bool entries_read(struct worker *w, struct http_exchange *x, const struct http_request *r,
                         struct http_text body, struct put_events_call *ret)
{
    const struct settings *settings = &w->stages.admission->settings;
    const struct named_mapping *open = mapping_set_find(w->stages.admission->mappings, "open");
    struct put_events_reader reader = {
        .mapper = http_reader_mapper(w->http->reader),
        .mapping = open != NULL ? open->mapping : NULL,
        .context = { .now_ns = w->now_unix_ns,
                     .type_of = type_of,
                     .type_arg = (void *)(uintptr_t)settings },
        .unique[1] = w->stages.id_counter++,
        .event_bytes_max = refused_bytes_max(w),
        .room = w->http->put_events_room,
    };

    memcpy(reader.unique, w->stages.id_prefix, sizeof reader.unique[0]);
    if (reader.mapper == NULL || reader.mapping == NULL)
        return refuse(w, x, NULL, "There is no memory for the mapping.");
    if (put_events_read(&reader, r, body, w->blocks->slices, ret)) {
        w->http->events = (struct http_events){ .n = ret->events, .bytes = ret->event_bytes };
        return true;
    }
    refuse(w, x, ret->error.code, ret->error.message);
    snprintf(w->http->events.member, sizeof w->http->events.member, "%s", ret->error.member ?: "");
    return false;
}

void http_put_events_read(struct worker *w, struct connection *c, struct http_exchange *x,
                          struct put_events_call *ret)
{
    const char *in = (const char *)connection_in(w, c);
    const struct http_text body = { in + x->body_at, x->body_end - x->body_at };
    struct http_request r;
    struct http_text target;
    enum http_read read;
    char message[200];

    http_request_init(&r);
    read = http_request_read(&r, in, x->body_at);
    assert(read == REQUEST_DONE); /* as it was before the body came */
    if (!authorize(w, c, x, &r, body))
        return;
    target = http_header(&r, HEADER_X_AMZ_TARGET);
    if (!http_text_is(target, PUT_EVENTS_TARGET)) {
        snprintf(message, sizeof message, "%.*s is not supported. The only operation is %s.",
                 target.bytes < 100 ? (int)target.bytes : 100, target.at, PUT_EVENTS_TARGET);
        refuse(w, x, "UnknownOperationException", message);
    } else {
        entries_read(w, x, &r, body, ret);
    }
}

void http_put_events_note(struct worker *w, const struct connection *c,
                          const struct put_events_call *call)
{
    for (uint32_t i = 0; i < call->entries; i++) {
        const struct put_events_error *e = &call->entry[i].error;

        if (e->code != NULL)
            refused_on(
                w, c,
                (struct refusal){ .reason = e->code, .member = e->member, .message = e->message });
    }
}
