/*
 * reports.h - passes the reports of collectors from their connections to the job that commits them,
 * and its answers back. The batches of a connection go on meanwhile.
 *
 * Thread:  the worker's; one other thread calls worker_report() and worker_report_done().
 * Limits:  REPORTS_MAX at a time; further ones are answered with AGAIN.
 */
#ifndef SLUICE_INGEST_TRANSPORT_REPORTS_H
#define SLUICE_INGEST_TRANSPORT_REPORTS_H

#include "ingest/transport/connection.h"
#include "net/frame.h"

#define REPORTS_MAX 31u

struct reports {
    _Atomic uint32_t taken, done; /* taken, lent, done and answered follow each other in item[] */
    uint32_t lent, answered;
    struct worker_report item[REPORTS_MAX + 1];
};

/* Returns 0, -EBADMSG, or -EAGAIN if the connection was paused. */
int reports_take(struct worker *w, struct connection *c, const struct frame *f);
void reports_answer(struct worker *w);

static inline bool reports_due(const struct worker *w)
{
    return w->reports->answered != w->reports->done;
}

#endif
