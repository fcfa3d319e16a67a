/*
 * token_fault.c - see token_fault.h.
 */
#include "net/auth/token_fault.h"

#include <assert.h>
#include <stddef.h>

static const struct {
    const char *name, *text;
} faults[TOKEN_FAULTS] = {
    [TOKEN_GOOD] = { "good", "the token is valid" },
    [TOKEN_MISSING] = { "missing", "no token" },
    [TOKEN_UNKNOWN] = { "unknown", "a wrong token" },
    [TOKEN_TOO_LONG] = { "too_long", "the token is longer than 8 KiB" },
    [TOKEN_MALFORMED] = { "malformed", "this is no signed JSON Web Token" },
    [TOKEN_OTHER_TYPE] = { "other_type",
                           "the token is for another purpose, or has critical extensions" },
    [TOKEN_BAD_ALGORITHM] = { "bad_algorithm",
                              "the token's algorithm is not supported, or not that of its key" },
    [TOKEN_NO_KEYS] = { "no_keys", "the issuer's keys are not known" },
    [TOKEN_UNKNOWN_KEY] = { "unknown_key", "the token's key is not among the issuer's" },
    [TOKEN_BAD_SIGNATURE] = { "bad_signature", "the token's signature is wrong" },
    [TOKEN_BAD_CLAIMS] = { "bad_claims",
                           "the token lacks iss, sub, aud, exp or its name, or one is wrong" },
    [TOKEN_OTHER_ISSUER] = { "other_issuer", "the token is of another issuer" },
    [TOKEN_OTHER_AUDIENCE] = { "other_audience", "the token is for another audience" },
    [TOKEN_EXPIRED] = { "expired", "the token has expired" },
    [TOKEN_TOO_EARLY] = { "too_early", "the token is not valid yet" },
    [TOKEN_NO_ROLE] = { "no_role", "the token gives none of the roles producer, reader and admin" },
};

const char *token_fault_text(enum token_fault fault)
{
    assert(fault < TOKEN_FAULTS && faults[fault].text != NULL);
    return faults[fault].text;
}

const char *token_fault_name(enum token_fault fault)
{
    assert(fault < TOKEN_FAULTS && faults[fault].name != NULL);
    return faults[fault].name;
}
