/*
 * secret.c - see secret.h.
 */
#include "deliver/target/secret.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text_fault.h"
#include "deliver/target/nkey.h"
#include "base/file.h"

#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

bool secret_name_is_plain(const char *name)
{
    const size_t bytes = strspn(name, ALPHANUMERIC "._-");

    return bytes > 0 && bytes <= SECRET_NAME_BYTES_MAX && name[bytes] == '\0' && name[0] != '.';
}

const char *secret_path(char ret[SECRET_PATH_BYTES], const struct config_rules *config,
                        const char *name)
{
    snprintf(ret, SECRET_PATH_BYTES, "%s/%s", config->secrets_dir, name);
    return ret;
}

/* These return NULL, or the reason why the secret is of no use. */

static const char *secret_of_file(struct buffer *ret, int fd)
{
    struct stat st;
    ssize_t bytes;

    if (fstat(fd, &st) < 0 || !S_ISREG(st.st_mode))
        return "it is no regular file";
    if (st.st_size > SECRET_BYTES_MAX)
        return "it has more than 64 KiB";
    if (buffer_room(ret, (size_t)st.st_size + 1) == NULL)
        return strerror(ENOMEM);
    bytes = file_load_fd(fd, ret->at, (size_t)st.st_size);
    if (bytes < 0)
        return strerror((int)-bytes);
    while (bytes > 0 && (ret->at[bytes - 1] == '\n' || ret->at[bytes - 1] == '\r'))
        bytes--;
    ret->bytes = (size_t)bytes;
    ret->at[bytes] = '\0';
    return bytes == 0 ? "it is empty" : NULL;
}

static const char *bytes_check(const struct buffer *b, enum secret which)
{
    char nkey[NKEY_PUBLIC_BYTES];

    if (strncmp(b->at, "\ufeff", 3) == 0)
        return "it begins with a byte order mark";
    if (b->at[0] == ' ' || b->at[b->bytes - 1] == ' ')
        return "it begins or ends with a blank";
    for (size_t i = 0; which >= SECRET_PASSWORD && i < b->bytes; i++)
        if ((unsigned char)b->at[i] < ' ' || b->at[i] == 0x7f)
            return "it must be one line without control characters";
    if (which == SECRET_KEY && strstr(b->at, "ENCRYPTED") != NULL)
        return "it needs a passphrase"; /* OpenSSL would ask at the terminal */
    if (which == SECRET_NKEY && nkey_public(nkey, b->at, b->bytes) < 0)
        return "it is not the seed of a NATS user, which begins with SU";
    if (which == SECRET_CREDS && (!strstr(b->at, "USER JWT-") || !strstr(b->at, "NKEY SEED-")))
        return "it is no .creds file with a NATS user's JWT and seed";
    if (which == SECRET_PATH && strspn(b->at, ALPHANUMERIC "-._~%/?&=:@+,") != b->bytes)
        return "it has characters that a URL cannot have";
    return NULL;
}

int secret_read(struct buffer *ret, const struct config_rules *config, const char *name,
                enum secret which, char error[TARGET_ERROR_BYTES])
{
    char path[SECRET_PATH_BYTES];
    const char *why;
    int fd;

    buffer_reset(ret);
    if (config->secrets_dir[0] == '\0')
        return text_fail(error, TARGET_ERROR_BYTES, -EACCES,
                         "the secret \"%s\" needs rules.secrets_dir", name);
    /* Links are followed: the directory is the operator's, and Kubernetes makes secrets so. */
    fd = open(secret_path(path, config, name), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    const int code = fd < 0 && errno == EACCES ? -EPERM : -EACCES;

    why = fd < 0 ? strerror(errno) : secret_of_file(ret, fd);
    if (fd >= 0)
        close(fd);
    if (why == NULL)
        why = bytes_check(ret, which);
    if (why == NULL)
        return 0;
    return text_fail(error, TARGET_ERROR_BYTES, code,
                     "the secret \"%s\" in rules.secrets_dir cannot be used: %s", name, why);
}

void secret_fini(struct buffer *b)
{
    if (b->at != NULL)
        explicit_bzero(b->at, b->room);
    buffer_fini(b);
}
