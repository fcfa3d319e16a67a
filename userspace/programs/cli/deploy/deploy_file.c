/*
 * deploy_file.c - reads and checks the file that describes a cluster; see deploy.h.
 */
#include <ctype.h>
#include <string.h>

#include "cli/deploy/deploy.h"
#include "client/sluice.h"
#include "cluster/wire/member.h"
#include "config/config.h"
#include "net/auth/identities.h"

#define HOSTS_MAX   (CLUSTER_MEMBERS_MAX - 1) /* a replacement needs a place, too */
#define CLIENTS_MAX 256u
#define FILES_MAX   32u

struct reading {
    json_t *values, *hosts, *regions, *clients, *files; /* the first owns the others */
    const struct yaml_node *host[HOSTS_MAX], *config;
    struct text_fault fault;
};

/* Points at the key, if the node has one. */
#define REFUSE(r, n, ...)                                                                          \
    spec_fault(&(r)->fault,                                                                        \
               &(struct yaml_node){ .line = (n)->name ? (n)->name_line : (n)->line,                \
                                    .column = (n)->name ? (n)->name_column : (n)->column },        \
               __VA_ARGS__)

static bool is_name(const char *text)
{
    return strlen(text) < CONFIG_NAME_BYTES && certificate_name_valid(text, strlen(text)) &&
           isalnum((unsigned char)text[0]);
}

static int check_name(struct reading *r, const struct yaml_node *n, const char *text)
{
    return is_name(text) ? 0
                         : REFUSE(r, n,
                                  "a name begins with a letter or digit, and has up to 63 "
                                  "characters of A-Z a-z 0-9 . _ -");
}

static int need_text(struct reading *r, const struct yaml_node *n, const char *key,
                     const char **ret)
{
    return yaml_child(n, key) == NULL ? REFUSE(r, n, "the key \"%s\" is missing here", key)
                                      : spec_text(n, key, MEMBER_HOST_MAX, ret, &r->fault);
}

static int check_group(struct reading *r, const struct yaml_node *n)
{
    return n == NULL || n->type == YAML_MAPPING
               ? 0
               : REFUSE(r, n, "%.64s must be a group of keys, not %s", n->name, yaml_type_name(n));
}

static size_t count(const json_t *list, const char *key, const char *text)
{
    size_t n = 0;

    for (size_t i = 0; i < json_array_size(list); i++)
        n += strcasecmp(deploy_text(json_array_get(list, i), key), text) == 0;
    return n;
}

static const char *bracketed(char ret[PATH_MAX], const char *host)
{
    return deploy_path(ret, strchr(host, ':') != NULL ? "[%s]" : "%s", host);
}

static int read_host(struct reading *r, const struct yaml_node *n, json_t *region)
{
    struct certificate_hosts as = { 0 };
    const char *given = "", *zone = "", *listen = NULL, *why, *host = as.at[0];
    char id[8], reached[PATH_MAX], bound[PATH_MAX];
    uint8_t address[16];
    uint64_t number;
    json_t *h;

    if (!cli_number(n->name, CERTIFICATE_NODE_MAX, &number) || number == 0)
        return REFUSE(r, n, "a node's key is its id, from 1 to 65535: 1: { host: a1, zone: a }");
    if (spec_keys(n, "a node", DEPLOY_KEYS("host", "zone", "listen", "config"), &r->fault) < 0 ||
        need_text(r, n, "host", &given) < 0 || need_text(r, n, "zone", &zone) < 0 ||
        check_name(r, yaml_child(n, "zone"), zone) < 0 ||
        spec_text(n, "listen", INET6_ADDRSTRLEN, &listen, &r->fault) < 0 ||
        check_group(r, yaml_child(n, "config")) < 0)
        return -EINVAL;
    if (certificate_hosts_add(&as, given, strlen(given), &why) < 0)
        return REFUSE(r, yaml_child(n, "host"), "the host %s", why);
    listen = listen ?: strchr(host, ':') != NULL ? "::" : "0.0.0.0";
    if (certificate_host_address(listen, address) == 0)
        return REFUSE(r, yaml_child(n, "listen"), "listen is an IP address, without a port");
    snprintf(id, sizeof id, "%u", (uint16_t)number);
    if (count(r->hosts, "id", id) > 0)
        return REFUSE(r, n, "two nodes have the id %s", id);
    if (count(r->hosts, "host", host) > 0)
        return REFUSE(r, yaml_child(n, "host"), "the host %s is named twice", host);
    if (json_array_size(r->hosts) == HOSTS_MAX)
        return REFUSE(r, n, "a cluster has at most %u nodes", HOSTS_MAX);
    h = json_pack("{ss ss ss ss ss ss ss ss% sO sO}", "id", id, "host", host, "zone", zone,
                  "listen", listen, "reached", bracketed(reached, host), "bound",
                  bracketed(bound, listen), "node",
                  is_name(host) ? host : DEPLOY_PATH("node%s", id), "label", host,
                  strcspn(host, "."), "region", json_object_get(region, "region"), "region_name",
                  json_object_get(region, "region_name"));
    r->host[json_array_size(r->hosts)] = n;
    json_array_append_new(r->hosts, h);
    json_array_append(json_object_get(region, "hosts"), h);
    /* The host names a service of compose, and its first label one of Kubernetes. */
    if (!isalpha((unsigned char)host[0]) || strpbrk(host, ":_") != NULL ||
        command_line_choice("install|operator", host) >= 0 ||
        count(json_object_get(region, "hosts"), "label", deploy_text(h, "label")) > 1)
        json_object_del(r->values, "has_names");
    return 0;
}

static int read_region(struct reading *r, const struct yaml_node *n)
{
    json_auto_t *hosts = json_array();
    json_auto_t *region = json_pack("{ss ss sO}", "region", json_array_size(r->regions) ? "2" : "1",
                                    "region_name", n->name, "hosts", hosts);
    size_t nodes = 0;

    if (check_name(r, n, n->name) < 0 || check_group(r, n) < 0)
        return -EINVAL;
    if (json_array_size(r->regions) == 2)
        return REFUSE(r, n, "a cluster has one or two regions");
    for (const struct yaml_node *h = n->first; h != NULL; h = h->next, nodes++) {
        if (read_host(r, h, region) < 0)
            return -EINVAL;
    }
    if (nodes < CLUSTER_VOTERS_MIN || nodes % 2 == 0)
        return REFUSE(r, n, "a region needs an odd number of nodes, at least three, but %s has %zu",
                      n->name, nodes);
    if (count(hosts, "zone", deploy_text(json_array_get(hosts, 0), "zone")) == nodes)
        return REFUSE(r, n, "all nodes of %s are in one zone, so they may fail together", n->name);
    return json_array_append(r->regions, region);
}

/* The daemon's reader checks the client's part of the identities, under a stand-in for a token. */
static int check_rights(struct reading *r, const struct yaml_node *n, json_t *client)
{
    json_auto_t *one = json_pack("{s[O] ss}", "clients", client, "token", "0123456789abcdef");
    json_auto_t *text = deploy_fill(deploy_identities, NULL, one);
    char error[IDENTITIES_ERROR_BYTES];
    struct identities *all = NULL;

    if (identities_parse(&all, "", json_string_value(text), json_string_length(text), error) < 0)
        return REFUSE(r, n, "%s", error + strspn(error, ":0123456789 "));
    identities_free(all);
    return 0;
}

static int add_client(struct reading *r, const struct yaml_node *n, const char *role)
{
    const char *name = n->name ?: n->text;
    const bool produces = strcmp(role, "producer") == 0;
    const bool is_network = produces && config_network_read(name, &(struct config_network){ 0 });
    json_t *client;

    if (!is_network && check_name(r, n, name) < 0)
        return -EINVAL;
    if (is_network && yaml_child(yaml_child(r->config, "ingest"), "insecure") == NULL)
        return REFUSE(r, n,
                      "a network sends by UDP, which is not encrypted: accept that with config: { "
                      "ingest: { insecure: true } }");
    if (count(r->clients, "client", name) > 0)
        return REFUSE(r, n, "there is already a client with the name %s", name);
    if (json_array_size(r->clients) == CLIENTS_MAX)
        return REFUSE(r, n, "a file has at most %u clients", CLIENTS_MAX);
    if (n->name != NULL && !yaml_is_null(n) &&
        spec_keys(n, name,
                  DEPLOY_KEYS("sources", "events_per_s", "access_key_id", "secret_access_key"),
                  &r->fault) < 0)
        return -EINVAL;
    client =
        json_pack("{ss ss so sb sb sb}", "client", name, "role", role, "rights", deploy_yaml(n, 1),
                  "is_network", is_network, "is_named", !is_network, "asks", !produces);
    json_array_append_new(r->clients, client);
    if (is_network)
        json_object_set_new(r->values, "udp", json_string("true"));
    return check_rights(r, n, client);
}

static int add_file(struct reading *r, const struct yaml_node *n, const char *unused)
{
    if (check_name(r, n, basename(n->text)) < 0)
        return -EINVAL;
    if (json_array_size(r->files) == FILES_MAX)
        return REFUSE(r, n, "at most %u files can be copied", FILES_MAX);
    return json_array_append_new(r->files, json_string(n->text));
}

static int read_list(struct reading *r, const struct yaml_node *list, const char *role,
                     int (*add)(struct reading *, const struct yaml_node *, const char *))
{
    if (list == NULL || yaml_is_null(list))
        return 0;
    if (list->type == YAML_SCALAR)
        return REFUSE(r, list, "%s is a list, like [one, two]", list->name);
    for (const struct yaml_node *n = list->first; n != NULL; n = n->next) {
        if (add(r, n, role) < 0)
            return -EINVAL;
    }
    return 0;
}

static int read_root(struct reading *r, const struct yaml_node *root)
{
    const struct yaml_node *regions = yaml_child(root, "regions");
    const struct yaml_node *bucket = yaml_child(root, "bucket");
    const char *name = "", *image = "localhost/sluice", *url = "", *time_zone = "";

    r->config = yaml_child(root, "config");
    if (spec_keys(root, "the file",
                  DEPLOY_KEYS("name", "time_zone", "regions", "bucket", "producers", "readers",
                              "admins", "config", "files", "image", "kubernetes"),
                  &r->fault) < 0 ||
        need_text(r, root, "name", &name) < 0 ||
        check_name(r, yaml_child(root, "name"), name) < 0 ||
        spec_text(root, "time_zone", 127, &time_zone, &r->fault) < 0 ||
        spec_text(root, "image", 255, &image, &r->fault) < 0 || check_group(r, regions) < 0 ||
        check_group(r, r->config) < 0 || check_group(r, bucket) < 0 ||
        (bucket != NULL && need_text(r, bucket, "url", &url) < 0))
        return -EINVAL;
    if (strcmp(time_zone, "local") == 0)
        return REFUSE(r, yaml_child(root, "time_zone"),
                      "time_zone must mean the same on every host, like UTC or Europe/London");
    for (const char *c = image; *c != '\0'; c++) {
        if (!isalnum((unsigned char)*c) && (c == image || strchr("._-/:@", *c) == NULL))
            return REFUSE(r, yaml_child(root, "image"),
                          "an image has a name like registry.example.org/sluice:" SLUICE_VERSION);
    }
    json_object_update_new(r->values, json_pack("{ss ss}", "name", name, "image", image));
    if (regions == NULL || regions->first == NULL)
        return REFUSE(r, regions ?: root, "the file needs one or two regions, with their nodes");
    for (const struct yaml_node *n = regions->first; n != NULL; n = n->next) {
        if (read_region(r, n) < 0)
            return -EINVAL;
    }
    if (add_client(r, &(struct yaml_node){ .text = "operator" }, "admin") < 0 ||
        add_client(r, &(struct yaml_node){ .text = "prometheus" }, "reader") < 0 ||
        read_list(r, yaml_child(root, "producers"), "producer", add_client) < 0 ||
        read_list(r, yaml_child(root, "readers"), "reader", add_client) < 0 ||
        read_list(r, yaml_child(root, "admins"), "admin", add_client) < 0)
        return -EINVAL;
    return read_list(r, yaml_child(root, "files"), NULL, add_file)
               ?: deploy_kubernetes_read(root, r->values, &r->fault);
}

json_t *deploy_file_read(const char *file, const char *text, size_t bytes,
                         char error[YAML_ERROR_BYTES])
{
    struct reading r = { .hosts = json_array(),
                         .regions = json_array(),
                         .clients = json_array(),
                         .files = json_array() };
    json_auto_t *values =
        json_pack("{so so so so ss sb}", "hosts", r.hosts, "regions", r.regions, "clients",
                  r.clients, "files", r.files, "udp", "false", "has_names", true);
    struct yaml_doc doc;
    int e = yaml_parse(&doc, file, text, bytes, error);

    r.values = values;
    if (e == 0 && doc.nodes == 0)
        e = yaml_refuse(error, file, 1, 1, "the file is empty");
    if (e == 0 && read_root(&r, &doc.node[0]) < 0)
        e = yaml_refuse(error, file, r.fault.line, r.fault.column, "%s", r.fault.sentence);
    for (size_t i = 0; e == 0 && i < json_array_size(r.hosts); i++) {
        json_t *host = json_array_get(r.hosts, i);
        json_auto_t *own = deploy_fill(deploy_sluiced, host, values);

        e = json_object_set_new(
            host, "config",
            deploy_config(file, json_string_value(own), &doc.node[0], r.host[i], error));
    }
    yaml_fini(&doc);
    return e == 0 ? json_incref(values) : NULL;
}
