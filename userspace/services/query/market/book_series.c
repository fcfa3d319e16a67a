/*
 * book_series.c - gives the books of a symbol over time: at an interval, or at each change of their
 * best levels.
 */
#include "query/market/book_quotes.h"

#include <sys/param.h>

#include "base/clock.h"

#define TIMES_PER_LOOK 256u /* at the clock, because a quiet time reads nothing */

static uint64_t add_ns(uint64_t ns, uint64_t more_ns) { return ns + MIN(more_ns, UINT64_MAX - ns); }

/* Finds the next time at which books are given. UINT64_MAX: there is none. */
static int find_time(struct market *m, bool is_first, uint64_t *ret_ns)
{
    const struct book_replay *p = m->replay;
    const uint64_t every_ns = m->request->book_every_ms * NS_PER_MS;
    uint64_t next_ns, last_ns = 0;
    const int e = book_replay_peek(m, &next_ns);

    *ret_ns = p->books == 0 || (every_ns == 0 && !is_first) ? next_ns : p->until_ns;
    if (every_ns == 0)
        return e;
    *ret_ns = add_ns(*ret_ns, (every_ns - *ret_ns % every_ns) % every_ns);
    for (uint32_t i = 0; i < p->books; i++)
        last_ns = MAX(last_ns, p->book[i]->last.time_ns);
    /* After the last event, the books go on up to the range's end, but not into the future. Without
     * an end, they go on until they have shown that event. */
    if (next_ns == UINT64_MAX &&
        (*ret_ns > p->began_ns || (p->to_ns == UINT64_MAX && !is_first && last_ns < p->until_ns)))
        *ret_ns = UINT64_MAX;
    return e;
}

/* Gives the books of the replay's time, from m->next on. */
static int give_books(struct market *m, market_book_fn *each, void *arg)
{
    const struct book_replay *p = m->replay;
    int e = 0;

    while (e == 0 && m->next < p->books) {
        struct replayed_book *b = p->book[m->next++];
        struct book_out view;

        if ((e = book_replay_view(m, b, &view)) != 0)
            return e;
        e = m->request->book_every_ms > 0 ? 1 : book_replay_differs(p, b, &view);
        if (e <= 0)
            continue;
        m->result->events++;
        m->result->doubtful_books += view.is_doubtful;
        e = each(arg, &view);
        m->result->cut = e > 0;
    }
    return e;
}

/* Finds the books that have events before the range. The indexes know their sources. */
static int begin(struct market *m)
{
    const struct tiers_hole *hole = NULL; /* a source that has only lost packs has no book */
    struct watch_list sources = { 0 };
    struct query before = *m->query;
    int e = book_replay_begin(m, before.from_ns, 1);

    before.to_ns = before.from_ns;
    before.from_ns = 0;
    before.hole = &hole;
    if (e == 0 && before.to_ns > 0)
        e = book_list_names(m->parts, before, sluice_v1_EventType_ORDERBOOK, GROUP_SOURCE,
                            &sources);
    for (uint32_t i = 0; e == 0 && i < sources.n; i++)
        e = book_replay_search(m, sources.at[i].text);
    if (e == 0)
        book_replay_extend(m->replay, m->query->to_ns);
    watch_list_fini(&sources);
    m->result->late |= e == -ETIME;
    return e == -ETIME ? 1 : e;
}

int book_series_give(struct market *m, market_book_fn *each, void *arg)
{
    const struct query *q = m->query;
    bool is_first = m->replay == NULL;
    uint64_t time_ns;
    int e = is_first ? begin(m) : give_books(m, each, arg);

    for (unsigned times = 1; e == 0; times++, is_first = false) {
        if ((e = find_time(m, is_first, &time_ns)) != 0 || time_ns >= q->to_ns)
            return e;
        m->next = 0;
        e = book_replay_advance(m, time_ns + 1) ?: give_books(m, each, arg);
        if (e == 0 && times % TIMES_PER_LOOK == 0 && q->deadline_ns > 0)
            e = m->result->late = clock_monotonic_ns() > q->deadline_ns;
    }
    return e;
}
