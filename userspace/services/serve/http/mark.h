/*
 * mark.h - writes a mark of a query that follows (query/answer/following.h) for HTTP.
 */
#ifndef SLUICE_SERVE_HTTP_MARK_H
#define SLUICE_SERVE_HTTP_MARK_H

#include "table/export/export.h"

/* Returns 0 or -ENOMEM. */
[[nodiscard]] int http_mark_write(struct export *x, const sluice_v1_QueryMark *mark);

#endif
