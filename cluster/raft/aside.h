/*
 * aside.h - blocks whose events the app looks up on the disk, and those that must not overtake
 * them: see aside.c. The cluster thread's.
 */
#ifndef SLUICE_CLUSTER_ASIDE_H
#define SLUICE_CLUSTER_ASIDE_H

#include <stdint.h>

struct block;
struct cluster;

struct aside {
    struct block *first, *last; /* in the order in which they came */
    unsigned lookups;           /* of those, with the app */
    uint64_t late_before_ns;    /* as the workers were told */
};

/* Must b wait behind one whose events are looked up? Then it is set aside. */
bool aside_takes(struct cluster *c, struct block *b);
/* The app has taken b, to look its events up. */
void aside_look_up(struct cluster *c, struct block *b);
/* Admits the blocks whose events have been looked up, before all others. Returns how many. */
int aside_turn(struct cluster *c);
/* The app was closed: the blocks that it was looking up are admitted again. */
void aside_recall(struct cluster *c);

#endif
