/*
 * s3_answer.c - expat reads an answer into a tree of elements. Attributes are skipped, and a DTD is
 * refused.
 */
#include "archive/bucket/s3_answer.h"

#include <errno.h>
#include <expat.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/output/buffer.h"
#include "base/text.h"
#include "net/http/http_query.h"

/* Later versions of expat prefer byte offsets of 64 bits, which Debian 12's lacks. An answer has at
 * most INT_MAX bytes. */
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"

struct element {
    struct element *parent, *first, *last, *next; /* first and last are children */
    size_t begin, end;                            /* in the answer, with the tags */
    struct buffer text;
    char name[];
};

struct reading {
    XML_Parser parser;
    struct element *root, *open;
    bool is_stopped; /* expat may still call a handler then */
};

static void stop(struct reading *r)
{
    r->is_stopped = true;
    XML_StopParser(r->parser, XML_FALSE);
}

static void on_start(void *arg, const char *name, const char **attributes)
{
    struct reading *r = arg;
    struct element *e = r->is_stopped ? NULL : calloc(1, sizeof *e + strlen(name) + 1);

    if (e == NULL) {
        stop(r);
        return;
    }
    strcpy(e->name, name);
    e->begin = (size_t)XML_GetCurrentByteIndex(r->parser);
    e->parent = r->open;
    if (r->open == NULL) {
        r->root = e;
    } else {
        *(r->open->last != NULL ? &r->open->last->next : &r->open->first) = e;
        r->open->last = e;
    }
    r->open = e;
}

static void on_end(void *arg, const char *name)
{
    struct reading *r = arg;

    if (r->is_stopped)
        return;
    r->open->end =
        (size_t)(XML_GetCurrentByteIndex(r->parser) + XML_GetCurrentByteCount(r->parser));
    r->open = r->open->parent;
}

static void on_text(void *arg, const char *text, int bytes)
{
    struct reading *r = arg;

    if (r->is_stopped)
        return;
    buffer_put(&r->open->text, text, (size_t)bytes);
    if (r->open->text.failed)
        stop(r);
}

static void on_doctype(void *arg, const char *name, const char *system_id, const char *public_id,
                       int has_subset)
{
    stop(arg);
}

/* Without recursion, because an answer may be nested to any depth. */
static void tree_free(struct element *e)
{
    while (e != NULL) {
        struct element *then = e->first ?: e->next ?: e->parent;

        if (e->first != NULL) {
            e->first = NULL;
        } else {
            buffer_fini(&e->text);
            free(e);
        }
        e = then;
    }
}

static bool is_named(const struct element *e, const char *name)
{
    return strcmp(e->name, name) == 0;
}

/* Returns the root, for tree_free(). NULL: the answer is malformed, or has another root. Unless the
 * text must be whole, elements may lack their ends, and have 0 there. */
static struct element *tree_read_some(const char *text, size_t bytes, const char *name,
                                      bool is_whole)
{
    struct reading r = { .parser = bytes <= INT_MAX ? XML_ParserCreate("UTF-8") : NULL };

    if (r.parser == NULL)
        return NULL;
    XML_SetUserData(r.parser, &r);
    XML_SetElementHandler(r.parser, on_start, on_end);
    XML_SetCharacterDataHandler(r.parser, on_text);
    XML_SetStartDoctypeDeclHandler(r.parser, on_doctype);
    if (XML_Parse(r.parser, text, (int)bytes, is_whole) != XML_STATUS_OK || r.root == NULL ||
        !is_named(r.root, name)) {
        tree_free(r.root);
        r.root = NULL;
    }
    XML_ParserFree(r.parser);
    return r.root;
}

static struct element *tree_read(const char *text, size_t bytes, const char *name)
{
    return tree_read_some(text, bytes, name, true);
}

static const struct element *first_child(const struct element *parent)
{
    return parent != NULL ? parent->first : NULL;
}

/* The first child with this name, or NULL. The parent may be NULL. */
static const struct element *child_find(const struct element *parent, const char *name)
{
    const struct element *e = first_child(parent);

    while (e != NULL && !is_named(e, name))
        e = e->next;
    return e;
}

/* The text of a child; "" if there is none. Returns false, and its beginning, if it is too long or
 * has elements. */
static bool child_text(const struct element *parent, const char *name, char *ret, size_t room)
{
    const struct element *e = child_find(parent, name);
    const size_t bytes = e != NULL ? e->text.bytes : 0;

    snprintf(ret, room, "%.*s", (int)bytes, bytes > 0 ? e->text.at : "");
    return bytes < room && first_child(e) == NULL;
}

static bool child_is(const struct element *parent, const char *name, const char *wanted)
{
    char text[256];

    return child_text(parent, name, text, sizeof text) && strcmp(text, wanted) == 0;
}

/* The text of a child that is a key. A store may ignore the request to encode keys. */
static bool child_key(const struct element *parent, const char *name, bool is_encoded, char *ret,
                      size_t room)
{
    char text[3 * S3_KEY_BYTES];

    if (!is_encoded)
        return child_text(parent, name, ret, room);
    return child_text(parent, name, text, sizeof text) &&
           http_unescape((struct http_text){ text, strlen(text) }, true, ret, room) >= 0;
}

static void make_printable(char *text)
{
    for (; *text != '\0'; text++)
        *text = *text >= ' ' && *text <= '~' ? *text : '?';
}

int s3_error_read(const char *text, size_t bytes, struct s3_error *ret)
{
    struct element *root = tree_read_some(text, bytes, "Error", false);
    const struct element *last_needed = child_find(root, "Code") ?: root;

    *ret = (struct s3_error){ 0 };
    if (last_needed == NULL || last_needed->end == 0) {
        tree_free(root);
        return -EBADMSG;
    }
    (void)child_text(root, "Code", ret->code, sizeof ret->code);
    (void)child_text(root, "Message", ret->message, sizeof ret->message);
    tree_free(root);
    make_printable(ret->code);
    make_printable(ret->message);
    if (ret->message[0] != '\0' && ret->message[strlen(ret->message) - 1] == '.')
        ret->message[strlen(ret->message) - 1] = '\0';
    return 0;
}

int s3_version_read(const char *text, char ret[BUCKET_VERSION_BYTES])
{
    for (const char *at = text; *at != '\0'; at++) {
        if (*at <= ' ' || *at > '~' || at - text == BUCKET_VERSION_BYTES - 1)
            return -EBADMSG;
    }
    strcpy(ret, text);
    return 0;
}

static int object_read(const struct element *e, const char *prefix, const char *folder,
                       struct s3_page *page, bucket_list_fn each, void *arg)
{
    struct bucket_object o = { .is_delete_marker = is_named(e, "DeleteMarker") };
    char key[S3_KEY_BYTES], version[BUCKET_VERSION_BYTES], size[24];
    const char *name = key + strlen(prefix);

    if (!child_key(e, "Key", page->is_encoded, key, sizeof key) ||
        strncmp(key, prefix, strlen(prefix)) != 0 || strncmp(name, folder, strlen(folder)) != 0 ||
        strcmp(key, page->last_key) < (int)is_named(e, "Contents") ||
        !child_text(e, "VersionId", version, sizeof version) ||
        s3_version_read(version, o.version) < 0 ||
        !child_text(e, "StorageClass", o.storage_class, sizeof o.storage_class) ||
        !child_text(e, "Size", size, sizeof size) ||
        (!o.is_delete_marker && text_uint64(size, strlen(size), &o.bytes) < 0))
        return -EBADMSG;
    strcpy(page->last_key, key);
    if (strlen(name) >= sizeof o.name)
        return 0;
    strcpy(o.name, name);
    make_printable(o.storage_class);
    return each(arg, &o);
}

static int page_read(const struct element *root, const char *prefix, const char *folder,
                     bool versions, struct s3_page *page, bucket_list_fn each, void *arg)
{
    char truncated[8], token[sizeof page->token], version[sizeof page->version];
    int e = 0;

    page->is_encoded = child_is(root, "EncodingType", "url");
    if (strlen(prefix) >= S3_KEY_BYTES ||
        !child_text(root, "IsTruncated", truncated, sizeof truncated) ||
        !child_key(root, versions ? "NextKeyMarker" : "NextContinuationToken",
                   versions && page->is_encoded, token, sizeof token) ||
        !child_text(root, "NextVersionIdMarker", version, sizeof version))
        return -EBADMSG;
    page->is_truncated = strcmp(truncated, "false") != 0;
    /* A list that does not say where it goes on must not pass for a whole one. */
    if (page->is_truncated &&
        (strcmp(truncated, "true") != 0 || token[0] == '\0' ||
         (strcmp(token, page->token) == 0 && strcmp(version, page->version) == 0)))
        return -EBADMSG;
    strcpy(page->token, token);
    strcpy(page->version, version);
    for (const struct element *child = root->first; child != NULL && e == 0; child = child->next) {
        if (is_named(child, versions ? "Version" : "Contents") ||
            (versions && is_named(child, "DeleteMarker")))
            e = object_read(child, prefix, folder, page, each, arg);
    }
    return e;
}

int s3_page_read(const char *text, size_t bytes, const char *prefix, const char *folder,
                 bool versions, struct s3_page *page, bucket_list_fn each, void *arg)
{
    struct element *root =
        tree_read(text, bytes, versions ? "ListVersionsResult" : "ListBucketResult");
    const int e =
        root != NULL ? page_read(root, prefix, folder, versions, page, each, arg) : -EBADMSG;

    tree_free(root);
    return e;
}

int s3_rules_copy(const char *text, size_t bytes, const char *id, FILE *to)
{
    struct element *root = tree_read(text, bytes, "LifecycleConfiguration");

    if (root == NULL)
        return -EBADMSG;
    for (const struct element *rule = root->first; rule != NULL; rule = rule->next) {
        if (is_named(rule, "Rule") && !child_is(rule, "ID", id))
            fwrite(text + rule->begin, 1, rule->end - rule->begin, to);
    }
    tree_free(root);
    return 0;
}

static bool has_transitions(const struct element *rule,
                            const struct config_storage_class *const class[2])
{
    bool lacks[2] = { class[0] -> days > 0, class[1] -> days > 0 };

    for (const struct element *e = rule->first; e != NULL; e = e->next) {
        bool is_wanted = !is_named(e, "Transition");

        for (size_t i = 0; !is_wanted && i < 2; i++) {
            char days[16];

            snprintf(days, sizeof days, "%u", class[i] -> days);
            is_wanted = lacks[i] && child_is(e, "Days", days) &&
                        child_is(e, "StorageClass", class[i] -> name);
            lacks[i] &= !is_wanted;
        }
        if (!is_wanted)
            return false;
    }
    return !lacks[0] && !lacks[1];
}

bool s3_rules_have(const char *text, size_t bytes, const char *id,
                   const struct config_storage_class *const class[2])
{
    struct element *root = tree_read(text, bytes, "LifecycleConfiguration");
    const struct element *rule = first_child(root);

    while (rule != NULL && !(is_named(rule, "Rule") && child_is(rule, "ID", id)))
        rule = rule->next;
    const bool has =
        rule != NULL && child_is(rule, "Status", "Enabled") && has_transitions(rule, class);

    tree_free(root);
    return has;
}

bool s3_rules_are_old(const char *text, size_t bytes)
{
    struct element *root = tree_read(text, bytes, "LifecycleConfiguration");
    bool is_old = false;

    for (const struct element *rule = first_child(root); rule != NULL; rule = rule->next)
        is_old |= is_named(rule, "Rule") && child_find(rule, "Prefix") != NULL;
    tree_free(root);
    return is_old;
}

int s3_encryption_read(const char *text, size_t bytes, struct s3_encryption *ret)
{
    struct element *root = tree_read(text, bytes, "ServerSideEncryptionConfiguration");
    const struct element *by_default =
        child_find(child_find(root, "Rule"), "ApplyServerSideEncryptionByDefault");
    struct s3_encryption found = { .names_key = !child_is(by_default, "KMSMasterKeyID", "") };
    const bool is_found = by_default != NULL && child_text(by_default, "SSEAlgorithm",
                                                           found.algorithm, sizeof found.algorithm);

    tree_free(root);
    if (!is_found)
        return -EBADMSG;
    *ret = found;
    return 0;
}
