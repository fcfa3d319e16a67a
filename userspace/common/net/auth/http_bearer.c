/*
 * http_bearer.c - see http_bearer.h.
 */
#include "net/auth/http_bearer.h"

#include <assert.h>
#include <string.h>
#include <strings.h>

#define SCHEME "Bearer "

struct http_text http_bearer_token(const struct http_request *r)
{
    const struct http_text value = http_header(r, HEADER_AUTHORIZATION);
    const size_t scheme = strlen(SCHEME);

    /* Gateways also take a JSON Web Token without a scheme. Its header begins with {". */
    if (value.bytes > scheme && memcmp(value.at, "eyJ", 3) == 0)
        return value;
    if (value.bytes <= scheme || strncasecmp(value.at, SCHEME, scheme) != 0)
        return (struct http_text){ "", 0 };
    return (struct http_text){ value.at + scheme, value.bytes - scheme };
}

unsigned http_bearer_status(enum auth_verdict verdict, struct http_text token,
                            const char **ret_error)
{
    switch (verdict) {
    case AUTH_GOOD:
    case AUTH_ANYBODY:
        return 0;
    case AUTH_LATER:
        *ret_error = "this node does not have the key of this token's issuer yet: try again";
        return 503;
    case AUTH_ELSEWHERE:
        *ret_error = AUTH_NO_MEMBER;
        return 503;
    case AUTH_EXPIRED:
        *ret_error = "this token has expired";
        return 401;
    case AUTH_REFUSED:
        *ret_error = token.bytes > 0 ? "this token is not accepted"
                                     : "this needs a token: Authorization: Bearer TOKEN";
        return 401;
    }
    assert(!"a verdict");
    return 401;
}
