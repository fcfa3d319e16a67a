/*
 * log_dir.c - finds the directory that a command is to read, and gives the process its keys.
 */
#include "cli/files/log_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/files/bucket_dir.h"
#include "cli/common/cli.h"
#include "cli/common/incomplete.h"
#include "cluster/copy/copy.h"
#include "cluster/copy/log_keys.h"
#include "cluster/read/sealed.h"

/* These last as long as the process. */
static struct config *config;
static struct archive_access *given;
static struct bucket_dir view;
static const char *checked; /* by check_whole() */

#define TAKE(to, text) ((size_t)snprintf(to, sizeof to, "%s", (text) ?: "") < sizeof to)

static int open_access(const char *file, const char *bucket)
{
    char error[CONFIG_ERROR_BYTES], why[BUCKET_WHY_BYTES];
    bool fits;

    if (!cli_config_load(file, &config, error))
        return cli_error(CLI_USAGE, "%s", error);
    fits = bucket == NULL || TAKE(config->archive.bucket.url, bucket);
    if (config->encryption.keys_file[0] == '\0' && config->encryption.keys_command[0] == '\0')
        fits = fits && TAKE(config->encryption.keys_file, getenv("SLUICE_KEYS_FILE")) &&
               TAKE(config->encryption.keys_command, getenv("SLUICE_KEYS_COMMAND"));
    if (!fits)
        return cli_usage("the name of the bucket or of the keys is too long");
    if (config->encryption.keys_file[0] != '\0' && config->encryption.keys_command[0] != '\0')
        return cli_usage("set $SLUICE_KEYS_FILE or $SLUICE_KEYS_COMMAND, not both");
    return archive_access_open(&given, config, why) < 0 ? cli_error(CLI_REFUSED, "%s", why)
                                                        : CLI_OK;
}

int log_dir_access(const char *file, const char *bucket, const struct archive_access **ret)
{
    const int rc = given == NULL ? open_access(file, bucket) : CLI_OK;

    if (ret != NULL)
        *ret = given;
    return rc;
}

void log_dir_stop(void) { archive_access_stop(given); }

static int check_key(void *arg, const struct cipher_key *key, const char *file, uint64_t last)
{
    char error[KEYRING_ERROR_BYTES];
    struct cipher c;
    const int e = key->id[0] != '\0' ? cipher_init(&c, given->ring, key, file, error) : 0;

    cipher_fini(&c);
    if (e != -ENOKEY)
        return CLI_OK;
    return cli_error(CLI_REFUSED, "%s/%s%s", (const char *)arg, error,
                     given->ring == NULL ? ": give --config FILE, or set $SLUICE_KEYS_FILE" : "");
}

/* The command reports other errors when it meets them. */
int log_dir_check_keys(const char *log)
{
    const int rc = log_keys_each(log, check_key, (void *)log);

    return rc > 0 ? rc : CLI_OK;
}

int log_dir_path(const char *dir, char ret[PATH_MAX], bool *ret_in_data)
{
    struct stat st;
    bool in_data = *ret_in_data = snprintf(ret, PATH_MAX, "%s/log", dir) < PATH_MAX &&
                                  stat(ret, &st) == 0 && S_ISDIR(st.st_mode);

    if (bucket_dir_is(dir))
        return cli_error(CLI_REFUSED,
                         "%s is a bucket, and this command takes a data directory; `sluice restore "
                         "--verify` makes one, and checks all of the bucket",
                         dir);
    if (!in_data && snprintf(ret, PATH_MAX, "%s", dir) >= PATH_MAX)
        return cli_error(CLI_USAGE, "the directory's name is too long");
    if (stat(ret, &st) < 0)
        return cli_error(CLI_REFUSED, "%s: %s", ret, strerror(errno));
    return CLI_OK;
}

int log_dir_find(const char *dir, const char *file, char ret[PATH_MAX], bool *ret_in_data)
{
    return log_dir_path(dir, ret, ret_in_data)
               ?: log_dir_access(file, NULL, NULL) ?: log_dir_check_keys(ret);
}

/* What there is may be all that is left, so it is read all the same. */
static void check_whole(const char *dir, const char *log)
{
    char error[LOG_ERROR_BYTES], mark[PATH_MAX + 16];
    const char *reason = NULL;
    struct disk *d;

    if (disk_real_open_shared(&d, log) < 0)
        return;
    tiers_set_reach(d, TIERS_READER);
    snprintf(mark, sizeof mark, "%s/../" LOG_DIR_UNFINISHED, log);
    if (access(mark, F_OK) == 0 && log_copy_look(d) != COPY_BEGUN) {
        reason = "unfinished";
        strcpy(error, "it is a copy that was never completed");
    } else if (log_copy_lacks_beginning(d, error)) {
        reason = "beginning";
    } else if (log_copy_lacks_end(d, error)) {
        reason = "end";
    }
    d->ops->fini(d);
    if (reason != NULL) {
        cli_error(CLI_NEGATIVE, "%s is incomplete: %s", dir, error);
        incomplete_note(reason);
    }
}

int log_dir_or_bucket(const char *dir, const char *file, char ret[PATH_MAX])
{
    bool in_data;
    int rc = CLI_OK;

    if (!bucket_dir_is(dir)) {
        rc = log_dir_find(dir, file, ret, &in_data);
        if (rc == CLI_OK && dir != checked)
            check_whole(checked = dir, ret);
        return rc;
    }
    if (view.name == NULL) {
        view = (struct bucket_dir){ .name = dir, .log.for_queries = true };
        rc = log_dir_access(file, dir, NULL) ?: bucket_dir_make(&view, given);
    }
    memcpy(ret, view.path, PATH_MAX);
    return rc;
}

const struct tiers_hole *log_dir_hole(const char *log, uint64_t from)
{
    const int dir = open(log, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const struct tiers_hole *hole = NULL;
    struct sealed_list list;

    if (dir < 0)
        return NULL;
    if (sealed_list_read(&list, dir) == 0) {
        for (size_t i = 0; i < list.n && hole == NULL; i++) {
            if (list.at[i].tier == SEALED_COLD && list.at[i].first >= from)
                hole = tiers_hole_at(list.at[i].first);
        }
        sealed_list_fini(&list);
    }
    close(dir);
    return hole;
}

bool log_dir_tell_holes(const char *log)
{
    const struct tiers_hole *hole;
    uint64_t from = 0;

    while ((hole = log_dir_hole(log, from)) != NULL)
        from = incomplete_pass(hole);
    return from > 0;
}

const struct calendar_set *log_dir_calendars(void)
{
    return config != NULL ? config->calendars : NULL;
}
