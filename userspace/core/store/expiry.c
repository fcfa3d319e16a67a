/*
 * expiry.c - see expiry.h.
 */
#include "store/expiry.h"

#include "base/protobuf/field_walk.h"
#include "proto/event.pb.h"

void expiry_set_days(struct expiry_now *now, const struct settings *s)
{
    for (uint32_t t = 0; t < SETTINGS_TYPES; t++)
        atomic_store_explicit(&now->days[t], (uint16_t)settings_days(s, t), memory_order_relaxed);
}

/* Later changes do not count, or one that follows a leap of the time would confirm it. */
void expiry_note_change(struct expiry_now *now, const struct settings *s, uint64_t time_ns)
{
    bool before = false, after = false;

    for (uint32_t t = 1; t < SETTINGS_TYPES; t++) {
        before |= now->days[t] > 0;
        after |= settings_days(s, t) > 0;
    }
    if (after && !before)
        now->begun_ns = time_ns;
}

/* A reader that sees the new beginning also sees its last event. One that sees only the new last
 * event takes more events for missed, and never fewer. */
void expiry_set_beginning(struct expiry_now *now, const sluice_v1_Begins *b)
{
    if (b->index > now->first) {
        now->pruned_epoch = b->last_event_epoch;
        now->pruned_place =
            b->last_event_index * BLOCK_EVENTS_MAX + b->last_event_slot % BLOCK_EVENTS_MAX;
        now->first = b->index;
    }
    if (b->clock_ns > now->clock_ns)
        now->clock_ns = b->clock_ns;
}

static void keep_days(struct expiry *x, uint32_t type, uint64_t days, uint64_t time_ns)
{
    const uint64_t kept_ns = days * EXPIRY_DAY_NS;

    if (kept_ns > 0 && time_ns > kept_ns + x->since_ns[type])
        x->since_ns[type] = time_ns - kept_ns;
    if (x->since_ns[type] > x->since_ns_max)
        x->since_ns_max = x->since_ns[type];
}

void expiry_look(struct expiry *ret, const struct expiry_now *now)
{
    uint64_t clock_ns = atomic_load_explicit(&now->clock_ns, memory_order_relaxed);
    uint64_t record_ns = atomic_load_explicit(&now->record_ns, memory_order_relaxed);
    uint64_t told_ns = atomic_load_explicit(&now->time_ns, memory_order_relaxed);
    uint64_t first = now->first, place = now->pruned_place;

    if (told_ns > 0 && record_ns > told_ns + EXPIRY_AHEAD_NS)
        record_ns = told_ns;
    *ret = (struct expiry){
        .first = first,
        .last_pruned = { now->pruned_epoch, place / BLOCK_EVENTS_MAX, place % BLOCK_EVENTS_MAX },
        .begun_ns = atomic_load_explicit(&now->begun_ns, memory_order_relaxed),
        .withdrawn = now->withdrawn,
    };
    for (uint32_t t = 0; clock_ns > 0 && t < SETTINGS_TYPES; t++)
        keep_days(ret, t, atomic_load_explicit(&now->days[t], memory_order_relaxed),
                  expiry_time_ns(record_ns, clock_ns));
}

void expiry_add(struct expiry *x, const struct settings *s, uint64_t time_ns)
{
    for (uint32_t t = 0; t < SETTINGS_TYPES; t++)
        keep_days(x, t, settings_days(s, t), time_ns);
}

bool expiry_sees_event(const struct expiry *x, uint64_t index, uint64_t record_ns,
                       const uint8_t *event, size_t bytes)
{
    struct field_walk walk;
    struct field f;
    uint8_t type = 0;

    field_walk_init(&walk, event, bytes);
    while (field_walk_next(&walk, &f) > 0)
        if (f.tag == sluice_v1_Event_type_tag)
            type = (uint8_t)f.value;
    return expiry_sees(x, index, record_ns, type);
}

bool expiry_has_pruned_none(const struct expiry *x, uint64_t index, uint32_t slot)
{
    const struct ingestion_id *last = &x->last_pruned;

    if (last->index == 0)
        return last->epoch != 0;
    return index > last->index || (index == last->index && slot > last->slot);
}
