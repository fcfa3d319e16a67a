/*
 * event_envelope.c - see event_envelope.h.
 */
#include "event/event_envelope.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

#include "base/text.h"
#include "event/event_private.h"
#include "proto/event.pb.h"

const char *const envelope_member_name[ENVELOPE_MEMBERS] = {
    "version", "id",     "detail-type", "source",         "account",
    "time",    "region", "resources",   "event-bus-name", "detail",
};
const char *const envelope_added_name[ENVELOPE_ADDED] = { "timestamp", "ingestionId" };

int envelope_member_find(const char *name, size_t bytes)
{
    for (int m = 0; m < ENVELOPE_MEMBERS; m++) {
        if (strlen(envelope_member_name[m]) == bytes &&
            memcmp(envelope_member_name[m], name, bytes) == 0)
            return m;
    }
    return -ENOENT;
}

static struct value text_of(enum value_kind kind, const char *text)
{
    return (struct value){ kind, (uint32_t)strlen(text), text };
}

/* --- defaults --------------------------------------------------------------------------------- */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct settings_envelope defaults = SETTINGS_ENVELOPE_DEFAULT;
static _Atomic uint64_t changes = 1;

void envelope_defaults_set(const struct settings *s)
{
    pthread_mutex_lock(&lock);
    defaults = s->envelope;
    changes++;
    pthread_mutex_unlock(&lock);
}

/* Each thread has a copy, so it takes the lock only after a change. */
static const struct settings_envelope *defaults_get(void)
{
    static thread_local struct settings_envelope copy;
    static thread_local uint64_t seen;

    if (seen != changes) {
        pthread_mutex_lock(&lock);
        copy = defaults;
        seen = changes;
        pthread_mutex_unlock(&lock);
    }
    return &copy;
}

/* --- values ----------------------------------------------------------------------------------- */

/* Returns the producer's own value if there is one of the same kind as `otherwise`. */
static struct value given(struct event_view *v, enum envelope_member member, struct value otherwise)
{
    const char *name = envelope_member_name[member];
    const struct json_slice s = json_member(event_view_extra(v)->envelope, name, strlen(name));

    return s.at != NULL && *s.at == (otherwise.kind == VALUE_LIST ? '[' : '"')
               ? json_value(s, v->made)
               : otherwise;
}

/* The time of arrival with so many characters before its Z. An event that is not stored yet has
 * only its own time. */
static struct value arrival(struct event_view *v, uint32_t bytes)
{
    const uint64_t ns = event_enrichment(v)[sluice_v1_Enrichment_receive_time_ns_tag].number;

    assert(bytes < TEXT_TIME_BYTES);
    text_time_put(v->made, ns != 0 ? ns : v->top[sluice_v1_Event_timestamp_ns_tag].number);
    v->made[bytes] = 'Z';
    return (struct value){ VALUE_TEXT, bytes + 1, v->made };
}

static struct value own(struct event_view *v, const char *name)
{
    return event_value(v, (unsigned)event_member_find(name, strlen(name)));
}

struct value envelope_value(struct event_view *v, enum envelope_member member)
{
    switch (member) {
    case ENVELOPE_VERSION:
        return text_of(VALUE_TEXT, "0");
    case ENVELOPE_ID:
        return own(v, "id");
    case ENVELOPE_DETAIL_TYPE:
        return given(v, member, text_of(VALUE_TEXT, defaults_get()->detail_type));
    case ENVELOPE_SOURCE:
        return given(v, member, text_of(VALUE_TEXT, defaults_get()->source));
    case ENVELOPE_ACCOUNT:
        return text_of(VALUE_TEXT, defaults_get()->account);
    case ENVELOPE_TIME:
        return given(v, member, arrival(v, sizeof "2026-12-24T14:30:00" - 1));
    case ENVELOPE_REGION:
        return text_of(VALUE_TEXT, defaults_get()->region);
    case ENVELOPE_RESOURCES:
        return given(v, member, text_of(VALUE_LIST, "[]"));
    case ENVELOPE_BUS:
        return given(v, member, (struct value){ .kind = VALUE_NONE });
    default:
        assert(member == ENVELOPE_DETAIL);
        return event_view_extra(v)->is_whole ? json_value(v->extra.json, v->made)
                                             : (struct value){ .kind = VALUE_OBJECT };
    }
}

/* The time has milliseconds, which all libraries read. Handlers store events by `ingestionId`, so
 * that is the id: the offset changes in a reconcile. */
struct value envelope_added_value(struct event_view *v, unsigned added)
{
    assert(added < ENVELOPE_ADDED);
    return added == 0 ? arrival(v, sizeof "2026-12-24T14:30:00.000" - 1) : own(v, "id");
}

bool envelope_adds(struct event_view *v) { return event_view_extra(v)->envelope.at == NULL; }

bool envelope_added_replace(struct event_view *v)
{
    return envelope_adds(v) && event_view_extra(v)->timestamp_assigned;
}
