/*
 * token_fault.h - why a token is refused. Each reason is counted, and said in the node's log.
 *
 * The client hears only whether the token has expired, because the rest would help to forge one.
 */
#ifndef SLUICE_NET_AUTH_TOKEN_FAULT_H
#define SLUICE_NET_AUTH_TOKEN_FAULT_H

/* Counted in struct ledger by their numbers: new ones come last. */
enum token_fault {
    TOKEN_GOOD,
    TOKEN_MISSING,
    TOKEN_UNKNOWN, /* in no file of ours, and no JSON Web Token; the others are about those */
    TOKEN_TOO_LONG,
    TOKEN_MALFORMED,     /* three parts of base64url, of which the first two are JSON objects */
    TOKEN_OTHER_TYPE,    /* its header has crit, or a typ for another purpose */
    TOKEN_BAD_ALGORITHM, /* one that we don't know, or not its key's */
    TOKEN_NO_KEYS,       /* the issuer's are not known yet, or too old */
    TOKEN_UNKNOWN_KEY,
    TOKEN_BAD_SIGNATURE,
    TOKEN_BAD_CLAIMS, /* one that is needed is missing, or of the wrong type */
    TOKEN_OTHER_ISSUER,
    TOKEN_OTHER_AUDIENCE,
    TOKEN_EXPIRED,
    TOKEN_TOO_EARLY,
    TOKEN_NO_ROLE,
    TOKEN_FAULTS,
};

/* For the log: "the token has expired". */
const char *token_fault_text(enum token_fault fault);
/* For counters: "expired". */
const char *token_fault_name(enum token_fault fault);

#endif
