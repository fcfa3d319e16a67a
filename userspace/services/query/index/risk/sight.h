/*
 * sight.h - takes the prices and sizes that the risk score needs from the fields of a stored event.
 *
 * Thread:  any.
 */
#ifndef SLUICE_STORE_INDEX_RISK_SIGHT_H
#define SLUICE_STORE_INDEX_RISK_SIGHT_H

#include "query/index/format/fields.h"
#include "query/index/risk/formula.h"

#define RISK_SYMBOL_BYTES 32u

void risk_sight_of(struct risk_sight *ret, const struct index_fields *f);

#endif
