/*
 * test_uring.c - only a refused io_uring chooses epoll, and it is told with its cause: by a filter
 * of seccomp, as containers have it; by the sysctl's values, from files in the kernel's shape.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "doctor/uring.h"
#include "proto/admin.pb.h"
#include "tests/lib/capability.h"
#include "tests/lib/skip.h"

/* From here on this process's call `number` gives `error`. */
static int block(unsigned number, unsigned error)
{
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, number, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | error),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const struct sock_fprog program = { sizeof filter / sizeof filter[0], filter };

    return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0
               ? -1
               : prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program);
}

/* Checks the choices while a call gives an error. reason: NULL if that is no refusal. */
static bool chooses_well(const char *reason)
{
    struct uring_choice by_default, demanded;
    const int default_error = uring_choose(CONFIG_IO_AUTO, &by_default);
    const int demanded_error = uring_choose(CONFIG_IO_URING, &demanded);

    if (default_error != 0 || io_engine_get() != by_default.engine)
        return false;
    if (reason == NULL)
        return by_default.engine == IO_ENGINE_URING && demanded_error == 0;
    return by_default.engine == IO_ENGINE_EPOLL && strstr(by_default.reason, reason) != NULL &&
           demanded_error < 0 && demanded.remedy != NULL;
}

/* In a process of its own, as a filter stays. */
static void blocked(unsigned number, unsigned error, const char *reason)
{
    int status;
    pid_t p = fork();

    if (p == 0) {
        if (block(number, error) < 0)
            _exit(77);
        _exit(chooses_well(reason) ? 0 : 1);
    }
    assert_int_equal(waitpid(p, &status, 0), p);
    assert_true(WIFEXITED(status));
    if (WEXITSTATUS(status) == 77)
        SKIP("this kernel takes no seccomp filter");
    assert_int_equal(WEXITSTATUS(status), 0);
}

static void a_refusal_chooses_epoll(void **state)
{
    blocked(SYS_io_uring_setup, EPERM, "io_uring");
    blocked(SYS_io_uring_setup, ENOSYS, "a seccomp profile");
    blocked(SYS_io_uring_setup, EACCES, "a security module");
    blocked(SYS_io_uring_setup, EINVAL, "lacks features");
}

static void a_refusal_of_a_later_call_chooses_epoll(void **state)
{
    if (!capability_has_io_uring())
        SKIP("the kernel refuses io_uring");
    assert_int_equal(io_engine_probe(), 0);
    blocked(SYS_io_uring_enter, EPERM, "a seccomp profile");
    blocked(SYS_io_uring_register, EPERM, "a seccomp profile");
}

static void a_lack_of_memory_or_descriptors_does_not_choose(void **state)
{
    blocked(SYS_io_uring_setup, ENOMEM, NULL);
    blocked(SYS_io_uring_setup, EMFILE, NULL);
    blocked(SYS_io_uring_setup, ENFILE, NULL);
}

static char root[64];

static void put(const char *name, const char *text)
{
    char path[256];
    FILE *f;

    snprintf(path, sizeof path, "%s%s", root, name);
    f = fopen(path, "w");
    assert_non_null(f);
    fputs(text, f);
    fclose(f);
}

static void explains(int error, const char *why)
{
    const struct uring_choice c = uring_explain(root, error);

    if (strstr(c.reason, why) == NULL && strstr(c.remedy, why) == NULL)
        fail_msg("nothing like '%s' in: %s; %s", why, c.reason, c.remedy);
    assert_true(strlen(c.reason) < sizeof((sluice_v1_StatusResponse *)0)->io_engine_reason);
}

static void each_cause_has_its_cure(void **state)
{
    static const char *const directories[] = { "/proc", "/proc/self", "/proc/sys",
                                               "/proc/sys/kernel" };
    char path[256];

    snprintf(root, sizeof root, "/tmp/sluice-uring-XXXXXX");
    assert_non_null(mkdtemp(root));
    explains(ENOSYS, "Linux 6.1 or newer");
    explains(EPERM, "a security module");
    for (size_t i = 0; i < 4; i++) {
        snprintf(path, sizeof path, "%s%s", root, directories[i]);
        assert_int_equal(mkdir(path, 0700), 0);
    }
    put("/proc/self/status", "Name:\tsluiced\nSeccomp:\t0\nSeccomp_filters:\t0\n");
    put("/proc/sys/kernel/io_uring_disabled", "2\n");
    explains(EPERM, "kernel.io_uring_disabled=0");
    explains(ENOSYS, "Linux 6.1 or newer");
    put("/proc/sys/kernel/io_uring_disabled", "1\n");
    explains(EPERM, geteuid() == 0 ? "a security module" : "kernel.io_uring_group");
    put("/proc/sys/kernel/io_uring_disabled", "0\n");
    put("/proc/self/status", "Name:\tsluiced\nSeccomp:\t2\nSeccomp_filters:\t1\n");
    explains(EPERM, "--security-opt seccomp=");
    explains(ENOSYS, "--security-opt seccomp=");
    explains(EACCES, "a security module");
    snprintf(path, sizeof path, "rm -r %s", root);
    assert_int_equal(system(path), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_refusal_chooses_epoll),
        cmocka_unit_test(a_refusal_of_a_later_call_chooses_epoll),
        cmocka_unit_test(a_lack_of_memory_or_descriptors_does_not_choose),
        cmocka_unit_test(each_cause_has_its_cure),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
