/*
 * ledger_file.c - see ledger_file.h.
 */
#include "telemetry/ledger_file.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/hash.h"

#define LEDGER_FILE_MAGIC   0x474c4c53u /* "SLLG" */
#define LEDGER_FILE_VERSION 4u
#define WORDS               (sizeof(struct ledger) / sizeof(uint64_t))
#define WORDS_MAX           (2 * WORDS) /* that a later version may have */
#define V3_DROPS            25u
#define V3_WORDS            1208u

struct ledger_image {
    uint32_t magic, version, closed, crc;
    uint64_t since_ns;
    union {
        struct ledger ledger;
        uint64_t word[WORDS_MAX];
    };
};

static uint32_t image_crc(const struct ledger_image *i, size_t words)
{
    static_assert(offsetof(struct ledger_image, since_ns) == 16, "stored");
    static_assert(offsetof(struct ledger_image, word) == 24, "stored");
    return crc32c(i->closed, &i->since_ns, sizeof i->since_ns + words * sizeof *i->word);
}

static void from_v3(struct ledger *to, const uint64_t *word)
{
    static const size_t array[] = {
        offsetof(struct ledger, datagram_drop),
        offsetof(struct ledger, xdp_drop),
        offsetof(struct ledger, shadow_drop),
    };
    uint64_t *t = (uint64_t *)to;
    size_t at = 0, from = 0;

    memset(to, 0, sizeof *to);
    for (size_t i = 0; i < sizeof array / sizeof *array; i++) {
        while (at < array[i] / sizeof *t + V3_DROPS)
            t[at++] = word[from++];
        at += LEDGER_DROPS - V3_DROPS;
    }
    while (from < V3_WORDS)
        t[at++] = word[from++];
    assert(at <= WORDS);
}

/* Reads the n bytes of a file, of either version. */
static int image_read(const struct ledger_image *image, ssize_t n, struct ledger *ret)
{
    const size_t head = offsetof(struct ledger_image, word);
    size_t words;

    if (n < (ssize_t)head || ((size_t)n - head) % sizeof *image->word != 0)
        return -EILSEQ;
    words = ((size_t)n - head) / sizeof *image->word;
    if (image->magic != LEDGER_FILE_MAGIC || image->crc != image_crc(image, words))
        return -EILSEQ;
    if (image->version == 3 && words == V3_WORDS)
        from_v3(ret, image->word);
    else if (image->version == LEDGER_FILE_VERSION)
        memcpy(ret, image->word, (words < WORDS ? words : WORDS) * sizeof *image->word);
    else
        return -EILSEQ;
    return 0;
}

int ledger_file_open(struct ledger_file *f, const char *dir, struct ledger *ret,
                     uint64_t *ret_since_ns, uint64_t *ret_lost)
{
    struct ledger_image image;
    ssize_t n;
    int e;

    *ret_lost = 0;
    f->is_saved = false;
    memset(ret, 0, sizeof *ret);
    if (snprintf(f->path, sizeof f->path, "%s/ledger", dir) >= (int)sizeof f->path ||
        snprintf(f->tmp, sizeof f->tmp, "%s/ledger.new", dir) >= (int)sizeof f->tmp)
        return -ENAMETOOLONG;
    n = file_load(AT_FDCWD, f->path, &image, sizeof image);
    if (n < 0)
        return n == -ENOENT ? 0 : (int)n;
    e = image_read(&image, n, ret);
    if (e < 0)
        return e;
    *ret_since_ns = image.since_ns;
    for (unsigned t = 0; t < LEDGER_TYPES; t++) {
        ret->unaccounted[t] += ret->in_flight[t];
        *ret_lost += ret->in_flight[t];
        ret->in_flight[t] = 0;
    }
    memset(ret->ring_waiting, 0, sizeof ret->ring_waiting); /* the rings went with the process */
    return 0;
}

int ledger_file_save(struct ledger_file *f, const struct ledger *l, uint64_t since_ns, bool closed)
{
    const size_t bytes = offsetof(struct ledger_image, word) + sizeof *l;
    struct ledger_image image;
    int e;

    if (f->is_saved && !closed && memcmp(l, &f->saved, sizeof *l) == 0)
        return 0;
    memset(&image, 0, sizeof image);
    image.magic = LEDGER_FILE_MAGIC;
    image.version = LEDGER_FILE_VERSION;
    image.closed = closed;
    image.since_ns = since_ns;
    image.ledger = *l;
    image.crc = image_crc(&image, WORDS);
    e = file_replace(AT_FDCWD, f->tmp, f->path, &image, bytes, false);
    f->saved = *l;
    f->is_saved = e == 0 && !closed;
    return e;
}
