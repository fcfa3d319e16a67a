/*
 * function.h - a function of the node's configuration, as a callee.
 *
 * Thread:  that of the calls.
 */
#ifndef SLUICE_DELIVER_FLOW_FUNCTION_H
#define SLUICE_DELIVER_FLOW_FUNCTION_H

#include "deliver/flow/callee.h"
#include "net/transfer.h"

/* All functions of one rule. */
struct functions {
    struct transfer_pool pool;
    LIST_HEAD(, versions) versions;
    TAILQ_HEAD(, connection) spare; /* the one that has been idle longest comes first */
    uint32_t connected;             /* so many functions have a connection */
};

/* name is NAME or NAME:QUALIFIER. Borrows config and all. Returns 0, or a negative errno with
 * a sentence: -ENOENT if the configuration lacks the function. */
int function_open(struct callee **ret, const struct calls_config *config, struct functions *all,
                  const char *name, char error[TARGET_ERROR_BYTES]);
/* Ends the call of a transfer that the pool has given back. */
void function_take(struct transfer *x, int result);

#endif
