/*
 * identity.h - who somebody is, and what that permits.
 *
 * The name is that of a client's certificate, the subject of a JSON Web Token, or the name that
 * auth.identities_file gives to a token of its own.
 */
#ifndef SLUICE_NET_AUTH_IDENTITY_H
#define SLUICE_NET_AUTH_IDENTITY_H

#include <stdint.h>

#define IDENTITY_NAME_BYTES 256u /* with the terminator; a subject of OpenID has up to 255 */

enum identity_role {
    ROLE_PRODUCER = 1, /* may send events */
    ROLE_READER = 2,   /* may read them */
    ROLE_ADMIN = 4,    /* may administer */
    ROLE_ALL = 7,      /* what an admin has */
    ROLE_MONITOR = 8,  /* may read the metrics, as a reader may, too */
    ROLE_ANY = 15,
};

/* Enough of a client's certificate to check it again when the files have changed. */
struct identity_certificate {
    unsigned roles; /* 0: it has shown none */
    bool is_node;
    uint64_t key_mark;
    char name[65];
};

/* What is kept of a token, to ask for it again when the files have changed. */
struct identity_proof {
    enum { SHOWN_NO_TOKEN, SHOWN_OWN_TOKEN, SHOWN_JWT } kind;
    uint8_t digest[32]; /* SHA-256 of our own token, or of the key that has signed the other */
    unsigned claimed;   /* the roles in the claims of a JSON Web Token */
    bool is_notice;     /* such a token gets no role that it does not claim */
    unsigned limit;     /* the roles that a certificate leaves to it; 0: it gives none */
    uint32_t version;   /* auth_version() of the last check */
};

struct identity {
    unsigned roles;    /* enum identity_role, or-ed */
    bool is_forwarded; /* by a proxy, so that its address is not that of the connection */
    bool is_local;     /* it has its roles because it runs on this machine */
    struct identity_proof proof;
    struct identity_certificate certificate;
    int64_t until_s; /* Unix time from which on it does not count any more; INT64_MAX: none */
    char name[IDENTITY_NAME_BYTES]; /* "": it has none */
};

#endif
