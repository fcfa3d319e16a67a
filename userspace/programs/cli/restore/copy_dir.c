/*
 * copy_dir.c - see copy_dir.h.
 */
#include "cli/restore/copy_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/time/time_left.h"
#include "cli/common/cli.h"
#include "cli/common/incomplete.h"
#include "cli/files/log_dir.h"
#include "cli/restore/backup_note.h"
#include "cluster/snapshot/checkpoint.h"

#define WRITES_MAX 8u

static bool exists(const char *dir, const char *name)
{
    char path[PATH_MAX];

    return snprintf(path, sizeof path, "%s/%s", dir, name) < PATH_MAX && access(path, F_OK) == 0;
}

/* Is the directory empty, except for files of a new file system? */
static bool is_empty(DIR *dir)
{
    const struct dirent *e;

    while ((e = readdir(dir)) != NULL) {
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0 &&
            strcmp(e->d_name, "lost+found") != 0)
            return false;
    }
    return true;
}

bool copy_dir_is_unfinished(const char *path) { return exists(path, LOG_DIR_UNFINISHED); }

static int look(struct copy_dir *d)
{
    DIR *dir = opendir(d->path);

    d->was = COPY_TARGET_NEW;
    if (dir == NULL)
        return errno == ENOENT ? CLI_OK
                               : cli_error(CLI_REFUSED, "%s: %s", d->path, strerror(errno));
    if (copy_dir_is_unfinished(d->path))
        d->was = COPY_TARGET_UNFINISHED;
    else if (exists(d->path, BACKUP_NOTE))
        d->was = COPY_TARGET_BACKUP;
    else if (!is_empty(dir))
        d->was = COPY_TARGET_OTHER;
    closedir(dir);
    return CLI_OK;
}

int copy_dir_look(struct copy_dir *d, const char *path)
{
    *d = (struct copy_dir){ .path = path, .lock = -1 };
    if (snprintf(d->log, sizeof d->log, "%s/log", path) >= (int)sizeof d->log)
        return cli_error(CLI_USAGE, "the directory's name is too long");
    return look(d);
}

int copy_dir_lock(struct copy_dir *d)
{
    if (mkdir(d->path, 0700) == 0 || errno == EEXIST)
        d->lock = open(d->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (d->lock < 0)
        return cli_error(CLI_REFUSED, "%s: %s", d->path, strerror(errno));
    /* A network's file system may not lock directories. The log's own lock holds there. */
    if (flock(d->lock, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK)
        return cli_error(CLI_REFUSED, "%s is in use by another restore or backup", d->path);
    return look(d);
}

/* Creates the note that DIR is unfinished, and DIR/log, and makes them durable in this order. */
static int make(const struct copy_dir *d)
{
    char path[PATH_MAX];
    int fd, e;

    if (snprintf(path, sizeof path, "%s/" LOG_DIR_UNFINISHED, d->path) >= (int)sizeof path)
        return -ENAMETOOLONG;
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    close(fd);
    e = file_sync_path(AT_FDCWD, d->path);
    if (e == 0 && mkdir(d->log, 0700) < 0 && errno != EEXIST)
        e = -errno;
    if (e == 0)
        e = file_sync_path(AT_FDCWD, d->path);
    if (e == 0 && snprintf(path, sizeof path, "%s/..", d->path) < (int)sizeof path)
        e = file_sync_path(AT_FDCWD, path);
    return e == -EACCES ? 0 : e; /* the user who created the parent may sync it */
}

int copy_dir_open(struct copy_dir *d)
{
    int e = d->was == COPY_TARGET_BACKUP ? 0 : make(d);

    if (e == 0)
        e = disk_real_open(&d->disk, d->log, WRITES_MAX);
    if (e == -EBUSY)
        return cli_error(CLI_REFUSED, "%s is in use by another process", d->path);
    return e < 0 ? cli_error(CLI_REFUSED, "%s: %s", d->path, strerror(-e)) : CLI_OK;
}

void copy_dir_close_log(struct copy_dir *d)
{
    if (d->disk != NULL)
        d->disk->ops->fini(d->disk);
    d->disk = NULL;
}

void copy_dir_close(struct copy_dir *d)
{
    copy_dir_close_log(d);
    if (d->lock >= 0)
        close(d->lock);
    d->lock = -1;
}

/* --- progress --------------------------------------------------------------------------------- */

struct progress {
    uint64_t bytes; /* in all, about */
    unsigned told;  /* per cent */
    uint64_t told_ns, begun_ns;
    uint64_t mb_per_s; /* 0: no limit */
    struct time_left left;
    bool terminal;
};

static bool on_progress(void *arg, const struct log_copied *now)
{
    struct progress *p = arg;
    uint64_t done = now->read < p->bytes ? now->read : p->bytes;
    unsigned percent = p->bytes > 0 ? (unsigned)(done * 100 / p->bytes) : 0;
    uint64_t now_ns = clock_monotonic_ns(), due_ns = p->begun_ns;
    char time[CLI_TIME_BYTES], bytes[CLI_BYTES_BYTES], left[TIME_LEFT_TEXT_BYTES];

    time_left_note(&p->left, now_ns, p->bytes - done);
    if (p->mb_per_s > 0)
        due_ns += now->read * 1000 / p->mb_per_s;
    if (due_ns > now_ns) {
        const struct timespec pause = { .tv_sec = (time_t)((due_ns - now_ns) / NS_PER_S),
                                        .tv_nsec = (long)((due_ns - now_ns) % NS_PER_S) };

        nanosleep(&pause, NULL);
    }
    if (percent <= p->told || now_ns < p->told_ns + (p->terminal ? NS_PER_S / 10 : 10 * NS_PER_S))
        return true;
    p->told = percent;
    p->told_ns = now_ns;
    fprintf(stderr, "%s%u %%: %s, up to %s, %s%s", p->terminal ? "\r" : "", percent,
            cli_bytes(bytes, now->bytes), cli_time(time, now->time_ns),
            time_left_text(&p->left, left), p->terminal ? "\033[K" : "\n");
    return true;
}

int copy_dir_refuse_full(const struct copy_dir *d)
{
    return cli_error(CLI_REFUSED,
                     "%s: the disk is full; make room there, and repeat the command: it continues "
                     "where it ended",
                     d->path);
}

int copy_dir_fill(struct copy_dir *d, const struct log_copy *c, uint64_t bytes,
                  struct log_copied *ret)
{
    struct progress p = { .bytes = bytes,
                          .told_ns = clock_monotonic_ns(),
                          .begun_ns = clock_monotonic_ns(),
                          .mb_per_s = d->mb_per_s,
                          .terminal = isatty(STDERR_FILENO) };
    struct log_copy copy = *c;
    char error[LOG_ERROR_BYTES];
    int e;

    copy.to = d->disk;
    copy.link = d->link;
    copy.progress = on_progress;
    copy.arg = &p;
    copy.to_base = checkpoint_to_base;
    e = log_copy(&copy, ret, error);
    if (p.terminal && p.told > 0)
        fputs("\r\033[K", stderr);
    if (e == -ENOSPC || e == -EDQUOT)
        return copy_dir_refuse_full(d);
    if (e >= 0)
        return CLI_OK;
    cli_error(CLI_REFUSED, "%s", error);
    if (e == -ENOENT && !c->live)
        incomplete_note("end");
    return e == -EILSEQ ? CLI_NEGATIVE : CLI_REFUSED;
}

int copy_dir_finish(struct copy_dir *d, const uint8_t log_id[COPY_LOG_ID_BYTES], uint64_t term)
{
    int e = log_copy_finish(d->disk, log_id, term);

    if (e == -EEXIST)
        return cli_error(CLI_REFUSED, "%s: a node has been started there", d->path);
    return e < 0 ? cli_error(CLI_REFUSED, "%s: %s", d->path, strerror(-e)) : CLI_OK;
}

int copy_dir_end(const struct copy_dir *d)
{
    char path[PATH_MAX];
    int e = 0;

    if (snprintf(path, sizeof path, "%s/" LOG_DIR_UNFINISHED, d->path) < (int)sizeof path &&
        unlink(path) < 0 && errno != ENOENT)
        e = -errno;
    if (e == 0)
        e = file_sync_path(AT_FDCWD, d->path);
    return e < 0 ? cli_error(CLI_REFUSED, "%s: %s", d->path, strerror(-e)) : CLI_OK;
}

bool copy_dir_holds_records(const char *name)
{
    const char *dot = strrchr(name, '.');

    return dot != NULL && (strcmp(dot, ".seg") == 0 || strcmp(dot, ".pack") == 0);
}

uint64_t copy_dir_bytes(const char *log)
{
    DIR *dir = opendir(log);
    const struct dirent *e;
    uint64_t bytes = 0;
    struct stat st;

    while (dir != NULL && (e = readdir(dir)) != NULL) {
        if (copy_dir_holds_records(e->d_name) && fstatat(dirfd(dir), e->d_name, &st, 0) == 0)
            bytes += (uint64_t)st.st_size;
    }
    if (dir != NULL)
        closedir(dir);
    return bytes;
}
