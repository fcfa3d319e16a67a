/*
 * datagrams.c - see datagrams.h.
 */
#include "serve/cluster/datagrams.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/output/bytes_text.h"
#include "base/json/json_make.h"

#define SECONDS_TEXT_BYTES 32u

static const char *seconds_text(char ret[SECONDS_TEXT_BYTES], uint64_t s)
{
    if (s < 120)
        snprintf(ret, SECONDS_TEXT_BYTES, "%" PRIu64 " s", s);
    else if (s < 3 * 3600)
        snprintf(ret, SECONDS_TEXT_BYTES, "%" PRIu64 " min", s / 60);
    else
        snprintf(ret, SECONDS_TEXT_BYTES, "%" PRIu64 " h", s / 3600);
    return ret;
}

static void judge_queue(const sluice_v1_NodeStatus *n, const struct problem_sink *to)
{
    if (n->needs.queued_events == 0)
        return;
    if (!n->needs.spill.takes_queue)
        problem_of_node(to, PROBLEM_DATAGRAMS_QUEUED, n->node,
                        "node %" PRIu32 " has %" PRIu64
                        " events from datagrams only in its memory, "
                        "until the cluster can store them: stopping the node may lose them",
                        n->node, n->needs.queued_events);
    if (n->needs.queue_dropped > 0)
        problem_of_node(to, PROBLEM_DATAGRAM_QUEUE_FULL, n->node,
                        "node %" PRIu32 " has dropped %" PRIu64 " events, because its queue for "
                        "datagrams is full (ingest.udp.queue_bytes_max)",
                        n->node, n->needs.queue_dropped);
}

static const char *replay_state(const sluice_v1_SpillStatus *s)
{
    if (s->replay_s == 0 && s->error[0] != '\0')
        return "waits until the spill is repaired";
    if (s->waits_for[0] == '\0')
        return "is running";
    if (strcmp(s->waits_for, "archive") == 0)
        return "waits for the archive, without which they cannot be checked for duplicates";
    if (strcmp(s->waits_for, "leader") == 0)
        return "waits until the node has a leader and has caught up";
    if (strcmp(s->waits_for, "resume") == 0)
        return "waits until ingest is resumed";
    return "waits until the cluster accepts events";
}

static void say_spilled(uint32_t node, const sluice_v1_SpillStatus *s,
                        const struct problem_sink *to)
{
    char bytes[BYTES_TEXT_BYTES], age[SECONDS_TEXT_BYTES], left[SECONDS_TEXT_BYTES], full[96] = "";
    char needs[64] = "";

    if (s->replay_s > 0)
        snprintf(needs, sizeof needs, ", and %sneeds about %s",
                 s->waits_for[0] != '\0' ? "then " : "", seconds_text(left, s->replay_s));
    if (s->full_in_s > 0)
        snprintf(full, sizeof full, "; at this rate, the spill is full in %s",
                 seconds_text(left, s->full_in_s));
    problem_of_node(to, PROBLEM_DATAGRAMS_SPILLED, node,
                    "node %" PRIu32 " has about %" PRIu64 " events from datagrams only on its disk "
                    "(%s, up to %s old): their replay %s%s%s",
                    node, s->events, bytes_text(bytes, s->bytes), seconds_text(age, s->age_s),
                    replay_state(s), needs, full);
}

void datagrams_judge(const sluice_v1_NodeStatus *n, const struct problem_sink *to)
{
    const sluice_v1_SpillStatus *s = &n->needs.spill;
    char bytes[BYTES_TEXT_BYTES];

    judge_queue(n, to);
    if (s->is_full)
        problem_of_node(to, PROBLEM_SPILL_FULL, n->node,
                        "node %" PRIu32 ": its spill is full at %s (ingest.udp.spill_bytes_max, or "
                        "the free disk space), so datagrams fill its memory, and are then dropped",
                        n->node, bytes_text(bytes, s->bytes));
    if (s->error[0] != '\0')
        problem_of_node(to, PROBLEM_SPILL_FAILING, n->node, "node %" PRIu32 ": its spill %s",
                        n->node, s->error);
    if (s->damaged_bytes > 0)
        problem_of_node(to, PROBLEM_SPILL_DAMAGED, n->node,
                        "node %" PRIu32 " has lost spilled events: at least %s of its spill were "
                        "damaged or missing, and `sluice ledger` counts the events as unaccounted",
                        n->node, bytes_text(bytes, s->damaged_bytes));
    if (s->bytes > 0)
        say_spilled(n->node, s, to);
}

json_t *datagrams_spill_json(const sluice_v1_SpillStatus *s)
{
    return JSON_MAKE(FIELDS(s, events, bytes, age_s, full_in_s, replay_s, waits_for),
                     MEMBER("full", s->is_full),
                     FIELDS(s, error, damaged_bytes, accepted, duplicates, refused));
}

void datagrams_left_behind(char ret[DATAGRAMS_TEXT_BYTES], uint32_t node,
                           const sluice_v1_SpillStatus *spill)
{
    if (spill == NULL || spill->is_unread)
        snprintf(ret, DATAGRAMS_TEXT_BYTES,
                 "node %" PRIu32 " %s, and may have events that the log lacks: look for spill/ in "
                 "its data directory (docs/runbook.md#move-a-spill)",
                 node, spill == NULL ? "cannot be asked" : "has not read its spill");
    else if (spill->bytes > 0)
        snprintf(ret, DATAGRAMS_TEXT_BYTES,
                 "node %" PRIu32 " has about %" PRIu64 " events that the log lacks, in spill/ in "
                 "its data directory (docs/runbook.md#move-a-spill)",
                 node, spill->events);
    else
        ret[0] = '\0';
}
