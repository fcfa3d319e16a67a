/*
 * committed.c - see committed.h.
 */
#include "query/follow/committed.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cluster/failover/orphan.h"
#include "cluster/freshness.h"
#include "cluster/read/recent.h"
#include "query/index/scores.h"
#include "query/index/summary.h"
#include "store/state/positions.h"

#define PLACES         2u
#define PAUSE_NS       (NS_PER_MS / 2) /* between two looks for a record that is being fetched */
#define SCORES_KEPT_NS (30 * NS_PER_S)

/* Where somebody reads on. The record that was read last stays: it may be more than its reader can
 * take at a time, and at the log's end all readers want the same. */
struct place {
    struct log_reader *reader; /* NULL: not opened yet */
    uint64_t index;            /* of that record; 0: none */
    struct log_record record;
    const void *payload;        /* in the reader's memory, or in `copy` */
    struct record_header *copy; /* LOG_RECORD_BYTES_MAX for a cached record; NULL until needed */
};

struct committed {
    struct cluster *cluster;
    struct store *store;
    struct recent *recent; /* NULL: all records come from the disk */
    struct place place[PLACES];
    unsigned used;    /* last */
    uint64_t history; /* of the log that they have read of */
    uint64_t first;   /* they were told that it begins there */
    uint64_t rest_ns; /* when they look for files that were packed */
    bool is_shared;
    uint64_t paused_index, paused_ns; /* for which record try_get() has paused last, and when */
    uint32_t chance;
    /* Keeps the shared risk scores for a while, for readers that close theirs and come again. */
    struct risk_lookup *scores;
    uint64_t scores_until_ns;
    const char *(*(*type_names)(void *arg))(unsigned type);
    void *type_names_arg;
    void *buf; /* LOG_RECORD_BYTES_MAX, for a search */
    char dir[];
};

static void close_places(struct committed *c)
{
    for (unsigned i = 0; i < PLACES; i++) {
        log_reader_close(c->place[i].reader);
        free(c->place[i].copy);
        c->place[i] = (struct place){ .reader = NULL };
    }
    risk_lookup_close(&c->scores);
}

int committed_open(struct committed **ret, struct cluster *cluster, struct store *store,
                   const char *dir)
{
    size_t bytes = strlen(dir) + 1;
    struct committed *c = calloc(1, sizeof *c + bytes);
    int e = -ENOMEM;

    if (c == NULL)
        return e;
    memcpy(c->dir, dir, bytes);
    c->cluster = cluster;
    c->store = store;
    c->recent = recent_of_process();
    c->history = cluster_history(cluster);
    c->buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    if (c->buf != NULL)
        e = log_reader_open(&c->place[0].reader, dir);
    if (e < 0) {
        committed_close(c);
        return e;
    }
    *ret = c;
    return 0;
}

int committed_open_shared(struct committed **ret, struct cluster *cluster, struct store *store,
                          const char *dir)
{
    int e = committed_open(ret, cluster, store, dir);

    if (e == 0) {
        (*ret)->is_shared = true;
        log_reader_do_not_wait((*ret)->place[0].reader);
    }
    return e;
}

void committed_bypass_cache(struct committed *c) { c->recent = NULL; }

void committed_close(struct committed *c)
{
    if (c == NULL)
        return;
    close_places(c);
    free(c->buf);
    free(c);
}

void committed_rest(struct committed *c)
{
    const uint64_t first = cluster_first_index(c->cluster), now_ns = clock_monotonic_ns();

    for (unsigned i = 0; i < PLACES && first != c->first; i++)
        log_reader_begin(c->place[i].reader, first);
    c->first = first;
    if (now_ns >= c->rest_ns) {
        for (unsigned i = 0; i < PLACES; i++)
            log_reader_rest(c->place[i].reader);
        c->rest_ns = now_ns + NS_PER_S;
    }
    if (now_ns >= c->scores_until_ns)
        risk_lookup_close(&c->scores);
}

/* One that is at this record or right before it; or else an unused one, or any. (With the one that
 * was used longest ago, nobody would find a place again once more readers than PLACES take turns.)
 */
static struct place *find_place(struct committed *c, uint64_t index)
{
    struct place *before = NULL, *unused = NULL;

    for (unsigned i = 0; i < PLACES; i++) {
        struct place *p = &c->place[i];

        if (p->index == 0)
            unused = unused != NULL ? unused : p;
        else if (p->index == index)
            return p;
        else if (p->index + 1 == index)
            before = p;
    }
    if (before != NULL || unused != NULL)
        return before != NULL ? before : unused;
    c->chance = c->chance * 1664525u + 1013904223u;
    return &c->place[(c->chance >> 16) % PLACES];
}

/* Finds the place for this index, before records up to `last` are read. If the log was cut, all
 * places forget the records that they have read ahead, and the positions of segments. */
static int begin(struct committed *c, uint64_t history, uint64_t last, uint64_t index,
                 struct place **ret)
{
    struct place *p;
    int e = 0;

    if (history != c->history)
        close_places(c);
    c->history = history;
    committed_rest(c);
    p = find_place(c, index);
    if (p->reader == NULL && (e = log_reader_open(&p->reader, c->dir)) == 0 && c->is_shared)
        log_reader_do_not_wait(p->reader);
    if (e == 0)
        log_reader_bound(p->reader, last);
    c->used = (unsigned)(p - c->place);
    *ret = p;
    return e;
}

static void pause_briefly(void) { nanosleep(&(struct timespec){ .tv_nsec = PAUSE_NS }, NULL); }

/* Is a read that has returned *e to be tried again? *until_ns begins as 0. */
static bool is_patient(int *e, uint64_t *until_ns)
{
    if (*e != -EINPROGRESS)
        return false;
    if (*until_ns == 0)
        *until_ns = clock_monotonic_ns() + COMMITTED_PATIENCE_MS * NS_PER_MS;
    if (clock_monotonic_ns() >= *until_ns) {
        *e = tiers_unavailable("it is still being fetched from the archive: ask again");
        return false;
    }
    pause_briefly();
    return true;
}

/* Reads a record into the place, from the cache of recent records if possible. */
static int read_record(struct committed *c, struct place *p, uint64_t index)
{
    if (c->recent != NULL && p->copy == NULL)
        p->copy = malloc(LOG_RECORD_BYTES_MAX);
    if (p->copy == NULL || !recent_get(c->recent, index, p->copy))
        return log_reader_get(p->reader, index, NULL, LOG_RECORD_BYTES_MAX, &p->record,
                              &p->payload);
    record_decode(p->copy, &p->record);
    p->payload = p->copy + 1;
    return 0;
}

static int get(struct committed *c, uint64_t index, struct log_record *ret,
               const void **ret_payload)
{
    uint64_t history = cluster_history(c->cluster), last = cluster_commit_index(c->cluster);
    struct place *p;
    int e;

    if (index == 0)
        return -ENOENT;
    if (index > last)
        return -EAGAIN;
    e = begin(c, history, last, index, &p);
    if (e == 0 && p->index != index) {
        p->index = 0;
        e = read_record(c, p, index);
        p->index = e == 0 ? index : 0;
    }
    if (e == 0) {
        *ret = p->record;
        *ret_payload = p->payload;
    }
    /* It may have been cut while it was read. */
    return cluster_history(c->cluster) == history ? e : -EAGAIN;
}

int committed_get(struct committed *c, uint64_t index, struct log_record *ret,
                  const void **ret_payload)
{
    uint64_t until_ns = 0;
    int e;

    do
        e = get(c, index, ret, ret_payload);
    while (is_patient(&e, &until_ns));
    return e;
}

int committed_since(struct committed *c, uint64_t time_ns, uint64_t *ret_index)
{
    uint64_t history = cluster_history(c->cluster), last = cluster_commit_index(c->cluster);
    uint64_t until_ns = 0;
    struct place *p;
    int e = begin(c, history, last, 0, &p);

    p->index = 0;
    if (e < 0)
        return e;
    do
        e = log_reader_since(p->reader, time_ns, last, c->buf, LOG_RECORD_BYTES_MAX, ret_index);
    while (is_patient(&e, &until_ns));
    return cluster_history(c->cluster) == history ? e : -EAGAIN;
}

void committed_expiry(const struct committed *c, struct expiry *ret)
{
    store_expiry(c->store, ret);
}

uint64_t committed_first(const struct committed *c)
{
    uint64_t first = cluster_first_index(c->cluster);
    struct cluster_status status;

    cluster_status(c->cluster, &status);
    return status.first_index == 0 || status.first_index > first ? status.first_index : first;
}

struct find_call {
    struct store *store;
    const char *source;
    const void *id;
    size_t id_bytes;
    struct store_find result;
};

static void find_run(void *arg)
{
    struct find_call *f = arg;

    store_find_recent(f->store, f->source, strlen(f->source), f->id, f->id_bytes, &f->result);
}

int committed_find(struct cluster *cluster, struct store *store, const char *source, const void *id,
                   size_t id_bytes, uint64_t archived_from, struct ingestion_id *ret)
{
    struct find_call f = { .store = store, .source = source, .id = id, .id_bytes = id_bytes };
    int e = cluster_call(cluster, find_run, &f);

    if (e == 0)
        e = store_find(store, &f.result);
    if (e == -EINPROGRESS && archived_from != 0) {
        struct dedupe_question *q = &f.result.archive;

        q->first = q->first > archived_from ? q->first : archived_from;
        e = q->first <= q->last ? store_find_archived(store, &f.result) : f.result.found;
    }
    if (e < 0)
        return e;
    /* An admitted event is not committed yet, and nobody may see it before. */
    if (e == 0 || f.result.place.index > cluster_commit_index(cluster))
        return -ENOENT;
    *ret = (struct ingestion_id){ .index = f.result.place.index, .slot = f.result.place.slot };
    return 0;
}

/* --- as a source of records ------------------------------------------------------------------- */

static int source_get(void *arg, uint64_t index, struct log_record *ret, const void **ret_payload)
{
    return committed_get(arg, index, ret, ret_payload);
}

/* The pause keeps the thread from spinning. Only one of its waiting readers makes it. */
static int source_try_get(void *arg, uint64_t index, struct log_record *ret,
                          const void **ret_payload)
{
    struct committed *c = arg;
    const int e = get(c, index, ret, ret_payload);

    if (e == -EINPROGRESS &&
        (index == c->paused_index || clock_monotonic_ns() >= c->paused_ns + PAUSE_NS)) {
        pause_briefly();
        c->paused_index = index;
        c->paused_ns = clock_monotonic_ns();
    }
    return e;
}

static uint64_t source_archived_epoch(void *arg, uint64_t index)
{
    struct committed *c = arg;
    struct log_record record;
    const void *payload;
    const int e = get(c, index, &record, &payload);

    return e == -EINPROGRESS || e == -EREMOTEIO ? log_reader_epoch(c->place[c->used].reader, index)
                                                : 0;
}

static int source_since(void *arg, uint64_t time_ns, uint64_t *ret_index)
{
    return committed_since(arg, time_ns, ret_index);
}

static void source_expiry(void *arg, struct expiry *ret) { committed_expiry(arg, ret); }
static void source_rest(void *arg) { committed_rest(arg); }
static uint64_t source_first(void *arg) { return committed_first(arg); }

static uint64_t source_kept(void *arg)
{
    return cluster_first_index(((const struct committed *)arg)->cluster);
}

static int source_find(void *arg, const char *source, const void *id, size_t id_bytes,
                       struct ingestion_id *ret)
{
    const struct committed *c = arg;

    return committed_find(c->cluster, c->store, source, id, id_bytes, 0, ret);
}

static int source_find_archived(void *arg, const char *source, const void *id, size_t id_bytes,
                                struct ingestion_id *ret)
{
    const struct committed *c = arg;

    return committed_find(c->cluster, c->store, source, id, id_bytes, 1, ret);
}

static uint64_t source_archived(void *arg)
{
    return store_base_index(((const struct committed *)arg)->store);
}

static int source_epoch_end(void *arg, uint64_t epoch, uint64_t later, struct epoch_end *ret)
{
    struct disk *d;
    int e = disk_real_open_shared(&d, ((const struct committed *)arg)->dir);

    if (e < 0)
        return e;
    e = epoch_end_find(d, epoch, later, ret);
    d->ops->fini(d);
    return e;
}

/* The summary has a risk score for each event. */
static bool may_have_events(int dir, const struct sealed_segment *s, const uint8_t *digest,
                            uint64_t index)
{
    const struct summary_scores *of;
    struct unpacked *scores;
    bool has_any;

    if (summary_open_scores(&scores, dir, s, digest) < 0)
        return true;
    of = scores->data;
    has_any = of->first_event[index - s->first + 1] > of->first_event[index - s->first];
    unpacked_put(scores);
    return has_any;
}

static int outline_in(int dir, const struct sealed_segment *s, uint64_t index,
                      struct record_outline *ret)
{
    const struct pack_frame *f;
    struct sealed_pack p;
    const int e = sealed_pack_open(dir, s, false, &p);

    if (e < 0)
        return e;
    f = pack_frame_of(p.pack, index);
    if (f != NULL)
        *ret = (struct record_outline){
            .time_ns_min = f->range.first_time_ns,
            .time_ns_max = f->range.last_time_ns,
            .later_term = f->range.last_term,
            .may_have_events =
                f->range.events > 0 && may_have_events(dir, s, p.segment->range.after, index),
        };
    sealed_pack_close(&p);
    return f != NULL ? 0 : -ENODATA;
}

static int source_outline(void *arg, uint64_t index, struct record_outline *ret)
{
    const struct committed *c = arg;
    const int dir = open(c->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct sealed_list list = { 0 };
    int e;

    if (dir < 0)
        return -errno;
    e = sealed_list_read_brief(&list, dir) ?: sealed_list_expand_at(&list, dir, index);
    const size_t i = sealed_list_before(&list, index);

    if (e == 0)
        e = i < list.n && list.at[i].first <= index ? outline_in(dir, &list.at[i], index, ret)
                                                    : -ENODATA;
    sealed_list_fini(&list);
    close(dir);
    return e;
}

static int source_first_cut(void *arg, uint64_t epoch, const struct log_record *of,
                            uint64_t *ret_index)
{
    return orphan_first_cut(((const struct committed *)arg)->cluster, epoch, of, ret_index);
}

struct named {
    const struct store *store;
    const char *name;
    uint32_t share;
    struct stored_position stored;
};

static void find_named(void *arg)
{
    struct named *n = arg;
    const struct positions *p = store_positions(n->store);
    const sluice_v1_NamedPosition *first = positions_find(p, n->name);

    if (first != NULL) {
        const sluice_v1_NamedPosition *at = &first[n->share < first->shares ? n->share : 0];

        n->stored = (struct stored_position){ at->index, at->moved_ns };
    }
}

static int source_named(void *arg, const char *name, uint32_t share, struct stored_position *ret)
{
    const struct committed *c = arg;
    struct named n = { c->store, name, share, { 0 } };
    const int e = cluster_call(c->cluster, find_named, &n);

    *ret = n.stored;
    return e;
}

static uint64_t source_last(void *arg)
{
    return cluster_commit_index(((const struct committed *)arg)->cluster);
}

static uint64_t source_inherited(void *arg)
{
    return cluster_inherited_index(((const struct committed *)arg)->cluster);
}

static uint64_t source_receipted(void *arg)
{
    return cluster_receipted_index(((const struct committed *)arg)->cluster);
}

static int source_wait_receipted(void *arg, uint64_t index, uint64_t timeout_ns)
{
    return cluster_wait_receipted(((const struct committed *)arg)->cluster, index, timeout_ns);
}

static const uint8_t *source_log_id(void *arg)
{
    return cluster_log_id(((const struct committed *)arg)->cluster);
}

static sluice_v1_Freshness source_freshness(void *arg, uint64_t now_ns)
{
    return freshness_of_cluster(((const struct committed *)arg)->cluster, now_ns);
}

static bool source_knows_types(void *arg)
{
    return freshness_has_types(((const struct committed *)arg)->cluster);
}

static uint64_t source_safe(void *arg)
{
    return freshness_safe_index(((const struct committed *)arg)->cluster);
}

static uint64_t source_history(void *arg)
{
    return cluster_history(((const struct committed *)arg)->cluster);
}

static uint64_t commit_index_of(void *cluster) { return cluster_commit_index(cluster); }

static int source_risk(void *arg, uint64_t index, struct risk_lookup **ret)
{
    struct committed *c = arg;
    int dir = open(c->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC), e;

    if (dir < 0)
        return -errno;
    e = scores_open(
        ret, &(struct scores_log){ dir, cluster_history(c->cluster), commit_index_of, c->cluster },
        index);
    close(dir);
    if (e == 0) {
        risk_lookup_close(&c->scores);
        c->scores = scores_hold(*ret);
        c->scores_until_ns = clock_monotonic_ns() + SCORES_KEPT_NS;
    }
    return e;
}

int committed_add_risk(struct committed *c, const struct log_record *record, const void *payload,
                       struct event_out *event)
{
    struct risk_lookup *lookup = NULL;
    uint8_t score[BLOCK_EVENTS_MAX];
    int e;

    if (record->type != LOG_EVENTS)
        return 0;
    e = source_risk(c, record->index, &lookup) ?: lookup->take(lookup, record, payload, score);
    if (e == 0 && score[event->slot] != RISK_UNKNOWN)
        event_out_add_risk(event, score[event->slot]);
    risk_lookup_close(&lookup);
    return e;
}

static const char *(*source_type_names(void *arg))(unsigned type)
{
    const struct committed *c = arg;

    return c->type_names(c->type_names_arg);
}

static uint64_t source_epoch(void *arg)
{
    return cluster_epoch(((const struct committed *)arg)->cluster, 0);
}

struct record_source committed_source(struct committed *c,
                                      const char *(*(*type_names)(void *arg))(unsigned type),
                                      void *type_names_arg)
{
    c->type_names = type_names;
    c->type_names_arg = type_names_arg;
    return (struct record_source){ .arg = c,
                                   .get = source_get,
                                   .try_get = c->is_shared ? source_try_get : NULL,
                                   .archived_epoch = c->is_shared ? source_archived_epoch : NULL,
                                   .since = source_since,
                                   .expiry = source_expiry,
                                   .first = source_first,
                                   .last = source_last,
                                   .history = source_history,
                                   .risk = source_risk,
                                   .type_names = source_type_names,
                                   .epoch = source_epoch,
                                   .inherited = source_inherited,
                                   .receipted = source_receipted,
                                   .wait_receipted = source_wait_receipted,
                                   .log_id = source_log_id,
                                   .freshness = source_freshness,
                                   .knows_types = source_knows_types,
                                   .safe = source_safe,
                                   .kept = source_kept,
                                   .find = source_find,
                                   .find_archived = source_find_archived,
                                   .archived = source_archived,
                                   .epoch_end = source_epoch_end,
                                   .outline = source_outline,
                                   .first_cut = source_first_cut,
                                   .named = source_named,
                                   .rest = source_rest };
}
