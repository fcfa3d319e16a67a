/*
 * where.c - see where.h.
 */
#include "cli/common/where.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/common/cli.h"
#include "cli/common/text_file.h"
#include "pattern/pattern.h"

int where_read_as(const char *option, const char *text, char *ret, size_t cap)
{
    struct text_file file = { .name = option };
    struct text_fault fault;
    struct pattern *pattern = NULL;
    size_t bytes = text != NULL ? strlen(text) : 0;
    int rc = CLI_OK;

    if (text == NULL)
        return CLI_OK;
    if (text[strspn(text, " \t\n")] != '{') {
        if (strcmp(text, "-") != 0 && access(text, F_OK) < 0 && errno == ENOENT)
            return cli_error(CLI_USAGE,
                             "%s: '%.60s' is neither a file nor a pattern, like "
                             "'{\"price\": [{\"numeric\": [\">\", 100]}]}'",
                             option, text);
        rc = text_file_read(&file, text, PATTERN_BYTES_MAX, CLI_USAGE);
        text = file.data;
        bytes = file.bytes;
    }
    if (rc == CLI_OK && bytes >= cap)
        rc = cli_error(CLI_USAGE, "%s: a pattern has at most %zu bytes, and this one %zu",
                       file.name, cap - 1, bytes);
    if (rc == CLI_OK && memchr(text, '\0', bytes) != NULL)
        rc = cli_error(CLI_USAGE, "%s: that is no pattern", file.name);
    if (rc == CLI_OK && pattern_compile(&pattern, text, bytes, PATTERN_OF_EVENTS, &fault) < 0)
        rc = cli_error(CLI_USAGE, "%s:%u:%u: %s", file.name, fault.line, fault.column,
                       fault.sentence);
    if (rc == CLI_OK) {
        memcpy(ret, text, bytes);
        ret[bytes] = '\0';
    }
    pattern_free(pattern);
    free(file.data);
    return rc;
}

int where_read(const char *text, char *ret, size_t cap)
{
    return where_read_as("--where", text, ret, cap);
}
