/*
 * config_functions.c - reads `rules.functions`, which says where the functions of flows are.
 *
 * A list of addresses becomes one text with spaces between them, as no address has a space.
 * Hosts and secrets are checked where they are used, in deliver/flow/.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/distance.h"
#include "base/text_fault.h"
#include "config/config_table.h"

#define CONCURRENCY 128u

#define KEY(field, of_type, ...)                                                                   \
    {                                                                                              \
        .path = #field, .type = of_type, .offset = offsetof(struct config_function, field),        \
        .bytes = sizeof((struct config_function *)0)->field, .value_default = "-", __VA_ARGS__     \
    }
#define REFUSE(n, ...) yaml_refuse(error, file, (n)->name_line, (n)->name_column, __VA_ARGS__)

static const struct config_key keys[] = {
    KEY(http, TYPE_PATH),
    KEY(lambda, TYPE_PATH),
    KEY(function, TYPE_PATH),
    KEY(region, TYPE_NAME),
    KEY(profile, TYPE_NAME),
    KEY(credentials, TYPE_NAME),
    KEY(role, TYPE_CHOICE, .choices = config_aws_roles),
    KEY(token, TYPE_NAME),
    KEY(token_header, TYPE_NAME),
    KEY(ca, TYPE_NAME),
    KEY(cert, TYPE_NAME),
    KEY(key, TYPE_NAME),
    KEY(concurrency, TYPE_NUMBER, .min = 1, .max = 4096),
    KEY(timeout_ms, TYPE_NUMBER, .min = 10, .max = 300000),
};

const char *config_function_name(const char *arn)
{
    const char *name = strstr(arn, ":function:");

    return strncmp(arn, "arn:", 4) == 0 && name != NULL ? name + strlen(":function:") : arn;
}

/* Returns NULL, or the fault of one address. */
static const char *fault_of(const char *url, bool is_http)
{
    if (strncmp(url, "http://", 7) != 0 && strncmp(url, "https://", 8) != 0)
        return "its address must begin with http:// or https://";
    if (strpbrk(url, is_http ? " #" : " #?") != NULL)
        return "its address has a space or a #, or a query that Lambda does not take";
    return NULL;
}

static int set_addresses(struct config_function *f, char to[CONFIG_PATH_BYTES],
                         const struct yaml_node *n, const char *file, char *error)
{
    const bool is_list = n->type == YAML_SEQUENCE;
    size_t bytes = 0, count = 0;

    if (n->type == YAML_SCALAR && n->text[0] == '\0')
        return 0;
    for (const struct yaml_node *a = is_list ? n->first : n; a != NULL;
         a = is_list ? a->next : NULL) {
        const char *fault = fault_of(a->text, to == f->http);

        if (fault != NULL)
            return yaml_refuse(error, file, a->line, a->column, "the function %s: %s", f->name,
                               fault);
        bytes += (size_t)snprintf(to + bytes, CONFIG_PATH_BYTES - bytes, "%s%s",
                                  bytes > 0 ? " " : "", a->text);
        if (++count > CONFIG_ADDRESSES_MAX || bytes >= CONFIG_PATH_BYTES)
            return REFUSE(n, "the function %s may have %u addresses, with %u bytes in all", f->name,
                          CONFIG_ADDRESSES_MAX, CONFIG_PATH_BYTES - 1);
    }
    return 0;
}

static int set_keys(struct config_function *f, const struct yaml_node *group, const char *file,
                    char *error)
{
    for (const struct yaml_node *n = group->first; n != NULL; n = n->next) {
        const struct config_key *key = keys;
        char *to;

        for (const struct config_key *k = keys; k < keys + sizeof keys / sizeof *keys; k++)
            key = name_distance(n->name, k->path) < name_distance(n->name, key->path) ? k : key;
        if (strcmp(key->path, n->name) != 0)
            return REFUSE(n, "unknown key \"%.60s\" in a function; the nearest one is \"%s\"",
                          n->name, key->path);
        to = (char *)f + key->offset;
        if ((to == f->http || to == f->lambda ? set_addresses(f, to, n, file, error)
                                              : config_value_set(f, key, n, file, error)) < 0)
            return -EINVAL;
    }
    return 0;
}

/* AWS's own addresses name their region. */
static void take_region(struct config_function *f)
{
    char region[sizeof f->region];
    int end = 0;

    static_assert(sizeof region == 64, "as in the format");
    if (f->region[0] == '\0' &&
        sscanf(f->lambda, "https://lambda.%63[a-z0-9-].amazonaws.%n", region, &end) == 1 &&
        end > 0 &&
        (strncmp(f->lambda + end, "com", 3) == 0 || strncmp(f->lambda + end, "eu", 2) == 0))
        memcpy(f->region, region, sizeof region);
}

/* Returns NULL, or the reason why the keys do not fit together. */
static const char *conflict_of(const struct config_function *f)
{
    const char *url = f->http[0] != '\0' ? f->http : f->lambda;

    if ((f->http[0] != '\0') == (f->lambda[0] != '\0'))
        return "it needs one address, like {lambda: URL} or {http: URL}";
    if (f->http[0] != '\0' && (f->function[0] != '\0' || f->region[0] != '\0'))
        return "function and region are for lambda";
    if ((f->credentials[0] != '\0' || f->profile[0] != '\0') && f->region[0] == '\0')
        return "credentials and profile need lambda, and the region to sign for";
    if (f->role != CONFIG_AWS_NONE &&
        (f->region[0] == '\0' || f->credentials[0] != '\0' || f->profile[0] != '\0'))
        return "role needs lambda and a region, and excludes credentials and profile";
    if (f->token[0] == '\0' ? f->token_header[0] != '\0' : f->region[0] != '\0')
        return "token_header needs a token, and a signed call has no token";
    if ((f->cert[0] != '\0') != (f->key[0] != '\0'))
        return "cert and key need each other";
    if ((f->ca[0] != '\0' || f->cert[0] != '\0') && url[4] != 's' && strstr(url, " https:") == NULL)
        return "ca, cert and key need https://";
    return NULL;
}

static int add_function(struct config_functions *all, const struct yaml_node *n, const char *file,
                        char *error)
{
    struct config_function *f = &all->at[all->n];
    const char *name = config_function_name(n->name);

    if (name[0] == '\0' || strlen(n->name) >= sizeof f->name)
        return REFUSE(n, "a function's name has 1 to %zu bytes", sizeof f->name - 1);
    for (uint32_t i = 0; i < all->n; i++) {
        if (strcmp(all->at[i].name, name) == 0)
            return REFUSE(n, "the function %s is given twice", name);
    }
    strcpy(f->name, name);
    f->concurrency = CONCURRENCY;
    if (n->type == YAML_MAPPING && set_keys(f, n, file, error) < 0)
        return -EINVAL;
    take_region(f);
    if (conflict_of(f) != NULL)
        return REFUSE(n, "the function %s: %s", name, conflict_of(f));
    if (name != n->name && f->lambda[0] != '\0' && f->function[0] == '\0')
        strcpy(f->function, n->name); /* it may belong to another account */
    all->n++;
    return 0;
}

int config_functions_set(struct config_functions *ret, const struct yaml_node *n, const char *file,
                         char error[CONFIG_ERROR_BYTES])
{
    uint32_t count = 0;
    int e = 0;

    assert(ret->n == 0 && ret->at == NULL);
    if (n->type != YAML_MAPPING && !yaml_is_null(n))
        return REFUSE(n, "rules.functions must be a group of names, not %s", yaml_type_name(n));
    for (const struct yaml_node *k = n->first; k != NULL; k = k->next)
        count++;
    if (count > CONFIG_FUNCTIONS_MAX)
        return REFUSE(n, "rules.functions has %u functions at most", CONFIG_FUNCTIONS_MAX);
    if (count > 0 && (ret->at = calloc(count, sizeof *ret->at)) == NULL)
        return text_fail(error, CONFIG_ERROR_BYTES, -ENOMEM, "%.200s: out of memory", file);
    for (const struct yaml_node *k = n->first; k != NULL && e == 0; k = k->next)
        e = add_function(ret, k, file, error);
    assert(ret->n <= count);
    return e;
}
