/*
 * timeline.c - lists the segments, and fills the trees of their times; see timeline.h.
 */
#include "store/dedupe/timeline.h"

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/clock.h"

static size_t spans_bytes(size_t n)
{
    return sizeof(struct spans) + n * sizeof(struct span) + (2 * n + 2) * sizeof(struct node);
}

/* With room for n, and none yet. */
static struct spans *spans_new(size_t n)
{
    struct spans *s = calloc(1, spans_bytes(n));

    if (s != NULL)
        *s = (struct spans){ .tree = (struct node *)(s->at + n) };
    return s;
}

static struct times times_join(struct times a, struct times b)
{
    return (struct times){ MIN(a.min_ns, b.min_ns), MAX(a.max_ns, b.max_ns) };
}

static struct node fill_tree(struct spans *s, size_t node, size_t from, size_t to)
{
    struct node left, right;

    if (to - from == 1)
        return span_node(&s->at[from]);
    left = fill_tree(s, 2 * node, from, (from + to) / 2);
    right = fill_tree(s, 2 * node + 1, (from + to) / 2, to);
    s->tree[node] =
        (struct node){ times_join(left.all, right.all), times_join(left.apart, right.apart) };
    return s->tree[node];
}

void spans_fill_tree(struct spans *s)
{
    if (s->n > 0)
        s->tree[1] = fill_tree(s, 1, 0, s->n);
}

static void take_range(struct span *s, const struct pack_range *range)
{
    s->times = (struct times){ range->event_ns_min, range->event_ns_max };
    s->events = range->events;
    memcpy(s->digest, range->after, SHA256_BYTES);
}

/* Entry i of the list, or its tail. A local segment ends with the last record that was asked for,
 * because a truncation may replace the later ones. */
static struct sealed_segment listed_segment(const struct timeline *t,
                                            const struct sealed_list *list, size_t i)
{
    struct sealed_segment s = i < list->n ? list->at[i] : list->tail;

    if (i == list->n || (s.tier <= SEALED_PACKED && s.next - 1 > t->listed_to)) {
        s.next = t->listed_to + 1;
        s.next_epoch = 0;
    }
    return s;
}

static bool is_same(const struct sealed_segment *a, const struct sealed_segment *b)
{
    return a->first == b->first && a->next == b->next && a->epoch == b->epoch &&
           (a->tier == SEALED_PLAIN) == (b->tier == SEALED_PLAIN);
}

static void read_span(struct span *span, int dir)
{
    const struct sealed_segment *s = &span->segment;
    struct pack_range range;

    if (s->tier == SEALED_PLAIN ? plain_keys_read(dir, s, &range) == 0
                                : sealed_range(dir, s, &range) == 0 && range.last + 1 >= s->next)
        take_range(span, &range);
}

/* Committed records never change, so the times that are known stay. */
static void read_spans(struct spans *to, const struct timeline *t, const struct sealed_list *list)
{
    const struct span *old = t->spans != NULL ? t->spans->at : NULL;
    size_t left = t->spans != NULL ? t->spans->n : 0;

    for (; to->n <= list->n; to->n++) {
        const struct sealed_segment s = listed_segment(t, list, to->n);
        struct span *span = &to->at[to->n];

        if (s.first > t->listed_to)
            break;
        for (; left > 0 && old->segment.first < s.first; left--)
            old++;
        *span = (struct span){ .times = { 0, UINT64_MAX } };
        if (left > 0 && is_same(&old->segment, &s))
            *span = *old;
        if (span->segment.pack.id != s.pack.id)
            span->retry_ns = 0;
        span->segment = s;
        if (span->times.max_ns == UINT64_MAX)
            read_span(span, t->dir);
    }
    spans_fill_tree(to);
}

int timeline_list(struct timeline *t, uint64_t last)
{
    struct sealed_list list;
    struct spans *spans;
    int e = sealed_list_read_brief(&list, t->dir);

    if (e < 0)
        return e;
    spans = spans_new(list.n + 1);
    if (spans == NULL || list.tail.first == 0) {
        e = list.tail.first == 0 ? -EAGAIN : -ENOMEM;
        free(spans);
    } else {
        t->listed_to = MAX(last, t->listed_to);
        t->listed_from = list.n > 0 ? list.at[0].first : list.tail.first;
        read_spans(spans, t, &list);
        free(t->spans);
        t->spans = spans;
        t->listed_ns = clock_monotonic_ns();
    }
    sealed_list_fini(&list);
    return e;
}

/* A stub's successor may divide the segments differently, so the key has its id. */
int timeline_open_stub(struct unpacked **ret, int dir, const struct span *stub)
{
    const struct sealed_segment *all = &stub->segment;
    const struct unpacked_key key =
        unpacked_key(all->first, stub->digest, UNPACKED_SPANS, (uint32_t)all->pack.id);
    struct spans *spans;
    struct sealed_pack p;
    size_t bytes;
    int e;

    if ((*ret = unpacked_get(key)) != NULL)
        return 0;
    e = sealed_pack_open(dir, all, false, &p);
    if (e < 0)
        return e;
    if (p.pack->range.last + 1 < all->next) {
        sealed_pack_close(&p);
        return -ENOENT;
    }
    bytes = spans_bytes(p.pack->segments);
    spans = spans_new(p.pack->segments);
    for (const struct pack_segment *at = p.segment;
         spans != NULL && at <= pack_segment_of(p.pack, all->next - 1); at++) {
        spans->at[spans->n].segment = sealed_segment_in(all, at);
        take_range(&spans->at[spans->n++], &at->range);
    }
    sealed_pack_close(&p);
    if (spans == NULL)
        return -ENOMEM;
    spans_fill_tree(spans);
    *ret = unpacked_add(key, spans, bytes, free);
    return *ret != NULL ? 0 : -ENOMEM;
}
