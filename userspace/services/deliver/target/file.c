/*
 * file.c - the target `file`: appends records to a file in rules.files_dir, and rotates it.
 *
 *   JSON       an object and a line break for each event
 *   protobuf   a varint with the length, and a sluice.v1.Event, for each event
 *
 * Several rules may name one file, so an attempt holds flock() on it, and first looks at what it
 * finds there: the file may have been rotated, and its end may be torn by a crash or a full disk.
 * No torn record has been reported as delivered, so it is cut off.
 *
 * Errors:  a write or an fdatasync() that hangs cannot be ended.
 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/private_file.h"
#include "deliver/target/attempt.h"

#define RECORD_BYTES_MAX (256 * 1024)
#define NAME_BYTES       (SECRET_NAME_BYTES_MAX + 16)

struct file {
    bool is_open;
    int dir, fd;
    off_t whole;      /* the records up to here are whole */
    uint64_t born_ns; /* Unix time */
};

static void file_disconnect(struct target *t)
{
    struct file *f = t->state;

    if (f->is_open) {
        close(f->fd);
        close(f->dir);
    }
    f->is_open = false;
}

static int file_open(struct target *t)
{
    const int flags = O_RDWR | O_APPEND | O_NOFOLLOW | O_NONBLOCK;
    struct file *f = t->state;
    struct stat st;

    *f = (struct file){ 0 };
    f->dir = open(t->host->config->files_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (f->dir < 0)
        return -errno;
    f->fd = private_open(f->dir, t->o->file, flags);
    if (f->fd < 0) {
        const int e = -errno;

        close(f->dir);
        return e;
    }
    f->is_open = true;
    f->born_ns = file_born_ns(f->fd) ?: clock_unix_ns();
    if (fstat(f->fd, &st) < 0 || fsync(f->dir) < 0)
        return -errno;
    return S_ISREG(st.st_mode) ? 0 : -EINVAL;
}

/* Locks the file that has the name now. Returns its size. */
static off_t file_lock(struct target *t, const struct delivery *d)
{
    struct file *f = t->state;
    struct stat held, named;
    char path[CONFIG_PATH_BYTES + NAME_BYTES];
    int e;

    snprintf(path, sizeof path, "%s/%s", t->host->config->files_dir, t->o->file);
    while (attempt_step_ms(d->deadline_ns, d->stop) > 0) {
        if (!f->is_open && (e = file_open(t)) < 0)
            return e;
        if (flock(f->fd, LOCK_EX | LOCK_NB) < 0) {
            if (errno != EWOULDBLOCK)
                return -errno;
            poll(NULL, 0, 1);
            continue;
        }
        if (fstat(f->fd, &held) < 0)
            return -errno;
        if (lstat(path, &named) == 0 && named.st_ino == held.st_ino && named.st_dev == held.st_dev)
            return held.st_size;
        file_disconnect(t);
    }
    return -ETIMEDOUT;
}

/* The bytes of the whole records at the beginning of data. */
static size_t whole_bytes(const struct target *t, const char *data, size_t bytes)
{
    struct wire w = wire_init(data, bytes);
    const uint8_t *record;
    uint32_t record_bytes;
    size_t whole = 0;

    if (t->o->format == FORMAT_JSON) {
        const char *last = memrchr(data, '\n', bytes);

        return last != NULL ? (size_t)(last + 1 - data) : 0;
    }
    /* Zeros are no records: a crash may leave them where the data was not written yet. */
    while (wire_bytes(&w, &record, &record_bytes) && record_bytes > 0)
        whole = bytes - wire_left(&w);
    return whole;
}

/* Moves f->whole to the end of the last whole record. Lines are found from anywhere, and protobuf
 * only from the beginning. */
static int whole_find(struct target *t, const struct delivery *d, off_t size)
{
    struct file *f = t->state;
    off_t at = f->whole = f->whole <= size ? f->whole : 0;

    if (t->o->format == FORMAT_JSON && size - at > RECORD_BYTES_MAX)
        at = size - RECORD_BYTES_MAX;
    while (at < size) {
        const size_t wanted = size - at < RECORD_BYTES_MAX ? (size_t)(size - at) : RECORD_BYTES_MAX;
        char *data = buffer_room(&t->text, wanted);
        const ssize_t bytes = data != NULL ? pread(f->fd, data, wanted, at) : -1;

        if (bytes < 0)
            return -errno;
        const size_t whole = whole_bytes(t, data, (size_t)bytes);

        if (whole == 0)
            break;
        f->whole = at += (off_t)whole;
        if (attempt_step_ms(d->deadline_ns, d->stop) == 0)
            return -ETIMEDOUT;
    }
    return 0;
}

/* NAME becomes NAME.1, and so on up to the first number that is free, or up to `keep`. */
static int rotate(struct target *t)
{
    const struct file *f = t->state;
    char from[NAME_BYTES], to[NAME_BYTES];
    uint32_t last = 1;

    for (; last < t->o->keep; last++) {
        snprintf(to, sizeof to, "%s.%u", t->o->file, last);
        if (!file_exists(f->dir, to))
            break;
    }
    for (; last > 0; last--) {
        snprintf(to, sizeof to, "%s.%u", t->o->file, last);
        snprintf(from, sizeof from, "%s.%u", t->o->file, last - 1);
        if (renameat(f->dir, last > 1 ? from : t->o->file, f->dir, to) < 0)
            return -errno;
    }
    file_disconnect(t);
    return 0;
}

static bool is_due(const struct target *t, off_t size)
{
    const struct file *f = t->state;

    if (size == 0)
        return false;
    if (t->o->rotate_ms > 0 && clock_unix_ns() >= f->born_ns + t->o->rotate_ms * NS_PER_MS)
        return true;
    return (uint64_t)size + t->out.bytes > t->o->rotate_bytes;
}

/* Ends with a locked file that has room, and whose end is whole. More than one record at the end
 * that cannot be read may be somebody's data, so such a file is rotated as it is. */
static int file_prepare(struct target *t, const struct delivery *d)
{
    const struct file *f = t->state;

    for (;;) {
        const off_t size = file_lock(t, d);
        int e = size < 0 ? (int)size : whole_find(t, d, size);

        if (e < 0)
            return e;
        const bool is_foreign = size - f->whole >= RECORD_BYTES_MAX;

        if (!is_foreign && f->whole < size && ftruncate(f->fd, f->whole) < 0)
            return -errno;
        if (!is_foreign && !is_due(t, f->whole))
            return 0;
        if ((e = rotate(t)) < 0)
            return e;
    }
}

static int file_append(struct target *t)
{
    struct file *f = t->state;
    int e = 0;

    for (size_t at = 0; at < t->out.bytes && e == 0;) {
        const ssize_t bytes = write(f->fd, t->out.at + at, t->out.bytes - at);

        if (bytes >= 0)
            at += (size_t)bytes;
        else if (errno != EINTR)
            e = -errno;
    }
    if (e == 0 && fdatasync(f->fd) < 0)
        e = -errno;
    if (e == 0)
        f->whole += (off_t)t->out.bytes;
    else if (ftruncate(f->fd, f->whole) < 0)
        return e; /* the next attempt cuts what is torn */
    return e;
}

static void records_make(struct target *t, struct delivery *d)
{
    for (size_t i = 0; i < d->n; i++) {
        if (!attempt_look(t, d, i))
            continue;
        if (t->o->format == FORMAT_PROTOBUF) {
            t->text.bytes = 0;
            attempt_put_marked(t, &d->event[i], true, &t->text);
            buffer_put_varint(&t->out, t->text.bytes);
            buffer_put(&t->out, t->text.at, t->text.bytes);
        } else if (attempt_put(t, &d->event[i], &t->out)) {
            buffer_put(&t->out, "\n", 1);
        }
    }
    t->text.bytes = 0;
}

static void file_send(struct target *t, struct delivery *d, struct target_outcome *ret)
{
    const struct file *f = t->state;
    int e;

    records_make(t, d);
    if (attempt_check_memory(t, ret) < 0 || t->out.bytes == 0)
        return;
    e = file_prepare(t, d);
    if (e == 0)
        e = file_append(t);
    if (e == -ETIMEDOUT)
        attempt_fail(ret, "the file %s was not ready in time: is it locked?", t->o->file);
    else if (e < 0)
        attempt_fail(ret, "the file %s cannot be written: %s", t->o->file,
                     e == -ELOOP || e == -EINVAL ? "it is no regular file" : strerror(-e));
    if (e < 0 && e != -ETIMEDOUT)
        file_disconnect(t);
    else if (f->is_open)
        flock(f->fd, LOCK_UN);
}

const struct target_driver file_driver = { sizeof(struct file), file_send, file_disconnect, NULL };
