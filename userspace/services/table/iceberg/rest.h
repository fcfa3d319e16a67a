/*
 * rest.h - the reading part of Iceberg's REST catalog protocol, for all tables under a bucket's
 * URL. They are in the one namespace ICEBERG_NAMESPACE. No answer has credentials.
 *
 * Thread:  any that may wait.
 */
#ifndef SLUICE_TABLE_ICEBERG_REST_H
#define SLUICE_TABLE_ICEBERG_REST_H

#include <jansson.h>

#include "table/iceberg/iceberg.h"

struct iceberg_rest_request {
    enum iceberg_rest_kind {
        ICEBERG_REST_UNKNOWN,
        ICEBERG_REST_CONFIG,
        ICEBERG_REST_NAMESPACES,
        ICEBERG_REST_CHILDREN, /* of the namespace */
        ICEBERG_REST_NO_NAMESPACE,
        ICEBERG_REST_NAMESPACE,
        ICEBERG_REST_VIEWS,
        ICEBERG_REST_VIEW,
        ICEBERG_REST_NO_TABLE,
        ICEBERG_REST_TABLES,
        ICEBERG_REST_TABLE,
    } kind;
    char table[ICEBERG_NAME_MAX + 1];
    bool is_head;
};

struct iceberg_rest_answer {
    unsigned status;
    json_t *body; /* for json_decref(); NULL with the status 204, or without memory */
};

/* `path` is what follows the catalog's URI, such as /v1/config, and `parent` is that parameter or
 * "". Both are without escapes. */
struct iceberg_rest_request iceberg_rest_read(const char *path, const char *parent, bool is_head);
struct iceberg_rest_answer iceberg_rest_answer(struct bucket *b, struct bucket_call *c,
                                               const struct iceberg_rest_request *r);
/* For the statuses 401, 403, 404, 500 and 503. */
struct iceberg_rest_answer iceberg_rest_error(unsigned status, const char *sentence);

#endif
