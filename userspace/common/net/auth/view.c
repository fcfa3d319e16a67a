/*
 * view.c - what one thread knows of the files behind auth.h, and whom it finds by that.
 */
#include <assert.h>
#include <errno.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "net/auth/auth_internal.h"
#include "net/auth/grants.h"
#include "net/auth/issuer.h"
#include "net/auth/jwt.h"
#include "net/auth/tokens.h"
#include "net/tls/certificate.h"

#define SEEN_WAYS 4u
#define SEEN_MAX  1024u

static_assert((SEEN_MAX & (SEEN_MAX - 1)) == 0 && SEEN_MAX % SEEN_WAYS == 0, "whole sets");
static_assert(sizeof((struct identity_proof *)0)->digest == TOKEN_DIGEST_BYTES, "it is copied");
static_assert(CERTIFICATE_NAME_BYTES <= IDENTITY_NAME_BYTES, "a certificate's name fits");
static_assert(sizeof((struct identity_certificate *)0)->name == CERTIFICATE_NAME_BYTES,
              "it is copied");

/* A good token that was shown before. */
struct seen {
    uint8_t digest[TOKEN_DIGEST_BYTES];
    struct identity who; /* until_s 0: free; roles 0: it is of tokens_file, and says nothing */
};

struct auth_view {
    struct auth *auth;
    uint32_t version;
    bool has_left;
    struct auth_part *part[AUTH_PARTS];
    EVP_MD_CTX *hash;
    EVP_MD *sha256;
    struct seen seen[SEEN_MAX];
};

int auth_view_open(struct auth_view **ret, struct auth *a)
{
    struct auth_view *v;

    *ret = NULL;
    if (a == NULL)
        return 0;
    v = calloc(1, sizeof *v);
    if (v != NULL) {
        v->auth = a;
        v->hash = EVP_MD_CTX_new();
        v->sha256 = EVP_MD_fetch(NULL, "SHA256", NULL);
    }
    if (v == NULL || v->hash == NULL || v->sha256 == NULL) {
        auth_view_close(v);
        return -ENOMEM;
    }
    auth_renew(v);
    *ret = v;
    return 0;
}

void auth_view_close(struct auth_view *v)
{
    if (v == NULL)
        return;
    for (unsigned i = 0; i < AUTH_PARTS; i++)
        auth_part_drop(v->part[i]);
    EVP_MD_CTX_free(v->hash);
    EVP_MD_free(v->sha256);
    free(v);
}

void auth_renew(struct auth_view *v)
{
    struct auth_part *old[AUTH_PARTS];

    if (atomic_load_explicit(&v->auth->version, memory_order_relaxed) == v->version)
        return;
    memcpy(old, v->part, sizeof old);
    pthread_mutex_lock(&v->auth->lock);
    v->version = atomic_load(&v->auth->version);
    v->has_left = v->auth->has_left;
    for (unsigned i = 0; i < AUTH_PARTS; i++) {
        v->part[i] = v->auth->part[i];
        if (v->part[i] != NULL)
            atomic_fetch_add(&v->part[i]->users, 1);
    }
    pthread_mutex_unlock(&v->auth->lock);
    for (unsigned i = 0; i < AUTH_PARTS; i++)
        auth_part_drop(old[i]);
    memset(v->seen, 0, sizeof v->seen);
}

static void *part_of(const struct auth_view *v, enum auth_file file)
{
    return v->part[file] != NULL ? v->part[file]->it : NULL;
}

struct identities *auth_identities(const struct auth_view *v)
{
    return part_of(v, AUTH_IDENTITIES);
}

uint32_t auth_version(const struct auth_view *v) { return v->version; }

bool auth_has_left(const struct auth_view *v) { return v != NULL && v->has_left; }

/* The clients of a proxy on this machine are somewhere in 0.0.0.0/0 or ::/0, and not local. */
static const struct in6_addr *address_behind_proxy(const struct in6_addr *proxy)
{
    static const struct in6_addr any4 = { .s6_addr = { [10] = 0xff, 0xff } };

    if (!config_address_is_loopback(proxy))
        return proxy;
    return IN6_IS_ADDR_V4MAPPED(proxy) ? &any4 : &in6addr_any;
}

uint32_t auth_entry(const struct auth_view *v, const struct identity *who,
                    const struct in6_addr *ip)
{
    const struct identities *i = auth_identities(v);
    uint32_t e;

    if (i == NULL)
        return IDENTITY_NONE;
    if (who != NULL && who->is_forwarded)
        ip = address_behind_proxy(ip);
    e = who != NULL && who->name[0] != '\0' ? identities_find(i, who->name)
                                            : identities_find_network(i, ip);
    return e != IDENTITY_NONE ? e : i->others;
}

/* --- tokens ---------------------------------------------------------------------------------- */

static bool digest(struct auth_view *v, const void *token, size_t bytes,
                   uint8_t ret[TOKEN_DIGEST_BYTES])
{
    return EVP_DigestInit_ex2(v->hash, v->sha256, NULL) == 1 &&
           EVP_DigestUpdate(v->hash, token, bytes) == 1 &&
           EVP_DigestFinal_ex(v->hash, ret, NULL) == 1;
}

/* Returns the place of this token: with it, or the free one, or the one that ends first. */
static struct seen *place_of(struct auth_view *v, const uint8_t d[TOKEN_DIGEST_BYTES])
{
    struct seen *set, *oldest;
    uint32_t hash;

    memcpy(&hash, d, sizeof hash);
    set = &v->seen[hash & (SEEN_MAX - SEEN_WAYS)];
    oldest = set;
    for (unsigned i = 0; i < SEEN_WAYS; i++) {
        if (set[i].who.until_s != 0 && memcmp(set[i].digest, d, TOKEN_DIGEST_BYTES) == 0)
            return &set[i];
        if (set[i].who.until_s < oldest->who.until_s)
            oldest = &set[i];
    }
    return oldest;
}

/* Returns the roles of a holder that no other member has removed. */
static unsigned not_removed(const struct auth_view *v, uint64_t holder, unsigned roles)
{
    const struct grant_set *removed = part_of(v, AUTH_REMOVED);

    return removed != NULL ? roles & ~grants_roles(removed, holder) : roles;
}

/* The same for a JSON Web Token, of which only a role from the file can be removed. */
static unsigned jwt_roles_left(const struct auth_view *v, const struct identity *who)
{
    const unsigned roles = jwt_roles(&v->auth->config->auth.jwt, auth_identities(v), who);

    return identities_jwt_role(auth_identities(v), who->name) != 0
               ? not_removed(v, grants_holder_of_name(who->name), roles)
               : roles;
}

/* Is it in one of our own files, and not removed? */
static bool is_own(const struct auth_view *v, const uint8_t d[TOKEN_DIGEST_BYTES],
                   struct identity *ret)
{
    const struct token_list *tokens = part_of(v, AUTH_TOKENS);
    const struct identities *i = auth_identities(v);
    const uint32_t e = i != NULL ? identities_find_token(i, d) : IDENTITY_NONE;

    *ret = (struct identity){ .until_s = INT64_MAX, .proof.kind = SHOWN_OWN_TOKEN };
    memcpy(ret->proof.digest, d, sizeof ret->proof.digest);
    if (e == IDENTITY_NONE)
        return tokens != NULL && token_list_has(tokens, d) &&
               not_removed(v, grants_holder_of_token(d), ROLE_PRODUCER) != 0;
    ret->roles = not_removed(v, grants_holder_of_token(d), i->at[e].role);
    memcpy(ret->name, i->at[e].name, sizeof ret->name);
    return ret->roles != 0;
}

static bool takes_jwt(const struct auth_view *v)
{
    return v->auth->config->auth.jwt.issuer[0] != '\0';
}

static enum auth_verdict check_jwt(struct auth_view *v, const char *token, size_t bytes,
                                   int64_t now_s, struct identity *ret, enum token_fault *ret_fault)
{
    const struct jwks *keys = part_of(v, AUTH_KEYS);

    *ret_fault = keys == NULL ? TOKEN_NO_KEYS
                              : jwt_verify(&v->auth->config->auth.jwt, keys, auth_identities(v),
                                           token, bytes, now_s, ret);
    if (*ret_fault == TOKEN_GOOD) {
        ret->roles = jwt_roles_left(v, ret);
        *ret_fault = ret->roles != 0 ? TOKEN_GOOD : TOKEN_NO_ROLE;
    }
    if (*ret_fault == TOKEN_GOOD)
        return AUTH_GOOD;
    if ((*ret_fault == TOKEN_NO_KEYS || *ret_fault == TOKEN_UNKNOWN_KEY) &&
        v->auth->issuer != NULL && issuer_want(v->auth->issuer))
        return AUTH_LATER;
    if (*ret_fault == TOKEN_NO_KEYS) /* the token may be good, so its holder must not give up */
        return AUTH_LATER;
    return *ret_fault == TOKEN_EXPIRED ? AUTH_EXPIRED : AUTH_REFUSED;
}

static enum auth_verdict check(struct auth_view *v, const void *token, size_t bytes,
                               uint64_t now_unix_ns, struct identity *ret,
                               enum token_fault *ret_fault)
{
    const int64_t now_s = (int64_t)(now_unix_ns / NS_PER_S);
    uint8_t d[TOKEN_DIGEST_BYTES];
    struct seen *s;

    *ret_fault = bytes == 0              ? TOKEN_MISSING
                 : bytes > JWT_BYTES_MAX ? TOKEN_TOO_LONG
                                         : TOKEN_UNKNOWN;
    if (bytes == 0 || bytes > JWT_BYTES_MAX || !digest(v, token, bytes, d))
        return AUTH_REFUSED;
    s = place_of(v, d);
    if (s->who.until_s > now_s && memcmp(s->digest, d, sizeof d) == 0) {
        *ret = s->who;
        return AUTH_GOOD;
    }
    if (!is_own(v, d, ret)) {
        enum auth_verdict verdict = AUTH_REFUSED;

        if (takes_jwt(v) && jwt_looks_like_one(token, bytes))
            verdict = check_jwt(v, token, bytes, now_s, ret, ret_fault);
        if (verdict != AUTH_GOOD)
            return verdict;
    }
    memcpy(s->digest, d, sizeof d);
    s->who = *ret;
    return AUTH_GOOD;
}

/* --- clients --------------------------------------------------------------------------------- */

static unsigned roles_of(enum certificate_role role)
{
    return role == CERTIFICATE_ADMIN      ? ROLE_ALL
           : role == CERTIFICATE_NODE     ? ROLE_PRODUCER | ROLE_READER
           : role == CERTIFICATE_PRODUCER ? ROLE_PRODUCER
           : role == CERTIFICATE_READER   ? ROLE_READER
                                          : 0;
}

static struct identity_certificate kept_of(const struct certificate *c)
{
    struct identity_certificate kept = { .roles = roles_of(c->role),
                                         .is_node = c->role == CERTIFICATE_NODE,
                                         .key_mark = c->key_mark };

    memcpy(kept.name, c->name, sizeof kept.name);
    return kept;
}

/* The roles that a certificate has now. v may be NULL. */
static unsigned certificate_roles(const struct auth_view *v, const struct identity_certificate *c)
{
    const struct identities *i = v != NULL ? auth_identities(v) : NULL;
    const unsigned roles = identities_certificate_roles(i, c);
    const struct grant_set *removed = v != NULL ? part_of(v, AUTH_REMOVED) : NULL;

    if (removed == NULL || removed->n == 0)
        return roles;
    if (grants_has(removed, grants_ban_of_key(c->key_mark)))
        return 0;
    if ((i != NULL && i->is_closed) || grants_has(removed, GRANT_BAN_UNLISTED))
        return not_removed(v, grants_holder_of_name(c->name), roles);
    return roles;
}

/* The most that a token may give to a client with this certificate, or without one. */
static unsigned certificate_limit(const struct auth_view *v, const struct identity_certificate *c)
{
    const unsigned roles = c->roles != 0 ? certificate_roles(v, c) : ROLE_ANY;

    return (roles & ROLE_READER) != 0 ? roles | ROLE_MONITOR : roles;
}

bool auth_accepts_certificate(const struct auth_view *v, const struct certificate *c)
{
    const struct identity_certificate kept = kept_of(c);

    return (certificate_limit(v, &kept) & kept.roles) == kept.roles;
}

static bool has_certificate(const struct auth_client *c)
{
    return c->certificate != NULL && c->certificate->role != CERTIFICATE_ROLES;
}

static bool is_guarded(const struct config *config)
{
    return auth_is_configured(config) || config->tls.ca[0] != '\0';
}

void auth_client_at(struct auth_client *client, const struct config *config)
{
    client->is_guarded = is_guarded(config);
    client->closes_local = !config->auth.local_access;
    client->is_listed = config_networks_hold(&config->auth.anonymous_networks, &client->ip);
}

void auth_client_forwarded(struct auth_client *client, const struct config *config)
{
    client->is_forwarded = is_guarded(config);
    client->needs_proof = client->is_forwarded && !config->http.insecure;
    client->is_listed =
        config_networks_hold(&config->auth.anonymous_networks, address_behind_proxy(&client->ip));
}

/* Whoever it is without a token. */
static void without_token(const struct auth_view *v, const struct auth_client *c,
                          struct identity *ret)
{
    *ret = (struct identity){ .until_s = INT64_MAX, .is_forwarded = c->is_forwarded };
    if (has_certificate(c)) {
        ret->certificate = kept_of(c->certificate);
        ret->roles = certificate_roles(v, &ret->certificate);
        memcpy(ret->name, c->certificate->name, sizeof c->certificate->name);
    } else {
        ret->is_local = config_address_is_loopback(&c->ip) && !c->is_forwarded && !c->closes_local;
        ret->roles = !ret->is_local  ? ROLE_PRODUCER
                     : c->is_guarded ? ROLE_PRODUCER | ROLE_READER
                                     : ROLE_ALL;
    }
}

static bool needs_token(const struct auth_view *v, const struct auth_client *c)
{
    if (has_certificate(c))
        return v != NULL && part_of(v, AUTH_TOKENS) != NULL;
    if (c->closes_local && config_address_is_loopback(&c->ip))
        return true;
    return !c->is_listed && (v != NULL || c->certificate != NULL || c->needs_proof);
}

enum auth_verdict auth_identify(struct auth_view *v, const struct auth_client *client,
                                const void *token, size_t bytes, uint64_t now_unix_ns,
                                struct identity *ret, enum token_fault *ret_fault)
{
    const bool needed = needs_token(v, client);
    enum auth_verdict verdict;
    struct identity who, by_token;

    assert(bytes == 0 || token != NULL);
    if (auth_has_left(v) && (bytes > 0 || has_certificate(client)))
        return AUTH_ELSEWHERE;
    without_token(v, client, &who);
    if (!needed && (v == NULL || bytes == 0)) {
        *ret = who;
        return has_certificate(client) ? AUTH_GOOD : AUTH_ANYBODY;
    }
    if (v == NULL) {
        *ret_fault = TOKEN_MISSING;
        return AUTH_REFUSED;
    }
    verdict = check(v, token, bytes, now_unix_ns, &by_token, ret_fault);
    if (verdict != AUTH_GOOD)
        return verdict;
    by_token.proof.version = v->version;
    by_token.certificate = who.certificate;
    by_token.proof.limit = by_token.roles == 0 ? 0 : certificate_limit(v, &who.certificate);
    if (by_token.roles != 0) {
        who = by_token;
        who.roles &= who.proof.limit;
    } else if (who.is_local) { /* a shared token gives the same rights at every address */
        who.is_local = false;
        who.roles = ROLE_PRODUCER;
    }
    who.proof = by_token.proof;
    *ret = who;
    return AUTH_GOOD;
}

/* While the issuer cannot be reached, nothing says that it has withdrawn a key. */
static bool has_key(const struct auth_view *v, const struct identity_proof *p)
{
    const struct jwks *keys = part_of(v, AUTH_KEYS);

    for (unsigned i = 0; keys != NULL && i < keys->n; i++) {
        if (memcmp(keys->at[i].digest, p->digest, sizeof p->digest) == 0)
            return true;
    }
    return keys == NULL;
}

/* The roles that a client's token gives it now. */
static unsigned roles_now(const struct auth_view *v, const struct identity *who)
{
    const struct identity_proof *p = &who->proof;
    struct identity now;

    if (p->kind == SHOWN_NO_TOKEN)
        return who->roles;
    if (p->kind == SHOWN_JWT)
        return has_key(v, p) ? jwt_roles_left(v, who) & p->limit : 0;
    if (!is_own(v, p->digest, &now))
        return 0;
    if (p->limit == 0) /* it was in tokens_file, and must not have become somebody's */
        return now.roles == 0 ? who->roles : 0;
    return strcmp(now.name, who->name) == 0 ? now.roles & p->limit : 0;
}

bool auth_holds(const struct auth_view *v, struct identity *who, unsigned roles)
{
    if (auth_has_left(v) && (who->proof.kind != SHOWN_NO_TOKEN || who->certificate.roles != 0))
        return false;
    if (v != NULL && who->proof.version != v->version) {
        who->roles = roles_now(v, who) & certificate_limit(v, &who->certificate);
        who->proof.version = v->version;
    }
    return (who->roles & roles) == roles;
}

enum token_fault auth_identify_signed(const struct auth_view *v, const struct auth_client *client,
                                      const struct sigv4_received *s, const void *body,
                                      size_t bytes, uint64_t now_unix_ns, struct identity *ret)
{
    const struct identities *i = auth_identities(v);
    const uint32_t e = i != NULL ? identities_find_key(i, s->key_id) : IDENTITY_NONE;
    const int64_t age_s = (int64_t)(now_unix_ns / NS_PER_S) - s->time_s;
    const unsigned roles =
        e != IDENTITY_NONE ? not_removed(v, grants_holder_of_key(&i->at[e]), i->at[e].role) : 0;
    char hash[SIGV4_HASH_BYTES];

    if (roles == 0)
        return TOKEN_UNKNOWN_KEY;
    if (!sigv4_hash(body, bytes, hash) || !sigv4_verify(s, i->at[e].secret, hash))
        return TOKEN_BAD_SIGNATURE;
    *ret = (struct identity){ .until_s = INT64_MAX };
    memcpy(ret->name, i->at[e].name, sizeof ret->name);
    if (age_s > AUTH_SIGNATURE_S || age_s < -AUTH_SIGNATURE_S)
        return age_s > 0 ? TOKEN_EXPIRED : TOKEN_TOO_EARLY;
    if (has_certificate(client))
        ret->certificate = kept_of(client->certificate);
    ret->roles = roles & certificate_limit(v, &ret->certificate);
    return TOKEN_GOOD;
}
