/*
 * issuer.h - the keys of an issuer with an https address: fetched, kept fresh, and kept through an
 * outage.
 *
 * A thread of its own asks every five minutes. A token whose key is unknown makes it ask at once,
 * but not more often than every five seconds, as anybody can make up such a token.
 *
 * While the address does not answer, the last keys stay in use for auth.jwt.keys_s_max. They are
 * also saved in the data directory, so a node that starts meanwhile has them. The file is a key set
 * like the issuer's, with two members more: its address, and the time.
 *
 * Thread:  issuer_want() any; take() is called on the issuer's thread and in issuer_start().
 * Memory:  JWKS_BYTES_MAX.
 * Errors:  reported, once for each other sentence and hour.
 */
#ifndef SLUICE_NET_AUTH_ISSUER_H
#define SLUICE_NET_AUTH_ISSUER_H

#include "config/config.h"
#include "net/auth/jwks.h"

/* Are the keys behind an address, and not in a file? */
bool issuer_has_address(const struct config_jwt *c);

struct issuer;

struct issuer_config {
    const struct config_jwt *jwt;
    const char *dir; /* for the saved keys */
    /* Gives new keys; NULL: the old ones are too old. */
    void (*take)(void *arg, struct jwks *keys);
    void *arg;
};

/* Takes the saved keys, if there are any, and starts the thread. 0 or a negative errno. */
int issuer_start(struct issuer **ret, const struct issuer_config *config);
void issuer_stop(struct issuer *i);

/* A token's key is unknown. Is the address being asked because of that, so that the token may be
 * known soon? */
bool issuer_want(struct issuer *i);
/* While the last request has failed: the Unix time when the keys end, or have ended. Otherwise 0.
 * Any thread. */
int64_t issuer_keys_until_s(const struct issuer *i);

#endif
