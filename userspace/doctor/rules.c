/*
 * rules.c - the directories of rules. Only the leader uses them, so a node that lacks one looks
 * well until it takes over.
 */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "doctor/checks.h"

static void check_directory(struct doctor *d, const char *key, const char *path, const char *use)
{
    struct stat s;
    int e;

    if (path[0] == '\0')
        return;
    e = stat(path, &s) < 0 ? errno : S_ISDIR(s.st_mode) ? 0 : ENOTDIR;
    if (e == 0) {
        doctor_say(d, DOCTOR_GOOD, "rules", "%s %s is there", key, path);
    } else if (e == EACCES) {
        doctor_say(d, DOCTOR_NOTE, "rules", "this user may not look at %s %s", key, path);
        doctor_mend(d, "run sluice doctor as the node's user");
    } else {
        doctor_say(d, DOCTOR_DANGER, "rules", "%s %s: %s", key, path, strerror(e));
        doctor_cost(d, "while this node leads, rules that %s fail", use);
        doctor_mend(d, "make the directory, as on the other nodes, or correct %s", key);
    }
}

void doctor_rules(struct doctor *d)
{
    if (!d->config->rules.enabled)
        return;
    check_directory(d, "rules.secrets_dir", d->config->rules.secrets_dir, "need a secret");
    check_directory(d, "rules.files_dir", d->config->rules.files_dir, "write a file");
}
