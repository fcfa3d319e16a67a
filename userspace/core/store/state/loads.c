/*
 * loads.c - see loads.h.
 */
#include "store/state/loads.h"

#include <assert.h>
#include <pb_decode.h>
#include <pb_encode.h>
#include <string.h>

#include "base/protobuf/wire.h"

#define EVICTED_AT_ONCE 64u /* so that few records have to move the whole table */

size_t loads_encode(uint64_t epoch, const sluice_v1_LoadQuestion *q, uint8_t *to, size_t room)
{
    const sluice_v1_PositionChanges head = { .epoch = epoch };
    pb_ostream_t out = pb_ostream_from_buffer(to, room);
    bool fits = pb_encode(&out, sluice_v1_PositionChanges_fields, &head);

    for (size_t i = 0; fits && i < q->records_count; i++)
        fits = pb_encode_tag(&out, PB_WT_STRING, sluice_v1_PositionChanges_loads_tag) &&
               pb_encode_submessage(&out, sluice_v1_Load_fields, &q->records[i]);
    for (size_t i = 0; fits && i < q->spans_count; i++)
        fits = pb_encode_tag(&out, PB_WT_STRING, sluice_v1_PositionChanges_spans_tag) &&
               pb_encode_submessage(&out, sluice_v1_LoadSpan_fields, &q->spans[i]);
    return fits ? out.bytes_written : 0;
}

static bool is_replaced_by(const sluice_v1_Load *old, const sluice_v1_Load *load)
{
    return old->run == load->run && old->file == load->file &&
           (old->part == load->part || old->part == 0) && strcmp(old->source, load->source) == 0;
}

static void loads_remove(struct cluster_loads *t, uint32_t at, uint32_t n)
{
    assert(at + n <= t->n);
    t->n -= n;
    memmove(&t->at[at], &t->at[at + n], (t->n - at) * sizeof *t->at);
}

static void load_take(struct cluster_loads *t, const struct log_record *r, sluice_v1_Load *load)
{
    for (uint32_t i = t->n; i > 0; i--) {
        if (is_replaced_by(&t->at[i - 1], load)) {
            loads_remove(t, i - 1, 1);
            break;
        }
    }
    if (load->part == 0 && !load->is_open)
        return;
    if (load->part == 0) { /* the run sends its first event after this entry */
        load->first_epoch = load->last_epoch = r->term >> CLUSTER_EPOCH_SHIFT;
        load->first = load->last = r->index;
    }
    if (t->n == CLUSTER_LOADS_MAX)
        loads_remove(t, 0, EVICTED_AT_ONCE);
    t->at[t->n++] = *load;
}

void loads_apply(struct cluster_loads *t, const struct log_record *r, const void *payload)
{
    struct wire w = wire_init(payload, r->payload_bytes);
    const uint8_t *data;
    uint32_t field, bytes;

    assert(r->type == LOG_POSITIONS);
    while (wire_next_bytes(&w, &field, &data, &bytes)) {
        pb_istream_t in = pb_istream_from_buffer(data, bytes);
        sluice_v1_Load load;

        if (field == sluice_v1_PositionChanges_loads_tag &&
            pb_decode(&in, sluice_v1_Load_fields, &load))
            load_take(t, r, &load);
    }
}

void loads_copy(struct cluster_loads *to, const struct cluster_loads *from)
{
    to->n = from->n;
    memcpy(to->at, from->at, from->n * sizeof *from->at);
}
