/*
 * roster.c - see roster.h.
 */
#include "serve/subscribe/roster.h"

#include <assert.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/format_rest.h"
#include "base/utf8.h"
#include "net/heartbeat.h"
#include "serve/subscribe/balance.h"
#include "serve/subscribe/pattern_digest.h"

#define KIND(name) sluice_v1_PositionChange_Kind_##name
#define CODE(name) sluice_v1_ErrorCode_ERROR_##name

#define COMMIT_NS   NS_PER_S           /* between two entries that have nothing urgent */
#define RENEW_NS    (5 * NS_PER_S)     /* between two changes of an idle member */
#define REFUSE_NS   (1500 * NS_PER_MS) /* a cause may end just as the member starts */
#define PATIENCE_NS (20 * NS_PER_S)    /* until a member is told that its node cannot write */

static_assert(3 * RENEW_NS <= POSITIONS_HOLD_NS, "an election does not interrupt a member");
static_assert(HEARTBEAT_STALE_MS < PATIENCE_NS / NS_PER_MS, "see roster_failed()");

struct group_member {
    struct roster *all;
    struct group_member *next;
    sluice_v1_PositionChange ask; /* constant; its place is where a new name begins */
    uint64_t epoch, results_epoch;
    struct ingestion_id resume;
    enum last_generation last_generation;
    char *pattern; /* the whole text */
    bool has_heartbeats;

    enum member_state state;
    sluice_v1_Error refusal;
    struct member_grant grant;
    struct ingestion_id committed;   /* in grant.generation */
    struct ingestion_id stored;      /* the last commit that is known to be applied */
    uint64_t catching_up;            /* as PositionChange.catching_up */
    sluice_v1_ExpiryReport reported; /* in grant.generation; all zero: nothing was */
    bool has_made_name;
    struct skipped_events skipped;
    uint64_t skips;  /* as member_status.skips */
    uint64_t failed; /* as PositionChange.failed */

    uint64_t planned; /* the shares that it should have */
    bool is_planned;  /* in this round */
    /* Its last entry was not confirmed, so the node's positions may be too old for a plan. */
    bool has_failed;
    uint64_t written_ns; /* when its last confirmed entry was prepared, or when it began to wait */
    uint64_t misfit_ns;  /* since when it does not fit the group; 0: it fits */
    uint64_t barred_ns;  /* since when even its first entry would do harm; 0: it would not */

    bool is_removed, is_expected_back;
    bool is_last_change; /* this round's change was made after its removal */
    bool is_done;        /* the log needs nothing more from it */
};

struct roster {
    pthread_mutex_t lock;
    struct group_member *first; /* in the order in which they connected */
    uint64_t written_ns;
    void (*on_added)(void *arg);
    void *arg;
};

struct roster *roster_new(void (*on_added)(void *arg), void *arg)
{
    struct roster *r = malloc(sizeof *r);

    if (r != NULL)
        *r = (struct roster){ .lock = PTHREAD_MUTEX_INITIALIZER, .on_added = on_added, .arg = arg };
    return r;
}

static void member_free(struct group_member *m)
{
    free(m->pattern);
    free(m);
}

void roster_free(struct roster *r)
{
    while (r != NULL && r->first != NULL) {
        struct group_member *m = r->first;

        assert(m->is_removed);
        r->first = m->next;
        member_free(m);
    }
    free(r);
}

bool roster_is_empty(struct roster *r)
{
    pthread_mutex_lock(&r->lock);
    const bool is_empty = r->first == NULL;

    pthread_mutex_unlock(&r->lock);
    return is_empty;
}

/* --- a member and its group ------------------------------------------------------------------- */

__attribute__((format(printf, 3, 4))) static void refuse(struct group_member *m, unsigned code,
                                                         const char *format, ...)
{
    m->refusal.code = (sluice_v1_ErrorCode)code;
    FORMAT_REST(m->refusal.message, sizeof m->refusal.message, format);
    m->state = MEMBER_REFUSED;
}

static bool is_active(const struct group_member *m)
{
    return !m->is_removed && m->state != MEMBER_REFUSED;
}

/* Returns the first share of the member's name, or NULL if the member does not fit that name. */
static const sluice_v1_NamedPosition *group_of(const struct group_member *m,
                                               const struct positions *p)
{
    const sluice_v1_NamedPosition *first = positions_find(p, m->ask.name);

    return first != NULL && first->shares == m->ask.shares &&
                   !group_has_other_pattern(first, m->ask.pattern_digest)
               ? first
               : NULL;
}

/* Sets of shares, as the log has them for one member's session. */
struct standing {
    uint64_t held;
    uint64_t held_here;        /* by this connection */
    uint64_t of_generation;    /* held here, in the member's generation */
    uint64_t wanted_by_others; /* of those that it holds */
    uint64_t wanted;
    uint64_t ready;  /* wanted and free */
    bool lacks_name; /* the member got a share before the cluster could store its name */
};

static struct standing standing_of(const struct group_member *m, const struct positions *p)
{
    const sluice_v1_NamedPosition *first = group_of(m, p);
    struct standing s = { 0 };

    for (uint32_t k = 0; first != NULL && k < first->shares; k++) {
        const sluice_v1_NamedPosition *at = &first[k];
        const uint64_t held = share_member(at) == m->ask.session ? share_bit(k) : 0;
        const uint64_t here = held != 0 && strcmp(at->holder, m->ask.holder) == 0 ? held : 0;
        const uint64_t wanted = at->wanted_by == m->ask.session ? share_bit(k) : 0;

        s.held |= held;
        s.held_here |= here;
        s.of_generation |= at->generation == m->grant.generation ? here : 0;
        s.wanted_by_others |= at->wanted_by != 0 ? held : 0;
        s.wanted |= wanted;
        s.lacks_name |= here != 0 && at->member_name[0] == '\0';
        s.ready |= at->holder[0] == '\0' ? wanted : 0;
    }
    return s;
}

/* Ends an assignment that the log no longer has, or that has to change. */
static void check_assignment(struct group_member *m, const struct positions *p)
{
    const uint64_t granted = m->grant.shares.mask;
    const struct standing s = standing_of(m, p);

    if (m->state != MEMBER_READING && m->state != MEMBER_REVOKING)
        return;
    if (s.held != granted || s.of_generation != granted)
        refuse(m, CODE(NOT_READY),
               "this member's shares of %s were released or have expired: join again", m->ask.name);
    else if ((s.wanted_by_others | s.ready) != 0)
        m->state = granted != 0 ? MEMBER_REVOKING : MEMBER_JOINING;
}

/* A skip takes effect within the running assignment, so that it repeats no event. */
static void copy_skips(struct group_member *m, const sluice_v1_NamedPosition *first)
{
    for (uint32_t k = 0; first != NULL && k < first->shares; k++) {
        uint64_t skips[GROUP_SKIPS_MAX] = { 0 };

        for (pb_size_t i = 0; i < first[k].skips_count; i++)
            skips[i] = skip_of(first[k].skips[i].index, first[k].skips[i].slot);
        m->skips += memcmp(m->skipped.of[k], skips, sizeof skips) != 0;
        memcpy(m->skipped.of[k], skips, sizeof skips);
    }
}

/* --- preparing an entry ----------------------------------------------------------------------- */

static void free_those_done(struct roster *r)
{
    for (struct group_member **at = &r->first; *at != NULL;) {
        struct group_member *m = *at;

        if (m->is_removed && m->is_done) {
            *at = m->next;
            member_free(m);
        } else {
            at = &m->next;
        }
    }
}

/* Rule 5: a generation of this epoch shows nothing about the results of another group. A group that
 * has had no entry in this epoch cannot have granted it. */
static bool hides_results(const struct group_member *m, const sluice_v1_NamedPosition *first)
{
    const bool is_of_other = m->last_generation == LAST_GENERATION_OF_OTHER_GROUP;
    bool hides = is_of_other && first == NULL;

    for (uint32_t k = 0; first != NULL && k < first->shares; k++) {
        hides |= is_of_other && first[k].failed_over;
        hides |= (is_of_other || m->last_generation == LAST_GENERATION_OWN) &&
                 share_rollback_is_due(&first[k], m->epoch);
    }
    return hides;
}

/* Returns the slowest share if the member would skip events that the group's pattern matches, or
 * NULL. A seek, which clears the sessions, allows any pattern. */
static const sluice_v1_NamedPosition *skips_events(const struct group_member *m,
                                                   const sluice_v1_NamedPosition *first)
{
    const sluice_v1_NamedPosition *slowest = first;
    bool skips = false;

    for (uint32_t k = 0; first != NULL && k < first->shares; k++) {
        const sluice_v1_NamedPosition *at = &first[k];

        if (!position_is_before(slowest, at->index, at->slot))
            slowest = at;
        skips = skips || (share_is_of_group(at) && at->session != 0 &&
                          at->pattern_digest != m->ask.pattern_digest &&
                          !pattern_covers(m->pattern, at->pattern));
    }
    return skips ? slowest : NULL;
}

/* Keeps a new member out of the log if it would harm its group. Even a LEAVE would. */
static void check_new(struct group_member *m, const struct roster_round *round)
{
    const sluice_v1_NamedPosition *first = positions_find(round->positions, m->ask.name);
    const sluice_v1_NamedPosition *slowest = skips_events(m, first);
    char text[POSITION_TEXT_BYTES] = "first";

    m->barred_ns = slowest != NULL || hides_results(m, first) ? m->barred_ns ?: round->now_ns : 0;
    if (m->barred_ns == 0 || (!m->is_removed && round->now_ns < m->barred_ns + REFUSE_NS))
        return;
    m->is_done = true;
    if (slowest != NULL && slowest->index != 0)
        position_text(text,
                      &(struct ingestion_id){ slowest->epoch, slowest->index, slowest->slot });
    if (round->is_behind)
        refuse(m, CODE(NOT_READY), "this node is behind its cluster");
    else if (slowest != NULL)
        refuse(m, CODE(SUBSCRIPTION),
               "this group has another pattern, whose unread events would be skipped. To change "
               "it, stop all members, and run `sluice subscription seek NAME --to %s`",
               text);
    else
        refuse(m, CODE(SUBSCRIPTION),
               "the last generation is another group's: pass this group's own, if any. To continue "
               "results stored under another name, make this one anew with `sluice subscription "
               "create --from`");
}

static void observe(struct group_member *m, struct roster_round *round)
{
    const enum member_state before = m->state;

    m->is_planned = false;
    m->planned = 0;
    if (m->epoch != round->epoch) {
        m->is_done = true;
        refuse(m, CODE(NOT_READY), "a failover is changing the log of this node: join again");
    }
    if (m->state == MEMBER_NEW)
        check_new(m, round);
    check_assignment(m, round->positions);
    copy_skips(m, group_of(m, round->positions));
    round->has_news |= m->state != before;
}

static bool takes_part(const struct group_member *m)
{
    return is_active(m) && m->state != MEMBER_NEW && !m->has_failed;
}

static bool is_planned_with(const struct group_member *m, const struct group_member *other)
{
    return takes_part(m) && m->ask.pattern_digest == other->ask.pattern_digest &&
           m->ask.shares == other->ask.shares && strcmp(m->ask.name, other->ask.name) == 0;
}

/* Plans for a member, and for all later members of its group. */
static void plan(struct group_member *earliest, const struct positions *p)
{
    const sluice_v1_NamedPosition *first = group_of(earliest, p);
    struct balance b;

    if (first == NULL)
        return;
    balance_init(&b, first);
    for (const struct group_member *m = earliest; m != NULL; m = m->next) {
        if (is_planned_with(m, earliest))
            balance_add(&b, m->ask.session);
    }
    balance_divide(&b);
    for (struct group_member *m = earliest; m != NULL; m = m->next) {
        if (!is_planned_with(m, earliest))
            continue;
        m->is_planned = true;
        for (uint32_t k = 0; k < first->shares; k++)
            m->planned |= b.owner[k] == m->ask.session ? share_bit(k) : 0;
    }
}

/* The planned shares that the member would not have without asking. */
static uint64_t shares_to_want(const struct group_member *m, const struct standing *s)
{
    return m->planned & (~s->held | s->wanted_by_others);
}

enum urgency {
    NOT_DUE,
    DUE_WITH_OTHERS, /* only in an entry that is written anyway */
    DUE_NOW,
};

static enum urgency urgency_of(const struct group_member *m, const struct roster_round *round)
{
    const sluice_v1_NamedPosition *first = group_of(m, round->positions);
    const struct standing s = standing_of(m, round->positions);
    const enum urgency soon =
        round->now_ns >= m->all->written_ns + COMMIT_NS ? DUE_NOW : DUE_WITH_OTHERS;

    if (!is_active(m))
        return m->is_removed && !m->is_done ? DUE_NOW : NOT_DUE;
    if (m->barred_ns != 0)
        return NOT_DUE;
    if (m->misfit_ns != 0)
        return soon;
    if (first == NULL || m->state == MEMBER_NEW || m->state == MEMBER_JOINING || m->has_failed ||
        (shares_to_want(m, &s) & ~s.wanted) != 0 || round->now_ns >= m->written_ns + RENEW_NS)
        return DUE_NOW;
    if (!position_is_same(&m->committed, &m->stored) || group_has_expired(first, round->unix_ns))
        return soon;
    return round->now_ns >= m->written_ns + RENEW_NS / 2 ? DUE_WITH_OTHERS : NOT_DUE;
}

/* Adds the fields about rollbacks and reports. */
static void add_results(sluice_v1_PositionChange *c, const struct group_member *m)
{
    if (m->grant.generation == 0) {
        c->results_epoch = m->results_epoch;
        c->has_resume = m->results_epoch != 0 && m->resume.index != 0;
        c->resume = (sluice_v1_ResumePlace){ m->resume.epoch, m->resume.index, m->resume.slot };
    } else if (c->generation != 0) {
        c->catching_up = m->catching_up;
        c->has_reported = m->reported.before_ns != 0;
        c->reported = m->reported;
    }
}

static void add_change(struct roster_round *round, struct group_member *m)
{
    const struct standing s = standing_of(m, round->positions);
    const sluice_v1_NamedPosition *first = positions_find(round->positions, m->ask.name);
    const bool makes_name = is_active(m) && first == NULL;
    sluice_v1_PositionChange *c = &round->change[round->n];

    round->member[round->n++] = m;
    m->is_last_change = m->is_removed;
    *c = m->ask;
    c->keeps_rollbacks = true;
    c->wanted = shares_to_want(m, &s);
    if (m->is_removed && !m->is_expected_back)
        c->kind = KIND(LEAVE);
    else if (m->state == MEMBER_JOINING && m->is_planned)
        c->kind = KIND(JOIN);
    else
        c->kind = KIND(WANT);
    if (c->kind != KIND(JOIN))
        c->pattern[0] = '\0';
    if (c->kind != KIND(JOIN) && !s.lacks_name)
        c->member_name[0] = '\0';
    if (c->kind == KIND(LEAVE))
        c->failed = m->failed;
    if (makes_name) {
        m->has_made_name = true;
    } else if (m->grant.generation != 0) {
        c->generation = m->grant.generation;
        c->epoch = m->committed.epoch;
        c->index = m->committed.index;
        c->slot = m->committed.slot;
    }
    add_results(c, m);
}

/* Adds the members with the oldest changes first, so that none starves if not all changes fit. */
static void add_changes(struct roster *r, struct roster_round *round)
{
    for (int is_recent = 0; is_recent <= 1; is_recent++) {
        for (struct group_member *m = r->first; m != NULL; m = m->next) {
            if ((round->now_ns < m->written_ns + RENEW_NS) == is_recent &&
                round->n < ROSTER_CHANGES_MAX && urgency_of(m, round) != NOT_DUE)
                add_change(round, m);
        }
    }
}

void roster_prepare(struct roster *r, struct roster_round *round)
{
    bool is_due = false;

    round->n = 0;
    round->has_news = false;
    pthread_mutex_lock(&r->lock);
    for (struct group_member *m = r->first; m != NULL; m = m->next)
        observe(m, round);
    free_those_done(r);
    for (struct group_member *m = r->first; m != NULL; m = m->next) {
        if (takes_part(m) && !m->is_planned)
            plan(m, round->positions);
        is_due = is_due || urgency_of(m, round) == DUE_NOW;
    }
    if (is_due)
        add_changes(r, round);
    pthread_mutex_unlock(&r->lock);
}

/* --- the result of an entry ------------------------------------------------------------------- */

/* The log keeps no digest for a consumer with a fixed share, but it keeps a short pattern. */
static bool differs_from_fixed(const struct group_member *m, const sluice_v1_NamedPosition *first)
{
    for (const sluice_v1_NamedPosition *at = first; at < first + first->shares; at++) {
        if (share_is_fixed(at) && !at->pattern_cut &&
            pattern_digest(at->pattern) != m->ask.pattern_digest)
            return true;
    }
    return false;
}

static void refuse_misfit(struct group_member *m, const struct positions *p)
{
    const sluice_v1_NamedPosition *first = positions_find(p, m->ask.name);

    if (first == NULL || !group_is_in_use(first))
        refuse(
            m, CODE(SUBSCRIPTION),
            "%s cannot be kept: a cluster has at most %u named subscriptions, counting each share",
            m->ask.name, CLUSTER_POSITIONS_MAX);
    else if (first->shares != m->ask.shares)
        refuse(m, CODE(SUBSCRIPTION),
               "%s is in use with another number of shares (%u, not %u): set shares to %u, or stop "
               "its consumers first",
               m->ask.name, first->shares, m->ask.shares, first->shares);
    else
        refuse(m, CODE(SUBSCRIPTION),
               "%s is in use with another pattern: use that pattern or another name, or stop its "
               "consumers first",
               m->ask.name);
}

/* Takes the assignment that the member's JOIN has granted. */
static void take_grant(struct group_member *m, const sluice_v1_NamedPosition *first, uint64_t held)
{
    struct member_grant *g = &m->grant;

    *g = (struct member_grant){ .number = g->number + 1,
                                .shares = { .mask = held, .is_new = m->has_made_name } };
    for (uint32_t k = 0; k < first->shares; k++) {
        const sluice_v1_NamedPosition *at = &first[k];

        if ((held & share_bit(k)) == 0)
            continue;
        assert(g->generation == 0 || g->generation == at->generation);
        g->generation = at->generation;
        g->shares.after[k] = (struct ingestion_id){ at->epoch, at->index, at->slot };
        g->shares.reported[k] = at->reported;
        g->shares.began_entry = at->began_entry;
        if (at->began_entry != 0)
            g->shares.began[k] = (struct ingestion_id){ 0, at->began_index, at->began_slot };
        if (at->failed_over || (at->rollback && m->results_epoch != 0))
            g->rollback |= share_bit(k);
        g->rollback_epoch[k] = share_rollback_epoch(at, 1);
        g->is_unproven |= at->rollback && !at->failed_over;
    }
    m->results_epoch = held != 0 ? 0 : m->results_epoch;
    m->catching_up = 0;
    m->reported = (sluice_v1_ExpiryReport){ 0 };
    copy_skips(m, first);
    m->committed = m->stored = (struct ingestion_id){ 0 };
    m->state = MEMBER_READING;
}

static void written(struct group_member *m, const sluice_v1_PositionChange *c,
                    const struct roster_round *round)
{
    const sluice_v1_NamedPosition *first = group_of(m, round->positions);

    m->written_ns = round->now_ns;
    m->has_failed = false;
    m->is_done = m->is_last_change;
    if (c->generation != 0)
        m->stored = (struct ingestion_id){ c->epoch, c->index, c->slot };
    if (!is_active(m))
        return;
    if (first == NULL || (m->state == MEMBER_NEW && differs_from_fixed(m, first))) {
        m->misfit_ns = m->misfit_ns ?: round->now_ns;
        if (round->now_ns >= m->misfit_ns + REFUSE_NS)
            refuse_misfit(m, round->positions);
    } else {
        m->misfit_ns = 0;
        if (m->state == MEMBER_NEW)
            m->state = MEMBER_JOINING;
        else if (c->kind == KIND(JOIN))
            take_grant(m, first, standing_of(m, round->positions).held_here);
    }
    check_assignment(m, round->positions);
}

void roster_written(struct roster *r, struct roster_round *round)
{
    pthread_mutex_lock(&r->lock);
    r->written_ns = round->now_ns;
    for (size_t i = 0; i < round->n; i++)
        written(round->member[i], &round->change[i], round);
    round->has_news = true;
    pthread_mutex_unlock(&r->lock);
}

/* A new member with heartbeats may wait while the node is stale, because it looks for a better node
 * itself. Other members must go: a node that lags could renew their holds without ever knowing.
 * Full disks do not pass like an election, so a member that has nothing to lose is told soon. */
static void failed(struct group_member *m, uint64_t now_ns, const struct roster_failure *why)
{
    const bool is_hopeless = why->is_full && is_active(m) && m->grant.number == 0;

    m->has_failed = true;
    if (is_active(m) && m->state == MEMBER_NEW && m->has_heartbeats && why->is_stale &&
        !why->is_full)
        m->written_ns = now_ns;
    if (now_ns < m->written_ns + (is_hopeless ? REFUSE_NS : PATIENCE_NS))
        return;
    m->is_done = true;
    refuse(m, CODE(NOT_READY), "%s cannot be held now: %s", m->ask.name, why->sentence);
}

void roster_failed(struct roster *r, struct roster_round *round, const struct roster_failure *why)
{
    pthread_mutex_lock(&r->lock);
    for (size_t i = 0; i < round->n; i++)
        failed(round->member[i], round->now_ns, why);
    round->has_news = true;
    pthread_mutex_unlock(&r->lock);
}

/* --- for connections -------------------------------------------------------------------------- */

struct group_member *member_add(struct roster *r, const struct member_request *request,
                                uint64_t now_ns)
{
    const sluice_v1_Subscribe *q = request->subscribe;
    struct group_member *m = malloc(sizeof *m), **last = &r->first;
    char *pattern = strdup(q->pattern);

    if (m == NULL || pattern == NULL) {
        free(m);
        free(pattern);
        return NULL;
    }
    *m = (struct group_member){ .all = r,
                                .ask = { .shares = q->shares ?: GROUP_SHARES_DEFAULT,
                                         .session = q->session,
                                         .epoch = request->begin.epoch,
                                         .index = request->begin.index,
                                         .slot = request->begin.slot,
                                         .pattern_digest = pattern_digest(q->pattern) },
                                .epoch = request->epoch,
                                .has_heartbeats = q->heartbeat_ms != 0,
                                .grant.generation = request->generation,
                                .committed = request->committed,
                                .results_epoch = request->results_epoch,
                                .resume = request->resume,
                                .last_generation = request->last_generation,
                                .pattern = pattern,
                                /* The earlier connection may have been catching up. */
                                .catching_up = UINT64_MAX,
                                .written_ns = now_ns };
    snprintf(m->ask.name, sizeof m->ask.name, "%s", q->name);
    snprintf(m->ask.holder, sizeof m->ask.holder, "%s", request->address);
    memcpy(m->ask.member_name, q->group.member_name,
           strnlen(q->group.member_name, MEMBER_NAME_MAX));
    utf8_make_plain(m->ask.member_name);
    memcpy(m->ask.pattern, q->pattern, sizeof m->ask.pattern - 1);
    pthread_mutex_lock(&r->lock);
    while (*last != NULL)
        last = &(*last)->next;
    *last = m;
    pthread_mutex_unlock(&r->lock);
    if (r->on_added != NULL)
        r->on_added(r->arg);
    return m;
}

void member_note_delivered(struct group_member *m, uint64_t shares)
{
    pthread_mutex_lock(&m->all->lock);
    for (uint32_t k = 0; m->state != MEMBER_REFUSED && k < m->ask.shares; k++) {
        if (!position_is_after(&m->committed, &m->grant.shares.after[k]))
            m->failed |= shares & share_bit(k);
    }
    pthread_mutex_unlock(&m->all->lock);
}

void member_remove(struct group_member *m, bool is_expected_back)
{
    if (m == NULL)
        return;
    struct roster *r = m->all;

    pthread_mutex_lock(&r->lock);
    m->is_removed = true;
    m->is_expected_back = is_expected_back && m->state != MEMBER_REFUSED;
    pthread_mutex_unlock(&r->lock);
}

struct member_status member_status(struct group_member *m)
{
    pthread_mutex_lock(&m->all->lock);
    const struct member_status s = { m->state, m->grant.number, m->written_ns + POSITIONS_HOLD_NS,
                                     m->skips };

    pthread_mutex_unlock(&m->all->lock);
    return s;
}

void member_grant(struct group_member *m, struct member_grant *ret)
{
    pthread_mutex_lock(&m->all->lock);
    *ret = m->grant;
    pthread_mutex_unlock(&m->all->lock);
}

void member_skips(struct group_member *m, struct skipped_events *ret)
{
    pthread_mutex_lock(&m->all->lock);
    *ret = m->skipped;
    pthread_mutex_unlock(&m->all->lock);
}

void member_refusal(struct group_member *m, sluice_v1_Error *ret)
{
    pthread_mutex_lock(&m->all->lock);
    assert(m->state == MEMBER_REFUSED);
    *ret = m->refusal;
    pthread_mutex_unlock(&m->all->lock);
}

bool member_commit(struct group_member *m, const struct ingestion_id *at)
{
    pthread_mutex_lock(&m->all->lock);
    assert(m->grant.shares.mask != 0 && m->state != MEMBER_JOINING);
    const bool is_further = position_is_after(at, &m->committed);

    if (is_further)
        m->committed = *at;
    pthread_mutex_unlock(&m->all->lock);
    return is_further;
}

void member_catch_up(struct group_member *m, uint64_t shares)
{
    pthread_mutex_lock(&m->all->lock);
    m->catching_up = shares;
    pthread_mutex_unlock(&m->all->lock);
}

void member_note_report(struct group_member *m, const sluice_v1_ExpiryReport *report)
{
    pthread_mutex_lock(&m->all->lock);
    m->reported = *report;
    pthread_mutex_unlock(&m->all->lock);
}

void member_revoked(struct group_member *m)
{
    pthread_mutex_lock(&m->all->lock);
    if (m->state == MEMBER_REVOKING || m->state == MEMBER_READING)
        m->state = MEMBER_JOINING;
    pthread_mutex_unlock(&m->all->lock);
}
