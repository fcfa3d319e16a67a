/*
 * dev_files.c - writes the configurations and the profile of a local cluster; see dev.h. The
 * template engine, the certificates and the check of the user's keys are those of `sluice deploy`.
 */
#include <stdlib.h>
#include <string.h>

#include "base/json/json_make.h"
#include "cli/common/text_file.h"
#include "cli/deploy/deploy.h"
#include "cli/dev/dev.h"

/* --config may replace these. Each node allocates two segments at once, and /tmp is often small. */
static const char default_keys[] =
    "config: { log: { segment_bytes: 16MiB }, time: { zone: local } }";

/* Unused listeners are set to "", so that --config cannot open them beyond loopback. */
static const char config_template[] =
    "node: { id: <<id>>, name: <<node>>, region: <<region>>, region_name: region<<region>>,\n"
    "        zone: zone<<id>> }\n"
    "data: { dir: \"<<home>>data\" }\n"
    "peer:\n"
    "  listen: \"<<peer>>\"\n"
    "  founders: [<<#has_peers>><<#hosts>>\"<<id>>=<<peer>>\", <</hosts>><</has_peers>>]\n"
    "admin: { socket: \"<<socket>>\", listen: \"<<admin>>\" }\n"
    "http: { listen: \"<<http_listen>>\"<<#tls>>, tls: true<</tls>> }\n"
    "ingest:\n"
    "  address: [127.0.0.1]\n"
    "  port: <<port>>\n"
    "<<#tls>>\n"
    "  tcp: { tls: true }\n"
    "  udp: { enabled: false }\n"
    "tls: { ca: \"<<home>>ca.crt\", cert: \"<<home>>node.crt\", key: \"<<home>>node.key\" }\n"
    "auth: { identities_file: \"<<dir>>/identities.yaml\", local_access: false }\n"
    "<</tls>>\n";

static const char identities_template[] =
    "# `sluice dev` has written this file, and replaces it.\n"
    "<<#clients>><<client>>: { token: \"<<token>>\", role: <<role>> }\n<</clients>>";

static const char profile_template[] =
    "# The local cluster of `sluice dev`.\n"
    "<<#tls>>\n"
    "ca: ca.crt\n"
    "cert: client.crt\n"
    "key: client.key\n"
    "<</tls>>\n"
    "nodes:\n"
    "<<#hosts>>\n"
    "  - { id: <<id>>, name: \"<<node>>\", region: <<region>>, ingest: \"<<ingest>>\", "
    "http: \"<<http>>\", "
    "<<#tls>>admin: \"<<admin>>\"<</tls>><<#plain>>socket: \"<<socket>>\"<</plain>> }\n"
    "<</hosts>>\n";

static json_t *listener(unsigned port)
{
    return port != 0 ? json_sprintf("127.0.0.1:%u", port) : json_string("");
}

/* The templates take only texts, so this replaces the numbers of the node's status. */
static json_t *host_values(const struct dev_cluster *c, const struct dev_node *n)
{
    const char *name = DEPLOY_PATH("node%u", n->id), *home = DEV_FILE(c, n, "");

    return JSON_ADD(dev_status_of_node(c, n), MEMBER("id", json_sprintf("%u", n->id)),
                    MEMBER("region", json_sprintf("%u", dev_region(n))), MEMBER("host", name),
                    MEMBER("node", name), MEMBER("certified_host", "127.0.0.1"),
                    MEMBER("home", home),
                    MEMBER("port", json_sprintf("%u", dev_port(c, n, DEV_INGEST))),
                    MEMBER("peer", listener(dev_port(c, n, DEV_PEER))),
                    MEMBER("admin", listener(dev_port(c, n, DEV_ADMIN))),
                    MEMBER("http_listen", listener(dev_port(c, n, DEV_HTTP))));
}

static json_t *cluster_values(const struct dev_cluster *c)
{
    json_t *hosts = json_array();

    DEV_EACH_NODE (n, c)
        json_array_append_new(hosts, host_values(c, n));
    return json_pack("{ss ss sb sb sb so s[{ss ss sb}]}", "name", DEV_CLIENT, "dir", c->dir, "tls",
                     c->tls, "plain", !c->tls, "has_peers", c->nodes > 1, "hosts", hosts, "clients",
                     "client", DEV_CLIENT, "role", "admin", "is_named", true);
}

static int want_configs(struct folder *f, const json_t *values, const struct text_file *extra)
{
    struct yaml_node keys = { .name = "config", .type = YAML_MAPPING };
    const struct yaml_node user = { .type = YAML_MAPPING, .first = &keys, .line = 1, .column = 1 };
    const json_t *hosts = json_object_get(values, "hosts");
    char error[YAML_ERROR_BYTES] = "there is not enough memory";
    struct yaml_doc defaults, doc = { 0 };
    int e = yaml_parse(&defaults, "", default_keys, strlen(default_keys), error)
                ?: yaml_parse(&doc, extra->name, extra->data ?: "", extra->bytes, error);

    if (e == 0 && doc.nodes > 0) {
        keys.first = doc.node[0].first;
        if (doc.node[0].type != YAML_MAPPING)
            e = yaml_refuse(error, extra->name, 1, 1, "the file must have configuration keys");
    }
    for (size_t i = 0; e == 0 && i < json_array_size(hosts); i++) {
        const json_t *host = json_array_get(hosts, i);
        json_auto_t *own = deploy_fill(config_template, host, values);

        e = json_object_set_new(
            f->files, DEPLOY_PATH("hosts/%s/sluiced.yaml", deploy_text(host, "host")),
            deploy_config(extra->name, json_string_value(own), defaults.node, &user, error));
    }
    yaml_fini(&defaults);
    yaml_fini(&doc);
    return e < 0 ? cli_error(CLI_USAGE, "%s", error) : CLI_OK;
}

int dev_files_write(const struct dev_cluster *c, const char *config)
{
    json_auto_t *values = cluster_values(c);
    json_auto_t *files = json_object();
    json_auto_t *changes = json_object();
    struct folder f = { .path = c->dir, .files = files, .changes = changes };
    struct text_file extra = { .name = "sluiced.yaml" };

    if (config != NULL)
        f.rc = text_file_read(&extra, config, YAML_BYTES_MAX, CLI_USAGE);
    if (f.rc == CLI_OK && c->tls)
        deploy_secrets(&f, values, NULL);
    if (f.rc == CLI_OK && c->tls)
        folder_want(&f, "identities.yaml", deploy_fill(identities_template, NULL, values));
    if (f.rc == CLI_OK)
        f.rc = want_configs(&f, values, &extra) ?: dev_dir_mark(c);
    folder_want(&f, DEV_PROFILE "/profile.yaml", deploy_fill(profile_template, NULL, values));
    folder_write(&f);
    free(extra.data);
    return f.rc;
}
