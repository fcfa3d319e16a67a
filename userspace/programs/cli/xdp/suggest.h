/*
 * suggest.h - shared by the parts of `sluice xdp policy suggest`:
 *
 * suggest_ask.c    asks the node for its settings, rules, subscriptions and past events
 * suggest.c        judges each type
 * suggest_print.c  prints the result, and the commands
 */
#ifndef SLUICE_CLI_XDP_SUGGEST_H
#define SLUICE_CLI_XDP_SUGGEST_H

#include "cli/xdp/xdp.h"

enum suggest_advice {
    ADVICE_KEEP,      /* a rule or a subscription may want it */
    ADVICE_DROP,      /* nobody does */
    ADVICE_DROPPED,   /* the policy takes none of it already */
    ADVICE_BY_RULES,  /* only rules have made such events, and these do not pass the driver */
    ADVICE_NONE_CAME, /* so a drop saves nothing */
    ADVICE_UNDECIDED, /* nobody wants it, but see suggestion.doubt */
};

struct suggest_type {
    char name[SETTINGS_NAME_BYTES]; /* as patterns have it */
    uint64_t events, bytes;         /* from producers; the bytes are an estimate */
    uint64_t by_rules;              /* further events, which rules have made */
    json_t *rules, *subscriptions;  /* lists of the names of those that may want it */
    enum suggest_advice advice;
};

struct suggestion {
    const struct cli_options *node;
    uint64_t from_ns, to_ns;
    struct settings settings;
    struct suggest_type type[SETTINGS_TYPES];
    unsigned rules;    /* without alarms, which read no events */
    json_t *sources;   /* of the events that rules add to the log */
    bool makes_gaps;   /* xdp_drops_make_gaps() */
    const char *doubt; /* a sentence on why nothing is suggested; NULL: there is no such reason */
    uint64_t events;   /* of all types */
    uint64_t saved_events, saved_bytes; /* of those with ADVICE_DROP */
};

/* Fills in what the node knows. Returns CLI_OK, or an exit code after a message on stderr. */
int suggest_ask(struct suggestion *s);
int suggest_print(const struct suggestion *s);

/* Does the node know the type, or has its log such events? Most logs have no bar and no OTHER. */
static inline bool suggest_has_type(const struct suggestion *s, unsigned type)
{
    return (s->settings.known[type] && type != SETTINGS_OTHER && type != SETTINGS_BAR) ||
           s->type[type].events + s->type[type].by_rules > 0;
}

#endif
