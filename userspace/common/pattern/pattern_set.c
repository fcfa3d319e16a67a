/*
 * pattern_set.c - a set of patterns and its memory: see set_private.h.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "pattern/set_private.h"

#define CHUNK_BYTES (16u * 1024)

/* Parts that are made one after the other lie side by side, as a match reads them so. */
struct set_chunk {
    struct set_chunk *next;
    size_t used, bytes;
    max_align_t data[];
};

void *set_memory(struct pattern_set *s, size_t n, size_t bytes)
{
    size_t all = (n * bytes + alignof(max_align_t) - 1) & ~(alignof(max_align_t) - 1);
    struct set_chunk *c = s->chunk;

    if (c == NULL || all > c->bytes - c->used) {
        bool is_large = c != NULL && all > CHUNK_BYTES / 4; /* the open chunk stays open */
        struct set_chunk **place = is_large ? &c->next : &s->chunk;
        size_t room = is_large || all > CHUNK_BYTES ? all : CHUNK_BYTES;

        c = calloc(1, sizeof *c + room);
        if (c == NULL)
            return NULL;
        c->bytes = room;
        c->next = *place;
        *place = c;
    }
    c->used += all;
    return (char *)c->data + c->used - all;
}

static int keys_make(struct pattern_set *s)
{
    s->keys = event_members();
    s->member = set_memory(s, s->keys, sizeof *s->member);
    if (s->member == NULL)
        return -ENOMEM;
    for (unsigned m = 0; m < s->keys; m++) {
        enum value_kind kind = event_member_kind(m);

        s->member[m].id = m;
        s->member[m].kind = kind == VALUE_TEXT ? KEY_TEXT : KEY_NUMBER;
        if (kind == VALUE_OBJECT && !event_member_is_extra(m))
            s->attributes_member = m;
        if (kind == VALUE_TEXT &&
            (s->member[m].made = set_memory(s, 1, SET_MADE_BYTES_MAX)) == NULL)
            return -ENOMEM;
    }
    return 0;
}

static bool asks_for_enrichment(const struct pattern *p)
{
    for (unsigned m = 0; m < event_members(); m++)
        if (event_member_is_enrichment(m) && pattern_asks_for(p, event_member_name(m)))
            return true;
    return p->is_of_envelope;
}

int pattern_set_make(struct pattern_set **ret, const struct pattern *const *pattern, uint32_t n)
{
    struct pattern_set *s = calloc(1, sizeof *s);
    struct set_clause *clauses = NULL;
    int rc;

    if (s == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; i < n; i++) {
        assert(pattern[i] == NULL || pattern[i]->of == PATTERN_OF_EVENTS);
        s->needs_enrichment |= pattern[i] != NULL && asks_for_enrichment(pattern[i]);
    }
    s->owners = SET_OWNER_ATTRIBUTES;
    s->found = set_memory(s, n, sizeof *s->found);
    rc = s->found != NULL ? keys_make(s) : -ENOMEM;
    if (rc == 0)
        rc = set_clauses_make(s, pattern, n, &clauses);
    if (rc >= 0)
        rc = set_network_make(s, clauses, (uint32_t)rc);
    if (rc < 0) {
        pattern_set_free(s);
        return rc;
    }
    set_sieve_make(s, pattern, clauses);
    *ret = s;
    return 0;
}

void pattern_set_free(struct pattern_set *s)
{
    struct set_chunk *c;

    if (s == NULL)
        return;
    while ((c = s->chunk) != NULL) {
        s->chunk = c->next;
        free(c);
    }
    text_table_fini(&s->table);
    free(s);
}

bool pattern_set_needs_enrichment(const struct pattern_set *s) { return s->needs_enrichment; }
