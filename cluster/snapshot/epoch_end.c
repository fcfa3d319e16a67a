/*
 * epoch_end.c - see epoch_end.h.
 */
#include "cluster/snapshot/epoch_end.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "cluster/disk/base.h"
#include "cluster/snapshot/checkpoint.h"

/* The base's own record is of a later epoch. */
static int find_in_base(const struct log_base *b, uint64_t epoch, struct epoch_end *ret)
{
    struct epoch_end end = { b->at.index, b->at.term >> CLUSTER_EPOCH_SHIFT, 0 };
    struct cluster_checkpoint *k = calloc(1, sizeof *k);
    int e = k != NULL ? checkpoint_decode(b->state, b->bytes, k) : -ENOMEM;
    const sluice_v1_Checkpoint *m;

    assert(end.epoch_next > epoch);
    if (e < 0) {
        free(k);
        return e;
    }
    m = &k->message;
    for (pb_size_t i = m->trail_term_count; i > 0 && end.epoch_last == 0; i--) {
        const uint64_t there = m->trail_term[i - 1] >> CLUSTER_EPOCH_SHIFT;

        if (there > epoch)
            end =
                (struct epoch_end){ i > 1 ? m->trail_index[i - 2] + 1 : m->trail_first, there, 0 };
        else
            end.epoch_last = there;
    }
    free(k);
    *ret = end;
    return 0;
}

static int find_in_segments(struct disk *d, const struct log_origin *base, uint64_t epoch,
                            uint64_t later, struct epoch_end *ret)
{
    struct epoch_end end = { later + 1, 0, base->term >> CLUSTER_EPOCH_SHIFT };
    struct log_reader *reader;
    uint64_t low = base->index;
    int e = log_reader_open_on(&reader, d);

    if (e < 0)
        return e;
    log_reader_bound(reader, later);
    while (low + 1 < end.next) {
        const uint64_t middle = low + (end.next - low) / 2;
        struct log_record record;
        const void *payload;

        e = log_reader_get(reader, middle, NULL, LOG_RECORD_BYTES_MAX, &record, &payload);
        if (e < 0)
            break;
        if (record.term >> CLUSTER_EPOCH_SHIFT > epoch) {
            end.next = middle;
            end.epoch_next = record.term >> CLUSTER_EPOCH_SHIFT;
        } else {
            end.epoch_last = record.term >> CLUSTER_EPOCH_SHIFT;
            low = middle;
        }
    }
    log_reader_close(reader);
    if (e == 0 && end.epoch_next == 0) /* the log was cut meanwhile */
        e = -EAGAIN;
    if (e == 0)
        *ret = end;
    return e;
}

int epoch_end_find(struct disk *d, uint64_t epoch, uint64_t later, struct epoch_end *ret)
{
    struct log_base base = { .state = NULL };
    int e = base_read(d, &base);

    assert(later > 0);
    if (e < 0 && e != -ENOENT)
        return e;
    e = base.at.term >> CLUSTER_EPOCH_SHIFT > epoch
            ? find_in_base(&base, epoch, ret)
            : find_in_segments(d, &base.at, epoch, later, ret);
    free(base.state);
    return e;
}
