/*
 * slow_disk.c - a library for LD_PRELOAD that adds 200 ms to each durable write and flush, while
 * the file that SLOW_DISK_FLAG names exists. It cannot delay the writes of io_uring.
 */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#define DELAY_US 200000

static void delay(void)
{
    const char *flag = getenv("SLOW_DISK_FLAG");

    if (flag && access(flag, F_OK) == 0)
        usleep(DELAY_US);
}

ssize_t pwrite(int fd, const void *bytes, size_t n, off_t at)
{
    if (fcntl(fd, F_GETFL) & O_DSYNC)
        delay();
    return syscall(SYS_pwrite64, fd, bytes, n, at);
}

int fsync(int fd)
{
    delay();
    return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fd)
{
    delay();
    return (int)syscall(SYS_fdatasync, fd);
}
