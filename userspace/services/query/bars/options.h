/*
 * options.h - puts the options of bars into a request, the same for the command line and for HTTP.
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_STORE_BARS_OPTIONS_H
#define SLUICE_STORE_BARS_OPTIONS_H

#include "proto/admin.pb.h"

#define BARS_LENGTHS                                                                               \
    "a length of less than 7 days, like 1s, 5m, 1h or 1d; or 1w to 52w, 1mo, 3mo, 6mo or 1y"

/* For FLAG_CALL with a QueryRequest. They return 0, or -EINVAL for a wrong value. */
int bars_take_length(void *request, const char *name, const char *value);
int bars_take_calendar(void *request, const char *name, const char *value);
int bars_take_venue(void *request, const char *name, const char *value);

/* After the last option: fills in what follows from them. Returns NULL, or a sentence. */
const char *bars_options_end(sluice_v1_QueryRequest *r);

/* Would a node that knows only plain bars answer the request wrongly? */
bool bars_have_options(const sluice_v1_QueryRequest *r);

static inline int64_t bars_length_s(const sluice_v1_QueryRequest *r)
{
    if (r->bar_months > 0) /* months are made of days */
        return 86400;
    return r->bar_seconds ?: 60 * (int64_t)(r->bar_minutes ?: 1);
}
/* Do the bars begin at midnight in some zone? Those of a session have their calendar's zone. */
bool bars_need_zone(const sluice_v1_QueryRequest *r);

#endif
