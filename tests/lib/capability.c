/*
 * capability.c - see capability.h.
 */
#include "tests/lib/capability.h"

#include <assert.h>
#include <liburing.h>
#include <linux/magic.h>
#include <sys/socket.h>
#include <sys/statfs.h>
#include <unistd.h>

bool capability_has_io_uring(void)
{
    struct io_uring ring;

    if (io_uring_queue_init(1, &ring, IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN) < 0)
        return false;
    /* A seccomp filter may refuse each of the three system calls separately. */
    io_uring_prep_nop(io_uring_get_sqe(&ring));
    const int submitted = io_uring_submit(&ring);
    const int registered = io_uring_register_files_sparse(&ring, 1);

    io_uring_queue_exit(&ring);
    return submitted == 1 && registered == 0;
}

bool capability_has_receive_buffer(int bytes)
{
    const int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    int doubled = 0;
    socklen_t length = sizeof doubled;

    if (setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &bytes, sizeof bytes) < 0)
        (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &bytes, sizeof bytes);
    const int e = getsockopt(fd, SOL_SOCKET, SO_RCVBUF, &doubled, &length);

    assert(e == 0);
    close(fd);
    return doubled / 2 >= bytes;
}

bool capability_has_direct_io(const char *directory)
{
    struct statfs fs;
    const int e = statfs(directory, &fs);

    assert(e == 0);
    return fs.f_type != TMPFS_MAGIC;
}
