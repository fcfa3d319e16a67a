/*
 * where.h - `--where PATTERN`: the event pattern of commands that choose events.
 */
#ifndef SLUICE_CLI_COMMON_WHERE_H
#define SLUICE_CLI_COMMON_WHERE_H

#include <stddef.h>

/* text: a file's name, `-`, or the JSON itself; NULL: none, and ret is not changed. Checks the
 * pattern. Returns CLI_OK, or an exit code after an error message on stderr. */
int where_read(const char *text, char *ret, size_t cap);
/* The same for an option of another name. */
int where_read_as(const char *option, const char *text, char *ret, size_t cap);

#endif
