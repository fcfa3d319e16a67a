/*
 * private_file.c - see private_file.h.
 */
#include "base/private_file.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define GROUP_LISTS (S_IRGRP | S_IXGRP)

/* The access that a directory grants to its new files. */
struct grant {
    bool exists;
    bool is_inherited; /* the kernel gives a new file the group, or the ACL */
    gid_t group;
};

static struct grant parent_grant(int dirfd, const char *path)
{
    struct grant ret = { .exists = false };
    char copy[PATH_MAX];
    struct stat st;
    int parent;

    snprintf(copy, sizeof copy, "%s", path);
    parent = openat(dirfd, dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (parent < 0)
        return ret;
    if (fstat(parent, &st) == 0) {
        const bool has_acl = fgetxattr(parent, "system.posix_acl_default", NULL, 0) > 0;
        const bool is_setgid = (st.st_mode & S_ISGID) != 0;

        ret.is_inherited = has_acl || is_setgid;
        ret.exists = has_acl || ((st.st_mode & GROUP_LISTS) == GROUP_LISTS &&
                                 (is_setgid || (st.st_mode & S_IROTH) == 0));
        ret.group = st.st_gid;
    }
    close(parent);
    return ret;
}

/* Only the granted group may read, and never the user's own group in its place. */
static void apply_grant(int fd, const struct grant *g)
{
    struct stat st;

    if (!g->exists || fstat(fd, &st) < 0)
        return;
    if (!g->is_inherited && st.st_gid != g->group && fchown(fd, (uid_t)-1, g->group) < 0)
        return;
    (void)fchmod(fd, (st.st_mode & 07777) | (S_ISDIR(st.st_mode) ? GROUP_LISTS : S_IRGRP));
}

void private_grant(int fd, int dirfd, const char *path)
{
    const struct grant g = parent_grant(dirfd, path);

    assert(fd >= 0);
    apply_grant(fd, &g);
}

int private_open(int dirfd, const char *path, int flags)
{
    const int fd = openat(dirfd, path, flags | O_CREAT | O_EXCL | O_CLOEXEC, 0600);

    if (fd >= 0)
        private_grant(fd, dirfd, path);
    if (fd >= 0 || errno != EEXIST)
        return fd;
    return openat(dirfd, path, flags | O_CREAT | O_CLOEXEC, 0600);
}

FILE *private_fopen(const char *path, const char *mode)
{
    const int fd = private_open(AT_FDCWD, path, O_WRONLY | (mode[0] == 'a' ? O_APPEND : O_TRUNC));
    FILE *ret = fd >= 0 ? fdopen(fd, mode) : NULL;

    assert(strcmp(mode, "w") == 0 || strcmp(mode, "a") == 0);
    if (fd >= 0 && ret == NULL)
        close(fd);
    return ret;
}

/* The systemd service may not chmod a directory that has the setgid bit, so such a directory gets
 * its permissions when it is created. */
int private_mkdir(const char *path)
{
    const struct grant g = parent_grant(AT_FDCWD, path);
    int fd;

    if (mkdir(path, g.exists && g.is_inherited ? 0750 : 0700) < 0)
        return -1;
    fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd >= 0) {
        apply_grant(fd, &g);
        close(fd);
    }
    return 0;
}
