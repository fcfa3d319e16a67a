/*
 * tracer.c - see tracer.h.
 */
#include "ingest/blocks/tracer.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "ingest/stages/stages.h"

static_assert(TRACE_STAGES == STAGE_N, "each stage has a span");
static_assert(TRACE_PARENT_BYTES == sizeof((sluice_v1_Event *)0)->traceparent.bytes, "the same");

int tracer_open(struct worker *w)
{
    struct tracer *t;

    if (w->wc.traces == NULL)
        return 0;
    t = calloc(1, sizeof *t);
    if (t == NULL)
        return -ENOMEM;
    t->pool = w->wc.traces;
    t->sample = w->config->trace.sample;
    t->last = &t->waiting;
    w->tracer = t;
    w->stages.is_traced = true;
    return 0;
}

void tracer_close(struct worker *w) { free(w->tracer); }

/* --- while events go into a block ------------------------------------------------------------- */

static void mark(const struct worker *w, struct tracer_mark *ret)
{
    ret->ns = clock_monotonic_ns();
    memcpy(ret->stage_ns, w->ledger.stage_ns, sizeof ret->stage_ns);
}

static bool is_sample(struct tracer *t)
{
    if (t->sample == 0 || ++t->passed < t->sample)
        return false;
    t->passed = 0;
    return true;
}

/* Returns a trace with the stages since m; NULL: there is none. */
static struct trace *new_trace(struct worker *w, const struct tracer_mark *m, const uint8_t *parent)
{
    struct tracer *t = w->tracer;
    struct trace *x = t->spare;

    if (x != NULL)
        t->spare = x->next;
    else
        x = trace_take(t->pool);
    if (x == NULL)
        return NULL;
    *x = (struct trace){ .begun_ns = m->ns, .begun_unix_ns = w->now_unix_ns + (m->ns - w->now_ns) };
    if (parent != NULL)
        memcpy(x->parent, parent, sizeof x->parent);
    for (unsigned i = 0; i < TRACE_STAGES; i++)
        x->stage_ns[i] = w->ledger.stage_ns[i] - m->stage_ns[i];
    return x;
}

static void discard(struct tracer *t, struct trace *x)
{
    x->next = t->spare;
    t->spare = x;
    trace_drop(t->pool);
}

static bool event_is_wanted(struct tracer *t, const struct event *ev)
{
    if (ev->traceparent.bytes == TRACE_PARENT_BYTES)
        return trace_is_wanted(ev->traceparent.data);
    return ev->request == REQUEST_NONE && is_sample(t);
}

static void event_trace(struct worker *w, const struct tracer_mark *m, const struct event *ev,
                        uint32_t place)
{
    struct tracer *t = w->tracer;
    struct trace *x =
        new_trace(w, m, ev->traceparent.bytes == TRACE_PARENT_BYTES ? ev->traceparent.data : NULL);

    if (x == NULL)
        return;
    x->events = 1;
    x->reason = ev->reason;
    if (ev->reason != sluice_v1_Reason_REASON_NONE) {
        trace_give(t->pool, x);
        return;
    }
    x->first = place;
    x->in_block = 1;
    if (ev->request != REQUEST_NONE) {
        x->next = t->fresh;
        t->fresh = x;
    } else if (w->stages.late) { /* the places change now */
        discard(t, x);
    } else {
        x->next = w->stages.open->traces;
        w->stages.open->traces = x;
    }
}

void tracer_run(struct worker *w, struct event *ev, uint32_t n)
{
    uint32_t place = w->stages.open->events;
    struct tracer_mark m;

    mark(w, &m);
    (void)stages_run(&w->stages, ev, n);
    for (uint32_t i = 0; i < n; i++) {
        if (event_is_wanted(w->tracer, &ev[i]))
            event_trace(w, &m, &ev[i], place);
        place += ev[i].reason == sluice_v1_Reason_REASON_NONE;
    }
    assert(place == w->stages.open->events);
}

void tracer_begin(struct worker *w)
{
    assert(w->tracer->fresh == NULL);
    mark(w, &w->tracer->request);
}

void tracer_end(struct worker *w, struct block *b, const struct block_request *q, bool moves)
{
    struct tracer *t = w->tracer;
    struct trace *x = NULL, *next;

    if (t->parent != NULL ? trace_is_wanted(t->parent) : is_sample(t))
        x = new_trace(w, &t->request, t->parent);
    t->parent = NULL;
    if (x != NULL) {
        x->request = true;
        x->events = q->positions;
        x->first = q->first;
        x->in_block = q->events;
        x->next = t->fresh;
        t->fresh = x;
    }
    for (x = t->fresh; x != NULL; x = next) {
        next = x->next;
        if (moves) {
            discard(t, x);
            continue;
        }
        x->next = b->traces;
        b->traces = x;
    }
    t->fresh = NULL;
}

/* --- when the block comes back ---------------------------------------------------------------- */

static void result_take(struct trace *x, const struct block *b)
{
    assert(x->first + x->in_block <= b->events);
    for (uint32_t i = x->first; i < x->first + x->in_block; i++) {
        x->accepted += b->verdict[i] == VERDICT_COMMITTED;
        x->duplicates += b->verdict[i] == VERDICT_DUPLICATE;
        if (b->verdict[i] == VERDICT_CONFLICT)
            x->reason = sluice_v1_Reason_ID_CONFLICT;
        else if (b->verdict[i] == VERDICT_WITHDRAWN)
            x->reason = sluice_v1_Reason_WITHDRAWN;
        else if (b->verdict[i] == VERDICT_REFUSED || b->verdict[i] == VERDICT_QUEUED)
            x->reason = (uint8_t)(b->refuse_reason ?: sluice_v1_Reason_ARCHIVE_UNREADABLE);
    }
    x->index = x->accepted > 0 ? b->index : 0;
    x->epoch = b->term >> CLUSTER_EPOCH_SHIFT;
}

static bool has_two_regions(const struct cluster_common *l)
{
    return atomic_load_explicit(&l->region_reached, memory_order_relaxed) ||
           atomic_load_explicit(&l->region_lost_ns, memory_order_relaxed) != 0;
}

void tracer_answered(struct worker *w, const struct block *b)
{
    const uint64_t wait_ns = w->stages.admission->settings.region_wait_ms * NS_PER_MS;
    struct tracer *t = w->tracer;
    struct trace *next;

    for (struct trace *x = b->traces; x != NULL; x = next) {
        next = x->next;
        x->answered_ns = w->now_ns;
        result_take(x, b);
        if (x->index == 0 || !has_two_regions(cluster_common(w->link))) {
            trace_give(t->pool, x);
            continue;
        }
        x->due_ns = w->now_ns + wait_ns;
        x->next = NULL;
        *t->last = x;
        t->last = &x->next;
    }
    tracer_turn(w);
}

/* As is_confirmed() in region_receipts.c: the index first. */
static bool region_has(const struct worker *w, const struct trace *x)
{
    return x->index <=
               atomic_load_explicit(&cluster_common(w->link)->region_index, memory_order_acquire) &&
           x->epoch ==
               atomic_load_explicit(&cluster_common(w->link)->region_epoch, memory_order_relaxed);
}

void tracer_turn(struct worker *w)
{
    struct tracer *t = w->tracer;
    struct trace *x;

    while (t != NULL && (x = t->waiting) != NULL) {
        x->region_missing = !region_has(w, x);
        if (x->region_missing && w->now_ns < x->due_ns)
            break;
        x->region_ns = w->now_ns;
        t->waiting = x->next;
        if (t->waiting == NULL)
            t->last = &t->waiting;
        trace_give(t->pool, x);
    }
    if (t != NULL && t->waiting != NULL) /* the cluster wakes this worker then */
        cluster_link_hold(w->link, true);
}

bool tracer_due(const struct worker *w)
{
    return w->tracer != NULL && w->tracer->waiting != NULL && region_has(w, w->tracer->waiting);
}

uint64_t tracer_deadline_ns(const struct worker *w)
{
    return w->tracer != NULL && w->tracer->waiting != NULL ? w->tracer->waiting->due_ns
                                                           : UINT64_MAX;
}
