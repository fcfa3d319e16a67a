/*
 * feed_report.c - hands a collector's report to the client's thread, and waits for its answer.
 */
#include "client/feed_report.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "client/internal.h"

#define AGAINS_MAX          3u       /* then another node is tried */
#define LEAVE_NS            NS_PER_S /* for the receipts that are due */
#define RANGE_BYTES         (sluice_v1_FeedRange_size + 2u)
#define OTHER_BYTES         (sluice_v1_FeedReport_size - FEED_REPORT_RANGES * RANGE_BYTES + 8u)
#define COPY_TEXT(to, from) snprintf(to, sizeof to, "%.*s", (int)sizeof to - 1, from)

/* With the mutex. */
static void settle(struct sluice_client *c, enum report_stage from,
                   sluice_v1_FeedAnswer_Result result)
{
    if (c->report_stage != from)
        return;
    c->report_stage = REPORT_SETTLED;
    c->answer.result = result;
    pthread_cond_broadcast(&c->room);
}

bool feed_report_start(struct sluice_client *c)
{
    struct connection *conn = &c->connection;

    if (c->report_stage != REPORT_QUEUED || conn->leave_ns != 0)
        return false;
    pthread_mutex_lock(&c->mutex);
    const ssize_t bytes = frame_put_feed_report(conn->control, sizeof conn->control, &c->report);

    assert(bytes > 0 && conn->control_bytes == 0 && conn->offset == 0);
    if ((size_t)bytes <= c->frame_bytes_max) { /* it may have been made for another node */
        conn->control_bytes = (size_t)bytes;
        c->report_stage = REPORT_SENT;
    }
    settle(c, REPORT_QUEUED, sluice_v1_FeedAnswer_Result_AGAIN);
    pthread_mutex_unlock(&c->mutex);
    return true;
}

int feed_report_answered(struct sluice_client *c, const struct frame *f)
{
    sluice_v1_FeedAnswer answer = { .result = sluice_v1_FeedAnswer_Result_AGAIN };

    if (f != NULL && frame_get_feed_answer(&answer, f) < 0)
        return -EBADMSG;
    if (f == NULL || answer.result != sluice_v1_FeedAnswer_Result_AGAIN) {
        c->report_agains = 0;
    } else if (++c->report_agains == AGAINS_MAX && address_has_others(c)) {
        c->connection.leave_ns = clock_monotonic_ns() + LEAVE_NS;
        client_say(c, 0, "%s: cannot commit reports", c->connection.peer);
    }
    pthread_mutex_lock(&c->mutex);
    if (c->report_stage == REPORT_SENT && (f == NULL || answer.request == c->report.request)) {
        c->connection.useless = 0;
        c->answer = answer;
        settle(c, REPORT_SENT, answer.result);
    }
    pthread_mutex_unlock(&c->mutex);
    return 0;
}

/* Takes as many ranges from *at on as a frame of this node holds. */
static void fill(struct sluice_client *c, const struct feed_report *report, uint32_t *at)
{
    const uint32_t room =
        (MAX(c->frame_bytes_max, OTHER_BYTES + RANGE_BYTES) - OTHER_BYTES) / RANGE_BYTES;
    const struct feed_state *s = &report->state;
    sluice_v1_FeedReport *m = &c->report;

    m->request++;
    m->epoch = report->epoch;
    m->has_final_gaps = report->has_final_gaps;
    m->has_state = s->name[0] != '\0' && *at == 0;
    m->state = (sluice_v1_FeedState){ .is_connected = s->is_connected,
                                      .has_ended = s->has_ended,
                                      .events = s->events,
                                      .reconnects = s->reconnects,
                                      .spool_bytes = s->spool_bytes,
                                      .lost = s->lost,
                                      .lag_ms = s->lag_ms,
                                      .silent_ms = s->silent_ms,
                                      .silent_ms_max = s->silent_ms_max,
                                      .error_ns = s->error_ns,
                                      .failing_streams = s->failing_streams,
                                      .notice_ns = s->notice_ns };
    COPY_TEXT(m->source, report->source);
    COPY_TEXT(m->state.name, s->name);
    COPY_TEXT(m->state.collector, s->collector);
    COPY_TEXT(m->state.error, s->error);
    COPY_TEXT(m->state.failure, s->failure);
    COPY_TEXT(m->state.notice, s->notice);
    for (m->ranges_count = 0; m->ranges_count < room && *at < report->ranges; m->ranges_count++) {
        const struct feed_range *r = &report->range[(*at)++];
        sluice_v1_FeedRange *to = &m->ranges[m->ranges_count];

        *to = (sluice_v1_FeedRange){ .is_time = r->is_time,
                                     .only_closes = r->only_closes,
                                     .is_missing = r->is_missing,
                                     .first = r->first,
                                     .last = r->last,
                                     .from_ns = r->from_ns,
                                     .to_ns = r->to_ns };
        COPY_TEXT(to->stream, r->stream);
    }
}

int sluice_feed_report(struct sluice_client *c, const struct feed_report *report, int timeout_ms,
                       struct feed_gaps *ret)
{
    static const int status[_sluice_v1_FeedAnswer_Result_ARRAYSIZE] = { -EAGAIN, 0, -ESTALE,
                                                                        -EOPNOTSUPP, -EACCES };
    const uint64_t deadline_ns = client_deadline(timeout_ms);
    uint32_t at = 0;
    int e;

    assert(report->ranges <= FEED_REPORT_RANGES && c->reading == NULL);
    pthread_mutex_lock(&c->mutex);
    do {
        fill(c, report, &at);
        c->report_stage = REPORT_QUEUED;
        c->answer.result = sluice_v1_FeedAnswer_Result_AGAIN;
        client_wake(c);
        for (e = 0; e == 0 && c->report_stage != REPORT_SETTLED && !c->closing && c->failed == 0;)
            e = client_wait(c, timeout_ms, deadline_ns);
        e = c->failed
                ?: (unsigned)c->answer.result < sizeof status / sizeof *status
                   ? status[c->answer.result]
                   : -EAGAIN;
    } while (e == 0 && at < report->ranges);
    if (e == 0 && ret != NULL) {
        ret->skew_past_ms = c->answer.skew_past_ms;
        for (ret->n = 0; ret->n < c->answer.gaps_count; ret->n++) {
            const sluice_v1_FeedRange *r = &c->answer.gaps[ret->n];

            ret->gap[ret->n] = (struct feed_range){
                .first = r->first, .last = r->last, .from_ns = r->from_ns, .to_ns = r->to_ns
            };
            COPY_TEXT(ret->gap[ret->n].stream, r->stream);
        }
    }
    pthread_mutex_unlock(&c->mutex);
    return e;
}
