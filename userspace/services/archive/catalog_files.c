/*
 * catalog_files.c - reads, writes and removes the files that catalog.h describes.
 */
#include "archive/catalog.h"

#include <assert.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "base/text_fault.h"

#define ENCRYPTED_NAME "encrypted"
#define FIRST_NAME     "first.json"
#define HEADS          "heads/"
#define FORMAT         1
#define JSON_BYTES_MAX 4096u

#define FAIL(code, ...) text_fail(call->why, sizeof call->why, code, __VA_ARGS__)

static int create(struct bucket *b, struct bucket_call *call, struct bucket_object *o,
                  const void *data)
{
    const int e = bucket_create(b, call, o, data);

    return e == -EEXIST ? 0 : e;
}

int catalog_write(struct bucket *b, struct bucket_call *call, const struct catalog_object *o,
                  enum catalog_file file, const void *data, size_t bytes)
{
    struct bucket_object object = { .bytes = bytes,
                                    .is_locked = !o->is_recent && file != CATALOG_BAD };

    catalog_name(o, file, object.name);
    return create(b, call, &object, data);
}

int catalog_write_entry(struct bucket *b, struct bucket_call *call, const struct catalog_object *o,
                        const struct bucket_object *pack, unsigned node)
{
    json_t *entry = json_pack("{s:s, s:I, s:i}", "version", pack->version, "bytes",
                              (json_int_t)pack->bytes, "verifiedBy", node);
    char text[JSON_BYTES_MAX];
    const size_t n = json_dumpb(entry, text, sizeof text, 0);

    json_decref(entry);
    return n > 0 ? catalog_write(b, call, o, CATALOG_ENTRY, text, n)
                 : FAIL(-ENOMEM, "there is no memory");
}

/* *ret is NULL if the object is not JSON. */
static int json_get(struct bucket *b, struct bucket_call *call, struct bucket_object *o,
                    json_t **ret)
{
    char text[JSON_BYTES_MAX];
    int e = bucket_stat(b, call, o);

    *ret = NULL;
    if (e < 0 || o->bytes > sizeof text)
        return e;
    e = bucket_read(b, call, o, text, o->bytes, 0);
    *ret = e == 0 ? json_loadb(text, o->bytes, 0, NULL) : NULL;
    return e;
}

/* A note is an object with one number, which is positive. */
static int write_note(struct bucket *b, struct bucket_call *call, struct bucket_object *o,
                      const char *key, uint64_t value, bool replaces)
{
    char text[48];

    o->bytes = (uint64_t)snprintf(text, sizeof text, "{\"%s\": %" PRIu64 "}\n", key, value);
    return (replaces ? bucket_replace : create)(b, call, o, text);
}

static int read_note(struct bucket *b, struct bucket_call *call, struct bucket_object *o,
                     const char *key, uint64_t *ret)
{
    json_t *note;
    const int e = json_get(b, call, o, &note);
    const json_int_t value = json_integer_value(json_object_get(note, key));

    json_decref(note);
    if (e < 0 && e != -ENOENT)
        return e;
    *ret = value > 0 ? (uint64_t)value : 0;
    return 0;
}

/* A damaged entry does no harm, because every reader of a pack checks its chain. In a copy of the
 * bucket, the versions have other ids. */
int catalog_locate(struct bucket *b, struct bucket_call *call, const struct catalog_object *o,
                   struct bucket_object *ret)
{
    struct bucket_object file = { 0 };
    const char *version = "";
    json_t *entry = NULL;
    int e;

    if (o->has[CATALOG_LOST]) {
        *ret = (struct bucket_object){ .thaw = BUCKET_LOST };
        catalog_name(o, CATALOG_PACK, ret->name);
        catalog_name(o, CATALOG_LOST, file.name);
        return read_note(b, call, &file, "bytes", &ret->bytes);
    }
    catalog_name(o, CATALOG_ENTRY, file.name);
    e = o->has[CATALOG_ENTRY] ? json_get(b, call, &file, &entry) : 0;
    (void)json_unpack(entry, "{s:s}", "version", &version);
    *ret = (struct bucket_object){ 0 };
    catalog_name(o, CATALOG_PACK, ret->name);
    snprintf(ret->version, sizeof ret->version, "%s", version);
    json_decref(entry);
    if (e < 0 && e != -ENOENT)
        return e;
    e = bucket_stat(b, call, ret);
    if ((e == -ENOENT || e == -ENOTSUP) && ret->version[0] != '\0') {
        ret->version[0] = '\0';
        e = bucket_stat(b, call, ret);
    }
    return e;
}

struct removal {
    struct bucket *bucket;
    struct bucket_call *call;
    const char *name;
    bool has_markers, removes_markers;
};

static int remove_version(void *arg, const struct bucket_object *o)
{
    struct removal *r = arg;

    if (strcmp(o->name, r->name) != 0)
        return 0;
    r->has_markers |= o->is_delete_marker;
    return o->is_delete_marker == r->removes_markers ? bucket_remove(r->bucket, r->call, o) : 0;
}

/* Delete markers go last, because a locked version would come back into the lists without them. */
int catalog_remove_versions(struct bucket *b, struct bucket_call *call, const char *name)
{
    struct removal r = { b, call, .name = name };
    const struct bucket_listing l = { name, NULL, true, remove_version, &r };
    const int e = bucket_list(b, call, &l);

    r.removes_markers = true;
    return e == 0 && r.has_markers ? bucket_list(b, call, &l) : e;
}

/* The bucket may lock everything. A delete marker then keeps our lists short, and archiver_sweep()
 * removes a pack's files when their lock has ended. */
static int remove_object(struct bucket *b, struct bucket_call *call, const struct bucket_object *o,
                         bool versions, bool may_hide)
{
    const int e = versions ? catalog_remove_versions(b, call, o->name) : bucket_remove(b, call, o);

    return e == -EACCES && versions && may_hide ? bucket_remove(b, call, o) : e;
}

int catalog_remove(struct bucket *b, struct bucket_call *call, const struct catalog_object *o,
                   enum catalog_file file, bool versions)
{
    struct bucket_object object = { 0 };

    assert(o->has[CATALOG_GONE] || file == CATALOG_BAD);
    catalog_name(o, file, object.name);
    return remove_object(b, call, &object, versions,
                         o->is_recent || file == CATALOG_BAD || file == CATALOG_GONE);
}

int catalog_write_lost(struct bucket *b, struct bucket_call *call, const struct catalog_object *o,
                       uint64_t bytes)
{
    struct bucket_object object = { 0 };

    catalog_name(o, CATALOG_LOST, object.name);
    return write_note(b, call, &object, "bytes", bytes, true);
}

int catalog_write_gone(struct bucket *b, struct bucket_call *call, const struct catalog_object *o,
                       uint64_t since_s)
{
    struct bucket_object object = { 0 };

    catalog_name(o, CATALOG_GONE, object.name);
    return write_note(b, call, &object, "since", since_s, o->has[CATALOG_GONE]);
}

int catalog_read_gone(struct bucket *b, struct bucket_call *call, const struct catalog_object *o,
                      uint64_t *ret_since_s)
{
    struct bucket_object object = { 0 };

    catalog_name(o, CATALOG_GONE, object.name);
    return read_note(b, call, &object, "since", ret_since_s);
}

void catalog_head_name(uint64_t number, char ret[BUCKET_NAME_BYTES])
{
    snprintf(ret, BUCKET_NAME_BYTES, HEADS "%020" PRIu64 ".json", number);
}

struct catalog_head catalog_head_parse(const void *text, size_t bytes)
{
    json_t *json = json_loadb(text, bytes, 0, NULL);
    json_int_t epoch = 0, first = 0, index = 0;
    const char *cluster = "", *digest = "";
    struct catalog_head h = { 0 };
    const bool is_sound =
        json_unpack(json, "{s:s, s:I, s:I, s:I, s:s}", "cluster", &cluster, "epoch", &epoch,
                    "first", &first, "index", &index, "digest", &digest) == 0 &&
        epoch > 0 && first >= 0 && index >= 0 &&
        text_hex(cluster, strlen(cluster), h.cluster, sizeof h.cluster) == sizeof h.cluster &&
        text_hex(digest, strlen(digest), h.digest, sizeof h.digest) == sizeof h.digest;

    json_decref(json);
    h.epoch = (uint64_t)epoch;
    h.first = (uint64_t)first;
    h.index = (uint64_t)index;
    return is_sound ? h : (struct catalog_head){ 0 };
}

struct heads {
    uint64_t oldest, newest;
    struct bucket_object object; /* the newest */
};

static int note_head(void *arg, const struct bucket_object *o)
{
    const uint64_t number = strtoull(o->name + strnlen(o->name, strlen(HEADS)), NULL, 10);
    char name[BUCKET_NAME_BYTES];
    struct heads *h = arg;

    catalog_head_name(number, name);
    if (strcmp(name, o->name) == 0 && number > h->newest && number < INT64_MAX)
        *h = (struct heads){ h->oldest ?: number, number, *o };
    return 0;
}

int catalog_read_head(struct bucket *b, struct bucket_call *call, struct catalog_head *ret,
                      uint64_t *ret_oldest)
{
    struct heads heads = { 0 };
    char text[JSON_BYTES_MAX];
    int e =
        bucket_list(b, call, &(struct bucket_listing){ HEADS, .each = note_head, .arg = &heads });
    const size_t bytes = heads.object.bytes <= sizeof text ? heads.object.bytes : 0;

    e = e ?: bucket_read(b, call, &heads.object, text, bytes, 0);
    if (e < 0)
        return e;
    *ret = bytes > 0 ? catalog_head_parse(text, bytes) : (struct catalog_head){ 0 };
    ret->number = heads.newest;
    *ret_oldest = heads.oldest;
    return 0;
}

int catalog_create_head(struct bucket *b, struct bucket_call *call, const struct catalog_head *h)
{
    char id[33] = "", digest[2 * CATALOG_DIGEST_BYTES + 1] = "", text[256];
    struct bucket_object o = { 0 };

    assert(h->number > 0 && h->epoch > 0);
    catalog_head_name(h->number, o.name);
    text_hex_put(id, h->cluster, sizeof h->cluster);
    text_hex_put(digest, h->digest, sizeof h->digest);
    o.bytes = (uint64_t)snprintf(text, sizeof text,
                                 "{\"cluster\": \"%s\", \"epoch\": %" PRIu64 ", \"first\": %" PRIu64
                                 ", \"index\": %" PRIu64 ", \"digest\": \"%s\"}\n",
                                 id, h->epoch, h->first, h->index, digest);
    return create(b, call, &o, text);
}

int catalog_remove_head(struct bucket *b, struct bucket_call *call, uint64_t number, bool versions)
{
    struct bucket_object o = { 0 };

    catalog_head_name(number, o.name);
    return remove_object(b, call, &o, versions, true);
}

int catalog_read_owner(struct bucket *b, struct bucket_call *call, uint8_t ret_cluster_id[16])
{
    struct bucket_object o = { .name = CATALOG_OWNER };
    const char *id = "";
    json_t *owner;
    int format = 0, e = json_get(b, call, &o, &owner);

    (void)json_unpack(owner, "{s:i, s:s}", "format", &format, "cluster", &id);
    if (e == 0 && format > FORMAT)
        e = FAIL(-EPROTONOSUPPORT, "%s has an archive of a later release of Sluice", bucket_url(b));
    else if (e == 0 && (format != FORMAT || text_hex(id, strlen(id), ret_cluster_id, 16) != 16))
        e = FAIL(-EBADMSG, "%s/" CATALOG_OWNER " is not Sluice's, or is damaged", bucket_url(b));
    json_decref(owner);
    return e;
}

int catalog_check_owner(struct bucket *b, struct bucket_call *call, const uint8_t cluster_id[16])
{
    uint8_t owner[16];

    return catalog_read_owner(b, call, owner) ?: catalog_refuse_other(b, call, owner, cluster_id);
}

int catalog_refuse_other(struct bucket *b, struct bucket_call *call, const uint8_t owner[16],
                         const uint8_t cluster_id[16])
{
    char text[33] = "";

    if (memcmp(owner, cluster_id, 16) == 0)
        return 0;
    text_hex_put(text, owner, 16);
    return FAIL(-EXDEV,
                "%s is the archive of another cluster (%s), so nothing is written there: give this "
                "cluster a prefix of its own in archive.url",
                bucket_url(b), text);
}

int catalog_claim(struct bucket *b, struct bucket_call *call, const uint8_t cluster_id[16])
{
    struct bucket_object o = { .name = CATALOG_OWNER };
    char id[33] = "", text[80];

    text_hex_put(id, cluster_id, 16);
    o.bytes = (uint64_t)snprintf(text, sizeof text, "{\"format\": %d, \"cluster\": \"%s\"}\n",
                                 FORMAT, id);
    return create(b, call, &o, text) ?: catalog_check_owner(b, call, cluster_id);
}

int catalog_write_first(struct bucket *b, struct bucket_call *call, uint64_t first)
{
    return write_note(b, call, &(struct bucket_object){ .name = FIRST_NAME }, "first", first, true);
}

int catalog_read_first(struct bucket *b, struct bucket_call *call, uint64_t *ret)
{
    return read_note(b, call, &(struct bucket_object){ .name = FIRST_NAME }, "first", ret);
}

int catalog_require_keys(struct bucket *b, struct bucket_call *call)
{
    static const char sentence[] = "Nodes without keys must not write to this archive.\n";
    struct bucket_object o = { .name = ENCRYPTED_NAME, .bytes = sizeof sentence - 1 };

    return create(b, call, &o, sentence);
}

int catalog_check_keyless(struct bucket *b, struct bucket_call *call)
{
    struct bucket_object o = { .name = ENCRYPTED_NAME };
    const int e = bucket_stat(b, call, &o);

    if (e < 0)
        return e == -ENOENT ? 0 : e;
    return FAIL(-ENOKEY,
                "the archive in %s is encrypted, and this node has no keys, so it writes nothing "
                "there: set encryption.keys_file or encryption.keys_command",
                bucket_url(b));
}
