/*
 * main.c - sluiced: one node. Without arguments: on loopback, data under ./sluice-data.
 *
 * Exit: 0 stopped by SIGTERM or SIGINT, 1 could not start, 2 usage or config, 3 failed while
 * running (nothing was answered after the failure; see the last line on stderr).
 */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/calendar/calendar.h"
#include "base/job/disturb.h"
#include "base/options/command_line.h"
#include "base/report.h"
#include "base/time/zone.h"
#include "client/sluice.h"
#include "cluster/raft/engine.h"
#include "daemon/restart.h"
#include "daemon/state/pipeline.h"
#include "daemon/state/pipeline_memory.h"
#include "daemon/state/relay.h"
#include "daemon/state/start_check.h"
#include "daemon/supervisor.h"

enum { DEV_HTTP_PORT = 7480 };

static const char about[] =
    "Usage: sluiced [--config FILE] [--data DIR] [--dev] [--check]\n"
    "\n"
    "Collects market-data events over UDP, TCP and HTTP into a durable log.\n"
    "Without arguments it listens on loopback, port 7400, and keeps its data in ./sluice-data.\n";

static const char examples[] =
    "Examples:\n"
    "  sluiced\n"
    "  sluiced --dev\n"
    "  sluiced --config /etc/sluice/sluiced.yaml\n"
    "\n"
    "SIGHUP: reads certificates, keys and tokens again. This also happens by itself when they\n"
    "change. Changes of the configuration need a restart.\n"
    "SIGTERM and SIGINT: accepts no more events, answers those that it has accepted (and refuses\n"
    "those that cannot be committed now), and exits with 0. After SIGINT, systemd keeps the\n"
    "UDP sockets for the next process.\n";

struct arguments {
    const char *config_file, *data_dir;
    bool dev, check, help, version;
};

#define FLAG_STRUCT struct arguments
static const struct flag flags[] = {
    { "config", "FILE", FLAG_TEXT(config_file, .letter = 'c'),
      "the configuration, in YAML; deploy/config/sluiced.yaml shows every key" },
    { "data", "DIR", FLAG_TEXT(data_dir, .letter = 'd'),
      "the data directory; overrides data.dir of the file" },
    { "dev", NULL, FLAG_BOOL(dev),
      "for trying Sluice out: also serve HTTP and the web page on 127.0.0.1:7480\n"
      "(or on http.listen of the file, if it is set), and print the address;\n"
      "read times without a zone in this machine's zone" },
    { "check", NULL, FLAG_BOOL(check),
      "only check the configuration, and whether this host suits it" },
    { "help", NULL, FLAG_BOOL(help, .letter = 'h', .last = true), "print this text" },
    { "version", NULL, FLAG_BOOL(version, .last = true), "print the version" },
    { .name = NULL },
};

static const struct command_line command = {
    .about = about,
    .flags = { flags },
    .more = examples,
    .column = 18,
};

/* Returns -1 to go on, or the exit code. */
static int parse_arguments(int argc, char **argv, struct arguments *ret)
{
    struct command_words words;

    if (command_line_parse(&command, argc, argv, ret, NULL, &words) != 0) {
        if (words.error[0] != '\0')
            fprintf(stderr, "sluiced: %s\n", words.error);
        fputs("Try 'sluiced --help'.\n", stderr);
        return 2;
    }
    if (ret->help)
        command_line_print_help(&command);
    if (ret->version)
        puts("sluiced " SLUICE_VERSION);
    return ret->help || ret->version ? 0 : -1;
}

static int load_config(const struct arguments *a, struct config *config)
{
    char error[CONFIG_ERROR_BYTES];
    int e =
        a->config_file ? config_load(a->config_file, config, error) : config_init_defaults(config);

    if (e < 0) {
        fprintf(stderr, "sluiced: %s\n",
                a->config_file ? error
                : e == -EINVAL ? CALENDAR_NO_ZONE
                               : strerror(-e));
        return 2;
    }
    if (a->data_dir != NULL) {
        if (strlen(a->data_dir) >= sizeof config->data.dir) {
            fputs("sluiced: --data: name too long\n", stderr);
            return 2;
        }
        snprintf(config->data.dir, sizeof config->data.dir, "%s", a->data_dir);
    }
    if (a->dev && config->time.zone[0] == '\0')
        strcpy(config->time.zone, "local");
    if (a->dev && config->http.listen.port == 0) {
        (void)inet_pton(AF_INET6, "::ffff:127.0.0.1", &config->http.listen.ip);
        config->http.listen.port = DEV_HTTP_PORT;
    }
    return 0;
}

static void report_zone(const struct config *config)
{
    char name[ZONE_NAME_BYTES];

    if (strcmp(config->time.zone, "local") != 0)
        return;
    zone_machine_name(name);
    report_info("time_zone",
                "times without a zone are read in this machine's time zone, %s, unless the setting "
                "time.zone names another",
                name);
}

/* --dev: the only line on stdout, printed when the port answers, so a script can wait for it. */
static void print_http_address(int out, const struct config_http *http)
{
    const bool ipv4 = IN6_IS_ADDR_V4MAPPED(&http->listen.ip);
    char host[INET6_ADDRSTRLEN];

    config_address_text(&http->listen.ip, host);
    dprintf(out, "The web page and the HTTP API are at %s://%s%s%s:%u\n",
            http->tls ? "https" : "http", ipv4 ? "" : "[", host, ipv4 ? "" : "]",
            http->listen.port);
    close(out);
}

/* Started without them, the log's files would get the numbers 0 to 2, and reports would be written
 * into them. */
static void open_standard_files(void)
{
    int fd;

    do {
        fd = open("/dev/null", O_RDWR);
    } while (fd >= 0 && fd <= STDERR_FILENO);
    if (fd > STDERR_FILENO)
        close(fd);
}

/* A shell's soft limit is made for programs that use select(); connections need more. */
static void descriptors_raise(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) < 0)
        return;
    limit.rlim_cur = limit.rlim_max;
    if (setrlimit(RLIMIT_NOFILE, &limit) < 0)
        report_warn("descriptors", "RLIMIT_NOFILE: %s", strerror(errno));
}

/* io_uring's rings are locked memory, and count when the privileges are gone. */
static void locked_memory_raise(void)
{
    struct rlimit limit = { RLIM_INFINITY, RLIM_INFINITY };

    if (setrlimit(RLIMIT_MEMLOCK, &limit) == 0 || getrlimit(RLIMIT_MEMLOCK, &limit) < 0)
        return;
    limit.rlim_cur = limit.rlim_max;
    (void)setrlimit(RLIMIT_MEMLOCK, &limit);
}

/* A job that somebody waits for goes back to the niceness 0 (jobs_hurry()). Once the privileges are
 * gone, that needs a limit of 20. */
static void niceness_limit_raise(void)
{
    const struct rlimit wanted = { 20, 20 };
    struct rlimit limit;

    if (getrlimit(RLIMIT_NICE, &limit) < 0 || limit.rlim_cur >= wanted.rlim_cur)
        return;
    limit.rlim_cur = limit.rlim_max < wanted.rlim_cur ? limit.rlim_max : wanted.rlim_cur;
    if (limit.rlim_cur == wanted.rlim_cur || setrlimit(RLIMIT_NICE, &wanted) < 0)
        (void)setrlimit(RLIMIT_NICE, &limit);
}

/* From here on nobody waits for whoever reads what is said. */
static void say_by_relay(void)
{
    int e = relay_start();

    if (e < 0)
        report_warn("relay",
                    "there is no separate process that writes these lines (%s): the node waits "
                    "when their reader does not keep up",
                    strerror(-e));
}

/* Checks what a machine may lack, and chooses between io_uring and epoll for the whole process.
 * The kernel gives no warning before it kills a process for lack of memory, so the node does. */
static int check_host(const struct config *config, struct uring_choice *ret_io,
                      char error[PIPELINE_ERROR_BYTES])
{
    char doubt[CONFIG_ERROR_BYTES];
    const int rc = engine_check(error) ?: start_check_host(config, ret_io, error);

    if (rc < 0)
        return rc;
    if (rc > 0)
        report_warn("memory", "%s", error);
    if (config_url_doubt(config, doubt))
        report_warn("url_is_directory", "%s", doubt);
    io_engine_set(ret_io->engine);
    return 0;
}

static int start(struct pipeline **ret, struct config *config, struct uring_choice *ret_io,
                 char error[PIPELINE_ERROR_BYTES])
{
    int e = disturb_init(config->node.id);

    if (e < 0) {
        snprintf(error, PIPELINE_ERROR_BYTES, "SLUICE_JOB_HOLDS: %s", strerror(-e));
        return -EINVAL;
    }
    e = check_host(config, ret_io, error);
    if (e < 0)
        return e;
    pipeline_memory_start(config);
    return pipeline_start(ret, config, ret_io->reason, error);
}

/* --check: what a start would say before it touches the data. */
static int check_only(const struct config *config)
{
    char error[PIPELINE_ERROR_BYTES];
    struct uring_choice io;

    if (check_host(config, &io, error) < 0) {
        report_error("check_failed", "%s", error);
        return 2;
    }
    /* Only a warning, because scripts check a configuration before they install its secrets. */
    if (start_check_files(config, false, error) < 0)
        report_warn("check_files", "a start would fail with the present files: %s", error);
    puts("The configuration is good, and this host suits it. sluice doctor looks further.");
    return 0;
}

/* Reloads on SIGHUP and follows the memory limit until another signal arrives, which it returns. */
static int await_stop(struct pipeline *p, const struct config *config, const sigset_t *signals)
{
    for (;;) {
        const int got = sigtimedwait(signals, NULL, &(struct timespec){ .tv_sec = 1 });

        if (got == SIGHUP)
            pipeline_reload(p);
        else if (got > 0)
            return got;
        pipeline_memory_follow(config);
    }
}

int main(int argc, char **argv)
{
    struct arguments arguments = { 0 };
    char error[PIPELINE_ERROR_BYTES];
    struct pipeline *p = NULL;
    static struct config config;
    struct uring_choice io;
    sigset_t signals;
    int rc = parse_arguments(argc, argv, &arguments), got = 0, out = -1;

    open_standard_files();
    if (rc >= 0)
        return rc;
    /* A thread that was left behind (deliver/target/errand.h) may use the library during exit(). */
    (void)OPENSSL_init_ssl(OPENSSL_INIT_NO_ATEXIT, NULL);
    if (!arguments.check)
        restart_inherit();
    rc = load_config(&arguments, &config);
    if (rc != 0) {
        restart_abandon();
        return rc;
    }
    report_init((enum report_level)config.log_level, REPORT_AUTO, 2);
    if (arguments.check)
        return check_only(&config);
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN); /* the write then fails, and says so */
    if (arguments.dev)        /* the relay sends stdout to stderr */
        out = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0);
    say_by_relay();
    /* A lookup under way cannot be stopped, and a stop waits for it. This goes before resolv.conf's
     * options; who wants others gives them to the process. */
    (void)setenv("RES_OPTIONS", "timeout:2 attempts:1", 0);
    descriptors_raise();
    locked_memory_raise();
    niceness_limit_raise();
    /* Blocked in every thread; main waits for them. */
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGHUP);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    rc = start(&p, &config, &io, error);
    if (rc < 0) {
        restart_abandon();
        report_error("start_failed", "%s", error);
        relay_stop();
        config_fini(&config);
        return rc == -EINVAL ? 2 : 1; /* 2: as it is configured it never will */
    }
    report_info("started", "node %u, region %u, data in %s, port %u, with %s (%s)", config.node.id,
                config.node.region, config.data.dir, config.ingest.port, io_engine_name(io.engine),
                io.reason);
    report_zone(&config);
    if (out >= 0)
        print_http_address(out, &config.http);
    supervisor_tell("READY=1");
    got = await_stop(p, &config, &signals);
    supervisor_tell("STOPPING=1");
    report_info("stopping", "signal %d: no more events are accepted; committing the others", got);
    if (got == SIGINT) /* the unit's RestartKillSignal */
        pipeline_stop_for_restart(p);
    else
        pipeline_stop(p);
    report_info("stopped", "all accepted events are answered");
    relay_stop();
    config_fini(&config);
    return 0;
}
