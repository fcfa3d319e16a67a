/*
 * s3_answer.c - as much of XML as the answers of S3 need: elements, the five named entities, and
 * references to ASCII characters. Attributes are skipped. A DTD and CDATA are refused.
 */
#include "archive/bucket/s3_answer.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"

struct span {
    const char *at, *end;
};

struct element {
    struct span name, content, whole;
};

enum tag { TAG_OPEN, TAG_CLOSE, TAG_EMPTY, TAG_NONE, TAG_BROKEN };

static size_t length(struct span s) { return (size_t)(s.end - s.at); }

static bool begins(struct span s, const char *text)
{
    return length(s) >= strlen(text) && memcmp(s.at, text, strlen(text)) == 0;
}

static bool is_named(const struct element *e, const char *name)
{
    return length(e->name) == strlen(name) && begins(e->name, name);
}

/* Moves past the next tag, and past the text, comments and declarations before it. */
static enum tag tag_next(struct span *rest, const char **ret_begin, struct span *ret_name)
{
    for (;;) {
        const char *open = memchr(rest->at, '<', length(*rest)), *close;
        const struct span tag = { open, rest->end };
        const char *ending = open != NULL && begins(tag, "<!--") ? "-->" : ">";

        if (open == NULL)
            return TAG_NONE;
        close = memmem(open, length(tag), ending, strlen(ending));
        if (close == NULL)
            return TAG_BROKEN;
        rest->at = close + strlen(ending);
        if (begins(tag, "<?") || begins(tag, "<!--"))
            continue;
        *ret_begin = open;
        ret_name->at = ret_name->end = open + 1 + (open[1] == '/');
        while (ret_name->end < close && strchr(" \t\r\n/", *ret_name->end) == NULL)
            ret_name->end++;
        if (open[1] == '!' || length(*ret_name) == 0)
            return TAG_BROKEN;
        return open[1] == '/' ? TAG_CLOSE : close[-1] == '/' ? TAG_EMPTY : TAG_OPEN;
    }
}

/* Returns 1 and the next element, 0 at the end, or -EBADMSG. */
static int element_next(struct span *rest, struct element *ret)
{
    enum tag tag = tag_next(rest, &ret->whole.at, &ret->name);
    struct span name = ret->name;

    if (tag != TAG_OPEN && tag != TAG_EMPTY)
        return tag == TAG_NONE ? 0 : -EBADMSG;
    ret->content.at = ret->content.end = rest->at;
    for (size_t depth = tag == TAG_OPEN; depth > 0;) {
        tag = tag_next(rest, &ret->content.end, &name);
        if (tag == TAG_NONE || tag == TAG_BROKEN)
            return -EBADMSG;
        depth = tag == TAG_CLOSE ? depth - 1 : depth + (tag == TAG_OPEN);
    }
    ret->whole.end = rest->at;
    return length(name) == length(ret->name) && memcmp(name.at, ret->name.at, length(name)) == 0
               ? 1
               : -EBADMSG;
}

static bool root_find(const char *text, size_t bytes, const char *name, struct span *ret)
{
    struct span rest = { text, text + bytes };
    struct element e = { 0 };

    if (element_next(&rest, &e) != 1 || !is_named(&e, name))
        return false;
    *ret = e.content;
    return true;
}

/* Returns the character of the entity at s->at, or 0. */
static char entity_next(struct span *s)
{
    static const char *const names[] = { "&amp;", "&lt;", "&gt;", "&quot;", "&apos;" };
    const char *end = memchr(s->at, ';', length(*s));
    char *digits_end;
    unsigned long code;

    for (size_t i = 0; i < 5; i++) {
        if (begins(*s, names[i])) {
            s->at += strlen(names[i]);
            return "&<>\"'"[i];
        }
    }
    if (end == NULL || !begins(*s, "&#"))
        return '\0';
    code = s->at[2] == 'x' ? strtoul(s->at + 3, &digits_end, 16) /* the semicolon ends it */
                           : strtoul(s->at + 2, &digits_end, 10);
    s->at = end + 1;
    return digits_end == end && code < 128 ? (char)code : '\0';
}

/* The text of a child; "" if there is none. Returns false, and its beginning, if it is too long or
 * malformed. */
static bool child_text(struct span parent, const char *name, char *ret, size_t room)
{
    struct element e = { 0 };
    size_t n = 0;
    int found;

    ret[0] = '\0';
    while ((found = element_next(&parent, &e)) == 1 && !is_named(&e, name)) {
    }
    for (struct span s = e.content; found == 1 && s.at < s.end; ret[n] = '\0') {
        const char c = *s.at == '&' ? entity_next(&s) : *s.at == '<' ? '\0' : *s.at++;

        if (c == '\0' || n + 1 == room)
            return false;
        ret[n++] = c;
    }
    return found >= 0;
}

static void make_printable(char *text)
{
    for (; *text != '\0'; text++)
        *text = *text >= ' ' && *text <= '~' ? *text : '?';
}

int s3_error_read(const char *text, size_t bytes, struct s3_error *ret)
{
    struct span root;

    *ret = (struct s3_error){ 0 };
    if (!root_find(text, bytes, "Error", &root))
        return -EBADMSG;
    (void)child_text(root, "Code", ret->code, sizeof ret->code);
    (void)child_text(root, "Message", ret->message, sizeof ret->message);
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

    if (!child_text(e->content, "Key", key, sizeof key) ||
        strncmp(key, prefix, strlen(prefix)) != 0 || strncmp(name, folder, strlen(folder)) != 0 ||
        strcmp(key, page->last_key) < (int)is_named(e, "Contents") ||
        !child_text(e->content, "VersionId", version, sizeof version) ||
        s3_version_read(version, o.version) < 0 ||
        !child_text(e->content, "StorageClass", o.storage_class, sizeof o.storage_class) ||
        !child_text(e->content, "Size", size, sizeof size) ||
        (!o.is_delete_marker && text_uint64(size, strlen(size), &o.bytes) < 0))
        return -EBADMSG;
    strcpy(page->last_key, key);
    if (strlen(name) >= sizeof o.name)
        return 0;
    strcpy(o.name, name);
    make_printable(o.storage_class);
    return each(arg, &o);
}

int s3_page_read(const char *text, size_t bytes, const char *prefix, const char *folder,
                 bool versions, struct s3_page *page, bucket_list_fn each, void *arg)
{
    char truncated[8], token[sizeof page->token], version[sizeof page->version];
    struct element child = { 0 };
    struct span root;
    int e;

    if (strlen(prefix) >= S3_KEY_BYTES ||
        !root_find(text, bytes, versions ? "ListVersionsResult" : "ListBucketResult", &root) ||
        !child_text(root, "IsTruncated", truncated, sizeof truncated) ||
        !child_text(root, versions ? "NextKeyMarker" : "NextContinuationToken", token,
                    sizeof token) ||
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
    while ((e = element_next(&root, &child)) == 1) {
        if ((is_named(&child, versions ? "Version" : "Contents") ||
             (versions && is_named(&child, "DeleteMarker"))) &&
            (e = object_read(&child, prefix, folder, page, each, arg)) != 0)
            break;
    }
    return e;
}

int s3_rules_copy(const char *text, size_t bytes, const char *id, FILE *to)
{
    struct element rule = { 0 };
    char its_id[256];
    struct span root;
    int e;

    if (!root_find(text, bytes, "LifecycleConfiguration", &root))
        return -EBADMSG;
    while ((e = element_next(&root, &rule)) == 1) {
        if (is_named(&rule, "Rule") &&
            (!child_text(rule.content, "ID", its_id, sizeof its_id) || strcmp(its_id, id) != 0))
            fwrite(rule.whole.at, 1, length(rule.whole), to);
    }
    return e;
}

static bool child_is(struct span parent, const char *name, const char *wanted)
{
    char text[256];

    return child_text(parent, name, text, sizeof text) && strcmp(text, wanted) == 0;
}

static bool has_transitions(struct span rule, const struct config_storage_class *const class[2])
{
    bool lacks[2] = { class[0] -> days > 0, class[1] -> days > 0 };
    struct element e = { 0 };

    while (element_next(&rule, &e) == 1) {
        bool is_wanted = !is_named(&e, "Transition");

        for (size_t i = 0; !is_wanted && i < 2; i++) {
            char days[16];

            snprintf(days, sizeof days, "%u", class[i] -> days);
            is_wanted = lacks[i] && child_is(e.content, "Days", days) &&
                        child_is(e.content, "StorageClass", class[i] -> name);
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
    struct element rule = { 0 };
    struct span root;

    if (!root_find(text, bytes, "LifecycleConfiguration", &root))
        return false;
    while (element_next(&root, &rule) == 1) {
        if (is_named(&rule, "Rule") && child_is(rule.content, "ID", id))
            return child_is(rule.content, "Status", "Enabled") &&
                   has_transitions(rule.content, class);
    }
    return false;
}

/* Narrows an element's content to that of its first child with this name. */
static bool child_find(struct span *parent, const char *name)
{
    struct element e = { 0 };
    int found;

    while ((found = element_next(parent, &e)) == 1 && !is_named(&e, name)) {
    }
    *parent = e.content;
    return found == 1;
}

bool s3_rules_are_old(const char *text, size_t bytes)
{
    struct element rule = { 0 };
    struct span root;

    if (!root_find(text, bytes, "LifecycleConfiguration", &root))
        return false;
    while (element_next(&root, &rule) == 1) {
        if (is_named(&rule, "Rule") && child_find(&rule.content, "Prefix"))
            return true;
    }
    return false;
}

int s3_encryption_read(const char *text, size_t bytes, struct s3_encryption *ret)
{
    struct s3_encryption found;
    struct span at;

    if (!root_find(text, bytes, "ServerSideEncryptionConfiguration", &at) ||
        !child_find(&at, "Rule") || !child_find(&at, "ApplyServerSideEncryptionByDefault") ||
        !child_text(at, "SSEAlgorithm", found.algorithm, sizeof found.algorithm))
        return -EBADMSG;
    found.names_key = !child_is(at, "KMSMasterKeyID", "");
    *ret = found;
    return 0;
}
