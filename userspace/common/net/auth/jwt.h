/*
 * jwt.h - verifies a JSON Web Token: who signed it, for whom, until when, and what it permits.
 *
 * A token is a signed one in compact form (RFC 7515, 7519), as an `Authorization: Bearer` header
 * has it. The rules follow RFC 8725:
 *
 *   algorithm  the key's own (jwks.h). `none` and HMAC are none of a key's.
 *   header     of it only alg, kid and typ count. Keys in the token or behind an address that it
 *              names (jwk, jku, x5c, x5u) are not looked at. `crit` is refused, as no extension is
 *              known here; so are the types of tokens that are made for another purpose.
 *   signature  before anything in the claims is read.
 *   iss        the configured one. Google writes its own in two ways.
 *   aud        one of the configured ones. Cognito's access tokens have client_id in its place.
 *   exp        required. nbf and iat count where they are there. leeway_s is for clocks that
 *              differ.
 *   sub        required: the name of whoever shows the token, unless name_claim names another
 *              claim. An email address has to be verified.
 *   roles      words of the configured claims: texts with blanks between them, or lists. A role in
 *              the identities file limits them, and is the role of a token that has none.
 *
 * A token that somebody has copied is as good as the original until it expires: `jti` is not looked
 * at, since every request of one client has the same token.
 *
 * Thread:  any.
 * Memory:  some KB from OpenSSL and jansson during the call.
 * Limits:  JWT_BYTES_MAX; strict_json.h.
 */
#ifndef SLUICE_NET_AUTH_JWT_H
#define SLUICE_NET_AUTH_JWT_H

#include <stddef.h>
#include <stdint.h>

#include "config/config.h"
#include "net/auth/identities.h"
#include "net/auth/identity.h"
#include "net/auth/jwks.h"
#include "net/auth/token_fault.h"

#define JWT_BYTES_MAX 8192u

/* identities may be NULL. *ret is set only with TOKEN_GOOD. */
enum token_fault jwt_verify(const struct config_jwt *rules, const struct jwks *keys,
                            const struct identities *identities, const char *token, size_t bytes,
                            int64_t now_s, struct identity *ret);

/* The roles that a verified token has with these identities. */
unsigned jwt_roles(const struct config_jwt *rules, const struct identities *identities,
                   const struct identity *who);

/* Has the text the form of such a token: three parts with dots between them? */
bool jwt_looks_like_one(const char *token, size_t bytes);

#endif
