/*
 * request_check.h - refuses a Subscribe whose fields contradict each other.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_SERVE_SUBSCRIBE_REQUEST_CHECK_H
#define SLUICE_SERVE_SUBSCRIBE_REQUEST_CHECK_H

#include "proto/wire.pb.h"

#define SUBSCRIPTION_SHARES_MAX 1024u

/* Returns the reason, or NULL if the request is valid. */
const char *request_check(const sluice_v1_Subscribe *r);

#endif
