/*
 * incomplete.c - keeps the first finding until the command ends.
 */
#include "cli/common/incomplete.h"

#include "cli/common/cli.h"

static _Thread_local char last_error[1024];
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
