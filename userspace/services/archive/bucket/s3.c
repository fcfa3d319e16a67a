/*
 * s3.c - the operations on a bucket, as requests in the protocol of Amazon S3.
 *
 * Object Lock protects a version and not a name, so a write returns its version, and reads ask for
 * it.
 */
#include "archive/bucket/s3_request.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/text.h"
#include "base/date.h"
#include "net/transfer.h"

#define PAGE_BYTES_MAX    (4u << 20) /* 1,000 keys with their owners and checksums */
#define EMPTY_PAGES_MAX   1000u /* in a row; a store sends some where it skips delete markers */
#define OBJECT_BYTES_MAX  (1ull << 46) /* more than any store takes */
#define SETTING_BYTES_MAX 8192u        /* of a short answer about the bucket */
#define MINIMUM_SIZE      "x-amz-transition-default-minimum-object-size"
#define IF_MISSING        "If-None-Match: *"
#define XMLNS             " xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\""

static const char *header(const struct s3_request *r, const char *name)
{
    return transfer_header(r->transfer, name) ?: "";
}

static bool is_kms(const char *algorithm) { return strncmp(algorithm, "aws:kms", 7) == 0; }

static void add_version(struct s3_request *r, const struct bucket_object *o)
{
    if (o->version[0] != '\0')
        s3_add_parameter(r, "versionId", o->version);
}

/* Whoever removed an old version by such an id would remove the object. */
static int drop_false_version(const struct bucket *b, struct bucket_object *o, int e)
{
    if (b->s3->has_no_versions)
        o->version[0] = '\0';
    return e;
}

/* Reads o's version. A reader does not probe, and so learns here that the store has none. */
static int run_on(struct bucket *b, struct bucket_call *c, struct s3_request *r,
                  const struct bucket_object *o)
{
    const size_t n = strlen(r->query);
    int e;

    if (o->version[0] == '\0' || b->s3->has_no_versions)
        return s3_run(b, c, r);
    add_version(r, o);
    e = s3_run(b, c, r);
    r->query[n] = '\0';
    if (r->status != 501)
        return e;
    e = s3_run(b, c, r);
    if (e == 0)
        b->s3->has_no_versions = true;
    return e;
}

/* --- writing ---------------------------------------------------------------------------------- */

struct written {
    struct bucket_object *object;
    bool is_encrypted;
    bool is_denied; /* by a permission or a policy */
};

static int on_written(struct s3_request *r)
{
    struct written *w = r->arg;
    const char *version = header(r, "x-amz-version-id");

    w->is_encrypted = header(r, "x-amz-server-side-encryption")[0] != '\0';
    w->object->has_kms_key = is_kms(header(r, "x-amz-server-side-encryption"));
    if (r->status != 200 || header(r, "ETag")[0] == '\0')
        return -EBADMSG;
    return s3_version_read(strcmp(version, "null") != 0 ? version : "", w->object->version);
}

static void add_lock(struct s3_request *r, const struct config_bucket *config)
{
    const time_t until = (time_t)(clock_unix_ns() / NS_PER_S) + (time_t)config->lock_days * DAY_S;
    char text[TEXT_TIME_BYTES_MAX];
    struct tm tm;

    strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&until, &tm));
    s3_add_header(r, "x-amz-object-lock-mode: %s",
                  config->lock == CONFIG_LOCK_COMPLIANCE ? "COMPLIANCE" : "GOVERNANCE");
    s3_add_header(r, "x-amz-object-lock-retain-until-date: %s", text);
}

/* condition: a header, or NULL. */
static int put(struct bucket *b, struct bucket_call *c, struct written *w, const void *data,
               const char *condition, enum config_sse sse)
{
    struct s3_request r = { "PUT",
                            "write",
                            w->object->name,
                            .body = data,
                            .body_bytes = w->object->bytes,
                            .check = on_written,
                            .arg = w };
    int e;

    if (condition != NULL)
        s3_add_header(&r, "%s", condition);
    if (sse == CONFIG_SSE_S3 || sse == CONFIG_SSE_KMS)
        s3_add_header(&r, "x-amz-server-side-encryption: %s",
                      sse == CONFIG_SSE_KMS ? "aws:kms" : "AES256");
    if (sse == CONFIG_SSE_KMS && b->config.kms_key[0] != '\0')
        s3_add_header(&r, "x-amz-server-side-encryption-aws-kms-key-id: %s", b->config.kms_key);
    if (b->config.lock != CONFIG_LOCK_OFF && w->object->is_locked)
        add_lock(&r, &b->config);
    e = s3_run(b, c, &r);
    w->is_denied = e == -EACCES && strcmp(r.error.code, "AccessDenied") == 0;
    return e;
}

static int on_tag(struct s3_request *r) { return s3_version_read(header(r, "ETag"), r->arg); }

/* Replaces an object in a bucket whose policy demands a condition on each write. */
static int replace_on_condition(struct bucket *b, struct bucket_call *c, struct written *w,
                                const void *data)
{
    char tag[BUCKET_VERSION_BYTES] = "", condition[sizeof tag + 16];
    struct s3_request head = { "HEAD", "write", w->object->name, .check = on_tag, .arg = tag };
    int e = s3_run(b, c, &head);

    if (e < 0 && e != -ENOENT)
        return e;
    snprintf(condition, sizeof condition, "If-Match: %s", tag);
    e = put(b, c, w, data, e == 0 ? condition : IF_MISSING, b->s3->sse);
    if (e == -EEXIST || e == -ENOENT)
        return BUCKET_FAIL(c, -EBUSY, "cannot replace %s/%s: it has changed meanwhile",
                           b->config.url, w->object->name);
    return e;
}

static int s3_write(struct bucket *b, struct bucket_call *c, struct bucket_object *o,
                    const void *data, bool replaces)
{
    struct written w = { .object = o };
    int e = put(b, c, &w, data, replaces ? NULL : IF_MISSING, b->s3->sse);

    if (replaces && w.is_denied)
        e = replace_on_condition(b, c, &w, data);
    return drop_false_version(b, o, e);
}

/* --- the store's features --------------------------------------------------------------------- */

static int s3_remove(struct bucket *b, struct bucket_call *c, const struct bucket_object *o);

/* Writes the probe. If a policy allows only new objects, it creates one with a random name instead,
 * because only the answer to a write shows the present features. */
static int put_probe(struct bucket *b, struct bucket_call *c, struct written *w,
                     enum config_sse sse)
{
    struct bucket_call second = { .stop = c->stop, .attempts = 1 };
    struct bucket_object *o = w->object, usual = BUCKET_PROBE_OBJECT;
    int e;

    strcpy(o->name, usual.name);
    e = put(b, c, w, BUCKET_PROBE_TEXT, NULL, sse);
    if (!w->is_denied)
        return e;
    e = put(b, c, &(struct written){ .object = &usual }, BUCKET_PROBE_TEXT, IF_MISSING, sse);
    if (e < 0 && e != -EEXIST)
        return e;
    snprintf(o->name, sizeof o->name, BUCKET_PROBE_NAME "-%08x", arc4random());
    e = put(b, c, w, BUCKET_PROBE_TEXT, IF_MISSING, sse);
    if (e == 0)
        (void)s3_remove(b, &second, o);
    return e;
}

/* The algorithm is empty if the bucket does not encrypt by itself. */
static int ask_encryption(struct bucket *b, const struct bucket_call *c, struct s3_encryption *ret)
{
    char text[SETTING_BYTES_MAX];
    struct s3_request r = { "GET", "ask for the encryption of",
                            .query = "encryption=", .answer = text, .answer_room = sizeof text };
    const int e = s3_run(b, &(struct bucket_call){ .stop = c->stop, .attempts = 1 }, &r);

    *ret = (struct s3_encryption){ 0 };
    if (strcmp(r.error.code, "ServerSideEncryptionConfigurationNotFoundError") == 0)
        return 0;
    return e ?: s3_encryption_read(text, r.answer_bytes, ret);
}

/* A policy may refuse writes that do not ask for encryption. But a KMS key that we may not use
 * gives the same refusal, and asking for AES256 would then get around that key. */
static int probe_refused(struct bucket *b, struct bucket_call *c, struct written *w)
{
    struct bucket_call second = { .stop = c->stop, .attempts = 1 };
    struct s3_encryption own;
    const int e = ask_encryption(b, c, &own);
    const size_t n = strlen(c->why);

    if (e == 0 && !is_kms(own.algorithm))
        return put_probe(b, &second, w, CONFIG_SSE_S3) == 0 ? 1 : -EACCES;
    if (w->is_denied)
        snprintf(c->why + n, sizeof c->why - n,
                 "; %s, so allow kms:GenerateDataKey and kms:Decrypt. If its policy demands a "
                 "header for encryption, set archive.sse.mode",
                 e == 0 ? "the bucket has a KMS key" : "the bucket may have a KMS key");
    return -EACCES;
}

/* A bucket that encrypts by itself keeps its own choice of key. */
static int probe_encryption(struct bucket *b, struct bucket_call *c, struct written *w)
{
    int e = put_probe(b, c, w, b->config.sse);

    if (b->config.sse != CONFIG_SSE_AUTO)
        return e;
    if (e == -EACCES) {
        e = probe_refused(b, c, w);
    } else if (e == 0 && !w->is_encrypted) {
        e = put_probe(b, c, w, CONFIG_SSE_S3);
        /* Only a refusal shows that there is no encryption. */
        e = e == 0 ? 1 : e == -ENOTSUP || e == -EACCES ? 0 : e;
    }
    if (e >= 0)
        b->s3->sse = e == 1 ? CONFIG_SSE_S3 : CONFIG_SSE_AUTO;
    return e < 0 ? e : 0;
}

/* Without a key, a request for KMS gets the store's own one, and not the bucket's. */
static bool overrides_kms_key(struct bucket *b, const struct bucket_call *c)
{
    const bool asks_for_s3 = b->config.sse == CONFIG_SSE_S3;
    struct s3_encryption own;

    return (asks_for_s3 || (b->config.sse == CONFIG_SSE_KMS && b->config.kms_key[0] == '\0')) &&
           ask_encryption(b, c, &own) == 0 && is_kms(own.algorithm) &&
           (asks_for_s3 || own.names_key);
}

/* Cloudflare R2 gives each write a version's id, but keeps no versions, and cannot list any. Other
 * stores ignore the request, and list the objects. */
static int probe_versions(struct bucket *b, struct bucket_call *c)
{
    char text[SETTING_BYTES_MAX], prefix[S3_KEY_BYTES];
    struct s3_request r = { "GET", "list the versions in",
                            .query = "max-keys=1&versions=", .answer = text,
                            .answer_room = sizeof text };
    int e;

    snprintf(prefix, sizeof prefix, "%s" BUCKET_PROBE_NAME, b->s3->prefix);
    s3_add_parameter(&r, "prefix", prefix);
    e = s3_run(b, c, &r);
    b->s3->has_no_versions =
        e == -ENOTSUP || (e == 0 && memmem(text, r.answer_bytes, "<ListBucketResult", 17) != NULL);
    return e == -ENOTSUP || e == -EACCES ? 0 : e;
}

static int s3_probe(struct bucket *b, struct bucket_call *c, struct bucket_features *ret)
{
    struct bucket_object o = BUCKET_PROBE_OBJECT;
    struct s3_request lock = { "GET", "ask for the lock of", .query = "object-lock=" };
    struct bucket_call second = { .stop = c->stop, .attempts = 1 };
    struct written w = { .object = &o };
    int e = probe_encryption(b, c, &w);

    if (e == 0 && o.version[0] != '\0')
        e = probe_versions(b, c);
    if (e < 0)
        return e;
    if (b->config.sse >= CONFIG_SSE_S3 &&
        !(b->config.sse == CONFIG_SSE_KMS ? o.has_kms_key : w.is_encrypted))
        return BUCKET_FAIL(c, -ENOTSUP, "%s ignores the request for server-side encryption%s",
                           b->config.url, b->config.sse == CONFIG_SSE_KMS ? " with a KMS key" : "");
    ret->encryption = w.is_encrypted;
    ret->kms_key = o.has_kms_key;
    ret->overrides_kms_key = overrides_kms_key(b, c);
    ret->versions = o.version[0] != '\0' && !b->s3->has_no_versions;
    ret->lock = ret->versions && s3_run(b, &second, &lock) == 0;
    if (b->config.lock != CONFIG_LOCK_OFF && (!ret->versions || lock.status == 404))
        return BUCKET_FAIL(c, -ENOTSUP,
                           "%s has no Object Lock: enable it for the bucket, or set "
                           "archive.lock.mode: off",
                           b->config.url);
    return 0;
}

/* --- reading ---------------------------------------------------------------------------------- */

static int on_head(struct s3_request *r)
{
    struct bucket_object *o = r->arg;
    const char *length = header(r, "Content-Length"), *restore = header(r, "x-amz-restore");
    const char *version = header(r, "x-amz-version-id");
    char class[BUCKET_VERSION_BYTES];

    if (header(r, "ETag")[0] == '\0' || text_uint64(length, strlen(length), &o->bytes) < 0 ||
        o->bytes > OBJECT_BYTES_MAX || s3_version_read(header(r, "x-amz-storage-class"), class) < 0)
        return -EBADMSG;
    snprintf(o->storage_class, sizeof o->storage_class, "%.31s", class);
    o->has_kms_key = is_kms(header(r, "x-amz-server-side-encryption"));
    if (restore[0] != '\0')
        o->thaw = strstr(restore, "\"true\"") != NULL ? BUCKET_THAWING : BUCKET_READABLE;
    else if (strcmp(class, "GLACIER") == 0 || strcmp(class, "DEEP_ARCHIVE") == 0 ||
             header(r, "x-amz-archive-status")[0] != '\0')
        o->thaw = BUCKET_FROZEN;
    else
        o->thaw = BUCKET_READABLE;
    return o->version[0] == '\0' && strcmp(version, "null") != 0
               ? s3_version_read(version, o->version)
               : 0;
}

static int on_range(struct s3_request *r)
{
    const uint64_t offset = *(const uint64_t *)r->arg;
    const char *range = header(r, "Content-Range");
    char expected[64];

    snprintf(expected, sizeof expected, "bytes %" PRIu64 "-%" PRIu64 "/", offset,
             offset + r->answer_bytes - 1);
    if (r->status == 200) /* the whole object */
        return offset == 0 && r->answer_bytes == r->answer_room ? 0 : -EBADMSG;
    if (r->status != 206 || strncmp(range, expected, strlen(expected)) != 0)
        return -EBADMSG;
    return r->answer_bytes == r->answer_room ? 0 : -EILSEQ;
}

static int s3_read(struct bucket *b, struct bucket_call *c, const struct bucket_object *o,
                   void *buf, size_t bytes, uint64_t offset)
{
    struct s3_request r = {
        "GET",         "read", o->name, .answer = buf, .answer_room = bytes, .check = on_range,
        .arg = &offset
    };

    s3_add_header(&r, "Range: bytes=%" PRIu64 "-%" PRIu64, offset, offset + bytes - 1);
    return run_on(b, c, &r, o);
}

/* A refusal of HEAD has no text. A GET learns the reason, and renews the credentials if need be. */
static int s3_stat(struct bucket *b, struct bucket_call *c, struct bucket_object *o)
{
    struct s3_request r = { "HEAD", "read", o->name, .check = on_head, .arg = o };
    char byte;
    int e = run_on(b, c, &r, o);

    if (e == -EACCES || e == -ENOTSUP) {
        e = s3_read(b, c, o, &byte, 1, 0);
        e = e == 0 || e == -ENOMEDIUM ? run_on(b, c, &r, o) : e;
    }
    return drop_false_version(b, o, e);
}

struct listing {
    const char *prefix, *folder;
    bool versions;
    struct s3_page page;
};

static int ignore_object(void *arg, const struct bucket_object *o) { return 0; }

/* A page is checked as a whole first, so that a second attempt repeats no object. */
static int on_page(struct s3_request *r)
{
    struct listing l = *(struct listing *)r->arg;

    return s3_page_read(r->answer, r->answer_bytes, l.prefix, l.folder, l.versions, &l.page,
                        ignore_object, NULL);
}

static int s3_list(struct bucket *b, struct bucket_call *c, const struct bucket_listing *what)
{
    const bool versions = what->versions;
    struct listing l = { b->s3->prefix, what->prefix, .versions = versions };
    char prefix[S3_KEY_BYTES], after[S3_KEY_BYTES], *text = malloc(PAGE_BYTES_MAX);
    char last_key[S3_KEY_BYTES] = "";
    unsigned empty_pages = 0;
    int e = text != NULL ? 0 : BUCKET_FAIL(c, -ENOMEM, "there is no memory for a list");

    snprintf(prefix, sizeof prefix, "%s%s", l.prefix, l.folder);
    snprintf(after, sizeof after, "%s%s", l.prefix, what->after != NULL ? what->after : "");
    for (bool more = true; e == 0 && more; more = l.page.is_truncated) {
        struct s3_request r = {
            "GET",    "list", .answer = text, .answer_room = PAGE_BYTES_MAX, .check = on_page,
            .arg = &l
        };

        s3_add_parameter(&r, "encoding-type", "url"); /* XML has no control characters */
        s3_add_parameter(&r, versions ? "versions" : "list-type", versions ? "" : "2");
        s3_add_parameter(&r, "prefix", prefix);
        if (l.page.token[0] != '\0')
            s3_add_parameter(&r, versions ? "key-marker" : "continuation-token", l.page.token);
        else if (what->after != NULL)
            s3_add_parameter(&r, "start-after", after);
        if (l.page.version[0] != '\0')
            s3_add_parameter(&r, "version-id-marker", l.page.version);
        e = s3_run(b, c, &r);
        e = e
                ?: s3_page_read(text, r.answer_bytes, l.prefix, l.folder, versions, &l.page,
                                what->each, what->arg);
        empty_pages = strcmp(last_key, l.page.last_key) == 0 ? empty_pages + 1 : 0;
        strcpy(last_key, l.page.last_key);
        if (e == 0 && empty_pages > EMPTY_PAGES_MAX)
            e = BUCKET_FAIL(c, -EBADMSG,
                            "cannot list %s: the store has sent %u pages without an object",
                            b->config.url, EMPTY_PAGES_MAX);
    }
    free(text);
    return e;
}

/* --- aging ------------------------------------------------------------------------------------ */

static int s3_remove(struct bucket *b, struct bucket_call *c, const struct bucket_object *o)
{
    struct s3_request r = { "DELETE", "remove", .name = o->name };
    int e;

    add_version(&r, o);
    e = s3_run(b, c, &r);
    return e == -ENOTSUP ? -EACCES : e; /* MinIO answers 400 for a locked version */
}

static int s3_thaw(struct bucket *b, struct bucket_call *c, const struct bucket_object *o,
                   unsigned days)
{
    struct s3_request r = { "POST", "thaw", o->name, .query = "restore=" };
    char text[200], period[32] = "";
    int e;

    /* An object of that class moves back by itself, and a period is refused. */
    if (strcmp(o->storage_class, "INTELLIGENT_TIERING") != 0)
        snprintf(period, sizeof period, "<Days>%u</Days>", days);
    snprintf(text, sizeof text, "<RestoreRequest" XMLNS ">%s</RestoreRequest>", period);
    r.body = text;
    r.body_bytes = strlen(text);
    add_version(&r, o);
    e = s3_run(b, c, &r);
    return strcmp(r.error.code, "RestoreAlreadyInProgress") == 0 ? 0 : e;
}

static void print_escaped(FILE *to, const char *text)
{
    for (; *text != '\0'; text++) {
        if (strchr("&<>", *text) != NULL)
            fprintf(to, "&#%d;", *text);
        else
            fputc(*text, to);
    }
}

/* Amazon refuses a rule with a <Filter> beside rules of the old form, with a bare <Prefix>. */
static void print_rule(FILE *to, const struct config_storage_class *const class[2], const char *id,
                       bool is_old)
{
    fputs("<Rule><ID>", to);
    print_escaped(to, id);
    fputs(is_old ? "</ID><Prefix>" : "</ID><Filter><Prefix>", to);
    print_escaped(to, strchr(id, ':') + 1);
    fputs(is_old ? "</Prefix>" : "</Prefix></Filter>", to);
    fputs("<Status>Enabled</Status>", to);
    for (size_t i = 0; i < 2; i++) {
        if (class[i] -> days > 0)
            fprintf(to, "<Transition><Days>%u</Days><StorageClass>%s</StorageClass></Transition>",
                    class[i] -> days, class[i] -> name);
    }
    fputs("</Rule>", to);
}

/* The smallest object that moves is a setting of the bucket, which a write without it resets. */
static int on_rules(struct s3_request *r)
{
    return s3_version_read(header(r, MINIMUM_SIZE), r->arg);
}

/* The store takes only the whole configuration, so ours is added to the rules that it has. */
static int s3_set_lifecycle(struct bucket *b, struct bucket_call *c, const char *folder)
{
    const struct config_storage_class *const class[] = { &b->config.cool, &b->config.cold };
    char minimum_size[BUCKET_VERSION_BYTES] = "";
    struct s3_request get = { "GET",
                              "read the lifecycle rules of",
                              .query = "lifecycle=",
                              .answer = malloc(PAGE_BYTES_MAX),
                              .answer_room = PAGE_BYTES_MAX,
                              .check = on_rules,
                              .arg = minimum_size };
    struct s3_request set = { "PUT", "set the lifecycle rules of", .query = "lifecycle=" };
    char id[S3_KEY_BYTES], *text = NULL;
    size_t bytes = 0;
    bool has_ours, are_old;
    FILE *to = get.answer != NULL ? open_memstream(&text, &bytes) : NULL;
    int e = to != NULL ? s3_run(b, c, &get) : BUCKET_FAIL(c, -ENOMEM, "there is no memory");

    snprintf(id, sizeof id, "sluice:%s%s", b->s3->prefix, folder);
    has_ours = e == 0 && s3_rules_have(get.answer, get.answer_bytes, id, class);
    are_old = e == 0 && s3_rules_are_old(get.answer, get.answer_bytes);
    if (e == 0 || strcmp(get.error.code, "NoSuchLifecycleConfiguration") == 0) {
        fputs("<LifecycleConfiguration" XMLNS ">", to);
        e = e == 0 && s3_rules_copy(get.answer, get.answer_bytes, id, to) < 0
                ? BUCKET_FAIL(c, -EBADMSG, "the lifecycle rules of %s are not XML", b->config.url)
                : 0;
        print_rule(to, class, id, are_old);
        fputs("</LifecycleConfiguration>", to);
    }
    if (to != NULL && fclose(to) != 0 && e == 0)
        e = BUCKET_FAIL(c, -ENOMEM, "there is no memory");
    if (minimum_size[0] != '\0')
        s3_add_header(&set, MINIMUM_SIZE ": %s", minimum_size);
    if (e == 0 && !has_ours) {
        set.body = text;
        set.body_bytes = bytes;
        e = s3_run(b, c, &set);
    }
    free(text);
    free(get.answer);
    return e;
}

const struct bucket_kind bucket_s3 = {
    .open = s3_open,
    .close = s3_close,
    .probe = s3_probe,
    .write = s3_write,
    .stat = s3_stat,
    .read = s3_read,
    .list = s3_list,
    .remove = s3_remove,
    .thaw = s3_thaw,
    .set_lifecycle = s3_set_lifecycle,
};
