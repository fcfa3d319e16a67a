/*
 * supervisor.c - see supervisor.h.
 */
#include "daemon/supervisor.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/report.h"
#include "base/text.h"

#define BARRIER_MS_MAX 5000
#define CLOSE_MS_MAX   50   /* after the barrier; it delays every restart */
#define FIRST_FD       3    /* of those that are passed */
#define NAME_BYTES     256u /* systemd's limit */
#define MESSAGE_BYTES  (NAME_BYTES + 32u)
#define PROBE_NAME     "probe"

static bool is_direct;

/* Returns 0 if the variable is not set to a number. */
static uint64_t number_in(const char *variable)
{
    const char *text = getenv(variable) ?: "";
    uint64_t n;

    return text_uint64(text, strlen(text), &n) == 0 ? n : 0;
}

static const char *socket_name(void) { return getenv("NOTIFY_SOCKET") ?: ""; }

bool supervisor_is_there(void) { return socket_name()[0] != '\0'; }

/* Sends one message, with the descriptor `passed` unless that is -1. */
static int notify(const char *text, int passed)
{
    const size_t name_bytes = strlen(socket_name());
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof passed)] = { 0 };
    char copy[MESSAGE_BYTES];
    struct sockaddr_un to = { .sun_family = AF_UNIX };
    struct iovec body = { copy, (size_t)snprintf(copy, sizeof copy, "%s", text) };
    struct msghdr m = {
        .msg_name = &to,
        .msg_namelen = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + name_bytes),
        .msg_iov = &body,
        .msg_iovlen = 1,
    };
    int fd, e;

    if (name_bytes > sizeof to.sun_path)
        return -ENAMETOOLONG;
    memcpy(to.sun_path, socket_name(), name_bytes);
    if (to.sun_path[0] == '@') /* an abstract socket */
        to.sun_path[0] = '\0';
    if (passed >= 0) {
        const struct cmsghdr head = { .cmsg_len = CMSG_LEN(sizeof passed),
                                      .cmsg_level = SOL_SOCKET,
                                      .cmsg_type = SCM_RIGHTS };

        memcpy(control, &head, sizeof head);
        memcpy(control + CMSG_LEN(0), &passed, sizeof passed);
        m.msg_control = control;
        m.msg_controllen = sizeof control;
    }
    fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -errno;
    e = sendmsg(fd, &m, MSG_NOSIGNAL) < 0 ? -errno : 0;
    close(fd);
    return e;
}

void supervisor_tell(const char *state)
{
    const int e = supervisor_is_there() ? notify(state, -1) : 0;

    if (e < 0)
        report_warn("supervisor", "%s is not told %s: %s", socket_name(), state, strerror(-e));
}

int supervisor_store(const char *name, int fd)
{
    char text[MESSAGE_BYTES];

    /* Without FDPOLL=0, systemd would close a socket that reports an error. */
    snprintf(text, sizeof text, "FDSTORE=1\nFDPOLL=0\nFDNAME=%s", name);
    return notify(text, fd);
}

void supervisor_remove(const char *name)
{
    char text[MESSAGE_BYTES];

    snprintf(text, sizeof text, "FDSTOREREMOVE=1\nFDNAME=%s", name);
    supervisor_tell(text);
}

/* Sends the writing end of a new pipe with a message. Returns the reading end, or a negative
 * errno. */
static int send_pipe(const char *text)
{
    int end[2], e = pipe2(end, O_CLOEXEC);

    if (e < 0)
        return -errno;
    e = notify(text, end[1]);
    close(end[1]);
    if (e < 0)
        close(end[0]);
    return e ?: end[0];
}

/* Does the supervisor close its end of the pipe within this time? */
static bool is_hung_up(int fd, int wait_ms)
{
    return poll(&(struct pollfd){ .fd = fd }, 1, wait_ms) == 1;
}

/* The protocol has no replies, and systemd closes the descriptors for which it has no room. So this
 * stores a pipe as a probe, waits at a barrier until systemd has handled all messages, and checks
 * that the probe is still open. A supervisor that is too busy to reach the barrier passes the
 * check, because the descriptors stay open in its queue.
 *
 * Newer versions of systemd close descriptors in the background, so the probe may outlast the
 * barrier. But they name the store's size in FDSTORE, unless it is 0 or was changed since. */
int supervisor_confirm_store(uint32_t sent)
{
    const uint64_t room = number_in("FDSTORE");
    int probe, barrier, e;

    if (room != 0 && room < sent)
        return -ENOSPC;
    probe = send_pipe("FDSTORE=1\nFDNAME=" PROBE_NAME);
    if (probe < 0)
        return probe;
    barrier = send_pipe("BARRIER=1");
    if (barrier >= 0) {
        (void)is_hung_up(barrier, BARRIER_MS_MAX);
        close(barrier);
    }
    e = is_hung_up(probe, CLOSE_MS_MAX) ? -ENOSPC : 0;
    supervisor_remove(PROBE_NAME);
    close(probe);
    return e;
}

/* Was the parent started with this process's socket? It is a wrapper then, not the supervisor. */
static bool parent_has_socket(void)
{
    char path[64], wanted[sizeof "NOTIFY_SOCKET=" + NAME_BYTES], *entry = NULL;
    size_t bytes = 0;
    bool is_found = false;

    snprintf(path, sizeof path, "/proc/%d/environ", (int)getppid());
    snprintf(wanted, sizeof wanted, "NOTIFY_SOCKET=%s", socket_name());
    FILE *f = fopen(path, "re");

    if (f == NULL)
        return false;
    while (!is_found && getdelim(&entry, &bytes, '\0', f) > 0)
        is_found = strcmp(entry, wanted) == 0;
    free(entry);
    fclose(f);
    return is_found;
}

/* systemd always names the process that it has started, so without a name, a wrapper has filtered
 * the environment. Other supervisors may name a process only when they pass descriptors. */
static bool started_this_process(void)
{
    const uint64_t started = number_in("SYSTEMD_EXEC_PID"), receiver = number_in("LISTEN_PID");

    if (started != 0 || receiver != 0)
        return started == (uint64_t)getpid() || receiver == (uint64_t)getpid();
    return strstr(socket_name(), "/systemd/notify") == NULL && !parent_has_socket();
}

bool supervisor_is_direct(void) { return is_direct; }

void supervisor_take_all(bool (*is_known)(const char *name), void (*take)(const char *name, int fd))
{
    const bool is_receiver = number_in("LISTEN_PID") == (uint64_t)getpid();
    const uint64_t n = is_receiver || supervisor_is_there() ? number_in("LISTEN_FDS") : 0;
    const char *names = getenv("LISTEN_FDNAMES") ?: "";

    is_direct = supervisor_is_there() && started_this_process();
    for (uint64_t i = 0; i < n; i++) {
        const int fd = FIRST_FD + (int)i, bytes = (int)strcspn(names, ":");
        const bool is_open = fcntl(fd, F_GETFD) >= 0;
        char name[NAME_BYTES];

        if (!is_open && names[0] == '\0')
            break;
        snprintf(name, sizeof name, "%.*s", bytes, names);
        names += bytes + (names[bytes] == ':');
        if (!is_receiver && !is_known(name))
            continue;
        (void)fcntl(fd, F_SETFD, FD_CLOEXEC);
        supervisor_remove(name);
        take(name, is_open ? fd : -1);
    }
    unsetenv("LISTEN_PID");
    unsetenv("LISTEN_FDS");
    unsetenv("LISTEN_FDNAMES");
}
