/*
 * access.c - which clients this configuration and its tokens lock out.
 *
 * The findings come from the files alone, so no node has to run.
 */
#include <errno.h>
#include <unistd.h>

#include "doctor/checks.h"
#include "net/auth/auth.h"

static const struct in6_addr loopback = { .s6_addr = { [10] = 0xff, 0xff, 127, 0, 0, 1 } };

static void check_listing(struct doctor *d)
{
    const struct config *c = d->config;
    const bool has_plain_http = c->http.listen.port != 0 && !c->http.tls;
    const bool has_plain_tcp = c->ingest.tcp.enabled && !c->ingest.tcp.tls;

    if (!has_plain_http && !has_plain_tcp)
        return;
    if (c->auth.local_access && !config_networks_hold(&c->auth.anonymous_networks, &loopback)) {
        doctor_say(d, DOCTOR_NOTE, "access",
                   "programs on this machine need a token, because the node has tokens or "
                   "identities, and auth.anonymous_networks does not list 127.0.0.1");
        doctor_cost(d, "the node refuses %sa local collector or producer that has no token",
                    has_plain_http ? "a local Prometheus, the web console, and " : "");
        doctor_mend(d, "give Prometheus a token with the role monitor, and collectors "
                       "--token-file; or list 127.0.0.0/8 in auth.anonymous_networks");
    }
    if (((has_plain_http && c->http.insecure) || (has_plain_tcp && c->ingest.insecure)) &&
        c->auth.anonymous_networks.n == 0) {
        doctor_say(d, DOCTOR_NOTE, "access",
                   "clients on other machines need a token, because auth.anonymous_networks lists "
                   "no network");
        doctor_cost(d, "the node refuses their events over TCP and HTTP if they have no token, "
                       "even if auth.identities_file has an entry for their network");
        doctor_mend(d, "give them tokens, or list their networks in auth.anonymous_networks");
    }
}

static void check_file(struct doctor *d, enum auth_file file)
{
    const char *path = auth_path(d->config, file);
    char sentence[AUTH_ERROR_BYTES];

    if (path[0] == '\0')
        return;
    if (access(path, R_OK) < 0 && errno == EACCES) {
        doctor_say(d, DOCTOR_NOTE, "access", "this user may not read %s", path);
        doctor_mend(d, "run this as root, or as the user of the service");
    } else if (auth_check(d->config, file, sentence) < 0) {
        doctor_say(d, DOCTOR_DANGER, "access", "%s", sentence);
        doctor_cost(d, "the node does not start");
        doctor_mend(d, "correct the file");
    } else if (sentence[0] != '\0') {
        doctor_say(d, DOCTOR_DANGER, "access", "%s", sentence);
        doctor_cost(d, "the node refuses the clients that use such a token");
        doctor_mend(d, "replace the token with the output of `openssl rand -hex 32`");
    } else {
        doctor_say(d, DOCTOR_GOOD, "access", "%s is valid", path);
    }
}

void doctor_access(struct doctor *d)
{
    if (!auth_is_configured(d->config))
        return;
    check_file(d, AUTH_TOKENS);
    check_file(d, AUTH_IDENTITIES);
    check_listing(d);
    if (d->config->ingest.tcp.tokens_file[0] != '\0' && d->config->auth.local_access) {
        doctor_say(d, DOCTOR_NOTE, "access",
                   "a token of ingest.tcp.tokens_file can only send, also on this machine");
        doctor_cost(d, "with such a token and no certificate, a local Prometheus, consumer or web "
                       "console cannot read, and `sluice send` cannot load history");
        doctor_mend(d, "give them tokens with a role in auth.identities_file");
    }
}
