/*
 * dev_status.c - describes the addresses, files and processes of a local cluster; see dev.h.
 */
#include "base/json/json_make.h"
#include "cli/deploy/deploy.h"
#include "cli/dev/dev.h"

static json_t *http_url(const struct dev_cluster *c, const struct dev_node *n)
{
    return json_sprintf("%s://127.0.0.1:%u", c->tls ? "https" : "http", dev_port(c, n, DEV_HTTP));
}

json_t *dev_status_of_node(const struct dev_cluster *c, const struct dev_node *n)
{
    const char *ingest = DEPLOY_PATH("127.0.0.1:%u", dev_port(c, n, DEV_INGEST));

    return JSON_MAKE(FIELDS(n, id), MEMBER("region", dev_region(n)),
                     MEMBER("pid", n->state == DEV_DOWN ? json_null() : json_integer(n->pid)),
                     MEMBER("ingest", ingest),
                     MEMBER("udp", c->tls ? json_null() : json_string(ingest)),
                     MEMBER("http", http_url(c, n)), MEMBER("socket", DEV_SOCKET(c, n)),
                     MEMBER("config", DEV_FILE(c, n, "sluiced.yaml")),
                     MEMBER("log", DEV_FILE(c, n, "sluiced.log")));
}

json_t *dev_status(const struct dev_cluster *c)
{
    const struct dev_node *first_up = NULL;
    json_t *nodes = json_array();

    DEV_EACH_NODE (n, c) {
        json_array_append_new(nodes, dev_status_of_node(c, n));
        if (first_up == NULL && n->state == DEV_UP)
            first_up = n;
    }
    return JSON_MAKE(MEMBER("profile", json_sprintf("%s/" DEV_PROFILE, c->dir)),
                     MEMBER("console", http_url(c, first_up ?: c->node)), FIELDS(c, dir),
                     MEMBER("nodes", nodes));
}

static int number(const json_t *node, const char *key)
{
    return (int)json_integer_value(json_object_get(node, key));
}

int dev_status_print(const json_t *status, bool json)
{
    const json_t *node;
    size_t i;

    if (json) { /* one line even on a terminal, because the reader cannot wait for the end */
        (void)json_dumpf(status, stdout, JSON_COMPACT);
        putchar('\n');
        return cli_finish(CLI_OK);
    }
    puts("node  region  ingest           http                     state");
    json_array_foreach (json_object_get(status, "nodes"), i, node) {
        const int pid = number(node, "pid");

        printf("%-4d  %-6d  %-15s  %-23s  %s\n", number(node, "id"), number(node, "region"),
               deploy_text(node, "ingest"), deploy_text(node, "http"),
               pid != 0 ? DEPLOY_PATH("up, pid %d", pid) : "down");
    }
    return cli_finish(CLI_OK);
}
