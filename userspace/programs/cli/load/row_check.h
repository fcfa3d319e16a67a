/*
 * row_check.h - asks the cluster which rows it shows, and how many events a cover has
 * (net/trades/known_rows.h). A check begins as zeros and `via`.
 *
 * Thread:  the sender's. Each question opens a connection.
 * Errors:  those of trade_check(), with the sentence in via->error. -EREMOTEIO: a part of the log
 *          cannot be read. -EACCES: the sender may not write the source.
 */
#ifndef SLUICE_CLI_LOAD_ROW_CHECK_H
#define SLUICE_CLI_LOAD_ROW_CHECK_H

#include "cli/load/cover.h"
#include "trades/trade_check.h"

struct row_check {
    struct trade_check *via;          /* carries the questions */
    uint64_t as_of;                   /* the log's end at the first answer */
    struct digest_map withdrawn_last; /* by the hash of each source that was asked about */
    /* At as_of, a source had no events of a symbol in this time, so such rows need no question. */
    struct {
        uint64_t source;
        char symbol[KNOWN_SYMBOL_BYTES]; /* "": of any symbol */
        uint64_t from_ns, to_ns;
    } empty;
    struct rows_known known; /* the last answer */
};

/* The fields of a row that a question to the node uses. */
struct asked_row {
    struct row_digest digest;
    struct trade_field source, symbol;
    struct row_verdict *verdict;
    uint64_t source_hash; /* the check sets it */
};

/* Asks one question. The response is in c->known. */
int row_check_ask(struct row_check *c, const char *source, const struct rows_question *rows);
/* Gives each row a verdict; one without an id is new. The node searches in the row's own source.
 * A source that the sender may not write counts as empty. */
int row_check_find(struct row_check *c, enum rows_kind kind, const struct row_fields *row, size_t n,
                   struct row_verdict *ret);
/* The same with ROWS_FIND for up to KNOWN_ROWS_MAX rows, whose array it overwrites. With by_symbol,
 * each question has so few symbols that it can name them. */
int row_check_find_digests(struct row_check *c, struct asked_row *row, size_t n, bool by_symbol);
/* The same with ROWS_FIND_REVISED. */
int row_check_find_revised(struct row_check *c, struct asked_row *row, size_t n);
/* Returns the highest withdrawn record in the source of a row that has been checked, or 0. */
uint64_t row_check_withdrawn_last(const struct row_check *c, const struct row_fields *row);
/* Counts the visible events of a sorted cover, or if `source` is not NULL, those of the same
 * symbols and times in that source. */
int row_check_count(struct row_check *c, const struct cover *cover, const char *source,
                    uint64_t *ret);
/* Returns 1 if the cover's sources have exactly so many visible events, of any series, in its whole
 * time. Returns 0 if not, or if a pack of that time is unreadable. */
int row_check_has_only(struct row_check *c, const struct cover *cover, uint64_t events);
/* Counts by how many events the spans exceed their rows, without revised bars. It skips a source
 * that had no events in the cover's time up to the record `before`; 0 means the log's end. */
int row_check_surplus(struct row_check *c, const struct cover *cover, uint64_t before,
                      uint64_t *ret);
/* Returns 1 if the source had no event at or after from_ns up to the record `before`, else 0. */
int row_check_is_new(struct row_check *c, const char *source, uint64_t from_ns, uint64_t before);
/* Frees all memory. The next question waits for everything that is committed by then. */
void row_check_reset(struct row_check *c);

/* Compares a row's source or symbol with a string. */
bool row_text_is(struct trade_field f, const char *text);

#endif
