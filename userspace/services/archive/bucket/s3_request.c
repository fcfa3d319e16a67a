/*
 * s3_request.c - signs a request to a store like S3, sends it, and decides whether to try again.
 */
#include "archive/bucket/s3_request.h"

#include <assert.h>
#include <openssl/evp.h>
#include <poll.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/job/job.h"
#include "base/text.h"
#include "net/auth/sigv4.h"
#include "net/transfer.h"

#define SILENCE_S       10L
#define BYTES_PER_S_MIN (64u << 10) /* a slower transfer runs into its deadline */
#define DEADLINE_S      60u         /* beside the time for its bytes */
#define BACKOFF_MS      100u        /* doubles with each attempt */
#define BACKOFF_MS_MAX  5000u
#define STEP_MS         50u
#define CLOCK_OFF_S_MAX 900 /* as S3 has it */
#define ERROR_BYTES     8192u

struct s3_connection {
    struct transfer transfer;
    struct s3_connection *next;
    struct aws_credentials keys;
    struct sigv4_lines lines;
    char small[ERROR_BYTES]; /* gets the answer if the request has no room for an error */
};

/* Of one call. */
struct exchange {
    struct bucket *b;
    struct bucket_call *c;
    struct s3_request *r;
    struct s3_connection *connection;
    char path[4096];
    char body_hash[SIGV4_HASH_BYTES];
    char why[BUCKET_WHY_BYTES];
    char why_old[AWS_WHY_BYTES]; /* why there are no better keys than the connection's */
    bool is_passing;             /* the last failure */
};

#define FAIL(x, passing, code, ...)                                                                \
    ((x)->is_passing = (passing), text_fail((x)->why, sizeof(x)->why, code, __VA_ARGS__))

void s3_close(struct bucket *b)
{
    for (struct s3_connection *next; b->s3 != NULL && b->s3->idle != NULL; b->s3->idle = next) {
        next = b->s3->idle->next;
        transfer_close(&b->s3->idle->transfer);
        free(b->s3->idle);
    }
    free(b->s3);
}

void s3_add_parameter(struct s3_request *r, const char *name, const char *value)
{
    size_t n = strlen(r->query);
    int e;

    n += (size_t)snprintf(r->query + n, sizeof r->query - n, "%s%s=", n > 0 ? "&" : "", name);
    e = sigv4_escape(value, false, r->query + n, sizeof r->query - n);
    assert(e == 0);
}

void s3_add_header(struct s3_request *r, const char *format, ...)
{
    va_list args;

    assert(r->headers < S3_HEADERS_MAX);
    va_start(args, format);
    vsnprintf(r->header[r->headers++], sizeof r->header[0], format, args);
    va_end(args);
}

static bool is_stopped(const struct bucket_call *c)
{
    return c->stop != NULL && atomic_load(c->stop);
}

/* Some stores check only the MD5, and some only the SHA-256. Object Lock requires the MD5. */
static int body_hash(struct exchange *x)
{
    const struct s3_request *r = x->r;
    uint8_t md5[16];
    char text[25] = "";

    if (EVP_Digest(r->body, r->body_bytes, md5, NULL, EVP_md5(), NULL) != 1 ||
        !sigv4_hash(r->body, r->body_bytes, x->body_hash))
        return FAIL(x, false, -ENOMEM, "OpenSSL cannot compute MD5 and SHA-256");
    text_base64_put(text, md5, sizeof md5);
    s3_add_header(x->r, "Content-MD5: %s", text);
    s3_add_header(x->r, "Content-Type: application/octet-stream");
    return 0;
}

/* By how many seconds our clock is ahead of the store's; 0 if it does not say. */
static long long clock_ahead_s(const struct transfer *t)
{
    const char *date = transfer_header(t, "Date");
    struct tm tm = { 0 };

    if (date == NULL || strptime(date, "%a, %d %b %Y %H:%M:%S", &tm) == NULL)
        return 0;
    return (long long)(clock_unix_ns() / NS_PER_S) - timegm(&tm);
}

static int denial(struct exchange *x, const char *said)
{
    const char *code = x->r->error.code;
    const bool is_old = x->connection->keys.is_overdue;
    const long long ahead_s = clock_ahead_s(&x->connection->transfer);

    if (llabs(ahead_s) >= CLOCK_OFF_S_MAX || strcmp(code, "RequestTimeTooSkewed") == 0)
        return FAIL(x, false, -EACCES,
                    "this machine's clock is %lld minutes %s the store's, which therefore refuses "
                    "the signature: set the clock",
                    (llabs(ahead_s) + 30) / 60, ahead_s > 0 ? "ahead of" : "behind");
    aws_credentials_refused(&x->b->s3->provider);
    return FAIL(x, strstr(code, "Token") != NULL || strcmp(code, "InvalidAccessKeyId") == 0,
                -EACCES, "%s%s%s", said, is_old ? "; the keys are old, because " : "",
                is_old ? x->why_old : "");
}

static int refusal(struct exchange *x)
{
    const struct s3_request *r = x->r;
    const char *code = r->error.code;
    const char *region = transfer_header(&x->connection->transfer, "x-amz-bucket-region");
    char said[300], name[BUCKET_VERSION_BYTES];

    snprintf(said, sizeof said, "the store answers %ld%s%s%s%s", r->status, code[0] ? " " : "",
             code, r->error.message[0] ? ": " : "", r->error.message);
    if (strcmp(code, "InvalidObjectState") == 0)
        return FAIL(x, false, -ENOMEDIUM,
                    "its storage class is offline, so it must be thawed first: %s",
                    x->c->has_no_node ? "run `aws s3api restore-object` for it, and repeat the "
                                        "command when the store has finished"
                                      : "run `sluice archive fetch`");
    if (region != NULL && s3_version_read(region, name) == 0 &&
        strcmp(name, x->b->config.region) != 0 && (r->status == 400 || r->status / 100 == 3))
        return FAIL(x, false, -EINVAL, "the bucket is in the region %s: set archive.region", name);
    if (r->status == 401 || r->status == 403 || strstr(code, "Token") != NULL)
        return denial(x, said);
    if (strcmp(code, "NoSuchBucket") == 0)
        return FAIL(x, false, -ENODEV, "there is no such bucket at %s", x->b->s3->origin);
    /* A proxy's 404 says nothing about the object. */
    if (r->status == 404 && (code[0] != '\0' || strcmp(r->method, "HEAD") == 0))
        return FAIL(x, false, -ENOENT, "it does not exist");
    if (r->status == 412)
        return FAIL(x, false, -EEXIST, "it exists already");
    if (r->status == 416)
        return FAIL(x, false, -EILSEQ, "it is truncated");
    if (strcmp(code, "RequestTimeout") == 0 || strstr(code, "Digest") != NULL ||
        strstr(code, "SHA256Mismatch") != NULL || strcmp(code, "IncompleteBody") == 0)
        return FAIL(x, true, -EIO, "%s", said);
    if (r->status == 400 || r->status == 405 || r->status == 501)
        return FAIL(x, false, -ENOTSUP, "%s", said);
    return FAIL(x, strcmp(code, "RestoreAlreadyInProgress") != 0, -EIO, "%s", said);
}

static int sign(struct exchange *x)
{
    struct s3 *s = x->b->s3;
    struct s3_connection *k = x->connection;
    const struct sigv4_credentials keys = { k->keys.key_id, k->keys.secret, k->keys.token };
    struct sigv4_request request = {
        .service = "s3",
        .region = x->b->config.region,
        .method = x->r->method,
        .host = s->host,
        .path = x->path,
        .query = x->r->query[0] != '\0' ? x->r->query : NULL,
        .body = "",
        .body_hash = x->r->body != NULL ? x->body_hash : NULL,
    };
    char url[sizeof s->origin + sizeof x->path + sizeof x->r->query];

    snprintf(url, sizeof url, "%s%s%s%s", s->origin, x->path, request.query != NULL ? "?" : "",
             x->r->query);
    if (aws_credentials_get(&s->provider, x->c->stop, &k->keys, x->why_old, sizeof x->why_old) < 0)
        return FAIL(x, false, -EACCES, "%s", x->why_old);
    for (unsigned i = 0; i < x->r->headers; i++)
        request.headers[i] = x->r->header[i];
    if (sigv4_sign(&request, &keys, (int64_t)(clock_unix_ns() / NS_PER_S), &k->lines) < 0 ||
        !TRANSFER_SET(&k->transfer, CURLU, NULL) || !TRANSFER_SET(&k->transfer, URL, url))
        return FAIL(x, false, -EINVAL, "the request cannot be signed");
    for (unsigned i = 0; i < k->lines.n; i++)
        transfer_add_line(&k->transfer, k->lines.line[i]);
    return 0;
}

/* Bytes that are sent again are no progress. */
static int attempt(struct exchange *x, bool is_first)
{
    struct s3_request *r = x->r;
    struct transfer *t = r->transfer = &x->connection->transfer;
    const bool is_small = r->answer_room < ERROR_BYTES;
    const uint64_t bytes = r->answer_room + r->body_bytes;
    struct transfer_request request = {
        .wait = { clock_monotonic_ns() + (DEADLINE_S + bytes / BYTES_PER_S_MIN) * NS_PER_S,
                  .stop = x->c->stop, .on_bytes = is_first ? job_beat : NULL },
        .method = r->method,
        .body = r->body,
        .body_bytes = r->body_bytes,
        .answer = is_small ? x->connection->small : r->answer,
        .answer_room = is_small ? ERROR_BYTES : r->answer_room,
        .answer_bytes_max = is_small ? ERROR_BYTES : r->answer_room,
    };
    int e = sign(x);

    if (e < 0)
        return e;
    e = transfer_http(t, &request);
    r->status = request.status;
    r->answer_bytes = request.answer_bytes;
    r->error = (struct s3_error){ 0 };
    /* S3 can report an error in the body of a 200, but an object may have any content. */
    if (r->status >= 300 || r->answer == NULL)
        (void)s3_error_read(request.answer, request.answer_bytes, &r->error);
    if (r->status >= 300 || r->error.code[0] != '\0')
        return refusal(x);
    if (e < 0 && e != -EFBIG)
        return FAIL(x, true, e, "%s: %s", x->b->s3->host, t->why);
    if (e == 0 && is_small && r->answer != NULL && r->answer_bytes <= r->answer_room)
        memcpy(r->answer, request.answer, r->answer_bytes);
    if (e < 0 || r->status < 200 || (r->answer != NULL && r->answer_bytes > r->answer_room) ||
        (r->check != NULL && (e = r->check(r)) == -EBADMSG))
        return FAIL(x, true, -EBADMSG, "the answer of %s is not what S3 would send",
                    x->b->s3->host);
    return e == -EILSEQ ? FAIL(x, false, e, "it is truncated") : e;
}

static int attempts(struct exchange *x)
{
    const unsigned attempts_max = x->c->attempts != 0 ? x->c->attempts : BUCKET_ATTEMPTS;

    for (unsigned n = 1, ms = BACKOFF_MS;; n++, ms = ms < BACKOFF_MS_MAX / 2 ? 2 * ms : ms) {
        const int e = is_stopped(x->c) ? -ECANCELED : attempt(x, n == 1);

        if (e < 0 && is_stopped(x->c))
            return FAIL(x, false, -ECANCELED, "it was stopped");
        if (e == 0 || !x->is_passing || n == attempts_max)
            return e;
        for (unsigned left = ms + arc4random_uniform(ms); left >= STEP_MS && !is_stopped(x->c);
             left -= STEP_MS)
            (void)poll(NULL, 0, STEP_MS);
    }
}

static int connection_get(struct exchange *x)
{
    struct s3 *s = x->b->s3;
    const struct transfer_options options = {
        .url = s->origin,
        .scheme = s->origin[4] == 's' ? "https" : "http",
        .proxy = !s->is_local,
        .connect_ms = SILENCE_S * 1000,
        .ca = x->b->config.ca[0] != '\0' ? x->b->config.ca : getenv("AWS_CA_BUNDLE"),
    };
    struct transfer *t;

    pthread_mutex_lock(&s->lock);
    x->connection = s->idle;
    s->idle = s->idle != NULL ? s->idle->next : NULL;
    pthread_mutex_unlock(&s->lock);
    if (x->connection == NULL && (x->connection = calloc(1, sizeof *x->connection)) == NULL)
        return FAIL(x, false, -ENOMEM, "there is no memory");
    t = &x->connection->transfer;
    if (transfer_open(t, &options) < 0 || !TRANSFER_SET(t, LOW_SPEED_LIMIT, 1L) ||
        !TRANSFER_SET(t, LOW_SPEED_TIME, SILENCE_S) || !TRANSFER_SET(t, BUFFERSIZE, 256L << 10))
        return FAIL(x, false, -EINVAL, "%s", t->why);
    return 0;
}

int s3_run(struct bucket *b, struct bucket_call *c, struct s3_request *r)
{
    struct exchange x = { .b = b, .c = c, .r = r };
    struct s3 *s = b->s3;
    char path[sizeof s->path + sizeof s->prefix + BUCKET_NAME_BYTES];
    int e;

    static_assert(sizeof x.path >= 3 * sizeof path, "each byte may be escaped");
    snprintf(path, sizeof path, "%s%s%s", s->path, r->name != NULL ? s->prefix : "",
             r->name != NULL ? r->name : "");
    (void)sigv4_escape(path, true, x.path, sizeof x.path);
    e = r->body != NULL ? body_hash(&x) : 0;
    e = e ?: connection_get(&x);
    e = e ?: attempts(&x);
    if (x.connection != NULL) {
        pthread_mutex_lock(&s->lock);
        x.connection->next = s->idle;
        s->idle = x.connection;
        pthread_mutex_unlock(&s->lock);
    }
    return e < 0 ? BUCKET_FAIL(c, e, "cannot %s %s%s%s: %s", r->verb, b->config.url,
                               r->name != NULL ? "/" : "", r->name != NULL ? r->name : "", x.why)
                 : 0;
}
