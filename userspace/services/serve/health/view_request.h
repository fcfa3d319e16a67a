/*
 * view_request.h - what the path and the query of a request for a view ask for (docs/problems.md).
 *
 * Thread:  any.
 * Memory:  the caller's. Path and query still have their escapes.
 */
#ifndef SLUICE_SERVE_HEALTH_VIEW_REQUEST_H
#define SLUICE_SERVE_HEALTH_VIEW_REQUEST_H

#include "net/http/http_request.h"
#include "proto/admin.pb.h"

#define VIEW_LIMIT_MAX 500u

enum view {
    VIEW_PROBLEMS,
    VIEW_HISTORY,
    VIEW_SUBSCRIPTIONS,
    VIEW_ARCHIVE,
    VIEW_RULES,
    VIEW_ALARMS,
    VIEW_RULE,
    VIEW_EXECUTIONS,
    VIEW_TRACE,
    VIEW_DEAD_LETTERS,
    VIEW_NONE,
};

enum view view_find(struct http_text path);

/* Puts what a request for this view names into a zeroed struct. Returns NULL, or a sentence that
 * says what is wrong. */
const char *view_request_read(sluice_v1_RuleRequest *ret, enum view view, struct http_text path,
                              struct http_text query);

#endif
