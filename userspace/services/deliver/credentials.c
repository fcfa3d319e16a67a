/*
 * credentials.c - see credentials.h.
 */
#include "deliver/credentials.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define NAME_BYTES   64u
#define KEY_BYTES    16u /* a shorter value of a name like `key` is taken for an ordinary word */
#define RANDOM_BYTES 20u /* the same for a part of a path, which has no name */
#define TICKER_BYTES 6u

struct span {
    const char *at;
    size_t bytes;
};

struct search {
    char *stored_json, *stored_flow; /* NULL: there is none */
    const char *role;
    char *error;
};

/* --- names and values ------------------------------------------------------------------------- */

static struct span span_of(const char *text) { return (struct span){ text, strlen(text) }; }

/* Letter case and punctuation do not count. */
static bool ends_with_any(struct span name, const char *const *endings)
{
    char plain[NAME_BYTES];
    size_t n = 0;

    for (size_t i = name.bytes > NAME_BYTES ? name.bytes - NAME_BYTES : 0; i < name.bytes; i++) {
        if (isalnum((unsigned char)name.at[i]))
            plain[n++] = (char)tolower((unsigned char)name.at[i]);
    }
    for (; *endings != NULL; endings++) {
        const size_t bytes = strlen(*endings);

        if (n >= bytes && memcmp(plain + n - bytes, *endings, bytes) == 0)
            return true;
    }
    return false;
}

static size_t count(struct span s, int (*is_kind)(int))
{
    size_t n = 0;

    for (size_t i = 0; i < s.bytes; i++)
        n += is_kind((unsigned char)s.at[i]) != 0;
    return n;
}

/* Does it consist mostly of words, like MarketDataService2024? */
static bool is_camel_case(struct span s)
{
    size_t in_words = 0, letters = 0;

    for (size_t i = 0; i <= s.bytes; i++) {
        if (i < s.bytes && islower((unsigned char)s.at[i])) {
            letters++;
            continue;
        }
        in_words += letters >= 3 ? letters : 0;
        letters = 0;
    }
    return in_words * 5 >= s.bytes * 3;
}

/* Has it a run of so many letters and digits, of both? Words with dashes between them have none. */
static bool has_random_run(struct span s, size_t bytes_min, bool needs_both_cases)
{
    for (size_t at = 0; at < s.bytes; at++) {
        struct span run = { s.at + at, 0 };

        for (; at < s.bytes && isalnum((unsigned char)s.at[at]); at++)
            run.bytes++;
        if (run.bytes >= bytes_min && count(run, isdigit) > 0 && count(run, isalpha) > 0 &&
            (!needs_both_cases ||
             (count(run, islower) > 0 && count(run, isupper) > 0 && !is_camel_case(run))))
            return true;
    }
    return false;
}

static bool is_credential(struct span name, struct span value)
{
    static const char *const sure[] = {
        "password", "passwd",        "passphrase",  "pwd",
        "secret",   "token",         "apikey",      "accesskey",
        "authkey",  "secretkey",     "privatekey",  "functionskey",
        "auth",     "credential",    "credentials", "subscriptionkey",
        "cookie",   "authorization", "signature",   "jwt",
        NULL
    };
    static const char *const likely[] = { "key", "code", "sig", "pass", NULL };
    const bool is_ticker = value.bytes <= TICKER_BYTES && count(value, isupper) == value.bytes;

    /* A field of a template, or a path of a state machine, gets its value from the event. */
    if (is_ticker || memmem(value.at, value.bytes, "{{", 2) != NULL ||
        (name.bytes > 0 && name.at[name.bytes - 1] == '$'))
        return false;
    if (value.bytes > KEY_BYTES / 2 && strncasecmp(value.at, "Bearer ", 7) == 0)
        return true;
    const bool is_influx_password = name.bytes == 1 && name.at[0] == 'p';

    return ends_with_any(name, sure) || ((is_influx_password || ends_with_any(name, likely)) &&
                                         has_random_run(value, KEY_BYTES, false));
}

static bool is_in(const char *text, struct span s)
{
    return text != NULL && memmem(text, strlen(text), s.at, s.bytes) != NULL;
}

static bool is_stored(const struct search *s, struct span text)
{
    return is_in(s->stored_json, text) || is_in(s->stored_flow, text);
}

static int check_pair(struct search *s, struct span name, struct span value, const char *place,
                      const char *remedy)
{
    if (!is_credential(name, value) || (is_stored(s, name) && is_stored(s, value)))
        return 0;
    return text_fail(s->error, TARGET_ERROR_BYTES, -EINVAL,
                     "%.20s: %s %.*s has a credential, and rules are kept in the log: %s", s->role,
                     place, (int)(name.bytes < 32 ? name.bytes : 32), name.at, remedy);
}

/* --- texts ------------------------------------------------------------------------------------ */

/* Checks each name=value of a URL's query, or of a form. */
static int check_form(struct search *s, const char *text, const char *place, const char *remedy)
{
    int e = 0;

    for (const char *is = strchr(text, '='); is != NULL && e == 0; is = strchr(is + 1, '=')) {
        const char *name = is;

        while (name > text && (isalnum((unsigned char)name[-1]) || strchr("_-.", name[-1]) != NULL))
            name--;
        e = check_pair(s, (struct span){ name, (size_t)(is - name) },
                       (struct span){ is + 1, strcspn(is + 1, "&\" \n") }, place, remedy);
    }
    return e;
}

/* The contents of the JSON string that begins with this quotation mark. */
static struct span string_at(const char *quote)
{
    struct span s = { quote + 1, 0 };

    while (s.at[s.bytes] != '\0' && s.at[s.bytes] != '"')
        s.bytes += s.at[s.bytes] == '\\' && s.at[s.bytes + 1] != '\0' ? 2 : 1;
    return s;
}

/* Checks each "name": "value". A template is no JSON until it is filled in, so no parser can. */
static int check_members(struct search *s, const char *text, const char *place, const char *remedy)
{
    int e = 0;

    for (const char *at = strchr(text, '"'); at != NULL && e == 0; at = strchr(at, '"')) {
        const struct span name = string_at(at);

        at = name.at + name.bytes;
        at += *at == '"';
        at += strspn(at, " \t\r\n");
        if (*at != ':')
            continue;
        at += 1 + strspn(at + 1, " \t\r\n");
        if (*at == '"')
            e = check_pair(s, name, string_at(at), place, remedy);
    }
    return e;
}

static int check_text(struct search *s, const char *text, const char *place, const char *remedy)
{
    return check_members(s, text, place, remedy) ?: check_form(s, text, place, remedy);
}

/* --- the parts of a rule ---------------------------------------------------------------------- */

static int check_url(struct search *s, const char *url)
{
    static const char remedy[] = "put that part into a secret, and name it in secret_path";
    /* At these services, the rest of the URL is the password. */
    static const char *const begins[] = { "hooks.slack.com/services/", "discord.com/api/webhooks/",
                                          "api.telegram.org/bot", "hooks.zapier.com/hooks/catch/",
                                          ".webhook.office.com/webhookb2/" };
    const char *host = strstr(url, "://") + 3, *path = host + strcspn(host, "/?");
    bool is_secret = has_random_run((struct span){ path, strcspn(path, "?") }, RANDOM_BYTES, true);

    for (size_t i = 0; i < sizeof begins / sizeof *begins; i++) {
        const char *found = strcasestr(host, begins[i]);

        is_secret |= found != NULL && found[strlen(begins[i])] != '\0';
    }
    if (is_secret && !is_stored(s, span_of(path)))
        return text_fail(
            s->error, TARGET_ERROR_BYTES, -EINVAL,
            "%.20s: the URL's path has a credential, and rules are kept in the log: %s", s->role,
            remedy);
    return check_form(s, path, "the URL's parameter", remedy);
}

static int check_target(struct search *s, const struct yaml_node *target)
{
    const struct yaml_node *url = yaml_child(target, "webhook"), *body = yaml_child(target, "body");
    const struct yaml_node *named = yaml_child(target, url != NULL ? "headers" : "attributes");
    int e;

    s->role = target->name;
    e = url != NULL ? check_url(s, url->text) : 0;
    for (const struct yaml_node *n = named != NULL ? named->first : NULL; n != NULL && e == 0;
         n = n->next)
        e = check_pair(s, span_of(n->name), span_of(n->text),
                       url != NULL ? "the header" : "the attribute",
                       url != NULL ? "name a secret in secret_headers" : "leave it out");
    if (e == 0 && body != NULL)
        e = check_text(s, body->text, "the body's field",
                       url != NULL ? "write {{secret}}, and name it in secret_body"
                                   : "leave it out");
    return e;
}

/* The state machine as a text with a NUL, to be freed. NULL: there is none, or no memory. */
static char *flow_text(const struct rule_definition *d)
{
    size_t bytes = 0;
    char *json = d->flow.machine != NULL
                     ? flow_spec_json(yaml_child(yaml_child(d->node, "target"), "flow"), &bytes)
                     : NULL;
    char *text = json != NULL ? strndup(json, bytes) : NULL;

    free(json);
    return text;
}

static int check_flow(struct search *s, const struct rule_definition *d)
{
    const struct yaml_node *tasks = yaml_child(yaml_child(d->node, "target"), "tasks");
    char *text = flow_text(d);
    int e;

    s->role = "flow";
    e = text != NULL ? check_text(s, text, "the field", "give it to the function itself") : -ENOMEM;
    for (const struct yaml_node *n = tasks != NULL ? tasks->first : NULL; n != NULL && e == 0;
         n = n->next)
        e = check_target(s, n);
    free(text);
    return e;
}

int credentials_find(const struct rule_definition *d, const struct rule_definition *stored,
                     char error[TARGET_ERROR_BYTES])
{
    struct search s = { .error = error };
    int e = 0;

    snprintf(error, TARGET_ERROR_BYTES, "no memory");
    if (stored != NULL) {
        s.stored_json = rule_definition_json(stored, true);
        s.stored_flow = flow_text(stored);
    }
    for (unsigned role = 0; role < TARGET_ROLES && e == 0; role++) {
        if (d->target[role].is_there)
            e = check_target(&s, yaml_child(d->node, rule_role_names[role]));
    }
    if (e == 0 && d->flow.machine != NULL)
        e = check_flow(&s, d);
    free(s.stored_json);
    free(s.stored_flow);
    return e;
}
