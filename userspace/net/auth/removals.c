/*
 * removals.c - see removals.h.
 */
#include "net/auth/removals.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/report.h"
#include "net/auth/auth_internal.h"
#include "net/auth/grants.h"
#include "net/auth/issuer.h"

struct removals {
    struct grant_changes changes;
    struct grant_set *held; /* by the files, when they were last looked at; NULL: not known */
    uint32_t version;       /* of the struct auth then; 0: another look is due */
    bool is_saved;
    bool has_looked;           /* at the files, since the start */
    struct grant_changes told; /* the rest is for the cluster thread, with the auth's lock */
    uint64_t digest;
    uint64_t held_digest;
    bool is_outdated;
};

static const void *part_of(const struct auth *a, enum auth_file file)
{
    return a->part[file] != NULL ? a->part[file]->it : NULL;
}

int removals_open(struct auth *a)
{
    struct removals *r = a->removals = calloc(1, sizeof *r);
    const int e = r != NULL ? grants_load(a->config->data.dir, &r->changes, &r->held) : -ENOMEM;

    if (r == NULL || e == -ENOMEM)
        return -ENOMEM;
    if (e < 0 && e != -ENOENT)
        report_warn("grants_lost", "%s/grants: %s; the other members say what was removed",
                    a->config->data.dir, e == -EILSEQ ? "it is damaged" : strerror(-e));
    r->is_saved = e == 0;
    return removals_apply(a);
}

void removals_close(struct removals *r)
{
    if (r != NULL)
        free(r->held);
    free(r);
}

bool removals_are_shared(const struct auth *a) { return a != NULL && a->removals != NULL; }

uint64_t removals_digest(const struct auth *a) { return a->removals->digest; }

void removals_learn(struct auth *a, const sluice_v1_GrantsPage *page)
{
    struct removals *r = a->removals;

    assert(r != NULL);
    for (pb_size_t i = 0; i < page->changes_count; i++) {
        const struct grant_change change = { page->changes[i].id, page->changes[i].stamp };
        const bool is_news = grants_merge(&r->changes, change);

        if (is_news) {
            r->is_saved = false;
            r->version = 0;
        }
    }
}

/* The views forget their tokens with each new part, so an equal one is not given to them. */
static int refuse_removed(struct auth *a)
{
    struct grant_set *removed = grants_removed(&a->removals->changes);
    const struct grant_set *before = part_of(a, AUTH_REMOVED);

    if (removed == NULL)
        return -ENOMEM;
    const bool is_outdated = grants_are_outdated(a->removals->held, removed);

    pthread_mutex_lock(&a->lock);
    a->removals->is_outdated = is_outdated;
    pthread_mutex_unlock(&a->lock);
    if (before == NULL || !grants_equal(before, removed))
        return auth_part_take(a, AUTH_REMOVED, removed);
    free(removed);
    return 0;
}

int removals_apply(struct auth *a)
{
    struct removals *r = a->removals;
    struct grant_set *held;
    uint64_t held_digest;
    int e;

    if (r == NULL || r->version == a->version)
        return 0;
    held = grants_of_files(part_of(a, AUTH_TOKENS), part_of(a, AUTH_IDENTITIES));
    if (held == NULL)
        return -ENOMEM;
    if (r->held == NULL || !grants_equal(r->held, held)) {
        grants_record(&r->changes, r->held, held, clock_unix_ns(), !r->has_looked);
        r->is_saved = false;
    }
    /* Renews the bans of these files that another member has ended, as with an emptied file. Only
     * learning of its end can make this a change, and that has already cleared is_saved. */
    grants_record(&r->changes, NULL, held, clock_unix_ns(), false);
    r->has_looked = true;
    free(r->held);
    r->held = held;
    held_digest = grants_digest(held);
    pthread_mutex_lock(&a->lock);
    r->held_digest = held_digest;
    r->told = r->changes;
    r->digest = XXH3_64bits(r->told.at, r->told.n * sizeof *r->told.at);
    pthread_mutex_unlock(&a->lock);
    e = refuse_removed(a);
    r->version = e == 0 ? a->version : 0;
    return e;
}

int removals_save(struct auth *a)
{
    struct removals *r = a->removals;
    int e;

    assert(r != NULL && r->held != NULL);
    e = r->is_saved ? 0 : grants_save(a->config->data.dir, &r->changes, r->held);
    r->is_saved = e == 0;
    return e;
}

void removals_answer(void *arg, const sluice_v1_GrantsRequest *request, sluice_v1_GrantsPage *ret)
{
    struct auth *a = arg;

    assert(ret->changes_count == 0 && !ret->more);
    if (!removals_are_shared(a))
        return;
    const struct removals *r = a->removals;

    pthread_mutex_lock(&a->lock);
    for (size_t i = 0; request->digest != r->digest && i < r->told.n && !ret->more; i++) {
        const struct grant_change *c = &r->told.at[i];

        ret->more = ret->changes_count == sizeof ret->changes / sizeof *ret->changes;
        if (c->id > request->after && !ret->more)
            ret->changes[ret->changes_count++] = (sluice_v1_GrantChange){ c->id, c->stamp };
    }
    pthread_mutex_unlock(&a->lock);
}

void removals_tell(void *arg, sluice_v1_AccessStatus *ret)
{
    struct auth *a = arg;

    if (a == NULL)
        return;
    pthread_mutex_lock(&a->lock);
    const struct identities *i = part_of(a, AUTH_IDENTITIES);
    const struct removals *r = a->removals;

    ret->identities = (i != NULL ? i->digest : 0) + (r != NULL ? r->held_digest : 0);
    ret->is_outdated = r != NULL && r->is_outdated;
    pthread_mutex_unlock(&a->lock);
    ret->keys_until_s = a->issuer != NULL ? issuer_keys_until_s(a->issuer) : 0;
}
