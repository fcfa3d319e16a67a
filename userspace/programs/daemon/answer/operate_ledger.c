/*
 * operate_ledger.c - answers `sluice ledger`: the counts of all runs, and whether they balance.
 */
#include <stdio.h>
#include <string.h>

#include "daemon/state/operate.h"
#include "ingest/spill/spill.h"
#include "telemetry/host_drops.h"

void pipeline_add_count(sluice_v1_LedgerDrop *list, pb_size_t *n, size_t max, const char *name,
                        uint64_t count)
{
    if (*n == max)
        return;
    snprintf(list[*n].reason, sizeof list[*n].reason, "%s", name);
    list[(*n)++].count = count;
}

static void ledger_streams(const struct ledger *l, sluice_v1_LedgerResponse *r)
{
    const struct {
        const char *name;
        uint64_t count;
    } rows[] = {
        { "connections_accepted", l->connections_accepted },
        { "connections_refused", l->connections_refused },
        { "connections_denied", l->connections_denied },
        { "connections_unauthenticated", l->connections_unauthenticated },
        { "connections_closed", l->connections_closed },
        { "connections_timed_out", l->connections_timed_out },
        { "frames", l->frames },
        { "frames_malformed", l->frames_malformed },
        { "receipts", l->receipts },
        { "receipts_undeliverable", l->receipts_undeliverable },
        { "receive_paused", l->receive_paused },
        { "udp_receipts", l->udp_receipts },
        { "udp_receipts_unsent", l->udp_receipts_unsent },
        { "region_receipts", l->region_receipts },
        { "region_degraded", l->region_degraded },
        { "region_late", l->region_late },
        { "late_events", l->late_events },
        { "late_refused", l->late_refused },
    };

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        pipeline_add_count(r->streams, &r->streams_count, sizeof r->streams / sizeof r->streams[0],
                           rows[i].name, rows[i].count);
    for (enum token_fault f = TOKEN_MISSING; f < TOKEN_FAULTS; f++) {
        char name[sizeof r->streams[0].reason];

        snprintf(name, sizeof name, "token_%s", token_fault_name(f));
        if (l->tokens_refused[f] > 0)
            pipeline_add_count(r->streams, &r->streams_count,
                               sizeof r->streams / sizeof r->streams[0], name,
                               l->tokens_refused[f]);
    }
}

static void ledger_stages(const struct ledger *l, sluice_v1_LedgerResponse *r)
{
    static const char *const name[] = { "decode", "validate", "enrich", "batch" };

    for (unsigned i = 0; i < sizeof name / sizeof name[0]; i++) {
        sluice_v1_LedgerStage *s = &r->stages[r->stages_count++];

        snprintf(s->name, sizeof s->name, "%s", name[i]);
        s->events = l->stage_events[i];
        s->ns = l->stage_ns[i];
    }
}

void pipeline_type_name(const struct settings *s, unsigned type, char *ret, size_t bytes)
{
    if (type == 0)
        snprintf(ret, bytes, "unknown");
    else if (s->name[type][0] != '\0')
        snprintf(ret, bytes, "%s", s->name[type]);
    else
        snprintf(ret, bytes, "type %u", type);
}

/* Events that wait in the spill are shown as in flight, because programs add up these terms. */
static void ledger_types(struct pipeline *p, const struct ledger *l, const struct ledger_sums *sums,
                         sluice_v1_LedgerResponse *r)
{
    pthread_mutex_lock(&p->policy_lock);
    for (unsigned t = 0; t < LEDGER_TYPES; t++) {
        sluice_v1_LedgerType *row = &r->types[r->types_count];

        if (l->decoded[t] + l->invalid[t] + l->refused[t] + l->committed[t] + l->unaccounted[t] ==
            0)
            continue;
        *row = (sluice_v1_LedgerType){
            .type = t,
            .decoded = l->decoded[t],
            .invalid = l->invalid[t],
            .refused = l->refused[t],
            .duplicate = l->duplicate[t],
            .conflict = l->conflict[t],
            .in_flight = l->in_flight[t] + l->spilled[t] - l->spill_settled[t],
            .spilled = l->spilled[t],
            .committed = l->committed[t],
            .unaccounted = l->unaccounted[t],
            .balances = sums->type_balances[t],
        };
        pipeline_type_name(&p->policy->admission.settings, t, row->name, sizeof row->name);
        r->types_count++;
    }
    pthread_mutex_unlock(&p->policy_lock);
    r->has_total = true;
    r->total = (sluice_v1_LedgerType){
        .name = "total",
        .decoded = sums->decoded,
        .invalid = sums->invalid,
        .refused = sums->refused,
        .duplicate = sums->duplicate,
        .conflict = sums->conflict,
        .in_flight = sums->in_flight + sums->spilled - sums->spill_settled,
        .spilled = sums->spilled,
        .committed = sums->committed,
        .unaccounted = sums->unaccounted,
        .balances = sums->events_balance,
    };
}

void pipeline_answer_ledger(void *arg, sluice_v1_LedgerResponse *r)
{
    struct pipeline *p = arg;
    struct cluster_status before, after;
    struct ledger run, all;
    sluice_v1_Needs waiting = { 0 };
    struct ledger_sums run_sums, sums;
    struct spill_status spill;

    cluster_status(p->cluster, &before);
    pipeline_ledger_all(p, &run, &all);
    cluster_status(p->cluster, &after);
    spill_status(p->spill, &spill);
    pipeline_waiting_datagrams(p, &waiting);
    r->has_spill = waiting.has_spill;
    r->spill = waiting.spill;
    ledger_check(&run, &run_sums);
    ledger_check(&all, &sums);
    r->datagrams_seen = all.datagrams_seen;
    r->datagrams_delivered = all.datagrams_delivered;
    for (unsigned d = 0; d < DROP_N; d++)
        pipeline_add_count(r->drops, &r->drops_count, sizeof r->drops / sizeof r->drops[0],
                           datagram_drop_name((enum datagram_drop)d), all.datagram_drop[d]);
    for (unsigned i = 1; i < LEDGER_REASONS; i++) {
        if (LEDGER_REASON(&all, i) > 0)
            pipeline_add_count(r->reasons, &r->reasons_count,
                               sizeof r->reasons / sizeof r->reasons[0], reason_name(i),
                               LEDGER_REASON(&all, i));
    }
    ledger_types(p, &all, &sums, r);
    ledger_streams(&all, r);
    ledger_stages(&all, r);
    pipeline_refusals(p, r);
    host_drops_read("", p->config, r);
    r->has_batches = pipeline_gaps_status(p, &r->batches);
    pipeline_xdp_ledger(p, &run, &all, &r->xdp);
    r->datagrams_balance = sums.datagrams_balance;
    r->events_balance = sums.events_balance;
    r->unaccounted = sums.unaccounted;
    r->log_events = after.events;
    r->log_events_before = p->log_events_before;
    r->own_events = after.events_own;
    r->doubtful_events = after.events_doubtful;
    r->orphaned_events = after.events_orphaned;
    /* Compares only the blocks that this node has made. If the log had a block before the workers
     * were asked, it was answered or in flight then. If a block was answered, the log has it
     * afterwards. At rest, both together mean equality, except for blocks that went to two leaders,
     * or to one whose answer did not come. A block that a leader has taken may not have come back
     * yet. The replay's blocks name this node too, and a failover can make it store them twice. */
    r->log_agrees =
        before.events_own + before.events_orphaned <=
            run_sums.committed + run_sums.in_flight + after.events_doubtful + spill.offered &&
        (run_sums.committed <= after.events_own + after.events_orphaned ||
         after.applied_index < after.answered_index || after.is_blocked);
    r->since_ns = p->ledger_since_ns;
}
