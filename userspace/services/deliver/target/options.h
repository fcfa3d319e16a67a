/*
 * options.h - a target's definition, as target_spec.c reads it for the files of the kinds.
 *
 * Texts are borrowed from the definition; NULL: it has none.
 */
#ifndef SLUICE_DELIVER_TARGET_OPTIONS_H
#define SLUICE_DELIVER_TARGET_OPTIONS_H

#include "deliver/message/template.h"
#include "deliver/target/hosts.h"
#include "deliver/target/secret.h"

#define OPTIONS_NAMED_MAX      16u /* headers, or attributes */
#define OPTIONS_RECIPIENTS_MAX 32u

enum target_format { FORMAT_JSON, FORMAT_PROTOBUF };

struct named_template {
    const char *name;
    struct template value;
};

struct target_options {
    enum target_format format;
    struct template body, subject;
    const char *content_type;
    struct named_template named[OPTIONS_NAMED_MAX]; /* a webhook's headers, a log's attributes */
    uint32_t n_named;

    struct host *host;
    uint32_t hosts;
    bool tls;
    const char *scheme, *path; /* of a URL */
    const char *user;
    const char *secret[SECRETS]; /* their names */
    const char *secret_header[SECRET_HEADERS_MAX];

    const char *from, *to[OPTIONS_RECIPIENTS_MAX]; /* mail */
    uint32_t recipients;
    const char *ehlo;
    const char *file;
    uint64_t rotate_bytes;
    uint32_t rotate_ms, keep;
    bool history;             /* tcp */
    uint32_t datagram_bytes;  /* udp */
    bool in_order;            /* nats */
    const char *topic, *sasl; /* kafka */
    const char *schema;       /* log */
};

#endif
