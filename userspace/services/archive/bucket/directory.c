/*
 * directory.c - a bucket in a directory, which several machines may have mounted.
 *
 * An object is a file. It is written under a name that begins with a dot, synced, and renamed, so
 * it is whole or absent. The directory is found by its path for each call, because it may be
 * mounted later.
 */
#include "archive/bucket/bucket_kind.h"

#include <dirent.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "base/file.h"
#include "base/private_file.h"
#include "base/job/job.h"

#define TEMPORARY       ".upload-"
#define ABANDONED_AGE_S 86400

static int fail(struct bucket_call *c, int e, const char *verb, const char *path)
{
    if (e == -EILSEQ)
        return BUCKET_FAIL(c, e, "%s is truncated", path);
    return BUCKET_FAIL(c, e, "cannot %s %s: %s", verb, path, strerror(-e));
}

static char *path_of(const struct bucket *b, const char *name, char ret[PATH_MAX])
{
    snprintf(ret, PATH_MAX, "%s/%s", b->config.url, name);
    return ret;
}

/* The URL becomes an absolute path, because other programs find objects by it. */
static int directory_open(struct bucket *b, struct bucket_call *c)
{
    char *url = b->config.url, here[PATH_MAX] = "", path[sizeof b->config.url];
    const char *given = strncmp(url, "file:///", 8) == 0 ? url + 7 : url;

    if (url[0] == '\0' || strstr(given, "://") != NULL)
        return BUCKET_FAIL(c, -EINVAL, "\"%s\" is neither s3://BUCKET/PREFIX nor a directory", url);
    if (given[0] != '/' && getcwd(here, sizeof here) == NULL)
        return fail(c, -errno, "find", given);
    if (snprintf(path, sizeof path, "%s%s%s", here, given[0] != '/' ? "/" : "", given) >=
        (int)sizeof path)
        return fail(c, -ENAMETOOLONG, "use", given);
    strcpy(url, path);
    return 0;
}

static int make_directory(const char *path)
{
    char parent[PATH_MAX + 3];

    if (private_mkdir(path) < 0)
        return errno == EEXIST ? 0 : -errno;
    snprintf(parent, sizeof parent, "%s/..", path);
    return file_sync_path(AT_FDCWD, parent);
}

/* Makes the folders that an object's name has. The bucket's own directory may be a mount that is
 * away, so only an object directly in it makes that. */
static int make_folders(const struct bucket *b, char *folder)
{
    char *slash = strchr(folder + strlen(b->config.url), '/');
    int e = 0;

    while (e == 0 && slash != NULL && (slash = strchr(slash + 1, '/')) != NULL) {
        *slash = '\0';
        e = make_directory(folder);
        *slash = '/';
    }
    return e ?: make_directory(folder);
}

/* NFS has links but no such renames, and SMB the other way round. A sandbox may refuse the
 * rename, too. */
static int rename_unless_exists(const char *from, const char *to)
{
    if (renameat2(AT_FDCWD, from, AT_FDCWD, to, RENAME_NOREPLACE) == 0)
        return 0;
    if (errno != EINVAL && errno != ENOSYS && errno != EPERM)
        return -errno;
    return link(from, to) == 0 ? 0 : -errno;
}

static int directory_write(struct bucket *b, struct bucket_call *c, struct bucket_object *o,
                           const void *data, bool replaces)
{
    char path[PATH_MAX], folder[PATH_MAX], temporary[PATH_MAX + 32];
    int fd, e, synced;

    path_of(b, o->name, path);
    *strrchr(path_of(b, o->name, folder), '/') = '\0';
    snprintf(temporary, sizeof temporary, "%s/" TEMPORARY "%08" PRIx32 "%08" PRIx32, folder,
             arc4random(), arc4random());
    e = make_folders(b, folder);
    fd = e < 0 ? e : file_create(AT_FDCWD, temporary);
    if (fd < 0)
        return fail(c, fd == -ENOENT ? -ENODEV : fd, "write to", folder);
    private_grant(fd, AT_FDCWD, temporary);
    e = file_write_paced(&(struct file_pace){ 0 }, fd, data, o->bytes, 0) ?: file_sync(fd);
    /* A check of the object is to read the disk, and not our own pages. */
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    close(fd);
    if (e == 0)
        e = replaces ? file_rename(AT_FDCWD, temporary, path)
                     : rename_unless_exists(temporary, path);
    (void)file_remove(AT_FDCWD, temporary);
    /* The writer of an object that exists may have died before its sync. */
    synced = e == 0 || e == -EEXIST ? file_sync_path(AT_FDCWD, folder) : 0;
    e = synced < 0 ? synced : e;
    o->version[0] = '\0';
    return e < 0 ? fail(c, e, "write", path) : 0;
}

static int directory_probe(struct bucket *b, struct bucket_call *c, struct bucket_features *ret)
{
    struct bucket_object o = BUCKET_PROBE_OBJECT;

    *ret = (struct bucket_features){ 0 };
    return directory_write(b, c, &o, BUCKET_PROBE_TEXT, true);
}

static int directory_stat(struct bucket *b, struct bucket_call *c, struct bucket_object *o)
{
    char path[PATH_MAX];
    struct stat st;

    if (stat(path_of(b, o->name, path), &st) < 0)
        return fail(c, -errno, "read", path);
    o->bytes = (uint64_t)st.st_size;
    o->thaw = BUCKET_READABLE;
    return 0;
}

static int directory_read(struct bucket *b, struct bucket_call *c, const struct bucket_object *o,
                          void *buf, size_t bytes, uint64_t offset)
{
    char path[PATH_MAX];
    const int fd = open(path_of(b, o->name, path), O_RDONLY | O_CLOEXEC);
    const int e = fd < 0 ? -errno : file_read(fd, buf, bytes, offset);

    if (fd >= 0)
        close(fd);
    return e < 0 ? fail(c, e, "read", path) : 0;
}

static int by_name(const void *a, const void *b)
{
    return strcmp((*(struct dirent *const *)a)->d_name, (*(struct dirent *const *)b)->d_name);
}

/* Frees the entries that the listing leaves out, sorts the others, and returns their number. Most
 * listings ask only for the newest few objects of a large folder. */
static int keep_listed(struct dirent **entry, int n, const char *folder,
                       const struct bucket_listing *l)
{
    char name[BUCKET_NAME_BYTES];
    int kept = 0;

    for (int i = 0; i < n; i++) {
        if (snprintf(name, sizeof name, "%s%s", folder, entry[i]->d_name) < (int)sizeof name &&
            strncmp(name, l->prefix, strlen(l->prefix)) == 0 &&
            (l->after == NULL || strcmp(name, l->after) > 0))
            entry[kept++] = entry[i];
        else
            free(entry[i]);
    }
    if (kept > 0)
        qsort(entry, (size_t)kept, sizeof *entry, by_name);
    return kept;
}

static int directory_list(struct bucket *b, struct bucket_call *c, const struct bucket_listing *l)
{
    char path[PATH_MAX], folder[BUCKET_NAME_BYTES];
    struct dirent **entry;
    int n, e = 0;

    snprintf(folder, sizeof folder, "%.*s", (int)(strrchr(l->prefix, '/') + 1 - l->prefix),
             l->prefix);
    n = scandir(path_of(b, folder, path), &entry, NULL, NULL);
    if (n < 0)
        return errno == ENOENT && access(b->config.url, F_OK) == 0
                   ? 0
                   : fail(c, -errno, "list", b->config.url);
    n = keep_listed(entry, n, folder, l);
    for (int i = 0; i < n; free(entry[i++])) {
        struct bucket_object o = { 0 };
        const char *name = entry[i]->d_name;
        struct stat st;

        if (e != 0 || snprintf(o.name, sizeof o.name, "%s%s", folder, name) >= (int)sizeof o.name)
            continue;
        job_beat();
        if (stat(path_of(b, o.name, path), &st) < 0) {
            e = errno == ENOENT ? 0 : fail(c, -errno, "read", path);
        } else if (name[0] != '.' && S_ISREG(st.st_mode)) {
            o.bytes = (uint64_t)st.st_size;
            e = l->each(l->arg, &o);
        } else if (strncmp(name, TEMPORARY, strlen(TEMPORARY)) == 0 &&
                   st.st_mtime + ABANDONED_AGE_S < time(NULL)) {
            (void)file_remove(AT_FDCWD, path); /* its writer has died */
        }
    }
    free(entry);
    return e;
}

static int directory_remove(struct bucket *b, struct bucket_call *c, const struct bucket_object *o)
{
    char path[PATH_MAX];
    const int e = file_remove(AT_FDCWD, path_of(b, o->name, path));

    return e < 0 ? fail(c, e, "remove", path) : 0;
}

const struct bucket_kind bucket_directory = {
    .open = directory_open,
    .probe = directory_probe,
    .write = directory_write,
    .stat = directory_stat,
    .read = directory_read,
    .list = directory_list,
    .remove = directory_remove,
};
