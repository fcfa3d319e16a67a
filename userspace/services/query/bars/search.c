/*
 * search.c - see search.h.
 */
#include "query/bars/search.h"

#include <errno.h>
#include <xxhash.h>

#include "base/alloc.h"
#include "query/bars/making.h"
#include "query/bars/standing.h"

#define SYMBOLS_MAX 2048u

int search_read(struct standing *layer, struct parts *p, const struct query *q,
                struct query_reader *to, struct query_result *result)
{
    struct query rest = *q;
    struct query_result own = { 0 };
    int e = 0;

    if (q->from_ns >= q->to_ns)
        return 0;
    rest.events_read_max -= MIN(result->events_read, q->events_read_max);
    own.full = q->events_read_max > 0 && rest.events_read_max == 0;
    if (!own.full)
        e = layer != NULL ? standing_read(layer, p, &rest, to, &own)
                          : query_read(p, &rest, to, &own);
    result->events_read += own.events_read;
    result->late |= own.late;
    result->full |= own.full;
    return e < 0 ? e : own.late || own.full;
}

static int list_segments(struct run *r, const struct part_list *parts, enum part_contents contents,
                         struct part_list *ret, size_t *room)
{
    int e = 0;

    for (size_t i = 0; e >= 0 && i < parts->n; i++) {
        struct part *part = parts->at[i];
        struct part_list inner = { 0 };

        e = contents != 0 ? making_part_has(r, part, contents) : run_wants(r, part);
        if (e <= 0 || run_leaves_out(r, part))
            continue;
        if (part->form == PART_SEGMENTS) {
            e = run_list_segments(r, part, part->first, part->next, &inner)
                    ?: list_segments(r, &inner, contents, ret, room);
            parts_put(&inner);
        } else if (ALLOC_GROW(ret->at, *room, ret->n + 1)) {
            atomic_fetch_add(&part->users, 1);
            ret->at[ret->n++] = part;
        } else {
            e = -ENOMEM;
        }
    }
    return MIN(e, 0);
}

int search_segments(struct run *r, enum part_contents contents, struct part_list *ret)
{
    *ret = (struct part_list){ 0 };
    return list_segments(r, &r->list, contents, ret, &(size_t){ 0 });
}

static void free_note(void *note)
{
    buffer_fini(note);
    free(note);
}

int search_note(struct run *r, struct part *segment, enum unpacked_kind kind, uint64_t inputs,
                int (*make)(struct run *r, struct part *segment, struct buffer *ret),
                struct unpacked **ret)
{
    const struct query *q = r->query;
    const uint64_t all[] = { inputs, query_names_hash(query_symbols(q), q->symbols),
                             query_names_hash(q->source, q->sources) };
    const struct unpacked_key key = part_key(segment, kind, all, sizeof all);

    *ret = unpacked_get(key);
    if (*ret != NULL)
        return 0;
    struct buffer *note = calloc(1, sizeof *note);

    if (note == NULL)
        return -ENOMEM;
    const int e = make(r, segment, note) ?: note->failed ? -ENOMEM : 0;

    if (e != 0) {
        free_note(note);
        return e;
    }
    *ret = unpacked_add(key, note, sizeof *note + note->room, free_note);
    return *ret != NULL ? 0 : -ENOMEM;
}

void search_symbols_add(struct search_symbols *s, const void *text, size_t bytes)
{
    if (s->list.n == SYMBOLS_MAX || watch_list_add(&s->list, text, bytes) < 0)
        s->are_too_many = true;
}

void search_symbols_apply(struct search_symbols *s, struct query *q)
{
    if (s->are_too_many)
        return;
    watch_list_sort(&s->list);
    query_watch(q, &s->list);
}
