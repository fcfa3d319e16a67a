/*
 * feeds.h - finds the times in which two sources may report the same trades (docs/design/bars.md).
 *
 * A feed is the trades of one source in one symbol. Two feeds are rivals if their times meet, they
 * may have the same venue, and neither Sluice nor the user has said that they add up. If only their
 * times do not meet, they are neighbours, and one may repeat the other's trades with later times.
 *
 * Thread:  that of the query.
 * Memory:  200 bytes for each feed; at most QUERY_GROUPS_MAX feeds, and as many rivalries.
 * Errors:  -ENOMEM; -E2BIG; -EINVAL with a sentence.
 */
#ifndef SLUICE_STORE_BARS_FEEDS_H
#define SLUICE_STORE_BARS_FEEDS_H

#include "base/clock.h"
#include "query/bars/cover.h"
#include "query/index/format/names.h"

#define FEEDS_NEAR_NS NS_PER_S /* two feeds may stamp one trade so differently */
/* An echo is at most so much later: as much as a wrong time zone, and less than the night after
 * which a venue uses its trade ids again. */
#define FEEDS_ECHO_NS    (14 * 3600 * NS_PER_S)
#define FEEDS_RIVALS_MAX 64u /* of one feed */

struct making;

struct feed {
    uint64_t first_ns, last_ns; /* no trade is outside these */
    uint32_t symbol, source;
    uint8_t venue;        /* of all its trades, as a code of traits.h */
    uint8_t source_venue; /* the code for those that name none */
    bool has_neighbour;   /* or a rival */
    uint32_t rivals, rivals_room;
    struct rival {
        uint32_t feed;
        uint32_t rivalry; /* a number that both feeds have for it */
    } * rival;
};

/* It begins as zeros. */
struct feeds {
    struct names keys; /* symbol and source */
    struct feed *at;
    uint32_t room, hint, rivalries;
    struct bar_cover contested; /* whole minutes, by symbol */
    struct bar_cover times;     /* the same for all symbols together */
};

void feeds_fini(struct feeds *f);

/* Returns the number of a feed, which may be new, or an error. */
int64_t feeds_get(struct making *m, uint32_t symbol, uint32_t source);
/* Notes trades of this time. venue: their code. */
int feeds_note(struct making *m, uint32_t symbol, uint32_t source, uint8_t venue, uint64_t first_ns,
               uint64_t last_ns);
/* After the last feeds_note(): finds the rivals and neighbours, and their contested times. */
int feeds_contest(struct making *m);

/* These three take and return numbers of making.names. */

/* The venue that an event names, or else that of its source, or else "". Or -ENOMEM. */
int64_t feeds_venue(struct making *m, uint32_t source, const uint8_t *text, size_t bytes);
bool feeds_may_share_venue(const struct making *m, uint32_t venue, uint32_t other);
/* Is it known that no event is in both sources? A source adds up with itself. */
bool feeds_add_up(const struct making *m, uint32_t source, uint32_t other);

/* Refuses the query, because the two sources have `what` of the symbol at that time. */
int feeds_refuse(const struct making *m, const char *what, uint32_t symbol, uint32_t source,
                 uint32_t other, uint64_t ns);

#endif
