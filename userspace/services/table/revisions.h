/*
 * revisions.h - the revision of each type's schema that the table's columns have, and which files
 * are *stale*: writing them again would give their rows other values (docs/design/query-index.md).
 *
 * A file's name has the version of the table at which it was written. The writer commits a new
 * revision before it writes a file with it, so that version tells which revision the file has.
 *
 * Thread:  any; nothing is shared.
 */
#ifndef SLUICE_TABLE_REVISIONS_H
#define SLUICE_TABLE_REVISIONS_H

#include "schema/schemas.h"
#include "table/data_file.h"

/* It is all zeros for a type that never had a schema. */
struct type_revision {
    uint64_t number, reading; /* as in struct schema; 0: the schema is deleted */
    uint64_t digest;          /* of all that decides a row's values, so not of the fields' names */
    /* Files from before these versions of the table are stale: all, and those with `has_unread`. */
    uint64_t all_since, unread_since;
};

struct revisions {
    struct type_revision of[SETTINGS_TYPES];
};

bool revisions_are_of(const struct revisions *r, const struct schemas *schemas);
/* Takes over the schemas, for a commit that makes this version of the table. After a failover, they
 * need not descend from those that the table has, whatever their numbers say. */
void revisions_follow(struct revisions *r, const struct schemas *schemas, uint64_t version,
                      bool is_after_failover);

/* Sets `is_stale` in all files. */
void revisions_mark(const struct revisions *r, struct data_files *files);

#endif
