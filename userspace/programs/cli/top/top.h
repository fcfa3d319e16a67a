/*
 * top.h - shared by the parts of `sluice top`.
 *
 * top.c        the options, and the loop
 * top_frame.c  a picture for people
 * top_json.c   the same as a document
 */
#ifndef SLUICE_CLI_TOP_H
#define SLUICE_CLI_TOP_H

#include "cli/common/cli.h"

/* The answers of the node at one moment. */
struct top_look {
    sluice_v1_StatusResponse status;
    struct status_list list;
    sluice_v1_LedgerResponse ledger;
    sluice_v1_ClusterStatusResponse cluster; /* without members: of no cluster yet */
    uint64_t at_ns;                          /* monotonic */
};

/* Two moments, and the time between them. */
struct top_frame {
    const struct top_look *now, *before;
    double seconds;
};

/* Events or bytes a second. If a counter has become smaller, it has begun anew, and its whole value
 * counts. */
double top_rate(const struct top_frame *f, uint64_t now, uint64_t before);
/* The type's row in the earlier answer; zeros if it had none. */
const sluice_v1_LedgerType *top_type_before(const struct top_frame *f, uint32_t type);
/* The count of a reason in a list of the earlier answer. */
uint64_t top_reason_before(const sluice_v1_LedgerDrop *list, pb_size_t n, const char *reason);

/* How long events took since the last look. The two limits are the bounds of a histogram, so the
 * true values are below them; UINT64_MAX: above the last bound. */
struct top_latency {
    uint64_t events;
    double mean_ms;
    uint64_t p50_ns, p99_ns;
};
void top_latency(const struct top_frame *f, struct top_latency *ret);

void top_print(const struct top_frame *f, FILE *out);
json_t *top_json(const struct top_frame *f);

#endif
