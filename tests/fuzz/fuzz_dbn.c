/*
 * fuzz_dbn.c - any bytes as a DBN file. Its text and its end are the same whether it comes whole or
 * in small pieces, and a fault has a sentence.
 */
#undef NDEBUG
#include <assert.h>
#include <string.h>
#include <xxhash.h>

#include "import/file/dbn.h"

#define HEAD_BYTES 8u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

struct source {
    const uint8_t *at, *end;
    size_t piece;
};

static ssize_t source_read(void *arg, void *to, size_t bytes)
{
    struct source *s = arg;

    bytes = bytes < s->piece ? bytes : s->piece;
    bytes = bytes < (size_t)(s->end - s->at) ? bytes : (size_t)(s->end - s->at);
    memcpy(to, s->at, bytes);
    s->at += bytes;
    return (ssize_t)bytes;
}

static uint64_t text_hash(const uint8_t *data, size_t bytes, size_t piece)
{
    static char text[65536];
    struct source s = { data + HEAD_BYTES, data + bytes, piece };
    char error[320] = "";
    struct dbn *d = dbn_open(&(struct input){ .read = source_read, .arg = &s }, data, HEAD_BYTES,
                             error, sizeof error);
    uint64_t hash = 0;
    ssize_t n;

    assert(d != NULL);
    while ((n = dbn_read(d, text, piece)) > 0) {
        for (ssize_t i = 0; i < n; i++)
            hash = hash * 131 + (uint8_t)text[i];
    }
    assert((n < 0) == (error[0] != '\0'));
    dbn_close(d);
    return XXH3_64bits_withSeed(error, strlen(error), hash);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    if (dbn_begins(data, bytes))
        assert(text_hash(data, bytes, 65536) == text_hash(data, bytes, 37));
    return 0;
}
