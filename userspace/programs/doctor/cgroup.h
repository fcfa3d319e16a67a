/*
 * cgroup.h - finds the control groups whose limits apply to this process, of version 1 or 2.
 *
 * Errors:  a group that cannot be found is left out.
 */
#ifndef SLUICE_DOCTOR_CGROUP_H
#define SLUICE_DOCTOR_CGROUP_H

typedef void (*cgroup_fn)(void *arg, const char *directory, bool v2);

/* Calls fn for the process's group with this controller, and then for each group above it. `root`
 * goes before every path: "", or a test's directory. */
void cgroup_each(const char *root, const char *controller, cgroup_fn fn, void *arg);

#endif
