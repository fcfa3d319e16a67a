/*
 * sealed_stripe.c - a stripe of a local or archived pack as a source of bytes; see sealed.h.
 */
#include <errno.h>

#include "cluster/disk/packed.h"
#include "cluster/read/sealed.h"

static int read_stripe(void *arg, void *buf, size_t bytes, uint64_t offset)
{
    const struct sealed_stripe *s = arg;

    return packed_read_stripe(s->packed, s->stripe, buf, bytes, offset);
}

int sealed_stripe_init(struct sealed_stripe *s, const struct sealed_pack *p,
                       const struct pack_stripe *g)
{
    assert(p->disk != NULL && g >= p->pack->stripe && g < p->pack->stripe + p->pack->stripes);
    *s = (struct sealed_stripe){ .source = { read_stripe, s, g->extent.bytes, p->source.name },
                                 .stripe = g,
                                 .packed = p->packed };
    return packed_check_hole(p->packed, g->range.first);
}

void sealed_stripe_announce(const struct sealed_stripe *s, struct pack_span *range, size_t n)
{
    packed_announce(s->packed, s->stripe, range, n);
}

int sealed_stripe_failed(struct sealed_stripe *s, int e)
{
    const int result = packed_stripe_failed(s->packed, s->stripe, e);
    const bool is_garbled = e == -EILSEQ && result == -EREMOTEIO;

    assert(result < 0);
    if (!is_garbled || !s->packed->waits || s->is_retried)
        return tiers_note_result(result, s->stripe->range.first);
    s->is_retried = true;
    return 0;
}

/* A pack that has replaced the last one may divide the records differently, so the CRC counts. */
int sealed_kept_open(struct sealed_kept *k, const struct sealed_stripe *from)
{
    const struct pack_stripe *g = from->stripe;
    int e;

    assert(k->stripe == NULL || k->reader != NULL);
    if (k->stripe != NULL && pack_stripe_fits(g, k->stripe) && k->crc == g->stored.crc)
        return 0;
    stripe_close(k->stripe);
    k->stripe = NULL;
    k->crc = g->stored.crc;
    e = k->reader == NULL ? stripe_reader_open(&k->reader) : 0;
    e = e ?: stripe_open(&k->stripe, &from->source, g->extent);
    if (e == 0 && !pack_stripe_fits(g, k->stripe))
        e = -EILSEQ;
    return e ?: stripe_reader_begin(k->reader, k->stripe);
}

void sealed_kept_fini(struct sealed_kept *k)
{
    stripe_reader_close(k->reader);
    stripe_close(k->stripe);
    *k = (struct sealed_kept){ 0 };
}
