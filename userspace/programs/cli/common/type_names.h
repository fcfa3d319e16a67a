/*
 * type_names.h - the names of the users' own event types, as the daemon's settings have them.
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

/* The daemon that type_name() asks. Borrowed as long as type_name() is called. */
void type_names_from(const struct cli_options *o);

/* The name of a type of 64 and above, or NULL. Asks the daemon for a number without a known name,
 * but not again within a few seconds. */
const char *type_name(unsigned type);

/* Asks the node for the settings envelope.*, before events are printed in their envelope. */
int type_names_envelope(const struct cli_options *o);

#endif
