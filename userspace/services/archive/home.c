/*
 * home.c - see home.h.
 */
#include "archive/home.h"

#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "archive/claims.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/text_fault.h"

#define VERSION          1u
#define MACHINE_ID_BYTES 32

struct home {
    struct home_file file;
    struct home_path tail;
    struct home_run run;
};

static_assert(sizeof(struct home_file) == 296, "stored");
static_assert(offsetof(struct home, run) == 312, "stored");
static_assert(sizeof(struct home) == 336, "stored, and within one sector");

static const char *const kind_name[HOME_KINDS] = { "archive", "table" };

/* A reader would take a file that is being written for a damaged one. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

const char *home_kind_name(enum home_kind kind) { return kind_name[kind]; }

static void path_of(const char *data_dir, enum home_kind kind, char ret[PATH_MAX])
{
    snprintf(ret, PATH_MAX, "%s/%s-home", data_dir, kind_name[kind]);
}

static uint32_t crc_of(const struct home_file *f)
{
    return crc32c(0, (const char *)f + sizeof f->crc, sizeof *f - sizeof f->crc);
}

/* The checksum that belongs into this member of h. */
static uint32_t crc_before(const struct home *h, const uint32_t *member)
{
    const char *from = (const char *)h + offsetof(struct home, file.version);

    return crc32c(0, from, (size_t)((const char *)member - from));
}

/* Reads the file, and gives zeros for a part that is missing or damaged. */
static int load(int fd, struct home *ret)
{
    struct home h = { 0 };
    const ssize_t n = file_load_fd(fd, &h, sizeof h);

    if (n < 0)
        return (int)n;
    if ((size_t)n < sizeof h.file || h.file.version != VERSION || h.file.crc != crc_of(&h.file))
        h = (struct home){ 0 };
    else if ((size_t)n < offsetof(struct home, run) || h.tail.crc != crc_before(&h, &h.tail.crc))
        h.tail = (struct home_path){ 0 };
    if ((size_t)n < sizeof h || h.run.crc != crc_before(&h, &h.run.crc))
        h.run = (struct home_run){ 0 };
    *ret = h;
    return 0;
}

/* Gives `next` its checksums, and writes it unless the file has it already. */
static int save(const char *data_dir, int fd, const struct home *stored, struct home *next)
{
    int e;

    next->file.crc = crc_of(&next->file);
    next->tail.crc = crc_before(next, &next->tail.crc);
    next->run.crc = crc_before(next, &next->run.crc);
    if (memcmp(next, stored, sizeof *next) == 0)
        return 0;
    e = file_write(fd, next, sizeof *next, 0) ?: file_sync(fd);
    return e ?: file_sync_path(AT_FDCWD, data_dir);
}

/* Says where the open file lies. The device is left out, since its number may change at a boot. */
static int identify(const char *data_dir, int fd, struct home *ret)
{
    char id[MACHINE_ID_BYTES], path[PATH_MAX];
    struct stat st;

    if (fstat(fd, &st) < 0)
        return -errno;
    *ret = (struct home){ .file = { .version = VERSION, .inode = st.st_ino } };
    ret->file.born_ns = file_born_ns(fd);
    if (file_load(AT_FDCWD, "/etc/machine-id", id, sizeof id) == sizeof id)
        ret->file.machine = claims_hash(id, sizeof id);
    if (realpath(data_dir, path) != NULL)
        ret->tail.path = claims_hash(path, strlen(path));
    return 0;
}

static bool known_to_differ(uint64_t a, uint64_t b) { return a != 0 && b != 0 && a != b; }

static bool known_to_match(uint64_t a, uint64_t b) { return a != 0 && a == b; }

static bool may_be_copy(const struct home *stored, const struct home *now)
{
    return stored->file.version != 0 && (stored->file.inode != now->file.inode ||
                                         known_to_differ(stored->file.born_ns, now->file.born_ns) ||
                                         known_to_differ(stored->file.machine, now->file.machine));
}

/* The path proves no move by itself: the original may have it in another mount namespace. */
static bool is_pending(const struct home *stored, const struct home *now)
{
    return may_be_copy(stored, now) && stored->run.is_stopped && stored->run.id != 0 &&
           known_to_match(stored->tail.path, now->tail.path) &&
           known_to_match(stored->file.machine, now->file.machine);
}

/* A full list gives up its newest place, since the oldest ones are most likely in production. */
static void bar(struct home_file *f, uint64_t place)
{
    unsigned i = 0;

    while (i < HOME_BARRED_MAX - 1 && f->barred[i] != 0)
        i++;
    f->barred[i] = place;
}

/* Returns a verdict or an error. A full disk must not keep the bucket from getting the log, so a
 * write that fails is left to the next call, unless it was to save the word of the witnesses. */
static int judge_file(const char *data_dir, int fd, uint64_t place, bool has_witnesses)
{
    struct home stored = { 0 }, now = { 0 };
    int e = load(fd, &stored) ?: identify(data_dir, fd, &now);

    if (e < 0)
        return e;
    for (unsigned i = 0; i < HOME_BARRED_MAX; i++) {
        if (stored.file.barred[i] == place)
            return HOME_BARRED;
    }
    memcpy(now.file.barred, stored.file.barred, sizeof now.file.barred);
    if (may_be_copy(&stored, &now)) {
        if (stored.file.place != place)
            bar(&now.file, stored.file.place);
        else if (!has_witnesses)
            return is_pending(&stored, &now) ? HOME_PENDING : HOME_DOUBTFUL;
    } else if (stored.file.place == place) {
        now.run = stored.run;
        now.run.is_stopped = false;
    }
    now.file.place = place;
    e = save(data_dir, fd, &stored, &now);
    return e < 0 && has_witnesses ? e : HOME_PASSED;
}

static int judge(const char *data_dir, enum home_kind kind, uint64_t place, bool has_witnesses,
                 char why[BUCKET_WHY_BYTES])
{
    char path[PATH_MAX];
    int fd, verdict;

    assert(kind < HOME_KINDS);
    path_of(data_dir, kind, path);
    pthread_mutex_lock(&lock);
    fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0 && !has_witnesses) /* the disk may be full or read-only */
        fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    verdict = fd < 0 ? -errno : judge_file(data_dir, fd, place, has_witnesses);
    if (fd >= 0)
        close(fd);
    pthread_mutex_unlock(&lock);
    if (verdict == -ENOENT)
        return HOME_PASSED;
    if (verdict < 0)
        return text_fail(why, BUCKET_WHY_BYTES, verdict, "cannot %s %s: %s",
                         has_witnesses ? "write" : "read", path, strerror(-verdict));
    return verdict;
}

int home_judge(const char *data_dir, enum home_kind kind, uint64_t place,
               char why[BUCKET_WHY_BYTES])
{
    return judge(data_dir, kind, place, false, why);
}

int home_clear(const char *data_dir, enum home_kind kind, uint64_t place,
               char why[BUCKET_WHY_BYTES])
{
    return judge(data_dir, kind, place, true, why);
}

int home_check(const char *data_dir, enum home_kind kind, uint64_t place,
               char why[BUCKET_WHY_BYTES])
{
    const int verdict = home_judge(data_dir, kind, place, why);

    if (verdict < 0)
        return verdict;
    if (verdict == HOME_PASSED)
        return 0;
    if (verdict == HOME_PENDING)
        return text_fail(why, BUCKET_WHY_BYTES, -EXDEV,
                         "the node leaves the %s alone until its bucket confirms that this data "
                         "directory has only moved, which needs write access to %s.url",
                         kind_name[kind], kind_name[kind]);
    return text_fail(why, BUCKET_WHY_BYTES, -EXDEV,
                     "this data directory was copied, or has moved to another machine, so the node "
                     "leaves the %s alone: give a copy its own %s.url, or run `sluice archive "
                     "take-over` if the original is gone for good%s",
                     kind_name[kind], kind_name[kind],
                     verdict == HOME_DOUBTFUL
                         ? "; in a cluster, a moved node resumes once most other voters confirm it"
                         : "");
}

int home_read_run(const char *data_dir, enum home_kind kind, struct home_run *ret,
                  uint64_t *ret_identity)
{
    struct home stored = { 0 }, now = { 0 };
    char path[PATH_MAX];
    int fd, e;

    path_of(data_dir, kind, path);
    fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return -errno;
    pthread_mutex_lock(&lock);
    e = load(fd, &stored) ?: identify(data_dir, fd, &now);
    pthread_mutex_unlock(&lock);
    close(fd);
    if (e < 0)
        return e;
    *ret = stored.run;
    *ret_identity = claims_hash(&now.file, sizeof now.file);
    return 0;
}

static int record_in_file(const char *data_dir, int fd, enum home_event event, uint64_t run)
{
    const bool needs_pending = event == HOME_MOVE_ACCEPTED || event == HOME_MOVE_REFUSED;
    struct home stored = { 0 }, now = { 0 }, next;
    const int e = load(fd, &stored) ?: identify(data_dir, fd, &now);

    if (e < 0 || stored.file.version == 0)
        return e;
    if (needs_pending ? !is_pending(&stored, &now) : may_be_copy(&stored, &now))
        return 0;
    next = stored;
    next.run.is_stopped = event == HOME_STOPPED && stored.run.id != 0;
    if (event == HOME_RUN_NOTED) {
        next.run.id = run;
    } else if (event == HOME_MOVE_ACCEPTED) {
        next.file.inode = now.file.inode;
        next.file.born_ns = now.file.born_ns;
        next.run.moved_from = stored.run.id;
    } else if (event == HOME_MOVE_REVOKED && stored.run.moved_from != 0) {
        bar(&next.file, stored.file.place);
        next.run = (struct home_run){ 0 };
    }
    assert(!is_pending(&next, &now));
    return save(data_dir, fd, &stored, &next);
}

int home_record(const char *data_dir, enum home_kind kind, enum home_event event, uint64_t run)
{
    char path[PATH_MAX];
    int fd, e;

    assert((run != 0) == (event == HOME_RUN_NOTED));
    path_of(data_dir, kind, path);
    fd = open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return -errno;
    pthread_mutex_lock(&lock);
    e = record_in_file(data_dir, fd, event, run);
    pthread_mutex_unlock(&lock);
    close(fd);
    return e;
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
