/*
 * http_cors.c - see http_cors.h.
 */
#include "net/http/http_cors.h"

#include <assert.h>
#include <stdio.h>

static_assert(CONFIG_TEXT_BYTES + 300 < HTTP_CORS_BYTES, "the lines fit");

/* The one of the configuration, so that no bytes of the request come back. NULL: there is none. */
static const char *find(const struct config_cors *c, struct http_text origin)
{
    assert(c->origins.n <= CONFIG_TEXTS_MAX);
    for (uint32_t i = 0; origin.at != NULL && i < c->origins.n; i++) {
        if (c->origins.at[i][0] == '*' || http_text_is(origin, c->origins.at[i]))
            return c->origins.at[i];
    }
    return NULL;
}

bool http_cors_allows(const struct config_cors *c, struct http_text origin)
{
    return find(c, origin) != NULL;
}

const char *http_cors_lines(const struct config_cors *c, struct http_text origin,
                            char ret[HTTP_CORS_BYTES])
{
    const char *allowed = find(c, origin);

    ret[0] = '\0';
    if (allowed != NULL)
        snprintf(ret, HTTP_CORS_BYTES,
                 "Access-Control-Allow-Origin: %s\r\nAccess-Control-Expose-Headers: Retry-After, "
                 "Sluice-Cut, Sluice-Fault, Sluice-Gaps, Sluice-Lag-Ms, Sluice-Lost, "
                 "Sluice-Resume-After, Sluice-Unknown-Count, Sluice-Unknown-Symbols, "
                 "Sluice-Warning, Sluice-Warnings\r\n"
                 "Vary: Origin\r\n",
                 allowed);
    else if (c->origins.n > 0) /* a cache must not give this answer to a page that is allowed */
        snprintf(ret, HTTP_CORS_BYTES, "Vary: Origin\r\n");
    return ret;
}

bool http_cors_is_preflight(const struct http_request *r)
{
    return r->method == METHOD_OPTIONS && http_header(r, HEADER_ORIGIN).at != NULL &&
           http_header(r, HEADER_ACCESS_CONTROL_REQUEST_METHOD).at != NULL;
}

const char *http_cors_preflight(const struct config_cors *c, struct http_text origin,
                                char ret[HTTP_CORS_BYTES])
{
    const char *allowed = find(c, origin);

    if (allowed == NULL)
        return http_cors_lines(c, origin, ret);
    snprintf(ret, HTTP_CORS_BYTES,
             "Access-Control-Allow-Origin: %s\r\nAccess-Control-Allow-Methods: GET, POST\r\n"
             "Access-Control-Allow-Headers: Authorization, Content-Type, Content-Encoding, "
             "Idempotency-Key, Last-Event-ID, Sluice-Durability, Traceparent, Tracestate, "
             "Baggage\r\n"
             "Access-Control-Max-Age: %u\r\nVary: Origin\r\n",
             allowed, c->age_s_max);
    return ret;
}
