/*
 * flow_print.h - prints the steps and the end of an execution, as lines or as one JSON object.
 */
#ifndef SLUICE_CLI_FLOW_FLOW_PRINT_H
#define SLUICE_CLI_FLOW_FLOW_PRINT_H

#include "deliver/flow/language/asl.h"

/* Begins zeroed, but for these two. */
struct flow_printer {
    bool json;
    uint64_t begun_ns;
    uint64_t steps;
};

void flow_print_step(struct flow_printer *p, const struct asl_step *step);
void flow_print_end(struct flow_printer *p, const struct asl_outcome *o, uint64_t now_ns);

#endif
