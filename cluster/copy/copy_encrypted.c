/*
 * copy_encrypted.c - writes the last segment and the base of an encrypted copy.
 */
#include "cluster/copy/copy_encrypted.h"

#include <errno.h>
#include <stdlib.h>

#include "base/crypto/encrypted_file.h"
#include "cluster/disk/tiers_private.h"

int copy_pack_open(struct copy_pack *p, struct disk *d, const uint8_t hash_key[HASH_KEY_BYTES],
                   const struct segment_header *h)
{
    int e = pack_output_open(&p->output, d, PACK_TEMPORARY);

    assert(p->writer == NULL && packed_access()->ring != NULL);
    p->sink = pack_output_sink(&p->output);
    e = e ?: pack_writer_open(&p->writer, &p->sink, hash_key, packed_access()->ring, p->error);
    return e ?: pack_writer_segment(p->writer, h);
}

int copy_pack_finish(struct copy_pack *p)
{
    struct disk *d = p->output.disk;
    char text[PACK_FILE_NAME_BYTES];
    struct packed *back = NULL;
    struct pack_range range;
    struct pack_name name;
    int e = pack_writer_finish(p->writer, &range) ?: pack_output_finish(&p->output, 0, "");

    if (e < 0)
        return e;
    name = (struct pack_name){ range.first, range.last, p->output.id, false };
    pack_name_format(&name, text);
    e = packed_open(&back, d, d->tiers->cache, &name, PACK_TEMPORARY)
            ?: packed_verify(back, true, NULL, NULL);
    packed_close(back);
    e = e ?: d->ops->rename(d, PACK_TEMPORARY, text);
    return e ?: d->ops->sync_dir(d) ?: copy_pack_replaces(d, &name);
}

void copy_pack_close(struct copy_pack *p)
{
    pack_writer_close(p->writer);
    p->writer = NULL;
    pack_output_close(&p->output, true);
}

int copy_pack_replaces(struct disk *d, const struct pack_name *name)
{
    char from[PACK_FILE_NAME_BYTES], to[PACK_FILE_NAME_BYTES];
    struct segment_list list;
    int e = tiers_read_names(&list, d);

    assert(!name->stub);
    for (size_t i = 0; e == 0 && i < list.packs; i++) {
        struct pack_name old = list.pack[i];

        if (old.last < name->first || pack_name_compare(&old, name) == 0)
            continue;
        pack_name_format(&old, from);
        old.last = name->first - 1;
        pack_name_format(&old, to);
        e = old.first > old.last ? d->ops->remove(d, from) : d->ops->rename(d, from, to);
    }
    segment_list_fini(&list);
    return e ?: d->ops->sync_dir(d);
}

int copy_encrypted_base(struct disk *d, const struct log_base *b)
{
    const struct byte_source plain = byte_source_memory(b->state, b->bytes, BASE_NAME);
    struct buffer state = { 0 };
    const struct byte_sink to = byte_sink_memory(&state);
    struct log_base encrypted = *b;
    int e = encrypted_file_write(packed_access()->ring, BASE_NAME, &plain, &to, packed_error());

    assert(b->at.index > 0);
    assert(e < 0 || encrypted_file_is(state.data, state.bytes));
    encrypted.state = state.data;
    encrypted.bytes = state.bytes;
    if (e == 0)
        e = state.bytes <= BASE_STATE_BYTES_MAX ? base_write(d, &encrypted) : -EMSGSIZE;
    free(state.data);
    return e;
}
