/*
 * state_json.c - writes the state of the archive, the table and a subscription as JSON.
 */
#include "serve/health/state_json.h"

#include <inttypes.h>

#include "base/time/date.h"

#define NUMBER(name, n) name, (json_int_t)(n)

double archive_days_until_full(const sluice_v1_ArchiveStatus *s)
{
    return (double)(s->disk_full_s * 100 / DAY_S) / 100;
}

static json_t *bucket_json(const sluice_v1_ArchiveStatus *s)
{
    json_t *o = json_pack(
        "{s:s, s:s, s:s, s:b, s:I, s:I, s:I, s:I, s:I, s:I, s:b, s:b, s:b, s:b}", "url", s->url,
        "problem", s->problem, "note", s->note, "listed", s->is_listed,
        NUMBER("bytes", s->bucket_bytes), NUMBER("packs", s->bucket_packs),
        NUMBER("unverifiedPacks", s->unverified_packs), NUMBER("missingIndex", s->missing_index),
        NUMBER("uploadedBytes", s->uploaded_bytes), NUMBER("failures", s->failures), "versions",
        s->has_versions, "serverSideEncryption", s->has_encryption, "objectLock", s->has_lock,
        "storageClasses", s->has_classes);

    if (s->is_listed)
        json_object_update_new(o, json_pack("{s:I, s:I}", NUMBER("newestIndex", s->safe_index),
                                            NUMBER("eventsAtRisk", s->unsafe_events)));
    if (s->safe_ns != 0)
        json_object_set_new(o, "newestTimeNs", json_integer((json_int_t)s->safe_ns));
    return o;
}

json_t *archive_status_json(const sluice_v1_ArchiveStatus *s)
{
    return json_pack(
        "{s:I, s:I, s:I, s:I, s:I, s:b, s:o, s:o?}", NUMBER("segmentBytes", s->segment_bytes),
        NUMBER("packBytes", s->pack_bytes), NUMBER("cacheBytes", s->cache_bytes),
        NUMBER("firstLocalIndex", s->first_local_index), NUMBER("archivedIndex", s->archived_index),
        "encrypts", s->encrypts, "daysUntilFull",
        s->disk_full_s != 0 ? json_real(archive_days_until_full(s)) : json_null(), "bucket",
        s->url[0] != '\0' ? bucket_json(s) : NULL);
}

json_t *table_status_json(const sluice_v1_TableStatus *s)
{
    json_t *o = json_pack("{s:s, s:s, s:I, s:b, s:I, s:I, s:I, s:I}", "location", s->location,
                          "problem", s->problem, NUMBER("writer", s->writer), "rebuilding",
                          s->rebuilds, NUMBER("commits", s->commits),
                          NUMBER("writtenBytes", s->written_bytes), NUMBER("failures", s->failures),
                          NUMBER("overtakenEntries", s->overtaken_entries));

    if (s->is_loaded)
        json_object_update_new(o, json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I}",
                                            NUMBER("version", s->version), NUMBER("rows", s->rows),
                                            NUMBER("files", s->files), NUMBER("bytes", s->bytes),
                                            NUMBER("snapshots", s->snapshots),
                                            NUMBER("epoch", s->epoch), NUMBER("index", s->index),
                                            NUMBER("behindEntries", s->behind_entries),
                                            NUMBER("behindNs", s->behind_ns)));
    if (s->is_loaded)
        json_object_update_new(o, json_pack("{s:I, s:s, s:s}", NUMBER("decimals", s->decimals),
                                            "rounding", s->rounding, "outdated", s->outdated));
    if (s->is_loaded && s->committed_ns != 0)
        json_object_set_new(o, "committedTimeNs", json_integer((json_int_t)s->committed_ns));
    return o;
}

const char *subscription_position_text(const sluice_v1_NamedPosition *at, char ret[64])
{
    if (at->index == 0)
        return "first";
    snprintf(ret, 64, "%" PRIu64 "-%" PRIu64 "-%" PRIu32, at->epoch, at->index, at->slot);
    return ret;
}

static void set_lag(json_t *o, const char *key, uint64_t value)
{
    json_object_set_new(o, key,
                        value == UINT64_MAX ? json_null() : json_integer((json_int_t)value));
}

json_t *subscription_json(const sluice_v1_SubscriptionEntry *e)
{
    const sluice_v1_NamedPosition *at = &e->position;
    char text[64];
    json_t *o = json_pack("{s:s, s:s, s:b}", "name", at->name, "position",
                          subscription_position_text(at, text), "held", e->held);

    if (at->shares > 1) {
        json_object_set_new(o, "share", json_integer(at->share));
        json_object_set_new(o, "shares", json_integer(at->shares));
    }
    set_lag(o, "lagEvents", e->lag_events);
    set_lag(o, "lagBytes", e->lag_bytes);
    json_object_set_new(o, "lagSeconds",
                        e->lag_ns == UINT64_MAX ? json_null() : json_real((double)e->lag_ns / 1e9));
    json_object_set_new(o, "movedTimeNs", json_integer((json_int_t)at->moved_ns));
    if (e->held) {
        json_object_set_new(o, "holder", json_string(at->holder));
        json_object_set_new(o, "heldTimeNs", json_integer((json_int_t)at->held_ns));
    }
    if (!at->pattern_cut)
        json_object_set_new(o, "pattern", json_string(at->pattern));
    return o;
}
