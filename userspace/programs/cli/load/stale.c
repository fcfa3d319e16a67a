/*
 * stale.c - the requests of a plan (stale.h) about the cluster and its list of withdrawals.
 */
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/utf8.h"
#include "cli/load/stale_scan.h"

const char *stale_text(char ret[STALE_TEXT_BYTES], const sluice_v1_Withdrawal *w)
{
    char from[CLI_TIME_BYTES], to[CLI_TIME_BYTES];
    const int n =
        snprintf(ret, STALE_TEXT_BYTES, "the source \"%s\" in the records %ju-%ju to %ju-%ju",
                 w->source, (uintmax_t)w->first_epoch, (uintmax_t)w->first,
                 (uintmax_t)w->last_epoch, (uintmax_t)w->last);

    if (w->has_scope)
        snprintf(ret + n, STALE_TEXT_BYTES - (size_t)n, ", %s from %s to %s",
                 w->scope.symbol[0] != '\0' ? w->scope.symbol : "events",
                 cli_time(from, w->scope.from_ns), cli_time(to, w->scope.to_ns - 1));
    utf8_make_plain(ret);
    return ret;
}

int stale_room_check(struct stale_plan *p, size_t further)
{
    const unsigned used = p->list.withdrawals_count;

    if (used + p->n + further <= WITHDRAWN_MAX)
        return CLI_OK;
    p->lacks_room = further <= STALE_FEW_WITHDRAWALS;
    return cli_error(
        CLI_REFUSED,
        "the cluster has room for only %u more withdrawals, and this replacement needs more. "
        "`sluice withdraw list` shows those in use",
        WITHDRAWN_MAX - used);
}

static int on_read_point(void *point, const struct admin_response *r)
{
    return cli_decode(r, ADMIN_BODY_READ_POINT, sluice_v1_ReadPoint_fields, point);
}

int stale_begin(struct stale_plan *p, const uint8_t cluster[16])
{
    const struct admin_request barrier = { .which = ADMIN_READ_POINT, .read_point.barrier = true };
    const sluice_v1_WithdrawRequest list = { .kind = sluice_v1_WithdrawRequest_Kind_LIST,
                                             .while_running = true };
    sluice_v1_ReadPoint point = sluice_v1_ReadPoint_init_zero;
    sluice_v1_StatusResponse *status = cli_alloc(sizeof *status);
    int rc = cli_status(p->admin, status);

    if (rc == CLI_OK && memcmp(status->cluster_id.bytes, cluster, 16) != 0)
        rc =
            cli_error(CLI_USAGE,
                      "the admin interface belongs to another cluster than the address for events");
    rc = rc ?: withdraw_answer_in_turn(p->admin, &barrier, on_read_point, &point);
    rc = rc ?: withdraw_ask(p->admin, &list, &p->list);
    p->first = p->list.head.first_index;
    p->last = point.applied_index;
    free(status);
    return rc;
}

int stale_withdraw(struct stale_plan *p, bool is_dry_run)
{
    struct withdraw_answer *answer = cli_alloc(sizeof *answer);
    char text[STALE_TEXT_BYTES];
    int rc = CLI_OK;

    for (unsigned i = 0; rc == CLI_OK && i < p->n; i++) {
        const sluice_v1_WithdrawRequest r = { .kind = sluice_v1_WithdrawRequest_Kind_ADD,
                                              .has_withdrawal = true,
                                              .withdrawal = p->withdrawal[i],
                                              .while_running = true,
                                              .dry_run = is_dry_run };

        rc = withdraw_ask(p->admin, &r, answer);
        p->withdrawal[i].number = rc == CLI_OK ? answer->withdrawals[0].number : 0;
        if (rc == CLI_OK)
            cli_error(CLI_OK, "withdrawal %u %s %s%s",
                      answer->withdrawals[0].number + (is_dry_run ? i : 0),
                      is_dry_run ? "would hide" : "hides", stale_text(text, &r.withdrawal),
                      i < p->noted ? ", where these files were loaded with another reading" : "");
    }
    free(answer);
    return rc;
}

void stale_settle(const struct stale_plan *p)
{
    struct withdraw_answer *answer = cli_alloc(sizeof *answer);
    char ignored[CLI_ERROR_BYTES];
    int rc = CLI_OK;

    cli_kept_error = ignored;
    for (unsigned i = 0; rc == CLI_OK && i < p->n; i++) {
        const sluice_v1_WithdrawRequest r = { .kind = sluice_v1_WithdrawRequest_Kind_SETTLE,
                                              .withdrawal.number = p->withdrawal[i].number,
                                              .while_running = true };

        rc = withdraw_ask(p->admin, &r, answer);
    }
    cli_kept_error = NULL;
    free(answer);
}

int stale_id_is_visible(const struct stale_plan *p, const struct row_fields *row, bool *ret)
{
    struct admin_request r = { .which = ADMIN_GET, .get.id.size = (pb_size_t)row->id.n };
    struct admin_response response = { 0 };
    struct admin_client c;

    assert(row->id.n <= sizeof r.get.id.bytes);
    memcpy(r.get.source, row->source.at, row->source.n);
    memcpy(r.get.id.bytes, row->id.at, row->id.n);
    const int rc = cli_ask(&c, p->admin, &r) ?: cli_any_response_to(&c, &r, &response);

    *ret = response.code != ENOENT;
    admin_client_close(&c);
    return rc;
}
