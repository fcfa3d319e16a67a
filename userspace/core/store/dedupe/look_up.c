/*
 * look_up.c - looks up events in the files of the dedupe index, on a thread of its own (C).
 *
 * A hands over the events of one call (struct lookup) in a ring and gets them back in another. C
 * takes a few of each in turn, so that a single late event does not wait for thousands of others.
 * An event can only be in runs that have events of its time; their filters wrongly report about one
 * absent event in 800. The filters of the newest runs are in memory, as far as there is room; for
 * the others, one page is read. The archive is asked last, and never waited for: a call
 * whose frames are being downloaded steps back, and its group is asked again.
 */
#include <assert.h>
#include <errno.h>

#include "base/clock.h"
#include "store/dedupe/internal.h"

#define IMPATIENT_NS  (60 * NS_PER_S)
#define GROUP         32u
#define COLD_NS       5000u /* a read that takes longer did not come from the page cache */
#define STATISTICS_NS NS_PER_S
/* Memory that is kept free for new runs, until the filters have made room for them. */
#define SPARE_BYTES (8 * sizeof(struct run))

/* --- A ------------------------------------------------------------------------------------------
 */

/* If an event was found that has been forgotten since, the files had no other one: the same event
 * could come again only after that. */
struct lookup *lookup_of(struct dedupe *d, const void *owner)
{
    for (unsigned i = 0; i < LOOKUPS && d->answered_n > 0; i++) {
        struct lookup *l = &d->lookup[i];

        if (l->state != LOOKUP_ANSWERED || l->owner != owner)
            continue;
        d->answered_n--;
        l->state = LOOKUP_USED;
        for (uint32_t k = 0; k < l->n; k++)
            if (entry_index(&l->entry[k]) < d->kept)
                l->verdict[k] = DEDUPE_NEW;
        return l;
    }
    return NULL;
}

/* If a node stops leading, its events are not given again, and nobody fetches their answers. Then
 * the oldest answer gives way. */
struct lookup *lookup_new(struct dedupe *d, void *owner)
{
    struct lookup *l = NULL;

    for (unsigned i = 0; i < LOOKUPS; i++) {
        struct lookup *at = &d->lookup[i];

        if (at->state == LOOKUP_FREE) {
            l = at;
            break;
        }
        if (at->state == LOOKUP_ANSWERED && (l == NULL || at->answered < l->answered))
            l = at;
    }
    assert(l != NULL); /* DEDUPE_LOOKUPS_MAX */
    d->answered_n -= l->state == LOOKUP_ANSWERED;
    l->state = LOOKUP_USED;
    l->owner = owner;
    l->n = l->done = 0;
    l->again_ns = 0;
    l->refused = false;
    l->to = UINT64_MAX;
    return l;
}

void lookup_add(struct lookup *l, uint32_t event, const struct entry *e, uint8_t verdict,
                uint64_t known_to)
{
    assert(l->n < DEDUPE_EVENTS_MAX);
    l->event[l->n] = (uint16_t)event;
    l->verdict[l->n] = verdict;
    l->entry[l->n] = *e;
    if (verdict == DEDUPE_NEW)
        l->entry[l->n].place = entry_place(known_to, 0);
    l->n++;
}

void lookup_ask(struct dedupe *d, struct lookup *l)
{
    bool pushed;

    assert(l->state == LOOKUP_USED && l->n > 0);
    l->state = LOOKUP_ASKED;
    l->asked_ns = clock_monotonic_ns();
    atomic_fetch_add_explicit(&d->lookups_waiting, 1, memory_order_relaxed);
    pushed = ring_push(&d->asked, l);
    assert(pushed);
}

void lookup_free(struct lookup *l) { l->state = LOOKUP_FREE; }

void *dedupe_looked_up(struct dedupe *d)
{
    struct lookup *l = ring_pop(&d->answered);

    if (l == NULL)
        return NULL;
    assert(l->state == LOOKUP_ASKED);
    l->state = LOOKUP_ANSWERED;
    l->answered = ++d->answers;
    d->answered_n++;
    atomic_fetch_sub_explicit(&d->lookups_waiting, 1, memory_order_relaxed);
    return l->owner;
}

/* --- C: one group of events ---------------------------------------------------------------------
 */

struct group {
    struct lookup *lookup;
    uint32_t from, n;
    uint64_t first;        /* events below this index are forgotten */
    uint64_t since[GROUP]; /* the entries up to that index were searched before */
    bool sure[GROUP];      /* found */
    bool here[GROUP];      /* may be in the run that is asked */
    struct filter_bits bits[GROUP];
    uint64_t reads;
    uint32_t runs; /* whose filters were asked */
};

/* first: read after the set of runs was taken. So if a forgotten event has come again, and is in
 * these runs, the one before it is not taken for it. */
static void group_begin(struct group *g, struct lookup *l, uint64_t first)
{
    *g = (struct group){ .lookup = l, .from = l->done, .n = l->n - l->done, .first = first };
    if (g->n > GROUP)
        g->n = GROUP;
    for (uint32_t i = 0; i < g->n; i++) {
        struct entry *e = &l->entry[g->from + i];
        uint8_t *verdict = &l->verdict[g->from + i];

        if (*verdict != DEDUPE_NEW && entry_index(e) < first) { /* all runs are searched again */
            *verdict = DEDUPE_NEW;
            e->place = 0;
        }
        g->sure[i] = *verdict != DEDUPE_NEW;
        g->since[i] = entry_index(e);
        if (!g->sure[i])
            e->place = 0;
        g->bits[i] = filter_bits(e->key);
    }
}

static bool is_retry(const struct entry *e) { return e->content == LOOKUP_ANY_CONTENT; }

static void found(struct group *g, uint32_t i, const struct entry *first)
{
    struct lookup *l = g->lookup;
    struct entry *e = &l->entry[g->from + i];

    e->place = first->place;
    g->sure[i] = true;
    l->verdict[g->from + i] = first->content == e->content ? DEDUPE_DUPLICATE : DEDUPE_CONFLICT;
}

static int find_in_run(struct dedupe *d, struct group *g, const struct run *r, uint32_t i)
{
    const struct entry *e = &g->lookup->entry[g->from + i];
    struct entry first;
    int found_it;

    g->reads++;
    found_it = run_find(r, e->key, e->timestamp_ns, d->page, &first);
    if (found_it <= 0)
        return found_it;
    if ((first.timestamp_ns != e->timestamp_ns && !is_retry(e)) || entry_index(&first) < g->first)
        return 0;
    found(g, i, &first);
    return 1;
}

/* Finds out which events of the group may be in the run, by its filter in memory. */
static void ask_filter(struct group *g, const struct run *r, const uint64_t *filter)
{
    const struct entry *e = &g->lookup->entry[g->from];
    const uint64_t *block[GROUP];

    for (uint32_t i = 0; i < g->n; i++) {
        block[i] = run_filter_at(r, filter, e[i].key);
        if (g->here[i])
            __builtin_prefetch(block[i]);
    }
    for (uint32_t i = 0; i < g->n; i++)
        g->here[i] = g->here[i] && filter_may_have(block[i], &g->bits[i]);
}

/* The same by its filter on the disk. */
static int ask_file(struct dedupe *d, struct group *g, const struct run *r)
{
    const struct entry *e = &g->lookup->entry[g->from];

    for (uint32_t i = 0; i < g->n && d->cold; i++)
        if (g->here[i])
            run_expect(r, e[i].key, true);
    for (uint32_t i = 0; i < g->n; i++) {
        int may_have = g->here[i] ? run_may_have(r, e[i].key, d->page) : 0;

        if (may_have < 0)
            return may_have;
        g->reads += g->here[i];
        g->here[i] = may_have > 0;
    }
    return 0;
}

static int ask_run(struct dedupe *d, struct group *g, const struct run *r)
{
    const uint64_t *filter = atomic_load_explicit(&r->filter, memory_order_relaxed);
    bool any = false;
    const struct entry *e = &g->lookup->entry[g->from];
    int error = 0;

    for (uint32_t i = 0; i < g->n; i++) {
        g->here[i] = !g->sure[i] && r->info.to > g->since[i] && r->info.last >= g->first &&
                     (is_retry(&e[i]) ? r->times.last_ns >= e[i].timestamp_ns
                                      : run_times_may_have(&r->times, e[i].timestamp_ns));
        any = any || g->here[i];
    }
    if (!any)
        return 0;
    g->runs++;
    if (filter != NULL)
        ask_filter(g, r, filter);
    else
        error = ask_file(d, g, r);
    for (uint32_t i = 0; i < g->n && error >= 0 && d->cold; i++)
        if (g->here[i])
            run_expect(r, e[i].key, false);
    for (uint32_t i = 0; i < g->n && error >= 0; i++)
        if (g->here[i])
            error = find_in_run(d, g, r, i);
    return error < 0 ? dedupe_condemn(d, r, error) : 0;
}

/* Asks for the entries up to `last`. It goes on after -EINPROGRESS, so that the group's downloads
 * run side by side. */
static int ask_archive(struct dedupe *d, struct group *g, uint64_t last)
{
    const uint64_t kept = d->kept;
    bool has_read = false;
    int result = 0;

    for (uint32_t i = 0; i < g->n; i++) {
        const struct entry *e = &g->lookup->entry[g->from + i];
        const struct dedupe_question q = { .key = e->key,
                                           .min_ns = e->timestamp_ns,
                                           .max_ns = is_retry(e) ? UINT64_MAX : e->timestamp_ns,
                                           .first = g->since[i] < kept ? kept : g->since[i] + 1,
                                           .last = last,
                                           .begins = kept ?: 1 };
        struct entry first;
        int r = !g->sure[i] && q.first <= last ? d->find_archived(d->arg, &q, &first) : 0;

        if (r > 0 || r == -ENOMEDIUM) {
            found(g, i, &first);
            if (r < 0)
                g->lookup->verdict[g->from + i] = DEDUPE_UNKNOWN;
            has_read = true;
        } else if (r == -EINPROGRESS) {
            result = r;
        } else if (r < 0) {
            return r;
        }
    }
    if (has_read && result == 0)
        d->impatient_ns = 0;
    return result;
}

/* A worker's other late events wait with a call. So after one has waited in vain, the next ones are
 * refused at once, until the archive has answered, or none has come for IMPATIENT_NS. */
static void wait_or_refuse(struct dedupe *d, struct lookup *l, int e)
{
    uint64_t now_ns = clock_monotonic_ns();

    if (l->again_ns == 0)
        l->waits_ns = now_ns;
    if (now_ns < d->impatient_ns || now_ns > l->waits_ns + DEDUPE_ARCHIVE_MS * NS_PER_MS)
        d->impatient_ns = now_ns + IMPATIENT_NS;
    l->again_ns = now_ns + DEDUPE_WAIT_MS * NS_PER_MS;
    l->refused = e != -EINPROGRESS || now_ns < d->impatient_ns;
}

static int answer_some(struct dedupe *d, struct lookup *l)
{
    uint64_t begun_ns = clock_monotonic_ns();
    struct run_set *s = runs_hold(d);
    const uint64_t first = atomic_load_explicit(&d->first, memory_order_acquire);
    const uint64_t archived = archive_end(s, first), generation = s->generation;
    struct group g;
    int e = 0, away;

    group_begin(&g, l, first);
    if (s->covered < l->to)
        l->to = s->covered;
    for (uint32_t i = s->count; i-- > 0 && e == 0;)
        e = ask_run(d, &g, s->run[i]);
    runs_let_go(d, s);
    if (g.runs > RUNS_ASKED_MAX)
        atomic_store_explicit(&d->crowded, generation, memory_order_relaxed);
    d->cold = clock_monotonic_ns() - begun_ns > g.reads * COLD_NS && g.reads > 0;
    if (e == 0 && d->find_archived != NULL && (away = ask_archive(d, &g, archived)) < 0) {
        wait_or_refuse(d, l, away);
        return 0;
    }
    l->again_ns = 0;
    l->done += g.n;
    atomic_fetch_add_explicit(&d->lookups, g.n, memory_order_relaxed);
    d->second_lookups += g.n;
    return e;
}

/* --- C: filters in memory -----------------------------------------------------------------------
 */

void filter_drop(struct dedupe *d, struct run *r)
{
    uint64_t *filter = atomic_load_explicit(&r->filter, memory_order_relaxed);
    uint64_t bytes = run_filter_bytes(r);

    if (filter == NULL)
        return;
    pthread_mutex_lock(&d->filter_lock);
    atomic_store_explicit(&r->filter, NULL, memory_order_relaxed);
    pthread_mutex_unlock(&d->filter_lock);
    table_unmap(filter, bytes);
    atomic_fetch_sub_explicit(&d->run_bytes, table_map_bytes(bytes), memory_order_relaxed);
    atomic_fetch_sub_explicit(&d->filters, 1, memory_order_relaxed);
}

/* Returns 1, 0 when there is no room yet, or a negative errno. */
static int filter_load(struct dedupe *d, struct run *r)
{
    uint64_t bytes = run_filter_bytes(r), *filter;
    uint64_t taken = atomic_load_explicit(&d->run_bytes, memory_order_relaxed);
    int e;

    if (taken + table_map_bytes(bytes) + SPARE_BYTES > d->run_bytes_max)
        return 0;
    filter = table_map(bytes);
    if (filter == NULL)
        return 0;
    e = run_read_filter(r, filter);
    if (e < 0) {
        table_unmap(filter, bytes);
        return dedupe_condemn(d, r, e);
    }
    atomic_fetch_add_explicit(&d->run_bytes, table_map_bytes(bytes), memory_order_relaxed);
    atomic_fetch_add_explicit(&d->filters, 1, memory_order_relaxed);
    atomic_store_explicit(&r->filter, filter, memory_order_release); /* whole: others read it */
    return 1;
}

/* Takes one step towards having as many filters of the newest runs in memory as fit. */
static int filters_do_work(struct dedupe *d)
{
    struct run_set *s = runs_hold(d);
    struct run *missing = NULL;
    uint64_t bytes = s->count * sizeof(struct run) + SPARE_BYTES + d->lent;
    int r = 0;

    for (uint32_t i = s->count; i-- > 0 && s->generation != d->filtered;) {
        uint64_t more = table_map_bytes(run_filter_bytes(s->run[i]));
        bool fits = bytes + more <= d->run_bytes_max;

        bytes += fits ? more : 0;
        if (!fits)
            filter_drop(d, s->run[i]);
        else if (missing == NULL && atomic_load(&s->run[i]->filter) == NULL)
            missing = s->run[i];
    }
    if (missing != NULL)
        r = filter_load(d, missing);
    else
        d->filtered = s->generation;
    runs_let_go(d, s);
    return r;
}

uint64_t dedupe_lendable(const struct dedupe *d) { return table_map_bytes(d->run_bytes_max / 2); }

void dedupe_lend(struct dedupe *d, uint64_t bytes)
{
    if (bytes == d->lent)
        return;
    atomic_fetch_add_explicit(&d->run_bytes, bytes - d->lent, memory_order_relaxed);
    d->lent = bytes;
    d->filtered = 0;
    (void)filters_do_work(d); /* an error is final, so the next call returns it */
}

/* --- C ------------------------------------------------------------------------------------------
 */

static void statistics(struct dedupe *d, uint64_t now_ns)
{
    uint64_t since = atomic_load_explicit(&d->second_ns, memory_order_relaxed);

    if (now_ns - since < STATISTICS_NS)
        return;
    atomic_store_explicit(&d->lookups_per_s, d->second_lookups * NS_PER_S / (now_ns - since),
                          memory_order_relaxed);
    atomic_store_explicit(&d->lookup_ns,
                          d->second_calls > 0 ? d->second_wait_ns / d->second_calls : 0,
                          memory_order_relaxed);
    atomic_store_explicit(&d->second_ns, now_ns, memory_order_relaxed);
    d->second_lookups = d->second_calls = d->second_wait_ns = 0;
}

static void finish(struct dedupe *d, struct lookup *l)
{
    bool pushed;

    d->second_calls++;
    d->second_wait_ns += clock_monotonic_ns() - l->asked_ns;
    d->active[d->active_at] = d->active[--d->active_n];
    pushed = ring_push(&d->answered, l);
    assert(pushed);
}

/* Chooses the next call that does not wait for the archive. */
static struct lookup *next_active(struct dedupe *d)
{
    for (unsigned i = 0; i < d->active_n; i++) {
        struct lookup *l = d->active[d->active_at = (d->active_at + 1) % d->active_n];

        if (l->again_ns == 0 || l->again_ns <= clock_monotonic_ns())
            return l;
    }
    return NULL;
}

/* An answer that A has not fetched yet is no work for C. */
bool dedupe_is_asked(struct dedupe *d) { return !ring_empty(&d->asked); }

void dedupe_archive_ends(struct dedupe *d, uint64_t ns)
{
    if (ns < atomic_load(&d->unseen_ns))
        atomic_store(&d->unseen_ns, ns);
}

int dedupe_look_up(struct dedupe *d)
{
    int r = atomic_load_explicit(&d->error, memory_order_relaxed);
    struct lookup *l;

    if (r < 0)
        return r;
    statistics(d, clock_monotonic_ns());
    while ((l = ring_pop(&d->asked)) != NULL) {
        assert(d->active_n < LOOKUPS);
        d->active[d->active_n++] = l;
    }
    r = filters_do_work(d);
    if (r != 0 || d->active_n == 0)
        return r;
    l = next_active(d);
    if (l == NULL)
        return DEDUPE_WAITS;
    r = answer_some(d, l);
    if (r < 0)
        return r;
    if (l->done < l->n && !l->refused)
        return 1;
    finish(d, l);
    return DEDUPE_ANSWERED;
}

/* --- any thread ---------------------------------------------------------------------------------
 */

enum run_answer { RUN_UNASKED, RUN_MAY_HAVE, RUN_HAS_NOT };

/* Finds the runs that may have the key, by the filters in memory. If a run has no filter in memory,
 * its file has to be asked. */
static void ask_filters(struct dedupe *d, const struct run_set *s, struct key128 key,
                        enum run_answer ret[MANIFEST_RUNS_MAX])
{
    struct filter_bits bits = filter_bits(key);

    pthread_mutex_lock(&d->filter_lock);
    for (uint32_t i = 0; i < s->count; i++) {
        const struct run *r = s->run[i];
        const uint64_t *filter = atomic_load_explicit(&r->filter, memory_order_acquire);

        ret[i] = filter == NULL                                          ? RUN_UNASKED
                 : filter_may_have(run_filter_at(r, filter, key), &bits) ? RUN_MAY_HAVE
                                                                         : RUN_HAS_NOT;
    }
    pthread_mutex_unlock(&d->filter_lock);
}

int dedupe_find(struct dedupe *d, struct key128 key, struct dedupe_place *ret,
                uint64_t *ret_timestamp_ns)
{
    alignas(64) uint8_t page[RUN_PAGE_BYTES];
    enum run_answer answer[MANIFEST_RUNS_MAX];
    struct run_set *s = runs_hold(d);
    const uint64_t held = atomic_load_explicit(&d->first, memory_order_acquire);
    struct entry first = { .place = 0 };
    int r = atomic_load_explicit(&d->error, memory_order_relaxed);

    ask_filters(d, s, key, answer);
    for (uint32_t i = 0; i < s->count && r >= 0; i++) {
        struct entry e = { .place = 0 };

        if (answer[i] == RUN_HAS_NOT)
            continue;
        r = answer[i] == RUN_MAY_HAVE ? 1 : run_may_have(s->run[i], key, page);
        if (r > 0)
            r = run_find_held(s->run[i], key, held, page, &e);
        if (r > 0 && (first.place == 0 || e.timestamp_ns < first.timestamp_ns))
            first = e;
        if (r < 0)
            r = dedupe_condemn(d, s->run[i], r);
    }
    runs_let_go(d, s);
    if (r < 0 || first.place == 0)
        return r < 0 ? r : 0;
    *ret = (struct dedupe_place){ entry_index(&first), entry_slot(&first) };
    *ret_timestamp_ns = first.timestamp_ns;
    return 1;
}

struct dedupe_question dedupe_archive_question(struct dedupe *d, struct key128 key)
{
    struct run_set *s = runs_hold(d);
    const struct dedupe_question q = {
        .key = key, .max_ns = UINT64_MAX, .first = d->kept, .last = archive_end(s, d->first)
    };

    runs_let_go(d, s);
    return q;
}
