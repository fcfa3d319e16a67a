/*
 * pipeline_settings.c - copies the replicated settings, and commits a change of one.
 */
#include <errno.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/text_fault.h"
#include "daemon/state/operate.h"

struct settings_look {
    const struct store *store;
    struct settings *copy;
    uint64_t index;
    bool has_effect;
};

static void copy_settings(void *arg)
{
    const struct settings_look *l = arg;

    *l->copy = *store_settings(l->store);
}

int pipeline_settings(struct pipeline *p, struct settings *ret)
{
    return cluster_call(p->cluster, copy_settings,
                        &(struct settings_look){ p->store, .copy = ret });
}

/* A name that is older than the changes in memory is not found, so its events keep their number,
 * like those that the log has. */
static void names_before(void *store, uint64_t index, struct sieve_names *ret)
{
    size_t n;
    const sluice_v1_Setting *change = store_history(store, &n);

    _Static_assert(SIEVE_TYPE_MIN == SETTINGS_CUSTOM_MIN &&
                       sizeof ret->of[0] == SETTINGS_NAME_BYTES,
                   "the same names");
    for (size_t i = 0; i < n && change[i].index < index; i++)
        sieve_names_follow(ret, &change[i]);
}

static unsigned type_number(void *store, const char *name)
{
    const struct settings *s = store_settings(store);

    for (unsigned type = SETTINGS_CUSTOM_MIN; type < SETTINGS_TYPES; type++) {
        if (strcmp(s->name[type], name) == 0)
            return type;
    }
    return 0;
}

void pipeline_give_names(struct pipeline *p, struct sieve *sieve)
{
    sieve->names_before = names_before;
    sieve->type_number = type_number;
    sieve->arg = p->store;
}

/* Two changes that were checked at the same time may exclude each other, and then the later one
 * changes nothing (store/state/apply.c). Had the change at this index an effect? */
static void find_effect(void *arg)
{
    struct settings_look *l = arg;
    size_t n;
    const sluice_v1_Setting *history = store_history(l->store, &n);

    l->has_effect = n > 0 && history[0].index > l->index; /* it is among those that came before */
    for (size_t i = 0; i < n; i++)
        l->has_effect |= history[i].index == l->index;
}

int64_t pipeline_commit_setting(struct pipeline *p, uint64_t epoch, sluice_v1_Setting *change,
                                const struct admin_asker *asker, char sentence[LOG_ERROR_BYTES])
{
    struct settings_look look = { .store = p->store, .has_effect = true };
    int64_t index;

    change->uid = asker->uid;
    change->time_ns = clock_unix_ns();
    snprintf(change->by, sizeof change->by, "%s", asker->name);
    index = cluster_propose_setting(p->cluster, epoch, change, sentence);
    look.index = (uint64_t)index;
    if (index > 0)
        (void)cluster_call(p->cluster, find_effect, &look);
    return look.has_effect ? index
                           : text_fail(sentence, LOG_ERROR_BYTES, -EAGAIN,
                                       "another change came first, and excludes this one: check "
                                       "it, and try again");
}
