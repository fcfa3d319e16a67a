/*
 * cluster_schemas.h - gets the cluster's schemas with a producer's rights, when schemas_now() is
 * first called.
 *
 * That may be before a load has its connection, since a file is recognised first. So each schema
 * comes in the welcome of a connection of its own. They are asked for only once, so that every pass
 * over a file makes the same events.
 *
 * Thread:  any; the first one that needs them does the work.
 */
#ifndef SLUICE_CLI_LOAD_CLUSTER_SCHEMAS_H
#define SLUICE_CLI_LOAD_CLUSTER_SCHEMAS_H

#include <stdbool.h>

#include "client/sluice.h"

enum cluster_schemas { CLUSTER_SCHEMAS_UNASKED, CLUSTER_SCHEMAS_KNOWN, CLUSTER_SCHEMAS_FAILED };

/* Borrows the texts of the options until the process ends. */
void cluster_schemas_from(const struct sluice_options *o, bool (*is_interrupted)(void));
enum cluster_schemas cluster_schemas_state(void);

#endif
