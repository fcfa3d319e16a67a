/*
 * scores.c - looks up the risk scores of a record in an index, or in those that the readers share.
 */
#include "query/index/scores.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/job/job.h"
#include "base/job/pause.h"
#include "query/index/make.h"
#include "query/index/state.h"
#include "query/index/summary.h"

/* A reader takes about so much from an index at a time, so that it keeps no file open. */
#define AHEAD_RECORDS 512u
#define AHEAD_EVENTS  16384u
#define TRIM_NS       (10 * NS_PER_S)

/* The scores of the records from `first` on. */
struct window {
    uint64_t first;
    size_t *end; /* of each record's scores */
    size_t n, room;
    uint8_t *score;
    size_t score_room;
};

struct shared {
    struct shared *next; /* this and `readers` are under all_lock */
    struct stat of;
    struct scores_log log; /* with a descriptor of its own */
    unsigned readers;
    pthread_mutex_t lock;
    struct risk *state; /* at the window's end; NULL: the window is empty */
    struct window window;
    uint64_t trim_ns;
};

struct reader {
    struct risk_lookup lookup;
    struct shared *shared;
    struct sealed_segment indexed; /* the last segment whose index was read; first 0: none */
    struct sealed_segment packed;  /* the same for a pack */
    struct window window;
};

static pthread_mutex_t all_lock = PTHREAD_MUTEX_INITIALIZER;
static struct shared *all;

/* --- windows ---------------------------------------------------------------------------------- */

static void window_fini(struct window *w)
{
    free(w->end);
    free(w->score);
    *w = (struct window){ 0 };
}

static size_t window_start(const struct window *w, size_t i) { return i > 0 ? w->end[i - 1] : 0; }

static int window_add(struct window *w, const uint8_t *scores, uint32_t events)
{
    size_t start = window_start(w, w->n);

    /* One more score, so that there is an array even if no record has events. */
    if (!ALLOC_GROW(w->end, w->room, w->n + 1) ||
        !ALLOC_GROW(w->score, w->score_room, start + events + 1))
        return -ENOMEM;
    memcpy(w->score + start, scores, events);
    w->end[w->n++] = start + events;
    return 0;
}

static bool window_get(const struct window *w, uint64_t index, uint8_t *ret)
{
    size_t i = index - w->first;

    if (index < w->first || i >= w->n)
        return false;
    memcpy(ret, w->score + window_start(w, i), w->end[i] - window_start(w, i));
    return true;
}

/* Drops the records in front of `first`, which is in the window or at its end. */
static void window_trim(struct window *w, uint64_t first)
{
    size_t gone = first - w->first, start = window_start(w, gone);

    assert(first > w->first && gone <= w->n);
    memmove(w->score, w->score + start, w->end[w->n - 1] - start);
    for (size_t i = gone; i < w->n; i++)
        w->end[i - gone] = w->end[i] - start;
    w->n -= gone;
    w->first = first;
}

/* --- from an index ---------------------------------------------------------------------------- */

static int read_ahead(struct window *w, const struct index *x, uint64_t index, uint64_t committed)
{
    struct index_cache rows, pages;
    uint8_t scores[BLOCK_EVENTS_MAX];
    int e = 0;

    rows.number = pages.number = 0;
    w->first = index;
    while (e == 0 && index + w->n < x->header.next && index + w->n <= committed &&
           w->n < AHEAD_RECORDS && window_start(w, w->n) < AHEAD_EVENTS) {
        struct index_record row;

        e = index_get_record_next(x, &rows, (uint32_t)(index + w->n - x->header.first), &row);
        if (e == 0 && row.events > BLOCK_EVENTS_MAX)
            e = -EILSEQ;
        if (e == 0)
            e = index_get_scores(x, &pages, row.first_event, row.events, scores);
        if (e == 0)
            e = window_add(w, scores, row.events);
    }
    return e;
}

/* A pack without scores has unknown ones, as queries show them. */
static int from_summary(struct reader *r, const struct sealed_segment *s,
                        const struct log_record *record, const void *payload, uint8_t *ret)
{
    const int dir = r->shared->log.dir;
    const struct summary_scores *of;
    uint8_t digest[SHA256_BYTES];
    struct unpacked *c;
    int e = sealed_digest(dir, s, digest);

    if (e == 0)
        e = summary_open_scores(&c, dir, s, digest);
    if (e == -ENODATA && record->type == LOG_EVENTS)
        memset(ret, RISK_UNKNOWN, ((const struct block_header *)payload)->events);
    r->packed = *s;
    if (e < 0)
        return e == -ENODATA ? 0 : e;
    of = c->data;
    r->window.first = record->index;
    for (uint64_t i = record->index - s->first;
         e == 0 && i < s->next - s->first && r->window.n < AHEAD_RECORDS &&
         window_start(&r->window, r->window.n) < AHEAD_EVENTS;
         i++)
        e = window_add(&r->window, of->score + of->first_event[i],
                       of->first_event[i + 1] - of->first_event[i]);
    unpacked_put(c);
    return e < 0 ? e : window_get(&r->window, record->index, ret) ? 0 : -EILSEQ;
}

/* Fills the reader's window from the index of that segment, if there is a good one. */
static bool from_index(struct reader *r, const struct sealed_segment *s, uint64_t index,
                       uint8_t *ret)
{
    const struct scores_log *log = &r->shared->log;
    const uint64_t committed = log->committed(log->arg); /* before the index is opened */
    struct index *x;
    int e;

    if (index < s->first || index >= s->next || index_open_valid(&x, log->dir, s) < 0)
        return false;
    window_fini(&r->window);
    e = read_ahead(&r->window, x, index, committed);
    index_close(x);
    r->indexed = *s;
    return e == 0 && window_get(&r->window, index, ret);
}

/* --- from the log ----------------------------------------------------------------------------- */

/* Computes the scores of the record at the window's end, and adds them. */
static int compute(struct risk *state, struct window *w, const struct log_record *record,
                   const void *payload)
{
    const struct block_header *block = payload;
    uint8_t scores[BLOCK_EVENTS_MAX];
    int e = risk_take(state, record, payload, scores);

    return e < 0 ? e : window_add(w, scores, record->type == LOG_EVENTS ? block->events : 0);
}

/* Extends the window up to s->next. If the state is not in that segment, both begin anew at its
 * first record. */
static int compute_segment(struct risk **state, struct window *w, int dir,
                           const struct sealed_segment *s, bool tail)
{
    struct log_record record;
    struct sealed_walk walk;
    const void *payload;
    uint64_t offset;
    int e = sealed_walk_open(&walk, dir, s, tail);

    if (e == 0 && (*state == NULL || risk_next(*state) < s->first)) {
        window_fini(w);
        w->first = s->first;
        e = state_reach(state, dir, s->first, walk.digest, NULL);
    }
    while (e == 0 && (e = sealed_walk_next(&walk, &record, &payload, &offset)) == 1) {
        job_beat();
        e = record.index < risk_next(*state) ? 0 : compute(*state, w, &record, payload);
    }
    sealed_walk_close(&walk);
    return e;
}

static bool has_scores(const struct sealed_segment *s)
{
    return s->has_index || s->tier != SEALED_PLAIN;
}

static void drop_state(struct shared *h)
{
    risk_close(h->state);
    h->state = NULL;
    window_fini(&h->window);
}

/* Drops the scores that are in indexes by now, and everything if the indexes were renewed from more
 * of the log than the state knows. */
static void trim(struct shared *h)
{
    uint64_t first = 0, origin = 0;
    struct sealed_list list;

    if (sealed_list_read_brief(&list, h->log.dir) < 0)
        return;
    for (size_t i = 0; i < list.n && list.at[i].next <= risk_next(h->state); i++)
        if (has_scores(&list.at[i]) || i + SCORES_WITHOUT_MAX < list.n)
            first = list.at[i].next;
    if (list.n == 0 && list.tail.first <= risk_next(h->state))
        first = list.tail.first;
    if (list.n > 0 && risk_origin(h->state) > 1)
        origin = state_index_origin(h->log.dir, &list.at[list.n - 1]);
    sealed_list_fini(&list);
    if (origin != 0 && origin < risk_origin(h->state))
        drop_state(h);
    else if (first > h->window.first)
        window_trim(&h->window, first);
}

/* Returns 1 if the shared window has the record, or has it now; 0, or an error. */
static int from_shared(struct shared *h, const struct log_record *record, const void *payload,
                       uint8_t *ret)
{
    int e = 0;

    pthread_mutex_lock(&h->lock);
    if (h->state != NULL && clock_monotonic_ns() >= h->trim_ns) {
        trim(h);
        h->trim_ns = clock_monotonic_ns() + TRIM_NS;
    }
    if (h->state != NULL && risk_next(h->state) == record->index)
        e = compute(h->state, &h->window, record, payload);
    if (e < 0)
        drop_state(h);
    else
        e = window_get(&h->window, record->index, ret);
    pthread_mutex_unlock(&h->lock);
    return e;
}

/* For a record in the segment s, which has no index. The shared state only ever moves forward, so
 * a reader that is further back gets the scores of the whole segment for itself. */
static int from_log(struct reader *r, struct sealed_segment s, bool tail, uint64_t index,
                    uint8_t *ret)
{
    struct shared *h = r->shared;
    struct window *w = &h->window;
    struct risk *state = NULL;
    int e = 0;

    pthread_mutex_lock(&h->lock);
    if (tail)
        s.next = index + 1;
    if (h->state != NULL && index < w->first) {
        w = &r->window;
        e = compute_segment(&state, w, h->log.dir, &s, tail);
        risk_close(state);
    } else if (h->state == NULL || index >= risk_next(h->state)) {
        s.next = index + 1; /* the later records of a sealed segment may not be committed */
        e = compute_segment(&h->state, w, h->log.dir, &s, true);
        if (e < 0)
            drop_state(h);
    }
    if (e == 0 && !window_get(w, index, ret))
        e = -EILSEQ;
    pthread_mutex_unlock(&h->lock);
    return e;
}

/* --- readers ---------------------------------------------------------------------------------- */

static int on_take(struct risk_lookup *lookup, const struct log_record *record, const void *payload,
                   uint8_t *scores)
{
    struct reader *r = (struct reader *)lookup;
    const struct sealed_segment *s;
    struct sealed_list list;
    size_t i;
    int e;

    if (window_get(&r->window, record->index, scores) ||
        from_index(r, &r->indexed, record->index, scores))
        return 0;
    window_fini(&r->window);
    if (record->index >= r->packed.first && record->index < r->packed.next)
        return from_summary(r, &r->packed, record, payload, scores);
    e = from_shared(r->shared, record, payload, scores);
    if (e != 0)
        return e < 0 ? e : 0;
    e = sealed_list_read_brief(&list, r->shared->log.dir);
    e = e ?: sealed_list_expand_at(&list, r->shared->log.dir, record->index);
    if (e < 0) {
        sealed_list_fini(&list);
        return e;
    }
    i = sealed_list_before(&list, record->index);
    s = i < list.n ? &list.at[i] : &list.tail;
    if (s->first == 0 || s->first > record->index)
        e = -ENOENT;
    else if (s->tier != SEALED_PLAIN)
        e = from_summary(r, s, record, payload, scores);
    else if (i == list.n || !from_index(r, s, record->index, scores))
        e = from_log(r, *s, i == list.n, record->index, scores);
    sealed_list_fini(&list);
    return e;
}

static int open_shared(struct shared **ret, const struct scores_log *log, const struct stat *of)
{
    struct shared *h = calloc(1, sizeof *h);
    int e;

    if (h == NULL)
        return -ENOMEM;
    h->log = *log;
    h->log.dir = fcntl(log->dir, F_DUPFD_CLOEXEC, 0);
    if (h->log.dir < 0) {
        e = -errno;
        free(h);
        return e;
    }
    h->of = *of;
    pthread_mutex_init(&h->lock, NULL);
    h->next = all;
    *ret = all = h;
    return 0;
}

static int get_shared(struct shared **ret, const struct scores_log *log)
{
    struct shared *h;
    struct stat st;
    int e = 0;

    if (fstat(log->dir, &st) < 0)
        return -errno;
    pthread_mutex_lock(&all_lock);
    for (h = all; h != NULL; h = h->next)
        if (h->of.st_dev == st.st_dev && h->of.st_ino == st.st_ino &&
            h->log.history == log->history)
            break;
    if (h == NULL)
        e = open_shared(&h, log, &st);
    if (e == 0) {
        h->readers++;
        *ret = h;
    }
    pthread_mutex_unlock(&all_lock);
    return e;
}

static void put_shared(struct shared *h)
{
    struct shared **at = &all;
    bool is_last;

    pthread_mutex_lock(&all_lock);
    is_last = --h->readers == 0;
    while (*at != h)
        at = &(*at)->next;
    if (is_last)
        *at = h->next;
    pthread_mutex_unlock(&all_lock);
    if (!is_last)
        return;
    drop_state(h);
    pthread_mutex_destroy(&h->lock);
    close(h->log.dir);
    free(h);
}

static void on_close(struct risk_lookup *lookup)
{
    struct reader *r = (struct reader *)lookup;

    put_shared(r->shared);
    window_fini(&r->window);
    free(r);
}

static int check_indexes(int dir, uint64_t index)
{
    struct sealed_list list;
    size_t without = 0;
    int e = sealed_list_read_brief(&list, dir);

    if (e < 0)
        return e;
    for (size_t i = sealed_list_before(&list, index); i > 0 && !has_scores(&list.at[i - 1]); i--)
        without++;
    sealed_list_fini(&list);
    if (without > 0)
        jobs_demand();
    return without > SCORES_WITHOUT_MAX ? -EAGAIN : 0;
}

static int open_reader(struct risk_lookup **ret, const struct scores_log *log)
{
    struct reader *r = calloc(1, sizeof *r);
    const int e = r != NULL ? get_shared(&r->shared, log) : -ENOMEM;

    if (e < 0) {
        free(r);
        return e;
    }
    r->lookup = (struct risk_lookup){ .take = on_take, .close = on_close };
    *ret = &r->lookup;
    return 0;
}

int scores_open(struct risk_lookup **ret, const struct scores_log *log, uint64_t index)
{
    return check_indexes(log->dir, index) ?: open_reader(ret, log);
}

struct risk_lookup *scores_hold(const struct risk_lookup *lookup)
{
    struct risk_lookup *other;

    return open_reader(&other, &((const struct reader *)lookup)->shared->log) == 0 ? other : NULL;
}
