/*
 * file_list.c - see file_list.h.
 */
#include "cluster/disk/file_list.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <linux/magic.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/thread/thread.h"
#include "cluster/disk/base.h"
#include "cluster/disk/pack_file.h"

#define CHANGES_MAX  1024u /* each change may move a whole array, so a scan is faster than more */
#define SCAN_WAIT_NS (2 * NS_PER_S) /* for another reader's scan */
#define ZFS_MAGIC    0x2fc12fc1
#define ADDED        (IN_CREATE | IN_MOVED_TO)
#define REMOVED      (IN_DELETE | IN_MOVED_FROM)

/* --- names ------------------------------------------------------------------------------------ */

enum kind { SEGMENTS, INDEXES, PACKS, STUBS, MARKERS, KINDS };

union name {
    struct segment segment;
    struct pack_name pack;
    char marker[NAME_MAX + 1];
};

/* A sorted array for each kind. Only the sole user may change it. */
struct files {
    _Atomic unsigned users;
    struct array {
        char *at;
        size_t n, room_bytes;
    } of[KINDS];
};

static int compare_markers(const void *a, const void *b) { return strcmp(a, b); }

static const struct {
    size_t bytes;
    int (*compare)(const void *a, const void *b);
} kinds[KINDS] = {
    [SEGMENTS] = { sizeof(struct segment), segment_compare },
    [INDEXES] = { sizeof(struct segment), segment_compare },
    [PACKS] = { sizeof(struct pack_name), pack_name_compare },
    [STUBS] = { sizeof(struct pack_name), pack_name_compare },
    [MARKERS] = { NAME_MAX + 1, compare_markers },
};

/* A marker is a file that only sets a member of the list. Returns whether this name is one. */
static bool note_marker(struct segment_list *list, const char *text)
{
    struct segment s;
    uint64_t first;
    int end = 0;

    if (strcmp(text, SEGMENT_MARK) == 0)
        list->has_mark = true;
    else if (strcmp(text, SEGMENT_NEXT) == 0)
        list->has_next = true;
    else if (strcmp(text, SEGMENT_REPAIR) == 0)
        list->has_repair = true;
    else if (strcmp(text, BASE_NAME) == 0)
        list->has_base = true;
    else if (strcmp(text, PACK_MARKER) == 0)
        return true; /* it changes how the segments are listed */
    else if (segment_parse_name(text, &s) < 0)
        snprintf(list->wrong, sizeof list->wrong, "%.63s", text);
    else if (strlen(text) != 25 || sscanf(text, "%16" SCNx64 ".archived%n", &first, &end) != 1 ||
             end != 25)
        return false;
    else if (first > list->archived_first)
        list->archived_first = first;
    return true;
}

/* The index of a segment has the same name with another ending. */
static bool parse_index(const char *text, struct segment *ret)
{
    char segment[SEGMENT_NAME_BYTES];

    if (strlen(text) != 37 || strcmp(text + 33, ".idx") != 0)
        return false;
    snprintf(segment, sizeof segment, "%.33s.seg", text);
    return segment_parse_name(segment, ret) == 1;
}

/* Returns KINDS for a name that no list has. */
static enum kind parse(const char *text, union name *ret)
{
    if (pack_name_parse(text, &ret->pack))
        return ret->pack.stub ? STUBS : PACKS;
    if (segment_parse_name(text, &ret->segment) == 1)
        return strcmp(text, PACK_MARKER_FOR_READERS) != 0 ? SEGMENTS : KINDS;
    if (parse_index(text, &ret->segment))
        return INDEXES;
    if (!note_marker(&(struct segment_list){ 0 }, text))
        return KINDS;
    snprintf(ret->marker, sizeof ret->marker, "%s", text);
    return MARKERS;
}

static void *name_at(const struct files *f, enum kind k, size_t i)
{
    assert(k < KINDS && i <= f->of[k].n);
    return f->of[k].at + i * kinds[k].bytes;
}

static struct files *files_new(void)
{
    struct files *f = calloc(1, sizeof *f);

    if (f != NULL)
        f->users = 1;
    return f;
}

static void files_put(struct files *f)
{
    if (f == NULL || atomic_fetch_sub(&f->users, 1) > 1)
        return;
    for (enum kind k = 0; k < KINDS; k++)
        free(f->of[k].at);
    free(f);
}

/* Inserts n names in front of name i. */
static int insert(struct files *f, enum kind k, size_t i, const void *names, size_t n)
{
    struct array *a = &f->of[k];

    assert(f->users == 1 && i <= a->n);
    if (n == 0)
        return 0;
    if (!ALLOC_GROW(a->at, a->room_bytes, (a->n + n) * kinds[k].bytes))
        return -ENOMEM;
    a->n += n;
    memmove(name_at(f, k, i + n), name_at(f, k, i), (a->n - n - i) * kinds[k].bytes);
    memcpy(name_at(f, k, i), names, n * kinds[k].bytes);
    return 0;
}

static int set_name(struct files *f, enum kind k, const union name *name, bool exists)
{
    size_t from = 0, to = f->of[k].n;

    assert(f->users == 1);
    while (from < to) {
        const size_t middle = from + (to - from) / 2;

        if (kinds[k].compare(name_at(f, k, middle), name) < 0)
            from = middle + 1;
        else
            to = middle;
    }
    /* A scan may have seen a name twice, if the file was replaced meanwhile. */
    while (to < f->of[k].n && kinds[k].compare(name_at(f, k, to), name) == 0)
        to++;
    if (to > from) {
        memmove(name_at(f, k, from), name_at(f, k, to), (f->of[k].n - to) * kinds[k].bytes);
        f->of[k].n -= to - from;
    }
    return exists ? insert(f, k, from, name, 1) : 0;
}

static int append(void *arg, const char *text)
{
    struct files *f = arg;
    union name name;
    const enum kind k = parse(text, &name);

    return k < KINDS ? insert(f, k, f->of[k].n, &name, 1) : 0;
}

static int scan(struct files **ret, struct disk *d)
{
    struct files *f = files_new();
    const int e = f != NULL ? d->ops->list(d, append, f) : -ENOMEM;

    if (e != 0) {
        files_put(f);
        return e;
    }
    for (enum kind k = 0; k < KINDS; k++)
        if (f->of[k].n > 0)
            qsort(f->of[k].at, f->of[k].n, kinds[k].bytes, kinds[k].compare);
    *ret = f;
    return 0;
}

static int make_list(struct segment_list *l, const struct files *f, unsigned with)
{
    const struct pack_name *pack = (void *)f->of[PACKS].at, *stub = (void *)f->of[STUBS].at;
    const size_t packs = f->of[PACKS].n, stubs = with & FILE_LIST_STUBS ? f->of[STUBS].n : 0;

    l->n = f->of[SEGMENTS].n;
    l->indexes = with & FILE_LIST_INDEXES ? f->of[INDEXES].n : 0;
    if (!ALLOC_GROW(l->at, l->room, l->n) || !ALLOC_GROW(l->index, l->indexes_room, l->indexes) ||
        !ALLOC_GROW(l->pack, l->packs_room, packs + stubs)) {
        segment_list_fini(l);
        return -ENOMEM;
    }
    if (l->n > 0)
        memcpy(l->at, f->of[SEGMENTS].at, l->n * sizeof *l->at);
    if (l->indexes > 0)
        memcpy(l->index, f->of[INDEXES].at, l->indexes * sizeof *l->index);
    for (size_t i = 0, k = 0; i < packs || k < stubs;) {
        const bool is_stub = i == packs || (k < stubs && pack_name_compare(stub + k, pack + i) < 0);

        l->pack[l->packs++] = is_stub ? stub[k++] : pack[i++];
    }
    for (size_t i = 0; i < f->of[MARKERS].n; i++)
        (void)note_marker(l, name_at(f, MARKERS, i));
    return 0;
}

int file_list_read(struct segment_list *ret, struct disk *d, unsigned with)
{
    struct files *f = NULL;
    int e;

    *ret = (struct segment_list){ 0 };
    e = scan(&f, d) ?: make_list(ret, f, with);
    files_put(f);
    return e;
}

/* --- the shared list -------------------------------------------------------------------------- */

static struct {
    pthread_mutex_t lock;
    const struct disk *_Atomic owner; /* NULL: no directory is watched */
    dev_t device;
    ino_t inode;
    int inotify;
    struct files *files; /* NULL: the directory has to be scanned */
    bool is_scanning;    /* a reader does that without the lock; events stay queued meanwhile */
    pthread_cond_t scanned;
    uint64_t version;
} shared = { .lock = PTHREAD_MUTEX_INITIALIZER, .scanned = PTHREAD_COND_INITIALIZER };

static void drop_files(void)
{
    files_put(shared.files);
    shared.files = NULL;
    shared.version++;
}

/* Replaces the list by a copy if a reader still uses it. */
static int make_writable(void)
{
    const struct files *old = shared.files;
    struct files *f;
    int e = 0;

    if (old->users == 1)
        return 0;
    f = files_new();
    if (f == NULL)
        return -ENOMEM;
    for (enum kind k = 0; e == 0 && k < KINDS; k++)
        e = insert(f, k, 0, old->of[k].at, old->of[k].n);
    files_put(shared.files);
    shared.files = f;
    return e;
}

static void apply_event(int dir, const struct inotify_event *event)
{
    bool exists = event->mask & ADDED;
    union name name;
    const enum kind k = parse(event->name, &name);
    struct stat st;

    assert(shared.files != NULL && (event->mask & (ADDED | REMOVED)));
    if (k == KINDS)
        return;
    /* Only regular files are listed, and RENAME_EXCHANGE reports a name as moved away that still
     * exists. If an added file is gone already, a later event removes it. */
    if (fstatat(dir, event->name, &st, AT_SYMLINK_NOFOLLOW) == 0)
        exists = S_ISREG(st.st_mode);
    shared.version++;
    if ((make_writable() ?: set_name(shared.files, k, &name, exists)) < 0)
        drop_files();
}

/* Waits until each change that has begun has queued its events. The kernel holds the directory's
 * lock for that long, and takes the same lock to read no entry into this empty buffer. */
static bool await_changes(int dir)
{
    char none;

    return syscall(SYS_getdents64, dir, &none, 0) == 0 || errno == EINVAL;
}

/* Empties the queue of events. Afterwards, the list is current or dropped. */
static void apply_events(int dir)
{
    alignas(struct inotify_event) char buf[4096];
    const uint64_t version_max = shared.version + CHANGES_MAX;
    const struct inotify_event *event;
    ssize_t n;

    assert(shared.owner != NULL && !shared.is_scanning);
    while ((n = read(shared.inotify, buf, sizeof buf)) > 0) {
        bool is_half_renamed = false;

        for (size_t at = 0; at < (size_t)n; at += sizeof *event + event->len) {
            event = (const void *)(buf + at);
            is_half_renamed = event->mask & IN_MOVED_FROM;
            if (event->len == 0 || shared.version > version_max) /* an overflow has no name */
                drop_files();
            else if (shared.files != NULL)
                apply_event(dir, event);
        }
        if (is_half_renamed && !await_changes(dir))
            drop_files();
    }
    if (n == 0 || errno != EAGAIN)
        drop_files();
}

/* The wait is limited, because a job with the lowest priority may be the one that scans. */
static void await_scan(void)
{
    const uint64_t until_ns = clock_monotonic_ns() + SCAN_WAIT_NS;

    for (bool has_time = true; has_time && shared.is_scanning;)
        has_time = thread_wait(&shared.scanned, &shared.lock, until_ns);
}

/* Releases the lock during the scan. */
static void rescan(struct disk *d)
{
    const uint64_t version = shared.version;
    struct files *f = NULL;

    assert(shared.files == NULL && !shared.is_scanning);
    shared.is_scanning = true;
    pthread_mutex_unlock(&shared.lock);
    (void)scan(&f, d);
    pthread_mutex_lock(&shared.lock);
    shared.is_scanning = false;
    pthread_cond_broadcast(&shared.scanned);
    if (shared.version != version) { /* the watch has ended */
        files_put(f);
        return;
    }
    shared.files = f;
    shared.version++;
    apply_events(disk_real_dir(d));
}

/* Returns the current list for files_put(), or NULL. */
static struct files *files_get(struct disk *d, uint64_t *ret_version)
{
    const int dir = shared.owner != NULL ? disk_real_dir(d) : -1;
    struct files *f = NULL;
    struct stat st;

    if (dir < 0 || fstat(dir, &st) < 0 || !await_changes(dir))
        return NULL;
    pthread_mutex_lock(&shared.lock);
    await_scan();
    if (shared.owner != NULL && st.st_dev == shared.device && st.st_ino == shared.inode &&
        !shared.is_scanning) {
        apply_events(dir);
        if (shared.files == NULL)
            rescan(d);
        f = shared.files;
    }
    if (f != NULL) {
        f->users++;
        *ret_version = shared.version;
    }
    pthread_mutex_unlock(&shared.lock);
    return f;
}

int file_list_copy(struct segment_list *ret, struct disk *d, unsigned with)
{
    uint64_t version;
    struct files *f = files_get(d, &version);
    int e;

    *ret = (struct segment_list){ 0 };
    e = f != NULL ? make_list(ret, f, with) : -ENODATA;
    files_put(f);
    return e;
}

uint64_t file_list_version(struct disk *d)
{
    uint64_t version = 0;

    files_put(files_get(d, &version));
    return version;
}

/* Does each change go through this kernel? */
static bool is_local(const struct statfs *fs)
{
    static const uint32_t types[] = { EXT4_SUPER_MAGIC, XFS_SUPER_MAGIC,  BTRFS_SUPER_MAGIC,
                                      ZFS_MAGIC,        F2FS_SUPER_MAGIC, OVERLAYFS_SUPER_MAGIC,
                                      TMPFS_MAGIC };

    for (size_t i = 0; i < sizeof types / sizeof *types; i++)
        if ((uint32_t)fs->f_type == types[i])
            return true;
    return false;
}

/* Returns a descriptor or a negative errno. */
static int open_inotify(int dir)
{
    const int fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    char path[32];
    int e;

    if (fd < 0)
        return -errno;
    snprintf(path, sizeof path, "/proc/self/fd/%d", dir);
    if (inotify_add_watch(fd, path, ADDED | REMOVED | IN_ONLYDIR) >= 0)
        return fd;
    e = -errno;
    close(fd);
    return e;
}

int file_list_watch(const struct disk *d)
{
    const int dir = disk_real_dir(d);
    struct statfs fs;
    struct stat st;
    int fd;

    assert(dir >= 0);
    if (fstat(dir, &st) < 0 || fstatfs(dir, &fs) < 0)
        return -errno;
    if (!is_local(&fs))
        return -EOPNOTSUPP;
    pthread_mutex_lock(&shared.lock);
    fd = shared.owner == NULL ? open_inotify(dir) : -EBUSY;
    if (fd >= 0) {
        assert(shared.files == NULL);
        shared.inotify = fd;
        shared.device = st.st_dev;
        shared.inode = st.st_ino;
        shared.owner = d;
    }
    pthread_mutex_unlock(&shared.lock);
    return fd < 0 ? fd : 0;
}

void file_list_unwatch(const struct disk *d)
{
    if (d == NULL || shared.owner != d)
        return;
    pthread_mutex_lock(&shared.lock);
    shared.owner = NULL;
    close(shared.inotify);
    drop_files();
    pthread_mutex_unlock(&shared.lock);
}
