/*
 * visible.c - see visible.h.
 */
#include "query/engine/visible.h"

#include <assert.h>
#include <sys/param.h>
#include <xxhash.h>

struct whole_minutes visible_minutes(const struct part *part, uint64_t from_ns, uint64_t to_ns)
{
    const uint64_t rest_ns = (INDEX_MINUTE_NS - from_ns % INDEX_MINUTE_NS) % INDEX_MINUTE_NS;
    struct whole_minutes m = { 0, UINT64_MAX };

    if (part->time_min < from_ns)
        m.from_ns = from_ns <= UINT64_MAX - rest_ns ? from_ns + rest_ns : UINT64_MAX;
    if (part->time_max >= to_ns)
        m.to_ns = to_ns - to_ns % INDEX_MINUTE_NS;
    return m;
}

/* The mask of kinds stands for expiry. */
struct unpacked_key visible_key(const struct opened *o, const struct query *q,
                                struct whole_minutes minutes, enum unpacked_kind kind,
                                uint32_t number)
{
    const struct index_header *h = &o->index->header;
    const uint64_t inputs[] = {
        MAX(q->first, o->part->first),
        o->part->next,
        o->part->form,
        h->version,
        h->events,
        minutes.from_ns,
        minutes.to_ns,
        withdrawn_digest(query_withdrawn(q)),
        query_names_hash(query_symbols(q), q->symbols),
        query_names_hash(q->source, q->sources),
        XXH3_64bits(q->type, q->types),
        o->kinds != NULL ? XXH3_64bits(o->kinds, h->kinds) : 0,
    };
    uint8_t digest[SHA256_BYTES];

    assert(opened_is_whole(o, q));
    sha256(digest, o->part->digest, sizeof o->part->digest, inputs, sizeof inputs);
    return unpacked_key(o->part->first, digest, kind, number);
}
