/*
 * removals.c - see removals.h.
 */
#include "net/auth/removals.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/report.h"
#include "net/auth/auth_internal.h"
#include "net/auth/grants.h"
#include "net/auth/issuer.h"

#define NOT_HELD sluice_v1_HeldEdit_HELD_EDIT_NONE

enum edit_state { EDIT_RECORDED, EDIT_NEW, EDIT_HELD, EDIT_APPROVED };

struct removals {
    struct grant_changes changes;
    struct grant_set *files;    /* what the files had at the last look; NULL: before the first */
    struct grant_set *recorded; /* the version of the files that `changes` accounts for */
    struct grant_changes edit;  /* from `recorded` to `files`, dated when the files were read */
    enum edit_state state;
    sluice_v1_HeldEdit reason; /* for EDIT_HELD */
    uint32_t version;          /* of the struct auth at the last look; 0: another look is due */
    bool is_saved;
    bool has_started;          /* removals_start() was called */
    struct grant_changes told; /* the rest is for the cluster thread, with the auth's lock */
    uint64_t digest;
    uint64_t files_digest;
    sluice_v1_HeldEdit told_reason;
    bool is_outdated;
};

static const void *part_of(const struct auth *a, enum auth_file file)
{
    return a->part[file] != NULL ? a->part[file]->it : NULL;
}

/* NULL if the file was emptied, because it then grants nothing. */
static const struct identities *granting_identities(const struct auth *a)
{
    const struct identities *i = part_of(a, AUTH_IDENTITIES);

    return i != NULL && !i->is_emptied ? i : NULL;
}

int removals_open(struct auth *a)
{
    struct removals *r = a->removals = calloc(1, sizeof *r);
    const int e = r != NULL ? grants_load(a->config->data.dir, &r->changes, &r->recorded) : -ENOMEM;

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
    if (r == NULL)
        return;
    free(r->files);
    free(r->recorded);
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

/* Compares the files with their recorded version, if they have changed. */
static int prepare_edit(struct auth *a)
{
    struct removals *r = a->removals;
    struct grant_set *files = grants_of_files(part_of(a, AUTH_TOKENS), granting_identities(a));
    struct grant_set *recorded;

    if (files == NULL)
        return -ENOMEM;
    if (r->files != NULL && grants_equal(r->files, files)) {
        free(files);
        return 0;
    }
    /* New bans are never held back, so they belong to the recorded version at once. */
    recorded = grants_join(r->recorded ?: files, files, true);
    if (recorded == NULL) {
        free(files);
        return -ENOMEM;
    }
    r->edit.n = 0;
    grants_prepare(&r->edit, &r->changes, recorded, files, clock_unix_ns(), r->files == NULL);
    r->is_saved = r->is_saved && grants_equal(r->recorded, recorded);
    free(r->recorded);
    free(r->files);
    r->recorded = recorded;
    r->files = files;
    r->state = EDIT_NEW;
    return 0;
}

static int record_edit(struct removals *r)
{
    struct grant_set *copy = grants_join(r->files, r->files, false);

    assert(r->state == EDIT_APPROVED);
    if (copy == NULL)
        return -ENOMEM;
    for (size_t i = 0; i < r->edit.n; i++)
        (void)grants_merge(&r->changes, r->edit.at[i]);
    r->is_saved = r->is_saved && grants_equal(r->recorded, copy);
    free(r->recorded);
    r->recorded = copy;
    r->edit.n = 0;
    r->state = EDIT_RECORDED;
    return 0;
}

/* Records the edit, unless it looks like an accident. A starting node first hears the other
 * members, because only their changes may show that its files are stale. */
static int settle_edit(struct auth *a)
{
    struct removals *r = a->removals;

    if (r->state == EDIT_RECORDED || !r->has_started)
        return 0;
    if (!grants_would_change(&r->changes, &r->edit))
        r->state = EDIT_APPROVED;
    if (r->state == EDIT_NEW) {
        r->reason = grants_judge(&r->changes, r->recorded, r->files, part_of(a, AUTH_TOKENS),
                                 granting_identities(a));
        r->state = r->reason != NOT_HELD ? EDIT_HELD : EDIT_APPROVED;
        if (r->state == EDIT_HELD)
            report_warn("edit_held",
                        "an edit of the tokens or identities %s, so it is held back until most "
                        "voters have the same files",
                        removals_reason_text(r->reason));
    }
    return r->state == EDIT_APPROVED ? record_edit(r) : 0;
}

static void tell_members(struct auth *a, const struct grant_set *removed)
{
    struct removals *r = a->removals;
    const bool is_outdated = grants_are_outdated(r->files, removed);
    const uint64_t files_digest = grants_digest(r->files);

    pthread_mutex_lock(&a->lock);
    r->is_outdated = is_outdated;
    r->files_digest = files_digest;
    r->told_reason = r->state == EDIT_HELD ? r->reason : NOT_HELD;
    r->told = r->changes;
    r->digest = XXH3_64bits(r->told.at, r->told.n * sizeof *r->told.at);
    pthread_mutex_unlock(&a->lock);
}

/* Gives the views what any member has removed, and what a held edit removes on this node. The views
 * forget their tokens with each new part, so an equal one is not given to them. */
static int refuse_removed(struct auth *a, const struct grant_set *removed)
{
    const struct grant_set *before = part_of(a, AUTH_REMOVED);
    struct grant_set *local = grants_removed(&a->removals->edit);
    struct grant_set *all = local != NULL ? grants_join(removed, local, false) : NULL;

    free(local);
    if (all == NULL)
        return -ENOMEM;
    if (before == NULL || !grants_equal(before, all))
        return auth_part_take(a, AUTH_REMOVED, all);
    free(all);
    return 0;
}

int removals_apply(struct auth *a)
{
    struct removals *r = a->removals;
    struct grant_set *removed;
    int e;

    if (r == NULL || r->version == a->version)
        return 0;
    e = prepare_edit(a) ?: settle_edit(a);
    if (e < 0)
        return e;
    assert(r->state != EDIT_RECORDED || (r->edit.n == 0 && grants_equal(r->recorded, r->files)));
    /* Records the bans of these files, also those that another member has ended. A new ban, or
     * learning of a ban's end, has already cleared is_saved. */
    grants_record(&r->changes, NULL, r->files, clock_unix_ns(), false);
    removed = grants_removed(&r->changes);
    if (removed == NULL)
        return -ENOMEM;
    e = refuse_removed(a, removed);
    tell_members(a, removed);
    free(removed);
    r->version = e == 0 ? a->version : 0;
    return e;
}

int removals_start(struct auth *a)
{
    assert(!a->removals->has_started);
    a->removals->has_started = true;
    a->removals->version = 0;
    return removals_apply(a);
}

bool removals_are_held(const struct auth *a) { return a->removals->state == EDIT_HELD; }

const char *removals_reason_text(sluice_v1_HeldEdit reason)
{
    switch (reason) {
    case sluice_v1_HeldEdit_HELD_EDIT_MOST_CLIENTS:
        return "may lock out most clients, as an empty or foreign file does";
    case sluice_v1_HeldEdit_HELD_EDIT_STALE:
        return "brings back what was removed or replaced, as a stale file does";
    case sluice_v1_HeldEdit_HELD_EDIT_TRUNCATED:
        return "removes clients and `certificates: refused`, as a truncated file does";
    default: /* from a later release */
        return "looks like an accident";
    }
}

static bool most_voters_agree(const sluice_v1_AccessStatus *own, const sluice_v1_Member *member,
                              const sluice_v1_NodeReply *reply, unsigned members)
{
    unsigned agreeing = 0, others = 0;
    uint64_t epoch = 0;

    for (unsigned i = 0; i < members; i++)
        epoch = MAX(epoch, reply[i].status.epoch);
    for (unsigned i = 0; i < members; i++) {
        const sluice_v1_AccessStatus *its = &reply[i].status.access;

        if (!member[i].voter)
            continue;
        /* A region that has missed a failover still takes its own nodes for the voters. */
        const bool is_heard = reply[i].has_status && reply[i].status.epoch == epoch;

        if (is_heard && its->grants == 0)
            continue; /* without files, a voter could never agree */
        if (is_heard && its->grants == own->grants)
            agreeing++;
        else
            others++;
    }
    return members > 0 && (agreeing > others || others == 0);
}

int removals_count_votes(struct auth *a, const sluice_v1_Member *member,
                         const sluice_v1_NodeReply *reply, unsigned members)
{
    sluice_v1_AccessStatus own = { 0 };

    removals_tell(a, &own);
    if (!removals_are_held(a) || !most_voters_agree(&own, member, reply, members))
        return 0;
    report_info("edit_agreed", "most voters have the same tokens and identities, so the edit that "
                               "was held back applies on all nodes");
    a->removals->state = EDIT_APPROVED;
    a->removals->version = 0;
    return removals_apply(a);
}

int removals_save(struct auth *a)
{
    struct removals *r = a->removals;
    int e;

    assert(r != NULL && r->recorded != NULL);
    e = r->is_saved ? 0 : grants_save(a->config->data.dir, &r->changes, r->recorded);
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

    ret->identities = (i != NULL ? i->digest : 0) + (r != NULL ? r->files_digest : 0);
    ret->grants = r != NULL ? r->files_digest | 1 : 0;
    ret->held_edit = r != NULL ? r->told_reason : NOT_HELD;
    ret->is_outdated = r != NULL && r->is_outdated;
    pthread_mutex_unlock(&a->lock);
    ret->keys_until_s = a->issuer != NULL ? issuer_keys_until_s(a->issuer) : 0;
}
