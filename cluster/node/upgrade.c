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

struct finished {
    uint8_t directory_id[16];
    uint8_t version;
};
static_assert(sizeof(struct finished) == 17 && PEER_VERSION_MAX <= UINT8_MAX, "as it is stored");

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

void upgrade_open(struct cluster *c)
{
    const int dir = open(c->config.dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct finished f;
    ssize_t n;

    assert(c->writes_saved == 0);
    if (dir < 0)
        return;
    n = file_load(dir, FINISHED_NAME, &f, sizeof f);
    if (n == (ssize_t)sizeof f &&
        memcmp(f.directory_id, c->state.directory_id, sizeof f.directory_id) == 0) {
        version_raise(c, f.version);
        c->writes_saved = f.version;
    }
    close(dir);
    upgrade_turn(c);
}

uint32_t upgrade_lacking(const struct cluster *c, uint16_t version)
{
    return peers_lacking(c->peers, version) ?: cluster_writes(c, version) ? 0 : CLUSTER_UNFINISHED;
}

void upgrade_turn(struct cluster *c)
{
    if (atomic_load_explicit(&c->writes, memory_order_relaxed) > c->writes_saved)
        save(c);
}
