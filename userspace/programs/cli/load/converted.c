/*
 * converted.c - see converted.h.
 */
#include "cli/load/converted.h"

#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text_fault.h"
#include "cli/common/python.h"

#define EXIT_UNCHANGED 5 /* of _records.py */

bool parquet_is_file(int fd)
{
    char signature[4];

    return pread(fd, signature, sizeof signature, 0) == sizeof signature &&
           memcmp(signature, "PAR1", sizeof signature) == 0;
}

uint64_t parquet_digest(int fd)
{
    EVP_MD_CTX *sha = EVP_MD_CTX_new();
    uint8_t piece[65536], digest[EVP_MAX_MD_SIZE];
    bool is_good = sha != NULL && EVP_DigestInit_ex(sha, EVP_sha256(), NULL) == 1;
    ssize_t n = 1;
    uint64_t first = 0;

    for (off_t at = 0; is_good && n > 0; at += n) {
        n = pread(fd, piece, sizeof piece, at);
        is_good = n >= 0 && EVP_DigestUpdate(sha, piece, (size_t)n) == 1;
    }
    if (is_good && EVP_DigestFinal_ex(sha, digest, NULL) == 1)
        memcpy(&first, digest, sizeof first);
    EVP_MD_CTX_free(sha);
    return first;
}

uint64_t parquet_name_digest(const char *name)
{
    uint64_t digest[EVP_MAX_MD_SIZE / sizeof(uint64_t)];

    return EVP_Digest(name, strlen(name), (uint8_t *)digest, NULL, EVP_sha256(), NULL) == 1
               ? digest[0]
               : 0;
}

/* A file with bodies needs no Python, so a missing package is only mentioned for other files. */
static bool may_have_bodies(int fd)
{
    char head[4096] = "";

    return pread(fd, head, sizeof head - 1, 0) > 0 && strcasestr(head, "body") != NULL;
}

/* What _records.py needs of the options, as JSON. Returns NULL if a text is not UTF-8. */
static char *options_json(const struct table_options *o)
{
    const char mark[] = { o->decimal_comma ? ',' : o->numbers.mark, '\0' };
    json_t *mapped = json_array();

    for (unsigned i = 0; i < o->maps; i++)
        json_array_append_new(mapped, json_stringn(o->map[i].column, o->map[i].column_bytes));
    json_t *all = json_pack("{ss? ss sb so}", "zone", o->time_zone, "mark", mark, "has_unit",
                            o->price_decimals != 0, "mapped", mapped);
    char *text = json_dumps(all, JSON_ENSURE_ASCII);

    json_decref(all);
    return text;
}

/* Returns 0 or as converted_open(). */
static int convert(int fd, int text, const struct own_fields *own, char *error, size_t error_bytes)
{
    const bool is_parquet = parquet_is_file(fd);
    int code = EXIT_UNCHANGED;

    if (own->schema != NULL) {
        char *options = options_json(own->table);

        code = options != NULL ? python_run("_records", own->schema, options, fd, text) : -1;
        free(options);
        (void)lseek(fd, 0, SEEK_SET);
    }
    if (is_parquet && code == EXIT_UNCHANGED)
        code = python_run("_parquet", NULL, NULL, fd, text);
    if (code == PYTHON_MISSING && is_parquet)
        return text_refuse(error, error_bytes,
                           "is a Parquet file, which needs Sluice's Python package and "
                           "pyarrow. " PYTHON_ADVICE);
    if (code == PYTHON_MISSING && !may_have_bodies(fd))
        fputs("sluice send: columns become the fields of a message only with Python and Sluice's "
              "package. " PYTHON_ADVICE "\n",
              stderr);
    if (code == PYTHON_MISSING || code == EXIT_UNCHANGED)
        return -EALREADY;
    return code == 0 ? 0
                     : text_refuse(error, error_bytes, "%scannot be converted",
                                   is_parquet ? "is a Parquet file, and " : "");
}

static int text_make(int fd, const struct own_fields *own, char *error, size_t error_bytes)
{
    const char *folder = getenv("TMPDIR") ?: "/var/tmp";
    char *path = NULL;
    const int text =
        asprintf(&path, "%s/sluice-XXXXXX", folder) < 0 ? -1 : mkostemp(path, O_CLOEXEC);

    if (text < 0) {
        text_refuse(error, error_bytes, "needs a temporary file in %s ($TMPDIR): %s", folder,
                    strerror(errno));
        free(path);
        return -EINVAL;
    }
    unlink(path);
    free(path);
    const int e = convert(fd, text, own, error, error_bytes);

    if (e < 0)
        close(text);
    return e ?: text;
}

int converted_open(int fd, const struct own_fields *own, char *error, size_t error_bytes)
{
    static struct stat converted;
    static int text = -1;
    struct stat st;

    if (fstat(fd, &st) < 0)
        return text_refuse(error, error_bytes, "%s", strerror(errno));
    if ((text < 0 && text != -EALREADY) || st.st_dev != converted.st_dev ||
        st.st_ino != converted.st_ino) {
        if (text >= 0)
            close(text);
        converted = st;
        text = text_make(fd, own, error, error_bytes);
    }
    if (text < 0)
        return text;
    const int copy = lseek(text, 0, SEEK_SET) < 0 ? -1 : fcntl(text, F_DUPFD_CLOEXEC, 0);

    return copy >= 0 ? copy : text_refuse(error, error_bytes, "%s", strerror(errno));
}
