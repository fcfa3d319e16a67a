/*
 * text_file.c - see text_file.h.
 */
#include "cli/common/text_file.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/encoding.h"
#include "base/file.h"
#include "cli/common/cli.h"

ssize_t text_file_bytes(const char *path, void *ret, size_t bytes_max)
{
    return strcmp(path, "-") == 0 ? file_load_fd(STDIN_FILENO, ret, bytes_max)
                                  : file_load(AT_FDCWD, path, ret, bytes_max);
}

int text_file_whole(struct text_file *ret, const char *path)
{
    const bool is_stdin = strcmp(path, "-") == 0;
    const int fd = is_stdin ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd < 0 ? -errno : 1;
    size_t room = 0;

    *ret = (struct text_file){ .name = path };
    while (n > 0) {
        n = ret->bytes >= 1u << 30 ? -EFBIG
            : !ALLOC_GROW(ret->data, room, ret->bytes + 4096)
                ? -ENOMEM
                : file_load_fd(fd, ret->data + ret->bytes, room - ret->bytes);
        ret->bytes += n > 0 ? (size_t)n : 0;
    }
    if (fd >= 0 && !is_stdin)
        close(fd);
    return n < 0 ? cli_error(CLI_REFUSED, "%s: %s", path, strerror((int)-n)) : CLI_OK;
}

/* Reads a file of at most bytes_max bytes. On failure, prints the reason on stderr and returns
 * code. */
static int load(struct text_file *ret, const char *path, size_t bytes_max, int code)
{
    ssize_t n;

    ret->name = strcmp(path, "-") == 0 ? "standard input" : path;
    ret->data = cli_alloc(bytes_max + 1);
    n = text_file_bytes(path, ret->data, bytes_max + 1);
    if (n < 0)
        return cli_error(code, "%s: %s", ret->name, strerror((int)-n));
    ret->bytes = (size_t)n;
    if (ret->bytes > bytes_max)
        return cli_error(code, "%s: it is longer than %zu bytes", ret->name, bytes_max);
    return CLI_OK;
}

int text_file_read(struct text_file *ret, const char *path, size_t bytes_max, int code)
{
    int rc = load(ret, path, bytes_max, code);
    enum encoding encoding;
    size_t mark_bytes, used;
    const char *refused;
    char *utf8;

    if (rc != CLI_OK)
        return rc;
    refused = encoding_detect(ret->data, ret->bytes, &encoding, &mark_bytes);
    if (refused != NULL)
        return cli_error(code, "%s: %s", ret->name, refused);
    ret->bytes -= mark_bytes;
    memmove(ret->data, ret->data + mark_bytes, ret->bytes);
    if (encoding == ENCODING_UTF8)
        return CLI_OK;
    utf8 = cli_alloc(2 * ret->bytes + 4);
    ret->bytes = encoding_from_utf16(encoding, ret->data, ret->bytes, true, utf8, &used);
    free(ret->data);
    ret->data = utf8;
    return CLI_OK;
}
