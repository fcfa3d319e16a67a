/*
 * reader_checks.c - compares what the programs of readers.c get with the committed history.
 *
 *   - a program gets the wanted events of its node's log, in order and once each
 *   - it passes no wanted event without being told, and keeps none that this log does not have
 *   - it is told of no loss that has not happened, and only by a node that can know of it
 *   - it gets no event that is withdrawn at its node, and passes those silently
 *   - its lag is 0 exactly when no event follows its position
 *
 * Two logs may have entries of one epoch, but of different terms, at the same index
 * (design/subscriptions.md). A program may keep such an entry only if its name's position is
 * past it. history.c checks that the remaining region had votes then.
 */
#include "tests/sim/readers.h"
#include "tests/sim/withdrawals.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#define TERMS_KEPT 64u /* by a base */

static_assert(EVENTS_MAX < 32, "a bit for each event of an entry");

static uint64_t epoch_at(const struct history *h, uint64_t index)
{
    return index <= h->committed ? h->entry[index].term >> CLUSTER_EPOCH_SHIFT : 0;
}

/* The position in front of a log's first record has that record's epoch. */
static bool is_in(const struct history *h, const struct ingestion_id *at)
{
    return at->index == 0 || epoch_at(h, at->index) == at->epoch ||
           (at->slot == POSITION_RECORD_END && epoch_at(h, at->index + 1) == at->epoch);
}

static uint32_t wanted(const struct program *p, uint64_t index)
{
    const struct committed_entry *e = &p->log->entry[index];

    return ((1u << e->events) - 1) & ~(p->trades_only ? e->quotes : 0);
}

static uint32_t expired(const struct program *p, const struct expiry *x, uint64_t index)
{
    const struct committed_entry *e = &p->log->entry[index];

    return e->time_ns < x->since_ns[TYPE_QUOTE] ? e->quotes : 0;
}

/* The wanted events of an entry that the program neither has nor was told about. */
static uint32_t lacks(const struct program *p, uint64_t index)
{
    return wanted(p, index) & ~p->has[index] & ~slots_to(&p->floor, index) &
           ~expired(p, &p->not_expected, index);
}

struct ingestion_id reader_checks_last_event(const struct history *h, uint64_t index)
{
    for (; index > 0; index--)
        if (h->entry[index].events > 0)
            return (struct ingestion_id){ epoch_at(h, index), index, h->entry[index].events - 1 };
    return (struct ingestion_id){ epoch_at(h, 0), 0, 0 };
}

/* May a log that begins there have forgotten where the epoch ends? */
static bool has_forgotten(const struct history *h, uint64_t epoch, uint64_t first)
{
    unsigned terms = 0;

    for (uint64_t i = 2; i < first; i++)
        terms += epoch_at(h, i) > epoch && h->entry[i].term != h->entry[i - 1].term;
    return terms >= TERMS_KEPT;
}

static void undo(struct program *p, const struct ingestion_id *to)
{
    p->has[to->index] &= slots_to(to, to->index);
    memset(&p->has[to->index + 1], 0, (INDEX_MAX - to->index - 1) * sizeof p->has[0]);
    if (position_is_after(&p->floor, to))
        p->floor = *to;
    p->checked = 0;
}

/* The program goes on after this position in its node's log. Its events up to there have to be in
 * that log, unless they lie in front of its beginning. */
static void change_log(struct program *p, const struct ingestion_id *at)
{
    const struct history *was = p->read_from;
    uint64_t i = p->floor.index + 1;

    if (p->log == NULL)
        violation("reader %u is served by node %u, which has no log", p->number,
                  number_of(p->node));
    p->read_from = p->log;
    if (was == NULL || was == p->log)
        return;
    p->checked = 0;
    while (i <= at->index && was->entry[i].term == p->log->entry[i].term)
        i++;
    if (i > at->index)
        return;
    if (epoch_at(was, i) != epoch_at(p->log, i) && (i < at->index || p->has[i] != 0))
        violation("reader %u goes on after " ID " at node %u, but has entry %" PRIu64
                  " of another history",
                  p->number, ID_OF(at), number_of(p->node), i);
    sim.reader_twins += epoch_at(was, i) == epoch_at(p->log, i);
    p->floor = *at;
}

/* A name does not go back past its stored position. */
void reader_checks_same_term(const struct program *p)
{
    const uint64_t i = p->after.index;

    if (p->name[0] == '\0' && p->epoch != 0 && p->read_from != NULL && p->log != NULL &&
        i > p->floor.index && p->read_from->entry[i].term != p->log->entry[i].term)
        violation("reader %u goes on after " ID ", where it has read an entry of another term",
                  p->number, ID_OF(&p->after));
}

/* --- events ----------------------------------------------------------------------------------- */

uint64_t reader_checks_gap(struct program *p)
{
    change_log(p, &p->after);
    for (uint64_t i = p->checked; i <= p->after.index; p->checked = i++) {
        p->has[i] |= p->was_hidden[i] & slots_to(&p->after, i);
        if ((lacks(p, i) & slots_to(&p->after, i)) != 0)
            return i;
        p->has[i] |= expired(p, &p->not_expected, i) & slots_to(&p->after, i);
    }
    return 0;
}

void reader_checks_complete(struct program *p)
{
    const uint64_t gap = reader_checks_gap(p);

    if (gap != 0)
        violation("reader %u is at " ID " at node %u, and has missed events of entry %" PRIu64
                  " without being told",
                  p->number, ID_OF(&p->after), number_of(p->node), gap);
}

/* A program does not expect the events that have expired when it begins with the log. */
static void expect_from(struct program *p, const struct record_source *log,
                        const struct ingestion_id *at, bool is_new)
{
    p->not_expected = (struct expiry){ 0 };
    p->was_told = at->slot == POSITION_RECORD_END;
    if (is_new)
        log->expiry(log->arg, &p->not_expected);
}

void reader_checks_opened(struct program *p, const struct record_source *log)
{
    if (withdrawals_are_in(sim.seed))
        memset(p->was_hidden, 0, sizeof p->was_hidden);
    subscription_begun(p->subscription, &p->opened);
    expect_from(p, log, &p->opened, p->after.index == 0);
}

/* A new run of a named program has to learn of the lost events that earlier runs have got, unless
 * the name is lost, too, or two failovers have competed. returns.c checks a program that is back
 * from the lost region before that region has reported it. */
static void note_untold(struct program *p, const struct record_source *log)
{
    const struct history *was = p->read_from, *h = p->log;

    if (h->entry[p->named_index].term != p->named_term || p->named_index == 0) {
        p->named_index = log->last(log->arg);
        p->named_term = h->entry[p->named_index].term;
        p->untold = 0;
        p->owed_in = NULL;
        return;
    }
    if (p->after.index != 0 || was == NULL || h->parent != was)
        return;
    for (uint64_t i = was->committed; i > p->named_index; i--) {
        if (p->has[i] == 0 || epoch_at(h, i) == epoch_at(was, i) ||
            epoch_at(h, h->committed) != h->epoch)
            continue;
        if (p->has_returned && !p->awaits_rollback) {
            if (p->owed_in != h)
                trace("reader %u is back from the lost region, and is owed a rollback", p->number);
            p->owed = p->lost_grant;
            p->owed_in = h;
        } else {
            p->untold = i;
            p->untold_in = h;
        }
    }
}

void reader_checks_begun(struct program *p, const struct record_source *log,
                         const struct subscription_name *name)
{
    const bool stays =
        name == NULL || (name->continued ? p->after.index != 0
                                         : name->is_new && position_is_same(&name->at, &p->opened));
    const uint64_t first = log->first(log->arg);
    struct ingestion_id begun;

    if (name != NULL)
        note_untold(p, log);
    subscription_begun(p->subscription, &begun);
    if (!position_is_same(&begun, stays ? &p->opened : &name->at))
        violation("reader %u had " ID ", and begins after " ID, p->number, ID_OF(&p->after),
                  ID_OF(&begun));
    if (!stays)
        expect_from(p, log, &begun, false);
    if (!stays || p->after.index == 0) { /* events may come again */
        if (stays || p->read_from == NULL || p->has_undone || sim.newest->epoch > 1)
            p->floor = begun;
        undo(p, &begun);
    }
    p->after = p->acked = p->given = begun;
    if (name != NULL && !is_in(p->log, &begun) && has_forgotten(p->log, begun.epoch, first))
        return;
    if (!is_in(p->log, &begun))
        violation("node %u accepts the position " ID ", which is not in its log",
                  number_of(p->node), ID_OF(&begun));
    reader_checks_complete(p);
}

void reader_checks_reading(struct program *p)
{
    const struct withdrawals *list = p->log != NULL ? withdrawals_at(p->node, p->log) : NULL;

    for (uint64_t i = p->after.index; list != NULL && i <= p->log->committed; i++)
        p->was_hidden[i] |= withdrawals_hidden(list, p->log, i);
}

/* A position without events may be the first thing that the program gets from this log. */
void reader_checks_position(struct program *p)
{
    if (p->log != NULL)
        change_log(p, &p->after);
}

void reader_checks_event(struct program *p, const struct ingestion_id *id, uint32_t number)
{
    const struct dedupe_place place = { id->index, (uint16_t)id->slot };
    const struct accepted *a;

    change_log(p, &p->after);
    a = retention_find(p->log, number, place);
    if (!is_in(p->log, id) || a->place.index != id->index || a->place.slot != id->slot)
        violation("reader %u gets event %u as " ID ", where the log does not have it", p->number,
                  number, ID_OF(id));
    if (!position_is_after(id, &p->after) || (wanted(p, id->index) >> id->slot & 1) == 0)
        violation("reader %u gets " ID " after " ID ": again, or against its pattern", p->number,
                  ID_OF(id), ID_OF(&p->after));
    if (withdrawals_hidden(withdrawals_at(p->node, p->log), p->log, id->index) >> id->slot & 1)
        violation("reader %u gets " ID ", which is withdrawn", p->number, ID_OF(id));
    if (p->log != p->untold_in)
        p->untold = 0;
    if (p->untold != 0 && id->epoch == p->log->epoch)
        violation("reader %u gets " ID ", and was not told that entry %" PRIu64 " is lost",
                  p->number, ID_OF(id), p->untold);
    p->has[id->index] |= 1u << id->slot;
    p->given = *id;
    sim.reader_events++;
}

bool reader_checks_has_all(const struct program *p)
{
    const struct ingestion_id last = reader_checks_last_event(sim.newest, sim.newest->committed);

    return p->read_from == sim.newest && !position_is_after(&last, &p->after);
}

/* --- errors ----------------------------------------------------------------------------------- */

static void check_lost(const struct program *p, const char *told)
{
    if (p->log == NULL || is_in(p->log, &p->after) || p->after.epoch > p->log->epoch)
        violation("node %u, of epoch %" PRIu64 ", tells reader %u that " ID " %s",
                  number_of(p->node), p->node->epoch, p->number, ID_OF(&p->after), told);
}

void reader_checks_taken_back(struct program *p, const struct record_source *log,
                              const struct ingestion_id *resume)
{
    const uint64_t twins = sim.reader_twins;
    uint64_t end = resume->index, uncertain = 0;

    while (p->log != NULL && end < p->log->committed && epoch_at(p->log, end + 1) <= p->after.epoch)
        end++;
    if (p->log == NULL || p->epoch >= epoch_at(p->log, end + 1))
        check_lost(p, "is taken back");
    if (position_first_uncertain(log, end, &uncertain) < 0) /* the bucket may fail this time */
        uncertain = resume->index + 1;
    /* The epoch of a pruned entry is not known any more. */
    if (!(is_in(p->log, resume) || resume->index + 1 < log->first(log->arg)) ||
        resume->index != (uncertain > 0 ? MAX(uncertain - 1, 1) : end))
        violation("reader %u is taken back from " ID " to " ID
                  ", which is not where the certain part of the epoch ends",
                  p->number, ID_OF(&p->after), ID_OF(resume));
    if (!position_is_after(&p->after, resume))
        violation("reader %u is taken back from " ID ", which is certain", p->number,
                  ID_OF(&p->after));
    undo(p, resume);
    p->after = p->taken_back_to = *resume;
    p->untold = 0;
    p->owed_in = NULL;
    p->has_undone = true;
    reader_checks_complete(p);
    if (sim.reader_twins != twins && end + 1 >= log->first(log->arg))
        violation("reader %u is taken back to " ID ", and keeps an entry of another term",
                  p->number, ID_OF(resume));
    sim.reader_take_backs++;
}

/* The name's rollback comes after all events that the log has surely kept. */
void reader_checks_rolled_back(struct program *p, const struct record_source *log,
                               const struct ingestion_id *resume)
{
    p->log = p->log ?: p->read_from;
    if (p->log == p->untold_in && p->untold != 0 && p->untold <= resume->index)
        violation("reader %u is rolled back to " ID ", and keeps entry %" PRIu64, p->number,
                  ID_OF(resume), p->untold);
    if (position_is_after(&p->after, resume)) /* the rollback is a repeated one */
        undo(p, resume);
    p->untold = 0;
    p->owed_in = p->owed_in != p->log ? p->owed_in : NULL;
    p->after = *resume;
    reader_checks_broken(p, log);
    reader_checks_complete(p);
    sim.reader_take_backs++;
}

/* The log has an entry of the position's epoch at its index, but not its event: the program has
 * read an entry of another term there. */
static bool lacks_its_slot(const struct program *p)
{
    const struct ingestion_id *at = &p->after;

    return p->log != NULL && epoch_at(p->log, at->index) == at->epoch &&
           at->slot < POSITION_RECORD_END && at->slot > 0 &&
           at->slot >= p->log->entry[at->index].events;
}

void reader_checks_refused(struct program *p, const struct record_source *log)
{
    p->has_undone = true;
    if (lacks_its_slot(p))
        return;
    check_lost(p, "is of another history");
    for (uint64_t i = 1; i <= p->after.index; i++) {
        if (epoch_at(p->log, i) == p->after.epoch &&
            !has_forgotten(p->log, p->after.epoch, log->first(log->arg)))
            violation("reader %u is refused at " ID ", though the log has that epoch", p->number,
                      ID_OF(&p->after));
    }
}

static void check_pruned(struct program *p, const struct expiry *x,
                         const struct ingestion_id *resume)
{
    const struct ingestion_id last = reader_checks_last_event(p->log, resume->index);

    if (!is_in(p->log, &p->after) && !has_forgotten(p->log, p->after.epoch, resume->index + 1) &&
        !position_is_same(&p->after, &p->taken_back_to))
        violation("reader %u is told that the log begins later, but not that " ID " is taken back",
                  p->number, ID_OF(&p->after));
    /* Only the record of a failover tells whether a position from before it is certain. */
    if (x->first == resume->index + 1 && x->last_pruned.epoch != 0 && is_in(p->log, &p->after) &&
        (p->epoch == 0 || MAX(p->epoch, p->after.epoch) >= resume->epoch) &&
        p->after.index == last.index && p->after.slot >= last.slot && reader_checks_gap(p) == 0)
        violation("reader %u has all events up to " ID ", but is told that the log begins later",
                  p->number, ID_OF(&p->after));
    undo(p, resume);
    p->floor = *resume;
    p->read_from = p->log;
    sim.reader_prunes++;
}

static void pass_expired(struct program *p, const struct expiry *x, const struct ingestion_id *to)
{
    for (uint64_t i = p->checked; i <= to->index; i++)
        p->has[i] |= expired(p, x, i) & slots_to(to, i);
}

/* The error that was put off is still to come, at the next connection. */
void reader_checks_broken(struct program *p, const struct record_source *log)
{
    struct expiry x;

    log->expiry(log->arg, &x);
    if (p->was_told && p->read_from == p->log)
        pass_expired(p, &x, &p->after);
}

/* Has the log once begun at this entry? An error may wait behind a frame that tells the epoch, and
 * the beginning may move on meanwhile. The next connection is then told of the new one. */
static bool has_begun_at(const struct history *h, uint64_t index)
{
    for (uint64_t i = index; i <= h->committed; i++) {
        if (h->entry[i].begins == index)
            return true;
    }
    return false;
}

void reader_checks_missed(struct program *p, const struct record_source *log,
                          const struct ingestion_id *resume)
{
    const uint32_t missed = lacks(p, resume->index);
    const struct expiry x = p->node_expiry;
    const bool have_expired = missed != 0 && (missed & ~expired(p, &x, resume->index) &
                                              ~p->was_hidden[resume->index]) == 0;

    if (resume->index + 1 == log->first(log->arg) || resume->index + 1 == x.first ||
        (!have_expired && resume->index < x.first && has_begun_at(p->log, resume->index + 1))) {
        check_pruned(p, &x, resume);
        return;
    }
    if (p->awaits_rollback && resume->index < log->first(log->arg)) { /* it ends at the parting */
        undo(p, resume);
        p->floor = *resume;
        return;
    }
    if (!have_expired)
        violation("reader %u is told that events up to " ID " have expired, but lacks %x there",
                  p->number, ID_OF(resume), missed);
    change_log(p, &p->after); /* the report may be the first thing that it gets from this log */
    p->has[resume->index] |= missed;
    if (p->was_told)
        pass_expired(p, &x, resume);
    p->after = *resume;
    reader_checks_complete(p);
    sim.reader_expiries++;
}

void reader_checks_skips(const struct program *p, const struct record_source *log,
                         const struct ingestion_id *to)
{
    if (p->given.index >= log->first(log->arg) && position_is_after(&p->given, &p->acked))
        violation("%s moves to " ID ", past events after " ID " that are not acknowledged", p->name,
                  ID_OF(to), ID_OF(&p->acked));
}

/* --- others ----------------------------------------------------------------------------------- */

void reader_checks_lag(const struct program *p, const struct record_source *log)
{
    const uint64_t first = log->first(log->arg), last = log->last(log->arg);
    struct ingestion_id event = reader_checks_last_event(p->log, last);
    struct last_event found = { .searched = 0 };
    uint64_t lag;

    if (last == 0 || position_find_last_event(log, last, &found) < 0)
        return;
    lag = position_lag_entries(&p->after, &found.at, first);
    if ((lag > 0) != (event.index >= first && position_is_after(&event, &p->after)))
        violation("reader %u at " ID " has a lag of %" PRIu64 ", and the last event is " ID,
                  p->number, ID_OF(&p->after), lag, ID_OF(&event));
}

struct ingestion_id reader_checks_roll_back(struct program *p)
{
    const uint64_t back = between(1, 30);
    struct ingestion_id to;

    if (p->read_from == NULL || p->after.index <= p->floor.index + back)
        return p->after;
    to = reader_checks_last_event(p->read_from, p->after.index - back);
    if (to.index <= p->floor.index)
        return p->after;
    to.slot = (uint32_t)draw(to.slot + 1);
    trace("reader %u rolls back to " ID, p->number, ID_OF(&to));
    undo(p, &to);
    p->has_undone = true;
    return to;
}
