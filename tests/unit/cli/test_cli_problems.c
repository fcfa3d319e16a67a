/*
 * test_cli_problems.c - goes through all codes of problems. A made-up daemon lists one at a time,
 * and the exit codes, the metric and the alert must be those that docs/problems.md promises.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "serve/health/metrics.h"
#include "serve/problem.h"
#include "tests/lib/cli_rig.h"
#include "tests/lib/skip.h"

static char page[65536];

struct promised {
    const char *code;
    char severity[16];
    bool is_note; /* for `sluice cluster status` */
};

static struct promised read_promise(const char *code)
{
    const char *notes = strstr(page, "These warnings are only `notes`"), *row;
    struct promised p = { .code = code };
    char text[64];

    snprintf(text, sizeof text, "\n| `%s` | ", code);
    row = strstr(page, text);
    if (row == NULL || notes == NULL) {
        fail_msg("docs/problems.md lacks the code %s, or its list of notes", code);
        return p;
    }
    assert_int_equal(sscanf(row + strlen(text), "%15s", p.severity), 1);
    snprintf(text, sizeof text, "`%s`", code);
    p.is_note =
        strcmp(p.severity, "info") == 0 || strstr(notes, text) < strstr(notes, "\n## Codes");
    return p;
}

static void expect_exit(struct fixture *x, const char *command, const char *code, int wanted)
{
    if (sluice(x, "%s", command) != wanted)
        fail_msg("with %s, sluice %s exits with %d: %s", code, command, got.code, got.text);
}

/* Checks that only this code's series is 1, and gives that series to promtool as its input. */
static void put_series(FILE *tests, const sluice_v1_ProblemList *list, const struct promised *p)
{
    static struct http_answers answers;
    static struct metrics_of m = { .http_answers = &answers };
    char *text = NULL, *rest, wanted[128];
    unsigned zeros = 0, ones = 0;
    size_t bytes;
    FILE *out = open_memstream(&text, &bytes);

    m.problems = list;
    metrics_write(out, &m, false);
    assert_int_equal(fclose(out), 0);
    snprintf(wanted, sizeof wanted, "sluice_problem{code=\"%s\",severity=\"%s\"} 1", p->code,
             p->severity);
    for (char *line = strtok_r(text, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        ones += strcmp(line, wanted) == 0;
        zeros += strstr(line, "sluice_problem{") == line && strstr(line, "} 0") != NULL;
    }
    free(text);
    assert_int_equal(ones, 1);
    assert_int_equal(zeros, PROBLEM_KINDS - 1);
    fprintf(tests, "- interval: 1m\n  input_series: [{ series: '%.*s', values: 1x15 0 }]\n",
            (int)strlen(wanted) - 2, wanted);
}

static void put_alerts(FILE *tests, const struct promised *p)
{
    const bool is_critical = strcmp(p->severity, "critical") == 0;

    fprintf(tests,
            "  promql_expr_test:\n  - { expr: ALERTS, eval_time: 16m }\n"
            "  - expr: ALERTS\n    eval_time: %dm\n",
            is_critical ? 1 : 15);
    if (strcmp(p->severity, "info") != 0)
        fprintf(tests,
                "    exp_samples: [{ value: 1, labels: 'ALERTS{alertname=\"%s\", "
                "alertstate=\"firing\", code=\"%s\", severity=\"%s\"}' }]\n",
                is_critical ? "SluiceCriticalProblem" : "SluiceProblem", p->code, p->severity);
}

static void each_code_has_its_exit_codes_its_metric_and_its_alert(void **state)
{
    struct fixture *x = *state;
    sluice_v1_ClusterStatusResponse *s = &x->fake.cluster.status;
    char rules[PATH_MAX], path[128], command[256];
    FILE *tests;
    int status;

    assert_in_range(file_load(AT_FDCWD, "docs/problems.md", page, sizeof page - 1), 1,
                    sizeof page - 2);
    assert_non_null(realpath("deploy/prometheus/sluice.rules.yml", rules));
    snprintf(path, sizeof path, "%s/alerts.yml", x->dir);
    tests = fopen(path, "w");
    assert_non_null(tests);
    fprintf(tests, "rule_files: ['%s']\ntests:\n", rules);
    s->members_count = 1;
    serve(x, true);
    expect_exit(x, "status --check", "no list", 4);
    s->has_problems = true;
    for (enum problem_kind kind = 0; kind < PROBLEM_KINDS; kind++) {
        const struct promised p = read_promise(problem_code(kind));

        s->problems.problems_count = 0;
        problem_say(&(struct problem_sink){ &s->problems }, kind, "", "something");
        expect_exit(x, "status", p.code, strcmp(p.severity, "critical") == 0);
        expect_exit(x, "status --check", p.code, strcmp(p.severity, "info") != 0);
        expect_exit(x, "cluster status", p.code, !p.is_note);
        put_series(tests, &s->problems, &p);
        put_alerts(tests, &p);
    }
    assert_int_equal(fclose(tests), 0);
    snprintf(command, sizeof command, "promtool test rules %s", path);
    status = system(command);
    assert_int_equal(unlink(path), 0);
    if (WIFEXITED(status) && WEXITSTATUS(status) == 127)
        SKIP("the alerts need promtool");
    assert_int_equal(status, 0);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_code_has_its_exit_codes_its_metric_and_its_alert,
                                        admin_fixture_setup, admin_fixture_teardown),
    };

    return cli_rig_find(argv[0]) ? cmocka_run_group_tests(tests, NULL, NULL) : 77;
}
