/*
 * fuzz_index.c - any bytes in the index of a segment. It must be refused, or be read to its end
 * without harm, whatever it says.
 *
 * The input is pieces: two bytes offset, one byte length, the bytes. They are laid over a sound
 * index, whose checksums are then made right, so that what lies behind them is reached.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "proto/event.pb.h"
#include "query/index/build.h"
#include "query/index/risk/risk.h"
#include "tests/lib/event_log.h"
#include "tests/lib/index_walk.h"
#include "tests/lib/test_block.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct index *sound;

static void make_sound(void)
{
    static const uint8_t digest[SHA256_BYTES] = { 1 };
    uint8_t scores[BLOCK_EVENTS_MAX], *state = NULL;
    struct risk *risk = NULL;
    size_t state_bytes;
    struct index_build *b = NULL;
    int e = index_build_begin(&b, 1, 1);

    if (e == 0)
        e = risk_open(&risk, 1, NULL);
    for (uint64_t i = 1; e == 0 && i <= 3; i++) {
        struct test_record *r = test_record_open(i, 1);

        for (unsigned k = 0; k < 400; k++) {
            struct event_log_event event = { .type = 1 + k % 2,
                                             .source = k % 3 ? "a" : "b",
                                             .id = "x",
                                             .symbol = k % 5 ? "AAPL" : "MSFT",
                                             .time_ns = (i * 400 + k) * 100000000,
                                             .price = 1000 + k,
                                             .price_scale = 2,
                                             .size = k };
            uint8_t bytes[512];

            test_record_add(r, bytes, event_log_encode(bytes, &event), event.type, event.symbol,
                            false);
            r->desc[k].timestamp_ns = event.time_ns;
        }
        test_record_seal(r);
        e = risk_take(risk, &r->record, r->payload, scores);
        if (e == 0)
            e = index_build_add(b, &r->record, r->payload, i * LOG_ALIGN, scores);
        free(r);
    }
    if (e == 0)
        e = risk_save(risk, &state, &state_bytes);
    if (e == 0)
        e = index_build_state(b, 1, state, state_bytes);
    if (e == 0)
        e = index_build_write(b, 1, digest, &sound);
    assert(e == 0);
    free(state);
    risk_close(risk);
    index_build_close(b);
}

static void make_checksums(struct index_page *page, size_t pages)
{
    struct index_header header;

    memcpy(&header, page->data, sizeof header);
    for (uint32_t i = 0; i < pages; i++)
        page[i].crc = index_page_crc(&page[i], index_seed(header.digest), i);
}

/* fuzz_risk.c has any bytes in it. */
static void read_state(const struct index *x)
{
    uint8_t *state;
    size_t bytes;

    if (index_get_state(x, &state, &bytes) == 0)
        free(state);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct index *x;
    uint8_t *image;
    uint32_t row;
    int e;

    if (sound == NULL)
        make_sound();
    image = malloc(index_bytes(sound));
    assert(image != NULL);
    memcpy(image, sound->image, index_bytes(sound));
    while (size > 3) {
        size_t at = (size_t)data[0] << 8 | data[1], n = data[2];

        data += 3;
        size -= 3;
        n = n < size ? n : size;
        if (at + n <= index_bytes(sound))
            memcpy(image + at, data, n);
        data += n;
        size -= n;
    }
    make_checksums((struct index_page *)image, index_bytes(sound) / INDEX_PAGE_BYTES);
    e = index_take(&x, image, index_bytes(sound));
    if (e < 0) {
        assert(e == -EILSEQ);
        return 0;
    }
    e = index_walk(x);
    assert(e == 0 || e == -EILSEQ);
    e = index_find_symbol(x, "AAPL", 4, &row, &(struct index_symbol){ 0 });
    assert(e == 0 || e == 1 || e == -EILSEQ);
    read_state(x);
    index_close(x);
    return 0;
}
