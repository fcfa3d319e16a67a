/*
 * why.c - finds the event that is asked for, and tells what is known if it is not there.
 */
#include "daemon/answer/why.h"

#include <errno.h>
#include <inttypes.h>
#include <pb_encode.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/format_rest.h"
#include "cluster/disk/tiers.h"
#include "store/dedupe/archived.h"

#define REFUSED_LIMIT      100u
#define REFUSED_NS         NS_PER_S
#define REFUSALS_OF_EVENT  10u
#define BEHIND_NS          NS_PER_S
#define TEXT(object, name) (json_string_value(json_object_get(object, name)) ?: "")

__attribute__((format(printf, 3, 4))) static void conclude(struct why *w, const char *verdict,
                                                           const char *format, ...)
{
    char text[400];

    FORMAT_REST(text, sizeof text, format);
    utf8_make_plain(text);
    why_set(w, "found", json_boolean(strcmp(verdict, "stored") == 0));
    why_set(w, "verdict", json_string(verdict));
    why_set(w, "summary", json_string(text));
}

static void set_place(struct why *w)
{
    snprintf(w->place, sizeof w->place, "%" PRIu64 "-%" PRIu64 "-%" PRIu32, w->at.epoch,
             w->at.index, w->at.slot);
    why_set(w, "ingestionId", json_string(w->place));
}

static void set_names(struct why *w, const void *source, size_t source_bytes, const uint8_t *id,
                      size_t id_bytes)
{
    why_set(w, "source", json_stringn(source ?: "", source_bytes) ?: json_null());
    why_set(w, "id", why_id_json(id, id_bytes));
}

/* --- an event that is not there --------------------------------------------------------------- */

static void list_numbers(char list[WHY_LIST_BYTES], const json_t *numbers)
{
    for (size_t i = 0; i < json_array_size(numbers); i++)
        why_list_add(list, "node %d", (int)json_integer_value(json_array_get(numbers, i)));
}

/* Returns the newest refusal of the event, or NULL. */
static const json_t *tell_refusals(struct why *w)
{
    const sluice_v1_GetRequest *event = &w->request->event;
    sluice_v1_RefusedFilter f = { .with_bytes = w->request->filter.with_bytes };
    char nodes[WHY_LIST_BYTES] = "", silent[WHY_LIST_BYTES] = "";
    const json_t *rows;

    memcpy(f.source, event->source, sizeof f.source);
    memcpy(f.id.bytes, event->id.bytes, f.id.size = event->id.size);
    why_refused(w, &f, REFUSALS_OF_EVENT, WHY_MEMBERS_NS);
    rows = json_object_get(w->all, "refused");
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *r = json_array_get(rows, i);

        why_say(w, "refused", "at %s by node %d, from %s%s%s over %s: %s%s%s%s%s", TEXT(r, "time"),
                (int)json_integer_value(json_object_get(r, "node")), TEXT(r, "identity"),
                TEXT(r, "identity")[0] != '\0' ? " at " : "", TEXT(r, "address"),
                TEXT(r, "transport"), TEXT(r, "reason"),
                TEXT(r, "member")[0] != '\0' ? ", member " : "", TEXT(r, "member"),
                TEXT(r, "message")[0] != '\0' ? ": " : "", TEXT(r, "message"));
        if (i == 0 && TEXT(r, "bytes")[0] != '\0')
            why_say(w, "refused", "its first bytes: %s", TEXT(r, "bytes"));
    }
    list_numbers(nodes, json_object_get(w->all, "nodes"));
    list_numbers(silent, json_object_get(w->all, "silent"));
    if (json_array_size(rows) == 0)
        why_say(w, "refused",
                "not in the sample of %s; that has only some recent refusals, and not all of them "
                "with an id: see `sluice refused`",
                nodes);
    if (silent[0] != '\0')
        why_say(w, "refused", "no sample has come in time from %s", silent);
    return json_array_get(rows, 0);
}

/* Tells the files of orphans that have the place, or without a place all that were not offered
 * again. Returns how many there are. */
static unsigned tell_orphans(struct why *w)
{
    const sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_orphans_tag };
    char silent[WHY_LIST_BYTES] = "";
    unsigned n = 0;

    w->members = cluster_ask_all(w->p->cluster, &request, WHY_MEMBERS_NS, w->member, w->reply);
    for (int i = 0; i < w->members; i++) {
        if (w->reply[i].sentence[0] != '\0')
            why_list_add(silent, "node %u", w->member[i].node);
        for (pb_size_t k = 0; k < w->reply[i].orphans_count; k++) {
            const sluice_v1_Orphan *o = &w->reply[i].orphans[k];

            if (w->at.index == 0 ? o->reconciled || o->events == 0
                                 : o->first > w->at.index || o->last < w->at.index ||
                                       o->epoch < w->at.epoch || o->into <= w->at.epoch)
                continue;
            n++;
            why_say(w, "orphans",
                    "%s: node %u has set aside records %" PRIu64 " to %" PRIu64 " in %s; %s",
                    w->at.index == 0 ? "it may be among those that a failover has cut"
                                     : "a failover has cut its record",
                    w->member[i].node, o->first, o->last, o->name,
                    o->reconciled ? "they were offered again, so ask by source and id"
                                  : "`sluice cluster reconcile` offers their events again");
        }
    }
    if (silent[0] != '\0')
        why_say(w, "orphans", "no list of orphans has come in time from %s", silent);
    return n;
}

static void tell_gaps(struct why *w)
{
    sluice_v1_GapsStatus gaps = { 0 };

    if (pipeline_gaps_status(w->p, &gaps) && gaps.missing > 0)
        why_say(w, "gap",
                "it may be in one of the %" PRIu64 " batches that open gaps lack, whose ids no "
                "node has seen: see `sluice gaps`",
                gaps.missing);
    if (gaps.stream_gaps > 0)
        why_say(w, "gap", "it may be in an open gap of a collector's stream: see `sluice gaps`");
}

static void tell_searched(struct why *w)
{
    why_say(w, "searched", "the log of node %u, from record %" PRIu64 " to %" PRIu64 "%s",
            w->node.node, cluster_first_index(w->p->cluster), cluster_commit_index(w->p->cluster),
            w->node.state != CLUSTER_LEADER && w->node.lag_ns > BEHIND_NS
                ? "; this node may be behind its cluster"
                : "");
}

static void tell_unknown_id(struct why *w)
{
    const struct tiers_hole *hole = archived_take_hole();
    const json_t *refusal = tell_refusals(w);

    if (hole != NULL) /* a refusal may be that of a later attempt */
        conclude(w, "unknown",
                 "The log has no event with this source and id, but it may have been in the "
                 "records %" PRIu64 " to %" PRIu64 ", which are lost.",
                 hole->first, hole->last);
    else if (refusal != NULL)
        conclude(w, "refused", "The event is not stored: it was refused as %s.",
                 TEXT(refusal, "reason"));
    else
        conclude(w, "unknown", "The log has no event with this source and id.");
    if (refusal == NULL && w->node.epoch > 1)
        (void)tell_orphans(w);
    if (refusal == NULL)
        tell_gaps(w);
    if (refusal == NULL && cluster_first_index(w->p->cluster) > 1)
        why_say(w, "expires",
                "it may have expired, or have been pruned: the log has forgotten its "
                "oldest events");
    tell_searched(w);
}

/* is_cut: the log has another epoch's record at that index, or none. */
static void tell_empty_place(struct why *w, bool is_cut)
{
    if (is_cut && w->at.epoch < w->node.epoch && tell_orphans(w) > 0)
        conclude(w, "cut", "The log has no event at %s: a forced failover has cut that record.",
                 w->place);
    else
        conclude(w, "unknown", "The log has no event at %s.", w->place);
    if (is_cut && w->at.epoch < w->node.epoch)
        why_say(w, "place",
                "the log is in epoch %" PRIu64 " now; an event of epoch %" PRIu64
                " that a failover has cut gets another place when it is sent again",
                w->node.epoch, w->at.epoch);
    tell_searched(w);
}

static void tell_removed(struct why *w)
{
    conclude(w, "expired", "Record %" PRIu64 " has expired, or was pruned, with all its events.",
             w->at.index);
    tell_searched(w);
}

/* --- the search ------------------------------------------------------------------------------- */

static void tell_withdrawn(struct why *w)
{
    const struct withdrawal *by = w->withdrawal;

    conclude(w, "withdrawn", "The event %s of %s is stored at %s, but it is withdrawn.",
             TEXT(w->all, "id"), TEXT(w->all, "source"), w->place);
    why_say(w, "withdrawn",
            "withdrawal %" PRIu32 " hides %sits source in the records %" PRIu64 "-%" PRIu64
            " to %" PRIu64 "-%" PRIu64 "; `sluice withdraw undo %" PRIu32 "` takes that back",
            by->number, withdrawal_is_narrow(by) ? "a part of " : "", by->first_epoch, by->first,
            by->last_epoch, by->last, by->number);
    why_set(w, "withdrawal", json_integer(by->number));
}

static void tell_stored(struct why *w, const struct expiry *expiry, const struct admin_asker *asker)
{
    const struct block_desc *d = &w->block.desc[w->at.slot];
    struct event_names names;

    (void)event_names_find(&names, w->block.payload + d->offset, d->bytes);
    set_names(w, names.source, names.source_bytes, names.id, names.id_bytes);
    w->symbol_hash = d->symbol_hash;
    w->withdrawal = withdrawn_find_event(expiry->withdrawn, w->at.index, w->at.index,
                                         w->block.payload + d->offset, d->bytes);
    const char *change = w->withdrawal == NULL ? why_changed(w, expiry) : NULL;

    if (w->withdrawal != NULL)
        tell_withdrawn(w);
    else
        conclude(w, "stored", "The event %s of %s is stored at %s%s%s.", TEXT(w->all, "id"),
                 TEXT(w->all, "source"), w->place, change != NULL ? ", but it is " : "",
                 change ?: "");
    why_received(w);
    why_durable(w);
    why_rules(w, asker);
    why_subscriptions(w);
    why_kept(w);
}

/* by_id: w->at has no epoch yet. */
static int tell_place(struct why *w, bool by_id, const struct admin_asker *asker)
{
    char time[TEXT_TIME_BYTES_MAX];
    struct expiry expiry;
    const void *payload;
    int e = w->at.index < cluster_first_index(w->p->cluster)
                ? -ENOENT
                : committed_get(w->log, w->at.index, &w->record, &payload);

    if (e == 0 && by_id) {
        w->at.epoch = w->record.term >> CLUSTER_EPOCH_SHIFT;
        set_place(w);
    }
    if (e == 0 && w->record.type == LOG_EVENTS)
        e = block_view(&w->block, payload, w->record.payload_bytes);
    if (e < 0 && e != -ENOENT && e != -EAGAIN)
        return e;
    committed_expiry(w->log, &expiry);
    if (e == -ENOENT) {
        tell_removed(w);
    } else if (e == -EAGAIN || w->record.term >> CLUSTER_EPOCH_SHIFT != w->at.epoch) {
        tell_empty_place(w, true);
    } else if (w->record.type != LOG_EVENTS || w->at.slot >= w->block.header->events) {
        tell_empty_place(w, false);
    } else if (!expiry_sees(&expiry, w->at.index, w->record.time_ns,
                            w->block.desc[w->at.slot].type)) {
        conclude(w, "expired", "The event at %s has expired.", w->place);
        why_say(w, "expires",
                "the log took it at %s, longer ago than retention.days keeps its type",
                why_time(time, w->record.time_ns));
    } else {
        tell_stored(w, &expiry, asker);
    }
    return 0;
}

static int tell_event(struct why *w, const struct admin_asker *asker, char error[ADMIN_ERROR_BYTES])
{
    const sluice_v1_GetRequest *event = &w->request->event;
    const bool by_id = event->ingestion_id[0] == '\0';
    struct pipeline *p = w->p;
    bool has_receipted;
    int e;

    if (by_id ? event->source[0] == '\0' || event->id.size == 0
              : ingestion_id_parse(&w->at, event->ingestion_id) < 0)
        return refuse(error, -EINVAL, "name an event by its ingestion id, or by source and id");
    if (cluster_commit_index(p->cluster) == 0)
        return refuse(error, -EAGAIN,
                      "this node has no log open that is known as committed (see sluice status)");
    json_object_update_new(w->all,
                           json_pack("{s:b, s:n, s:n, s:n, s:n, s:n, s:[]}", "found", false,
                                     "verdict", "summary", "ingestionId", "source", "id", "story"));
    if (by_id)
        set_names(w, event->source, strlen(event->source), event->id.bytes, event->id.size);
    else
        set_place(w);
    has_receipted = pipeline_await_receipts(p, by_id ? 0 : w->at.index);
    (void)archived_take_hole();
    e = by_id ? committed_find(p->cluster, p->store, event->source, event->id.bytes, event->id.size,
                               1, &w->at)
              : 0;
    if (!has_receipted && (!by_id || e == -ENOENT))
        return refuse(error, -EAGAIN, LIVE_BEHIND);
    if (e == -ENOENT) {
        tell_unknown_id(w);
        return 0;
    }
    if (e == 0)
        e = committed_open(&w->log, p->cluster, p->store, p->log_dir);
    if (e == 0)
        e = tell_place(w, by_id, asker);
    return e < 0 ? refuse(error, e, "the log cannot be read: %s", tiers_strerror(e)) : 0;
}

/* Writes a WhyResponse. */
static int put_answer(const json_t *all, struct admin_rule_answer *ret,
                      char error[ADMIN_ERROR_BYTES])
{
    pb_ostream_t out = pb_ostream_from_buffer(ret->data, sizeof ret->data);
    char *text = json_dumps(all, JSON_COMPACT);
    const bool fits = text != NULL &&
                      pb_encode_tag(&out, PB_WT_STRING, sluice_v1_WhyResponse_json_tag) &&
                      pb_encode_string(&out, (const pb_byte_t *)text, strlen(text));

    free(text);
    ret->bytes = out.bytes_written;
    return fits ? 0 : refuse(error, -ENOMEM, "there is no room for the answer");
}

int pipeline_why(struct pipeline *p, const sluice_v1_WhyRequest *request,
                 const struct admin_asker *asker, struct admin_rule_answer *ret,
                 char error[ADMIN_ERROR_BYTES])
{
    struct why *w = alloc_sparse(sizeof *w);
    int e = 0;

    if (w == NULL)
        return refuse(error, -ENOMEM, "no memory");
    w->p = p;
    w->request = request;
    cluster_status(p->cluster, &w->node);
    w->all = json_pack("{s:i}", "node", w->node.node);
    if (request->has_event)
        e = tell_event(w, asker, error);
    else
        why_refused(w, &request->filter, request->limit ?: REFUSED_LIMIT, REFUSED_NS);
    if (e == 0)
        e = put_answer(w->all, ret, error);
    committed_close(w->log);
    json_decref(w->all);
    alloc_sparse_free(w, sizeof *w);
    return e;
}
