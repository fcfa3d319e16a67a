/*
 * parts.c - see parts.h and keep_up.h. parts_tail.c indexes the open end.
 */
#include "query/engine/parts_private.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/job/job.h"
#include "base/job/pause.h"
#include "cluster/snapshot/checkpoint.h"
#include "query/engine/packs.h"
#include "query/engine/keep_up.h"
#include "query/index/handover.h"
#include "query/index/make.h"
#include "query/index/state.h"

int parts_open(struct parts **ret, const char *dir, bool owner)
{
    struct parts *p = calloc(1, sizeof *p);

    if (p == NULL)
        return -ENOMEM;
    p->dir = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (p->dir < 0) {
        int e = -errno;

        free(p);
        return e;
    }
    pthread_mutex_init(&p->lock, NULL);
    for (unsigned i = 0; i < PARTS_MEMOS; i++)
        pthread_mutex_init(&p->memo[i].lock, NULL);
    p->owner = owner;
    p->stale = true;
    p->tail.file = -1;
    *ret = p;
    return 0;
}

int parts_dir(const struct parts *p) { return p->dir; }

bool parts_is_owner(const struct parts *p) { return p->owner; }

void parts_only_sealed(struct parts *p, uint64_t committed)
{
    p->sealed_max = committed;
    p->stale = true;
}

void parts_only_indexed(struct parts *p, uint64_t committed)
{
    parts_only_sealed(p, committed);
    p->ends_early = true;
}

void parts_borrow(struct parts *p, struct parts *other) { p->lender = other; }

struct parts_memo *parts_memo(struct parts *p, enum parts_memo_kind kind) { return &p->memo[kind]; }

bool parts_is_empty(const struct parts *p)
{
    struct sealed_list list;
    bool empty = sealed_list_read_brief(&list, p->dir) == 0 && list.tail.first == 0;

    sealed_list_fini(&list);
    return empty;
}

void parts_put_one(struct part *part)
{
    if (atomic_fetch_sub(&part->users, 1) > 1)
        return;
    for (struct part_note *note = part->notes, *next; note != NULL; note = next) {
        next = note->next;
        free(note);
    }
    if (part->whole != NULL)
        parts_put_one(part->whole);
    handover_close(part->memory);
    handover_close(part->offer);
    free(part);
}

void parts_close(struct parts *p)
{
    if (p == NULL)
        return;
    for (size_t i = 0; i < p->n; i++)
        parts_put_one(p->at[i]);
    free(p->at);
    parts_tail_close(p);
    parts_tail_free(p);
    risk_close(p->risk);
    for (unsigned i = 0; i < PARTS_MEMOS; i++) {
        if (p->memo[i].data != NULL)
            p->memo[i].free(p->memo[i].data);
        pthread_mutex_destroy(&p->memo[i].lock);
    }
    pthread_mutex_destroy(&p->lock);
    close(p->dir);
    free(p);
}

/* Adds the part. Closes it on failure. */
static int push(struct parts *p, struct part *part)
{
    if (!ALLOC_GROW(p->at, p->room, p->n + 1)) {
        parts_put_one(part);
        return -ENOMEM;
    }
    p->at[p->n++] = part;
    return 0;
}

int parts_push_index(struct parts *p, const struct sealed_segment *s, struct index *x, bool memory)
{
    const struct index_header *h = &x->header;
    struct part *part = calloc(1, sizeof *part);

    if (part == NULL) {
        if (memory)
            index_close(x);
        return -ENOMEM;
    }
    part->users = 1;
    part->segment = *s;
    part->first = h->first;
    part->next = h->next;
    part->time_min = h->time_min;
    part->time_max = h->time_max;
    part->events = h->events;
    part->record_time_ns = h->record_time_ns;
    memcpy(part->digest, h->digest, sizeof part->digest);
    part->memory = memory ? x : NULL;
    return push(p, part);
}

void parts_note_origin(struct parts *p, uint64_t origin)
{
    if (origin <= p->origin_max)
        return;
    p->origin_max = origin;
    p->origin_tried = 0;
}

/* --- sealed segments -------------------------------------------------------------------------- */

struct former {
    struct part **at; /* NULL: the new list has it */
    size_t n, next;
};

static bool is_in_place(const struct part *part, const struct sealed_segment *s, bool tail)
{
    if (s->tier == SEALED_PLAIN || tail)
        return part->form == PART_INDEXED;
    return (part->form == PART_SEGMENTS || part->form == PART_PACKED) &&
           pack_name_compare(&part->segment.pack, &s->pack) == 0;
}

/* Keeps the parts of this segment that still fit it. Returns 1 if they cover all of it. */
static int take_former(struct parts *p, struct former *f, const struct sealed_segment *s, bool tail)
{
    size_t from, to;
    bool whole;

    while (f->next < f->n && f->at[f->next]->segment.first < s->first)
        f->next++;
    for (from = to = f->next; to < f->n && part_is_of(f->at[to], s); to++) {
    }
    f->next = to;
    if (from == to || !is_in_place(f->at[from], s, tail))
        return 0;
    whole = f->at[from]->memory != NULL ? f->at[to - 1]->next == s->next && !s->has_index
                                        : f->at[from]->segment.next == s->next &&
                                              f->at[from]->segment.next_epoch == s->next_epoch;
    for (size_t i = from; (whole || tail) && i < to; i++) {
        int e = push(p, f->at[i]);

        f->at[i] = NULL;
        if (e < 0)
            return e;
    }
    return whole;
}

/* Tells the job `index` not to build the segments from this record on; 0 ends that. */
static void claim(const struct parts *p, uint64_t first)
{
    if (p->owner)
        handover_claim(first);
}

static int read_segment(struct parts *p, const struct sealed_segment *s, struct index_maker *m,
                        uint64_t *without)
{
    struct index *x;
    int e = index_open_valid(&x, p->dir, s); /* the file may be newer than the list */

    if (e == 0) {
        e = parts_push_index(p, s, x, false);
        index_close(x);
        return e;
    }
    if (e != -ENOENT && e != -EILSEQ)
        return e;
    const int64_t bytes = p->sealed_max == 0 ? sealed_bytes(p->dir, s) : -EAGAIN;

    if (bytes < 0)
        return (int)bytes;
    *without += (uint64_t)bytes;
    if (*without > PARTS_WITHOUT_BYTES_MAX)
        return -EFBIG;
    claim(p, s->first);
    if ((e = parts_make_index(p, s, m, &x)) < 0)
        return e;
    parts_note_origin(p, x->header.risk_origin);
    e = parts_push_index(p, s, x, true);
    if (e == 0 && p->owner)
        handover_offer(x);
    return e;
}

/* The log's base tells the latest time of an archived event. So a new node answers queries for
 * later times before it has any stub. */
static void bound_unknown(const struct parts *p, struct part *part)
{
    struct cluster_checkpoint *k;

    if (state_read_base(p->dir, &k) != 0)
        return;
    if (part->next - 1 <= k->message.index && k->message.event_ns_max != 0)
        part->time_max = k->message.event_ns_max;
    free(k);
}

static int read_packed(struct parts *p, const struct sealed_segment *s)
{
    struct part *part = packs_part(p->dir, s);

    if (part != NULL && part->form == PART_UNKNOWN) {
        bound_unknown(p, part);
        p->stale = true; /* until it is known */
    }
    return part != NULL ? push(p, part) : -ENOMEM;
}

/* Returns 1 if the lender has this part. A pack's name stands for its content. */
static int take_lent(struct parts *p, const struct sealed_segment *s)
{
    struct part *part =
        p->lender != NULL && s->tier != SEALED_PLAIN ? parts_find(p->lender, s->first) : NULL;

    if (part != NULL && part_is_of(part, s) && is_in_place(part, s, false) &&
        part->segment.next == s->next && part->segment.next_epoch == s->next_epoch)
        return push(p, part) ?: 1;
    if (part != NULL)
        parts_put_one(part);
    return 0;
}

/* Segment *i, together with the following ones of the same pack. Moves *i to the last of them. */
static struct sealed_segment join_packed(const struct sealed_list *list, size_t *i)
{
    struct sealed_segment s = list->at[*i];

    while (s.first >= s.pack.first && *i + 1 < list->n && list->at[*i + 1].first <= s.pack.last &&
           pack_name_compare(&list->at[*i + 1].pack, &s.pack) == 0)
        ++*i;
    s.next = list->at[*i].next;
    s.next_epoch = list->at[*i].next_epoch;
    return s;
}

static int open_tail(struct parts *p, const struct sealed_segment *tail)
{
    if (p->tail.file >= 0 && p->tail.segment.epoch == tail->epoch &&
        p->tail.segment.first == tail->first)
        return 0;
    parts_tail_close(p);
    return tail->first == 0 ? 0 : sealed_walk_open(&p->tail, p->dir, tail, true);
}

/* Lends the maker the state and the memory that the open end does not need now. */
static void lend(struct parts *p, struct index_maker *m)
{
    if (p->gathered.first == 0) {
        m->build = p->gathered.build;
        p->gathered.build = NULL;
    }
    if (p->tail.file < 0 || p->tail.ended) {
        m->risk = p->risk;
        p->risk = NULL;
    }
}

static void take_back(struct parts *p, struct index_maker *m, bool has_built)
{
    if (p->gathered.build == NULL) {
        p->gathered.build = m->build;
        m->build = NULL;
    }
    /* If indexes were made without the log's beginning, the journal may have a better state. */
    if (p->risk == NULL && m->risk != NULL && (!has_built || risk_origin(m->risk) == 1)) {
        p->risk = m->risk;
        m->risk = NULL;
    }
    index_maker_rest(m);
}

static int read_segments(struct parts *p, const _Atomic bool *stop)
{
    struct sealed_list list;
    struct index_maker maker = { .stop = stop };
    uint64_t without = 0;
    int e = sealed_list_read_brief(&list, p->dir);

    e = e ?: sealed_list_expand_at(&list, p->dir, p->first);
    if (e < 0) {
        sealed_list_fini(&list);
        return e;
    }
    parts_tail_complete(p, &list);
    struct former former = { p->at, p->n, 0 };

    lend(p, &maker);
    p->stale = false;
    p->at = NULL;
    p->n = p->room = 0;
    for (size_t i = 0; e >= 0 && i < list.n; i++) {
        struct sealed_segment s;

        if (list.at[i].next <= p->first)
            continue;
        s = join_packed(&list, &i);
        e = p->sealed_max == 0 || s.next - 1 <= p->sealed_max ? take_lent(p, &s) : -EAGAIN;
        if (e == 0)
            e = take_former(p, &former, &s, false);
        if (e == 0)
            e = s.tier == SEALED_PLAIN ? read_segment(p, &s, &maker, &without) : read_packed(p, &s);
    }
    if (e == -EAGAIN && p->ends_early)
        e = 0;
    p->before_tail = p->n > 0 ? list.at[list.n - 1] : (struct sealed_segment){ 0 };
    take_back(p, &maker, without > 0);
    if (e >= 0 && p->tail.file >= 0 && p->tail.segment.first == list.tail.first)
        e = take_former(p, &former, &list.tail, true);
    if (e >= 0 && p->sealed_max == 0)
        e = open_tail(p, &list.tail);
    for (size_t i = 0; i < former.n; i++)
        if (former.at[i] != NULL)
            parts_put_one(former.at[i]);
    free(former.at);
    sealed_list_fini(&list);
    if (e < 0) { /* the runs of the open end may be gone, so it is read again from its beginning */
        parts_tail_close(p);
        p->stale = true;
    }
    return e < 0 ? e : 0;
}

/* --- for queries ------------------------------------------------------------------------------ */

/* Only a failover changes records that are packed. */
static void forget(struct parts *p, bool packed)
{
    const size_t n = p->n;

    p->n = 0;
    for (size_t i = 0; i < n; i++) {
        if (packed || p->at[i]->form == PART_INDEXED)
            parts_put_one(p->at[i]);
        else
            p->at[p->n++] = p->at[i];
    }
    parts_tail_close(p);
    p->stale = true;
}

/* The open end may have been removed: for a pack, by retention, for the base of other nodes, or as
 * entries that were never committed. Then it would never end, and hide all records that came
 * later. */
static void check_tail(struct parts *p)
{
    if (p->tail.file >= 0 && sealed_walk_is_gone(&p->tail, p->dir))
        forget(p, false);
}

/* A packed segment is noticed when its index file is gone. With an index in memory, queries would
 * go on to read it unawares, even from the bucket. The oldest segments are packed first. */
static void check_packed(struct parts *p)
{
    struct sealed_pack pack;
    size_t i = 0;

    while (i < p->n && p->at[i]->memory == NULL)
        i++;
    if (i == p->n || part_is_of(p->at[i], &p->tail.segment))
        return;
    if (sealed_pack_open(p->dir, &p->at[i]->segment, false, &pack) != -ENODATA)
        p->stale = true;
    sealed_pack_close(&pack);
}

/* Drops the scores in memory if the last index or stub has scores from more of the log. Returns
 * whether it did. */
static bool drop_outdated_scores(struct parts *p)
{
    uint64_t origin;

    if (p->origin_max <= 1 || p->origin_tried == 1 || p->before_tail.first == 0)
        return false;
    origin = state_index_origin(p->dir, &p->before_tail);
    if (origin == 0 || origin >= p->origin_max || origin == p->origin_tried)
        return false;
    p->origin_tried = origin;
    risk_close(p->risk);
    p->risk = NULL;
    forget(p, false);
    return true;
}

/* Reads the log up to `last`. The newest records of the open end are in no run yet. */
static int read_up_to(struct parts *p, uint64_t last, bool lists, const _Atomic bool *stop)
{
    for (;; lists = true) {
        int e = lists || p->tail.file < 0 || p->tail.ended ? read_segments(p, stop) : 0;

        if (e < 0 || p->tail.file < 0)
            return e;
        claim(p, p->tail.segment.first);
        /* A segment that has ended, with nothing behind it yet, is the last one for now. */
        if (p->tail.ended)
            return 0;
        e = parts_tail_read(p, last, stop);
        if (e < 0 || !p->tail.ended)
            return e;
    }
}

/* The same, and tells the workers meanwhile if users' queries depend on it. */
static int run_pass(struct parts *p, uint64_t last, bool lists, const _Atomic bool *stop)
{
    const bool is_watched = p->watched_ns != 0;
    int e;

    if (is_watched)
        jobs_set_index_pass_ns(clock_monotonic_ns());
    e = read_up_to(p, last, lists, stop);
    if (is_watched)
        jobs_set_index_pass_ns(0);
    return e;
}

static int bring_up(struct parts *p, uint64_t last)
{
    if (p->sealed_max != 0)
        return p->stale ? read_segments(p, NULL) : 0;
    check_tail(p);
    check_packed(p);
    return run_pass(p, last, p->stale, NULL) ?: parts_tail_make_runs(p);
}

/* Leaves the open segment to the job `index`, unless parts_keep_up() is going to continue it. */
static void release_unless_watched(struct parts *p)
{
    if (p->watched_ns != 0 && p->tail.file >= 0)
        return;
    (void)parts_tail_make_runs(p);
    parts_tail_free(p);
    claim(p, 0);
}

void parts_watch(struct parts *p)
{
    /* The job `burst` ends the watch, so it has to wake even if the log does not grow. */
    if (atomic_exchange(&p->watched_ns, clock_monotonic_ns()) == 0)
        jobs_hurry("burst");
}

uint64_t parts_watched_ns(const struct parts *p) { return p->watched_ns; }

bool parts_keep_up(struct parts *p, uint64_t last, const _Atomic bool *stop)
{
    if (p->waiting > 0 || pthread_mutex_trylock(&p->lock) != 0)
        return false;
    check_tail(p);
    if (p->tail.file >= 0 && p->risk != NULL)
        (void)run_pass(p, last, false, stop);
    else
        claim(p, 0);
    release_unless_watched(p);
    pthread_mutex_unlock(&p->lock);
    return true;
}

bool parts_unwatch(struct parts *p)
{
    if (pthread_mutex_trylock(&p->lock) != 0)
        return false;
    p->watched_ns = 0;
    release_unless_watched(p);
    pthread_mutex_unlock(&p->lock);
    return true;
}

static thread_local bool keeps_pause;

void parts_keep_pause(bool is_on) { keeps_pause = is_on; }

int parts_get(struct parts *p, uint64_t last, struct part_list *ret)
{
    int e;

    *ret = (struct part_list){ 0 };
    if (p->owner && !keeps_pause)
        jobs_demand();
    p->waiting++;
    pthread_mutex_lock(&p->lock);
    p->waiting--;
    e = parts_within_budget(p, last, bring_up);
    if (e == 0 && drop_outdated_scores(p))
        e = parts_within_budget(p, last, bring_up);
    release_unless_watched(p);
    if (e == 0)
        ret->at = malloc((p->n + 1) * sizeof *ret->at);
    if (ret->at != NULL) {
        for (size_t i = 0; i < p->n; i++) {
            if (p->at[i]->next <= p->first)
                continue;
            ret->at[ret->n++] = p->at[i];
            atomic_fetch_add(&p->at[i]->users, 1);
        }
        ret->torn = p->torn;
    } else if (e == 0) {
        e = -ENOMEM;
    }
    pthread_mutex_unlock(&p->lock);
    return e;
}

size_t parts_search(const struct part_list *list, uint64_t index)
{
    size_t low = 0, high = list->n;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (list->at[middle]->next <= index)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

void parts_put(struct part_list *list)
{
    for (size_t i = 0; i < list->n; i++)
        parts_put_one(list->at[i]);
    free(list->at);
    *list = (struct part_list){ 0 };
}

static int by_latest(const void *a, const void *b)
{
    const struct part *x = *(struct part *const *)a, *y = *(struct part *const *)b;

    return COMPARE(y->time_max, x->time_max);
}

void parts_sort_latest_first(struct part_list *list)
{
    if (list->n > 1)
        qsort(list->at, list->n, sizeof(struct part *), by_latest);
}

struct part *parts_find(struct parts *p, uint64_t index)
{
    struct part *part = NULL;

    if (pthread_mutex_trylock(&p->lock) != 0)
        return NULL;
    const size_t i = parts_search(&(struct part_list){ .at = p->at, .n = p->n }, index);

    if (i < p->n && index >= p->at[i]->first && index >= p->first) {
        part = p->at[i];
        atomic_fetch_add(&part->users, 1);
    }
    pthread_mutex_unlock(&p->lock);
    return part;
}

static bool is_packed_now(const struct parts *p, const struct part *part)
{
    struct sealed_list list;
    bool packed = false;

    if (sealed_list_read_brief(&list, p->dir) < 0)
        return false;
    for (size_t i = 0; i < list.n && list.at[i].first <= part->first; i++)
        packed = list.at[i].tier != SEALED_PLAIN;
    sealed_list_fini(&list);
    return packed;
}

int parts_mend(struct parts *p, const struct part *part)
{
    char name[SEALED_NAME_BYTES];
    struct index *x;
    size_t i = 0;
    int e;

    if (is_packed_now(p, part)) {
        p->stale = true;
        return 0;
    }
    pthread_mutex_lock(&p->lock);
    while (i < p->n && p->at[i] != part)
        i++;
    const bool is_listed = i < p->n;

    e = is_listed ? parts_make_index(p, &part->segment, NULL, &x)
                        ?: parts_push_index(p, &part->segment, x, true)
                  : 0;
    if (is_listed && e == 0) {
        struct part *old = p->at[i];

        sealed_index_name(part->segment.epoch, part->segment.first, name);
        if (p->owner)
            (void)unlinkat(p->dir, name, 0);
        p->at[i] = p->at[--p->n];
        parts_put_one(old);
    }
    pthread_mutex_unlock(&p->lock);
    return e;
}

void parts_begin(struct parts *p, uint64_t first)
{
    if (atomic_exchange(&p->first, first) != first)
        p->stale = true; /* a pack may lose its first segments */
}

int parts_first(struct parts *p, uint64_t last, uint64_t *ret)
{
    struct part_list list;
    const int e = parts_get(p, last, &list);

    *ret = list.n > 0 ? MAX(list.at[0]->first, atomic_load(&p->first)) : UINT64_MAX;
    parts_put(&list);
    return e;
}

void parts_rest(struct parts *p, uint64_t first)
{
    if (pthread_mutex_trylock(&p->lock) != 0)
        return;
    if (p->tail.segment.first < first)
        check_tail(p);
    pthread_mutex_unlock(&p->lock);
}

void parts_look_again(struct parts *p) { p->stale = true; }

void parts_follow(struct parts *p, uint64_t history)
{
    if (p->history >= history)
        return;
    pthread_mutex_lock(&p->lock);
    if (p->history < history) {
        forget(p, true);
        p->history = history;
    }
    pthread_mutex_unlock(&p->lock);
}

uint64_t parts_history(const struct parts *p) { return p->history; }
