/*
 * known_trades.h - the question which trades the log already has under other ids, and its answer.
 *
 * An exchange's stream and its daily file give one trade times of different precision, and so
 * different ids. Two such events are called twins (docs/design/trades.md). A sender asks with
 * digests of its trades and gets a verdict for each, so it needs no right to read events.
 *
 * TradesQuestion.trades is an array of struct trade_digest, ordered by time. Events.known is a
 * struct trades_known that ends after the last verdict. Both are little-endian.
 */
#ifndef SLUICE_NET_TRADES_KNOWN_TRADES_H
#define SLUICE_NET_TRADES_KNOWN_TRADES_H

#include <stddef.h>
#include <stdint.h>

#include "proto/wire.pb.h"

#define KNOWN_TRADES_MAX  500u    /* the most trades in one question */
#define KNOWN_SOURCES_MAX 4u      /* the most sources in one question */
#define KNOWN_PERPETUAL   "_PERP" /* this ending is ignored when symbols are compared */
#define KNOWN_LIVE_MS     60000u  /* no daily file has trades that are younger than this */
#define KNOWN_FRESH_MS    5000u   /* JSON counts as live if all its trades are younger than this */
#define KNOWN_DAY_MS      86400000u
#define KNOWN_EPOCH_SHIFT 48 /* a barrier has the epoch from this bit on, and the index below it */

/* The kind of a trade id. Bybit's spot files have short row numbers, where its stream has ids of 19
 * digits, so the ids of twins differ. A ROW trade and a LONG trade are called alike if they agree
 * in millisecond, symbol, side, price and size (trades/trade_pairs.h). */
enum trade_numbering { NUMBERING_OTHER, NUMBERING_ROW, NUMBERING_LONG };

struct trade_digest {
    uint64_t ms;         /* the trade's Unix time */
    uint64_t key;        /* a hash of symbol and trade id */
    uint32_t value;      /* a hash of symbol, price and size */
    uint32_t name;       /* a hash of the event's source and id */
    uint16_t durability; /* the enum Durability that a stored twin must have reached */
    uint16_t zeros;      /* trailing zeros of the time in ns, up to six; they show its precision */
    uint16_t place;      /* the trade's position in the sender's batch */
    uint8_t numbering;   /* an enum trade_numbering */
    uint8_t side;
};

/* The result of the search for one trade. If several values apply, the highest one is given. */
enum trade_likeness {
    TRADE_NEW,        /* the log has no twin */
    TRADE_UNREADABLE, /* a pack of the trade's time is frozen, missing or damaged */
    TRADE_AWAY,       /* the bucket cannot be read now */
    TRADE_DIFFERS,    /* the log has a twin with another price or size */
    TRADE_SAME,       /* the log has a twin with the same price and size */
    TRADE_IDENTICAL   /* the stored trade also has this source and event id, so resending is safe */
};

struct trade_verdict {
    uint64_t index; /* the log entry that has the matching trade */
    uint32_t slot;
    uint16_t alike;      /* the number of stored trades that are alike (see enum trade_numbering) */
    uint8_t likeness;    /* an enum trade_likeness */
    uint8_t is_degraded; /* the stored trade is in one region only, though both were wanted */
};

/* The answer to a question about trades, or to a request for a lease. */
struct trades_known {
    uint64_t next_ms; /* after the question's last trade, the log has none before this time */
    uint64_t index;   /* the barrier of a granted lease, or 0 if the lease is denied */
    uint64_t fence;   /* the fence of a granted lease, or 0 if the leader's release has no leases */
    /* True if a collector has written one of the question's sources, so that twins are likely. It
     * is set only if a part of the log could not be read. */
    uint64_t is_collected;
    struct trade_verdict verdict[KNOWN_TRADES_MAX];
};

static_assert(sizeof(struct trade_digest) == 32 && sizeof(struct trade_verdict) == 16, "are sent");

/* The fields of a serialized event and of its trade, indexed by their protobuf numbers. */
struct trade_fields {
    struct trade_field {
        const uint8_t *at;
        uint64_t n; /* the value of a number, or the length of the text or message at `at` */
    } event[16], trade[16];
};

/* Reads an event's fields. Returns true if the event can have a twin: it is a trade with a symbol
 * and a trade id, and neither cancels nor corrects another trade. */
bool trade_fields_read(struct trade_fields *f, const void *event, size_t bytes);
struct trade_digest trade_digest_make(const struct trade_fields *f);
/* Orders digests by time and then by place, for qsort(). */
int trade_digest_compare(const void *a, const void *b);

/* The XXH3 hashes of the sources in which a trade is looked for. Its own source comes first. */
struct trade_looks {
    uint64_t source[KNOWN_SOURCES_MAX];
};

static inline bool trade_looks_in(const struct trade_looks *l, uint64_t s)
{
    return l->source[0] == s || l->source[1] == s || l->source[2] == s || l->source[3] == s;
}

/* Adds a source in which the node is to look for twins. */
void trade_question_source(sluice_v1_TradesQuestion *q, const char *source);
/* Limits the question to one symbol, with and without the ending KNOWN_PERPETUAL. Returns the
 * symbol's hash for trade_lease.symbol. */
uint32_t trade_question_symbol(sluice_v1_TradesQuestion *q, struct trade_field symbol);

#endif
