/*
 * encrypted_file.c - encrypts and decrypts a whole file, chunk by chunk.
 */
#include "base/crypto/encrypted_file.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/crypto/cipher.h"
#include "base/hash.h"

#define MAGIC        "SLUICENC"
#define VERSION      1u
#define CHUNK_BYTES  (64u << 10)
#define STORED_BYTES (CHUNK_BYTES + CIPHER_TAG_BYTES)

struct header {
    __attribute__((nonstring)) char magic[8];
    uint32_t version;
    uint32_t crc; /* of the key */
    struct cipher_key key;
};
static_assert(sizeof(struct header) == 112, "stored");

bool encrypted_file_is(const void *begin, size_t bytes)
{
    return bytes >= strlen(MAGIC) && memcmp(begin, MAGIC, strlen(MAGIC)) == 0;
}

void encrypted_file_key(const void *begin, size_t bytes, struct cipher_key *ret)
{
    struct header h = { 0 };

    if (bytes >= sizeof h && encrypted_file_is(begin, bytes))
        memcpy(&h, begin, sizeof h);
    *ret = h.key;
}

static int encrypt_chunks(const struct cipher *c, const char *label,
                          const struct byte_source *plain, const struct byte_sink *to, void *buf)
{
    uint64_t in = 0, out = sizeof(struct header);
    size_t n = CHUNK_BYTES;
    int e = 0;

    for (; e == 0 && n == CHUNK_BYTES; in += n, out += STORED_BYTES) {
        assert(in <= plain->bytes);
        n = MIN(plain->bytes - in, CHUNK_BYTES);
        e = n > 0 ? byte_source_read(plain, buf, n, in) : 0;
        if (e == 0)
            e = cipher_encrypt(c, label, out, buf, n);
        if (e == 0)
            e = to->write(to->arg, buf, n + CIPHER_TAG_BYTES, out);
    }
    return e;
}

int encrypted_file_write(struct keyring *ring, const char *label, const struct byte_source *plain,
                         const struct byte_sink *to, char error[KEYRING_ERROR_BYTES])
{
    struct header h = { .magic = MAGIC, .version = VERSION };
    struct cipher c;
    void *buf;
    int e = cipher_create(&c, ring, &h.key, error);

    if (e < 0)
        return e;
    h.crc = crc32c(0, &h.key, sizeof h.key);
    buf = malloc(STORED_BYTES);
    e = buf != NULL ? to->write(to->arg, &h, sizeof h, 0) : -ENOMEM;
    if (e == 0)
        e = encrypt_chunks(&c, label, plain, to, buf);
    if (e < 0)
        snprintf(error, KEYRING_ERROR_BYTES, "cannot encrypt %s: %s", plain->name, strerror(-e));
    free(buf);
    cipher_fini(&c);
    return e;
}

static int decrypt_chunks(const struct cipher *c, const char *label, const struct byte_source *from,
                          const struct byte_sink *plain)
{
    uint64_t in = sizeof(struct header), out = 0;
    size_t n = STORED_BYTES;
    void *buf = malloc(STORED_BYTES);
    int e = buf != NULL ? 0 : -ENOMEM;

    for (; e == 0 && n == STORED_BYTES; in += n, out += CHUNK_BYTES) {
        assert(in <= from->bytes);
        n = MIN(from->bytes - in, STORED_BYTES);
        e = n >= CIPHER_TAG_BYTES ? byte_source_read(from, buf, n, in) : -EILSEQ;
        if (e == 0)
            e = cipher_decrypt(c, label, in, buf, n - CIPHER_TAG_BYTES);
        if (e == 0)
            e = plain->write(plain->arg, buf, n - CIPHER_TAG_BYTES, out);
    }
    free(buf);
    return e;
}

int encrypted_file_read(struct keyring *ring, const char *label, const struct byte_source *from,
                        const struct byte_sink *plain, char error[KEYRING_ERROR_BYTES])
{
    struct header h;
    struct cipher c;
    int e = byte_source_read(from, &h, sizeof h, 0);

    if (e == 0 && (!encrypted_file_is(&h, sizeof h) || h.version != VERSION ||
                   h.crc != crc32c(0, &h.key, sizeof h.key)))
        e = -EILSEQ;
    if (e == 0) {
        e = cipher_init(&c, ring, &h.key, from->name, error);
        if (e < 0)
            return e;
        e = decrypt_chunks(&c, label, from, plain);
        cipher_fini(&c);
    }
    if (e == -EILSEQ)
        snprintf(error, KEYRING_ERROR_BYTES,
                 "the encrypted file %s was truncated, altered or renamed", from->name);
    else if (e < 0)
        snprintf(error, KEYRING_ERROR_BYTES, "cannot decrypt %s: %s", from->name, strerror(-e));
    return e;
}
