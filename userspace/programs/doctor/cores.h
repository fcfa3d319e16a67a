/*
 * cores.h - measures how much of the cores that this process may use is idle.
 *
 * Thread:  one for each struct cores. Its affinity says which cores count.
 * Errors:  none. Without /proc/stat, all time that this process has not used counts as idle.
 */
#ifndef SLUICE_DOCTOR_CORES_H
#define SLUICE_DOCTOR_CORES_H

#include <limits.h>
#include <stdint.h>

#define CORES_GROUPS_MAX 8u

struct cores {
    const char *root;
    unsigned groups;
    char group_stat[CORES_GROUPS_MAX][PATH_MAX]; /* the file cpu.stat of each cgroup */
};

struct cores_sample {
    uint64_t at_ns; /* monotonic */
    unsigned cores;
    bool knows_idle;
    uint64_t idle_ns;   /* of these cores together */
    uint64_t own_ns;    /* that this process has used */
    uint64_t throttles; /* periods in which a quota has stopped one of its cgroups */
};

/* Borrows `root`, which goes before every path: "", or a test's directory. */
void cores_init(struct cores *c, const char *root);
void cores_sample(const struct cores *c, struct cores_sample *ret);
/* The mean number of idle cores between two samples. It is all of them if `before` is zeros. */
double cores_idle(const struct cores_sample *before, const struct cores_sample *after);

#endif
