/*
 * log_owner.c - see log_owner.h.
 */
#include "cluster/copy/log_owner.h"

#include <errno.h>

#include "cluster/log/twoslot.h"

int log_owner_read(const char *log_dir, struct node_state *ret)
{
    struct disk *d;
    int e = disk_real_open_shared(&d, log_dir);

    if (e < 0)
        return e;
    *ret = (struct node_state){ 0 };
    e = twoslot_peek(d, STATE_NAME, STATE_MAGIC, ret, STATE_BYTES_PLAIN);
    if (e == -EILSEQ)
        e = twoslot_peek(d, STATE_NAME, STATE_MAGIC, ret, sizeof *ret);
    d->ops->fini(d);
    return e < 0 ? e : 0;
}
