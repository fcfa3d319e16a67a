/*
 * spans.h - a trace as spans of OpenTelemetry.
 *
 *   ingest request, or ingest event
 *     decode, validate, enrich, batch    the stages of a worker
 *     commit                             until the log of the active region has it
 *     commit in both regions             where there are two
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_TELEMETRY_TRACE_SPANS_H
#define SLUICE_TELEMETRY_TRACE_SPANS_H

#include "proto/otlp/trace.pb.h"
#include "telemetry/trace/trace.h"

#define SPANS_MAX          7u                     /* of a trace */
#define SPANS_RANDOM_BYTES (16u + 8u * SPANS_MAX) /* a trace id, and one for each span */

/* Fills in the spans and returns their number, at least 5. */
size_t spans_make(const struct trace *t, const uint8_t random[SPANS_RANDOM_BYTES],
                  otlp_Span ret[SPANS_MAX]);

/* Fills in an attribute, whose text is cut if it is too long. */
void spans_put_text(otlp_KeyValue *ret, const char *key, const char *value);
void spans_put_number(otlp_KeyValue *ret, const char *key, uint64_t value);

#endif
