/*
 * archive_rig.c - writes packs and stubs with the log's own code, and serves the frames of stubs.
 */
#include "tests/lib/archive_rig.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "cluster/log/block_lean.h"
#include "cluster/read/pack_segments.h"
#include "cluster/disk/stub.h"
#include "query/index/describe.h"
#include "store/unpacked.h"
#include "tests/lib/pack_rig.h"

struct archive_rig archive_rig;

static void must(int e)
{
    if (e < 0)
        fprintf(stderr, "archive_rig: %s\n", tiers_strerror(e));
    assert(e >= 0);
}

static int on_read(void *arg, const char *locator, void *buf, size_t bytes, uint64_t offset,
                   bool wait, char error[TIERS_ERROR_BYTES])
{
    snprintf(error, TIERS_ERROR_BYTES, ARCHIVE_RIG_AWAY);
    if (archive_rig.is_away || (archive_rig.is_slow && !wait))
        return archive_rig.is_away ? -EREMOTEIO : -EINPROGRESS;
    archive_rig.downloads++;
    memcpy(buf, archive_rig.object[strtoul(locator, NULL, 10)].data + offset, bytes);
    *(uint8_t *)buf ^= archive_rig.is_garbled;
    return 0;
}

static void on_refused(void *arg, const char *locator, uint64_t offset)
{
    archive_rig.is_garbled = false;
}

static int on_describe(void *arg, int dir, const struct sealed_segment *s, struct pack_writer *w)
{
    return archive_rig.is_bare ? 0 : store_describe(NULL, dir, s, w);
}

static int on_stripe(void *arg, int dir, const struct sealed_segment *s, uint32_t number,
                     struct buffer *to, struct stripe_extent *ret)
{
    const int e = store_stripe(NULL, dir, s, number, to, ret);

    archive_rig.offered += e == 0;
    return e;
}

void archive_rig_end(void)
{
    for (size_t i = 0; i < archive_rig.objects; i++)
        free(archive_rig.object[i].data);
    free(archive_rig.object);
    archive_rig = (struct archive_rig){ 0 };
    unpacked_set_limit(0);
    unpacked_set_limit(UNPACKED_BYTES_DEFAULT);
    tiers_set_access(&(struct tiers_access){ 0 });
}

void archive_rig_begin(void)
{
    archive_rig_end();
    tiers_set_access(&(struct tiers_access){ .read = on_read,
                                             .read_range = on_read,
                                             .refused = on_refused,
                                             .describe = on_describe,
                                             .stripe = on_stripe });
}

struct entry archive_rig_add(struct event_log *l, const uint8_t *event, size_t bytes)
{
    struct block_desc *d;

    event_log_add_bytes(l, event, bytes, 0, 0, "");
    d = &l->desc[l->events - 1];
    must(block_describe(PACK_RIG_KEY, event, (uint32_t)bytes, d) ? 0 : -EBADMSG);
    return (struct entry){ d->key, entry_place(event_log_index(l), (uint16_t)(l->events - 1)),
                           hash_content(PACK_RIG_KEY, event, bytes), d->timestamp_ns };
}

static uint64_t keep_local(struct disk *d, const struct buffer *b, struct pack_name name)
{
    char text[PACK_FILE_NAME_BYTES];
    struct pack_output o;

    must(pack_output_open(&o, d, "rig.tmp"));
    must(pack_output_sink(&o).write(&o, b->data, b->bytes, 0));
    must(pack_output_finish(&o, 0, ""));
    name.id = o.id;
    pack_output_close(&o, false);
    pack_name_format(&name, text);
    must(d->ops->rename(d, "rig.tmp", text));
    free(b->data);
    return b->bytes;
}

static uint64_t upload(struct disk *d, const struct buffer *b)
{
    const struct byte_source from = byte_source_memory(b->data, b->bytes, "object");
    char locator[32], error[PACK_ERROR_BYTES];
    uint64_t bytes;
    struct pack *p;

    must(ALLOC_GROW(archive_rig.object, archive_rig.room, archive_rig.objects + 1) ? 0 : -ENOMEM);
    snprintf(locator, sizeof locator, "%zu", archive_rig.objects);
    archive_rig.object[archive_rig.objects++] = *b;
    must(pack_open(&p, &from, NULL, error));
    must(stub_write(d, p, &from, locator));
    must(tiers_set_first(d, 1));
    bytes = p->bytes - p->sections_offset;
    pack_close(p);
    return bytes;
}

uint64_t archive_rig_pack(const char *dir, uint64_t first, uint64_t last, enum sealed_tier to)
{
    static uint64_t packs;
    struct buffer b = { 0 };
    const struct byte_sink sink = byte_sink_memory(&b);
    char error[PACK_ERROR_BYTES], name[SEGMENT_NAME_BYTES];
    int fd = open(dir, O_RDONLY | O_DIRECTORY);
    struct sealed_list list;
    struct pack_writer *w;
    struct disk *d;
    uint64_t done, bytes;

    must(sealed_list_read(&list, fd));
    must(disk_real_open_beside(&d, dir));
    must(pack_writer_open(&w, &sink, PACK_RIG_KEY, NULL, error));
    if (archive_rig.uses_stripes)
        pack_writer_use_stripes(w, 0);
    pack_writer_accept_offers(w);
    must(pack_segments(w, d, first, last, 0, NULL, NULL, &done));
    /* Frames are cached by the hash of their file, and none may come from an earlier test. */
    packs++;
    must(pack_writer_section(w, first, "rig", &packs, sizeof packs));
    must(pack_writer_finish(w, NULL));
    assert(done == last);
    pack_writer_close(w);
    bytes = to == SEALED_COLD
                ? upload(d, &b)
                : keep_local(d, &b, (struct pack_name){ .first = first, .last = last });
    for (const struct sealed_segment *s = list.at; s < list.at + list.n; s++) {
        segment_name(&(struct segment){ .epoch = s->epoch, .first = s->first }, name);
        if (s->first >= first && s->first <= last)
            must(unlinkat(fd, name, 0) == 0 ? 0 : -errno);
    }
    sealed_list_fini(&list);
    d->ops->fini(d);
    close(fd);
    return bytes;
}
