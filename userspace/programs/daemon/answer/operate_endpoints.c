/*
 * operate_endpoints.c - where this node can be reached, by its configuration. Any thread.
 *
 * `sluice endpoints` shows the list. It has the services that are configured, also those that
 * could listen only in part.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/format_rest.h"
#include "daemon/state/operate.h"

__attribute__((format(printf, 4, 5))) static void
add(sluice_v1_StatusResponse *r, const char *service, const char *protocol, const char *format, ...)
{
    sluice_v1_Endpoint *e = &r->endpoints[r->endpoints_count];

    if (r->endpoints_count == sizeof r->endpoints / sizeof r->endpoints[0])
        return;
    snprintf(e->service, sizeof e->service, "%s", service);
    snprintf(e->protocol, sizeof e->protocol, "%s", protocol);
    FORMAT_REST(e->address, sizeof e->address, format);
    r->endpoints_count++;
}

static void add_ingest(const struct config_ingest *in, sluice_v1_StatusResponse *r)
{
    char text[CONFIG_ITEM_BYTES];

    for (uint32_t i = 0; i < in->address.n; i++) {
        const struct config_endpoint at = { in->address.at[i].ip, in->port };

        config_endpoint_text(&at, text);
        if (in->udp.enabled)
            add(r, "ingest", "udp", "%s", text);
        if (in->tcp.enabled)
            add(r, "ingest", in->tcp.tls ? "tls" : "tcp", "%s", text);
    }
}

void pipeline_endpoints(const struct pipeline *p, sluice_v1_StatusResponse *r)
{
    const struct config *c = p->config;
    char text[CONFIG_PATH_BYTES], *path;

    snprintf(r->environment, sizeof r->environment, "%s", c->environment);
    add_ingest(&c->ingest, r);
    if (c->http.listen.port != 0) {
        config_endpoint_text(&c->http.listen, text);
        add(r, "http", c->http.tls ? "https" : "http", "%s", text);
    }
    if (c->peer.listen.port != 0) {
        config_endpoint_text(&c->peer.listen, text);
        add(r, "peers", config_has_tls(c) ? "tls" : "tcp", "%s",
            c->peer.advertise[0] != '\0' ? c->peer.advertise : text);
    }
    if (c->admin.listen.port != 0) {
        config_endpoint_text(&c->admin.listen, text);
        add(r, "admin", "tls", "%s", text);
    }
    config_admin_socket(c, text);
    path = realpath(text, NULL); /* a relative one would mean nothing to others */
    add(r, "admin", "unix", "%s", path != NULL ? path : text);
    free(path);
}
