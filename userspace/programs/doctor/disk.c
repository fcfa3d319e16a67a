/*
 * disk.c - the file system under data.dir: its kind, its room, and how long a durable write takes.
 *
 * The writes go to a file without a name, which is gone when it is closed. install.md has the
 * table of file systems; cluster/write/place.c decides at the start of a node.
 */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "base/clock.h"
#include "doctor/checks.h"

#define WRITES         31
#define WRITES_NS_MAX  (2 * NS_PER_S) /* of all together */
#define WRITE_BYTES    4096u
#define WRITE_NS_SLOW  (10 * NS_PER_MS)
#define ZFS_MAGIC      0x2fc12fc1
#define BCACHEFS_MAGIC 0xca451a4e
#define FITS           "put data.dir on ext4, XFS or btrfs of a local disk"

struct kind {
    unsigned long type;
    const char *what, *cost;
};

/* Those that are not suitable. */
static const struct kind kinds[] = {
    { TMPFS_MAGIC, "tmpfs, which is memory", "everything is lost when the machine stops" },
    { RAMFS_MAGIC, "ramfs, which is memory", "everything is lost when the machine stops" },
    { OVERLAYFS_SUPER_MAGIC, "a container's own layer", "the data is lost with the container" },
    { ZFS_MAGIC, "ZFS, which writes every change to a new place", "a new log is refused there" },
    { BCACHEFS_MAGIC, "bcachefs, which writes every change to a new place",
      "a new log is refused there" },
    { NFS_SUPER_MAGIC, "NFS", "the node hangs when the file server does" },
    { CIFS_SUPER_MAGIC, "SMB", "the node hangs when the file server does" },
    { SMB2_SUPER_MAGIC, "SMB", "the node hangs when the file server does" },
    { CEPH_SUPER_MAGIC, "Ceph", "the node hangs when the storage does" },
    { V9FS_MAGIC, "9p", "the node hangs when the host's file server does" },
    { FUSE_SUPER_MAGIC, "FUSE", "the node hangs when the program behind it does" },
};

static void judge_kind(struct doctor *d, const struct doctor_disk *disk)
{
    const unsigned long type = (unsigned long)disk->type & 0xffffffff;

    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        if (kinds[i].type != type)
            continue;
        doctor_say(d, DOCTOR_DANGER, "disk", "%s is on %s", disk->directory, kinds[i].what);
        doctor_cost(d, "%s", kinds[i].cost);
        doctor_mend(d, "%s", type == OVERLAYFS_SUPER_MAGIC ? "mount a volume at data.dir" : FITS);
        return;
    }
    if (disk->unwritable)
        return;
    if (!disk->direct) {
        doctor_say(d, DOCTOR_DANGER, "disk", "the file system of %s has no direct I/O (O_DIRECT)",
                   disk->directory);
        doctor_cost(d, "the node does not start");
        doctor_mend(d, "%s", FITS);
        return;
    }
    doctor_say(d, DOCTOR_GOOD, "disk", "the file system of %s is suitable", disk->directory);
}

static void judge_room(struct doctor *d, const struct doctor_disk *disk)
{
    const struct config_log *log = &d->config->log;
    const uint64_t gib = (uint64_t)1 << 30;

    if (disk->free_bytes < log->disk_free_bytes_min + 2 * log->segment_bytes) {
        doctor_say(d, DOCTOR_DANGER, "disk", "%s has only %ju MiB free", disk->directory,
                   (uintmax_t)disk->free_bytes >> 20);
        doctor_cost(d, "new events are refused, or will be soon");
    } else if (disk->free_bytes < disk->bytes / 10) {
        doctor_say(d, DOCTOR_NOTE, "disk", "%s has %.1f GiB free, of %.1f", disk->directory,
                   (double)disk->free_bytes / (double)gib, (double)disk->bytes / (double)gib);
        doctor_cost(d, "when the disk is full, new events are refused");
    } else {
        doctor_say(d, DOCTOR_GOOD, "disk", "%.1f GiB are free, of %.1f",
                   (double)disk->free_bytes / (double)gib, (double)disk->bytes / (double)gib);
        return;
    }
    doctor_mend(d, "enlarge the disk; du -h %.150s shows what takes room", disk->directory);
}

void doctor_judge_disk(struct doctor *d, const struct doctor_disk *disk)
{
    judge_kind(d, disk);
    judge_room(d, disk);
    if (disk->unwritable) {
        doctor_say(d, DOCTOR_NOTE, "disk", "this user may not write into %s, so that was not tried",
                   disk->directory);
        doctor_mend(d, "run this as root, or as the user of the service");
    } else if (disk->write_ns >= WRITE_NS_SLOW) {
        doctor_say(d, DOCTOR_NOTE, "disk", "a durable write takes %.1f ms",
                   (double)disk->write_ns / 1e6);
        doctor_cost(d, "every receipt waits at least so long");
        doctor_mend(d, "an SSD with power-loss protection takes less than 0.1 ms");
    } else if (disk->write_ns > 0) {
        doctor_say(d, DOCTOR_GOOD, "disk", "a durable write takes %.2f ms",
                   (double)disk->write_ns / 1e6);
    }
}

/* --- looking ------------------------------------------------------------------------------------
 */

static int by_size(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

/* Returns the median, or 0 after an error. */
static uint64_t time_writes(int fd)
{
    void *buf = aligned_alloc(WRITE_BYTES, WRITE_BYTES);
    const uint64_t begun = clock_monotonic_ns();
    uint64_t took[WRITES], at = begun;
    int n = 0;

    if (buf == NULL)
        return 0;
    memset(buf, 'x', WRITE_BYTES);
    while (n < WRITES && at - begun < WRITES_NS_MAX && pwrite(fd, buf, WRITE_BYTES, 0) > 0 &&
           fdatasync(fd) == 0) {
        uint64_t now = clock_monotonic_ns();

        took[n++] = now - at;
        at = now;
    }
    free(buf);
    if (n == 0)
        return 0;
    qsort(took, (size_t)n, sizeof took[0], by_size);
    return took[n / 2];
}

void doctor_find_directory(const char *dir, char ret[CONFIG_PATH_BYTES])
{
    char *slash;

    snprintf(ret, CONFIG_PATH_BYTES, "%s", dir);
    while (access(ret, F_OK) < 0 && errno == ENOENT) {
        slash = strrchr(ret, '/');
        if (slash == NULL)
            snprintf(ret, CONFIG_PATH_BYTES, ".");
        else if (slash == ret)
            ret[1] = '\0';
        else
            *slash = '\0';
    }
}

static void check_socket_directory(struct doctor *d)
{
    char socket[CONFIG_PATH_BYTES];
    const char *directory;

    snprintf(socket, sizeof socket, "%s", d->config->admin.socket);
    directory = dirname(socket);
    if (d->config->admin.socket[0] != '\0' && strcmp(directory, d->config->data.dir) != 0)
        (void)doctor_service_may_write(d, "disk", directory);
}

void doctor_disk(struct doctor *d)
{
    char directory[CONFIG_PATH_BYTES];
    struct doctor_disk disk = { .directory = directory };
    struct statfs fs;
    int fd;

    check_socket_directory(d);
    if (!doctor_service_may_write(d, "disk", d->config->data.dir))
        return;
    doctor_find_directory(d->config->data.dir, directory);
    if (statfs(directory, &fs) < 0) {
        doctor_say(d, DOCTOR_NOTE, "disk", "%s cannot be examined: %s", directory, strerror(errno));
        doctor_mend(d, "run this as root, or as the user of the service");
        return;
    }
    disk.type = (long)fs.f_type;
    disk.bytes = (uint64_t)fs.f_blocks * (uint64_t)fs.f_bsize;
    disk.free_bytes = (uint64_t)fs.f_bavail * (uint64_t)fs.f_bsize;
    fd = open(directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    disk.unwritable = fd < 0;
    if (fd >= 0) {
        disk.direct = fcntl(fd, F_SETFL, O_DIRECT) == 0;
        disk.write_ns = time_writes(fd);
        close(fd);
    }
    doctor_judge_disk(d, &disk);
    doctor_encryption(d, directory);
}
