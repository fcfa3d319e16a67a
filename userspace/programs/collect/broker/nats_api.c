/*
 * nats_api.c - see nats_api.h.
 */
#include "collect/broker/nats_api.h"

#define JS_NO_CONSUMER 10014
#define JS_NO_MESSAGE  10037

struct nats_functions nats_lib;
struct library nats_api_library = { NATS_LIBRARY, NATS_FUNCTIONS(LIBRARY_NAME),
                                    .functions = &nats_lib };

json_t *nats_api_member(const struct nats_api *a, const char *group, const char *key)
{
    return json_object_get(group != NULL ? json_object_get(a->answer, group) : a->answer, key);
}

uint64_t nats_api_number(const struct nats_api *a, const char *group, const char *key)
{
    const json_int_t n = json_integer_value(nats_api_member(a, group, key));

    return n > 0 ? (uint64_t)n : 0;
}

const char *nats_api_text(const struct nats_api *a, const char *group, const char *key)
{
    return json_string_value(nats_api_member(a, group, key)) ?: "";
}

int nats_api_fail(struct nats_api *a, const char *why)
{
    snprintf(a->why, sizeof a->why, "%s", why);
    return -EIO;
}

int nats_api_ask(struct nats_api *a, const char *verb, const char *consumer, const char *body)
{
    char subject[512];
    natsMsg *m;

    assert(a->connection != NULL);
    snprintf(subject, sizeof subject, "$JS.API.%s.%s%s%s", verb, a->broker->topics->text,
             consumer != NULL ? "." : "", consumer ?: "");
    const natsStatus s =
        nats_lib.natsConnection_RequestString(&m, a->connection, subject, body, NATS_ANSWER_MS);

    json_decref(a->answer);
    a->answer = NULL;
    if (s != NATS_OK)
        return nats_api_fail(a, nats_words(s));
    a->answer =
        json_loadb(nats_lib.natsMsg_GetData(m), (size_t)nats_lib.natsMsg_GetDataLength(m), 0, NULL);
    nats_lib.natsMsg_Destroy(m);
    if (a->answer == NULL)
        return nats_api_fail(a, "the answer is not from JetStream");
    if (nats_api_member(a, NULL, "error") == NULL)
        return 0;
    const uint64_t code = nats_api_number(a, "error", "err_code");

    nats_api_fail(a, nats_api_text(a, "error", "description"));
    return code == JS_NO_CONSUMER || code == JS_NO_MESSAGE ? -ENOENT : -EIO;
}

int nats_api_ask_json(struct nats_api *a, const char *verb, const char *consumer, json_t *body)
{
    char *text = json_dumps(body, JSON_COMPACT);
    const int e =
        text != NULL ? nats_api_ask(a, verb, consumer, text) : nats_api_fail(a, strerror(ENOMEM));

    free(text);
    json_decref(body);
    return e;
}

int nats_api_next(struct nats_api *a, uint64_t first, const char *subject)
{
    return nats_api_ask_json(
        a, "STREAM.MSG.GET", NULL,
        json_pack("{s:I,s:s}", "seq", (json_int_t)first, "next_by_subj", subject));
}
