/*
 * send_replace.c - the steps of `sluice send --replace`: compare, withdraw, send and verify
 * (docs/design/loads.md). Each step but the second reads the files from their beginning.
 */
#include "cli/send/send_replace.h"

#include <stdlib.h>
#include <sys/param.h>

#define UNCHANGED "nothing was changed"
#define UNFINISHED                                                                                 \
    "the replacement is incomplete, and rows may be missing: fix any error above, and run the "    \
    "command again"

const char *send_replace_obstacle(const struct send_options *o)
{
    if (o->from == SEND_FROM_GENERATOR || send_files_have_pipe(o))
        return "needs regular files: save the input to a file, and send that with these options";
    if (o->udp)
        return "is for TCP";
    return o->now || o->allow_missing_ids ? "needs rows with their own times and reproducible ids"
                                          : NULL;
}

void send_replace_close(struct send_replace *p)
{
    if (p == NULL)
        return;
    send_replace_compare_fini(p);
    row_list_fini(&p->list);
    leftovers_fini(&p->earlier);
    free(p);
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
    int rc = send_replace_list(r) ?: send_replace_compare(r);

    if (rc != 0)
        return send_error(rc, UNCHANGED);
    strcpy(p->socket, r->compare->check.known.admin_socket);
    p->missing = p->rows.contents.n - p->found.shown;
    send_replace_earlier_find(r);
    rc = send_replace_plan(r);
    if (rc == 0 && p->plan.n > 0)
        rc = suffix_make(suffix, p->plan.last, p->found.id_bytes_max);
    if (rc == 0 && p->plan.n > 0 && !send_tcp_has_history(r->tcp))
        rc = send_error(SEND_SOME_REFUSED,
                        "hidden rows could not be sent again, because the connection for events "
                        "may not load history: use an admin's certificate");
    if (rc != 0 || send_is_interrupted())
        return send_error(rc ?: SEND_INTERRUPTED, UNCHANGED);
    rc = send_replace_exit(stale_withdraw(&p->plan, r->options->only_plans));
    if (rc == 0 && r->options->only_plans)
        send_replace_leftovers_warn(r, p->plan.events);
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
            rc = send_replace_exit(stale_id_is_visible(&p->plan, f, &is_taken));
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
    const int rc = send_replace_pass_begin(r) ?: send_run_all(r);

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
    int rc = p->checks_ids ? send_replace_admin_begin(r) : 0;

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
    rc = rc ?: send_replace_compare(r);
    if (rc == 0 && (p->found.events != p->found.shown + p->plan.spared ||
                    p->found.shown + t.twins < p->rows.contents.n)) /* L1 */
        rc = send_error(SEND_SOME_REFUSED,
                        "the files or the stored events have changed during this run");
    if (rc != 0)
        return send_error(rc, UNFINISHED);
    stale_settle(&p->plan);
    send_replace_leftovers_warn(r, 0);
    send_compare_other_sources(r, &p->rows.cover, p->rows.contents.n - p->found.shown);
    return 0;
}

void send_replace_print(const struct send_run *r)
{
    const struct send_replace *p = r->replace;

    if (r->options->json_summary && p->leftovers > 0)
        printf("\"leftovers\":%ju,", (uintmax_t)p->leftovers);
    if (r->options->json_summary && p->withdrawals_used > 0)
        printf("\"withdrawals_left\":%u,", WITHDRAWN_MAX - p->withdrawals_used);
    if (r->options->json_summary)
        printf("\"rows\":%zu,\"missing\":%ju,\"stale\":%ju,\"withdrawals\":%u", p->rows.contents.n,
               (uintmax_t)p->missing, (uintmax_t)p->plan.events, p->plan.n);
    else
        printf("missing     %ju (of the %zu rows of the files)\nstale       %ju (stored events "
               "that the files lack)\nwithdrawals %u%s\n",
               (uintmax_t)p->missing, p->rows.contents.n, (uintmax_t)p->plan.events, p->plan.n,
               r->options->only_plans ? " (dry run: " UNCHANGED ")" : "");
}
