/*
 * claim.h - tells the table of another copy of the log when the record at its position is gone.
 *
 * A snapshot names the node that has moved the position, and that node notes the record's time in
 * its data directory first. So a later position in its name is the work of a copy of the directory.
 * A node also notes a table that it has found to be of a copy, since a prune removes the proof.
 * The file `table-claim` is one line, which begins with its version:
 *
 *   1 RECORD_NS UUID
 *
 * Thread:  the writer's.
 * Errors:  none. A file that is missing or damaged says nothing, and so stops no writer.
 */
#ifndef SLUICE_TABLE_CLAIM_H
#define SLUICE_TABLE_CLAIM_H

#include "table/progress.h"
#include "table/site.h"

struct claim {
    uint64_t record_ns; /* this directory has moved no table further; 0: not known */
    char refused[40];   /* a table's UUID, or "" */
    bool is_saved;
};

/* For a leader, before the others. */
void claim_load(struct claim *c, const struct site *site);
/* Before a new position is committed. Sets p->node, to 0 if the disk does not take the note. */
void claim_position(struct claim *c, const struct site *site, struct progress *p);
/* Is this table of another copy? `moved` is as for progress_is_of_copy(). */
bool claim_refuses(struct claim *c, const struct site *site, const char *uuid,
                   const struct progress *p, const struct progress *moved);

#endif
