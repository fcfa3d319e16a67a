/*
 * collect_metrics.h - answers Prometheus for `sluice collect`, one request at a time.
 */
#ifndef SLUICE_CLI_COLLECT_COLLECT_METRICS_H
#define SLUICE_CLI_COLLECT_COLLECT_METRICS_H

#include "collect/feed_run.h"

/* Takes PORT or ADDRESS:PORT. Returns a socket, or a negative errno. */
int collect_metrics_listen(const char *address);
/* Accepts a connection, and gives it a second for its request and one for the answer. */
void collect_metrics_answer(int listener, struct feed *feed, size_t feeds);

#endif
