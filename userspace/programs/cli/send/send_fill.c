/*
 * send_fill.c - the steps of `sluice send --fill` (docs/design/coverage.md#filling): it gives the
 * files and the feed to a fill (load/fill.h), and closes the gaps after the rows are stored.
 *
 * Errors:  an enum send_exit, after a message on stderr.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "base/text.h"
#include "base/utf8.h"
#include "cli/load/fill.h"
#include "cli/load/stale_scan.h"
#include "cli/send/send_replace.h"
#include "store/gaps/gaps.h"
#include "store/gaps/list.h"
#include "store/gaps/loaded.h"
#include "store/gaps/stream_name.h"
#include "store/withdrawal_message.h"

#define AROUND_NS   (3600 * (int64_t)NS_PER_S) /* it reads so much more, to find all series */
#define PRINTED_MAX 20u

struct send_fill {
    struct fill fill;
    struct fill_range time; /* of the files */
    uint64_t member;        /* of the last row */
    bool has_other_source;
    enum fill_side side; /* of the running query */
    struct cli_options admin;
    char socket[pb_membersize(struct rows_known, admin_socket)];
    struct stale_plan plan;
    FILL_LIST(sluice_v1_GapEntry) gaps;
    sluice_v1_QueryRequest query;
    sluice_v1_GapsResponse page;
    sluice_v1_LoadQuestion question;
    sluice_v1_LoadAnswer answer;
    unsigned closed, open; /* gaps */
};

void send_fill_close(struct send_fill *p)
{
    if (p == NULL)
        return;
    fill_fini(&p->fill);
    free(p->gaps.at);
    free(p);
}

/* --- planning --------------------------------------------------------------------------------- */

static void on_row(void *fill, const struct send_events *e, const void *event, size_t bytes)
{
    struct send_fill *p = fill;
    struct row_fields f;

    if (!row_fields_read(&f, event, bytes))
        return;
    p->has_other_source |= !row_text_is(f.source, e->options->fill);
    fill_add_row(&p->fill, &f, p->member != e->members);
    p->member = e->members;
}

static int on_stored(void *fill, const struct row_fields *f, struct log_place at)
{
    struct send_fill *p = fill;

    fill_add(&p->fill, p->side, f);
    return send_is_interrupted() ? CLI_REFUSED : CLI_OK;
}

static int events_read(struct send_fill *p, const char *source)
{
    const struct stale_scan scan = { &p->plan, source };
    sluice_v1_QueryRequest q = { .from_ns = (uint64_t)MAX(p->time.from - AROUND_NS, 0),
                                 .to_ns = (uint64_t)(p->time.to + AROUND_NS) };

    p->side = FILL_EVENT;
    int rc = stale_scan_query(&scan, &q, on_stored, p);

    p->side = FILL_HIDDEN;
    q.what = sluice_v1_QueryRequest_What_WITHDRAWN_EVENTS;
    for (pb_size_t i = 0; rc == CLI_OK && i < p->plan.list.withdrawals_count; i++) {
        q.withdrawal = p->plan.list.withdrawals[i].number;
        if (strcmp(p->plan.list.withdrawals[i].source, source) == 0)
            rc = stale_scan_query(&scan, &q, on_stored, p);
    }
    return rc;
}

static struct fill_range gap_time(const sluice_v1_GapEntry *e)
{
    return (struct fill_range){ (int64_t)MIN(e->gap.from_ns, INT64_MAX),
                                (int64_t)MIN(e->gap.to_ns, INT64_MAX) };
}

/* Reads the source's open gaps, or its accepted ones. */
static int gaps_read(struct send_fill *p, sluice_v1_GapsRequest_Kind kind)
{
    struct admin_request r = { .which = ADMIN_GAPS,
                               .gaps = { .kind = kind,
                                         .from_ns = (uint64_t)MAX(p->time.from - FILL_SKEW_NS, 0),
                                         .to_ns = (uint64_t)(p->time.to + FILL_SKEW_NS) } };
    int rc;

    do {
        rc = cli_call(&p->admin, &r, ADMIN_BODY_GAPS, sluice_v1_GapsResponse_fields, &p->page);
        for (pb_size_t i = 0; rc == CLI_OK && i < p->page.gaps_count; i++) {
            const sluice_v1_GapEntry *e = &p->page.gaps[i];

            if ((e->closed_ns != 0 && !gaps_is_accepted(e)) ||
                !gaps_bits_concern(&p->page, e->source_bits, &p->query) ||
                !gaps_entry_concerns(e, &p->query, NULL))
                continue;
            FILL_PUSH(p->gaps, *e);
            FILL_PUSH(p->fill.holes, gap_time(e));
        }
        r.gaps.has_after = true;
        r.gaps.after = p->page.next;
    } while (rc == CLI_OK && p->page.has_next);
    return rc;
}

/* Asks for the watched times, and for the place of the admin socket. */
static int node_ask(struct send_run *r)
{
    struct send_fill *p = r->fill;
    struct fill_ranges watched = { 0 };
    const struct rows_question any = { .kind = ROWS_COUNT,
                                       .n = 1,
                                       .span[0] = { .first_ns = 1, .last_ns = 1 } };

    p->question = (sluice_v1_LoadQuestion){ .wants_watched = true,
                                            .has_asked = true,
                                            .asked = { .from_ns = (uint64_t)p->time.from,
                                                       .to_ns = (uint64_t)p->time.to } };
    const int e = trade_check_ask_loads(r->load->via, r->options->fill, &p->question, &p->answer)
                      ?: row_check_ask(&r->compare->check, r->options->fill, &any);

    for (pb_size_t i = 1; i < p->answer.watched_count; i += 2)
        FILL_PUSH(watched, (struct fill_range){ (int64_t)p->answer.watched[i - 1],
                                                (int64_t)MIN(p->answer.watched[i], INT64_MAX) });
    p->fill.is_watched = watched.n > 0;
    fill_ranges_join(&watched, 0);
    fill_ranges_invert(&watched, (struct fill_range){ 0, INT64_MAX }, &p->fill.holes);
    free(watched.at);
    return e < 0 ? send_compare_fail(r, e) : 0;
}

static int plan_make(struct send_run *r)
{
    struct send_fill *p = r->fill;
    const char *source = r->options->fill;

    if (p->has_other_source)
        return send_error(SEND_BAD_INPUT,
                          "the files' events name a source other than that of --fill");
    if (p->fill.side[FILL_ROW].n == 0)
        return send_error(SEND_BAD_INPUT, "--fill needs trades or quotes, and the files have none");
    if (!r->load->can_compare)
        return send_error(SEND_SOME_REFUSED,
                          "the node takes no readers, so it cannot compare rows");
    p->fill.has_overlap = r->options->overlaps;
    p->fill.adds_withdrawn = r->options->generation > 0;
    p->time = fill_rows_end(&p->fill);
    strcpy(p->query.sources[p->query.sources_count++], source);
    int rc = node_ask(r);

    strcpy(p->socket, r->compare->check.known.admin_socket);
    rc = rc ?: send_admin_begin(r, &p->plan, &p->admin, p->socket);
    rc = rc ?: send_replace_exit(events_read(p, source)
                                     ?: gaps_read(p, sluice_v1_GapsRequest_Kind_OPEN)
                                     ?: gaps_read(p, sluice_v1_GapsRequest_Kind_CLOSED));
    if (rc != 0 || fill_plan(&p->fill))
        return rc;
    return send_error(
        SEND_BAD_INPUT,
        "%s. You can leave rows out with --only, or load the files as a source of their "
        "own with --keep-both, and choose between the two with the setting "
        "trades.prefer",
        p->fill.error);
}

int send_fill_begin(struct send_run *r)
{
    struct send_fill *p = r->fill = cli_alloc(sizeof *p);
    int rc = send_check(r, &(struct send_watcher){ .on_event = on_row, .arg = p });

    if (rc != 0)
        return rc;
    rc = plan_make(r);
    return rc != 0 ? send_error(rc, "nothing was changed") : 0;
}

bool send_fill_drops(struct send_run *r)
{
    struct send_batch *b = r->batch;
    struct row_fields f;

    if (r->fill == NULL || !row_fields_read(&f, b->event[b->n - 1], b->event_bytes[b->n - 1]) ||
        fill_take(&r->fill->fill, &f))
        return false;
    b->bytes -= b->event_bytes[--b->n];
    return true;
}

/* --- gaps and spans --------------------------------------------------------------------------- */

/* Returns NULL if the files fill the gap, "" if it is not theirs to fill, or else the cause. */
static const char *gap_obstacle(struct send_fill *p, const sluice_v1_GapEntry *e, char text[200])
{
    const struct fill *f = &p->fill;
    const struct fill_range time = gap_time(e);
    const struct fill_series *lacking = NULL;
    bool *concerns = cli_alloc(f->series.n), has_rows = false;
    char type[WITHDRAWAL_TYPE_TEXT_BYTES];

    p->query.symbols_count = p->query.types_count = 1;
    for (size_t i = 0; i < f->series.n; i++) {
        const struct fill_series *s = &f->series.at[i];

        strcpy(p->query.symbols[0], s->symbol);
        p->query.types[0] = s->type;
        concerns[i] = gaps_entry_concerns(e, &p->query, NULL);
        has_rows |= concerns[i] && s->has_rows;
        if (concerns[i] && s->is_in_feed && !fill_spans(f, s, time))
            lacking = s;
    }
    const bool has_proof = fill_has_proof(f, time, concerns);
    const char *lack = fill_lack(f, time, concerns);

    free(concerns);
    if (!has_rows || time.to <= f->reach.from || time.from >= f->reach.to)
        return "";
    if (e->gap.run_id == 0 ||
        (e->gap.unit == GAPS_BATCHES ? __builtin_popcountll(e->source_bits) != 1
                                     : stream_name_has_any_source(e->producer)))
        return "it may lack events of other sources or streams, too";
    if (lacking == NULL)
        return has_proof ? lack : "the files have no further row in it";
    withdrawal_put_type(type, lacking->type);
    snprintf(text, 200, "the files %s the feed's %s events of \"%s\"",
             lacking->has_rows ? "do not reach across it with" : "lack", type, lacking->symbol);
    utf8_make_plain(text);
    return text;
}

static int gap_close(struct send_run *r, sluice_v1_GapEntry *e)
{
    struct send_fill *p = r->fill;
    struct admin_request q = { .which = ADMIN_GAPS_ACCEPT,
                               .gaps_accept = { .run = e->run,
                                                .first = 1,
                                                .has_dismisses = true,
                                                .dismisses = { e->gap.first, e->gap.last } } };
    char text[200], time[CLI_TIME_BYTES];
    const char *obstacle = gap_obstacle(p, e, text);

    strcpy(q.gaps_accept.producer, e->producer);
    if (obstacle != NULL && obstacle[0] != '\0') {
        p->open++;
        utf8_make_plain(e->producer);
        send_error(0, "the gap of %s at %s stays: %s", e->producer, cli_time(time, e->gap.from_ns),
                   obstacle);
    }
    if (obstacle != NULL)
        return CLI_OK;
    const int rc = r->options->only_plans ? CLI_OK
                                          : cli_call(&p->admin, &q, ADMIN_BODY_GAPS,
                                                     sluice_v1_GapsResponse_fields, &p->page);

    p->closed += rc == CLI_OK;
    return rc;
}

/* Records the files' times as loaded, for the series that they have from end to end. */
static int spans_save(struct send_run *r)
{
    struct send_fill *p = r->fill;
    const struct fill *f = &p->fill;
    sluice_v1_LoadSpan *span = p->question.spans;
    int e = 0;

    p->question =
        (sluice_v1_LoadQuestion){ .spans_count = 1,
                                  .spans[0] = { .is_finished = true, .needs_feed = true } };
    strcpy(span->source, r->options->fill);
    for (const struct fill_series *s = f->series.at; s < f->series.at + f->series.n; s++) {
        const struct loaded_key key = loaded_key_of(s->type, s->symbol, strlen(s->symbol));

        if (s->is_filled && !s->is_cut)
            loaded_add_series(span, &key);
    }
    for (size_t i = 0; e == 0 && span->series != 0 && i < f->files.n; i++) {
        const struct fill_range file = f->files.at[i];

        span->from_ns = (uint64_t)(i == 0 ? MAX(MIN(file.from, f->reach.from), 0) : file.from);
        span->to_ns = (uint64_t)(i + 1 == f->files.n ? MAX(file.to, f->reach.to) : file.to);
        e = trade_check_ask_loads(r->load->via, span->source, &p->question, &p->answer);
    }
    return e < 0 ? send_error(SEND_SOME_REFUSED, "the fill cannot be recorded: %s",
                              r->load->via->error)
                 : 0;
}

int send_fill_finish(struct send_run *r)
{
    static struct send_totals t; /* too large for the stack, and there is one run */
    struct send_fill *p = r->fill;
    int rc = 0;

    send_run_totals(r, &t);
    if (!r->options->only_plans &&
        (!r->ended || t.accepted + t.duplicates < p->fill.wanted.n ||
         t.refused + t.unanswered + t.unsent + t.lines_bad + t.at_risk > 0))
        return send_error(SEND_SOME_REFUSED, "no gap was closed, because rows are left out: remove "
                                             "the cause, and run the command again");
    for (size_t i = 0; rc == 0 && i < p->gaps.n; i++)
        rc = send_replace_exit(gap_close(r, &p->gaps.at[i]));
    if (rc == 0 && !r->options->only_plans)
        rc = spans_save(r);
    if (rc == 0 && p->open > 0)
        return send_error(SEND_SOME_REFUSED,
                          "give all of the vendor's files to one command. If a gap lacks nothing "
                          "more, close it with `sluice gaps dismiss`");
    return rc;
}

/* --- the summary ------------------------------------------------------------------------------ */

void send_fill_print(const struct send_run *r)
{
    const struct send_fill *p = r->fill;
    const struct fill *f = &p->fill;
    char from[CLI_TIME_BYTES], to[CLI_TIME_BYTES];
    unsigned printed = 0;

    printf(
        r->options->json_summary
            ? "\"present\":%ju,\"voided\":%ju,\"not_in_feed\":%ju,\"outside_gaps\":%ju,"
              "\"gaps_closed\":%u,\"gaps_open\":%u,\"missing\":%zu"
            : "present     %ju (rows that the feed has)\n"
              "not added   %ju cancelled or withdrawn, %ju of other symbols or types, %ju outside "
              "the gaps\ngaps        %u filled, %u not\nmissing     %zu (rows that the feed "
              "lacks)\n",
        (uintmax_t)f->present, (uintmax_t)f->voided, (uintmax_t)f->ignored, (uintmax_t)f->surplus,
        p->closed, p->open, f->wanted.n);
    if (r->options->json_summary)
        return;
    for (const struct fill_series *s = f->series.at; s < f->series.at + f->series.n; s++) {
        if (s->added == 0 || printed++ >= PRINTED_MAX)
            continue;
        fputs("  ", stdout);
        text_plain_print(stdout, s->symbol, strlen(s->symbol));
        printf(": %ju %s from %s to %s, by %s\n", (uintmax_t)s->added,
               s->type == sluice_v1_EventType_TRADE ? "trades" : "quotes",
               cli_time(from, (uint64_t)s->added_time.from),
               cli_time(to, (uint64_t)s->added_time.to),
               s->is_by_id ? "trade id" : "time and values");
    }
    if (printed > PRINTED_MAX)
        printf("  and %u more series\n", printed - PRINTED_MAX);
    if (r->options->only_plans)
        puts("dry run: nothing was changed");
}
