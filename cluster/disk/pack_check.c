/*
 * pack_check.c - opens each pack and stub of a directory anew, and reads what it has besides the
 * log's records.
 */
#include "cluster/disk/pack_check.h"

#include <errno.h>

#include "cluster/disk/tiers_private.h"

static int check_one(struct disk *d, const struct pack_name *name, const struct pack_check *c)
{
    struct packed *p;
    int e = packed_open(&p, d, &d->tiers->own, name, NULL);

    if (e == 0) {
        e = packed_verify(p, name->stub && p->file.trailer.held_from == 0, c->pace, c->arg);
        packed_close(p);
    }
    if (e == -EILSEQ)
        c->damaged(c->arg, name, tiers_error());
    return e == -EILSEQ || e == -ENOENT ? 0 : e;
}

int pack_check_all(struct disk *d, const struct pack_check *c)
{
    struct segment_list list;
    int e = tiers_read_names(&list, d);

    assert(c->damaged != NULL);
    for (size_t i = 0; e == 0 && i < list.packs; i++) {
        const struct pack_name *name = &list.pack[i];

        if (c->index == 0 || (name->first <= c->index && c->index <= name->last))
            e = check_one(d, name, c);
    }
    segment_list_fini(&list);
    pack_cache_close_packs(&d->tiers->own); /* so the segments of a damaged one fail, too */
    return e;
}
