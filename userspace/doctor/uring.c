/*
 * uring.c - see uring.h. By the system calls themselves, so that nothing of a library is between
 * them and the answer.
 *
 * Where the causes come from: io_uring_setup(2), and io_uring_allowed() in the kernel's
 * io_uring/io_uring.c; seccomp(2) for what a filter returns.
 */
#include "doctor/uring.h"

#include <errno.h>
#include <limits.h>
#include <linux/io_uring.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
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

void uring_explain(const char *root, int error, char sentence[URING_SENTENCE_BYTES])
{
    int disabled = number_of(root, "/proc/sys/kernel/io_uring_disabled", "");
    bool filtered = number_of(root, "/proc/self/status", "Seccomp:") == 2;
    const char *why = strerror(error);

    if (error == EPERM && disabled == 2)
        why = "the sysctl kernel.io_uring_disabled is 2 on this machine, which refuses it to "
              "everybody. `sysctl -w kernel.io_uring_disabled=0` allows it";
    else if (error == EPERM && disabled == 1 && geteuid() != 0)
        why = "the sysctl kernel.io_uring_disabled is 1 on this machine, which allows it to root "
              "and one group only. Put this user's group into kernel.io_uring_group, or set "
              "kernel.io_uring_disabled to 0";
    else if ((error == EPERM || error == ENOSYS) && filtered)
        why = "a seccomp profile blocks it, as Docker's default one does. Allow io_uring_setup, "
              "io_uring_enter and io_uring_register in the container's profile (docker run "
              "--security-opt seccomp=FILE); docs/install.md has one";
    else if (error == ENOSYS)
        why = "this kernel has none. Linux 6.1 or newer is needed";
    else if (error == EACCES || error == EPERM)
        why = "a security module of this machine (SELinux, AppArmor) forbids it to this program";
    snprintf(sentence, URING_SENTENCE_BYTES,
             "no io_uring, by which the node writes and receives: %s", why);
}

static bool is_refusal(int error) { return error == EPERM || error == ENOSYS || error == EACCES; }

int uring_check(char sentence[URING_SENTENCE_BYTES])
{
    struct io_uring_params params = { .flags = 0 };
    long fd = syscall(SYS_io_uring_setup, 1, &params);
    int error = fd < 0 ? errno : 0;

    /* Nothing to enter, nothing to take back: whoever may do it is told so by another number. */
    if (fd >= 0 && syscall(SYS_io_uring_enter, fd, 0, 0, 0, NULL, 0) < 0)
        error = errno;
    if (fd >= 0 && !is_refusal(error) &&
        syscall(SYS_io_uring_register, fd, IORING_UNREGISTER_EVENTFD, NULL, 0) < 0)
        error = errno;
    if (fd >= 0)
        close((int)fd);
    if (!is_refusal(error))
        return 0;
    uring_explain("", error, sentence);
    return -error;
}
