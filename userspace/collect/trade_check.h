/*
 * trade_check.h - asks the cluster which trades of a batch it has from the exchange's stream, or
 * from its daily file (net/known_trades.h). It leaves out a time that has just proved empty.
 *
 * Thread:  one at a time. Each question has its own connection.
 */
#ifndef SLUICE_COLLECT_TRADE_CHECK_H
#define SLUICE_COLLECT_TRADE_CHECK_H

#include "client/sluice.h"
#include "net/known_trades.h"
#include "proto/wire.pb.h"

#define TRADE_PAIRS_MAX 2048u

/* It begins as zeros and the first six members. */
struct trade_check {
    const struct sluice_options *options;
    bool (*gives_up)(void *arg, uint64_t waited_ms);
    void *arg;
    uint64_t age_ms_min; /* younger trades are in no file yet */
    bool has_rows;       /* see enum trade_numbering */
    bool has_aggregates; /* which have the id of their last trade, and another size */

    sluice_v1_TradesQuestion question;
    bool has_many_symbols;
    uint64_t empty_from_ms, empty_to_ms, asked_ns;
    struct trade_digest paired[TRADE_PAIRS_MAX]; /* the last ones that have used an alike trade */
    size_t pairs;
    size_t address_at; /* where in options->addresses the node is that it asks first */
    unsigned timeouts;
    char error[512];
};

/* Adds one of at most four sources to look in. */
void trade_check_source(struct trade_check *c, const char *source);
/* Gives each of at most 65,535 events a verdict. Errors come with c->error. -ETIMEDOUT: it has
 * given up. -EINVAL: no node takes such questions. -EREMOTEIO: the bucket is away. */
int trade_check(struct trade_check *c, const void *const *event, const size_t *bytes, size_t n,
                struct trade_verdict *ret);
/* Returns the reason that stands for the trade's receipt, or 0 if the trade has to be sent. */
uint32_t trade_verdict_reason(const struct trade_verdict *v);

#endif
