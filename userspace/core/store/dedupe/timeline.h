/*
 * timeline.h - the times of the log's stubs and local segments, in a binary tree. A search for one
 * time therefore takes as long in a year as in a day. Each stub has such a tree of its segments,
 * which is kept only in the cache.
 *
 * The list may be out of date. Its indexes and times stay true, but a file may be gone or be of
 * another kind. Reading that file then gives -ENOENT.
 *
 * Thread:  one owner, which may wait for the disk.
 * Memory:  220 bytes for each stub and each local segment.
 */
#ifndef SLUICE_STORE_DEDUPE_TIMELINE_H
#define SLUICE_STORE_DEDUPE_TIMELINE_H

#include "store/dedupe/search.h"
#include "store/unpacked.h"

struct span {
    struct sealed_segment segment;
    struct times times; /* max_ns is UINT64_MAX until it could be read */
    uint64_t events;
    uint8_t digest[SHA256_BYTES];
    uint64_t joined_to; /* the joint filter has the keys of its records up to this one; 0: none */
    uint64_t retry_ns;  /* it could not be read for that filter, and is left alone until then */
};

/* The times of some spans, and of those among them that the joint filter does not have whole. */
struct node {
    struct times all, apart;
};

struct spans {
    size_t n;
    struct node *tree; /* node 1 has all spans; 2n and 2n + 1 have the halves of node n */
    struct span at[];  /* in the order of the log; the tree follows */
};

struct timeline {
    int dir;             /* the log's; borrowed */
    struct spans *spans; /* NULL until they are listed; the owner frees them */
    uint64_t listed_from, listed_to, listed_ns;
};

static inline bool span_is_joined(const struct span *s)
{
    return s->joined_to + 1 >= s->segment.next;
}

static inline struct node span_node(const struct span *s)
{
    return (struct node){ s->times, span_is_joined(s) ? TIMES_NONE : s->times };
}

/* Lists the segments anew, at least up to this record. A span that has not changed keeps its
 * state. -EAGAIN: the log has no segment. */
int timeline_list(struct timeline *t, uint64_t last);
/* (*ret)->data are the spans of the stub's segments. */
int timeline_open_stub(struct unpacked **ret, int dir, const struct span *stub);
/* To be called after a span was joined, or is not any more. */
void spans_fill_tree(struct spans *s);

#endif
