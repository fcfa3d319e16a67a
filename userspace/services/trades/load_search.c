/*
 * load_search.c - see load_search.h.
 */
#include "trades/load_search.h"

#include <assert.h>
#include <errno.h>
#include <pb_decode.h>
#include <pb_encode.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/job/budget.h"
#include "cluster/wire/peer_frame.h"
#include "net/fault.h"
#include "store/gaps/spans.h"
#include "store/state/apply.h"
#include "store/state/loads.h"
#include "trades/earlier_reading.h"
#include "trades/other_source.h"

#define RECORD_NS  (5 * NS_PER_S)
#define TIMEOUT_NS (60 * NS_PER_S)

/* Why a load belongs into the answer. If there are too many, the lower reasons go first. */
enum reason { SAME_SERIES, HAS_TWINS, SAME_FILE, SAME_PATH, UNRELATED };

struct selection {
    struct load_search *search;
    const struct store *store;
    struct settings_bars settings;
};

bool load_search_read(struct load_search *s, const sluice_v1_TradesQuestion *q)
{
    pb_istream_t in = pb_istream_from_buffer(q->rows.bytes, q->rows.size);
    bool is_good =
        q->sources_count == 1 && pb_decode(&in, sluice_v1_LoadQuestion_fields, &s->question);

    strcpy(s->source, q->sources[0]);
    /* The node has checked only that the sender may write this source. */
    for (pb_size_t i = 0; is_good && i < s->question.records_count; i++)
        is_good = strcmp(s->question.records[i].source, s->source) == 0;
    for (pb_size_t i = 0; is_good && i < s->question.spans_count; i++)
        is_good = strcmp(s->question.spans[i].source, s->source) == 0;
    return is_good;
}

static void records_commit(const struct load_search *s, struct trade_search *on)
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_positions_tag };
    const uint64_t epoch = cluster_epoch(on->node.cluster, RECORD_NS);
    sluice_v1_NodeReply reply = { 0 };

    request.body.positions.size = (pb_size_t)loads_encode(
        epoch, &s->question, request.body.positions.bytes, sizeof request.body.positions.bytes);
    assert(request.body.positions.size > 0);
    const int e = cluster_ask_in(on->node.cluster, epoch, &request, RECORD_NS, &reply);

    /* A full disk refuses the events, too, and their receipts say what to do. */
    if (e == 0 || e == -ENOSPC)
        return;
    on->query.result = e;
    on->query.fault = FAULT_KIND(NODE_BEHIND);
    snprintf(on->query.error, sizeof on->query.error, "%.150s", reply.sentence);
}

static enum reason reason_of(const struct load_search *s, const sluice_v1_Load *load)
{
    const sluice_v1_Load *asked = &s->question.asked;
    const bool has_source = strcmp(load->source, s->source) == 0;

    if (asked->file != 0 && load->file == asked->file)
        return load->series == asked->series ? SAME_SERIES : SAME_FILE;
    if (has_source && s->answer.has_earlier && load->first <= s->answer.earlier.last &&
        s->answer.earlier.first <= load->last)
        return HAS_TWINS;
    return has_source && asked->path != 0 && load->path == asked->path ? SAME_PATH : UNRELATED;
}

/* A stream's span is left out, so a fill takes its time for unknown. */
static void on_span(void *search, const sluice_v1_Span *span)
{
    struct load_search *s = search;
    sluice_v1_LoadAnswer *a = &s->answer;

    if (span->type != 0 || span->symbol[0] != '\0' || span->to_ns < s->question.asked.from_ns ||
        span->from_ns > s->question.asked.to_ns ||
        a->watched_count == pb_arraysize(sluice_v1_LoadAnswer, watched))
        return;
    a->watched[a->watched_count++] = span->from_ns;
    a->watched[a->watched_count++] = span->to_ns;
}

/* This and the next two run on the cluster thread. */
static void spans_select(void *selection)
{
    const struct selection *by = selection;

    spans_visit(store_gaps(by->store), by->search->source, on_span, by->search);
}

static void settings_select(void *selection)
{
    struct selection *by = selection;

    by->settings = store_settings(by->store)->bars;
}

static void loads_select(void *selection)
{
    struct load_search *s = ((struct selection *)selection)->search;
    const struct cluster_loads *all = store_loads(((struct selection *)selection)->store);
    sluice_v1_LoadAnswer *a = &s->answer;

    for (enum reason reason = 0; reason < UNRELATED; reason++) {
        for (uint32_t i = all->n;
             i > 0 && a->loads_count < pb_arraysize(sluice_v1_LoadAnswer, loads); i--) {
            if (reason_of(s, &all->at[i - 1]) == reason)
                a->loads[a->loads_count++] = all->at[i - 1];
        }
    }
}

/* Returns 0, or the error of a query or of the cluster thread. */
static int answer_find(struct load_search *s, const struct trade_node *node, const struct query *q)
{
    struct selection by = { .search = s, .store = node->store };

    if (s->question.wants_watched)
        return cluster_call(node->cluster, spans_select, &by);
    if (s->question.seeks_copy && !s->may_read) {
        strcpy(s->answer.unsearched, "this sender may not read events");
        return 0;
    }
    if (s->question.seeks_copy)
        return cluster_call(node->cluster, settings_select, &by)
                   ?: other_source_find(node->parts, q, &by.settings, &s->question, &s->answer);
    const int found = earlier_reading_find(node->parts, q, &s->question, &s->answer.earlier);

    s->answer.has_earlier = found > 0;
    return found < 0 ? found : cluster_call(node->cluster, loads_select, &by);
}

static void loads_find(struct load_search *s, struct trade_search *on)
{
    const struct record_source *log = on->node.log;
    const struct tiers_hole *hole = NULL; /* a lost pack is no error: a file may restore its rows */
    struct expiry expiry;

    if (!trade_search_pass_barrier(on))
        return;
    const struct query q = trade_search_query(on, s->source, &expiry, &hole, TIMEOUT_NS);
    const int e = answer_find(s, &on->node, &q);

    if (q.last == 0 || log->history(log->arg) != q.history)
        on->query.result = -ESTALE;
    else if (budget_is_shortage(e))
        live_query_refuse_memory(&on->query);
    else
        on->query.result = e;
}

void load_search_answer(struct load_search *s, struct trade_search *on)
{
    pb_ostream_t out = pb_ostream_from_buffer(s->encoded, sizeof s->encoded);

    s->answer.keeps_records = true;
    const bool has_spans = s->question.spans_count > 0;

    if (!cluster_writes(on->node.cluster, PEER_VERSION_CRASHES))
        s->question.spans_count = 0;
    if (s->question.records_count + s->question.spans_count > 0)
        records_commit(s, on);
    else if (!has_spans)
        loads_find(s, on);
    const bool fits = pb_encode(&out, sluice_v1_LoadAnswer_fields, &s->answer);

    assert(fits);
    s->bytes = out.bytes_written;
}
