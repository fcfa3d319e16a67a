/*
 * watcher.h - evaluates the alarms at the leader. Each second it asks all members for their
 * figures, and adds what is new to the period of each alarm.
 *
 * A new leader begins new periods, and goes on with the state and the streak that the log has.
 *
 * Thread:  sluice-alarms. The functions are for one other thread.
 * Limits:  WATCHER_RESULTS_MAX wait for the log. Beyond that, periods last until there is room.
 */
#ifndef SLUICE_DELIVER_WATCHER_H
#define SLUICE_DELIVER_WATCHER_H

#include "deliver/bus.h"

#define WATCHER_RESULTS_MAX CLUSTER_RULES_MAX

struct watcher;

/* Returns 0 or a negative errno. */
int watcher_start(struct watcher **ret, const struct bus_config *config);
void watcher_stop(struct watcher *w); /* and frees it; safe on NULL */

/* Do results wait for the log? Both are safe on NULL. */
bool watcher_has_results(struct watcher *w);
/* Takes the oldest one, or returns false. */
bool watcher_take(struct watcher *w, sluice_v1_RuleAlarm *ret);

#endif
