/*
 * settings_ahead.h - the settings and schemas at the end of the local log, by which a restarted
 * member admits events until it knows what is committed
 * (docs/design/datagram-queue.md#a-start-without-a-leader).
 *
 * Thread:  the cluster thread's.
 * Errors:  a record that cannot be read ends the search, with a warning.
 */
#ifndef SLUICE_STORE_STATE_SETTINGS_AHEAD_H
#define SLUICE_STORE_STATE_SETTINGS_AHEAD_H

#include "config/settings/settings.h"

struct cluster_rules;
struct store;

struct settings_ahead {
    uint64_t index, term; /* of the last change; index 0: the store's settings are in force */
    struct settings settings;
    struct cluster_rules *rules; /* for their schemas */
    bool is_read;                /* since the store was closed */
};

/* Copies the store's settings, and makes the log's changes that the store has not applied yet. */
void settings_ahead_read(struct store *s);

/* Drops the copy if the applied entry with this index and term makes it obsolete. Returns true if
 * it has done so. */
bool settings_ahead_expire(struct store *s, uint64_t index, uint64_t term);

/* Returns the copy, or NULL. It may have uncommitted changes, so nothing may be deleted by it. */
const struct settings *settings_ahead_get(const struct store *s);
/* The rules whose schemas are in force: the copy's, or the store's. NULL: the store is being
 * opened, and its schemas may be older than those that readers have seen. */
const struct cluster_rules *settings_ahead_schemas(const struct store *s);

#endif
