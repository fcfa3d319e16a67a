/*
 * signed_list.c - see signed_list.h.
 */
#include "store/proof/signed_list.h"

#include <limits.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/hash.h"
#include "base/text.h"

#define VERSION 1u

struct row {
    uint32_t version, crc;
    union {
        struct note note;
        struct signed_key key;
        uint8_t bytes[248];
    };
};
_Static_assert(sizeof(struct row) == 256, "stored");

struct rows {
    int fd; /* -1: there is no file */
    uint64_t n;
};

/* Nobody reads half a row. */
static pthread_mutex_t row_lock = PTHREAD_MUTEX_INITIALIZER;

static int rows_open(struct rows *ret, const char *data_dir, const char *name, bool writes)
{
    char path[PATH_MAX];
    struct stat st;

    snprintf(path, sizeof path, "%s/" SIGNED_FOLDER "/%s", data_dir, name);
    *ret = (struct rows){ .fd = open(path, O_CLOEXEC | (writes ? O_RDWR | O_CREAT : 0), 0600) };
    if (ret->fd < 0)
        return errno == ENOENT && !writes ? 0 : -errno;
    if (fstat(ret->fd, &st) < 0)
        return -errno;
    ret->n = (uint64_t)st.st_size / sizeof(struct row);
    *strrchr(path, '/') = '\0';
    return writes && ret->n == 0 ? file_sync_path(AT_FDCWD, path) : 0;
}

static int rows_close(const struct rows *r, int result)
{
    if (r->fd >= 0)
        close(r->fd);
    return result;
}

static int rows_get(const struct rows *r, uint64_t number, struct row *ret)
{
    int e;

    pthread_mutex_lock(&row_lock);
    e = file_read(r->fd, ret, sizeof *ret, number * sizeof *ret);
    pthread_mutex_unlock(&row_lock);
    if (e == 0 && (ret->version != VERSION || ret->crc != crc32c(0, ret->bytes, sizeof ret->bytes)))
        return -EILSEQ;
    return e;
}

/* Returns 1, or an error. */
static int rows_put(const struct rows *r, uint64_t number, const void *data, size_t bytes)
{
    struct row row = { .version = VERSION, .bytes = { 0 } };
    int e;

    memcpy(row.bytes, data, bytes);
    row.crc = crc32c(0, row.bytes, sizeof row.bytes);
    pthread_mutex_lock(&row_lock);
    e = file_write(r->fd, &row, sizeof row, number * sizeof row);
    pthread_mutex_unlock(&row_lock);
    if (e == 0)
        e = file_sync(r->fd);
    return e < 0 ? e : 1;
}

/* Opens the checkpoints, and finds the first row that covers the record, or the end. */
static int find(struct rows *r, const char *data_dir, bool writes, uint64_t index, uint64_t *ret)
{
    int e = rows_open(r, data_dir, "checkpoints", writes);
    uint64_t low = index == UINT64_MAX ? r->n : 0, high = r->n;
    struct row row;

    while (e == 0 && low < high) {
        const uint64_t middle = low + (high - low) / 2;

        e = rows_get(r, middle, &row);
        if (e == 0 && row.note.index < index)
            low = middle + 1;
        else
            high = middle;
    }
    *ret = low;
    return e;
}

/* Begins up to `back` rows before the one that covers the record. */
static ssize_t get_notes(const char *data_dir, uint64_t index, size_t back, struct note *ret,
                         size_t room)
{
    struct rows r;
    struct row row;
    uint64_t at;
    size_t n = 0;
    int e = find(&r, data_dir, false, index, &at);

    at -= at < back ? at : back;
    while (e == 0 && n < room && at < r.n && (e = rows_get(&r, at++, &row)) == 0)
        ret[n++] = row.note;
    return rows_close(&r, e) < 0 ? e : (ssize_t)n;
}

ssize_t signed_from(const char *data_dir, uint64_t index, struct note *ret, size_t room)
{
    return get_notes(data_dir, index, 0, ret, room);
}

ssize_t signed_last(const char *data_dir, struct note *ret, size_t room)
{
    return get_notes(data_dir, UINT64_MAX, room, ret, room);
}

int signed_single_since(const char *data_dir, uint64_t *ret_ns, uint64_t *ret_both_index)
{
    struct rows r;
    struct row row = { 0 };
    uint64_t at;
    int e = find(&r, data_dir, false, UINT64_MAX, &at);

    *ret_ns = 0;
    while (e == 0 && at > 0 && (e = rows_get(&r, --at, &row)) == 0 && note_signers(&row.note) == 1)
        *ret_ns = row.note.time_ns;
    *ret_both_index = e == 0 && note_signers(&row.note) == 2 ? row.note.index : 0;
    return rows_close(&r, e);
}

int signed_covering(const char *data_dir, uint64_t index, struct note *ret)
{
    const ssize_t n = signed_from(data_dir, index, ret, 1);

    return n < 0 ? (int)n : n == 0 ? -ENOENT : 0;
}

int signed_before(const char *data_dir, uint64_t index, struct note *ret)
{
    struct rows r;
    struct row row;
    uint64_t at;
    int e = find(&r, data_dir, false, index, &at);

    if (e == 0)
        e = at > 0 ? rows_get(&r, at - 1, &row) : -ENOENT;
    if (e == 0)
        *ret = row.note;
    return rows_close(&r, e);
}

int signed_newest(const char *data_dir, struct note *ret)
{
    return signed_before(data_dir, UINT64_MAX, ret);
}

int signed_add(const char *data_dir, const struct note *n)
{
    struct rows r;
    struct row row;
    uint64_t at;
    int e = find(&r, data_dir, true, n->index, &at);

    if (e == 0 && at < r.n)
        e = rows_get(&r, at, &row);
    if (e == 0 &&
        (at == r.n || (note_is_same(&row.note, n) && note_signers(n) > note_signers(&row.note))))
        e = rows_put(&r, at, n, sizeof *n);
    return rows_close(&r, e);
}

int signed_cut(const char *data_dir, uint64_t index)
{
    struct rows r;
    uint64_t at;
    int e = find(&r, data_dir, true, index, &at);

    if (e == 0)
        e = file_truncate(r.fd, at * sizeof(struct row));
    return rows_close(&r, e < 0 ? e : file_sync(r.fd));
}

static int by_time(const void *left, const void *right)
{
    const struct signed_key *a = left, *b = right;

    return a->time_ns != b->time_ns ? (a->time_ns > b->time_ns ? 1 : -1)
                                    : a->key.node - b->key.node;
}

ssize_t signed_keys(const char *data_dir, struct signed_key *ret, size_t room)
{
    struct rows r;
    struct row row;
    size_t n = 0;
    int e = rows_open(&r, data_dir, "keys", false);
    uint64_t at = r.n > room ? r.n - room : 0;

    while (e == 0 && at < r.n && (e = rows_get(&r, at++, &row)) == 0)
        ret[n++] = row.key;
    qsort(ret, n, sizeof *ret, by_time);
    return rows_close(&r, e) < 0 ? e : (ssize_t)n;
}

int signed_has_key(const char *data_dir, const struct note_key *key)
{
    struct rows r;
    struct row row;
    int e = rows_open(&r, data_dir, "keys", false);

    for (uint64_t i = 0; e == 0 && i < r.n; i++)
        e = rows_get(&r, i, &row) ?: memcmp(&row.key.key, key, sizeof *key) == 0;
    return rows_close(&r, e);
}

int signed_add_key(const char *data_dir, const struct signed_key *key)
{
    struct rows r;
    struct row row;
    uint64_t at = 0;
    int e = rows_open(&r, data_dir, "keys", true);

    while (e == 0 && at < r.n && (e = rows_get(&r, at, &row)) == 0 &&
           memcmp(&row.key.key, &key->key, sizeof key->key) != 0)
        at++;
    if (e == 0 && (at == r.n || key->time_ns < row.key.time_ns))
        e = rows_put(&r, at, key, sizeof *key);
    return rows_close(&r, e);
}

int signed_keys_print(FILE *out, const char *data_dir)
{
    struct signed_key *k = malloc(NOTE_KEYS_MAX * sizeof *k);
    const ssize_t n = k != NULL ? signed_keys(data_dir, k, NOTE_KEYS_MAX) : -ENOMEM;

    for (ssize_t i = 0; i < n; i++) {
        char time[TEXT_TIME_BYTES_MAX], text[NOTE_KEY_TEXT_BYTES];
        ssize_t next = i + 1;

        while (next < n && k[next].key.node != k[i].key.node)
            next++;
        text_time_put(time, k[i].time_ns);
        fprintf(out, "# node %u, region %u, from %.19sZ", k[i].key.node, k[i].key.region, time);
        if (next < n) {
            text_time_put(time, k[next].time_ns);
            fprintf(out, " to %.19sZ", time);
        }
        note_key_put(text, &k[i].key);
        fprintf(out, "\n%s\n", text);
    }
    free(k);
    return n < 0 ? (int)n : 0;
}
