/*
 * share_lag.c - see share_lag.h.
 */
#include "query/engine/share_lag.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "query/engine/scans.h"

#define NOTES_MAX 32u /* of one part */

/* One part's share of the lags. The part keeps it as a note, because in store/unpacked.h the
 * summaries of a long backlog would displace it before the next count. */
struct tally {
    struct part_note note;
    uint64_t estimated;
    bool is_hurried; /* a later count can be exact */
    struct share_lag of[];
};

static int count_list(const struct backlog *b, const struct part_list *list, struct share_lags *l);

static uint64_t earliest(const struct share_lags *l)
{
    uint64_t index = UINT64_MAX;

    for (uint32_t k = 0; k < l->shares; k++)
        index = MIN(index, l->at[k].index);
    return index;
}

/* Hashes all that a part's tally depends on. The same positions give the same key, and so do all
 * positions in front of the part. */
static uint64_t key_of(const struct part *part, const struct share_lags *l)
{
    uint64_t key = l->shares;

    for (uint32_t k = 0; k < l->shares; k++) {
        const struct ingestion_id *at = &l->at[k];
        const uint64_t state = at->index < part->first ? l->of[k].since_ns == 0
                               : at->index < part->next
                                   ? 3 + at->index * 2 * BLOCK_EVENTS_MAX + at->slot
                                   : 2;

        key = (key ^ key >> 29 ^ state) * 0x9e3779b97f4a7c15u + k;
    }
    return key;
}

/* Do the symbols' counts suffice? They tell neither where an event is, nor when the log took it. */
static bool needs_events(const struct part *part, const struct share_lags *l, const struct tally *t)
{
    for (uint32_t k = 0; k < l->shares; k++) {
        if (t->of[k].events > 0 && l->at[k].index < part->next && l->of[k].since_ns == 0)
            return true;
    }
    return false;
}

struct recount {
    const struct share_lags *lags;
    struct tally *tally;
};

static int count_symbol(void *recount, uint32_t row, const struct index_symbol *symbol)
{
    const struct recount *c = recount;

    c->tally->of[hash_symbol(symbol->name, symbol->name_bytes) % c->lags->shares].events +=
        symbol->events;
    return 0;
}

/* Adds the rows that follow their share's position. The log's time never goes back, so a share's
 * first event has the earliest one. */
static int count_scan(void *recount, struct scan *s)
{
    const struct recount *c = recount;
    uint32_t k = 0;

    for (const struct scan_row *row = s->row; row < s->row + s->rows; row++) {
        const struct stripe_symbol *symbol = &s->stripe->symbol[row->symbol];
        const struct query_place place = scan_place(s, row);

        if (row == s->row || row->symbol != row[-1].symbol)
            k = hash_symbol(symbol->text, symbol->bytes) % c->lags->shares;
        const struct ingestion_id *at = &c->lags->at[k];
        const uint64_t time_ns = s->stripe->record[place.index - s->stripe->first].time_ns;
        struct share_lag *lag = &c->tally->of[k];

        if (place.index > at->index || (place.index == at->index && place.slot > at->slot))
            lag->since_ns = lag->events++ == 0 ? time_ns : MIN(lag->since_ns, time_ns);
    }
    return 0;
}

/* Counts again, event by event, from the earliest position on. */
static int scan_events(const struct backlog *b, struct part *part, const struct share_lags *l,
                       struct tally *t)
{
    const struct query q = { .to_ns = UINT64_MAX, .first = earliest(l), .last = part->next - 1 };
    const struct scan_wish wish = { .query = &q, .to_ns = UINT64_MAX, .needs_places = true };
    struct query_result result = { 0 };
    struct run run;
    int e = run_begin(&run, b->parts, &q, &result);

    memset(t->of, 0, l->shares * sizeof *t->of);
    e = e ?: scans_visit_part(&run, part, &wish, count_scan, &(struct recount){ l, t });
    run_end(&run);
    (void)run_again(&run, &(int){ 0 }); /* a lag leaves the repair of an index to the queries */
    return e;
}

/* Assumes that each share's events are spread evenly over the segment. */
static int estimate(const struct backlog *b, struct part *part, const struct share_lags *l,
                    struct tally *t)
{
    for (uint32_t k = 0; k < l->shares; k++) {
        struct behind rest = { 0 };
        const int e = l->at[k].index < part->next ? backlog_add_part(b, part, &l->at[k], &rest) : 0;

        if (e < 0)
            return e;
        if (t->of[k].events > 0 && rest.events > 0 && rest.events < part->events)
            t->estimated |= 1ull << k;
        t->of[k].events = howmany(t->of[k].events * rest.events, part->events);
        t->of[k].since_ns = rest.since_ns;
    }
    return 0;
}

static int tally_segment(const struct backlog *b, struct part *part, const struct share_lags *l,
                         struct tally *t)
{
    static const struct query all;
    struct part_index x;
    int e = part_index_open(&x, parts_dir(b->parts), part)
                ?: query_symbol_rows(&all, x.index, count_symbol, &(struct recount){ l, t });

    if (e == 0 && needs_events(part, l, t)) {
        t->is_hurried = part->form != PART_PACKED && clock_monotonic_ns() > l->exact_until_ns;
        e = part->form == PART_PACKED || t->is_hurried ? estimate(b, part, l, t)
                                                       : scan_events(b, part, l, t);
    }
    part_index_close(&x);
    return e;
}

static int tally_pack(const struct backlog *b, const struct part *part, const struct share_lags *l,
                      struct tally *t)
{
    struct share_lags inner = *l;
    struct part_list segments;
    int e = packs_list(parts_dir(b->parts), part, part->first, UINT64_MAX, &segments, NULL);

    inner.deadline_ns = UINT64_MAX; /* only a whole pack is remembered */
    inner.estimated = 0;
    for (uint32_t k = 0; k < l->shares; k++)
        inner.of[k].events = 0;
    e = e ?: count_list(b, &segments, &inner);
    memcpy(t->of, inner.of, l->shares * sizeof *t->of);
    t->estimated = inner.estimated;
    parts_put(&segments);
    return e;
}

static void add_tally(const struct part *part, const struct tally *t, struct share_lags *l)
{
    for (uint32_t k = 0; k < l->shares; k++) {
        if (l->at[k].index >= part->next || t->of[k].events == 0)
            continue;
        l->of[k].events += t->of[k].events;
        l->of[k].since_ns = l->of[k].since_ns ?: t->of[k].since_ns;
    }
    l->estimated |= t->estimated;
}

/* Takes the note with this key out of the part's list. If there is none, it makes room for one. */
static struct tally *take_note(struct part *part, uint64_t key)
{
    uint32_t notes = 0;

    for (struct part_note **at = &part->notes; *at != NULL; at = &(*at)->next) {
        struct part_note *note = *at;

        if (note->key != key && ++notes < NOTES_MAX)
            continue;
        *at = note->next;
        if (note->key == key)
            return (struct tally *)note;
        free(note);
        break;
    }
    return NULL;
}

static void put_note(struct part *part, uint64_t key, struct tally *t)
{
    t->note = (struct part_note){ .next = part->notes, .key = key };
    part->notes = &t->note;
}

static int count_part(const struct backlog *b, struct part *part, struct share_lags *l)
{
    const uint64_t key = key_of(part, l);
    struct tally *t = take_note(part, key);

    if (t != NULL) {
        add_tally(part, t, l);
        put_note(part, key, t);
        return 0;
    }
    if (clock_monotonic_ns() > l->deadline_ns)
        return -ETIMEDOUT;
    t = calloc(1, sizeof *t + l->shares * sizeof *t->of);
    if (t == NULL)
        return -ENOMEM;
    const int e =
        part->form == PART_SEGMENTS ? tally_pack(b, part, l, t) : tally_segment(b, part, l, t);

    if (e == 0)
        add_tally(part, t, l);
    if (e < 0 || t->is_hurried)
        free(t);
    else
        put_note(part, key, t);
    return e;
}

static int count_list(const struct backlog *b, const struct part_list *list, struct share_lags *l)
{
    int e = 0;

    for (size_t i = parts_search(list, earliest(l)); e == 0 && i < list->n; i++)
        e = list->at[i]->events > 0 ? count_part(b, list->at[i], l) : 0;
    return e;
}

int share_lag_count(const struct backlog *b, struct share_lags *lags)
{
    assert(lags->shares > 0 && lags->shares <= SHARE_LAG_SHARES_MAX);
    const int e = count_list(b, &b->list, lags);

    if (e == -ENOENT)
        parts_look_again(b->parts);
    return e;
}
