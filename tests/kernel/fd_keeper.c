/*
 * fd_keeper.c - `fd_keeper PROGRAM ARGUMENT...` stands in for systemd's descriptor store during one
 * restart, in a machine that has neither systemd nor Python.
 *
 * It runs the program, and keeps the descriptors that the program stores. When the program has
 * ended, it stops itself. After SIGCONT, it becomes the program again, with those descriptors.
 */
#include <err.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#define SOCKET_PATH "/run/fd_keeper"
#define KEPT_MAX    32
#define FIRST_FD    3

static int kept[KEPT_MAX], kept_n;
static char names[KEPT_MAX * 256];

static void receive(int from)
{
    alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))];
    char text[256] = "", name[256];
    struct iovec body = { text, sizeof text - 1 };
    struct msghdr m = {
        .msg_iov = &body, .msg_iovlen = 1, .msg_control = control, .msg_controllen = sizeof control
    };
    const size_t used = strlen(names);
    int fd;

    if (recvmsg(from, &m, MSG_CMSG_CLOEXEC) < 0)
        err(1, "recvmsg");
    if (m.msg_controllen == 0)
        return;
    memcpy(&fd, control + CMSG_LEN(0), sizeof fd);
    if (sscanf(strstr(text, "FDNAME=") ?: "", "FDNAME=%255s", name) != 1) {
        close(fd); /* a barrier */
    } else if (strcmp(name, "probe") !=
               0) { /* the daemon's test of the store only has to stay open */
        if (kept_n == KEPT_MAX)
            errx(1, "too many descriptors");
        kept[kept_n++] = fcntl(fd, F_DUPFD_CLOEXEC, FIRST_FD + KEPT_MAX);
        snprintf(names + used, sizeof names - used, "%s%s", used > 0 ? ":" : "", name);
    }
}

static void set_number(const char *variable, int n)
{
    char text[16];

    snprintf(text, sizeof text, "%d", n);
    setenv(variable, text, 1);
}

int main(int argc, char **argv)
{
    const struct sockaddr_un address = { AF_UNIX, SOCKET_PATH };
    const int notify = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    int status;

    if (argc < 2 || bind(notify, (const struct sockaddr *)&address, sizeof address) < 0)
        err(1, SOCKET_PATH);
    const pid_t first = fork();

    if (first == 0) {
        setenv("NOTIFY_SOCKET", SOCKET_PATH, 1);
        execv(argv[1], argv + 1);
        err(1, "%s", argv[1]);
    }
    struct pollfd ready[] = { { .fd = notify, .events = POLLIN },
                              { .fd = (int)syscall(SYS_pidfd_open, first, 0), .events = POLLIN } };

    while (poll(ready, 2, -1) > 0 && ready[0].revents != 0)
        receive(notify);
    if (waitpid(first, &status, 0) < 0 || status != 0)
        errx(1, "the first run has failed");
    unlink(SOCKET_PATH);
    raise(SIGSTOP);
    for (int i = 0; i < kept_n; i++)
        dup2(kept[i], FIRST_FD + i);
    set_number("LISTEN_PID", getpid());
    set_number("LISTEN_FDS", kept_n);
    setenv("LISTEN_FDNAMES", names, 1);
    execv(argv[1], argv + 1);
    err(1, "%s", argv[1]);
}
