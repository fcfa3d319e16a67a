/*
 * begins.c - where the log begins: applies LOG_BEGINS entries.
 *
 * The cluster agrees on the beginning like on any other entry. From that entry on, every node
 * treats everything below the beginning as forgotten, whether its disk still has it or not: readers
 * do not see it, and a duplicate of it is a new event. forget.c then frees the disk.
 *
 * Thread: the node's.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <pb_decode.h>

#include "base/clock.h"
#include "cluster/raft/consensus.h"

#define SEAL_NS (10 * NS_PER_S)

void begins_set(struct cluster *c, const sluice_v1_Begins *b, uint64_t entry)
{
    static const sluice_v1_Begins none = sluice_v1_Begins_init_zero;
    const uint64_t archived = c->engine->forget.archived_first;
    const uint64_t there = archived > 0 ? archived : c->config.log.base.index + 1;

    assert(b != NULL || entry == 0);
    c->engine->begins = entry > 0 ? *b : none;
    c->engine->begins_entry = entry;
    /* The entry that let a base's records go lies behind the base. Until a node that has adopted it
     * gets that entry, its readers would go on in the removed files. */
    atomic_store_explicit(&c->first_public,
                          c->engine->begins.index > there ? c->engine->begins.index : there,
                          memory_order_release);
}

/* Two that were checked at the same time can come in any order, so the numbers never go back. */
void begins_keep_highest(sluice_v1_Begins *b, const sluice_v1_Begins *before)
{
    if (b->index <= before->index) {
        b->index = before->index;
        b->last_event_epoch = before->last_event_epoch;
        b->last_event_index = before->last_event_index;
        b->last_event_slot = before->last_event_slot;
        b->frontier = before->frontier;
    }
    if (b->clock_ns < before->clock_ns)
        b->clock_ns = before->clock_ns;
    /* A cluster that begins with a copied log has an archive of its own. */
    if (b->archived < before->archived && !b->keeps_all)
        b->archived = before->archived;
    b->losses = before->losses + (b->lost != 0);
    if (b->lost < before->lost && !b->keeps_all)
        b->lost = before->lost;
}

/* The engine forgets the entries below the beginning with the next checkpoint, which is taken when
 * a segment ends. On a quiet or full node that would take too long. */
static void seal_soon(struct cluster *c)
{
    uint64_t due_ns = node_now_ns(c) + SEAL_NS;

    if (c->engine->seal_due_ns == 0 || due_ns < c->engine->seal_due_ns)
        c->engine->seal_due_ns = due_ns;
}

int begins_apply(struct cluster *c, const struct log_record *r, const void *payload)
{
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);
    sluice_v1_Begins b = sluice_v1_Begins_init_zero;

    if (!pb_decode_ex(&in, sluice_v1_Begins_fields, &b, PB_DECODE_NULLTERMINATED))
        return cluster_fail(c, -EBADMSG, "log: the new beginning at index %" PRIu64 ": %s",
                            r->index, PB_GET_ERROR(&in));
    if (b.index > r->index || b.archived > r->index)
        return cluster_fail(c, -EBADMSG, "log: index %" PRIu64 " lets it begin at %" PRIu64,
                            r->index, (uint64_t)b.index);
    begins_keep_highest(&b, &c->engine->begins);
    if (b.index > c->engine->begins.index)
        seal_soon(c);
    begins_set(c, &b, r->index);
    return 0;
}

const char *begins_check(const struct cluster *c, const sluice_v1_Begins *b)
{
    const sluice_v1_Begins *now = &c->engine->begins;

    if (b->index != 0 && b->index < now->index)
        return "the log begins later already";
    if (b->clock_ns != 0 && b->clock_ns < now->clock_ns)
        return "the log's time was confirmed up to a later moment already";
    if (b->index > c->applied_index || b->archived > c->applied_index)
        return "the log does not reach that place yet";
    if (b->index <= now->index && b->clock_ns <= now->clock_ns && b->archived <= now->archived &&
        b->lost == 0)
        return "this changes nothing";
    return NULL;
}
