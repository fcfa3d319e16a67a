/*
 * gaps_head.h - the beginning of a LOG_GAPS. store/gaps/gaps.h explains the rest.
 */
#ifndef SLUICE_CLUSTER_GAPS_HEAD_H
#define SLUICE_CLUSTER_GAPS_HEAD_H

#include "cluster/log/log.h"

#define GAPS_VERSION 1u

enum gaps_kind : uint32_t {
    GAPS_RECEIVED = 1, /* the ranges count like those of a block */
    GAPS_OPEN,         /* the gaps that touch a range are open from now on */
    GAPS_ACCEPT,       /* the open ones among them are closed; producer "" and run 0 mean all */
    GAPS_FORGET,       /* from here on they are about streams */
    GAPS_REPORT,
    GAPS_RECONCILED, /* reports that a failover had cut: only their ranges count */
    GAPS_WIDEN,      /* has only a head: the higher limits of cluster/gaps.h apply from now on */
    GAPS_EXPIRE,     /* has one range: the records before its latest_ns are removed */
};

struct gaps_head {
    uint32_t version;
    enum gaps_kind kind;
    uint64_t epoch; /* in another one the entry changes nothing, because that has another log */
    char actor[64]; /* GAPS_ACCEPT */
};
static_assert(sizeof(struct gaps_head) == 80, "stored");

static inline bool gaps_has_head(const struct log_record *r, const struct gaps_head *head)
{
    return r->type == LOG_GAPS && r->payload_bytes >= sizeof *head &&
           head->version == GAPS_VERSION && head->epoch == r->term >> CLUSTER_EPOCH_SHIFT &&
           head->actor[sizeof head->actor - 1] == '\0';
}

static inline bool gaps_has_reports(const struct log_record *r, const struct gaps_head *head)
{
    return gaps_has_head(r, head) && (head->kind == GAPS_REPORT || head->kind == GAPS_RECONCILED);
}

#endif
