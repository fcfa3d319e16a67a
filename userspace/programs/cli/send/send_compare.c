/*
 * send_compare.c - compares the rows of a run with the cluster (docs/design/loads.md): it keeps
 * rows from being sent if they have a copy under another id, and warns about other events in the
 * cover.
 *
 * Memory:  the cover.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "cli/common/cli.h"
#include "cli/send/send_load.h"
#include "cli/send/send_tcp.h"
#include "client/format.h"

#define COUNT_MS_MAX 15000u /* the rows are stored by then, so the count is not worth a long wait */
#define EARLY_ROWS   20000u /* a load with more rows asks early whether its time is new */
#define BARS_WAITING 16000u /* repeated ones, until the node is asked about their revisions */
#define MAY_DOUBLE   "warning: rows that are stored under other ids may now count twice: "

struct send_compare *send_compare_open(struct send_run *r)
{
    struct send_compare *c = cli_alloc(sizeof *c);

    r->load->via = c->check.via = send_tcp_check_begin(r->tcp);
    c->live_ns = clock_unix_ns() - KNOWN_LIVE_MS * NS_PER_MS;
    return c;
}

void send_compare_reset(struct send_compare *c) { row_check_reset(&c->check); }

void send_compare_close(struct send_compare *c)
{
    if (c == NULL)
        return;
    send_compare_reset(c);
    cover_fini(&c->cover);
    free(c);
}

/* Returns false for a row that is not compared: it is invalid, or comes from a live feed. */
static bool row_read(const struct send_run *r, size_t i, struct row_fields *ret)
{
    return row_fields_read(ret, r->batch->event[i], r->batch->event_bytes[i]) &&
           (r->events.unpack.is_file || ret->ns < r->compare->live_ns);
}

void send_compare_cover(struct send_run *r)
{
    struct row_fields f;

    if (r->compare != NULL && r->replace == NULL && row_read(r, r->batch->n - 1, &f))
        cover_add(&r->compare->cover, &f, r->events.members);
}

/* --- rows ------------------------------------------------------------------------------------- */

int send_compare_find(struct send_run *r)
{
    struct send_compare *c = r->compare;
    int e = 0;

    for (size_t i = 0; i < r->batch->n; i++) {
        if (!row_read(r, i, &c->row[i]))
            c->row[i].id.n = 0;
        c->verdict[i] = (struct row_verdict){ 0 };
    }
    if (r->replace != NULL)
        e = send_replace_find(r);
    else if (send_tcp_withdrawn_last(r->tcp) > 0)
        e = row_check_find(&c->check, ROWS_FIND_IF_WITHDRAWN, c->row, r->batch->n, c->verdict);
    return e;
}

int send_compare_fail(struct send_run *r, int e)
{
    const struct trade_check *via = r->compare->check.via;

    return send_error(e == -ETIMEDOUT && via->fault == FAULT_KIND(OTHER) ? SEND_UNREACHABLE
                                                                         : SEND_SOME_REFUSED,
                      "cannot compare the rows with the stored events: %s", via->error);
}

int send_compare_batch(struct send_run *r)
{
    struct send_compare *c = r->compare;

    r->batch->verdict = NULL;
    if (c != NULL && r->replace == NULL && r->load->can_compare)
        repeats_ask(&r->load->repeats, c->check.via, BARS_WAITING);
    if (c != NULL && c->check.via->question.sources_count > 0) {
        memcpy(c->searched.sources, c->check.via->question.sources, sizeof c->searched.sources);
        c->searched.sources_count = c->check.via->question.sources_count;
        c->has_single_trades = r->events.covered_source != NULL;
    }
    if (c == NULL || r->options->generation > 0 || c->is_unsupported ||
        (r->replace == NULL && send_tcp_withdrawn_last(r->tcp) == 0))
        return 0;
    if (!r->load->can_compare) {
        c->is_unsupported = true;
        return send_error(0, MAY_DOUBLE "the node takes no readers");
    }
    int e = send_compare_find(r);

    if (e == -ETIMEDOUT || (e < 0 && r->replace != NULL))
        return send_compare_fail(r, e);
    if (e < 0 && !c->has_warned)
        send_error(0, MAY_DOUBLE "%s", c->check.via->error);
    c->has_warned |= e < 0;
    c->is_unsupported = e == -EINVAL;
    e = r->replace != NULL ? send_replace_rename(r) : 0;
    for (size_t i = 0; i < r->batch->n; i++) {
        if (c->verdict[i].state == ROW_COPIED || c->verdict[i].state == ROW_DIFFERS)
            r->batch->verdict = c->verdict;
    }
    return e;
}

void send_compare_file_end(struct send_run *r)
{
    if (r->compare != NULL)
        repeats_file_end(&r->load->repeats, r->events.path,
                         r->options->overlaps || r->tcp->totals.twins > 0 ||
                             r->load->file[r->load->open_file].has_grown);
}

/* --- the cover -------------------------------------------------------------------------------- */

static bool count_gives_up(void *unused, uint64_t waited_ms)
{
    return waited_ms > COUNT_MS_MAX || send_is_interrupted();
}

/* Returns the earliest time of a cover with one source, and otherwise 0. */
static uint64_t cover_first_ns(const struct cover *cover)
{
    uint64_t first_ns = UINT64_MAX;

    for (size_t i = 0; i < cover->spans; i++) {
        if (strcmp(cover->series[cover->span[i].series].source, cover->series[0].source) != 0)
            return 0;
        first_ns = MIN(first_ns, cover->span[i].first_ns);
    }
    return cover->spans > 0 ? first_ns : 0;
}

/* A count at the end has to wait for the index of the whole load. The same answer is cheap while
 * the load is young. After an error, send_compare_end() asks again and reports the result. */
void send_compare_early(struct send_run *r)
{
    struct send_compare *c = r->compare;

    if (c == NULL || c->early.first != 0 || r->made < EARLY_ROWS || !r->load->can_compare ||
        r->load->begin.index == 0)
        return;
    struct trade_check *via = c->check.via;
    struct row_check check = { .via = via };
    bool (*const gives_up)(void *, uint64_t) = via->gives_up;

    c->early.first = r->load->begin.index;
    c->early.from_ns = cover_first_ns(&c->cover);
    via->gives_up = count_gives_up;
    c->early.is_new =
        c->early.from_ns > 0 && row_check_is_new(&check, c->cover.series[0].source,
                                                 c->early.from_ns, c->early.first - 1) == 1;
    via->gives_up = gives_up;
}

static uint64_t other_source_count(struct send_run *r, const struct cover *cover,
                                   const char *source)
{
    struct row_check *check = &r->compare->check;
    uint64_t events = 0;

    for (size_t from = 0; from < cover->spans; from = cover_source_end(cover, from)) {
        if (strcmp(cover_series_of(cover, from)->source, source) == 0)
            return 0;
    }
    const int e = row_check_count(check, cover, source, &events);

    if (e < 0 && e != -EACCES)
        send_error(0, "warning: cannot check the source \"%s\" for other rows: %s", source,
                   check->via->error);
    return events;
}

uint64_t send_compare_other_sources(struct send_run *r, const struct cover *cover, uint64_t matched)
{
    const struct send_compare *c = r->compare;
    const sluice_v1_TradesQuestion *searched = &c->searched;
    /* A resumed run has not matched all rows, and one aggregate matches several trades. */
    const bool is_exact = r->resume.events == 0 && r->replace != NULL && c->has_single_trades;
    uint64_t sum = 0;

    for (unsigned i = 0; matched > 0 && i < searched->sources_count; i++) {
        const char *source = searched->sources[i];
        const uint64_t events = other_source_count(r, cover, source);

        if (events > matched && is_exact)
            send_error(0,
                       "warning: the source \"%s\" has copies of these rows, and %ju more of their "
                       "symbols and times, which count, too. If those are wrong, hide them with "
                       "`sluice withdraw add`, and repeat this command",
                       source, (uintmax_t)(events - matched));
        sum += events;
    }
    return MIN(sum, matched);
}

/* Rows whose copies have another source leave room in their spans, which would conceal a
 * surplus. */
static int surplus_correct(struct send_run *r)
{
    struct send_compare *c = r->compare;
    const uint64_t elsewhere = send_compare_other_sources(r, &c->cover, r->tcp->totals.twins);
    uint64_t events = 0, rows = 0;
    const int e = elsewhere > 0 ? row_check_count(&c->check, &c->cover, NULL, &events) : 0;

    for (size_t i = 0; i < c->cover.spans; i++)
        rows += c->cover.span[i].rows;
    if (events + elsewhere > rows)
        r->load->other_rows = MAX(r->load->other_rows, events + elsewhere - rows);
    return e;
}

void send_compare_end(struct send_run *r)
{
    const struct send_options *o = r->options;
    struct send_compare *c = r->compare;

    if (c != NULL && r->load->can_compare && !send_is_interrupted())
        repeats_ask(&r->load->repeats, c->check.via, 1);
    if (c == NULL || !r->load->can_compare || !r->ended || o->from_line > 1 || o->count > 0 ||
        send_is_interrupted() || send_load_is_refused(r->load))
        return;
    const struct send_totals *t = &r->tcp->totals;
    const uint64_t first = r->load->begin.index;

    if (t->accepted + t->duplicates == 0 || t->lost_place != UINT64_MAX)
        return;
    row_check_reset(&c->check);
    c->check.via->gives_up = count_gives_up;
    cover_sort(&c->cover);
    if (c->early.is_new && c->early.first == first && c->early.from_ns == cover_first_ns(&c->cover))
        return;
    const int e = row_check_surplus(&c->check, &c->cover, first - (first > 0), &r->load->other_rows)
                      ?: surplus_correct(r);

    if (e < 0 && e != -EACCES)
        send_error(0, "warning: cannot check for other rows of these symbols and times: %s",
                   c->check.via->error);
}
