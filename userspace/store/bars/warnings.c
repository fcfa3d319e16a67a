/*
 * warnings.c - see warnings.h.
 */
#include "store/bars/warnings.h"

const struct bar_warning_text bar_warning_texts[BAR_WARNINGS] = {
    [BARS_STORED_LEFT_OUT] = { "stored-bars-left-out",
                               "stored bars were left out, because the range also has trades; "
                               "--with-stored uses both, and --type bar or trade chooses one" },
    [BARS_SOURCES_ADDED] = { "sources-added",
                             "stored bars of several sources were added up, so a volume may count "
                             "twice; --source chooses one" },
    [BARS_UTC_DAYS] = { "utc-days",
                        "these bars have the days of UTC, while other queries read a date in New "
                        "York; give --time-zone, such as America/New_York or UTC, or --session" },
};
