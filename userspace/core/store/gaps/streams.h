/*
 * streams.h - applies the reports of collectors (client/feed_report.h) to struct cluster_gaps.
 *
 * A stream is a single run whose numbers are taken as they are, in any order.
 *
 * Thread:  one at a time.
 * Limits:  those of cluster/gaps.h. GapCounts and untracked.h record what finds no room.
 */
#ifndef SLUICE_STORE_GAPS_STREAMS_H
#define SLUICE_STORE_GAPS_STREAMS_H

#include "base/clock.h"
#include "store/gaps/gaps.h"

#define STREAMS_WAIT_NS    (3 * NS_PER_S) /* beyond gaps.wait_ms, for another collector's report */
#define STREAMS_DOUBT_NS   (5 * NS_PER_S) /* two of the longest pauses between reports */
#define STREAMS_UNHEARD_NS (60 * NS_PER_S)
#define STREAMS_IDLE_NS    (86400 * NS_PER_S) /* then a stream or a feed may have to make room */

/* Adds a report to a GAPS_REPORT that has so many bytes, or begins one if that is 0. Returns its
 * size, or 0 if it has no room. The first report always fits. */
size_t streams_entry(const sluice_v1_FeedReport *report, size_t bytes, struct gaps_entry *entry);
/* Applies an entry with reports. */
void streams_apply(struct cluster_gaps *g, const struct gaps_head *head, size_t bytes,
                   uint64_t now_ns);
/* GAPS_FORGET: the feeds of the collector with this name, and the stream unless it has gaps. */
void streams_forget(struct cluster_gaps *g, const char *name);

/* Is a GAPS_WIDEN worth writing? A cluster with few streams never gets one. */
static inline bool streams_need_widening(const struct cluster_gaps *g)
{
    return !g->is_wide && g->counts.streams >= CLUSTER_NARROW_STREAMS_MAX / 2;
}

/* Applies a GAPS_WIDEN. */
void streams_widen(struct cluster_gaps *g, uint64_t now_ns);
/* Would this stream, or this feed, give its place in a full table to a new one? */
bool streams_is_spare(const struct cluster_gaps *g, const sluice_v1_ProducerRun *run,
                      uint64_t now_ns);
bool streams_feed_is_spare(const sluice_v1_CollectedFeed *f, uint64_t now_ns);

/* Removes what would change nothing. Returns whether the rest is worth an entry. */
bool streams_keep_news(const struct cluster_gaps *g, sluice_v1_FeedReport *report, uint64_t now_ns);
/* Gives the open gaps of the source's streams with numbers. Successive turns give all of them. */
void streams_gaps(const struct cluster_gaps *g, const char *source, uint64_t turn,
                  sluice_v1_FeedAnswer *ret);

enum feed_condition {
    FEED_LIVE,
    FEED_CONNECTING,
    FEED_DISCONNECTED,
    FEED_SILENT,
    FEED_UNHEARD,
    FEED_ENDED
};

enum feed_condition streams_condition(const sluice_v1_CollectedFeed *f, uint64_t now_ns);
const char *streams_condition_name(enum feed_condition c);
/* How many of the feed's streams fail. A feed that has ended has none. */
uint32_t streams_failing(const sluice_v1_CollectedFeed *f);

#endif
