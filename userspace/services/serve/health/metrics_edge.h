/*
 * metrics_edge.h - the metrics of what happens to datagrams before the workers: the host's drops,
 * and the XDP program.
 */
#ifndef SLUICE_SERVE_HEALTH_METRICS_EDGE_H
#define SLUICE_SERVE_HEALTH_METRICS_EDGE_H

#include "proto/admin.pb.h"
#include "serve/health/metrics_writer.h"

void metrics_put_host_drops(struct writer *w, const sluice_v1_LedgerResponse *l);
void metrics_put_xdp(struct writer *w, const sluice_v1_XdpStatusResponse *x);

#endif
