/*
 * send_replace_plan.c - chooses the withdrawals of a replacement, from the records of earlier loads
 * and from the comparison: step 2 (send_replace.h).
 */
#include <stdlib.h>
#include <sys/param.h>

#include "cli/send/send_replace.h"

static void on_suggestion(void *run, const sluice_v1_Withdrawal *w)
{
    send_load_print_withdrawal(((struct send_run *)run)->load, w);
}

/* The rows of a corrected file lie in the loads of all its versions, which only its path joins. */
static void kept_versions_suggest(struct send_replace *p, const struct load_range *noted)
{
    for (const struct load_range *v = p->path; v < p->path + p->paths; v++) {
        const sluice_v1_Withdrawal w = load_range_withdrawal(v);

        if (load_range_is_same_job(v, noted) && v->run < noted->run && !v->is_open)
            (void)stale_suggest_kept(&p->plan, &w);
    }
}

/* Has a run between these two loaded the files' paths with this meaning? */
static bool has_run_between(const struct send_replace *p, uint64_t meaning, uint64_t after,
                            uint64_t before)
{
    for (const struct load_range *v = p->path; v < p->path + p->paths; v++) {
        if (v->meaning == meaning && after < v->run && v->run < before)
            return true;
    }
    return false;
}

/* Options that were used both before and after this run's belong to another job, not a mistake. So
 * do those of another directory, if this run's options had been in use before. */
static bool is_other_job(const struct send_run *r, const struct load_range *noted)
{
    const struct send_replace *p = r->replace;
    uint64_t first_run = 0, last_run = noted->run;

    for (const struct load_range *v = p->path; v < p->path + p->paths; v++) {
        if (v->meaning == noted->meaning) {
            first_run = first_run ?: v->run;
            last_run = MAX(last_run, v->run);
        }
    }
    return has_run_between(p, r->load->meaning, first_run, last_run);
}

/* Warns about the first of n ranges, unless the warning about a later one includes it. */
static void kept_warn(struct send_run *r, const struct load_range *noted, size_t n)
{
    struct send_replace *p = r->replace;
    const sluice_v1_Withdrawal w = load_range_withdrawal(noted);

    for (size_t i = 1; i < n; i++) {
        if (load_range_is_same_job(&noted[i], noted) && noted[i].run > noted->run)
            return;
    }
    if (is_other_job(r, noted))
        return;
    send_error(0, "warning: %s, and those events stay. Only if that was a mistake, run:",
               !has_run_between(p, noted->meaning, noted->run - 1, noted->run + 1)
                   ? "identical files in another directory were loaded with other options"
                   : "these files were also loaded as another type of event or another symbol");
    kept_versions_suggest(p, noted);
    (void)stale_suggest_kept(&p->plan, &w);
}

int send_admin_begin(struct send_run *r, struct stale_plan *plan, struct cli_options *admin,
                     const char *socket)
{
    const struct send_options *o = r->options;
    uint8_t cluster[16] = { 0 };

    plan->admin = admin;
    *admin = o->admin;
    if (admin->profile != NULL)
        admin->tls = o->tls;
    else if (cli_names_no_node(admin) && socket[0] != '\0')
        admin->socket = socket;
    (void)send_tcp_cluster_id(r->tcp, cluster);
    const int rc = stale_begin(plan, cluster);

    return rc == CLI_OK ? 0
                        : send_error(send_replace_exit(rc),
                                     "%s needs an admin's access to this cluster: see --profile, "
                                     "--socket and --config",
                                     o->replaces ? "hiding the earlier rows" : "--fill");
}

int send_replace_admin_begin(struct send_run *r)
{
    struct send_replace *p = r->replace;

    p->plan.rows = &p->rows;
    p->plan.is_by_series = p->list.is_by_series;
    p->plan.suggest = on_suggestion;
    p->plan.arg = r;
    return send_admin_begin(r, &p->plan, &p->admin, p->socket);
}

/* Once half of the list of withdrawals is used, says how this job can do with fewer. */
static void room_warn(const struct send_run *r, unsigned used)
{
    struct send_replace *p = r->replace;
    bool has_only_bars = true;

    if (used < WITHDRAWN_MAX / 2)
        return;
    p->withdrawals_used = used;
    for (size_t i = 0; i < p->rows.cover.spans; i++)
        has_only_bars &= p->rows.cover.span[i].bar_ns != 0;
    send_error(0,
               "warning: %u of the cluster's %u withdrawals are used, and --replace fails when "
               "none is left. One command for all files of a job normally takes only one: `sluice "
               "send FILE... --replace`%s",
               used, WITHDRAWN_MAX,
               r->options->table.symbol != NULL ? ", with a column of symbols in place of --symbol"
                                                : "");
    send_error(0,
               "`sluice withdraw undo NUMBER` frees the place of a withdrawal that `sluice "
               "withdraw list` marks as removed, but shows its events in backups and the bucket");
    if (has_only_bars) {
        send_error(0, "revised bars without ids of their own need no withdrawal, because queries "
                      "take the last revision. Send them with:");
        send_load_print_plain(r->load);
    }
}

int send_replace_plan(struct send_run *r)
{
    struct send_replace *p = r->replace;
    size_t n;
    struct load_range *noted = send_load_other_readings(r->load, &n);
    const bool may_hide = p->rows.contents.n > 0 && (n > 0 || send_replace_has_stale(&p->found));
    int rc = may_hide ? send_replace_admin_begin(r) : 0;

    for (size_t i = 0; rc == 0 && may_hide && i < n; i++) {
        const sluice_v1_Withdrawal range = load_range_withdrawal(&noted[i]);

        if (noted[i].kinship == KIN_OTHER_DATA)
            kept_warn(r, noted + i, n - i);
        else
            rc = stale_plan_noted(&p->plan, &range, noted[i].events, noted[i].is_open);
    }
    free(noted);
    if (rc == 0 && send_replace_has_stale(&p->found))
        rc = stale_plan_cover(&p->plan);
    if (rc == 0)
        send_replace_versions_warn(r);
    if (rc == 0 || p->plan.lacks_room)
        room_warn(r, p->plan.list.withdrawals_count + (rc == 0 ? p->plan.n : 0));
    return send_replace_exit(rc);
}
