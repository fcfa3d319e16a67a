/*
 * wildcard.h - texts with * in them, which stands for any text, also none.
 *
 * \* is an asterisk and \\ a backslash, as in EventBridge. A match takes time in proportion to the
 * value and the wildcard, whatever they are.
 *
 * Thread:  any. Memory: the parts borrow the text that wildcard_read() writes.
 */
#ifndef SLUICE_PATTERN_WILDCARD_H
#define SLUICE_PATTERN_WILDCARD_H

#include <stddef.h>
#include <stdint.h>

#define WILDCARD_PLACES_MAX 10u
#define WILDCARD_STARS_MAX  WILDCARD_PLACES_MAX /* each is a place */

struct wildcard_part {
    const char *text;
    uint32_t bytes;
};

/* part[0] * part[1] * ... part[stars] */
struct wildcard {
    uint32_t stars;
    struct wildcard_part part[WILDCARD_STARS_MAX + 1];
};

/* Takes the escapes out of text, in its place. Returns NULL, or a few words that say what is wrong
 * with it. */
const char *wildcard_read(struct wildcard *ret, char *text, size_t bytes);

bool wildcard_match(const struct wildcard *w, const char *text, size_t bytes);

/* In how many places of these wildcards one text can be at once: the more, the longer EventBridge
 * takes, and above WILDCARD_PLACES_MAX it refuses them. Stops counting there. Or -ENOMEM. */
int wildcard_places(const struct wildcard *const *w, size_t n);

#endif
