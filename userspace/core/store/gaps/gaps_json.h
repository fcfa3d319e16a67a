/*
 * gaps_json.h - gaps as JSON, for `sluice gaps`, status, the ledger and GET /gaps.
 *
 * Batch numbers are strings, because they have 64 bits. Times are RFC 3339.
 *
 * Thread:  any.
 * Memory:  the caller owns what is returned; NULL: there was no memory.
 */
#ifndef SLUICE_STORE_GAPS_GAPS_JSON_H
#define SLUICE_STORE_GAPS_GAPS_JSON_H

#include <jansson.h>

#include "proto/admin.pb.h"

json_t *gaps_status_json(const sluice_v1_GapsStatus *s);
/* The feeds of collectors. */
json_t *gaps_feeds_json(const sluice_v1_StatusResponse *s, uint64_t now_ns);

/* Answers one request; ret is zeroed. Returns 0, or anything else to end. */
typedef int (*gaps_ask_fn)(const void *arg, const sluice_v1_GapsRequest *request,
                           sluice_v1_GapsResponse *ret);

/* Asks page by page, and makes {"totals", "gaps" or "runs", "more", "tracked"} of at most `limit`
 * items after the first `skip`. With a query, only the items count that may have its events, and
 * "from" and "to" repeat the range. With with_accepted, the accepted gaps follow the open ones.
 * Returns 0, -ENOMEM or what ask() returned. */
int gaps_json(gaps_ask_fn ask, const void *arg, const sluice_v1_GapsRequest *request,
              const sluice_v1_QueryRequest *query, bool with_accepted, uint64_t skip,
              uint64_t limit, json_t **ret);

/* Has the request of this result named a producer or source that is not tracked? Then ret gets a
 * sentence with the nearest name. */
#define GAPS_UNKNOWN_BYTES 200u
bool gaps_json_unknown(const json_t *all, char ret[GAPS_UNKNOWN_BYTES]);

#endif
