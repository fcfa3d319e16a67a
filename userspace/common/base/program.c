/*
 * program.c - starts a program in a process group of its own. Its output goes to files in memory,
 * so it never waits for us.
 */
#include "base/program.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/text_fault.h"

#define STEP_MS 50 /* no wait is longer, so that `stop` is seen */

struct run {
    int ms_max;
    const _Atomic bool *stop; /* may be NULL */
    bool needs_all;           /* of the output, so the program is killed if it prints too much */
    int out, err;
    bool is_too_long;
};

static bool is_too_long(int fd)
{
    struct stat st;

    return fstat(fd, &st) == 0 && st.st_size > (off_t)PROGRAM_BYTES_MAX;
}

/* Returns its exit code, or -1. Without a pidfd, poll() only sleeps. */
static int wait_for(pid_t child, struct run *r, bool *ret_killed)
{
    struct pollfd p = { .fd = (int)syscall(SYS_pidfd_open, child, 0), .events = POLLIN };
    const uint64_t end_ns = clock_monotonic_ns() + (uint64_t)r->ms_max * NS_PER_MS;
    int status = 0;
    pid_t ended;

    assert(child > 0 && r->ms_max > 0);
    while ((ended = waitpid(child, &status, WNOHANG)) == 0) {
        if (clock_monotonic_ns() >= end_ns || (r->stop != NULL && atomic_load(r->stop)) ||
            (r->needs_all && (is_too_long(r->out) || is_too_long(r->err)))) {
            kill(-child, SIGKILL);
            *ret_killed = true;
        }
        (void)poll(&p, 1, STEP_MS);
    }
    if (p.fd >= 0)
        close(p.fd);
    return ended == child && WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

/* The program gets none of our files, and none of our blocked or ignored signals. */
static int spawn(pid_t *ret, char *const argv[], int out, int err)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t none, all;
    int e;

    assert(out >= 0 && err >= 0);
    sigemptyset(&none);
    sigfillset(&all);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setsigdefault(&attributes, &all);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF |
                                              POSIX_SPAWN_SETPGROUP);
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_adddup2(&files, out, STDOUT_FILENO);
    posix_spawn_file_actions_adddup2(&files, err, STDERR_FILENO);
    posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", 0, 0);
    posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
    e = posix_spawnp(ret, argv[0], &files, &attributes, argv, environ);
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&attributes);
    return e;
}

static void take(struct program_output *o, int out)
{
    struct stat st;
    off_t from;

    if (fstat(out, &st) < 0 || st.st_size == 0)
        return;
    from = st.st_size > (off_t)PROGRAM_BYTES_MAX ? st.st_size - (off_t)PROGRAM_BYTES_MAX : 0;
    o->text = malloc((size_t)(st.st_size - from) + 1);
    if (o->text == NULL)
        return;
    for (ssize_t n = 1; n > 0; o->bytes += (size_t)n) {
        n = pread(out, o->text + o->bytes, (size_t)(st.st_size - from) - o->bytes,
                  from + (off_t)o->bytes);
        n = n > 0 ? n : 0;
    }
    o->text[o->bytes] = '\0';
}

static void run(struct program_output *ret, char *const argv[], struct run *r)
{
    const int out = r->out = memfd_create("out", MFD_CLOEXEC);
    const int err = r->err = memfd_create("err", MFD_CLOEXEC);
    int e;
    pid_t child = 0;
    ssize_t n;

    *ret = (struct program_output){ .code = -1 };
    e = out < 0 || err < 0 ? errno : spawn(&child, argv, out, err);
    if (e == 0) {
        ret->code = wait_for(child, r, &ret->is_late);
        r->is_too_long = is_too_long(out) || is_too_long(err);
        take(ret, out);
        n = pread(err, ret->error, sizeof ret->error - 1, 0);
        ret->error[n > 0 ? n : 0] = '\0';
    } else {
        snprintf(ret->error, sizeof ret->error, "%s", strerror(e));
    }
    if (out >= 0)
        close(out);
    if (err >= 0)
        close(err);
}

void program_run(struct program_output *ret, char *const argv[], int ms_max)
{
    run(ret, argv, &(struct run){ .ms_max = ms_max });
}

int program_ask(struct program_output *ret, const char *command, int ms_max,
                const _Atomic bool *stop, char *why, size_t why_bytes)
{
    char *const argv[] = { "/bin/sh", "-c", (char *)command, NULL };
    struct run r = { ms_max, stop, .needs_all = true };

    run(ret, argv, &r);
    for (char *at = ret->error; (at = strpbrk(at, "\r\n")) != NULL;)
        *at = at[1] != '\0' ? ' ' : '\0';
    /* The sentence goes into JSON and onto terminals. */
    for (char *at = ret->error; *at != '\0'; at++)
        *at = *at >= ' ' && *at <= '~' ? *at : '?';
    if (r.is_too_long)
        return text_fail(why, why_bytes, -EIO, "has printed more than %zu MiB",
                         PROGRAM_BYTES_MAX >> 20);
    if (ret->is_late)
        return text_fail(why, why_bytes, -ETIMEDOUT, "has not ended within %d s", ms_max / 1000);
    if (ret->code < 0)
        return text_fail(why, why_bytes, -EIO, "has not come to its end%s%.200s",
                         ret->error[0] != '\0' ? ": " : "", ret->error);
    if (ret->code != 0)
        return text_fail(why, why_bytes, -EIO, "has failed with the exit code %d%s%.200s",
                         ret->code, ret->error[0] != '\0' ? ": " : "", ret->error);
    return ret->text != NULL ? 0 : text_fail(why, why_bytes, -EIO, "has printed nothing");
}

void program_fini(struct program_output *o)
{
    if (o->text != NULL)
        explicit_bzero(o->text, o->bytes); /* it may be a secret */
    free(o->text);
    o->text = NULL;
}
