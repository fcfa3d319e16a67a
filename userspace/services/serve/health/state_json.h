/*
 * state_json.h - the JSON that the commands and the HTTP port both give of a node's parts.
 *
 * Thread:  any; no state. JSON belongs to the caller.
 */
#ifndef SLUICE_SERVE_HEALTH_STATE_JSON_H
#define SLUICE_SERVE_HEALTH_STATE_JSON_H

#include <jansson.h>

#include "base/clock.h"
#include "proto/admin.pb.h"
#include "serve/shares.h"

/* A node with more lag than this adds the note to its lists of replicated state. */
#define STATE_BEHIND_NS   (2 * NS_PER_S)
#define STATE_BEHIND_NOTE "this node may be behind its cluster"

/* Adds that note to an object if the lag calls for it. Returns the object, which may be NULL. */
json_t *state_json_note_lag(json_t *object, uint64_t lag_ns);

double archive_days_until_full(const sluice_v1_ArchiveStatus *s);
json_t *archive_status_json(const sluice_v1_ArchiveStatus *s);
json_t *table_status_json(const sluice_v1_TableStatus *s);

/* Returns ret, or "first". */
const char *subscription_position_text(const sluice_v1_NamedPosition *at, char ret[64]);
/* Writes the event's ingestion id. Returns ret. */
const char *subscription_skip_text(const sluice_v1_SkippedEvent *skip, char ret[64]);
/* Appends an object for each share. */
void subscription_add_json(json_t *list, struct shares s);

#endif
