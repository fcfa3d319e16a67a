/*
 * ids.h - gives ids to events that have none, if they follow from the call (call_rows.h), or if
 * the client was opened to wait without a limit.
 *
 * After NOT_LEADER or a broken connection, nobody knows whether a batch is stored. With ids from
 * the client, the batch can be sent again, because the cluster recognises every repeat. Any other
 * id is a random prefix for the request, followed by the event's position.
 *
 * Thread:  that of the request's owner.
 * Memory:  18 bytes for each such event.
 */
#ifndef SLUICE_CLIENT_IDS_H
#define SLUICE_CLIENT_IDS_H

#include "client/internal.h"

/* Takes r, which has no header yet. Gives r itself, or a copy with ids. Returns 0 or a negative
 * errno. */
int ids_assign(struct request **ret, struct sluice_client *c, struct request *r);
/* Adds the assigned ids to the outcomes of r's events, which borrow them from r. */
void ids_report(const struct request *r, struct sluice_outcome *outcome);

#endif
