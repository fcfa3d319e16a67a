/*
 * schema_dir.c - see schema_dir.h.
 */
#include "cli/files/schema_dir.h"

#include <pthread.h>

#include "cli/common/cli.h"
#include "cli/common/incomplete.h"
#include "cli/common/type_names.h"
#include "cli/files/log_dir.h"
#include "cli/files/state_dir.h"
#include "event/event_envelope.h"
#include "query/answer/answer.h"
#include "schema/schemas.h"

static char log_path[PATH_MAX];
static struct settings names;

static void note_failure(const char *what, int e)
{
    cli_error(CLI_NEGATIVE, "%s: %s", what, query_sentence(e));
    incomplete_note(e == -EREMOTEIO && log_dir_hole(log_path, 0) != NULL ? "lost" : "damaged");
}

/* If the end of the log cannot be found, the command fails, and reports the reason itself. */
static void read_schemas(void)
{
    uint64_t last;
    int e = state_dir_last(log_path, &last);

    if (e == 0 && (e = state_dir_publish_schemas(log_path, last)) < 0)
        note_failure("not all schemas are known, so bodies may not be decoded", e);
}

static void read_names(void)
{
    uint64_t last;
    int e = state_dir_last(log_path, &last);

    settings_init(&names);
    if (e == 0 && (e = state_dir_names(log_path, last, &names)) < 0)
        note_failure("not all names of types are known, so some may appear as numbers", e);
}

static const struct settings *settings_once(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, read_names);
    return &names;
}

void schema_dir_envelope(void) { envelope_defaults_set(settings_once()); }

/* A schema has its type's name, which saves reading the settings. */
static const char *name_of(unsigned type)
{
    if (schemas_of_type(type) != NULL)
        return schema_name(schemas_of_type(type));
    return settings_once()->name[type][0] != '\0' ? names.name[type] : NULL;
}

static void read_once(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, read_schemas);
}

int schema_dir_from(const char *dir, const char *config)
{
    schemas_fetch_with(read_once);
    type_names_find_with(name_of);
    return log_dir_or_bucket(dir, config, log_path);
}
