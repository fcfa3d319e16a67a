/*
 * rule_ask.c - see rule_ask.h.
 */
#include "cli/rule/rule_ask.h"

#include <errno.h>
#include <string.h>

static int take_response(void *answers, const struct admin_response *r)
{
    const int rc = r->which == ADMIN_BODY_RULE ? rule_response_read(answers, r->body, r->body_bytes)
                                               : -EBADMSG;

    return rc < 0 ? cli_unreadable() : rc;
}

int rule_ask(const struct cli_options *o, const sluice_v1_RuleRequest *request,
             struct rule_answers *a)
{
    struct admin_request q = { .which = ADMIN_RULE, .rule = *request };
    char note[sizeof a->answer.note] = "";
    int rc = CLI_OK;

    a->answer = (sluice_v1_RuleAnswer)sluice_v1_RuleAnswer_init_zero;
    a->steps = 0;
    do {
        q.rule.limit = request->limit != 0 ? request->limit - a->steps : 0;
        a->answer.has_next = false;
        rc = cli_answer(o, &q, take_response, a);
        q.rule.has_after = true;
        q.rule.after = a->answer.next;
        if (a->answer.note[0] != '\0')
            memcpy(note, a->answer.note, sizeof note);
    } while (rc == CLI_OK && a->answer.has_next &&
             (request->limit == 0 || a->steps < request->limit));
    return note[0] != '\0' ? cli_error(rc, "%s", note) : rc;
}

/* A reader gets the rules without their definitions. */
static int take_whole(void *arg, const sluice_v1_RuleListed *rule)
{
    const struct rule_answers *to = arg;

    return rule->definition[0] != '\0'
               ? to->rule(to->arg, rule)
               : cli_error(CLI_REFUSED, "only admins may read the definition of a rule");
}

int rule_each(const struct cli_options *o, int (*each)(void *arg, const sluice_v1_RuleListed *rule),
              void *arg)
{
    const sluice_v1_RuleRequest request = { .kind = sluice_v1_RuleRequest_Kind_LIST };
    struct rule_answers to = { .arg = arg, .rule = each };
    struct rule_answers answers = { .arg = &to, .rule = take_whole };

    return rule_ask(o, &request, &answers);
}
