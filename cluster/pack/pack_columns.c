/*
 * pack_columns.c - takes records apart into the columns of a frame, and puts them together again.
 */
#include <assert.h>
#include <sys/param.h>

#include "base/protobuf/wire.h"
#include "cluster/log/block.h"
#include "cluster/log/block_lean.h"
#include "cluster/log/record.h"
#include "cluster/pack/pack_format.h"

struct pack_range pack_range_empty(uint64_t first, const uint8_t before[SHA256_BYTES])
{
    struct pack_range r = { .first = first, .last = first - 1, .event_ns_min = UINT64_MAX };

    assert(first > 0);
    memcpy(r.before, before, SHA256_BYTES);
    memcpy(r.after, before, SHA256_BYTES);
    return r;
}

void pack_extend_chain(uint8_t digest[SHA256_BYTES], const struct log_record *r)
{
    struct record_agreed a = { .index = r->index,
                               .term = r->term,
                               .time_ns = r->time_ns,
                               .type = r->type,
                               .payload_bytes = r->payload_bytes };

    memcpy(a.before, digest, SHA256_BYTES);
    memcpy(a.payload_sha256, r->payload_sha256, SHA256_BYTES);
    sha256(digest, &a, sizeof a, NULL, 0);
}

/* All but the digest. v is NULL if the record is no block. */
static void add_to_range(struct pack_range *to, const struct log_record *r,
                         const struct block_view *v)
{
    assert(r->index == to->last + 1);
    if (r->index == to->first)
        to->first_time_ns = r->time_ns;
    to->last = r->index;
    to->last_term = r->term;
    to->last_time_ns = r->time_ns;
    for (uint32_t i = 0; v != NULL && i < v->header->events; i++) {
        to->event_ns_min = MIN(to->event_ns_min, v->desc[i].timestamp_ns);
        to->event_ns_max = MAX(to->event_ns_max, v->desc[i].timestamp_ns);
        to->events++;
    }
}

static const struct block_view *view_of(const struct log_record *r, const void *payload,
                                        struct block_view *v)
{
    return r->type == LOG_EVENTS && block_view(v, payload, r->payload_bytes) == 0 ? v : NULL;
}

void pack_range_add(struct pack_range *to, const struct log_record *r, const void *payload)
{
    struct block_view view;

    add_to_range(to, r, view_of(r, payload, &view));
}

/* --- apart ------------------------------------------------------------------------------------ */

static void put(struct pack_columns *c, unsigned column, uint64_t value)
{
    c->end[column] = wire_put_varint(c->end[column], value);
}

static void put_content(struct pack_columns *c, const void *data, size_t bytes)
{
    if (bytes > 0)
        c->end[PACK_CONTENT] = mempcpy(c->end[PACK_CONTENT], data, bytes);
}

/* block_view() has left no freedom in the rest of the header, the offsets and the padding. */
static void put_block(struct pack_columns *c, const struct block_view *v, uint64_t time_ns)
{
    const struct block_header *h = v->header;
    const struct block_desc *last = &v->desc[h->events - 1];
    uint64_t waited = time_ns - h->receive_time_ns;
    uint32_t delta = 0;

    assert(h->events > 0 && v->desc[0].offset == sizeof *h);
    assert(h->ranges <= BLOCK_RANGES_MAX && h->version == block_version(h->ranges));
    put(c, PACK_SHAPES, h->events);
    put(c, PACK_SHAPES, h->node);
    put(c, PACK_SHAPES, h->region | (uint32_t)h->ranges << 8);
    put(c, PACK_TIMES, waited << 1 ^ -(waited >> 63));
    for (const struct block_desc *d = v->desc; d <= last; d++) {
        put(c, PACK_SHAPES, d->bytes);
        put(c, PACK_SHAPES, d->session_flags);
        put(c, PACK_TIMES, (uint32_t)(d->receive_delta_ns - delta));
        delta = d->receive_delta_ns;
    }
    put_content(c, h + 1, last->offset + last->bytes - sizeof *h);
    put_content(c, block_ranges(h), h->ranges * sizeof(struct block_range));
}

void pack_columns_reset(struct pack_columns *c, uint64_t first, const uint8_t before[SHA256_BYTES])
{
    c->range = pack_range_empty(first, before);
    memcpy(c->end, c->begin, sizeof c->end);
}

void pack_columns_put(struct pack_columns *c, const uint8_t *hash_key, const struct log_record *r,
                      const void *payload)
{
    struct block_view view;
    const struct block_view *v = view_of(r, payload, &view);

    assert(r->payload_bytes <= BLOCK_PAYLOAD_MAX);
    put(c, PACK_SHAPES, r->term - c->range.last_term);
    put(c, PACK_SHAPES, r->type);
    put(c, PACK_TIMES, r->time_ns - c->range.last_time_ns);
    if (v != NULL && block_is_described(hash_key, v)) {
        put_block(c, v, r->time_ns);
    } else {
        put(c, PACK_SHAPES, 0);
        put(c, PACK_SHAPES, r->payload_bytes);
        put_content(c, payload, r->payload_bytes);
    }
    add_to_range(&c->range, r, v);
}

/* --- together --------------------------------------------------------------------------------- */

struct cursor {
    struct wire column[PACK_COLUMNS];
    bool bad;
};

static inline uint64_t get(struct cursor *c, unsigned column, uint64_t max)
{
    uint64_t value;

    if (wire_varint(&c->column[column], &value) && value <= max)
        return value;
    c->bad = true;
    return 0;
}

static bool get_content(struct cursor *c, void *to, size_t bytes)
{
    struct wire *w = &c->column[PACK_CONTENT];

    if (c->bad || bytes > wire_left(w))
        return false;
    memcpy(to, w->at, bytes);
    w->at += bytes;
    return true;
}

static bool get_block(struct cursor *c, const uint8_t *hash_key, uint32_t events,
                      struct log_record *r, uint8_t *payload)
{
    struct block_header h = { .magic = BLOCK_MAGIC, .events = events };
    struct block_desc *desc;
    struct cursor ahead;
    uint32_t end = sizeof h, delta = 0, shape, range_bytes;

    assert(events <= BLOCK_EVENTS_MAX && ((uintptr_t)payload & 7) == 0);
    h.node = (uint16_t)get(c, PACK_SHAPES, UINT16_MAX);
    shape = (uint32_t)get(c, PACK_SHAPES, BLOCK_RANGES_MAX << 8 | UINT8_MAX);
    h.region = (uint8_t)shape;
    h.ranges = (uint16_t)(shape >> 8);
    h.version = block_version(h.ranges);
    range_bytes = h.ranges * (uint32_t)sizeof(struct block_range);
    h.receive_time_ns = r->time_ns - (uint64_t)wire_unzigzag(get(c, PACK_TIMES, UINT64_MAX));
    ahead = *c;
    for (uint32_t i = 0; i < events; i++) {
        end += (uint32_t)get(&ahead, PACK_SHAPES, UINT16_MAX);
        get(&ahead, PACK_SHAPES, UINT8_MAX);
    }
    h.desc_offset = roundup(end, 8) + range_bytes;
    r->payload_bytes = h.desc_offset + events * (uint32_t)sizeof *desc;
    if (ahead.bad || r->payload_bytes > BLOCK_PAYLOAD_MAX ||
        !get_content(c, payload + sizeof h, end - sizeof h) ||
        !get_content(c, payload + h.desc_offset - range_bytes, range_bytes))
        return false;
    memcpy(payload, &h, sizeof h);
    memset(payload + end, 0, h.desc_offset - range_bytes - end);
    desc = (struct block_desc *)(payload + h.desc_offset);
    end = sizeof h;
    for (struct block_desc *d = desc; d < desc + events; d++) {
        d->offset = end;
        d->bytes = (uint16_t)get(c, PACK_SHAPES, UINT16_MAX);
        d->session_flags = (uint8_t)get(c, PACK_SHAPES, UINT8_MAX);
        d->receive_delta_ns = delta += (uint32_t)get(c, PACK_TIMES, UINT32_MAX);
        if (!block_describe(hash_key, payload + end, d->bytes, d))
            return false;
        end += d->bytes;
    }
    return !c->bad;
}

static bool get_record(void *arg, const uint8_t *hash_key, const struct pack_range *so_far,
                       struct log_record *r, uint8_t *payload)
{
    struct cursor *c = arg;
    uint32_t events;

    r->index = so_far->last + 1;
    r->term = so_far->last_term + get(c, PACK_SHAPES, UINT64_MAX);
    r->type = (uint32_t)get(c, PACK_SHAPES, UINT32_MAX);
    r->time_ns = so_far->last_time_ns + get(c, PACK_TIMES, UINT64_MAX);
    events = (uint32_t)get(c, PACK_SHAPES, BLOCK_EVENTS_MAX);
    if (events > 0)
        return get_block(c, hash_key, events, r, payload);
    r->payload_bytes = (uint32_t)get(c, PACK_SHAPES, BLOCK_PAYLOAD_MAX);
    return get_content(c, payload, r->payload_bytes);
}

static bool find_columns(struct cursor *c, const uint8_t *plain, uint64_t plain_bytes)
{
    uint32_t bytes[2];
    uint64_t content;

    if (plain_bytes < sizeof bytes)
        return false;
    memcpy(bytes, plain, sizeof bytes);
    content = sizeof bytes + bytes[PACK_SHAPES] + bytes[PACK_TIMES];
    if (content > plain_bytes)
        return false;
    c->column[PACK_SHAPES] = wire_init(plain + sizeof bytes, bytes[PACK_SHAPES]);
    c->column[PACK_TIMES] = wire_init(c->column[PACK_SHAPES].end, bytes[PACK_TIMES]);
    c->column[PACK_CONTENT] = wire_init(plain + content, plain_bytes - content);
    return true;
}

bool pack_rebuild(const struct pack_frame *f, const uint8_t *hash_key, pack_record_fn next,
                  void *arg, uint8_t *payloads, struct pack_record *ret)
{
    struct pack_range range = pack_range_empty(f->range.first, f->range.before);
    uint64_t offset = f->segment_offset;
    size_t used = 0;

    assert(f->range.last - f->range.first < PACK_FRAME_RECORDS_MAX);
    for (; range.last < f->range.last; ret++) {
        struct log_record *r = &ret->record;

        if (used >= PACK_FRAME_PAYLOAD_BYTES || !next(arg, hash_key, &range, r, payloads + used))
            return false;
        ret->payload = payloads + used;
        ret->segment_offset = offset;
        memcpy(ret->before, range.after, SHA256_BYTES);
        if (hash_key != NULL) {
            sha256(r->payload_sha256, ret->payload, r->payload_bytes, NULL, 0);
            pack_extend_chain(range.after, r);
        }
        pack_range_add(&range, r, ret->payload);
        used += roundup(r->payload_bytes, 8);
        offset += record_bytes(r->payload_bytes);
    }
    if (hash_key == NULL)
        memcpy(range.after, f->range.after, SHA256_BYTES);
    return memcmp(&range, &f->range, sizeof range) == 0;
}

bool pack_columns_get(const struct pack_frame *f, const uint8_t *hash_key, const uint8_t *plain,
                      uint8_t *payloads, struct pack_record *ret)
{
    struct cursor c = { .bad = false };

    return find_columns(&c, plain, f->extent.plain_bytes) &&
           pack_rebuild(f, hash_key, get_record, &c, payloads, ret);
}
