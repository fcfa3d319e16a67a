/*
 * warnings.h - the warnings of a query for bars that may not be what the user meant.
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_STORE_BARS_WARNINGS_H
#define SLUICE_STORE_BARS_WARNINGS_H

/* The numbers of the bits in QueryEnd.bar_warnings, so a new warning goes at the end. */
enum bar_warning {
    BARS_STORED_LEFT_OUT,
    BARS_UTC_DAYS = 2, /* 1 is not used */
    BARS_DAY_TWICE,
    BARS_UNCHECKED,
    BARS_NO_CONDITIONS = 6, /* 5 is not used */
    BAR_WARNINGS
};

struct bar_warning_text {
    const char *code;     /* for HTTP */
    const char *sentence; /* for the command */
};

extern const struct bar_warning_text bar_warning_texts[BAR_WARNINGS]; /* in bars.c */

#endif
