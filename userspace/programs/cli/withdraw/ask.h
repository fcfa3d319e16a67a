/*
 * ask.h - asks a node to add, undo or list withdrawals.
 *
 * Memory:  an answer has about 360 KiB.
 */
#ifndef SLUICE_CLI_WITHDRAW_ASK_H
#define SLUICE_CLI_WITHDRAW_ASK_H

#include "cli/common/cli.h"
#include "store/withdrawal_message.h"

struct withdraw_answer {
    sluice_v1_WithdrawResponse head;
    pb_size_t withdrawals_count;
    sluice_v1_Withdrawal withdrawals[WITHDRAWN_MAX];
};

/* As cli_answer(), but repeats the request for up to 30 seconds while the node refuses it because
 * of other requests, such as those of parallel replacements. */
int withdraw_answer_in_turn(const struct cli_options *o, const struct admin_request *r,
                            cli_take take, void *arg);
/* Returns an exit code. An ADD with a scope is sent as ADD_NARROW.
 * With while_running, an ADD or a LIST waits for its turn. */
int withdraw_ask(const struct cli_options *o, const sluice_v1_WithdrawRequest *request,
                 struct withdraw_answer *ret);

#endif
