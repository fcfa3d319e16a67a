/*
 * stub.c - copies the end of a pack from the bucket into the log's directory, and lists such files.
 */
#include "cluster/disk/stub.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/disk/tiers_private.h"

#define PIECE_BYTES (8u << 20) /* in one request to the bucket */

static int copy_bytes(struct pack_output *o, const struct byte_source *from, uint64_t held_from)
{
    const struct byte_sink sink = pack_output_sink(o);
    const uint64_t bytes = from->bytes - held_from;
    void *buf = malloc(bytes < PIECE_BYTES ? bytes : PIECE_BYTES);
    int e = buf != NULL ? 0 : -ENOMEM;

    assert(held_from < from->bytes);
    for (uint64_t at = 0, n; e == 0 && at < bytes; at += n) {
        n = bytes - at < PIECE_BYTES ? bytes - at : PIECE_BYTES;
        e = from->read(from->arg, buf, n, held_from + at);
        if (e == 0)
            e = sink.write(sink.arg, buf, n, at);
    }
    free(buf);
    return e;
}

/* The store may have answered otherwise than when the pack was opened. */
static int check_stub(struct disk *d, const struct pack_name *name, const struct pack *expected)
{
    struct packed *p;
    int e = packed_open(&p, d, &d->tiers->own, name, STUB_TEMPORARY);

    if (e < 0)
        return e;
    e = memcmp(&p->pack->range, &expected->range, sizeof expected->range) == 0 ? 0 : -EILSEQ;
    if (e == 0)
        e = packed_verify(p, p->file.trailer.held_from == 0, NULL, NULL);
    packed_close(p);
    return e;
}

int stub_remove(struct disk *d, const struct pack_name *name)
{
    char text[PACK_FILE_NAME_BYTES];

    assert(name->stub);
    pack_name_format(name, text);
    return d->ops->remove(d, text);
}

struct contained {
    struct disk *disk;
    const struct pack_name *wide;
};

static int remove_contained(void *arg, const struct pack_name *name)
{
    const struct contained *c = arg;

    if (name->first >= c->wide->first && name->last <= c->wide->last && name->id != c->wide->id)
        (void)stub_remove(c->disk, name);
    return 0;
}

static int write_from(struct disk *d, const struct pack *p, const struct byte_source *from,
                      const char *locator, uint64_t held_from, bool replaces)
{
    struct pack_name name = { .first = p->range.first, .last = p->range.last, .stub = true };
    char text[PACK_FILE_NAME_BYTES];
    struct pack_output o;
    int e = pack_output_open(&o, d, STUB_TEMPORARY);

    assert(from->bytes == p->bytes);
    if (e == 0)
        e = copy_bytes(&o, from, held_from);
    if (e == 0)
        e = pack_output_finish(&o, held_from, locator);
    name.id = o.id;
    pack_name_format(&name, text);
    if (e == 0) {
        e = check_stub(d, &name, p) ?: d->ops->rename(d, STUB_TEMPORARY, text);
        e = e == -ENOENT ? -EAGAIN : e;
    }
    pack_output_close(&o, e < 0);
    if (e == 0)
        e = d->ops->sync_dir(d);
    if (e == 0 && replaces)
        e = stub_list(d, remove_contained, &(struct contained){ d, &name });
    return e;
}

int stub_write(struct disk *d, const struct pack *p, const struct byte_source *from,
               const char *locator)
{
    return write_from(d, p, from, locator, p->sections_offset, true);
}

int stub_add(struct disk *d, const struct pack *p, const struct byte_source *from,
             const char *locator)
{
    return write_from(d, p, from, locator, p->sections_offset, false);
}

int stub_write_whole(struct disk *d, const struct pack *p, const struct byte_source *from,
                     const char *locator)
{
    return write_from(d, p, from, locator, 0, true);
}

int stub_list(struct disk *d, int (*each)(void *arg, const struct pack_name *name), void *arg)
{
    struct segment_list list;
    int e = tiers_read_names(&list, d);

    for (size_t i = 0; e == 0 && i < list.packs; i++)
        e = list.pack[i].stub ? each(arg, &list.pack[i]) : 0;
    segment_list_fini(&list);
    return e;
}

int stub_locator(struct disk *d, const struct pack_name *name, char ret[STUB_LOCATOR_BYTES])
{
    struct pack_file f;
    int e = pack_file_open(&f, d, name);

    assert(name->stub);
    if (e == 0)
        memcpy(ret, f.locator, f.trailer.locator_bytes + 1);
    pack_file_close(&f);
    return e;
}
