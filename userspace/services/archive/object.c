/*
 * object.c - a pack in the bucket as a source of bytes, with a window that saves requests.
 */
#include "archive/object.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/text_fault.h"

#define FAIL(r, code, ...) text_fail((r)->call->why, BUCKET_WHY_BYTES, code, __VA_ARGS__)

static int fetch(struct object_reader *r, const struct bucket_object *file, void *buf, size_t bytes,
                 uint64_t offset)
{
    return file->thaw == BUCKET_LOST ? FAIL(r, -ENOMEDIUM, "%s is lost for good", file->name)
                                     : bucket_read(r->bucket, r->call, file, buf, bytes, offset);
}

/* Fetches `bytes` of a file from `offset` on, which stand for the pack's bytes from `at` on. */
static int window_fill(struct object_reader *r, const struct bucket_object *file, uint64_t offset,
                       uint64_t bytes, uint64_t at)
{
    int e;

    free(r->window);
    r->window = malloc(bytes + 1);
    e = r->window != NULL ? fetch(r, file, r->window, bytes, offset)
                          : FAIL(r, -ENOMEM, "there is no memory to read %s", file->name);
    r->window_at = at;
    r->window_end = e == 0 ? at + bytes : at;
    return e;
}

static int source_read(void *arg, void *buf, size_t bytes, uint64_t offset)
{
    struct object_reader *r = arg;
    const uint64_t left = offset < r->object.bytes ? r->object.bytes - offset : 0;
    const bool follows = offset == r->next;

    r->next = offset + bytes;
    r->error = 0;
    if (bytes > left)
        return -EILSEQ;
    if (offset < r->window_at || offset + bytes > r->window_end) {
        if (!follows || bytes >= OBJECT_WINDOW_BYTES)
            return r->error = fetch(r, &r->object, buf, bytes, offset);
        r->error = window_fill(r, &r->object, offset,
                               left < OBJECT_WINDOW_BYTES ? left : OBJECT_WINDOW_BYTES, offset);
    }
    if (r->error == 0 && bytes > 0)
        memcpy(buf, r->window + (offset - r->window_at), bytes);
    return r->error;
}

/* The bucket's own sentence says more than the pack's. */
static int result(struct object_reader *r, int e, const char error[PACK_ERROR_BYTES])
{
    return e == 0 ? 0 : r->error < 0 ? r->error : FAIL(r, e, "%s", error);
}

static int load_tail(struct object_reader *r, const struct catalog_object *o)
{
    struct bucket_object tail = { 0 };
    int e;

    catalog_name(o, CATALOG_TAIL, tail.name);
    strcpy(r->tail, tail.name);
    e = bucket_stat(r->bucket, r->call, &tail);
    return e < 0 || tail.bytes > r->object.bytes
               ? e
               : window_fill(r, &tail, 0, tail.bytes, r->object.bytes - tail.bytes);
}

static int locate(struct object_reader *r, struct bucket *b, struct bucket_call *call,
                  const struct catalog_object *o)
{
    int e;

    *r = (struct object_reader){ .bucket = b, .call = call };
    e = catalog_locate(b, call, o, &r->object);
    if (e == 0 && r->object.thaw != BUCKET_READABLE &&
        (o->has[CATALOG_TAIL] || o->has[CATALOG_LOST]))
        e = load_tail(r, o);
    r->source = (struct byte_source){ source_read, r, r->object.bytes, r->object.name };
    return e;
}

int object_read_key(struct bucket *b, struct bucket_call *call, const struct catalog_object *o,
                    struct cipher_key *ret)
{
    char error[PACK_ERROR_BYTES];
    struct object_reader r;
    const int e = locate(&r, b, call, o) ?: result(&r, pack_read_key(&r.source, ret, error), error);

    object_close(&r);
    return e;
}

static int open_pack(struct object_reader *r, struct keyring *ring, const struct catalog_object *o)
{
    char error[PACK_ERROR_BYTES];
    int e;

    pack_close(r->pack);
    r->pack = NULL;
    e = result(r, pack_open(&r->pack, &r->source, ring, error), error);
    if (e == 0 && (r->pack->range.first != o->first || r->pack->range.last != o->last ||
                   memcmp(r->pack->range.after, o->digest, sizeof o->digest) != 0))
        return FAIL(r, -EILSEQ, "%s has other records than its name says", r->object.name);
    return e;
}

int object_refuse_tail(struct object_reader *r)
{
    if (r->tail[0] == '\0')
        return FAIL(r, -EILSEQ, "%s is damaged or altered after its last frame", r->object.name);
    return FAIL(
        r, -EILSEQ,
        "%s is damaged%s: run `sluice archive verify` on a node with the stub of that pack, "
        "or put a good copy back",
        r->tail, r->object.thaw == BUCKET_LOST ? ", or the .lost file beside it is" : "");
}

/* For a reader that has only the catalog's tail. One that is too short leads into the pack. */
static int open_tail(struct object_reader *r, struct keyring *ring, const struct catalog_object *o)
{
    const int e = open_pack(r, ring, o);

    return e == -EILSEQ || e == -ENOMEDIUM || (e == 0 && r->window_at > r->pack->sections_offset)
               ? object_refuse_tail(r)
               : e;
}

int object_open(struct object_reader *r, struct bucket *b, struct bucket_call *call,
                struct keyring *ring, const struct catalog_object *o)
{
    return locate(r, b, call, o) ?: (r->tail[0] != '\0' ? open_tail : open_pack)(r, ring, o);
}

int object_load_from(struct object_reader *r, uint64_t offset)
{
    if (r->window != NULL && r->window_at <= offset && r->window_end == r->object.bytes)
        return 0;
    return window_fill(r, &r->object, offset, r->object.bytes - offset, offset);
}

int object_open_with_end(struct object_reader *r, struct bucket *b, struct bucket_call *call,
                         struct keyring *ring, const struct catalog_object *o,
                         const struct bucket_object *known, uint64_t end_bytes)
{
    int e = 0;

    if (known != NULL) {
        *r = (struct object_reader){ .bucket = b, .call = call, .object = *known };
        r->source = (struct byte_source){ source_read, r, r->object.bytes, r->object.name };
    } else {
        e = locate(r, b, call, o);
    }
    if (e < 0 || r->tail[0] != '\0')
        return e ?: open_tail(r, ring, o);
    return object_load_from(r, r->object.bytes - MIN(end_bytes, r->object.bytes))
               ?: open_pack(r, ring, o);
}

int object_open_by_tail(struct object_reader *r, struct keyring *ring,
                        const struct catalog_object *o, void *tail, uint64_t bytes)
{
    free(r->window);
    r->window = tail;
    r->source = (struct byte_source){ source_read, r, r->object.bytes, r->object.name };
    r->window_end = r->object.bytes;
    r->window_at = bytes <= r->window_end ? r->window_end - bytes : r->window_end;
    return open_pack(r, ring, o);
}

void object_close(struct object_reader *r)
{
    pack_close(r->pack);
    free(r->window);
    *r = (struct object_reader){ 0 };
}

int object_verify(struct object_reader *r, uint64_t bytes_max)
{
    const struct pack *p = r->pack;
    const struct pack_record *records;
    struct unpacker *u = NULL;
    char error[PACK_ERROR_BYTES] = "there is no memory";
    int e;

    if (bytes_max == OBJECT_ALL_SUMS)
        return result(r, pack_check_sums(p, &r->source, error), error);
    if (p->bytes <= bytes_max)
        return result(r, pack_verify_with(p, &r->source, r->visitor, error), error);
    e = unpacker_open(&u);
    for (uint64_t bytes = 0; e == 0 && bytes < bytes_max;) {
        const struct pack_frame *f = &p->frame[arc4random_uniform(p->frames)];

        e = pack_read_frame(p, &r->source, f, u, &records, error);
        bytes += f->extent.bytes;
    }
    unpacker_close(u);
    return result(r, e, error);
}

int object_read_base(struct object_reader *r, void **ret, size_t *ret_bytes)
{
    const struct pack_section *s =
        pack_section_of(r->pack, r->pack->range.first, CATALOG_BASE_SECTION);
    char error[PACK_ERROR_BYTES];

    if (s == NULL)
        return FAIL(r, -ENODATA, "%s lacks the state before its first record", r->object.name);
    *ret_bytes = s->extent.plain_bytes;
    return result(r, pack_read_section(r->pack, &r->source, s, ret, error), error);
}

static int check_sections(struct object_reader *r)
{
    char error[PACK_ERROR_BYTES];
    int e = 0;

    for (uint32_t i = 0; e == 0 && i < r->pack->sections; i++) {
        void *data = NULL;

        e = result(r, pack_read_section(r->pack, &r->source, &r->pack->section[i], &data, error),
                   error);
        free(data);
    }
    return e;
}

int object_check_tail(struct bucket *b, struct bucket_call *call, struct keyring *ring,
                      const struct catalog_object *o)
{
    struct object_reader r;
    int e = locate(&r, b, call, o);

    if (e == 0 && r.tail[0] == '\0')
        e = load_tail(&r, o);
    r.object.thaw = BUCKET_LOST; /* so that fetch() refuses */
    e = e ?: open_tail(&r, ring, o);
    if (e == 0 && (e = check_sections(&r)) == -EILSEQ)
        object_refuse_tail(&r);
    object_close(&r);
    return e;
}

/* The very bytes that are written are checked. */
int object_keep_tail(struct object_reader *r, struct keyring *ring, const struct catalog_object *o,
                     bool replaces)
{
    const uint64_t at = r->pack->sections_offset, bytes = r->object.bytes - at;
    struct bucket_object tail = { .bytes = bytes, .is_locked = true };
    int e = object_load_from(r, at) ?: open_pack(r, ring, o);

    e = e ?: check_sections(r);
    if (e == 0 && (r->window_at > at || r->window_end != at + bytes))
        e = FAIL(r, -EILSEQ, "%s was altered while it was read", r->object.name);
    if (e < 0)
        return e;
    catalog_name(o, CATALOG_TAIL, tail.name);
    return replaces ? bucket_replace(r->bucket, r->call, &tail, r->window + (at - r->window_at))
                    : catalog_write(r->bucket, r->call, o, CATALOG_TAIL,
                                    r->window + (at - r->window_at), bytes);
}

int object_load(struct object_reader *r)
{
    return window_fill(r, &r->object, 0, r->object.bytes, 0);
}
