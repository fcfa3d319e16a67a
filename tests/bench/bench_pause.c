/*
 * bench_pause.c - the longest pause of the worker, and of the log, in which a node with default
 * memory loses none of RATE datagrams a second, by AF_XDP and by the kernel's sockets. Needs root;
 * without, nothing is printed.
 *
 * For the worker's pause the whole process is stopped, and for the disk's only the cluster thread,
 * so that no block comes back. Datagrams come before, during and after it. A pause is given as the
 * datagrams that were sent in it, over RATE, so a sender that is too slow gains nothing. Pauses
 * grow until one loses, which is tried twice, as this machine may have done something else.
 *
 * Beside each figure is what `sluice status` said just before the first pause, at the same scale.
 * The argument `afxdp` skips the sockets.
 */
#include <dirent.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "tests/lib/daemon.h"
#include "tests/lib/load.h"

#define RATE      500000u
#define BEFORE_MS 300
#define STATUS_MS 1100 /* the status reckons with the rate of the last second */
#define AFTER_MS  200
#define SETTLE_MS 300 /* nothing more is committed */

static const unsigned pause_ms[] = { 125, 255, 300, 360, 430 };

static struct veth veth;
static struct load load;
static struct daemon sluiced;
static struct load_kind single;

__attribute__((noreturn)) static void fail(const char *what)
{
    fprintf(stderr, "bench_pause: %s\n", what);
    exit(1);
}

static pid_t cluster_thread(void)
{
    char path[320], name[32];
    pid_t found = 0;
    DIR *tasks;

    snprintf(path, sizeof path, "/proc/%d/task", (int)sluiced.pid);
    tasks = opendir(path);
    for (struct dirent *e; tasks && found == 0 && (e = readdir(tasks));) {
        snprintf(path, sizeof path, "/proc/%d/task/%s/comm", (int)sluiced.pid, e->d_name);
        if (file_read_line(path, name, sizeof name) && strcmp(name, "sluice-cluster") == 0)
            found = atoi(e->d_name);
    }
    if (found == 0)
        fail("the node has no cluster thread");
    closedir(tasks);
    return found;
}

/* Returns how many datagrams were sent meanwhile. */
static uint64_t pause_node(bool disk, unsigned ms)
{
    pid_t thread = cluster_thread();
    uint64_t from, n, give_up_ns = clock_monotonic_ns() + 5 * NS_PER_S;

    if (disk ? ptrace(PTRACE_SEIZE, thread, 0, 0) < 0 || ptrace(PTRACE_INTERRUPT, thread, 0, 0) < 0
             : kill(sluiced.pid, SIGSTOP) < 0)
        fail("the node cannot be stopped");
    (void)waitpid(disk ? thread : sluiced.pid, NULL, disk ? __WALL : WUNTRACED);
    from = load_sent(&load, 0);
    do {
        poll(NULL, 0, 1);
        n = load_sent(&load, 0) - from;
    } while (n < (uint64_t)RATE * ms / 1000 && clock_monotonic_ns() < give_up_ns);
    if (disk ? ptrace(PTRACE_DETACH, thread, 0, 0) < 0 : kill(sluiced.pid, SIGCONT) < 0)
        fail("the node does not go on");
    return n;
}

/* The events in the log, once there are `until`, or no more come. */
static uint64_t stored(uint64_t until)
{
    static sluice_v1_StatusResponse s;
    uint64_t n = 0, since = clock_monotonic_ns();

    do {
        poll(NULL, 0, 5);
        daemon_status(&sluiced, &s);
        since = s.events != n ? clock_monotonic_ns() : since;
        n = s.events;
    } while (n < until && clock_monotonic_ns() - since < SETTLE_MS * NS_PER_MS);
    return n;
}

/* The pause as it was, or 0 if datagrams were lost. */
static double survives(bool disk, unsigned ms, double *ret_said_ms)
{
    static sluice_v1_StatusResponse s;
    uint64_t before = stored(0), began_ns, in_pause, sent, lost;
    double pace;

    load_start(&load, &single, NULL);
    while (load_sent(&load, 0) == 0)
        poll(NULL, 0, 1);
    began_ns = clock_monotonic_ns();
    poll(NULL, 0, *ret_said_ms == 0 ? STATUS_MS : BEFORE_MS);
    daemon_status(&sluiced, &s);
    pace = (double)load_sent(&load, 0) * 1e9 / (double)(clock_monotonic_ns() - began_ns);
    if (*ret_said_ms == 0)
        *ret_said_ms = pace / RATE * (disk ? s.pause.disk_ms : s.pause.worker_ms);
    in_pause = pause_node(disk, ms);
    poll(NULL, 0, AFTER_MS);
    load_stop(&load);
    sent = load_sent(&load, 0);
    lost = before + sent - stored(before + sent);
    fprintf(stderr, "# %ju datagrams in the pause, at %.0f a second: %ju lost\n",
            (uintmax_t)in_pause, pace, (uintmax_t)lost);
    return lost == 0 ? (double)in_pause * 1e3 / RATE : 0;
}

static void measure(bool afxdp, bool disk)
{
    static char lines[256];
    double longest = 0, said = 0, ms = 1;

    snprintf(lines, sizeof lines,
             "  address: [" VETH_DAEMON_IP "]\n  insecure: true\n  udp: {allow: [10.99.0.0/24]}\n"
             "  xdp: {mode: %s, interfaces: [d0]}",
             afxdp ? "native" : "socket");
    daemon_open_in(&sluiced, veth.daemon, LOAD_PORT, lines);
    for (size_t i = 0; i < sizeof pause_ms / sizeof *pause_ms && ms > 0; i++) {
        ms = survives(disk, pause_ms[i], &said);
        ms = ms > 0 ? ms : survives(disk, pause_ms[i], &said);
        longest = ms > longest ? ms : longest;
    }
    daemon_close(&sluiced);
    for (unsigned i = 0; i < 2; i++)
        printf("bench pause_%sms_%s_%s %.0f ms\n", i ? "status_" : "", disk ? "disk" : "worker",
               afxdp ? "afxdp" : "socket", i ? said : longest);
}

int main(int argc, char **argv)
{
    const unsigned cases = argc > 1 && strcmp(argv[1], "afxdp") == 0 ? 2 : 4;
    static uint8_t bytes[256];

    setvbuf(stdout, NULL, _IOLBF, 0);
    if (geteuid() != 0) {
        fputs("# bench_pause: skipped: it needs root\n", stderr);
        return 0;
    }
    daemon_close_at_exit(&sluiced);
    veth_open(&veth);
    load_open(&load, &veth);
    load_events(&single, bytes, sizeof bytes, 1, 0);
    single.per_s = RATE;
    for (unsigned i = 0; i < cases; i++)
        measure(i < 2, i % 2 == 1);
    load_close(&load);
    veth_close(&veth);
    return 0;
}
