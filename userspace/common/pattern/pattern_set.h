/*
 * pattern_set.h - finds the patterns that match a stored event, among many, without trying each.
 *
 * Thread:  one set, one thread at a time.
 * Memory:  allocated in pattern_set_make(). A match allocates nothing.
 */
#ifndef SLUICE_PATTERN_PATTERN_SET_H
#define SLUICE_PATTERN_PATTERN_SET_H

#include <stdint.h>

#include "pattern/pattern.h"

struct pattern_set;

/* Borrows the n patterns, all of them PATTERN_OF_EVENTS, but not the array. A NULL among them
 * matches every event. Returns 0 or -ENOMEM. */
int pattern_set_make(struct pattern_set **ret, const struct pattern *const *pattern, uint32_t n);
void pattern_set_free(struct pattern_set *s); /* safe on NULL */

/* Writes the numbers of the patterns that match, each once and in any order, into ret, which has
 * room for all. Returns how many there are, or -EBADMSG if it is no event. */
int pattern_set_match(struct pattern_set *s, struct event_view *v, uint32_t *ret);

/* False: no event with this type's number and this hash_symbol() matches. The log has both beside
 * each event, so the event need not be read then. It never says no in error. */
bool pattern_set_may_match(const struct pattern_set *s, unsigned type, uint32_t symbol_hash);

/* False: no pattern asks for a member of the enrichment, so a view without it will do. */
bool pattern_set_needs_enrichment(const struct pattern_set *s);

/* Can an event of the type with this name match? It never says no in error. p may be NULL. */
bool pattern_may_match_type(const struct pattern *p, const char *type);

#endif
