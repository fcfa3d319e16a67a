/*
 * cover.c - see cover.h.
 */
#include "query/bars/cover.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "query/engine/query.h"

#define UNMERGED_MIN 1024u /* fewer new spans are not worth a merge */

static int by_beginning(const void *a, const void *b)
{
    const struct bar_span *x = a, *y = b;

    return COMPARE(x->key, y->key) ?: COMPARE(x->from_ns, y->from_ns);
}

void bar_cover_merge(struct bar_cover *c)
{
    struct bar_span *last = c->at;

    if (c->n == 0)
        return;
    qsort(c->at, c->n, sizeof *c->at, by_beginning);
    for (const struct bar_span *s = c->at + 1; s < c->at + c->n; s++) {
        if (s->key == last->key && s->from_ns <= last->until_ns)
            last->until_ns = MAX(last->until_ns, s->until_ns);
        else
            *++last = *s;
    }
    c->merged = c->n = (uint32_t)(last + 1 - c->at);
}

int bar_cover_add(struct bar_cover *c, struct bar_span span)
{
    if (c->n >= 2 * c->merged + UNMERGED_MIN)
        bar_cover_merge(c);
    if (c->merged > QUERY_GROUPS_MAX)
        return -E2BIG;
    if (!ALLOC_GROW(c->at, c->room, c->n + 1))
        return -ENOMEM;
    c->at[c->n++] = span;
    return 0;
}

int bar_cover_add_minute(struct bar_cover *c, uint64_t ns)
{
    const uint64_t from_ns = ns - ns % INDEX_MINUTE_NS;

    return bar_cover_add(c,
                         (struct bar_span){ .from_ns = from_ns,
                                            .until_ns = from_ns + MIN(INDEX_MINUTE_NS, ~from_ns) });
}

/* The wanted span includes its until_ns. */
static int find_meeting(const void *wanted, const void *span)
{
    const struct bar_span *w = wanted, *s = span;

    return COMPARE(w->key, s->key) ?: (w->from_ns >= s->until_ns) - (w->until_ns < s->from_ns);
}

bool bar_cover_meets(const struct bar_cover *c, uint32_t key, uint64_t first_ns, uint64_t last_ns)
{
    const struct bar_span wanted = { first_ns, last_ns, key };

    assert(c->merged == c->n && first_ns <= last_ns);
    return c->n > 0 && bsearch(&wanted, c->at, c->n, sizeof *c->at, find_meeting) != NULL;
}
