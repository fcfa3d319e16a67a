/*
 * change.h - what change.c, change_add.c and joining.c have in common: an operation and its steps.
 * Only these include it.
 */
#ifndef SLUICE_CLUSTER_CHANGE_H
#define SLUICE_CLUSTER_CHANGE_H

#include "base/clock.h"
#include "cluster/node/node.h"

#define SILENT_MS 3000u /* a node that is not dead dials again within a second */

/* The result of a step. A negative errno in its place is final for the node. */
enum progress {
    CHANGE_WAITS = 0, /* has to be called again; change.waits may say why */
    CHANGE_ENDED = 1, /* the operation has a result, by change_end() */
    CHANGE_DONE = 2,  /* the configuration, or the lead, is as requested */
};

static inline uint64_t change_now_ms(const struct cluster *c) { return node_now_ns(c) / NS_PER_MS; }

/* change.c */
/* The members by the engine's configuration, committed or not. Returns 0 or an error. */
int change_members(struct cluster *c, struct members *ret);
/* Returns CHANGE_ENDED. The operator hears the result once its entry is committed. */
int change_end(struct cluster *c, int result, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Returns 1 when the entry of p is in the log, 0 when there is no room yet, or an error. */
[[nodiscard]] int change_append(struct cluster *c, struct proposal *p);
/* Appends the new configuration. Returns CHANGE_WAITS, until it is committed, or an error. */
int change_submit(struct cluster *c, const struct members *to);
/* May the members change now? Node `except` may be dead. Otherwise change.waits says why not. */
bool change_allowed(struct cluster *c, uint16_t except);
bool change_region_settled(struct cluster *c, uint8_t region, bool leaves);

/* change_add.c: steps, which return enum progress or an error. */
/* Gives the request's nodes their addresses, if they are members. Comes before the next two. */
int change_move(struct cluster *c, const struct change_request *r);
/* Adds a member. Node `except` may be dead. */
int change_add(struct cluster *c, const struct member *new, uint16_t except);
/* Adds all members of the request. */
int change_add_all(struct cluster *c, const struct change_request *r);

#endif
