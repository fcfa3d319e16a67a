/*
 * state_json.c - writes the state of the archive, the table and a subscription as JSON.
 */
#include "serve/health/state_json.h"

#include <inttypes.h>

#include "base/json/json_make.h"
#include "base/date.h"

json_t *state_json_note_lag(json_t *object, uint64_t lag_ns)
{
    if (lag_ns > STATE_BEHIND_NS)
        json_object_set_new(object, "note", json_string(STATE_BEHIND_NOTE));
    return object;
}

double archive_days_until_full(const sluice_v1_ArchiveStatus *s)
{
    return (double)(s->disk_full_s * 100 / DAY_S) / 100;
}

static json_t *hole_json(const sluice_v1_ArchiveHole *h)
{
    return JSON_MAKE(MEMBER("firstIndex", h->first), MEMBER("lastIndex", h->last),
                     FIELDS(h, events));
}

static json_t *bucket_json(const sluice_v1_ArchiveStatus *s)
{
    return JSON_MAKE(FIELDS(s, url, problem, note), MEMBER("listed", s->is_listed),
                     MEMBER("bytes", s->bucket_bytes), MEMBER("packs", s->bucket_packs),
                     FIELDS(s, unverified_packs, missing_index, uploaded_bytes, failures),
                     MEMBER("versions", s->has_versions),
                     MEMBER("serverSideEncryption", s->has_encryption),
                     MEMBER("objectLock", s->has_lock), MEMBER("storageClasses", s->has_classes),
                     MEMBER_IF(s->is_listed, "newestIndex", s->safe_index),
                     MEMBER_IF(s->is_listed, "eventsAtRisk", s->unsafe_events),
                     MEMBER_IF(s->is_listed, "lostEvents", s->lost_events),
                     MEMBER_IF(s->is_listed, "lost", JSON_LIST(h, s->holes, hole_json(h))),
                     MEMBER_IF(s->safe_ns != 0, "newestTimeNs", s->safe_ns));
}

json_t *archive_status_json(const sluice_v1_ArchiveStatus *s)
{
    json_t *bucket = s->url[0] != '\0' ? bucket_json(s) : NULL;

    return JSON_MAKE(
        FIELDS(s, segment_bytes, pack_bytes, cache_bytes, first_local_index, archived_index,
               encrypts),
        MEMBER("daysUntilFull", JSON_OR_NULL(s->disk_full_s != 0, archive_days_until_full(s))),
        MEMBER("bucket", JSON_OR_NULL(bucket != NULL, bucket)));
}

json_t *table_status_json(const sluice_v1_TableStatus *s)
{
    json_t *o = JSON_MAKE(FIELDS(s, location, problem, writer), MEMBER("rebuilding", s->rebuilds),
                          FIELDS(s, commits, written_bytes, failures, overtaken_entries));

    if (!s->is_loaded)
        return o;
    JSON_ADD(o, FIELDS(s, version, rows, files, bytes, snapshots, epoch, index, behind_entries,
                       behind_ns));
    json_object_update_new(o, JSON_MAKE(FIELDS(s, decimals, rounding, outdated, old_versions)));
    return JSON_ADD(o, MEMBER_IF(s->committed_ns != 0, "committedTimeNs", s->committed_ns));
}

const char *subscription_position_text(const sluice_v1_NamedPosition *at, char ret[64])
{
    if (at->index == 0)
        return "first";
    snprintf(ret, 64, "%" PRIu64 "-%" PRIu64 "-%" PRIu32, at->epoch, at->index, at->slot);
    return ret;
}

const char *subscription_skip_text(const sluice_v1_SkippedEvent *skip, char ret[64])
{
    snprintf(ret, 64, "%" PRIu64 "-%" PRIu64 "-%" PRIu32, skip->epoch, skip->index, skip->slot);
    return ret;
}

static void add_trouble(json_t *o, const sluice_v1_SubscriptionEntry *e)
{
    const sluice_v1_NamedPosition *at = &e->position;
    json_t *skips = json_array();
    char text[64];

    for (pb_size_t i = 0; i < at->skips_count; i++)
        json_array_append_new(skips, json_string(subscription_skip_text(&at->skips[i], text)));
    JSON_ADD(o, FIELDS(e, stuck), FIELDS(at, failures), MEMBER("skips", skips));
}

static json_t *share_json(const sluice_v1_SubscriptionEntry *e)
{
    const sluice_v1_NamedPosition *at = &e->position;
    char text[64];
    json_t *o =
        JSON_MAKE(FIELDS(at, name), MEMBER("position", subscription_position_text(at, text)),
                  FIELDS(e, held));

    if (at->shares > 1)
        JSON_ADD(o, FIELDS(at, share, shares));
    JSON_ADD(o, MEMBER("ownLagEvents", JSON_OR_NULL(e->has_own_lag, e->own_lag.events)),
             MEMBER("ownLagSeconds", JSON_OR_NULL(e->has_own_lag, (double)e->own_lag.ns / 1e9)),
             MEMBER_IF(e->own_lag.is_estimate, "ownLagEstimated", json_true()));
    return JSON_ADD(
        o, MEMBER("lagEvents", JSON_OR_NULL(e->lag_events != UINT64_MAX, e->lag_events)),
        MEMBER("lagBytes", JSON_OR_NULL(e->lag_bytes != UINT64_MAX, e->lag_bytes)),
        MEMBER("lagSeconds", JSON_OR_NULL(e->lag_ns != UINT64_MAX, (double)e->lag_ns / 1e9)),
        MEMBER("movedTimeNs", at->moved_ns), MEMBER_IF(e->held, "holder", at->holder),
        MEMBER_IF(e->held, "heldTimeNs", at->held_ns),
        MEMBER_IF(!at->pattern_cut, "pattern", at->pattern));
}

void subscription_add_json(json_t *list, struct shares s)
{
    const bool is_group = shares_are_group(s);

    for (uint32_t k = 0; k < s.n; k++) {
        const uint32_t member = shares_member(s, k);
        const char *name = s.at[k].position.member_name;
        json_t *o = share_json(&s.at[k]);

        JSON_ADD(o, MEMBER_IF(is_group, "group", json_true()),
                 MEMBER_IF(member != 0, "member", member),
                 MEMBER_IF(member != 0, "generation", s.at[k].position.generation),
                 MEMBER_IF(member != 0 && name[0] != '\0', "memberName", name));
        if (is_group)
            add_trouble(o, &s.at[k]);
        json_array_append_new(list, o);
    }
}
