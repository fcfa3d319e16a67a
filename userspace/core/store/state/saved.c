/*
 * saved.c - see saved.h.
 */
#include "store/state/saved.h"

#include <assert.h>
#include <errno.h>
#include <pb_decode.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/state/apply.h"
#include "store/gaps/gaps.h"
#include "store/state/loads.h"

static void put_setting(void *arg, const struct setting_line *line)
{
    struct cluster_checkpoint *c = arg;
    sluice_v1_Setting *to = &c->setting[c->settings];

    if (strcmp(line->value, line->value_default) == 0)
        return;
    assert(c->settings < CLUSTER_SETTINGS_MAX);
    *to = (sluice_v1_Setting){ 0 };
    snprintf(to->key, sizeof to->key, "%s", line->key);
    snprintf(to->value, sizeof to->value, "%s", line->value);
    c->settings++;
}

void saved_put_settings(struct cluster_checkpoint *c, const struct settings *s,
                        const struct withdrawn *withdrawn)
{
    c->settings = 0;
    settings_list(s, put_setting, c);
    for (uint32_t i = 0; i < withdrawn_count(withdrawn); i++) {
        sluice_v1_Setting line = { 0 };
        const bool fits = withdrawal_to_setting(&withdrawn->at[i], &line);

        line.is_settled = withdrawn_is_settled(withdrawn, &withdrawn->at[i]);
        assert(fits && c->settings < CLUSTER_SETTINGS_MAX);
        c->setting[c->settings++] = line;
    }
}

#define VERSION_OF_0_9 16u /* between nodes */

/* `quorum` was the default durability up to release 0.8, so its checkpoints have that choice only
 * in their history. A node that reads the choice from the log must not come to another result. */
static int restore_quorum(const sluice_v1_Checkpoint *m, struct settings *s)
{
    struct settings *chosen = malloc(sizeof *chosen);

    if (chosen == NULL)
        return -ENOMEM;
    *chosen = *s;
    for (pb_size_t i = 0; i < m->history_count; i++) {
        if (strncmp(m->history[i].key, "durability.", strlen("durability.")) == 0)
            (void)settings_apply(chosen, m->history[i].key, m->history[i].value);
    }
    for (unsigned t = 0; t < SETTINGS_TYPES; t++) {
        if (s->durability[t] == SETTINGS_AUTO && chosen->durability[t] == SETTINGS_QUORUM)
            s->durability[t] = SETTINGS_QUORUM;
    }
    free(chosen);
    return 0;
}

int saved_get_settings(const struct cluster_checkpoint *c, struct settings *s)
{
    for (uint32_t i = 0; i < c->settings; i++) {
        if (!withdrawn_is_key(c->setting[i].key) &&
            settings_apply(s, c->setting[i].key, c->setting[i].value) < 0)
            return -EBADMSG;
    }
    return c->message.genesis.version < VERSION_OF_0_9 ? restore_quorum(&c->message, s) : 0;
}

/* Release 0.5 saved a withdrawal without its author and time. The history has both if the change is
 * a recent one. */
static const sluice_v1_Setting *with_author(const sluice_v1_Checkpoint *m,
                                            const sluice_v1_Setting *saved)
{
    for (pb_size_t i = m->history_count; saved->time_ns == 0 && i > 0; i--) {
        const sluice_v1_Setting *change = &m->history[i - 1];

        if (strcmp(change->key, saved->key) == 0 && strcmp(change->value, saved->value) == 0)
            return change;
    }
    return saved;
}

int saved_get_withdrawn(const struct cluster_checkpoint *c, struct withdrawn **ret)
{
    struct withdrawn *list = NULL;
    int e = 0;

    for (uint32_t i = 0; e == 0 && i < c->settings; i++) {
        if (withdrawn_is_key(c->setting[i].key))
            e = withdrawn_replace(&list, with_author(&c->message, &c->setting[i]), UINT64_MAX);
    }
    if (e < 0) {
        free(list);
        return e == -EINVAL ? -EBADMSG : e;
    }
    *ret = list;
    return 0;
}

void saved_add_history(sluice_v1_Setting *history, size_t *n, const sluice_v1_Setting *change)
{
    if (*n == STORE_HISTORY_MAX)
        memmove(&history[0], &history[1], --*n * sizeof history[0]);
    history[(*n)++] = *change;
}

static int fold_setting(struct cluster_checkpoint *c, const struct log_record *r,
                        const void *payload)
{
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);
    sluice_v1_Setting change = sluice_v1_Setting_init_zero;
    struct settings *s = malloc(sizeof *s);
    struct withdrawn *withdrawn = NULL;
    size_t history = c->message.history_count;
    int e = s != NULL ? 0 : -ENOMEM;

    if (e == 0) {
        settings_init(s);
        e = saved_get_settings(c, s) ?: saved_get_withdrawn(c, &withdrawn);
    }
    if (e == 0 && !pb_decode_ex(&in, sluice_v1_Setting_fields, &change, PB_DECODE_NULLTERMINATED))
        e = -EBADMSG;
    if (e == 0)
        e = withdrawn_is_key(change.key) ? withdrawn_replace(&withdrawn, &change, r->index)
                                         : settings_apply(s, change.key, change.value);
    if (e == 0) {
        change.index = r->index;
        saved_put_settings(c, s, withdrawn);
        saved_add_history(c->message.history, &history, &change);
        c->message.history_count = (pb_size_t)history;
    }
    free(withdrawn);
    free(s);
    /* One that excludes an earlier one changes nothing, as in apply.c. */
    return e == -EINVAL ? 0 : e;
}

/* The limits of retention that a cluster begins with, or that a copied log loses: see apply.c. */
static int fold_limits(struct cluster_checkpoint *c, bool begins)
{
    struct settings *s = malloc(sizeof *s);
    struct withdrawn *withdrawn = NULL;
    int e = s != NULL ? 0 : -ENOMEM;

    if (e == 0) {
        settings_init(s);
        e = saved_get_settings(c, s) ?: saved_get_withdrawn(c, &withdrawn);
    }
    if (e == 0 && !begins)
        settings_keep_all(s);
    else if (e == 0 && c->message.genesis.retention_days <= SETTINGS_DAYS_MAX)
        s->retention_days = c->message.genesis.retention_days;
    if (e == 0)
        saved_put_settings(c, s, withdrawn);
    free(withdrawn);
    free(s);
    return e;
}

static int fold_positions(struct cluster_checkpoint *c, const struct log_record *r,
                          const void *payload)
{
    struct positions *p = malloc(sizeof *p);
    int e;

    if (p == NULL)
        return -ENOMEM;
    loads_apply(&c->loads, r, payload);
    p->n = c->positions;
    memcpy(p->at, c->position, c->positions * sizeof c->position[0]);
    e = positions_apply(p, r, payload);
    c->positions = p->n;
    memcpy(c->position, p->at, p->n * sizeof c->position[0]);
    free(p);
    return e;
}

uint64_t saved_event_ns_max(uint64_t before, const struct log_record *r, const void *payload)
{
    const struct block_header *h = payload;
    const struct block_desc *desc;

    if (r->type != LOG_EVENTS || before == 0) /* the cluster has checked the block */
        return r->type == LOG_GENESIS && before == 0 ? 1 : before;
    desc = (const struct block_desc *)((const uint8_t *)payload + h->desc_offset);
    for (uint32_t i = 0; i < h->events; i++)
        before = desc[i].timestamp_ns > before ? desc[i].timestamp_ns : before;
    return before;
}

int saved_fold(void *arg, struct cluster_checkpoint *c, const struct log_record *r,
               const void *payload)
{
    (void)arg;
    c->message.event_ns_max = saved_event_ns_max(c->message.event_ns_max, r, payload);
    gaps_apply(&c->gaps, NULL, r, payload);
    if (r->type == LOG_BEGINS && c->message.begins.pauses_rules)
        rules_pause_restored(&c->rules);
    if (r->type == LOG_SETTING)
        return fold_setting(c, r, payload);
    if (r->type == LOG_GENESIS || (r->type == LOG_BEGINS && c->message.begins.keeps_all))
        return fold_limits(c, r->type == LOG_GENESIS);
    if (r->type == LOG_RULES)
        rules_apply(&c->rules, r, payload);
    return r->type == LOG_POSITIONS ? fold_positions(c, r, payload) : 0;
}
