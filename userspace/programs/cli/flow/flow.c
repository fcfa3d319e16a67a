/*
 * flow.c - `sluice flow`: checks a state machine, or runs it on one event. Needs no daemon.
 *
 * It drives the same interpreter as a node, and calls functions through the same code.
 */
#include <stdlib.h>
#include <sys/random.h>

#include "base/clock.h"
#include "base/hex.h"
#include "base/text.h"
#include "cli/common/cli.h"
#include "cli/common/subcommand.h"
#include "cli/flow/flow_print.h"
#include "cli/flow/mock.h"
#include "deliver/flow/calls.h"
#include "deliver/flow/flow_spec.h"
#include "deliver/flow/language/data.h"

static const char about[] = "sluice flow SUBCOMMAND [options]\n"
                            "\n"
                            "Validates and tests state machines in the Amazon States Language\n"
                            "(docs/reference/states-language.md). Needs no node.\n";

static const char examples[] =
    "Examples:\n"
    "  sluice flow check state-machine.json\n"
    "\n"
    "Exit codes: 0 ok, 1 the execution failed, 2 usage, or a file is invalid.\n";

struct flow_options {
    struct cli_options common;
    const char *event, *mock, *test_case, *lambda, *config;
    bool skip_waits;
};

#define FLAG_STRUCT struct flow_options
static const struct flag flags[] = {
    { "event", "FILE", FLAG_TEXT(event), "the input of the execution, as JSON" },
    { "mock", "FILE", FLAG_TEXT(mock), "mock responses, in the format of Step Functions Local" },
    { "case", "NAME", FLAG_TEXT(test_case), "the test case in that file: CASE or MACHINE#CASE" },
    { "lambda", "URL", FLAG_TEXT(lambda),
      "call all functions at this URL, with Lambda's Invoke API" },
    { "config", "FILE", FLAG_TEXT(config), "call the functions of this sluiced.yaml" },
    { "skip-waits", NULL, FLAG_BOOL(skip_waits),
      "do not wait in Wait states or before retries (the default\n"
      "without real functions)" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "flow",
    .about = about,
    .flags = { flags, CLI_LOCAL_FLAGS },
    .more = examples,
    .arguments = true,
};

struct trial {
    const struct flow_options *o;
    struct text_file definition, event;
    struct asl_machine *machine;
    struct mock mock;
    struct config config;
    struct calls *calls; /* NULL: there are no real functions */
    struct call_origin origin;
    struct flow_printer printer;
    uint32_t open_calls;
    bool answered; /* since the execution last ran */
    int rc;        /* of the mock file */
};

static int refuse(const struct text_file *t, const struct text_fault *f)
{
    return cli_error(CLI_USAGE, "%s:%u:%u: %s", t->name, f->line, f->column, f->sentence);
}

/* --- check ------------------------------------------------------------------------------------ */

static int check(struct trial *t)
{
    const struct asl_late_wait late =
        asl_machine_late_wait(t->machine, FLOW_TIMEOUT_S, clock_unix_ns());
    const struct asl_task *task;
    struct text_fault f;
    json_t *tasks;

    if (late.state != NULL) {
        text_fault(&f, t->definition.data, late.at,
                   "%sstate \"%s\": the wait ends after %jd seconds at the earliest, but an "
                   "execution must end within %jd, so %s with States.Timeout",
                   late.is_fatal ? "" : "warning: ", late.state, (intmax_t)late.end_s,
                   (intmax_t)late.limit_s,
                   late.is_fatal ? "none can succeed, and one that waits fails"
                                 : "one that waits there fails");
        (void)refuse(&t->definition, &f);
        if (late.is_fatal)
            return CLI_USAGE;
    }
    tasks = t->o->common.json ? json_array() : NULL;
    if (tasks == NULL)
        printf("%s: good%s\n", t->definition.name, late.state != NULL ? ", with a warning" : "");
    for (size_t i = 0; (task = asl_machine_task(t->machine, i)) != NULL; i++) {
        const char *name = calls_task_name(task) ?: "a function whose name it computes";

        if (tasks != NULL) {
            json_array_append_new(tasks,
                                  json_pack("{s:s, s:s, s:s*}", "state", task->state, "resource",
                                            task->resource, "function", task->function));
            continue;
        }
        printf("  %s calls ", task->state);
        text_plain_print(stdout, name, strlen(name));
        puts(task->kind == ASL_OTHER ? ", which the rule must map to a target" : "");
    }
    return tasks != NULL
               ? cli_print_json(json_pack("{s:b, s:o, s:s*}", "good", 1, "tasks", tasks, "warning",
                                          late.state != NULL ? f.sentence : NULL),
                                CLI_OK)
               : cli_finish(CLI_OK);
}

/* --- test ------------------------------------------------------------------------------------- */

static void on_call(void *context, struct asl_call *call)
{
    struct trial *t = context;

    if (mock_has(&t->mock, call->task->state)) {
        t->rc = t->rc ?: mock_answer(&t->mock, call);
    } else if (t->calls != NULL) {
        t->open_calls++;
        calls_begin(t->calls, call, &t->origin);
    } else if (t->rc == CLI_OK) {
        t->rc = cli_error(CLI_USAGE,
                          "nothing answers the state %s: add it to a test case of "
                          "--mock, or give --lambda or --config",
                          call->task->state);
    }
}

static void on_cancel(void *context, struct asl_call *call)
{
    struct trial *t = context;

    if (t->calls != NULL && !mock_has(&t->mock, call->task->state)) {
        t->open_calls--;
        calls_cancel(t->calls, call);
    }
}

static void on_answer(void *context, const char *failure)
{
    struct trial *t = context;

    t->open_calls--;
    t->answered = true;
}

static void on_step(void *context, const struct asl_step *step)
{
    flow_print_step(&((struct trial *)context)->printer, step);
}

/* --lambda stands for a configuration that has this one address, and allows it. */
static int functions_open(struct trial *t)
{
    const struct flow_options *o = t->o;
    struct calls_config calls = { .rules = &t->config.rules,
                                  .rule = "test",
                                  .on_answer = on_answer };
    char error[CONFIG_ERROR_BYTES];
    struct buffer yaml = { 0 };
    int e;

    if (o->lambda != NULL) {
        const char *host =
            strstr(o->lambda, "//") != NULL ? strstr(o->lambda, "//") + 2 : o->lambda;

        buffer_put_text(&yaml, "rules: {insecure: true, hosts: [");
        buffer_put_json(&yaml, host, strcspn(host, "/?"));
        buffer_put_text(&yaml, "], functions: {\"*\": {lambda: ");
        buffer_put_json(&yaml, o->lambda, strlen(o->lambda));
        buffer_put_text(&yaml, "}}}");
        e = config_parse("--lambda", buffer_text(&yaml), yaml.bytes, &t->config, error);
        buffer_fini(&yaml);
    } else {
        e = config_load(o->config, &t->config, error);
    }
    if (e < 0)
        return cli_error(CLI_USAGE, "%s", error);
    e = calls_open(&t->calls, &calls);
    return e < 0 ? cli_error(CLI_REFUSED, "functions cannot be called: %s", strerror(-e)) : CLI_OK;
}

static int tasks_check(const struct trial *t)
{
    char error[TARGET_ERROR_BYTES];
    const struct asl_task *task;
    struct text_fault f;

    for (size_t i = 0; t->calls && (task = asl_machine_task(t->machine, i)) != NULL; i++) {
        if (calls_task_name(task) != NULL && !mock_has(&t->mock, task->state) &&
            calls_check_task(&t->config.rules, task, error) < 0) {
            text_fault(&f, t->definition.data, task->at, "state \"%s\": %s", task->state, error);
            return refuse(&t->definition, &f);
        }
    }
    return CLI_OK;
}

/* Returns the execution's time at which it is to run again. */
static uint64_t wait_until(struct trial *t, uint64_t now_ns, uint64_t due_ns)
{
    uint64_t begun_ns = clock_monotonic_ns();

    if (t->open_calls == 0 && (t->calls == NULL || t->o->skip_waits) && !t->answered)
        return due_ns;
    fflush(stdout);
    if (!t->answered)
        calls_wait(t->calls, begun_ns + (due_ns - now_ns));
    return now_ns + (clock_monotonic_ns() - begun_ns);
}

static int execute(struct trial *t)
{
    static const struct asl_host host = { on_call, on_cancel, on_step };
    uint64_t now_ns = clock_unix_ns(), due_ns;
    char name[2 * sizeof t->origin.key + 1];
    struct asl_execution *x;

    /* A new key each time, or a function that remembers keys would work only once. */
    t->origin.context = t;
    t->printer = (struct flow_printer){ .json = t->o->common.json, .begun_ns = now_ns };
    if (getrandom(&t->origin.key, sizeof t->origin.key, 0) < 0 ||
        asl_start(&x, t->machine,
                  &(struct asl_start){ .host = &host,
                                       .context = t,
                                       .input = { t->event.data, t->event.bytes },
                                       .machine_name = "test",
                                       .name = hex_put(name, &t->origin.key, sizeof t->origin.key),
                                       .now_ns = now_ns,
                                       .timeout_ns = FLOW_TIMEOUT_S * NS_PER_S }) < 0)
        return cli_error(CLI_REFUSED, "the execution cannot start: %s", strerror(errno));
    while ((due_ns = asl_run(x, t->origin.now_ns = now_ns)) != ASL_ENDED && t->rc == CLI_OK) {
        now_ns = wait_until(t, now_ns, due_ns);
        t->answered = false;
    }
    if (t->rc == CLI_OK) {
        flow_print_end(&t->printer, asl_outcome(x), now_ns);
        t->rc = asl_outcome(x)->succeeded ? CLI_OK : CLI_NEGATIVE;
    }
    asl_free(x);
    return cli_finish(t->rc);
}

static int test(struct trial *t)
{
    const struct flow_options *o = t->o;
    int rc;

    if (o->event == NULL)
        return cli_usage("--event FILE is missing");
    if (o->lambda != NULL && o->config != NULL)
        return cli_usage("--lambda and --config exclude each other");
    if (o->test_case != NULL && o->mock == NULL)
        return cli_usage("--case needs --mock FILE");
    rc = text_file_read(&t->event, o->event, JSON_TREE_BYTES_MAX, CLI_USAGE);
    if (rc == CLI_OK && o->mock != NULL)
        rc = mock_read(&t->mock, o->mock, o->test_case, t->machine);
    if (rc == CLI_OK && (o->lambda != NULL || o->config != NULL))
        rc = functions_open(t);
    if (rc == CLI_OK)
        rc = tasks_check(t);
    return rc == CLI_OK ? execute(t) : rc;
}

static const struct flow_command {
    struct subcommand is;
    int (*run)(struct trial *t);
} commands[] = {
    { { .name = "check",
        .usage = "FILE",
        .args = { 1, 1, "the file of a state machine" },
        .summary = "validates a state machine",
        .about = "Checks that Sluice can run the state machine in FILE, and lists what it calls.\n"
                 "Runs nothing. FILE may be - for standard input.\n",
        .examples = "  sluice flow check state-machine.json\n",
        .exits = "0 valid, 2 usage, or the file is invalid" },
      check },
    { { .name = "test",
        .usage = "FILE --event FILE",
        .args = { 1, 1, "the file of a state machine" },
        .summary = "runs a state machine on one event",
        .about = "Runs a state machine once, and prints each step. A task gets a mock response\n"
                 "if the test case covers its state. Otherwise the task calls the real function,\n"
                 "with all its side effects. One of the files may be - for standard input.\n",
        .options = "event|mock|case|lambda|config|skip-waits",
        .examples = "  sluice flow test state-machine.json --event event.json --mock mocks.json "
                    "--case Happy\n"
                    "  sluice flow test state-machine.json --event event.json --lambda "
                    "http://localhost:9001\n",
        .exits = "0 the execution succeeded, 1 it failed, 2 usage, or a file is\n"
                 "invalid, 4 the execution cannot start" },
      test },
};

int flow_main(int argc, char **argv)
{
    const struct flow_command *c;
    struct text_fault fault = { .sentence = "there is not enough memory" };
    struct flow_options o = { 0 };
    struct trial t = { .o = &o };
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);
    if (c == NULL)
        return rc;
    rc = text_file_read(&t.definition, o.common.words.arg[0], FLOW_DEFINITION_BYTES_MAX, CLI_USAGE);
    if (rc == CLI_OK && asl_compile(&t.machine, t.definition.data, t.definition.bytes, &fault) < 0)
        rc = refuse(&t.definition, &fault);
    if (rc == CLI_OK)
        rc = c->run(&t);
    calls_close(t.calls);
    config_fini(&t.config);
    mock_fini(&t.mock);
    asl_machine_free(t.machine);
    free(t.definition.data);
    free(t.event.data);
    return rc;
}
