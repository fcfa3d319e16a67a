/*
 * claim.h - tells the table of another copy of the log, also when the record at its position is
 * gone (archive/claims.h).
 *
 * Thread:  the writer's.
 */
#ifndef SLUICE_TABLE_CLAIM_H
#define SLUICE_TABLE_CLAIM_H

#include "table/progress.h"
#include "table/site.h"

/* Before a new position is committed. Sets next->node, to 0 if the disk does not take the claim. */
void claim_position(const struct site *site, const struct progress *stored, struct progress *next);
/* `moved` is as for progress_is_of_copy(), with this writer's epoch. Returns 0, -EUCLEAN for the
 * table of another copy, or -EAGAIN while a member that may have written it is silent. */
int claim_check(const struct site *site, struct bucket_call *call, const char *uuid, bool is_empty,
                const struct progress *p, const struct progress *moved);

#endif
