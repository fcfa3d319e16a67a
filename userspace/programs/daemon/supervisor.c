/*
 * supervisor.c - see supervisor.h.
 */
#include "daemon/supervisor.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include "base/report.h"
#include "base/text.h"

#define BARRIER_US_MAX 5000000
#define CLOSE_MS_MAX   50   /* after the barrier; it delays every restart */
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
    const int rc = sd_pid_notify_with_fds(0, false, text, &passed, passed >= 0);

    return rc < 0 ? rc : 0;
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
    int probe[2], e;

    if (room != 0 && room < sent)
        return -ENOSPC;
    if (pipe2(probe, O_CLOEXEC) < 0)
        return -errno;
    e = notify("FDSTORE=1\nFDNAME=" PROBE_NAME, probe[1]);
    close(probe[1]);
    if (e == 0) {
        (void)sd_notify_barrier(false, BARRIER_US_MAX);
        e = poll(&(struct pollfd){ .fd = probe[0] }, 1, CLOSE_MS_MAX) == 1 ? -ENOSPC : 0;
        supervisor_remove(PROBE_NAME);
    }
    close(probe[0]);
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

/* sd_listen_fds_with_names() gives nothing behind a wrapper that has forked, or has closed a
 * descriptor. Those descriptors have to leave the store, too, so this reads the variables. */
void supervisor_take_all(bool (*is_known)(const char *name), void (*take)(const char *name, int fd))
{
    const bool is_receiver = number_in("LISTEN_PID") == (uint64_t)getpid();
    const uint64_t n = is_receiver || supervisor_is_there() ? number_in("LISTEN_FDS") : 0;
    const char *names = getenv("LISTEN_FDNAMES") ?: "";

    is_direct = supervisor_is_there() && started_this_process();
    for (uint64_t i = 0; i < n; i++) {
        const int fd = SD_LISTEN_FDS_START + (int)i, bytes = (int)strcspn(names, ":");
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
