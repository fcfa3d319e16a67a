/*
 * event_length.c - the length of a bar from a text such as 5m, 1d or 1mo.
 */
#include <string.h>
#include <strings.h>
#include <time.h>

#include "base/clock.h"
#include "base/text.h"
#include "import/event_form_private.h"

#define MONTHS UINT64_MAX

static uint64_t unit_ns(const char *text, size_t bytes)
{
    static const struct {
        const char *name[3];
        uint64_t ns;
    } units[] = {
        { { "ms" }, NS_PER_MS },
        { { "s", "sec", "second" }, NS_PER_S },
        { { "m", "min", "minute" }, 60 * NS_PER_S },
        { { "h", "hour" }, 3600 * NS_PER_S },
        { { "d", "day" }, FORM_DAY_NS },
        { { "w", "wk", "week" }, 7 * FORM_DAY_NS },
        { { "mo", "month" }, MONTHS },
    };

    if (bytes == 1 && *text == 'M') /* as the exchanges write it */
        return MONTHS;
    for (size_t i = 0; i < sizeof units / sizeof *units; i++) {
        for (unsigned k = 0; k < 3 && units[i].name[k] != NULL; k++) {
            if (strlen(units[i].name[k]) == bytes && !strncasecmp(units[i].name[k], text, bytes))
                return units[i].ns;
        }
    }
    return 0;
}

/* The bar may begin at the midnight of any zone, or on its month's first day of trading. A day
 * later it is in the right month in UTC. */
static uint64_t months_ns(uint64_t months, uint64_t begin_ns)
{
    const time_t within = (time_t)(begin_ns / NS_PER_S) + 86400;
    struct tm first, next;

    gmtime_r(&within, &first);
    first.tm_mday = 1;
    next = first;
    next.tm_mon += (int)months;
    return (uint64_t)(timegm(&next) - timegm(&first)) * NS_PER_S;
}

uint64_t form_length_ns(const char *text, size_t bytes, uint64_t begin_ns)
{
    uint64_t n, ns;
    size_t digits = 0;

    while (digits < bytes && text[digits] >= '0' && text[digits] <= '9')
        digits++;
    if (text_uint64(text, digits, &n) < 0)
        return 0;
    ns = unit_ns(text + digits, bytes - digits);
    if (ns == MONTHS)
        return n <= 1200 ? months_ns(n, begin_ns) : 0;
    return __builtin_mul_overflow(n, ns, &ns) || ns > INT64_MAX ? 0 : ns;
}
