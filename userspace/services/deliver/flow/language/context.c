/*
 * context.c - writes the context object, which paths reach with $$.
 */
#include "base/text.h"
#include "deliver/flow/language/execution.h"

static void name_put(struct buffer *out, const char *name)
{
    asl_comma_put(out);
    buffer_put(out, "\"", 1);
    buffer_put_text(out, name);
    buffer_put(out, "\":", 2);
}

static void string_put(struct buffer *out, const char *name, const char *text)
{
    name_put(out, name);
    asl_string_put(out, asl_text_of(text));
}

/* With milliseconds, as AWS writes it. */
static void time_put(struct buffer *out, const char *name, uint64_t ns)
{
    char text[TEXT_TIME_BYTES_MAX];

    text_time_put(text, ns);
    memcpy(text + sizeof "2026-01-01T00:00:00.000" - 1, "Z", 2);
    string_put(out, name, text);
}

static void arn_put(struct buffer *out, const struct asl_execution *x, bool of_execution)
{
    struct buffer arn = { 0 };

    buffer_print(&arn, "arn:aws:states:%s:%s:%s:%s%s%s", x->region, x->account,
                 of_execution ? "execution" : "stateMachine", x->machine_name,
                 of_execution ? ":" : "", of_execution ? x->name : "");
    string_put(out, "Id", buffer_text(&arn));
    out->failed |= arn.failed;
    buffer_fini(&arn);
}

static bool member_begins(struct buffer *out, struct asl_text wanted, const char *name)
{
    if (wanted.at != NULL &&
        !asl_same((struct asl_text){ wanted.at + 1, wanted.bytes - 2 }, asl_text_of(name)))
        return false;
    name_put(out, name);
    buffer_put(out, "{", 1);
    return true;
}

void asl_context_put(struct asl_eval *e, struct asl_text quoted_name, struct buffer *out)
{
    static_assert(offsetof(struct asl_turn, e) == 0, "the turn is found from it");
    const struct asl_turn *t = (const struct asl_turn *)e;
    const struct asl_execution *x = t->x;

    buffer_put(out, "{", 1);
    if (member_begins(out, quoted_name, "Execution")) {
        arn_put(out, x, true);
        name_put(out, "Input");
        asl_put(out, asl_value_text(x->input));
        time_put(out, "StartTime", x->started_ns);
        string_put(out, "Name", x->name);
        buffer_put_text(out, ",\"RoleArn\":\"\",\"RedriveCount\":0}");
    }
    if (member_begins(out, quoted_name, "StateMachine")) {
        arn_put(out, x, false);
        string_put(out, "Name", x->machine_name);
        buffer_put(out, "}", 1);
    }
    if (member_begins(out, quoted_name, "State")) {
        string_put(out, "Name", t->b->state->name);
        time_put(out, "EnteredTime", t->b->entered_ns);
        if (t->b->state->type == ASL_TASK || t->b->state->scopes > 0)
            buffer_print(out, ",\"RetryCount\":%u", t->b->attempt - 1);
        buffer_put(out, "}", 1);
    }
    if (t->item.at != NULL && member_begins(out, quoted_name, "Map")) {
        buffer_print(out, "\"Item\":{\"Index\":%u,\"Value\":", t->b->fork->started);
        asl_put(out, t->item);
        buffer_put(out, "}}", 2);
    }
    buffer_put(out, "}", 1);
}
