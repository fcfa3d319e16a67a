/*
 * send_replace_leftovers.c - warns about the events of an earlier load that a replacement leaves
 * visible (send_replace.h, docs/design/loads.md#leftovers).
 */
#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

#include "cli/send/send_replace.h"

static void path_load_take(const struct send_run *r, const struct load_range *range)
{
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
static void path_range_take(struct send_replace *p, const struct load_range *range)
{
    if (range->first.index > 0 && range->last.index >= p->found.first_index)
        leftovers_add(&p->earlier, range->first.index, MIN(range->last.index, p->before));
}

/* Finds out whether the files are a moving window (docs/design/loads.md#leftovers). */
static struct cover_motion motion_find(const struct send_run *r)
{
    const struct send_replace *p = r->replace;
    const struct comparison *found = &p->found;
    const bool adds_rows = p->rows.contents.n > found->events;
    bool is_repeat = false; /* the last load had these very files, as on a holiday */

    for (size_t i = 0; i < r->load->ranges; i++)
        is_repeat |= r->load->range[i].run == p->path_load.run;
    is_repeat &= p->missing == 0 && !send_replace_has_stale(found);
    /* At a weekend, a window loses rows and gains none, but its last load has added the latest. */
    const bool has_advanced = found->first_index < p->path_load.first.index &&
                              p->path_load.first.index <= found->shown_to_index &&
                              found->shown_to_index <= p->path_load.last.index;

    return (struct cover_motion){
        .is_forward = is_repeat || has_advanced || found->missing_to_ns > found->shown_to_ns,
        .is_backward = adds_rows && found->missing_from_ns < found->shown_from_ns,
    };
}

void send_replace_earlier_find(struct send_run *r)
{
    struct send_replace *p = r->replace;
    const struct cover *cover = &p->rows.cover;
    bool has_one_symbol = r->options->table.symbol != NULL,
         has_one_type = r->options->table.type != NULL;

    p->before = r->compare->check.known.last;
    p->path = r->load->path;
    p->paths = r->load->paths;
    if (p->paths > 0)
        qsort(p->path, p->paths, sizeof *p->path, send_load_range_compare);
    for (size_t i = 0; i < p->paths; i++)
        path_load_take(r, &p->path[i]);
    p->plan.has_copies = p->earlier.n > 0;
    if (!p->plan.has_copies)
        return;
    for (size_t i = 0; i < p->paths; i++)
        path_range_take(p, &p->path[i]);
    p->plan.motion = motion_find(r);
    p->has_same_series = has_same_series(r);
    for (size_t i = 1; i < cover->series_n; i++) {
        has_one_symbol &= strcmp(cover->series[i].symbol, cover->series[0].symbol) == 0;
        has_one_type &= cover->series[i].type == cover->series[0].type;
    }
    strcpy(p->earlier.symbol, has_one_symbol ? cover->series[0].symbol : "");
    p->earlier.type = has_one_type ? cover->series[0].type : 0;
}

static void leftovers_print(struct send_run *r, uint64_t events)
{
    struct send_replace *p = r->replace;

    send_error(0,
               "warning: the earlier load's records keep %ju event%s outside the files' symbols "
               "and times. That is fine if they belong to other files. If the correction has "
               "removed or moved such rows, they still count",
               (uintmax_t)events, events == 1 ? "" : "s");
    if ((p->socket[0] == '\0' && cli_names_no_node(&r->options->admin)) ||
        send_replace_admin_begin(r) != 0)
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
    events = e == 0 && events > expected ? events - expected : 0;
    p->leftovers += events;
    if (e < 0)
        send_error(0, "warning: cannot check what is left of the earlier load: %s",
                   check->via->error);
    else if (events > 0)
        leftovers_print(r, events);
    else if (has_others)
        send_error(0, "the stored events of symbols and types that the files lack stay");
    else if (all > expected && !r->options->quiet)
        send_error(
            0, "the files look like a moving window: the stored events outside their times stay");
}

void send_replace_leftovers_warn(struct send_run *r, uint64_t planned)
{
    struct send_replace *p = r->replace;
    char time[CLI_TIME_BYTES];

    if (p->earlier.n > 0)
        earlier_report(r, p->found.kept + planned);
    if (p->ties.misplaced_ns != 0 && planned == 0)
        send_error(0,
                   "warning: the rows of %s are stored in another order than in the files, which "
                   "can change a bar's open or close. To store them in order, hide their load with "
                   "`sluice withdraw add`, and repeat this command",
                   cli_time(time, p->ties.misplaced_ns));
}

/* --- earlier versions of the files ------------------------------------------------------------ */

/* Returns the load with other options that has stored the withdrawal's first event, or NULL. */
static const struct load_range *corrected_load_find(const struct send_run *r,
                                                    const sluice_v1_Withdrawal *w)
{
    const struct send_replace *p = r->replace;
    const struct load_range *found = NULL;

    for (const struct load_range *v = p->path; v < p->path + p->paths; v++) {
        if (w->first < v->first.index || w->first > v->last.index ||
            strcmp(v->source, w->source) != 0)
            continue;
        if (v->meaning == r->load->meaning)
            return NULL;
        found = v;
    }
    return found;
}

/* Warns about the loads of a corrected job, unless its options may have given copies of the rows.
 * Those loads that follow a copy are counted with the leftovers. */
static int job_warn(struct send_run *r, const struct load_range *corrected)
{
    struct send_replace *p = r->replace;
    sluice_v1_Withdrawal *ranges = cli_alloc(p->paths * sizeof *ranges);
    uint64_t last = 0;
    size_t n = 0;

    for (const struct load_range *v = p->path; v < p->path + p->paths; v++) {
        if (!load_range_is_same_job(v, corrected))
            continue;
        ranges[n] = load_range_withdrawal(v);
        ranges[n].first = MAX(v->first.index, last + 1); /* the files of one run share records */
        n += v->last.index > last;
        last = MAX(last, v->last.index);
    }
    const bool may_have_copies = p->plan.has_copies && p->found.first_index <= last;
    const int rc =
        may_have_copies ? CLI_OK : stale_warn_versions(&p->plan, ranges, n, &p->leftovers);

    free(ranges);
    return rc;
}

void send_replace_versions_warn(struct send_run *r)
{
    const struct stale_plan *plan = &r->replace->plan;
    struct digest_map warned = { 0 };
    int rc = CLI_OK;

    for (unsigned i = 0; rc == CLI_OK && i < plan->n; i++) {
        const struct load_range *corrected = corrected_load_find(r, &plan->withdrawal[i]);

        if (corrected == NULL)
            continue;
        const uint64_t job =
            XXH3_64bits_withSeed(corrected->source, strlen(corrected->source), corrected->meaning);

        if ((*digest_map_add(&warned, job))++ == 0)
            rc = job_warn(r, corrected);
    }
    digest_map_fini(&warned);
    if (rc != CLI_OK) /* old loads may be in frozen packs, which the replacement does not need */
        send_error(0, "warning: cannot check the loads of earlier versions of these files. They "
                      "had the old options, so their events may still count");
}
