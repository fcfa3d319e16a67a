/*
 * stripe_rig.c - see stripe_rig.h.
 */
#include "tests/lib/stripe_rig.h"

#include <stdlib.h>
#include <sys/param.h>

#include "cluster/log/block_lean.h"

void stripe_rig_add_block(struct chain *c, const struct wire *event, uint32_t events, uint64_t mix)
{
    static alignas(8) uint8_t payload[BLOCK_PAYLOAD_MAX];
    static struct block_desc desc[BLOCK_EVENTS_MAX];
    const uint16_t ranges = mix % 7 == 0 ? 2 : 0;
    struct block_header h = { BLOCK_MAGIC,
                              block_version(ranges),
                              (uint16_t)mix,
                              events,
                              .receive_time_ns = c->time_ns - mix % 1000 + 10,
                              .region = (uint8_t)(mix >> 16),
                              .ranges = ranges };
    uint32_t end = sizeof h;
    struct block_view view;

    for (uint32_t i = 0; i < events; end += desc[i++].bytes) {
        desc[i] = (struct block_desc){ .receive_delta_ns = (uint32_t)(mix * (i / (1 + mix % 50))),
                                       .offset = end,
                                       .bytes = (uint16_t)wire_left(&event[i]),
                                       .session_flags = (uint8_t)(mix >> i % 3) };
        memcpy(payload + end, event[i].at, desc[i].bytes);
        (void)block_describe(PACK_RIG_KEY, payload + end, desc[i].bytes, &desc[i]);
    }
    h.desc_offset = roundup(end, 8) + ranges * (uint32_t)sizeof(struct block_range);
    memset(payload + end, 0, h.desc_offset - end);
    for (uint16_t i = 0; i < ranges; i++)
        ((struct block_range *)(payload + h.desc_offset))[-1 - i] =
            (struct block_range){ .first = 1 + i, .last = 1 + i + mix % 9, .producer = "feed" };
    memcpy(payload, &h, sizeof h);
    memcpy(payload + h.desc_offset, desc, events * sizeof *desc);
    end = h.desc_offset + events * (uint32_t)sizeof *desc;
    assert(block_view(&view, payload, end) == 0);
    chain_add(c, LOG_EVENTS, payload, end);
}

struct stripe_extent stripe_rig_write(struct stripe_writer *w, const struct chain *c,
                                      struct buffer *ret)
{
    struct stripe_extent x;
    int e = 0;

    *ret = (struct buffer){ 0 };
    for (size_t i = 0; e == 0 && i < c->n; i++)
        e = stripe_writer_add(w, &c->at[i].record, c->at[i].payload, PACK_RIG_KEY);
    e = e ?: stripe_writer_end(w, ret, &x);
    assert(e == 0 && x.bytes == ret->bytes);
    return x;
}

static bool is_same(const struct pack_record *was, const struct log_record *r, const void *payload)
{
    return r->index == was->record.index && r->term == was->record.term &&
           r->type == was->record.type && r->time_ns == was->record.time_ns &&
           r->payload_bytes == was->record.payload_bytes &&
           (r->payload_bytes == 0 || memcmp(payload, was->payload, r->payload_bytes) == 0);
}

/* Loads one row in `step` of each chunk. Returns 1 if their events differ from those of `all`. */
static int compare_selected(const struct stripe_reader *all, const struct stripe *s,
                            const struct byte_source *from, uint16_t step)
{
    static thread_local uint8_t event[2][STRIPE_EVENT_BYTES];
    struct stripe_reader *r = NULL;
    int e = stripe_reader_open(&r) ?: stripe_reader_begin(r, s);

    for (uint32_t chunk = 0; e == 0 && chunk < s->chunks; chunk++) {
        uint16_t row[STRIPE_CHUNK_ROWS];
        struct stripe_selection selected = { .row = row };

        for (uint16_t i = (s->chunk[chunk].rows - 1) % step; i < s->chunk[chunk].rows; i += step)
            row[selected.n++] = i;
        e = stripe_load_rows(r, from, chunk, UINT32_MAX, selected);
        for (uint32_t i = 0; e == 0 && i < selected.n; i++) {
            const int bytes = stripe_restore_event(r, chunk, row[i], 0, UINT32_MAX, event[0]);

            e = bytes != stripe_restore_event(all, chunk, row[i], 0, UINT32_MAX, event[1]) ||
                (bytes > 0 && memcmp(event[0], event[1], (size_t)bytes) != 0);
        }
    }
    stripe_reader_close(r);
    return e;
}

int stripe_rig_compare(const struct stripe *s, const struct byte_source *from,
                       const struct chain *c)
{
    bool differs = s->records != c->n;
    struct stripe_reader *r = NULL;
    int e = stripe_reader_open(&r) ?: stripe_reader_begin(r, s) ?: stripe_load_all(r, from);

    for (uint32_t i = 0; e == 0 && i < s->records; i++) {
        void *payload = malloc(MAX(s->record[i].payload_bytes, 1)); /* for the sanitizer */
        struct log_record record;

        e = stripe_restore_record(r, i, PACK_RIG_KEY, &record, payload);
        differs = differs || (e == 0 && !is_same(&c->at[i], &record, payload));
        free(payload);
    }
    e = e ?: compare_selected(r, s, from, 3) ?: compare_selected(r, s, from, 41);
    stripe_reader_close(r);
    return e ?: differs;
}
