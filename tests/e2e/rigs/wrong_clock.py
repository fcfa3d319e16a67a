"""wrong_clock.py - runs a program whose clock for Unix time is wrong. Its durations are real."""
from preload import preload

SHIFT = """
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t id, struct timespec *t)
{
    const char *shift = getenv("SHIFT_S"), *once = getenv("SHIFT_ONCE");
    int e = (int)syscall(SYS_clock_gettime, id, t);

    if (id == CLOCK_REALTIME && shift != NULL && (once == NULL || access(once, F_OK) == 0))
        t->tv_sec += atoll(shift);
    return e;
}
"""


def wrong_clock(shift_s, once=None):
    """The words to put before a command, so that its clock is ahead by so many seconds. With `once`, it jumps there
    when that file is created."""
    return [*preload("shifted", SHIFT), "SHIFT_S=%d" % shift_s, *(["SHIFT_ONCE=" + once] if once else [])]
