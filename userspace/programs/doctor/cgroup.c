/*
 * cgroup.c - see cgroup.h, and cgroups(7) for the files.
 */
#include "doctor/cgroup.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

struct search {
    const char *root, *controller;
    cgroup_fn fn;
    void *arg;
};

/* Is the name in this list with commas? "cpuset" must not count as "cpu". */
static bool is_listed(const char *list, const char *name)
{
    while (*list != '\0') {
        const size_t n = strcspn(list, ",");

        if (n == strlen(name) && strncmp(list, name, n) == 0)
            return true;
        list += n + (list[n] == ',');
    }
    return false;
}

/* A cgroup and all above it, up to where the hierarchy is mounted. */
static void walk_up(const struct search *s, const char *mounted, const char *group, bool v2)
{
    const size_t top = strlen(mounted);
    char path[PATH_MAX];

    if (snprintf(path, sizeof path, "%s%s", mounted, group) >= (int)sizeof path)
        return;
    for (;;) {
        char *last = strrchr(path, '/');

        s->fn(s->arg, path, v2);
        if (strlen(path) <= top || last == NULL || last < path + top)
            return;
        *last = '\0';
    }
}

/* The group of this process in the controller's hierarchy: "N:memory:/path", or "0::/path". */
static bool find_group(const struct search *s, bool v2, char ret[PATH_MAX])
{
    char path[PATH_MAX], line[PATH_MAX + 128];
    bool found = false;
    FILE *f;

    snprintf(path, sizeof path, "%s/proc/self/cgroup", s->root);
    f = fopen(path, "re");
    while (f != NULL && !found && fgets(line, sizeof line, f) != NULL) {
        char *names = strchr(line, ':'), *group = names ? strchr(names + 1, ':') : NULL;

        if (group == NULL)
            continue;
        *group++ = '\0';
        group[strcspn(group, "\n")] = '\0';
        names++;
        found = v2 ? names[0] == '\0' : is_listed(names, s->controller);
        snprintf(ret, PATH_MAX, "%.*s", PATH_MAX - 1, group);
    }
    if (f != NULL)
        fclose(f);
    return found;
}

/* Lines of mountinfo: ID PARENT DEVICE ROOT MOUNTED OPTIONS ... - TYPE SOURCE OPTIONS; proc(5). In
 * a container the mount's root may be its own group, and what `group` says another's view. */
static void look_at_mount(const struct search *s, char *line)
{
    char from[PATH_MAX], at[PATH_MAX / 2], type[32], options[1024] = "", group[PATH_MAX];
    char mounted[PATH_MAX];
    const char *rest = strstr(line, " - "), *below;
    size_t n;
    bool v2;

    if (rest == NULL || sscanf(line, "%*s %*s %*s %4095s %2047s", from, at) != 2 ||
        sscanf(rest, " - %31s %*s %1023s", type, options) < 1)
        return;
    v2 = strcmp(type, "cgroup2") == 0;
    if ((!v2 && (strcmp(type, "cgroup") != 0 || !is_listed(options, s->controller))) ||
        !find_group(s, v2, group))
        return;
    n = strcmp(from, "/") == 0 ? 0 : strlen(from);
    below = strncmp(group, from, n) == 0 && (group[n] == '/' || group[n] == '\0') ? group + n : "";
    if (strcmp(below, "/") == 0 || strstr(below, "/..") != NULL)
        below = "";
    if (snprintf(mounted, sizeof mounted, "%s%s", s->root, at) < (int)sizeof mounted)
        walk_up(s, mounted, below, v2);
}

void cgroup_each(const char *root, const char *controller, cgroup_fn fn, void *arg)
{
    const struct search s = { root, controller, fn, arg };
    char path[PATH_MAX], line[2 * PATH_MAX];
    FILE *f;

    snprintf(path, sizeof path, "%s/proc/self/mountinfo", root);
    f = fopen(path, "re");
    while (f != NULL && fgets(line, sizeof line, f) != NULL)
        look_at_mount(&s, line);
    if (f != NULL)
        fclose(f);
}
