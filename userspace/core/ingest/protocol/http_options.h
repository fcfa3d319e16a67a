/*
 * http_options.h - checks the head of a request that sends events, before its body is read.
 */
#ifndef SLUICE_INGEST_PROTOCOL_HTTP_OPTIONS_H
#define SLUICE_INGEST_PROTOCOL_HTTP_OPTIONS_H

#include "ingest/protocol/http_exchange.h"

/* Puts into x what the head says about the body. Returns 0, or the status of an error. If the
 * error is a wrong value of a parameter, *ret_parameter gets the name of that parameter. */
unsigned http_options_take(struct worker *w, struct connection *c, struct http_exchange *x,
                           const struct http_request *r, const char **ret_error,
                           const char **ret_parameter);

/* The parameters that tell a mapping what its records do not say. */
struct http_mapping_options {
    char source[65], symbol[EVENT_SYMBOL_BYTES_MAX + 1], date[16], zone[64], file[256];
    char bar_length[16];
};

/* Reads them into o, and points the form at those that are given. Returns NULL, or an error. */
const char *http_mapping_options_read(struct http_mapping_options *o, struct http_text query,
                                      struct http_form *form);

#endif
