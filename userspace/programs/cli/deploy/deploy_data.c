/*
 * deploy_data.c - finds out whose data a host has, when its configuration does not say; see
 * deploy.h. A folder does not know its cluster's id, so its secrets have to recognise the data.
 */
#include <stdlib.h>
#include <string.h>

#include "cli/deploy/deploy.h"
#include "cluster/copy/log_keys.h"
#include "cluster/copy/log_owner.h"
#include "net/auth/grants.h"

static bool is_of_node(const char *log, const struct config *config)
{
    struct node_state s;

    return log_owner_read(log, &s) == 0 && s.node == config->node.id &&
           s.region == config->node.region;
}

/* Did the node that wrote the data accept one of these identities' tokens? */
static bool knows_a_token(const char *dir, const char *identities)
{
    char error[IDENTITIES_ERROR_BYTES];
    struct grant_set *held = NULL;
    struct identities *all = NULL;
    bool knows = false;

    if (grants_load(dir, NULL, &held) == 0 &&
        identities_parse(&all, "", identities, strlen(identities), error) == 0) {
        for (const struct identity_entry *e = all->at; e < all->at + all->n; e++) {
            knows |= e->has_token && grants_roles(held, grants_holder_of_token(e->token)) != 0;
            knows |= e->has_previous_token &&
                     grants_roles(held, grants_holder_of_token(e->previous_token)) != 0;
        }
    }
    identities_free(all);
    free(held);
    return knows;
}

struct opening {
    struct keyring *ring;
    unsigned opened;
};

static int open_file(void *arg, const struct cipher_key *key, const char *file, uint64_t last)
{
    char error[KEYRING_ERROR_BYTES];
    struct opening *o = arg;
    struct cipher c;
    int e;

    if (key->id[0] == '\0')
        return 0;
    e = cipher_init(&c, o->ring, key, file, error);
    cipher_fini(&c);
    o->opened += e == 0;
    return e == -ENOKEY ? e : 0;
}

enum deploy_owner deploy_data_owner(const char *dir, const struct config *config,
                                    const char *identities, struct keyring *ring)
{
    const char *log = DEPLOY_PATH("%s/log", dir);
    struct opening o = { .ring = ring };
    int e;

    if (!is_of_node(log, config))
        return DEPLOY_OTHER_NODE;
    e = log_keys_each(log, open_file, &o);
    if (e == -ENOKEY)
        return DEPLOY_OTHER_KEYS;
    return e == 0 && (o.opened > 0 || knows_a_token(dir, identities)) ? DEPLOY_OWN
                                                                      : DEPLOY_UNKNOWN_CLUSTER;
}
