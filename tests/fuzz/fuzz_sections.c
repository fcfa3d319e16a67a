/*
 * fuzz_sections.c - any bytes in a segment's summary, scores or filter, in a pack whose checksums
 * are right. Queries and look-ups end without harm, whatever those say.
 *
 * Byte 0 chooses the section, and byte 1 says how many bytes it loses at its end. The rest is
 * patches: two bytes offset, one byte length, the bytes.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "store/dedupe/fingerprints.h"
#include "query/engine/share_lag.h"
#include "query/bars/bars.h"
#include "store/unpacked.h"
#include "tests/lib/archive_rig.h"
#include "tests/lib/event_history.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int __real_sealed_section(int dir, const struct sealed_segment *s, const char *name, void **ret,
                          size_t *ret_bytes);
int __wrap_sealed_section(int dir, const struct sealed_segment *s, const char *name, void **ret,
                          size_t *ret_bytes);

static const char *const names[] = { "totals", "scores", "keys0" };
static struct event_history *history;
static struct parts *parts;
static const uint8_t *input;
static size_t input_bytes;

int __wrap_sealed_section(int dir, const struct sealed_segment *s, const char *name, void **ret,
                          size_t *ret_bytes)
{
    int e = __real_sealed_section(dir, s, name, ret, ret_bytes);

    if (e < 0 || input_bytes < 2 || strcmp(name, names[input[0] % 3]) != 0)
        return e;
    for (size_t i = 2, n; i + 3 < input_bytes; i += 3 + n) {
        size_t at = ((size_t)input[i] << 8 | input[i + 1]) % *ret_bytes;

        n = input[i + 2] < input_bytes - i - 3 ? input[i + 2] : input_bytes - i - 3;
        memcpy((uint8_t *)*ret + at, input + i + 3, n < *ret_bytes - at ? n : *ret_bytes - at);
    }
    *ret_bytes -= input[1] < *ret_bytes ? input[1] : *ret_bytes;
    return 0;
}

static void finish(void)
{
    parts_close(parts);
    event_history_close(history);
}

static void begin(void)
{
    int e;

    archive_rig_begin();
    history = event_history_open();
    history->per_block = 40;
    event_history_write(history, 1, 200, 4);
    archive_rig_pack(history->dir, 1, history->list.tail.first - 1, SEALED_PACKED);
    e = parts_open(&parts, history->dir, false);
    assert(e == 0);
    unpacked_set_limit(0);
    atexit(finish);
}

static int on_event(void *arg, const struct event_out *event) { return 0; }

static void expect(int e) { assert(e == 0 || e == -EILSEQ); }

static int on_bar(void *arg, const struct bar_out *bar, uint32_t n) { return 0; }

static void ask(const struct query *q)
{
    static const sluice_v1_QueryRequest minutes;
    struct query_result result;
    struct query_count *counts;
    char error[BARS_ERROR_BYTES];
    size_t n;

    for (int group = GROUP_NONE; group <= GROUP_MINUTE; group++) {
        expect(query_counts(parts, q, (enum query_group)group, &counts, &n, &result));
        free(counts);
    }
    const int e =
        bars_answer(parts, q, &(struct bars_wanted){ &minutes, .each = on_bar }, &result, error);

    expect(e == -EINVAL && error[0] != '\0' ? 0 : e); /* the history's feeds may be rivals */
    expect(query_events(parts, q, false, 0, (struct query_place){ 0 }, on_event, NULL, &result));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct query q = { .to_ns = UINT64_MAX, .last = UINT64_MAX, .symbol = { { "S1" } } };
    const uint8_t digest[SHA256_BYTES] = { 0 };
    struct backlog backlog;
    struct behind behind;

    if (history == NULL)
        begin();
    input = data;
    input_bytes = size;
    if (size > 0 && data[0] % 3 == 2) {
        for (uint64_t i = 0; i < 16; i++)
            fingerprints_may_have(history->fd, history->list.at, history->n, digest,
                                  (struct key128){ UINT64_MAX / 15 * i, i });
        return 0;
    }
    q.symbols = size % 2;
    ask(&q);
    expect(backlog_open(&backlog, parts, UINT64_MAX));
    expect(backlog_behind(&backlog, &(struct ingestion_id){ .index = 2, .slot = 3 }, &behind));
    struct share_lags lags = { .shares = 3,
                               .at = { { .index = 2 } },
                               .deadline_ns = UINT64_MAX,
                               .exact_until_ns = size % 4 < 2 ? UINT64_MAX : 0 };
    const int e = share_lag_count(&backlog, &lags);

    expect(e == -ENODATA ? 0 : e);
    backlog_close(&backlog);
    return 0;
}
