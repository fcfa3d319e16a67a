/*
 * cores.c - see cores.h. proc(5) describes /proc/stat, and the kernel's
 * Documentation/scheduler/sched-bwc.rst the file cpu.stat.
 */
#include "doctor/cores.h"

#include <fcntl.h>
#include <inttypes.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "doctor/cgroup.h"

static void add_group(void *arg, const char *directory, bool v2)
{
    struct cores *c = arg;

    if (c->groups == CORES_GROUPS_MAX)
        return;
    snprintf(c->group_stat[c->groups], PATH_MAX, "%s/cpu.stat", directory);
    c->groups++;
}

void cores_init(struct cores *c, const char *root)
{
    c->root = root;
    c->groups = 0;
    cgroup_each(root, "cpu", add_group, c);
}

static uint64_t read_throttles(const char *path)
{
    static const char key[] = "nr_throttled ";
    char text[1024] = "";
    const ssize_t n = file_load(AT_FDCWD, path, text, sizeof text - 1);
    const char *at = n > 0 ? strstr(text, key) : NULL;

    return at != NULL ? strtoull(at + strlen(key), NULL, 10) : 0;
}

/* A core that waits for the disk is idle, too. Some containers have a /proc/stat with other numbers
 * for the cores, or with zeros only, and then the idle time is not known. */
static void read_idle(const char *root, const cpu_set_t *allowed, struct cores_sample *ret)
{
    const uint64_t tick_ns = NS_PER_S / (uint64_t)sysconf(_SC_CLK_TCK);
    char path[PATH_MAX], line[256];
    unsigned found = 0;
    FILE *f;

    snprintf(path, sizeof path, "%s/proc/stat", root);
    f = fopen(path, "re");
    if (f == NULL)
        return;
    while (fgets(line, sizeof line, f) != NULL && strncmp(line, "cpu", 3) == 0) {
        uint64_t idle, iowait;
        unsigned core;
        const int n = sscanf(line, "cpu%u %*s %*s %*s %" SCNu64 " %" SCNu64, &core, &idle, &iowait);

        if (n == 3 && line[3] != ' ' && core < CPU_SETSIZE && CPU_ISSET(core, allowed)) {
            ret->idle_ns += (idle + iowait) * tick_ns;
            found++;
        }
    }
    fclose(f);
    ret->knows_idle = found == ret->cores && ret->idle_ns > 0;
}

void cores_sample(const struct cores *c, struct cores_sample *ret)
{
    struct timespec own = { 0 };
    cpu_set_t allowed;

    *ret = (struct cores_sample){ .at_ns = clock_monotonic_ns(), .cores = CPU_SETSIZE };
    if (sched_getaffinity(0, sizeof allowed, &allowed) == 0) {
        ret->cores = (unsigned)CPU_COUNT(&allowed);
        read_idle(c->root, &allowed, ret);
    }
    (void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &own);
    ret->own_ns = (uint64_t)own.tv_sec * NS_PER_S + (uint64_t)own.tv_nsec;
    for (unsigned i = 0; i < c->groups; i++)
        ret->throttles += read_throttles(c->group_stat[i]);
}

double cores_idle(const struct cores_sample *before, const struct cores_sample *after)
{
    const double span_ns = (double)(after->at_ns - before->at_ns);

    if (before->cores != after->cores || after->at_ns <= before->at_ns)
        return after->cores;
    if (after->throttles > before->throttles)
        return 0;
    if (before->knows_idle && after->knows_idle) /* the kernel's iowait can go backwards */
        return (double)(after->idle_ns - MIN(before->idle_ns, after->idle_ns)) / span_ns;
    return MAX(after->cores - (double)(after->own_ns - before->own_ns) / span_ns, 0);
}
