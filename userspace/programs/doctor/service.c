/*
 * service.c - may the node write a directory when systemd runs it? The doctor's own writes do not
 * show that, because the service has another user, and sees most of the file system as read-only.
 *
 * It reads the unit's files, so it needs no running systemd. It does not know specifiers, continued
 * lines, or paths with blanks.
 */
#include <glob.h>
#include <grp.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "doctor/checks.h"

#define VALUE_BYTES 4096u
#define GROUPS_MAX  256
#define BLANKS      " \t\r\n\""

struct unit {
    char command[VALUE_BYTES], writable[VALUE_BYTES], state[VALUE_BYTES], runtime[VALUE_BYTES],
        groups[VALUE_BYTES]; /* lists */
    char user[64], group[64];
    bool is_strict, hides_homes;
};

/* --- the unit --------------------------------------------------------------------------------- */

/* An empty value empties the list. */
static void list_add(char list[VALUE_BYTES], const char *value)
{
    const size_t used = value[0] != '\0' ? strlen(list) : 0;

    snprintf(list + used, VALUE_BYTES - used, " %s", value);
}

static void read_file(struct unit *u, const char *path)
{
    FILE *f = fopen(path, "re");
    char line[VALUE_BYTES];

    while (f != NULL && fgets(line, sizeof line, f) != NULL) {
        char key[32] = "", value[2048] = "", word[64] = "";

        if (sscanf(line, " %31[A-Za-z] = %2047[^\n]", key, value) < 1)
            continue;
        (void)sscanf(value, "%63s", word);
        if (strcmp(key, "ExecStart") == 0)
            list_add(u->command, value);
        else if (strcmp(key, "ReadWritePaths") == 0 || strcmp(key, "BindPaths") == 0)
            list_add(u->writable, value);
        else if (strcmp(key, "StateDirectory") == 0)
            list_add(u->state, value);
        else if (strcmp(key, "RuntimeDirectory") == 0)
            list_add(u->runtime, value);
        else if (strcmp(key, "SupplementaryGroups") == 0)
            list_add(u->groups, value);
        else if (strcmp(key, "User") == 0)
            strcpy(u->user, word);
        else if (strcmp(key, "Group") == 0)
            strcpy(u->group, word);
        else if (strcmp(key, "ProtectSystem") == 0)
            u->is_strict = strcmp(word, "strict") == 0;
        else if (strcmp(key, "ProtectHome") == 0)
            u->hides_homes = strcmp(word, "yes") == 0 || strcmp(word, "true") == 0;
    }
    if (f != NULL)
        fclose(f);
}

/* The last unit that is found replaces the others, and all drop-ins add to it. */
static void read_unit(struct unit *u, const char *root)
{
    for (int is_drop_in = 0; is_drop_in <= 1; is_drop_in++) {
        char pattern[PATH_MAX];
        glob_t found = { 0 };

        snprintf(pattern, sizeof pattern,
                 "%s/{lib,usr/local/lib,run,etc}/systemd/system/sluiced.service%s", root,
                 is_drop_in ? ".d/*.conf" : "");
        if (glob(pattern, GLOB_BRACE, NULL, &found) == 0) {
            for (size_t i = is_drop_in ? 0 : found.gl_pathc - 1; i < found.gl_pathc; i++)
                read_file(u, found.gl_pathv[i]);
        }
        globfree(&found);
    }
}

/* Follows the links in the part of a path that exists. */
static void resolve(const char *path, char ret[PATH_MAX])
{
    char there[CONFIG_PATH_BYTES];

    doctor_find_directory(path, there);
    if (strcmp(there, ".") == 0 || realpath(there, ret) == NULL)
        snprintf(ret, PATH_MAX, "%s", path);
    else
        snprintf(ret + strlen(ret), PATH_MAX - strlen(ret), "%s", path + strlen(there));
}

/* Is the path one of the list, or below one? Each of the list's paths gets the prefix. */
static bool list_covers(const char *list, const char *prefix, const char *path)
{
    char words[VALUE_BYTES], whole[CONFIG_PATH_BYTES], above[PATH_MAX], real[PATH_MAX], *rest;

    snprintf(words, sizeof words, "%s", list);
    resolve(path, real);
    for (const char *w = strtok_r(words, BLANKS ":=", &rest); w != NULL;
         w = strtok_r(NULL, BLANKS ":=", &rest)) {
        size_t n;

        snprintf(whole, sizeof whole, "%s%s", prefix, w + strspn(w, "-+"));
        if (whole[0] != '/')
            continue;
        resolve(whole, above);
        n = strlen(above);
        n -= above[n - 1] == '/';
        if (strncmp(real, above, n) == 0 && (real[n] == '/' || real[n] == '\0'))
            return true;
    }
    return false;
}

/* --- its user --------------------------------------------------------------------------------- */

/* Returns their number, or -1. */
static int find_groups(struct unit *u, const struct passwd *user, gid_t ret[GROUPS_MAX])
{
    const struct group *g = getgrnam(u->group);
    int n = GROUPS_MAX;
    char *rest;

    if (getgrouplist(user->pw_name, g != NULL ? g->gr_gid : user->pw_gid, ret, &n) < 0)
        return -1;
    for (const char *w = strtok_r(u->groups, BLANKS, &rest); w != NULL && n < GROUPS_MAX;
         w = strtok_r(NULL, BLANKS, &rest)) {
        g = getgrnam(w);
        if (g != NULL)
            ret[n++] = g->gr_gid;
    }
    return n;
}

enum trial { TRIAL_ALLOWED, TRIAL_DENIED, TRIAL_IMPOSSIBLE };

/* A child process becomes the user and asks the kernel, which also knows ACLs and mounts. */
static enum trial try_as_user(struct unit *u, const char *directory)
{
    const struct passwd *user = getpwnam(u->user[0] != '\0' ? u->user : "root");
    gid_t groups[GROUPS_MAX];
    const int n = user != NULL ? find_groups(u, user, groups) : -1;
    int status;
    pid_t child;

    if (n <= 0)
        return TRIAL_IMPOSSIBLE;
    child = fork();
    if (child == 0) {
        if (user->pw_uid != getuid() &&
            (setgroups((size_t)n, groups) < 0 || setgid(groups[0]) < 0 || setuid(user->pw_uid) < 0))
            _exit(TRIAL_IMPOSSIBLE);
        _exit(access(directory, W_OK | X_OK) == 0 ? TRIAL_ALLOWED : TRIAL_DENIED);
    }
    if (child < 0 || waitpid(child, &status, 0) < 0 || !WIFEXITED(status))
        return TRIAL_IMPOSSIBLE;
    return (enum trial)WEXITSTATUS(status);
}

/* Is the path in a StateDirectory or RuntimeDirectory? systemd makes these for the user. */
static bool is_in_own_directory(const struct unit *u, const char *path)
{
    return list_covers(u->state, "/var/lib/", path) || list_covers(u->runtime, "/run/", path);
}

/* Is such a directory the nearest one of the path that exists at the start? */
static bool is_made_by_systemd(const struct unit *u, const char *path, const char *there)
{
    char parent[CONFIG_PATH_BYTES + 4];

    snprintf(parent, sizeof parent, "%s/..", there);
    return is_in_own_directory(u, path) && !is_in_own_directory(u, parent);
}

bool doctor_service_may_write(struct doctor *d, const char *subject, const char *path)
{
    char there[CONFIG_PATH_BYTES];
    struct unit u = { 0 };
    enum trial trial;

    if (path[0] != '/' || d->config->file[0] == '\0')
        return true;
    read_unit(&u, d->units_root ?: "");
    doctor_find_directory(path, there);
    if (!list_covers(u.command, "", d->config->file) || is_made_by_systemd(&u, path, there))
        return true;
    trial = try_as_user(&u, there);
    if (u.hides_homes && list_covers("/home /root /run/user", "", path)) {
        doctor_say(d, DOCTOR_DANGER, subject,
                   "the service may not write %s: its unit hides home directories", path);
        doctor_mend(d, "choose a directory outside of /home and /root");
    } else if (u.is_strict && !list_covers(u.writable, "", path) &&
               !is_in_own_directory(&u, path)) {
        doctor_say(d, DOCTOR_DANGER, subject,
                   "the service may not write %s: its unit does not allow that", path);
        doctor_mend(d, "systemctl edit sluiced, and add ReadWritePaths=%.150s under [Service]",
                    path);
    } else if (trial == TRIAL_DENIED) {
        doctor_say(d, DOCTOR_DANGER, subject, "the service may not write %s as the user %s", path,
                   u.user);
        doctor_mend(d, "install -d -o %s %.150s", u.user, path);
    } else {
        if (trial == TRIAL_IMPOSSIBLE) {
            doctor_say(d, DOCTOR_NOTE, subject, "it was not tried whether the user %s may write %s",
                       u.user, path);
            doctor_mend(d, "run this as root, or as the user of the service");
        }
        return true;
    }
    doctor_cost(d, "under systemd, all that the node writes there fails");
    return false;
}
