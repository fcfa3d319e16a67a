/*
 * kernel.c - the kernel's version, io_uring, huge pages, and how many files a process may open.
 */
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/file.h"
#include "doctor/checks.h"
#include "doctor/uring.h"

#define VERSION_MIN 6, 1
#define FILES_ROOM  1000u /* beside connections: segments, indexes, other nodes, `sluice` */

void doctor_judge_release(struct doctor *d, const char *release)
{
    const unsigned min[2] = { VERSION_MIN };
    unsigned v[2] = { 0, 0 };

    if (sscanf(release, "%u.%u", &v[0], &v[1]) == 2 &&
        (v[0] > min[0] || (v[0] == min[0] && v[1] >= min[1]))) {
        doctor_say(d, DOCTOR_GOOD, "kernel", "Linux %s", release);
        return;
    }
    doctor_say(d, DOCTOR_NOTE, "kernel", "Linux %s is older than %u.%u", release, min[0], min[1]);
    doctor_cost(d, "the node cannot use io_uring, and is not tested on such a kernel");
    doctor_mend(d, "install a newer kernel, on Debian 11 from bullseye-backports");
}

/* Root may use io_uring then, but the node may run as another user. */
static bool uring_is_only_for_root(void)
{
    char disabled[16] = "";
    const bool found =
        file_read_line("/proc/sys/kernel/io_uring_disabled", disabled, sizeof disabled);

    return found && strcmp(disabled, "1") == 0 && geteuid() == 0;
}

static void check_uring(struct doctor *d)
{
    const enum config_io_engine wish = d->config->io_engine;
    struct uring_choice c;
    const int e = uring_choose(wish, &c);

    if (e < 0) {
        doctor_say(d, DOCTOR_DANGER, "io_uring", "io_engine demands io_uring, but %s", c.reason);
        doctor_cost(d, "the node does not start");
        doctor_mend(d, "set io_engine: auto, or %s", c.remedy);
    } else if (c.remedy != NULL) {
        doctor_say(d, DOCTOR_NOTE, "io_uring", "a node uses epoll and threads: %s", c.reason);
        doctor_cost(d, "more processor time for each event; receipts mean the same");
        doctor_mend(d, "%s", c.remedy);
    } else if (c.engine == IO_ENGINE_URING && uring_is_only_for_root()) {
        doctor_say(d, wish == CONFIG_IO_URING ? DOCTOR_DANGER : DOCTOR_NOTE, "io_uring",
                   "kernel.io_uring_disabled is 1: only root and one group may use io_uring");
        doctor_cost(d, "a node that runs as another user, like the service, %s",
                    wish == CONFIG_IO_URING ? "does not start" : "uses epoll and threads");
        doctor_mend(d, "sysctl -w kernel.io_uring_disabled=0");
    } else {
        doctor_say(d, DOCTOR_GOOD, "io_uring", "a node uses %s: %s", io_engine_name(c.engine),
                   c.reason);
    }
}

/* The blocks of events and the dedupe index ask for them with madvise(). */
void doctor_judge_huge_pages(struct doctor *d, const char *enabled)
{
    if (strstr(enabled, "[never]") == NULL) {
        doctor_say(d, DOCTOR_GOOD, "memory", "huge pages are there for the dedupe index");
        return;
    }
    doctor_say(d, DOCTOR_NOTE, "memory", "transparent huge pages are off");
    doctor_cost(d, "looking up ids takes longer");
    doctor_mend(d, "echo madvise > /sys/kernel/mm/transparent_hugepage/enabled");
}

void doctor_judge_descriptors(struct doctor *d, uint64_t limit)
{
    const struct config_tcp *tcp = &d->config->ingest.tcp;
    const uint64_t wanted =
        FILES_ROOM +
        (tcp->enabled ? (uint64_t)tcp->connections_max * config_workers(d->config) : 0);

    if (limit >= wanted) {
        doctor_say(d, DOCTOR_GOOD, "limits", "%s may open enough files",
                   d->node != 0 ? "the running node" : "a process");
        return;
    }
    doctor_say(d, DOCTOR_NOTE, "limits", "%s may open %ju files, and %ju are wanted",
               d->node != 0 ? "the running node" : "a process of this user", (uintmax_t)limit,
               (uintmax_t)wanted);
    doctor_cost(d, "fewer producers than ingest.tcp.connections_max can connect");
    doctor_mend(d, "LimitNOFILE= in the service, ulimit -Hn in a shell, or --ulimit nofile= of a "
                   "container");
}

/* The daemon raises its own limit to the hard one. */
static void check_descriptors(struct doctor *d)
{
    struct rlimit limit;

    if (d->config_error == NULL && prlimit(d->node, RLIMIT_NOFILE, NULL, &limit) == 0)
        doctor_judge_descriptors(d, limit.rlim_max == RLIM_INFINITY ? UINT64_MAX : limit.rlim_max);
}

void doctor_kernel(struct doctor *d)
{
    char enabled[64];
    struct utsname name;

    if (uname(&name) == 0)
        doctor_judge_release(d, name.release);
    check_uring(d);
    if (file_read_line("/sys/kernel/mm/transparent_hugepage/enabled", enabled, sizeof enabled))
        doctor_judge_huge_pages(d, enabled);
    check_descriptors(d);
}
