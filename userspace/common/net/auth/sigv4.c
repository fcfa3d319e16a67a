/*
 * sigv4.c - the canonical form of a request, and the signer and the verifier that share it.
 *
 * The canonical request is never written out: its parts go straight into the hash.
 */
#include "net/auth/sigv4.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <openssl/evp.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "base/clock.h"
#include "base/hex.h"
#include "base/text.h"
#include "net/http/http_query.h"

#define ALGORITHM  "AWS4-HMAC-SHA256"
#define SCOPE_END  "aws4_request"
#define DATE_BYTES 8u

static struct http_text text_of(const char *s)
{
    return (struct http_text){ s, s ? strlen(s) : 0 };
}

/* Takes from `rest` what stands before the next separator, without the spaces around it. */
static struct http_text cut(struct http_text *rest, char separator)
{
    const char *end = rest->bytes > 0 ? memchr(rest->at, separator, rest->bytes) : NULL;
    struct http_text t = { rest->at, end != NULL ? (size_t)(end - rest->at) : rest->bytes };

    rest->at += t.bytes + (end != NULL);
    rest->bytes -= t.bytes + (end != NULL);
    for (; t.bytes > 0 && isspace((uint8_t)t.at[0]); t.bytes--)
        t.at++;
    while (t.bytes > 0 && isspace((uint8_t)t.at[t.bytes - 1]))
        t.bytes--;
    return t;
}

static int order(struct http_text a, struct http_text b)
{
    const int by_bytes = memcmp(a.at, b.at, a.bytes < b.bytes ? a.bytes : b.bytes);

    return by_bytes != 0 ? by_bytes : (a.bytes > b.bytes) - (a.bytes < b.bytes);
}

static size_t escape(char c, bool is_path, char ret[4])
{
    ret[0] = c;
    if (isalnum((uint8_t)c) || (c != '\0' && strchr("-._~", c) != NULL) || (is_path && c == '/'))
        return 1;
    return (size_t)snprintf(ret, 4, "%%%02X", (uint8_t)c);
}

int sigv4_escape(const char *text, bool is_path, char *ret, size_t bytes)
{
    size_t n = 0;

    assert(bytes > 0);
    for (; *text != '\0'; text++) {
        char one[4];
        const size_t length = escape(*text, is_path, one);

        if (n + length >= bytes)
            return -E2BIG;
        memcpy(ret + n, one, length);
        n += length;
    }
    ret[n] = '\0';
    return 0;
}

/* OpenSSL uses the processor's instructions, which counts for bodies. For the short texts below,
 * libsodium has the advantage that it allocates nothing and cannot fail. */
bool sigv4_hash(const void *body, size_t bytes, char ret[SIGV4_HASH_BYTES])
{
    uint8_t digest[32];

    if (EVP_Digest(body, bytes, digest, NULL, EVP_sha256(), NULL) != 1)
        return false;
    hex_put(ret, digest, sizeof digest);
    return true;
}

void sigv4_time_put(char ret[SIGV4_TIME_BYTES], int64_t s)
{
    struct tm t;
    const size_t n =
        strftime(ret, SIGV4_TIME_BYTES, "%Y%m%dT%H%M%SZ", gmtime_r(&(time_t){ s }, &t));

    assert(n == SIGV4_TIME_BYTES - 1);
}

/* --- the canonical form ---------------------------------------------------------------------- */

static void add(crypto_hash_sha256_state *h, struct http_text t, const char *then)
{
    crypto_hash_sha256_update(h, (const uint8_t *)t.at, t.bytes);
    crypto_hash_sha256_update(h, (const uint8_t *)then, strlen(then));
}

/* S3 signs the path as it is sent. The other services escape it a second time. */
static void path_add(crypto_hash_sha256_state *h, const struct sigv4_covered *c)
{
    char one[4] = "";

    if (http_text_is(c->service, "s3")) {
        add(h, c->path, "");
        return;
    }
    for (size_t i = 0; i < c->path.bytes; i++)
        add(h, (struct http_text){ one, escape(c->path.at[i], true, one) }, "");
}

static int parameter_order(const void *a, const void *b)
{
    const struct http_text *x = a, *y = b;

    return order(x[0], y[0]) ?: order(x[1], y[1]);
}

static bool query_add(crypto_hash_sha256_state *h, struct http_text rest)
{
    struct http_text p[SIGV4_PARAMETERS_MAX + 1][2];
    unsigned n = 0;

    while (http_query_next(&rest, &p[n][0], &p[n][1])) {
        if (n++ == SIGV4_PARAMETERS_MAX)
            return false;
    }
    qsort(p, n, sizeof p[0], parameter_order);
    for (unsigned i = 0; i < n; i++) {
        add(h, p[i][0], "=");
        add(h, p[i][1], i + 1 < n ? "&" : "");
    }
    return true;
}

/* The first header of this name from `from` on, or c->headers. */
static unsigned header_find(const struct sigv4_covered *c, struct http_text name, unsigned from)
{
    while (from < c->headers && (c->name[from].bytes != name.bytes ||
                                 strncasecmp(c->name[from].at, name.at, name.bytes) != 0))
        from++;
    return from;
}

/* Each run of blanks counts as one space. */
static void value_add(crypto_hash_sha256_state *h, struct http_text v, const char *then)
{
    size_t word = 0;

    for (size_t i = 0; i < v.bytes; i++) {
        if (!isblank((uint8_t)v.at[i]))
            continue;
        if (i > word)
            add(h, (struct http_text){ v.at + word, i - word }, " ");
        word = i + 1;
    }
    add(h, (struct http_text){ v.at + word, v.bytes - word }, then);
}

static void headers_add(crypto_hash_sha256_state *h, const struct sigv4_covered *c)
{
    for (struct http_text rest = c->names; rest.bytes > 0;) {
        const struct http_text name = cut(&rest, ';');

        add(h, name, ":");
        for (unsigned i = header_find(c, name, 0), next; i < c->headers; i = next) {
            next = header_find(c, name, i + 1);
            value_add(h, c->value[i], next < c->headers ? "," : "\n");
        }
    }
}

/* ret may be the key. */
static void hmac(const void *key, size_t key_bytes, struct http_text t, uint8_t ret[32])
{
    crypto_auth_hmacsha256_state h;

    crypto_auth_hmacsha256_init(&h, key, key_bytes);
    crypto_auth_hmacsha256_update(&h, (const uint8_t *)t.at, t.bytes);
    crypto_auth_hmacsha256_final(&h, ret);
}

/* Returns false if something is past its limit. */
static bool signature_make(const struct sigv4_covered *c, const char *secret, const char *body_hash,
                           uint8_t ret[32])
{
    char hash[SIGV4_HASH_BYTES], to_sign[384], key[sizeof "AWS4" + SIGV4_SECRET_BYTES_MAX];
    crypto_hash_sha256_state h;
    int n;

    assert(c->time.bytes == SIGV4_TIME_BYTES - 1);
    crypto_hash_sha256_init(&h);
    add(&h, c->method, "\n");
    path_add(&h, c);
    add(&h, text_of("\n"), "");
    if (!query_add(&h, c->query))
        return false;
    add(&h, text_of("\n"), "");
    headers_add(&h, c);
    add(&h, text_of("\n"), "");
    add(&h, c->names, "\n");
    add(&h, text_of(body_hash), "");
    crypto_hash_sha256_final(&h, ret);
    n = snprintf(to_sign, sizeof to_sign, ALGORITHM "\n%.16s\n%.8s/%.*s/%.*s/" SCOPE_END "\n%s",
                 c->time.at, c->time.at, (int)c->region.bytes, c->region.at, (int)c->service.bytes,
                 c->service.at, hex_put(hash, ret, 32));
    if ((size_t)n >= sizeof to_sign || strlen(secret) > SIGV4_SECRET_BYTES_MAX)
        return false;
    n = snprintf(key, sizeof key, "AWS4%s", secret);
    hmac(key, (size_t)n, (struct http_text){ c->time.at, DATE_BYTES }, ret);
    sodium_memzero(key, sizeof key);
    hmac(ret, 32, c->region, ret);
    hmac(ret, 32, c->service, ret);
    hmac(ret, 32, text_of(SCOPE_END), ret);
    hmac(ret, 32, text_of(to_sign), ret);
    return true;
}

static void header_take(struct sigv4_covered *c, struct http_text line)
{
    assert(c->headers < HTTP_HEADERS_MAX);
    c->name[c->headers] = cut(&line, ':');
    c->value[c->headers++] = cut(&line, '\n');
}

/* --- signing --------------------------------------------------------------------------------- */

__attribute__((format(printf, 3, 4))) static bool line_add(struct sigv4_lines *l, size_t *used,
                                                           const char *format, ...)
{
    va_list arguments;
    size_t n;

    assert(l->n < sizeof l->line / sizeof l->line[0]);
    va_start(arguments, format);
    n = (size_t)vsnprintf(l->text + *used, sizeof l->text - *used, format, arguments);
    va_end(arguments);
    if (n + 1 >= sizeof l->text - *used)
        return false;
    l->line[l->n++] = l->text + *used;
    *used += n + 1;
    return true;
}

static bool line_is_good(const char *line)
{
    for (const char *at = line; *at != '\0'; at++) {
        if (iscntrl((uint8_t)*at) && *at != '\t')
            return false;
    }
    return line[0] != ':' && strchr(line, ':') != NULL;
}

/* By name, in lower case. */
static int line_order(const void *a, const void *b)
{
    const char *x = *(const char *const *)a, *y = *(const char *const *)b;
    const size_t m = strcspn(x, ":"), n = strcspn(y, ":");

    return strncasecmp(x, y, m < n ? m : n) ?: (m > n) - (m < n);
}

static int headers_take(struct sigv4_covered *c, struct sigv4_lines *l, char *names, size_t bytes)
{
    size_t n = 0;

    qsort(l->line, l->n, sizeof l->line[0], line_order);
    for (unsigned i = 0; i < l->n; i++) {
        if (!line_is_good(l->line[i]))
            return -EINVAL;
        header_take(c, text_of(l->line[i]));
        if (n + c->name[i].bytes >= bytes)
            return -E2BIG;
        for (size_t k = 0; k < c->name[i].bytes; k++)
            names[n++] = (char)tolower((uint8_t)c->name[i].at[k]);
        names[n++] = ';';
    }
    c->names = (struct http_text){ names, n - 1 };
    return 0;
}

int sigv4_sign(const struct sigv4_request *r, const struct sigv4_credentials *c, int64_t now_s,
               struct sigv4_lines *ret)
{
    char time[SIGV4_TIME_BYTES], hex[SIGV4_HASH_BYTES], names[1024];
    const char *body_hash = r->body_hash != NULL ? r->body_hash : hex;
    struct sigv4_covered covered = { .method = text_of(r->method),
                                     .path = text_of(r->path),
                                     .query = text_of(r->query),
                                     .time = { time, sizeof time - 1 },
                                     .region = text_of(r->region),
                                     .service = text_of(r->service) };
    uint8_t signature[32];
    size_t used = 0;
    int e;

    if (r->body_hash == NULL && !sigv4_hash(r->body, r->body_bytes, hex))
        return -ENOMEM;
    sigv4_time_put(time, now_s);
    for (ret->n = 0; ret->n < SIGV4_HEADERS_MAX && r->headers[ret->n] != NULL; ret->n++)
        ret->line[ret->n] = r->headers[ret->n];
    if (!line_add(ret, &used, "Host: %s", r->host) ||
        !line_add(ret, &used, "X-Amz-Date: %s", time) ||
        (strcmp(r->service, "s3") == 0 &&
         !line_add(ret, &used, "X-Amz-Content-Sha256: %s", body_hash)) ||
        (text_of(c->session_token).bytes > 0 &&
         !line_add(ret, &used, "X-Amz-Security-Token: %s", c->session_token)))
        return -E2BIG;
    e = headers_take(&covered, ret, names, sizeof names);
    if (e < 0)
        return e;
    if (!signature_make(&covered, c->secret, body_hash, signature) ||
        !line_add(ret, &used,
                  "Authorization: " ALGORITHM " Credential=%s/%.8s/%s/%s/" SCOPE_END
                  ", SignedHeaders=%.*s, Signature=%s",
                  c->key_id, time, r->region, r->service, (int)covered.names.bytes, names,
                  hex_put(hex, signature, sizeof signature)))
        return -E2BIG;
    return line_is_good(ret->line[ret->n - 1]) ? 0 : -EINVAL;
}

/* --- verifying ------------------------------------------------------------------------------- */

static bool time_read(struct sigv4_received *s)
{
    struct sigv4_covered *c = &s->covered;
    const unsigned i = header_find(c, text_of("x-amz-date"), 0);
    char rfc3339[32];
    const char *t;
    uint64_t ns;

    if (i == c->headers || c->value[i].bytes != SIGV4_TIME_BYTES - 1)
        return false;
    c->time = c->value[i];
    t = c->time.at;
    snprintf(rfc3339, sizeof rfc3339, "%.4s-%.2s-%.5s:%.2s:%.3s", t, t + 4, t + 6, t + 11, t + 13);
    if (text_time(rfc3339, strlen(rfc3339), &ns) < 0)
        return false;
    s->time_s = (int64_t)(ns / NS_PER_S);
    return true;
}

static const char *credential_read(struct sigv4_received *s, struct http_text rest)
{
    struct http_text date;

    s->key_id = cut(&rest, '/');
    date = cut(&rest, '/');
    s->covered.region = cut(&rest, '/');
    s->covered.service = cut(&rest, '/');
    if (s->key_id.bytes == 0 || s->covered.region.bytes == 0 || !http_text_is(rest, SCOPE_END))
        return "Credential has to be KEY/DATE/REGION/SERVICE/" SCOPE_END;
    if (date.bytes != DATE_BYTES || memcmp(date.at, s->covered.time.at, DATE_BYTES) != 0)
        return "the date in Credential is not that of X-Amz-Date";
    return NULL;
}

/* As no name may come twice, no more is hashed than the request has. */
static const char *names_check(const struct sigv4_covered *c)
{
    struct http_text before = text_of("");
    bool has_host = false;

    for (struct http_text rest = c->names; rest.bytes > 0;) {
        const struct http_text name = cut(&rest, ';');

        for (size_t i = 0; i < name.bytes; i++) {
            if (isupper((uint8_t)name.at[i]))
                return "SignedHeaders has to be in lower case";
        }
        if (order(before, name) >= 0)
            return "SignedHeaders has to be sorted, with each name once";
        if (header_find(c, name, 0) == c->headers)
            return "SignedHeaders names a header that the request does not have";
        has_host |= http_text_is(name, "host");
        before = name;
    }
    return has_host ? NULL : "SignedHeaders has to include host";
}

const char *sigv4_read(const struct http_request *r, const char *head, struct sigv4_received *ret)
{
    struct http_text lines = { head, r->head_bytes }, line = cut(&lines, '\n');
    struct http_text rest = http_header(r, HEADER_AUTHORIZATION), credential = { 0 }, hex = { 0 };
    struct sigv4_covered *c = &ret->covered;

    *ret = (struct sigv4_received){
        .covered = { .method = cut(&line, ' '), .path = r->path, .query = r->query }
    };
    while ((line = cut(&lines, '\n')).bytes > 0)
        header_take(c, line);
    if (rest.at == NULL || !http_text_is(cut(&rest, ' '), ALGORITHM))
        return "Authorization has to begin with " ALGORITHM;
    while (rest.bytes > 0) {
        struct http_text value = cut(&rest, ',');
        const struct http_text name = cut(&value, '=');
        struct http_text *to = http_text_is(name, "Credential")      ? &credential
                               : http_text_is(name, "SignedHeaders") ? &c->names
                               : http_text_is(name, "Signature")     ? &hex
                                                                     : NULL;

        if (to == NULL || to->at != NULL)
            return "Authorization has an unknown or repeated parameter";
        *to = value;
    }
    if (credential.at == NULL || c->names.at == NULL || hex.at == NULL)
        return "Authorization needs Credential, SignedHeaders and Signature";
    if (text_hex(hex.at, hex.bytes, ret->signature, sizeof ret->signature) != 32)
        return "Signature has to be 64 hexadecimal digits";
    if (!time_read(ret))
        return "X-Amz-Date has to be a time such as 20260102T030405Z";
    return credential_read(ret, credential) ?: names_check(c);
}

bool sigv4_verify(const struct sigv4_received *s, const char *secret, const char *body_hash)
{
    uint8_t right[32];

    return signature_make(&s->covered, secret, body_hash, right) &&
           crypto_verify_32(right, s->signature) == 0;
}
