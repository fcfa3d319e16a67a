/*
 * refused.h - enters a worker's refusals into its table (telemetry/refusals.h), and logs them.
 *
 * Thread:  the worker's.
 */
#ifndef SLUICE_INGEST_TRANSPORT_REFUSED_H
#define SLUICE_INGEST_TRANSPORT_REFUSED_H

#include "ingest/core/core.h"
#include "telemetry/refusals.h"

void refused_note(struct worker *w, const struct refusal *r);
/* These fill in the transport and the sender. */
void refused_on(struct worker *w, const struct connection *c, struct refusal r);
void refused_from(struct worker *w, const struct origin *from, struct refusal r);
/* For an event that a stage has refused. */
void refused_event(struct worker *w, const struct origin *from, const struct event *ev);

/* A longer event is refused as DECODE_BOUNDS, and this sentence says so. */
uint32_t refused_bytes_max(const struct worker *w);
#define REFUSED_TYPES_OLD "this node may lack a new type or schema: try again, or another node"
#define REFUSED_TOO_LONG  "has %u bytes, and the setting event.bytes_max allows %u"

#endif
