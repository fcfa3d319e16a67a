/*
 * followed.c - see followed.h.
 */
#include "cluster/node/followed.h"

#include <assert.h>
#include <errno.h>

#include "cluster/node/node_call.h"

#define ANSWER_NS NS_PER_S

void followed_note(struct cluster *c, uint64_t pack)
{
    struct followed *f = c->followed;

    assert(pack != 0);
    pthread_mutex_lock(&c->lock);
    f->ring[f->next].pack = pack;
    f->ring[f->next].at_ns = node_now_ns(c);
    f->next = (f->next + 1) % FOLLOWED_PACKS;
    if (f->wanted == pack) /* the member has asked again meanwhile */
        f->wanted = 0;
    pthread_mutex_unlock(&c->lock);
}

uint64_t followed_wanted(struct cluster *c, bool takes)
{
    uint64_t pack;

    pthread_mutex_lock(&c->lock);
    pack = c->followed->wanted;
    c->followed->wanted = takes ? 0 : pack;
    pthread_mutex_unlock(&c->lock);
    return pack;
}

int followed_ask(struct cluster *c, uint16_t node, uint64_t pack)
{
    const sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_chain_tag,
                                            .body.chain.pack = pack };
    sluice_v1_NodeReply reply;

    assert(pack != 0 && node != c->config.node);
    return cluster_ask_node(c, node, &request, ANSWER_NS, &reply) ?: reply.index == 1;
}

void followed_answer(const struct node_caller *to, uint64_t pack)
{
    struct followed *f = to->c->followed;
    sluice_v1_NodeReply reply = sluice_v1_NodeReply_init_zero;

    if ((to->ask == NULL && !to->remote.member) || pack == 0) {
        node_refuse(to, -EACCES, "only members may ask about a pack");
        return;
    }
    pthread_mutex_lock(&to->c->lock);
    for (unsigned i = 0; i < FOLLOWED_PACKS; i++)
        reply.index |=
            f->ring[i].pack == pack && node_now_ns(to->c) < f->ring[i].at_ns + FOLLOWED_NS;
    if (reply.index == 0)
        f->wanted = pack;
    pthread_mutex_unlock(&to->c->lock);
    if (reply.index == 0)
        jobs_tell(JOB_ON_LOG);
    node_answer(to, 0, &reply);
}
