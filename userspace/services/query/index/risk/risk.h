/*
 * risk.h - gives each event of the log its risk score, in the order of the log: docs/read/risk.md.
 *
 * A struct risk is at a place in the log: between the last record that it was given and the next.
 * Its state depends only on the records in front of that place. So two of them at the same place of
 * the same log are equal, even if one of them was saved and loaded.
 *
 * A symbol has one set of means for its live events, one for the delayed events of each source,
 * and one for its backfills. Each set counts as a symbol in the limits and in the saved form.
 *
 * Thread:  one owner.
 * Memory:  some KiB, and about 160 bytes for each symbol; 190 MB with RISK_SYMBOLS_MAX.
 * Limits:  RISK_SYMBOLS_MAX symbols. When another one comes, all but the RISK_SYMBOLS_KEPT that
 *          were seen last are forgotten, and begin anew.
 * Errors:  -ENOMEM; -EBADMSG for a record that is no block; -EILSEQ for bytes that risk_save() has
 *          not written. After an error, only risk_close() may follow.
 */
#ifndef SLUICE_STORE_INDEX_RISK_RISK_H
#define SLUICE_STORE_INDEX_RISK_RISK_H

#include "base/hash.h"
#include "cluster/log/log.h"
#include "config/settings/settings.h"
#include "query/index/risk/formula.h"

#define RISK_SYMBOLS_KEPT 1000000u
#define RISK_SYMBOLS_MAX  1250000u
/* An event that is older on its arrival is delayed, or a backfill. Feeds with the usual delay of 15
 * minutes stay apart from the backfills. */
#define RISK_DELAYED_NS  (30 * UINT64_C(1000000000))
#define RISK_BACKFILL_NS (20 * 60 * UINT64_C(1000000000))
#define RISK_UNKNOWN     255u /* in place of a score */
/* With events of symbols. After so many, the missing beginning of the log does not matter. */
#define RISK_BEGUN_EVENTS (1u << 20)

struct risk;

/* Begins in front of the record `next`. It is 1 at the log's beginning. If the beginning is
 * missing, the scores of a symbol are unknown until the means are full. settings: those in force at
 * that place; NULL: the defaults. */
int risk_open(struct risk **ret, uint64_t next, const struct settings *settings);

void risk_close(struct risk *r); /* safe on NULL */

/* Takes the next record, and returns the scores of its events, if it has some. scores: has room for
 * BLOCK_EVENTS_MAX. */
int risk_take(struct risk *r, const struct log_record *record, const void *payload,
              uint8_t *scores);
/* For a caller that reads the events' fields anyway: it gives them to the state one by one,
 * and then their record to risk_take(), with scores NULL. Returns the score, or -ENOMEM. */
struct index_fields;
struct block_view;
int risk_take_event(struct risk *r, const struct block_view *view, uint32_t slot,
                    const struct index_fields *f);
/* Has it taken an event, since it was opened, that an earlier release scored in another way? That
 * is a late one, or a trade that release 0.3 took for a cancel or a correction. */
bool risk_differs_from_earlier(const struct risk *r);

/* --- its place -------------------------------------------------------------------------------- */

/* digest: the chain's at the last record. */
void risk_set_place(struct risk *r, const uint8_t digest[SHA256_BYTES]);
/* Is it in front of the record `next`, in the log that has this digest there? */
bool risk_is_at(const struct risk *r, uint64_t next, const uint8_t digest[SHA256_BYTES]);
uint64_t risk_next(const struct risk *r);
/* The record from which on this state was computed. It is 1 if the state follows from the whole
 * log. Two states with the same origin are equal, and the one with the lower origin knows more. */
uint64_t risk_origin(const struct risk *r);

/* Must be called at the end of each segment, in place of risk_set_place(). Returns whether the log
 * has grown enough, since it last said so, to pay for the whole state in this segment's index. */
bool risk_end_segment(struct risk *r, const uint8_t digest[SHA256_BYTES]);

/* --- saved ------------------------------------------------------------------------------------ */

/* The bytes are to be freed. They are always the same at the same place. */
[[nodiscard]] int risk_save(const struct risk *r, uint8_t **ret, size_t *ret_bytes);
int risk_load(struct risk **ret, uint64_t next, const uint8_t digest[SHA256_BYTES],
              const uint8_t *data, size_t bytes);

/* Remembers this place, so that only the changes from here on need to be saved. */
void risk_mark(struct risk *r);
/* The record at the mark. It is 0 if there is none, or if symbols were forgotten since. */
uint64_t risk_marked(const struct risk *r);
/* Saves the changes since the mark. */
[[nodiscard]] int risk_save_changes(const struct risk *r, uint8_t **ret, size_t *ret_bytes);
/* Moves a state that is at that mark to the place where the changes were saved. */
int risk_load_changes(struct risk *r, uint64_t next, const uint8_t digest[SHA256_BYTES],
                      const uint8_t *data, size_t bytes);

/* --- symbols, without a state ----------------------------------------------------------------- */

/* Gets a hash of each symbol, possibly several times. */
struct symbol_sink {
    void (*each)(void *arg, uint32_t hash);
    void *arg;
};

/* data: a saved state, or saved changes. */
int risk_list_saved_symbols(const uint8_t *data, size_t bytes, const struct symbol_sink *to);
void risk_list_record_symbols(const struct log_record *record, const void *payload,
                              const struct symbol_sink *to);

#endif
