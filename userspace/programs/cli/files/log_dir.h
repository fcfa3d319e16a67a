/*
 * log_dir.h - the log's directory, for commands that read one without a daemon.
 *
 * The keys and the store's settings are those of the configuration that --config names. Without
 * them, they come from the environment. Functions return CLI_OK, or an exit code after an error
 * message on stderr.
 */
#ifndef SLUICE_CLI_FILES_LOG_DIR_H
#define SLUICE_CLI_FILES_LOG_DIR_H

#include <limits.h>
#include <stdint.h>

#define LOG_DIR_HELP                                                                               \
    "Keys for encrypted files come from --config FILE, $SLUICE_KEYS_FILE or "                      \
    "$SLUICE_KEYS_COMMAND.\n"                                                                      \
    "A bucket's endpoint and credentials come from --config FILE, or from AWS's usual "            \
    "variables.\n"

#define LOG_DIR_UNFINISHED "unfinished" /* beside the log of a copy, until that is complete */

struct archive_access;
struct tiers_hole;

/* Lets this process read encrypted and archived packs. bucket: the one that it is about to read, or
 * NULL. Only the first call counts. */
int log_dir_access(const char *config, const char *bucket, const struct archive_access **ret);
/* Ends the threads that read ahead. They must not run while exit() takes their libraries down. */
void log_dir_stop(void);
/* Are the keys there that the files of a log's directory need? */
int log_dir_check_keys(const char *log);

/* Finds `log` in a data directory (*ret_in_data), or takes the given directory itself. */
int log_dir_path(const char *dir, char ret[PATH_MAX], bool *ret_in_data);
/* The same, with the two steps above. */
int log_dir_find(const char *dir, const char *config, char ret[PATH_MAX], bool *ret_in_data);
/* The same for a reader of records, which may also be given a bucket. A directory that lacks
 * the beginning or the end of its log is reported, and is no error: see incomplete.h. */
int log_dir_or_bucket(const char *dir, const char *config, char ret[PATH_MAX]);

/* The first hole (tiers.h) of a log's directory from this record on, or NULL. Opens all stubs. */
const struct tiers_hole *log_dir_hole(const char *log, uint64_t from);
/* Reports all of them: see incomplete.h. Returns whether there is one. */
bool log_dir_tell_holes(const char *log);

/* After one of these: the calendars of that configuration. May be NULL. */
const struct calendar_set *log_dir_calendars(void);

#endif
