/*
 * schema_dir.c - see schema_dir.h.
 */
#include "cli/files/schema_dir.h"

#include <pthread.h>

#include "cli/common/cli.h"
#include "cli/common/incomplete.h"
#include "cli/files/log_dir.h"
#include "cli/files/state_dir.h"
#include "query/answer/answer.h"
#include "schema/schemas.h"

static char log_path[PATH_MAX];

/* If the end of the log cannot be found, the command fails, and reports the reason itself. */
static void read_schemas(void)
{
    uint64_t last;
    int e = state_dir_last(log_path, &last);

    if (e == 0 && (e = state_dir_publish_schemas(log_path, last)) < 0) {
        cli_error(CLI_NEGATIVE, "not all schemas are known, so bodies may not be decoded: %s",
                  query_sentence(e));
        incomplete_note(e == -EREMOTEIO && log_dir_hole(log_path, 0) != NULL ? "lost" : "damaged");
    }
}

static void read_once(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, read_schemas);
}

int schema_dir_from(const char *dir, const char *config)
{
    schemas_fetch_with(read_once);
    return log_dir_or_bucket(dir, config, log_path);
}
