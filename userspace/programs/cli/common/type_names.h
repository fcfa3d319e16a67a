/*
 * type_names.h - the names and schemas of the users' own event types, as the daemon has them.
 *
 * One thread; some 20 KB of static memory.
 */
#ifndef SLUICE_CLI_COMMON_TYPE_NAMES_H
#define SLUICE_CLI_COMMON_TYPE_NAMES_H

#include "cli/common/cli.h"
#include "config/settings/settings.h"

/* Reads the current settings, but only the types. Returns CLI_OK, or an exit code after an error
 * message on stderr. */
int type_names_fetch(const struct cli_options *o, struct settings *ret);

/* Asks for the schemas and publishes them (schema/schemas.h). Returns as type_names_fetch(). */
int type_names_schemas(const struct cli_options *o);

/* The daemon that type_name() and schemas_now() ask, the latter at most every few seconds and only
 * in this thread. NULL: none. The call makes both functions ask again. */
void type_names_from(const struct cli_options *o);

/* For a command that reads files: from now on, type_name() asks this function instead. */
void type_names_find_with(const char *(*find)(unsigned type));

/* For an event that may be newer than its schema. Returns whether the next schemas_now() asks the
 * daemon again, which it does at most once a second. */
bool type_names_doubt_schemas(void);

/* The name of a type of 64 and above, or NULL. Asks the daemon for a number without a known name,
 * but not again within a few seconds. */
const char *type_name(unsigned type);

/* Asks the node for the settings envelope.*, before events are printed in their envelope. */
int type_names_envelope(const struct cli_options *o);

#endif
