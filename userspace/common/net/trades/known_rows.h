/*
 * known_rows.h - the questions with which a sender compares a file's rows with the log, and their
 * answers (docs/design/loads.md).
 *
 * TradesQuestion.rows is a struct rows_question, and Events.known is a struct rows_known. Both are
 * little-endian, and end after their last used element. TradesQuestion.sources has one source.
 */
#ifndef SLUICE_NET_TRADES_KNOWN_ROWS_H
#define SLUICE_NET_TRADES_KNOWN_ROWS_H

#include "net/trades/known_trades.h"

#define KNOWN_ROWS_MAX     500u
#define KNOWN_SPANS_MAX    100u
#define KNOWN_SYMBOLS_MAX  32u
#define KNOWN_SYMBOL_BYTES 81u /* with the terminating zero */
#define KNOWN_SOURCE_BYTES 65u
#define KNOWN_TYPES        128u
#define KNOWN_COUNT_MASK   INT64_MAX /* release 0.9 may set the highest bit of a count */

enum rows_kind {
    ROWS_FIND,
    ROWS_FIND_IF_WITHDRAWN, /* the node searches only if the source has withdrawals */
    ROWS_COUNT = 3,
    ROWS_FIND_VALUES, /* the digests are those of row_values_digest(); it searches up to as_of */
    /* Each row is a stored bar, with its index as the name and its slot as the contents. Its
     * verdict is ROW_DIFFERS if the bar's last revision has other values. */
    ROWS_FIND_REVISED,
};

struct row_digest {
    uint64_t ns;
    uint64_t name;     /* a hash of source and id */
    uint64_t contents; /* a hash of the event without its id */
};

struct rows_span {
    uint64_t first_ns, last_ns;
    /* If the span has at most `rows` events, its count may be any number from theirs to `rows`.
     * If bar_ns is not 0 and the span has more events than `rows`, the node counts the distinct
     * times of the bars of this length. */
    uint64_t bar_ns, rows;
    uint64_t reserved;
    uint64_t first, last; /* if not 0, only these records count, with all types and symbols */
    uint8_t type;         /* 0: all types and symbols */
    char symbol[KNOWN_SYMBOL_BYTES];
    uint8_t unused[6];
};

struct rows_question {
    uint8_t kind;    /* an enum rows_kind */
    uint8_t symbols; /* 0: the rows may have any symbol */
    uint16_t n;
    uint32_t durability; /* the enum Durability that a copy must have reached */
    uint64_t as_of;      /* the last record for counts and rows_known.empty_to_ns; 0: the newest */
    union {
        struct {
            char symbol[KNOWN_SYMBOLS_MAX][KNOWN_SYMBOL_BYTES];
            struct row_digest row[KNOWN_ROWS_MAX]; /* ordered by row_digest_compare() */
        };
        struct rows_span span[KNOWN_SPANS_MAX];
    };
};

/* The state of a row in the log. If several values apply, the highest one is given. */
enum row_state {
    ROW_NEW,
    ROW_DIFFERS,   /* a visible event has the id with a suffix, and other contents */
    ROW_HIDDEN,    /* a hidden event has the id; `index` is the last hidden one with any suffix */
    ROW_COPIED,    /* a visible copy has another id */
    ROW_IDENTICAL, /* a visible copy has this very id, so sending the row gives a real receipt */
};

struct row_verdict {
    uint64_t index;
    uint32_t slot;
    uint16_t copies; /* that have other ids */
    uint8_t state;   /* an enum row_state */
    uint8_t is_degraded;
};

struct rows_known {
    uint64_t barrier;        /* for TradesQuestion.index of further questions */
    uint64_t last;           /* the last record that the node has searched */
    uint64_t withdrawn_last; /* the source's highest withdrawn record, or 0 */
    /* From the first row until this time, the source has no events. If the question names exactly
     * one symbol, that holds only for this symbol. */
    uint64_t empty_to_ns;
    char error[256];        /* if not empty, a part of the log cannot be read */
    char admin_socket[112]; /* an absolute path, only for a client on the node's machine */
    union {
        struct row_verdict verdict[KNOWN_ROWS_MAX];
        uint64_t events[KNOWN_SPANS_MAX];
    };
};

static_assert(sizeof(struct rows_span) == 144 && sizeof(struct rows_question) == 14608 &&
                  sizeof(struct rows_known) == 8400,
              "are sent");
static_assert(sizeof(struct rows_question) <= pb_membersize(sluice_v1_TradesQuestion, rows.bytes),
              "wire.options");

/* The used sizes of a question, and of the answer to it. */
size_t rows_question_bytes(const struct rows_question *q);
size_t rows_known_bytes(const struct rows_question *q);

/* The fields that identify a serialized event. They borrow the event. */
struct row_fields {
    struct trade_field event, source, id, symbol;
    uint64_t ns;
    uint8_t type;
};

/* Returns false if the event's type, source, time or symbol is missing or out of bounds. The id and
 * the symbol may be empty. */
bool row_fields_read(struct row_fields *f, const void *event, size_t bytes);
struct row_digest row_digest_make(const struct row_fields *f);
/* Makes a digest whose name and contents depend neither on the id nor on the time. */
struct row_digest row_values_digest(const struct row_fields *f);
/* Returns the name that the event would have without its suffix ~N or ~rN, or 0 if it has none. */
uint64_t row_stem_name(const struct row_fields *f);
/* Orders digests by time and then by name, for qsort(). */
int row_digest_compare(const void *a, const void *b);
/* Returns the length of a bar, or 0 for other events. */
uint64_t row_bar_ns(const struct row_fields *f);
/* Hashes what distinguishes data sets within a series: venue, bar length and the name of a type. */
uint64_t row_variant(const struct row_fields *f);

/* Digests of the values that a misreading of a row's time or symbol leaves as they are. They do not
 * depend on scales. */
struct row_values {
    uint64_t prices;   /* of a trade, a quote or a bar's close; of other events, all their values */
    uint64_t size;     /* 0: the size or volume is 0, or the event has none */
    uint64_t trade_id; /* 0: none */
    uint64_t ask_size; /* of a quote, whose `size` is that of its bid */
};

struct row_values row_values_read(const struct row_fields *f);
bool row_has_attribute_value(const struct row_fields *f, struct trade_field value);

#endif
