/*
 * compare.h - tells whether an event with a known id, but other bytes, is the same event or another
 * one.
 *
 * The dedupe index keeps a hash of each event's bytes, and so distinguishes repeated events from
 * conflicts without reading the log. But the same event may have other bytes: see
 * base/protobuf/event_meaning.h. So each conflict is checked here before it is reported to the
 * client (struct compare_link).
 *
 * Thread:  its own.
 * Memory:  a record and the meanings of two events, touched at the first question; and that of
 *          packed_event.h.
 * Limits:  COMPARE_NS_MAX, for an entry that this node does not have yet; when the node ends, a
 *          second more for all open questions.
 * Errors:  COMPARE_UNKNOWN, and a report.
 */
#ifndef SLUICE_CLUSTER_COMPARE_H
#define SLUICE_CLUSTER_COMPARE_H

struct cluster;
struct comparer;

/* Starts the thread, for the links in c's config that have rings. Returns 0 or a negative errno. */
int compare_start(struct comparer **ret, struct cluster *c);
/* To be called when the cluster thread has ended and there are no new questions. Questions without
 * an answer come back as COMPARE_UNKNOWN. Safe on NULL. */
void compare_stop(struct comparer *p);

#endif
