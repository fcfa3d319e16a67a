/*
 * fuzz_risk.c - any bytes as the saved state of the risk score. They are refused, or are good for
 * any event that follows, and saved again they are the same. They are also tried as changes.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "query/index/risk/risk.h"
#include "tests/lib/event_log.h"
#include "tests/lib/test_block.h"

#define NEXT 7u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct test_record *extremes(void)
{
    static const char *const symbol[] = { "AAPL", "MSFT", "" };
    struct test_record *r = test_record_open(NEXT, 1);

    for (unsigned k = 0; k < 48; k++) {
        struct event_log_event event = { .type = 1 + k / 24,
                                         .source = "a",
                                         .id = "x",
                                         .symbol = symbol[k % 3],
                                         .price = k % 5 ? INT64_MAX : INT64_MIN,
                                         .price_scale = k % 2 ? 0 : 18,
                                         .size = UINT64_MAX };
        uint8_t encoded[512];

        test_record_add(r, encoded, event_log_encode(encoded, &event), event.type, event.symbol,
                        false);
    }
    test_record_seal(r);
    return r;
}

static void load_as_changes(const uint8_t *data, size_t size)
{
    static const uint8_t digest[SHA256_BYTES] = { 2 };
    struct test_record *r = extremes();
    uint8_t scores[BLOCK_EVENTS_MAX];
    struct risk *risk;
    int e = risk_open(&risk, NEXT, NULL);

    if (e == 0)
        e = risk_take(risk, &r->record, r->payload, scores);
    assert(e == 0);
    e = risk_load_changes(risk, NEXT, digest, data, size);
    assert(e == 0 || e == -EILSEQ);
    if (e == 0) {
        e = risk_take(risk, &r->record, r->payload, scores);
        assert(e == 0);
    }
    risk_close(risk);
    free(r);
}

static void count_symbol(void *count, uint32_t hash) { ++*(size_t *)count; }

static int list_symbols(const uint8_t *data, size_t size)
{
    size_t count = 0;
    const int e =
        risk_list_saved_symbols(data, size, &(struct symbol_sink){ count_symbol, &count });

    assert((e == 0 || e == -EILSEQ) && count <= size);
    return e;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t digest[SHA256_BYTES] = { 1 };
    uint8_t scores[BLOCK_EVENTS_MAX], *saved, *again;
    struct test_record *r;
    struct risk *risk;
    size_t bytes, again_bytes;
    int e = risk_load(&risk, NEXT, digest, data, size);

    assert(e == 0 || e == -EILSEQ);
    load_as_changes(data, size);
    (void)list_symbols(data, size);
    if (e < 0)
        return 0;
    r = extremes();
    e = risk_take(risk, &r->record, r->payload, scores);
    assert(e == 0);
    e = risk_save(risk, &saved, &bytes) ?: list_symbols(saved, bytes);
    assert(e == 0);
    risk_close(risk);
    e = risk_load(&risk, NEXT + 1, digest, saved, bytes);
    assert(e == 0);
    e = risk_save(risk, &again, &again_bytes);
    assert(e == 0 && again_bytes == bytes && memcmp(saved, again, bytes) == 0);
    risk_close(risk);
    free(saved);
    free(again);
    free(r);
    return 0;
}
