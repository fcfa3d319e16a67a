/*
 * ask.c - see ask.h.
 */
#include "cli/withdraw/ask.h"

#include <pb_decode.h>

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

    a->withdrawals_count = 0;
    a->head.withdrawals = (pb_callback_t){ .funcs.decode = take_withdrawal, .arg = a };
    return cli_decode(r, ADMIN_BODY_WITHDRAW, sluice_v1_WithdrawResponse_fields, &a->head);
}

int withdraw_ask(const struct cli_options *o, const sluice_v1_WithdrawRequest *request,
                 struct withdraw_answer *ret)
{
    struct admin_request r = { .which = ADMIN_WITHDRAW, .withdraw = *request };

    r.withdraw.has_withdrawal = r.withdraw.knows_scopes = true;
    if (request->kind == sluice_v1_WithdrawRequest_Kind_ADD && request->withdrawal.has_scope)
        r.withdraw.kind = sluice_v1_WithdrawRequest_Kind_ADD_NARROW;
    return cli_answers(o, &r, take_answer, ret);
}
