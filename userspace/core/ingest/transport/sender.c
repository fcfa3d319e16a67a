/*
 * sender.c - who sends on a connection, and what that permits: net/auth/auth.h decides.
 *
 * A client's name leads to an entry of auth.identities_file, whose rules validate.c applies to each
 * event. Senders without a name have the entry of their network. The file may change while a client
 * is connected, so its token and its entry are looked up again after each change.
 *
 * Thread:  the worker's.
 * Counts:  connections_unauthenticated, connections_refused. Reports one line a second at most.
 */
#include "ingest/transport/sender.h"

#include <stdio.h>

#include "ingest/core/core.h"
#include "ingest/stages/admission.h"
#include "ingest/transport/connection.h"
#include "ingest/transport/endpoint.h"
#include "net/tls/tls.h"

/* The program in the driver has already checked this, but it does not run on every interface. */
bool sender_is_denied(const struct worker *w, int fd)
{
    const struct source_rules *rules = &w->stages.admission->sources[POLICY_ACTIVE];
    struct in6_addr peer;

    return rules->denies && endpoint_peer(fd, &peer) &&
           admission_source(rules, &peer) == SOURCE_DENY;
}

static struct auth_client client_of(const struct worker *w, struct connection *c)
{
    struct auth_client client = { .certificate = c->tls != NULL ? tls_peer(c->tls) : NULL };

    if (c->tls != NULL && tls_inner_from(c->tls) != NULL)
        c->ip = *tls_inner_from(c->tls);
    if (IN6_IS_ADDR_UNSPECIFIED(&c->ip))
        (void)endpoint_peer(c->fd, &c->ip);
    c->entry_version = 0;
    client.ip = c->ip;
    auth_client_at(&client, w->config);
    return client;
}

void sender_refused(struct worker *w, const struct connection *c, enum token_fault fault,
                    const char *why)
{
    static struct report_limit limit;
    char reason[32];

    w->ledger.connections_unauthenticated++;
    w->ledger.tokens_refused[fault]++;
    snprintf(reason, sizeof reason, "token_%s", token_fault_name(fault));
    connection_refused(w, c, &limit, "token_refused", reason, why);
}

static enum auth_verdict identify(struct worker *w, struct connection *c, const uint8_t *token,
                                  size_t bytes, const char *producer, bool is_forwarded)
{
    struct auth_client client = client_of(w, c);
    enum auth_verdict verdict;
    char sentence[320];
    enum token_fault fault;

    if (is_forwarded)
        auth_client_forwarded(&client, w->config);
    verdict = auth_identify(w->auth, &client, token, bytes, w->now_unix_ns, &c->who, &fault);
    if (verdict == AUTH_GOOD || verdict == AUTH_ANYBODY || verdict == AUTH_ELSEWHERE)
        return verdict;
    snprintf(sentence, sizeof sentence, "%s%s%s%s", token_fault_text(fault),
             producer[0] != '\0' ? ", from producer '" : "", producer,
             producer[0] != '\0' ? "'" : "");
    sender_refused(w, c, fault, sentence);
    return verdict;
}

enum token_fault sender_identify_signed(struct worker *w, struct connection *c,
                                        const struct sigv4_received *s, struct http_text body)
{
    const struct auth_client client = client_of(w, c);

    return auth_identify_signed(w->auth, &client, s, body.at, body.bytes, w->now_unix_ns, &c->who);
}

enum auth_verdict sender_identify(struct worker *w, struct connection *c, const uint8_t *token,
                                  size_t bytes, const char *producer)
{
    return identify(w, c, token, bytes, producer, false);
}

enum auth_verdict sender_identify_request(struct worker *w, struct connection *c,
                                          const uint8_t *token, size_t bytes, bool is_forwarded)
{
    return identify(w, c, token, bytes, "", is_forwarded);
}

bool sender_has_role(struct worker *w, const struct connection *c, enum identity_role role)
{
    static struct report_limit limit;
    char why[IDENTITY_NAME_BYTES + 64];

    if ((c->who.roles & role) != 0)
        return true;
    snprintf(why, sizeof why, "%s%s%s may not %s events",
             c->who.name[0] == '\0'                ? "this client"
             : (c->who.roles & ROLE_READER) != 0   ? "reader"
             : (c->who.roles & ROLE_PRODUCER) != 0 ? "producer"
                                                   : "client",
             c->who.name[0] != '\0' ? " " : "", c->who.name, role == ROLE_READER ? "read" : "send");
    connection_refused(w, c, &limit, "client_refused", "role_not_permitted", why);
    return false;
}

/* Clients connect again after ERROR_TOKEN_EXPIRED, with the files that they have by then. */
unsigned sender_certificate_lapsed(const struct worker *w, const struct connection *c)
{
    if (c->tls == NULL || !tls_peer_expired(c->tls, w->now_unix_ns))
        return 0;
    return tls_peer_withdrawn(c->tls) ? sluice_v1_ErrorCode_ERROR_TOKEN_EXPIRED
                                      : sluice_v1_ErrorCode_ERROR_NOT_PERMITTED;
}

unsigned sender_lapsed(const struct worker *w, struct connection *c)
{
    const unsigned roles = (c->reads ? ROLE_READER : ROLE_PRODUCER) |
                           ((c->history || c->copies) && !c->who.is_local ? ROLE_ADMIN : 0);

    if (w->auth != NULL && ((int64_t)(w->now_unix_ns / NS_PER_S) >= c->who.until_s ||
                            !auth_holds(w->auth, &c->who, roles)))
        return sluice_v1_ErrorCode_ERROR_TOKEN_EXPIRED;
    return sender_certificate_lapsed(w, c);
}

static void begin(struct worker *w, uint32_t entry, uint32_t n)
{
    w->stages.sender = entry;
    w->stages.too_fast =
        entry != IDENTITY_NONE && !identities_take(auth_identities(w->auth), entry, n, w->now_ns);
}

uint32_t sender_entry(struct worker *w, struct connection *c)
{
    if (w->auth == NULL)
        return IDENTITY_NONE;
    if (c->entry_version != auth_version(w->auth)) {
        c->entry_version = auth_version(w->auth);
        c->entry = auth_entry(w->auth, &c->who, &c->ip);
    }
    return c->entry;
}

void sender_begin(struct worker *w, struct connection *c, uint32_t n)
{
    w->origin.connection = c;
    if (w->auth != NULL)
        begin(w, sender_entry(w, c), n);
}

void sender_begin_datagram(struct worker *w, const struct in6_addr *ip, uint32_t n)
{
    w->origin.ip = *ip;
    w->origin.connection = NULL;
    if (w->auth != NULL)
        begin(w, auth_entry(w->auth, NULL, ip), n);
}
