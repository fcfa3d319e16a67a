/*
 * function.c - calls a function by HTTP: with a plain POST, or by Lambda's Invoke API.
 *
 * Lambda passes no headers on to a handler, so the key and the trace context are in the client
 * context, too.
 *
 * A call goes to the least busy of the function's addresses. If that cannot serve it, it goes to
 * the next, within the same attempt. The breaker and the task see only the last answer.
 *
 * Memory:  a connection for each call under way. Those that are not needed for SPARE_NS are freed.
 */
#include "deliver/flow/function.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/hex.h"
#include "base/text.h"
#include "deliver/target/attempt.h"
#include "net/auth/sigv4.h"
#include "net/aws_credentials.h"

#define NAME_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_:$"
#define INVOKE_PATH     "/2015-03-31/functions/%s/invocations%s%s"
#define CONNECT_MS      10000
#define CHECK_NS        NS_PER_S /* between two looks at the secrets */
#define SPARE_NS        (10 * NS_PER_S)
#define FIRSTS_MAX      32u /* functions of a rule that get a connection beyond the budget */
#define PIECE_BYTES_MIN 8u  /* of a secret that is hidden */

/* With several addresses. */
#define CONNECT_SOON_MS 2000u
#define REST_NS         (5 * NS_PER_S)
#define REST_LONG_NS    (60 * NS_PER_S) /* after a timeout, which costs a call its attempt */

struct address {
    struct buffer url;
    struct buffer parts; /* the same for the signature: host, path and query, each with a NUL */
    uint32_t busy;
    uint64_t rest_ns; /* monotonic: it is avoided until then; 0: its last call has not failed */
};

struct connection {
    struct transfer transfer; /* first, for function_take() */
    LIST_ENTRY(connection) link;
    TAILQ_ENTRY(connection) idle; /* while it has no call */
    struct function *function;
    struct call *call;
    struct address *address; /* for which the transfer is open */
    uint32_t tried;          /* a bit for each address that the call has gone to */
    uint64_t used_ns;        /* monotonic */
    struct buffer tokens;    /* that the call has sent, each with a NUL */
    bool has_overdue_keys;   /* they have signed the call */
    struct transfer_request request;
    char answer[ASL_DATA_BYTES_MAX]; /* only the used pages are ever touched */
};

/* The versions and aliases of a function share its `concurrency`. */
struct versions {
    LIST_ENTRY(versions) link;
    const struct config_function *is;
    uint32_t references, busy;
    char name[]; /* the bare one, as "*" stands for many */
};

struct function {
    struct callee callee; /* first, for the driver */
    const struct calls_config *config;
    const struct config_function *is;
    struct functions *all;
    struct versions *versions;
    struct address address[CONFIG_ADDRESSES_MAX];
    uint32_t addresses;
    struct buffer token, lines;
    uint64_t check_ns; /* monotonic: the secrets are read again then */
    LIST_HEAD(, connection) busy, spare;
    uint32_t connections;
    char credentials_file[SECRET_PATH_BYTES];
    struct aws_provider provider;
};

/* --- the configuration ------------------------------------------------------------------------ */

static const struct config_function *find_exactly(const struct config_rules *rules,
                                                  const char *name, size_t bytes)
{
    for (uint32_t i = 0; i < rules->functions.n; i++) {
        const struct config_function *f = &rules->functions.at[i];

        if (strlen(f->name) == bytes && memcmp(f->name, name, bytes) == 0)
            return f;
    }
    return NULL;
}

/* A name may come from an event, and becomes a part of the path. So "*" takes only Lambda's own. */
static int find(const struct config_function **ret, const struct config_rules *rules,
                const char *name, char error[TARGET_ERROR_BYTES])
{
    const bool is_plain = strncmp(name, "arn:", 4) != 0 && name[0] != ':' && name[0] != '\0' &&
                          name[strspn(name, NAME_CHARACTERS)] == '\0';

    *ret = strcmp(name, "*") != 0 ? find_exactly(rules, name, strlen(name)) : NULL;
    if (*ret == NULL && is_plain)
        *ret = find_exactly(rules, name, strcspn(name, ":"));
    if (*ret == NULL && is_plain)
        *ret = find_exactly(rules, "*", 1);
    return *ret != NULL
               ? 0
               : text_fail(error, TARGET_ERROR_BYTES, -ENOENT,
                           "rules.functions of the configuration has no function %.120s", name);
}

static const char *url_of(const struct config_function *f)
{
    return f->http[0] != '\0' ? f->http : f->lambda;
}

/* The addresses have spaces between them. Returns NULL after the last. */
static const char *next_url(const char *url)
{
    const char *space = strchr(url, ' ');

    return space != NULL ? space + 1 : NULL;
}

static bool has_tls(const char *url) { return url[4] == 's'; }

static const char *host_of(const char *url) { return strstr(url, "//") + 2; }

/* Checks the hosts and the secrets, and reads the token. */
static int check(const struct config_function *f, const struct config_rules *rules,
                 struct buffer *token, char error[TARGET_ERROR_BYTES])
{
    const struct {
        const char *name;
        enum secret which;
    } secret[] = { { f->credentials, SECRET_SIGNING },
                   { f->ca, SECRET_CA },
                   { f->cert, SECRET_CERT },
                   { f->key, SECRET_KEY },
                   { f->token, SECRET_TOKEN } };
    struct host host;
    int e = 0;

    for (const char *url = url_of(f); url != NULL && e == 0; url = next_url(url)) {
        if (host_read(&host, host_of(url), strcspn(host_of(url), "/? ")) < 0)
            return text_fail(error, TARGET_ERROR_BYTES, -EACCES,
                             "the address of %.100s needs a host like example.org, without a user",
                             f->name);
        host.port = host.port != 0 ? host.port : has_tls(url) ? 443 : 80;
        e = host_check(&host, has_tls(url), rules, error);
    }
    for (size_t i = 0; i < sizeof secret / sizeof *secret && e == 0; i++) {
        secret_fini(token);
        if (secret[i].name[0] != '\0')
            e = secret_read(token, rules, secret[i].name, secret[i].which, error);
    }
    return e;
}

int calls_check(const struct config_rules *rules, const char *name, char error[TARGET_ERROR_BYTES])
{
    const struct config_function *f = find_exactly(rules, name, strlen(name));
    struct buffer token = { 0 };
    int e = f != NULL ? 0 : find(&f, rules, name, error);

    if (e == 0)
        e = check(f, rules, &token, error);
    secret_fini(&token);
    return e;
}

int calls_check_task(const struct config_rules *rules, const struct asl_task *task,
                     char error[TARGET_ERROR_BYTES])
{
    const char *bare = calls_task_name(task), *qualifier = task->qualifier;
    char name[CONFIG_TEXT_BYTES];

    /* A computed qualifier may be any that the configuration has. */
    for (uint32_t i = 0; i < rules->functions.n && qualifier == NULL; i++) {
        const char *known = rules->functions.at[i].name;

        if (strncmp(known, bare, strlen(bare)) == 0 && known[strlen(bare)] == ':')
            return calls_check(rules, known, error);
    }
    if (qualifier == NULL || qualifier[0] == '\0')
        return calls_check(rules, bare, error);
    snprintf(name, sizeof name, "%s:%s", bare, qualifier);
    return calls_check(rules, name, error);
}

static void make_url(const struct function *f, struct address *a, const char *url)
{
    const char *name = f->callee.name, *host = host_of(url), *path;
    const char *colon = strchr(f->is->name, ':') == NULL ? strchr(name, ':') : NULL;
    char bare[CONFIG_TEXT_BYTES], function[3 * sizeof bare], qualifier[3 * sizeof bare];
    const size_t host_bytes = strcspn(host, "/ "), bytes = strcspn(url, " ");

    if (f->is->http[0] != '\0') {
        buffer_put(&a->url, url, bytes);
        return;
    }
    snprintf(bare, sizeof bare, "%.*s",
             (int)(colon != NULL ? (size_t)(colon - name) : strlen(name)), name);
    (void)sigv4_escape(f->is->function[0] != '\0' ? f->is->function : bare, false, function,
                       sizeof function);
    (void)sigv4_escape(colon != NULL ? colon + 1 : "", false, qualifier, sizeof qualifier);
    buffer_put(&a->url, url, bytes - (url[bytes - 1] == '/'));
    buffer_print(&a->url, INVOKE_PATH, function, colon != NULL ? "?Qualifier=" : "", qualifier);
    if (a->url.failed)
        return;
    path = buffer_text(&a->url) + (host - url) + host_bytes;
    buffer_print(&a->parts, "%.*s%c%.*s%c%s%s%c", (int)host_bytes, host, 0, (int)strcspn(path, "?"),
                 path, 0, colon != NULL ? "Qualifier=" : "", qualifier, 0);
}

/* --- connections ------------------------------------------------------------------------------ */

static void connection_free(struct connection *c)
{
    struct function *f = c->function;

    LIST_REMOVE(c, link);
    if (c->call == NULL)
        TAILQ_REMOVE(&f->all->spare, c, idle);
    transfer_abandon(&f->all->pool, &c->transfer);
    transfer_close(&c->transfer);
    free(c->call);
    secret_fini(&c->tokens);
    free(c);
    f->all->connected -= --f->connections == 0;
    f->all->pool.connections_max--;
    connection_give_back(f->config->budget);
}

static void put_aside(struct connection *c)
{
    c->used_ns = clock_monotonic_ns();
    LIST_INSERT_HEAD(&c->function->spare, c, link);
    TAILQ_INSERT_TAIL(&c->function->all->spare, c, idle);
}

/* Names may come from events, so not every function can have a connection beyond the budget. Then
 * one that has none takes the place of another function's idle one. */
static bool may_connect(struct function *f)
{
    struct connection *idle = TAILQ_FIRST(&f->all->spare);

    if (connection_take(f->config->budget, f->connections == 0 && f->all->connected < FIRSTS_MAX))
        return true;
    if (f->connections > 0 || idle == NULL)
        return false;
    connection_free(idle);
    return connection_take(f->config->budget, true);
}

static bool has_room(struct callee *callee)
{
    struct function *f = (struct function *)callee;
    const bool has_keys = role_wait_admits(f->config->role_wait, &f->provider);
    struct connection *c;

    callee_tell_keys(callee, has_keys);
    if (!has_keys || f->versions->busy == f->is->concurrency)
        return false;
    if (!LIST_EMPTY(&f->spare))
        return true;
    if (!may_connect(f))
        return false;
    c = malloc(sizeof *c);
    if (c == NULL) {
        connection_give_back(f->config->budget);
        return false;
    }
    memset(c, 0, offsetof(struct connection, answer));
    c->function = f;
    put_aside(c);
    f->all->connected += f->connections++ == 0;
    f->all->pool.connections_max++;
    return true;
}

/* The pool closes their sockets as later requests end. */
static void free_unused(struct functions *all, uint64_t now_ns)
{
    for (struct connection *c = TAILQ_FIRST(&all->spare), *next;
         c != NULL && c->used_ns + SPARE_NS < now_ns; c = next) {
        next = TAILQ_NEXT(c, idle);
        connection_free(c);
    }
}

static const char *path_of(const struct function *f, const char *secret,
                           char ret[SECRET_PATH_BYTES])
{
    return secret[0] != '\0' ? secret_path(ret, f->config->rules, secret) : NULL;
}

/* The lowest is the best. After its rest, an address gets one call at a time until it answers. */
static uint64_t rank_of(const struct address *a, uint64_t now_ns)
{
    const bool is_avoided = a->rest_ns > now_ns || (a->rest_ns != 0 && a->busy > 0);

    return is_avoided ? a->rest_ns : a->busy;
}

static bool is_last(const struct connection *c)
{
    return c->tried + 1 == 1u << c->function->addresses;
}

/* The pool keeps the sockets, so a transfer that is closed loses none. */
static void choose_address(struct function *f, struct connection *c, uint64_t now_ns)
{
    unsigned best = (unsigned)__builtin_ctz(~c->tried);

    for (unsigned i = best + 1; i < f->addresses; i++) {
        if ((c->tried >> i & 1) == 0 &&
            rank_of(&f->address[i], now_ns) < rank_of(&f->address[best], now_ns))
            best = i;
    }
    if (c->address != &f->address[best])
        transfer_close(&c->transfer);
    c->address = &f->address[best];
    c->tried |= 1u << best;
}

static int connection_open(struct function *f, struct connection *c)
{
    /* A silent host must leave time for the others. */
    const uint64_t share_ms = c->call->timeout_ns / NS_PER_MS / f->addresses + 1;
    const long connect_ms =
        is_last(c) ? CONNECT_MS : (long)(share_ms < CONNECT_SOON_MS ? share_ms : CONNECT_SOON_MS);
    char path[3][SECRET_PATH_BYTES];
    const struct transfer_options options = {
        .url = buffer_text(&c->address->url),
        .scheme = has_tls(buffer_text(&c->address->url)) ? "https" : "http",
        .ca = f->is->ca[0] != '\0' ? path_of(f, f->is->ca, path[0]) : f->config->rules->ca,
        .cert = path_of(f, f->is->cert, path[1]),
        .key = path_of(f, f->is->key, path[2]),
        .in_pool = true,
    };
    const int e = transfer_open(&c->transfer, &options);

    return e < 0 || TRANSFER_SET(&c->transfer, CONNECTTIMEOUT_MS, connect_ms) ? e : -EINVAL;
}

/* --- requests --------------------------------------------------------------------------------- */

/* Each line ends with a NUL. */
#define PUT_LINE(f, format, ...) buffer_print(&(f)->lines, format "%c", __VA_ARGS__, 0)

/* A call without the event's trace begins one, which is the same for the whole execution. */
static void put_context(struct function *f, const struct call *call)
{
    static const uint8_t none[16];
    const uint8_t *parent = call->origin->traceparent;
    const bool has_parent = memcmp(parent, none, sizeof none) != 0;
    char key[ATTEMPT_KEY_BYTES], trace[33], span[17], flags[3], json[160],
        base64[sizeof json * 4 / 3 + 4];
    int bytes;

    attempt_key(key, call->key);
    hex_put(trace, has_parent ? (const void *)parent : &call->origin->key, 16);
    hex_put(span, has_parent ? (const void *)(parent + 16) : &call->origin->key, 8);
    hex_put(flags, parent + 24, 1);
    PUT_LINE(f, "Idempotency-Key: %s", key);
    PUT_LINE(f, "traceparent: 00-%s-%s-%s", trace, span, flags);
    if (f->is->lambda[0] == '\0') {
        PUT_LINE(f, "Sluice-Function: %s", f->callee.name);
        return;
    }
    bytes = snprintf(json, sizeof json,
                     "{\"custom\":{\"idempotencyKey\":\"%s\",\"traceparent\":\"00-%s-%s-%s\"}}",
                     key, trace, span, flags);
    PUT_LINE(f, "X-Amz-Client-Context: %.*s",
             (int)text_base64_put(base64, (uint8_t *)json, (size_t)bytes), base64);
    PUT_LINE(f, "X-Amzn-Trace-Id: Root=1-%.8s-%s;Parent=%s;Sampled=%d", trace, trace + 8, span,
             parent[24] & 1);
    if (call->asynchronous)
        PUT_LINE(f, "X-Amz-Invocation-Type: %s", "Event");
}

/* Proxies and Lambda itself may change the trace headers, so only X-Amz-* are signed. */
static int add_signed_lines(struct function *f, struct connection *c, struct sigv4_request *r)
{
    struct aws_credentials keys;
    struct sigv4_lines lines;
    int e = aws_credentials_get(&f->provider, f->config->stop, &keys, c->transfer.why,
                                sizeof c->transfer.why);

    if (e < 0)
        return e;
    c->has_overdue_keys = keys.is_overdue;
    buffer_put(&c->tokens, keys.token, strlen(keys.token) + 1);
    c->transfer.lines_failed |= c->tokens.failed;
    r->service = "lambda";
    r->region = f->is->region;
    r->method = "POST";
    r->host = c->address->parts.at;
    r->path = r->host + strlen(r->host) + 1;
    r->query = r->path + strlen(r->path) + 1;
    r->body = c->call->payload;
    r->body_bytes = c->call->bytes;
    e = sigv4_sign(r, &(struct sigv4_credentials){ keys.key_id, keys.secret, keys.token },
                   (int64_t)(clock_unix_ns() / NS_PER_S), &lines);
    explicit_bzero(keys.secret, sizeof keys.secret);
    if (e < 0)
        return text_fail(c->transfer.why, sizeof c->transfer.why, e,
                         "the call cannot be signed: %s", strerror(-e));
    for (unsigned i = 0; i < lines.n; i++)
        transfer_add_line(&c->transfer, lines.line[i]);
    return 0;
}

static int add_lines(struct function *f, struct connection *c)
{
    const bool signs = f->is->region[0] != '\0';
    struct sigv4_request signed_request = { .service = NULL };
    unsigned n = 0;

    transfer_clear_lines(&c->transfer);
    buffer_reset(&f->lines);
    PUT_LINE(f, "Content-Type: %s", "application/json");
    PUT_LINE(f, "Sluice-Rule: %s", f->config->rule);
    PUT_LINE(f, "Sluice-Attempt: %u", c->call->attempt);
    put_context(f, c->call);
    if (f->is->token_header[0] != '\0')
        PUT_LINE(f, "%s: %s", f->is->token_header, f->token.at);
    else if (f->is->token[0] != '\0')
        PUT_LINE(f, "Authorization: Bearer %s", f->token.at);
    buffer_reset(&c->tokens);
    if (f->token.bytes > 0)
        buffer_put(&c->tokens, f->token.at, f->token.bytes + 1);
    c->transfer.lines_failed = f->lines.failed || c->tokens.failed;
    for (size_t at = 0; at < f->lines.bytes && !f->lines.failed;
         at += strlen(f->lines.at + at) + 1) {
        if (signs && strncmp(f->lines.at + at, "X-Amz-", 6) == 0)
            signed_request.headers[n++] = f->lines.at + at;
        else
            transfer_add_line(&c->transfer, f->lines.at + at);
    }
    return signs ? add_signed_lines(f, c, &signed_request) : 0;
}

static void end(struct connection *c, const struct function_answer *answer)
{
    struct call *call = c->call;

    c->call = NULL;
    LIST_REMOVE(c, link);
    put_aside(c);
    c->function->versions->busy--;
    call_end(call, answer);
}

static void send_to_next(struct function *f, struct connection *c, uint64_t now_ns)
{
    const struct call *call = c->call;
    int e = 0;

    static_assert(sizeof c->transfer.why >= TARGET_ERROR_BYTES, "it takes a sentence");
    choose_address(f, c, now_ns);
    c->request = (struct transfer_request){ .wait.deadline_ns = call->since_ns + call->timeout_ns,
                                            .method = "POST",
                                            .body = call->payload,
                                            .body_bytes = call->bytes,
                                            .answer = c->answer,
                                            .answer_room = sizeof c->answer,
                                            .answer_bytes_max = sizeof c->answer };
    if (call->since_ns >= f->check_ns) {
        free_unused(f->all, call->since_ns);
        e = check(f->is, f->config->rules, &f->token, c->transfer.why);
        f->check_ns = e == 0 ? call->since_ns + CHECK_NS : 0;
    }
    if (e < 0 || connection_open(f, c) < 0 || add_lines(f, c) < 0 ||
        transfer_start(&f->all->pool, &c->transfer, &c->request) < 0) {
        const struct function_answer lost =
            function_answer_lost(FUNCTION_CLIENT_ERROR, c->transfer.why);

        end(c, &lost);
        return;
    }
    c->address->busy++;
}

static void function_send(struct callee *callee, struct call *call)
{
    struct function *f = (struct function *)callee;
    struct connection *c = LIST_FIRST(&f->spare);

    LIST_REMOVE(c, link);
    LIST_INSERT_HEAD(&f->busy, c, link);
    TAILQ_REMOVE(&f->all->spare, c, idle);
    f->versions->busy++;
    c->call = call;
    c->tried = 0;
    send_to_next(f, c, call->since_ns);
}

/* --- answers ---------------------------------------------------------------------------------- */

/* Overwrites each piece of the tokens that lies between two of these separators. */
static void hide_pieces(struct connection *c, const char *separators)
{
    char *const end = c->answer + c->request.answer_bytes;

    for (size_t from = 0, n; from < c->tokens.bytes; from += n + 1) {
        const char *piece = c->tokens.at + from;

        n = strcspn(piece, separators);
        for (char *at = c->answer;
             n >= PIECE_BYTES_MIN && (at = memmem(at, (size_t)(end - at), piece, n)) != NULL;
             at += n)
            memset(at, '*', n);
    }
}

/* An answer may repeat the request's headers, and traces keep it. An error may have escaped the
 * signs of base64, as JSON, HTML and URLs do. */
static void hide_tokens(struct connection *c, bool is_error)
{
    hide_pieces(c, "");
    if (is_error)
        hide_pieces(c, "/+=");
}

static struct function_answer answer_of(struct function *f, struct connection *c)
{
    const struct transfer *x = &c->transfer;
    const bool is_good = c->request.status / 100 == 2;
    const int64_t pause_s = is_good ? 0 : transfer_retry_after_s(x);
    const struct function_reply reply = {
        .of_lambda = f->is->lambda[0] != '\0',
        .has_retry_after = pause_s > 0,
        .status = c->request.status,
        .function_error = transfer_header(x, "X-Amz-Function-Error"),
        .error_type = is_good ? NULL : transfer_header(x, "X-Amzn-ErrorType"),
        .body = c->answer,
        .bytes = c->request.answer_bytes,
    };
    struct function_answer a;

    hide_tokens(c, !is_good || reply.function_error != NULL);
    a = function_answer_read(&reply);
    a.retry_after_ms =
        (uint32_t)(pause_s < RETRY_AFTER_MS_MAX / 1000 ? pause_s * 1000 : RETRY_AFTER_MS_MAX);
    if (a.result >= FUNCTION_REFUSED && a.bytes == 0)
        a.bytes = (size_t)snprintf(c->answer, sizeof c->answer,
                                   "the server answered with HTTP status %ld", reply.status);
    if (reply.status == 403 && f->is->region[0] != '\0')
        aws_credentials_refused(&f->provider);
    if (reply.status == 403 && c->has_overdue_keys) { /* the call waits for better ones */
        a.result = FUNCTION_FAILED;
        a.blame = BLAME_OUTAGE;
    }
    return a;
}

/* Is the failure one of the server, rather than of the function? After a cut connection, a 502 or a
 * 503, the call may have run, as it may before any crash: its key stays the same. After a 504 it
 * probably still runs, so the task's Retry decides. */
static bool may_go_elsewhere(long status)
{
    return status == 0 || status == 401 || status == 403 || status == 404 || status == 429 ||
           status == 502 || status == 503;
}

void function_take(struct transfer *x, int result)
{
    struct connection *c = (struct connection *)x;
    const uint64_t now_ns = clock_monotonic_ns();
    const bool is_late = result == -ETIMEDOUT && c->request.sent > 0;
    uint64_t rest_ns = result == -ETIMEDOUT || c->request.status == 504 ? REST_LONG_NS : REST_NS;
    struct function_answer a;

    if (result == 0) {
        a = answer_of(c->function, c);
    } else if (result == -EFBIG) {
        a = function_answer_lost("States.DataLimitExceeded",
                                 "the function's answer has more than 256 KiB");
        a.result = FUNCTION_REFUSED;
    } else if (is_late) {
        snprintf(x->why, sizeof x->why, "the function did not answer within %g s",
                 (double)c->call->timeout_ns / 1e9);
        a = function_answer_lost("States.Timeout", x->why);
        a.blame = BLAME_SILENCE;
    } else {
        a = function_answer_lost(FUNCTION_CLIENT_ERROR, x->why);
        a.blame = c->request.sent > 0 ? BLAME_SILENCE : BLAME_OUTAGE;
    }
    if (a.retry_after_ms * NS_PER_MS > rest_ns)
        rest_ns = a.retry_after_ms * NS_PER_MS;
    c->address->busy--;
    c->address->rest_ns = a.result == FUNCTION_FAILED ? now_ns + rest_ns : 0;
    if (a.result != FUNCTION_FAILED || is_late || !may_go_elsewhere(c->request.status) ||
        is_last(c) || c->call->asl == NULL || now_ns >= c->request.wait.deadline_ns) {
        end(c, &a);
        return;
    }
    c->function->callee.counts->count[FUNCTION_FAILOVERS]++;
    send_to_next(c->function, c, now_ns);
}

/* --- opening and closing ---------------------------------------------------------------------- */

/* Returns NULL without memory. */
static struct versions *versions_of(struct function *f)
{
    const size_t bytes = strcspn(f->callee.name, ":");
    struct versions *v = LIST_FIRST(&f->all->versions);

    while (v != NULL && (v->is != f->is || strncmp(v->name, f->callee.name, bytes) != 0 ||
                         v->name[bytes] != '\0'))
        v = LIST_NEXT(v, link);
    if (v == NULL && (v = calloc(1, sizeof *v + bytes + 1)) != NULL) {
        v->is = f->is;
        memcpy(v->name, f->callee.name, bytes);
        LIST_INSERT_HEAD(&f->all->versions, v, link);
    }
    if (v != NULL)
        v->references++;
    return v;
}

static void connections_free(struct connection *first)
{
    for (struct connection *c = first, *next; c != NULL; c = next) {
        next = LIST_NEXT(c, link);
        connection_free(c);
    }
}

static void function_close(struct callee *callee)
{
    struct function *f = (struct function *)callee;

    connections_free(LIST_FIRST(&f->busy));
    connections_free(LIST_FIRST(&f->spare));
    if (f->versions != NULL && --f->versions->references == 0) {
        LIST_REMOVE(f->versions, link);
        free(f->versions);
    }
    for (uint32_t i = 0; i < f->addresses; i++) {
        buffer_fini(&f->address[i].url);
        buffer_fini(&f->address[i].parts);
    }
    secret_fini(&f->token);
    secret_fini(&f->lines);
    explicit_bzero(&f->provider, sizeof f->provider);
    free(f);
}

int function_open(struct callee **ret, const struct calls_config *config, struct functions *all,
                  const char *name, char error[TARGET_ERROR_BYTES])
{
    static const struct callee_driver driver = { has_room, function_send, function_close };
    const struct config_function *is;
    struct function *f;
    bool failed = false;

    if (find(&is, config->rules, name, error) < 0)
        return -ENOENT;
    f = calloc(1, sizeof *f);
    if (f == NULL)
        return text_fail(error, TARGET_ERROR_BYTES, -ENOMEM, "the node has no memory for a call");
    f->callee.driver = &driver;
    snprintf(f->callee.name, sizeof f->callee.name, "%s", name);
    f->callee.breaker_config = config->breaker;
    f->callee.timeout_ns = is->timeout_ms * NS_PER_MS;
    f->config = config;
    f->is = is;
    f->all = all;
    f->versions = versions_of(f);
    f->provider.role = is->role;
    f->provider.region = is->region;
    f->provider.file = path_of(f, is->credentials, f->credentials_file);
    f->provider.profile = is->profile;
    for (const char *url = url_of(is); url != NULL; url = next_url(url)) {
        struct address *a = &f->address[f->addresses++];

        make_url(f, a, url);
        failed |= a->url.failed || a->parts.failed;
    }
    if (f->versions == NULL || failed) {
        function_close(&f->callee);
        return text_fail(error, TARGET_ERROR_BYTES, -ENOMEM, "the node has no memory for a call");
    }
    *ret = &f->callee;
    return 0;
}
