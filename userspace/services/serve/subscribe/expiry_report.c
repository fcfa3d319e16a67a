/*
 * expiry_report.c - see expiry_report.h.
 */
#include "serve/subscribe/expiry_report.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/text.h"

/* A report also covers the events that expire in this time. Otherwise, a member that exits at each
 * report would find a new loss after each restart. */
#define AHEAD_NS (600 * NS_PER_S)

static_assert(SETTINGS_TYPES == 128, "an ExpiryReport has a bit for each type");

/* Returns the time of the record at which the member goes on. UINT64_MAX: it is not at hand. */
static uint64_t time_of_loss(const struct follower *f, const struct record_source *log,
                             const struct follow_fault *fault)
{
    struct log_record first = { 0 };
    const void *payload = NULL;

    if (fault->code == FOLLOW_EXPIRED) /* without a count, a lost pack is the cause */
        return f->expired > 0 ? f->record.time_ns : UINT64_MAX;
    const int e = (log->try_get ?: log->get)(log->arg, fault->resume.index + 1, &first, &payload);

    return e == 0 ? first.time_ns : UINT64_MAX;
}

/* The range has the types that have expired at that record, as far as all of them have. */
sluice_v1_ExpiryReport expiry_report_make(const struct follower *f, const struct record_source *log,
                                          struct follow_fault *fault)
{
    const uint64_t time_ns = time_of_loss(f, log, fault);
    sluice_v1_ExpiryReport r = { 0 };
    char time[TEXT_TIME_BYTES_MAX];
    struct expiry x;

    log->expiry(log->arg, &x);
    for (unsigned type = 0; type < SETTINGS_TYPES; type++) {
        if (x.since_ns[type] <= time_ns)
            continue;
        *(type < 64 ? &r.types : &r.user_types) |= 1ull << type % 64;
        r.before_ns = MIN(r.before_ns ?: UINT64_MAX, x.since_ns[type] + AHEAD_NS);
    }
    if (r.before_ns == 0)
        return r;
    text_time_put(time, r.before_ns);
    snprintf(fault->message, sizeof fault->message,
             "%s index %" PRIu64
             ". Any later event that was stored before %.19sZ may be missing, too",
             fault->code == FOLLOW_EXPIRED
                 ? "events have expired before they were read, the first ones at"
                 : "retention has removed events before they were read, up to",
             fault->resume.index, time);
    return r;
}

void expiry_report_sent(struct sent_reports *all, const struct sent_report *r,
                        const struct ingestion_id *acked)
{
    all->newest = *r;
    if (!position_is_after(&all->oldest.at, acked))
        all->oldest = *r;
}

const sluice_v1_ExpiryReport *expiry_report_acked(const struct sent_reports *all,
                                                  const struct ingestion_id *acked)
{
    const struct sent_report *r =
        position_is_after(&all->newest.at, acked) ? &all->oldest : &all->newest;

    return r->at.index != 0 && !position_is_after(&r->at, acked) ? &r->range : NULL;
}
