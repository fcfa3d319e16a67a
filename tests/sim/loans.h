/*
 * loans.h - runs in which each node has the job `index`, and copies the indexes of its region's
 * maker (docs/design/shared-work.md). The numbers of invariants are those of that page.
 *
 * loans.c        the jobs, their requests, and the faults of the makers
 * loan_files.c   the index files, which lie in the real directory, and wrong ones
 * loan_checks.c  compares the indexes with those that a node would build
 */
#ifndef SLUICE_TESTS_SIM_LOANS_H
#define SLUICE_TESTS_SIM_LOANS_H

#include "tests/sim/sim.h"

#include "cluster/node/node_call.h"
#include "query/index/make.h"

#define LOANS_FIRST_SEED 10000000u
#define LOANS_SEEDS      1000000u

#define LOAN_RARE_PATHS(X)                                                                         \
    X(COPIED, "a copy is saved")                                                                   \
    X(COPIED_BY_STANDBY, "the same in the second region")                                          \
    X(COPIED_AFTER_FAILOVER, "the same in a later epoch")                                          \
    X(OLDER_SCORES, "a node takes over older risk scores")                                         \
    X(GIVEN_UP, "a node has waited for its maker in vain")                                         \
    X(OLD_RELEASE, "a maker answers like an older release")                                        \
    X(WRONG_FILE, "a wrong file is copied to its end")                                             \
    X(REPLACED, "a file is replaced during its copy")                                              \
    X(INDEX_CUT, "a failover cuts a segment that has an index")

#define LOAN_PATH_NAME(name, text) LOAN_PATH_##name,
enum loan_path { LOAN_RARE_PATHS(LOAN_PATH_NAME) LOAN_PATHS };

static inline bool loans_are_in(uint64_t seed)
{
    return seed >= LOANS_FIRST_SEED && seed < LOANS_FIRST_SEED + LOANS_SEEDS;
}

/* What a lender has in the place of its index. */
enum wrong_file {
    FILE_RIGHT,
    FILE_MISSING,
    FILE_DAMAGED,
    FILE_SHORT,
    FILE_OF_OLD_FORMAT,
    FILE_OF_OTHER_HISTORY,
    FILE_OF_LATER_SCORES,
    WRONG_FILES
};

/* main.c */
void loans_reach(enum loan_path path);

/* calls.c. As node_ask_begin(). */
int calls_ask_begin(struct sim_node *to, const sluice_v1_NodeRequest *request, uint64_t timeout_ns,
                    ask_take take, void *arg, struct ask **ret);

/* loans.c. All but the first do nothing in other runs. */
void loans_draw(void);
void loans_start(struct sim_node *n);
void loans_stop(struct sim_node *n);
void loans_step(void);

/* loan_files.c */
int loan_files_dir(const struct sim_node *n);
/* Adds the node's index files to a listing of its disk. */
int loan_files_list(const struct sim_node *n, int (*each)(void *arg, const char *name), void *arg);
void loan_files_lose(const struct sim_node *n); /* some of them, as a power cut may */
/* Makes the file `to` from the index `from`. Returns false if there is no such index. */
bool loan_files_forge(int dir, const char *from, const char *to, enum wrong_file kind);

/* loan_checks.c */
/* Before a copy is saved. origin: as in index_loan_take(). */
void loan_checks_copy(struct sim_node *n, const struct sealed_segment *s, uint64_t origin,
                      const struct index *copy);
void loan_checks_saved(struct sim_node *n, const struct index *copy);
const char *loans_lag(struct sim_node *n); /* why its job has not caught up, or NULL */
void loans_check_end(struct sim_node *n);

#endif
