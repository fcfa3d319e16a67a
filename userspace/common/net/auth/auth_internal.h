/*
 * auth_internal.h - what auth.c (the files) and view.c (the threads that ask) share.
 */
#ifndef SLUICE_NET_AUTH_AUTH_INTERNAL_H
#define SLUICE_NET_AUTH_AUTH_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "net/auth/auth.h"

/* What was made of one file. It does not change; the last user frees it. */
struct auth_part {
    _Atomic uint32_t users;
    enum auth_file file;
    void *it; /* struct token_list, jwks, identities or grant_set */
};

struct auth {
    const struct config *config;
    struct watch watch[AUTH_FILES]; /* n is 0: there is no such file */
    struct issuer *issuer;          /* NULL: the keys are in a file, or there are none */
    struct removals *removals;      /* NULL: no other members, or neither tokens nor identities */
    _Atomic uint32_t version;       /* grows with each change */
    pthread_mutex_t lock;
    struct auth_part *part[AUTH_PARTS]; /* with the lock; NULL: there is none */
    bool has_left;                      /* with the lock: auth_set_left() */
};

void auth_part_drop(struct auth_part *p);
/* Takes `it`; NULL: there is none any more. Without memory, the old one stays. */
int auth_part_take(struct auth *a, enum auth_file file, void *it);

/* removals.c. Reads the file `grants`, after the other files. 0 or -ENOMEM. */
int removals_open(struct auth *a);
void removals_close(struct removals *r);

#endif
