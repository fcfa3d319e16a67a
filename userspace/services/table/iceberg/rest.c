/*
 * rest.c - reads the paths of Iceberg's REST catalog, and makes the answers that its OpenAPI
 * description prescribes.
 */
#include "table/iceberg/rest.h"

#include "base/utf8.h"
#include "table/iceberg/names.h"
#include "table/iceberg/warehouse.h"

#define NAMESPACES "/v1/namespaces"
#define ENDPOINT   " /v1/{prefix}/namespaces"

/* The text after `start`, or NULL. */
static const char *after(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0 ? text + strlen(start) : NULL;
}

static enum iceberg_rest_kind read_in_namespace(const char *path, struct iceberg_rest_request *r)
{
    const char *table = after(path, "/tables/");

    if (path[0] == '\0')
        return ICEBERG_REST_NAMESPACE;
    if (strcmp(path, "/tables") == 0)
        return ICEBERG_REST_TABLES;
    if (strcmp(path, "/views") == 0)
        return ICEBERG_REST_VIEWS;
    if (table == NULL)
        return after(path, "/views/") != NULL ? ICEBERG_REST_VIEW : ICEBERG_REST_UNKNOWN;
    if (!iceberg_name_is_valid(table))
        return ICEBERG_REST_NO_TABLE;
    strcpy(r->table, table);
    return ICEBERG_REST_TABLE;
}

struct iceberg_rest_request iceberg_rest_read(const char *path, const char *parent, bool is_head)
{
    struct iceberg_rest_request r = { .is_head = is_head };
    const char *rest = after(path, NAMESPACES "/" ICEBERG_NAMESPACE);

    if (strcmp(path, "/v1/config") == 0)
        r.kind = ICEBERG_REST_CONFIG;
    else if (strcmp(path, NAMESPACES) == 0)
        r.kind = parent[0] == '\0'                        ? ICEBERG_REST_NAMESPACES
                 : strcmp(parent, ICEBERG_NAMESPACE) == 0 ? ICEBERG_REST_CHILDREN
                                                          : ICEBERG_REST_NO_NAMESPACE;
    else if (rest != NULL && (rest[0] == '\0' || rest[0] == '/'))
        r.kind = read_in_namespace(rest, &r);
    else if (after(path, NAMESPACES "/") != NULL) /* engines try sluice.events as a namespace */
        r.kind = strstr(path, "/tables/") != NULL  ? ICEBERG_REST_NO_TABLE
                 : strstr(path, "/views/") != NULL ? ICEBERG_REST_VIEW
                                                   : ICEBERG_REST_NO_NAMESPACE;
    return r;
}

static struct iceberg_rest_answer ok(json_t *body)
{
    return (struct iceberg_rest_answer){ 200, body };
}

static struct iceberg_rest_answer error(unsigned status, const char *type, const char *sentence)
{
    const char *text = utf8_valid(sentence, strlen(sentence)) ? sentence : type;

    return (struct iceberg_rest_answer){ status, json_pack("{s{ss ss si}}", "error", "message",
                                                           text, "type", type, "code", status) };
}

struct iceberg_rest_answer iceberg_rest_error(unsigned status, const char *sentence)
{
    return error(status,
                 status == 401   ? "NotAuthorizedException"
                 : status == 403 ? "ForbiddenException"
                 : status == 404 ? "NotFoundException"
                 : status == 503 ? "ServiceUnavailableException"
                                 : "ServiceFailureException",
                 sentence);
}

static struct iceberg_rest_answer no_table(void)
{
    return error(404, "NoSuchTableException", "there is no such table");
}

/* Clients learn from `endpoints` that they cannot write, and that there are no views. */
static json_t *config(void)
{
    return json_pack(
        "{s{} s{ss} s[ssssss]}", "defaults", "overrides", "rest-metrics-reporting-enabled", "false",
        "endpoints", "GET" ENDPOINT, "GET" ENDPOINT "/{namespace}", "HEAD" ENDPOINT "/{namespace}",
        "GET" ENDPOINT "/{namespace}/tables", "GET" ENDPOINT "/{namespace}/tables/{table}",
        "HEAD" ENDPOINT "/{namespace}/tables/{table}");
}

static struct iceberg_rest_answer list_tables(struct bucket *b, struct bucket_call *c)
{
    json_t *names = json_array(), *list = json_array();
    int e = warehouse_tables(b, c, names);

    for (size_t i = 0; e == 0 && i < json_array_size(names); i++) {
        json_t *one = json_pack("{s[s] sO}", "namespace", ICEBERG_NAMESPACE, "name",
                                json_array_get(names, i));

        e = json_array_append_new(list, one) < 0 ? ICEBERG_NO_MEMORY(c) : 0;
    }
    json_decref(names);
    if (e == 0)
        return ok(json_pack("{so}", "identifiers", list));
    json_decref(list);
    return iceberg_rest_error(503, c->why);
}

static struct iceberg_rest_answer load_table(struct bucket *b, struct bucket_call *c,
                                             const char *table)
{
    char root[ICEBERG_ROOT_BYTES], name[BUCKET_NAME_BYTES];
    uint64_t version;
    json_t *metadata;
    const int e = warehouse_newest(b, c, table, &version, &metadata);

    if (e < 0)
        return iceberg_rest_error(e == -EUCLEAN ? 500 : 503, c->why);
    if (version == 0)
        return no_table();
    warehouse_root(b, root);
    iceberg_version_name(name, table, version);
    return ok(
        json_pack("{ss+ so s{}}", "metadata-location", root, name, "metadata", metadata, "config"));
}

static struct iceberg_rest_answer get(struct bucket *b, struct bucket_call *c,
                                      const struct iceberg_rest_request *r)
{
    switch (r->kind) {
    case ICEBERG_REST_CONFIG:
        return ok(config());
    case ICEBERG_REST_NAMESPACES:
        return ok(json_pack("{s[[s]]}", "namespaces", ICEBERG_NAMESPACE));
    case ICEBERG_REST_CHILDREN:
        return ok(json_pack("{s[]}", "namespaces"));
    case ICEBERG_REST_NO_NAMESPACE:
        return error(404, "NoSuchNamespaceException", "the only namespace is " ICEBERG_NAMESPACE);
    case ICEBERG_REST_NAMESPACE:
        return ok(json_pack("{s[s] s{}}", "namespace", ICEBERG_NAMESPACE, "properties"));
    case ICEBERG_REST_VIEWS:
        return ok(json_pack("{s[]}", "identifiers"));
    case ICEBERG_REST_VIEW:
        return error(404, "NoSuchViewException", "this catalog has no views");
    case ICEBERG_REST_NO_TABLE:
        return no_table();
    case ICEBERG_REST_TABLES:
        return list_tables(b, c);
    case ICEBERG_REST_TABLE:
        return load_table(b, c, r->table);
    case ICEBERG_REST_UNKNOWN:
        break;
    }
    return iceberg_rest_error(404, "the catalog has nothing at this path");
}

struct iceberg_rest_answer iceberg_rest_answer(struct bucket *b, struct bucket_call *c,
                                               const struct iceberg_rest_request *r)
{
    const struct iceberg_rest_answer a = get(b, c, r);

    if (!r->is_head || a.status != 200 ||
        (r->kind != ICEBERG_REST_NAMESPACE && r->kind != ICEBERG_REST_TABLE))
        return a;
    json_decref(a.body);
    return (struct iceberg_rest_answer){ .status = 204 };
}
