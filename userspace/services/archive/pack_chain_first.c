/*
 * pack_chain_first.c - finds the record with which an archive's log begins, so that packs which
 * retention has removed can be told from packs that are lost.
 *
 * The leader notes it in the bucket. Earlier releases did not, so the log's own entries count, too:
 * those in the newest pack, and the state before that pack.
 */
#include "archive/pack_chain.h"

#include <pb_decode.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/text_fault.h"
#include "cluster/snapshot/checkpoint.h"

static int first_of_state(struct object_reader *r, uint64_t *first)
{
    struct cluster_checkpoint *k = calloc(1, sizeof *k);
    void *state = NULL;
    size_t bytes = 0;
    const int e = k != NULL
                      ? object_read_base(r, &state, &bytes)
                      : text_fail(r->call->why, BUCKET_WHY_BYTES, -ENOMEM, "there is no memory");

    if (e == 0 && checkpoint_decode(state, bytes, k) == 0)
        *first = MAX(*first, k->message.begins.index);
    free(state);
    free(k);
    return e;
}

static uint64_t first_of_record(const struct pack_record *r)
{
    pb_istream_t in = pb_istream_from_buffer(r->payload, r->record.payload_bytes);
    sluice_v1_Begins b = sluice_v1_Begins_init_zero;

    return pb_decode_ex(&in, sluice_v1_Begins_fields, &b, PB_DECODE_NULLTERMINATED) ? b.index : 0;
}

static int first_of_frames(struct object_reader *r, uint64_t *first)
{
    char error[PACK_ERROR_BYTES] = "there is no memory";
    const struct pack_record *records;
    struct unpacker *u = NULL;
    int e = unpacker_open(&u);

    for (uint32_t i = 0; e == 0 && i < r->pack->frames; i++) {
        const struct pack_frame *f = &r->pack->frame[i];

        e = pack_read_frame(r->pack, &r->source, f, u, &records, error);
        for (uint64_t k = 0; e == 0 && k <= f->range.last - f->range.first; k++) {
            if (records[k].record.type == LOG_BEGINS)
                *first = MAX(*first, first_of_record(&records[k]));
        }
    }
    unpacker_close(u);
    return e == 0 ? 0 : r->error ?: text_fail(r->call->why, BUCKET_WHY_BYTES, e, "%s", error);
}

/* Of the packs that begin before that record, the one that ends last. */
static const struct catalog_object *newest_before(const struct catalog *catalog, uint64_t index)
{
    const struct catalog_object *newest = NULL;

    CATALOG_EACH (o, catalog) {
        if (o->first < index && catalog_is_usable(o) && !o->has[CATALOG_LOST] &&
            (newest == NULL || o->last > newest->last))
            newest = o;
    }
    return newest;
}

int pack_chain_find_first(struct pack_chain *c, const struct catalog *catalog, uint64_t enough,
                          uint64_t *ret)
{
    const struct catalog_object *o = newest_before(catalog, UINT64_MAX);
    uint64_t first = 0;
    int e = catalog_read_first(c->bucket, &c->call, &first);

    while (e == 0 && o != NULL && first < enough) {
        struct object_reader r;
        bool has_state;

        e = object_open(&r, c->bucket, &c->call, c->ring, o) ?: first_of_state(&r, &first);
        has_state = e == 0;
        if ((has_state || e == -ENODATA) && first < enough)
            e = first_of_frames(&r, &first);
        object_close(&r);
        o = has_state ? NULL : newest_before(catalog, o->first);
        e = e == -EILSEQ || e == -ENOENT ? 0 : e; /* an earlier pack may know enough */
    }
    if (e == 0)
        *ret = MAX(first, 1);
    return e;
}
