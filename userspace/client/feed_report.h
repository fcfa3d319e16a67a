/*
 * feed_report.h - a collector tells the cluster how its feed is doing, and which parts of the
 * feed's streams are in the log. The holes between those parts are gaps, whoever has reported them.
 * This part of libsluice is not installed.
 *
 * Thread:  any but the client's own; one report at a time for each client.
 */
#ifndef SLUICE_CLIENT_FEED_REPORT_H
#define SLUICE_CLIENT_FEED_REPORT_H

#include <stdint.h>

#include "client/sluice.h"

#define FEED_NAME_BYTES    65u
#define FEED_ERROR_BYTES   256u
#define FEED_REPORT_RANGES 128u
#define FEED_REPORT_GAPS   64u

/* A part of a stream. Its numbers never begin again, so a new session needs a new name. */
struct feed_range {
    char stream[FEED_NAME_BYTES]; /* SOURCE/..., such as binance/BTCUSDT/trades */
    bool is_time;                 /* the stream has no numbers: these are milliseconds since 1970 */
    bool only_closes;             /* it shrinks gaps, and neither opens one nor begins a stream */
    bool is_missing;              /* it was lost: what nobody covers of it is a gap */
    uint64_t first, last;
    uint64_t from_ns, to_ns; /* the times of those two; of a gap, the times around it */
};

struct feed_state {
    char name[FEED_NAME_BYTES]; /* "": the report has only ranges */
    char collector[FEED_NAME_BYTES];
    bool is_connected;
    bool has_ended; /* on request, so its silence is no problem */
    uint64_t events, reconnects, spool_bytes;
    uint64_t lost;   /* messages and events that could not be read, spooled or stored */
    uint64_t lag_ms; /* from the time of the last stored event to its receipt */
    uint64_t silent_ms, silent_ms_max;
    uint64_t error_ns;
    char error[FEED_ERROR_BYTES]; /* the last one */

    uint32_t failing_streams;       /* how many are silent, refused or at risk now */
    char failure[FEED_ERROR_BYTES]; /* names the first of them, and says why */
    uint64_t notice_ns;
    char notice[FEED_ERROR_BYTES]; /* the last announcement of the other side */
};

struct feed_report {
    char source[FEED_NAME_BYTES];
    struct feed_state state;
    uint64_t epoch;      /* of the receipts for the events of the ranges; 0: they had no events */
    bool has_final_gaps; /* the feed cannot fetch missing numbers */
    uint32_t ranges;
    struct feed_range range[FEED_REPORT_RANGES];
};

/* Open gaps of the source's streams with numbers. If there are more, answers take turns. */
struct feed_gaps {
    uint32_t n;
    struct feed_range gap[FEED_REPORT_GAPS];
    uint64_t skew_past_ms; /* the cluster takes no older event, also into a gap; 0: not known */
};

/* Returns 0 when the ranges are committed. -EAGAIN: that is not known, so report them again.
 * -ESTALE: a failover may have removed their events. -EOPNOTSUPP: a node's release is too old.
 * -EACCES: the client may not send as this source. */
int sluice_feed_report(struct sluice_client *c, const struct feed_report *report, int timeout_ms,
                       struct feed_gaps *ret);

#endif
