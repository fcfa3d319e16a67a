/*
 * fuzz_positions.c - any bytes as entries that change named subscriptions: the positions stay in
 * order, whole, and behind the log's end.
 *
 * Each entry has two bytes in front of it: its length, and by how many seconds it is later.
 */
#include <assert.h>
#include <string.h>

#include "base/clock.h"
#include "store/state/stuck.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

/* Skips ascend, between the share's position and the log's end. */
static void check_skips(const sluice_v1_NamedPosition *at, uint64_t index)
{
    assert(at->skips_count <= GROUP_SKIPS_MAX);
    for (const sluice_v1_SkippedEvent *s = at->skips; s < at->skips + at->skips_count; s++) {
        assert(position_is_before(at, s->index, s->slot) && s->index < index);
        assert(s == at->skips || skip_of(s[-1].index, s[-1].slot) < skip_of(s->index, s->slot));
    }
}

static void check(const struct positions *p, uint64_t index)
{
    assert(p->n <= CLUSTER_POSITIONS_MAX);
    for (uint32_t i = 0; i < p->n;) {
        const sluice_v1_NamedPosition *first = &p->at[i];

        assert(positions_name_is_good(first->name) && positions_find(p, first->name) == first);
        assert(first->shares > 0 && first->shares <= POSITIONS_SHARES_MAX);
        assert(i == 0 || strcmp(p->at[i - 1].name, first->name) < 0);
        for (uint32_t k = 0; k < first->shares; k++, i++) {
            assert(i < p->n && strcmp(p->at[i].name, first->name) == 0);
            assert(p->at[i].share == k && p->at[i].shares == first->shares);
            assert(p->at[i].index < index);
            check_skips(&p->at[i], index);
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static struct positions p;
    struct log_record r = { .index = 1000,
                            .term = (uint64_t)1 << CLUSTER_EPOCH_SHIFT,
                            .time_ns = NS_PER_S };

    p.n = 0;
    for (size_t at = 0; at + 2 < bytes; at += r.payload_bytes) {
        r.payload_bytes = data[at];
        r.time_ns += data[at + 1] * NS_PER_S;
        r.index++;
        at += 2;
        if (r.payload_bytes > bytes - at)
            r.payload_bytes = (uint32_t)(bytes - at);
        (void)positions_apply(&p, &r, data + at);
        check(&p, r.index);
    }
    return 0;
}
