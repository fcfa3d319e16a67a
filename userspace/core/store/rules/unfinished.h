/*
 * unfinished.h - the list of a flow's unfinished executions, in RuleState.unfinished.
 *
 *   mark   varint: (its place - the place of the mark before it) * 2 + has_symbol
 *          with has_symbol: the symbol's hash, 4 bytes
 *
 * The last mark is the list's end. The rule has dealt with all events before the end, except those
 * that a mark stands for. A mark stands for the event at its place; with a symbol, it stands for
 * all events of that symbol from its place on. If some of those have finished, the end is written
 * twice.
 *
 * The list only prevents repeats, so a node may drop it.
 *
 * Thread:  any; no state.  Memory: the caller's.
 * Limits:  once half of the room is used, marks get symbols. A full list ends early.
 */
#ifndef SLUICE_STORE_RULES_UNFINISHED_H
#define SLUICE_STORE_RULES_UNFINISHED_H

#include "cluster/rules.h"

/* It begins as zeros and `to`, which has CLUSTER_UNFINISHED_BYTES. */
struct unfinished_writer {
    uint8_t *to;
    pb_size_t bytes;
    uint64_t place; /* of the last mark */
    bool has_ended;
    bool is_inexact; /* the caller sets it: a mark with a symbol stands for a finished event */
    uint32_t symbols, symbol[CLUSTER_UNFINISHED_BYTES / 5];
};

/* Adds an unfinished event. The places must not descend. */
void unfinished_add(struct unfinished_writer *w, uint64_t place, uint32_t symbol_hash);
/* Ends the list at this place. If the rule's earlier list goes further, its rest follows. */
void unfinished_close(struct unfinished_writer *w, uint64_t place, const sluice_v1_RuleState *was);

/* Gives a rule without such a list the one that its `lanes` may have. */
void unfinished_take_lanes(sluice_v1_RuleState *rule);
/* 0: the rule has no list. */
uint64_t unfinished_end(const sluice_v1_RuleState *rule);
/* Would the rule's next start repeat finished events, because the list has no room for them? */
bool unfinished_is_inexact(const sluice_v1_RuleState *rule);
/* Does the list show that this event is dealt with? symbol_hash is NULL if it is not known. */
bool unfinished_shows_done(const sluice_v1_RuleState *rule, uint64_t place,
                           const uint32_t *symbol_hash);

#endif
