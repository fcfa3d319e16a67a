/*
 * send_replace.c - the steps of `sluice send --replace`: compare, withdraw, send and verify
 * (docs/design/loads.md). Each step but the second reads the files from their beginning.
 *
 * Memory:  an entry of a digest_map and of a row_list for each row.
 * Errors:  an enum send_exit, after a message on stderr.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cli/load/leftovers.h"
#include "cli/load/row_list.h"
#include "cli/load/stale.h"
#include "cli/send/send_load.h"
#include "cli/send/send_tcp.h"

#define SUFFIX_BYTES 24u
#define UNCHANGED    "nothing was changed"
#define UNFINISHED                                                                                 \
    "the replacement is incomplete, and rows may be missing: fix any error above, and run the "    \
    "command again"

/* The result of one comparison. */
struct comparison {
    uint64_t shown;     /* distinct rows with a visible copy */
    uint64_t elsewhere; /* those of them whose copy has another source */
    uint64_t events;    /* visible events in the cover */
    uint64_t id_bytes_max;
    uint64_t kept;        /* copies in the rows' own sources that are older than this run */
    uint64_t first_index; /* the first record with such a copy */
    uint64_t shown_from_ns, shown_to_ns, missing_from_ns, missing_to_ns;
};

struct send_replace {
    struct file_rows rows;
    struct row_list list;
    struct comparison found;
    uint64_t missing; /* rows that had no copy before the replacement */
    uint64_t before;  /* the log's end after the first comparison; 0 until then */
    struct leftovers earlier;
    struct load_range path_load; /* the last noted run with the files' paths and options */
    bool has_same_series;
    const struct load_range *noted; /* the range that is being planned */
    uint64_t leftovers;             /* events that a warning has reported */
    struct tie_order ties;
    struct cli_options admin;
    char socket[pb_membersize(struct rows_known, admin_socket)];
    struct stale_plan plan;
    bool renames_all; /* every row without a copy gets a suffix */
    bool checks_ids;  /* unless a visible event has its id */
    uint8_t renamed[pb_membersize(struct send_batch, data) + SEND_BATCH_EVENTS_MAX * SUFFIX_BYTES];
};

const char *send_replace_obstacle(const struct send_options *o)
{
    if (o->from == SEND_FROM_GENERATOR || send_files_have_pipe(o))
        return "needs regular files, because it reads them several times";
    if (o->udp)
        return "is for TCP";
    return o->now || o->allow_missing_ids ? "needs rows with their own times and reproducible ids"
                                          : NULL;
}

static void rows_fini(struct file_rows *rows)
{
    cover_fini(&rows->cover);
    digest_map_fini(&rows->contents);
    digest_map_fini(&rows->variants);
}

void send_replace_close(struct send_replace *p)
{
    if (p == NULL)
        return;
    rows_fini(&p->rows);
    row_list_fini(&p->list);
    leftovers_fini(&p->earlier);
    tie_order_fini(&p->ties);
    free(p);
}

/* Renews the verdicts of all rows, and rewinds the files. */
static int pass_begin(struct send_run *r)
{
    struct row_list *list = &r->replace->list;
    int e = 0;

    send_files_rewind(&r->events);
    send_compare_reset(r->compare);
    for (size_t at = 0; e == 0 && at < list->n;) {
        if (send_is_interrupted())
            return SEND_INTERRUPTED;
        e = row_list_ask(list, &r->compare->check, &at);
    }
    return e < 0 ? send_compare_fail(r, e) : 0;
}

int send_replace_find(struct send_run *r)
{
    struct send_compare *c = r->compare;

    return row_list_find(&r->replace->list, &c->check, c->row, r->batch->n, c->verdict);
}

/* --- comparing -------------------------------------------------------------------------------- */

/* Adds the batch's last event to the rows. Returns 1, or -EINVAL with events.error. */
static int row_add(struct send_run *r)
{
    struct send_replace *p = r->replace;
    struct send_events *e = &r->events;
    const size_t i = r->batch->n - 1;
    struct row_fields f;

    if (!row_fields_read(&f, r->batch->event[i], r->batch->event_bytes[i]) || f.id.n == 0)
        return text_refuse(e->error, sizeof e->error, "line %ju: has no valid type, id or time",
                           (uintmax_t)e->place);
    const struct row_digest d = row_digest_make(&f);
    uint64_t *contents = digest_map_add(&p->rows.contents, d.name);

    if (*contents != 0 && (*contents | FILE_ROW_FLAGS) != (d.contents | FILE_ROW_FLAGS))
        return text_refuse(e->error, sizeof e->error,
                           "line %ju: has the id of an earlier row, but other values",
                           (uintmax_t)e->place);
    *contents |= d.contents & ~(uint64_t)FILE_ROW_FLAGS;
    cover_add(&p->rows.cover, &f, e->members);
    shifted_add(&r->compare->shifted, &f);
    (void)digest_map_add(&p->rows.variants, file_rows_variant(&f));
    p->found.id_bytes_max = MAX(p->found.id_bytes_max, f.id.n);
    return 1;
}

static void verdict_take(struct send_replace *p, const struct row_fields *f,
                         const struct row_verdict *v, bool is_elsewhere)
{
    struct comparison *found = &p->found;

    if (v->state < ROW_COPIED) {
        found->missing_from_ns = MIN(found->missing_from_ns ?: f->ns, f->ns);
        found->missing_to_ns = MAX(found->missing_to_ns, f->ns);
        return;
    }
    uint64_t *row = digest_map_find(&p->rows.contents, row_digest_make(f).name);

    if (*row & FILE_ROW_SHOWN)
        return;
    *row |= FILE_ROW_SHOWN;
    found->shown++;
    found->elsewhere += is_elsewhere;
    if (is_elsewhere)
        return;
    found->kept += p->before == 0 || v->index <= p->before;
    found->first_index = MIN(found->first_index ?: v->index, v->index);
    found->shown_from_ns = MIN(found->shown_from_ns ?: f->ns, f->ns);
    found->shown_to_ns = MAX(found->shown_to_ns, f->ns);
    if (p->before == 0)
        leftovers_add(&p->earlier, v->index, v->index);
    tie_order_add(&p->ties, f, v);
}

static int member_compare(struct send_run *r)
{
    const struct send_compare *c = r->compare;
    struct send_replace *p = r->replace;
    struct send_batch *b = r->batch;

    for (int more = 1; more > 0;) {
        b->n = b->bytes = 0;
        while (more > 0 && b->n < KNOWN_ROWS_MAX && b->bytes < SEND_BATCH_BYTES_MAX) {
            more = send_events_next(&r->events, b);
            more = more > 0 ? row_add(r) : more;
        }
        if (send_is_interrupted())
            return SEND_INTERRUPTED;
        if (more < 0)
            return send_error(SEND_BAD_INPUT, "%s: %s", r->events.name, r->events.error);
        const int e = send_compare_find(r);

        if (e < 0)
            return send_compare_fail(r, e);
        for (size_t i = 0; i < b->n; i++)
            verdict_take(p, &c->row[i], &c->verdict[i], c->is_elsewhere[i]);
    }
    return 0;
}

/* Adds the rows to the list. It leaves it to member_compare() to refuse those without an id. */
static int member_list(struct send_run *r)
{
    struct send_batch *b = r->batch;
    struct row_fields f;
    int more = 1;

    while (more > 0 && !send_is_interrupted()) {
        b->n = b->bytes = 0;
        more = send_events_next(&r->events, b);
        if (more > 0 && row_fields_read(&f, b->event[0], b->event_bytes[0]) && f.id.n > 0)
            row_list_add(&r->replace->list, &f);
    }
    if (send_is_interrupted())
        return SEND_INTERRUPTED;
    return more < 0 ? send_error(SEND_BAD_INPUT, "%s: %s", r->events.name, r->events.error) : 0;
}

/* Calls each() for every file, or member of an archive, and sends nothing. */
static int files_read(struct send_run *r, int (*each)(struct send_run *r))
{
    struct send_events *e = &r->events;
    int rc = pass_begin(r);

    if (rc != 0)
        return rc;
    e->only_reads = true;
    int more = send_file_next(e);

    while (rc == 0 && more > 0) {
        more = send_member_next(e);
        if (more > 0)
            rc = each(r);
        else if (more == 0)
            more = send_file_next(e);
    }
    e->only_reads = false;
    return rc == 0 && more < 0 ? send_error(SEND_BAD_INPUT, "%s: %s", e->name, e->error) : rc;
}

/* Reads all files, and sets `rows` and `found`. */
static int files_compare(struct send_run *r)
{
    struct send_replace *p = r->replace;

    rows_fini(&p->rows);
    tie_order_fini(&p->ties);
    p->found = (struct comparison){ 0 };
    int rc = files_read(r, member_compare);

    if (rc != 0)
        return rc;
    cover_sort(&p->rows.cover);
    rc = row_check_count(&r->compare->check, &p->rows.cover, NULL, &p->found.events);
    return rc < 0 ? send_compare_fail(r, rc) : 0;
}

static bool has_stale(const struct comparison *found)
{
    return found->events != found->shown - found->elsewhere;
}

/* --- leftovers -------------------------------------------------------------------------------- */

static int admin_begin(struct send_run *r);

static void on_path_load(void *run, const struct load_range *range)
{
    const struct send_run *r = run;
    struct load_range *last = &r->replace->path_load;

    if (range->meaning != r->load->meaning || range->is_open)
        return;
    if (range->run > last->run) {
        *last = *range;
    } else if (range->run == last->run) {
        last->first.index = MIN(last->first.index, range->first.index);
        last->last.index = MAX(last->last.index, range->last.index);
        last->events += range->events;
    }
}

/* Has the last load from the files' paths stored only series that the files still have? */
static bool has_same_series(struct send_run *r)
{
    const struct load_range *last = &r->replace->path_load;
    const struct rows_span all = { .last_ns = INT64_MAX,
                                   .first = last->first.index,
                                   .last = last->last.index };
    uint64_t events = 0;

    return last->run != 0 &&
           leftovers_count_series(&r->compare->check, &r->replace->rows.cover, all, &events) == 0 &&
           events >= last->events;
}

/* A later load from the same path may have left no copy, for example if it has added one row. */
static void on_path_range(void *run, const struct load_range *range)
{
    const struct send_run *r = run;
    struct send_replace *p = r->replace;

    if (range->first.index > 0 && range->last.index >= p->found.first_index)
        leftovers_add(&p->earlier, range->first.index, MIN(range->last.index, p->before));
}

/* Finds out whether the files are a moving window (docs/design/loads.md#leftovers). */
static struct cover_motion motion_find(const struct send_run *r)
{
    const struct send_replace *p = r->replace;
    const struct comparison *found = &p->found;
    const bool adds_rows = p->rows.contents.n - found->elsewhere > found->events;
    bool is_repeat = false; /* the last load had these very files, as on a holiday */

    for (size_t i = 0; i < r->load->ranges; i++)
        is_repeat |= r->load->range[i].run == p->path_load.run;
    is_repeat &= p->missing == 0 && !has_stale(found);
    return (struct cover_motion){
        .is_forward = is_repeat || found->missing_to_ns > found->shown_to_ns,
        .is_backward = adds_rows && found->missing_from_ns < found->shown_from_ns,
    };
}

static void earlier_find(struct send_run *r)
{
    struct send_replace *p = r->replace;
    const struct cover *cover = &p->rows.cover;
    bool has_one_symbol = r->options->table.symbol != NULL,
         has_one_type = r->options->table.type != NULL;

    p->before = r->compare->check.known.last;
    send_load_path_ranges(r->load, on_path_load, r);
    p->plan.has_copies = p->earlier.n > 0;
    if (!p->plan.has_copies)
        return;
    send_load_path_ranges(r->load, on_path_range, r);
    p->plan.motion = motion_find(r);
    p->has_same_series = has_same_series(r);
    for (size_t i = 1; i < cover->series_n; i++) {
        has_one_symbol &= strcmp(cover->series[i].symbol, cover->series[0].symbol) == 0;
        has_one_type &= cover->series[i].type == cover->series[0].type;
    }
    strcpy(p->earlier.symbol, has_one_symbol ? cover->series[0].symbol : "");
    p->earlier.type = has_one_type ? cover->series[0].type : 0;
}

static void leftovers_print(struct send_run *r)
{
    struct send_replace *p = r->replace;

    send_error(0,
               "warning: the earlier load's records keep %ju event%s outside the files' symbols "
               "and times. That is fine if they belong to other files. If the correction has "
               "removed or moved such rows, they still count",
               (uintmax_t)p->leftovers, p->leftovers == 1 ? "" : "s");
    if ((p->socket[0] == '\0' && cli_names_no_node(&r->options->admin)) || admin_begin(r) != 0)
        return;
    send_error(0,
               "these commands hide them, for the first few symbols. Run only those for rows that "
               "these files have had; `sluice query` with the same options shows the events:");
    (void)stale_suggest_leftovers(&p->plan, &p->earlier);
}

/* Reports the events of the earlier load that exceed the `expected` ones. */
static void earlier_report(struct send_run *r, uint64_t expected)
{
    struct send_replace *p = r->replace;
    struct row_check *check = &r->compare->check;
    uint64_t all = 0, events = 0;
    int e = leftovers_count(&p->earlier, check, &p->rows.cover, (struct cover_motion){ 0 }, &all);

    if (e == 0 && all > expected)
        e = leftovers_count(&p->earlier, check, &p->rows.cover, p->plan.motion, &events);
    const bool has_others = events > expected;

    if (e == 0 && has_others && p->has_same_series) {
        p->earlier.only_series = true;
        e = leftovers_count(&p->earlier, check, &p->rows.cover, p->plan.motion, &events);
    }
    p->leftovers = e == 0 && events > expected ? events - expected : 0;
    if (e < 0)
        send_error(0, "warning: cannot check what is left of the earlier load: %s",
                   check->via->error);
    else if (p->leftovers > 0)
        leftovers_print(r);
    else if (has_others)
        send_error(0, "the stored events of symbols and types that the files lack stay");
    else if (all > expected && !r->options->quiet)
        send_error(
            0, "the files look like a moving window: the stored events outside their times stay");
}

/* `planned` events are still visible, but would be hidden. */
static void leftovers_warn(struct send_run *r, uint64_t planned)
{
    struct send_replace *p = r->replace;
    struct row_check *check = &r->compare->check;
    char time[CLI_TIME_BYTES];

    if (p->earlier.n > 0)
        earlier_report(r, p->found.kept + planned);
    if (planned == 0) {
        shifted_find(&r->compare->shifted, check, p->before);
        shifted_warn(&r->compare->shifted, &p->rows.cover);
    }
    if (p->ties.misplaced_ns != 0 && planned == 0)
        send_error(0,
                   "warning: the rows of %s are stored in another order than in the files, which "
                   "can change a bar's open or close. To store them in order, hide their load with "
                   "`sluice withdraw add`, and repeat this command",
                   cli_time(time, p->ties.misplaced_ns));
}

/* --- withdrawing ------------------------------------------------------------------------------ */

static int exit_of(int cli_exit)
{
    _Static_assert((int)CLI_USAGE == SEND_USAGE && (int)CLI_UNREACHABLE == SEND_UNREACHABLE, "");
    return cli_exit == CLI_REFUSED ? SEND_SOME_REFUSED : cli_exit;
}

/* Without an option that names a node, it uses the socket of the node that takes the events. */
static int admin_begin(struct send_run *r)
{
    const struct send_options *o = r->options;
    struct send_replace *p = r->replace;
    uint8_t cluster[16] = { 0 };

    p->admin = o->admin;
    if (p->admin.profile != NULL)
        p->admin.tls = o->tls;
    else if (cli_names_no_node(&p->admin) && p->socket[0] != '\0')
        p->admin.socket = p->socket;
    (void)send_tcp_cluster_id(r->tcp, cluster);
    const int rc = stale_begin(&p->plan, cluster);

    return rc == CLI_OK
               ? 0
               : send_error(exit_of(rc), "hiding the earlier rows needs an admin's access to this "
                                         "cluster: see --profile, --socket and --config");
}

static void on_suggestion(void *run, const sluice_v1_Withdrawal *w)
{
    send_load_print_withdrawal(((struct send_run *)run)->load, w);
}

/* Returns the digest that this run's options would have with another --symbol, or without one. */
static uint64_t meaning_with_symbol(struct send_run *r, const char *symbol)
{
    struct send_options other = *r->options;

    other.table.symbol = symbol;
    r->events.options = &other;
    const uint64_t meaning = send_meaning_digest(&r->events);

    r->events.options = r->options;
    return meaning;
}

/* If this run selects a part of the file, a load that differs in more than --symbol may have read
 * another part, such as another column of a wide file. */
static bool keeps_symbol(void *run, const char *symbol)
{
    struct send_run *r = run;
    const struct send_options *o = r->options;
    const uint64_t meaning = r->replace->noted->meaning;
    const bool selects =
        o->table.maps > 0 || o->table.columns != NULL || o->list != NULL || o->format != NULL;

    return selects && o->table.symbol != NULL && r->replace->rows.cover.series_n == 1 &&
           meaning != meaning_with_symbol(r, symbol) && meaning != meaning_with_symbol(r, NULL);
}

static sluice_v1_Withdrawal withdrawal_of(const struct load_range *range)
{
    sluice_v1_Withdrawal w = { .first_epoch = range->first.epoch,
                               .first = range->first.index,
                               .last_epoch = range->last.epoch,
                               .last = range->last.index };

    strcpy(w.source, range->source);
    return w;
}

/* The rows of a corrected file lie in the loads of all its versions, which only its path joins. */
static void on_kept_range(void *replace, const struct load_range *range)
{
    struct send_replace *p = replace;
    const sluice_v1_Withdrawal w = withdrawal_of(range);

    if (range->meaning == p->noted->meaning && range->run < p->noted->run && !range->is_open &&
        strcmp(range->source, p->noted->source) == 0)
        (void)stale_suggest_kept(&p->plan, &w);
}

/* Explains the first of n ranges, unless a later one does, or this job has run before. */
static void kept_print(struct send_run *r, const struct load_range *noted, size_t n)
{
    struct send_replace *p = r->replace;
    const sluice_v1_Withdrawal w = withdrawal_of(noted);

    if (p->path_load.run != 0)
        return;
    for (size_t i = 1; i < n; i++) {
        if (noted[i].meaning == noted->meaning && noted[i].run > noted->run &&
            strcmp(noted[i].source, noted->source) == 0)
            return;
    }
    send_error(0, "these files were also loaded as another type of event or another symbol, and "
                  "those events stay. Only if that was a mistake, run:");
    send_load_path_ranges(r->load, on_kept_range, p);
    (void)stale_suggest_kept(&p->plan, &w);
}

/* Once half of the list of withdrawals is used, says how this job can do with fewer. */
static void room_warn(const struct send_run *r, unsigned used)
{
    const struct send_replace *p = r->replace;
    bool has_only_bars = true;

    if (p->plan.limit == 0 || used < p->plan.limit / 2)
        return;
    for (size_t i = 0; i < p->rows.cover.spans; i++)
        has_only_bars &= p->rows.cover.span[i].bar_ns != 0;
    send_error(0,
               "warning: %u of the cluster's %u withdrawals are used, and --replace fails when "
               "none is left. One command for all files of a job normally takes only one: `sluice "
               "send FILE... --replace`%s",
               used, p->plan.limit,
               r->options->table.symbol != NULL ? ", with a column of symbols in place of --symbol"
                                                : "");
    if (has_only_bars) {
        send_error(0, "revised bars without ids of their own need no withdrawal, because queries "
                      "for bars take the last revision. Send them with:");
        send_load_print_plain(r->load);
    }
}

static int plan_make(struct send_run *r)
{
    struct send_replace *p = r->replace;
    size_t n;
    struct load_range *noted = send_load_other_meanings(r->load, &n);
    const bool may_hide = p->rows.contents.n > 0 && (n > 0 || has_stale(&p->found));
    int rc = may_hide ? admin_begin(r) : 0;

#ifdef PLANT_REPLACE_IGNORES_NOTES
    n = 0;
#endif
    for (size_t i = 0; rc == 0 && may_hide && i < n; i++) {
        const sluice_v1_Withdrawal range = withdrawal_of(&noted[i]);

        p->noted = &noted[i];
        rc = stale_plan_noted(&p->plan, &range, noted[i].events, noted[i].is_open);
        if (rc == 0 && p->plan.has_kept)
            kept_print(r, noted + i, n - i);
    }
    free(noted);
    if (rc == 0 && has_stale(&p->found))
        rc = stale_plan_cover(&p->plan);
    if (rc == 0 || p->plan.lacks_room)
        room_warn(r, p->plan.used + (rc == 0 ? p->plan.n : 0));
    return exit_of(rc);
}

/* Writes ~rINDEX. Returns 0, or an exit code if an id of so many bytes has no room for that. */
static int suffix_make(char ret[SUFFIX_BYTES], uint64_t index, size_t id_bytes)
{
    snprintf(ret, SUFFIX_BYTES, "~r%ju", (uintmax_t)index);
    if (id_bytes + strlen(ret) <= SEND_ID_BYTES_MAX)
        return 0;
    return send_error(SEND_BAD_INPUT,
                      "a replaced row needs a suffix like %s, but its id of %zu bytes would then "
                      "be longer than %u",
                      ret, id_bytes, SEND_ID_BYTES_MAX);
}

int send_replace_begin(struct send_run *r)
{
    struct send_replace *p = r->replace = cli_alloc(sizeof *p);
    char suffix[SUFFIX_BYTES];

    if (!r->load->can_compare)
        return send_error(SEND_SOME_REFUSED, "the node cannot compare rows: it is of an earlier "
                                             "release, or takes no readers; " UNCHANGED);
    p->plan.admin = &p->admin;
    p->plan.rows = &p->rows;
    p->plan.suggest = on_suggestion;
    p->plan.keeps_symbol = keeps_symbol;
    p->plan.arg = r;
    int rc = files_read(r, member_list);

    row_list_sort(&p->list);
    rc = rc ?: files_compare(r);
    strcpy(p->socket, r->compare->check.known.admin_socket);
    p->missing = p->rows.contents.n - p->found.shown;
    earlier_find(r);
    rc = rc ?: plan_make(r);
    if (rc == 0 && p->plan.n > 0)
        rc = suffix_make(suffix, p->plan.last, p->found.id_bytes_max);
    if (rc == 0 && p->plan.n > 0 && !send_tcp_has_history(r->tcp))
        rc = send_error(SEND_SOME_REFUSED,
                        "hidden rows could not be sent again, because the connection for events "
                        "may not load history: use an admin's certificate");
    if (rc != 0 || send_is_interrupted())
        return send_error(rc ?: SEND_INTERRUPTED, UNCHANGED);
    rc = exit_of(stale_withdraw(&p->plan, r->options->only_plans));
    if (rc == 0 && r->options->only_plans)
        leftovers_warn(r, p->plan.events);
    return rc != 0 ? send_error(rc, "%s", r->options->only_plans ? UNCHANGED : UNFINISHED) : 0;
}

/* --- sending ---------------------------------------------------------------------------------- */

int send_replace_rename(struct send_run *r)
{
    struct send_compare *c = r->compare;
    struct send_replace *p = r->replace;
    struct send_batch *b = r->batch;
    uint8_t *to = p->renamed;

    b->keeps_old_ids = false; /* a conflict must not pass for a duplicate */
    for (size_t i = 0; i < b->n; i++) {
        const struct row_fields *f = &c->row[i];
        uint64_t index = c->verdict[i].state == ROW_HIDDEN ? c->verdict[i].index : 0; /* L5 */
        char suffix[SUFFIX_BYTES];
        bool is_taken = false;

        if (p->renames_all && f->id.n > 0 && c->verdict[i].state < ROW_COPIED)
            index = row_check_withdrawn_last(&c->check, f);
        if (index == 0)
            continue;
        int rc = suffix_make(suffix, index, f->id.n);

        if (rc == 0 && p->checks_ids)
            rc = exit_of(stale_id_is_visible(&p->plan, f, &is_taken));
        if (rc != 0)
            return rc;
        if (is_taken)
            continue;
        memcpy(to, f->event.at, f->event.n);
        send_batch_suffix(b, i, to, (size_t)(f->id.at - f->event.at), suffix);
        to += b->event_bytes[i];
        assert(to <= p->renamed + sizeof p->renamed);
    }
    return 0;
}

/* Sends the files, and waits for all receipts. */
static int files_send(struct send_run *r, struct send_totals *ret)
{
    r->noted_files = 0;
    r->ended = false;
    const int rc = pass_begin(r) ?: send_run_all(r);

    send_run_totals(r, ret);
    return rc == 0 && send_is_interrupted() ? SEND_INTERRUPTED : rc;
}

/* Sends the files once more, for the rows whose ids belong to hidden events of other times. The
 * totals then count each row once. */
static int moved_send(struct send_run *r, struct send_totals *t)
{
    struct send_replace *p = r->replace;
    const uint64_t accepted = t->accepted;

    p->renames_all = true;
    p->checks_ids = t->by_reason[sluice_v1_Reason_ID_CONFLICT] > 0;
    int rc = p->checks_ids ? admin_begin(r) : 0;

    if (rc != 0)
        return rc;
    if (r->rejects != NULL && fseek(r->rejects, 0, SEEK_SET) == 0)
        (void)!ftruncate(fileno(r->rejects), 0);
    pthread_mutex_lock(&r->tcp->mutex);
    r->tcp->totals = (struct send_totals){ .lost_place = UINT64_MAX, .accepted = accepted };
    pthread_mutex_unlock(&r->tcp->mutex);
    rc = files_send(r, t);
    pthread_mutex_lock(&r->tcp->mutex);
    r->tcp->totals.duplicates -= MIN(accepted, t->duplicates);
    pthread_mutex_unlock(&r->tcp->mutex);
    return rc;
}

int send_replace_finish(struct send_run *r)
{
    static struct send_totals t; /* too large for the stack, and there is one run */
    const struct send_replace *p = r->replace;
    int rc = files_send(r, &t);

    if (rc == 0 && t.refused > 0 && t.unanswered == 0 &&
        t.refused ==
            t.by_reason[sluice_v1_Reason_WITHDRAWN] + t.by_reason[sluice_v1_Reason_ID_CONFLICT])
        rc = moved_send(r, &t);
    if (rc == 0 && t.by_reason[sluice_v1_Reason_ID_CONFLICT] > 0)
        send_error(
            0, "rows conflict with events of other times, symbols or sources, which these files do "
               "not cover. If those events are wrong, hide them with `sluice withdraw add`");
    if (rc == 0 && t.refused + t.unanswered + t.unsent + t.lines_bad > 0)
        rc = SEND_SOME_REFUSED;
    rc = rc ?: files_compare(r);
    if (rc == 0 && (has_stale(&p->found) || p->found.shown + t.twins < p->rows.contents.n)) /* L1 */
        rc = send_error(SEND_SOME_REFUSED,
                        "the files or the stored events have changed during this run");
    if (rc != 0)
        return send_error(rc, UNFINISHED);
    leftovers_warn(r, 0);
    send_compare_other_sources(r, &p->rows.cover,
                               p->rows.contents.n - p->found.shown + p->found.elsewhere);
    return 0;
}

void send_replace_print(const struct send_run *r)
{
    const struct send_replace *p = r->replace;

    if (r->options->json_summary && p->leftovers > 0)
        printf("\"leftovers\":%ju,", (uintmax_t)p->leftovers);
    if (r->options->json_summary)
        printf("\"rows\":%zu,\"missing\":%ju,\"stale\":%ju,\"withdrawals\":%u", p->rows.contents.n,
               (uintmax_t)p->missing, (uintmax_t)p->plan.events, p->plan.n);
    else
        printf("missing     %ju (of the %zu rows of the files)\nstale       %ju (stored events "
               "that the files lack)\nwithdrawals %u%s\n",
               (uintmax_t)p->missing, p->rows.contents.n, (uintmax_t)p->plan.events, p->plan.n,
               r->options->only_plans ? " (dry run: " UNCHANGED ")" : "");
}
