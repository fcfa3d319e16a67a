/*
 * block_join.c - see block_join.h.
 *
 * A joined block has at most one request, which stands for all requests of its parts. An event's
 * position in that request is its number in the joined block, so each exception leads to its part.
 */
#include "cluster/log/block_join.h"

#include <string.h>
#include <sys/param.h>

uint64_t block_latest_receive_ns(const struct block *b)
{
    uint32_t delta_ns = 0;

    for (uint32_t i = 0; i < b->events; i++)
        delta_ns = MAX(delta_ns, b->desc[i].receive_delta_ns);
    return b->receive_time_ns + delta_ns;
}

struct block *block_join_last(struct block *first, uint32_t bytes_max)
{
    uint32_t bytes = LOG_HEADER_BYTES, events = 0, ranges = 0;
    uint64_t earliest_ns = UINT64_MAX, latest_ns = 0;
    struct block *last = first;

    assert(bytes_max <= BLOCK_BYTES_MAX);
    for (struct block *b = first; b != NULL; b = b->next) {
        const uint64_t own_latest_ns = block_latest_receive_ns(b);

        bytes += b->write.record.payload_bytes;
        events += b->events;
        ranges += b->ranges;
        earliest_ns = MIN(earliest_ns, b->receive_time_ns);
        latest_ns = MAX(latest_ns, own_latest_ns);
        if (bytes > bytes_max || events > BLOCK_EVENTS_MAX || ranges > BLOCK_RANGES_MAX ||
            latest_ns - earliest_ns > UINT32_MAX || b->fence != first->fence)
            break;
        last = b;
    }
    return last;
}

static void append_part(struct block *joined, const struct block *part)
{
    const uint32_t start = sizeof(struct block_header);
    const uint64_t later_ns = part->receive_time_ns - joined->receive_time_ns;

    assert(part->accepted == part->events && !part->late && part->fence == joined->fence);
    assert(joined->events + part->events <= BLOCK_EVENTS_MAX);
    assert(joined->ranges + part->ranges <= BLOCK_RANGES_MAX);
    assert(joined->bytes + part->bytes - start <= BLOCK_PAYLOAD_MAX);
    for (uint32_t i = 0; i < part->events; i++) {
        const uint32_t at = joined->events++;

        assert(later_ns + part->desc[i].receive_delta_ns <= UINT32_MAX); /* G3 */
        joined->desc[at] = part->desc[i];
        joined->desc[at].offset += joined->bytes - start;
        joined->desc[at].receive_delta_ns += (uint32_t)later_ns;
        joined->content[at] = part->content[i];
        joined->type[at] = part->type[i];
        joined->position[at] = (uint16_t)at;
        joined->request_of[at] = part->request_of[i] == REQUEST_NONE ? REQUEST_NONE : 0;
        joined->verdict[at] = VERDICT_COMMITTED;
    }
    memcpy(block_payload(joined) + joined->bytes, block_payload(part) + start, part->bytes - start);
    joined->bytes += part->bytes - start;
    memcpy(joined->range + joined->ranges, part->range, part->ranges * sizeof part->range[0]);
    joined->ranges += part->ranges;
    if (part->requests > 0)
        joined->requests = 1;
}

void block_join(struct block *joined, struct block *parts)
{
    const struct block_header *header = (const struct block_header *)block_payload(parts);

    assert(joined->parts == NULL);
    block_reset(joined);
    joined->parts = parts;
    joined->worker = parts->worker;
    joined->fence = parts->fence;
    joined->forward = parts->forward;
    joined->exceptions_before = 0;
    joined->receive_time_ns = UINT64_MAX;
    for (const struct block *part = parts; part != NULL; part = part->next)
        joined->receive_time_ns = MIN(joined->receive_time_ns, part->receive_time_ns);
    for (const struct block *part = parts; part != NULL; part = part->next)
        append_part(joined, part);
    block_seal(joined, header->node, header->region);
}

/* `first` is the number that the part's first event has in the joined block. */
static void copy_exceptions(struct block *part, const struct block *joined, uint32_t first)
{
    for (uint32_t i = 0; i < joined->exceptions; i++) {
        struct block_exception x = joined->exception[i];

        if (x.position < first || x.position >= first + part->events)
            continue;
        x.request = part->request_of[x.position - first];
        x.position = part->position[x.position - first];
        assert(x.request < part->requests && part->exceptions < BLOCK_EXCEPTIONS_MAX);
        part->exception[part->exceptions++] = x;
    }
}

static void copy_result(struct block *part, const struct block *joined, uint32_t first)
{
    part->accepted = 0;
    for (uint32_t i = 0; i < part->events; i++) {
        part->verdict[i] = joined->verdict[first + i];
        part->accepted += part->verdict[i] == VERDICT_COMMITTED;
        if (part->verdict[i] == VERDICT_CONFLICT)
            block_set_first(part, i, block_first_index(joined, first + i),
                            block_first_slot(joined, first + i));
    }
    copy_exceptions(part, joined, first);
    part->refuse_reason = joined->refuse_reason;
    part->index = part->accepted > 0 ? joined->index : 0;
    part->term = joined->term;
    part->forward = joined->forward;
}

struct block *block_split(struct block *joined, void *scratch)
{
    struct block *parts = joined->parts;
    uint32_t first = 0, slot = 0;

    for (struct block *part = parts; part != NULL; part = part->next) {
        copy_result(part, joined, first);
        /* The worker reads assigned ids from the payload, which must list only accepted events. */
        if (part->accepted > 0 && part->accepted < part->events)
            block_reseal(part, scratch);
        part->first_slot = slot;
        slot += part->accepted;
        first += part->events;
    }
    assert(first == joined->events && slot == joined->accepted); /* G2 */
    joined->parts = NULL;
    return parts;
}

/* The bytes of a record's events, which follow its header without gaps. */
static uint32_t event_bytes(const struct block_view *v)
{
    const struct block_desc *last = &v->desc[v->header->events - 1];

    return last->offset + last->bytes - v->desc[0].offset;
}

bool block_join_fits(const struct block *b, const struct block_view *v)
{
    const struct block_header *h = v->header;
    const uint32_t events = b->events + h->events, ranges = b->ranges + h->ranges;
    const size_t bytes =
        b->bytes + event_bytes(v) + ranges * sizeof *b->range + events * sizeof *b->desc;

    assert(b->events > 0);
    /* The padding needs no room of its own, because the limit is a multiple of 8. */
    if (bytes > BLOCK_PAYLOAD_MAX || events > BLOCK_EVENTS_MAX || ranges > BLOCK_RANGES_MAX)
        return false;
    if (h->receive_time_ns < b->receive_time_ns)
        return block_latest_receive_ns(b) - h->receive_time_ns <= UINT32_MAX;
    for (uint32_t i = 0; i < h->events; i++) {
        if (h->receive_time_ns - b->receive_time_ns > UINT32_MAX - v->desc[i].receive_delta_ns)
            return false;
    }
    return true;
}

void block_join_record(struct block *b, const struct block_view *v)
{
    const struct block_header *h = v->header;

    assert(b->events == 0 || block_join_fits(b, v));
    if (b->events == 0 || h->receive_time_ns < b->receive_time_ns) {
        for (uint32_t i = 0; i < b->events; i++)
            b->desc[i].receive_delta_ns += (uint32_t)(b->receive_time_ns - h->receive_time_ns);
        b->receive_time_ns = h->receive_time_ns;
    }
    for (uint32_t i = 0; i < h->events; i++) {
        const uint32_t at = b->events++;

        b->desc[at] = v->desc[i];
        b->desc[at].offset += b->bytes - v->desc[0].offset;
        b->desc[at].receive_delta_ns += (uint32_t)(h->receive_time_ns - b->receive_time_ns);
        b->type[at] = v->desc[i].type;
        b->verdict[at] = VERDICT_COMMITTED;
    }
    memcpy(block_payload(b) + b->bytes, v->payload + v->desc[0].offset, event_bytes(v));
    b->bytes += event_bytes(v);
    memcpy(b->range + b->ranges, block_ranges(h), h->ranges * sizeof *b->range);
    b->ranges += h->ranges;
}
