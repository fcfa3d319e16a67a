/*
 * error.h - makes the Error with which a subscription is refused or ends.
 *
 * Thread:  any.
 */
#ifndef SLUICE_SERVE_SUBSCRIBE_ERROR_H
#define SLUICE_SERVE_SUBSCRIBE_ERROR_H

#include "proto/wire.pb.h"
#include "query/follow/position.h"

/* Fills in an error, and returns its code. */
__attribute__((format(printf, 3, 4))) unsigned
subscription_fail(sluice_v1_Error *ret, unsigned code, const char *format, ...);

/* The same for a follower's fault. Returns 0 if there is none. */
unsigned subscription_tell_fault(const struct follow_fault *fault, sluice_v1_Error *ret);

#endif
