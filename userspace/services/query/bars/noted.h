/*
 * noted.h - the cancels and corrections of a segment, as its note (search.h) has them for
 * amendments.c.
 *
 * Thread:  that of the query.
 * Errors:  as search.h.
 */
#ifndef SLUICE_STORE_BARS_NOTED_H
#define SLUICE_STORE_BARS_NOTED_H

#include <sys/param.h>

#include "query/bars/search.h"
#include "query/index/format/fields.h"

/* The order among events of the same time. */
enum rank { RANK_NONE, RANK_TRADE, RANK_CORRECTION, RANK_CANCEL };

struct moment {
    uint64_t ns, sequence, index;
    uint16_t slot, rank;
    uint32_t amendment; /* its number, unless it is a trade */
};

enum text { SYMBOL, NAMED_ID, SOURCE, VENUE, OWN_ID, VALUES, EXTRA, TEXTS };

/* An amendment. The next one follows after noted_bytes(). */
struct noted {
    struct moment at;
    uint64_t trade_ns_min; /* an earlier trade is too old, or of another day's numbers */
    uint16_t end[TEXTS];
    uint8_t text[];
};

/* What an amendment looks for, and what an event offers. */
struct key {
    struct wire symbol, id, source, venue;
    bool has_any_venue;
};

static inline struct wire text_of(const struct noted *a, enum text t)
{
    return (struct wire){ a->text + (t > 0 ? a->end[t - 1] : 0), a->text + a->end[t] };
}

static inline struct wire at_most(struct wire text, size_t bytes)
{
    return (struct wire){ text.at, wire_left(&text) > bytes ? text.at + bytes : text.end };
}

static inline size_t noted_bytes(const struct noted *a)
{
    return roundup(offsetof(struct noted, text) + a->end[TEXTS - 1], alignof(struct noted));
}

/* These two are for a trade or an amendment. The key has its own id. */
struct key noted_key(const struct index_fields *f);
struct moment noted_moment(const struct event_out *event, const struct index_fields *f,
                           enum rank rank);

/* Gets the segment's note, or NULL if its counts show no amendment that the run wants. Unless it
 * may read the segment, it returns 1 in place of a note. It may set *may_hide_trades. */
int noted_get(struct run *r, struct part *segment, bool may_read, bool *may_hide_trades,
              struct unpacked **ret);

#endif
