/*
 * zone_dir.c - see zone_dir.h.
 */
#include "cli/files/zone_dir.h"

#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/common/cli.h"
#include "cli/files/log_dir.h"
#include "cli/files/state_dir.h"
#include "query/answer/answer.h"

int zone_dir_read(const struct times_source *source, struct cluster_zone *ret)
{
    char log[PATH_MAX];
    uint64_t last = 0;
    const int rc = log_dir_or_bucket(source->dir, source->common->config, log);
    int e;

    if (rc != CLI_OK)
        return rc;
    e = state_dir_last(log, &last);
    if (e == 0 && last == 0)
        return cli_error(CLI_REFUSED, "%s: there is no log", log);
    e = e ?: state_dir_zone(log, last, ret);
    return e == 0 ? CLI_OK
                  : cli_error(CLI_REFUSED,
                              "%s: the setting " SETTINGS_ZONE_KEY
                              " cannot be read, so give --time-zone: %s",
                              source->dir, query_sentence(e));
}

int zone_dir_read_apart(const struct times_source *source, struct cluster_zone *ret)
{
    struct cluster_zone *shared =
        mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    const pid_t child = shared != MAP_FAILED ? fork() : -1;
    int status = 0, rc;

    if (child == 0)
        _exit(zone_dir_read(source, shared));
    if (child < 0 || waitpid(child, &status, 0) < 0)
        rc = cli_error(CLI_REFUSED, "%s: %s", source->dir, strerror(errno));
    else if (!WIFEXITED(status))
        rc = cli_error(CLI_REFUSED, "signal %d has ended the search for the cluster's time zone",
                       WTERMSIG(status));
    else
        rc = WEXITSTATUS(status);
    if (rc == CLI_OK)
        *ret = *shared;
    if (shared != MAP_FAILED)
        munmap(shared, sizeof *shared);
    return rc;
}
