/*
 * pipeline_tree.c - starts the Merkle tree and its signer, and tells the tree whether it is wanted
 * and where it begins.
 */
#include "daemon/state/pipeline_internal.h"
#include "audit/tree/signed_entry.h"

static bool is_on(void *arg)
{
    struct pipeline *p = arg;
    struct cluster_tiers t = { 0 };

    if (p->tree_default == SETTINGS_PACKS_AUTO && cluster_tiers(p->cluster, &t) == 0 && t.open)
        p->tree_default = t.wants_tree ? SETTINGS_PACKS_ON : SETTINGS_PACKS_OFF;
    return pipeline_wants_tree(p) == SETTINGS_PACKS_ON;
}

static bool beginning(void *arg, struct frontier *ret)
{
    struct pipeline *p = arg;
    sluice_v1_Begins b;

    return cluster_beginning(p->cluster, &b) == 0 &&
           frontier_decode(ret, b.frontier.bytes, b.frontier.size) == 0;
}

static int fetch(void *arg, struct job *j, const char *name, struct buffer *ret)
{
    return signer_fetch(((struct pipeline *)arg)->signer, j, name, ret);
}

static int trusts(void *arg, uint64_t from, uint64_t last)
{
    return signer_trusts(((struct pipeline *)arg)->signer, from, last);
}

static int start_signer(struct pipeline *p)
{
    const struct signer_config config = {
        .config = p->config,
        .log_dir = p->log_dir,
        .cluster = p->cluster,
        .store = p->store,
        .tree = p->tree,
        .consumers = &p->consumers,
        .is_on = is_on,
        .arg = p,
        .common = &p->link[0].common,
        .access = p->access,
    };

    return signer_start(&p->signer, &config);
}

int pipeline_tree_start(struct pipeline *p)
{
    const struct tree_config config = {
        p->tree_dir, p, is_on, signed_entry_frontier, beginning, &p->consumers, fetch, trusts
    };
    struct record_source log;
    const int e = committed_open(&p->tree_log, p->cluster, p->store, p->log_dir);

    if (e < 0)
        return e;
    snprintf(p->tree_dir, sizeof p->tree_dir, "%s/tree", p->config->data.dir);
    log = committed_source(p->tree_log, pipeline_type_names, p);
    return tree_open(&p->tree, &config, &log) ?: start_signer(p) ?: tree_start(p->tree);
}
