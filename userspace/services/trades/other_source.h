/*
 * other_source.h - finds another source that has a file's sample trades
 * (docs/design/loads.md#another-source).
 *
 * Thread:  any that may wait, so neither a worker nor the cluster thread.
 */
#ifndef SLUICE_TRADES_OTHER_SOURCE_H
#define SLUICE_TRADES_OTHER_SOURCE_H

#include "config/settings/settings_bars.h"
#include "proto/wire.pb.h"
#include "query/engine/query.h"

/* `own` has the file's source. Sets ret->copy_source or ret->unsearched, or neither. Returns 0 or
 * the error of a query. */
int other_source_find(struct parts *parts, const struct query *own,
                      const struct settings_bars *settings, const sluice_v1_LoadQuestion *q,
                      sluice_v1_LoadAnswer *ret);

#endif
