/*
 * aggregate.c - leads counts and bars through the parts. The whole minutes of a packed segment come
 * from its summary, which is on the node. Only the rest comes from its stripes or frames.
 */
#include <errno.h>

#include "query/engine/stripes.h"

static int add_part(struct run *r, const struct aggregate *a, struct part *part, uint64_t from_ns,
                    uint64_t to_ns)
{
    struct opened o;
    int e = opened_init(&o, r, part);

    if (e == 0)
        e = opened_error(&o, r, a->add(a->arg, &o, from_ns, to_ns));
    opened_fini(&o);
    return e;
}

static int add_packed(struct run *r, const struct aggregate *a, struct part *part,
                      uint64_t begin_ns, uint64_t end_ns);

static int add_list(struct run *r, const struct aggregate *a, const struct part_list *list,
                    uint64_t from_ns, uint64_t to_ns)
{
    int e = 0;

    for (size_t i = 0; e == 0 && i < list->n; i++) {
        struct part *part = list->at[i];

        if (part->first <= r->query->last && part->next > r->query->first &&
            part_overlaps(part, from_ns, to_ns) && !run_leaves_out(r, part))
            e = (part_has_frames(part) ? add_packed : add_part)(r, a, part, from_ns, to_ns);
    }
    return e;
}

static int add_frames(struct run *r, const struct aggregate *a, struct part *part, uint64_t from_ns,
                      uint64_t to_ns)
{
    struct part_list frames = { 0 };
    int e;

    if (from_ns >= to_ns || run_excludes(r, part))
        return 0;
    e = a->add_stripes != NULL && part->form == PART_PACKED ? stripes_list(r, part, &frames) : 0;
    if (e == 0 && frames.n > 0)
        e = a->add_stripes(a->arg, &frames, from_ns, to_ns);
    else if (e == 0)
        e = frames_list(&r->frames, &part->segment, part->first, r->query->last, &frames)
                ?: add_list(r, a, &frames, from_ns, to_ns);
    parts_put(&frames);
    return e;
}

static int add_packed(struct run *r, const struct aggregate *a, struct part *part,
                      uint64_t begin_ns, uint64_t end_ns)
{
    uint64_t from_ns = begin_ns, to_ns = end_ns;
    struct opened o;
    int e = opened_init(&o, r, part);
    bool suffice = e == 0 && opened_is_whole(&o, r->query);

    if (part->time_min < from_ns)
        from_ns += (INDEX_MINUTE_NS - from_ns % INDEX_MINUTE_NS) % INDEX_MINUTE_NS;
    if (part->time_max >= to_ns)
        to_ns -= to_ns % INDEX_MINUTE_NS;
    suffice = suffice && from_ns >= begin_ns && from_ns < to_ns;
    if (suffice && a->totals_suffice != NULL)
        e = a->totals_suffice(a->arg, &o, &suffice);
    if (e == 0 && suffice)
        e = a->add(a->arg, &o, from_ns, to_ns);
    opened_fini(&o);
    if (e != 0 && e != -ENODATA)
        return e;
    if (!suffice)
        return add_frames(r, a, part, begin_ns, end_ns);
    e = add_frames(r, a, part, begin_ns, from_ns);
    return e == 0 ? add_frames(r, a, part, to_ns, end_ns) : e;
}

int run_aggregate(struct run *r, const struct aggregate *a)
{
    int e;

    r->aggregates = true;
    e = add_list(r, a, &r->list, r->query->from_ns, r->query->to_ns);
    r->aggregates = false;
    return e;
}

int run_aggregate_part(struct run *r, const struct aggregate *a, struct part *part)
{
    const struct part_list one = { .at = &part, .n = 1 };

    return add_list(r, a, &one, r->query->from_ns, r->query->to_ns);
}
