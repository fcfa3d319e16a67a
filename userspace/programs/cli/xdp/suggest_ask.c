/*
 * suggest_ask.c - what `sluice xdp policy suggest` asks a node: see suggest.h.
 *
 * The numbers of events are exact, and come from the indexes. Their bytes are those of the newest
 * SAMPLE_EVENTS events of the type, scaled up, as a day may have more events than can be read.
 */
#include <pb_decode.h>
#include <string.h>

#include "cli/rule/rule_ask.h"
#include "cli/xdp/suggest.h"
#include "deliver/definition.h"
#include "pattern/pattern_set.h"

#define SAMPLE_EVENTS    1000u
#define QUERY_TIMEOUT_MS 60000u

/* --- types, and who wants them ---------------------------------------------------------------- */

/* Settings that this version does not know are refused here, and say nothing about types. */
static int setting_take(void *arg, const sluice_v1_SettingEntry *e)
{
    settings_apply(arg, e->key, e->value);
    return 0;
}

static int types_ask(struct suggestion *s)
{
    int rc;

    settings_init(&s->settings);
    rc = cli_settings_each(s->node, false, setting_take, &s->settings);
    for (unsigned i = 0; i < SETTINGS_TYPES; i++) {
        if (s->settings.name[i][0] != '\0')
            memcpy(s->type[i].name, s->settings.name[i], sizeof s->type[i].name);
        else
            snprintf(s->type[i].name, sizeof s->type[i].name, "%u", i);
    }
    return rc;
}

/* Adds the name to the types that the pattern may want. The shares of a subscription come one after
 * the other, and count once. The risk score of an event depends on all built-in types. */
static int wishes_add(struct suggestion *s, const struct pattern *p, const char *name, bool is_rule)
{
    bool needs_history = p != NULL && pattern_asks_for(p, "risk");

    for (unsigned i = 0; i < SETTINGS_TYPES; i++) {
        json_t *names = is_rule ? s->type[i].rules : s->type[i].subscriptions;
        const char *last = json_string_value(json_array_get(names, json_array_size(names) - 1));

        if (last != NULL && strcmp(last, name) == 0)
            continue;
        if (((needs_history && i < SETTINGS_CUSTOM_MIN) ||
             pattern_may_match_type(p, i == SETTINGS_BAR ? EXTRA_BAR_NAME : s->type[i].name)) &&
            json_array_append_new(names, json_string(name)) < 0)
            return cli_error(CLI_REFUSED, "no memory");
    }
    return CLI_OK;
}

/* A definition that this version cannot read may want every type. */
static int rule_take(void *arg, const sluice_v1_RuleListed *rule)
{
    struct suggestion *s = arg;
    const char *name = rule->state.name;
    struct rule_definition d;
    struct text_fault fault;
    bool is_read =
        rule_definition_parse(&d, rule->definition, strlen(rule->definition), &fault) == 0;
    int rc = CLI_OK;

    if (!rule->state.is_alarm) {
        s->rules++;
        rc = wishes_add(s, is_read ? d.pattern : NULL, name, true);
    }
    if (rc == CLI_OK && is_read && rule_makes_events(&d) &&
        json_array_append_new(s->sources, json_sprintf(TARGET_LOG_SOURCE "%s", name)) < 0)
        rc = cli_error(CLI_REFUSED, "no memory");
    rule_definition_fini(&d);
    return rc;
}

/* The cluster keeps only short patterns. One that it does not have may want every type. */
static int share_take(struct suggestion *s, const sluice_v1_NamedPosition *at)
{
    struct pattern *p = NULL;
    struct text_fault fault;
    int rc;

    if (!at->pattern_cut && at->pattern[0] != '\0')
        (void)pattern_compile(&p, at->pattern, strlen(at->pattern), PATTERN_OF_EVENTS, &fault);
    rc = wishes_add(s, p, at->name, false);
    pattern_free(p);
    return rc;
}

static int subscription_take(void *s, struct shares shares)
{
    int rc = CLI_OK;

    for (uint32_t k = 0; rc == CLI_OK && k < shares.n; k++)
        rc = share_take(s, &shares.at[k].position);
    return rc;
}

static int subscriptions_ask(struct suggestion *s)
{
    struct admin_request q = { .which = ADMIN_SUBSCRIPTIONS, .subscriptions.positions_only = true };

    return cli_subscriptions_each(s->node, &q, subscription_take, s);
}

/* --- the past --------------------------------------------------------------------------------- */

/* The totals of the answers to queries. */
struct sums {
    uint64_t of_type[SETTINGS_TYPES];
    uint64_t events, bytes;
};

static int response_take(void *arg, const struct admin_response *r)
{
    struct sums *sums = arg;
    pb_istream_t in = pb_istream_from_buffer(r->body, r->body_bytes);
    sluice_v1_QueryCount count = sluice_v1_QueryCount_init_zero;
    sluice_v1_QueryEnd end = sluice_v1_QueryEnd_init_zero;
    struct admin_event e;

    if (r->which == ADMIN_BODY_EVENT && admin_event_decode(&e, r->body, r->body_bytes) >= 0) {
        sums->events++;
        sums->bytes += e.event_bytes - e.enrichment_bytes;
    } else if (r->which == ADMIN_BODY_QUERY_COUNT &&
               pb_decode(&in, sluice_v1_QueryCount_fields, &count) && count.type < SETTINGS_TYPES) {
        sums->of_type[count.type] += count.events;
    } else if (r->which != ADMIN_BODY_QUERY_END ||
               !pb_decode(&in, sluice_v1_QueryEnd_fields, &end)) {
        return cli_unreadable();
    } else if (end.late || end.full) {
        return cli_error(CLI_REFUSED, "the past took too long to count; give a later --from");
    }
    return CLI_OK;
}

static int query_ask(const struct suggestion *s, struct admin_request *q, struct sums *sums)
{
    q->which = ADMIN_QUERY;
    q->query.as_sent = true;
    q->query.from_ns = s->from_ns;
    q->query.to_ns = s->to_ns;
    q->query.timeout_ms = QUERY_TIMEOUT_MS;
    return cli_answers(s->node, q, response_take, sums);
}

static int counts_ask(struct suggestion *s)
{
    struct admin_request q = { .query.what = sluice_v1_QueryRequest_What_BY_TYPE };
    const size_t sources = json_array_size(s->sources);
    struct sums all = { 0 }, by_rules = { 0 };
    int rc = query_ask(s, &q, &all);

    for (size_t i = 0; rc == CLI_OK && i < sources; i++) {
        snprintf(q.query.sources[q.query.sources_count++], sizeof q.query.sources[0], "%s",
                 json_string_value(json_array_get(s->sources, i)));
        if (i + 1 == sources ||
            q.query.sources_count == sizeof q.query.sources / sizeof q.query.sources[0]) {
            rc = query_ask(s, &q, &by_rules);
            q.query.sources_count = 0;
        }
    }
    for (unsigned i = 0; i < SETTINGS_TYPES; i++) {
        s->type[i].by_rules = by_rules.of_type[i];
        if (all.of_type[i] > by_rules.of_type[i])
            s->type[i].events = all.of_type[i] - by_rules.of_type[i];
    }
    return rc;
}

static int bytes_ask(struct suggestion *s, unsigned type)
{
    struct admin_request q = { .query = { .types = { type },
                                          .types_count = 1,
                                          .newest_first = true,
                                          .limit = SAMPLE_EVENTS } };
    struct sums sample = { 0 };
    int rc = query_ask(s, &q, &sample);

    if (sample.events > 0)
        s->type[type].bytes =
            (uint64_t)((unsigned __int128)sample.bytes * s->type[type].events / sample.events);
    return rc;
}

int suggest_ask(struct suggestion *s)
{
    int rc = types_ask(s);

    if (rc == CLI_OK)
        rc = rule_each(s->node, rule_take, s);
    if (rc == CLI_OK)
        rc = subscriptions_ask(s);
    if (rc == CLI_OK)
        rc = counts_ask(s);
    if (rc == CLI_OK)
        rc = xdp_drops_make_gaps(s->node, &s->makes_gaps);
    for (unsigned i = 0; rc == CLI_OK && i < SETTINGS_TYPES; i++)
        if (s->type[i].events > 0)
            rc = bytes_ask(s, i);
    return rc;
}
