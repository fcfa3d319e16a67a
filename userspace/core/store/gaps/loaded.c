/*
 * loaded.c - see loaded.h.
 */
#include "store/gaps/loaded.h"

#include <pb_decode.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/hash.h"
#include "base/protobuf/wire.h"

#define TYPE_BITS   128u
#define FILTER_BITS (8 * sizeof((sluice_v1_LoadSpan *)0)->filter.bytes)
#define MINUTE_NS   (60 * NS_PER_S)
#define JOINED_NS   (86400 * NS_PER_S) /* retention takes a joined span as a whole */

static struct loaded_key key_of_digest(uint64_t digest)
{
    struct loaded_key key = { .digest = digest };

    for (unsigned i = 1; i < LOADED_BITS; i++, digest >>= 16)
        key.bit[i] = (uint16_t)(TYPE_BITS + (uint16_t)digest % (FILTER_BITS - TYPE_BITS));
    key.bit[0] = key.bit[1]; /* the type is not known */
    return key;
}

struct loaded_key loaded_key_of(uint32_t type, const void *symbol, size_t bytes)
{
    uint8_t hash[SHA256_BYTES];
    uint64_t digest;

    sha256(hash, &(uint8_t){ (uint8_t)type }, 1, symbol, bytes);
    memcpy(&digest, hash, sizeof digest);
    struct loaded_key key = key_of_digest(digest);

    key.bit[0] = (uint16_t)(type % TYPE_BITS);
    return key;
}

void loaded_add_series(sluice_v1_LoadSpan *s, const struct loaded_key *key)
{
    s->series += key->digest;
    s->filter.size = sizeof s->filter.bytes;
    for (unsigned i = 0; i < LOADED_BITS; i++)
        s->filter.bytes[key->bit[i] / 8] |= (uint8_t)(1u << key->bit[i] % 8);
}

bool loaded_may_have(const sluice_v1_LoadSpan *s, const struct loaded_key *key)
{
    for (unsigned i = 0; s->filter.size > 0 && i < LOADED_BITS; i++)
        if ((s->filter.bytes[key->bit[i] / 8] >> key->bit[i] % 8 & 1) == 0)
            return false;
    return s->filter.size > 0 || s->series == key->digest;
}

static unsigned bits_of(const sluice_v1_LoadSpan *s)
{
    unsigned bits = 0;

    for (size_t i = 0; i < s->filter.size; i++)
        bits += (unsigned)__builtin_popcount(s->filter.bytes[i]);
    return bits;
}

/* Has a all the times and series of b? A crowded filter proves nothing. */
static bool includes(const sluice_v1_LoadSpan *a, const sluice_v1_LoadSpan *b)
{
    const struct loaded_key only = key_of_digest(b->series);
    bool has_all = a->filter.size > 0 && (b->filter.size > 0 || loaded_may_have(a, &only));

    if (a->from_ns > b->from_ns || a->to_ns < b->to_ns)
        return false;
    for (size_t i = 0; has_all && i < b->filter.size; i++)
        has_all = (b->filter.bytes[i] & ~a->filter.bytes[i]) == 0;
    return a->series == b->series || (has_all && bits_of(a) < FILTER_BITS / 4);
}

/* At most so many in a checkpoint. */
static size_t bytes_of(const sluice_v1_LoadSpan *s)
{
    return 4 + sluice_v1_LoadSpan_size - (sizeof s->source - 1 - strlen(s->source)) -
           (sizeof s->filter.bytes - s->filter.size);
}

/* Lets s take the place of an earlier span if it can. A load within a larger one stays apart, since
 * it may replace withdrawn events. */
static bool absorbs(sluice_v1_LoadSpan *s, const sluice_v1_LoadSpan *old)
{
    if (!old->is_finished)
        return includes(s, old);
    if (!s->is_finished || s->series != old->series || s->needs_feed != old->needs_feed)
        return false;
    if (includes(s, old))
        return true;
    if (includes(old, s) || s->from_ns > old->to_ns || old->from_ns > s->to_ns ||
        s->stored_ns > old->stored_ns + JOINED_NS)
        return false;
    s->from_ns = MIN(s->from_ns, old->from_ns);
    s->to_ns = MAX(s->to_ns, old->to_ns);
    s->first = MIN(s->first, old->first);
    s->stored_ns = old->stored_ns;
    return true;
}

static void take(struct cluster_gaps *g, sluice_v1_LoadSpan *s)
{
    uint32_t kept = 0, oldest = 0;
    size_t bytes = bytes_of(s);

    /* A repeated load that breaks off has lost nothing. */
    for (const sluice_v1_LoadSpan *old = g->load; old < g->load + g->loads; old++)
        if (!s->is_finished && old->series == s->series && strcmp(old->source, s->source) == 0 &&
            includes(old, s))
            return;
    for (uint32_t i = 0; i < g->loads; i++)
        if ((strcmp(g->load[i].source, s->source) != 0 || !absorbs(s, &g->load[i])) && kept++ < i)
            g->load[kept - 1] = g->load[i];
    for (uint32_t i = 0; i < kept; i++)
        bytes += bytes_of(&g->load[i]);
    for (; kept == CLUSTER_LOADED_MAX || bytes > CLUSTER_LOADED_BYTES; oldest = 0) {
        while (oldest < kept - 1 && !g->load[oldest].is_finished)
            oldest++;
        bytes -= bytes_of(&g->load[oldest]);
        memmove(&g->load[oldest], &g->load[oldest + 1], (--kept - oldest) * sizeof *s);
    }
    g->load[kept] = *s;
    g->loads = kept + 1;
}

void loaded_apply(struct cluster_gaps *g, const struct log_record *r, const void *payload)
{
    struct wire w = wire_init(payload, r->payload_bytes);
    const uint8_t *data;
    uint32_t field, bytes;

    while (wire_next_bytes(&w, &field, &data, &bytes)) {
        pb_istream_t in = pb_istream_from_buffer(data, bytes);
        sluice_v1_LoadSpan s;

        if (field != sluice_v1_PositionChanges_spans_tag ||
            !pb_decode(&in, sluice_v1_LoadSpan_fields, &s) || s.from_ns > s.to_ns ||
            s.to_ns > INT64_MAX || s.filter.size != sizeof s.filter.bytes)
            continue;
        if (bits_of(&s) <= LOADED_BITS)
            s.filter.size = 0;
        s.from_ns -= s.from_ns % MINUTE_NS;
        s.to_ns += MINUTE_NS - s.to_ns % MINUTE_NS;
        s.first = MIN(s.first ?: UINT64_MAX, r->index);
        s.last = r->index;
        s.stored_ns = r->time_ns;
        take(g, &s);
    }
}
