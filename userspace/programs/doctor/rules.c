/*
 * rules.c - the directories and the functions of rules. Only the leader uses them, so a node that
 * lacks one looks well until it takes over.
 */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "deliver/flow/calls.h"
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

static void check_functions(struct doctor *d)
{
    const struct config_rules *rules = &d->config->rules;
    char why[TARGET_ERROR_BYTES];
    uint32_t good = 0;

    for (uint32_t i = 0; i < rules->functions.n; i++) {
        const char *name = rules->functions.at[i].name;
        const int e = calls_check(rules, name, why);

        if (e == 0) {
            good++;
        } else if (e == -EPERM) {
            doctor_say(d, DOCTOR_NOTE, "rules",
                       "this user may not read the secrets of the function %s", name);
            doctor_mend(d, "run sluice doctor as the node's user");
            return;
        } else {
            doctor_say(d, DOCTOR_DANGER, "rules", "the function %.64s: %s", name, why);
            doctor_cost(d, "while this node leads, tasks that call it fail");
            doctor_mend(
                d, "correct rules.functions, rules.hosts or the secret, as on the other nodes");
            return;
        }
    }
    if (good > 0)
        doctor_say(d, DOCTOR_GOOD, "rules", "the hosts and secrets of rules.functions can be used");
}

void doctor_rules(struct doctor *d)
{
    if (!d->config->rules.enabled)
        return;
    check_directory(d, "rules.secrets_dir", d->config->rules.secrets_dir, "need a secret");
    if (doctor_service_may_write(d, "rules", d->config->rules.files_dir))
        check_directory(d, "rules.files_dir", d->config->rules.files_dir, "write a file");
    check_functions(d);
}
