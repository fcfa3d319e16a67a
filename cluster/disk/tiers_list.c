/*
 * tiers_list.c - lists the segments of a directory: those with a file of their own, those in local
 * packs, and for readers those in the bucket.
 *
 * A directory is not read in one step. A new pack may be missed together with the segments that it
 * replaces, so the directory is read until two readings have the same packs. The readers of a
 * running node take the names from its shared list instead (file_list.h).
 */
#include "cluster/disk/tiers_private.h"

#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "cluster/disk/base.h"
#include "cluster/disk/file_list.h"

static int take_pack(struct segment_list *list, const struct pack_name *name)
{
    if (!ALLOC_GROW(list->pack, list->packs_room, list->packs + 1))
        return -ENOMEM;
    list->pack[list->packs++] = *name;
    return 0;
}

/* Stubs are left out, because a new node writes many, and none of them replaces a local file. */
static bool have_same_packs(const struct segment_list *a, const struct segment_list *b)
{
    for (size_t i = 0, k = 0;; i++, k++) {
        while (i < a->packs && a->pack[i].stub)
            i++;
        while (k < b->packs && b->pack[k].stub)
            k++;
        if (i == a->packs || k == b->packs)
            return i == a->packs && k == b->packs && a->archived_first == b->archived_first &&
                   a->has_base == b->has_base;
        if (pack_name_compare(&a->pack[i], &b->pack[k]) != 0)
            return false;
    }
}

static int read_directory(struct segment_list *list, struct disk *d, unsigned with)
{
    int e = file_list_read(list, d, with);
    bool settled = !d->tiers->beside || !pack_marker_exists(d);

    for (unsigned i = 0; e == 0 && !settled; i++) {
        struct segment_list again;

        e = file_list_read(&again, d, with);
        settled = have_same_packs(list, &again);
        segment_list_fini(settled ? &again : list);
        if (!settled)
            *list = again;
        if (e == 0 && !settled && i == 4 * TIERS_TRIES)
            e = -EAGAIN;
    }
    return e;
}

static int read_names(struct segment_list *list, struct disk *d, bool needs_stubs)
{
    const unsigned with =
        (needs_stubs ? FILE_LIST_STUBS : 0) | (d->tiers->lists_indexes ? FILE_LIST_INDEXES : 0);
    int e = d->tiers->beside ? file_list_copy(list, d, with) : -ENODATA;

    if (e == -ENODATA)
        e = read_directory(list, d, with | FILE_LIST_STUBS);
    if (e == 0) {
        d->tiers->archived_first = list->archived_first;
        e = tiers_expect(d, list->pack, list->packs);
        d->tiers->knows_packs = e == 0 && !d->tiers->beside;
    }
    if (e < 0)
        segment_list_fini(list);
    return e;
}

int tiers_read_names(struct segment_list *list, struct disk *d)
{
    return read_names(list, d, true);
}

int tiers_local_packs(struct segment_list *list, struct disk *d)
{
    const struct tiers *t = d->tiers;
    int e = 0;

    *list = (struct segment_list){ 0 };
    if (!t->knows_packs) {
        e = tiers_read_names(list, d);
        segment_list_fini(list);
    }
    for (size_t i = 0; e == 0 && i < t->names; i++)
        e = t->name[i].stub ? 0 : take_pack(list, &t->name[i]);
    return e;
}

/* Appends the segments of one pack. -ENOENT: it is gone. */
static int add_pack(struct segment_list *to, struct disk *d, const struct pack_name *name)
{
    struct pack_cache *cache = d->tiers->cache;
    int e = name->stub ? -ENOENT : pack_cache_list(cache, name, to);
    struct packed *p;
    size_t from;

    if (e != -ENOENT)
        return e;
    e = packed_open(&p, d, cache, name, NULL);
    if (e < 0)
        return e;
    from = to->n;
    e = pack_list_segments(to, name, p->pack);
    if (e == 0 && !name->stub)
        pack_cache_add_list(cache, name, to->at + from, to->n - from);
    packed_close(p);
    return e;
}

/* Keeps those of the segments from `from` on that have records after `covered`, and begin before
 * `end`. They take the place of the entries that begin within them: that of a damaged pack, or the
 * segments of a stub that divides the same records differently. */
static void keep_new(struct segment_list *to, size_t from, size_t pack, uint64_t last,
                     uint64_t covered, uint64_t end)
{
    const size_t n = to->n;

    assert(from <= n);
    to->n = from;
    for (size_t i = from; i < n && to->at[i].first < end; i++) {
        if ((i + 1 < n ? to->at[i + 1].first - 1 : last) <= covered)
            continue;
        while (to->n > 0 && to->at[to->n - 1].first >= to->at[i].first)
            to->n--;
        to->at[i].pack = (uint32_t)pack;
        to->at[to->n++] = to->at[i];
    }
}

/* An entry that fails when it is opened, so that no reader takes the log for a shorter one. */
static int add_unknown(struct segment_list *to, uint64_t first, enum segment_tier tier, size_t pack)
{
    assert(first > 0 && (tier == SEGMENT_AWAY || tier == SEGMENT_PACKED));
    if (to->n > 0 && to->at[to->n - 1].first >= first)
        return 0;
    return segment_list_add(
        to, (struct segment){ .epoch = tier == SEGMENT_AWAY ? TIERS_AWAY_EPOCH : TIERS_LOST_EPOCH,
                              .first = first,
                              .tier = (uint8_t)tier,
                              .pack = (uint32_t)pack });
}

/* No pack has the record after `end`. So it has to begin a file, unless a base stands for it. */
static int add_gap(struct segment_list *to, const struct segment_list *names, uint64_t end,
                   size_t pack)
{
    const struct segment *s = segment_list_find(names, end + 1);

    if ((s != NULL && s->first == end + 1) ||
        (end == 0 && (names->has_base || names->archived_first > 0)))
        return 0;
    return add_unknown(to, end + 1, SEGMENT_PACKED, pack);
}

/* To the log's owner, the segments of a damaged pack are missing, so they are fetched again. */
static int list_packed(struct segment_list *to, struct segment_list *names, struct disk *d)
{
    const bool reads = d->tiers->reach != TIERS_LOCAL;
    uint64_t covered = 0;
    size_t before = 0; /* the pack that ends there */
    int e = 0;

    for (size_t i = 0; e == 0 && i < names->packs; i++) {
        const struct pack_name *name = &names->pack[i];
        size_t from;

        if (name->stub || name->last <= covered)
            continue;
        if (reads && name->first > covered + 1)
            e = add_gap(to, names, covered, covered > 0 ? before : i);
        from = to->n;
        if (e == 0)
            e = add_pack(to, d, name);
        if (e == 0) {
            keep_new(to, from, i, name->last, covered, UINT64_MAX);
            covered = name->last;
            before = i;
        } else if (e == -EILSEQ) {
            pack_name_format(name, names->damaged);
            e = reads && name->first > covered ? add_unknown(to, name->first, SEGMENT_PACKED, i)
                                               : 0;
        }
    }
    if (e == 0 && reads && covered > 0 && names->n > 0 && names->at[names->n - 1].first > covered)
        e = add_gap(to, names, covered, before);
    return e;
}

const struct pack_name *tiers_unlisted_pack(const struct segment_list *list, uint64_t first,
                                            uint64_t last)
{
    assert(first <= last);
    for (size_t i = list->damaged[0] != '\0' ? list->packs : 0; i-- > 0;) {
        const struct pack_name *name = &list->pack[i];
        const struct segment *s = segment_list_find(list, name->last);

        if (!name->stub && name->first <= last && first <= name->last &&
            (s == NULL || s->first < name->first))
            return name;
    }
    return NULL;
}

/* The records whose segments are listed one by one. */
struct detail {
    uint64_t first, last;
};

/* May stub i be one entry? A left-over index has to be seen, so that it is removed. */
static bool is_brief(const struct segment_list *names, size_t i, uint64_t end, struct detail detail)
{
    const struct pack_name *name = &names->pack[i];

    assert(name->stub && name->first < end);
    return (name->last < detail.first || name->first > detail.last) && end != UINT64_MAX &&
           name->last + 1 < end && (i + 1 == names->packs || name[1].first > name->last) &&
           (names->indexes == 0 || names->index[0].first < name->first ||
            names->index[0].first > name->last);
}

/* Each archived record before `end` has an entry, which either fails or is of a stub whose name has
 * that record. Otherwise readers would miss events, and take their repetitions for new ones. */
static void assert_whole(const struct segment_list *cold, const struct segment_list *names,
                         uint64_t end)
{
    assert(names->archived_first >= end ||
           (cold->n > 0 && cold->at[0].first <= names->archived_first));
    for (size_t i = 0; i < cold->n; i++) {
        const struct segment *s = &cold->at[i];
        const uint64_t next = i + 1 < cold->n ? s[1].first : end;

        assert(s->first < next);
        assert(s->tier == SEGMENT_AWAY ||
               (names->pack[s->pack].first <= s->first && next - 1 <= names->pack[s->pack].last));
    }
}

/* The archived segments before record `end`, which is the first local one. */
static int list_cold(struct segment_list *to, const struct segment_list *names, struct disk *d,
                     uint64_t end, struct detail detail)
{
    uint64_t covered = names->archived_first - 1;
    int e = 0;

    assert(names->archived_first > 0);
    for (size_t i = 0; e == 0 && i < names->packs && covered + 1 < end; i++) {
        const struct pack_name *name = &names->pack[i];
        size_t from;

        if (!name->stub || name->last <= covered || name->first >= end)
            continue;
        if (d->tiers->reach == TIERS_WHOLE && to->n == 0 && name->first <= covered)
            covered = name->first - 1;
        if (name->first > covered + 1)
            e = add_unknown(to, covered + 1, SEGMENT_AWAY, 0);
        from = to->n;
        if (e == 0 && name->first > covered && is_brief(names, i, end, detail))
            e = segment_list_add(to, (struct segment){ .epoch = SEGMENT_STUB_EPOCH,
                                                       .first = name->first,
                                                       .tier = SEGMENT_COLD });
        else if (e == 0)
            e = add_pack(to, d, name);
        if (e == 0) {
            keep_new(to, from, i, name->last, covered, end);
            covered = name->last;
        } else if (e == -EILSEQ || e == -ENOKEY || e == -EPROTONOSUPPORT) {
            e = 0;
        }
    }
    if (e < 0 || end == UINT64_MAX)
        return e;
    e = covered + 1 < end ? add_unknown(to, covered + 1, SEGMENT_AWAY, 0) : 0;
    if (e == 0)
        assert_whole(to, names, end);
    return e;
}

/* Appends the segments of both lists in their order. A file of its own hides a packed copy. */
static int merge(struct segment_list *to, const struct segment_list *files,
                 const struct segment_list *packed)
{
    size_t i = 0, k = 0;

    assert(to != files && to != packed);
    if (!ALLOC_GROW(to->at, to->room, to->n + files->n + packed->n + 1))
        return -ENOMEM;
    while (i < files->n || k < packed->n) {
        struct segment *s = &to->at[to->n++];

        if (i == files->n || (k < packed->n && packed->at[k].first < files->at[i].first)) {
            *s = packed->at[k++];
            continue;
        }
        *s = files->at[i++];
        s->hides_packed = k < packed->n && packed->at[k].first == s->first;
        if (s->hides_packed) {
            s->stored = packed->at[k].stored;
            s->pack = packed->at[k++].pack;
        }
    }
    return 0;
}

uint64_t tiers_first_local(struct disk *d)
{
    uint64_t base = 0;
    const int e = pack_marker_exists(d) ? base_read_index(d, &base) : -ENODATA;

    return e == 0 || e == -ENOENT ? base + 1 : UINT64_MAX;
}

/* The log begins after its base, so a later first record means that a pack is missing. */
static int add_lost_beginning(struct segment_list *to, struct disk *d, uint64_t first)
{
    if (d->tiers->reach == TIERS_LOCAL || first == 1 || first == UINT64_MAX)
        return 0;
    const uint64_t expected = tiers_first_local(d);

    return expected < first ? add_unknown(to, expected, SEGMENT_PACKED, 0) : 0;
}

static int add_tiers(struct segment_list *list, struct disk *d, struct detail detail)
{
    struct segment_list packed = { 0 }, all = { 0 };
    uint64_t end = list->n > 0 ? list->at[0].first : UINT64_MAX;
    int e = list_packed(&packed, list, d);

    if (packed.n > 0 && packed.at[0].first < end)
        end = packed.at[0].first;
    /* A node that has a base and no segment yet does not know where the archived ones end. */
    if (e == 0 && d->tiers->reach >= TIERS_ALL && list->archived_first > 0 &&
        (end != UINT64_MAX || !list->has_base))
        e = list_cold(&all, list, d, end, detail);
    if (e == 0 && list->archived_first == 0)
        e = add_lost_beginning(&all, d, end);
    if (e == 0)
        e = merge(&all, list, &packed);
    segment_list_fini(&packed);
    free(list->at);
    list->at = all.at;
    list->n = all.n;
    list->room = all.room;
    return e;
}

static int read_list(struct segment_list *list, struct disk *d, struct detail detail,
                     bool needs_stubs)
{
    int e = -ENOENT;

    assert(detail.first <= detail.last && (needs_stubs || d->tiers->reach < TIERS_ALL));
    for (unsigned i = 0; e == -ENOENT && i < TIERS_TRIES; i++) {
        e = read_names(list, d, needs_stubs);
        if (e < 0 || (list->packs == 0 && list->archived_first == 0 &&
                      (d->tiers->reach == TIERS_LOCAL || !pack_marker_exists(d))))
            return e;
        pack_cache_keep_lists(d->tiers->cache, list->pack, list->packs);
        e = add_tiers(list, d, detail);
        if (e < 0)
            segment_list_fini(list);
    }
    return e == -ENOENT ? -EAGAIN : e;
}

int segment_list_read(struct segment_list *list, struct disk *d)
{
    return segment_list_read_brief(list, d, 1, UINT64_MAX);
}

int segment_list_read_brief(struct segment_list *list, struct disk *d, uint64_t first,
                            uint64_t last)
{
    return read_list(list, d, (struct detail){ first, last }, true);
}

int tiers_list_reached(struct segment_list *list, struct disk *d)
{
    return read_list(list, d, (struct detail){ 0, 0 }, d->tiers->reach >= TIERS_ALL);
}
