/*
 * suggest_print.c - prints what `sluice xdp policy suggest` has found: see suggest.h.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/output/buffer.h"
#include "cli/xdp/suggest.h"

#define NAMES_SHOWN 3u

static const struct {
    const char *word, *text;
} advices[] = {
    [ADVICE_KEEP] = { "keep", "keep" },
    [ADVICE_DROP] = { "drop", "drop" },
    [ADVICE_DROPPED] = { "dropped", "dropped already" },
    [ADVICE_BY_RULES] = { "made_by_rules", "only rules make it" },
    [ADVICE_NONE_CAME] = { "none_came", "none came" },
    [ADVICE_UNDECIDED] = { "undecided", "none" },
};

/* --- commands --------------------------------------------------------------------------------- */

/* As one word of a shell. */
static void option_put(struct buffer *out, const char *name, const char *value)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./:";

    if (value == NULL)
        return;
    buffer_print(out, " --%s ", name);
    if (value[0] != '\0' && value[strspn(value, plain)] == '\0') {
        buffer_put_text(out, value);
        return;
    }
    buffer_put_text(out, "'");
    for (; *value != '\0'; value++) {
        if (*value == '\'')
            buffer_put_text(out, "'\\''");
        else
            buffer_put(out, value, 1);
    }
    buffer_put_text(out, "'");
}

/* The command goes to the node that was asked. Returns NULL without memory. */
static json_t *command(const struct suggestion *s, const char *words)
{
    struct buffer out = { 0 };
    json_t *result;

    buffer_print(&out, "sluice xdp %s", words);
    option_put(&out, "socket", s->node->socket);
    option_put(&out, "config", s->node->config);
    option_put(&out, "address", s->node->address);
    option_put(&out, "ca", s->node->tls.ca);
    option_put(&out, "cert", s->node->tls.cert);
    option_put(&out, "key", s->node->tls.key);
    result = out.failed ? NULL : json_stringn_nocheck(out.at, out.bytes);
    buffer_fini(&out);
    return result;
}

/* `policy set` takes "source" and "limit" for its own words, so such types go by their numbers. */
static json_t *set_commands(const struct suggestion *s, const char *option, bool back)
{
    json_t *list = json_array();

    for (unsigned i = 0; i < SETTINGS_TYPES; i++) {
        const struct settings_admit *now = &s->settings.policy.type[i];
        char words[128], number[16], action[48] = "drop";
        const char *name = s->type[i].name;

        if (s->type[i].advice != ADVICE_DROP)
            continue;
        snprintf(number, sizeof number, "%u", i);
        if (back && now->action == SETTINGS_SAMPLE)
            snprintf(action, sizeof action, "sample %" PRIu32, now->number);
        else if (back && now->action == SETTINGS_RATE)
            snprintf(action, sizeof action, "rate %" PRIu32 " burst %" PRIu32, now->number,
                     now->burst);
        else if (back)
            snprintf(action, sizeof action, "accept");
        snprintf(words, sizeof words, "policy set %s%s %s", option,
                 strcmp(name, "source") == 0 || strcmp(name, "limit") == 0 ? number : name, action);
        json_array_append_new(list, command(s, words));
    }
    return list;
}

static json_t *commands_json(const struct suggestion *s)
{
    json_t *try = set_commands(s, "--shadow ", false), *on = json_array();

    if (s->saved_events > 0) {
        json_array_append_new(try, command(s, "status"));
        json_array_append_new(on, command(s, "policy promote"));
    }
    return json_pack("{s:o, s:o, s:o}", "try", try, "switchOn", on, "undo",
                     set_commands(s, "", true));
}

static bool has_shadow(const struct suggestion *s)
{
    static struct settings_policy shadow;

    return settings_shadow(&s->settings, &shadow);
}

/* --- JSON ------------------------------------------------------------------------------------- */

static json_t *suggestion_json(const struct suggestion *s)
{
    json_t *types = json_array();

    for (unsigned i = 0; i < SETTINGS_TYPES; i++) {
        const struct suggest_type *t = &s->type[i];

        if (suggest_has_type(s, i))
            json_array_append_new(types, json_pack("{s:s, s:I, s:I, s:I, s:O, s:O, s:s}", "type",
                                                   t->name, "events", (json_int_t)t->events,
                                                   "bytes", (json_int_t)t->bytes, "eventsByRules",
                                                   (json_int_t)t->by_rules, "rules", t->rules,
                                                   "subscriptions", t->subscriptions, "advice",
                                                   advices[t->advice].word));
    }
    return json_pack("{s:I, s:I, s:o, s:{s:I, s:I}, s:s?, s:b, s:o}", "fromTimeNs",
                     (json_int_t)s->from_ns, "toTimeNs", (json_int_t)s->to_ns, "types", types,
                     "saved", "events", (json_int_t)s->saved_events, "bytes",
                     (json_int_t)s->saved_bytes, "doubt", s->doubt, "shadow", has_shadow(s),
                     "commands", commands_json(s));
}

/* --- text ------------------------------------------------------------------------------------- */

static void names_cell(struct columns *t, const json_t *names)
{
    size_t n = json_array_size(names), shown = n < NAMES_SHOWN ? n : NAMES_SHOWN;
    char text[NAMES_SHOWN * 70] = "-", *at = text;

    for (size_t i = 0; i < shown; i++)
        at += snprintf(at, 70, "%s%.64s", i > 0 ? ", " : "",
                       json_string_value(json_array_get(names, i)));
    if (n > shown)
        columns_text(t, "%s and %zu more", text, n - shown);
    else
        columns_text(t, "%s", text);
}

static void table_print(const struct suggestion *s)
{
    struct columns *t = columns_open("lrrlll", isatty(STDOUT_FILENO),
                                     "type|events|about|rules|subscriptions|advice");
    char bytes[CLI_BYTES_BYTES], time[CLI_TIME_BYTES];

    printf("Events from producers since %s, and who may want them:\n\n",
           cli_time(time, s->from_ns));
    for (unsigned i = 0; i < SETTINGS_TYPES; i++) {
        const struct suggest_type *type = &s->type[i];

        if (!suggest_has_type(s, i))
            continue;
        columns_text(t, "%s", type->name);
        columns_number(t, type->events);
        columns_text(t, "%s", cli_bytes(bytes, type->bytes));
        names_cell(t, type->rules);
        names_cell(t, type->subscriptions);
        columns_text(t, "%s", advices[type->advice].text);
    }
    columns_close(t);
}

static void commands_print(const json_t *commands, const char *key, const char *title)
{
    const json_t *list = json_object_get(commands, key);

    printf("\n%s\n", title);
    for (size_t i = 0; i < json_array_size(list); i++)
        printf("  %s\n", json_string_value(json_array_get(list, i)));
}

static void drop_print(const struct suggestion *s)
{
    char bytes[CLI_BYTES_BYTES], number[COLUMNS_NUMBER_BYTES];
    json_t *commands = commands_json(s);
    const char *between = "";

    printf("\nNo rule and no named subscription wants these types: ");
    for (unsigned i = 0; i < SETTINGS_TYPES; i++) {
        if (s->type[i].advice == ADVICE_DROP) {
            printf("%s%s", between, s->type[i].name);
            between = ", ";
        }
    }
    printf(".\nSaved: %s events (%.1f %%) and about %s in that time.\n",
           columns_number_text(number, s->saved_events, isatty(STDOUT_FILENO)),
           100.0 * (double)s->saved_events / (double)s->events, cli_bytes(bytes, s->saved_bytes));
    printf("Lost:  such events would no longer be stored, so nobody could query or replay them.\n"
           "       Readers without a name, such as `sluice tail`, are not counted here.\n");
    if (has_shadow(s))
        printf("\nThere is a shadow policy already, and `promote` puts all of it in force: see\n"
               "`sluice xdp policy get --shadow`.\n");
    commands_print(commands, "try", "Try it as a shadow policy, which only counts:");
    commands_print(commands, "switchOn", "Then switch it on:");
    commands_print(commands, "undo", "To take it back:");
    json_decref(commands);
}

int suggest_print(const struct suggestion *s)
{
    if (s->node->json)
        return cli_print_json(suggestion_json(s), CLI_OK);
    table_print(s);
    if (s->saved_events > 0)
        drop_print(s);
    else
        printf("\n%s Nothing is suggested.\n",
               s->doubt != NULL ? s->doubt : "Each type that came is wanted, or dropped already.");
    return cli_finish(CLI_OK);
}
