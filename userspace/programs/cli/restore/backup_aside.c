/*
 * backup_aside.c - see backup_aside.h.
 */
#include "cli/restore/backup_aside.h"

#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>

#include "base/file.h"
#include "cli/common/cli.h"
#include "cluster/failover/orphan.h"

#define CUT_TEMPORARY    "cut.tmp"
#define ORPHANS          "orphans"
#define ORPHAN_TEMPORARY "copy.tmp"
#define PIECE_BYTES      (64u << 20)

/* Returns a descriptor, or a negative errno. */
static int open_directory(int parent, const char *name)
{
    const int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    return fd < 0 ? -errno : fd;
}

static int make_directory(int parent, const char *name)
{
    const int e = mkdirat(parent, name, 0700) < 0 && errno != EEXIST ? -errno : 0;

    return e ?: file_sync_dir(parent) ?: open_directory(parent, name);
}

static int copy_file(int from_dir, const char *from_name, int to_dir, const char *to_name)
{
    const int from = openat(from_dir, from_name, O_RDONLY | O_CLOEXEC);
    const int to = from < 0 ? -errno : file_create(to_dir, to_name);
    ssize_t n = 1;
    int e = to < 0 ? to : 0;

    while (e == 0 && n > 0) {
        n = sendfile(to, from, NULL, PIECE_BYTES);
        e = n < 0 ? -errno : 0;
    }
    if (e == 0)
        e = file_sync(to);
    if (to >= 0)
        close(to);
    if (from >= 0)
        close(from);
    return e;
}

/* Calls `each` for the regular files of the directory `from`, and syncs the directory `to`. */
static int for_each_file(int from, int to, int (*each)(int from, const char *name, int to))
{
    struct dirent **entries = NULL;
    const int n = scandirat(from, ".", &entries, NULL, NULL);
    int e = n < 0 ? -errno : 0;

    for (int i = 0; i < n; i++) {
        struct stat st;

        if (e == 0 && fstatat(from, entries[i]->d_name, &st, 0) < 0)
            e = -errno;
        if (e == 0 && S_ISREG(st.st_mode))
            e = each(from, entries[i]->d_name, to);
        free(entries[i]);
    }
    free(entries);
    return e ?: file_sync_dir(to);
}

static int remove_file(int from, const char *name, int to) { return file_remove(from, name); }

/* A later backup replaces, renames or removes a segment or a pack, but never writes into one. So
 * these are linked, where the file system has hard links. */
static int keep_file(int from, const char *name, int to)
{
    if (copy_dir_holds_records(name) && linkat(from, name, to, name, 0) == 0)
        return 0;
    return copy_file(from, name, to, name);
}

/* Gives the directory `to_name` the files of `from_name`, and none of an interrupted run. */
static int keep_directory(int parent, const char *from_name, const char *to_name)
{
    const int from = open_directory(parent, from_name);
    const int to = from < 0 ? from : make_directory(parent, to_name);
    const int e =
        to < 0 ? to : for_each_file(to, to, remove_file) ?: for_each_file(from, to, keep_file);

    if (to >= 0)
        close(to);
    if (from >= 0)
        close(from);
    return e;
}

int backup_aside_keep(const struct copy_dir *d, uint64_t epoch, uint64_t index,
                      char ret_name[BACKUP_ASIDE_NAME_BYTES])
{
    int e;

    snprintf(ret_name, BACKUP_ASIDE_NAME_BYTES, "cut-%" PRIu64 "-%" PRIu64, epoch, index);
    if (file_exists(d->lock, ret_name))
        e = file_sync_dir(d->lock); /* the run that made it may have died before its sync */
    else
        e = keep_directory(d->lock, ".", CUT_TEMPORARY)
                ?: keep_directory(d->lock, "log", CUT_TEMPORARY "/log")
                ?: file_sync_path(d->lock, CUT_TEMPORARY)
                ?: file_rename_durably(d->lock, CUT_TEMPORARY, ret_name);
    if (e < 0)
        return cli_error(CLI_REFUSED,
                         "%s has records that a failover has cut from the log, and they cannot be "
                         "kept aside: %s. The backup is unchanged",
                         d->path, strerror(-e));
    return CLI_OK;
}

/* A file that the node has reconciled since an earlier run is marked so in the backup, too. */
static int keep_orphan(const struct copy_dir *d, int from, const struct orphan_file *f)
{
    char name[ORPHAN_NAME_BYTES], path[sizeof ORPHANS "/" + ORPHAN_NAME_BYTES];
    int to, e;

    snprintf(name, sizeof name, "orphan%.80s", strchr(f->name, '-'));
    snprintf(path, sizeof path, ORPHANS "/%s", name);
    if (file_exists(d->lock, path))
        return f->reconciled ? orphan_mark_reconciled(d->path, name) : 0;
    if (f->reconciled)
        return 0;
    to = make_directory(d->lock, ORPHANS);
    if (to < 0)
        return to;
    e = copy_file(from, name, to, ORPHAN_TEMPORARY)
            ?: file_rename_durably(to, ORPHAN_TEMPORARY, name);
    close(to);
    return e;
}

int backup_aside_orphans(const struct copy_dir *d, const char *data_dir, bool is_encrypted)
{
    struct orphan_file *files = cli_alloc(ORPHANS_MAX * sizeof *files);
    const int n = orphan_list(data_dir, files, ORPHANS_MAX);
    char path[PATH_MAX + sizeof ORPHANS];
    int from, e = n < 0 ? n : 0;

    snprintf(path, sizeof path, "%s/" ORPHANS, data_dir);
    from = open_directory(AT_FDCWD, path);
    for (const struct orphan_file *f = files; e == 0 && f < files + n; f++) {
        if (is_encrypted && !f->reconciled && f->head.version != ORPHAN_VERSION_ENCRYPTED)
            cli_error(
                CLI_OK,
                "warning: the backup lacks %s/%s, which is not encrypted: run `sluice cluster "
                "reconcile`, and then the backup again",
                path, f->name);
        else
            e = from < 0 ? from : keep_orphan(d, from, f);
    }
    if (from >= 0)
        close(from);
    free(files);
    return e < 0 ? cli_error(CLI_REFUSED, "the backup has the log, but lacks files of %s: %s", path,
                             strerror(-e))
                 : CLI_OK;
}
