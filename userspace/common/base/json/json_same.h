/*
 * json_same.h - do two JSON values mean the same? The order of members, white space, escapes and
 * the spelling of numbers (1.0, 1.00, 1e0) make no difference. The order of a list does.
 *
 * Thread:  any.
 * Memory:  256 KiB of stack, touched as needed. qsort() may allocate for a large object.
 * Limits:  both values are parts of texts that have passed json_check().
 */
#ifndef SLUICE_BASE_JSON_JSON_SAME_H
#define SLUICE_BASE_JSON_JSON_SAME_H

#include "base/json/json_scan.h"

/* Two that are absent are equal. */
bool json_same(struct json_slice a, struct json_slice b);

#endif
