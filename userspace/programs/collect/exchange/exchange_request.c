/*
 * exchange_request.c - see exchange_request.h.
 */
#include "collect/exchange/exchange.h"

#include "base/text_fault.h"

#define SHOWN_BYTES_MAX 160u
#define STATUS_TIMEOUT  408
#define CONNECT_MS      10000

uint64_t exchange_request_cost_ms(const struct exchange *x, const struct rest_question *question)
{
    const struct exchange_keys *k = &x->channel[question->kind].keys;
    uint64_t cost_ms = 0;

    if (question->task == REST_SNAPSHOT)
        cost_ms = k->snapshot_ms;
    else if (question->task == REST_POLL)
        cost_ms = k->poll_pause_ms;
    return cost_ms ?: x->keys.rest_ms;
}

static struct limit_claim claim_of(const struct exchange *x, const struct rest_question *question)
{
    return (struct limit_claim){ .url = x->keys.rest_url,
                                 .proxy = x->proxy,
                                 .owner = x,
                                 .cost_ms = exchange_request_cost_ms(x, question),
                                 .burst = 1,
                                 .turn_ms = x->keys.rest_ms };
}

uint64_t exchange_request_admit(const struct exchange *x, const struct rest_question *question)
{
    const struct limit_claim claim = claim_of(x, question);

    return exchange_limit_pass(&claim, x->now_ns);
}

static const char *url_make(struct exchange *x, const struct rest_question *question)
{
    const struct exchange_channel *c = &x->channel[question->kind];
    const char *const path[] = { [REST_SNAPSHOT] = c->keys.snapshot,
                                 [REST_FILL] = c->keys.fill,
                                 [REST_POLL] = c->keys.poll,
                                 [REST_LATEST] = c->keys.latest,
                                 [REST_CHECK] = x->keys.probe };
    const char *base = x->keys.rest_url;

    if (question->task == REST_FILL) {
        const uint64_t margin = exchange_fill_margin(&c->keys);

        x->rest.first = question->fill.first - MIN(margin, question->fill.first);
        x->rest.last = question->fill.last + margin;
    }
    buffer_reset(&x->text);
    buffer_put(&x->text, base, strlen(base) - (base[strlen(base) - 1] == '/'));
    if (question->task == REST_LIST)
        exchange_list_path(&x->text, &x->rest.list, &x->keys);
    else
        exchange_expand_address(&x->text, c, path[question->task], question->symbol);
    return buffer_text(&x->text);
}

int exchange_request_start(struct exchange *x, struct exchange_request *q,
                           const struct rest_question *question, uint64_t timeout_ns)
{
    const bool is_list = question->task == REST_LIST;
    const bool has_tls = strncmp(x->keys.rest_url, "https:", 6) == 0;
    const char *body = is_list ? x->keys.list_body : NULL;
    const size_t room = is_list ? LIST_PAGE_BYTES_MAX : MAPPING_OBJECT_BYTES_MAX;
    struct transfer_options o = { .scheme = has_tls ? "https" : "http",
                                  .proxy = has_tls,
                                  .connect_ms = CONNECT_MS,
                                  .ca = x->ca,
                                  .in_pool = true };
    struct transfer *t = &q->transfer;

    assert(q->question.task == REST_IDLE && question->task != REST_IDLE);
    assert(is_list == (question->symbol == NULL));
    o.url = url_make(x, question);
    q->question = *question;
    q->started_ns = x->now_ns;
    q->http = (struct transfer_request){ .wait.deadline_ns = x->now_ns + timeout_ns,
                                         .method = body != NULL ? "POST" : "GET",
                                         .body = body,
                                         .body_bytes = strlen(body ?: ""),
                                         .answer = alloc_map(room, MAP_NORESERVE),
                                         .answer_room = room,
                                         .answer_bytes_max = room };
    if (q->http.answer == NULL)
        return text_fail(t->why, sizeof t->why, -ENOMEM, "there is no memory for the answer");
    if (transfer_open(t, &o) < 0)
        return -EINVAL;
    if (x->proxy != NULL && !(TRANSFER_SET(t, PROXY, x->proxy) && TRANSFER_SET(t, NOPROXY, "")))
        return text_refuse(t->why, sizeof t->why, "cannot use the proxy");
    if (is_list) /* a libcurl without zlib gets the plain text */
        (void)TRANSFER_SET(t, ACCEPT_ENCODING, "");
    if (body != NULL)
        transfer_add_line(t, "Content-Type: application/json");
    if (x->keys.rest_header != NULL)
        transfer_add_line(t, x->keys.rest_header);
    /* The quota reserves one REST connection, so no other may stay open while it is idle. */
    x->rest.pool.connections_max = x->keys.counts_rest ? 1 : REST_REQUESTS_MAX;
    return transfer_start(&x->rest.pool, t, &q->http);
}

static void failure_describe(struct exchange_request *q, int result)
{
    static const char *const subjects[] = {
        [REST_SNAPSHOT] = "the book of ",     [REST_FILL] = "missing trades of ",
        [REST_POLL] = "the value of ",        [REST_CHECK] = "the symbol ",
        [REST_LATEST] = "the last trade of ", [REST_LIST] = "the list of symbols",
    };
    const char *subject = subjects[q->question.task];
    const char *name = q->question.symbol != NULL ? q->question.symbol->name : "";

    if (result == -EFBIG)
        snprintf(q->why, sizeof q->why, "the answer for %s%s is longer than %zu MiB", subject, name,
                 q->http.answer_room >> 20);
    else if (result < 0)
        snprintf(q->why, sizeof q->why, "cannot ask for %s%s: %s", subject, name, q->transfer.why);
    else
        snprintf(q->why, sizeof q->why, "the request for %s%s has the status %ld: %.*s", subject,
                 name, q->http.status, (int)MIN(q->http.answer_bytes, SHOWN_BYTES_MAX),
                 (const char *)q->http.answer);
}

enum request_outcome exchange_request_end(const struct exchange *x, struct exchange_request *q,
                                          int result)
{
    const struct limit_claim claim = claim_of(x, &q->question);
    const long status = q->http.status;

    assert(q->question.task != REST_IDLE);
    if (result == 0 && status == 200)
        return REQUEST_ANSWERED;
    const uint64_t retry_after_s = status != 0 ? (uint64_t)transfer_retry_after_s(&q->transfer) : 0;
    const uint64_t pause_s =
        exchange_limit_ban(&claim, clock_monotonic_ns(), status, retry_after_s);

    failure_describe(q, result);
    if (pause_s == 0)
        return status / 100 == 4 && status != STATUS_TIMEOUT ? REQUEST_REFUSED : REQUEST_FAILED;
    const size_t bytes = strlen(q->why);

    snprintf(q->why + bytes, sizeof q->why - bytes, "; all requests pause for %" PRIu64 " s",
             pause_s);
    return REQUEST_BANNED;
}

void exchange_request_close(struct exchange *x, struct exchange_request *q)
{
    transfer_abandon(&x->rest.pool, &q->transfer);
    transfer_close(&q->transfer);
    alloc_unmap(q->http.answer, q->http.answer_room);
    *q = (struct exchange_request){ 0 };
}
