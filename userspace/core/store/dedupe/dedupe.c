/*
 * dedupe.c - the admitting thread's part of the dedupe index (A). Contract: dedupe.h; what it
 * shares with the others: internal.h.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "store/dedupe/internal.h"

#define AHEAD      12u            /* events between a prefetch and the next step */
#define SECONDS_NS (3 * NS_PER_S) /* an older second says nothing about now */

int dedupe_fail(struct dedupe *d, int error)
{
    int none = 0;

    assert(error < 0);
    return atomic_compare_exchange_strong(&d->error, &none, error) ? error : none;
}

int dedupe_condemn(struct dedupe *d, const struct run *r, int error)
{
    char name[RUN_NAME_BYTES];

    run_name(name, r->info.seq, false);
    if (file_remove(d->dirfd, name) == 0)
        (void)file_sync_dir(d->dirfd);
    return dedupe_fail(d, error);
}

static const struct key128 *key_at(const struct dedupe_events *v, size_t i)
{
    return (const void *)((const char *)v->key + i * v->stride);
}

static uint64_t timestamp_at(const struct dedupe_events *v, size_t i)
{
    return *(const uint64_t *)(const void *)((const char *)v->timestamp_ns + i * v->stride);
}

static bool is_retry(const struct dedupe_events *v, size_t i)
{
    return v->flags != NULL && (v->flags[i * v->stride] & DEDUPE_RETRY) != 0;
}

static struct entry entry_at(const struct dedupe_events *v, size_t i, uint64_t index, uint16_t slot)
{
    return (struct entry){ *key_at(v, i), entry_place(index, slot), v->content[i],
                           timestamp_at(v, i) };
}

/* Fetches the memory for event i in two steps, while other events are decided. */
static inline void look_ahead(const struct dedupe *d, const struct dedupe_events *v, size_t i)
{
    if (i + 2 * AHEAD < v->n)
        table_prefetch(&d->table, key_at(v, i + 2 * AHEAD));
    if (i + AHEAD < v->n)
        table_prefetch_entry(&d->table, key_at(v, i + AHEAD), timestamp_at(v, i + AHEAD));
}

static void look_at_first(const struct dedupe *d, const struct dedupe_events *v)
{
    for (size_t i = 0; i < v->n && i < 2 * AHEAD; i++)
        table_prefetch(&d->table, key_at(v, i));
    for (size_t i = 0; i < v->n && i < AHEAD; i++)
        table_prefetch_entry(&d->table, key_at(v, i), timestamp_at(v, i));
}

/* --- what is written, and what is to be ---------------------------------------------------------
 */

static uint64_t unwritten(struct dedupe *d)
{
    return d->entered_keys - atomic_load_explicit(&d->written_keys, memory_order_acquire);
}

/* Takes note of a run that B has written. */
static void take_up(struct dedupe *d)
{
    uint64_t covered = atomic_load_explicit(&d->covered, memory_order_acquire);

    if (covered <= d->table.covered)
        return;
    table_cover(&d->table, covered);
    d->seals = 0;
    atomic_store_explicit(&d->unwritten, unwritten(d), memory_order_relaxed);
}

uint64_t dedupe_floor_ns(struct dedupe *d)
{
    uint64_t files = atomic_load_explicit(&d->floor_ns, memory_order_relaxed);
    const uint64_t kept = atomic_load_explicit(&d->kept, memory_order_relaxed);
    uint64_t archive =
        d->unseen >= kept ? atomic_load_explicit(&d->unseen_ns, memory_order_relaxed) : 0;

    if (d->table.first > kept && d->table.first > d->unseen + 1 && d->lost_ns > archive)
        archive = d->lost_ns;
    return files > archive ? files : archive;
}

/* Tells B when a run is due, or wanted earlier, and tells the workers which events are late. */
static void publish(struct dedupe *d, bool wanted)
{
    uint64_t n = unwritten(d), floor = dedupe_floor_ns(d);

    if ((n >= d->flush_keys || wanted) &&
        atomic_load_explicit(&d->wanted, memory_order_relaxed) <= d->table.covered)
        atomic_store_explicit(&d->wanted, d->entered, memory_order_release);
    atomic_store_explicit(&d->unwritten, n, memory_order_relaxed);
    atomic_store_explicit(&d->late_before_ns,
                          floor > d->table.dropped_ns ? floor : d->table.dropped_ns,
                          memory_order_relaxed);
}

static bool has_room(struct dedupe *d, size_t n)
{
    uint64_t waiting = unwritten(d);

    return table_fits(&d->table, n) && (waiting == 0 || waiting + n <= d->unwritten_max);
}

int dedupe_ready(struct dedupe *d, size_t n)
{
    int error = atomic_load_explicit(&d->error, memory_order_relaxed);

    assert(n <= DEDUPE_EVENTS_MAX);
    if (error < 0)
        return error;
    take_up(d);
    if (has_room(d, n))
        return 0;
    publish(d, true);
    return atomic_load_explicit(&d->no_space, memory_order_relaxed) ? -ENOSPC : -EAGAIN;
}

bool dedupe_is_due(struct dedupe *d)
{
    uint64_t wanted = atomic_load_explicit(&d->wanted, memory_order_relaxed);

    return wanted > atomic_load_explicit(&d->covered, memory_order_relaxed) &&
           atomic_load_explicit(&d->committed, memory_order_relaxed) >= wanted;
}

uint64_t dedupe_late_before_ns(struct dedupe *d)
{
    return atomic_load_explicit(&d->late_before_ns, memory_order_relaxed);
}

/* --- admission ----------------------------------------------------------------------------------
 */

struct admission {
    const struct dedupe_events *events;
    uint64_t index, floor_ns;
    void *owner;
    uint8_t *verdict;
    struct dedupe_place *first;
    uint16_t slot;
    struct lookup *known; /* earlier answers about these events; or NULL */
    uint32_t known_at;
    struct lookup *asks; /* the questions of this call, or NULL: none yet */
    size_t asks_from;    /* the first event in question: nothing is entered from there on */
};

static uint8_t known_by(const struct entry *first, const struct entry *e, struct dedupe_place *ret)
{
    *ret = (struct dedupe_place){ entry_index(first), entry_slot(first) };
    return first->timestamp_ns == e->timestamp_ns && first->content == e->content ? DEDUPE_DUPLICATE
                                                                                  : DEDUPE_CONFLICT;
}

/* The answer about event i, or NULL. It may be of an earlier call by the same owner, which was not
 * repeated, and had the same id with other bytes there. */
static const struct entry *answer_for(struct admission *a, size_t i, const struct entry *e,
                                      uint8_t *ret_verdict)
{
    const struct lookup *l = a->known;

    if (l == NULL)
        return NULL;
    while (a->known_at < l->n && l->event[a->known_at] < i)
        a->known_at++;
    if (a->known_at == l->n || l->event[a->known_at] != i ||
        entry_compare(&l->entry[a->known_at], e) != 0 ||
        l->entry[a->known_at].content != e->content)
        return NULL;
    *ret_verdict = l->verdict[a->known_at];
    return &l->entry[a->known_at];
}

/* Has event i looked up. The verdicts on the events before it go with the question, because they
 * will be needed again. So a call that must ask several times learns more each time. */
static void ask(struct dedupe *d, struct admission *a, size_t i, const struct entry *e)
{
    uint8_t verdict = DEDUPE_NEW;
    const struct entry *answer = answer_for(a, i, e, &verdict);

    if (a->asks == NULL) {
        a->asks = lookup_new(d, a->owner);
        a->asks_from = i;
        for (uint32_t k = 0; k < a->known_at; k++)
            lookup_add(a->asks, a->known->event[k], &a->known->entry[k], a->known->verdict[k],
                       a->known->to);
    }
    lookup_add(a->asks, (uint32_t)i, answer != NULL ? answer : e, verdict,
               answer != NULL ? a->known->to : 0);
}

/* Decides an event that the table does not have, and may have dropped. Returns a verdict, or
 * -EINPROGRESS. The answer "not found" holds as long as the table still has all events that came
 * into files since. */
static int decide_dropped(struct dedupe *d, struct admission *a, size_t i, const struct entry *e)
{
    uint8_t verdict = DEDUPE_NEW;
    const struct entry *answer = answer_for(a, i, e, &verdict);
    bool holds =
        answer != NULL && (verdict != DEDUPE_NEW || d->table.dropped_index <= a->known->to);

    if (a->asks != NULL || !holds) {
        ask(d, a, i, e);
        return -EINPROGRESS;
    }
    if (verdict != DEDUPE_NEW)
        a->first[i] = (struct dedupe_place){ entry_index(answer), entry_slot(answer) };
    return verdict;
}

/* Returns the verdict on a retry, or -EINPROGRESS. */
static int decide_retry(struct dedupe *d, struct admission *a, size_t i, struct entry e)
{
    const struct entry *first;
    bool dropped;

    e.timestamp_ns = e.timestamp_ns > DEDUPE_RETRY_NS ? e.timestamp_ns - DEDUPE_RETRY_NS : 1;
    e.content = LOOKUP_ANY_CONTENT;
    first = table_find(&d->table, &e.key, e.timestamp_ns, &dropped);
    if (first != NULL) {
        a->first[i] = (struct dedupe_place){ entry_index(first), entry_slot(first) };
        return DEDUPE_CONFLICT;
    }
    return dropped || e.timestamp_ns <= a->floor_ns ? decide_dropped(d, a, i, &e) : DEDUPE_NEW;
}

static void decide(struct dedupe *d, struct admission *a, size_t i)
{
    struct entry e = entry_at(a->events, i, a->index, a->slot);
    bool dropped;
    const struct entry *first = table_find(&d->table, &e.key, e.timestamp_ns, &dropped);

    if (first == NULL || first->timestamp_ns != e.timestamp_ns) {
        int r = DEDUPE_NEW;

        if (is_retry(a->events, i))
            r = decide_retry(d, a, i, e);
        else if (dropped || (a->floor_ns > 0 && e.timestamp_ns <= a->floor_ns))
            r = decide_dropped(d, a, i, &e);
        a->verdict[i] = (uint8_t)r;
        if (r != DEDUPE_NEW)
            return;
    }
    if (first != NULL) {
        a->verdict[i] = known_by(first, &e, &a->first[i]);
        return;
    }
    if (a->asks != NULL)
        return;
    table_put(&d->table, &e);
    a->first[i] = (struct dedupe_place){ a->index, a->slot++ };
}

/* Enters events from i on as long as they are new at a glance, which nearly all are. Returns the
 * first one that has to be decided. */
static size_t admit_unknown(struct dedupe *d, struct admission *a, size_t i)
{
    const struct dedupe_events v = *a->events;

    for (; i < v.n; i++) {
        const struct entry e = entry_at(&v, i, a->index, a->slot);

        look_ahead(d, &v, i);
        if (a->asks != NULL || e.timestamp_ns <= a->floor_ns || is_retry(&v, i) ||
            !table_put_unknown(&d->table, &e))
            break;
        a->verdict[i] = DEDUPE_NEW;
        a->first[i] = (struct dedupe_place){ a->index, a->slot++ };
    }
    return i;
}

/* Takes the new events among the first n out of the table. */
static void take_out(struct dedupe *d, const struct dedupe_events *events, const uint8_t *verdict,
                     size_t n, uint64_t index)
{
    uint16_t slot = 0;

    for (size_t i = 0; i < n; i++) {
        struct entry e = entry_at(events, i, index, slot);
        bool removed;

        if (verdict[i] != DEDUPE_NEW)
            continue;
        removed = table_remove(&d->table, &e);
        assert(removed);
        slot++;
    }
    d->entered_keys -= slot;
}

int dedupe_admit(struct dedupe *d, const struct dedupe_events *events, uint64_t index, void *owner,
                 uint8_t *ret_verdict, struct dedupe_place *ret_first)
{
    struct admission a = { .events = events,
                           .index = index,
                           .floor_ns = dedupe_floor_ns(d),
                           .owner = owner,
                           .verdict = ret_verdict,
                           .first = ret_first };
    int error = atomic_load_explicit(&d->error, memory_order_relaxed);

    if (error < 0)
        return error;
    a.known = lookup_of(d, owner);
    if (a.known != NULL && a.known->refused) {
        lookup_free(a.known);
        return -EREMOTEIO;
    }
    assert(index > d->entered && index <= ENTRY_INDEX_MAX);
    assert(events->n <= DEDUPE_EVENTS_MAX && table_fits(&d->table, events->n));
    take_up(d);
    look_at_first(d, events);
    for (size_t i = 0; (i = admit_unknown(d, &a, i)) < events->n; i++)
        decide(d, &a, i);
    d->entered_keys += a.slot;
    if (a.known != NULL)
        lookup_free(a.known);
    if (a.asks != NULL) {
        take_out(d, events, ret_verdict, a.asks_from, index);
        memset(ret_verdict, DEDUPE_NEW, events->n);
        lookup_ask(d, a.asks);
        return -EINPROGRESS;
    }
    if (a.slot > 0)
        d->entered = index;
    publish(d, false);
    return a.slot;
}

void dedupe_withdraw(struct dedupe *d, const struct dedupe_events *events, const uint8_t *verdict,
                     uint64_t index)
{
    assert(index > atomic_load_explicit(&d->committed, memory_order_relaxed));
    assert(index <= d->entered && events->n <= DEDUPE_EVENTS_MAX);
    take_out(d, events, verdict, events->n, index);
    atomic_store_explicit(&d->unwritten, unwritten(d), memory_order_relaxed);
}

void dedupe_cut(struct dedupe *d, uint64_t from)
{
    uint64_t committed = atomic_load_explicit(&d->committed, memory_order_relaxed);

    if (from <= committed)
        from = committed + 1;
    if (d->entered >= from)
        d->entered = from - 1;
    /* The index up to which a run is wanted may never be committed. */
    if (atomic_load_explicit(&d->wanted, memory_order_relaxed) >= from)
        atomic_store_explicit(&d->wanted, 0, memory_order_release);
    publish(d, false);
}

/* --- committed entries --------------------------------------------------------------------------
 */

static bool is_here(const struct dedupe *d, const struct entry *e)
{
    bool dropped;
    const struct entry *first = table_find(&d->table, &e->key, e->timestamp_ns, &dropped);

    return first != NULL && first->timestamp_ns == e->timestamp_ns;
}

/* Events that are in the table already need no room. The table may be full of events that can only
 * be written when this entry is committed. */
static int enter_ready(struct dedupe *d, const struct dedupe_events *events, uint64_t index)
{
    size_t missing = 0;

    if (has_room(d, events->n))
        return 0;
    for (size_t i = 0; i < events->n; i++) {
        struct entry e = entry_at(events, i, index, 0);

        missing += !is_here(d, &e);
    }
    return missing > 0 ? dedupe_ready(d, missing) : 0;
}

int dedupe_enter(struct dedupe *d, const struct dedupe_events *events, uint64_t index)
{
    int r = atomic_load_explicit(&d->error, memory_order_relaxed);

    if (r < 0)
        return r;
    assert(index > 0 && index <= ENTRY_INDEX_MAX && events->n <= DEDUPE_EVENTS_MAX);
    take_up(d);
    if (index <= d->table.covered || index < d->table.first)
        return 0;
    r = enter_ready(d, events, index);
    if (r < 0)
        return r;
    look_at_first(d, events);
    for (size_t i = 0; i < events->n; i++) {
        struct entry e = entry_at(events, i, index, (uint16_t)i);

        look_ahead(d, events, i);
        if (!table_put_unknown(&d->table, &e)) {
            if (is_here(d, &e))
                continue;
            table_put(&d->table, &e);
        }
        d->entered_keys++;
    }
    publish(d, false);
    return 0;
}

void dedupe_commit(struct dedupe *d, uint64_t index)
{
    if (index > d->entered)
        d->entered = index;
    if (index > atomic_load_explicit(&d->committed, memory_order_relaxed))
        atomic_store_explicit(&d->committed, index, memory_order_release);
}

void dedupe_sealed(struct dedupe *d)
{
    take_up(d);
    if (++d->seals >= DEDUPE_SEALS_MAX && unwritten(d) > 0)
        publish(d, true);
}

static void raise_first(struct dedupe *d, uint64_t first_index)
{
    uint64_t committed = atomic_load_explicit(&d->committed, memory_order_relaxed);

    assert(first_index <= committed + 1);
    if (first_index <= d->table.first)
        return;
    d->table.first = first_index;
    atomic_store_explicit(&d->first_told, committed, memory_order_relaxed);
    atomic_store_explicit(&d->first, first_index, memory_order_release);
}

void dedupe_forget(struct dedupe *d, uint64_t first_index)
{
    if (first_index > d->kept)
        d->kept = first_index;
    raise_first(d, first_index);
}

void dedupe_lose(struct dedupe *d, uint64_t index, uint64_t latest_ns)
{
    if (index < d->table.first || index > d->archived)
        return;
    d->lost_ns = latest_ns;
    raise_first(d, index + 1);
    publish(d, false);
}

void dedupe_archive(struct dedupe *d, uint64_t index)
{
    if (d->find_archived != NULL && index > atomic_load(&d->archived))
        atomic_store(&d->archived, index);
}

void dedupe_packed(struct dedupe *d, uint64_t index) { atomic_store(&d->packed, index); }

int dedupe_find_recent(struct dedupe *d, struct key128 key, struct dedupe_place *ret,
                       uint64_t *ret_timestamp_ns)
{
    const struct entry *e = table_first(&d->table, &key);

    if (e == NULL)
        return 0;
    *ret = (struct dedupe_place){ entry_index(e), entry_slot(e) };
    *ret_timestamp_ns = e->timestamp_ns;
    return 1;
}

/* The last event is the most likely one to be new. */
bool dedupe_has_all(struct dedupe *d, const struct dedupe_events *events, uint64_t index)
{
    for (size_t i = events->n; i-- > 0;) {
        const uint64_t ns = timestamp_at(events, i);
        bool dropped;
        const struct entry *e = table_find(&d->table, key_at(events, i), ns, &dropped);

        if (e == NULL || e->timestamp_ns != ns || e->content != events->content[i] ||
            entry_index(e) > index)
            return false;
    }
    return true;
}

/* --- the whole ----------------------------------------------------------------------------------
 */

void dedupe_stats(struct dedupe *d, struct dedupe_stats *ret)
{
    uint64_t memory = atomic_load_explicit(&d->unwritten, memory_order_relaxed);
    uint64_t runs = atomic_load_explicit(&d->runs_n, memory_order_relaxed);
    uint64_t second_ns = atomic_load_explicit(&d->second_ns, memory_order_relaxed);
    bool asks = clock_monotonic_ns() - second_ns < SECONDS_NS;

    *ret = (struct dedupe_stats){
        .events = memory + atomic_load_explicit(&d->runs_keys, memory_order_relaxed),
        .events_in_memory = memory,
        .runs = runs,
        .disk_bytes = atomic_load_explicit(&d->disk_bytes, memory_order_relaxed),
        .memory_bytes = d->bytes + atomic_load_explicit(&d->run_bytes, memory_order_relaxed),
        .covered_index = atomic_load_explicit(&d->covered, memory_order_relaxed),
        .runs_unfiltered = runs - atomic_load_explicit(&d->filters, memory_order_relaxed),
        .runs_damaged = d->runs_damaged,
        .written_bytes = atomic_load_explicit(&d->written_bytes, memory_order_relaxed),
        .written_first_bytes = atomic_load_explicit(&d->written_first_bytes, memory_order_relaxed),
        .repeated = atomic_load_explicit(&d->repeated_n, memory_order_relaxed),
        .lookups_waiting = atomic_load_explicit(&d->lookups_waiting, memory_order_relaxed),
        .lookups = atomic_load_explicit(&d->lookups, memory_order_relaxed),
        .lookups_per_s = asks ? atomic_load_explicit(&d->lookups_per_s, memory_order_relaxed) : 0,
        .lookup_ns = asks ? atomic_load_explicit(&d->lookup_ns, memory_order_relaxed) : 0,
    };
}

void dedupe_close(struct dedupe *d)
{
    if (d == NULL)
        return;
    flush_fini(d);
    merge_fini(d);
    join_fini(d);
    if (d->runs != NULL)
        runs_let_go(d, d->runs);
    table_fini(&d->table);
    table_unmap(d->lookup, LOOKUPS * sizeof *d->lookup);
    ring_fini(&d->asked);
    ring_fini(&d->answered);
    pthread_mutex_destroy(&d->lock);
    pthread_mutex_destroy(&d->filter_lock);
    if (d->dirfd >= 0)
        close(d->dirfd);
    free(d);
}
