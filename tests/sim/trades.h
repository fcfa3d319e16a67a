/*
 * trades.h - runs in which one exchange's trades come both from its stream and from its daily file
 * (docs/design/trades.md). trade_senders.c sends them, and trade_checks.c checks the log.
 *
 * Trade number t happens t * TRADE_NS after the start of the run. Each of its two copies is an
 * event with a number of its own, so all checks of ordinary events apply to the copies, too.
 */
#ifndef SLUICE_TESTS_SIM_TRADES_H
#define SLUICE_TESTS_SIM_TRADES_H

#include "net/trades/known_trades.h"
#include "tests/sim/sim.h"

#define TRADES_FIRST_SEED 5000000u
#define TRADES_SEEDS      1000000u
#define TRADE_NS          (10 * NS_PER_MS)
#define TRADES_IN_FAULTS  ((uint32_t)(CHAOS_NS / TRADE_NS))
#define TRADES_MAX        (TRADES_IN_FAULTS + 27u) /* the others are for the last inputs */
#define TRADE_BYTES_MAX   128u

enum origin { FROM_STREAM, FROM_FILE, ORIGINS };

/* The rare paths of runs with trades, which take the place of enum rare. */
enum trade_path { PATH_DUPLICATE, PATH_LEASE_REFUSED, PATH_LIVE_REFUSED, TRADE_PATHS };

static inline bool trades_are_in(uint64_t seed)
{
    return seed >= TRADES_FIRST_SEED && seed < TRADES_FIRST_SEED + TRADES_SEEDS;
}

/* main.c */
void trades_reach(enum trade_path path);

/* trade_checks.c */
/* Returns the name of the origin's format, which is also its source. */
const char *trades_source(enum origin origin);
/* Returns the event number of a trade's copy. The first call for a copy assigns it. */
uint32_t trades_copy(uint32_t trade, enum origin origin);
bool trades_is_copy(uint32_t number);
/* Serializes the copy with this event number, and returns its length. */
uint32_t trades_write(uint8_t to[TRADE_BYTES_MAX], uint32_t number);
/* Returns the event number of a serialized copy, or 0 for an ordinary event. */
uint32_t trades_read(const uint8_t *event);
/* Returns true if the event is a trade's copy, and the history has the other copy. */
bool trades_has_twin(const struct history *h, uint32_t number);
/* Checks that a verdict which keeps a copy from being sent names its committed twin. */
void trades_check_duplicate(uint32_t number, const struct trade_verdict *v);

/* trade_senders.c */
/* Gives a started node its table of leases, its sieve and its senders. */
void trades_start(struct sim_node *n);
void trades_stop(struct sim_node *n);
/* Runs the healed cluster until a file, a stream and bodies have stored new trades, or fails. */
void trades_finish(void);
/* Hands the batches whose delay is over to nodes. */
void trades_deliver(void);
/* Takes the answer to a batch: 0 for a receipt, or the enum Reason for which it was refused. */
void trades_answered(struct trade_batch *batch, unsigned reason);

#endif
