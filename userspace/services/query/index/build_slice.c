/*
 * build_slice.c - fills a build with records that another build has taken, without reading,
 * decoding or scoring their events again. The index is the same as one built from these records.
 */
#include <assert.h>

#include "query/index/build_private.h"

uint32_t index_build_events_before(const struct index_build *b, uint64_t index)
{
    assert(index >= b->header.first && index <= b->header.next);
    return index < b->header.next ? build_record(b, index - b->header.first).first_event
                                  : b->events;
}

/* Returns the number that a name of the other build has in `names`, and counts the use. */
static inline int64_t use_name(struct names *names, uint32_t *hint, const struct name *name)
{
    const int64_t number = names_get_hinted(names, hint, name->tag, name->text, name->bytes);

    if (number >= 0)
        names->at[number].uses++;
    return number;
}

static int copy_item(struct index_build *b, const struct index_build *from, const struct item *old)
{
    const int64_t symbol = use_name(&b->symbols, &b->hint[old->symbol % BUILD_HINTS].symbol,
                                    &from->symbols.at[old->symbol]);
    const int64_t kind =
        use_name(&b->kinds, &b->hint[old->kind % BUILD_HINTS].kind, &from->kinds.at[old->kind]);
    const int64_t copy =
        copies_duplicate(&b->copies, copies_get(&from->copies, old->copy), (uint32_t)kind);
    struct item *item = &b->item[b->n];

    if (symbol < 0 || kind < 0 || copy < 0)
        return -ENOMEM;
    item_prefetch_later(old);
    *item = *old;
    item->place -= (b->header.first - from->header.first) << INDEX_SLOT_BITS;
    item->symbol = (uint32_t)symbol;
    item->kind = (uint32_t)kind;
    item->copy = (uint32_t)copy;
    build_note_item(b);
    return 0;
}

/* Copies some bytes of a section whose rows leave no gap at the end of a page. */
static int copy_bytes(struct pages *to, const struct pages *from, size_t at, size_t bytes)
{
    int e = 0;

    for (size_t n; e == 0 && bytes > 0; at += n, bytes -= n) {
        n = MIN(bytes, INDEX_ROOM - at % INDEX_ROOM);
        e = pages_bytes(to, from->at[at / INDEX_ROOM].data + at % INDEX_ROOM, n);
    }
    return e;
}

static int copy_record(struct index_build *b, const struct index_build *from)
{
    const uint64_t number = b->header.next - from->header.first;
    struct index_record row = build_record(from, number);
    const bool is_block = row.events > 0 || row.time_min == UINT64_MAX; /* it may be empty */
    const uint32_t sums = is_block ? howmany(row.payload_bytes, INDEX_PIECE_BYTES) : 0;
    int e = 0;

    static_assert(INDEX_ROOM % sizeof(uint32_t) == 0, "sums leave no gap");
    for (uint32_t i = 0; e == 0 && i < row.events; i++)
        e = copy_item(b, from, &from->item[row.first_event + i]);
    if (e == 0)
        e = copy_bytes(&b->section[SECTION_SCORES], &from->section[SECTION_SCORES], row.first_event,
                       row.events);
    if (e == 0)
        e = copy_bytes(&b->section[SECTION_SUMS], &from->section[SECTION_SUMS],
                       row.first_sum * sizeof(uint32_t), sums * sizeof(uint32_t));
    row.first_event = b->events;
    row.first_sum = is_block ? b->sums : 0;
    b->events += row.events;
    b->sums += sums;
    return e ?: build_add_row(b, &row);
}

int index_build_slice(struct index_build *b, const struct index_build *from, uint64_t next)
{
    int e = build_make_room(b, index_build_events_before(from, next) -
                                   index_build_events_before(from, b->header.next));

    assert(!from->is_frame && !b->is_frame && b->header.first >= from->header.first);
    while (e == 0 && b->header.next < next)
        e = copy_record(b, from);
    return e;
}
