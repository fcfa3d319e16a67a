/*
 * stale_scan.h - reads the visible events of one source for a plan (stale.h), and makes withdrawals
 * around some of them. Only the files stale*.c use it.
 *
 * Errors:  those of stale.h.
 */
#ifndef SLUICE_CLI_LOAD_STALE_SCAN_H
#define SLUICE_CLI_LOAD_STALE_SCAN_H

#include "base/clock.h"
#include "cli/load/stale.h"

#define STALE_TEXT_BYTES      400u
#define STALE_FEW_WITHDRAWALS 8u                     /* a source that needs more gets advice */
#define STALE_NAMED_MAX       5u                     /* series that advice names */
#define STALE_ZONE_NS_MAX     (20 * 3600 * NS_PER_S) /* how far a wrong time zone moves a load */

struct log_place {
    uint64_t epoch, index;
};

/* The times and records that enclose some events. It is empty while first.index is 0. */
struct stale_extent {
    uint64_t first_ns, last_ns;
    struct log_place first, last;
};

struct stale_scan {
    struct stale_plan *plan;
    const char *source;
};

typedef int (*stale_each)(void *arg, const struct row_fields *f, struct log_place at);

void stale_extent_add(struct stale_extent *x, uint64_t ns, struct log_place at);
/* Returns the entry of the row of which the event is a copy, or NULL. */
uint64_t *stale_row_find(const struct file_rows *rows, const struct row_fields *f);

/* These pass events to each(), except those of the noted ranges that the plan hides. */
int stale_scan_query(const struct stale_scan *s, const sluice_v1_QueryRequest *query,
                     stale_each each, void *arg);
int stale_scan_records(const struct stale_scan *s, uint64_t first, uint64_t last, stale_each each,
                       void *arg);

/* Plans a withdrawal of the extent's records. With a scope, it is limited to the extent's times. */
int stale_scan_plan(const struct stale_scan *s, const struct stale_extent *x,
                    const sluice_v1_WithdrawalScope *scope);
/* Prints the command for such a withdrawal instead. */
void stale_scan_suggest(const struct stale_scan *s, const struct stale_extent *x,
                        const sluice_v1_WithdrawalScope *scope);

/* --- stale.c --- */
/* Describes a withdrawal for a message. */
const char *stale_text(char ret[STALE_TEXT_BYTES], const sluice_v1_Withdrawal *w);
/* Checks that the list has room for further withdrawals, so that no replacement stops halfway. */
int stale_room_check(struct stale_plan *p, size_t further);

#endif
