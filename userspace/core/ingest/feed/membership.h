/*
 * membership.h - keeps a socket joined to the group of each line.
 *
 * Thread:  the worker's. All functions are only for a node with feeds.
 */
#ifndef SLUICE_INGEST_FEED_MEMBERSHIP_H
#define SLUICE_INGEST_FEED_MEMBERSHIP_H

#include "ingest/core/core.h"
#include "ingest/udp/datagram.h"

/* Joins the groups of this worker, after udp_open(), and again where an interface has changed. A
 * failure is reported and counted. Returns when to call it next. */
uint64_t membership_check(struct worker *w);
/* The line that a datagram came on, or NONE32 for unicast. */
uint32_t membership_line_of(const struct worker *w, const struct datagram *d);

#endif
