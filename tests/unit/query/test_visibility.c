/*
 * test_visibility.c - a verdict for a group of events holds for each of them, and a single event is
 * judged as the readers of the log judge its bytes.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdlib.h>
#include <string.h>

#include "query/engine/visibility.h"
#include "tests/lib/query_model.h"

#define SIZE 6u /* of the ranges of records and times */

static const char *const names[] = { "a", "b", "ab" };
static struct sample_random luck = { 1 };

static uint64_t below(uint64_t limit) { return sample_below(&luck, limit); }

static struct wire wire_of(const char *text)
{
    return wire_init((const uint8_t *)text, strlen(text));
}

static void add_withdrawal(struct withdrawn **list, uint32_t number)
{
    struct withdrawal w = { .first = 1 + below(SIZE), .number = number };
    sluice_v1_Setting setting;

    w.last = w.first + below(SIZE);
    strcpy(w.source, names[below(3)]);
    w.scope = (struct withdrawal_scope){ .from_ns = below(2) * below(SIZE),
                                         .types = (uint8_t)below(2),
                                         .type = { (uint8_t)(1 + below(2)) },
                                         .by_symbol = below(2) };
    w.scope.to_ns = below(2) * (w.scope.from_ns + 1 + below(SIZE));
    strcpy(w.scope.symbol, w.scope.by_symbol ? names[below(3)] : "");
    assert_true(withdrawal_to_setting(&w, &setting));
    assert_int_equal(withdrawn_replace(list, &setting, UINT64_MAX), 0);
}

/* The log takes each record at the time of its index. */
static bool is_seen(const struct query *q, uint64_t index, const struct event_log_event *e)
{
    uint8_t bytes[512];

    return e->time_ns >= q->from_ns && e->time_ns < q->to_ns && index >= q->first &&
           index <= q->last && (q->types == 0 || q->type[0] == e->type) &&
           (q->sources == 0 || strcmp(q->source[0].text, e->source) == 0) &&
           (q->symbols == 0 || strcmp(q->symbol[0].text, e->symbol) == 0) &&
           expiry_sees(q->expiry, index, index, (uint8_t)e->type) &&
           !withdrawn_has(q->expiry->withdrawn, index, bytes, event_log_encode(bytes, e));
}

static void expect_verdict(const struct query *q, unsigned counts[3])
{
    const char *source = below(2) ? names[below(3)] : NULL;
    const char *symbol = below(2) ? names[below(3)] : NULL;
    struct event_group g = { .first = 1 + below(SIZE),
                             .time_min = 1 + below(SIZE),
                             .source = source != NULL ? wire_of(source) : (struct wire){ 0 },
                             .symbol = symbol != NULL ? wire_of(symbol) : (struct wire){ 0 },
                             .type = (uint8_t)(1 + below(2)) };
    struct withdrawals open;

    g.first_ns = g.first;
    g.last = g.last_ns = g.first + below(3);
    g.time_max = g.time_min + below(3);
    const unsigned verdict = query_sees(q, &g, NULL, &open);

    counts[verdict == SEES_ALL ? 0 : verdict == SEES_NONE ? 1 : 2]++;
    for (unsigned i = 0; i < 20; i++) {
        const uint64_t index = g.first + below(g.last - g.first + 1);
        const struct event_log_event e = { .type = g.type,
                                           .source = source ?: names[below(3)],
                                           .id = "id",
                                           .symbol = symbol ?: names[below(3)],
                                           .time_ns =
                                               g.time_min + below(g.time_max - g.time_min + 1) };
        const struct event_group one = { .first = index,
                                         .last = index,
                                         .first_ns = index,
                                         .last_ns = index,
                                         .time_min = e.time_ns,
                                         .time_max = e.time_ns,
                                         .source = wire_of(e.source),
                                         .symbol = wire_of(e.symbol),
                                         .type = g.type };

        assert_int_equal(verdict == SEES_ALL || verdict == SEES_NONE
                             ? verdict
                             : query_sees(q, &one, &open, NULL),
                         is_seen(q, index, &e) ? SEES_ALL : SEES_NONE);
    }
}

static void a_verdict_holds_for_each_event_of_its_group(void **state)
{
    unsigned counts[3] = { 0 };

    for (unsigned round = 0; round < 2000; round++) {
        struct withdrawn *list = NULL;
        struct expiry x = { .first = below(3) };
        struct query q = { .types = below(4) == 0,
                           .type = { 1 },
                           .sources = below(4) == 0,
                           .source = { { "a" } },
                           .symbols = below(4) == 0,
                           .symbol = { { "ab" } },
                           .from_ns = below(3),
                           .to_ns = SIZE + below(4),
                           .first = below(3),
                           .last = SIZE + below(3),
                           .expiry = &x };

        x.since_ns_max = x.since_ns[1 + below(2)] = below(4);
        for (uint32_t n = (uint32_t)below(6); n > 0; n--)
            add_withdrawal(&list, n);
        x.withdrawn = list;
        for (unsigned i = 0; i < 10; i++)
            expect_verdict(&q, counts);
        free(list);
    }
    assert_true(counts[0] > 1000 && counts[1] > 1000 && counts[2] > 1000);
}

int main(void)
{
    const struct CMUnitTest tests[] = { cmocka_unit_test(
        a_verdict_holds_for_each_event_of_its_group) };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
