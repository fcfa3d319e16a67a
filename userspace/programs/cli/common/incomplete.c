/*
 * incomplete.c - keeps the first finding until the command ends.
 */
#include "cli/common/incomplete.h"

#include <inttypes.h>

#include "cli/common/cli.h"
#include "cluster/disk/tiers.h"

static thread_local char last_error[1024];
static json_t *finding;
static bool wants_json, has_document;

void incomplete_hear(const char *format, va_list args)
{
    vsnprintf(last_error, sizeof last_error, format, args);
}

int incomplete_note(const char *reason)
{
    if (finding == NULL)
        finding = json_pack("{s:b, s:s, s:o*}", "complete", false, "reason", reason, "problem",
                            json_string(last_error));
    return CLI_NEGATIVE;
}

uint64_t incomplete_pass(const struct tiers_hole *hole)
{
    static uint64_t told;

    if (hole->last > told) {
        told = hole->last;
        cli_error(CLI_NEGATIVE,
                  "the log is incomplete: the records %" PRIu64 " to %" PRIu64
                  " are lost, with %" PRIu64 " events",
                  hole->first, hole->last, hole->events);
        incomplete_note("lost");
    }
    return hole->last + 1;
}

void incomplete_wants_json(void) { wants_json = true; }

void incomplete_add(json_t *document)
{
    has_document = finding != NULL;
    if (finding != NULL && json_is_object(document))
        json_object_update_missing(document, finding);
}

int incomplete_end(int code)
{
    if (finding == NULL)
        return code;
    code = code == CLI_OK ? CLI_NEGATIVE : code;
    return wants_json && !has_document ? cli_print_json(json_object(), code) : code;
}
