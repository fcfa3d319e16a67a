/*
 * state_dir.h - the state that stands on a log, for commands that read one without a daemon.
 */
#ifndef SLUICE_CLI_FILES_STATE_DIR_H
#define SLUICE_CLI_FILES_STATE_DIR_H

#include <jansson.h>

#include "cluster/cluster.h"
#include "config/settings/settings.h"
#include "config/settings/settings_bars.h"
#include "config/settings/settings_zone.h"
#include "store/withdrawn.h"

/* What backup.json and restored.json say about the state at a copy's last record. A copy has no
 * checkpoints, so this saves a query from reading all its records. */
struct state_note {
    bool none_withdrawn;
    bool none_tracked; /* no producer, stream, feed or span */
    bool none_missing; /* no gap is open or accepted */
    bool no_schemas;
    uint64_t begins; /* the records before this one are pruned; 0: none are */
};

/* Finds the log's last record, or 0. Returns 0 or a negative errno. */
int state_dir_last(const char *log, uint64_t *ret);

/* Finds the withdrawals that are in force at the record `last`, and the record before which the
 * log is pruned, or 0. Returns 0, or a negative errno of the log's reader; both then are as they
 * were at that record. The caller frees the list in both cases. */
int state_dir_withdrawn(const char *log, uint64_t last, struct withdrawn **list, uint64_t *begins);
/* The same for the gaps. Without with_runs, the result may lack the producers and streams if none
 * of them has a gap. */
int state_dir_gaps(const char *log, uint64_t last, bool with_runs, struct cluster_gaps *ret);
/* Finds the cluster's time zone at that record. Returns 0 or a negative errno. In a backup, this
 * reads all records, because its note says nothing about settings. */
int state_dir_zone(const char *log, uint64_t last, struct cluster_zone *ret);
/* The same for the settings of bars. */
int state_dir_bars(const char *log, uint64_t last, struct settings_bars *ret);
/* Is this the log of a backup, in which those two read all records? */
bool state_dir_is_backup(const char *log);
/* Finds the names of types and envelope.* at that record, and no other settings. After an error,
 * ret has those found so far. */
int state_dir_names(const char *log, uint64_t last, struct settings *ret);
/* Publishes the schemas at that record (schema/schemas.h), or after an error those found so far.
 * In a backup that has schemas, this reads all records. */
int state_dir_publish_schemas(const char *log, uint64_t last);

/* Makes the note for a copy that ends at that record. It says nothing if the log is unreadable. */
struct state_note state_dir_make_note(const char *log, uint64_t last);
/* Adds the note's members to a JSON object. */
void state_dir_put_note(json_t *to, const struct state_note *note);
/* Writes restored.json. Without the file, queries only take longer, so errors are ignored. */
void state_dir_note_restored(int data_dir, uint64_t last, const uint8_t digest[SHA256_BYTES],
                             const struct state_note *note);

#endif
