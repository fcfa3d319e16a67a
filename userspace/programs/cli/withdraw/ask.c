/*
 * ask.c - see ask.h.
 */
#include "cli/withdraw/ask.h"

#include <errno.h>
#include <pb_decode.h>
#include <sys/param.h>

#include "base/clock.h"

#define TURN_NS_MAX  (30 * NS_PER_S)
#define PAUSE_NS_MAX (200 * NS_PER_MS)

/* Returns an exit code, or with may_repeat -EAGAIN if the node is busy. */
static int ask_once(const struct cli_options *o, const struct admin_request *r, cli_take take,
                    void *arg, bool may_repeat)
{
    struct admin_response response = { .done = false };
    struct admin_client c;
    int rc = cli_ask(&c, o, r) ?: cli_any_response_to(&c, r, &response);

    if (rc == CLI_OK && may_repeat && (response.code == EAGAIN || response.code == EBUSY))
        rc = -EAGAIN;
    else if (rc == CLI_OK && (response.code != 0 || response.error[0] != '\0'))
        rc = cli_error(response.code == ENOENT ? CLI_NEGATIVE : CLI_REFUSED, "%s",
                       response.error[0] != '\0' ? response.error : strerror((int)response.code));
    rc = rc ?: take(arg, &response);
    admin_client_close(&c);
    return rc;
}

int withdraw_answer_in_turn(const struct cli_options *o, const struct admin_request *r,
                            cli_take take, void *arg)
{
    const uint64_t until_ns = clock_monotonic_ns() + TURN_NS_MAX;

    for (uint64_t pause_ns = 5 * NS_PER_MS;; pause_ns = MIN(2 * pause_ns, PAUSE_NS_MAX)) {
        const int rc = ask_once(o, r, take, arg, clock_monotonic_ns() < until_ns);

        if (rc != -EAGAIN)
            return rc;
        /* The clock's low digits give rivals different pauses. */
        const struct timespec pause = clock_timespec(pause_ns / 997 * (clock_monotonic_ns() % 997));

        nanosleep(&pause, NULL);
    }
}

static bool take_withdrawal(pb_istream_t *in, const pb_field_t *field, void **arg)
{
    struct withdraw_answer *a = *arg;

    if (a->withdrawals_count == WITHDRAWN_MAX)
        return false;
    return pb_decode(in, sluice_v1_Withdrawal_fields, &a->withdrawals[a->withdrawals_count++]);
}

static int take_answer(void *arg, const struct admin_response *r)
{
    struct withdraw_answer *a = arg;
    int rc;

    a->withdrawals_count = 0;
    a->head.withdrawals = (pb_callback_t){ .funcs.decode = take_withdrawal, .arg = a };
    rc = cli_decode(r, ADMIN_BODY_WITHDRAW, sluice_v1_WithdrawResponse_fields, &a->head);
    if (rc == CLI_OK && a->head.lacks_region)
        cli_error(CLI_OK, "warning: the other region has not confirmed this change of the "
                          "withdrawals, so a failover may lose it. Consumers that undo its events "
                          "wait for that region");
    return rc;
}

int withdraw_ask(const struct cli_options *o, const sluice_v1_WithdrawRequest *request,
                 struct withdraw_answer *ret)
{
    struct admin_request r = { .which = ADMIN_WITHDRAW, .withdraw = *request };

    r.withdraw.has_withdrawal = true;
    if (request->kind == sluice_v1_WithdrawRequest_Kind_ADD && request->withdrawal.has_scope)
        r.withdraw.kind = sluice_v1_WithdrawRequest_Kind_ADD_NARROW;
    /* An undo is not repeated, because an older node may reuse its number. Without while_running,
     * EBUSY can mean that the source is still sending. */
    if (request->kind == sluice_v1_WithdrawRequest_Kind_UNDO || !request->while_running)
        return cli_answers(o, &r, take_answer, ret);
    return withdraw_answer_in_turn(o, &r, take_answer, ret);
}
