/*
 * metrics_spill.c - see metrics_spill.h.
 */
#include "serve/health/metrics_spill.h"

void metrics_put_spill(struct writer *w, const sluice_v1_SpillStatus *s)
{
    const bool is_estimated = s->is_full || s->full_in_s > 0;

    one(w, GAUGE, "spill_events", "Estimated events from datagrams that wait on this node's disk.",
        s->events);
    one(w, GAUGE, "spill_bytes", "Size of the events that wait in the spill.", s->bytes);
    one(w, GAUGE, "spill_age_seconds", "Time since the oldest event in the spill was received.",
        s->age_s);
    one_seconds(w, GAUGE, "spill_replay_seconds",
                "Estimated duration of the spill's remaining replay; +Inf if it makes no progress.",
                s->bytes > 0 && s->replay_s == 0 ? UINT64_MAX : s->replay_s * NS_PER_S);
    one_seconds(
        w, GAUGE, "spill_time_to_full_seconds",
        "Time until the spill is full, at its average growth; +Inf unless it awaits a leader.",
        is_estimated ? s->full_in_s * NS_PER_S : UINT64_MAX);
    family(w, COUNTER, "spill_events_replayed", "Events from the spill, by result.");
    sample(w, "result", "committed", s->accepted);
    sample(w, "result", "duplicate", s->duplicates);
    sample(w, "result", "refused", s->refused);
    one(w, COUNTER, "spill_damaged_bytes",
        "Size of the spill's damaged records; a lower bound if files were missing.",
        s->damaged_bytes);
}
