/*
 * segments.c - see segments.h.
 */
#include "query/index/segments.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "query/index/make.h"
#include "query/index/summary.h"

int segments_open(struct segments *s, int dir, uint64_t first)
{
    *s = (struct segments){ .dir = dir, .first = first };
    return sealed_list_read_brief(&s->list, dir);
}

void segments_close(struct segments *s) { sealed_list_fini(&s->list); }

static int read_bytes(int dir, const struct sealed_segment *s, uint64_t *ret)
{
    const int64_t bytes = s->tier == SEALED_PLAIN  ? sealed_bytes(dir, s)
                          : s->tier == SEALED_COLD ? 0
                                                   : s->stored;

    *ret = bytes > 0 ? (uint64_t)bytes : 0;
    return bytes < 0 ? (int)bytes : 0;
}

static uint64_t index_disk_bytes(int dir, const struct sealed_segment *s)
{
    char name[SEALED_NAME_BYTES];
    struct stat st;

    sealed_index_name(s->epoch, s->first, name);
    return s->has_index && fstatat(dir, name, &st, 0) == 0 ? (uint64_t)st.st_blocks * 512 : 0;
}

uint64_t segments_index_bytes(const struct segments *s)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < s->list.n; i++)
        sum += index_disk_bytes(s->dir, &s->list.at[i]);
    return sum;
}

static int read_types(const struct index *x, struct plan_segment *ret)
{
    struct index_kind kind;
    int e = 0;

    for (uint32_t i = 0; e == 0 && i < x->header.kinds; i++) {
        e = index_get_kind(x, i, &kind);
        ret->types[kind.type % SETTINGS_TYPES / 64] |= 1ull << kind.type % 64;
    }
    return e;
}

static int read_index(int dir, const struct sealed_segment *s, struct plan_segment *ret)
{
    struct index_record row;
    struct index *x;
    int e = s->has_index ? index_open_valid(&x, dir, s) : -ENOENT;

    if (e < 0)
        return e;
    ret->events = x->header.events;
    ret->last_ns = x->header.record_time_ns;
    e = index_get_record(x, 0, &row);
    ret->first_ns = e == 0 ? row.record_time_ns : 0;
    if (e == 0)
        e = read_types(x, ret);
    index_close(x);
    return e;
}

/* Without a summary, the segment may have events of any type. */
static int read_summary(int dir, const struct sealed_segment *s, struct plan_segment *ret)
{
    struct unpacked *summary;
    struct pack_range range;
    int e = sealed_range(dir, s, &range);

    if (e < 0)
        return e;
    ret->events = range.events;
    ret->first_ns = range.first_time_ns;
    ret->last_ns = range.last_time_ns;
    e = summary_open(&summary, dir, s, range.after);
    if (e == 0) {
        e = read_types(summary->data, ret);
        unpacked_put(summary);
    }
    if (e < 0 && range.events > 0)
        memset(ret->types, 0xff, sizeof ret->types);
    return 0;
}

int segments_get(void *arg, size_t i, struct plan_segment *ret)
{
    struct segments *s = arg;
    const struct sealed_segment *at;
    int e;

    if (i >= s->list.n)
        return 0;
    e = sealed_list_expand(&s->list, s->dir, i);
    if (e < 0)
        return e;
    at = &s->list.at[i];
    *ret = (struct plan_segment){ .first = at->first, .next = at->next };
    e = read_bytes(s->dir, at, &ret->bytes);
    if (e == -ENOENT && at->next <= s->first) /* it was just removed */
        e = 0;
    if (e < 0)
        return e;
    if (at->next <= s->first ||
        (at->tier == SEALED_PLAIN ? read_index : read_summary)(s->dir, at, ret) < 0)
        *ret = (struct plan_segment){
            .first = at->first, .next = at->next, .bytes = ret->bytes, .unknown = true
        };
    ret->is_away = at->tier == SEALED_AWAY;
    ret->index_bytes = index_disk_bytes(s->dir, at);
    return 1;
}

int segments_first_ns(struct segments *s, uint64_t *ret)
{
    struct plan_segment segment;
    int e;

    for (size_t i = 0; (e = segments_get(s, i, &segment)) == 1 && segment.next <= s->first; i++) {
    }
    if (e >= 0)
        *ret = e == 1 ? segment.first_ns : 0;
    return e < 0 ? e : 0;
}
