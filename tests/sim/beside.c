/*
 * beside.c - lets jobs open a node's log by its directory, though it lies on a disk in memory.
 *
 * The real directory is empty. The linker leads the calls that open it here (WRAP), and they get a
 * view of the node's disk: another struct disk with the same files, faults and power. Segments that
 * are read without a disk (cluster/read/sealed.c) get descriptors of the simulator's own.
 */
#include "tests/sim/loans.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "cluster/disk/tiers_private.h"

#define FIRST_FD   (1 << 24)
#define FILES_MAX  (1 << 16) /* of a disk */
#define DISK_BYTES (1ull << 40)

struct view {
    struct disk disk;
    struct sim_node *node;
};

static struct {
    int fd;
    struct stat stat;
} dirs[NODES + 1];

void beside_make(struct sim_node *n)
{
    const unsigned i = number_of(n);

    snprintf(n->log_dir, sizeof n->log_dir, "%s/log", n->dir);
    (void)mkdir(n->dir, 0700); /* a copy has them already */
    (void)mkdir(n->log_dir, 0700);
    if ((dirs[i].fd = open(n->log_dir, O_RDONLY | O_DIRECTORY)) < 0 ||
        fstat(dirs[i].fd, &dirs[i].stat) < 0)
        violation("cannot make %s: %s", n->log_dir, strerror(errno));
}

static struct sim_node *node_at(const char *path)
{
    for (unsigned i = 0; i <= NODES; i++) {
        if (strcmp(path, sim.node[i].log_dir) == 0 || strcmp(path, sim.node[i].dir) == 0)
            return &sim.node[i];
    }
    return NULL;
}

static struct sim_node *node_with(int dir)
{
    struct stat s;

    if (fstat(dir, &s) < 0)
        return NULL;
    for (unsigned i = 0; i <= NODES; i++) {
        if (s.st_ino == dirs[i].stat.st_ino && s.st_dev == dirs[i].stat.st_dev)
            return &sim.node[i];
    }
    return NULL;
}

/* --- views ------------------------------------------------------------------------------------ */

#define ON(n, op, ...)    (n)->disk->tiers->below->op((n)->disk, ##__VA_ARGS__)
#define BELOW(d, op, ...) ON(((const struct view *)(d))->node, op, ##__VA_ARGS__)

static int view_open(struct disk *d, const char *name, bool create)
{
    if (create)
        packs_may_fail(((struct view *)d)->node, 6);
    return BELOW(d, open, name, create);
}

static int64_t view_read(struct disk *d, int file, void *buf, size_t bytes, uint64_t offset)
{
    return BELOW(d, read, file, buf, bytes, offset);
}

static int view_write_now(struct disk *d, int file, const void *buf, size_t bytes, uint64_t offset)
{
    return BELOW(d, write_now, file, buf, bytes, offset);
}

static int view_list(struct disk *d, int (*each)(void *arg, const char *name), void *arg)
{
    return BELOW(d, list, each, arg) ?: loan_files_list(((struct view *)d)->node, each, arg);
}

static void view_close(struct disk *d, int file) { BELOW(d, close, file); }
static void view_read_begin(struct disk *d, struct disk_read *r) { BELOW(d, read_begin, r); }
static int64_t view_read_wait(struct disk *d, struct disk_read *r)
{
    return BELOW(d, read_wait, r);
}
static int64_t view_size(struct disk *d, int file) { return BELOW(d, size, file); }
static int view_truncate(struct disk *d, int f, uint64_t n) { return BELOW(d, truncate, f, n); }
static int view_rename(struct disk *d, const char *a, const char *b)
{
    return BELOW(d, rename, a, b);
}
static int view_remove(struct disk *d, const char *name) { return BELOW(d, remove, name); }
static int view_sync_dir(struct disk *d) { return BELOW(d, sync_dir); }
static void view_reserve_names(struct disk *d, unsigned n) { BELOW(d, reserve_names, n); }
static int64_t view_free_bytes(struct disk *d) { return BELOW(d, free_bytes); }
static void view_fini(struct disk *d) { free(d); }

static const struct disk_ops view_ops = {
    .open = view_open,
    .close = view_close,
    .read = view_read,
    .read_begin = view_read_begin,
    .read_wait = view_read_wait,
    .size = view_size,
    .truncate = view_truncate,
    .write_now = view_write_now,
    .rename = view_rename,
    .remove = view_remove,
    .sync_dir = view_sync_dir,
    .reserve_names = view_reserve_names,
    .list = view_list,
    .free_bytes = view_free_bytes,
    .fini = view_fini,
};

static int view_make(struct disk **ret, struct sim_node *n)
{
    struct view *v;

    if (n == NULL)
        return -ENOENT;
    v = malloc(sizeof *v);
    if (v != NULL)
        *v = (struct view){ { .ops = &view_ops }, n };
    if (v == NULL || tiers_attach(&v->disk, true) < 0)
        violation("no memory");
    *ret = &v->disk;
    return 0;
}

WRAP(disk_real_open_beside);
int __wrap_disk_real_open_beside(struct disk **ret, const char *dir)
{
    return view_make(ret, node_at(dir));
}

WRAP(disk_real_open_shared);
int __wrap_disk_real_open_shared(struct disk **ret, const char *dir)
{
    return view_make(ret, node_at(dir));
}

WRAP(disk_real_open_at);
int __wrap_disk_real_open_at(struct disk **ret, int dir) { return view_make(ret, node_with(dir)); }

WRAP(disk_real_dir);
int __wrap_disk_real_dir(const struct disk *d)
{
    return d->tiers->below == &view_ops ? dirs[number_of(((const struct view *)d)->node)].fd : -1;
}

WRAP(disk_real_is_named);
bool __wrap_disk_real_is_named(struct disk *d, int file, const char *name)
{
    return d->tiers->below->open(d, name, false) == file;
}

/* --- descriptors ------------------------------------------------------------------------------ */

WRAP(openat);
int __wrap_openat(int dir, const char *name, int flags, ...)
{
    struct segment s;
    struct sim_node *n = segment_parse_name(name, &s) == 1 ? node_with(dir) : NULL;
    mode_t mode;
    va_list a;
    int file;

    va_start(a, flags);
    mode = (flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(a, mode_t) : 0;
    va_end(a);
    if (n == NULL)
        return __real_openat(dir, name, flags, mode);
    file = ON(n, open, name, false);
    errno = file < 0 ? -file : 0;
    return file < 0 ? -1 : FIRST_FD + (int)number_of(n) * FILES_MAX + file;
}

/* It reads little at a time, as any file may. Most of a segment is empty here. */
WRAP(pread);
ssize_t __wrap_pread(int fd, void *buf, size_t bytes, off_t offset)
{
    static alignas(LOG_ALIGN) uint8_t pages[8 * LOG_ALIGN];
    const size_t skip = (size_t)offset % LOG_ALIGN;
    int64_t n;

    if (fd < FIRST_FD)
        return __real_pread(fd, buf, bytes, offset);
    n = ON(&sim.node[(fd - FIRST_FD) / FILES_MAX], read, fd % FILES_MAX, pages, sizeof pages,
           (uint64_t)offset - skip);
    errno = n < 0 ? (int)-n : 0;
    if (n <= (int64_t)skip)
        return n < 0 ? -1 : 0;
    bytes = MIN(bytes, (size_t)n - skip);
    memcpy(buf, pages + skip, bytes);
    return (ssize_t)bytes;
}

WRAP(statvfs);
int __wrap_statvfs(const char *path, struct statvfs *ret)
{
    const struct sim_node *n = node_at(path);
    const uint64_t bytes = n != NULL ? MIN((uint64_t)ON(n, free_bytes), DISK_BYTES) : DISK_BYTES;

    *ret = (struct statvfs){ .f_frsize = LOG_ALIGN,
                             .f_blocks = DISK_BYTES / LOG_ALIGN,
                             .f_bfree = bytes / LOG_ALIGN,
                             .f_bavail = bytes / LOG_ALIGN };
    return 0;
}

WRAP(fstat);
int __wrap_fstat(int fd, struct stat *ret)
{
    int64_t n;

    if (fd < FIRST_FD || fd >= FIRST_FD + (NODES + 1) * FILES_MAX) /* a pack's handle is larger */
        return __real_fstat(fd, ret);
    n = ON(&sim.node[(fd - FIRST_FD) / FILES_MAX], size, fd % FILES_MAX);
    *ret = (struct stat){ .st_mode = S_IFREG | 0600, .st_size = n };
    errno = n < 0 ? (int)-n : 0;
    return n < 0 ? -1 : 0;
}
