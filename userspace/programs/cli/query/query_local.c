/*
 * query_local.c - `sluice query --dir`: the answer from a data directory, whether a node runs on it
 * or not. Changes nothing.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cli/common/incomplete.h"
#include "cli/common/type_names.h"
#include "cli/files/log_dir.h"
#include "cli/files/state_dir.h"
#include "cli/query/query.h"
#include "cli/query/query_progress.h"
#include "cluster/disk/tiers.h"
#include "query/answer/unknown_symbols.h"
#include "store/gaps/gaps.h"
#include "store/gaps/list.h"
#include "query/answer/answer.h"
#include "query/bars/dates.h"
#include "query/engine/doubt.h"

struct printing {
    const struct query_options *options;
    struct query_line line;
};

static const struct query_options *before_row(struct printing *p)
{
    query_line_yield(&p->line);
    return p->options;
}

static int on_event(void *arg, const struct event_out *event)
{
    const struct query_options *o = before_row(arg);

    if (o->event != NULL)
        return o->event(o->arg, event);
    return query_print_event(o, event, type_name);
}

static int on_vectors(void *arg, const struct event_vectors *events)
{
    return query_print_vectors(before_row(arg), events);
}

static int on_count(void *arg, const sluice_v1_QueryCount *count)
{
    return query_print_count(before_row(arg), count, type_name);
}

static int on_bar(void *arg, const struct bar_out *bar, uint32_t n)
{
    int e = 0;

    for (uint32_t i = 0; e == 0 && i < n; i++)
        e = query_print_bar(before_row(arg), &bar[i]);
    return e;
}

static int on_book(void *arg, const struct book_out *book)
{
    return query_print_book(before_row(arg), book);
}

static int print_answer(const struct query_options *o, struct answer_from from,
                        struct query_result *ret, char error[ANSWER_ERROR_BYTES])
{
    struct printing p = { .options = o };
    struct answer_sink sink = { &p, on_event, on_count, .bar = on_bar, .book = on_book };
    int e;

    if (o->export != NULL && o->event == NULL) {
        sink.fields = export_fields(o->export);
        sink.vectors = export_takes_vectors(o->export) ? on_vectors : NULL;
    }
    from.progress = &p.line.progress;
    query_line_start(&p.line, &o->request);
    e = query_answer(&from, &o->request, &sink, ret, error);
    query_line_stop(&p.line);
    return e;
}

static uint32_t count_gaps(void *gaps, const struct gaps_question *q)
{
    return gaps_count(gaps, q);
}

static int copy_gaps(void *gaps, struct cluster_gaps *ret)
{
    gaps_copy(ret, gaps);
    return 0;
}

static bool needs_runs(const struct query_options *o)
{
    return market_gives_books(&o->request) || o->request.book_quotes ||
           rows_are_coverage(&o->request);
}

static struct cluster_gaps *read_gaps(const struct query_options *o, const char *log)
{
    struct cluster_gaps *g = cli_alloc(sizeof *g);
    const int e = state_dir_gaps(log, o->last, needs_runs(o), g);

    if (e < 0 && g->runs > 0)
        fprintf(stderr, "sluice: not all gaps are known: %s\n", tiers_strerror(e));
    if (e < 0 && rows_are_coverage(&o->request)) /* a span may have a gap that is not known */
        cluster_gaps_clear(g);
    return g;
}

/* If the log's end is not known, the query fails, and reports the reason itself. */
static struct withdrawn *read_withdrawn(const char *log, uint64_t last, uint64_t *ret_begins)
{
    struct withdrawn *list;
    const int e = state_dir_withdrawn(log, last, &list, ret_begins);

    if (e < 0 && last != UINT64_MAX) {
        cli_error(CLI_NEGATIVE,
                  "not all withdrawals are known, so the answer may be wrong if there are any: %s",
                  query_sentence(e));
        incomplete_note(e == -EREMOTEIO && log_dir_hole(log, 0) != NULL ? "lost" : "damaged");
    }
    return list;
}

/* A backup may keep what was pruned later. As with a restore, an earlier point gives that back. */
static void take_earlier_beginning(const struct query_options *o, const struct answer_from *from,
                                   const char *log, uint64_t *begins)
{
    uint64_t point = o->request.as_of_index ?: from->last, earlier;
    struct withdrawn *list;

    if (*begins == 0 || (o->request.as_of_ns != 0 &&
                         parts_find_time(from->parts, from->last, o->request.as_of_ns, &point) < 0))
        return;
    if (point >= from->last)
        return;
    if (state_dir_withdrawn(log, point, &list, &earlier) == 0)
        *begins = earlier;
    free(list);
}

struct log_end {
    const char *log;
    uint64_t last;
};

static int read_bars_settings(void *arg, struct settings_bars *ret)
{
    const struct log_end *at = arg;

    return state_dir_bars(at->log, at->last, ret);
}

static void warn_of_doubt(const struct query_options *o, const struct answer_from *from)
{
    const struct query_cursor cursor = query_cursor_of(&o->request);
    struct follow_fault warning;

    if (!o->handles_doubt && query_parts_doubt(from->parts, from->last, &cursor, &warning))
        fprintf(stderr, "sluice: warning: %s\n", warning.message);
}

static sluice_v1_QueryEnd end_of(const struct query_result *result)
{
    return (sluice_v1_QueryEnd){ .events = result->events,
                                 .scanned = result->events_read,
                                 .late = result->late,
                                 .full = result->full,
                                 .from_cuts_bar = result->from_cuts_bar,
                                 .to_cuts_bar = result->to_cuts_bar,
                                 .bar_warnings = result->bar_warnings,
                                 .withdrawn = result->withdrawn,
                                 .withdrawal = result->withdrawal,
                                 .has_misfits = result->has_misfits,
                                 .doubtful_books = result->doubtful_books,
                                 .has_other_quotes = result->has_other_quotes,
                                 .uncovered = result->uncovered,
                                 .gaps = result->gaps };
}

int query_local(struct query_options *o)
{
    struct answer_from from = { .last = UINT64_MAX, .counts_withdrawn = true, .watch = &o->watch };
    char log[PATH_MAX], error[ANSWER_ERROR_BYTES];
    struct expiry expiry = { 0 };
    struct withdrawn *withdrawn;
    struct query_result result;
    sluice_v1_QueryEnd end;
    int rc = log_dir_or_bucket(o->dir, o->common.config, log), e;

    if (o->format == QUERY_JSON)
        incomplete_wants_json();
    if (rc != CLI_OK)
        return rc;
    from.times = &o->times_table;
    from.type_name = type_name;
    from.calendars = log_dir_calendars();
    e = parts_open(&from.parts, log, false);
    if (e < 0)
        return cli_error(CLI_REFUSED, "%s: %s", log, strerror(-e));
    if (parts_is_empty(from.parts)) {
        parts_close(from.parts);
        return cli_error(CLI_REFUSED, "%s: there is no log", log);
    }
    if (o->event == NULL && (e = query_print_head(o)) < 0) {
        parts_close(from.parts);
        return cli_error(CLI_REFUSED, "the output cannot be written: %s", strerror(-e));
    }
    /* Entries that are added during the query do not count. */
    e = parts_find_time(from.parts, UINT64_MAX, UINT64_MAX, &o->last);
    if (e == 0)
        from.last = o->last;
    expiry.withdrawn = withdrawn = read_withdrawn(log, from.last, &expiry.first);
    take_earlier_beginning(o, &from, log, &expiry.first);
    from.expiry = &expiry;
    from.bars_setting =
        (struct bars_setting){ read_bars_settings, &(struct log_end){ log, from.last },
                               state_dir_is_backup(log) };
    parts_begin(from.parts, expiry.first);
    if (needs_runs(o))
        from.gaps = (struct query_gaps){ count_gaps, read_gaps(o, log), copy_gaps };
    e = print_answer(o, from, &result, error);
    query_take_range(&o->request, &result);
    if (e >= 0 && o->request.market != sluice_v1_QueryRequest_Market_BOOK &&
        !rows_are_coverage(&o->request)) {
        const struct gaps_question question = gaps_question_of(&o->request, &o->watch);

        from.gaps.arg = from.gaps.arg ?: read_gaps(o, log);
        result.gaps = MAX(result.gaps, gaps_count(from.gaps.arg, &question));
    }
    end = end_of(&result);
    if (e >= 0) {
        warn_of_doubt(o, &from);
        unknown_symbols_find(from.parts, from.last, &o->request, &o->watch, &end);
    }
    free(from.gaps.arg);
    free(withdrawn);
    parts_close(from.parts);
    if (e < 0) {
        rc = cli_error(e == -EIO ? CLI_REFUSED : CLI_NEGATIVE, "%s", query_print_error(o, error));
        if (result.needs_lost_pack)
            return incomplete_note("lost");
        return e == -EILSEQ || e == -EREMOTEIO || (e == -ENOENT && o->request.after_index == 0)
                   ? incomplete_note("damaged")
                   : rc;
    }
    if (result.has_unread_dates)
        fputs("sluice: warning: " DATES_UNREAD_WARNING "\n", stderr);
    return query_ended(o, &end, false);
}
