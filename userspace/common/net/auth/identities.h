/*
 * identities.h - auth.identities_file: which sources a producer may write, and how fast.
 *
 *   feed-a:                              # a certificate's name, or a JSON Web Token's subject
 *     sources: [feed-a, "nyse-*"]        # it may write these alone, and nobody else may
 *     events_per_s: 50000
 *   replay:
 *     token: "a long random text"        # a token of its own, which gives a role
 *     previous_token: "an older text"    # also accepted, while the token is rotated
 *     role: admin                        # producer (if it is left out), reader, admin, monitor
 *   orders:                              # signs its PutEvents with this key
 *     access_key_id: AKIAORDERS
 *     secret_access_key: "a long random text"
 *   "104277": { role: reader }           # no token: the role of JSON Web Tokens of this name
 *   10.1.0.0/16: { sources: [floor] }    # senders without a name: datagrams, plain TCP
 *   "*":                                 # everybody else, together
 *     events_per_s: 1000
 *     certificates: refused              # only the names in this file may use a certificate
 *     revoked: [9f86d081884c7d65]        # nobody may use a certificate with one of these keys
 *
 * Whoever has a list may write what it holds. The others may write what is in no list. So a source
 * that is in somebody's list is protected from all others, and one that nobody claims is free.
 *
 * Thread:  any; but for the rates, which are atomic, it does not change once it is made.
 * Memory:  identities_parse() allocates; identities_free() frees.
 * Limits:  those of config/yaml.h, and below.
 * Errors:  `file:line:column: what is wrong`.
 */
#ifndef SLUICE_NET_AUTH_IDENTITIES_H
#define SLUICE_NET_AUTH_IDENTITIES_H

#include <netinet/in.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "config/config.h"
#include "net/auth/identity.h"
#include "net/auth/sigv4.h"
#include "net/auth/tokens.h"

#define IDENTITIES_MAX              2048u
#define IDENTITIES_SOURCE_BYTES     64u /* an event's source has no more */
#define IDENTITIES_KEY_ID_BYTES_MAX 128u
#define IDENTITIES_RATE_MAX         1000000000u
#define IDENTITIES_ERROR_BYTES      512u
#define IDENTITY_NONE               UINT32_MAX /* there is no entry for it */

struct identity_entry {
    char name[IDENTITY_NAME_BYTES]; /* or the network, as it is written */
    bool is_network, has_token, has_previous_token, has_sources;
    uint8_t token[TOKEN_DIGEST_BYTES], previous_token[TOKEN_DIGEST_BYTES];
    char key_id[IDENTITIES_KEY_ID_BYTES_MAX + 1]; /* "": it has no access key */
    char secret[SIGV4_SECRET_BYTES_MAX + 1];
    uint8_t secret_digest[TOKEN_DIGEST_BYTES];
    unsigned role;           /* of its token and key, or else of JSON Web Tokens; 0: none */
    uint64_t interval_ns;    /* between two events; 0: no limit */
    _Atomic uint64_t tat_ns; /* the rate's state: identities_take() */
};

static inline bool identity_has_secret(const struct identity_entry *e)
{
    return e->has_token || e->key_id[0] != '\0';
}

/* A source in the list of an entry. */
struct identity_source {
    uint32_t owner;
    uint8_t bytes;
    bool used, prefix; /* prefix: there was a `*` behind it */
    char text[IDENTITIES_SOURCE_BYTES];
};

struct identity_network {
    struct config_network network;
    uint32_t entry;
};

struct identities {
    uint32_t n, others;               /* others: the entry `*`, or IDENTITY_NONE */
    uint32_t networks;                /* of the entries */
    struct identity_network *network; /* the longest first, as each datagram's is looked up */
    struct identity_entry *at;        /* in the order of their names */
    struct identity_source *source;   /* a hash table */
    uint32_t source_mask;
    uint64_t prefixes; /* bit n: some prefix has n bytes, 0 to 63 */
    uint64_t seed;
    bool is_closed;    /* to the certificates of names without an entry */
    uint64_t *revoked; /* certificate_key_mark() of each */
    uint32_t revoked_n;
    struct short_tokens ignored;
    bool is_emptied; /* identities_emptied() */
    uint64_t digest; /* of what the file says, in whatever order and layout; never 0 */
};

int identities_parse(struct identities **ret, const char *file, const char *text, size_t bytes,
                     char error[IDENTITIES_ERROR_BYTES]);
/* After the file is emptied, the tokens, keys and roles of the previous contents are revoked, but
 * their limits stay, so that a truncated file gives nobody more rights. NULL without memory. */
struct identities *identities_emptied(const struct identities *before);
void identities_free(struct identities *i);

/* Each returns an entry's number, or IDENTITY_NONE. */
uint32_t identities_find(const struct identities *i, const char *name);
uint32_t identities_find_token(const struct identities *i,
                               const uint8_t digest[TOKEN_DIGEST_BYTES]);
uint32_t identities_find_key(const struct identities *i, struct http_text key_id);
uint32_t identities_find_network(const struct identities *i, const struct in6_addr *ip);

/* The role that the file gives to JSON Web Tokens of this name, or 0. i may be NULL. */
unsigned identities_jwt_role(const struct identities *i, const char *name);

/* Those roles of a certificate that the file leaves to it. i may be NULL. */
unsigned identities_certificate_roles(const struct identities *i,
                                      const struct identity_certificate *c);

/* May whoever has this entry send n events now (monotonic time)? If so, they count. */
bool identities_take(struct identities *i, uint32_t entry, uint32_t n, uint64_t now_ns);
/* May whoever has this entry write the source? */
bool identities_permit(const struct identities *i, uint32_t entry, const void *source,
                       size_t bytes);

#endif
