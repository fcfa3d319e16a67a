/*
 * cover.h - a set of times for each of several keys, such as the times that a symbol's stored bars
 * cover.
 *
 * Thread:  one owner.
 * Memory:  24 bytes for each run of adjacent bars; at most QUERY_GROUPS_MAX runs.
 * Errors:  -E2BIG; -ENOMEM.
 */
#ifndef SLUICE_STORE_BARS_COVER_H
#define SLUICE_STORE_BARS_COVER_H

#include <stdint.h>

struct bar_span {
    uint64_t from_ns, until_ns; /* until_ns is not included */
    uint32_t key;
};

/* A zeroed cover is empty. Its owner frees `at`. */
struct bar_cover {
    struct bar_span *at;
    uint32_t n, room;
    uint32_t merged;      /* the number of spans after the last merge */
    bool divides_minutes; /* set by the owner: a period begins or ends within a minute */
};

int bar_cover_add(struct bar_cover *c, struct bar_span span);
/* Adds the minute of this moment, with the key 0. */
int bar_cover_add_minute(struct bar_cover *c, uint64_t ns);
/* Sorts and joins the spans. Call it between the last bar_cover_add() and bar_cover_meets(). */
void bar_cover_merge(struct bar_cover *c);
/* Does it have a moment from first_ns to last_ns, which is included? */
bool bar_cover_meets(const struct bar_cover *c, uint32_t key, uint64_t first_ns, uint64_t last_ns);

#endif
