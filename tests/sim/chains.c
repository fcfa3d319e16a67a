/*
 * chains.c - checks C1 of docs/design/shared-work.md: a node reads only a pack's checksums if the
 * member that it names as its checker has just followed that pack's hash chain.
 */
#include "tests/sim/sim.h"

#include <string.h>

#include "archiver/archiver_private.h"
#include "cluster/node/followed.h"

#define CHAINS_MAX 256u
#define ANSWER_NS  (2 * NS_PER_S) /* with the drift of clocks */

static struct {
    char name[BUCKET_NAME_BYTES];
    unsigned node;
    uint64_t at_ns;
} followed[CHAINS_MAX];
static unsigned followed_n;

static void note(const char *name)
{
    typeof(*followed) *f = &followed[followed_n++ % CHAINS_MAX];

    strcpy(f->name, name);
    f->node = number_of(sim.current);
    f->at_ns = sim.now_ns;
}

static bool has_followed(unsigned node, const char *name)
{
    for (unsigned i = 0; i < CHAINS_MAX; i++) {
        /* A verification writes the pack's entry before it is noted, and that may be slow. */
        if (followed[i].node == node && strcmp(followed[i].name, name) == 0 &&
            sim.now_ns < followed[i].at_ns + 2 * FOLLOWED_NS + ANSWER_NS)
            return true;
    }
    return false;
}

WRAP(object_verify);
int __wrap_object_verify(struct object_reader *r, uint64_t bytes_max)
{
    const int e = __real_object_verify(r, bytes_max);

    if (bytes_max == UINT64_MAX && e == 0)
        note(r->object.name);
    return e;
}

WRAP(archiver_check);
int __wrap_archiver_check(struct archiver *a, struct bucket_call *call,
                          const struct catalog_object *o, uint64_t bytes_max)
{
    char name[BUCKET_NAME_BYTES];

    catalog_name(o, CATALOG_PACK, name);
    if (bytes_max == OBJECT_ALL_SUMS && !has_followed(a->chain.checker, name))
        violation("C1: node %u relies on node %u, which has not followed the chain of %s",
                  number_of(sim.current), a->chain.checker, name);
    if (bytes_max == OBJECT_ALL_SUMS)
        reach(RARE_CHAIN_SHARED);
    return __real_archiver_check(a, call, o, bytes_max);
}
