/*
 * known_trades.h - a producer asks which of its trades the log has under another id.
 *
 * An exchange's stream and its daily file give one trade times of different precision, and so
 * different ids. Two trades are the same if they have one symbol and trade id, and their times are
 * at most one millisecond apart. The node compares digests, so a producer reads no trade.
 *
 * TradesQuestion.trades has struct trade_digest in the order of time, and Events.known has a struct
 * trades_known that ends after as many verdicts. Both are little-endian.
 */
#ifndef SLUICE_NET_KNOWN_TRADES_H
#define SLUICE_NET_KNOWN_TRADES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/wire.pb.h"

#define KNOWN_TRADES_MAX 500u
#define KNOWN_PERPETUAL  "_PERP" /* a symbol is the same with this ending */
#define KNOWN_LIVE_MS    60000u  /* younger trades are in no daily file, by any clock */
#define KNOWN_FRESH_MS   5000u   /* JSON with only younger trades is taken for a live stream */
#define KNOWN_DAY_MS     86400000u
#define TRADE_PAIRS_MAX  2048u
#define KNOWN_FUTURES    "binance-futures"

#define KNOWN_BEHIND      "the node may lack committed trades"
#define KNOWN_UNCONFIRMED "the other region has not confirmed the stored trades"

/* Bybit's spot files number their rows, and lack the 19 digits of its stream's ids. No counter gets
 * from one to the other. Trades of these two kinds are alike if they agree in millisecond, symbol,
 * side, price and size. The node counts those, and the client pairs each with one trade. */
enum trade_numbering { NUMBERING_OTHER, NUMBERING_ROW, NUMBERING_LONG };

struct trade_digest {
    uint64_t ms, key;     /* key: of symbol and trade id */
    uint32_t value, name; /* of symbol, price and size; of source and id */
    uint16_t durability;  /* that a stored copy must have, as in a request */
    uint16_t zeros;       /* at the end of its time in nanoseconds, up to six */
    uint16_t place;       /* the client's own */
    uint8_t numbering, side;
};

/* A later one wins. IDENTICAL has the same source and id, so sending it does no harm.
 * UNREADABLE: a pack of its time is frozen, missing or damaged. AWAY: the bucket is away. */
enum trade_likeness {
    TRADE_NEW,
    TRADE_UNREADABLE,
    TRADE_AWAY,
    TRADE_DIFFERS,
    TRADE_SAME,
    TRADE_IDENTICAL
};

struct trade_verdict {
    uint64_t index;
    uint32_t slot;
    uint16_t alike;
    uint8_t likeness, is_degraded;
};

struct trades_known {
    uint64_t next_ms; /* the log has no trade between those near the question's and this time */
    uint64_t index;   /* for the questions under the lease that was asked for; 0: it is denied */
    uint64_t fence;   /* for the batches under it; 0: the leader is of an earlier release */
    uint64_t is_collected; /* with UNREADABLE or AWAY: a collector has written one of the sources */
    struct trade_verdict verdict[KNOWN_TRADES_MAX];
};

_Static_assert(sizeof(struct trade_digest) == 32 && sizeof(struct trade_verdict) == 16, "are sent");

/* The fields of a serialized event and of its trade, by their numbers. */
struct trade_fields {
    struct trade_field {
        const uint8_t *at;
        uint64_t n; /* its value, or its bytes */
    } event[16], trade[16];
};

/* Returns false unless it is a trade with a symbol and a trade id, and amends no other one. */
bool trade_fields_read(struct trade_fields *f, const void *event, size_t bytes);
struct trade_digest trade_digest_make(const struct trade_fields *f);
/* By time and then by place, for qsort(). */
int trade_digest_compare(const void *a, const void *b);

/* The last trades of an input that have used an alike one. */
struct trade_pairs {
    struct trade_digest paired[TRADE_PAIRS_MAX];
    size_t n;
};

/* The n-th equal trade of the input is a duplicate only if the log has n alike ones. */
bool trade_pair_take(struct trade_pairs *all, const struct trade_digest *d, unsigned alike);

/* Adds one of at most four sources to look in. */
void trade_question_source(sluice_v1_TradesQuestion *q, const char *source);
/* Names the symbol with and without KNOWN_PERPETUAL, and returns one hash for both. */
uint32_t trade_question_symbol(sluice_v1_TradesQuestion *q, struct trade_field symbol);

/* The default sources with the same trades. That of `sluice collect` is the first of a file's.
 * Bybit's formats look in their own, too: a trade that is stored there needs no alike one. */
struct trade_kin {
    const char *format, *source[3];
    unsigned spot_columns; /* futures have fewer */
    bool is_numbered;      /* as the collector's stream is */
    bool is_file;
};
extern const struct trade_kin trade_kins[]; /* the last one has no format */
/* Returns NULL for any other format, and for NULL. */
const struct trade_kin *trade_kin_find(const char *format);
/* The i-th of three sources for an input with so many columns, or NULL. */
static inline const char *trade_kin_source(const struct trade_kin *k, size_t i, unsigned columns)
{
    return i == 0 && columns < k->spot_columns ? KNOWN_FUTURES : k->source[i];
}

/* Returns the default source of the daily files for a collector's source, or NULL. */
const char *trade_files_source(const char *source);

#endif
