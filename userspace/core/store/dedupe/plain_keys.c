/*
 * plain_keys.c - finds a key in a segment that a repair or a truncation has taken out of its pack;
 * see search.h. One walk makes a list in memory, which says in which record a key may be:
 *
 *   | the offset of each record | 32 bits of the key and the number of the record: of each event |
 *
 * The second part is sorted.
 */
#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "store/dedupe/search.h"
#include "store/unpacked.h"

static uint64_t item_of(struct key128 key, uint32_t record) { return key.lo >> 32 << 32 | record; }

static int compare_items(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;

    return (*x > *y) - (*x < *y);
}

static struct unpacked_key key_of(const struct sealed_segment *s, const uint8_t *digest)
{
    return unpacked_key(s->first, digest, UNPACKED_PLAIN_KEYS, 0);
}

static int read_list(struct unpacked **ret, int dir, const struct sealed_segment *s,
                     struct pack_range *ret_range)
{
    const size_t records = s->next - s->first;
    struct pack_range range = { .event_ns_min = UINT64_MAX };
    uint64_t *list = NULL, offset;
    size_t n = records, room = 0;
    struct log_record r;
    struct sealed_walk walk;
    struct block_view v;
    const void *payload;
    int e = sealed_walk_open(&walk, dir, s, true);

    if (e == 0)
        e = walk.disk != NULL ? -ENOENT : ALLOC_GROW(list, room, n) ? 0 : -ENOMEM;
    while (e >= 0 && (e = sealed_walk_next(&walk, &r, &payload, &offset)) == 1) {
        list[r.index - s->first] = offset;
        if (r.type != LOG_EVENTS || block_view(&v, payload, r.payload_bytes) < 0)
            continue;
        if (!ALLOC_GROW(list, room, n + v.header->events))
            e = -ENOMEM;
        for (uint32_t i = 0; e > 0 && i < v.header->events; i++) {
            list[n++] = item_of(v.desc[i].key, (uint32_t)(r.index - s->first));
            range.event_ns_min = MIN(range.event_ns_min, v.desc[i].timestamp_ns);
            range.event_ns_max = MAX(range.event_ns_max, v.desc[i].timestamp_ns);
        }
    }
    if (e == 0 && walk.index != s->next) /* the file was replaced by one that ends earlier */
        e = -ENOENT;
    if (e == 0 && s->next_epoch != 0 && (e = sealed_digest(dir, s, range.after)) == 0 &&
        memcmp(range.after, walk.digest, SHA256_BYTES) != 0)
        e = -EILSEQ; /* it is an old copy, with records that were never committed */
    range.events = n - records;
    memcpy(range.after, walk.digest, SHA256_BYTES);
    sealed_walk_close(&walk);
    if (e < 0) {
        free(list);
        return e;
    }
    qsort(list + records, n - records, sizeof *list, compare_items);
    uint64_t *const shorter = realloc(list, n * sizeof *list);

    if (shorter != NULL)
        list = shorter;
    if ((*ret = unpacked_add(key_of(s, range.after), list, n * sizeof *list, free)) == NULL)
        return -ENOMEM;
    *ret_range = range;
    return 0;
}

int plain_keys_read(int dir, const struct sealed_segment *s, struct pack_range *ret)
{
    struct unpacked *list;
    const int e = read_list(&list, dir, s, ret);

    if (e == 0)
        unpacked_put(list);
    return e;
}

struct reading {
    const uint8_t *hash_key;
    const struct dedupe_question *question;
    struct neighbours *neighbours;
};

static int find_in_block(const struct reading *x, uint64_t index, const struct block_view *v,
                         struct entry *ret)
{
    int found = 0;

    for (uint16_t slot = 0; slot < v->header->events; slot++) {
        const struct entry e = entry_of_block(x->hash_key, index, v, slot);

        neighbours_add(x->neighbours, x->question, &e);
        if (found == 0 && question_matches(x->question, &e)) {
            *ret = e;
            found = 1;
        }
    }
    return found;
}

static int find_in_record(const struct reading *x, int dir, const struct sealed_segment *s,
                          uint64_t index, uint64_t offset, struct entry *ret)
{
    void *buf = malloc(LOG_RECORD_BYTES_MAX);
    struct sealed_file f = { .fd = -1 };
    struct log_record r;
    struct block_view v;
    const void *payload;
    int e = buf != NULL ? sealed_open(&f, dir, s) : -ENOMEM;

    if (e == 0)
        e = f.disk != NULL ? -ENOENT : sealed_read_record(&f, offset, index, buf, &r, &payload);
    if (e == 0)
        e = block_view(&v, payload, r.payload_bytes) == 0 ? find_in_block(x, index, &v, ret)
                                                          : -EILSEQ;
    sealed_close(&f);
    free(buf);
    return e;
}

int plain_keys_find(struct unpacked **held, int dir, const struct sealed_segment *s,
                    const uint8_t digest[SHA256_BYTES], const uint8_t *hash_key,
                    const struct dedupe_question *q, struct neighbours *n, struct entry *ret)
{
    const struct reading x = { hash_key, q, n };
    struct unpacked *c = unpacked_get(key_of(s, digest));
    size_t low = s->next - s->first, end;
    struct pack_range range;
    const uint64_t *list;
    int e = c == NULL ? read_list(&c, dir, s, &range) : 0;

    if (e != 0)
        return e;
    unpacked_put(*held);
    *held = c;
    list = c->data;
    end = c->bytes / sizeof *list;
    assert(low <= end);
    for (size_t high = end; low < high;) {
        const size_t middle = low + (high - low) / 2;

        if (list[middle] < item_of(q->key, 0))
            low = middle + 1;
        else
            high = middle;
    }
    for (; e == 0 && low < end && list[low] <= item_of(q->key, UINT32_MAX); low++) {
        const uint32_t record = (uint32_t)list[low];

        if (s->first + record >= q->first && s->first + record <= q->last)
            e = find_in_record(&x, dir, s, s->first + record, list[record], ret);
    }
    return e;
}
