/*
 * state.c - finds the nearest saved state of the risk score, and replays the log from there.
 */
#include "query/index/state.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/job/job.h"
#include "cluster/disk/base.h"
#include "cluster/log/block.h"
#include "cluster/snapshot/checkpoint.h"
#include "query/index/journal.h"
#include "query/index/make.h"
#include "query/index/summary.h"
#include "store/state/saved.h"

static int load_packed(struct risk **ret, int dir, const struct sealed_segment *s)
{
    uint8_t digest[SHA256_BYTES];
    void *data = NULL;
    size_t bytes;
    int e = sealed_section(dir, s, PACK_SECTION_STATE, &data, &bytes);

    if (e == 0)
        e = sealed_digest(dir, s, digest);
    if (e == 0)
        e = risk_load(ret, s->next, digest, data, bytes);
    free(data);
    return e == 0 || e == -ENOMEM ? e : -ENOENT;
}

/* Loads the state from the index of that segment, or from its pack. */
static int load(struct risk **ret, int dir, const struct sealed_segment *s)
{
    struct index *x;
    uint8_t *data;
    size_t bytes;
    int e = s->has_index ? index_open_valid(&x, dir, s) : -ENOENT;

    if (e < 0 && s->tier != SEALED_PLAIN)
        return load_packed(ret, dir, s);
    if (e < 0)
        return e;
    e = index_get_state(x, &data, &bytes);
    if (e == 0) {
        e = risk_load(ret, x->header.next, x->header.digest, data, bytes);
        free(data);
    }
    index_close(x);
    return e;
}

int state_read_base(int dir, struct cluster_checkpoint **ret)
{
    struct cluster_checkpoint *k = malloc(sizeof *k);
    struct log_base base = { .bytes = 0 };
    struct disk *disk;
    char path[32];
    int e = -ENOMEM;

    snprintf(path, sizeof path, "/proc/self/fd/%d", dir);
    if (k != NULL)
        e = disk_real_open_shared(&disk, path);
    if (e == 0) {
        e = base_read(disk, &base);
        disk->ops->fini(disk);
        if (e >= 0) {
            e = checkpoint_decode(base.state, base.bytes, k);
            free(base.state);
        }
    }
    if (e == 0)
        *ret = k;
    else
        free(k);
    return e;
}

/* Reads the settings that were in force where the log begins now. */
static int read_settings(int dir, struct settings *ret)
{
    struct cluster_checkpoint *k = NULL;
    int e = state_read_base(dir, &k);

    settings_init(ret);
    if (e == 0)
        e = saved_get_settings(k, ret);
    free(k);
    return e;
}

/* The state in front of the log's first record. */
static int begin(struct risk **ret, int dir, uint64_t first)
{
    struct settings settings;
    int e = first > 1 ? read_settings(dir, &settings) : 0;

    /* Without a base, somebody else has removed the segments. */
    return e < 0 && e != -ENOENT ? e : risk_open(ret, first, first > 1 ? &settings : NULL);
}

int state_digest_before(int dir, const struct sealed_segment *s, uint8_t ret[SHA256_BYTES])
{
    const struct sealed_segment before = { .next_epoch = s->epoch, .next = s->first };

    return sealed_digest(dir, &before, ret);
}

static uint64_t summary_origin(int dir, const struct sealed_segment *s)
{
    uint8_t digest[SHA256_BYTES];
    struct unpacked *summary;
    uint64_t origin;

    if (sealed_digest(dir, s, digest) < 0 || summary_open(&summary, dir, s, digest) < 0)
        return 0;
    origin = ((const struct index *)summary->data)->header.risk_origin;
    unpacked_put(summary);
    return origin;
}

uint64_t state_index_origin(int dir, const struct sealed_segment *s)
{
    struct index *x;
    uint64_t origin;

    if (index_open_valid(&x, dir, s) < 0)
        return s->tier != SEALED_PLAIN ? summary_origin(dir, s) : 0;
    origin = x->header.risk_origin;
    index_close(x);
    return origin;
}

/* Loads the journal's state in front of segment i of the list, or of the open end after them. */
static int load_journal(struct risk **ret, const struct journal *j, int dir,
                        const struct sealed_list *list, size_t i)
{
    const struct sealed_segment *s = i < list->n ? &list->at[i] : &list->tail;
    const struct journal_entry *entry = journal_find(j, s->first);
    uint8_t digest[SHA256_BYTES];
    uint64_t origin;
    int e = entry != NULL ? state_digest_before(dir, s, digest) : -ENOENT;

    if (e < 0)
        return e;
    if (memcmp(digest, entry->digest, sizeof digest) != 0)
        return -ENOENT; /* of another log, or of this one before it was cut */
    origin = i > 0 && entry->origin > 1 ? state_index_origin(dir, &list->at[i - 1]) : 0;
    if (origin != 0 && origin < entry->origin)
        return -ENOENT; /* the indexes were made again since, from more of the log */
    return journal_load(j, entry, ret);
}

static bool is_out_of_reach(int e) { return e == -EREMOTEIO || e == -ENOKEY; }
static bool is_absent(int e) { return e == -ENOENT || e == -EILSEQ || is_out_of_reach(e); }

/* Loads the last state in front of `index`, and tells how many segments of the list are in front of
 * that. */
static int find_in(struct risk **ret, int dir, struct sealed_list *list, uint64_t index,
                   size_t *ret_before)
{
    struct journal journal;
    size_t i = sealed_list_before(list, index);
    int e = list->tail.first != 0 ? journal_open(&journal, dir) : -ENOENT;

    if (e < 0)
        return e;
    for (;; i--) {
        e = load_journal(ret, &journal, dir, list, i);
        if (is_absent(e) && i > 0) {
            const size_t after = list->n - i;

            e = sealed_list_expand(list, dir, i - 1);
            i = list->n - after;
            e = e ?: load(ret, dir, &list->at[i - 1]);
        }
        if (!is_absent(e) || i == 0)
            break;
    }
    journal_close(&journal);
    *ret_before = i;
    return is_absent(e) ? begin(ret, dir, list->n > 0 ? list->at[0].first : list->tail.first) : e;
}

/* The origin of the state in front of segment i, or of the open end; 0: there is no such state. */
static uint64_t origin_before(const struct journal *j, int dir, struct sealed_list *list, size_t i)
{
    const struct journal_entry *entry =
        journal_find(j, i < list->n ? list->at[i].first : list->tail.first);
    const size_t after = list->n - i;
    uint64_t origin = 0;

    if (i > 0 && sealed_list_expand(list, dir, i - 1) == 0)
        origin = state_index_origin(dir, &list->at[list->n - after - 1]);
    return entry != NULL && (origin == 0 || entry->origin < origin) ? entry->origin : origin;
}

/* A node may have taken over older scores from a copied index, and still lack them in front of that
 * index. So the oldest local segment counts, too. */
uint64_t state_log_origin(int dir)
{
    struct sealed_list list;
    struct journal journal;
    uint64_t newest = 0, oldest = 0;
    size_t i = 0;

    if (sealed_list_read_brief(&list, dir) < 0)
        return 0;
    if (journal_open(&journal, dir) == 0) {
        for (size_t after = 0; newest == 0 && after <= list.n; after++)
            newest = origin_before(&journal, dir, &list, list.n - after);
        newest = newest ?: list.n > 0 ? list.at[0].first : list.tail.first;
        while (i < list.n && list.at[i].tier >= SEALED_COLD)
            i++;
        oldest = i < list.n ? state_index_origin(dir, &list.at[i]) : 0;
        journal_close(&journal);
    }
    sealed_list_fini(&list);
    return oldest > newest ? oldest : newest;
}

/* Takes the records of a whole segment. */
static int take_segment(struct risk *r, int dir, const struct sealed_segment *s,
                        const _Atomic bool *stop)
{
    uint8_t scores[BLOCK_EVENTS_MAX];
    struct log_record record;
    struct sealed_walk w;
    const void *payload;
    uint64_t offset;
    int e = sealed_walk_open(&w, dir, s, false);

    if (e == 0 && !risk_is_at(r, s->first, w.digest))
        e = -EILSEQ;
    while (e == 0 && (e = sealed_walk_next(&w, &record, &payload, &offset)) == 1) {
        job_beat();
        e = stop != NULL && *stop ? -ECANCELED : risk_take(r, &record, payload, scores);
    }
    if (e == 0)
        (void)risk_end_segment(r, w.digest);
    sealed_walk_close(&w);
    return e == -EBADMSG ? -EILSEQ : e;
}

/* ret_oldest: the first index of the oldest segment that was listed. */
static int replay(struct risk **risk, int dir, uint64_t first, const _Atomic bool *stop,
                  uint64_t *ret_oldest)
{
    struct sealed_list list;
    size_t i;
    int e = sealed_list_read_brief(&list, dir);

    *ret_oldest = e == 0 && list.n > 0 ? list.at[0].first : 0;
    e = e ?: sealed_list_expand_at(&list, dir, first - 1);
    if (e == 0)
        e = find_in(risk, dir, &list, first, &i);
    for (; e == 0 && i < list.n && list.at[i].next <= first; i++) {
        e = take_segment(*risk, dir, &list.at[i], stop);
        if (!is_out_of_reach(e))
            continue;
        /* Nothing on the node waits for the bucket. The scores begin anew after its segments. */
        while (i + 1 < list.n && list.at[i + 1].tier >= SEALED_COLD && list.at[i + 1].next <= first)
            i++;
        risk_close(*risk);
        *risk = NULL;
        e = begin(risk, dir, list.at[i].next);
    }
    sealed_list_fini(&list);
    return e;
}

int state_reach(struct risk **risk, int dir, uint64_t first, const uint8_t digest[SHA256_BYTES],
                const _Atomic bool *stop)
{
    uint64_t oldest = 0, was;
    int e = 0;

    if (*risk != NULL && risk_is_at(*risk, first, digest))
        return 0;
    do { /* retention may remove a segment after it was listed */
        risk_close(*risk);
        *risk = NULL;
        was = oldest;
        e = replay(risk, dir, first, stop, &oldest);
    } while (e == -ENOENT && oldest > was);
    if (e == 0 && !risk_is_at(*risk, first, digest))
        e = -EILSEQ;
    if (e < 0) {
        risk_close(*risk);
        *risk = NULL;
    }
    return e;
}

int state_reach_from_pack(struct risk **ret, int dir, uint64_t first, uint64_t origin)
{
    struct sealed_list list;
    struct risk *risk = NULL;
    int e = sealed_list_read_brief(&list, dir) ?: sealed_list_expand_at(&list, dir, first - 1);
    size_t i = e == 0 ? sealed_list_before(&list, first) : 0;

    while (i > 0 && list.at[i - 1].tier == SEALED_PLAIN)
        i--;
    if (e == 0)
        e = i > 0 ? load_packed(&risk, dir, &list.at[i - 1]) : -ENOENT;
    if (e == 0 && risk_origin(risk) >= origin)
        e = -ENOENT;
    for (; e == 0 && i < list.n && list.at[i].next <= first; i++)
        e = take_segment(risk, dir, &list.at[i], NULL);
    sealed_list_fini(&list);
    if (e == 0)
        *ret = risk;
    else
        risk_close(risk);
    return e;
}
