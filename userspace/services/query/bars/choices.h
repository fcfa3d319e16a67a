/*
 * choices.h - gives a query the cluster's settings for bars (config/settings/settings_bars.h). They
 * are read once, and only if the query's events raise a question that a setting may answer.
 *
 * Thread:  that of the query.
 * Errors:  -EAGAIN with a sentence.
 */
#ifndef SLUICE_STORE_BARS_CHOICES_H
#define SLUICE_STORE_BARS_CHOICES_H

#include "config/settings/settings_bars.h"

#define CHOICES_ERROR_BYTES 512u

struct bars_setting {
    /* Adds the settings to *ret. Returns 0 or a negative errno. NULL: none is set. */
    int (*read)(void *arg, struct settings_bars *ret);
    void *arg;
    bool is_slow; /* read() takes longer than reading the query's events */
};

struct choices {
    struct bars_setting setting;
    char *error; /* borrowed; it has CHOICES_ERROR_BYTES */
    bool is_read;
    struct settings_bars chosen; /* zeros until then */
};

int choices_read(struct choices *c);

#endif
