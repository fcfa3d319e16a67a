/*
 * signed_list.c - see signed_list.h.
 *
 * The list takes 256 bytes for each checkpoint or public key, and the tree 312 bytes for each
 * checkpoint.
 */
#include "audit/tree/signed_list.h"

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
static_assert(sizeof(struct row) == 256, "stored");

struct rows {
    int fd; /* -1: there is no file */
    uint64_t n;
    bool writes;
};

/* Nobody reads half a row. */
static pthread_mutex_t row_lock = PTHREAD_MUTEX_INITIALIZER;
/* Held from opening a file for writing until closing it. */
static pthread_mutex_t write_lock = PTHREAD_MUTEX_INITIALIZER;

int signed_open_folder(const char *data_dir)
{
    char path[PATH_MAX];
    int e;

    snprintf(path, sizeof path, "%s/" SIGNED_FOLDER, data_dir);
    e = mkdir(path, 0700) == 0 ? file_sync_path(AT_FDCWD, data_dir) : errno == EEXIST ? 0 : -errno;
    if (e == 0 && (e = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0)
        return -errno;
    return e;
}

static int rows_open(struct rows *ret, const char *data_dir, const char *name, bool writes)
{
    char path[PATH_MAX];
    struct stat st;

    snprintf(path, sizeof path, "%s/" SIGNED_FOLDER "/%s", data_dir, name);
    if (writes)
        pthread_mutex_lock(&write_lock);
    *ret =
        (struct rows){ open(path, O_CLOEXEC | (writes ? O_RDWR | O_CREAT : 0), 0600), 0, writes };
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
    if (r->writes)
        pthread_mutex_unlock(&write_lock);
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

/* Opens checkpoints, and finds the first row that covers the record, or the end. */
static int find_in(struct rows *r, const char *data_dir, const char *name, bool writes,
                   uint64_t index, uint64_t *ret)
{
    int e = rows_open(r, data_dir, name, writes);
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

static int find(struct rows *r, const char *data_dir, bool writes, uint64_t index, uint64_t *ret)
{
    return find_in(r, data_dir, "checkpoints", writes, index, ret);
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

static int add(const char *data_dir, const char *name, const struct note *n)
{
    struct rows r;
    struct row row;
    uint64_t at;
    int e = find_in(&r, data_dir, name, true, n->index, &at);

    if (e == 0 && at < r.n)
        e = rows_get(&r, at, &row);
    if (e == 0 &&
        (at == r.n || (note_is_same(&row.note, n) && note_signers(n) > note_signers(&row.note))))
        e = rows_put(&r, at, n, sizeof *n);
    return rows_close(&r, e);
}

int signed_add(const char *data_dir, const struct note *n)
{
    return add(data_dir, "checkpoints", n);
}

int signed_add_earlier(const char *data_dir, const struct note *n)
{
    return add(data_dir, "earlier", n);
}

/* Of two rows for one record, the list's stays unless the other one has more signatures. */
static int merge(const struct rows *list, const struct rows *earlier, int to)
{
    uint64_t i = 0, k = 0;
    int e = 0;

    for (uint64_t n = 0; e == 0 && (i < list->n || k < earlier->n); n++) {
        struct row own = { .note.index = UINT64_MAX }, other = own;
        bool is_other;

        e = i < list->n ? rows_get(list, i, &own) : 0;
        if ((e = e ?: k < earlier->n ? rows_get(earlier, k, &other) : 0) < 0)
            break;
        is_other = other.note.index < own.note.index ||
                   (note_is_same(&own.note, &other.note) &&
                    note_signers(&other.note) > note_signers(&own.note));
        i += own.note.index <= other.note.index;
        k += other.note.index <= own.note.index;
        e = file_write(to, is_other ? &other : &own, sizeof own, n * sizeof own);
    }
    return e ?: file_sync(to);
}

int signed_merge_earlier(const char *data_dir)
{
    struct rows list, earlier = { .fd = -1 };
    int dir, to;
    int e = rows_open(&list, data_dir, "checkpoints", true)
                ?: rows_open(&earlier, data_dir, "earlier", false);

    dir = e == 0 && earlier.fd >= 0 ? signed_open_folder(data_dir) : e;
    if (dir < 0 || earlier.fd < 0)
        return rows_close(&list, rows_close(&earlier, dir));
    to = file_create(dir, "merged");
    e = to < 0 ? to : merge(&list, &earlier, to);
    e = e ?: file_rename_durably(dir, "merged", "checkpoints") ?: file_remove(dir, "earlier");
    if (to >= 0)
        close(to);
    close(dir);
    return rows_close(&list, rows_close(&earlier, e));
}

int signed_newest_earlier(const char *data_dir, struct note *ret)
{
    struct rows r;
    struct row row;
    int e = rows_open(&r, data_dir, "earlier", false);

    if (e == 0)
        e = r.n > 0 ? rows_get(&r, r.n - 1, &row) : -ENOENT;
    if (e == 0)
        *ret = row.note;
    return rows_close(&r, e);
}

static int cut(const char *data_dir, const char *name, uint64_t index)
{
    struct rows r;
    uint64_t at;
    int e = find_in(&r, data_dir, name, true, index, &at);

    if (e == 0)
        e = file_truncate(r.fd, at * sizeof(struct row));
    return rows_close(&r, e < 0 ? e : file_sync(r.fd));
}

int signed_cut(const char *data_dir, uint64_t index) { return cut(data_dir, "checkpoints", index); }

int signed_cut_earlier(const char *data_dir, uint64_t index)
{
    return cut(data_dir, "earlier", index);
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

int signed_add_keys_of(const char *data_dir, const struct signed_entry *entry, uint64_t time_ns)
{
    const unsigned signers = note_signers(&entry->note);
    struct signed_key key = { .time_ns = signers == 0 ? entry->note.time_ns ?: time_ns : time_ns };
    int e = 0, changes = 0;

    for (unsigned i = 0; e >= 0 && i < (signers ?: 1); i++) {
        key.key = entry->key[i];
        e = signed_add_key(data_dir, &key);
        changes |= e > 0;
    }
    return e < 0 ? e : changes;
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
