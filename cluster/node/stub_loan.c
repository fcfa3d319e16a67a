/*
 * stub_loan.c - reads another member's stub piece by piece, as if it were the pack in the bucket.
 * Both nodes are open in the same epoch, so the records are the same on both.
 */
#include "cluster/node/stub_loan.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/disk/packed.h"
#include "cluster/disk/stub.h"
#include "cluster/node/node_call.h"

#define ANSWER_NS (2 * NS_PER_S)

static int find_stub(void *arg, const struct pack_name *name)
{
    struct pack_name *wanted = arg;

    if (name->first > wanted->first || name->last < wanted->first)
        return 0;
    *wanted = *name;
    return 1;
}

static int read_piece(struct cluster *c, const sluice_v1_StubRequest *q, sluice_v1_StubPiece *ret)
{
    struct pack_name name = { q->first, q->last, q->id, true };
    struct pack_file f;
    int e = q->id != 0 ? 1 : stub_list(c->disk, find_stub, &name);

    static_assert(sizeof ret->data.bytes >= STUB_LOCATOR_BYTES, "a piece holds a locator");
    e = e == 1 ? pack_file_open(&f, c->disk, &name) : e ?: -ENOENT;
    if (e < 0)
        return e;
    *ret = (sluice_v1_StubPiece){
        .first = name.first, .last = name.last, .id = name.id, .pack_bytes = f.trailer.pack_bytes
    };
    if (q->id == 0) {
        ret->data.size = (pb_size_t)f.trailer.locator_bytes;
        memcpy(ret->data.bytes, f.locator, ret->data.size);
    } else if (q->offset < f.trailer.held_from || q->offset >= ret->pack_bytes) {
        e = -EINVAL;
    } else {
        ret->data.size = (pb_size_t)MIN(sizeof ret->data.bytes, ret->pack_bytes - q->offset);
        e = pack_file_read(&f, ret->data.bytes, ret->data.size, q->offset);
    }
    pack_file_close(&f);
    return e;
}

void stub_loan_answer(const struct node_caller *to, const sluice_v1_StubRequest *q)
{
    struct cluster *c = to->c;
    sluice_v1_NodeReply reply = sluice_v1_NodeReply_init_zero;
    struct cluster_tiers tiers;
    int e = -EAGAIN;

    archived_tell(c, &tiers);
    if (to->ask == NULL && !to->remote.member)
        e = -EACCES;
    else if (tiers.open && q->epoch == c->state.term >> CLUSTER_EPOCH_SHIFT)
        e = read_piece(c, q, &reply.stub);
    reply.has_stub = e == 0;
    node_answer(to, e, &reply);
}

struct loan {
    struct cluster *c;
    uint16_t node;
    uint64_t history;
    sluice_v1_NodeStatus self;
    sluice_v1_NodeRequest request;
    sluice_v1_NodeReply reply;
    char locator[STUB_LOCATOR_BYTES];
};

/* Fails once a failover may have cut the pack's records. A later cut stops the stub (stub.h). */
static int read_lent(void *arg, void *buf, size_t bytes, uint64_t offset)
{
    struct loan *l = arg;
    const sluice_v1_StubPiece *piece = &l->reply.stub;

    for (size_t at = 0; at < bytes; at += piece->data.size) {
        int e;

        l->request.body.stub.offset = offset + at;
        e = cluster_ask_node(l->c, l->node, &l->request, ANSWER_NS, &l->reply);
        if (e < 0 || piece->data.size == 0)
            return e < 0 ? e : -EBADMSG;
        memcpy((char *)buf + at, piece->data.bytes, MIN(piece->data.size, bytes - at));
    }
    return cluster_history(l->c) == l->history &&
                   cluster_epoch(l->c, 0) == l->request.body.stub.epoch
               ? 0
               : -EAGAIN;
}

static int take_from(struct loan *l, struct disk *d, uint64_t epoch, uint64_t index)
{
    const sluice_v1_StubPiece *piece = &l->reply.stub;
    sluice_v1_StubRequest *q = &l->request.body.stub;
    struct byte_source from = { read_lent, l, 0, "another node's stub" };
    char error[PACK_ERROR_BYTES];
    struct pack *p = NULL;
    int e;

    assert(index > 0 && l->node != 0);
    l->request.which_body = sluice_v1_NodeRequest_stub_tag;
    *q = (sluice_v1_StubRequest){ .epoch = epoch, .first = index };
    e = cluster_ask_node(l->c, l->node, &l->request, ANSWER_NS, &l->reply);
    if (e < 0 || piece->data.size >= sizeof l->locator)
        return e < 0 ? e : -EBADMSG;
    memcpy(l->locator, piece->data.bytes, piece->data.size);
    l->locator[piece->data.size] = '\0';
    *q = (sluice_v1_StubRequest){
        .epoch = epoch, .first = piece->first, .last = piece->last, .id = piece->id
    };
    from.bytes = piece->pack_bytes;
    e = pack_open(&p, &from, packed_access()->ring, error);
    /* A stub that a failover has shortened has records that are not the log's. */
    if (e == 0 && (p->range.last != q->last || p->range.first > index || p->range.last < index))
        e = -ENOENT;
    e = e ?: stub_add(d, p, &from, l->locator);
    pack_close(p);
    return e;
}

int stub_loan_take(struct cluster *c, struct disk *d, uint64_t index)
{
    struct loan *l = calloc(1, sizeof *l);
    const uint64_t history = cluster_history(c), epoch = cluster_epoch(c, 0);
    int e = l != NULL ? cluster_self(c, &l->self, NULL) ?: -ENOENT : -ENOMEM;

    for (pb_size_t i = 0; e == -ENOENT && i < l->self.members_count; i++) {
        l->c = c;
        l->history = history;
        l->node = (uint16_t)l->self.members[i].node;
        if (l->node != l->self.node && take_from(l, d, epoch, index) == 0)
            e = 0;
    }
    free(l);
    return e;
}
