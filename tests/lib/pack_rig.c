/*
 * pack_rig.c - makes records with the log's own code, so that packs are compared with that.
 */
#include "tests/lib/pack_rig.h"

#include "base/alloc.h"
#include "cluster/log/block_lean.h"

void chain_fini(struct chain *c)
{
    for (size_t i = 0; i < c->n; i++)
        free((void *)c->at[i].payload);
    free(c->at);
    if (c->block != NULL)
        block_fini(c->block);
    free(c->block);
    *c = (struct chain){ 0 };
}

void chain_add(struct chain *c, uint32_t type, const void *payload, uint32_t bytes)
{
    static alignas(LOG_ALIGN) uint8_t buf[LOG_RECORD_BYTES_MAX];
    struct pack_record r = {
        .record = { c->n + 1, c->term, c->time_ns, type, bytes, { 0 } },
        .payload = malloc(bytes + 1),
        .segment_offset = LOG_ALIGN + c->offset,
    };
    bool ok = ALLOC_GROW(c->at, c->room, c->n + 1);

    assert(ok && r.payload != NULL);
    memcpy((void *)r.payload, payload, bytes);
    memcpy(r.before, c->digest, SHA256_BYTES);
    sha256(r.record.payload_sha256, payload, bytes, NULL, 0);
    record_encode(buf, 0, r.segment_offset, r.before, &r.record, 0, 0);
    record_digest((const struct record_header *)buf, c->digest);
    c->offset = type == LOG_SEAL ? 0 : c->offset + record_bytes(bytes);
    c->at[c->n++] = r;
}

void chain_add_event(struct chain *c, const uint8_t *event, size_t bytes, uint64_t receive_ns)
{
    struct block *b = c->block;
    struct block_desc *d;
    bool ok;

    if (b == NULL) {
        b = c->block = calloc(1, sizeof *b);
        ok = b != NULL && block_init(b, 0) == 0;
        assert(ok);
        block_reset(b);
    }
    if (b->events == BLOCK_EVENTS_MAX ||
        b->bytes + bytes + (b->events + 1) * sizeof *d + 8 > BLOCK_PAYLOAD_MAX)
        chain_flush(c);
    if (b->events == 0)
        b->receive_time_ns = receive_ns;
    d = &b->desc[b->events];
    *d = (struct block_desc){ .receive_delta_ns = (uint32_t)(receive_ns - b->receive_time_ns),
                              .offset = b->bytes,
                              .bytes = (uint16_t)bytes,
                              .session_flags = 3 };
    ok = block_describe(PACK_RIG_KEY, event, (uint32_t)bytes, d);
    assert(ok);
    memcpy(block_payload(b) + b->bytes, event, bytes);
    b->bytes += (uint32_t)bytes;
    b->verdict[b->events++] = VERDICT_COMMITTED;
}

void chain_flush(struct chain *c)
{
    struct block *b = c->block;

    if (b == NULL || b->events == 0)
        return;
    block_seal(b, 300, 1);
    chain_add(c, LOG_EVENTS, block_payload(b), b->write.record.payload_bytes);
    block_reset(b);
}

void chain_write(const struct chain *c, uint64_t first, uint64_t last, struct pack_writer *w)
{
    int e = 0;

    for (const struct pack_record *r = &c->at[first - 1]; e == 0 && r < &c->at[last]; r++) {
        if (r->segment_offset == LOG_ALIGN) {
            struct segment s = { .epoch = segment_epoch(r->record.term), .first = r->record.index };
            struct segment_header h;

            segment_encode(&h, &s, s.first / 2, SEGMENT_BYTES_MAX, r->before);
            e = pack_writer_segment(w, &h);
        }
        if (e == 0)
            e = pack_writer_record(w, &r->record, r->payload);
    }
    assert(e == 0);
}

struct buffer chain_pack(const struct chain *c, uint64_t first, uint64_t last, struct keyring *ring)
{
    struct buffer b = { 0 };
    const struct byte_sink to = byte_sink_memory(&b);
    char error[PACK_ERROR_BYTES];
    struct pack_writer *w;
    int e = pack_writer_open(&w, &to, PACK_RIG_KEY, ring, error);

    assert(e == 0);
    if (c->uses_stripes)
        pack_writer_use_stripes(w, 0);
    chain_write(c, first, last, w);
    e = pack_writer_finish(w, NULL);
    assert(e == 0 && pack_writer_bytes(w) == b.bytes);
    pack_writer_close(w);
    return b;
}
