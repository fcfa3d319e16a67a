/*
 * secret.c - see secret.h.
 */
#include "audit/sign/secret.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <string.h>

#include "base/file.h"

#define PEM_BYTES_MAX 4096u

static int make(const char *data_dir)
{
    const int dir = open(data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int e = dir < 0 ? -errno : -ENOMEM;
    EVP_PKEY *k = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
    BIO *pem = BIO_new(BIO_s_secmem());
    char *text;

    if (dir >= 0 && k != NULL && pem != NULL &&
        PEM_write_bio_PrivateKey(pem, k, NULL, NULL, 0, NULL, NULL) == 1) {
        const size_t bytes = (size_t)BIO_get_mem_data(pem, &text);

        e = file_replace(dir, SECRET_FILE ".new", SECRET_FILE, text, bytes, true);
    }
    BIO_free(pem);
    EVP_PKEY_free(k);
    if (dir >= 0)
        close(dir);
    return e;
}

static int parse(uint8_t ret[NOTE_KEY_BYTES], const char *text, size_t bytes)
{
    char no_passphrase[] = "";
    BIO *pem = BIO_new_mem_buf(text, (int)bytes);
    EVP_PKEY *k = pem != NULL ? PEM_read_bio_PrivateKey(pem, NULL, NULL, no_passphrase) : NULL;
    size_t n = NOTE_KEY_BYTES;
    const bool ok =
        k != NULL && EVP_PKEY_is_a(k, "ED25519") && EVP_PKEY_get_raw_private_key(k, ret, &n) == 1;

    EVP_PKEY_free(k);
    BIO_free(pem);
    ERR_clear_error();
    return ok ? 0 : -EBADMSG;
}

int secret_load(uint8_t ret[NOTE_KEY_BYTES], const struct config *c, char why[NOTE_WHY_BYTES])
{
    const bool is_own = c->audit.key_file[0] == '\0';
    char own[CONFIG_PATH_BYTES + sizeof SECRET_FILE], text[PEM_BYTES_MAX];
    const char *path = is_own ? own : c->audit.key_file;
    ssize_t n;
    int e;

    snprintf(own, sizeof own, "%s/" SECRET_FILE, c->data.dir);
    n = file_load(AT_FDCWD, path, text, sizeof text);
    if (n == -ENOENT && is_own)
        n = make(c->data.dir) ?: file_load(AT_FDCWD, path, text, sizeof text);
    e = n < 0 ? (int)n : parse(ret, text, (size_t)n);
    explicit_bzero(text, sizeof text);
    if (e < 0)
        snprintf(why, NOTE_WHY_BYTES, "%.100s: %s", path,
                 e == -EBADMSG ? "it is not an Ed25519 key in PEM form" : strerror(-e));
    return e;
}
