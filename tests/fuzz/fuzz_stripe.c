/*
 * fuzz_stripe.c - any bytes as events come back from a stripe, and any bytes in a stripe are read
 * or refused.
 *
 * If byte 0 is 0 modulo 3, the rest is events, each with a byte for its length. Otherwise it is
 * patches over the pieces or the decompressed directory of a sound stripe, which then get right
 * checksums. A patch is two bytes offset, one byte length, and the bytes.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <zstd.h>

#include "proto/event.pb.h"
#include "tests/lib/sample.h"
#include "tests/lib/stripe_rig.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { AS_EVENTS, OVER_PIECES, OVER_DIRECTORY, WAYS };

static struct chain chain = { .term = 1 << 20, .time_ns = SAMPLE_TIME_NS };
static struct buffer sound;
static struct stripe_extent extent;

static struct stripe_extent write_stripe(const struct chain *c, struct buffer *ret)
{
    struct stripe_writer *w;
    const int e = stripe_writer_open(&w);

    assert(e == 0);
    const struct stripe_extent x = stripe_rig_write(w, c, ret);

    stripe_writer_close(w);
    return x;
}

static void make_sound(void)
{
    static uint8_t event[SAMPLE_BYTES_MAX];
    const struct wire padded = wire_init("\x08\x81\0", 3);

    for (unsigned i = 0; i < 90; i++) {
        const struct sample s = { .type = i < 80 ? 1 : 1 + i % 3, .n = i, .attributes = i > 85 };

        chain_add_event(&chain, event, sample_event(event, sizeof event, &s), chain.time_ns++);
        if (i % 30 == 29)
            chain_flush(&chain);
    }
    for (uint8_t i = 0; i < 70; i++) { /* a body with two levels of parts */
        const uint8_t body[] = { 0x0a, 9, 0x08, i, 0x12, 2, 0x08, i, 0x1a, 1, 'a' + i % 2 };
        const uint8_t head[] = {
            0x08, 64,         sluice_v1_Event_custom_tag << 3 | WIRE_LENGTH, 2 + sizeof body,
            0x12, sizeof body
        };
        const uint8_t *end = mempcpy(mempcpy(event, head, sizeof head), body, sizeof body);

        stripe_rig_add_block(&chain, &(struct wire){ event, end }, 1, 7);
    }
    stripe_rig_add_block(&chain, &padded, 1, 7);
    chain_add(&chain, LOG_SEAL, "seal", 4);
    extent = write_stripe(&chain, &sound);
}

static void round_trip(const uint8_t *data, size_t size)
{
    struct chain c = { .term = 1, .time_ns = SAMPLE_TIME_NS };
    struct wire event[256];
    uint32_t n = 0;
    struct stripe *s;
    struct buffer b;

    for (size_t at = 0; at + 1 < size && n < 256; at += 1 + wire_left(&event[n++]))
        event[n] = wire_init(data + at + 1, MIN(data[at] + 1u, size - at - 1));
    if (n == 0)
        return;
    stripe_rig_add_block(&c, event, n, size);
    const struct stripe_extent x = write_stripe(&c, &b);
    const struct byte_source from = byte_source_memory(b.data, b.bytes, "fuzzed");
    const int e = stripe_open(&s, &from, x) ?: stripe_rig_compare(s, &from, &c);

    assert(e == 0);
    stripe_close(s);
    buffer_fini(&b);
    chain_fini(&c);
}

static void patch(uint8_t *to, size_t bytes, const uint8_t *data, size_t size)
{
    for (size_t n; size > 3; data += 3 + n, size -= 3 + n) {
        const size_t at = ((size_t)data[0] << 8 | data[1]) % bytes;

        n = MIN(data[2], size - 3);
        memcpy(to + at, data + 3, MIN(n, bytes - at));
    }
}

static void fit(struct stripe_piece *p, const uint8_t *file)
{
    p->crc = crc32c(0, file + p->offset, p->bytes);
}

static void read_forged(unsigned way, const uint8_t *data, size_t size)
{
    static uint8_t file[1 << 16], directory[1 << 13];
    const uint32_t at = extent.bytes - extent.directory_bytes;
    size_t bytes = ZSTD_decompress(directory, sizeof directory, sound.data + at + 4,
                                   extent.directory_bytes - 4);
    struct stripe *s = NULL;

    patch(memcpy(file, sound.data, at), at, data, way == OVER_PIECES ? size : 0);
    patch(directory, bytes, data, way == OVER_DIRECTORY ? size : 0);
    bytes = ZSTD_compress(file + at + 4, sizeof file - at - 4, directory, bytes, 1);
    memcpy(file + at, &(uint32_t){ crc32c(0, file + at + 4, bytes) }, 4);
    const struct stripe_extent x = { at + 4 + (uint32_t)bytes, 4 + (uint32_t)bytes };
    const struct byte_source from = byte_source_memory(file, x.bytes, "fuzzed");
    int e = stripe_open(&s, &from, x);

    for (uint32_t i = 0; e == 0 && i < s->chunks; i++) {
        fit(&s->chunk[i].light, file);
        fit(&s->chunk[i].heavy, file);
    }
    if (e == 0) {
        fit(&s->arrivals, file);
        fit(&s->rest, file);
        e = stripe_rig_compare(s, &from, &chain);
    }
    assert(e == 0 || (size > 3 && (e == 1 || e == -EILSEQ)));
    stripe_close(s);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (sound.bytes == 0)
        make_sound();
    if (size > 0 && data[0] % WAYS == AS_EVENTS)
        round_trip(data + 1, size - 1);
    else if (size > 0)
        read_forged(data[0] % WAYS, data + 1, size - 1);
    return 0;
}
