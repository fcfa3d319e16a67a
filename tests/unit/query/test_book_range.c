/*
 * test_book_range.c - the range of a book, as an event states it and as a node saves it.
 */
#include <pb_encode.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/decimal.h"
#include "proto/event.pb.h"
#include "query/market/book_memo.h"

static struct book_bound bound_of(const char *price)
{
    static sluice_v1_Event e = { .which_detail = sluice_v1_Event_orderbook_tag,
                                 .detail.orderbook.venue = "X",
                                 .attributes_count = 1,
                                 .attributes = { { .key = BOOK_LOWEST_BID } } };
    uint8_t bytes[256];
    pb_ostream_t out = pb_ostream_from_buffer(bytes, sizeof bytes);
    struct book_state book = { 0 };

    strcpy(e.attributes[0].value, price);
    assert_true(pb_encode(&out, sluice_v1_Event_fields, &e));
    const struct event_out event = { .event = bytes, .event_bytes = (uint32_t)out.bytes_written };

    assert_int_equal(book_state_apply(&book, &event), 0);
    return book.facts.bound[BOOK_BIDS];
}

static void a_bound_is_read_exactly_or_not_at_all(void **state)
{
    static const char *const bad[] = { "", "-", ".5", "1.2.3", "1e3", "0.0000000000000000001" };

    assert_true(bound_of("-12.05").price == decimal_of(-1205, 2));
    assert_true(bound_of("0.000000000000000001").price == 1);
    assert_int_equal(bound_of("0").kind, BOUND_CUT);
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        assert_int_equal(bound_of(bad[i]).kind, BOUND_NONE);
}

static void a_saved_state_keeps_its_range_and_one_without_is_refused(void **state)
{
    static const uint8_t without_mark[26]; /* an empty book in the layout before ranges */
    const struct book_state book = { .facts.bound[BOOK_ASKS] = { BOUND_ODD, decimal_of(-70, 0) } };
    struct book_mark mark = { .to_ns = 1 };
    struct book_state found = { 0 };
    struct buffer body = { 0 };
    struct parts *p;

    assert_int_equal(parts_open(&p, "/", false), 0);
    book_memo_add(p, &mark, &book);
    (void)book_memo_write(p, 0, NULL, &body);
    mark.history = 1;
    assert_int_equal(book_memo_parse(p, 1, without_mark, sizeof without_mark), -EILSEQ);
    assert_int_equal(book_memo_parse(p, 1, body.data, body.bytes), 0);
    assert_int_equal(book_memo_find(p, &mark, &found), 1);
    assert_int_equal(book_state_short_side(&found, 1), BOOK_ASKS);
    assert_true(found.facts.bound[BOOK_ASKS].price == decimal_of(-70, 0));
    buffer_fini(&body);
    parts_close(p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_bound_is_read_exactly_or_not_at_all),
        cmocka_unit_test(a_saved_state_keeps_its_range_and_one_without_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
