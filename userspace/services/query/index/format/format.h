/*
 * format.h - the index of a sealed segment: the file `EPOCH-INDEX.idx` beside `EPOCH-INDEX.seg`.
 *
 * Pages of 4 KiB, each with its own checksum, so that a query checks just what it reads:
 *
 *   0                                                      4088            4096
 *   | rows, or entries back to back, zeros behind them     | used | crc32c |
 *
 * `used` is the number of bytes with contents. The checksum starts from the digest in the file's
 * header and the page's number, and covers all in front of it.
 *
 *   | header | records | kinds | symbols | counts | bars | scores | state | stripes | stripe rows |
 *
 *   records  a row for each record of the segment: where it is, and its events' time range
 *   kinds    a row for each (type, source) that occurs, in the order in which they appear; the
 *            cancels and corrections of a source's trades are a kind of their own, and so are its
 *            trades of each currency
 *   symbols  a row for each symbol, sorted by name, between one for all symbols together and one
 *            that only ends the last list. After them, a row with the end of each name of more
 *            than 32 bytes. A symbol's row says which stripes have its events, and where its
 *            lists begin in the next two:
 *   counts   events by minute and kind
 *   bars     one-minute bars of a symbol's trades, as if none was cancelled or corrected; the list
 *            of all has none. Trades of the same time and source are in the order of `sequence`
 *   scores   a byte for each event, in the order of the log: its risk score, or RISK_UNKNOWN
 *   state    the state that the next segment's scores begin with, as query/index/risk/risk.c saves
 *            it; only in files, and only where risk_end_segment() says so
 *   stripes  the segment's records as stripes (cluster/columns/stripe.h), back to back
 *   stripe rows  a row for each of them. These two sections are only in files, since release 0.9
 *
 * Rows have a fixed size, and as many as fit are in a page. Entries are varints:
 *
 *   count    minute - before, kind, events. Before is 0 at the beginning of a list or page.
 *   bar      minute - before, trades, first trade - minute, last trade - first trade (ns),
 *            open - close before (zigzag), high - open, open - low, close - open (zigzag), volume:
 *            whole units, rest. Before is 0 at the beginning of a list or page. Prices are in
 *            10^-price_scale, the rest of the volume in 10^-size_scale, of the symbol's row.
 *
 * An entry is never divided: if a page has less room than the longest entry needs, the next page
 * begins.
 *
 * The index depends only on entries that the cluster agrees on, so the file is the same on every
 * node. Numbers are little-endian. Sections without a meaning yet (SECTIONS_MAX) are empty; a
 * reader ignores those it does not know.
 *
 * Release 0.3 took some trades of earlier ones for cancels and corrections (fields.h), so such a
 * kind may have trades, too, which the bars and scores of that index leave out.
 *
 * Before release 0.9, kinds lack KIND_HAS_TRAITS, and one kind has the trades of all currencies.
 *
 * Before version 6, an index also has lists of its events, and checksums of their bytes. Readers
 * ignore those. Before version 5, kinds have no flags, and bars ignore `sequence`, so queries do
 * not use them. The header of version 2 ends before `risk_origin`, it always has a state, and its
 * scores were computed with fewer symbols, and are 0 where they should be unknown.
 */
#ifndef SLUICE_STORE_INDEX_FORMAT_FORMAT_H
#define SLUICE_STORE_INDEX_FORMAT_FORMAT_H

#include <stdint.h>

#include "base/hash.h"
#include "base/protobuf/event_bounds.h"
#include "cluster/log/block.h"

#define INDEX_MAGIC         0x5844494543554c53ull /* "SLUCEIDX" */
#define INDEX_SUMMARY_MAGIC 0x4d55534543554c53ull /* "SLUCESUM": summary.h */
#define INDEX_VERSION       6u
#define INDEX_PAGE_BYTES    4096u
#define INDEX_ROOM          4088u
#define INDEX_SYMBOL_BYTES  EVENT_SYMBOL_BYTES_MAX
#define INDEX_SOURCE_BYTES  64u
#define INDEX_SECTIONS_MAX  16u
#define INDEX_PAGES_MAX     (1u << 28)
#define INDEX_MINUTE_NS     60000000000ull

/* Earlier versions have their lists of events and their checksums in 3, 6 and 9. */
enum index_section {
    SECTION_RECORDS,
    SECTION_KINDS,
    SECTION_SYMBOLS,
    SECTION_COUNTS = 4,
    SECTION_BARS,
    SECTION_SCORES = 7,
    SECTION_STATE,
    SECTION_N = 10, /* of a build; stripes.h appends the others */
    SECTION_STRIPES = SECTION_N,
    SECTION_STRIPE_ROWS,
};

struct index_page {
    uint8_t data[INDEX_ROOM];
    uint32_t used;
    uint32_t crc;
};
static_assert(sizeof(struct index_page) == INDEX_PAGE_BYTES, "stored");

struct index_header {
    uint64_t magic;
    uint32_t version;
    uint32_t pages;               /* of the whole file */
    uint64_t epoch, first, next;  /* of the segment, and of the one behind it */
    uint8_t digest[SHA256_BYTES]; /* the chain's, at the segment's last record */
    uint64_t record_time_ns;      /* of that record */
    uint64_t events;
    uint64_t time_min, time_max; /* of its events; 0, 0: it has none */
    uint32_t kinds, symbols;     /* symbols: without the rows in front and behind */
    struct {
        uint32_t page, pages;
    } section[INDEX_SECTIONS_MAX];
    uint64_t risk_origin; /* of the state that the scores were computed with; version 2: 0 */
};
static_assert(sizeof(struct index_header) == 248, "stored");

struct index_record {
    uint64_t time_min, time_max; /* 0, 0: no events */
    uint32_t page;               /* the record's offset / 4096 */
    uint32_t payload_bytes;
    uint32_t first_event; /* events of the segment before this record */
    uint32_t events;
    uint64_t term, record_time_ns; /* as its header says */
    uint64_t unused[2];            /* zeros since version 6 */
};
static_assert(sizeof(struct index_record) == 64, "stored");

struct index_stripe {
    uint64_t first, next;        /* its records */
    uint64_t time_min, time_max; /* of its events */
    uint64_t offset;             /* among the bytes of the section */
    uint32_t events;
    uint32_t bytes, directory_bytes;
    uint32_t crc; /* tells it from other stripes of the same records */
};
static_assert(sizeof(struct index_stripe) == 56, "stored");

enum index_kind_flag {
    KIND_AMENDS = 1,     /* cancels and corrections */
    KIND_SEQUENCED = 2,  /* a trade in this index has a sequence */
    KIND_HAS_TRAITS = 4, /* venue, currency and the next flag are known */
    KIND_SPECIAL = 8,    /* one of its trades has a special sale condition */
};

struct index_kind {
    uint64_t events;
    uint8_t type, source_bytes;
    char source[INDEX_SOURCE_BYTES]; /* not terminated */
    uint8_t flags;
    uint8_t venue; /* these two: of its trades, in the codes of traits.h */
    uint32_t currency;
};
static_assert(sizeof(struct index_kind) == 80, "stored");

/* A place in a section: page of the section * 4096 + offset in it. Before version 6, `stripes` has
 * another meaning in the file, so readers get all bits set. */
struct index_symbol {
    char name[INDEX_SYMBOL_BYTES]; /* not terminated, zeros after it */
    uint64_t stripes;              /* index_stripe_bit() of each stripe that has its events */
    uint64_t counts_at, bars_at;
    uint32_t events;
    uint8_t name_bytes, price_scale, size_scale, zero;
};

/* The same as it is stored. Readers from before the longer names refuse a row that has one. */
struct index_symbol_row {
    union {
        char name[32];
        struct {
            char head[28];
            uint32_t end_row; /* has the other bytes */
        } longer;
    };
    uint8_t rest[sizeof(struct index_symbol) - offsetof(struct index_symbol, stripes)];
};
static_assert(sizeof(struct index_symbol_row) == 64 && INDEX_SYMBOL_BYTES <= 28 + 64, "stored");

#define INDEX_COUNT_BYTES_MAX 24u  /* three varints: 10, 5, 5 */
#define INDEX_BAR_BYTES_MAX   160u /* four of 10 bytes, five of 19, one of 10 */

/* The initial value of the pages' checksums, from the digest in the header. */
static inline uint32_t index_seed(const uint8_t digest[SHA256_BYTES])
{
    return crc32c(0, digest, SHA256_BYTES);
}

/* Stripes are numbered from 0 in their segment. */
static inline uint64_t index_stripe_bit(uint32_t stripe) { return 1ull << stripe % 64; }

static inline uint32_t index_page_crc(const struct index_page *p, uint32_t seed, uint32_t number)
{
    return crc32c(crc32c(seed, &number, sizeof number), p, offsetof(struct index_page, crc));
}

#endif
