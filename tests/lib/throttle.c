/*
 * throttle.c - see throttle.h.
 */
#include "tests/lib/throttle.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/file.h"

#define ROOT_V1 "/sys/fs/cgroup/blkio"
#define ROOT_V2 "/sys/fs/cgroup"
#define PREFIX  "/sluice-bench-"

static void check(bool holds, const char *path)
{
    if (holds)
        return;
    fprintf(stderr, "throttle: %s: %s\n", path, strerror(errno));
    exit(1);
}

static bool has_v1(void) { return access(ROOT_V1, W_OK) == 0; }

bool throttle_is_possible(void)
{
    char enabled[256];

    return has_v1() ||
           (access(ROOT_V2, W_OK) == 0 &&
            file_read_line(ROOT_V2 "/cgroup.subtree_control", enabled, sizeof enabled) &&
            strstr(enabled, "io") != NULL);
}

/* Writes MAJOR:MINOR of the disk that holds the directory. A partition cannot have a limit. */
static void disk_of(const char *dir, char *ret, size_t bytes)
{
    char device[64], path[96];
    struct stat st;

    check(stat(dir, &st) == 0, dir);
    snprintf(device, sizeof device, "/sys/dev/block/%u:%u", major(st.st_dev), minor(st.st_dev));
    snprintf(path, sizeof path, "%s/partition", device);
    const bool is_partition = access(path, F_OK) == 0;

    snprintf(path, sizeof path, "%s/%s", device, is_partition ? "../dev" : "dev");
    check(file_read_line(path, ret, bytes), path);
}

static void set(const char *group, const char *file, const char *value)
{
    char path[160];
    int fd;

    snprintf(path, sizeof path, "%s/%s", group, file);
    fd = open(path, O_WRONLY | O_CLOEXEC);
    check(fd >= 0 && write(fd, value, strlen(value)) > 0, path);
    close(fd);
}

void throttle_writes(const struct daemon *d, unsigned per_s)
{
    const bool v1 = has_v1();
    char group[64], disk[32], value[64];

    disk_of(d->data, disk, sizeof disk);
    snprintf(group, sizeof group, "%s" PREFIX "%d", v1 ? ROOT_V1 : ROOT_V2, (int)d->pid);
    check(mkdir(group, 0755) == 0 || errno == EEXIST, group);
    snprintf(value, sizeof value, "%s %s%u", disk, v1 ? "" : "wiops=", per_s);
    set(group, v1 ? "blkio.throttle.write_iops_device" : "io.max", value);
    snprintf(value, sizeof value, "%d", (int)d->pid);
    set(group, "cgroup.procs", value);
}

void throttle_remove_unused(void)
{
    glob_t groups;

    if (glob(has_v1() ? ROOT_V1 PREFIX "*" : ROOT_V2 PREFIX "*", 0, NULL, &groups) != 0)
        return;
    for (size_t i = 0; i < groups.gl_pathc; i++)
        (void)rmdir(groups.gl_pathv[i]); /* the kernel refuses if the cgroup has a process */
    globfree(&groups);
}
