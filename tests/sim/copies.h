/*
 * copies.h - runs in which a node that fetches the log copies the leader's packs
 * (docs/design/shared-work.md#a-new-node-copies-packs). They are ordinary runs otherwise, but all
 * have packs, and their nodes soon forget old entries.
 */
#ifndef SLUICE_TESTS_SIM_COPIES_H
#define SLUICE_TESTS_SIM_COPIES_H

#include "tests/sim/sim.h"

#define COPIES_FIRST_SEED 11000000u
#define COPIES_SEEDS      1000000u

#define COPY_RARE_PATHS(X)                                                                         \
    X(APPENDED, "a pack is appended")                                                              \
    X(TO_EMPTY_LOG, "the same to an empty log")                                                    \
    X(AFTER_RECORDS, "the same after a segment of the node's own")                                 \
    X(AFTER_BASE, "the same after another node's base")                                            \
    X(DOES_NOT_FIT, "a verified pack does not continue the log")                                   \
    X(GARBLED, "a piece is garbled")                                                               \
    X(DISK_FAILS, "the disk fails while a pack is appended")

#define COPY_PATH_NAME(name, text) COPY_PATH_##name,
enum copy_path { COPY_RARE_PATHS(COPY_PATH_NAME) COPY_PATHS };

static inline bool copies_are_in(uint64_t seed)
{
    return seed >= COPIES_FIRST_SEED && seed < COPIES_FIRST_SEED + COPIES_SEEDS;
}

/* main.c */
void copies_reach(enum copy_path path);

/* copies.c, for the requests that pass through loans.c. */
struct file_loan;
bool copies_meet_old_release(void);
uint64_t copies_read_ns(void); /* that a lender needs at most */
int copies_got_piece(const struct file_loan *l, void *piece, int result);

#endif
