/*
 * node_open.c - opens and closes a node, also several times in one process.
 *
 * A node has a log before it has an engine. If its log is damaged, repair.c mends it first. If the
 * node has promised a later epoch, it is fenced, and enter_epoch.c brings it there. Both continue
 * here afterwards, through struct node_control.
 *
 * Thread: the node's. Errors: a negative errno is final for the node.
 */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/io_engine.h"
#include "base/report.h"
#include "cluster/disk/base.h"
#include "cluster/disk/file_list.h"
#include "cluster/raft/consensus.h"
#include "cluster/repair/repair.h"
#include "cluster/failover/failover.h"
#include "cluster/node/followed.h"
#include "cluster/node/node.h"
#include "cluster/node/table_lease.h"
#include "cluster/read/recent.h"
#include "cluster/write/pack_job.h"
#include "cluster/write/place.h"
#include "cluster/disk/tiers.h"
#include "cluster/peers/peer.h"

/* If this user may not read a directory, it cannot be synced. The user who created its files has
 * done that. */
static int node_sync_dir(const char *path)
{
    int e = file_sync_path(AT_FDCWD, path);

    return e == -EACCES ? 0 : e;
}

/* Every start makes the names durable, because the process that created them may have been
 * killed. */
static int node_make_dirs(struct cluster *c, char log_dir[PATH_MAX])
{
    char parent[PATH_MAX];
    int n = snprintf(parent, sizeof parent, "%s/..", c->config.dir), e;

    if (n > 0 && n < PATH_MAX)
        n = snprintf(log_dir, PATH_MAX, "%s/log", c->config.dir);
    if (n <= 0 || n >= PATH_MAX)
        return cluster_fail(c, -ENAMETOOLONG, "data directory: name too long");
    if (mkdir(c->config.dir, 0700) < 0 && errno != EEXIST)
        return cluster_fail(c, -errno, "%s: %s", c->config.dir, strerror(errno));
    if (mkdir(log_dir, 0700) < 0 && errno != EEXIST)
        return cluster_fail(c, -errno, "%s: %s", log_dir, strerror(errno));
    e = node_sync_dir(c->config.dir);
    if (e == 0)
        e = node_sync_dir(parent);
    return e < 0 ? cluster_fail(c, e, "%s: %s", c->config.dir, strerror(-e)) : 0;
}

/* Without the watch, the node works all the same, but its readers list the directory. */
static void watch_files(const struct disk *d, const char *log_dir)
{
    const int e = file_list_watch(d);

    if (e < 0 && e != -EBUSY && e != -EOPNOTSUPP)
        report_warn("log_not_watched",
                    "%s: inotify: %s; a log with many files will take more CPU time (see "
                    "fs.inotify.max_user_instances and max_user_watches)",
                    log_dir, strerror(-e));
}

static int node_open_disk(struct cluster *c, const char *log_dir)
{
    char sentence[LOG_ERROR_BYTES] = "";
    int e = 0;

    c->disk = c->config.disk;
    if (c->disk == NULL)
        e = disk_real_open(&c->disk, log_dir, c->config.log.writes_max);
    if (e == -EBUSY)
        return cluster_fail(c, e, "%s is in use by another process", log_dir);
    if (e == -EOPNOTSUPP)
        return cluster_fail(
            c, e, "%s: this file system has no direct I/O (O_DIRECT); ext4, XFS and btrfs have it",
            log_dir);
    if (e == -ENOMEM && io_engine_get() == IO_ENGINE_URING)
        return cluster_fail(c, e, "%s: io_uring: %s (see the limit of locked memory, ulimit -l)",
                            log_dir, strerror(-e));
    if (e == -EAGAIN && io_engine_get() == IO_ENGINE_EPOLL)
        return cluster_fail(c, e,
                            "%s: no thread can be started for each of log.writes_max writes (see "
                            "ulimit -u and -v, and a container's limit of processes)",
                            log_dir);
    if (e < 0)
        return cluster_fail(c, e, "%s: %s", log_dir, strerror(-e));
    c->disk_fd = c->disk->ops->event_fd(c->disk);
    if (c->config.disk == NULL)
        e = place_prepare(log_dir, sentence);
    if (e < 0)
        return cluster_fail(c, e, "%s", sentence[0] != '\0' ? sentence : strerror(-e));
    if (e > 0)
        report_warn("data_dir", "%s", sentence);
    if (c->config.disk == NULL)
        watch_files(c->disk, log_dir);
    return state_open(c);
}

/* A node may have died while it began, with a first segment and no first entry. Then it waits
 * again, because only the others know the cluster's beginning. Alone, it would begin a log that is
 * not theirs. */
static int node_look_for_entry(struct cluster *c)
{
    struct log_record record;
    struct log_reader *reader;
    const void *payload;
    int e;

    if (c->config.peering == NULL || !c->segments_found || c->state.bootstrapped)
        return 0;
    e = c->disk->ops->open(c->disk, BASE_NAME, false);
    if (e >= 0) { /* the log of others, of which entry 1 was removed */
        c->disk->ops->close(c->disk, e);
        return 0;
    }
    e = log_reader_open_on(&reader, c->disk);
    if (e < 0)
        return cluster_fail(c, e, "log: %s", strerror(-e));
    e = log_reader_get(reader, 1, c->read_buf, LOG_RECORD_BYTES_MAX, &record, &payload);
    log_reader_close(reader);
    if (e == -ENOENT || e == -EILSEQ)
        c->segments_found = false;
    else if (e < 0)
        return cluster_fail(c, e, "log: index 1 cannot be read: %s", strerror(-e));
    return 0;
}

int node_prepare(struct cluster *c)
{
    char log_dir[PATH_MAX];
    int e = node_make_dirs(c, log_dir);

    if (e == 0)
        e = node_open_disk(c, log_dir);
    if (e < 0)
        return e;
    orphan_forget_new(c->config.dir);
    return node_look_for_entry(c);
}

bool node_waits(const struct cluster *c)
{
    return c->config.peering != NULL && c->config.bootstrap == NULL &&
           c->config.join_cluster_id == NULL &&
           (c->state.copied || (!c->segments_found && !c->state.bootstrapped));
}

/* Loads the checkpoint, or the beginning of an empty log. */
static int node_open_checkpoint(struct cluster *c, const char *log_dir)
{
    int e = forget_open(c);

    if (e == 0)
        e = snapshot_load(c);
    if (e < 0)
        return cluster_fail(c, e, "checkpoint: %s", strerror(-e));
    if (!c->segments_found && c->origin.index > 0)
        return cluster_fail(
            c, -EILSEQ,
            "%s: the log is empty, but there is a checkpoint of it at index %" PRIu64
            "; its files are gone",
            log_dir, c->origin.index);
    if (!c->segments_found && c->state.bootstrapped)
        return cluster_fail(
            c, -EILSEQ, "%s: the log is empty, but this node has written one; its files are gone",
            log_dir);
    return 0;
}

/* Only a process that has not served yet may wait for the bucket on this thread. *mended is the
 * segment that was mended last, which is not tried again. */
static bool node_mend_from_archive(struct cluster *c, const struct log_damage *d, uint64_t *mended,
                                   char error[LOG_ERROR_BYTES])
{
    const size_t length = strlen(error);
    int e;

    if (d->first == 0 || d->last || d->from > d->to || d->first == *mended ||
        c->engine->has_started || c->repair->segments > 0)
        return false;
    e = d->missing ? pack_job_fetch(c->disk, d->first, d->to)
                   : tiers_fetch(c->disk, d->first, d->to > d->first ? d->to : d->first);
    if (e == 0)
        report_info("repaired", "whole again, from the archive: %s", error);
    else if (e != -ENOENT)
        snprintf(error + length, LOG_ERROR_BYTES - length, "; the archive cannot replace it: %s",
                 tiers_strerror(e));
    else if (repair_has_bucket(c))
        snprintf(error + length, LOG_ERROR_BYTES - length, "; the archive has no copy that fits");
    *mended = d->first;
    return e == 0;
}

/* Replaces a damaged pack that the open log has passed over, and closes the log if that succeeds.
 * Otherwise the node starts all the same, and the scrub reports the damage. */
static bool node_mend_unlisted(struct cluster *c, uint64_t *mended)
{
    const struct pack_name *name = pack_job_unlisted(c->log);
    char what[LOG_ERROR_BYTES];

    if (name == NULL)
        return false;
    const struct log_damage d = {
        .first = name->first, .missing = true, .from = name->first, .to = name->last
    };

    snprintf(what, sizeof what, "the pack of the records %" PRIu64 " to %" PRIu64, d.from, d.to);
    if (!node_mend_from_archive(c, &d, mended, what))
        return false;
    log_close(c->log);
    c->log = NULL;
    return true;
}

static int node_open_log(struct cluster *c, const char *log_dir)
{
    char error[LOG_ERROR_BYTES] = "";
    struct log_damage damage;
    uint64_t mended = 0;
    int e;

    do {
        consensus_forget_entries(c);
        e = log_open_damage(&c->log, c->disk, &c->config.log, &c->origin, consensus_collect, c,
                            error, &damage);
    } while ((e == -EILSEQ && node_mend_from_archive(c, &damage, &mended, error)) ||
             (e == 0 && node_mend_unlisted(c, &mended)));
    /* No other node has a copied log. */
    if ((e == -EILSEQ || e == -EUCLEAN) && !c->state.copied && repair_begin(c, &damage, error) == 0)
        return 0;
    if (e < 0)
        return cluster_fail(c, e, "log: %s", error[0] ? error : strerror(-e));
    e = log_reader_open_on(&c->reader, c->disk);
    if (e < 0)
        return cluster_fail(c, e, "%s: %s", log_dir, strerror(-e));
    if (log_last_index(c->log) > 0)
        return c->state.copied ? consensus_take_over(c, 1) : 0;
    if (c->state.bootstrapped)
        return cluster_fail(
            c, -EILSEQ, "%s: the log is empty, but this node has written one; its files are gone",
            log_dir);
    if (snapshot_exists(c))
        return cluster_fail(c, -EILSEQ,
                            "%s: the log is empty, but there are checkpoints of one in "
                            "%s/checkpoint; is a file system not mounted? To begin a new log, "
                            "move that directory away",
                            log_dir, c->config.dir);
    if (c->config.join_cluster_id == NULL)
        return consensus_bootstrap(c);
    log_expect_backlog(c->log, 1); /* the leader will say how long it is */
    return 0;
}

/* Nobody has checked the records below the checkpoint that have to be applied again. An old copy of
 * a segment has good records that were never committed, and only its end does not fit the next one.
 * So no record is applied before the chain was checked up to the checkpoint. Returns 1 if it is
 * complete. */
static int node_check_replayed(struct cluster *c)
{
    uint64_t from = c->applied_index + 1, mended = 0;
    struct log_damage damage;
    char rot[LOG_ERROR_BYTES];
    int e = 0;

    if (from <= c->origin.index && from < log_segment_first(c->log))
        e = log_check_segments(c->disk, from, c->origin.index, c->config.log.segment_bytes,
                               &damage);
    snprintf(rot, sizeof rot, "the segment of record %" PRIu64 " is damaged",
             e == -EILSEQ ? damage.first : from);
    while (e == -EILSEQ && node_mend_from_archive(c, &damage, &mended, rot))
        e = log_check_segments(c->disk, from, c->origin.index, c->config.log.segment_bytes,
                               &damage);
    if (e == -EILSEQ && repair_begin(c, &damage, rot) == 0)
        return 0;
    if (e == -EILSEQ)
        return cluster_fail(c, e, "log: %s; `sluice log verify %s` names the file", rot,
                            c->config.dir);
    return e == 0 ? 1 : cluster_fail(c, e, "log: %s: %s", rot, strerror(-e));
}

/* Below the checkpoint, a start reads only records that the app has not kept. */
static int node_replay(struct cluster *c)
{
    struct member member[CLUSTER_MEMBERS_MAX];
    char rot[LOG_ERROR_BYTES];
    struct log_damage damage;
    int e = node_check_replayed(c);

    if (e <= 0)
        return e;
    c->inherited_index = consensus_newest_members(c, member) > 1 ? log_last_index(c->log) : 0;
    e = commit_replay(c, c->applied_index + 1);
    c->receipted_ns = node_now_ns(c); /* readers wait from now on for a leader's word */
    if (e == 0)
        c->app.opened(c->app.arg);
    if (e != -EILSEQ)
        return e;
    snprintf(rot, sizeof rot, "record %" PRIu64 " cannot be read", c->applied_index + 1);
    e = log_check_segment(c->disk, c->applied_index + 1, c->config.log.segment_bytes, NULL, NULL,
                          &damage, NULL);
    if (e == -EILSEQ && repair_begin(c, &damage, rot) == 0)
        return 0;
    return cluster_fail(c, e < 0 ? e : -EIO, "log: %s: %s", rot, strerror(e < 0 ? -e : EIO));
}

/* Another node's base has taken the place of entries that were not known as committed here. Their
 * files are gone now, but a reader that has one open would go on reading it. */
static void node_note_base(struct cluster *c)
{
    if (c->has_adopted)
        atomic_fetch_add_explicit(&c->history_public, 1, memory_order_release);
    c->has_adopted = false;
}

static int node_go_on(struct cluster *c)
{
    char log_dir[PATH_MAX];
    int e = 0;

    c->repairing = false;
    snprintf(log_dir, sizeof log_dir, "%s/log", c->config.dir);
    if (c->log == NULL)
        e = node_open_log(c, log_dir);
    if (e < 0 || c->repairing)
        return e;
    node_note_base(c);
    if (state_is_promised(c)) {
        c->fenced = true;
        if (c->committed_before < c->origin.index) /* at a start, no more is known */
            c->committed_before = c->origin.index;
        if (c->recovery->note[0] == '\0')
            cluster_note(c->recovery->note, "recovery",
                         "fenced: it has promised epoch %" PRIu64
                         ", and waits to be brought into it",
                         c->state.promised);
        return 0;
    }
    if (!c->engine->app_open)
        e = app_attach(c);
    region_opened(c);
    return e == 0 ? node_replay(c) : e;
}

int node_open(struct cluster *c)
{
    char log_dir[PATH_MAX];
    int e = c->disk == NULL ? node_prepare(c) : 0;

    if (e < 0)
        return e;
    snprintf(log_dir, sizeof log_dir, "%s/log", c->config.dir);
    e = node_open_checkpoint(c, log_dir);
    return e < 0 ? e : node_go_on(c);
}

static int node_stand_down(struct cluster *c)
{
    int e = 0;

    assert(!c->fenced && c->log != NULL && c->raft_open);
    if (c->engine->checkpoint_writing || c->engine->commit_ended)
        return -EAGAIN;
    while (e >= 0 && log_persisted_index(c->log) < log_last_index(c->log))
        e = log_wait(c->log, node_now_ns(c)); /* forward_give_up() needs it */
    if (e < 0)
        return cluster_fail(c, e, "log: write failed: %s", strerror(-e));
    change_stop(c);
    propose_abandon(c);
    region_fenced(c);
    consensus_close(c);
    (void)commit_abandon(c); /* all of it is durable, and the app has exactly the applied entries */
    forward_give_up(c);
    e = commit_turn(c);
    c->engine->commit_ended = false;
    return e < 0 ? e : 0;
}

/* Resets all that node_open() has made, and all that the node has learned since. Promises and the
 * workers' blocks stay. */
static void node_shut(struct cluster *c)
{
    assert(!c->engine->checkpoint_writing);
    assert(c->log == NULL || log_persisted_index(c->log) == log_last_index(c->log));
    if (c->applied_index > c->engine->own_counted)
        c->engine->own_counted = c->applied_index;
    if (c->commit_index > c->committed_before)
        c->committed_before = c->commit_index;
    repair_close(c);
    fetch_close(c);
    forget_close(c);
    recent_clear(c->recent);
    log_reader_close(c->reader);
    c->reader = NULL;
    log_close(c->log);
    c->log = NULL;
    propose_reset(c);
    consensus_close(c);
    memset(&c->raft, 0, sizeof c->raft);
    if (c->engine->app_open && c->have_genesis)
        app_keep(c);
    c->engine->app_open = false;
    if (!c->engine->kept.is)
        app_drop(c);
    c->lead = LEAD_NONE;
    c->lead_index = c->commit_index = c->applied_index = c->events_index = 0;
    c->engine->raft_timeout_ms = c->heard_ms = c->engine->ticked_ms = c->engine->current_ms = 0;
    c->engine->promise = (struct promise){ .ms = 0 };
    c->engine->following = (struct following){ .term = 0 };
    c->engine->silence = (struct silence){ .contact_ms = 0 };
    c->engine->lacks = 0;
    c->engine->forget.removed_elsewhere = c->engine->forget.archived_elsewhere = 0;
    c->engine->forget.has_spare = false;
    memset(c->engine->heard, 0, sizeof c->engine->heard);
    c->engine->yield_ms = c->engine->yield_term = 0;
    c->engine->apply_wait = 0;
    c->engine->copied_end.index = 0;
    c->engine->disk_full = false;
    c->origin = (struct log_origin){ .index = 0 };
    c->have_genesis = false;
    c->engine->configuration_bytes = 0;
    c->engine->configuration_index = c->engine->checkpoint_index = 0;
    c->engine->setting_index = c->engine->setting_proposed = c->engine->positions_index = 0;
    begins_set(c, NULL, 0);
    c->engine->events = 0;
    c->engine->joining.nodes_count = 0;
    memset(c->engine->events_by_type, 0, sizeof c->engine->events_by_type);
    c->log_changed = false;
    peers_reopened(c->peers);
}

static void node_publish(struct cluster *c)
{
    atomic_store_explicit(&c->commit_public, c->fenced ? 0 : c->applied_index,
                          memory_order_release);
}

static int node_reopen(struct cluster *c)
{
    int e = 0;

    while (e >= 0 && c->log != NULL && log_persisted_index(c->log) < log_last_index(c->log))
        e = log_wait(c->log, node_now_ns(c));
    if (e < 0)
        return cluster_fail(c, e, "log: write failed: %s", strerror(-e));
    node_shut(c);
    assert(c->log == NULL && !c->raft_open && c->engine->appended_n == 0);
    c->segments_found = true;
    e = node_open(c);
    node_publish(c);
    return e;
}

static int node_resume(struct cluster *c)
{
    int e;

    assert(c->log != NULL && !c->raft_open && !c->engine->app_open && !state_is_promised(c));
    (void)propose_release(c, log_last_index(c->log));
    assert(c->engine->appended_n == 0 && log_persisted_index(c->log) == log_last_index(c->log));
    peers_reopened(c->peers);
    e = node_go_on(c);
    node_publish(c);
    return e;
}

/* --- the node itself ----------------------------------------------------------------------------
 */

/* Records that were read ahead or cached may be gone. */
static void on_log_cut(struct cluster *c)
{
    recent_clear(c->recent);
    if (repair_is_pending(c)) /* the damage may outlast the cut */
        cluster_want_scrub(c, c->repair->damage.first);
    repair_log_cut(c);
    fetch_log_cut(c);
}

static const struct node_control node_control = {
    .stand_down = node_stand_down,
    .reopen = node_reopen,
    .resume = node_resume,
    .go_on = node_go_on,
    .offer = fetch_offer,
    .offer_end = fetch_offer_end,
    .fetch = fetch_begin,
    .log_cut = on_log_cut,
    .reconciled = reconcile_answered,
};

/* Allocates all parts in one piece. The cluster is its first member, so free() takes it. */
struct node {
    struct cluster cluster;
    struct engine engine;
    struct fetch fetch;
    struct repair repair;
    struct recovery recovery;
    struct failover failover;
    struct member_change change;
    struct beginning beginning;
    struct table_lease lease;
    struct followed followed;
};
static_assert(offsetof(struct node, cluster) == 0, "one is the other");

struct cluster *node_new(const struct cluster_config *config, const struct cluster_app *app,
                         const struct node_environment *environment)
{
    struct node *n = ALLOC_ALIGNED(struct node);
    struct cluster *c = &n->cluster;

    assert(config->links <= CLUSTER_LINKS_MAX);
    if (n == NULL)
        return NULL;
    c->engine = &n->engine;
    c->fetch = &n->fetch;
    c->repair = &n->repair;
    c->recovery = &n->recovery;
    c->failover = &n->failover;
    c->change = &n->change;
    c->beginning = &n->beginning;
    c->lease = &n->lease;
    c->followed = &n->followed;
    c->config = *config;
    c->app = *app;
    c->environment = *environment;
    c->control = &node_control;
    c->engine->answers_tail = &c->engine->answers;
    c->state_file.file = -1;
    c->recovery->orphan.file = -1;
    forward_init(c);
    pthread_mutex_init(&c->lock, NULL);
    pthread_mutex_init(&c->watch_lock, NULL);
    c->engine->checkpoint = malloc(sizeof *c->engine->checkpoint);
    c->read_buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    if (c->engine->checkpoint != NULL && c->read_buf != NULL && propose_init(c) == 0)
        return c;
    node_free(c);
    return NULL;
}

void node_free(struct cluster *c)
{
    recovery_forget(c);
    free(c->engine->forget.state);
    repair_close(c);
    log_reader_close(c->reader);
    fetch_close(c);
    log_close(c->log);
    reconcile_close(c);
    consensus_close(c);
    twoslot_close(&c->state_file);
    file_list_unwatch(c->disk);
    if (c->disk != NULL && c->config.disk == NULL)
        c->disk->ops->fini(c->disk);
    propose_fini(c);
    entry_cache_fini(c);
    forward_fini(c);
    pthread_mutex_destroy(&c->lock);
    pthread_mutex_destroy(&c->watch_lock);
    free(c->engine->checkpoint);
    free(c->read_buf);
    free(c);
}
