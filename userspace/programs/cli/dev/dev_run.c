/*
 * dev_run.c - the main loops of the foreground process and of the supervisor; see dev.h.
 */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/time/zone.h"
#include "cli/deploy/deploy.h"
#include "cli/dev/dev.h"
#include "config/settings/settings_zone.h"

#define READY_S_MAX    60
#define PARENT_POLL_MS 200

/* Returns whether all nodes accept events. If not, `why` has the reason. */
static bool is_ready(const struct dev_cluster *c, char why[CLI_ERROR_BYTES])
{
    sluice_v1_StatusResponse *status = cli_alloc(sizeof *status);
    int rc = CLI_OK;

    cli_kept_error = why;
    DEV_EACH_NODE (n, c) {
        rc = rc ?: cli_status(&(struct cli_options){ .socket = DEV_SOCKET(c, n) }, status);
        if (rc == CLI_OK && status->refuses[0] != '\0')
            rc = cli_error(CLI_NEGATIVE, "node %u: %s", n->id, status->refuses);
        if (rc == CLI_OK && (status->applied_index == 0 || status->unconfirmed))
            rc = cli_error(CLI_NEGATIVE, "node %u waits for the leader's log", n->id);
    }
    cli_kept_error = NULL;
    free(status);
    return rc == CLI_OK;
}

static int wait_until_ready(struct dev_cluster *c)
{
    const uint64_t deadline_ns = clock_monotonic_ns() + READY_S_MAX * NS_PER_S;
    char why[CLI_ERROR_BYTES];
    int rc = CLI_OK;

    while (rc == CLI_OK && !c->is_ending && !is_ready(c, why)) {
        /* A resumed cluster keeps running, because its user may have paused or changed it. */
        if (clock_monotonic_ns() > deadline_ns)
            return cli_error(c->is_resumed ? CLI_OK : CLI_REFUSED,
                             "the cluster is not ready after %d s: %s", READY_S_MAX, why);
        rc = dev_nodes_watch(c, DEV_POLL_MS);
    }
    return rc;
}

static int print_zone_setting(void *arg, const sluice_v1_SettingEntry *e)
{
    const char *machine = arg;

    if (strcmp(e->key, SETTINGS_ZONE_KEY) == 0 && e->value[0] != '\0')
        printf("Zone:     %s (%s), for times without a zone\n", e->value,
               strcmp(e->value, machine) == 0 ? "this machine's time zone" : "time.zone");
    return CLI_OK;
}

static void print_zone(const struct dev_cluster *c)
{
    char machine[ZONE_NAME_BYTES];

    zone_machine_name(machine);
    DEV_EACH_NODE (n, c) {
        if (cli_settings_each(&(struct cli_options){ .socket = DEV_SOCKET(c, n) }, false,
                              print_zone_setting, machine) == CLI_OK)
            return;
    }
}

static int announce(const struct dev_cluster *c, const struct dev_options *o)
{
    json_auto_t *status = dev_status(c);
    const char *profile = deploy_text(status, "profile");
    const int rc = dev_status_print(status, o->common.json);

    if (rc != CLI_OK || o->common.json)
        return rc;
    printf("\nConsole:  %s\nProfile:  %s\n", deploy_text(status, "console"), profile);
    print_zone(c);
    if (c->tls)
        printf("Token:    %s/token\n", profile);
    printf("Data:     %s (%s)\n\n"
           "The cluster is running, and Ctrl-C stops it. In another terminal, try:\n"
           "  export SLUICE_PROFILE=%s\n"
           "  sluice send --generate 1000\n",
           c->dir, c->is_temporary ? "deleted at the end; --dir keeps it" : "kept",
           c->link[0] != '\0' ? o->name : DEPLOY_PATH("\"%s\"", profile));
    return cli_finish(CLI_OK);
}

static void serve(struct dev_cluster *c, int control)
{
    while (!c->is_ending) {
        struct pollfd fds[] = { { .fd = control, .events = POLLIN },
                                { .fd = c->signals, .events = POLLIN } };

        (void)poll(fds, 2, -1);
        (void)dev_nodes_watch(c, 0);
        if (fds[0].revents != 0 && !c->is_ending)
            dev_control_serve(c, control);
    }
}

static int supervise(const struct dev_options *o, const sigset_t *signals)
{
    struct dev_cluster c = { .signals = signalfd(-1, signals, SFD_NONBLOCK | SFD_CLOEXEC) };
    int control = -1, rc;

    if (c.signals < 0)
        return cli_error(CLI_REFUSED, "signalfd: %s", strerror(errno));
    for (unsigned i = 0; i < DEV_NODES_MAX; i++)
        c.node[i].id = i + 1;
    rc = dev_nodes_find_program(&c) ?: dev_dir_open(&c, o) ?: dev_ports_reserve(&c);
    if (rc == CLI_OK && o->name != NULL)
        rc = dev_dir_link(&c, o->name);
    if (rc == CLI_OK)
        rc = dev_files_write(&c, o->config) ?: dev_control_open(&c, &control);
    if (rc == CLI_OK)
        rc = dev_nodes_start(&c, DEV_ALL) ?: wait_until_ready(&c);
    if (rc == CLI_OK && !c.is_ending)
        rc = announce(&c, o);
    if (rc == CLI_OK)
        serve(&c, control);
    /* Data that is about to be deleted needs no orderly shutdown. */
    dev_nodes_stop(&c, DEV_ALL, c.is_temporary ? SIGKILL : SIGTERM);
    dev_dir_close(&c);
    return rc;
}

/* Passes signals on to the supervisor, and returns its exit code. `parent` is 0 if its exit does
 * not matter. PR_SET_PDEATHSIG cannot replace the polling: it also fires when only the thread ends
 * that has started this process, as a thread of a test runner may. */
static int wait_for_supervisor(pid_t supervisor, pid_t parent, const sigset_t *signals)
{
    const struct timespec interval = { .tv_nsec = PARENT_POLL_MS * NS_PER_MS };
    int status = 0;

    while (waitpid(supervisor, &status, WNOHANG) == 0) {
        const int number = sigtimedwait(signals, NULL, &interval);

        if (number > 0 && number != SIGCHLD)
            kill(supervisor, number);
        if (parent != 0 && getppid() != parent) {
            parent = 0;
            kill(supervisor, SIGTERM);
            cli_error(CLI_OK, "the cluster stops, because the program that started it has exited; "
                              "--outlive-parent prevents that");
        }
    }
    if (WIFSIGNALED(status))
        return cli_error(CLI_REFUSED, "signal %d has killed the supervisor, and with it all nodes",
                         WTERMSIG(status));
    return WEXITSTATUS(status);
}

int dev_run(const struct dev_options *o)
{
    const pid_t parent = o->outlives_parent ? 0 : getppid(), foreground = getpid();
    sigset_t signals;

    signal(SIGCHLD, SIG_DFL); /* an inherited SIG_IGN would discard the exit statuses */
    signal(SIGPIPE, SIG_IGN);
    signal(SIGTTOU, SIG_IGN); /* the terminal must not suspend the supervisor's group */
    signal(SIGTTIN, SIG_IGN);
    sigemptyset(&signals);
    sigaddset(&signals, SIGCHLD);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    if (o->outlives_parent)
        signal(SIGHUP, SIG_IGN);
    else
        sigaddset(&signals, SIGHUP);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    const pid_t supervisor = fork();

    if (supervisor < 0)
        return cli_error(CLI_REFUSED, "fork: %s", strerror(errno));
    if (supervisor > 0)
        return wait_for_supervisor(supervisor, parent, &signals);
    (void)setpgid(0, 0);
    (void)prctl(PR_SET_PDEATHSIG, SIGTERM);
    return getppid() == foreground ? supervise(o, &signals) : CLI_OK;
}
