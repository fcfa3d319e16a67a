/*
 * pack_stripe.c - reads the stripes of a pack: any range of their bytes, or their frames.
 */
#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "cluster/pack/pack_format.h"

struct pack_span pack_stripe_span(const struct pack *p, const struct pack_stripe *g,
                                  uint64_t offset, size_t bytes)
{
    const uint64_t from = offset / PACK_PAGE_BYTES * PACK_PAGE_STORED;
    const uint64_t to = howmany(offset + bytes, PACK_PAGE_BYTES) * PACK_PAGE_STORED;

    assert(bytes > 0 && offset + bytes <= g->extent.bytes);
    if (p->key_id[0] == '\0')
        return (struct pack_span){ g->stored.offset + offset, (uint32_t)bytes };
    return (struct pack_span){ g->stored.offset + from,
                               (uint32_t)(MIN(to, g->stored.bytes) - from) };
}

int pack_decrypt_pages(const struct pack *p, struct pack_span s, uint8_t *data)
{
    uint8_t *to = data;

    assert(p->key_id[0] != '\0' && s.offset + s.bytes <= p->sections_offset);
    for (uint32_t at = 0; at < s.bytes; at += PACK_PAGE_STORED) {
        const uint32_t stored = MIN(PACK_PAGE_STORED, s.bytes - at);
        const uint32_t bytes = stored - CIPHER_TAG_BYTES;
        int e;

        assert(stored > CIPHER_TAG_BYTES);
        e = cipher_decrypt(&p->private->cipher, PACK_LABEL, s.offset + at, data + at, bytes);
        if (e < 0)
            return e;
        memmove(to, data + at, bytes);
        to += bytes;
    }
    return 0;
}

int pack_stripe_read(const struct pack *p, const struct byte_source *from,
                     const struct pack_stripe *g, void *buf, size_t bytes, uint64_t offset)
{
    struct pack_span s;
    uint8_t *pages;
    int e;

    assert(g >= p->stripe && g < p->stripe + p->stripes);
    if (offset > g->extent.bytes || bytes > g->extent.bytes - offset)
        return -EILSEQ;
    if (bytes == 0)
        return 0;
    s = pack_stripe_span(p, g, offset, bytes);
    if (p->key_id[0] == '\0')
        return byte_source_read(from, buf, s.bytes, s.offset);
    pages = malloc(s.bytes);
    e = pages != NULL ? byte_source_read(from, pages, s.bytes, s.offset) : -ENOMEM;
    e = e ?: pack_decrypt_pages(p, s, pages);
    if (e == 0)
        memcpy(buf, pages + offset % PACK_PAGE_BYTES, bytes);
    free(pages);
    return e;
}

/* --- a loaded stripe -------------------------------------------------------------------------- */

void pack_loaded_forget(struct pack_loaded *l)
{
    stripe_close(l->stripe);
    *l = (struct pack_loaded){ .reader = l->reader, .stored = l->stored };
}

void pack_loaded_fini(struct pack_loaded *l)
{
    stripe_reader_close(l->reader);
    l->reader = NULL;
    buffer_fini(&l->stored);
    pack_loaded_forget(l);
}

bool pack_loaded_has(const struct pack_loaded *l, const struct pack *p, const struct pack_frame *f)
{
    return l->serial == p->private->serial && l->offset == f->extent.offset;
}

int pack_loaded_take(struct pack_loaded *l, const struct pack *p, const struct pack_stripe *g)
{
    const struct byte_source from = byte_source_memory(l->stored.data, l->stored.bytes, "a stripe");
    int e = l->reader == NULL ? stripe_reader_open(&l->reader) : 0;

    assert(l->stored.bytes == g->extent.bytes && p->private->serial > 0);
    pack_loaded_forget(l);
    e = e ?: stripe_open(&l->stripe, &from, g->extent);
    if (e == 0 && !pack_stripe_fits(g, l->stripe))
        e = -EILSEQ;
    e = e ?: stripe_reader_begin(l->reader, l->stripe) ?: stripe_load_all(l->reader, &from);
    if (e < 0) {
        pack_loaded_forget(l);
        return e;
    }
    l->serial = p->private->serial;
    l->offset = g->stored.offset;
    return 0;
}

static bool restore_record(void *arg, const uint8_t *hash_key, const struct pack_range *so_far,
                           struct log_record *ret, uint8_t *ret_payload)
{
    const struct pack_loaded *l = arg;
    const uint64_t number = so_far->last + 1 - l->stripe->first;

    assert(number < l->stripe->records);
    return l->stripe->record[number].payload_bytes <= BLOCK_PAYLOAD_MAX &&
           stripe_restore_record(l->reader, (uint32_t)number, hash_key, ret, ret_payload) == 0;
}

bool pack_loaded_get(struct pack_loaded *l, const struct pack_frame *f, const uint8_t *hash_key,
                     uint8_t *payloads, struct pack_record *ret)
{
    assert(l->stripe != NULL && l->offset == f->extent.offset);
    return pack_rebuild(f, hash_key, restore_record, l, payloads, ret);
}
