/*
 * cipher.c - derives a file's key, and runs OpenSSL's AES-256-GCM.
 */
#include "base/crypto/cipher.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <openssl/evp.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

/* Wipes the master key. */
static void derive(struct cipher *c, struct keyring_key *master, const uint8_t salt[32],
                   uint8_t ret_check[32])
{
    uint8_t both[crypto_auth_hmacsha512_BYTES];

    static_assert(sizeof master->secret == crypto_auth_hmacsha512_KEYBYTES, "HMAC's key");
    crypto_auth_hmacsha512(both, salt, 32, master->secret);
    memcpy(c->secret, both, sizeof c->secret);
    memcpy(ret_check, both + sizeof c->secret, 32);
    explicit_bzero(both, sizeof both);
    explicit_bzero(master, sizeof *master);
}

int cipher_create(struct cipher *c, struct keyring *ring, struct cipher_key *ret,
                  char error[KEYRING_ERROR_BYTES])
{
    struct keyring_key master;
    int e = keyring_find(ring, NULL, &master, error);

    if (e < 0)
        return e;
    assert(master.id[0] != '\0'); /* an empty one means that a file is not encrypted */
    memcpy(ret->id, master.id, sizeof ret->id);
    randombytes_buf(ret->salt, sizeof ret->salt);
    derive(c, &master, ret->salt, ret->check);
    return 0;
}

int cipher_init(struct cipher *c, struct keyring *ring, const struct cipher_key *key,
                const char *name, char error[KEYRING_ERROR_BYTES])
{
    char why[KEYRING_ERROR_BYTES] = "no key file or key command is set";
    struct keyring_key master;
    uint8_t check[sizeof key->check];

    if (!keyring_is_id(key->id, strnlen(key->id, sizeof key->id))) {
        snprintf(error, KEYRING_ERROR_BYTES, "%s was altered: the id of its key is invalid", name);
        return -EILSEQ;
    }
    if (ring != NULL && keyring_find(ring, key->id, &master, why) == 0) {
        derive(c, &master, key->salt, check);
        if (sodium_memcmp(check, key->check, sizeof check) == 0)
            return 0;
        snprintf(why, sizeof why, "the key that has this id here is a different one");
    }
    snprintf(error, KEYRING_ERROR_BYTES, "%.200s is encrypted with the key '%s', but %.240s", name,
             key->id, why);
    return -ENOKEY;
}

void cipher_fini(struct cipher *c) { explicit_bzero(c, sizeof *c); }

static int run(const struct cipher *c, bool encrypt, const char *label, uint64_t offset,
               uint8_t *data, size_t bytes)
{
    EVP_CIPHER_CTX *x = EVP_CIPHER_CTX_new();
    uint8_t nonce[12] = { 0 }, *tag = data + bytes;
    int n, e = -ENOMEM;

    assert(bytes <= INT_MAX);
    memcpy(nonce, &offset, sizeof offset);
    if (x != NULL && EVP_CipherInit_ex(x, EVP_aes_256_gcm(), NULL, c->secret, nonce, encrypt) > 0 &&
        EVP_CipherUpdate(x, NULL, &n, (const uint8_t *)label, (int)strlen(label)) > 0 &&
        EVP_CipherUpdate(x, data, &n, data, (int)bytes) > 0) {
        if (encrypt && EVP_CipherFinal_ex(x, tag, &n) > 0 &&
            EVP_CIPHER_CTX_ctrl(x, EVP_CTRL_GCM_GET_TAG, CIPHER_TAG_BYTES, tag) > 0)
            e = 0;
        if (!encrypt && EVP_CIPHER_CTX_ctrl(x, EVP_CTRL_GCM_SET_TAG, CIPHER_TAG_BYTES, tag) > 0)
            e = EVP_CipherFinal_ex(x, tag, &n) > 0 ? 0 : -EILSEQ;
    }
    EVP_CIPHER_CTX_free(x);
    return e;
}

int cipher_encrypt(const struct cipher *c, const char *label, uint64_t offset, void *data,
                   size_t bytes)
{
    return run(c, true, label, offset, data, bytes);
}

int cipher_decrypt(const struct cipher *c, const char *label, uint64_t offset, void *data,
                   size_t bytes)
{
    return run(c, false, label, offset, data, bytes);
}
