/*
 * why_stored.c - tells how a stored event came, which nodes have it, in which tier it is, for
 * how long, and which signed checkpoint covers it.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/read/sealed.h"
#include "daemon/answer/why.h"
#include "audit/tree/signed_list.h"
#include "query/engine/parts.h"

/* --- its arrival ------------------------------------------------------------------------------ */

static const struct arrival {
    const char *transport, *over, *mapped;
} arrivals[] = {
    [0] = { NULL, "; the transport was not recorded", "not recorded" },
    [DESC_NATIVE >> DESC_ARRIVAL_SHIFT] = { "native", ", over Sluice's own protocol (TCP or UDP)",
                                            "not by the node: it has stored the sender's bytes" },
    [DESC_HTTP >> DESC_ARRIVAL_SHIFT] = { "http", ", over HTTP",
                                          "by no mapping: it came in Sluice's own form, as JSON or "
                                          "protobuf" },
    [DESC_MAPPED >> DESC_ARRIVAL_SHIFT] = { "http", ", over HTTP",
                                            "by a mapping, or from a PutEvents entry; the name of "
                                            "the format is not recorded" },
};

void why_received(struct why *w)
{
    const struct block_header *h = w->block.header;
    const struct block_desc *d = &w->block.desc[w->at.slot];
    const unsigned how = d->session_flags & DESC_ARRIVAL;
    const struct arrival *a = &arrivals[how >> DESC_ARRIVAL_SHIFT];
    const bool is_assigned = (d->session_flags & DESC_ID_ASSIGNED) != 0;
    char time[TEXT_TIME_BYTES_MAX], own[TEXT_TIME_BYTES_MAX], taken[TEXT_TIME_BYTES_MAX];

    why_time(time, h->receive_time_ns + d->receive_delta_ns);
    why_time(own, d->timestamp_ns);
    why_time(taken, w->record.time_ns);
    if (h->node != 0)
        why_say(w, "received", "at %s by node %u in region %u%s", time, h->node, h->region,
                a->over);
    else
        why_say(w, "received",
                "at %s; a rule has made it, or it was offered again after a failover", time);
    why_say(w, "mapped", "%s%s", a->mapped, is_assigned ? "; it had no id, and was given one" : "");
    why_say(w, "place", "%s; the log took it at %s, and its own timestamp is %s", w->place, taken,
            own);
    why_set(w, "received",
            json_pack("{s:s, s:o, s:i, s:s?, s:o, s:b}", "time", time, "node",
                      h->node != 0 ? json_integer(h->node) : json_null(), "region", h->region,
                      "transport", a->transport, "mapped",
                      how != 0 ? json_boolean(how == DESC_MAPPED) : json_null(), "idAssigned",
                      is_assigned));
    why_set(w, "timestamp", json_string(own));
    why_set(w, "recordTime", json_string(taken));
}

/* --- the nodes -------------------------------------------------------------------------------- */

enum copy_state { DURABLE, ARCHIVED, UNCONFIRMED, BEHIND, UNKNOWN, COPY_STATES };

static const struct {
    const char *name, *words;
} states[COPY_STATES] = {
    [DURABLE] = { "durable", "on the disk of" },
    [ARCHIVED] = { "archived", "left to the bucket by" },
    [UNCONFIRMED] = { "unconfirmed", "its index is written, but not yet known as committed, at" },
    [BEHIND] = { "behind", "not yet at" },
    [UNKNOWN] = { "unknown", "not known (no answer in time, or no open log of this epoch) for" },
};

static enum copy_state state_of(const struct why *w, const sluice_v1_NodeReply *r)
{
    const sluice_v1_NodeStatus *s = &r->status;

    if (!r->has_status || s->epoch != w->node.epoch ||
        (strcmp(s->role, "leader") != 0 && strcmp(s->role, "follower") != 0))
        return UNKNOWN;
    if (s->first_index > w->at.index)
        return s->archived_first != 0 && s->archived_first <= w->at.index ? ARCHIVED : UNKNOWN;
    return s->persisted_index < w->at.index ? BEHIND
           : s->commit_index < w->at.index  ? UNCONFIRMED
                                            : DURABLE;
}

void why_durable(struct why *w)
{
    char list[COPY_STATES][WHY_LIST_BYTES] = { "" };
    json_t *nodes = json_array();
    bool has_other_region = false, is_in_both = false;

    w->members = cluster_members(w->p->cluster, WHY_MEMBERS_NS, w->member, w->reply);
    for (int i = 0; i < w->members; i++) {
        sluice_v1_NodeReply *r = &w->reply[i];
        struct member m = { 0 };
        enum copy_state state;

        if (!r->has_status && w->member[i].node == w->node.node)
            r->has_status = cluster_self(w->p->cluster, &r->status, NULL) == 0;
        if (member_parse(w->member[i].address, &m) != NULL || m.region == 0)
            m.region = w->node.region;
        state = state_of(w, r);
        has_other_region |= m.region != w->node.region;
        is_in_both |= state != UNKNOWN && r->status.region_index >= w->at.index;
        why_list_add(list[state], "node %u (region %u)", w->member[i].node, m.region);
        json_array_append_new(nodes, json_pack("{s:i, s:i, s:s}", "node", (int)w->member[i].node,
                                               "region", m.region, "state", states[state].name));
    }
    for (unsigned s = 0; s < COPY_STATES; s++) {
        if (list[s][0] != '\0')
            why_say(w, "durable", "%s %s", states[s].words, list[s]);
    }
    if (has_other_region)
        why_say(w, "durable", "%s",
                is_in_both ? "majorities of both regions have it"
                           : "it is not yet known to be on majorities of both regions");
    why_set(w, "durable",
            json_pack("{s:o, s:o}", "nodes", nodes, "bothRegions",
                      has_other_region ? json_boolean(is_in_both) : json_null()));
}

/* --- tiers, the table and retention ----------------------------------------------------------- */

static const char *local_tier(const struct why *w)
{
    const char *tier = "segment";
    struct sealed_list list;

    if (sealed_list_read_local(&list, parts_dir(w->p->parts)) < 0)
        return "disk";
    for (size_t i = 0; i < list.n; i++) {
        if (list.at[i].first <= w->at.index && w->at.index < list.at[i].next &&
            list.at[i].tier == SEALED_PACKED)
            tier = "pack";
    }
    sealed_list_fini(&list);
    return tier;
}

static void tell_tier(struct why *w)
{
    sluice_v1_ArchiveStatus archive = { 0 };
    struct cluster_tiers t = { 0 };
    const char *tier;
    bool is_verified;

    (void)cluster_tiers(w->p->cluster, &t);
    if (w->p->archiver != NULL)
        archiver_status(w->p->archiver, w->node.events, &archive);
    tier = w->at.index <= t.base ? "bucket" : local_tier(w);
    is_verified = t.archived >= w->at.index || archive.safe_index >= w->at.index;
    if (w->at.index <= t.base)
        why_say(w, "tier", "in the bucket; node %u has freed its disk of it", w->node.node);
    else
        why_say(w, "tier", "%s of node %u; %s",
                strcmp(tier, "pack") == 0      ? "in a pack on the disk"
                : strcmp(tier, "segment") == 0 ? "in a segment on the disk"
                                               : "on the disk",
                w->node.node,
                is_verified              ? "the bucket has a verified copy"
                : w->p->archiver == NULL ? "this node has no bucket"
                                         : "it knows of no verified copy in the bucket yet");
    why_set(w, "tier", json_string(tier));
    why_set(w, "inBucket", json_boolean(is_verified || w->at.index <= t.base));
}

static void tell_table(struct why *w)
{
    sluice_v1_TableStatus t = { 0 };
    bool has;

    why_set(w, "inTable", json_null());
    if (w->p->table == NULL || w->withdrawal != NULL)
        return;
    table_status(w->p->table, &t);
    if (!t.is_loaded) {
        why_say(w, "table", "not known here: ask the leader, or see `sluice table status`");
        return;
    }
    has = t.version > 0 && t.epoch >= w->at.epoch && t.index >= w->at.index;
    why_say(w, "table", "the table %s", has ? "has it" : "does not have it yet");
    why_set(w, "inTable", json_boolean(has));
}

static void tell_expiry(struct why *w)
{
    char time[TEXT_TIME_BYTES_MAX];
    const struct settings *s;
    const char *room;
    uint64_t days;

    pthread_mutex_lock(&w->p->policy_lock);
    s = &w->p->policy->admission.settings;
    days = settings_days(s, w->block.desc[w->at.slot].type);
    room = s->retention_bytes != 0 || s->retention_disk_percent != 0
               ? "; retention.bytes or retention.disk_percent may remove it earlier"
               : "";
    pthread_mutex_unlock(&w->p->policy_lock);
    why_time(time, w->record.time_ns + days * EXPIRY_DAY_NS);
    if (days > 0)
        why_say(w, "expires", "at %.19sZ, as its type is kept for %" PRIu64 " day%s%s", time, days,
                days == 1 ? "" : "s", room);
    else
        why_say(w, "expires", "never for its age%s", room);
    why_set(w, "expires", days > 0 ? json_string(time) : json_null());
}

static void tell_checkpoint(struct why *w)
{
    char time[TEXT_TIME_BYTES_MAX], root[48], by[WHY_LIST_BYTES] = "";
    struct note n;
    const int e = signed_covering(w->p->config->data.dir, w->at.index, &n);
    json_t *signers;

    if (e < 0) {
        why_say(w, "checkpoint", "%s%s",
                e != -ENOENT ? "not known: "
                : pipeline_wants_tree(w->p) == SETTINGS_PACKS_OFF
                    ? "none, and none is signed while audit.tree is off"
                    : "no signed checkpoint covers it yet",
                e == -ENOENT ? "" : strerror(-e));
        why_set(w, "checkpoint", json_null());
        return;
    }
    signers = json_array();
    for (unsigned i = 0; i < NOTE_SIGNERS_MAX && n.by[i].node != 0; i++) {
        why_list_add(by, "node %u (region %u)", n.by[i].node, n.by[i].region);
        json_array_append_new(
            signers, json_pack("{s:i, s:i}", "node", n.by[i].node, "region", n.by[i].region));
    }
    root[text_base64_put(root, n.root, sizeof n.root)] = '\0';
    why_time(time, n.time_ns);
    why_say(w, "checkpoint",
            "that of tree size %" PRIu64 " covers it, signed by %s; `sluice audit prove %s` "
            "writes a proof",
            n.size, by, w->place);
    why_set(w, "checkpoint",
            json_pack("{s:I, s:s, s:I, s:I, s:s, s:o}", "size", (json_int_t)n.size, "root", root,
                      "epoch", (json_int_t)n.epoch, "index", (json_int_t)n.index, "time", time,
                      "signers", signers));
}

void why_kept(struct why *w)
{
    tell_tier(w);
    tell_table(w);
    tell_expiry(w);
    tell_checkpoint(w);
}
