/*
 * list.c - adds up gaps, and lists them and the runs page by page.
 */
#include "store/gaps/list.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/distance.h"
#include "event/markout.h"
#include "store/gaps/missing.h"
#include "store/gaps/runs.h"
#include "store/gaps/sources.h"
#include "store/gaps/spans.h"
#include "store/gaps/stream_name.h"
#include "store/gaps/streams.h"
#include "store/gaps/untracked.h"

#define PERMANENT_NS (30 * NS_PER_S) /* less than the minute for which the alert SluiceGap waits */
#define PAGE         (sizeof((sluice_v1_GapsResponse *)0)->gaps / sizeof(sluice_v1_GapEntry))
#define PAGE_SOURCES 64u /* as many as source_bits has */

static_assert(PAGE_SOURCES == pb_arraysize(sluice_v1_GapsResponse, sources), "admin.options");
static_assert(PAGE == sizeof((sluice_v1_GapsResponse *)0)->runs / sizeof(sluice_v1_RunEntry),
              "admin.options");

/* A loss that goes on is one gap that grows, so the gap's end has to be old, too. An end far in the
 * future comes from a wrong clock, and is no reason to wait. */
bool gaps_is_permanent(const char *producer, const sluice_v1_Gap *gap, uint64_t now_ns)
{
    if (!gap->is_open || (gap->unit != sluice_v1_GapUnit_MILLISECONDS && !gap->is_final))
        return false;
    const uint64_t end_ns = gap->is_final ? gap->to_ns : gap->last * NS_PER_MS;
    const bool may_grow = now_ns < end_ns + PERMANENT_NS && end_ns < now_ns + PERMANENT_NS;

    return !may_grow && gap->found_ns + PERMANENT_NS <= now_ns && stream_name_is_channel(producer);
}

void gaps_status(const struct cluster_gaps *g, uint64_t now_ns, sluice_v1_GapsStatus *ret)
{
    *ret = (sluice_v1_GapsStatus){ .has_counts = true, .counts = g->counts, .feeds = g->feeds };
    for (uint32_t i = 0; i < g->runs; i++)
        ret->producers += g->run[i].unit == GAPS_BATCHES &&
                          (i == 0 || g->run[i - 1].unit != GAPS_BATCHES ||
                           strcmp(g->run[i - 1].producer, g->run[i].producer) != 0);
    for (uint32_t i = 0; i < g->n; i++) {
        ret->gaps += g->gap[i].is_open;
        if (g->gap[i].unit != GAPS_BATCHES)
            ret->stream_gaps += g->gap[i].is_open;
        else
            *(g->gap[i].is_open ? &ret->missing : &ret->awaited) += g->gap[i].missing;
    }
    for (const sluice_v1_ProducerRun *run = g->run; run < g->run + g->runs; run++)
        for (uint32_t i = missing_find(g, run->id, 0); missing_is_at(g, i, run->id, UINT64_MAX);
             i++)
            ret->permanent_gaps += gaps_is_permanent(run->producer, &g->gap[i], now_ns);
    assert(ret->permanent_gaps <= ret->stream_gaps);
}

/* A missing event may have the same time as the one before or after the gap. */
static bool is_during(const sluice_v1_Gap *gap, uint64_t from_ns, uint64_t to_ns)
{
    return gap->to_ns >= from_ns && (to_ns == 0 || gap->from_ns < to_ns);
}

uint32_t gaps_during(const struct cluster_gaps *g, uint64_t from_ns, uint64_t to_ns)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < g->n; i++)
        n += g->gap[i].is_open && is_during(&g->gap[i], from_ns, to_ns);
    return n;
}

struct gaps_question gaps_question_of(const sluice_v1_QueryRequest *query,
                                      const struct watch_list *watch)
{
    struct gaps_question q = {
        .from_ns = query->from_ns, .to_ns = query->to_ns, .query = query, .watch = watch
    };

    if (query->market == sluice_v1_QueryRequest_Market_LATEST && query->as_of_ns != 0 &&
        (q.to_ns == 0 || query->as_of_ns < q.to_ns))
        q.to_ns = query->as_of_ns + 1;
    markout_widen(query, &q.from_ns, &q.to_ns);
    return q;
}

static bool stream_concerns(const char *stream, const sluice_v1_QueryRequest *query,
                            const struct watch_list *watch)
{
    return untracked_is_marker(stream) ? untracked_concerns(stream, query)
                                       : stream_name_concerns(stream, query, watch);
}

static bool reads_source(const sluice_v1_QueryRequest *query, const char *source)
{
    for (pb_size_t i = 0; i < query->sources_count; i++)
        if (strcmp(query->sources[i], source) == 0)
            return true;
    return query->sources_count == 0;
}

/* May a producer's gap lack events of the query's sources? Any stream's gap passes. */
static bool has_source_of(const struct cluster_gaps *g, const sluice_v1_Gap *gap,
                          const sluice_v1_QueryRequest *query)
{
    const char *source[SOURCES_NAMED_MAX];
    const uint32_t n = query != NULL ? sources_of(g, gap->run_id, gap, source) : 0;

    for (uint32_t i = 0; i < n; i++)
        if (reads_source(query, source[i]))
            return true;
    return n == 0;
}

bool gaps_bits_concern(const sluice_v1_GapsResponse *page, uint64_t source_bits,
                       const sluice_v1_QueryRequest *query)
{
    for (pb_size_t i = 0; query != NULL && i < page->sources_count; i++)
        if ((source_bits >> i & 1) && reads_source(query, page->sources[i]))
            return true;
    return query == NULL || source_bits == 0;
}

bool gaps_run_concerns(const sluice_v1_ProducerRun *run, const sluice_v1_QueryRequest *query,
                       const struct watch_list *watch)
{
    return query == NULL || run->unit == GAPS_BATCHES ||
           stream_concerns(run->producer, query, watch);
}

/* Counts the open gaps that may lack events of a query. */
static uint32_t count_for_query(const struct cluster_gaps *g, const struct gaps_question *q)
{
    const uint32_t all = gaps_during(g, q->from_ns, q->to_ns);
    uint32_t n = 0;

    if (all == 0 || q->query == NULL)
        return all;
    for (const sluice_v1_ProducerRun *run = g->run; run < g->run + g->runs; run++) {
        uint32_t during = 0;

        for (uint32_t i = missing_find(g, run->id, 0); missing_is_at(g, i, run->id, UINT64_MAX);
             i++)
            during += g->gap[i].is_open && is_during(&g->gap[i], q->from_ns, q->to_ns) &&
                      has_source_of(g, &g->gap[i], q->query);
        if (during > 0 && gaps_run_concerns(run, q->query, q->watch))
            n += during;
    }
    return n;
}

/* The gap of several streams has a star in its name, in place of their symbols or sources. Unless
 * it names a channel, it may include a broker's stream, whose events have any source. */
bool gaps_entry_concerns(const sluice_v1_GapEntry *e, const sluice_v1_QueryRequest *query,
                         const struct watch_list *watch)
{
    if (query == NULL || e->gap.unit == GAPS_BATCHES)
        return true;
    if (e->gap.run_id != 0)
        return stream_concerns(e->producer, query, watch);
    return e->producer[0] == '*' || !runs_has_no_books(e->producer) ||
           untracked_concerns(e->producer, query);
}

static uint32_t count_accepted(const struct cluster_gaps *g, const struct gaps_question *q)
{
    uint32_t n = 0;

    for (const sluice_v1_GapEntry *e = g->closed; e < g->closed + g->closed_n; e++)
        n += gaps_is_accepted(e) && is_during(&e->gap, q->from_ns, q->to_ns) &&
             gaps_entry_concerns(e, q->query, q->watch) && has_source_of(g, &e->gap, q->query);
    return n;
}

static bool has_any_source(const sluice_v1_ProducerRun *run)
{
    return run->unit == GAPS_BATCHES || stream_name_has_any_source(run->producer);
}

/* A session or a topic may have any book of its source, but IEX's TOPS has none. */
static bool has_any_book(const char *stream, const char *source)
{
    const size_t n = strlen(source);

    return strncmp(stream, source, n) == 0 && stream[n] == '/' &&
           (strncmp(stream + n, "/tops", 5) != 0 || stream_name_is_topic(stream + n + 1)) &&
           !stream_name_is_channel(stream) && !untracked_is_marker(stream);
}

/* Has the source a collector that has not said that it ends, and none that is heard? */
static bool is_killed(const struct cluster_gaps *g, const struct gaps_question *q)
{
    uint64_t heard_ns = 0;

    for (const sluice_v1_CollectedFeed *f = g->feed; f < g->feed + g->feeds; f++)
        if (!f->state.has_ended && strcmp(f->source, q->source) == 0)
            heard_ns = MAX(heard_ns, f->heard_ns);
    return heard_ns != 0 && heard_ns + STREAMS_DOUBT_NS < q->now_ns;
}

static uint32_t feeds_count(const struct cluster_gaps *g, const char *source, uint64_t since_ns)
{
    uint32_t n = 0;

    for (const sluice_v1_CollectedFeed *f = g->feed; f < g->feed + g->feeds; f++)
        n += f->heard_ns >= since_ns && strcmp(f->source, source) == 0;
    return n;
}

/* Reports may be newer than the events from which the book was built. Those of its own stream name
 * the last change. With a session, only their arrival tells. */
static uint64_t covered_ns_of(const sluice_v1_ProducerRun *run, const struct gaps_question *q,
                              bool is_own)
{
    const uint64_t ns = MAX(run->highest * NS_PER_MS, q->from_ns);
    const bool is_ahead =
        (is_own && run->latest_ns < q->to_ns) || (q->now_ns != 0 && run->heard_ns > q->now_ns);

    return is_ahead && run->latest_ns > q->newest_ns ? MIN(ns, q->newest_ns) : ns;
}

/* Does the book reach beyond a stream of times that nobody has reported lately? A stream of
 * sessions counts only if it advances, and is not the book's if it stopped well before that. */
static bool has_stopped(const struct cluster_gaps *g, const sluice_v1_ProducerRun *run,
                        const struct gaps_question *q, bool is_own)
{
    const uint64_t end_ns = (run->highest + 1) * NS_PER_MS;

    if (run->unit != sluice_v1_GapUnit_MILLISECONDS ||
        (!is_own && q->from_ns >= end_ns + STREAMS_UNHEARD_NS))
        return false;
    if (q->covered_ns != NULL && q->from_ns / NS_PER_MS >= run->lowest)
        *q->covered_ns = MIN(*q->covered_ns, covered_ns_of(run, q, is_own));
    return q->whole_ns != UINT64_MAX && q->to_ns > end_ns &&
           run->heard_ns + (is_own || is_killed(g, q) ? STREAMS_DOUBT_NS : STREAMS_UNHEARD_NS) <
               q->now_ns;
}

/* own: the name of the book's stream. */
static bool accepted_concerns_book(const sluice_v1_GapEntry *e, const struct gaps_question *q,
                                   const char *own)
{
    if (!is_during(&e->gap, q->from_ns, q->to_ns))
        return false;
    if (q->source == NULL)
        return e->gap.unit == GAPS_BATCHES || strcmp(e->producer, "*") == 0 ||
               stream_name_has_any_source(e->producer);
    if (e->gap.unit == GAPS_BATCHES)
        return false;
    if (e->gap.run_id == 0) /* of several streams */
        return strncmp(e->producer, own, strcspn(e->producer, "*")) == 0 &&
               !runs_has_no_books(e->producer);
    if (strcmp(e->producer, own) == 0)
        return e->gap.to_ns > q->from_ns;
    return has_any_book(e->producer, q->source) &&
           (e->gap.to_ns >= q->whole_ns ||
            stream_name_is_topic(e->producer + strlen(q->source) + 1));
}

/* A gap of a book's own stream ends at the time of the snapshot that makes it irrelevant. Accepted
 * gaps count too, because accepting mends no book. Its numbers prove nothing with a broker, whose
 * lost message may share its number with a stored one. A gap in time counts before it opens, or
 * a restart would suspend the doubt of a stream that had stopped. */
uint32_t gaps_count(const struct cluster_gaps *g, const struct gaps_question *q)
{
    char own[sizeof g->run->producer + 1] = "";
    uint32_t n = 0;

    if (q->symbol == NULL)
        return count_for_query(g, q) + count_accepted(g, q) + untracked_may_hide_gap(g, q);
    if (q->source != NULL)
        snprintf(own, sizeof own, "%s/%s/books", q->source, q->symbol);
    if (q->source != NULL && q->is_untracked != NULL) {
        const uint32_t at = runs_find(g, own);

        *q->is_untracked |=
            untracked_has_book(g, q, runs_is_stream(g, at, own) ? &g->run[at] : NULL);
    }
    for (const sluice_v1_ProducerRun *run = g->run; run < g->run + g->runs; run++) {
        const bool is_own = strcmp(run->producer, own) == 0;

        if (q->source == NULL
                ? !has_any_source(run)
                : run->unit == GAPS_BATCHES || (!is_own && !has_any_book(run->producer, q->source)))
            continue;
        for (uint32_t i = missing_find(g, run->id, 0); missing_is_at(g, i, run->id, UINT64_MAX);
             i++)
            n += (g->gap[i].is_open || run->unit == sluice_v1_GapUnit_MILLISECONDS) &&
                 is_during(&g->gap[i], q->from_ns + is_own, q->to_ns) &&
                 has_source_of(g, &g->gap[i], q->query);
        n += q->source != NULL && has_stopped(g, run, q, is_own);
        if (is_own && q->heard_ns != NULL)
            *q->heard_ns = run->heard_ns;
        if (is_own && q->source != NULL && q->feeds != NULL)
            *q->feeds = feeds_count(g, q->source, q->feeds_ns);
    }
    for (const sluice_v1_GapEntry *e = g->closed; e < g->closed + g->closed_n; e++)
        n += gaps_is_accepted(e) && accepted_concerns_book(e, q, own) &&
             has_source_of(g, &e->gap, q->query);
    return n;
}

static bool is_wanted(const sluice_v1_GapsRequest *q, const char *producer)
{
    return q->producer[0] == '\0' || strcmp(q->producer, producer) == 0;
}

/* An accepted gap of several producers may be that of the wanted one. */
static bool is_wanted_entry(const sluice_v1_GapsRequest *q, const sluice_v1_GapEntry *e)
{
    return is_wanted(q, e->producer) ||
           (e->gap.run_id == 0 &&
            strncmp(q->producer, e->producer, strcspn(e->producer, "*")) == 0);
}

/* Is this place after the request's cursor? If so and the page is full, there is a next page. If
 * not full, the page takes the place, and ends there so far. */
static bool page_takes(const sluice_v1_GapsRequest *q, const char *producer, uint32_t run,
                       uint64_t number, sluice_v1_GapsResponse *ret)
{
    const sluice_v1_GapsCursor *c = &q->after;
    const int order = strcmp(producer, c->producer) ?: (run > c->run) - (run < c->run);

    if (q->has_after && (order < 0 || (order == 0 && number <= c->number)))
        return false;
    ret->has_next = ret->gaps_count + ret->runs_count == PAGE ||
                    ret->sources_count + SOURCES_NAMED_MAX > PAGE_SOURCES;
    if (ret->has_next)
        return false;
    strcpy(ret->next.producer, producer);
    ret->next.run = run;
    ret->next.number = number;
    return true;
}

/* Adds the sources of a gap or run to the page, and returns their bits. */
static uint64_t page_sources(const struct cluster_gaps *g, uint64_t run_id,
                             const sluice_v1_Gap *gap, sluice_v1_GapsResponse *ret)
{
    const char *source[SOURCES_NAMED_MAX];
    uint64_t bits = 0;

    for (uint32_t i = 0, n = sources_of(g, run_id, gap, source); i < n; i++) {
        pb_size_t at = 0;

        while (at < ret->sources_count && strcmp(ret->sources[at], source[i]) != 0)
            at++;
        if (at == ret->sources_count)
            strcpy(ret->sources[ret->sources_count++], source[i]);
        bits |= UINT64_C(1) << at;
    }
    return bits;
}

static void list_closed(const struct cluster_gaps *g, const sluice_v1_GapsRequest *q,
                        sluice_v1_GapsResponse *ret)
{
    for (uint32_t i = 0; i < g->closed_n; i++) {
        const sluice_v1_GapEntry *e = &g->closed[i];

        if (is_wanted_entry(q, e) && is_during(&e->gap, q->from_ns, q->to_ns) &&
            page_takes(q, "", 0, g->counts.closed - g->closed_n + i, ret)) {
            ret->gaps[ret->gaps_count] = *e;
            ret->gaps[ret->gaps_count++].source_bits = page_sources(g, e->gap.run_id, &e->gap, ret);
        }
    }
}

static void list_run(const struct cluster_gaps *g, const sluice_v1_ProducerRun *run,
                     const sluice_v1_GapsRequest *q, sluice_v1_GapsResponse *ret)
{
    sluice_v1_RunEntry sum = { .has_run = true, .run = *run };

    for (uint32_t at = missing_find(g, run->id, 0);
         missing_is_at(g, at, run->id, UINT64_MAX) && !ret->has_next; at++) {
        const sluice_v1_Gap *gap = &g->gap[at];

        if (!gap->is_open || !is_during(gap, q->from_ns, q->to_ns))
            continue;
        sum.gaps++;
        sum.missing += gap->missing;
        if (q->kind == sluice_v1_GapsRequest_Kind_OPEN &&
            page_takes(q, run->producer, run->number, gap->last, ret)) {
            sluice_v1_GapEntry *e = &ret->gaps[ret->gaps_count++];

            *e = (sluice_v1_GapEntry){ .run = run->number, .has_gap = true, .gap = *gap };
            memcpy(e->producer, run->producer, sizeof e->producer);
            e->source_bits = page_sources(g, run->id, gap, ret);
        }
    }
    if ((q->kind == sluice_v1_GapsRequest_Kind_RUNS ||
         (q->kind == sluice_v1_GapsRequest_Kind_RUNS_WITH_GAPS && sum.gaps > 0 &&
          run->unit == GAPS_BATCHES)) &&
        page_takes(q, run->producer, run->number, 0, ret)) {
        sum.source_bits = page_sources(g, run->id, NULL, ret);
        ret->runs[ret->runs_count++] = sum;
    }
}

/* Collects the facts about a request's names and range. */
struct search {
    const sluice_v1_GapsRequest *q;
    const char *wanted;
    bool is_known, is_tracked;
};

static void note_time(struct search *s, uint64_t from_ns, uint64_t to_ns)
{
    s->is_known = true;
    s->is_tracked |= is_during(&(sluice_v1_Gap){ .from_ns = from_ns, .to_ns = to_ns },
                               s->q->from_ns, s->q->to_ns);
}

/* A run is tracked in the times of its events, and while it lives. */
static void note_run(struct search *s, const sluice_v1_ProducerRun *run)
{
    note_time(s, run->began_ns, run->heard_ns);
    if (run->latest_ns != 0)
        note_time(s, run->earliest_ns, run->latest_ns);
}

static void note_span(void *arg, const sluice_v1_Span *span)
{
    struct search *s = arg;

    s->is_known = true;
    if (s->q->producer[0] == '\0')
        note_time(s, span->from_ns, span->to_ns);
}

static void note_name(struct search *s, const char *name, char nearest[static 65])
{
    if (name[0] != '*' &&
        (nearest[0] == '\0' || name_distance(s->wanted, name) < name_distance(s->wanted, nearest)))
        strcpy(nearest, name);
}

/* A run that has not listed its sources may write any, but does not vouch for one. */
static void judge_source(const struct cluster_gaps *g, struct search *s,
                         sluice_v1_GapsResponse *ret)
{
    char name[sizeof ret->nearest];

    spans_visit(g, s->wanted, note_span, s);
    for (const sluice_v1_ProducerRun *run = g->run; run < g->run + g->runs; run++) {
        if (!sources_has(g, run->id, s->wanted) &&
            (run->unit == GAPS_BATCHES ||
             !stream_name_read(run->producer, s->wanted, &(sluice_v1_Span){ .type = 0 })))
            continue;
        s->is_known = true;
        if (is_wanted(s->q, run->producer))
            note_run(s, run);
    }
    if (s->is_known || ret->unknown_source[0] != '\0' || ret->lacks_producer)
        return;
    strcpy(ret->unknown_source, s->wanted);
    for (uint32_t i = 0; i < g->spans + g->sources; i++)
        note_name(s, i < g->spans ? g->span[i].source : g->source[i - g->spans].source,
                  ret->nearest);
    for (const sluice_v1_ProducerRun *run = g->run; run < g->run + g->runs; run++) {
        snprintf(name, sizeof name, "%.*s", (int)strcspn(run->producer, "/"), run->producer);
        if (run->unit != GAPS_BATCHES && strcmp(name, ret->nearest) != 0)
            note_name(s, name, ret->nearest);
    }
}

static void judge_request(const struct cluster_gaps *g, const sluice_v1_GapsRequest *q,
                          sluice_v1_GapsResponse *ret)
{
    struct search s = { .q = q, .wanted = q->producer };

    for (const sluice_v1_ProducerRun *run = g->run; run < g->run + g->runs; run++)
        if (is_wanted(q, run->producer))
            note_run(&s, run);
    for (const sluice_v1_GapEntry *e = g->closed; e < g->closed + g->closed_n; e++)
        if (is_wanted(q, e->producer))
            note_time(&s, e->gap.from_ns, e->gap.to_ns);
    for (uint32_t i = 0; q->producer[0] == '\0' && i < g->spans; i++)
        note_span(&s, &g->span[i]);
    ret->is_untracked = !s.is_tracked;
    ret->lacks_producer = !s.is_known && q->producer[0] != '\0';
    for (uint32_t i = 0; ret->lacks_producer && i < g->runs; i++)
        note_name(&s, g->run[i].producer, ret->nearest);
    for (pb_size_t i = 0; i < q->sources_count; i++) {
        s = (struct search){ .q = q, .wanted = q->sources[i] };
        judge_source(g, &s, ret);
        ret->is_untracked |= !s.is_tracked;
    }
}

void gaps_list(const struct cluster_gaps *g, const sluice_v1_GapsRequest *request, uint64_t now_ns,
               sluice_v1_GapsResponse *ret)
{
    ret->has_status = true;
    gaps_status(g, now_ns, &ret->status);
    if (!request->has_after)
        judge_request(g, request, ret);
    if (request->kind == sluice_v1_GapsRequest_Kind_CLOSED) {
        list_closed(g, request, ret);
        return;
    }
    for (uint32_t i = 0; i < g->runs && !ret->has_next; i++) {
        if (is_wanted(request, g->run[i].producer))
            list_run(g, &g->run[i], request, ret);
    }
}
