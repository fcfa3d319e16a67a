/*
 * pipeline_waiting.c - describes the datagrams that wait for a leader, for the node's status.
 *
 * Thread:  any, including the cluster thread. Nothing here waits for the disk.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "daemon/state/pipeline_internal.h"
#include "ingest/spill/spill.h"

static void describe_times(const struct spill_status *s, sluice_v1_SpillStatus *ret)
{
    static const char *const waits_for[] = {
        [SPILL_WAIT_NONE] = "",           [SPILL_WAIT_LEADER] = "leader",
        [SPILL_WAIT_PAUSE] = "resume",    [SPILL_WAIT_REFUSED] = "cluster",
        [SPILL_WAIT_ARCHIVE] = "archive",
    };
    const uint64_t now_ns = clock_unix_ns();

    snprintf(ret->waits_for, sizeof ret->waits_for, "%s", waits_for[s->wait]);
    if (s->wait != SPILL_WAIT_REFUSED && s->wait != SPILL_WAIT_ARCHIVE && s->read_error == 0)
        ret->replay_s = s->left_ms / 1000 + 1;
    if (s->oldest_unix_ns != 0 && s->oldest_unix_ns < now_ns)
        ret->age_s = (now_ns - s->oldest_unix_ns) / NS_PER_S;
    if (s->wait == SPILL_WAIT_LEADER && ret->age_s > 0 && !ret->is_full)
        ret->full_in_s = MIN(s->room_bytes / MAX(s->bytes / ret->age_s, 1), UINT32_MAX);
}

void pipeline_waiting_datagrams(void *arg, sluice_v1_Needs *ret)
{
    struct pipeline *p = arg;
    struct spill_status s;

    ret->queued_events = cluster_common(p->link)->queued.events;
    ret->queue_dropped = cluster_common(p->link)->queued.dropped;
    spill_status(p->spill, &s);
    ret->has_spill = true;
    ret->spill = (sluice_v1_SpillStatus){
        .events = s.events,
        .bytes = s.bytes,
        .room_bytes = s.room_bytes,
        .is_full = s.write_error == -ENOSPC,
        .damaged_bytes = s.damaged_bytes,
        .accepted = s.committed,
        .duplicates = s.duplicates,
        .refused = s.refused,
        .is_unread = !s.is_known,
        .takes_queue = s.is_writing,
    };
    if (s.bytes > 0)
        describe_times(&s, &ret->spill);
    if (s.read_error < 0)
        snprintf(ret->spill.error, sizeof ret->spill.error, "cannot be read: %s",
                 strerror(-s.read_error));
    else if (s.write_error < 0 && !ret->spill.is_full)
        snprintf(ret->spill.error, sizeof ret->spill.error, "cannot be written: %s",
                 strerror(-s.write_error));
}
