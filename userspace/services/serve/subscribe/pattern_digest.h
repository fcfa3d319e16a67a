/*
 * pattern_digest.h - a number by which the members of a consumer group compare their patterns.
 *
 * Each language writes JSON in its own way. So the digest ignores spacing, the spelling of strings
 * and numbers, the order of keys, and the order of a list of strings. Logs store digests, so the
 * result must not change between releases.
 *
 * Thread:  any.
 */
#ifndef SLUICE_SERVE_SUBSCRIBE_PATTERN_DIGEST_H
#define SLUICE_SERVE_SUBSCRIBE_PATTERN_DIGEST_H

#include <stdint.h>

/* Never returns 0. The empty pattern is the same as {}. */
uint64_t pattern_digest(const char *pattern);
/* Does `wide` surely match all events that `narrow` matches? It does if it only has fewer fields,
 * or more values. An empty `narrow` stands for an unknown pattern. */
bool pattern_covers(const char *wide, const char *narrow);

#endif
