/*
 * suggest.c - `sluice xdp policy suggest`: which types does no rule and no named subscription want?
 * It changes nothing.
 */
#include "cli/xdp/suggest.h"

#include <stdlib.h>

#include "base/clock.h"
#include "cli/common/times.h"
#include "cli/common/type_names.h"

static int from_read(struct suggestion *s, const char *text)
{
    int rc;

    s->to_ns = clock_unix_ns();
    rc = times_read_past("from", text, true, s->to_ns, &s->from_ns);
    return rc != CLI_OK || s->from_ns < s->to_ns ? rc
                                                 : cli_usage("--from: this is not in the past");
}

static bool is_wanted(const struct suggest_type *t)
{
    return json_array_size(t->rules) + json_array_size(t->subscriptions) > 0;
}

static enum suggest_advice advice_for(const struct suggestion *s, unsigned type)
{
    const struct suggest_type *t = &s->type[type];

    if (t->events == 0 && t->by_rules > 0)
        return ADVICE_BY_RULES;
    if (!s->settings.known[type] || s->settings.policy.type[type].action == SETTINGS_DROP)
        return ADVICE_DROPPED;
    if (is_wanted(t))
        return ADVICE_KEEP;
    if (t->events == 0)
        return ADVICE_NONE_CAME;
    return s->doubt != NULL ? ADVICE_UNDECIDED : ADVICE_DROP;
}

/* The advice is never to drop all that comes: a log without readers is there for its own sake, and
 * rules that want none of its events have a mistake. */
static void judge(struct suggestion *s)
{
    uint64_t kept = 0, unwanted = 0;

    for (unsigned i = 0; i < SETTINGS_TYPES; i++) {
        enum suggest_advice advice = advice_for(s, i);

        kept += advice == ADVICE_KEEP ? s->type[i].events : 0;
        unwanted += advice == ADVICE_DROP ? s->type[i].events : 0;
    }
    if (s->rules == 0)
        s->doubt = "There are no rules, so it is not known which events matter.";
    else if (kept == 0 && unwanted > 0)
        s->doubt = "No rule and no named subscription wants any type that came. Check their "
                   "patterns.";
    else if (unwanted > 0 && s->makes_gaps)
        s->doubt = "Feeds or tracked producers may send the unwanted types, and each dropped batch "
                   "would become a gap.";
    for (unsigned i = 0; i < SETTINGS_TYPES; i++) {
        struct suggest_type *t = &s->type[i];

        t->advice = advice_for(s, i);
        s->events += t->events;
        s->saved_events += t->advice == ADVICE_DROP ? t->events : 0;
        s->saved_bytes += t->advice == ADVICE_DROP ? t->bytes : 0;
    }
}

int xdp_policy_suggest(const struct xdp_options *o)
{
    struct suggestion *s = cli_alloc(sizeof *s);
    bool has_memory;
    int rc;

    s->node = &o->common;
    type_names_from(s->node); /* patterns may name the fields of schemas */
    has_memory = (s->sources = json_array()) != NULL;
    for (unsigned i = 0; i < SETTINGS_TYPES; i++) {
        has_memory &= (s->type[i].rules = json_array()) != NULL;
        has_memory &= (s->type[i].subscriptions = json_array()) != NULL;
    }
    rc = has_memory ? times_from(&(struct times_source){ .zone = o->zone, .common = &o->common })
                          ?: from_read(s, o->from != NULL ? o->from : "1d")
                    : cli_error(CLI_REFUSED, "no memory");
    if (rc == CLI_OK)
        rc = suggest_ask(s);
    if (rc == CLI_OK) {
        judge(s);
        rc = suggest_print(s);
    }
    for (unsigned i = 0; i < SETTINGS_TYPES; i++) {
        json_decref(s->type[i].rules);
        json_decref(s->type[i].subscriptions);
    }
    json_decref(s->sources);
    free(s);
    return rc;
}
