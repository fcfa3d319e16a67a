/*
 * ledger.c - `sluice ledger`: the account of every datagram and every event, and whether it adds
 * up.
 */
#include "cli/print/view.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "cli/print/columns.h"
#include "cli/print/refusal_table.h"
#include "store/gaps/gaps_json.h"
#include "telemetry/refusals.h"

static const char about[] =
    "sluice ledger [--json]\n"
    "\n"
    "Accounts for every datagram and event that the node has seen since its ledger began:\n"
    "  datagrams  seen = dropped, by reason + delivered\n"
    "  events     decoded = invalid + refused + duplicate + conflict + in flight + committed\n"
    "             + unaccounted (in flight when an earlier run was killed, or missing\n"
    "             from the spill's replay). Events that wait in the spill are in flight\n"
    "  xdp        with XDP: arrived = dropped, by reason + redirected + passed;\n"
    "             redirected = taken + ring full + waiting\n"
    "  log        events in the log that this node accepted in this run = committed. The two may\n"
    "             differ by events in flight, and by those sent to two leaders because the first\n"
    "             one did not answer\n"
    "Each figure is counted independently. Exit code 1 if an account does not balance.\n"
    "The latest refusals are listed with their sender, their reason and the invalid field.\n";

static const char examples[] =
    "Examples:\n"
    "  sluice ledger\n"
    "  sluice ledger --json | jq '.events.total.committed'\n"
    "  sluice ledger >/dev/null || echo 'events are unaccounted for'\n" CLI_EXIT_HELP;

static const struct command_line command = {
    .name = "ledger",
    .about = about,
    .flags = { VIEW_FLAGS },
    .more = examples,
};

static bool has_xdp(const sluice_v1_LedgerResponse *l) { return l->has_xdp && l->xdp.present; }

static bool ledger_balances(const sluice_v1_LedgerResponse *l)
{
    return l->datagrams_balance && l->events_balance && l->log_agrees &&
           (!has_xdp(l) || (l->xdp.balances && l->xdp.rings_agree));
}

static json_t *type_json(const sluice_v1_LedgerType *t)
{
    return JSON_MAKE(FIELDS(t, type, name, decoded, invalid, refused, duplicate, conflict,
                            in_flight, committed, unaccounted, balances),
                     FIELDS(t, spilled));
}

static json_t *xdp_json(const sluice_v1_XdpLedger *x)
{
    json_t *rings = JSON_MAKE(MEMBER("taken", x->ring_taken), MEMBER("full", x->ring_dropped),
                              MEMBER("waiting", x->ring_waiting), MEMBER("agree", x->rings_agree));
    json_t *tcp = JSON_MAKE(MEMBER("passed", x->tcp_passed), MEMBER("denied", x->tcp_denied),
                            MEMBER("synRate", x->tcp_syn_rate));

    return JSON_MAKE(FIELDS(x, arrived, dropped), COUNTS("drops", x->drops),
                     FIELDS(x, redirected, passed), MEMBER("balance", x->balances),
                     MEMBER("rings", rings), FIELDS(x, fragments), MEMBER("tcp", tcp));
}

static json_t *ledger_json(const void *answer)
{
    const sluice_v1_LedgerResponse *l = answer;
    json_t *datagrams =
        JSON_MAKE(MEMBER("seen", l->datagrams_seen), MEMBER("delivered", l->datagrams_delivered),
                  COUNTS("drops", l->drops), MEMBER("balance", l->datagrams_balance));
    json_t *events = JSON_MAKE(MEMBER("types", JSON_LIST(t, l->types, type_json(t))),
                               MEMBER("total", type_json(&l->total)), COUNTS("reasons", l->reasons),
                               FIELDS(l, unaccounted), MEMBER("balance", l->events_balance));
    json_t *host_drops =
        JSON_LIST(h, l->host_drops, JSON_MAKE(FIELDS(h, interface, reason, count)));
    json_t *log =
        JSON_MAKE(MEMBER("events", l->log_events), MEMBER("eventsBefore", l->log_events_before),
                  MEMBER("own", l->own_events), MEMBER("doubtful", l->doubtful_events),
                  MEMBER("orphaned", l->orphaned_events), MEMBER("agrees", l->log_agrees));

    return JSON_MAKE(FIELDS(l, since_ns), MEMBER("datagrams", datagrams), MEMBER("events", events),
                     COUNTS("streams", l->streams), MEMBER("log", log),
                     MEMBER("balances", ledger_balances(l)), MEMBER("refusals", refusals_json(l)),
                     MEMBER("hostDrops", host_drops),
                     MEMBER_IF(l->has_batches, "batches", gaps_status_json(&l->batches)),
                     MEMBER_IF(has_xdp(l), "xdp", xdp_json(&l->xdp)));
}

static const char *verdict(bool balances) { return balances ? "balances" : "DOES NOT BALANCE"; }

static void print_host_drops(struct columns *t, const sluice_v1_LedgerResponse *l, bool sep)
{
    printf("dropped before the node (all traffic, since the host started)\n");
    columns_init(t, "lr", sep, NULL);
    for (pb_size_t i = 0; i < l->host_drops_count; i++) {
        const sluice_v1_HostDrop *h = &l->host_drops[i];

        columns_text(t, "%s%s%s", h->interface, h->interface[0] != '\0' ? ": " : "", h->reason);
        columns_number(t, h->count);
    }
    columns_print(t, stdout, 2);
    printf("\n");
}

static void print_datagrams(struct columns *t, const sluice_v1_LedgerResponse *l, bool sep)
{
    pb_size_t i;

    printf("datagrams\n");
    columns_init(t, "lrl", sep, NULL);
    columns_count(t, "seen", l->datagrams_seen, verdict(l->datagrams_balance));
    columns_count(t, "delivered", l->datagrams_delivered, "");
    for (i = 0; i < l->drops_count; i++) {
        columns_text(t, "dropped: %s", l->drops[i].reason);
        columns_number(t, l->drops[i].count);
        columns_text(t, "%s", "");
    }
    columns_print(t, stdout, 2);
}

static void print_xdp(struct columns *t, const sluice_v1_XdpLedger *x, bool sep)
{
    pb_size_t i;

    printf("\nxdp\n");
    columns_init(t, "lrl", sep, NULL);
    columns_count(t, "arrived", x->arrived, verdict(x->balances));
    for (i = 0; i < x->drops_count; i++) {
        columns_text(t, "dropped: %s", x->drops[i].reason);
        columns_number(t, x->drops[i].count);
        columns_text(t, "%s", "");
    }
    columns_count(t, "dropped in the kernel", x->dropped, "");
    columns_count(t, "passed to the kernel's sockets", x->passed, "");
    columns_count(t, "redirected", x->redirected, verdict(x->rings_agree));
    columns_count(t, "  taken from the rings", x->ring_taken, "");
    columns_count(t, "  ring full", x->ring_dropped, "");
    columns_count(t, "  waiting", x->ring_waiting, "");
    columns_count(t, "fragments, passed", x->fragments, "");
    columns_count(t, "tcp: passed", x->tcp_passed, "");
    columns_count(t, "tcp: denied", x->tcp_denied, "");
    columns_count(t, "tcp: syn_rate", x->tcp_syn_rate, "");
    columns_print(t, stdout, 2);
}

static void type_row(struct columns *t, const sluice_v1_LedgerType *e, const char *name)
{
    columns_text(t, "%s", name);
    columns_number(t, e->decoded);
    columns_number(t, e->invalid);
    columns_number(t, e->refused);
    columns_number(t, e->duplicate);
    columns_number(t, e->conflict);
    columns_number(t, e->in_flight);
    columns_number(t, e->committed);
    columns_number(t, e->unaccounted);
    columns_text(t, "%s", verdict(e->balances));
}

static void print_events(struct columns *t, const sluice_v1_LedgerResponse *l, bool sep)
{
    pb_size_t i;

    printf("\nevents\n");
    columns_init(
        t, "lrrrrrrrrl", sep,
        "type|decoded|invalid|refused|duplicate|conflict|in flight|committed|unaccounted|");
    for (i = 0; i < l->types_count; i++)
        type_row(t, &l->types[i], l->types[i].name[0] ? l->types[i].name : "unknown");
    type_row(t, &l->total, "total");
    columns_print(t, stdout, 2);
    if (l->total.spilled > 0)
        printf("  %llu of these were spilled to disk, where about %llu still wait\n",
               (unsigned long long)l->total.spilled, (unsigned long long)l->spill.events);
}

static void print_counts(struct columns *t, const char *title, const sluice_v1_LedgerDrop *list,
                         pb_size_t n, bool sep)
{
    pb_size_t i;

    if (n == 0)
        return;
    printf("\n%s\n", title);
    columns_init(t, "lr", sep, NULL);
    for (i = 0; i < n; i++) {
        columns_text(t, "%s", list[i].reason);
        columns_number(t, list[i].count);
    }
    columns_print(t, stdout, 2);
}

static void print_log(struct columns *t, const sluice_v1_LedgerResponse *l, bool sep)
{
    printf("\nlog\n");
    columns_init(t, "lrl", sep, NULL);
    columns_count(t, "events in the log", l->log_events, "including any that were removed");
    columns_count(t, "of those from earlier runs", l->log_events_before, "");
    columns_count(t, "of those taken by this node in this run", l->own_events,
                  l->log_agrees ? "agrees" : "DIFFERS FROM THE LEDGER");
    if (l->doubtful_events > 0)
        columns_count(t, "of those at most, answered otherwise", l->doubtful_events,
                      "sent to two leaders, or not answered in time");
    if (l->orphaned_events > 0)
        columns_count(t, "of those once, set aside since", l->orphaned_events,
                      "by a failover: see sluice cluster orphans");
    columns_print(t, stdout, 2);
}

static void print_batches(struct columns *t, const sluice_v1_GapsStatus *g, bool sep)
{
    printf("batches of tracked producers, in the whole cluster\n");
    columns_init(t, "lrl", sep, NULL);
    columns_count(t, "received", g->counts.received, "");
    columns_count(t, "  recovered", g->counts.recovered, "came into an open gap");
    columns_count(t, "awaited", g->awaited, "missing for less than gaps.wait_ms");
    columns_count(t, "missing", g->missing, g->missing > 0 ? "see sluice gaps" : "");
    columns_count(t, "accepted as lost", g->counts.accepted, "");
    columns_print(t, stdout, 2);
    printf("\n");
}

static void print_text(const void *answer)
{
    const sluice_v1_LedgerResponse *l = answer;
    struct columns *t = cli_alloc(sizeof *t);
    bool sep = isatty(STDOUT_FILENO);
    char since[CLI_TIME_BYTES];

    printf("since %s\n\n", cli_time(since, l->since_ns));
    if (l->has_batches)
        print_batches(t, &l->batches, sep);
    if (l->host_drops_count > 0)
        print_host_drops(t, l, sep);
    print_datagrams(t, l, sep);
    if (has_xdp(l))
        print_xdp(t, &l->xdp, sep);
    print_events(t, l, sep);
    print_counts(t, "invalid and refused events, by reason", l->reasons, l->reasons_count, sep);
    if (l->refusals_count > 0) {
        printf("\nlatest refusals\n");
        refusal_table(t, l, REFUSALS_MAX);
        columns_print(t, stdout, 2);
    }
    print_counts(t, "streams", l->streams, l->streams_count, sep);
    print_log(t, l, sep);
    free(t);
}

static int judge(const void *answer) { return ledger_balances(answer) ? CLI_OK : CLI_NEGATIVE; }

int ledger_main(int argc, char **argv)
{
    static const struct view view = {
        .request = { .which = ADMIN_LEDGER },
        .which = ADMIN_BODY_LEDGER,
        .fields = sluice_v1_LedgerResponse_fields,
        .answer_bytes = sizeof(sluice_v1_LedgerResponse),
        .judge = judge,
        .json = ledger_json,
        .print = print_text,
    };

    return view_main(argc, argv, &command, &view);
}
