/*
 * lags.c - see lags.h.
 */
#include "query/engine/lags.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "cluster/log/block.h"

#define CHUNK_RECORDS 64u
#define CHUNKS        8192u /* enough for 2 GiB of the smallest records */
#define SHORT_CHUNKS  4u    /* a name that needs more new chunks has a long backlog */

/* The sums of some records, for one number of shares. */
struct sums {
    struct behind all;
    uint32_t events[SHARE_LAG_SHARES_MAX];
    uint64_t since_ns[SHARE_LAG_SHARES_MAX];
};

struct chunk {
    uint64_t history, first;
    uint32_t shares; /* 0: the place is empty */
    struct sums sums;
};

struct lags {
    pthread_mutex_t lock;
    struct parts *parts;
    struct chunk chunk[CHUNKS];

    /* Of the present caller. */
    const struct record_source *log;
    struct backlog indexed;
    uint64_t history, deadline_ns;
    uint64_t first, next; /* the records that have no index */
};

int lags_open(struct lags **ret, const char *dir, struct parts *lender)
{
    struct lags *l = alloc_sparse(sizeof *l);

    if (l == NULL)
        return -ENOMEM;
    pthread_mutex_init(&l->lock, NULL);
    const int e = parts_open(&l->parts, dir, false);

    if (e < 0) {
        lags_close(l);
        return e;
    }
    parts_borrow(l->parts, lender);
    *ret = l;
    return 0;
}

void lags_close(struct lags *l)
{
    if (l == NULL)
        return;
    parts_close(l->parts);
    pthread_mutex_destroy(&l->lock);
    alloc_sparse_free(l, sizeof *l);
}

int lags_begin(struct lags *l, const struct record_source *log, uint64_t deadline_ns)
{
    const struct timespec until = clock_timespec(deadline_ns);
    const struct part_list *list = &l->indexed.list;

    if (pthread_mutex_clocklock(&l->lock, CLOCK_MONOTONIC, &until) != 0)
        return -ETIMEDOUT;
    l->log = log;
    l->deadline_ns = deadline_ns;
    l->history = log->history(log->arg);
    l->first = log->first(log->arg);
    l->next = log->last(log->arg) + 1;
    l->indexed = (struct backlog){ 0 };
    parts_follow(l->parts, l->history);
    parts_begin(l->parts, l->first);
    parts_only_indexed(l->parts, l->next - 1);
    const int e =
        l->first != 0 && l->next > 1 ? backlog_open(&l->indexed, l->parts, l->next - 1) : -EAGAIN;

    if (e < 0)
        lags_end(l);
    else if (list->n > 0)
        l->first = list->at[list->n - 1]->next;
    return e;
}

void lags_end(struct lags *l)
{
    backlog_close(&l->indexed);
    pthread_mutex_unlock(&l->lock);
}

/* --- records without an index ----------------------------------------------------------------- */

struct record_events {
    struct log_record record;
    const struct block_desc *desc;
    uint32_t events;
};

static int read_record(const struct lags *l, uint64_t index, struct record_events *ret)
{
    const struct record_source *log = l->log;
    struct block_view view;
    const void *payload;

    if (log->archived != NULL && index <= log->archived(log->arg))
        return -EREMOTEIO; /* a lag is not worth a download */
    const int e = log->get(log->arg, index, &ret->record, &payload);

    ret->events = 0;
    if (e < 0 || ret->record.type != LOG_EVENTS)
        return e;
    if (block_view(&view, payload, ret->record.payload_bytes) < 0)
        return -EILSEQ;
    ret->desc = view.desc;
    ret->events = view.header->events;
    return 0;
}

/* Adds a record from this slot on. */
static void sum_record(struct sums *s, const struct record_events *r, uint32_t slot,
                       uint32_t shares)
{
    s->all.bytes += roundup(LOG_HEADER_BYTES + (uint64_t)r->record.payload_bytes, LOG_ALIGN);
    if (slot < r->events)
        s->all.since_ns = s->all.since_ns ?: r->record.time_ns;
    for (; slot < r->events; slot++) {
        const uint32_t k = r->desc[slot].symbol_hash % shares;

        s->all.events++;
        if (s->events[k]++ == 0)
            s->since_ns[k] = r->record.time_ns;
    }
}

static void add_to_share(struct name_lags *name, uint32_t k, const struct sums *s)
{
    name->all[k].events += s->all.events;
    name->all[k].bytes += s->all.bytes;
    name->all[k].since_ns = name->all[k].since_ns ?: s->all.since_ns;
    name->own.of[k].events += s->events[k];
    name->own.of[k].since_ns = name->own.of[k].since_ns ?: s->since_ns[k];
}

/* Adds the sums of records from `first` on to the shares that are before all of them. */
static void add_to_shares(struct name_lags *name, uint64_t first, const struct sums *s)
{
    for (uint32_t k = 0; k < name->own.shares; k++) {
        if (name->own.at[k].index < first)
            add_to_share(name, k, s);
    }
}

static int count_record(const struct lags *l, uint64_t index, struct name_lags *name)
{
    struct record_events r;
    struct sums s = { 0 };
    const int e = read_record(l, index, &r);

    if (e < 0)
        return e;
    sum_record(&s, &r, 0, name->own.shares);
    add_to_shares(name, index, &s);
    for (uint32_t k = 0; k < name->own.shares; k++) {
        const struct ingestion_id *at = &name->own.at[k];

        if (at->index != index || at->slot + 1 >= r.events)
            continue;
        s = (struct sums){ 0 };
        sum_record(&s, &r, at->slot + 1, name->own.shares);
        add_to_share(name, k, &s);
    }
    return 0;
}

/* Is a whole chunk of committed records, without a share's position in it, next? */
static bool is_chunk_next(const struct lags *l, uint64_t index, const struct share_lags *own)
{
    bool is = index % CHUNK_RECORDS == 0 && index + CHUNK_RECORDS <= l->next;

    for (uint32_t k = 0; is && k < own->shares; k++)
        is = own->at[k].index / CHUNK_RECORDS != index / CHUNK_RECORDS;
    return is;
}

static int count_chunk(struct lags *l, uint64_t first, struct name_lags *name, uint32_t *made)
{
    const uint32_t shares = name->own.shares;
    struct chunk *c =
        &l->chunk[(first / CHUNK_RECORDS + shares * (CHUNKS / 8 + CHUNKS / 512)) % CHUNKS];

    if (c->first != first || c->shares != shares || c->history != l->history) {
        struct chunk new = { .history = l->history, .first = first, .shares = shares };
        struct record_events r;

        if (++*made > SHORT_CHUNKS && clock_monotonic_ns() + LAGS_RESERVE_NS > l->deadline_ns)
            return -ETIMEDOUT;
        for (uint64_t index = first; index < first + CHUNK_RECORDS; index++) {
            const int e = read_record(l, index, &r);

            if (e < 0)
                return e;
            sum_record(&new.sums, &r, 0, shares);
        }
        *c = new;
    }
    add_to_shares(name, first, &c->sums);
    return 0;
}

static int count_unindexed(struct lags *l, struct name_lags *name)
{
    uint64_t index = UINT64_MAX;
    uint32_t made = 0;
    int e = 0;

    for (uint32_t k = 0; k < name->own.shares; k++)
        index = MIN(index, MAX(name->own.at[k].index, l->first));
    while (e == 0 && index < l->next) {
        const bool is_chunk = is_chunk_next(l, index, &name->own);

        if (clock_monotonic_ns() > l->deadline_ns)
            return -ETIMEDOUT;
        e = is_chunk ? count_chunk(l, index, name, &made) : count_record(l, index, name);
        index += is_chunk ? CHUNK_RECORDS : 1;
    }
    return e;
}

/* --- the whole log ---------------------------------------------------------------------------- */

int lags_count(struct lags *l, struct name_lags *name)
{
    struct share_lags *own = &name->own;
    bool is_behind = false;
    int e = 0;

    assert(own->shares > 0 && own->shares <= SHARE_LAG_SHARES_MAX);
    own->deadline_ns = l->deadline_ns;
    own->exact_until_ns = l->deadline_ns - MIN(LAGS_RESERVE_NS, l->deadline_ns);
    for (uint32_t k = 0; e == 0 && k < own->shares; k++) {
        e = backlog_behind(&l->indexed, &own->at[k], &name->all[k]);
        is_behind |= name->all[k].events > 0;
    }
    if (own->shares == 1)
        own->of[0] = (struct share_lag){ name->all[0].events, name->all[0].since_ns };
    name->has_own = e == 0 && name->wants_own &&
                    (own->shares == 1 || !is_behind || share_lag_count(&l->indexed, own) == 0);
    e = e ?: count_unindexed(l, name);
    return e ?: l->log->history(l->log->arg) == l->history ? 0 : -EAGAIN;
}
