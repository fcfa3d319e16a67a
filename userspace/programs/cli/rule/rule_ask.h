/*
 * rule_ask.h - asks the daemon about rules and dead letters, until the answer is complete.
 */
#ifndef SLUICE_CLI_RULE_ASK_H
#define SLUICE_CLI_RULE_ASK_H

#include "cli/common/cli.h"
#include "deliver/report/rule_report.h"

/* With a limit, it asks until it has so many steps. Prints the daemon's note on stderr. Returns
 * CLI_OK, or an exit code after an error message on stderr. */
int rule_ask(const struct cli_options *o, const sluice_v1_RuleRequest *request,
             struct rule_answers *answers);

/* Calls each() for every rule, in the order in which they were made. Returns as rule_ask(). */
int rule_each(const struct cli_options *o, int (*each)(void *arg, const sluice_v1_RuleListed *rule),
              void *arg);

#endif
