/*
 * pipeline_settings.c - copies the replicated settings, and commits a change of one. It also tells
 * a reconcile which types the events of a lost history get.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/text_fault.h"
#include "daemon/state/operate.h"
#include "schema/misread.h"
#include "schema/schemas.h"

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

    static_assert(SIEVE_TYPE_MIN == SETTINGS_CUSTOM_MIN && sizeof ret->of[0] == SETTINGS_NAME_BYTES,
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

/* As in the store, a change has no effect if an earlier one has made its revision. */
static int follow_schema(struct sieve_schemas *lost, const char *json)
{
    char error[SCHEMA_ERROR_BYTES];
    struct schema *s;
    const int e = schema_read(&s, json, error);

    if (e < 0)
        return e == -ENOMEM ? e : 0;
    const unsigned own = s->type - SIEVE_TYPE_MIN;

    if (own >= SIEVE_TYPES || schema_is_deleted(s) ||
        (lost->of[own] != NULL && lost->of[own]->revision >= s->revision)) {
        free(s);
        return 0;
    }
    free(lost->of[own]);
    lost->of[own] = s;
    return 0;
}

static const struct schema *schema_of(void *store, const char *name)
{
    return schemas_of_type(type_number(store, name));
}

static unsigned choose_type(void *store, const struct sieve_event *event,
                            char ret_why[SIEVE_WHY_BYTES])
{
    const struct misread_target target = { schema_of, store, event->divert };
    const char *const own =
        event->name[0] == '\0' && event->schema != NULL ? schema_name(event->schema) : event->name;
    char name[SETTINGS_NAME_BYTES], error[MISREAD_ERROR_BYTES];

    if (own[0] == '\0')
        return event->type;
    if (misread_choose(&target, own, event->schema, misread_body_of(event->data, event->bytes),
                       name, error) < 0) {
        snprintf(ret_why, SIEVE_WHY_BYTES, "events that the cluster would misread: %s", error);
        return 0;
    }
    const unsigned type = type_number(store, name);

    if (type == 0)
        snprintf(ret_why, SIEVE_WHY_BYTES,
                 "events of the type %s, which the cluster lacks now: register it with `sluice "
                 "schema set` or `sluice config set`, and repeat the command",
                 name);
    return type;
}

void pipeline_give_names(struct pipeline *p, struct sieve *sieve)
{
    sieve->names_before = names_before;
    sieve->follow_schema = follow_schema;
    sieve->choose_type = choose_type;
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
