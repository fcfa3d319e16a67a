/*
 * earlier_reading.h - finds stored events that are a file's sample rows in another reading: with
 * other values, under another symbol, or at other times (docs/design/loads.md#unrecorded-loads).
 *
 * Thread:  any that may wait, so neither a worker nor the cluster thread.
 */
#ifndef SLUICE_TRADES_EARLIER_READING_H
#define SLUICE_TRADES_EARLIER_READING_H

#include "proto/wire.pb.h"
#include "query/engine/query.h"

/* Searches the source and records of `within`. Returns 1, 0 if there are no such events, or the
 * error of a query. */
int earlier_reading_find(struct parts *parts, const struct query *within,
                         const sluice_v1_LoadQuestion *q, sluice_v1_EarlierReading *ret);

#endif
