/*
 * auth.h - who is this client, and what may it do?
 *
 *   client shows               name           roles
 *   -------------------------  -------------  ----------------------------------------------------
 *   certificate                its name       its role; a node's may send and read
 *   JSON Web Token, or one     its subject    its own; with a certificate, what both permit
 *   of auth.identities_file
 *   ingest.tcp.tokens_file     -              sends; with a certificate, that one's role
 *   nothing                    -              sends; on this machine it also reads and loads
 *                                             history, and is an admin if the node has no token,
 *                                             identity or TLS
 *
 * A client without a certificate needs a token if the node has any tokens or identities, or if it
 * comes over TLS, unless auth.anonymous_networks lists its address. With a tokens_file, so does a
 * client with a certificate. A token that is shown without need has to be good, too. Without
 * auth.local_access, being on this machine permits nothing.
 *
 * auth.identities_file can limit certificates to its names and their roles. A role that another
 * member has removed from its own files is refused, even if ours grant it (removals.h).
 *
 * A proxy on this machine makes all its clients local. So once the node has any token, identity or
 * TLS, a request that says it was forwarded counts as one from an unknown machine. With TLS alone,
 * it needs a certificate, unless http.insecure lets everybody in.
 *
 * Each thread that asks has a view of its own. It holds the files in use, so asking takes no lock,
 * and the last good tokens by the SHA-256 of all their bytes, so a client that shows one with every
 * request costs a hash. A view forgets its tokens when a file changes, and auth_holds() then asks
 * again for the clients that are connected.
 *
 * Thread:  auth_refresh() one at a time; a view belongs to one thread.
 * Memory:  a view has some 300 KB. A good token that is known allocates nothing.
 * Limits:  JWT_BYTES_MAX.
 * Errors:  a sentence without a full stop. Files that are refused change nothing.
 */
#ifndef SLUICE_NET_AUTH_AUTH_H
#define SLUICE_NET_AUTH_AUTH_H

#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>

#include "base/watch.h"
#include "config/config.h"
#include "net/auth/identities.h"
#include "net/auth/identity.h"
#include "net/auth/token_fault.h"

/* For a client whose connection ends. It may have got a new token or certificate meanwhile. */
#define AUTH_ENDED "the token has expired, or the client's rights were withdrawn: connect again"

#define AUTH_UNLISTED "the identities of the cluster do not give this certificate its role"

#define AUTH_NO_MEMBER "this node was removed from its cluster: ask another node"

#define AUTH_ERROR_BYTES 768u
#define AUTH_SIGNATURE_S 300 /* the time of a signature may differ so much from ours */

struct auth;
struct auth_view;
struct certificate;

/* The files: ingest.tcp.tokens_file, auth.jwt.keys and auth.identities_file. */
enum auth_file {
    AUTH_TOKENS,
    AUTH_KEYS,
    AUTH_IDENTITIES,
    AUTH_FILES,
    AUTH_REMOVED = AUTH_FILES, /* no file: the grants that any member has removed */
    AUTH_PARTS,
};

enum auth_verdict {
    AUTH_GOOD,
    AUTH_ANYBODY, /* nothing was asked of it */
    AUTH_REFUSED,
    AUTH_EXPIRED,   /* a token that was good once */
    AUTH_LATER,     /* the issuer's keys are missing, or being asked for: to be shown again */
    AUTH_ELSEWHERE, /* this node is no member any more, so it cannot know what was revoked */
};

struct auth_client {
    const struct certificate *certificate; /* tls_peer(), also that of a stranger; NULL: no TLS */
    struct in6_addr ip;                    /* IPv4 as a mapped address */
    bool is_forwarded, needs_proof;        /* auth_client_forwarded() */
    bool is_guarded, closes_local;         /* auth_client_at() */
    bool is_listed;                        /* in auth.anonymous_networks */
};

/* Does the configuration name any tokens or identities? */
bool auth_is_configured(const struct config *config);

/* The client, whose ip is set, has come to a node with this configuration. */
void auth_client_at(struct auth_client *client, const struct config *config);

/* The client's request has a forwarding header. */
void auth_client_forwarded(struct auth_client *client, const struct config *config);

/* Reads the files. *ret is NULL if the configuration names none. */
int auth_open(struct auth **ret, const struct config *config, char error[AUTH_ERROR_BYTES]);
/* If the issuer's keys have an address: starts to ask it. */
int auth_start(struct auth *a);
void auth_close(struct auth *a);
/* Returns 1 if a new file is in use, 0 if there is none, or an error. Reads from the disk. */
int auth_refresh(struct auth *a, enum auth_file file, enum watch_when when,
                 char error[AUTH_ERROR_BYTES]);
/* A node that has left its cluster learns of no revocations, so it accepts no token or certificate.
 * Returns whether that has changed. Any thread. */
bool auth_set_left(struct auth *a, bool has_left);
/* Returns the path of the file, or "" if the configuration names none. */
const char *auth_path(const struct config *c, enum auth_file file);

/* Writes a sentence if the file in use has ignored tokens or was emptied, and otherwise "". */
void auth_notice(struct auth *a, enum auth_file file, char ret[AUTH_ERROR_BYTES]);

/* Reads the file as auth_open() does, and keeps nothing. Returns a negative errno with a sentence,
 * or 0 with the text of auth_notice(). */
int auth_check(const struct config *config, enum auth_file file, char sentence[AUTH_ERROR_BYTES]);

/* *ret is NULL if a is. 0 or -ENOMEM. */
int auth_view_open(struct auth_view **ret, struct auth *a);
void auth_view_close(struct auth_view *v);
/* Takes over changes. The result of auth_identities() is gone then. */
void auth_renew(struct auth_view *v);

/* v may be NULL, like token if bytes is 0. *ret is set with AUTH_GOOD and AUTH_ANYBODY, and
 * *ret_fault with the other verdicts but AUTH_ELSEWHERE. */
enum auth_verdict auth_identify(struct auth_view *v, const struct auth_client *client,
                                const void *token, size_t bytes, uint64_t now_unix_ns,
                                struct identity *ret, enum token_fault *ret_fault);

/* For a client that stays connected: do its token and its certificate still give it its name and
 * all these roles, by the files that the view has? Their expiry is left to the caller. Costs a
 * comparison unless a file has changed. v may be NULL. */
bool auth_holds(const struct auth_view *v, struct identity *who, unsigned roles);

/* As auth_set_left() has said. v may be NULL. */
bool auth_has_left(const struct auth_view *v);

/* Has the holder of this certificate all that its role permits? v may be NULL. */
bool auth_accepts_certificate(const struct auth_view *v, const struct certificate *c);

/* As auth_identify() for a signed request, by the access keys of auth.identities_file.
 * Returns TOKEN_GOOD, TOKEN_UNKNOWN_KEY, TOKEN_BAD_SIGNATURE, TOKEN_EXPIRED or TOKEN_TOO_EARLY.
 * With the last two, *ret has a name, but no role. */
enum token_fault auth_identify_signed(const struct auth_view *v, const struct auth_client *client,
                                      const struct sigv4_received *s, const void *body,
                                      size_t bytes, uint64_t now_unix_ns, struct identity *ret);

/* NULL: there is no such file. */
struct identities *auth_identities(const struct auth_view *v);
/* The entry for somebody by name or, without one, by address. who NULL: a datagram's sender. */
uint32_t auth_entry(const struct auth_view *v, const struct identity *who,
                    const struct in6_addr *ip);
/* Grows with each change, after which entries have other numbers. */
uint32_t auth_version(const struct auth_view *v);

#endif
