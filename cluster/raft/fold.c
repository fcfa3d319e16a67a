/*
 * fold.c - computes the state at an entry from the state before it, without a running node, and
 * makes a base of it.
 *
 * Thread: any.  Memory: a checkpoint, for a base.
 */
#include <assert.h>
#include <errno.h>
#include <pb_decode.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/disk/base.h"
#include "cluster/snapshot/checkpoint.h"
#include "cluster/raft/consensus.h"

/* Remembers the terms, as snapshot.c does: of each the last index. */
static void fold_trail(sluice_v1_Checkpoint *m, const struct log_record *r)
{
    pb_size_t n = m->trail_index_count;

    assert(n == 0 || (m->trail_term[n - 1] <= r->term && m->trail_index[n - 1] < r->index));
    if (n > 0 && m->trail_term[n - 1] == r->term) {
        m->trail_index[n - 1] = r->index;
        return;
    }
    if (n == sizeof m->trail_index / sizeof *m->trail_index) {
        m->trail_first = m->trail_index[0] + 1;
        n--;
        memmove(m->trail_index, m->trail_index + 1, n * sizeof *m->trail_index);
        memmove(m->trail_term, m->trail_term + 1, n * sizeof *m->trail_term);
    } else if (n == 0) {
        m->trail_first = r->index;
    }
    m->trail_index[n] = r->index;
    m->trail_term[n] = r->term;
    m->trail_index_count = m->trail_term_count = n + 1;
}

void fold_joining(sluice_v1_Joinings *list, const struct log_record *r, const void *payload)
{
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);
    sluice_v1_Audit audit;

    if (r->type == LOG_AUDIT &&
        pb_decode_ex(&in, sluice_v1_Audit_fields, &audit, PB_DECODE_NULLTERMINATED) &&
        audit.has_joining)
        *list = audit.joining;
}

int checkpoint_fold(const struct cluster_app *app, struct cluster_checkpoint *k,
                    const struct log_record *r, const void *payload)
{
    sluice_v1_Checkpoint *m = &k->message;
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);
    sluice_v1_Begins begins = sluice_v1_Begins_init_zero;
    struct block_view v;
    bool ok = true;

    fold_trail(m, r);
    m->events_by_type_count = BLOCK_TYPES;
    switch (r->type) {
    case LOG_EVENTS:
        if (block_view(&v, payload, r->payload_bytes) < 0)
            return -EILSEQ;
        for (uint32_t i = 0; i < v.header->events; i++)
            m->events_by_type[v.desc[i].type]++;
        break;
    case LOG_GENESIS:
        m->genesis = (sluice_v1_Genesis)sluice_v1_Genesis_init_zero;
        ok = pb_decode_ex(&in, sluice_v1_Genesis_fields, &m->genesis, PB_DECODE_NULLTERMINATED);
        m->has_genesis = true;
        break;
    case LOG_CHANGE:
        ok = r->payload_bytes <= sizeof m->configuration.bytes;
        if (ok)
            memcpy(m->configuration.bytes, payload, r->payload_bytes);
        m->configuration.size = (pb_size_t)r->payload_bytes;
        m->configuration_index = r->index;
        break;
    case LOG_BEGINS:
        ok = pb_decode_ex(&in, sluice_v1_Begins_fields, &begins, PB_DECODE_NULLTERMINATED);
        begins_keep_highest(&begins, &m->begins);
        m->begins = begins;
        m->has_begins = true;
        m->begins_entry = r->index;
        break;
    case LOG_POSITIONS:
    case LOG_RULES:
        m->positions_index = r->index;
        break;
    default:
        version_fold(&m->genesis, r, payload);
        fold_joining(&m->joining, r, payload);
        m->has_joining = m->joining.nodes_count > 0;
        break;
    }
    if (!ok)
        return -EILSEQ;
    return app->fold != NULL ? app->fold(app->arg, k, r, payload) : 0;
}

int checkpoint_make_base(struct cluster_checkpoint *k, struct log_base *ret)
{
    const sluice_v1_Checkpoint *m = &k->message;
    struct log_base b = { .at = { m->index, m->term, m->record_time_ns, { 0 } },
                          .state = malloc(CHECKPOINT_BYTES_MAX) };
    int e = b.state != NULL ? checkpoint_encode(k, b.state, &b.bytes) : -ENOMEM;

    memcpy(b.at.digest, m->digest, SHA256_BYTES);
    memcpy(b.log_id, m->genesis.cluster_id, sizeof b.log_id);
    if (e < 0)
        free(b.state);
    else
        *ret = b;
    return e;
}

int checkpoint_to_base(const void *state, size_t bytes, struct log_base *ret)
{
    struct cluster_checkpoint *k = calloc(1, sizeof *k);
    int e = k != NULL ? checkpoint_decode(state, bytes, k) : -ENOMEM;

    if (e == 0) {
        k->message.archived_first = 0;
        e = checkpoint_make_base(k, ret);
    }
    free(k);
    return e;
}
