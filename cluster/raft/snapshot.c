/*
 * snapshot.c - checkpoints: the state that stands on the log, taken where a segment ends.
 *
 * File checkpoint-<index, 16 hex digits> in <dir>/checkpoint, with the bytes of checkpoint.h.
 * Written under a temporary name, synced, renamed, the directory synced; the newest ones are kept.
 * A checkpoint is derived from the log: a damaged one is passed over for the one before, or for
 * none. It is written by a thread of libuv's pool, since the fsync would hold up every receipt
 * behind it.
 */
#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "cluster/snapshot/checkpoint.h"
#include "cluster/raft/consensus.h"

#define CHECKPOINT_KEEP                                                                            \
    16 /* so far back a log is cut without being replayed from its beginning                       \
        */
#define CHECKPOINT_LIST_MAX 64
static int snapshot_path(const struct cluster *c, char ret[PATH_MAX], const char *name)
{
    int n = snprintf(ret, PATH_MAX, "%s/checkpoint%s%s", c->config.dir, *name ? "/" : "", name);

    return n > 0 && n < PATH_MAX ? 0 : -ENAMETOOLONG;
}

/* Newest first. Returns how many there are, at most max. */
static int snapshot_list(const struct cluster *c, uint64_t *ret, int max)
{
    char path[PATH_MAX];
    struct dirent *d;
    DIR *dir;
    int n = 0;

    if (snapshot_path(c, path, "") < 0 || (dir = opendir(path)) == NULL)
        return 0;
    while ((d = readdir(dir)) != NULL) {
        uint64_t index;
        int end = 0, at;

        if (sscanf(d->d_name, "checkpoint-%16" SCNx64 "%n", &index, &end) != 1 ||
            d->d_name[end] != '\0')
            continue;
        for (at = n; at > 0 && ret[at - 1] < index; at--) {
            if (at < max)
                ret[at] = ret[at - 1];
        }
        if (at < max)
            ret[at] = index;
        n = n < max ? n + 1 : max;
    }
    closedir(dir);
    return n;
}

/* Keeps the newest up to index, which has just been written. Those above it are of another log. One
 * that no failover can take away is kept, however old: the oldest, as long as none is known to be.
 */
static void snapshot_remove_others(const struct cluster *c, uint64_t index, uint64_t region)
{
    bool below = false;
    uint64_t found[CHECKPOINT_LIST_MAX];
    char name[64], path[PATH_MAX];
    int n = snapshot_list(c, found, CHECKPOINT_LIST_MAX), kept = 0;

    for (int i = 0; i < n; i++) {
        bool first_below = !below && (found[i] <= region || i == n - 1);

        below = below || found[i] <= region;
        if (found[i] <= index && (kept++ < CHECKPOINT_KEEP || first_below))
            continue;
        snprintf(name, sizeof name, "checkpoint-%016" PRIx64, found[i]);
        if (snapshot_path(c, path, name) == 0)
            unlink(path);
    }
}

int snapshot_cut(const struct cluster *c, uint64_t last)
{
    uint64_t found[CHECKPOINT_LIST_MAX];
    char name[64], path[PATH_MAX];
    int n = snapshot_list(c, found, CHECKPOINT_LIST_MAX), e = 0;
    bool any = false;

    assert(n <= CHECKPOINT_LIST_MAX);
    for (int i = 0; i < n && e == 0; i++) {
        if (found[i] <= last)
            continue;
        snprintf(name, sizeof name, "checkpoint-%016" PRIx64, found[i]);
        e = snapshot_path(c, path, name);
        if (e == 0 && unlink(path) < 0)
            e = -errno;
        any = true;
    }
    assert(!c->engine->checkpoint_writing);
    if (e == 0 && any)
        e = snapshot_path(c, path, "");
    return e == 0 && any ? file_sync_path(AT_FDCWD, path) : e;
}

/* Beside the node: touches nothing of the cluster but what it was given. */
static void snapshot_work(struct cluster *c)
{
    char name[64], path[PATH_MAX], tmp[PATH_MAX], dir[PATH_MAX];
    uint8_t *buf = malloc(CHECKPOINT_BYTES_MAX);
    size_t bytes;
    int e = buf ? 0 : -ENOMEM;

    snprintf(name, sizeof name, "checkpoint-%016" PRIx64, c->engine->checkpoint->message.index);
    if (e == 0)
        e = snapshot_path(c, dir, "");
    if (e == 0 && mkdir(dir, 0700) < 0 && errno != EEXIST)
        e = -errno;
    if (e == 0)
        e = snapshot_path(c, path, name);
    if (e == 0)
        e = snapshot_path(c, tmp, "new");
    if (e == 0)
        e = checkpoint_encode(c->engine->checkpoint, buf, &bytes);
    if (e == 0)
        e = file_replace(AT_FDCWD, tmp, path, buf, bytes, true);
    free(buf);
    c->engine->checkpoint_result = e;
    if (e == 0)
        snapshot_remove_others(c, c->engine->checkpoint->message.index,
                               c->engine->checkpoint_region);
}

static void snapshot_done(struct cluster *c, int status)
{
    c->engine->checkpoint_writing = false;
    if (!c->raft_open) /* the node failed, and is being taken down */
        return;
    if (c->engine->checkpoint->gaps.is_wide && !c->engine->forget.is_wide) {
        c->engine->forget.is_wide = true;
        c->engine->forget.has_spare = false;
    }
    /* A full disk only means that the next start replays more; the next segment's end tries again.
     */
    if (status == 0 && c->engine->checkpoint_result == 0) {
        c->engine->checkpoint_index = c->engine->checkpoint->message.index;
        consensus_snapshot(c);
    } else if (c->engine->checkpoint_result != -ENOSPC && c->engine->checkpoint_result != -EDQUOT) {
        cluster_fail(c, c->engine->checkpoint_result, "checkpoint: %s",
                     strerror(-c->engine->checkpoint_result));
    }
}

/* The engine's records, the last of them that fit. Each has the last index of its term. */
static void snapshot_trail(const struct cluster *c, sluice_v1_Checkpoint *m)
{
    const struct raft_trail *t = &c->raft.trail;
    uint64_t before = t->offset;

    m->trail_first = 0;
    m->trail_index_count = m->trail_term_count = 0;
    for (unsigned i = t->front; i != t->back && before < m->index; i = (i + 1) % t->size) {
        uint64_t last = t->records[i].index < m->index ? t->records[i].index : m->index;

        if (m->trail_index_count == sizeof m->trail_index / sizeof *m->trail_index) {
            m->trail_first = m->trail_index[0] + 1;
            m->trail_index_count--;
            m->trail_term_count--;
            memmove(m->trail_index, m->trail_index + 1,
                    sizeof m->trail_index - sizeof *m->trail_index);
            memmove(m->trail_term, m->trail_term + 1, sizeof m->trail_term - sizeof *m->trail_term);
        } else if (m->trail_index_count == 0) {
            m->trail_first = before + 1;
        }
        m->trail_index[m->trail_index_count++] = last;
        m->trail_term[m->trail_term_count++] = t->records[i].term;
        before = last;
    }
}

/* Starts a checkpoint at the entry that has just been applied. While one is being written the next
 * segment's end goes without: the one after it will do. */
int snapshot_take(struct cluster *c, const struct log_origin *end)
{
    sluice_v1_Checkpoint *m = &c->engine->checkpoint->message;

    assert(end->index == c->applied_index);
    if (c->engine->checkpoint_writing || !c->have_genesis)
        return 0;
    memset(m, 0, sizeof *m);
    c->engine->checkpoint->settings = c->engine->checkpoint->positions = 0;
    c->engine->checkpoint->loads.n = 0;
    cluster_rules_clear(&c->engine->checkpoint->rules);
    cluster_gaps_clear(&c->engine->checkpoint->gaps);
    m->positions_index = c->engine->positions_index;
    m->has_begins = c->engine->begins_entry > 0;
    m->begins = c->engine->begins;
    m->begins_entry = c->engine->begins_entry;
    m->has_joining = c->engine->joining.nodes_count > 0;
    m->joining = c->engine->joining;
    m->index = end->index;
    m->term = end->term;
    m->record_time_ns = end->time_ns;
    memcpy(m->digest, end->digest, sizeof m->digest);
    m->has_genesis = true;
    m->genesis = c->engine->genesis;
    m->configuration.size = (pb_size_t)c->engine->configuration_bytes;
    memcpy(m->configuration.bytes, c->engine->configuration, c->engine->configuration_bytes);
    m->configuration_index = c->engine->configuration_index;
    m->events_by_type_count = BLOCK_TYPES;
    for (unsigned i = 0; i < BLOCK_TYPES; i++)
        m->events_by_type[i] = c->engine->events_by_type[i];
    snapshot_trail(c, m);
    assert(checkpoint_trail_is_whole(m));
    c->app.save(c->app.arg, c->engine->checkpoint);
    if (c->engine->region.index > 0) /* else nobody has said yet */
        c->engine->checkpoint_region = c->engine->region.index;
    c->engine->checkpoint_writing = true;
    if (c->background(c, snapshot_work, snapshot_done) != 0)
        c->engine->checkpoint_writing = false;
    return 0;
}

static int snapshot_read(const struct cluster *c, uint64_t index, struct cluster_checkpoint *k)
{
    char name[64], path[PATH_MAX];
    uint8_t *buf = malloc(CHECKPOINT_BYTES_MAX + 1);
    ssize_t n = -ENOENT;
    int e;

    snprintf(name, sizeof name, "checkpoint-%016" PRIx64, index);
    if (buf != NULL && snapshot_path(c, path, name) == 0)
        n = file_load(AT_FDCWD, path, buf, CHECKPOINT_BYTES_MAX + 1);
    e = n < 0 ? (int)n : checkpoint_decode(buf, (size_t)n, k);
    free(buf);
    return e == 0 && k->message.index != index ? -EILSEQ : e;
}

bool snapshot_exists(const struct cluster *c)
{
    uint64_t index;

    return snapshot_list(c, &index, 1) > 0;
}

/* The node goes on from c->engine->checkpoint. */
static int snapshot_use(struct cluster *c)
{
    const sluice_v1_Checkpoint *m = &c->engine->checkpoint->message;

    c->origin = (struct log_origin){ m->index, m->term, m->record_time_ns, { 0 } };
    memcpy(c->origin.digest, m->digest, sizeof m->digest);
    c->engine->genesis = m->genesis;
    c->have_genesis = true;
    c->engine->genesis_index = m->index;
    cluster_take_hash_key(c, m->genesis.hash_key);
    memcpy(c->engine->configuration, m->configuration.bytes, m->configuration.size);
    c->engine->configuration_bytes = m->configuration.size;
    c->engine->configuration_index = m->configuration_index;
    for (unsigned t = 0; t < BLOCK_TYPES; t++) {
        c->engine->events_by_type[t] = m->events_by_type[t];
        c->engine->events += m->events_by_type[t];
    }
    c->engine->checkpoint_index = m->index;
    c->last_time_ns = m->record_time_ns;
    if (m->history_count > 0)
        c->engine->setting_index = m->history[m->history_count - 1].index;
    c->engine->positions_index = m->positions_index;
    c->engine->joining = m->joining;
    begins_set(c, &m->begins, m->begins_entry);
    version_take(c);
    return c->engine->kept.is ? 0 : c->app.load(c->app.arg, c->engine->checkpoint);
}

/* The newest checkpoint that is whole and of this cluster. Without one, the node begins with the
 * state at the log's base, or with none, which only takes longer. */
int snapshot_load(struct cluster *c)
{
    const sluice_v1_Checkpoint *m = &c->engine->checkpoint->message;
    const struct log_origin *base = &c->config.log.base;
    uint64_t index[CHECKPOINT_LIST_MAX];
    int n = snapshot_list(c, index, CHECKPOINT_LIST_MAX), e;

    for (int i = 0; i < n && index[i] > base->index; i++) {
        if (snapshot_read(c, index[i], c->engine->checkpoint) == 0 &&
            memcmp(m->genesis.cluster_id, state_log_id(&c->state), sizeof m->genesis.cluster_id) ==
                0)
            return snapshot_use(c);
    }
    c->origin = *base;
    if (base->index == 0)
        return 0;
    e = forget_read_state(c, c->engine->checkpoint);
    return e < 0 ? e : snapshot_use(c);
}
