/*
 * joint.c - chooses the spans for the joint filter, and reads their keys; see joint.h.
 */
#include "store/dedupe/joint.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "base/clock.h"
#include "store/dedupe/filter.h"
#include "store/dedupe/table.h"

#define BLOCK_BYTES   (FILTER_WORDS * sizeof(uint64_t))
#define BYTES_MIN     (1u << 20)
#define BITS_WANTED   32u /* for each key: the filter then errs for one key in 50,000 */
#define BITS_MIN      10u /* at bytes_max: it then errs for one key in 100 */
#define GROWTH        4u  /* a new filter has room for so many times the keys that it needs now */
#define CREDIT_NS_MIN (1 * (int64_t)NS_PER_MS) /* so a few late events read no pack */
#define CREDIT_NS_MAX (50 * (int64_t)NS_PER_MS)
#define RETRY_NS      (60 * NS_PER_S)
#define KEPT_NS       (600 * NS_PER_S) /* longer than the pause between two files of a backfill */

static uint64_t *block_of(const struct joint *j, struct key128 key)
{
    return j->block + filter_block(key, j->bytes / BLOCK_BYTES) * FILTER_WORDS;
}

bool joint_lacks(struct joint *j, struct key128 key)
{
    const struct filter_bits bits = filter_bits(key);

    j->was_asked = true;
    return j->block != NULL && !filter_may_have(block_of(j, key), &bits);
}

void joint_clear(struct joint *j, struct timeline *t)
{
    if (j->block == NULL)
        return;
    table_unmap(j->block, j->bytes);
    j->block = NULL;
    j->bytes = j->keys = 0;
    for (size_t i = 0; i < t->spans->n; i++)
        t->spans->at[i].joined_to = 0;
    spans_fill_tree(t->spans);
}

void joint_rest(struct joint *j, struct timeline *t)
{
    if (j->was_asked)
        j->rests_since_ns = clock_monotonic_ns();
    else if (clock_monotonic_ns() > j->rests_since_ns + KEPT_NS)
        joint_clear(j, t);
    j->was_asked = false;
}

/* --- reading keys ----------------------------------------------------------------------------- */

static void add_key(void *arg, struct key128 key)
{
    struct joint *j = arg;

    filter_set(block_of(j, key), key);
    j->keys++;
}

static int add_frame(struct joint *j, const struct sealed_pack *p, const struct pack_frame *f)
{
    struct cached_frame *frame;
    struct block_view v;
    const int e = sealed_pack_take(p, f, &frame);

    if (e < 0)
        return e;
    for (uint64_t i = 0; i <= f->range.last - f->range.first; i++) {
        const struct pack_record *r = &frame->record[i];

        if (r->record.type == LOG_EVENTS &&
            block_view(&v, r->payload, r->record.payload_bytes) == 0)
            for (uint32_t slot = 0; slot < v.header->events; slot++)
                add_key(j, v.desc[slot].key);
    }
    sealed_pack_give(p, frame);
    return 0;
}

/* Adds the span's next stripe or frame. -EINPROGRESS: that is being downloaded. */
static int add_next(struct joint *j, int dir, struct span *s)
{
    const uint64_t index = MAX(s->joined_to + 1, s->segment.first);
    const struct pack_stripe *g;
    const struct pack_frame *f;
    struct sealed_pack p;
    int e = sealed_pack_open(dir, &s->segment, false, &p);

    if (e < 0)
        return e;
    f = pack_frame_of(p.pack, index);
    g = sealed_pack_is_cold(&p) ? NULL : pack_stripe_of(p.pack, index);
    e = g != NULL ? stripe_keys_each(&p, g, add_key, j) : -ENODATA;
    if (e == 0)
        s->joined_to = g->range.last;
    else if (e == -ENODATA && f != NULL && (e = add_frame(j, &p, f)) == 0)
        s->joined_to = f->range.last;
    sealed_pack_close(&p);
    return e;
}

/* --- choosing --------------------------------------------------------------------------------- */

/* The spans that a question asks, and that can be joined. */
struct wanted {
    struct span *next; /* one that is apart, and if possible begun; NULL: there is none */
    uint64_t events, joined_events;
};

static struct wanted wanted_by(const struct joint *j, struct spans *spans,
                               const struct dedupe_question *q, uint64_t now_ns)
{
    struct wanted w = { 0 };

    for (struct span *s = spans->at; s < spans->at + spans->n; s++) {
        if (s->segment.tier == SEALED_PLAIN || s->events == 0 || now_ns < s->retry_ns ||
            s->events * BITS_MIN > j->bytes_max * 8 ||
            !question_overlaps(q, s->segment.first, s->segment.next - 1, s->times))
            continue;
        w.events += s->events;
        if (span_is_joined(s))
            w.joined_events += s->events;
        else if (w.next == NULL || s->joined_to > 0)
            w.next = s;
    }
    return w;
}

static bool has_room(const struct joint *j, const struct span *s)
{
    const uint64_t bits = j->bytes < j->bytes_max ? BITS_WANTED : BITS_MIN;

    return s->joined_to > 0 || (j->keys + s->events) * bits <= j->bytes * 8;
}

/* A filter cannot grow or lose keys, so it begins anew: larger, or once most of its keys are of
 * other times. A filter of the largest size that serves these questions stays. */
static void begin_anew(struct joint *j, struct timeline *t, const struct wanted *w)
{
    const uint64_t needed = GROWTH * (j->keys + w->events - w->joined_events) * BITS_WANTED / 8;
    const uint64_t bytes = MIN(table_map_bytes(MAX(needed, BYTES_MIN)), j->bytes_max);

    if (j->bytes == j->bytes_max && w->joined_events * 2 >= j->keys)
        return;
    joint_clear(j, t);
    j->block = table_map(bytes);
    j->bytes = j->block != NULL ? bytes : 0;
}

/* Returns false if there is nothing more to do for now. */
static bool step(struct joint *j, struct timeline *t, const struct dedupe_question *q,
                 uint64_t now_ns)
{
    const struct wanted w = wanted_by(j, t->spans, q, now_ns);
    int e;

    if (w.next == NULL)
        return false;
    if (!has_room(j, w.next)) {
        begin_anew(j, t, &w);
        return false;
    }
    e = add_next(j, t->dir, w.next);
    if (e < 0 && e != -EINPROGRESS)
        w.next->retry_ns = now_ns + RETRY_NS;
    if (span_is_joined(w.next))
        spans_fill_tree(t->spans);
    if (e == -ENOENT) /* searches do not notice another file while the filters are cached */
        (void)timeline_list(t, 0);
    return e != -EINPROGRESS;
}

void joint_extend(struct joint *j, struct timeline *t, const struct dedupe_question *q,
                  uint64_t lost_ns)
{
    uint64_t now_ns;

    j->credit_ns = MIN(j->credit_ns + (int64_t)lost_ns, CREDIT_NS_MAX);
    if (j->credit_ns < CREDIT_NS_MIN)
        return;
    for (now_ns = clock_monotonic_ns(); j->credit_ns > 0;) {
        const uint64_t begun_ns = now_ns;
        const bool goes_on = step(j, t, q, now_ns);

        now_ns = clock_monotonic_ns();
        j->credit_ns -= (int64_t)(now_ns - begun_ns);
        if (!goes_on)
            j->credit_ns = MIN(j->credit_ns, 0);
    }
    assert(j->bytes <= j->bytes_max);
}
