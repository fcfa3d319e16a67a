/*
 * operate_subscription.c - named subscriptions, for operators: tells their positions and how far
 * they are behind; copies, moves, releases and removes them, and skips events. On threads of their
 * own, several at a time.
 */
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "daemon/state/operate.h"
#include "query/answer/live.h"
#include "query/engine/lags.h"
#include "query/follow/committed.h"
#include "query/follow/follower.h"
#include "serve/subscribe/holds.h"
#include "store/state/groups.h"
#include "store/state/share_rollback.h"
#include "store/state/stuck.h"

#define CHANGE_NS (10 * NS_PER_S)
#define LAGS_MS   3000u /* for one answer */

static_assert(POSITIONS_SHARES_MAX <= SHARE_LAG_SHARES_MAX, "all shares are counted together");
static_assert(POSITIONS_SHARES_MAX <= sizeof((sluice_v1_SubscriptionsResponse *)0)->subscriptions /
                                          sizeof(sluice_v1_SubscriptionEntry),
              "an answer has room for all shares of a name");

struct known {
    const struct pipeline *p;
    struct positions positions;
};

static void known_run(void *arg)
{
    struct known *c = arg;
    const struct positions *from = store_positions(c->p->store);

    c->positions.n = from->n;
    memcpy(c->positions.at, from->at, from->n * sizeof from->at[0]);
}

/* Copies the subscriptions that this node knows. To be freed. */
static int take_known(struct pipeline *p, struct known **ret, char error[ADMIN_ERROR_BYTES])
{
    struct known *c = malloc(sizeof *c);
    int e;

    if (c == NULL)
        return refuse(error, -ENOMEM, "no memory");
    c->p = p;
    e = cluster_call(p->cluster, known_run, c);
    if (e < 0) {
        free(c);
        return refuse(error, e, "this node is being stopped");
    }
    *ret = c;
    return 0;
}

/* --- where they are --------------------------------------------------------------------------- */

/* first: of the log. Readers do not get the events before it, whether their files are still there
 * or not. */
static struct ingestion_id start_of(const sluice_v1_NamedPosition *at, uint64_t first)
{
    return at->index + 1 < first ? (struct ingestion_id){ at->epoch, first - 1, BLOCK_EVENTS_MAX }
                                 : (struct ingestion_id){ at->epoch, at->index, at->slot };
}

static uint64_t age_ns(uint64_t since_ns, uint64_t now_ns)
{
    return since_ns != 0 && now_ns > since_ns ? now_ns - since_ns : 0;
}

/* Adds the lags to the entries of one name. */
static void tell_lags(struct lags *lags, bool wants_own, uint64_t first, uint64_t now_ns,
                      sluice_v1_SubscriptionEntry *entry)
{
    struct name_lags name = { .own.shares = entry->position.shares, .wants_own = wants_own };

    for (uint32_t k = 0; k < name.own.shares; k++)
        name.own.at[k] = start_of(&entry[k].position, first);
    if (lags_count(lags, &name) < 0)
        return;
    for (uint32_t k = 0; k < name.own.shares; k++) {
        const struct behind *all = &name.all[k];

        entry[k].lag_events = all->events;
        entry[k].lag_bytes = all->events > 0 ? all->bytes : 0; /* readers may not see the rest */
        entry[k].lag_ns = age_ns(all->since_ns, now_ns);
        entry[k].has_own_lag = name.has_own;
        entry[k].own_lag = (sluice_v1_ShareLag){
            .events = MIN(name.own.of[k].events, all->events),
            .ns = age_ns(name.own.of[k].since_ns, now_ns),
            .is_estimate = (name.own.estimated & share_bit(k)) != 0,
        };
    }
}

/* Lags that cannot be counted in time stay unknown. */
static void add_lags(struct pipeline *p, const sluice_v1_SubscriptionsRequest *request,
                     sluice_v1_SubscriptionsResponse *ret)
{
    const uint64_t deadline_ns =
        clock_monotonic_ns() + MIN(request->lags_ms ?: LAGS_MS, LAGS_MS) * NS_PER_MS;
    const uint64_t first = cluster_first_index(p->cluster);
    struct committed *committed;

    if (committed_open(&committed, p->cluster, p->store, p->log_dir) < 0)
        return;
    const struct record_source log = committed_source(committed, pipeline_type_names, p);

    if (lags_begin(p->lags, &log, deadline_ns) == 0) {
        for (uint32_t i = 0; i < ret->subscriptions_count;
             i += ret->subscriptions[i].position.shares)
            tell_lags(p->lags, request->own_lags, first, clock_unix_ns(), &ret->subscriptions[i]);
        lags_end(p->lags);
    }
    committed_close(committed);
}

/* Adds whole names from `from` on, until the answer is full, or one name only. */
static void tell(struct pipeline *p, const struct positions *positions, uint32_t from, bool one,
                 const sluice_v1_SubscriptionsRequest *request,
                 sluice_v1_SubscriptionsResponse *ret)
{
    const uint32_t room = sizeof ret->subscriptions / sizeof ret->subscriptions[0];
    const uint64_t now_ns = clock_unix_ns();
    uint32_t end = from;

    while (end < positions->n && end - from + positions->at[end].shares <= room &&
           !(one && end > from))
        end += positions->at[end].shares;
    ret->more = !one && end < positions->n;
    ret->subscriptions_count = (pb_size_t)(end - from);
    for (uint32_t i = from; i < end; i++) {
        sluice_v1_SubscriptionEntry *entry = &ret->subscriptions[i - from];

        entry->has_position = true;
        entry->position = positions->at[i];
        entry->held = position_is_held(&entry->position, now_ns);
        entry->stuck = stuck_at_time(&entry->position, now_ns);
        entry->has_own_lag = false;
        entry->lag_events = entry->lag_bytes = entry->lag_ns = UINT64_MAX;
    }
    if (!request->positions_only && end > from)
        add_lags(p, request, ret);
}

static int tell_one(struct pipeline *p, const struct positions *positions, const char *name,
                    sluice_v1_SubscriptionsResponse *ret, char error[ADMIN_ERROR_BYTES])
{
    const sluice_v1_NamedPosition *at = positions_find(positions, name);

    if (at == NULL)
        return refuse(error, -ENOENT, "there is no subscription '%s'", name);
    tell(p, positions, (uint32_t)(at - positions->at), true,
         &(sluice_v1_SubscriptionsRequest){ .own_lags = true }, ret);
    return 0;
}

int pipeline_subscriptions(struct pipeline *p, const sluice_v1_SubscriptionsRequest *request,
                           const struct admin_asker *asker, sluice_v1_SubscriptionsResponse *ret,
                           char error[ADMIN_ERROR_BYTES])
{
    struct known *c;
    uint32_t from = 0;
    int e = take_known(p, &c, error);

    if (e < 0)
        return e;
    if (request->name[0] != '\0') {
        e = tell_one(p, &c->positions, request->name, ret, error);
    } else {
        while (from < c->positions.n && strcmp(c->positions.at[from].name, request->after) <= 0)
            from++;
        tell(p, &c->positions, from, false, request, ret);
    }
    free(c);
    return e;
}

int pipeline_subscriptions_each(struct pipeline *p, enum lag_detail lags,
                                void (*each)(void *arg, struct shares s), void *arg,
                                char error[ADMIN_ERROR_BYTES])
{
    sluice_v1_SubscriptionsResponse *r = malloc(sizeof *r);
    sluice_v1_SubscriptionsRequest request = { .own_lags = lags == LAGS_OWN };
    const uint64_t deadline_ns = lags != LAGS_NONE ? clock_monotonic_ns() + LAGS_MS * NS_PER_MS : 0;
    int e = r != NULL ? 0 : -ENOMEM;

    for (bool more = true; e == 0 && more; more = r->more && r->subscriptions_count > 0) {
        memset(r, 0, sizeof *r);
        shares_ask_lags_until(&request, deadline_ns);
        e = pipeline_subscriptions(p, &request, &(struct admin_asker){ .name = "" }, r, error);
        for (struct shares s = { 0 }; shares_next(&s, r->subscriptions, r->subscriptions_count);) {
            each(arg, s);
            memcpy(request.after, s.at->position.name, sizeof request.after);
        }
    }
    free(r);
    return e;
}

/* --- changes ---------------------------------------------------------------------------------- */

/* Finds the place that the operator means, as a reader would find it, in the log of this
 * history. */
static int find_place(struct pipeline *p, const sluice_v1_SubscriptionSetRequest *request,
                      sluice_v1_PositionChange *ret, char error[ADMIN_ERROR_BYTES])
{
    const uint64_t time_ns =
        request->from_first || request->from_time_ns != 0 ? request->from_time_ns : UINT64_MAX;
    const bool has_after = request->after[0] != '\0';
    struct follower f = { .last = UINT64_MAX };
    struct committed *committed;
    struct record_source log;
    struct follow_fault fault;
    struct ingestion_id after;
    enum follow_code code;
    int e;

    if (has_after + (request->from_time_ns != 0) + request->from_first > 1)
        return refuse(error, -EINVAL,
                      "only one of after, from_time_ns and from_first can be the beginning");
    if (has_after && position_parse(&after, &f.name.epoch, request->after) < 0)
        return refuse(error, -EINVAL, "a position is <epoch>-<index>-<slot>");
    e = committed_open(&committed, p->cluster, p->store, p->log_dir);
    if (e < 0)
        return refuse(error, -EAGAIN, "the log cannot be read now: %s", strerror(-e));
    log = committed_source(committed, pipeline_type_names, p);
    if (!has_after && !request->from_first && live_lacks_inherited(&log, log.last(log.arg))) {
        committed_close(committed);
        return refuse(
            error, -EAGAIN,
            "this node has restarted, and no leader has confirmed the end of its log yet");
    }
    code = has_after ? follower_start_after(&f, &log, &after, &fault)
                     : follower_start_since(&f, &log, time_ns, &fault);
    ret->epoch = f.at.epoch;
    ret->index = f.at.index;
    ret->slot = f.at.slot;
    follower_fini(&f);
    committed_close(committed);
    if (code == FOLLOW_OK)
        return 0;
    return refuse(error, code == FOLLOW_NOT_READY || code == FOLLOW_AHEAD ? -EAGAIN : -EINVAL, "%s",
                  fault.message);
}

/* Checks that no program reads it. */
static int check_free(const struct positions *positions, const char *name,
                      char error[ADMIN_ERROR_BYTES])
{
    const sluice_v1_NamedPosition *at = positions_find(positions, name);
    char sentence[HOLDS_SENTENCE_BYTES];

    if (at == NULL)
        return refuse(error, -ENOENT, "there is no subscription '%s'", name);
    for (uint32_t i = 0; i < at->shares; i++) {
        if (!position_is_held(&at[i], clock_unix_ns()))
            continue;
        holds_say_in_use(&at[i], sentence);
        return refuse(error, -EBUSY, "%s: %s first", sentence,
                      share_is_of_group(&at[i]) ? "stop all members of the group"
                                                : "end that program");
    }
    return 0;
}

/* Checks that no share awaits a rollback. */
static int check_no_rollback(const sluice_v1_NamedPosition *first, uint64_t epoch,
                             char error[ADMIN_ERROR_BYTES])
{
    for (const sluice_v1_NamedPosition *at = first; at < first + first->shares; at++) {
        if (at->rollback || share_rollback_is_due(at, epoch))
            return refuse(error, -EBUSY,
                          "share %u of '%s' may still have results of events that a failover or "
                          "restore has removed: run the group until it has committed once, or "
                          "delete the group and rebuild its results",
                          at->share, at->name);
    }
    return 0;
}

/* Writes n changes to the log in one entry; *ret_known is the result. */
static int change(struct pipeline *p, uint64_t epoch, const sluice_v1_PositionChange *c, size_t n,
                  struct known **ret_known, char error[ADMIN_ERROR_BYTES])
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_positions_tag };
    sluice_v1_NodeReply *reply = calloc(1, sizeof *reply);
    size_t encoded = n;
    int e;

    if (reply == NULL)
        return refuse(error, -ENOMEM, "no memory");
    request.body.positions.size = (pb_size_t)positions_encode(
        epoch, c, &encoded, request.body.positions.bytes, sizeof request.body.positions.bytes);
    assert(encoded == n); /* a release or a copy takes less than 220 bytes for each share */
    e = cluster_ask_in(p->cluster, epoch, &request, CHANGE_NS, reply);
    if (e == 0)
        e = cluster_wait(p->cluster, reply->index, CHANGE_NS);
    if (e < 0)
        refuse(error, e, "%s", reply->sentence[0] != '\0' ? reply->sentence : strerror(-e));
    free(reply);
    return e < 0 ? e : take_known(p, ret_known, error);
}

/* Members may also come to a copy that has inherited a rollback, and is still where it began. */
static bool has_group(const sluice_v1_NamedPosition *first)
{
    for (const sluice_v1_NamedPosition *at = first; at < first + first->shares; at++) {
        if (share_is_of_group(at) ||
            (at->began_epoch != 0 && at->began_index == at->index && at->began_slot == at->slot))
            return true;
    }
    return false;
}

static bool is_done(const struct positions *positions, const sluice_v1_PositionChange *c)
{
    const sluice_v1_NamedPosition *at = positions_find(positions, c->name);

    if (c->kind == sluice_v1_PositionChange_Kind_REMOVE)
        return at == NULL;
    return at != NULL && at->index == c->index && at->slot == c->slot;
}

int pipeline_subscription_set(struct pipeline *p, const sluice_v1_SubscriptionSetRequest *request,
                              const struct admin_asker *asker, sluice_v1_SubscriptionsResponse *ret,
                              char error[ADMIN_ERROR_BYTES])
{
    sluice_v1_PositionChange c = { .kind = request->remove ? sluice_v1_PositionChange_Kind_REMOVE
                                                           : sluice_v1_PositionChange_Kind_SEEK };
    const uint64_t epoch = cluster_epoch(p->cluster, UINT64_MAX);
    struct known *known;
    int e = take_known(p, &known, error);

    if (e < 0)
        return e;
    memcpy(c.name, request->name, sizeof c.name);
    pipeline_actor(p, asker, c.actor, sizeof c.actor);
    e = check_free(&known->positions, c.name, error);
    const sluice_v1_NamedPosition *first = positions_find(&known->positions, c.name);

    /* An assignment has one position for both undoing and reading, so a seek would move both. */
    if (e == 0 && !request->remove && has_group(first))
        e = check_no_rollback(first, epoch, error);
    free(known);
    if (e == 0 && !request->remove)
        e = find_place(p, request, &c, error);
    if (e == 0)
        e = change(p, epoch, &c, 1, &known, error);
    if (e < 0)
        return e;
    if (!is_done(&known->positions, &c))
        e = refuse(error, -EBUSY, "a program reads '%s' since a moment ago: nothing was changed",
                   c.name);
    else if (!request->remove)
        e = tell_one(p, &known->positions, c.name, ret, error);
    free(known);
    return e;
}

/* Makes the change that the holder's node would write if the program had ended. It changes
 * nothing if another program has taken the share meanwhile. */
static sluice_v1_PositionChange release_of(const sluice_v1_NamedPosition *at)
{
    sluice_v1_PositionChange c = { .kind = sluice_v1_PositionChange_Kind_RELEASE,
                                   .share = at->share,
                                   .shares = at->shares,
                                   .session = at->session,
                                   .epoch = at->epoch,
                                   .index = at->index,
                                   .slot = at->slot };

    memcpy(c.name, at->name, sizeof c.name);
    memcpy(c.holder, at->holder, sizeof c.holder);
    return c;
}

/* Only the first change names the operator, so that the audit trail lists the command once. */
static int release_shares(struct pipeline *p, uint64_t epoch, const sluice_v1_NamedPosition *first,
                          const struct admin_asker *asker, struct known **ret_known,
                          char error[ADMIN_ERROR_BYTES])
{
    sluice_v1_PositionChange changes[POSITIONS_SHARES_MAX];
    size_t n = 0;

    for (uint32_t k = 0; first != NULL && k < first->shares; k++) {
        if (first[k].holder[0] != '\0')
            changes[n++] = release_of(&first[k]);
    }
    if (n == 0)
        return take_known(p, ret_known, error);
    pipeline_actor(p, asker, changes[0].actor, sizeof changes[0].actor);
    return change(p, epoch, changes, n, ret_known, error);
}

int pipeline_subscription_release(struct pipeline *p,
                                  const sluice_v1_SubscriptionReleaseRequest *request,
                                  const struct admin_asker *asker,
                                  sluice_v1_SubscriptionsResponse *ret,
                                  char error[ADMIN_ERROR_BYTES])
{
    const uint64_t epoch = cluster_epoch(p->cluster, UINT64_MAX);
    struct known *before = NULL, *after = NULL;
    /* Without the barrier, a node that is behind might not know the present holder. */
    int e = pipeline_barrier(p, error) ?: take_known(p, &before, error);
    const sluice_v1_NamedPosition *at =
        e == 0 ? positions_find(&before->positions, request->name) : NULL;

    e = e ?: release_shares(p, epoch, at, asker, &after, error);
    e = e ?: tell_one(p, &after->positions, request->name, ret, error);
    free(before);
    free(after);
    return e;
}

/* --- starting at the positions of another name ------------------------------------------------ */

static int check_copy(const struct positions *positions, const sluice_v1_SubscriptionCopyRequest *r,
                      char error[ADMIN_ERROR_BYTES])
{
    const sluice_v1_NamedPosition *source = positions_find(positions, r->source);

    if (!positions_name_is_good(r->name))
        return refuse(error, -EINVAL, "a name has 1 to 64 letters, digits, '.', '_' and '-'");
    if (source == NULL)
        return refuse(error, -ENOENT, "there is no subscription '%s'", r->source);
    if (positions_find(positions, r->name) != NULL)
        return refuse(error, -EEXIST, "'%s' exists already: stop its consumers and delete it first",
                      r->name);
    if (positions->n + source->shares > CLUSTER_POSITIONS_MAX)
        return refuse(error, -ENOSPC,
                      "a cluster has at most %u named subscriptions, counting each share",
                      CLUSTER_POSITIONS_MAX);
    return 0;
}

/* Adds the rollbacks that the source's next reader would find to the changes of positions_copy().
 * A share without one gets the present epoch. */
static void pass_on_rollbacks(const sluice_v1_NamedPosition *source, uint64_t epoch,
                              sluice_v1_PositionChange *changes)
{
    const struct log_record now = { .term = epoch << CLUSTER_EPOCH_SHIFT };
    uint64_t awaited[POSITIONS_SHARES_MAX];
    bool awaits = false;

    for (uint32_t k = 0; k < source->shares; k++) {
        sluice_v1_NamedPosition at = source[k];

        share_rollback_note_use(&at, &now);
        awaited[k] = share_rollback_epoch(&at, 1);
        awaits |= awaited[k] != 0;
    }
    for (uint32_t k = 0; awaits && k < source->shares; k++) {
        sluice_v1_PositionChange *release = &changes[2 * k + 1];

        assert(release->kind == sluice_v1_PositionChange_Kind_RELEASE && release->share == k);
        release->results_epoch = awaited[k] ?: epoch;
    }
}

/* Checks that no share of the new name is ahead of the source, as it was read. A consumer that has
 * created the name a moment earlier may have begun later. */
static int check_copied(const struct positions *positions, const sluice_v1_NamedPosition *source,
                        const sluice_v1_PositionChange *c, char error[ADMIN_ERROR_BYTES])
{
    const sluice_v1_NamedPosition *copy = positions_find(positions, c->name);

    if (copy == NULL)
        return refuse(error, -EAGAIN, "'%s' was not created: try again", c->name);
    for (uint32_t k = 0; k < copy->shares; k++) {
        if (copy->shares != source->shares ||
            position_is_before(&source[k], copy[k].index, copy[k].slot))
            return refuse(error, -EBUSY,
                          "a consumer has just started as '%s', and may have missed events: stop "
                          "it, delete the name, and try again",
                          c->name);
    }
    return 0;
}

int pipeline_subscription_copy(struct pipeline *p, const sluice_v1_SubscriptionCopyRequest *request,
                               const struct admin_asker *asker,
                               sluice_v1_SubscriptionsResponse *ret, char error[ADMIN_ERROR_BYTES])
{
    const uint64_t epoch = cluster_epoch(p->cluster, UINT64_MAX);
    sluice_v1_PositionChange *changes = calloc(2 * POSITIONS_SHARES_MAX, sizeof *changes);
    struct known *before = NULL, *after = NULL;
    int e = changes != NULL ? 0 : refuse(error, -ENOMEM, "no memory");

    e = e ?: pipeline_barrier(p, error) ?: take_known(p, &before, error);
    e = e ?: check_copy(&before->positions, request, error);
    if (e == 0) {
        const sluice_v1_NamedPosition *source = positions_find(&before->positions, request->source);
        sluice_v1_PositionChange like = {
            .session = clock_unix_ns(),
            .keeps_rollbacks = true,
        };

        snprintf(like.name, sizeof like.name, "%s", request->name);
        const size_t n = positions_copy(source, &like, changes);

        pass_on_rollbacks(source, epoch, changes);
        pipeline_actor(p, asker, changes->actor, sizeof changes->actor);
        e = change(p, epoch, changes, n, &after, error)
                ?: check_copied(&after->positions, source, changes, error);
    }
    e = e ?: tell_one(p, &after->positions, request->name, ret, error);
    free(changes);
    free(before);
    free(after);
    return e;
}

/* --- skipping an event ------------------------------------------------------------------------ */

/* Checks that this log has the event, and completes the change with its place and its share. */
static int find_event(const struct record_source *log, const char *id, sluice_v1_PositionChange *c,
                      char error[ADMIN_ERROR_BYTES])
{
    struct reader_name reader = { .epoch = 0 };
    struct follow_fault fault;
    struct log_record record;
    struct block_view view;
    struct ingestion_id at;
    const void *payload;

    if (position_parse(&at, &reader.epoch, id) < 0)
        return refuse(error, -EINVAL, "an ingestion id is <epoch>-<index>-<slot>");
    const int e = at.index >= log->first(log->arg) ? log->get(log->arg, at.index, &record, &payload)
                                                   : -ENOENT;

    if (e < 0 && e != -ENOENT && e != -EAGAIN)
        return refuse(error, -EAGAIN, "the event cannot be read now: %s", strerror(-e));
    if (e < 0 || record.type != LOG_EVENTS || record.term >> CLUSTER_EPOCH_SHIFT != at.epoch ||
        block_view(&view, payload, record.payload_bytes) < 0 || at.slot >= view.header->events)
        return refuse(error, -ENOENT, "the log has no event %s", id);
    c->epoch = at.epoch;
    c->index = at.index;
    c->slot = at.slot;
    c->share = view.desc[at.slot].symbol_hash % c->shares;
    if (position_check_reader(log, &at, &reader, &fault) != FOLLOW_OK)
        return refuse(error, -EINVAL, "%s", fault.message);
    return 0;
}

static int prepare_skip(struct pipeline *p, const struct positions *positions, const char *id,
                        sluice_v1_PositionChange *c, char error[ADMIN_ERROR_BYTES])
{
    const sluice_v1_NamedPosition *first = positions_find(positions, c->name);
    struct committed *committed;
    int e;

    if (first == NULL)
        return refuse(error, -ENOENT, "there is no subscription '%s'", c->name);
    c->shares = first->shares;
    e = committed_open(&committed, p->cluster, p->store, p->log_dir);
    if (e < 0)
        return refuse(error, -EAGAIN, "the log cannot be read now: %s", strerror(-e));
    const struct record_source log = committed_source(committed, pipeline_type_names, p);

    e = find_event(&log, id, c, error);
    committed_close(committed);
    return e;
}

/* Returns 1 if the share has the skip, 0 if it can take it, or a negative errno. */
static int check_skip(const struct positions *positions, const sluice_v1_PositionChange *c,
                      char error[ADMIN_ERROR_BYTES])
{
    const sluice_v1_NamedPosition *first = positions_find(positions, c->name);

    if (first == NULL || first->shares != c->shares)
        return refuse(error, -EAGAIN, "'%s' has just been deleted or divided anew", c->name);
    const sluice_v1_NamedPosition *at = &first[c->share];

    if (!share_is_of_group(at))
        return refuse(error, -EINVAL,
                      "no consumer group reads this event of '%s': use `sluice subscription seek`",
                      c->name);
    if (!position_is_before(at, c->index, c->slot))
        return refuse(error, -EALREADY, "share %u of '%s' has already passed this event", at->share,
                      c->name);
    if (stuck_has_skip(at, c->index, c->slot))
        return 1;
    if (at->skips_count == GROUP_SKIPS_MAX)
        return refuse(error, -ENOSPC,
                      "share %u of '%s' has %zu skips ahead of it, which is the limit: let the "
                      "group pass them first, if need be with smaller batches",
                      at->share, c->name, GROUP_SKIPS_MAX);
    return 0;
}

/* Writes the skip. A running member may have passed the event by the time that this node looks. */
static int write_skip(struct pipeline *p, uint64_t epoch, const sluice_v1_PositionChange *c,
                      struct known **known, char error[ADMIN_ERROR_BYTES])
{
    struct known *after;
    int e = change(p, epoch, c, 1, &after, error);

    if (e < 0)
        return e;
    free(*known);
    *known = after;
    e = check_skip(&after->positions, c, error);
    if (e == 0)
        return refuse(error, -EAGAIN, "'%s' has just been moved: nothing was skipped", c->name);
    return e == -EALREADY ? 0 : e;
}

int pipeline_subscription_skip(struct pipeline *p, const sluice_v1_SubscriptionSkipRequest *request,
                               const struct admin_asker *asker,
                               sluice_v1_SubscriptionsResponse *ret, char error[ADMIN_ERROR_BYTES])
{
    sluice_v1_PositionChange c = { .kind = sluice_v1_PositionChange_Kind_SKIP };
    const uint64_t epoch = cluster_epoch(p->cluster, UINT64_MAX);
    struct known *known = NULL;
    int e = pipeline_barrier(p, error) ?: take_known(p, &known, error);

    memcpy(c.name, request->name, sizeof c.name);
    pipeline_actor(p, asker, c.actor, sizeof c.actor);
    e = e ?: prepare_skip(p, &known->positions, request->event, &c, error);
    e = e ?: check_skip(&known->positions, &c, error);
    e = e ?: write_skip(p, epoch, &c, &known, error);
    if (e >= 0)
        e = tell_one(p, &known->positions, c.name, ret, error);
    free(known);
    return e;
}
