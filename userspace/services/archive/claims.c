/*
 * claims.c - see claims.h.
 */
#include "archive/claims.h"

#include <string.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/file.h"

#define VERSION 1u
#define ASK_NS  NS_PER_S

static_assert(sizeof(struct claims_file) == 48, "stored, and within one sector");

static const char *const file_name[CLUSTER_CLAIM_KINDS] = { "archive-claims", "table-claims" };

static uint32_t crc_of(const struct claims_file *f)
{
    return crc32c(0, (const char *)f + sizeof f->crc, sizeof *f - sizeof f->crc);
}

static int open_dir(const struct claims *c)
{
    return open(c->data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

static void publish(const struct claims *c)
{
    if (c->cluster != NULL)
        cluster_note_claims(c->cluster, c->kind, c->file.claim);
}

/* A failing disk must not keep the bucket from getting the log, so the next call tries again. */
static void save(struct claims *c)
{
    const int dir = open_dir(c);
    const int fd =
        openat(dir, file_name[c->kind], O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    const bool is_new = c->file.version == 0 || c->is_unsaved;

    publish(c);
    c->file.version = VERSION;
    c->file.crc = crc_of(&c->file);
    c->is_unsaved = fd < 0 || file_write(fd, &c->file, sizeof c->file, 0) < 0 ||
                    file_sync(fd) < 0 || (is_new && file_sync_dir(dir) < 0);
    if (fd >= 0)
        close(fd);
    if (dir >= 0)
        close(dir);
}

static bool has(const uint64_t claim[CLUSTER_CLAIMS], uint64_t wanted)
{
    assert(wanted != 0);
    for (unsigned i = 0; i < CLUSTER_CLAIMS; i++) {
        if (claim[i] == wanted)
            return true;
    }
    return false;
}

void claims_open(struct claims *ret, enum cluster_claim kind, const char *data_dir,
                 struct cluster *cluster)
{
    struct claims_file f;
    int dir;

    *ret = (struct claims){ kind, data_dir, .cluster = cluster };
    dir = open_dir(ret);
    if (file_load(dir, file_name[kind], &f, sizeof f) == sizeof f && f.version == VERSION &&
        f.crc == crc_of(&f))
        ret->file = f;
    if (dir >= 0)
        close(dir);
    publish(ret);
}

uint64_t claims_hash(const void *data, size_t bytes) { return XXH3_64bits(data, bytes) ?: 1; }

/* Earlier attempts stay, because a write whose answer was lost may still arrive. */
bool claims_add(struct claims *c, uint64_t stored, uint64_t next)
{
    uint64_t *claim = c->file.claim;

    if (claim[1] == next && !c->is_unsaved)
        return true;
    if (has(claim, stored))
        claim[0] = stored;
    if (claim[1] != next)
        memmove(claim + 2, claim + 1, (CLUSTER_CLAIMS - 2) * sizeof *claim);
    claim[1] = next;
    save(c);
    return !c->is_unsaved;
}

void claims_confirm(struct claims *c, uint64_t stored)
{
    if (has(c->file.claim, stored) && !c->is_unsaved)
        return;
    c->file.claim[0] = stored;
    save(c);
}

void claims_set_place(struct claims *c, uint64_t place)
{
    if (c->file.place == place && !c->is_unsaved)
        return;
    c->file.place = place;
    save(c);
}

/* Returns false if the member is silent, or does not tell its claims. */
static bool ask(const struct claims *c, uint16_t node, uint64_t ret[CLUSTER_CLAIMS])
{
    static const sluice_v1_NodeRequest status = { .which_body = sluice_v1_NodeRequest_status_tag };
    sluice_v1_NodeReply *reply = c->cluster != NULL ? calloc(1, sizeof *reply) : NULL;
    const bool tells =
        reply != NULL && cluster_ask_node(c->cluster, node, &status, ASK_NS, reply) == 0 &&
        reply->claims_count > c->kind && reply->claims[c->kind].claim_count == CLUSTER_CLAIMS;

    if (tells)
        memcpy(ret, reply->claims[c->kind].claim, CLUSTER_CLAIMS * sizeof *ret);
    free(reply);
    return tells;
}

int claims_find(const struct claims *c, uint64_t stored)
{
    uint64_t said[CLUSTER_CLAIMS];
    sluice_v1_NodeStatus *own;
    int e = has(c->file.claim, stored);

    if (e == 1 || c->cluster == NULL)
        return e;
    own = calloc(1, sizeof *own);
    if (own == NULL || cluster_self(c->cluster, own, NULL) < 0 || own->members_count == 0) {
        free(own);
        return -EHOSTUNREACH;
    }
    for (pb_size_t i = 0; e != 1 && i < own->members_count; i++) {
        if (own->members[i].node == own->node)
            continue;
        if (!ask(c, (uint16_t)own->members[i].node, said))
            e = -EHOSTUNREACH;
        else if (has(said, stored))
            e = 1;
    }
    free(own);
    return e;
}

bool claims_is_denied(const struct claims *c, uint16_t node, uint64_t stored)
{
    struct claims_file f = c->file;

    if (has(f.claim, stored) || (node != 0 && !ask(c, node, f.claim)))
        return false;
    return (f.claim[0] != 0 || f.claim[1] != 0) && !has(f.claim, stored);
}
