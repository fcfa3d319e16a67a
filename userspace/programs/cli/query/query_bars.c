/*
 * query_bars.c - puts the options of `sluice query --bars` into its request.
 */
#include "cli/query/query.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/common/text_file.h"
#include "query/bars/conditions.h"
#include "query/bars/options.h"

/* The table is checked here, too, so that a mistake is reported with the name of its file. */
static int read_conditions(const char *text, char *ret, size_t cap)
{
    struct text_file file = { .name = "--conditions" };
    char error[YAML_ERROR_BYTES];
    struct conditions table;
    size_t bytes = strlen(text);
    int rc = CLI_OK;

    if (strcmp(text, CONDITIONS_NO_TABLE) == 0) {
        strcpy(ret, text);
        return CLI_OK;
    }
    if (!conditions_is_shipped(text) && text[0] != '{') {
        if (strcmp(text, "-") != 0 && access(text, F_OK) < 0)
            return cli_usage(
                "--conditions takes cta, utp, none, or a file with a table, not '%.60s'", text);
        rc = text_file_read(&file, text, cap - 1, CLI_USAGE);
        text = file.data;
        bytes = file.bytes;
    }
    if (rc == CLI_OK && (bytes >= cap || memchr(text, '\0', bytes) != NULL))
        rc = cli_error(CLI_USAGE, "%s: a table is a text of at most %zu bytes", file.name, cap - 1);
    if (rc == CLI_OK) {
        *(char *)mempcpy(ret, text, bytes) = '\0';
        if (conditions_read(&table, file.name, ret, error) < 0)
            rc = cli_error(CLI_USAGE, "%s", error);
    }
    free(file.data);
    return rc;
}

int query_bars_end(struct query_options *o)
{
    sluice_v1_QueryRequest *r = &o->request;
    const char *wrong;
    int rc = CLI_OK;

    if (o->conditions != NULL)
        rc = read_conditions(o->conditions, r->bar_conditions, sizeof r->bar_conditions);
    if (rc != CLI_OK)
        return rc;
    if (r->what == sluice_v1_QueryRequest_What_BARS)
        wrong = bars_options_end(r);
    else
        wrong = !bars_have_options(r) ? NULL
                                      : "--session, --calendar, --conditions, --listing-venue, "
                                        "--local-midnight, --price, --vwap, --fill and "
                                        "--with-stored are for --bars";
    return wrong != NULL ? cli_usage("%s", wrong) : CLI_OK;
}
