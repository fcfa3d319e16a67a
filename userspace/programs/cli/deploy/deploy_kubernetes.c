/*
 * deploy_kubernetes.c - reads the key `kubernetes` of a cluster's file, and names the objects of
 * the manifests; see deploy.h.
 *
 * Each text of the user is either checked to be a name, or becomes a quoted string of YAML.
 */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "cli/deploy/deploy.h"

#define LABEL_BYTES_MAX 63u  /* of a DNS label, and of the value of an object's label */
#define KEY_BYTES_MAX   317u /* of the key of a label or annotation, with its prefix */
#define NAMES_MAX       8u
#define NAME_BYTES_MAX  253u  /* of an object */
#define IMAGE_ID        7400u /* the user and the group of the image */
#define ZONE_LABEL      "topology.kubernetes.io/zone"
#define MEMORY_LIMIT    "2Gi" /* enough for full speed */

static_assert(1 + 4 + NAMES_MAX <= CERTIFICATE_HOSTS_MAX, "the host, a Service, and the user's");

/* The selectors use the first three, and can never change. */
static const char own_labels[] = "app|node|region|app.kubernetes.io/name|"
                                 "app.kubernetes.io/instance|app.kubernetes.io/managed-by";

static bool is_dns_label(const char *text)
{
    const size_t bytes = strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789-");

    return bytes > 0 && bytes <= LABEL_BYTES_MAX && text[bytes] == '\0' && text[0] != '-' &&
           text[bytes - 1] != '-';
}

/* Returns a string of YAML, also for a text that looks like a number or a boolean. */
static json_t *quoted(const char *text)
{
    char *made = NULL;
    size_t bytes;
    FILE *out = open_memstream(&made, &bytes);
    json_t *ret;

    if (out == NULL)
        return NULL;
    spec_json(out, &(struct yaml_node){ .text = text }, 0);
    ret = fclose(out) == 0 ? json_stringn(made, bytes) : NULL;
    free(made);
    return ret;
}

static void add_pair(json_t *pairs, const char *key, json_t *value)
{
    json_array_append_new(pairs, json_pack("{so so}", "key", quoted(key), "value", value));
}

/* Reads a group of texts into a list of `key` and `value`. The group may be NULL. */
static int read_pairs(const struct yaml_node *group, json_t *pairs, struct text_fault *f)
{
    if (group == NULL || yaml_is_null(group))
        return 0;
    if (group->type != YAML_MAPPING)
        return spec_fault(f, group, "this must be a group of keys, not %s", yaml_type_name(group));
    for (const struct yaml_node *n = group->first; n != NULL; n = n->next) {
        if (n->name[0] == '\0' || strlen(n->name) > KEY_BYTES_MAX)
            return spec_fault(f, n, "a key has 1 to %u characters", KEY_BYTES_MAX);
        if (n->type != YAML_SCALAR)
            return spec_fault(f, n, "%.64s must be a text, not %s", n->name, yaml_type_name(n));
        add_pair(pairs, n->name, quoted(n->text));
    }
    return 0;
}

static json_t *new_list(json_t *group, const char *key)
{
    json_object_set_new(group, key, json_array());
    return json_object_get(group, key);
}

static int read_labels(const struct yaml_node *labels, json_t *values, struct text_fault *f)
{
    const char *name = deploy_text(values, "name");
    size_t bytes = strlen(name);

    while (!isalnum((unsigned char)name[bytes - 1])) /* a label ends with a letter or digit */
        bytes--;
    json_object_set_new(values, "instance", json_stringn(name, bytes));
    if (read_pairs(labels, new_list(values, "labels"), f) < 0)
        return -EINVAL;
    for (const struct yaml_node *n = labels != NULL ? labels->first : NULL; n; n = n->next) {
        if (command_line_choice(own_labels, n->name) >= 0)
            return spec_fault(f, n, "`sluice deploy` sets the label \"%s\" itself", n->name);
    }
    return 0;
}

/* Memory always gets a limit, because a node without one plans for the whole machine. */
static int read_resources(const struct yaml_node *n, json_t *values, struct text_fault *f)
{
    const struct yaml_node *asked = yaml_child(yaml_child(n, "requests"), "memory");
    json_t *requests = new_list(values, "requests"), *limits = new_list(values, "limits");

    if (n == NULL) {
        add_pair(requests, "cpu", quoted("1"));
        add_pair(requests, "memory", quoted("1Gi"));
    } else if (spec_keys(n, "resources", DEPLOY_KEYS("requests", "limits"), f) < 0 ||
               read_pairs(yaml_child(n, "requests"), requests, f) < 0 ||
               read_pairs(yaml_child(n, "limits"), limits, f) < 0) {
        return -EINVAL;
    }
    if (yaml_child(yaml_child(n, "limits"), "memory") == NULL)
        add_pair(limits, "memory", quoted(asked != NULL ? asked->text : MEMORY_LIMIT));
    return 0;
}

static int read_storage(const struct yaml_node *n, json_t *values, struct text_fault *f)
{
    const char *size = "100Gi", *class = NULL;

    if (n != NULL && (spec_keys(n, "storage", DEPLOY_KEYS("size", "class"), f) < 0 ||
                      spec_text(n, "size", 32, &size, f) < 0 ||
                      spec_text(n, "class", NAME_BYTES_MAX, &class, f) < 0))
        return -EINVAL;
    json_object_set_new(values, "storage_size", quoted(size));
    json_object_set_new(values, "has_class", json_boolean(class != NULL));
    json_object_set_new(values, "storage_class", quoted(class ?: ""));
    return 0;
}

static int check_list(const struct yaml_node *n, struct text_fault *f)
{
    return n == NULL || n->type == YAML_SEQUENCE
               ? 0
               : spec_fault(f, n, "%s must be a list, not %s", n->name, yaml_type_name(n));
}

static int read_tolerations(const struct yaml_node *list, json_t *values, struct text_fault *f)
{
    static const char seconds_key[] = "tolerationSeconds"; /* the only number */
    json_t *all = new_list(values, "tolerations");

    if (check_list(list, f) < 0)
        return -EINVAL;
    for (const struct yaml_node *n = list != NULL ? list->first : NULL; n != NULL; n = n->next) {
        json_auto_t *one = json_object();
        json_t *pairs = new_list(one, "pairs");
        uint32_t seconds = 0;
        size_t i = 0;

        if (spec_keys(n, "a toleration",
                      DEPLOY_KEYS("key", "operator", "value", "effect", seconds_key), f) < 0 ||
            spec_number(n, seconds_key, 0, INT32_MAX, &seconds, f) < 0 ||
            read_pairs(n, pairs, f) < 0)
            return -EINVAL;
        if (n->first == NULL)
            return spec_fault(f, n, "a toleration needs a key, or `operator: Exists`");
        for (const struct yaml_node *k = n->first; k != NULL; k = k->next, i++) {
            if (strcmp(k->name, seconds_key) == 0)
                json_object_set_new(json_array_get(pairs, i), "value", json_sprintf("%u", seconds));
        }
        json_array_append(all, one);
    }
    return 0;
}

/* An item is a Secret's name, or a group with the key `name`, as in a pod. */
static int read_pull_secrets(const struct yaml_node *list, json_t *values, struct text_fault *f)
{
    json_t *all = new_list(values, "pull_secrets");

    if (check_list(list, f) < 0)
        return -EINVAL;
    for (const struct yaml_node *n = list != NULL ? list->first : NULL; n != NULL; n = n->next) {
        const char *name = n->type == YAML_SCALAR ? n->text : "";

        if (n->type != YAML_SCALAR && (spec_keys(n, "a pull secret", DEPLOY_KEYS("name"), f) < 0 ||
                                       spec_text(n, "name", NAME_BYTES_MAX, &name, f) < 0))
            return -EINVAL;
        if (name[0] == '\0')
            return spec_fault(f, n, "a pull secret needs a name");
        json_array_append_new(all, json_pack("{so}", "secret", quoted(name)));
    }
    return 0;
}

static int read_placement(const struct yaml_node *n, json_t *values, struct text_fault *f)
{
    const struct yaml_node *selector = yaml_child(n, "nodeSelector");
    const char *priority = NULL;

    if (read_pairs(selector, new_list(values, "selectors"), f) < 0 ||
        (n != NULL && spec_text(n, "priorityClassName", NAME_BYTES_MAX, &priority, f) < 0))
        return -EINVAL;
    if (yaml_child(selector, ZONE_LABEL) != NULL)
        return spec_fault(f, yaml_child(selector, ZONE_LABEL), "each node's `zone` sets this key");
    json_object_set_new(values, "has_priority", json_boolean(priority != NULL));
    json_object_set_new(values, "priority", quoted(priority ?: ""));
    return 0;
}

/* Reads `user` or `group` into a list with its `number`, which stays empty for `platform`. */
static int read_id(const struct yaml_node *n, const char *key, json_t *ret, struct text_fault *f)
{
    const struct yaml_node *given = yaml_child(n, key);
    uint32_t id = IMAGE_ID;

    if (given != NULL && given->type == YAML_SCALAR && strcmp(given->text, "platform") == 0)
        return 0;
    if (given != NULL && spec_number(n, key, strcmp(key, "user") == 0, INT32_MAX, &id, f) < 0)
        return spec_fault(f, given, "%s must be `platform` or a number, and the user not root",
                          key);
    json_array_append_new(ret, json_pack("{so}", "number", json_sprintf("%u", id)));
    return 0;
}

/* Reads the names by which clients outside of Kubernetes reach the nodes. */
static int read_names(const struct yaml_node *list, json_t *names, struct text_fault *f)
{
    struct certificate_hosts seen = { 0 };
    const char *why;

    if (check_list(list, f) < 0)
        return -EINVAL;
    for (const struct yaml_node *n = list != NULL ? list->first : NULL; n != NULL; n = n->next) {
        if (seen.n == NAMES_MAX)
            return spec_fault(f, n, "at most %u names fit into the certificates", NAMES_MAX);
        if (certificate_hosts_add(&seen, n->text, strlen(n->text), &why) < 0)
            return spec_fault(f, n, "the name %s", why);
        json_array_append_new(names, json_string(seen.at[seen.n - 1]));
    }
    return 0;
}

/* Finds NAMESPACE in a host like ams1.NAMESPACE.svc.cluster.local. */
static bool namespace_of(const json_t *host, char ret[LABEL_BYTES_MAX + 1])
{
    char third[LABEL_BYTES_MAX + 1];

    return sscanf(deploy_text(host, "host"), "%*[^.].%63[^.].%63[^.]", ret, third) == 2 &&
           strcmp(third, "svc") == 0 && is_dns_label(ret);
}

/* Sets the region's `namespace`: the given one, or the one that all of its hosts name. */
static int place_region(json_t *region, const struct yaml_node *given, struct text_fault *f)
{
    const json_t *hosts = json_object_get(region, "hosts"), *host;
    char first[LABEL_BYTES_MAX + 1] = "", own[LABEL_BYTES_MAX + 1];
    bool is_shared = namespace_of(json_array_get(hosts, 0), first), has_service = false;
    size_t i;

    json_array_foreach (hosts, i, host) {
        const bool is_service = namespace_of(host, own);

        if (given != NULL && is_service && strcmp(own, given->text) != 0)
            return spec_fault(f, given, "node %s has a host in the namespace %s, not in this one",
                              deploy_text(host, "id"), own);
        is_shared = is_shared && is_service && strcmp(own, first) == 0;
        has_service |= is_service;
    }
    json_object_set_new(region, "is_scattered",
                        json_boolean(given == NULL && has_service && !is_shared));
    json_object_set_new(region, "has_namespace", json_boolean(given != NULL || is_shared));
    json_object_set_new(region, "namespace", json_string(given != NULL ? given->text : first));
    return 0;
}

/* Returns the names of the region's Service, followed by the user's. */
static json_t *service_names(const json_t *region, const json_t *host, json_t *others)
{
    const char *space = deploy_text(region, "namespace"), *id = deploy_text(region, "region");
    const char *domain = strstr(deploy_text(host, "host"), ".svc.") ?: ".svc.cluster.local";
    json_t *names = json_array();

    if (json_is_true(json_object_get(region, "has_namespace"))) {
        json_array_append_new(names, json_sprintf("sluice-region-%s", id));
        json_array_append_new(names, json_sprintf("sluice-region-%s.%s", id, space));
        json_array_append_new(names, json_sprintf("sluice-region-%s.%s.svc", id, space));
        json_array_append_new(names, json_sprintf("sluice-region-%s.%s%s", id, space, domain));
    }
    json_array_extend(names, others);
    return names;
}

/* The Service is named after the host, so that it outlives a node that is replaced there. */
static json_t *udp_service(const json_t *hosts, const json_t *host)
{
    const char *name = DEPLOY_PATH("%s-udp", deploy_text(host, "label"));
    bool is_free = is_dns_label(name);

    for (size_t i = 0; i < json_array_size(hosts); i++)
        is_free = is_free && strcmp(deploy_text(json_array_get(hosts, i), "label"), name) != 0;
    return is_free ? json_string(name)
                   : json_sprintf("sluice-node-%s-udp", deploy_text(host, "id"));
}

static void describe_region(json_t *region, const json_t *values, json_t *names)
{
    static const char meta[] = "<<#has_namespace>>namespace: \"<<namespace>>\", <</has_namespace>>"
                               "labels: { <<common_labels>> }<<common_annotations>>";
    json_t *hosts = json_object_get(region, "hosts"), *host;
    size_t i;

    json_object_set_new(region, "meta", deploy_fill(meta, region, values));
    json_object_set_new(region, "pods_min", json_sprintf("%zu", json_array_size(hosts) - 1));
    json_array_foreach (hosts, i, host) {
        json_object_set_new(host, "other_names", service_names(region, host, names));
        json_object_set_new(host, "udp_service", udp_service(hosts, host));
    }
}

/* A name that Kubernetes would refuse is simplified, and gets a hash that keeps it unique. */
static json_t *secret_name(const char *client)
{
    char simple[CONFIG_NAME_BYTES] = "";

    if (is_dns_label(client))
        return json_sprintf("sluice-client-%s", client);
    for (size_t i = 0; client[i] != '\0' && i < sizeof simple - 1; i++)
        simple[i] = isalnum((unsigned char)client[i]) ? (char)tolower(client[i]) : '-';
    return json_sprintf("sluice-client-%s-%08x", simple, hash_symbol(client, strlen(client)));
}

/* Kubernetes expands $(NAME) in a container's arguments, and reads $$ as one dollar sign. */
static json_t *argument(const char *text)
{
    char *doubled = cli_alloc(2 * strlen(text) + 1), *at = doubled;
    json_t *ret;

    for (; *text != '\0'; text++) {
        if (*text == '$')
            *at++ = '$';
        *at++ = *text;
    }
    *at = '\0';
    ret = quoted(doubled);
    free(doubled);
    return ret;
}

static int read_keys(const struct yaml_node *n, json_t *values, json_t *names, struct text_fault *f)
{
    const char *space = NULL;

    if (n != NULL && (spec_keys(n, "kubernetes",
                                DEPLOY_KEYS("namespace", "resources", "storage", "tolerations",
                                            "labels", "annotations", "names", "imagePullSecrets",
                                            "nodeSelector", "priorityClassName", "user", "group"),
                                f) < 0 ||
                      spec_text(n, "namespace", LABEL_BYTES_MAX, &space, f) < 0))
        return -EINVAL;
    if (space != NULL && !is_dns_label(space))
        return spec_fault(f, yaml_child(n, "namespace"),
                          "a namespace has lowercase letters and digits, and hyphens between them");
    if (n != NULL && json_object_get(values, "has_names") == NULL)
        return spec_fault(f, n,
                          "on Kubernetes, each host needs a name of its own, like "
                          "ams1.NAMESPACE.svc.cluster.local");
    return read_labels(yaml_child(n, "labels"), values, f)
               ?: read_pairs(yaml_child(n, "annotations"), new_list(values, "annotations"), f)
               ?: read_resources(yaml_child(n, "resources"), values, f)
               ?: read_storage(yaml_child(n, "storage"), values, f)
               ?: read_tolerations(yaml_child(n, "tolerations"), values, f)
               ?: read_pull_secrets(yaml_child(n, "imagePullSecrets"), values, f)
               ?: read_placement(n, values, f)
               ?: read_id(n, "user", new_list(values, "pod_user"), f)
               ?: read_id(n, "group", new_list(values, "pod_group"), f)
               ?: read_names(yaml_child(n, "names"), names, f);
}

int deploy_kubernetes_read(const struct yaml_node *root, json_t *values, struct text_fault *f)
{
    static const char labels[] =
        "app.kubernetes.io/name: sluice, app.kubernetes.io/instance: \"<<instance>>\", "
        "app.kubernetes.io/managed-by: sluice-deploy<<#labels>>, <<key>>: <<value>><</labels>>";
    static const char annotations[] =
        ", annotations: { <<#annotations>><<key>>: <<value>>, <</annotations>>}";
    const struct yaml_node *n = yaml_child(root, "kubernetes");
    const struct yaml_node *url = yaml_child(yaml_child(root, "bucket"), "url");
    json_auto_t *names = json_array();
    bool has_annotations;
    json_t *one;
    size_t i;

    if (read_keys(n, values, names, f) < 0)
        return -EINVAL;
    json_object_set_new(values, "common_labels", deploy_fill(labels, NULL, values));
    has_annotations = json_array_size(json_object_get(values, "annotations")) > 0;
    json_object_set_new(values, "common_annotations",
                        deploy_fill(has_annotations ? annotations : "", NULL, values));
    json_object_set_new(values, "has_udp",
                        json_boolean(strcmp(deploy_text(values, "udp"), "true") == 0));
    if (url != NULL && strncmp(url->text, "s3://", 5) == 0)
        json_object_set_new(values, "bucket_argument", argument(url->text));
    json_array_foreach (json_object_get(values, "regions"), i, one) {
        if (place_region(one, yaml_child(n, "namespace"), f) < 0)
            return -EINVAL;
        describe_region(one, values, names);
        if (n != NULL || json_is_true(json_object_get(one, "has_namespace")))
            json_object_set(values, "is_for_kubernetes", json_object_get(values, "has_names"));
    }
    json_array_foreach (json_object_get(values, "clients"), i, one)
        json_object_set_new(one, "secret", secret_name(deploy_text(one, "client")));
    return 0;
}
