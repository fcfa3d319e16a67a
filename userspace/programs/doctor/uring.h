/*
 * uring.h - does a node use io_uring? If not, why not, and what would allow it.
 *
 * The kernel's refusal is a number that stands for several causes: a profile of seccomp, as
 * containers have it, the sysctl kernel.io_uring_disabled, a kernel without it.
 *
 * Thread:  any.
 */
#ifndef SLUICE_DOCTOR_URING_H
#define SLUICE_DOCTOR_URING_H

#include "base/io_engine.h"
#include "config/config.h"

/* The texts are constants. */
struct uring_choice {
    enum io_engine engine;
    const char *reason; /* why it is this engine */
    const char *remedy; /* what would allow io_uring; NULL unless the kernel has refused it */
};

/* Chooses the engine by the key io_engine and the kernel's answer, but does not set it. If the key
 * demands epoll, the kernel is not asked. Returns 0, or the negative errno of a refusal if the key
 * demands io_uring; *ret describes the refusal then, too. */
int uring_choose(enum config_io_engine wish, struct uring_choice *ret);

/* The choice after io_engine_probe() has returned -error. `root` goes before /proc: "", or a test's
 * directory. */
struct uring_choice uring_explain(const char *root, int error);

#endif
