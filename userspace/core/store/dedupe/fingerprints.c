/*
 * fingerprints.c - sorts a segment's keys into the buckets of its filter, and searches one bucket.
 */
#include "store/dedupe/fingerprints.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/alloc.h"
#include "cluster/log/block.h"
#include "store/unpacked.h"
#include "store/dedupe/entry.h"

#define BUCKETS_MAX 4096u /* of a section */

struct shape {
    uint32_t sections, buckets; /* of each */
};

struct keys {
    uint64_t *lo;
    uint16_t *fingerprint;
    size_t n, lo_room, fingerprint_room;
};

static struct shape shape_of(uint64_t events)
{
    uint64_t sections = events / BUCKETS_MAX + 1;

    return (struct shape){ (uint32_t)sections, (uint32_t)(events / sections + 1) };
}

static uint64_t bucket_of(struct shape s, uint64_t lo)
{
    return entry_scale(lo, (uint64_t)s.sections * s.buckets);
}

static size_t words_of(struct shape s, uint64_t keys) { return (s.buckets + keys + 63) / 64; }

static size_t section_bytes(struct shape s, uint64_t keys)
{
    return (1 + words_of(s, keys)) * sizeof(uint64_t) + keys * sizeof(uint16_t);
}

static const char *name_of(char ret[PACK_NAME_BYTES], uint32_t section)
{
    snprintf(ret, PACK_NAME_BYTES, "keys%u", section);
    return ret;
}

/* --- writing ---------------------------------------------------------------------------------- */

static int read_keys(struct keys *k, int dir, const struct sealed_segment *s)
{
    struct log_record record;
    struct sealed_walk walk;
    struct block_view v;
    const void *payload;
    uint64_t offset;
    int e = sealed_walk_open(&walk, dir, s, false);

    while (e >= 0 && (e = sealed_walk_next(&walk, &record, &payload, &offset)) == 1) {
        if (record.type != LOG_EVENTS || block_view(&v, payload, record.payload_bytes) < 0)
            continue;
        if (!ALLOC_GROW(k->lo, k->lo_room, k->n + v.header->events) ||
            !ALLOC_GROW(k->fingerprint, k->fingerprint_room, k->n + v.header->events))
            e = -ENOMEM;
        for (uint32_t i = 0; e > 0 && i < v.header->events; i++, k->n++) {
            k->lo[k->n] = v.desc[i].key.lo;
            k->fingerprint[k->n] = (uint16_t)v.desc[i].key.hi;
        }
    }
    sealed_walk_close(&walk);
    return e;
}

/* begin[b] is the place of bucket b's first fingerprint in `sorted`. */
static int write_section(struct pack_writer *w, uint64_t first, struct shape s, uint32_t number,
                         const uint32_t *begin, const uint16_t *sorted)
{
    uint64_t keys = begin[s.buckets] - begin[0], *data = calloc(1, section_bytes(s, keys));
    char name[PACK_NAME_BYTES];
    int e;

    if (data == NULL)
        return -ENOMEM;
    data[0] = keys;
    for (uint32_t b = 0; b < s.buckets; b++)
        for (size_t bit = b + begin[b] - begin[0]; bit < b + begin[b + 1] - begin[0]; bit++)
            data[1 + bit / 64] |= 1ull << bit % 64;
    memcpy(data + 1 + words_of(s, keys), sorted + begin[0], keys * sizeof *sorted);
    e = pack_writer_section(w, first, name_of(name, number), data, section_bytes(s, keys));
    free(data);
    return e;
}

int fingerprints_write(struct pack_writer *w, int dir, const struct sealed_segment *segment)
{
    struct keys k = { 0 };
    int e = read_keys(&k, dir, segment);
    const struct shape s = shape_of(k.n);
    const size_t buckets = (size_t)s.sections * s.buckets;
    uint32_t *begin = calloc(buckets + 1, sizeof *begin);
    uint16_t *sorted = malloc((k.n + 1) * sizeof *sorted);

    if (e == 0 && (begin == NULL || sorted == NULL))
        e = -ENOMEM;
    if (e == 0 && k.n > 0) {
        for (size_t i = 0; i < k.n; i++)
            begin[bucket_of(s, k.lo[i])]++;
        for (size_t b = 1; b <= buckets; b++)
            begin[b] += begin[b - 1];
        for (size_t i = 0; i < k.n; i++)
            sorted[--begin[bucket_of(s, k.lo[i])]] = k.fingerprint[i];
        for (uint32_t i = 0; e == 0 && i < s.sections; i++)
            e = write_section(w, segment->first, s, i, begin + (size_t)i * s.buckets, sorted);
    }
    free(k.lo);
    free(k.fingerprint);
    free(begin);
    free(sorted);
    return e;
}

/* --- asking ----------------------------------------------------------------------------------- */

static bool has_filter(int dir, const struct sealed_segment *s)
{
    char name[PACK_NAME_BYTES];
    struct sealed_pack p;
    bool has;

    if (s->tier != SEALED_PACKED || sealed_pack_open(dir, s, false, &p) < 0)
        return false;
    has =
        p.segment->range.events == 0 || pack_section_of(p.pack, s->first, name_of(name, 0)) != NULL;
    sealed_pack_close(&p);
    return has;
}

uint64_t fingerprints_reach(const char *path, uint64_t after, uint64_t to)
{
    const int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct sealed_list list = { 0 };

    if (dir < 0)
        return after;
    (void)sealed_list_read_local(&list, dir);
    for (size_t i = 0; i < list.n && after < to && list.at[i].first <= after + 1; i++)
        if (list.at[i].next > after + 1 && has_filter(dir, &list.at[i]))
            after = MIN(list.at[i].next - 1, to);
    sealed_list_fini(&list);
    close(dir);
    return after;
}

/* Does it have a 1 for each of its keys, so that no search leaves it? */
static bool is_good(struct shape s, const uint64_t *data, size_t bytes)
{
    uint64_t ones = 0;

    if (bytes < sizeof *data || data[0] > bytes || bytes != section_bytes(s, data[0]))
        return false;
    for (size_t i = 1; i <= words_of(s, data[0]); i++)
        ones += (unsigned)__builtin_popcountll(data[i]);
    return ones == data[0];
}

/* A damaged section becomes an item without data, so that it is not read for each event. */
static struct unpacked *open_section(int dir, const struct sealed_segment *segment, struct shape s,
                                     struct unpacked_key key)
{
    struct unpacked *c = unpacked_get(key);
    char name[PACK_NAME_BYTES];
    struct pack_range range;
    size_t bytes;
    void *data;
    int e;

    if (c != NULL)
        return c;
    if (sealed_range(dir, segment, &range) == 0 &&
        memcmp(range.after, key.digest, SHA256_BYTES) != 0)
        return NULL; /* the pack was replaced by one whose segments end elsewhere */
    e = sealed_section(dir, segment, name_of(name, key.number), &data, &bytes);
    if (e == 0 && is_good(s, data, bytes))
        return unpacked_add(key, data, bytes, free);
    if (e == 0)
        free(data);
    return e == 0 || e == -EILSEQ || e == -EIO ? unpacked_add(key, NULL, 0, free) : NULL;
}

static bool bucket_has(struct shape s, const uint64_t *data, uint32_t bucket, uint16_t wanted)
{
    const uint64_t *word = data + 1;
    const uint16_t *fingerprint = (const uint16_t *)(word + words_of(s, data[0]));
    size_t bit = 0, zeros = 0;

    for (size_t n; zeros + (n = (size_t)__builtin_popcountll(~word[bit / 64])) < bucket; bit += 64)
        zeros += n;
    for (; zeros <= bucket; bit++) {
        if ((word[bit / 64] >> bit % 64 & 1) == 0)
            zeros++;
        else if (zeros == bucket && fingerprint[bit - zeros] == wanted)
            return true;
    }
    return false;
}

bool fingerprints_may_have(int dir, const struct sealed_segment *segment, uint64_t events,
                           const uint8_t digest[SHA256_BYTES], struct key128 key)
{
    const struct shape s = shape_of(events);
    const uint64_t bucket = bucket_of(s, key.lo);
    struct unpacked *c = open_section(
        dir, segment, s,
        unpacked_key(segment->first, digest, UNPACKED_FILTER, (uint32_t)(bucket / s.buckets)));
    bool may = c == NULL || c->data == NULL ||
               bucket_has(s, c->data, bucket % s.buckets, (uint16_t)key.hi);

    unpacked_put(c);
    return may;
}
