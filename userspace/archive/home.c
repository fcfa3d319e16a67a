/*
 * home.c - see home.h.
 */
#include "archive/home.h"

#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "archive/claims.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/text_fault.h"

#define VERSION          1u
#define MACHINE_ID_BYTES 32

_Static_assert(sizeof(struct home_file) == 296, "stored, and within one sector");

static const char *const kind_name[HOME_KINDS] = { "archive", "table" };

/* A reader would take a file that is being written for a damaged one. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static void path_of(const char *data_dir, enum home_kind kind, char ret[PATH_MAX])
{
    snprintf(ret, PATH_MAX, "%s/%s-home", data_dir, kind_name[kind]);
}

static uint32_t crc_of(const struct home_file *f)
{
    return crc32c(0, (const char *)f + sizeof f->crc, sizeof *f - sizeof f->crc);
}

/* Says where the open file lies. The device is left out, since its number may change at a boot. */
static int identify(int fd, struct home_file *ret)
{
    char id[MACHINE_ID_BYTES];
    struct stat st;

    if (fstat(fd, &st) < 0)
        return -errno;
    *ret = (struct home_file){ .version = VERSION, .inode = st.st_ino };
    ret->born_ns = file_born_ns(fd);
    if (file_load(AT_FDCWD, "/etc/machine-id", id, sizeof id) == sizeof id)
        ret->machine = claims_hash(id, sizeof id);
    return 0;
}

static bool known_to_differ(uint64_t a, uint64_t b) { return a != 0 && b != 0 && a != b; }

static bool is_copy(const struct home_file *stored, const struct home_file *now)
{
    return stored->inode != now->inode || known_to_differ(stored->born_ns, now->born_ns) ||
           known_to_differ(stored->machine, now->machine);
}

/* A full list gives up its newest place, since the oldest ones are most likely in production. */
static void bar(struct home_file *f, uint64_t place)
{
    unsigned i = 0;

    while (i < HOME_BARRED_MAX - 1 && f->barred[i] != 0)
        i++;
    f->barred[i] = place;
}

/* Returns 1 if the place is barred, 0, or an error. A full disk must not keep the bucket from
 * getting the log, so a write that fails is left to the next call. */
static int check_file(const char *data_dir, int fd, uint64_t place)
{
    struct home_file stored = { 0 }, now = { 0 };
    const ssize_t n = file_load_fd(fd, &stored, sizeof stored);
    const int e = n < 0 ? (int)n : identify(fd, &now);

    if (e < 0)
        return e;
    if (n == sizeof stored && stored.version == VERSION && stored.crc == crc_of(&stored)) {
        memcpy(now.barred, stored.barred, sizeof now.barred);
        if (is_copy(&stored, &now))
            bar(&now, stored.place);
    }
    for (unsigned i = 0; i < HOME_BARRED_MAX; i++) {
        if (now.barred[i] == place)
            return 1;
    }
    now.place = place;
    now.crc = crc_of(&now);
    if (memcmp(&now, &stored, sizeof now) == 0)
        return 0;
    if (file_write(fd, &now, sizeof now, 0) == 0 && file_sync(fd) == 0)
        (void)file_sync_path(AT_FDCWD, data_dir);
    return 0;
}

int home_check(const char *data_dir, enum home_kind kind, uint64_t place,
               char why[BUCKET_WHY_BYTES])
{
    char path[PATH_MAX];
    int fd, e;

    assert(kind < HOME_KINDS);
    path_of(data_dir, kind, path);
    pthread_mutex_lock(&lock);
    fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0) /* the disk may be full or read-only */
        fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    e = fd < 0 ? -errno : check_file(data_dir, fd, place);
    if (fd >= 0)
        close(fd);
    pthread_mutex_unlock(&lock);
    if (e == 0 || e == -ENOENT)
        return 0;
    if (e < 0)
        return text_fail(why, BUCKET_WHY_BYTES, e, "cannot read %s: %s", path, strerror(-e));
    return text_fail(why, BUCKET_WHY_BYTES, -EXDEV,
                     "this data directory was copied, or has moved to another machine, so the node "
                     "leaves the %s alone: give a copy its own %s.url, or run `sluice archive "
                     "take-over` if the original is gone for good",
                     kind_name[kind], kind_name[kind]);
}

int home_take_over(const char *data_dir)
{
    char path[PATH_MAX];
    int e = 0;

    for (enum home_kind kind = 0; e == 0 && kind < HOME_KINDS; kind++) {
        path_of(data_dir, kind, path);
        e = file_remove(AT_FDCWD, path);
    }
    return e ?: file_sync_path(AT_FDCWD, data_dir);
}
