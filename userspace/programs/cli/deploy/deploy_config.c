/*
 * deploy_config.c - joins the keys that `sluice deploy` sets with the user's; see deploy.h.
 *
 * The daemon's own reader checks the joined tree. Its nodes keep their places in the user's file,
 * so the errors point there.
 */
#include <stdlib.h>
#include <string.h>

#include "cli/deploy/deploy.h"
#include "config/config.h"

struct joined {
    struct yaml_node node[2 * YAML_NODES_MAX];
    size_t nodes;
    const struct yaml_node *replaced; /* the last value that another one has replaced, or NULL */
};

/* `sluice dev` uses this file, too. */
static const char *command_name(void) { return cli_name ?: "deploy"; }

static void join(struct joined *j, struct yaml_node *to, const struct yaml_node *from)
{
    for (const struct yaml_node *n = from != NULL ? from->first : NULL; n != NULL; n = n->next) {
        struct yaml_node **at = &to->first;

        while (*at != NULL && strcmp((*at)->name, n->name) != 0)
            at = &(*at)->next;
        if (*at == NULL || (*at)->type != YAML_MAPPING || n->type != YAML_MAPPING) {
            struct yaml_node *copy = &j->node[j->nodes++];

            *copy = *n;
            copy->next = *at != NULL ? (*at)->next : NULL;
            if (n->type == YAML_MAPPING)
                copy->first = copy->last = NULL;
            j->replaced = *at ?: j->replaced;
            *at = copy;
        }
        if (n->type == YAML_MAPPING)
            join(j, *at, n);
    }
}

static void put_word(FILE *out, const char *text, bool is_plain)
{
    if (is_plain && certificate_name_valid(text, strlen(text)) && strcmp(text, "-") != 0)
        fputs(text, out);
    else
        spec_json(out, &(struct yaml_node){ .text = text }, 0);
}

static void put_children(FILE *out, const struct yaml_node *parent, int depth)
{
    for (const struct yaml_node *n = parent->first; n != NULL; n = n->next) {
        fprintf(out, "%*s", 2 * depth, "");
        if (n->name != NULL)
            put_word(out, n->name, true);
        fprintf(out, "%c%s", n->name != NULL ? ':' : '-', n->first == NULL ? " " : "");
        if (n->type == YAML_SCALAR && !yaml_is_null(n))
            put_word(out, n->text, n->plain);
        else if (n->first == NULL)
            spec_json(out, n, 0);
        fputc('\n', out);
        put_children(out, n, depth + 1);
    }
}

json_t *deploy_yaml(const struct yaml_node *group, int depth)
{
    char *text = NULL;
    size_t bytes;
    FILE *out = open_memstream(&text, &bytes);
    json_t *ret;

    if (out == NULL)
        return NULL;
    if (depth == 0)
        fprintf(out, DEPLOY_HEADER_OF("%s"), command_name());
    put_children(out, group, depth);
    ret = fclose(out) == 0 ? json_stringn(text, bytes) : NULL;
    free(text);
    return ret;
}

/* A node takes a url without a scheme for a directory, and a relative one is never shared. */
static int check_url(const char *file, const struct yaml_node *group, char error[YAML_ERROR_BYTES])
{
    const struct yaml_node *url = yaml_child(group, "url");

    if (url == NULL || url->type != YAML_SCALAR || yaml_is_null(url) || url->text[0] == '\0' ||
        url->text[0] == '/' || strstr(url->text, "://") != NULL)
        return 0;
    return yaml_refuse(error, file, url->name_line, url->name_column,
                       "a url is s3://BUCKET/PREFIX, or the absolute path of a directory that all "
                       "hosts share");
}

/* Also reads the written text, which is what the node gets. */
static json_t *checked(const char *file, const struct yaml_node *tree, char error[YAML_ERROR_BYTES])
{
    struct config *c = cli_alloc(sizeof *c);
    json_auto_t *text = config_read(file, tree, c, error) == 0 ? deploy_yaml(tree, 0) : NULL;
    bool is_good;

    config_fini(c);
    is_good = text != NULL && config_parse("sluiced.yaml", json_string_value(text),
                                           json_string_length(text), c, error) == 0;
    config_fini(c);
    free(c);
    return is_good ? json_incref(text) : NULL;
}

json_t *deploy_config(const char *file, const char *own, const struct yaml_node *root,
                      const struct yaml_node *host, char error[YAML_ERROR_BYTES])
{
    const struct yaml_node *bucket = yaml_child(root, "bucket");
    const struct yaml_node *time_zone = yaml_child(root, "time_zone");
    struct yaml_node tree = { .type = YAML_MAPPING };
    struct joined *j = cli_alloc(sizeof *j);
    struct yaml_doc doc;
    json_t *ret = NULL;

    if (bucket != NULL) {
        struct yaml_node archive = *bucket;

        archive.name = "archive";
        archive.next = NULL;
        join(j, &tree, &(struct yaml_node){ .first = &archive });
    }
    if (time_zone != NULL) {
        struct yaml_node zone = *time_zone, time = *time_zone;

        zone.name = "zone";
        zone.next = time.next = NULL;
        time.name = "time";
        time.type = YAML_MAPPING;
        time.first = time.last = &zone;
        join(j, &tree, &(struct yaml_node){ .first = &time });
    }
    join(j, &tree, yaml_child(root, "config"));
    join(j, &tree, yaml_child(host, "config"));
    if (yaml_parse(&doc, "sluiced.yaml", own, strlen(own), error) == 0) {
        for (uint32_t i = 0; i < doc.nodes; i++) {
            doc.node[i].line = doc.node[i].name_line = host->line;
            doc.node[i].column = doc.node[i].name_column = host->column;
        }
        j->replaced = NULL;
        join(j, &tree, &doc.node[0]);
        if (j->replaced != NULL)
            yaml_refuse(error, file, j->replaced->name_line, j->replaced->name_column,
                        "`sluice %s` sets \"%s\" itself", command_name(), j->replaced->name);
        else if (check_url(file, yaml_child(&tree, "archive"), error) == 0 &&
                 check_url(file, yaml_child(&tree, "table"), error) == 0)
            ret = checked(file, &tree, error);
    }
    yaml_fini(&doc);
    free(j);
    return ret;
}
