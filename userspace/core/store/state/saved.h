/*
 * saved.h - the store's part of a checkpoint: settings, their last changes, positions, rules,
 * gaps, loads.
 *
 * saved_fold() changes it as the records of the log do, without a running store: for the state at
 * the place where the log begins (cluster/raft/forget.c).
 *
 * Thread: any; no state.  Errors: -EBADMSG for what cannot be read.
 */
#ifndef SLUICE_STORE_STATE_SAVED_H
#define SLUICE_STORE_STATE_SAVED_H

#include "cluster/cluster.h"
#include "config/settings/settings.h"
#include "store/withdrawn.h"

void saved_put_settings(struct cluster_checkpoint *c, const struct settings *s,
                        const struct withdrawn *withdrawn);
/* s has its defaults before. */
int saved_get_settings(const struct cluster_checkpoint *c, struct settings *s);
/* The caller frees the list, which may be NULL. */
int saved_get_withdrawn(const struct cluster_checkpoint *c, struct withdrawn **ret);
/* Adds a change, of which the last STORE_HISTORY_MAX are kept. */
void saved_add_history(sluice_v1_Setting *history, size_t *n, const sluice_v1_Setting *change);
/* Checkpoint.event_ns_max after this record. */
uint64_t saved_event_ns_max(uint64_t before, const struct log_record *r, const void *payload);
/* struct cluster_app.fold; arg is not used. */
int saved_fold(void *arg, struct cluster_checkpoint *c, const struct log_record *r,
               const void *payload);

#endif
