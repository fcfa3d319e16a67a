/*
 * fuzz_pack.c - any bytes in a pack. It is refused with a sentence, or it has the records that were
 * packed.
 *
 * Byte 0 says where the rest is laid over a sound pack: over the file, over an encrypted file, or
 * over the decompressed directory or frame, which are then compressed and get right checksums. The
 * rest is patches: two bytes offset, one byte length, the bytes. From 128 on, the pack has version
 * 2: its first frame keeps its own piece, and a stripe has its second one.
 *
 * Further values of byte 0 are for the log's files. The patches lie over the trailer of a stub,
 * with or without a right checksum, or the rest is a file's name, or a locator.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <zstd.h>

#include "cluster/disk/packed.h"

#include "archive/catalog.h"
#include "archiver/holdings/places.h"
#include "archive/locator.h"
#include "cluster/pack/pack_format.h"
#include "tests/lib/pack_rig.h"
#include "tests/lib/sample.h"
#include "tests/lib/test_disk.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum {
    OVER_FILE,
    OVER_ENCRYPTED,
    OVER_DIRECTORY,
    OVER_FRAME,
    OVER_TRAILER,
    OVER_STUB,
    OVER_STUB_CHECKED,
    AS_NAME,
    AS_LOCATOR,
    OVER_N
};

static char error[PACK_ERROR_BYTES];
static struct keyring *ring;
static struct buffer sounds[2][2], *sound; /* by version and by encryption; those of this input */
static struct pack *models[2], *model;
static uint8_t file[1 << 16], frame[1 << 14], directory[1 << 12];

static void make_sound(bool has_stripe)
{
    static uint8_t event[SAMPLE_BYTES_MAX];
    struct chain c = { .term = 1 << 20, .time_ns = SAMPLE_TIME_NS };
    struct byte_source from;
    int e = ring != NULL ? 0 : keyring_open(&ring, NULL, "printf 'fuzz %064d' 1", error);

    for (unsigned i = 0; i < (has_stripe ? 19 : 9); i++) {
        const struct sample s = { .type = 1 + i % 2, .n = i };

        chain_add_event(&c, event, sample_event(event, sizeof event, &s), c.time_ns++);
        if (i % 2 == 0)
            chain_flush(&c);
        if (i == 6)
            chain_add(&c, LOG_SEAL, "seal", 4);
    }
    for (unsigned i = 0; i < 2 && e == 0; i++) {
        const struct byte_sink to = byte_sink_memory(&sound[i]);
        struct pack_writer *w;

        e = pack_writer_open(&w, &to, PACK_RIG_KEY, i == OVER_ENCRYPTED ? ring : NULL, error);
        assert(e == 0);
        if (has_stripe)
            pack_writer_use_stripes(w, 8);
        chain_write(&c, 1, c.n, w);
        pack_writer_section(w, 1, "note", "text", 4);
        e = pack_writer_finish(w, NULL);
        pack_writer_close(w);
    }
    from = byte_source_memory(sound[0].data, sound[0].bytes, "sound");
    e = e < 0 ? e : pack_open(&models[has_stripe], &from, NULL, error);
    model = models[has_stripe];
    assert(e == 0 && model->frames == 2 && model->stripes == has_stripe && model->sections == 1);
    chain_fini(&c);
}

static void patch(void *to, size_t bytes, const uint8_t *data, size_t size)
{
    while (size > 3) {
        size_t at = ((size_t)data[0] << 8 | data[1]) % bytes, n = data[2];

        n = n < size - 3 ? n : size - 3;
        memcpy((uint8_t *)to + at, data + 3, n < bytes - at ? n : bytes - at);
        data += 3 + n;
        size -= 3 + n;
    }
}

static size_t put_piece(size_t at, const void *plain, struct pack_extent *x)
{
    x->offset = at;
    x->bytes = (uint32_t)ZSTD_compress(file + at, sizeof file - at, plain, x->plain_bytes, 1);
    x->crc = crc32c(0, file + at, x->bytes);
    return at + x->bytes;
}

static size_t copy_piece(size_t at, struct pack_extent *x)
{
    memcpy(file + at, sound[0].data + x->offset, x->bytes);
    x->offset = at;
    return at + x->bytes;
}

/* Writes the sound pack anew, with patches under its checksums. */
static size_t forge(unsigned over, const uint8_t *data, size_t size)
{
    const uint8_t *old = model->private->directory;
    struct pack_frame f[2] = { model->frame[0], model->frame[1] };
    struct pack_section s = model->section[0];
    struct pack_trailer t;
    size_t at;

    memcpy(&t, sound[0].data + sound[0].bytes - sizeof t, sizeof t);
    at = ZSTD_decompress(frame, sizeof frame, sound[0].data, f[0].extent.bytes);
    assert(at == f[0].extent.plain_bytes);
    patch(frame, at, data, over == OVER_FRAME && model->stripes == 0 ? size : 0);
    at = copy_piece(copy_piece(put_piece(0, frame, &f[0].extent), &f[1].extent), &s.extent);
    if (over == OVER_FRAME && model->stripes > 0) {
        patch(file + f[1].extent.offset, f[1].extent.bytes, data, size);
        f[1].extent.crc = crc32c(0, file + f[1].extent.offset, f[1].extent.bytes);
    }
    memcpy(directory, old, t.directory.plain_bytes);
    memcpy(directory + ((const uint8_t *)model->frame - old), f, sizeof f);
    memcpy(directory + ((const uint8_t *)model->section - old), &s, sizeof s);
    patch(directory, t.directory.plain_bytes, data, over == OVER_DIRECTORY ? size : 0);
    at = put_piece(at, directory, &t.directory);
    patch(&t, sizeof t, data, over == OVER_TRAILER ? size : 0);
    t.crc = crc32c(0, &t, offsetof(struct pack_trailer, crc));
    memcpy(file + at, &t, sizeof t);
    return at + sizeof t;
}

/* A pack that opens can be joined and skimmed, and its segments can be made again. */
static void use(const struct pack *p, const struct byte_source *from)
{
    struct buffer b = { 0 };
    const struct byte_sink to = byte_sink_memory(&b);
    const struct pack_record *records;
    struct unpacker *u;
    struct pack_writer *w;
    int e = pack_writer_open(&w, &to, p->hash_key, NULL, error);

    for (const struct pack_segment *s = p->segment; e == 0 && s < p->segment + p->segments; s++) {
        struct segment_header h;

        assert(pack_segment_of(p, s->range.last) == s);
        segment_encode(&h, &(struct segment){ .epoch = s->epoch, .first = s->range.first },
                       s->previous_first, s->segment_bytes, s->range.before);
        e = pack_writer_copy(w, p, from, s);
    }
    assert(e == 0 || e == -EILSEQ);
    e = unpacker_open(&u);
    assert(e == 0);
    for (const struct pack_frame *f = p->frame; f < p->frame + p->frames; f++) {
        e = pack_skim_frame(p, from, f, u, &records, error);
        assert(e == 0 || e == -EILSEQ);
    }
    for (const struct pack_stripe *g = p->stripe; p->stripes > 0 && g < p->stripe + p->stripes;
         g++) {
        const uint32_t bytes = MIN(g->extent.directory_bytes, sizeof frame);

        assert(pack_stripe_of(p, g->range.last) == g);
        e = pack_stripe_read(p, from, g, frame, bytes, g->extent.bytes - bytes);
        assert(e == 0 || e == -EILSEQ);
    }
    unpacker_close(u);
    pack_writer_close(w);
    free(b.data);
}

/* The stub holds the whole pack. */
static void open_stub(bool is_checked, const uint8_t *data, size_t size)
{
    const struct pack_name name = { model->range.first, model->range.last, 1, .stub = true };
    const size_t bytes = (sound[0].bytes / LOG_ALIGN + 2) * LOG_ALIGN;
    struct pack_file_trailer t = { .pack_bytes = sound[0].bytes,
                                   .locator_bytes = 5,
                                   .version = PACK_FILE_VERSION,
                                   .magic = PACK_FILE_MAGIC };
    struct pack_cache cache = { .lock = PTHREAD_MUTEX_INITIALIZER,
                                .packs_max = 1,
                                .frames_max = 1 };
    uint8_t *end = file + bytes - sizeof t;
    struct disk *d = test_disk_make(1);
    char text[PACK_FILE_NAME_BYTES];
    struct packed *p = NULL;
    int e;

    memcpy(memset(file, 'x', bytes), sound[0].data, sound[0].bytes);
    patch(&t, sizeof t, data, is_checked ? size : 0);
    if (t.locator_bytes <= LOG_ALIGN)
        t.crc = crc32c(crc32c(0, end - t.locator_bytes, t.locator_bytes), &t,
                       offsetof(struct pack_file_trailer, crc));
    patch(&t, sizeof t, data, is_checked ? 0 : size);
    memcpy(end, &t, sizeof t);
    pack_name_format(&name, text);
    test_disk_put(d, text, file, bytes);
    e = packed_open(&p, d, &cache, &name, NULL);
    if (e == 0) {
        assert(strlen(p->file.locator) == t.locator_bytes);
        assert(memcmp(&p->pack->range, &model->range, sizeof model->range) == 0);
        e = packed_verify(p, t.held_from == 0, NULL, NULL);
    }
    assert(e == 0 || (size > 3 && (e == -EILSEQ || e == -EPROTONOSUPPORT)) ||
           (e == -EREMOTEIO && t.held_from > 0));
    packed_close(p);
    pack_cache_clear(&cache, true);
    test_disk_free(d);
}

/* A name has one spelling, a locator names a pack, and a head has no negative index. */
static void read_text(bool is_name, const uint8_t *data, size_t size)
{
    char *text = strndup((const char *)data, size), again[PACK_FILE_NAME_BYTES];
    struct catalog_object o;
    struct pack_name name;
    struct locator l;
    static struct places places;

    if (is_name && pack_name_parse(text, &name)) {
        pack_name_format(&name, again);
        assert(strcmp(text, again) == 0 && name.first > 0 && name.first <= name.last);
    }
    if (!is_name && locator_read(text, &l) == 0)
        assert(catalog_name_read(l.object.name, &o) == CATALOG_PACK);
    if (!is_name && places_parse(&places, (const char *)data, size) == 0)
        assert(places.n <= PLACES_MAX && (places.n == 0 || places.at[0].at.object.name[0] != '\0'));
    assert(catalog_head_parse(data, size).index <= INT64_MAX);
    free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const unsigned over = size > 0 ? data[0] % 128 % OVER_N : 0;
    const bool has_stripe = size > 0 && data[0] >= 128;
    struct byte_source from;
    struct pack *p = NULL;
    size_t bytes;
    int e;

    if (size == 0)
        return 0;
    sound = sounds[has_stripe];
    model = models[has_stripe];
    if (model == NULL)
        make_sound(has_stripe);
    if (over >= AS_NAME)
        read_text(over == AS_NAME, data + 1, size - 1);
    else if (over >= OVER_STUB)
        open_stub(over == OVER_STUB_CHECKED, data + 1, size - 1);
    if (over >= OVER_STUB)
        return 0;
    if (over <= OVER_ENCRYPTED) {
        bytes = sound[over].bytes;
        patch(memcpy(file, sound[over].data, bytes), bytes, data + 1, size - 1);
    } else {
        bytes = forge(over, data + 1, size - 1);
    }
    from = byte_source_memory(file, bytes, "fuzzed");
    error[0] = '\0';
    e = pack_open(&p, &from, ring, error);
    if (e == 0) {
        use(p, &from);
        e = pack_verify(p, &from, error);
    }
    assert(e == 0 || e == -EILSEQ || e == -ENOKEY || e == -EPROTONOSUPPORT);
    assert(e == 0 ? memcmp(&p->range, &model->range, sizeof p->range) == 0
                  : size > 4 && strstr(error, "fuzzed") != NULL);
    pack_close(p);
    return 0;
}
