/*
 * actor.c - names the person who asks for a change, for the log's audit trail.
 *
 * Thread:  any.
 */
#include <inttypes.h>
#include <stdio.h>

#include "daemon/state/operate.h"

void pipeline_actor(const struct pipeline *p, const struct admin_asker *asker, char *ret,
                    size_t bytes)
{
    if (asker->name[0] != '\0')
        snprintf(ret, bytes, "%.*s", (int)bytes - 1, asker->name);
    else
        snprintf(ret, bytes, "uid %" PRIu32 " on node %" PRIu32, asker->uid, p->config->node.id);
}
