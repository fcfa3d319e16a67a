/*
 * time_form.h - the forms in which an answer writes its times.
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_EVENT_TIME_FORM_H
#define SLUICE_EVENT_TIME_FORM_H

#include <string.h>

#include "base/clock.h"
#include "base/text.h"

enum time_form {
    TIME_FORM_SHORT, /* RFC 3339, but periods of whole minutes have no seconds: 2026-12-21T14:30Z */
    TIME_FORM_RFC3339,
    TIME_FORM_MS, /* a number of milliseconds since 1970, rounded down */
};

/* Writes the time at which a bar or a minute begins. Returns its end, which is terminated. */
static inline char *time_form_put_period(char ret[TEXT_TIME_BYTES_MAX], enum time_form form,
                                         uint64_t ns, bool needs_seconds)
{
    if (form == TIME_FORM_MS)
        return stpcpy(text_uint64_put(ret, ns / NS_PER_MS), "");
    text_time_put(ret, ns);
    if (form == TIME_FORM_SHORT && !needs_seconds)
        return stpcpy(ret + strlen("2026-12-21T14:30"), "Z");
    if (form == TIME_FORM_SHORT || ns % NS_PER_S == 0)
        return stpcpy(ret + strlen("2026-12-21T14:30:00"), "Z");
    return ret + TEXT_TIME_BYTES;
}

#endif
