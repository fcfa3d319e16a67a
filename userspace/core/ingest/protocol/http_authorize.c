/*
 * http_authorize.c - see http_authorize.h.
 *
 * Tokens and certificates count as for frames: sender.c.
 *
 * A web page must not send events just because its browser can reach the node, or has a
 * certificate. A browser adds Origin to every POST, so without a token that origin has to be in
 * http.cors.origins. The Host of a page's requests is a name of its own, also if that name leads to
 * 127.0.0.1.
 */
#include "ingest/protocol/http_authorize.h"

#include "ingest/core/core.h"
#include "ingest/protocol/http_refused.h"
#include "ingest/transport/sender.h"
#include "net/auth/http_bearer.h"
#include "net/http/http_cors.h"
#include "net/http/http_host.h"

/* Returns a sentence if the request may come from a web page that nobody has allowed, or NULL. */
static const char *page_refusal(const struct config_http *http, const struct identity *who,
                                enum auth_verdict verdict, const struct http_request *r)
{
    const struct http_text origin = http_header(r, HEADER_ORIGIN);

    if (verdict == AUTH_ANYBODY && !http_host_is_own(http_header(r, HEADER_HOST)) &&
        config_address_is_loopback(&http->listen.ip))
        return "without tokens and TLS, the URL has to name localhost or an address";
    if (who->proof.kind == SHOWN_NO_TOKEN && origin.at != NULL &&
        !http_cors_allows(&http->cors, origin))
        return "http.cors.origins does not list the origin of this web page";
    return NULL;
}

unsigned http_authorize(struct worker *w, struct connection *c, const struct http_request *r,
                        const char **ret_error)
{
    const struct http_text token = http_bearer_token(r);
    const enum auth_verdict verdict =
        sender_identify_request(w, c, (const uint8_t *)token.at, token.bytes, r->is_forwarded);
    const unsigned status = http_bearer_status(verdict, token, ret_error);

    if (status != 0)
        return status;
    if (!sender_has_role(w, c, ROLE_PRODUCER)) {
        *ret_error = "the role in this certificate or token may not send events";
        return 403;
    }
    *ret_error = page_refusal(&w->config->http, &c->who, verdict, r);
    if (*ret_error == NULL)
        return 0;
    http_refused(w, c, 403, *ret_error);
    return 403;
}
