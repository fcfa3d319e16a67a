/*
 * rule_states.c - prints the steps that an execution took through its states, for `sluice rule
 * trace`.
 *
 * Functions and producers have written the texts, and the node may have cut them anywhere.
 */
#include <inttypes.h>
#include <string.h>

#include "base/text.h"
#include "cli/rule/rule.h"
#include "deliver/flow/history.h"

#define KIND(name) sluice_v1_RuleFlowStep_Kind_##name

static void print_plain(const char *before, const char *text)
{
    fputs(text[0] != '\0' ? before : "", stdout);
    text_plain_print(stdout, text, strlen(text));
}

static void print_step(void *arg, const sluice_v1_RuleFlowStep *s)
{
    const int *indent = arg;

    printf("%*s%8.3f s  %*s", *indent, "", (double)s->after_us / 1e6, 2 * (int)(s->depth % 32), "");
    if (s->depth > 0)
        printf("[%" PRIu32 "] ", s->index);
    print_plain("", s->state);
    printf(": %s", flow_step_name(s));
    if (s->kind == KIND(CALLED) || s->kind == KIND(FAILED))
        printf(", attempt %" PRIu32, s->attempt);
    if (s->kind == KIND(WAITING))
        printf(" for %.3f s", (double)s->wait_ms / 1e3);
    print_plain(": ", s->error);
    print_plain(": ", s->cause);
    if (s->data_bytes > 0)
        printf("; %s", flow_step_data_name(s));
    print_plain(" ", s->repeats ? "as above" : s->data);
    if (s->data_bytes > strlen(s->data))
        printf(" ... (%" PRIu32 " bytes)", s->data_bytes);
    putchar('\n');
}

int rule_states_print(const sluice_v1_RuleHistory *h, int indent)
{
    if (history_read(h, print_step, &indent) < 0)
        return cli_unreadable();
    if (h->left_out > 0)
        printf("%*s%" PRIu32 " further steps are not kept\n", indent, "", h->left_out);
    return CLI_OK;
}
