/*
 * uring.c - see uring.h.
 *
 * Where the causes come from: io_uring_setup(2), and io_uring_allowed() in the kernel's
 * io_uring/io_uring.c; seccomp(2) for what a filter returns.
 */
#include "doctor/uring.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* The number behind `name` in a file below /proc; -1 when it cannot be read. */
static int number_of(const char *root, const char *file, const char *name)
{
    char path[PATH_MAX], line[256];
    size_t n = strlen(name);
    int found = -1;
    FILE *f;

    snprintf(path, sizeof path, "%s%s", root, file);
    f = fopen(path, "re");
    while (f != NULL && found < 0 && fgets(line, sizeof line, f) != NULL) {
        if (strncmp(line, name, n) == 0 && sscanf(line + n, "%d", &found) != 1)
            found = -1;
    }
    if (f != NULL)
        fclose(f);
    return found;
}

static struct uring_choice refused(const char *reason, const char *remedy)
{
    return (struct uring_choice){ .engine = IO_ENGINE_EPOLL, .reason = reason, .remedy = remedy };
}

struct uring_choice uring_explain(const char *root, int error)
{
    const int disabled = number_of(root, "/proc/sys/kernel/io_uring_disabled", "");
    const bool filtered = number_of(root, "/proc/self/status", "Seccomp:") == 2;

    if (error == EPERM && disabled == 2)
        return refused("the sysctl kernel.io_uring_disabled is 2, which refuses io_uring to all",
                       "sysctl -w kernel.io_uring_disabled=0");
    if (error == EPERM && disabled == 1 && geteuid() != 0)
        return refused("the sysctl kernel.io_uring_disabled is 1, which allows io_uring only to "
                       "root and one group",
                       "put this user's group into kernel.io_uring_group, or set "
                       "kernel.io_uring_disabled to 0");
    if ((error == EPERM || error == ENOSYS) && filtered)
        return refused("a seccomp profile blocks io_uring",
                       "allow io_uring_setup, io_uring_enter and io_uring_register in the "
                       "container's profile (docker run --security-opt seccomp=FILE); "
                       "docs/operate/install.md has one");
    if (error == ENOSYS)
        return refused("this kernel has no io_uring", "install Linux 6.1 or newer, with io_uring");
    if (error == EOPNOTSUPP)
        return refused("the io_uring of this kernel lacks features that the node needs",
                       "install Linux 6.1 or newer");
    return refused("a security module (SELinux, AppArmor) forbids io_uring",
                   "allow io_uring for sluiced in that module's policy");
}

int uring_choose(enum config_io_engine wish, struct uring_choice *ret)
{
    static const char demanded[] = "the key io_engine demands it";
    int e;

    if (wish == CONFIG_IO_EPOLL) {
        *ret = (struct uring_choice){ .engine = IO_ENGINE_EPOLL, .reason = demanded };
        return 0;
    }
    e = io_engine_probe();
    if (e < 0) {
        *ret = uring_explain("", -e);
        return wish == CONFIG_IO_URING ? e : 0;
    }
    *ret = (struct uring_choice){ .engine = IO_ENGINE_URING,
                                  .reason =
                                      wish == CONFIG_IO_URING ? demanded : "the kernel allows it" };
    return 0;
}
