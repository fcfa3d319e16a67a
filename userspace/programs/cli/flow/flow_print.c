/*
 * flow_print.c - writes what `sluice flow test` shows.
 *
 * The JSON is put together here, because a JSON library would round the numbers in the data.
 */
#include "cli/flow/flow_print.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/text.h"
#include "deliver/flow/language/data.h"

static const struct {
    const char *word, *data_name;
} kinds[] = {
    [ASL_STEP_ENTERED] = { "entered", "input" }, [ASL_STEP_CALLED] = { "called", "payload" },
    [ASL_STEP_FAILED] = { "failed", NULL },      [ASL_STEP_WAITING] = { "waiting", NULL },
    [ASL_STEP_EXITED] = { "exited", "output" },  [ASL_STEP_CANCELED] = { "canceled", NULL },
};

static void string_print(const char *name, struct asl_text plain)
{
    struct buffer json = { 0 };

    buffer_put_json(&json, plain.at, plain.bytes);
    printf(",\"%s\":%s", name, buffer_text(&json));
    buffer_fini(&json);
}

static void error_print(const struct flow_printer *p, struct asl_text error, struct asl_text cause)
{
    if (p->json) {
        string_print("error", error);
        string_print("cause", cause);
        return;
    }
    text_plain_print(stdout, error.at, error.bytes);
    fputs(cause.bytes > 0 ? ": " : "", stdout);
    text_plain_print(stdout, cause.at, cause.bytes);
}

static void step_json_print(struct flow_printer *p, const struct asl_step *s)
{
    printf("%s\n{\"step\":\"%s\",\"atMs\":%" PRIu64, p->steps > 0 ? "," : "{\"steps\":[",
           kinds[s->kind].word, (uint64_t)((s->now_ns - p->begun_ns) / NS_PER_MS));
    string_print("state", asl_text_of(s->state));
    printf(",\"type\":\"%s\",\"depth\":%u,\"index\":%u,\"attempt\":%u", s->type, s->depth, s->index,
           s->attempt);
    if (kinds[s->kind].data_name != NULL)
        printf(",\"%s\":%.*s", kinds[s->kind].data_name, (int)s->data.bytes, s->data.at);
    if (s->kind == ASL_STEP_FAILED)
        error_print(p, s->error, s->cause);
    if (s->kind == ASL_STEP_WAITING)
        printf(",\"waitMs\":%" PRIu64, (uint64_t)(s->wait_ns / NS_PER_MS));
    putchar('}');
}

static void step_line_print(struct flow_printer *p, const struct asl_step *s)
{
    printf("%8.3f  %*s", (double)(s->now_ns - p->begun_ns) / 1e9, 2 * (int)s->depth, "");
    if (s->depth > 0)
        printf("[%u] ", s->index);
    printf("%s %s", s->state, kinds[s->kind].word);
    if (s->kind == ASL_STEP_CALLED || (s->kind == ASL_STEP_FAILED && s->attempt > 1))
        printf(", attempt %u", s->attempt);
    if (s->kind == ASL_STEP_WAITING)
        printf(" for %g s", (double)s->wait_ns / 1e9);
    else if (s->kind != ASL_STEP_CANCELED)
        fputs(": ", stdout);
    if (s->kind == ASL_STEP_FAILED)
        error_print(p, s->error, s->cause);
    text_plain_print(stdout, s->data.at, s->data.bytes);
    putchar('\n');
}

void flow_print_step(struct flow_printer *p, const struct asl_step *step)
{
    (p->json ? step_json_print : step_line_print)(p, step);
    p->steps++;
}

void flow_print_end(struct flow_printer *p, const struct asl_outcome *o, uint64_t now_ns)
{
    if (p->json) {
        printf("%s],\n\"status\":\"%s\",\"durationMs\":%" PRIu64,
               p->steps > 0 ? "" : "{\"steps\":[", o->succeeded ? "succeeded" : "failed",
               (uint64_t)((now_ns - p->begun_ns) / NS_PER_MS));
        if (o->succeeded)
            printf(",\"output\":%.*s", (int)o->output.bytes, o->output.at);
        else
            string_print("state", asl_text_of(o->state));
    } else if (o->succeeded) {
        fputs("The execution has succeeded: ", stdout);
        text_plain_print(stdout, o->output.at, o->output.bytes);
    } else {
        printf("The execution has failed%s%s: ", o->state[0] != '\0' ? " in " : "", o->state);
    }
    if (!o->succeeded)
        error_print(p, o->error, o->cause);
    puts(p->json ? "}" : "");
}
