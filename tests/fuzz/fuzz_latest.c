/*
 * fuzz_latest.c - any bytes as the body of the saved table of last events. They are refused, or the
 * table can guide another one, which then takes further events.
 */
#include <assert.h>
#include <errno.h>

#include "store/market/latest_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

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
    return 0;
}
