/*
 * gaps_json.c - collects the pages of a list of gaps or runs into one JSON document.
 */
#include "store/gaps/gaps_json.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/json/json_make.h"
#include "base/text.h"
#include "base/utf8.h"
#include "store/gaps/list.h"
#include "store/gaps/streams.h"

/* A sequence number is a text, because it may need all 64 bits. */
static json_t *sequence_json(uint64_t n) { return json_sprintf("%" PRIu64, n); }

/* NULL for 0, so that JSON_ADD() leaves the member out. */
static json_t *time_json(uint64_t ns)
{
    char text[TEXT_TIME_BYTES_MAX];

    text_time_put(text, ns);
    return ns != 0 ? json_string(text) : NULL;
}

json_t *gaps_status_json(const sluice_v1_GapsStatus *s)
{
    return JSON_MAKE(FIELDS(s, producers), MEMBER("open", s->gaps),
                     FIELDS(&s->counts, opened, received, recovered), FIELDS(s, awaited, missing),
                     FIELDS(&s->counts, accepted, restarts, jumps, joined, evicted, untracked),
                     FIELDS(s, unreported, stream_gaps, permanent_gaps),
                     FIELDS(&s->counts, streams, streams_untracked, dismissed));
}

static json_t *feed_json(const sluice_v1_CollectedFeed *f, uint64_t now_ns)
{
    return JSON_ADD(
        JSON_MAKE(FIELDS(&f->state, name, collector), FIELDS(f, source)),
        MEMBER("state", streams_condition_name(streams_condition(f, now_ns))),
        FIELDS(&f->state, events, lost, lag_ms, silent_ms, reconnects, spool_bytes, error),
        MEMBER("errorTime", time_json(f->state.error_ns)), MEMBER("heard", time_json(f->heard_ns)),
        MEMBER("failingStreams", streams_failing(f)),
        MEMBER_IF(streams_failing(f) > 0, "failure", f->state.failure),
        MEMBER_IF(f->state.notice_ns != 0, "notice", f->state.notice),
        MEMBER("noticeTime", time_json(f->state.notice_ns)));
}

json_t *gaps_feeds_json(const sluice_v1_StatusResponse *s, uint64_t now_ns)
{
    return JSON_LIST(f, s->feeds, feed_json(f, now_ns));
}

/* NULL for batches. */
static json_t *unit_json(sluice_v1_GapUnit unit)
{
    return unit == GAPS_BATCHES ? NULL
                                : json_string(unit == sluice_v1_GapUnit_NUMBERS ? "numbers" : "ms");
}

static json_t *gap_json(const sluice_v1_GapEntry *e)
{
    const char *state = e->closed_ns == 0     ? "open"
                        : e->is_dismissed     ? "dismissed"
                        : gaps_is_accepted(e) ? "accepted"
                                              : "recovered";
    const bool is_permanent = gaps_is_permanent(e->producer, &e->gap, clock_unix_ns());

    return JSON_ADD(
        JSON_MAKE(FIELDS(e, producer, run), MEMBER("state", state)),
        MEMBER("first", sequence_json(e->gap.first)), MEMBER("last", sequence_json(e->gap.last)),
        MEMBER("batches", e->gap.missing), MEMBER("unit", unit_json(e->gap.unit)),
        MEMBER("from", time_json(e->gap.from_ns)), MEMBER("to", time_json(e->gap.to_ns)),
        MEMBER("found", time_json(e->gap.found_ns)), MEMBER("closed", time_json(e->closed_ns)),
        MEMBER_IF(e->accepted_by[0] != '\0', "acceptedBy", e->accepted_by),
        MEMBER_IF(is_permanent, "permanent", is_permanent));
}

static json_t *run_json(const sluice_v1_RunEntry *e)
{
    const sluice_v1_ProducerRun *r = &e->run;
    const char *cause = r->is_jump ? "jump" : r->number > 1 && !r->is_client ? "restart" : "start";
    json_t *o = JSON_MAKE(FIELDS(r, producer), MEMBER("run", r->number), MEMBER("cause", cause));

    return JSON_ADD(
        o, MEMBER("first", sequence_json(r->lowest)), MEMBER("last", sequence_json(r->highest)),
        FIELDS(r, received), FIELDS(e, missing), MEMBER("open", e->gaps),
        MEMBER("unit", unit_json(r->unit)), MEMBER("began", time_json(r->began_ns)),
        MEMBER("heard", time_json(r->heard_ns)), MEMBER("from", time_json(r->earliest_ns)),
        MEMBER("to", time_json(r->latest_ns)), MEMBER_IF(r->has_ended, "ended", r->has_ended));
}

/* Returns the page's entry i, or NULL if the query does not want it. */
static json_t *entry_json(const sluice_v1_GapsResponse *page, pb_size_t i,
                          const sluice_v1_QueryRequest *query)
{
    const bool is_run = page->runs_count > 0;
    const uint64_t bits = is_run ? page->runs[i].source_bits : page->gaps[i].source_bits;

    if (!gaps_bits_concern(page, bits, query) ||
        !(is_run ? gaps_run_concerns(&page->runs[i].run, query, NULL)
                 : gaps_entry_concerns(&page->gaps[i], query, NULL)))
        return NULL;
    json_t *sources = bits != 0 ? json_array() : NULL;

    for (pb_size_t at = 0; at < page->sources_count; at++)
        if (bits >> at & 1)
            json_array_append_new(sources, json_string(page->sources[at]));
    return JSON_ADD(is_run ? run_json(&page->runs[i]) : gap_json(&page->gaps[i]),
                    MEMBER("sources", sources));
}

/* Puts the first page's verdict on the request into JSON. */
static json_t *verdict_json(const sluice_v1_GapsResponse *page, const sluice_v1_GapsRequest *q)
{
    const bool is_tracked = !page->is_untracked;
    json_t *unknown = NULL;

    if (page->lacks_producer || page->unknown_source[0] != '\0')
        unknown = JSON_ADD(json_object(), MEMBER_IF(page->lacks_producer, "producer", q->producer),
                           MEMBER_IF(!page->lacks_producer, "source", page->unknown_source),
                           MEMBER_IF(page->nearest[0] != '\0', "nearest", page->nearest));
    return JSON_ADD(JSON_MAKE(MEMBER("tracked", is_tracked)), MEMBER("unknown", unknown));
}

bool gaps_json_unknown(const json_t *all, char ret[GAPS_UNKNOWN_BYTES])
{
    const json_t *unknown = json_object_get(all, "unknown");
    const char *producer = json_string_value(json_object_get(unknown, "producer"));
    const char *nearest = json_string_value(json_object_get(unknown, "nearest"));

    if (unknown == NULL)
        return false;
    snprintf(ret, GAPS_UNKNOWN_BYTES, "there is no tracked %s '%s'%s%s%s",
             producer != NULL ? "producer or stream" : "source",
             producer ?: json_string_value(json_object_get(unknown, "source")) ?: "",
             nearest != NULL ? "; did you mean '" : "", nearest ?: "", nearest != NULL ? "'?" : "");
    utf8_make_plain(ret);
    return true;
}

int gaps_json(gaps_ask_fn ask, const void *arg, const sluice_v1_GapsRequest *request,
              const sluice_v1_QueryRequest *query, bool with_accepted, uint64_t skip,
              uint64_t limit, json_t **ret)
{
    const bool of_runs = request->kind >= sluice_v1_GapsRequest_Kind_RUNS;
    sluice_v1_GapsResponse *page = malloc(sizeof *page);
    sluice_v1_GapsRequest next = *request;
    json_t *list = json_array(), *verdict = NULL;
    bool more = false;
    int e = page != NULL && list != NULL ? 0 : -ENOMEM;

    static_assert(sizeof next.sources == sizeof query->sources, "admin.options");
    if (query != NULL) {
        memcpy(next.sources, query->sources, sizeof next.sources);
        next.sources_count = query->sources_count;
    }
    while (e == 0 && !more) {
        e = ask(arg, &next, memset(page, 0, sizeof *page));
        for (pb_size_t i = 0; e == 0 && i < (of_runs ? page->runs_count : page->gaps_count); i++) {
            if (next.kind != request->kind && !gaps_is_accepted(&page->gaps[i]))
                continue;
            json_t *entry = entry_json(page, i, query);

            if (entry != NULL && skip > 0)
                skip--;
            else if (entry != NULL && json_array_size(list) == limit)
                more = true;
            else if (entry != NULL && json_array_append(list, entry) < 0)
                e = -ENOMEM;
            json_decref(entry);
        }
        verdict = verdict ?: verdict_json(page, request);
        next.has_after = page->has_next;
        next.after = page->next;
        if (page->has_next)
            continue;
        if (!with_accepted || next.kind != sluice_v1_GapsRequest_Kind_OPEN)
            break;
        next.kind = sluice_v1_GapsRequest_Kind_CLOSED;
    }
    if (e == 0) {
        *ret = json_pack("{s:o, s:O, s:b}", "totals", gaps_status_json(&page->status),
                         of_runs ? "runs" : "gaps", list, "more", more);
        if (*ret != NULL && query != NULL)
            JSON_ADD(*ret, MEMBER("from", time_json(request->from_ns)),
                     MEMBER("to", time_json(request->to_ns)));
        e = json_object_update(*ret, verdict) == 0 ? 0 : -ENOMEM;
    }
    json_decref(verdict);
    json_decref(list);
    free(page);
    return e;
}
