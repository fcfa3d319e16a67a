/*
 * distance.h - how much one name looks like another, to tell a user which one was meant.
 */
#ifndef SLUICE_BASE_DISTANCE_H
#define SLUICE_BASE_DISTANCE_H

#include <stdint.h>

/* Changes of one character (insert, remove, replace, swap neighbours) from a to b, of which the
 * first 128 bytes count. */
uint32_t name_distance(const char *a, const char *b);

#endif
