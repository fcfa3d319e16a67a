/*
 * app.c - what stands on the log (struct cluster_app): opened with it, kept while a node that
 * is fenced closes it and opens it again, and rolled back before it is cut.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "cluster/raft/consensus.h"

#define CHANGES_MAX                                                                                \
    64u /* configurations between two checkpoints that are told; of more, the last */

/* The places of the configurations that the app has seen committed, above the checkpoint. */
static unsigned node_kept_changes(const struct cluster *c, uint64_t ret[CHANGES_MAX])
{
    unsigned n = 0;

    for (size_t i = 0; c->engine->kept.is && i < c->engine->start_entries; i++) {
        uint64_t index = c->origin.index + 1 + i;

        if (c->engine->start_entry[i].type != RAFT_CHANGE ||
            index > c->engine->kept.configuration_index)
            continue;
        if (n == CHANGES_MAX)
            memmove(ret, ret + 1, --n * sizeof *ret);
        ret[n++] = index;
    }
    return n;
}

/* Takes over the state that was in force when the log was closed. The engine begins at the
 * checkpoint, and is told of all configurations since then. */
static int node_take_kept(struct cluster *c, const uint64_t *change, unsigned changes)
{
    const struct kept_app *k = &c->engine->kept;
    const void *payload;

    assert(k->applied >= c->origin.index && k->applied <= log_last_index(c->log));
    for (unsigned i = 0; i < changes; i++) {
        int e = entry_read(c, change[i], &payload);

        if (e < 0)
            return cluster_fail(c, e, "log: index %" PRIu64 " cannot be read: %s", change[i],
                                strerror(-e));
        e = consensus_changed(c, change[i], payload, c->read_record.payload_bytes);
        if (e < 0)
            return e;
    }
    c->applied_index = k->applied;
    if (c->commit_index < k->applied)
        c->commit_index = k->applied;
    c->engine->setting_index = k->setting_index;
    c->engine->positions_index = k->positions_index;
    c->last_time_ns = k->last_time_ns;
    c->engine->events = k->events;
    memcpy(c->engine->events_by_type, k->events_by_type, sizeof c->engine->events_by_type);
    c->engine->genesis = k->genesis;
    c->engine->joining = k->joining;
    begins_set(c, &k->begins, k->begins_entry);
    c->have_genesis = true;
    c->engine->kept.is = false;
    c->engine->app_open = true;
    return 0;
}

void app_drop(struct cluster *c)
{
    assert(!c->engine->app_open);
    c->app.close(c->app.arg);
    aside_recall(c);
    c->engine->kept.is = false;
    c->engine->seal_due_ns = 0;
}

void app_tell_base(struct cluster *c)
{
    if (c->app.based != NULL)
        c->app.based(c->app.arg, c->config.log.base.index);
}

void app_tell_packs(struct cluster *c)
{
    const bool is_finished = cluster_writes(c, PEER_VERSION_MIN); /* D1 */

    if (c->app.packed != NULL && c->log != NULL)
        c->app.packed(c->app.arg, is_finished ? log_packed_end(c->log) : 0);
}

int app_roll_back(struct cluster *c, uint64_t last)
{
    uint64_t covered;
    int e;

    assert(!c->engine->app_open);
    if (c->engine->kept.is && c->engine->kept.applied <= last && c->engine->app_covered <= last)
        return 0;
    app_drop(c);
    app_tell_base(c);
    e = c->app.open(c->app.arg, state_log_id(&c->state), last, &covered);
    app_drop(c);
    if (e == -ENOSPC || e == -EDQUOT)
        return e;
    return e < 0 ? cluster_fail(c, e, "rolling back to index %" PRIu64 ": %s", last, strerror(-e))
                 : 0;
}

void app_keep(struct cluster *c)
{
    struct kept_app *k = &c->engine->kept;

    assert(c->engine->app_open && c->have_genesis && !k->is);
    *k = (struct kept_app){ .is = true,
                            .applied = c->applied_index,
                            .setting_index = c->engine->setting_index,
                            .positions_index = c->engine->positions_index,
                            .last_time_ns = c->last_time_ns,
                            .configuration_index = c->engine->configuration_index,
                            .events = c->engine->events,
                            .genesis = c->engine->genesis,
                            .begins = c->engine->begins,
                            .begins_entry = c->engine->begins_entry,
                            .joining = c->engine->joining };
    memcpy(k->events_by_type, c->engine->events_by_type, sizeof k->events_by_type);
    c->engine->app_open = false;
}

int app_attach(struct cluster *c)
{
    uint64_t from, covered, change[CHANGES_MAX];
    unsigned changes = node_kept_changes(c, change);
    int e = consensus_start(c);

    if (e < 0)
        return e;
    app_tell_base(c);
    app_tell_packs(c);
    if (c->engine->kept.is)
        return node_take_kept(c, change, changes);
    e = c->app.open(c->app.arg, state_log_id(&c->state), log_last_index(c->log), &covered);
    if (e < 0)
        return cluster_fail(c, e, "state: %s", strerror(-e));
    c->engine->app_covered = covered;
    from = (covered < c->origin.index ? covered : c->origin.index) + 1;
    if (from <= c->config.log.base.index) /* what was removed is forgotten */
        from = c->config.log.base.index + 1;
    if (from < log_first_index(c->log))
        return cluster_fail(c, -EILSEQ,
                            "the log begins at index %" PRIu64
                            ", and the data about earlier events are lost up to index %" PRIu64,
                            log_first_index(c->log), covered);
    c->applied_index = from - 1;
    c->engine->app_open = true;
    return 0;
}
