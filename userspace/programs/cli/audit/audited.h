/*
 * audited.h - for `sluice audit verify`: computes the tree of a log that nobody is trusted with,
 * and finds the events in which two such logs differ.
 */
#ifndef SLUICE_CLI_AUDIT_AUDITED_H
#define SLUICE_CLI_AUDIT_AUDITED_H

#include <limits.h>

#include "audit/tree/signed_entry.h"

struct audited {
    const char *name;
    char path[PATH_MAX];
    struct log_reader *reader;
    void *buf;
    struct log_record record; /* the last one that was read */
    const void *payload;
    uint64_t first;
    uint64_t first_events; /* the first record with events that audited_advance() took, or 0 */
    uint64_t begins;       /* by audited_survey(): retention has removed what lies before it */
    uint64_t unchecked;    /* by the same: a record with events that the beginning hides, or 0 */
    uint64_t end;          /* by the same: the first record that it could not read */
};

/* Opens a->path. Returns 0 or a negative errno. */
int audited_open(struct audited *a);
void audited_close(struct audited *a);
/* Has the log lost its first record meanwhile, as to a running node's retention? Then all that was
 * found is forgotten, and `first` is the new one. */
bool audited_follow_prune(struct audited *a);

/* The tree in front of the first record that can be checked. Where the log has lost its beginning,
 * that is what a checkpoint in it states, which only a later, trusted one confirms. -ENOENT: there
 * is none. */
int audited_beginning(struct audited *a, struct frontier *ret);
/* Reads the whole log. Moves the beginning back to where retention has noted the tree, if
 * that is earlier. Returns an error if a record before the log's end is missing or unreadable. */
int audited_survey(struct audited *a, struct frontier *beginning);
/* Takes the records up to `index`. After an error, the one that follows f->index is missing
 * (-ENOENT), has a descriptor that does not fit its event (-EUCLEAN), or cannot be read. */
int audited_advance(struct audited *a, struct frontier *f, uint64_t index);

/* Finds the first event of a record that is not as in the good log. Returns "altered", "removed",
 * "inserted" or "reordered", or NULL if there is none. */
const char *audited_difference(struct audited *a, struct audited *good, uint64_t index,
                               struct ingestion_id *ret);

#endif
