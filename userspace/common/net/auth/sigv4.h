/*
 * sigv4.h - AWS Signature Version 4, in the header Authorization: signs requests, and verifies
 * them.
 *
 * Thread:  any.
 * Memory:  the caller's; a struct sigv4_received points into the request.
 * Limits:  below. Signatures in the query (presigned URLs) and signed chunks are not supported.
 */
#ifndef SLUICE_NET_AUTH_SIGV4_H
#define SLUICE_NET_AUTH_SIGV4_H

#include <stddef.h>
#include <stdint.h>

#include "net/http/http_request.h"

#define SIGV4_SECRET_BYTES_MAX 128u
#define SIGV4_PARAMETERS_MAX   16u /* of a query */
#define SIGV4_HEADERS_MAX      16u /* of a request to be signed */
#define SIGV4_HASH_BYTES       65u /* SHA-256 in hex, with the terminator */
#define SIGV4_TIME_BYTES       17u /* 20260102T030405Z, with the terminator */

/* --- signing --------------------------------------------------------------------------------- */

struct sigv4_credentials {
    const char *key_id, *secret;
    const char *session_token; /* NULL or "": none */
};

/* Host, path and query are exactly those that are sent, with the escapes of sigv4_escape(). */
struct sigv4_request {
    const char *service; /* "s3" has its own rules, and gets X-Amz-Content-Sha256 */
    const char *region;
    const char *method;
    const char *host;  /* with the port, if the URL has one */
    const char *path;  /* except for S3, without "//" and the segments "." and ".." */
    const char *query; /* without the '?'; NULL: none */
    /* Further "Name: value", each name once, until NULL. S3 needs all x-amz-* to be signed. */
    const char *headers[SIGV4_HEADERS_MAX];
    const void *body;
    size_t body_bytes;
    const char *body_hash; /* NULL: it is computed from the body */
};

/* Must not move: the lines are in the text. */
struct sigv4_lines {
    const char *line[SIGV4_HEADERS_MAX + 5];
    unsigned n;
    char text[12288];
};

/* Gives all header lines to send: the request's own (borrowed), Host, X-Amz-Date, Authorization and
 * so on. Returns 0; -EINVAL for a line without a name, or with a control character; -E2BIG; or
 * -ENOMEM. */
int sigv4_sign(const struct sigv4_request *r, const struct sigv4_credentials *c, int64_t now_s,
               struct sigv4_lines *ret);

/* Escapes all but letters, digits and "-._~"; in a path, '/' stays, too. The result is terminated.
 * Returns 0 or -E2BIG. */
int sigv4_escape(const char *text, bool is_path, char *ret, size_t bytes);
/* Returns false without memory. */
bool sigv4_hash(const void *body, size_t bytes, char ret[SIGV4_HASH_BYTES]);
void sigv4_time_put(char ret[SIGV4_TIME_BYTES], int64_t s);

/* --- verifying ------------------------------------------------------------------------------- */

/* All that a signature covers, except the body. */
struct sigv4_covered {
    struct http_text method, path, query, time, region, service;
    struct http_text names; /* of the signed headers: "host;x-amz-date" */
    struct http_text name[HTTP_HEADERS_MAX], value[HTTP_HEADERS_MAX]; /* all headers */
    unsigned headers;
};

struct sigv4_received {
    struct sigv4_covered covered;
    struct http_text key_id;
    int64_t time_s;
    uint8_t signature[32];
};

/* Reads the signature of a request, whose bytes begin at head. Returns NULL, or a sentence that
 * says what is wrong with its form. */
const char *sigv4_read(const struct http_request *r, const char *head, struct sigv4_received *ret);
/* Was it made with this secret? The time taken does not depend on how much of it is right. The
 * caller judges the time, the region and the service. */
bool sigv4_verify(const struct sigv4_received *s, const char *secret, const char *body_hash);

#endif
