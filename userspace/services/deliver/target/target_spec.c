/*
 * target_spec.c - reads a target's definition, and checks it against a node's configuration: see
 * target.h.
 *
 * Errors:  no sentence repeats a URL, because its author may have put a password into it.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/text_fault.h"
#include "deliver/target/options.h"

#define LOWER        "abcdefghijklmnopqrstuvwxyz"
#define DIGITS       "0123456789"
#define ALPHANUMERIC LOWER "ABCDEFGHIJKLMNOPQRSTUVWXYZ" DIGITS
#define URL_BYTES    2048u
#define HOUR_MS      3600000u

#define SECRET_FIELD_FAULT "{{secret}} is for the body of a webhook that has secret_body"

/* One definition while it is read. `at` is the value of the key that names its kind. */
struct reading {
    struct target_spec *spec;
    struct target_options *o;
    const struct yaml_node *group, *at;
    struct text_fault *f;
};

struct scheme {
    const char *name;
    uint16_t port;
    bool tls;
};

static bool is_made_of(const char *text, const char *characters)
{
    return text[0] != '\0' && text[strspn(text, characters)] == '\0';
}

static bool has(const struct reading *r, const char *key)
{
    return yaml_child(r->group, key) != NULL;
}

/* Names the place of a key's value, or of the kind's if the key is not there. */
static int refuse(const struct reading *r, const char *key, const char *sentence)
{
    return spec_fault(r->f, has(r, key) ? yaml_child(r->group, key) : r->at, "%s", sentence);
}

/* --- servers ---------------------------------------------------------------------------------- */

static int host_add(struct reading *r, const char *text, size_t bytes, uint16_t port)
{
    struct host h, *more;

    if (memchr(text, '@', bytes) != NULL)
        return spec_fault(r->f, r->at,
                          "an address may have no user or password, because rules are kept in the "
                          "log: name a secret instead");
    if (host_read(&h, text, bytes) < 0 || (h.port == 0 && port == 0))
        return spec_fault(
            r->f, r->at,
            "%s needs a host like example.org%s, 192.0.2.1%s or [::1]%s; ports are 1 to 65535",
            r->at->name, port ? "" : ":PORT", port ? "" : ":PORT", port ? "" : ":PORT");
    if (r->o->hosts == HOSTS_MAX)
        return spec_fault(r->f, r->at, "a target may name %u servers at most", HOSTS_MAX);
    more = realloc(r->o->host, (r->o->hosts + 1) * sizeof h);
    if (more == NULL)
        return -ENOMEM;
    h.port = h.port != 0 ? h.port : port;
    more[r->o->hosts++] = h;
    r->o->host = more;
    return 0;
}

/* Reads one of two schemes, and moves behind it. Returns its port, or -EINVAL. */
static int scheme_read(struct reading *r, const char **text, const struct scheme scheme[2])
{
    for (unsigned i = 0; i < 2; i++) {
        const size_t bytes = strlen(scheme[i].name);

        if (strncmp(*text, scheme[i].name, bytes) != 0 || strncmp(*text + bytes, "://", 3) != 0)
            continue;
        if (r->o->scheme != NULL && r->o->scheme != scheme[i].name)
            return spec_fault(r->f, r->at, "all servers of a target need the same scheme");
        r->o->scheme = scheme[i].name;
        r->o->tls = scheme[i].tls;
        *text += bytes + 3;
        return scheme[i].port;
    }
    return spec_fault(r->f, r->at, "%s needs a URL that begins with %s:// or %s://", r->at->name,
                      scheme[0].name, scheme[1].name);
}

/* Reads servers with commas between them. Each has one of the schemes, unless that is NULL. */
static int hosts_read(struct reading *r, const struct scheme *scheme, bool several)
{
    for (const char *text = r->at->text;; text += 1 + strspn(text + 1, " ")) {
        const int port = scheme != NULL ? scheme_read(r, &text, scheme) : 0;
        const size_t bytes = several ? strcspn(text, ",") : strlen(text);
        const int e = port < 0 ? port : host_add(r, text, bytes, (uint16_t)port);

        text += bytes;
        if (e < 0 || *text == '\0')
            return e;
    }
}

/* --- keys that several kinds have ------------------------------------------------------------- */

static int secret_name_read(struct reading *r, const struct yaml_node *n, enum secret which)
{
    if (n == NULL)
        return 0;
    if (yaml_is_null(n) || !secret_name_is_plain(n->text))
        return spec_fault(
            r->f, n,
            "%.60s must be the name of a file in rules.secrets_dir: up to %u letters, "
            "digits, '.', '_' and '-'",
            n->name, SECRET_NAME_BYTES_MAX);
    r->o->secret[which] = n->text;
    return 0;
}

static int secrets_read(struct reading *r)
{
    static const char *const key[SECRET_HEADER] = {
        [SECRET_CA] = "ca",
        [SECRET_CERT] = "cert",
        [SECRET_KEY] = "key",
        [SECRET_SIGNING] = "secret",
        [SECRET_CREDS] = "creds",
        [SECRET_PASSWORD] = "password",
        [SECRET_NKEY] = "nkey",
        [SECRET_TOKEN] = "token",
        [SECRET_PATH] = "secret_path",
        [SECRET_BODY] = "secret_body",
    };

    for (enum secret i = 0; i < SECRET_HEADER; i++)
        if (secret_name_read(r, yaml_child(r->group, key[i]), i) < 0)
            return -EINVAL;
    if (has(r, "cert") != has(r, "key"))
        return refuse(r, has(r, "cert") ? "cert" : "key", "cert and key need each other");
    if (has(r, "user") != has(r, "password"))
        return refuse(r, has(r, "user") ? "user" : "password", "user and password need each other");
    return spec_text(r->group, "user", 256, &r->o->user, r->f);
}

static int template_of(struct reading *r, const char *key, enum template_context context,
                       struct template *ret)
{
    const int e = has(r, key) ? template_read(ret, yaml_child(r->group, key), context, r->f) : 0;

    if (e == 0 && ret->has_secret && !has(r, "secret_body"))
        return refuse(r, key, SECRET_FIELD_FAULT);
    return e;
}

/* The body of a message, and its type. HTML and XML are missing on purpose: no escaping is right
 * for every place in them. */
static int body_read(struct reading *r)
{
    static const char *const types[] = { "application/json", "text/plain",
                                         "application/x-www-form-urlencoded", NULL };
    static const enum template_context context[] = { TEMPLATE_JSON, TEMPLATE_TEXT, TEMPLATE_FORM };
    unsigned type = 0;

    if (spec_word(r->group, "content_type", types, &type, r->f) < 0)
        return -EINVAL;
    if (has(r, "content_type") && !has(r, "body"))
        return refuse(r, "content_type", "content_type needs a body");
    if (has(r, "body") && r->o->format == FORMAT_PROTOBUF)
        return refuse(r, "body", "a target has either a body or the format protobuf");
    r->o->content_type = r->o->format == FORMAT_PROTOBUF  ? "application/x-protobuf"
                         : context[type] == TEMPLATE_TEXT ? "text/plain; charset=utf-8"
                                                          : types[type];
    return template_of(r, "body", context[type], &r->o->body);
}

/* Reads a group of templates. `fault` says why a name is wrong, or returns NULL. */
static int named_read(struct reading *r, const char *key, enum template_context context,
                      unsigned max, const char *(*fault)(const char *name))
{
    const struct yaml_node *group = yaml_child(r->group, key);

    if (group != NULL && group->type != YAML_MAPPING)
        return spec_fault(r->f, group, "%s must be a group of names and texts", key);
    for (const struct yaml_node *n = group != NULL ? group->first : NULL; n != NULL; n = n->next) {
        const struct yaml_node name = { .line = n->name_line, .column = n->name_column };

        if (r->o->n_named == max)
            return spec_fault(r->f, &name, "a target may have %u %s at most", max, key);
        if (fault(n->name) != NULL)
            return spec_fault(r->f, &name, "%s", fault(n->name));
        struct named_template *named = &r->o->named[r->o->n_named++];
        const int e = template_read(&named->value, n, context, r->f);

        named->name = n->name;
        if (e < 0)
            return e;
        if (named->value.has_secret)
            return spec_fault(r->f, n, SECRET_FIELD_FAULT);
        if (context == TEMPLATE_HEADER && named->value.of_event && r->spec->batch > 1)
            return spec_fault(r->f, n, "a header can have an event's fields only with batch: 1");
    }
    return 0;
}

/* --- webhook ---------------------------------------------------------------------------------- */

static const char *secret_header_fault(const char *name)
{
    static const char *const own[] = { "host",  "connection", "keep-alive", "transfer-encoding",
                                       "te",    "trailer",    "upgrade",    "idempotency-key",
                                       "expect" };
    static const char *const begins[] = { "content-", "proxy-", "webhook-", "sluice-" };
    const char *const taken = "Sluice sets this header itself";

    if (!is_made_of(name, ALPHANUMERIC "-_") || strlen(name) > 64)
        return "a header's name has up to 64 letters, digits, '-' and '_'";
    for (size_t i = 0; i < sizeof own / sizeof *own; i++)
        if (strcasecmp(name, own[i]) == 0)
            return taken;
    for (size_t i = 0; i < sizeof begins / sizeof *begins; i++)
        if (strncasecmp(name, begins[i], strlen(begins[i])) == 0)
            return taken;
    return NULL;
}

static const char *header_fault(const char *name)
{
    if (strcasecmp(name, "authorization") == 0 || strcasecmp(name, "cookie") == 0)
        return "this header has a secret, and rules are kept in the log: use token or "
               "secret_headers";
    return secret_header_fault(name);
}

static int secret_headers_read(struct reading *r)
{
    const struct yaml_node *group = yaml_child(r->group, "secret_headers");
    unsigned i = 0;

    if (group != NULL && group->type != YAML_MAPPING)
        return spec_fault(r->f, group, "secret_headers must be a group of headers and secrets");
    for (const struct yaml_node *n = group != NULL ? group->first : NULL; n != NULL; n = n->next) {
        if (i == SECRET_HEADERS_MAX)
            return spec_fault(r->f, n, "a target may have %u secret_headers at most", i);
        if (secret_header_fault(n->name) != NULL)
            return spec_fault(r->f, n, "%s", secret_header_fault(n->name));
        if (secret_name_read(r, n, SECRET_HEADER + i) < 0)
            return -EINVAL;
        r->o->secret_header[i++] = n->name;
    }
    return 0;
}

static int webhook_read(struct reading *r)
{
    static const struct scheme scheme[] = { { "https", 443, true }, { "http", 80, false } };
    const char *text = r->at->text;
    const int port = scheme_read(r, &text, scheme);
    const size_t bytes = strcspn(text, "/?#");
    int e = port < 0 ? port : host_add(r, text, bytes, (uint16_t)port);

    if (e < 0)
        return e;
    r->o->path = text + bytes;
    if (r->o->path[0] != '\0' && !is_made_of(r->o->path, ALPHANUMERIC "-._~%!$&'()*+,;=:@/?"))
        return spec_fault(r->f, r->at,
                          "a URL takes no fields, spaces or #: percent-encode other characters");
    if (has(r, "secret_path") && r->o->path[0] != '/')
        return refuse(r, "secret_path", "secret_path needs a URL with a / behind its host");
    if ((e = body_read(r)) < 0 ||
        (e = named_read(r, "headers", TEMPLATE_HEADER, OPTIONS_NAMED_MAX, header_fault)) < 0)
        return e;
    if (r->o->body.context == TEMPLATE_FORM && r->spec->batch > 1)
        return refuse(r, "batch", "a form has one event, so it needs batch: 1");
    if (has(r, "secret_body") && !r->o->body.has_secret)
        return refuse(r, "secret_body", "secret_body needs a body with {{secret}}");
    return secret_headers_read(r);
}

/* --- mail ------------------------------------------------------------------------------------- */

static int mailbox_read(struct reading *r, const struct yaml_node *n, const char **ret)
{
    const size_t local = strspn(n->text, ALPHANUMERIC "._+-='");

    if (local == 0 || local > 64 || n->text[local] != '@' || strlen(n->text) > 254 ||
        !is_made_of(n->text + local + 1, ALPHANUMERIC ".-"))
        return spec_fault(r->f, n, "a mail address is like ops@example.org, without name or field");
    *ret = n->text;
    return 0;
}

static int ehlo_read(struct reading *r)
{
    struct host h;

    if (spec_text(r->group, "ehlo", HOST_NAME_BYTES - 1, &r->o->ehlo, r->f) < 0)
        return -EINVAL;
    if (r->o->ehlo != NULL &&
        (host_read(&h, r->o->ehlo, strlen(r->o->ehlo)) < 0 || h.port != 0 || h.is_address))
        return refuse(r, "ehlo", "ehlo must be a host name, like sluice.example.org");
    return 0;
}

static int mail_read(struct reading *r)
{
    static const struct scheme scheme[] = { { "smtps", 465, true }, { "smtp", 587, true } };
    const struct yaml_node *to = yaml_child(r->group, "to");
    int e = hosts_read(r, scheme, false);

    r->spec->digest = r->spec->serial = true;
    if (e < 0 || (e = spec_bool(r->group, "tls", &r->o->tls, r->f)) < 0)
        return e;
    if (!r->o->tls && r->o->scheme == scheme[0].name)
        return refuse(r, "tls", "smtps:// always has TLS");
    if (!has(r, "from") || to == NULL || (to->type == YAML_SEQUENCE && to->first == NULL))
        return refuse(r, "mail", "a mail needs from and to");
    if (mailbox_read(r, yaml_child(r->group, "from"), &r->o->from) < 0 || ehlo_read(r) < 0)
        return -EINVAL;
    for (const struct yaml_node *n = to->type == YAML_SEQUENCE ? to->first : to; n != NULL;
         n = n == to ? NULL : n->next) {
        if (r->o->recipients == OPTIONS_RECIPIENTS_MAX)
            return spec_fault(r->f, n, "a mail may have %u recipients at most", r->o->recipients);
        if (mailbox_read(r, n, &r->o->to[r->o->recipients++]) < 0)
            return -EINVAL;
    }
    e = template_of(r, "subject", TEMPLATE_LINE, &r->o->subject);
    return e < 0 ? e : template_of(r, "body", TEMPLATE_TEXT, &r->o->body);
}

/* --- file ------------------------------------------------------------------------------------- */

static int size_read(struct reading *r, const char *key, uint64_t *ret)
{
    static const char *const unit[] = { "", "KiB", "MiB", "GiB" };
    const struct yaml_node *n = yaml_child(r->group, key);
    const char *end;
    double value;

    if (n == NULL)
        return 0;
    end = spec_read_real(n->text, &value);
    for (unsigned i = 0; end != NULL && i < sizeof unit / sizeof *unit; i++, value *= 1024) {
        if (strcmp(end, unit[i]) == 0 && value >= 1024 && value <= 0x1p40) {
            *ret = (uint64_t)value;
            return 0;
        }
    }
    return spec_fault(r->f, n, "%s must be a size from 1KiB to 1024GiB, like 64MiB", key);
}

/* A file's name says its format, so that no two rules write different formats into one file. */
static int file_read(struct reading *r)
{
    const char *name = r->at->text, *dot = strrchr(name, '.');
    const enum target_format format =
        dot != NULL && strcmp(dot, ".pb") == 0 ? FORMAT_PROTOBUF : FORMAT_JSON;

    r->spec->serial = true;
    if (!secret_name_is_plain(name))
        return refuse(r, "file",
                      "file must be a name in rules.files_dir: up to 64 letters, digits, '.', '_' "
                      "and '-', with no dot in front");
    if (dot != NULL && is_made_of(dot + 1, DIGITS))
        return refuse(r, "file", "names that end with a dot and a number are for rotated files");
    if (has(r, "format") && r->o->format != format)
        return refuse(r, "format", "the names of protobuf files end with .pb, and no others do");
    r->o->file = name;
    r->o->format = format;
    r->o->rotate_bytes = 64u << 20;
    r->o->keep = UINT32_MAX;
    if (size_read(r, "rotate_size", &r->o->rotate_bytes) < 0 ||
        spec_time(r->group, "rotate_age", 1, 31 * 24 * HOUR_MS, &r->o->rotate_ms, r->f) < 0)
        return -EINVAL;
    return spec_number(r->group, "keep", 1, 1000, &r->o->keep, r->f);
}

/* --- other clusters and brokers --------------------------------------------------------------- */

static int tcp_read(struct reading *r)
{
    r->o->format = FORMAT_PROTOBUF;
    r->o->tls = has(r, "cert");
    if (has(r, "ca") != has(r, "cert"))
        return refuse(r, "ca", "TLS to another Sluice needs ca, cert and key");
    if (spec_bool(r->group, "history", &r->o->history, r->f) < 0)
        return -EINVAL;
    return hosts_read(r, NULL, true);
}

static int udp_read(struct reading *r)
{
    r->o->format = FORMAT_PROTOBUF;
    r->o->datagram_bytes = 1400;
    if (spec_number(r->group, "datagram_bytes", 256, 65507, &r->o->datagram_bytes, r->f) < 0)
        return -EINVAL;
    return hosts_read(r, NULL, false);
}

static int nats_read(struct reading *r)
{
    static const struct scheme scheme[] = { { "tls", 4222, true }, { "nats", 4222, false } };
    int e = hosts_read(r, scheme, true);

    r->o->in_order = true;
    if (e < 0 || (e = spec_bool(r->group, "in_order", &r->o->in_order, r->f)) < 0)
        return e;
    if (!has(r, "subject"))
        return refuse(r, "nats", "nats needs a subject");
    if (has(r, "token") && has(r, "user"))
        return refuse(r, "token", "nats takes either a token or a user");
    if (has(r, "token") + has(r, "user") + has(r, "creds") + has(r, "nkey") > 1)
        return refuse(r, has(r, "nkey") ? "nkey" : "creds",
                      "nats takes one of token, user, creds and nkey");
    e = template_of(r, "subject", TEMPLATE_SUBJECT, &r->o->subject);
    return e < 0 ? e : body_read(r);
}

static int kafka_read(struct reading *r)
{
    static const char *const sasl[] = { "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", NULL };
    unsigned mechanism = 0;
    int e = hosts_read(r, NULL, true);

    if (e < 0)
        return e;
    r->o->tls = has(r, "ca") || has(r, "cert");
    for (uint32_t i = 0; i < r->o->hosts; i++)
        r->o->tls |= !r->o->host[i].is_loopback;
    if (spec_bool(r->group, "tls", &r->o->tls, r->f) < 0 ||
        spec_word(r->group, "sasl", sasl, &mechanism, r->f) < 0 ||
        spec_text(r->group, "topic", 249, &r->o->topic, r->f) < 0)
        return -EINVAL;
    if (r->o->topic == NULL || !is_made_of(r->o->topic, ALPHANUMERIC "._-"))
        return refuse(r, "topic", "kafka needs a topic of letters, digits, '.', '_' and '-'");
    if (has(r, "sasl") && !has(r, "user"))
        return refuse(r, "sasl", "sasl needs user and password");
    r->o->sasl = sasl[mechanism];
    return body_read(r);
}

/* --- log -------------------------------------------------------------------------------------- */

static const char *attribute_fault(const char *name)
{
    if (name[0] == '\0' || strlen(name) > 32)
        return "an attribute's name has 1 to 32 bytes";
    if (strcmp(name, "parent") == 0 || strcmp(name, "error") == 0 || strcmp(name, "attempts") == 0)
        return "Sluice sets this attribute itself";
    return NULL;
}

/* Adds the names and texts of n and of all below it. */
static void form_add(struct key128 *form, const struct yaml_node *n)
{
    static const uint8_t no_secret[HASH_KEY_BYTES];

    if (n == NULL)
        return;
    const uint64_t own[] = { hash_content(no_secret, n->name, strlen(n->name)),
                             hash_content(no_secret, n->text, strlen(n->text)) };

    *form = hash_event_key(no_secret, form, sizeof *form, own, sizeof own);
    for (n = n->first; n != NULL; n = n->next)
        form_add(form, n);
}

static int log_read(struct reading *r)
{
    static const char *const form[] = { "log", "schema", "content_type", "body", "attributes" };
    const char *type = r->at->text;
    int e;

    if (!is_made_of(type, LOWER DIGITS "_") || strchr(LOWER, type[0]) == NULL || strlen(type) > 31)
        return refuse(r, "log", "log needs a type's name: up to 31 small letters, digits and '_'");
    if (strcmp(type, "trade") == 0 || strcmp(type, "quote") == 0 || strcmp(type, "orderbook") == 0)
        return refuse(
            r, "log",
            "log needs a type of your own: sluice config set type.NAME 64, or sluice schema set");
    r->spec->log_type = type;
    if (has(r, "schema") && !has(r, "body"))
        return refuse(r, "schema", "schema needs a body");
    if ((e = spec_text(r->group, "schema", 64, &r->o->schema, r->f)) < 0 || (e = body_read(r)) < 0)
        return e;
    e = named_read(r, "attributes", TEMPLATE_LINE, OPTIONS_NAMED_MAX - 3, attribute_fault);
    for (size_t i = 0; i < sizeof form / sizeof *form && e == 0; i++)
        form_add(&r->spec->log_form, yaml_child(r->group, form[i]));
    return e;
}

/* --- all kinds -------------------------------------------------------------------------------- */

#define KEYS(...)                                                                                  \
    (const char *const[]) { __VA_ARGS__, "batch", "wait", "retry", "breaker", NULL }
#define TLS_KEYS  "ca", "cert", "key"
#define BODY_KEYS "body", "content_type"

static const struct kind {
    int (*read)(struct reading *r);
    uint32_t batch, wait_ms;
    const char *const *keys; /* the first one names the kind */
} kinds[TARGET_KINDS] = {
    [TARGET_WEBHOOK] = { webhook_read, 1, 0,
                         KEYS("webhook", "format", BODY_KEYS, "headers", "secret", "token",
                              "secret_headers", "secret_path", "secret_body", TLS_KEYS) },
    [TARGET_MAIL] = { mail_read, 20, 30000,
                      KEYS("mail", "from", "to", "subject", "body", "user", "password", "tls",
                           "ehlo", TLS_KEYS) },
    [TARGET_FILE] = { file_read, TARGET_BATCH_MAX, 0,
                      KEYS("file", "format", "rotate_size", "rotate_age", "keep") },
    [TARGET_TCP] = { tcp_read, TARGET_BATCH_MAX, 0, KEYS("tcp", "token", "history", TLS_KEYS) },
    [TARGET_UDP] = { udp_read, 100, 0, KEYS("udp", "datagram_bytes") },
    [TARGET_NATS] = { nats_read, TARGET_BATCH_MAX, 0,
                      KEYS("nats", "subject", "format", BODY_KEYS, "in_order", "user", "password",
                           "token", "creds", "nkey", TLS_KEYS) },
    [TARGET_KAFKA] = { kafka_read, TARGET_BATCH_MAX, 0,
                       KEYS("kafka", "topic", "format", BODY_KEYS, "user", "password", "sasl",
                            "tls", TLS_KEYS) },
    [TARGET_LOG] = { log_read, TARGET_BATCH_MAX, 0,
                     KEYS("log", BODY_KEYS, "schema", "attributes") },
};

/* Leaves a URL's query out, where keys often are. */
static void text_make(struct target_spec *s, const struct yaml_node *at)
{
    const struct target_options *o = s->options;
    const char *to = o->topic != NULL ? o->topic : o->recipients > 0 ? o->to[0] : NULL;

    snprintf(s->text, sizeof s->text, "%s %.*s%s%s%s", at->name, (int)strcspn(at->text, "?"),
             at->text, to != NULL ? " " : "", to != NULL ? to : "",
             o->recipients > 1 ? " and others" : "");
}

static int kind_find(struct reading *r)
{
    for (enum target_kind k = 0; r->group->type == YAML_MAPPING && k < TARGET_KINDS; k++) {
        const struct yaml_node *at = yaml_child(r->group, kinds[k].keys[0]);

        if (at != NULL && r->at != NULL)
            return spec_fault(r->f, at, "a target has one kind, and this one has %s and %s",
                              r->at->name, at->name);
        if (at != NULL) {
            r->at = at;
            r->spec->kind = k;
        }
    }
    if (r->at != NULL)
        return 0;
    return spec_fault(r->f, r->group,
                      "a target is a group with one of the keys webhook, mail, file, tcp, udp, "
                      "nats, kafka, log and flow");
}

int target_spec_read(struct target_spec *ret, const struct yaml_node *n, struct text_fault *f)
{
    static const char *const formats[] = { "json", "protobuf", NULL };
    struct reading r = { .spec = ret, .group = n, .f = f };
    unsigned format = FORMAT_JSON;
    const char *value;
    char what[32];
    int e;

    *ret = (struct target_spec){ .options = calloc(1, sizeof *ret->options) };
    r.o = ret->options;
    if (r.o == NULL)
        return -ENOMEM;
    if (kind_find(&r) < 0)
        return -EINVAL;
    const struct kind *kind = &kinds[ret->kind];

    ret->batch = kind->batch;
    ret->wait_ms = kind->wait_ms;
    snprintf(what, sizeof what, "the target %s", kind->keys[0]);
    if (spec_keys(n, what, kind->keys, f) < 0 ||
        spec_text(n, kind->keys[0], URL_BYTES, &value, f) < 0 ||
        spec_number(n, "batch", 1, TARGET_BATCH_MAX, &ret->batch, f) < 0 ||
        spec_time(n, "wait", 0, HOUR_MS, &ret->wait_ms, f) < 0 ||
        spec_word(n, "format", formats, &format, f) < 0 || secrets_read(&r) < 0)
        return -EINVAL;
    r.o->format = format;
    e = kind->read(&r);
    if (e < 0)
        return e;
    if (!r.o->tls && (has(&r, "ca") || has(&r, "cert")))
        return refuse(&r, has(&r, "ca") ? "ca" : "cert", "ca, cert and key need a target with TLS");
    text_make(ret, r.at);
    return 0;
}

void target_spec_fini(struct target_spec *s)
{
    struct target_options *o = s->options;

    if (o == NULL)
        return;
    template_fini(&o->body);
    template_fini(&o->subject);
    for (uint32_t i = 0; i < o->n_named; i++)
        template_fini(&o->named[i].value);
    free(o->host);
    free(o);
    s->options = NULL;
}

int target_spec_check(const struct target_spec *s, const struct config_rules *config,
                      char error[TARGET_ERROR_BYTES])
{
    const struct target_options *o = s->options;
    struct buffer secret = { 0 };
    int e = 0;

    if (o->file != NULL && config->files_dir[0] == '\0')
        return text_fail(error, TARGET_ERROR_BYTES, -EACCES, "the file %s needs rules.files_dir",
                         o->file);
    if (o->file != NULL && access(config->files_dir, W_OK | X_OK) < 0)
        return text_fail(error, TARGET_ERROR_BYTES, -EACCES, "rules.files_dir takes no files: %s",
                         strerror(errno));
    for (uint32_t i = 0; i < o->hosts && e == 0; i++)
        e = host_check(&o->host[i], o->tls, config, error);
    for (enum secret i = 0; i < SECRETS && e == 0; i++)
        if (o->secret[i] != NULL)
            e = secret_read(&secret, config, o->secret[i], i, error);
    secret_fini(&secret);
    return e;
}
