/*
 * xdp_policy.c - `sluice xdp policy get|set|promote|discard`: the admission policy, which is part
 * of the replicated settings (config/settings/settings.h has the keys).
 *
 * The daemon checks the rules, which are in its log. This file only puts the words together.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/xdp/xdp.h"

#define SHADOW_PREFIX "shadow."

/* --- get ----------------------------------------------------------------------------------------
 */

#define RULES_MAX 1023u /* several times the most settings of a policy */

/* One setting of the policy. */
struct rule {
    char key[sizeof((sluice_v1_SettingEntry *)0)->key];
    char value[sizeof((sluice_v1_SettingEntry *)0)->value];
    bool shadow; /* of the shadow policy, so not in force */
};

struct policy_view {
    bool shadow, shadow_found;
    unsigned rules;
    struct rule rule[RULES_MAX];
};

static bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static const char *const families[] = { "admit.", "class.", "source.", "limit." };

static struct rule *find_rule(struct policy_view *v, const char *key)
{
    for (unsigned i = 0; i < v->rules; i++) {
        if (strcmp(v->rule[i].key, key) == 0)
            return &v->rule[i];
    }
    return NULL;
}

/* The shadow's settings follow the active ones, and override them. */
static int view_add(void *arg, const sluice_v1_SettingEntry *e)
{
    struct policy_view *v = arg;
    bool shadow = starts_with(e->key, SHADOW_PREFIX), wanted = false;
    const char *key = shadow ? e->key + strlen(SHADOW_PREFIX) : e->key;
    struct rule *r;

    for (size_t i = 0; i < sizeof families / sizeof *families; i++)
        wanted |= starts_with(key, families[i]);
    v->shadow_found |= shadow && wanted;
    if (!wanted || (shadow && !v->shadow))
        return 0;
    r = find_rule(v, key);
    if (r == NULL) {
        if (v->rules == RULES_MAX)
            return cli_unreadable();
        r = &v->rule[v->rules++];
        memset(r, 0, sizeof *r);
        snprintf(r->key, sizeof r->key, "%s", key);
    }
    snprintf(r->value, sizeof r->value, "%s", e->value);
    r->shadow = shadow;
    return 0;
}

/* Finds the rule of the same type for the other address family. */
static const struct rule *sibling(struct policy_view *v, const char *family, const char *type)
{
    char key[sizeof v->rule->key];

    snprintf(key, sizeof key, "%s%s", family, type);
    return find_rule(v, key);
}

/* Calls each() for every type, in the daemon's order; one of the rules may be missing. */
static void each_type(struct policy_view *v,
                      void (*each)(void *arg, const char *type, const struct rule *admit,
                                   const struct rule *class),
                      void *arg)
{
    for (unsigned i = 0; i < v->rules; i++) {
        const struct rule *r = &v->rule[i];

        if (starts_with(r->key, "admit."))
            each(arg, r->key + 6, r, sibling(v, "class.", r->key + 6));
    }
    for (unsigned i = 0; i < v->rules; i++) {
        const struct rule *r = &v->rule[i];

        if (starts_with(r->key, "class.") && sibling(v, "admit.", r->key + 6) == NULL)
            each(arg, r->key + 6, NULL, r);
    }
}

static void type_json(void *arg, const char *type, const struct rule *admit,
                      const struct rule *class)
{
    uint64_t number = 0;
    bool known = class != NULL && cli_number(class->value, UINT32_MAX, &number);

    json_array_append_new(
        arg,
        json_pack("{s:s, s:s, s:o, s:b}", "type", type, "action", admit ? admit->value : "accept",
                  "class", known ? json_integer((json_int_t)number) : json_null(), "shadow",
                  (admit != NULL && admit->shadow) || (class != NULL && class->shadow)));
}

static json_t *view_json(struct policy_view *v)
{
    json_t *types = json_array(), *limits = json_object(), *sources = json_array();

    each_type(v, type_json, types);
    for (unsigned i = 0; i < v->rules; i++) {
        const struct rule *r = &v->rule[i];
        uint64_t number;

        if (starts_with(r->key, "limit.") && cli_number(r->value, UINT32_MAX, &number))
            json_object_set_new(limits, r->key + 6, json_integer((json_int_t)number));
        if (starts_with(r->key, "source."))
            json_array_append_new(sources, json_pack("{s:s, s:s, s:b}", "network", r->key + 7,
                                                     "rule", r->value, "shadow", r->shadow));
    }
    return json_pack("{s:b, s:o, s:o, s:o}", "shadow", v->shadow, "types", types, "limits", limits,
                     "sources", sources);
}

static const char *mark(bool shadow) { return shadow ? "shadow" : ""; }

static void type_row(void *arg, const char *type, const struct rule *admit,
                     const struct rule *class)
{
    struct columns *t = arg;

    columns_text(t, "%s", type);
    columns_text(t, "%s", admit ? admit->value : "accept");
    columns_text(t, "%s", class ? class->value : "");
    columns_text(t, "%s",
                 mark((admit != NULL && admit->shadow) || (class != NULL && class->shadow)));
}

static void print_family(struct policy_view *v, struct columns *t, const char *family,
                         const char *heads)
{
    size_t prefix = strlen(family);

    columns_init(t, "lll", false, heads);
    for (unsigned i = 0; i < v->rules; i++) {
        const struct rule *r = &v->rule[i];

        if (!starts_with(r->key, family))
            continue;
        columns_text(t, "%s", r->key + prefix);
        columns_text(t, "%s", r->value);
        columns_text(t, "%s", mark(r->shadow));
    }
    columns_print_any(t, stdout, 0);
}

static void view_print(struct policy_view *v)
{
    struct columns *t = columns_open("llll", false, "type|action|class|");

    each_type(v, type_row, t);
    columns_print(t, stdout, 0);
    print_family(v, t, "limit.", "limit|value|");
    print_family(v, t, "source.", "source|rule|");
    if (v->shadow_found && !v->shadow)
        printf("\nThere is a shadow policy: --shadow shows it.\n");
    free(t);
}

int xdp_policy_get(const struct xdp_options *o)
{
    struct policy_view *v = cli_alloc(sizeof *v);
    int rc;

    v->shadow = o->shadow;
    rc = cli_settings_each(&o->common, false, view_add, v);
    if (rc == CLI_OK && v->shadow && !v->shadow_found)
        rc = cli_error(CLI_NEGATIVE, "there is no shadow policy");
    if (rc == CLI_OK && o->common.json) {
        rc = cli_print_json(view_json(v), CLI_OK);
    } else if (rc == CLI_OK) {
        view_print(v);
        rc = cli_finish(CLI_OK);
    }
    free(v);
    return rc;
}

/* --- set ----------------------------------------------------------------------------------------
 */

/* Sends the change and prints it. `what` describes the result; NULL: prints the key and its
 * value. */
static int change(const struct xdp_options *o, const sluice_v1_SettingSetRequest *set,
                  const char *what)
{
    struct admin_request r = { .which = ADMIN_SETTING_SET, .setting_set = *set };
    sluice_v1_SettingEntry e = sluice_v1_SettingEntry_init_zero;
    int rc = cli_call(&o->common, &r, ADMIN_BODY_SETTING, sluice_v1_SettingEntry_fields, &e);

    if (rc != CLI_OK)
        return rc;
    if (o->common.json)
        return cli_print_json(json_pack("{s:s, s:s, s:I}", "key", e.key, "value", e.value, "index",
                                        (json_int_t)e.index),
                              CLI_OK);
    if (what != NULL)
        printf("%s from log index %" PRIu64 " on\n", what, (uint64_t)e.index);
    else if (e.value[0] != '\0')
        printf("%s is %s from log index %" PRIu64 " on\n", e.key, e.value, (uint64_t)e.index);
    else
        printf("%s is %s from log index %" PRIu64 " on\n", e.key,
               starts_with(e.key, SHADOW_PREFIX) ? "as without the shadow" : "at its default",
               (uint64_t)e.index);
    return cli_finish(CLI_OK);
}

/* Appends to a key or value. Returns false if there is no room. */
static bool append(char *to, size_t cap, const char *text)
{
    size_t at = strlen(to), bytes = strlen(text);

    if (bytes >= cap - at)
        return false;
    memcpy(to + at, text, bytes + 1);
    return true;
}

/* Makes the key, and tells how many words it took. */
static bool set_key(const struct xdp_options *o, sluice_v1_SettingSetRequest *set, int *ret_words)
{
    const char *family = "admit.", *name = o->common.words.arg[0];

    *ret_words = 1;
    if (strcmp(o->common.words.arg[0], "source") == 0 ||
        strcmp(o->common.words.arg[0], "limit") == 0) {
        family = o->common.words.arg[0][0] == 's' ? "source." : "limit.";
        name = o->common.words.arg[1];
        *ret_words = 2;
    } else if (strcmp(o->common.words.arg[1], "class") == 0) {
        family = "class.";
        *ret_words = 2;
    } else if (starts_with(o->common.words.arg[1],
                           "class ")) { /* in one word, as "sample 10" may be */
        family = "class.";
    }
    return append(set->key, sizeof set->key, o->shadow ? SHADOW_PREFIX : "") &&
           append(set->key, sizeof set->key, family) && append(set->key, sizeof set->key, name);
}

/* Words for the default. In the shadow, the first two are real settings, because the active policy
 * may have others. */
static bool means_default(const sluice_v1_SettingSetRequest *set, bool shadow)
{
    if (strcmp(set->value, "default") == 0)
        return true;
    return !shadow && ((strcmp(set->value, "accept") == 0 && starts_with(set->key, "admit.")) ||
                       (strcmp(set->value, "none") == 0 && starts_with(set->key, "source.")));
}

int xdp_drops_make_gaps(const struct cli_options *node, bool *ret)
{
    sluice_v1_StatusResponse *status = cli_alloc(sizeof *status);
    const int rc = cli_status(node, status);

    if (rc == CLI_OK)
        *ret = status->lines_count > 0 || status->gaps.producers > 0;
    free(status);
    return rc;
}

int xdp_policy_set(const struct xdp_options *o)
{
    sluice_v1_SettingSetRequest set = sluice_v1_SettingSetRequest_init_zero;
    bool fits, makes_gaps = false;
    int words, rc;

    if (o->common.words.args < 2)
        return cli_usage("policy set takes a type, source NETWORK or limit NAME, and a value");
    fits = set_key(o, &set, &words);
    if (words == o->common.words.args)
        return cli_usage("policy set %s %s: the value is missing", o->common.words.arg[0],
                         o->common.words.arg[1]);
    if (words == 1 && starts_with(o->common.words.arg[1], "class "))
        o->common.words.arg[1] += sizeof "class " - 1;
    for (int i = words; i < o->common.words.args; i++)
        fits = fits && append(set.value, sizeof set.value, i > words ? " " : "") &&
               append(set.value, sizeof set.value, o->common.words.arg[i]);
    if (!fits)
        return cli_usage("a key has at most %zu bytes, a value %zu", sizeof set.key - 1,
                         sizeof set.value - 1);
    if (set.value[0] == '\0')
        return cli_usage("policy set takes no empty words; default takes %s back", set.key);
    if (means_default(&set, o->shadow))
        set.value[0] = '\0';
    rc = change(o, &set, NULL);
    if (rc == CLI_OK && strcmp(set.value, "drop") == 0)
        (void)xdp_drops_make_gaps(&o->common, &makes_gaps);
    if (makes_gaps)
        fputs("sluice: warning: if a feed or a tracked producer sends this type, each dropped "
              "batch becomes a gap\n",
              stderr);
    return rc;
}

int xdp_policy_promote(const struct xdp_options *o)
{
    static const sluice_v1_SettingSetRequest set = { .key = "shadow", .value = "promote" };

    return change(o, &set, "the shadow policy is in force");
}

int xdp_policy_discard(const struct xdp_options *o)
{
    static const sluice_v1_SettingSetRequest set = { .key = "shadow", .value = "discard" };

    return change(o, &set, "there is no shadow policy");
}
