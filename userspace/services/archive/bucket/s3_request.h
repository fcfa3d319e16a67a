/*
 * s3_request.h - one request to a store like S3: signed, repeated after passing failures, and with
 * its refusal turned into an errno and a sentence as bucket.h describes them.
 *
 * Thread:  any that may wait.
 * Memory:  connections are kept in a pool, as many as there were calls at one time.
 */
#ifndef SLUICE_ARCHIVE_BUCKET_S3_REQUEST_H
#define SLUICE_ARCHIVE_BUCKET_S3_REQUEST_H

#include "archive/bucket/bucket_kind.h"
#include "archive/bucket/s3_answer.h"
#include "net/aws_credentials.h"

#define S3_HEADERS_MAX 8u
/* A list names a prefix, a marker of twice that size, and a version. Each byte may be escaped. */
#define S3_QUERY_BYTES (3 * (3 * S3_KEY_BYTES + BUCKET_VERSION_BYTES) + 256)

struct s3 {
    char origin[400]; /* "https://host:port" */
    const char *host; /* in origin */
    char path[260];   /* of the bucket: "/name/", or "/" if the host names it */
    char prefix[512]; /* "", or with a slash at its end */
    bool is_local;
    _Atomic uint32_t sse;         /* enum config_sse; AUTO sends no header */
    _Atomic bool has_no_versions; /* whatever its answers say */
    struct aws_provider provider;
    pthread_mutex_t lock;
    struct s3_connection *idle;
};

struct s3_request {
    const char *method;
    const char *verb; /* for "cannot VERB the object" */
    const char *name; /* NULL: the bucket itself */
    char query[S3_QUERY_BYTES];
    unsigned headers;
    char header[S3_HEADERS_MAX][CONFIG_BUCKET_TEXT_BYTES + 64];
    const void *body; /* may be NULL */
    size_t body_bytes;
    void *answer; /* for a body of up to answer_room bytes; may be NULL */
    size_t answer_room;
    /* Judges a success while its headers can be read: 0, or -EBADMSG to ask again. May be NULL. */
    int (*check)(struct s3_request *r);
    void *arg;

    /* The results. */
    long status;
    size_t answer_bytes;
    struct s3_error error;
    struct transfer *transfer; /* only during check() */
};

int s3_open(struct bucket *b, struct bucket_call *c);
void s3_close(struct bucket *b);

void s3_add_parameter(struct s3_request *r, const char *name, const char *value);
void s3_add_header(struct s3_request *r, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
int s3_run(struct bucket *b, struct bucket_call *c, struct s3_request *r);

#endif
