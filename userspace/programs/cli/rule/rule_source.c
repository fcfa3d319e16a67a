/*
 * rule_source.c - reads the definitions of rules from a YAML file, or from the options.
 *
 * The value of each option is a small YAML document, and their roots become the keys of one group.
 * So options and files mean the same, and get the same checks. If the rule exists, the group also
 * gets those of its keys that no option names. A flow's file is put into its rule.
 */
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "cli/common/text_file.h"
#include "cli/common/where.h"
#include "cli/rule/rule.h"

#define LINES 100000u /* of an option: a line's number then tells its option */

static const struct {
    const char *key, *option;
} keys[RULE_KEYS] = {
    { "pattern", "--pattern" },
    { "alarm", "--alarm" },
    { "target", "--target" },
    { "on_success", "--on-success" },
    { "on_failure", "--on-failure" },
    { "retry", "--retry" },
    { "breaker", "--breaker" },
    { "concurrency", "--concurrency" },
    { "rate", "--rate" },
    { "trace", "--trace" },
    { "enabled", "--disabled" },
};

/* --- state machines --------------------------------------------------------------------------- */

/* If the rule's flow is the name of a file, its state machine takes that name's place. The name is
 * relative to the file `beside`, unless that is NULL. */
static int embed_flow(struct rule_source *s, const struct yaml_node *rule, const char *beside)
{
    struct yaml_node *n = (struct yaml_node *)yaml_child(yaml_child(rule, "target"), "flow");
    const char *slash = beside != NULL ? strrchr(beside, '/') : NULL;
    char path[PATH_MAX];
    struct text_file file;
    struct text_fault f;
    int rc, e;

    if (n == NULL || !flow_spec_names_file(n))
        return CLI_OK;
    if (s->flows == CLUSTER_RULES_MAX)
        return cli_error(CLI_REFUSED, "a cluster has %u rules at most", CLUSTER_RULES_MAX);
    snprintf(path, sizeof path, "%.*s%s",
             slash != NULL && n->text[0] != '/' ? (int)(slash + 1 - beside) : 0,
             slash != NULL ? beside : "", n->text);
    rc = text_file_read(&file, path, FLOW_DEFINITION_BYTES_MAX, CLI_USAGE);
    e = rc == CLI_OK ? flow_spec_embed(&s->flow[s->flows], file.data, file.bytes, &f) : 0;
    free(file.data);
    if (e == -EINVAL)
        return cli_error(CLI_USAGE, "%s:%u:%u: %s", file.name, f.line, f.column, f.sentence);
    if (e < 0 || rc != CLI_OK)
        return e < 0 ? cli_error(CLI_REFUSED, "no memory") : rc;
    n->text = s->flow[s->flows++];
    n->plain = false;
    return CLI_OK;
}

/* The root is one rule, or has a list of them. */
static int embed_flows(struct rule_source *s, const struct yaml_node *root, const char *beside)
{
    const struct yaml_node *list = yaml_child(root, "rules");
    int rc = embed_flow(s, root, beside);

    for (const struct yaml_node *n = list != NULL ? list->first : NULL; n != NULL && rc == CLI_OK;
         n = n->next)
        rc = embed_flow(s, n, beside);
    return rc;
}

/* --- options ---------------------------------------------------------------------------------- */

/* Writes the group that a short form of a target stands for. */
static int write_target(FILE *out, const char *option, const char *text)
{
    static const struct {
        const char *begin, *kind;
        bool stays;
    } forms[] = { { "http://", "webhook", true }, { "https://", "webhook", true },
                  { "file:", "file", false },     { "log:", "log", false },
                  { "tcp://", "tcp", false },     { "udp://", "udp", false },
                  { "flow:", "flow", false } };

    for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
        const size_t n = strlen(forms[i].begin);
        const struct yaml_node value = { .text = text + (forms[i].stays ? 0 : n) };

        if (strncmp(text, forms[i].begin, n) != 0)
            continue;
        fprintf(out, "{%s: ", forms[i].kind);
        (void)spec_json(out, &value, 0);
        fputc('}', out);
        return CLI_OK;
    }
    return cli_usage("%s is an http or https address, file:NAME, log:TYPE, tcp://HOST:PORT, "
                     "udp://HOST:PORT, flow:FILE, or a group in braces",
                     option);
}

static int write_value(FILE *out, enum rule_key key, const char *text)
{
    static char pattern[PATTERN_BYTES_MAX + 1];
    int rc = CLI_OK;

    if (key >= KEY_TARGET && key <= KEY_ON_FAILURE && text[strspn(text, " ")] != '{')
        return write_target(out, keys[key].option, text);
    if (key == KEY_PATTERN && strcmp(text, "all") != 0) {
        rc = where_read_as("--pattern", text, pattern, sizeof pattern);
        text = pattern;
    }
    fputs(text, out);
    return rc;
}

static void add_key(struct rule_source *s, struct yaml_node *n)
{
    *(s->group.first != NULL ? &s->group.last->next : &s->group.first) = n;
    s->group.last = n;
    n->next = NULL;
}

/* Adds the option's value to the group. */
static int add_option(struct rule_source *s, enum rule_key key, const char *value)
{
    char error[YAML_ERROR_BYTES], *text = NULL;
    struct yaml_doc *doc = &s->doc[key];
    size_t bytes;
    FILE *out = open_memstream(&text, &bytes);
    int rc = out != NULL ? write_value(out, key, value) : CLI_OK;

    if (out == NULL || fclose(out) != 0)
        rc = cli_error(CLI_REFUSED, "no memory");
    if (rc == CLI_OK && yaml_parse_lines(doc, keys[key].option, text, bytes, error) < 0)
        rc = cli_error(CLI_USAGE, "%s", error);
    free(text);
    if (rc != CLI_OK)
        return rc;
    if (doc->nodes == 0)
        return cli_usage("%s is empty", keys[key].option);
    for (uint32_t i = 0; i < doc->nodes; i++) {
        doc->node[i].line += (key + 1) * LINES;
        doc->node[i].name_line += (key + 1) * LINES;
    }
    doc->node->name = keys[key].key;
    add_key(s, doc->node);
    return CLI_OK;
}

struct keeping {
    struct rule_source *source;
    const struct rule_options *o;
};

static int keep_other_keys(void *arg, const sluice_v1_RuleListed *rule)
{
    const struct keeping *k = arg;
    struct yaml_doc *doc = &k->source->before;
    char error[YAML_ERROR_BYTES];

    if (strcmp(rule->state.name, k->o->name) != 0 || doc->nodes > 0)
        return CLI_OK;
    if (yaml_parse_lines(doc, k->o->name, rule->definition, strlen(rule->definition), error) < 0 ||
        doc->nodes == 0 || doc->node->type != YAML_MAPPING)
        return cli_error(CLI_REFUSED, "the rule %s cannot be read: replace it by --file",
                         k->o->name);
    for (struct yaml_node *n = doc->node->first, *next; n != NULL; n = next) {
        bool is_named = false;

        next = n->next;
        for (unsigned key = 0; key < RULE_KEYS; key++)
            is_named |= k->o->key[key] != NULL && strcmp(keys[key].key, n->name) == 0;
        if (!is_named)
            add_key(k->source, n);
    }
    return CLI_OK;
}

static int read_options(struct rule_source *s, const struct rule_options *o)
{
    struct text_fault f;
    int rc = CLI_OK;

    s->group = (struct yaml_node){ .type = YAML_MAPPING, .text = "" };
    for (unsigned key = 0; key < RULE_KEYS && rc == CLI_OK; key++) {
        if (o->key[key] != NULL && strcmp(o->key[key], "none") != 0)
            rc = add_option(s, key, o->key[key]);
    }
    if (rc == CLI_OK && o->name != NULL)
        rc = rule_each(&o->common, keep_other_keys, &(struct keeping){ s, o });
    if (rc == CLI_OK && o->only_tries && yaml_child(&s->group, "target") == NULL)
        rc = add_option(s, KEY_TARGET, "log:none"); /* a definition needs one */
    if (rc == CLI_OK)
        rc = embed_flow(s, &s->group, NULL);
    if (rc != CLI_OK)
        return rc;
    if (yaml_child(&s->group, "pattern") == NULL && yaml_child(&s->group, "alarm") == NULL)
        return o->only_tries && o->name != NULL
                   ? cli_error(CLI_NEGATIVE, "there is no rule '%s'", o->name)
                   : cli_usage("a new rule needs --pattern, --alarm or --file; --pattern "
                               "all takes every event");
    s->rule = cli_alloc(sizeof *s->rule);
    s->n = 1;
    if (rule_definition_read(s->rule, &s->group, &f) == 0) {
        s->rule->name = o->name != NULL ? o->name : "test";
        return CLI_OK;
    }
    return f.line < LINES
               ? cli_usage("%s", f.sentence)
               : cli_error(CLI_USAGE, "%s: %s", keys[f.line / LINES - 1].option, f.sentence);
}

/* --- a file ----------------------------------------------------------------------------------- */

static int read_rule(struct rule_source *s, const struct yaml_node *n, const char *unnamed,
                     struct text_fault *f)
{
    struct rule_definition *d = &s->rule[s->n++];
    int e = rule_definition_read(d, n, f);

    if (e < 0)
        return e;
    d->name = d->name != NULL ? d->name : unnamed;
    if (d->name == NULL)
        return spec_fault(f, n, "a rule needs a name");
    for (const struct rule_definition *other = s->rule; other < d; other++) {
        if (strcmp(other->name, d->name) == 0)
            return spec_fault(f, n, "the rule on line %u is called %s, too", other->node->line,
                              d->name);
    }
    return 0;
}

/* The file has a list under the key "rules", or is one rule. */
static int read_rules(struct rule_source *s, const struct yaml_node *root, const char *name,
                      struct text_fault *f)
{
    static const char *const top[] = { "rules", NULL };
    const struct yaml_node *list = yaml_child(root, "rules");
    size_t n = 1;
    int e = 0;

    if (root->type == YAML_SEQUENCE)
        return spec_fault(f, root, "a list of rules belongs under the key \"rules\"");
    if (list != NULL && spec_keys(root, "a file of rules", top, f) < 0)
        return -EINVAL;
    if (list != NULL && (list->type != YAML_SEQUENCE || list->first == NULL))
        return spec_fault(f, list, "rules must be a list of at least one rule");
    for (const struct yaml_node *k = list != NULL ? list->first : NULL; k != NULL; k = k->next)
        n++;
    s->rule = cli_alloc(n * sizeof *s->rule);
    if (list == NULL)
        return read_rule(s, root, name, f);
    for (const struct yaml_node *k = list->first; k != NULL && e == 0; k = k->next)
        e = read_rule(s, k, NULL, f);
    return e;
}

static void keep_only(struct rule_source *s, const char *name)
{
    size_t n = 0;

    for (size_t i = 0; i < s->n; i++) {
        if (strcmp(s->rule[i].name, name) == 0)
            s->rule[n++] = s->rule[i];
        else
            rule_definition_fini(&s->rule[i]);
    }
    s->n = n;
}

static int read_file(struct rule_source *s, const struct rule_options *o)
{
    char error[YAML_ERROR_BYTES];
    struct text_file file;
    struct text_fault f;
    int rc = text_file_read(&file, o->file, YAML_BYTES_MAX, CLI_USAGE);

    if (rc == CLI_OK && yaml_parse_lines(s->doc, file.name, file.data, file.bytes, error) < 0)
        rc = cli_error(CLI_USAGE, "%s", error);
    free(file.data);
    if (rc != CLI_OK)
        return rc;
    if (s->doc->nodes == 0)
        return cli_error(CLI_USAGE, "%s has no rules", file.name);
    rc = embed_flows(s, s->doc->node, o->file);
    if (rc != CLI_OK)
        return rc;
    if (read_rules(s, s->doc->node, o->name, &f) < 0)
        return cli_error(CLI_USAGE, "%s:%u:%u: %s", file.name, f.line, f.column, f.sentence);
    if (o->name != NULL)
        keep_only(s, o->name);
    return s->n > 0 ? CLI_OK : cli_error(CLI_USAGE, "%s has no rule %s", file.name, o->name);
}

int rule_source_read(struct rule_source *ret, const struct rule_options *o)
{
    *ret = (struct rule_source){ .n = 0 };
    for (unsigned key = 0; key < RULE_KEYS && o->file != NULL; key++) {
        if (o->key[key] != NULL)
            return cli_usage("%s cannot stand beside --file, which has the whole rule",
                             keys[key].option);
    }
    return o->file != NULL ? read_file(ret, o) : read_options(ret, o);
}

void rule_source_fini(struct rule_source *s)
{
    for (size_t i = 0; i < s->n; i++)
        rule_definition_fini(&s->rule[i]);
    free(s->rule);
    while (s->flows > 0)
        free(s->flow[--s->flows]);
    yaml_fini(&s->before);
    for (unsigned key = 0; key < RULE_KEYS; key++)
        yaml_fini(&s->doc[key]);
}
