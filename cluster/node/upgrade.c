/*
 * upgrade.c - see upgrade.h.
 */
#include "cluster/node/upgrade.h"

#include <assert.h>
#include <string.h>

#include "base/file.h"
#include "cluster/peers/peer.h"
#include "cluster/raft/consensus.h"

#define FINISHED_NAME "finished"
#define TRAIL_FOLDER  "trail" /* release 0.3 is the first that makes it, at each start */

struct finished {
    uint8_t directory_id[16];
    uint8_t version;
};
_Static_assert(sizeof(struct finished) == 17 && PEER_VERSION_MAX <= UINT8_MAX, "as it is stored");
_Static_assert(PEER_VERSION_FLOWS < PEER_VERSION_AUDIT && PEER_VERSION_GAPS < PEER_VERSION_AUDIT &&
                   PEER_VERSION_BARS < PEER_VERSION_AUDIT,
               "upgrade_turn() asks for the highest first");

/* The log has the version, too, so errors are ignored. */
static void save(struct cluster *c)
{
    const int dir = open(c->config.dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct finished f = { .version = (uint8_t)atomic_load(&c->writes) };

    assert(f.version > c->writes_saved);
    c->writes_saved = f.version;
    if (dir < 0)
        return;
    memcpy(f.directory_id, c->state.directory_id, sizeof f.directory_id);
    (void)file_replace(dir, FINISHED_NAME ".tmp", FINISHED_NAME, &f, sizeof f, true);
    close(dir);
}

/* At the first start of this release. Release 0.3 wrote its formats once all members had it. */
static void take_earlier(struct cluster *c, int dir)
{
    int file;

    if (file_exists(dir, TRAIL_FOLDER) && peers_noted(c->peers) >= PEER_VERSION_AUDIT)
        version_raise(c, PEER_VERSION_AUDIT);
    else if ((file = file_create(dir, FINISHED_NAME)) >= 0)
        close(file); /* even if save() finds no room, the next start does not come here */
}

void upgrade_open(struct cluster *c)
{
    const int dir = open(c->config.dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct finished f;
    ssize_t n;

    assert(c->writes_saved == 0);
    version_raise(c, PEER_VERSION_UNASKED);
    if (dir < 0)
        return;
    n = file_load(dir, FINISHED_NAME, &f, sizeof f);
    if (n == (ssize_t)sizeof f &&
        memcmp(f.directory_id, c->state.directory_id, sizeof f.directory_id) == 0) {
        version_raise(c, f.version);
        c->writes_saved = f.version;
    } else if (n == -ENOENT) {
        take_earlier(c, dir);
    }
    close(dir);
    upgrade_turn(c);
}

uint32_t upgrade_lacking(const struct cluster *c, uint16_t version)
{
    return peers_lacking(c->peers, version) ?: cluster_writes(c, version) ? 0 : CLUSTER_UNFINISHED;
}

static void tell(_Atomic uint32_t *to, uint32_t lacking)
{
    if (atomic_load_explicit(to, memory_order_relaxed) != lacking)
        atomic_store_explicit(to, lacking, memory_order_relaxed);
}

void upgrade_turn(struct cluster *c)
{
    struct cluster_common *to;
    uint32_t any;

    if (atomic_load_explicit(&c->writes, memory_order_relaxed) > c->writes_saved)
        save(c);
    if (c->config.links == 0)
        return;
    to = cluster_common(c->config.link);
    /* This runs in every turn. If nobody lacks the highest version, nobody lacks a lower one. */
    any = upgrade_lacking(c, PEER_VERSION_AUDIT);
    tell(&to->old_member, any != 0 ? upgrade_lacking(c, PEER_VERSION_FLOWS) : 0);
    tell(&to->member_without_gaps, any != 0 ? upgrade_lacking(c, PEER_VERSION_GAPS) : 0);
    tell(&to->member_without_bars, any != 0 ? upgrade_lacking(c, PEER_VERSION_BARS) : 0);
    tell(&to->member_without_audit, any);
    if (!to->tracks_consecutive && cluster_writes(c, PEER_VERSION_DEFAULTS))
        to->tracks_consecutive = true;
}
