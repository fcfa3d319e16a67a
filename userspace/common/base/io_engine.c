/*
 * io_engine.c - see io_engine.h. The probe makes the system calls itself, so that no library stands
 * between the kernel and the answer.
 */
#include "base/io_engine.h"

#include <assert.h>
#include <errno.h>
#include <linux/io_uring.h>
#include <stdatomic.h>
#include <stddef.h>
#include <sys/syscall.h>
#include <unistd.h>

#define NOT_CHOSEN (-1)

static_assert(NOT_CHOSEN != IO_ENGINE_URING && NOT_CHOSEN != IO_ENGINE_EPOLL, "no engine");

static _Atomic int chosen = NOT_CHOSEN;

const char *io_engine_name(enum io_engine engine)
{
    assert(engine == IO_ENGINE_URING || engine == IO_ENGINE_EPOLL);
    return engine == IO_ENGINE_URING ? "io_uring" : "epoll";
}

/* Returns the negative errno of a system call that was refused, and 0 for any other result. */
static int refusal_of(long result)
{
    const bool refused = result < 0 && (errno == EPERM || errno == EACCES || errno == ENOSYS);

    return refused ? -errno : 0;
}

int io_engine_probe(void)
{
    /* These flags came with Linux 6.1, and are the newest feature that the workers use. */
    struct io_uring_params params = { .flags =
                                          IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN };
    const long fd = syscall(SYS_io_uring_setup, 1, &params);
    int e;

    if (fd < 0)
        return errno == EINVAL ? -EOPNOTSUPP : refusal_of(fd);
    /* A filter may refuse each call by itself. These two have nothing to do, and change nothing. */
    e = refusal_of(syscall(SYS_io_uring_enter, fd, 0, 0, 0, NULL, 0));
    if (e == 0)
        e = refusal_of(syscall(SYS_io_uring_register, fd, IORING_UNREGISTER_EVENTFD, NULL, 0));
    close((int)fd);
    return e;
}

void io_engine_set(enum io_engine engine)
{
    assert(engine == IO_ENGINE_URING || engine == IO_ENGINE_EPOLL);
    atomic_store(&chosen, (int)engine);
}

enum io_engine io_engine_get(void)
{
    int engine = atomic_load(&chosen);

    if (engine == NOT_CHOSEN) {
        const int probed = io_engine_probe() == 0 ? IO_ENGINE_URING : IO_ENGINE_EPOLL;

        /* If several threads have probed, the first one's result holds for all. */
        (void)atomic_compare_exchange_strong(&chosen, &engine, probed);
    }
    engine = atomic_load(&chosen);
    assert(engine == IO_ENGINE_URING || engine == IO_ENGINE_EPOLL);
    return (enum io_engine)engine;
}
