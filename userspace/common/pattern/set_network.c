/*
 * set_network.c - from clauses to nodes, branches and edges: see set_private.h.
 *
 * At a node that is `depth` edges from the root, each clause goes into the branch for its test with
 * that number. Sorting brings the clauses of a branch together, and then those of an edge.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/compare.h"
#include "pattern/set_private.h"

struct item {
    const struct set_clause *clause;
    uint32_t branch; /* the id of its key, or CANDIDATE */
};

#define CANDIDATE UINT32_MAX

struct link {
    struct set_edge edge;
    const struct set_clause *clause;
};

static struct set_node *node_make(struct pattern_set *s, struct item *item, uint32_t n,
                                  uint32_t depth);

/* --- a branch --------------------------------------------------------------------------------- */

static int way_compare(const struct set_way *a, const struct set_way *b)
{
    if (a->bytes != b->bytes)
        return COMPARE(a->bytes, b->bytes);
    return a->kind != b->kind ? COMPARE(a->kind, b->kind) : COMPARE(a->is_folded, b->is_folded);
}

/* The parts that an edge does not use are 0. */
static int link_compare(const void *a, const void *b)
{
    const struct set_edge *x = &((const struct link *)a)->edge,
                          *y = &((const struct link *)b)->edge;
    int order = way_compare(&x->way, &y->way);

    if (order != 0)
        return order;
    if (x->range.low != y->range.low)
        return COMPARE(x->range.low, y->range.low);
    if (x->range.high != y->range.high)
        return COMPARE(x->range.high, y->range.high);
    if (x->text.word != y->text.word)
        return COMPARE(x->text.word, y->text.word);
    if (x->text.bytes != y->text.bytes || x->text.text == NULL)
        return COMPARE(x->text.bytes, y->text.bytes);
    return memcmp(x->text.text, y->text.text, x->text.bytes);
}

static __int128 highest_set(struct set_range_edge *e, uint32_t n)
{
    struct set_range_edge *middle = &e[n / 2];
    __int128 left, right;

    if (n == 0)
        return SET_NUMBER_ABSENT;
    left = highest_set(e, n / 2);
    right = highest_set(middle + 1, n - n / 2 - 1);
    middle->highest = left > right ? left : right;
    if (middle->range.high > middle->highest)
        middle->highest = middle->range.high;
    return middle->highest;
}

/* Edges come in their order. */
static bool edge_add(struct pattern_set *s, struct set_branch *b, const struct set_edge *e,
                     struct set_node *node)
{
    void **to;

    if (b->key->kind == KEY_NUMBER) {
        b->edge[b->n++] = (struct set_range_edge){ .range = e->range, .to = node };
        return true;
    }
    if (b->n == 0 || way_compare(&b->way[b->n - 1], &e->way) != 0) {
        b->way[b->n] = e->way;
        b->way[b->n++].owner = ++s->owners;
    }
    to = text_table_put(&s->table, b->way[b->n - 1].owner, &e->text);
    if (to == NULL)
        return false;
    assert(*to == NULL);
    *to = node;
    return true;
}

/* `behind` has room for a clause of each link. */
static bool edges_make(struct pattern_set *s, struct set_branch *b, const struct link *link,
                       uint32_t n, struct item *behind, uint32_t depth)
{
    uint32_t edges = 1, ways = 1;

    for (uint32_t i = 1; i < n; i++) {
        edges += link_compare(&link[i - 1], &link[i]) != 0;
        ways += way_compare(&link[i - 1].edge.way, &link[i].edge.way) != 0;
    }
    if (b->key->kind == KEY_NUMBER ? (b->edge = set_memory(s, edges, sizeof *b->edge)) == NULL
                                   : (b->way = set_memory(s, ways, sizeof *b->way)) == NULL)
        return false;
    for (uint32_t i = 0, same; i < n; i += same) {
        struct set_node *node;

        for (same = 0; i + same < n && link_compare(&link[i], &link[i + same]) == 0; same++)
            behind[same].clause = link[i + same].clause;
        node = node_make(s, behind, same, depth + 1);
        if (node == NULL || !edge_add(s, b, &link[i].edge, node))
            return false;
    }
    if (b->key->kind == KEY_NUMBER)
        highest_set(b->edge, b->n);
    return true;
}

static bool branch_make(struct pattern_set *s, struct set_branch *b, const struct item *item,
                        uint32_t n, uint32_t depth)
{
    uint32_t links = 0;
    struct set_edge *edge;
    struct item *behind;
    struct link *link;
    bool is_made = false;

    for (uint32_t i = 0; i < n; i++)
        links += item[i].clause->test[depth]->edges;
    assert(links > 0);
    b->key = item->clause->test[depth]->key;
    edge = calloc(links, sizeof *edge);
    link = calloc(links, sizeof *link);
    behind = calloc(links, sizeof *behind);
    if (edge != NULL && link != NULL && behind != NULL) {
        for (uint32_t i = 0, at = 0; i < n; i++) {
            const struct set_test *t = item[i].clause->test[depth];

            set_test_edges(t, edge);
            for (uint32_t k = 0; k < t->edges; k++)
                link[at++] = (struct link){ edge[k], item[i].clause };
        }
        qsort(link, links, sizeof *link, link_compare);
        is_made = edges_make(s, b, link, links, behind, depth);
    }
    free(edge);
    free(link);
    free(behind);
    return is_made;
}

/* --- a node ----------------------------------------------------------------------------------- */

static int item_compare(const void *a, const void *b)
{
    return COMPARE(((const struct item *)a)->branch, ((const struct item *)b)->branch);
}

static uint32_t same_branch(const struct item *item, uint32_t n)
{
    uint32_t same = 1;

    while (same < n && item[same].branch == item->branch)
        same++;
    return same;
}

/* Would it take longer to try the tests of a branch than to look the value up? The branch of an
 * attribute is only entered if the event has that, so it pays where a node has many clauses. */
static bool branch_pays(const struct item *item, uint32_t n, uint32_t depth, uint32_t in_node)
{
    const struct set_test *t = item->clause->test[depth];

    return n > 1 || (t->kind == TEST_TEXT && t->others > SET_FEW) ||
           (t->key->kind == KEY_ATTRIBUTE && in_node > SET_FEW);
}

/* Sorts the items by their branches, and counts these and the candidates, which come last. */
static void items_sort(struct set_node *node, struct item *item, uint32_t n, uint32_t depth)
{
    for (uint32_t i = 0; i < n; i++)
        item[i].branch =
            depth < item[i].clause->path ? item[i].clause->test[depth]->key->id : CANDIDATE;
    qsort(item, n, sizeof *item, item_compare);
    for (uint32_t i = 0, same; i < n; i += same) {
        same = same_branch(&item[i], n - i);
        if (item[i].branch == CANDIDATE || !branch_pays(&item[i], same, depth, n)) {
            node->candidates += same;
            for (uint32_t k = 0; k < same; k++)
                item[i + k].branch = CANDIDATE;
        } else if (item[i].branch < event_members()) {
            node->member_branches++;
        } else {
            node->attribute_branches++;
        }
    }
    qsort(item, n, sizeof *item, item_compare);
}

static struct set_node *node_make(struct pattern_set *s, struct item *item, uint32_t n,
                                  uint32_t depth)
{
    struct set_node *node = set_memory(s, 1, sizeof *node);
    uint32_t branches;

    assert(depth <= SET_DEPTH_MAX);
    if (node == NULL)
        return NULL;
    items_sort(node, item, n, depth);
    branches = node->member_branches + node->attribute_branches;
    node->candidate = set_memory(s, node->candidates, sizeof *node->candidate);
    node->branch = set_memory(s, branches, sizeof *node->branch);
    if (node->candidate == NULL || node->branch == NULL)
        return NULL;
    n -= node->candidates;
    for (uint32_t i = 0; i < node->candidates; i++) {
        const struct set_clause *c = item[n + i].clause;
        uint32_t answered = depth < c->sure ? depth : c->sure;

        node->candidate[i] =
            (struct set_candidate){ c->pattern, c->tests - answered, c->test + answered };
    }
    for (uint32_t b = 0, i = 0, same; b < branches; b++, i += same) {
        same = same_branch(&item[i], n - i);
        if (!branch_make(s, &node->branch[b], &item[i], same, depth))
            return NULL;
    }
    return node;
}

int set_network_make(struct pattern_set *s, const struct set_clause *first, uint32_t n)
{
    struct item *item = calloc((size_t)n + 1, sizeof *item);

    if (item == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; i < n; i++, first = first->next)
        item[i].clause = first;
    s->root = node_make(s, item, n, 0);
    free(item);
    return s->root != NULL ? 0 : -ENOMEM;
}
