/*
 * fuzz_latest.c - any bytes as the body of the saved table of last events. They are refused, or the
 * table can guide another one, which then takes further events. They are also tried as books, and
 * as the attributes that state the range of one.
 */
#include <assert.h>
#include <errno.h>

#include "query/market/book_memo.h"
#include "query/market/latest_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void parse_as_books(const uint8_t *data, size_t size)
{
    struct book_mark mark = { .to_ns = UINT64_MAX, .last = UINT64_MAX };
    struct book_state state = { 0 };
    struct buffer body = { 0 };
    struct parts *p;
    int e = parts_open(&p, "/", false);

    assert(e == 0);
    (void)book_event_is_range(&(struct book_event){ .whole = wire_init(data, size) });
    e = book_memo_parse(p, 0, data, size);
    assert(e == 0 || e == -EILSEQ);
    (void)book_memo_find(p, &mark, &state);
    (void)book_memo_write(p, 0, NULL, &body);
    e = book_memo_parse(p, 0, body.data, body.bytes);
    assert(e == 0);
    book_state_fini(&state);
    buffer_fini(&body);
    parts_close(p);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct query q = { .to_ns = UINT64_MAX, .last = 1000 };
    struct last_events guide = { 0 }, t = { 0 };
    int e = latest_file_parse(&guide, data, size);

    assert(e == 0 || (e == -EILSEQ && guide.names.n == 0 && guide.edges == 0));
    e = last_events_follow(&t, &guide, &q);
    assert(e == 0 && latest_file_records(&t) == latest_file_records(&guide));
    for (uint32_t i = 0; t.names.n > 0 && i < guide.names.n; i++) {
        const struct newest *l = &guide.symbol[i].last[LAST_QUOTE];

        for (; l != NULL && l->copy.out.index != 0; l = l->rival) {
            e = newest_offer(&t.symbol[0].last[LAST_QUOTE], &l->copy.out);
            assert(e == 0);
        }
    }
    last_events_fini(&guide);
    last_events_fini(&t);
    parse_as_books(data, size);
    return 0;
}
