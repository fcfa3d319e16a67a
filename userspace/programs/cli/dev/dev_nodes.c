/*
 * dev_nodes.c - starts, watches and stops the sluiced processes of a local cluster; see dev.h.
 *
 * A node that exits stays down until `sluice dev start`, because the user may be trying a failure.
 */
#include <assert.h>
#include <libgen.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>

#include "base/clock.h"
#include "base/file.h"
#include "cli/deploy/deploy.h"
#include "cli/dev/dev.h"

#define STOP_S_MAX     30
#define LOG_TAIL_BYTES 2048

static bool try_program(struct dev_cluster *c, const char *dir, size_t bytes)
{
    return bytes > 0 && access(deploy_path(c->sluiced, "%.*s/sluiced", (int)bytes, dir), X_OK) == 0;
}

/* Prefers the sluiced of this program's own build or package. A user's PATH often lacks sbin. */
int dev_nodes_find_program(struct dev_cluster *c)
{
    char self[PATH_MAX];
    const char *bin = realpath("/proc/self/exe", self) != NULL ? dirname(self) : "/usr/bin";
    const char *sbin = DEPLOY_PATH("%s/../sbin", bin);

    if (try_program(c, bin, strlen(bin)) || try_program(c, sbin, strlen(sbin)))
        return CLI_OK;
    for (const char *at = getenv("PATH") ?: ""; *at != '\0'; at += strspn(at, ":")) {
        if (try_program(c, at, strcspn(at, ":")))
            return CLI_OK;
        at += strcspn(at, ":");
    }
    return cli_error(CLI_REFUSED,
                     "sluiced is not in %s, %s or $PATH: install it, or add its directory to $PATH",
                     bin, sbin);
}

[[noreturn]] static void exec_node(const struct dev_cluster *c, const struct dev_node *n,
                                   pid_t supervisor, int output, int log)
{
    sigset_t none;

    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != supervisor || dup2(output, STDOUT_FILENO) < 0 || dup2(log, STDERR_FILENO) < 0)
        _exit(127);
    close(STDIN_FILENO); /* sluiced opens /dev/null in its place */
    file_close_from(STDERR_FILENO + 1);
    unsetenv("NOTIFY_SOCKET");
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    execl(c->sluiced, c->sluiced, "--dev", "--config", DEV_FILE(c, n, "sluiced.yaml"), NULL);
    perror(c->sluiced);
    _exit(127);
}

static int spawn(const struct dev_cluster *c, struct dev_node *n)
{
    const pid_t supervisor = getpid();
    const int log = open(DEV_FILE(c, n, "sluiced.log"), O_WRONLY | O_CREAT | O_APPEND, 0600);
    int output[2] = { -1, -1 }, rc = CLI_OK;

    assert(n->state == DEV_DOWN);
    n->pid = log < 0 || pipe2(output, O_NONBLOCK) < 0 ? -1 : fork();
    if (n->pid == 0)
        exec_node(c, n, supervisor, output[1], log);
    if (n->pid < 0) {
        rc = cli_error(CLI_REFUSED, "node %u cannot start: %s", n->id, strerror(errno));
        close(output[0]);
    } else {
        n->state = DEV_STARTING;
        n->output = output[0];
    }
    close(output[1]);
    close(log);
    return rc;
}

/* Returns the last message of a node's log. Most lines are JSON, but errors of usage are text. */
static json_t *last_message(const char *path)
{
    char tail[LOG_TAIL_BYTES + 1] = "";
    const int fd = open(path, O_RDONLY);

    if (fd >= 0) {
        const off_t end = lseek(fd, 0, SEEK_END);
        const ssize_t bytes = pread(fd, tail, LOG_TAIL_BYTES, MAX(end - LOG_TAIL_BYTES, 0));

        if (bytes > 0 && tail[bytes - 1] == '\n')
            tail[bytes - 1] = '\0';
        close(fd);
    }
    const char *newline = strrchr(tail, '\n'), *line = newline != NULL ? newline + 1 : tail;
    json_auto_t *report = json_loads(line, 0, NULL);

    return json_string_nocheck(deploy_text(report, "message") ?: line);
}

static int report_death(const struct dev_cluster *c, const struct dev_node *n, int status)
{
    const char *log = DEV_FILE(c, n, "sluiced.log");
    json_auto_t *message = last_message(log);
    const char *cause =
        WIFSIGNALED(status)
            ? DEPLOY_PATH("signal %d, %s", WTERMSIG(status), strsignal(WTERMSIG(status)))
            : DEPLOY_PATH("exit code %d: %s", WEXITSTATUS(status), json_string_value(message));

    if (n->state == DEV_STARTING)
        return cli_error(CLI_REFUSED, "node %u cannot start (%s)", n->id, cause);
    return cli_error(
        CLI_REFUSED,
        "node %u has exited (%s). Its log is %s, and `sluice dev start %u` restarts it", n->id,
        cause, log, n->id);
}

static int watch_node(const struct dev_cluster *c, struct dev_node *n)
{
    int status, rc;
    char byte;

    if (n->state == DEV_STARTING) {
        const ssize_t bytes = read(n->output, &byte, 1);

        n->state = bytes > 0 ? DEV_UP : DEV_STARTING;
    }
    const pid_t exited = n->state != DEV_DOWN ? waitpid(n->pid, &status, WNOHANG) : 0;

    if (exited <= 0)
        return CLI_OK;
    const bool has_failed = WIFEXITED(status) && WEXITSTATUS(status) != 0;

    rc = n->state == DEV_STOPPING && !has_failed ? CLI_OK : report_death(c, n, status);
    close(n->output);
    n->state = DEV_DOWN;
    return rc;
}

static void signal_nodes(struct dev_cluster *c, unsigned set, int signal_number)
{
    DEV_EACH_NODE (n, c) {
        if (n->state == DEV_DOWN || !(set & DEV_BIT(n->id)))
            continue;
        assert(n->pid > 0);
        n->state = DEV_STOPPING;
        kill(n->pid, SIGCONT); /* the user may have paused the node */
        kill(n->pid, signal_number);
    }
}

int dev_nodes_watch(struct dev_cluster *c, int ms)
{
    struct signalfd_siginfo info;
    int rc = CLI_OK;

    (void)poll(&(struct pollfd){ .fd = c->signals, .events = POLLIN }, 1, ms);
    while (read(c->signals, &info, sizeof info) == sizeof info) {
        if (info.ssi_signo == SIGINT && c->is_ending) /* a second Ctrl-C */
            signal_nodes(c, DEV_ALL, SIGKILL);
        c->is_ending |= info.ssi_signo != SIGCHLD;
    }
    DEV_EACH_NODE (n, c) {
        const int result = watch_node(c, n);

        if (rc == CLI_OK)
            rc = result;
    }
    return rc;
}

static bool any_is(const struct dev_cluster *c, enum dev_node_state state)
{
    DEV_EACH_NODE (n, c) {
        if (n->state == state)
            return true;
    }
    return false;
}

int dev_nodes_start(struct dev_cluster *c, unsigned set)
{
    int rc = CLI_OK;

    DEV_EACH_NODE (n, c) {
        if (rc == CLI_OK && n->state == DEV_DOWN && (set & DEV_BIT(n->id)))
            rc = spawn(c, n);
    }
    while (any_is(c, DEV_STARTING) && !c->is_ending) {
        const int result = dev_nodes_watch(c, DEV_POLL_MS);

        if (rc == CLI_OK)
            rc = result;
    }
    return rc;
}

void dev_nodes_stop(struct dev_cluster *c, unsigned set, int signal_number)
{
    const uint64_t deadline_ns = clock_monotonic_ns() + STOP_S_MAX * NS_PER_S;

    signal_nodes(c, set, signal_number);
    while (any_is(c, DEV_STOPPING)) {
        if (clock_monotonic_ns() > deadline_ns)
            signal_nodes(c, set, SIGKILL);
        (void)dev_nodes_watch(c, DEV_POLL_MS);
    }
}
