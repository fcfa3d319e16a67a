/*
 * transcode.c - see transcode.h.
 */
#include "query/engine/transcode.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/columns/stripe_writer.h"
#include "cluster/disk/packed.h"
#include "query/engine/fetch.h"

/* Opening a writer takes longer than a stripe of so few events, and such a stripe leaves it small.
 * A query of a live feed makes one for the records since the query before. */
#define SHORT_EVENTS_MAX 2048u

static struct stripe_writer *_Atomic spare;

static struct unpacked_key key_of(const struct part *stripe)
{
    assert(stripe->form == PART_STRIPE && stripe->is_transcoded);
    return unpacked_key(stripe->first, stripe->digest, UNPACKED_TRANSCODED,
                        (uint32_t)(stripe->stripe.next - stripe->first));
}

struct unpacked *transcoded_get(const struct part *stripe) { return unpacked_get(key_of(stripe)); }

static void free_transcoded(void *transcoded)
{
    buffer_fini(&((struct transcoded *)transcoded)->bytes);
    free(transcoded);
}

static int begin(struct stripe_writer **ret, const struct part *stripe)
{
    *ret = stripe->events <= SHORT_EVENTS_MAX ? atomic_exchange(&spare, NULL) : NULL;
    return *ret != NULL ? 0 : stripe_writer_open(ret);
}

/* Takes the writer. e: the result of adding the records. */
static int end(struct unpacked **ret, const struct part *stripe, struct stripe_writer *w, int e)
{
    struct transcoded *t = calloc(1, sizeof *t);

    e = e ?: t != NULL ? stripe_writer_end(w, &t->bytes, &t->extent) : -ENOMEM;
    if (e == 0 && stripe->events <= SHORT_EVENTS_MAX)
        w = atomic_exchange(&spare, w);
    stripe_writer_close(w);
    if (e < 0 && t != NULL)
        free_transcoded(t);
    if (e < 0)
        return e;
    *ret = unpacked_add(key_of(stripe), t, sizeof *t + t->bytes.room, free_transcoded);
    return *ret != NULL ? 0 : -ENOMEM;
}

int transcode_segment(struct unpacked **ret, const struct part *stripe, const struct index *x,
                      const struct sealed_file *segment)
{
    struct fetch_buffer buffer;
    struct stripe_writer *w = NULL;
    struct index_cache cache;
    int e = fetch_buffer_init(&buffer) ?: begin(&w, stripe);

    cache.number = 0;
    for (uint64_t index = stripe->first; e == 0 && index < stripe->stripe.next; index++) {
        struct index_record row;
        struct log_record record;
        const void *payload;

        e = index_get_record_next(x, &cache, (uint32_t)(index - x->header.first), &row);
        e = e == -EILSEQ ? -EBADMSG : e;
        e = e ?: fetch_record(&buffer, segment, index, &row, &record, &payload);
        e = e ?: stripe_writer_add(w, &record, payload, NULL);
    }
    fetch_buffer_fini(&buffer);
    return end(ret, stripe, w, e);
}

static int add_frame(struct stripe_writer *w, const struct pack_frame *f,
                     const struct pack_record *r)
{
    int e = 0;

    for (uint64_t index = f->range.first; e == 0 && index <= f->range.last; index++, r++)
        e = stripe_writer_add(w, &r->record, r->payload, NULL);
    return e;
}

/* A frame from the bucket is checked against the chain. */
static int add_cold_frame(struct stripe_writer *w, const struct sealed_pack *p,
                          const struct pack_frame *f)
{
    struct cached_frame *frame;
    int e = sealed_pack_take(p, f, &frame);

    if (e < 0)
        return e;
    e = add_frame(w, f, frame->record);
    sealed_pack_give(p, frame);
    return e;
}

/* A local one is checked by its CRC, like the records of a segment. */
static int add_local_frame(struct stripe_writer *w, const struct sealed_pack *p,
                           const struct pack_frame *f)
{
    char error[PACK_ERROR_BYTES];
    const struct pack_record *records;
    struct unpacker *u = NULL;
    int e = unpacker_open(&u) ?: pack_skim_frame(p->pack, &p->source, f, u, &records, error);

    e = tiers_note_result(e, f->range.first) ?: add_frame(w, f, records);
    unpacker_close(u);
    return e;
}

int transcode_frame(struct unpacked **ret, const struct part *stripe, const struct sealed_pack *p)
{
    const struct pack_frame *f = pack_frame_of(p->pack, stripe->first);
    struct stripe_writer *w = NULL;
    const int e = begin(&w, stripe);

    assert(f != NULL && f->range.first == stripe->first &&
           f->range.last + 1 == stripe->stripe.next);
    return end(ret, stripe, w,
               e ?: (sealed_pack_is_cold(p) ? add_cold_frame : add_local_frame)(w, p, f));
}
