/*
 * packs.c - makes parts of a pack's directory.
 */
#include "query/engine/packs.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/disk/packed.h"
#include "query/index/summary.h"

static struct part *part_of(const struct sealed_segment *s, const struct pack_range *range,
                            enum part_form form)
{
    struct part *part = malloc(sizeof *part);

    if (part == NULL)
        return NULL;
    *part = (struct part){ .users = 1,
                           .form = form,
                           .segment = *s,
                           .first = range->first,
                           .next = range->last < s->next ? range->last + 1 : s->next,
                           .is_cut = range->last >= s->next,
                           .time_min = range->event_ns_min,
                           .time_max = range->event_ns_max,
                           .events = range->events,
                           .first_record_ns = range->first_time_ns,
                           .record_time_ns = range->last_time_ns };
    memcpy(part->digest, range->after, sizeof part->digest);
    return part;
}

/* The part of the pack's segments from `at` on that make up s. NULL: no memory. */
static struct part *part_of_segments(const struct sealed_segment *s, const struct pack *pack,
                                     const struct pack_segment *at)
{
    const struct pack_segment *first = at;
    struct pack_range range = at->range;
    uint64_t log_bytes = at->end_offset - LOG_ALIGN;
    struct part *part;

    while (range.last + 1 < s->next && ++at < pack->segment + pack->segments) {
        (void)pack_range_join(&range, &at->range); /* pack_open() has checked that they fit */
        log_bytes += at->end_offset - LOG_ALIGN;
    }
    part = part_of(s, &range, at == first ? PART_PACKED : PART_SEGMENTS);
    if (part != NULL)
        part->log_bytes = log_bytes;
    return part;
}

static bool reaches(const struct sealed_pack *p, const struct sealed_segment *s)
{
    return p->pack->range.last + 1 >= s->next;
}

struct part *packs_part(int dir, const struct sealed_segment *s)
{
    const struct pack_range anything = {
        .first = s->first, .last = s->next - 1, .events = 1, .event_ns_max = UINT64_MAX
    };
    struct sealed_pack p;
    struct part *part = sealed_pack_open(dir, s, false, &p) == 0 && reaches(&p, s)
                            ? part_of_segments(s, p.pack, p.segment)
                            : part_of(s, &anything, PART_UNKNOWN);

    sealed_pack_close(&p);
    return part;
}

static int list_segments(struct part_list *list, const struct sealed_pack *p,
                         const struct sealed_segment *all, uint64_t first, uint64_t last)
{
    const struct pack_segment *end = p->pack->segment + p->pack->segments;
    int e = (list->at = malloc(p->pack->segments * sizeof *list->at)) != NULL ? 0 : -ENOMEM;

    for (const struct pack_segment *at = p->segment; e == 0 && at < end && at->range.first <= last;
         at++) {
        const struct sealed_segment s = sealed_segment_in(all, at);

        if (at->range.last < first)
            continue;
        list->at[list->n] = part_of_segments(&s, p->pack, at);
        e = list->at[list->n] != NULL ? 0 : -ENOMEM;
        list->n += e == 0;
    }
    return e;
}

int packs_list(int dir, const struct part *part, uint64_t first, uint64_t last,
               struct part_list *ret, bool *ret_moved)
{
    struct sealed_segment now = part->segment;
    struct sealed_pack p;
    int e = sealed_pack_open(dir, &now, true, &p);

    *ret = (struct part_list){ 0 };
    if (e == -ENODATA && ret_moved != NULL)
        *ret_moved = true;
    if (e < 0)
        return e == -ENODATA ? -ENOENT : e;
    now.pack = p.packed->file.name; /* under an old name, each part would read the directory */
    now.epoch = p.segment->epoch;
    e = reaches(&p, &now) ? list_segments(ret, &p, &now, first, MIN(last, now.next - 1)) : -ENOENT;
    sealed_pack_close(&p);
    if (e < 0)
        parts_put(ret);
    return e;
}

struct unpacked_key part_key(const struct part *part, enum unpacked_kind kind, const void *inputs,
                             size_t bytes)
{
    uint8_t digest[SHA256_BYTES];

    sha256(digest, part->digest, sizeof part->digest, inputs, bytes);
    return unpacked_key(part->first, digest, kind, (uint32_t)(part->next - part->first));
}

int part_index_open(struct part_index *ret, int dir, const struct part *part)
{
    *ret = (struct part_index){ .index = part->memory, .is_file = part_has_file(part) };
    if (ret->is_file)
        return index_open(&ret->index, dir, part->segment.epoch, part->segment.first);
    if (part->form == PART_PACKED && !part->is_cut &&
        summary_open(&ret->cached, dir, &part->segment, part->digest) == 0)
        ret->index = ret->cached->data;
    return ret->index != NULL ? 0 : -ENODATA;
}

void part_index_close(struct part_index *x)
{
    if (x->is_file)
        index_close(x->index);
    unpacked_put(x->cached);
    *x = (struct part_index){ 0 };
}
