/*
 * consumer.c - the list of holds, and the loop that checks a consumer's place and feeds it.
 */
#include "query/follow/consumer.h"

#include <string.h>
#include <sys/param.h>

#include "cluster/cluster.h"

#define STEP_BYTES (4u << 20)

/* --- holds ------------------------------------------------------------------------------------ */

struct log_hold *log_hold_get(struct consumers *all, const char *name)
{
    unsigned i = 0;

    if (all == NULL)
        return NULL;
    while (i < all->holds && strcmp(all->hold[i].name, name) != 0)
        i++;
    assert(i < LOG_HOLDS_MAX);
    all->hold[i].index = 0;
    if (i == all->holds) {
        all->hold[i].name = name;
        all->holds++;
    }
    return &all->hold[i];
}

void log_hold_move(struct log_hold *h, uint64_t index)
{
    if (h != NULL && atomic_exchange(&h->index, index) != index)
        jobs_tell(JOB_ON_CONSUMER);
}

static uint64_t allow(const struct consumers *all, bool with_resting, uint64_t wanted,
                      char *ret_names, size_t bytes)
{
    uint64_t allowed = wanted;

    assert(bytes > 0);
    ret_names[0] = '\0';
    for (unsigned i = 0; i < all->holds; i++) {
        const struct log_hold *h = &all->hold[i];
        const uint64_t index = with_resting || !h->rests ? h->index : LOG_HOLD_NONE;
        const size_t n = strlen(ret_names);

        if (index < wanted)
            snprintf(ret_names + n, bytes - n, "%s%s", n > 0 ? ", " : "", h->name);
        allowed = MIN(allowed, index);
    }
    return allowed;
}

uint64_t log_holds_allow(const struct consumers *all, uint64_t wanted, char *ret_names,
                         size_t bytes)
{
    return allow(all, true, wanted, ret_names, bytes);
}

bool log_holds_are_behind(const struct consumers *all, uint64_t wanted, char *ret_names,
                          size_t bytes)
{
    return allow(all, false, wanted, ret_names, bytes) < wanted;
}

/* --- the check -------------------------------------------------------------------------------- */

/* Returns 1 or 0, or why the log's record cannot be read. */
static int has_other_record(const struct record_source *log, const struct consumer_place *place)
{
    struct log_record r;
    const void *payload;

    return log->get(log->arg, place->at.index, &r, &payload)
               ?: (place->term ?: r.term) != r.term || (place->time_ns ?: r.time_ns) != r.time_ns;
}

enum follow_code consumer_check(const struct record_source *log, const struct consumer_place *place,
                                struct follow_fault *ret_fault)
{
    const struct ingestion_id *at = &place->at;
    const uint64_t last = log->last(log->arg);
    uint64_t present = 0; /* the log's epoch, if the place is archived */
    struct epoch_end end;
    struct log_record r;
    const void *payload;

    if (at->index == 0 || at->epoch == 0)
        return FOLLOW_OK;
    if (log->archived != NULL && at->index <= log->archived(log->arg) && last > 0 &&
        log->get(log->arg, last, &r, &payload) == 0)
        present = r.term >> CLUSTER_EPOCH_SHIFT;
    /* No failover has cut the present epoch, so a place in it needs nothing of the bucket. */
    if (present == at->epoch)
        return FOLLOW_OK;
    /* Nor does one whose epoch has a known end. */
    if (present > at->epoch && log->epoch_end(log->arg, at->epoch, last, &end) == 0 &&
        end.epoch_last == at->epoch) {
        if (at->index < end.next)
            return FOLLOW_OK;
        *ret_fault = (struct follow_fault){
            .code = FOLLOW_TAKEN_BACK,
            .error = -ESTALE,
            .resume = { at->epoch, end.next - 1, POSITION_RECORD_END },
            .message = "a failover or a restore has taken it back",
        };
        return ret_fault->code;
    }
    if (position_check(log, at, ret_fault) != FOLLOW_OK)
        return ret_fault->code == FOLLOW_PRUNED ? FOLLOW_OK : ret_fault->code;
    /* A data directory that was put back from a copy writes other records at the same place. */
    if (has_other_record(log, place) <= 0)
        return FOLLOW_OK;
    *ret_fault = (struct follow_fault){ FOLLOW_INVALID, -EUCLEAN,
                                        .message = "it is of another copy of this log" };
    return ret_fault->code;
}

/* --- steps ------------------------------------------------------------------------------------ */

static uint64_t next_index(const struct consumer *c)
{
    return c->place.at.index + (c->place.at.index == 0 || c->place.at.slot >= POSITION_RECORD_END);
}

/* A record that a cut or a prune has just removed is no failure: the next step learns which. */
static int fail_to_read(struct consumer *c, struct job *j, const struct follow_fault *f,
                        uint64_t first)
{
    const bool has_moved = f->error == -ENOENT && c->log->first(c->log->arg) != first;

    return job_fail(j, has_moved || f->error == -ESTALE ? -EAGAIN : f->error, "%s", f->message);
}

/* A failover may keep records of a deposed leader, in whose place this node had committed others of
 * the same epoch. The logs then part before the epoch's end, where the node has cut its own. A
 * place from there on that does not tell which record it means goes back once for each history. */
static bool may_be_cut(const struct consumer *c)
{
    const struct consumer_place *p = &c->place;
    const struct log_record of = { .index = p->at.index, .term = p->term, .time_ns = p->time_ns };
    uint64_t cut;
    int e;

    if (p->term == 0 && p->time_ns == 0)
        return !c->is_of_history;
    if ((e = has_other_record(c->log, p)) >= 0)
        return e > 0;
    /* After a prune, or without the bucket, only what was set aside can tell. */
    return c->log->first_cut(c->log->arg, p->at.epoch, &of, &cut) == 0 && cut != UINT64_MAX;
}

/* Returns 0 if the place is good, and CONSUMER_LOAD if the consumer has gone back. */
static int load(struct consumer *c, struct job *j, uint64_t first)
{
    const struct record_source *log = c->log;
    const struct ingestion_id *at = &c->place.at;
    struct follow_fault fault;
    int e = c->kind->load(c->arg, &c->place);
    enum follow_code code = e == 0 ? consumer_check(log, &c->place, &fault) : FOLLOW_OK;
    const uint64_t last = log->last(log->arg);
    uint64_t cut = UINT64_MAX, kept = code == FOLLOW_TAKEN_BACK ? fault.resume.index
                                      : code == FOLLOW_AHEAD    ? MIN(last, at->index - 1)
                                                                : 0;

    if (e < 0)
        return e;
    if (at->epoch != 0 && log->first_cut != NULL &&
        (e = log->first_cut(log->arg, at->epoch, NULL, &cut)) < 0)
        return job_fail(j, e, "the folder orphans of the data directory: %s", strerror(-e));
    /* The log knows nothing of an epoch that was abandoned as a whole. */
    if (cut <= at->index && (code == FOLLOW_INVALID || (code == FOLLOW_OK && may_be_cut(c)))) {
        code = FOLLOW_TAKEN_BACK;
        kept = cut - 1;
    }
    if (log->history(log->arg) != c->history)
        return -EAGAIN;
    if (code == FOLLOW_NOT_READY)
        return fail_to_read(c, j, &fault, first);
    e = code != FOLLOW_OK ? c->kind->take_back(c->arg, code, MIN(kept, cut - 1)) : 0;
    if (e == -EAGAIN && code == FOLLOW_AHEAD)
        return job_fail(j, e, "%s", fault.message);
    c->is_of_history |= e == 0 && (code == FOLLOW_OK || cut <= at->index);
    return e ?: code != FOLLOW_OK ? CONSUMER_LOAD : 0;
}

/* Returns 0 at the end, CONSUMER_PAUSE if there is more, or as take(). */
static int feed(struct consumer *c, struct job *j, uint64_t first, uint64_t last)
{
    const struct record_source *log = c->log;
    const bool skips = c->kind->skips_events && c->all != NULL && c->all->skip != NULL;
    struct ingestion_id *at = &c->place.at;
    bool has_missed = false; /* then `first` comes next, whatever it has */
    bool has_taken = false;
    struct follow_fault fault;
    struct log_record r;
    const void *payload;

    for (size_t bytes = 0; next_index(c) <= last; bytes += LOG_ALIGN + r.payload_bytes) {
        const uint64_t index =
            skips && !has_missed ? c->all->skip(next_index(c) - 1, last) : next_index(c);
        int e;

        if (bytes >= STEP_BYTES || job_stops(j))
            return CONSUMER_PAUSE;
        has_missed = index < first;
        if (has_missed) {
            if ((e = c->kind->missed(c->arg, index, first)) != 0)
                return e;
            c->place = (struct consumer_place){ .at = { 0, first - 1, POSITION_RECORD_END } };
            r.payload_bytes = 0;
            continue;
        }
        e = log->get(log->arg, index, &r, &payload);
        if (log->history(log->arg) != c->history)
            return -EAGAIN;
        if (e == -EREMOTEIO && c->kind->misses_holes && tiers_hole_at(index) != NULL) {
            if (has_taken) /* as after a prune, a step begins with what is missed */
                return CONSUMER_PAUSE;
            first = tiers_hole_at(index)->last + 1;
            r.payload_bytes = 0;
            continue;
        }
        if (e < 0) {
            fault_unreadable(&fault, index, e);
            return fail_to_read(c, j, &fault, first);
        }
        assert(r.index == index && index >= at->index);
        if ((e = c->kind->take(c->arg, &r, payload, index == at->index ? at->slot + 1 : 0)) != 0)
            return e;
        has_taken = true;
        c->place = (struct consumer_place){
            { r.term >> CLUSTER_EPOCH_SHIFT, index, POSITION_RECORD_END }, r.term, r.time_ns
        };
    }
    return 0;
}

static int take_step(struct consumer *c, struct job *j, uint64_t last)
{
    const struct record_source *log = c->log;
    const uint64_t history = log->history(log->arg), committed = log->last(log->arg);
    struct ingestion_id before;
    uint64_t first;
    int e;

    c->is_loaded &= history == c->history;
    c->is_of_history &= history == c->history;
    c->history = history;
    last = MIN(last, committed);
    if (c->is_loaded && next_index(c) > last)
        return 0;
    first = log->first(log->arg);
    if (first == 0 || committed < first)
        return job_fail(j, -EAGAIN, "the node has no log that is known as committed");
    if (!c->is_loaded && (e = load(c, j, first)) != 0)
        return e;
    c->is_loaded = true;
    before = c->place.at;
    log_hold_move(c->hold, next_index(c));
    e = feed(c, j, first, last);
    if (e < 0 || e == CONSUMER_LOAD)
        return e;
    if (c->kind->save != NULL && !position_is_same(&before, &c->place.at)) {
        const int saved = c->kind->save(c->arg, &c->place);

        if (saved != 0)
            return saved;
    }
    log_hold_move(c->hold, next_index(c));
    return e;
}

int consumer_step(struct consumer *c, struct job *j, uint64_t last)
{
    const int e = take_step(c, j, last);
    const uint64_t now_ns = job_now_ns(j);

    c->is_loaded &= e >= 0 && e != CONSUMER_LOAD;
    /* One more step after the last event closes the files that were packed or removed. */
    if (c->log->rest != NULL) {
        c->log->rest(c->log->arg);
        c->rest_ns = c->rest_ns != 0 && now_ns >= c->rest_ns ? 0 : now_ns + 2 * NS_PER_S;
        job_due(j, c->rest_ns ?: THREAD_FOREVER);
    }
    return MIN(e, 1);
}

void consumer_show(const struct consumer *c, struct job *j)
{
    if (c->is_loaded)
        job_reach(j, c->history, next_index(c) - 1);
}

void consumer_release(struct consumer *c)
{
    c->is_loaded = false;
    log_hold_move(c->hold, LOG_HOLD_NONE);
}

void consumer_init(struct consumer *c, const struct consumer_kind *kind, void *arg,
                   const struct record_source *log, struct consumers *all)
{
    assert(kind->load != NULL && kind->take_back != NULL && kind->missed != NULL);
    *c = (struct consumer){ kind, arg, log, all, .hold = log_hold_get(all, kind->name) };
}
