/*
 * orphan_unchecked.c - marks the orphan files in which the node has yet to look for readers that
 * need a rollback; see orphan.h.
 */
#include "cluster/failover/orphan.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"

static int mark_of(const char *dir, const char *name, char ret[PATH_MAX])
{
    return snprintf(ret, PATH_MAX, "%s/orphans.unchecked/%s", dir, name) < PATH_MAX ? 0
                                                                                    : -ENAMETOOLONG;
}

int orphan_mark_unchecked(const char *dir, const char *name)
{
    char folder[PATH_MAX], path[PATH_MAX];
    int file, e;

    assert(strncmp(name, ORPHAN_PREFIX, strlen(ORPHAN_PREFIX)) == 0);
    e = mark_of(dir, "", folder) ?: mark_of(dir, name, path);
    if (e < 0)
        return e;
    if (mkdir(folder, 0700) < 0 && errno != EEXIST)
        return -errno;
    file = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (file < 0)
        return -errno;
    close(file);
    e = file_sync_path(AT_FDCWD, dir);
    return e < 0 && e != -EACCES ? e : file_sync_path(AT_FDCWD, folder);
}

int orphan_find_unchecked(const char *dir, char ret[ORPHAN_NAME_BYTES])
{
    char folder[PATH_MAX];
    const struct dirent *d;
    DIR *at;
    int e = mark_of(dir, "", folder);

    if (e < 0)
        return e;
    at = opendir(folder);
    if (at == NULL)
        return -errno;
    for (e = -ENOENT; e < 0 && (d = readdir(at)) != NULL;) {
        if (strncmp(d->d_name, ORPHAN_PREFIX, strlen(ORPHAN_PREFIX)) != 0 ||
            strlen(d->d_name) >= ORPHAN_NAME_BYTES)
            continue;
        memcpy(ret, d->d_name, strlen(d->d_name) + 1);
        e = 0;
    }
    closedir(at);
    return e;
}

int orphan_reader_open_unchecked(struct orphan_reader **ret, const char *dir, const char *name)
{
    char done[ORPHAN_NAME_BYTES + sizeof ORPHAN_PREFIX_RECONCILED];
    const int e = orphan_reader_open(ret, dir, name);

    assert(strncmp(name, ORPHAN_PREFIX, strlen(ORPHAN_PREFIX)) == 0);
    snprintf(done, sizeof done, ORPHAN_PREFIX_RECONCILED "%s", name + strlen(ORPHAN_PREFIX));
    return e == -ENOENT ? orphan_reader_open(ret, dir, done) : e;
}

/* A mark that a power cut brings back only causes another check. */
int orphan_mark_checked(const char *dir, const char *name)
{
    char path[PATH_MAX];

    return mark_of(dir, name, path) ?: file_remove(AT_FDCWD, path);
}
