/*
 * cli.c - see cli.h.
 */
#include "cli/common/cli.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/output/bytes_text.h"
#include "base/text.h"
#include "cli/common/incomplete.h"

const char *cli_name, *cli_subcommand;
char *cli_kept_error;

int cli_error(int code, const char *format, ...)
{
    va_list args;

    if (cli_kept_error != NULL) {
        va_start(args, format);
        vsnprintf(cli_kept_error, CLI_ERROR_BYTES, format, args);
        va_end(args);
        return code;
    }
    fputs("sluice: ", stderr);
    va_start(args, format);
    vfprintf(stderr, format, args);
    va_end(args);
    fputc('\n', stderr);
    va_start(args, format);
    incomplete_hear(format, args);
    va_end(args);
    return code;
}

int cli_usage(const char *format, ...)
{
    va_list args;

    fprintf(stderr, "sluice %s: ", cli_name);
    va_start(args, format);
    vfprintf(stderr, format, args);
    va_end(args);
    fprintf(stderr, "\nTry: sluice %s%s%s --help\n", cli_name, cli_subcommand != NULL ? " " : "",
            cli_subcommand ?: "");
    return CLI_USAGE;
}

void *cli_alloc(size_t bytes)
{
    void *memory = calloc(1, bytes);

    if (memory == NULL)
        exit(cli_error(CLI_REFUSED, "no memory"));
    return memory;
}

bool cli_number(const char *text, uint64_t max, uint64_t *ret)
{
    uint64_t n;

    if (text_uint64(text, strlen(text), &n) < 0 || n > max)
        return false;
    *ret = n;
    return true;
}

int cli_finish(int code)
{
    if (fflush(stdout) == 0 && ferror(stdout) == 0)
        return code;
    return cli_error(CLI_REFUSED, "the output cannot be written: %s", strerror(errno));
}

int cli_print_json(json_t *document, int code)
{
    size_t layout = isatty(STDOUT_FILENO) ? JSON_INDENT(2) : JSON_COMPACT;

    json_times_add(document);
    incomplete_add(document);
    if (document == NULL || json_dumpf(document, stdout, layout | JSON_REAL_PRECISION(12)) < 0) {
        json_decref(document);
        return cli_error(CLI_REFUSED, "the output cannot be written");
    }
    json_decref(document);
    putchar('\n');
    return cli_finish(code);
}

const char *cli_bytes(char ret[CLI_BYTES_BYTES], uint64_t n) { return bytes_text(ret, n); }

const char *cli_time(char ret[CLI_TIME_BYTES], uint64_t unix_ns)
{
    time_t s = (time_t)(unix_ns / 1000000000u);
    struct tm tm;
    size_t n;

    if (unix_ns == 0 || gmtime_r(&s, &tm) == NULL)
        return "-";
    n = strftime(ret, CLI_TIME_BYTES, "%Y-%m-%dT%H:%M:%S", &tm);
    snprintf(ret + n, CLI_TIME_BYTES - n, ".%03uZ", (unsigned)(unix_ns / 1000000u % 1000u));
    return ret;
}
