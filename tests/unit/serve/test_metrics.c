/*
 * test_metrics.c - the figures as Prometheus reads them: each sample belongs to its family, text
 * stays text, and a histogram adds up. test_prometheus.py has a real Prometheus read them.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "serve/health/metrics.h"

static const struct http_answers answers = { .by_status = { [200] = 3, [404] = 1 } };

/* Writes the figures of m; to be freed. */
static char *write_all(const struct metrics_of *m, bool open_metrics)
{
    char *text = NULL;
    size_t bytes = 0;
    FILE *out = open_memstream(&text, &bytes);

    assert_non_null(out);
    metrics_write(out, m, open_metrics);
    assert_int_equal(fclose(out), 0);
    return text;
}

static struct metrics_of *some(void)
{
    struct metrics_of *m = calloc(1, sizeof *m);

    assert_non_null(m);
    m->http_answers = &answers;
    strcpy(m->status.role, "follower");
    return m;
}

static bool has(const char *text, const char *line)
{
    const char *at = strstr(text, line);

    return at != NULL && at > text && at[-1] == '\n' && at[strlen(line)] == '\n';
}

/* Each sample follows the head of its family, which comes once. */
static void check_families(char *text, bool open_metrics)
{
    char name[96] = "", *rest = text, *line, *seen = calloc(1, strlen(text) + 1);

    assert_non_null(seen);
    while ((line = strsep(&rest, "\n")) != NULL && *line != '\0') {
        if (strncmp(line, "# HELP ", 7) == 0) {
            snprintf(name, sizeof name, "%.*s", (int)strcspn(line + 7, " "), line + 7);
            assert_null(strstr(seen, line));
            strcat(seen, line);
        } else if (strncmp(line, "# TYPE ", 7) == 0) {
            assert_memory_equal(line + 7, name, strlen(name));
        } else if (strcmp(line, "# EOF") == 0) {
            assert_true(open_metrics && (rest == NULL || *rest == '\0'));
        } else {
            assert_memory_equal(line, name, strlen(name));
        }
    }
    free(seen);
}

static void each_sample_belongs_to_its_family(void **state)
{
    struct metrics_of *m = some();

    (void)state;
    m->status.latency.events_count = 17;
    m->ledger.types_count = 2;
    strcpy(m->ledger.types[0].name, "trade");
    strcpy(m->ledger.types[1].name, "news");
    for (unsigned i = 0; i < 2; i++) {
        char *text = write_all(m, i == 1);

        check_families(text, i == 1);
        free(text);
    }
    free(m);
}

static void names_of_users_stay_text(void **state)
{
    struct metrics_of *m = some();
    char *text;

    (void)state;
    strcpy(m->status.node_name, "a\"} 1\nsluice_x 2\\");
    m->ledger.types_count = 1;
    strcpy(m->ledger.types[0].name, "ne\"ws");
    m->ledger.types[0].decoded = 5;
    m->shares_count = 1;
    strcpy(m->shares[0].position.name, "prices");
    m->shares[0].position.index = 40;
    m->last_event.index = 42;
    m->status.commit_index = 50; /* entries without events */
    m->status.rules.letters = 7;
    text = write_all(m, false);
    assert_true(has(text, "sluice_dead_letters 7"));
    assert_non_null(strstr(text, "node_name=\"a\\\"} 1\\nsluice_x 2\\\\\""));
    assert_null(strstr(text, "\nsluice_x 2"));
    assert_true(has(text, "sluice_events_decoded_total{type=\"ne\\\"ws\"} 5"));
    assert_true(
        has(text, "sluice_subscription_lag_entries{subscription=\"prices\",share=\"0\"} 2"));
    free(text);
    m->status.first_index = 42; /* the log has forgotten the events before */
    text = write_all(m, false);
    assert_true(
        has(text, "sluice_subscription_lag_entries{subscription=\"prices\",share=\"0\"} 1"));
    free(text);
    free(m);
}

static void a_histogram_adds_up(void **state)
{
    struct metrics_of *m = some();
    char *text;

    (void)state;
    m->status.latency.events_count = 17;
    m->status.latency.events[0] = 1;
    m->status.latency.events[1] = 2;
    m->status.latency.events[12] = 4;
    m->status.latency.events[16] = 8;
    m->status.latency.sum_ns = 90000000001;
    text = write_all(m, true);
    assert_true(has(text, "sluice_event_latency_seconds_bucket{le=\"0.0001\"} 1"));
    assert_true(has(text, "sluice_event_latency_seconds_bucket{le=\"0.00025\"} 3"));
    assert_true(has(text, "sluice_event_latency_seconds_bucket{le=\"1.0\"} 7"));
    assert_true(has(text, "sluice_event_latency_seconds_bucket{le=\"10.0\"} 7"));
    assert_true(has(text, "sluice_event_latency_seconds_bucket{le=\"+Inf\"} 15"));
    assert_true(has(text, "sluice_event_latency_seconds_sum 90.000000001"));
    assert_true(has(text, "sluice_event_latency_seconds_count 15"));
    free(text);
    free(m);
}

static void a_time_that_is_not_known_is_endless(void **state)
{
    struct metrics_of *m = some();
    char *text;

    (void)state;
    m->status.lag_ns = UINT64_MAX;
    strcpy(m->status.refuses, "the disk is full");
    text = write_all(m, false);
    assert_true(has(text, "sluice_cluster_lag_seconds +Inf"));
    assert_true(has(text, "sluice_node_ready 0"));
    assert_true(has(text, "sluice_node_role{role=\"follower\"} 1"));
    assert_true(has(text, "sluice_node_role{role=\"leader\"} 0"));
    assert_true(has(text, "sluice_events_rejected_total{reason=\"source_missing\"} 0"));
    assert_null(strstr(text, "\nsluice_certificate")); /* without TLS there is none */
    free(text);
    free(m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_sample_belongs_to_its_family),
        cmocka_unit_test(names_of_users_stay_text),
        cmocka_unit_test(a_histogram_adds_up),
        cmocka_unit_test(a_time_that_is_not_known_is_endless),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
