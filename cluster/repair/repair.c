/*
 * repair.c - records that have rotted here come from another node.
 *
 * At a start: a record that was durable once and is damaged now is not cut off, since this node may
 * have acknowledged it. The engine is not started, so the node takes no part as a member. It asks
 * the other nodes, one after the other, for the committed records that it lacks (peer_fetch.h),
 * writes the segment anew (rebuild.c), and opens its log again, until all of it is good. If the
 * chain behind the damage proves which records were there, any node's copy will do, and no node has
 * to lead: the cluster may need this very node to commit anything. Without such a proof, the node
 * needs all records up to the highest index that it may have acknowledged, and waits until the
 * others have committed that far. Meanwhile it sends others the records that its checkpoint covers
 * and that it can read, so nodes with damage in different places repair each other.
 *
 * Records that are here, but were never committed, may differ from those of the other nodes. Then
 * the whole segment is fetched (log_damage_whole()), or the damaged part is widened to contain them
 * (log_damage_widen()).
 *
 * A lost pack comes back as segments, which may take a hundred times its room. So the packer packs
 * them meanwhile (repair_whole_to()), and the repair waits for it when the disk is nearly full.
 *
 * While the node runs: a segment that is not the last one, and whose records are applied, is
 * written anew in the same way, and nothing waits for it.
 *
 * Thread:  the cluster thread's; the copying and writing is done in pieces of a quarter of a MiB,
 * in synchronous writes.  Memory:  struct log_rebuild's.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/report.h"
#include "cluster/raft/consensus.h"
#include "cluster/repair/repair.h"
#include "cluster/wire/peer_fetch.h"
#include "cluster/disk/pack_file.h"
#include "cluster/log/segment.h"

#define REPAIR_WINDOW        (4u << 20) /* asked for at a time */
#define REPAIR_SILENCE_NS    (1 * NS_PER_S)
#define REPAIR_PATIENCE_NS   (2 * NS_PER_S)   /* before it is said that nothing comes */
#define REPAIR_RETRY_NS      (10 * NS_PER_MS) /* a post did not go, nobody is there */
#define REPAIR_ROOM_NS       (5 * NS_PER_S)   /* the disk is full */
#define REPAIR_TRIES         3u               /* at one place, one after the other */
#define REPAIR_ROOM_SEGMENTS 3                /* with less room, the packer goes first */

/* In the words of a sentence. */
#define WHAT_BYTES 96
static const char *what(const struct log_damage *d, char ret[WHAT_BYTES])
{
    if (d->from > d->to)
        snprintf(ret, WHAT_BYTES, "the header of the segment of record %" PRIu64, d->first);
    else if (d->from == d->to)
        snprintf(ret, WHAT_BYTES, "record %" PRIu64, d->from);
    else
        snprintf(ret, WHAT_BYTES, "records %" PRIu64 " to %" PRIu64, d->from, d->to);
    return ret;
}

/* --- whom to ask --------------------------------------------------------------------------------
 */

static void know_peer(struct repair *r, uint16_t node)
{
    for (unsigned i = 0; i < r->peers; i++) {
        if (r->peer[i] == node)
            return;
    }
    assert(node != 0 && r->peers <= REPAIR_PEERS_MAX);
    if (r->peers < REPAIR_PEERS_MAX)
        r->peer[r->peers++] = node;
}

void repair_introduced(struct cluster *c, uint16_t node)
{
    if (c->repairing)
        know_peer(c->repair, node);
}

/* The members of the newest configuration that can be read. Returns how many there are, or 0 if no
 * configuration can be read. */
static int know_members(struct cluster *c)
{
    struct repair *r = c->repair;
    struct member member[CLUSTER_MEMBERS_MAX];
    const void *bytes;
    size_t size = consensus_configuration(c, &bytes);
    int n;

    if (size == 0 || size > sizeof r->configuration)
        return 0;
    n = members_list(bytes, size, member);
    if (n <= 0)
        return 0;
    memcpy(r->configuration, bytes, size);
    r->configuration_bytes = size;
    for (int i = 0; i < n; i++) {
        if (member[i].node != c->config.node)
            know_peer(r, member[i].node);
    }
    return n;
}

/* Does the digest behind the damage prove that received records are those that were there? This is
 * so only for damage among good records. If a whole segment does not fit, it or the next one may be
 * an old copy. */
static bool proves(const struct cluster *c)
{
    const struct log_damage *d = &c->repair->damage;

    assert(d->from >= d->first);
    return c->repairing && d->anchored && !d->missing && d->from > d->first;
}

/* --- begin and end ------------------------------------------------------------------------------
 */

static void stop(struct repair *r)
{
    assert(r->active || r->rebuild == NULL);
    log_rebuild_close(r->rebuild);
    r->rebuild = NULL;
    r->active = false;
}

static void begin(struct cluster *c, const struct log_damage *d)
{
    struct repair *r = c->repair;

    assert(!r->active && r->rebuild == NULL && d->first > 0);
    r->damage = *d;
    r->active = true;
    r->open = false;
    r->source = 0;
    r->granted = 0;
    r->useless_bases = 0;
    r->retry_ns = 0;
    r->heard_ns = node_now_ns(c);
}

int repair_begin(struct cluster *c, const struct log_damage *d, const char *rot)
{
    struct repair *r = c->repair;
    char text[WHAT_BYTES];

    if (d->first == 0 || c->environment.post == NULL)
        return -ENOTSUP;
    (void)know_members(c); /* there may be more by now than can be read: they will connect */
    r->tries = d->first == r->last_first && d->from == r->last_from ? r->tries + 1 : 1;
    if (r->tries > REPAIR_TRIES)
        return -ENOTSUP;
    r->last_first = d->first;
    r->last_from = d->from;
    c->repairing = true;
    snprintf(r->rot, sizeof r->rot, "%s", rot);
    begin(c, d);
    cluster_note(r->note, "repair", "the log is damaged, and %s %s: %s", what(d, text),
                 d->from > d->to ? "is made anew" : "must come from the other nodes", rot);
    return 0;
}

bool repair_has_bucket(const struct cluster *c)
{
    return c->config.archive_url != NULL && c->config.archive_url[0] != '\0';
}

/* Records that are missing at the log's beginning continue its base. */
static void link_to_base(struct log_damage *d, const struct log_origin *base)
{
    if (!d->missing || d->linked || d->first != base->index + 1)
        return;
    d->linked = true;
    d->term = base->term;
    d->time_ns = base->time_ns;
    memcpy(d->before, base->digest, SHA256_BYTES);
}

int repair_segment(struct cluster *c, const struct log_damage *d)
{
    struct repair *r = c->repair;
    char text[WHAT_BYTES];

    assert(d->first > 0 && !d->last);
    if (c->repairing || r->active || c->fetching)
        return -EBUSY;
    if (d->to > c->applied_index || d->first >= log_segment_first(c->log) ||
        d->first <= c->config.log.base.index) /* it is being removed */
        return -EAGAIN;
    r->peers = 0;
    r->damage = *d;
    const bool is_alone = c->environment.post == NULL || know_members(c) <= 1;

    /* Whichever is first: the bucket, or another node. A single node also tries recent packs. */
    if (d->to <= c->engine->begins.archived || (is_alone && repair_has_bucket(c)))
        cluster_want_pack(c, d->first);
    if (is_alone) {
        cluster_note(r->note, "repair", "damaged, and %s: %s",
                     repair_has_bucket(c) ? "will be fetched from the archive if it has a good copy"
                                          : "there is no other node that could have it",
                     what(d, text));
        return -ENOTSUP;
    }
    begin(c, d);
    link_to_base(&r->damage, &c->config.log.base);
    cluster_note(r->note, "repair", "damaged, and fetched from the other nodes: %s", what(d, text));
    return 0;
}

bool repair_is_pending(const struct cluster *c)
{
    const struct repair *r = c->repair;

    return !c->repairing && r->note[0] != '\0' && r->damage.first > c->config.log.base.index;
}

void repair_close(struct cluster *c)
{
    repair_log_cut(c); /* the next log may be another one */
    stop(c->repair);
    c->repair->whole_to = 0;
    c->repairing = false;
}

uint64_t repair_whole_to(const struct cluster *c)
{
    const struct repair *r = c->repair;

    assert(c->repairing);
    return r->whole_to + 1 < r->damage.first ? r->whole_to : 0;
}

void repair_log_cut(struct cluster *c)
{
    struct repair *r = c->repair;

    if (c->repairing)
        return;
    stop(r);
    r->note[0] = '\0';
}

void repair_found_whole(struct cluster *c, uint64_t first)
{
    struct repair *r = c->repair;

    if (!c->repairing && !r->active && r->damage.first == first)
        r->note[0] = '\0';
}

void repair_replaced(struct cluster *c, uint64_t first, uint64_t last)
{
    struct repair *r = c->repair;
    char text[WHAT_BYTES];

    if (c->repairing && r->rebuild == NULL) /* it may be waiting for this room */
        r->retry_ns = 0;
    if (c->repairing || r->note[0] == '\0' || r->damage.first < first || r->damage.to > last)
        return;
    stop(r);
    r->segments++;
    r->note[0] = '\0';
    report_info("repaired", "whole again, from the archive: %s", what(&r->damage, text));
}

static bool is_later(const struct cluster *c, uint64_t epoch)
{
    return c->repairing && epoch > c->state.term >> CLUSTER_EPOCH_SHIFT;
}

/* The other nodes have continued in an epoch that this node has not entered. Their records in the
 * place of the damage were never on this node. If it took them over, it would have a log of that
 * epoch without having entered it (enter_epoch.c). */
static int other_epoch(struct cluster *c, uint64_t epoch)
{
    return cluster_fail(
        c, -EILSEQ,
        "log: %s; and meanwhile the cluster has gone on in epoch %" PRIu64
        ", whose log has other records there. The good part of this log is in %s/log; replace this "
        "node by a new one, with another id and an empty directory",
        c->repair->rot, epoch, c->config.dir);
}

/* The received records do not fit those that are here. */
static int differs(struct cluster *c)
{
    struct repair *r = c->repair;
    struct log_damage d = r->damage;
    uint16_t source = r->source;
    char text[WHAT_BYTES];
    int e;

    if (is_later(c, c->newer_epoch))
        return other_epoch(c, c->newer_epoch);
    stop(r);
    r->whole_to = 0;
    e = log_damage_whole(c->disk, c->config.log.segment_bytes, &d);
    if (e == 0) {
        begin(c, &d);
        cluster_note(
            r->note, "repair",
            "damaged, and its intact part does not fit to the log of node %u; these entries must "
            "be replaced: %s",
            source, what(&d, text));
        return 0;
    }
    if (e != -ENOENT)
        return cluster_fail(c, e, "log: %s", strerror(-e));
    d = r->damage;
    if (!c->repairing) {
        cluster_note(r->note, "repair",
                     "the entries of node %u do not fit in place of the damaged ones, %s", source,
                     what(&d, text));
        return 0;
    }
    e = log_damage_widen(c->disk, &c->origin, &d);
    if (e == -EUCLEAN)
        return cluster_fail(
            c, -EILSEQ,
            "log: %s; and the entries that node %u has committed do not continue the good part of "
            "this log. Replace this node by a new one, with another id and an empty directory",
            r->rot, source);
    if (e < 0)
        return cluster_fail(c, e, "log: %s", strerror(-e));
    begin(c, &d);
    cluster_note(
        r->note, "repair",
        "the log is damaged, and has entries that were never committed; these entries must be "
        "replaced: %s",
        what(&d, text));
    return 0;
}

/* Drops what has come of this segment, and begins it again after that time. */
static void try_later(struct cluster *c, uint64_t after_ns)
{
    struct repair *r = c->repair;

    assert(c->repairing);
    log_rebuild_close(r->rebuild);
    r->rebuild = NULL;
    r->source = 0;
    r->open = false;
    r->retry_ns = node_now_ns(c) + after_ns;
}

/* The node that was asked has sent records that were never committed, and they are not those that
 * were here. Another node may have the right ones. */
static int ask_another(struct cluster *c)
{
    assert(c->repair->open);
    try_later(c, REPAIR_RETRY_NS);
    return 0;
}

/* The fetched records have to be joined with the next segment, which is damaged, too. */
static int mend_next_first(struct cluster *c)
{
    struct repair *r = c->repair;
    struct log_damage d;
    const int e = log_check_segment(c->disk, r->damage.to + 1, c->config.log.segment_bytes, NULL,
                                    NULL, &d, NULL);

    if (e != -EILSEQ || d.first == 0)
        return cluster_fail(c, -EILSEQ,
                            "log: %s; and the next segment is damaged, too. Replace this node by a "
                            "new one with another id, and keep its directory",
                            r->rot);
    stop(r);
    begin(c, &d);
    return 0;
}

static int failed(struct cluster *c, int e)
{
    struct repair *r = c->repair;
    char text[WHAT_BYTES];

    if (e == -EILSEQ)
        return r->open ? ask_another(c) : differs(c);
    if (e == -ENOTEMPTY)
        return mend_next_first(c);
    /* While the node runs, the scrub finds again what could not be read or was gone. */
    if (e != -ENOSPC && e != -EDQUOT && (c->repairing || (e != -ENOENT && e != -ENODATA)))
        return cluster_fail(c, e, "repair: %s", strerror(-e));
    cluster_note(r->note, "repair", "damaged, and cannot be written anew: %s: %s",
                 what(&r->damage, text), strerror(-e));
    if (!c->repairing) {
        stop(r);
        return 0;
    }
    if (c->log == NULL) /* what an earlier run has prepared, and is of no use now */
        (void)c->disk->ops->remove(c->disk, SEGMENT_NEXT);
    try_later(c, REPAIR_ROOM_NS);
    return 0;
}

int repair_raise_term(struct cluster *c, uint64_t term)
{
    if (term <= c->state.term)
        return 0;
    assert(c->repairing || !c->raft_open);
    c->state.term = term;
    c->state.voted_for = 0;
    return state_write(c);
}

static bool has_unpacked(struct disk *d, uint64_t to)
{
    struct segment_list list;
    bool found = false;

    if (segment_list_read(&list, d) < 0)
        return false;
    for (size_t i = 0; !found && i < list.n && list.at[i].first <= to; i++)
        found = list.at[i].tier == SEGMENT_PLAIN;
    segment_list_fini(&list);
    return found;
}

static bool waits_for_packer(const struct cluster *c)
{
    const int64_t free_bytes = c->disk->ops->free_bytes(c->disk);

    return repair_whole_to(c) > 0 && free_bytes >= 0 &&
           (uint64_t)free_bytes < REPAIR_ROOM_SEGMENTS * c->config.log.segment_bytes &&
           pack_marker_exists(c->disk) && has_unpacked(c->disk, repair_whole_to(c));
}

/* A committed record that continues the chain proves that all before it are committed. */
static bool vouches(const struct repair *r)
{
    return r->damage.missing && r->damage.linked && !r->open;
}

static int finish(struct cluster *c)
{
    struct repair *r = c->repair;
    char text[WHAT_BYTES];
    int e = c->repairing ? repair_raise_term(c, log_rebuild_term(r->rebuild)) : 0;

    assert(r->active && log_rebuild_next(r->rebuild) == 0);
    /* The records are of a later epoch, and nothing proves that they were here before. So the app
     * is rolled back to the entry before them. */
    if (e == 0 && c->repairing && !r->damage.anchored && !c->engine->app_open &&
        state_is_promised(c)) {
        e = app_roll_back(c, r->damage.from - 1);
        c->log_changed = true; /* it is to be opened anew */
    }
    if (e == 0)
        e = log_rebuild_commit(r->rebuild);
    else if (e != -ENOSPC && e != -EDQUOT)
        return e;
    if (e < 0)
        return failed(c, e);
    if (c->log != NULL && r->damage.missing && log_rebuild_enter(r->rebuild, c->log) < 0)
        return cluster_fail(c, -ENOMEM, "repair: out of memory");
    stop(r);
    r->segments++;
    fetch_log_cut(c); /* what was read ahead is of the old file */
    report_info("repaired", "whole again: %s", what(&r->damage, text));
    if (!c->repairing) {
        r->note[0] = '\0';
        return 1;
    }
    r->whole_to = vouches(r) ? r->damage.first - 1 : 0;
    e = c->control->go_on(c);
    if (e == 0 && !c->repairing) {
        r->note[0] = '\0';
        r->whole_to = 0;
    } else if (e == 0 && waits_for_packer(c)) {
        r->retry_ns = node_now_ns(c) + REPAIR_ROOM_NS;
    }
    return e < 0 ? e : 1;
}

/* --- asking -------------------------------------------------------------------------------------
 */

static void wait_for(struct cluster *c, uint64_t next, uint64_t now_ns)
{
    struct repair *r = c->repair;

    if (r->peers == 0)
        cluster_note(r->note, "repair",
                     "record %" PRIu64 " is damaged; the other nodes are not known, and none has "
                     "connected yet",
                     next);
    else if (now_ns >= r->heard_ns + REPAIR_PATIENCE_NS)
        cluster_note(r->note, "repair",
                     "record %" PRIu64 " is damaged, and has to come from another node: none that "
                     "answers has committed it yet",
                     next);
}

static int ask(struct cluster *c, uint64_t next, uint64_t now_ns)
{
    struct repair *r = c->repair;
    struct peer_fetch m = { .from = next,
                            .to = r->damage.to,
                            .bytes = REPAIR_WINDOW,
                            .proves = proves(c),
                            .coding = fetch_coding(c) };
    uint8_t body[PEER_FETCH_BYTES] __attribute__((aligned(8)));
    struct iovec iov = { body, sizeof body };
    struct node_post post = { .type = PEER_FETCH, .iov = &iov, .iovs = 1 };
    int e;

    assert(r->rebuild != NULL && next >= r->damage.from && next <= r->damage.to);
    if (r->source != 0 && r->granted > 0 && now_ns >= r->ask_ns)
        r->source = 0;
    if ((r->source != 0 && r->granted > 0) || now_ns < r->retry_ns || c->fetching)
        return 0;
    wait_for(c, next, now_ns);
    r->retry_ns = now_ns + REPAIR_RETRY_NS;
    if (r->peers == 0)
        return 0;
    if (r->source == 0)
        r->source = r->peer[r->turn++ % r->peers];
    post.to = r->source;
    peer_fetch_put(body, &m);
    e = c->environment.post(c->environment.arg, &post);
    if (e < 0 && e != -EAGAIN)
        return cluster_fail(c, e, "a message to node %u: %s", post.to, strerror(-e));
    if (e < 0) {
        r->source = 0;
        return 0;
    }
    r->granted = REPAIR_WINDOW;
    r->ask_ns = now_ns + REPAIR_SILENCE_NS;
    return 1;
}

/* Nodes of another epoch may have committed other records in the same place. So records that the
 * chain does not prove are taken from nodes of this node's own epoch, and from those of a later
 * epoch only if this node takes no part in its own one any more and is about to enter the later
 * one. */
bool repair_hears(struct cluster *c, uint64_t epoch)
{
    struct repair *r = c->repair;

    assert(c->repairing && epoch != c->state.term >> CLUSTER_EPOCH_SHIFT);
    if (proves(c) && epoch < c->state.term >> CLUSTER_EPOCH_SHIFT) {
        r->open = true;
        return true;
    }
    return epoch > c->state.term >> CLUSTER_EPOCH_SHIFT &&
           (r->damage.anchored || epoch <= c->state.promised);
}

bool repair_wants_epoch(const struct cluster *c)
{
    return c->repair->active && !c->repair->damage.anchored;
}

bool repair_expects(const struct cluster *c, uint16_t from)
{
    return c->repair->rebuild != NULL && from == c->repair->source;
}

/* After a start, the segments that an earlier run has fetched may fill the disk. So one record that
 * fits is enough to let the packer take them. Returns whether that is news. */
static bool lets_pack(struct cluster *c)
{
    struct repair *r = c->repair;

    if (!c->repairing || repair_whole_to(c) > 0 || !vouches(r) || r->damage.previous_first <= 1)
        return false;
    r->whole_to = r->damage.previous_first - 1;
    return true;
}

int repair_received(struct cluster *c, uint16_t from, const void *body, size_t bytes)
{
    struct repair *r = c->repair;
    struct peer_fetched m;
    struct log_record record;
    struct peer_entry entry;
    const uint8_t *before;
    int e = 1;

    if (peer_fetched_get(&m, body, bytes) != NULL)
        return -EBADMSG;
    /* Answers to earlier requests, also to other nodes, may still arrive. */
    if (!repair_expects(c, from) || m.from != log_rebuild_next(r->rebuild) || r->granted <= 0 ||
        (m.open && !proves(c)))
        return 0;
    if (peer_fetched_check_payloads(&m) != NULL)
        return -EBADMSG;
    r->open = r->open || m.open;
    before = m.before;
    while (e == 1 && peer_fetched_next(&m, &record, &entry)) {
        if (is_later(c, record.term >> CLUSTER_EPOCH_SHIFT))
            return r->open ? ask_another(c) : other_epoch(c, record.term >> CLUSTER_EPOCH_SHIFT);
        e = log_rebuild_add(r->rebuild, before, &record, entry.payload, entry.payload_crc);
        before = NULL;
        if ((e >= 0 || e == -ENOSPC || e == -EDQUOT) && lets_pack(c) && waits_for_packer(c)) {
            try_later(c, REPAIR_ROOM_NS);
            return 0;
        }
    }
    if (e < 0)
        return failed(c, e);
    r->retry_ns = 0;
    r->granted -= (int64_t)bytes;
    r->heard_ns = node_now_ns(c);
    r->ask_ns = r->heard_ns + REPAIR_SILENCE_NS;
    return 0;
}

/* --- turns --------------------------------------------------------------------------------------
 */

int repair_turn(struct cluster *c, uint64_t now_ns)
{
    struct repair *r = c->repair;
    uint64_t next;
    int e = 0;

    if (!r->active || (r->rebuild == NULL && now_ns < r->retry_ns))
        return 0;
    if (r->rebuild == NULL)
        e = log_rebuild_open(&r->rebuild, c->disk, &r->damage);
    if (e == 0)
        e = log_rebuild_step(r->rebuild);
    if (e < 0)
        return failed(c, e);
    if (e > 0)
        return 1;
    next = log_rebuild_next(r->rebuild);
    assert(r->active && (c->log != NULL || c->repairing));
    return next != 0 ? ask(c, next, now_ns) : finish(c);
}

uint64_t repair_deadline_ns(const struct cluster *c, uint64_t now_ns)
{
    const struct repair *r = c->repair;

    if (!r->active)
        return UINT64_MAX;
    if (r->rebuild != NULL && log_rebuild_next(r->rebuild) == 0)
        return now_ns;
    if (r->rebuild != NULL && c->fetching)
        return now_ns + REPAIR_RETRY_NS;
    return r->rebuild != NULL && r->source != 0 && r->granted > 0 ? r->ask_ns : r->retry_ns;
}
