/*
 * avro.c - writes and reads Avro's values, and the container around them.
 */
#include "table/iceberg/avro.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define MAGIC       "Obj\1"
#define MAGIC_BYTES 4u
#define SYNC_BYTES  16u

void avro_put_long(struct buffer *w, int64_t value)
{
    buffer_put_varint(w, (uint64_t)value << 1 ^ (uint64_t)(value >> 63));
}

void avro_put_bytes(struct buffer *w, const void *data, size_t bytes)
{
    avro_put_long(w, (int64_t)bytes);
    buffer_put(w, data, bytes);
}

void avro_put_text(struct buffer *w, const char *text) { avro_put_bytes(w, text, strlen(text)); }

int avro_finish(struct buffer *w, const char *const *header, size_t records)
{
    struct buffer file = { .failed = w->failed };
    uint8_t sync[SYNC_BYTES];
    size_t texts = 0;

    arc4random_buf(sync, sizeof sync);
    while (header[texts] != NULL)
        texts++;
    buffer_put(&file, MAGIC, MAGIC_BYTES);
    avro_put_long(&file, (int64_t)texts / 2 + 1);
    avro_put_text(&file, "avro.codec");
    avro_put_text(&file, "null");
    for (size_t i = 0; i < texts; i++)
        avro_put_text(&file, header[i]);
    avro_put_long(&file, 0);
    buffer_put(&file, sync, sizeof sync);
    if (records > 0) {
        avro_put_long(&file, (int64_t)records);
        avro_put_bytes(&file, w->data, w->bytes);
        buffer_put(&file, sync, sizeof sync);
    }
    free(w->data);
    *w = file;
    return w->failed ? -ENOMEM : 0;
}

int64_t avro_long(struct avro_reader *r)
{
    uint64_t zigzag = 0;

    r->has_failed = r->has_failed || !wire_varint(&r->rest, &zigzag);
    return r->has_failed ? 0 : wire_unzigzag(zigzag);
}

static struct wire take(struct avro_reader *r, uint64_t bytes)
{
    r->has_failed |= bytes > wire_left(&r->rest);
    if (r->has_failed)
        return wire_init(NULL, 0);
    r->rest.at += bytes;
    return wire_init(r->rest.at - bytes, bytes);
}

struct wire avro_bytes(struct avro_reader *r) { return take(r, (uint64_t)avro_long(r)); }

void avro_expect(struct avro_reader *r, int64_t value)
{
    if (avro_long(r) != value)
        r->has_failed = true;
}

void avro_text(struct avro_reader *r, char *ret, size_t room)
{
    const struct wire text = avro_bytes(r);

    r->has_failed |= wire_left(&text) >= room || memchr(text.at, '\0', wire_left(&text)) != NULL;
    *(char *)mempcpy(ret, text.at, r->has_failed ? 0 : wire_left(&text)) = '\0';
}

static void expect_bytes(struct avro_reader *r, const void *expected, size_t bytes)
{
    const struct wire found = take(r, bytes);

    r->has_failed = r->has_failed || memcmp(found.at, expected, bytes) != 0;
}

size_t avro_open(struct avro_reader *r, const void *data, size_t bytes)
{
    struct wire sync, block;
    uint64_t records;

    *r = (struct avro_reader){ .rest = wire_init(data, bytes) };
    expect_bytes(r, MAGIC, MAGIC_BYTES);
    for (int64_t keys = avro_long(r); keys > 0 && !r->has_failed; keys--) {
        (void)avro_bytes(r);
        (void)avro_bytes(r);
    }
    avro_expect(r, 0);
    sync = take(r, SYNC_BYTES);
    if (wire_left(&r->rest) == 0)
        return 0;
    records = (uint64_t)avro_long(r);
    block = avro_bytes(r);
    expect_bytes(r, sync.at, SYNC_BYTES);
    r->has_failed |= wire_left(&r->rest) > 0 || records > wire_left(&block);
    r->rest = block;
    return r->has_failed ? 0 : records;
}

int avro_close(const struct avro_reader *r)
{
    return r->has_failed || wire_left(&r->rest) > 0 ? -EBADMSG : 0;
}
