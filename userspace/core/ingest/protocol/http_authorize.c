/*
 * http_authorize.c - see http_authorize.h.
 *
 * Tokens and certificates count as for frames: sender.c.
 *
 * Where neither is asked for, everybody on this machine may send. A web page in a browser on this
 * machine must not: the Host of its requests is a name of its own, also if that name leads to
 * 127.0.0.1.
 */
#include "ingest/protocol/http_authorize.h"

#include "ingest/core/core.h"
#include "ingest/protocol/http_refused.h"
#include "ingest/transport/sender.h"
#include "net/auth/http_bearer.h"
#include "net/http/http_host.h"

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
    if (verdict == AUTH_ANYBODY && !http_host_is_own(http_header(r, HEADER_HOST)) &&
        config_address_is_loopback(&w->config->http.listen.ip)) {
        *ret_error = "without tokens and TLS, the URL has to name localhost or an address";
        http_refused(w, c, 403, *ret_error);
        return 403;
    }
    return 0;
}
