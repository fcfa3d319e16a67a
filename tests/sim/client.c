/*
 * client.c - sends events to the nodes, as a worker hands them over, and checks the answers.
 *
 * An event has a number, which is its id. Events that were refused or never answered are sent
 * again, to any node, so an event may be in flight twice. Some accepted events are also sent again,
 * some of them with other bytes. The committed log (history.c) decides which answers are right.
 */
#include "tests/sim/loans.h"
#include "tests/sim/trades.h"
#include "tests/sim/withdrawals.h"

#include <assert.h>
#include <inttypes.h>
#include <pb_encode.h>
#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "cluster/log/block_lean.h"
#include "proto/wire.pb.h"

/* An event by its fields: its type, source "sim", its number as id, and some bytes. */
static const uint8_t head[] = { 0x08, 1, 0x12, 3, 's', 'i', 'm', 0x1a, sizeof(uint32_t) };
#define SOURCE_AT  4
#define NUMBER_AT  sizeof head
#define TIME_AT    (NUMBER_AT + sizeof(uint32_t))
#define BYTES_AT   (TIME_AT + 1 + sizeof(uint64_t))
#define VERSION_AT (BYTES_AT + 2)

/* An event that comes again may be another one with the same id. If it has another time, it is only
 * refused while the first one is remembered. */
enum { OTHER_BYTES = 1, OTHER_TIME = 2 };

/* An event keeps its time when it is sent again. Most events are current, some are late by up to a
 * week, and some come from a clock that is ahead. */
static uint64_t time_of(uint32_t number)
{
    uint64_t now = 20000 * 86400 * NS_PER_S + number * NS_PER_MS, odd = number * 2654435761u;

    if (odd % 16 == 0)
        return now - odd % (7 * 86400) * NS_PER_S;
    return odd % 16 == 1 ? now + odd % 5000 * NS_PER_MS : now;
}

uint64_t client_event_time(struct sim_event e)
{
    return time_of(e.number) + (e.version == OTHER_TIME);
}

void client_event_write(uint8_t *to, struct sim_event e)
{
    uint64_t time_ns = client_event_time(e);

    memset(to, (int)(e.number & 0xff), EVENT_BYTES);
    memcpy(to, head, sizeof head);
    memcpy(to + SOURCE_AT, withdrawals_source(e.number), 3);
    if (e.number % 4 == 0)
        to[1] = TYPE_QUOTE;
    memcpy(to + NUMBER_AT, &e.number, sizeof e.number);
    to[TIME_AT] = 0x21; /* timestamp_ns */
    memcpy(to + TIME_AT + 1, &time_ns, sizeof time_ns);
    to[BYTES_AT] = 0x5a; /* traceparent */
    to[BYTES_AT + 1] = EVENT_BYTES - VERSION_AT;
    to[VERSION_AT] = e.version;
    if (sim.has_groups || loans_are_in(sim.seed)) { /* shares and risk scores go by the symbol */
        /* With thousands of symbols, only some indexes have the state of the scores. */
        const bool are_many = loans_are_in(sim.seed) && sim.seed % 3 == 0;
        const uint8_t symbol[] = { 0x2a, 2, (uint8_t)('A' + e.number % (are_many ? 58 : 23)),
                                   (uint8_t)('A' + e.number % (are_many ? 57 : 7)) };

        to[BYTES_AT + 1] -= sizeof symbol;
        memcpy(to + EVENT_BYTES - sizeof symbol, symbol, sizeof symbol);
    }
}

struct sim_event client_event_read(const uint8_t *from)
{
    struct sim_event e = { .version = from[VERSION_AT] };

    if (sim.has_trades && trades_read(from) != 0)
        return (struct sim_event){ .number = trades_read(from) };
    memcpy(&e.number, from + NUMBER_AT, sizeof e.number);
    if (e.number == 0 || e.number > sim.number)
        violation("the log has event %u, which nobody has sent", e.number);
    return e;
}

static struct sim_event draw_event(void)
{
    struct sim_event e = { 0 };

    if (sim.agains > 0 && chance(60)) {
        uint32_t at = (uint32_t)draw(sim.agains);

        e = sim.again[at];
        sim.again[at] = sim.again[--sim.agains];
        return e;
    }
    /* A repeat of a datagram's event would hide its loss. */
    if (sim.number > 0 && !sim.has_trades && !sim.has_spills && chance(15)) {
        uint64_t back = chance(80) && sim.number > 300 ? 300 : sim.number;

        e.number = sim.number - (uint32_t)draw(back);
        /* Runs with lasting faults are so long that even the large tables drop events. */
        if (chance(10))
            e.version =
                sim.remembers && !sim.is_sick && e.number % 2 == 0 ? OTHER_TIME : OTHER_BYTES;
        return e;
    }
    if (sim.number == NUMBERS_MAX)
        violation("more events than the simulator holds");
    e.number = ++sim.number;
    return e;
}

void client_block_add(const struct cluster *c, struct block *b, uint32_t bytes)
{
    const uint8_t *key = c->genesis_hash_key, *event = block_payload(b) + b->bytes;
    const uint32_t i = b->events;

    b->desc[i] = (struct block_desc){ .offset = b->bytes, .bytes = (uint16_t)bytes };
    if (!block_describe(key, event, bytes, &b->desc[i]))
        violation("event %u of a block is none", i);
    b->content[i] = hash_content(key, event, bytes);
    b->type[i] = b->desc[i].type;
    b->position[i] = (uint16_t)i;
    b->request_of[i] = 0;
    b->by_type[b->type[i]]++;
    b->bytes += bytes;
    b->events++;
}

/* Fills a block with one request, of which the worker may have refused an event. */
static void fill_block(const struct cluster *c, struct block *b, struct sent *sent)
{
    block_reset(b);
    if (sent->batch != NULL)
        b->receive_time_ns = SIM_UNIX_NS + sim.now_ns;
    b->requests = 1;
    b->request[0] = (struct block_request){ .events = (uint16_t)sent->events,
                                            .positions = (uint16_t)(sent->events + 1) };
    if (sent->refused)
        b->exception[b->exceptions++] =
            (struct block_exception){ .position = (uint16_t)sent->events,
                                      .reason = sluice_v1_Reason_SOURCE_MISSING };
    for (uint32_t i = 0; i < sent->events; i++) {
        uint8_t *to = block_payload(b) + b->bytes;
        uint32_t bytes = EVENT_BYTES;

        if (sent->batch != NULL)
            bytes = trades_write(to, sent->event[i].number);
        else
            client_event_write(to, sent->event[i]);
        client_block_add(c, b, bytes);
    }
    memset(b->verdict, VERDICT_COMMITTED, b->events);
    block_seal(b, c->config.node, c->config.region);
}

/* A setting may be lost with its leader. */
void client_set_text(struct sim_node *n, const char *key, const char *value)
{
    sluice_v1_Setting s = sluice_v1_Setting_init_zero;
    uint8_t bytes[sluice_v1_Setting_size];
    pb_ostream_t out = pb_ostream_from_buffer(bytes, sizeof bytes);
    struct proposal *p;

    snprintf(s.key, sizeof s.key, "%s", key);
    snprintf(s.value, sizeof s.value, "%s", value);
    if (n->c == NULL || n->c->lead != LEAD_READY || !pb_encode(&out, sluice_v1_Setting_fields, &s))
        return;
    p = proposal_new(LOG_SETTING, bytes, out.bytes_written);
    if (propose_entry(n->c, p) < 0) {
        proposal_free(p); /* no room now */
        return;
    }
    n->turn_ns = sim.now_ns;
}

void client_set(struct sim_node *n, const char *key, unsigned value)
{
    char text[16];

    snprintf(text, sizeof text, "%u", value);
    client_set_text(n, key, text);
}

/* With tiny dedupe tables and voters in both regions, a cluster commits fewer blocks than the
 * clients offer, and rightly refuses those that wait too long. When all is well again, a refusal
 * counts as a fault, so the clients then have no more blocks under way than three nodes hold. */
static bool clients_wait(void)
{
    unsigned under_way = 0;

    for (unsigned i = 1; sim.settled && i <= sim.nodes; i++) {
        for (unsigned b = 0; b < BLOCKS; b++)
            under_way += sim.node[i].sent[b].events != 0;
    }
    return under_way >= FOUNDERS * BLOCKS;
}

bool client_send_fenced(struct sim_node *n, const struct sent *sent, uint64_t fence)
{
    for (unsigned i = 0; i < BLOCKS && n->c != NULL && n->c->have_genesis; i++) {
        if (n->sent[i].events != 0)
            continue;
        n->sent[i] = *sent;
        n->sent[i].ns = sim.now_ns;
        n->sent[i].lookups = n->lookups_in_row;
        fill_block(n->c, n->block[i], &n->sent[i]);
        n->block[i]->fence = fence;
        n->block[i]->is_grouped = true;
        n->block[i]->late = chance(20);
        if (!cluster_link_submit(n->link, n->block[i]))
            assert(!"the ring holds all blocks");
        n->turn_ns = sim.now_ns;
        return true;
    }
    return false;
}

void client_send(void)
{
    struct sim_node *n = &sim.node[between(1, sim.nodes)], *leader = the_leader();

    sim.client_ns = sim.now_ns + between(NS_PER_MS, 20 * NS_PER_MS);
    if (sim.has_trades)
        trades_deliver();
    /* Runs with trades or spills reconcile during the faults. To be quick, they have few other
     * events. */
    if ((sim.has_trades || sim.has_spills) && !sim.healing) {
        if (sim.fails_over && sim.newest != NULL && chance(3))
            (void)failover_reconciled();
        if (chance(95))
            return;
    }
    if (sim.has_groups && chance(80)) /* such a run is longer */
        return;
    if (!sim.has_hole && !twin_is_behind())
        readers_step();
    if (sim.has_rules && chance(10)) {
        rules_send();
        return;
    }
    if (leader != NULL && chance(sim.to_leader_percent))
        n = leader;
    if (chance(2))
        client_set(n, "skew.past_ms", 1000 + (unsigned)draw(1000));
    if (sim.has_trail && n->c != NULL && chance(2))
        trails_send(n);
    if (leader != NULL && sim.retains != RETAINS_NOT && chance(1))
        retainer_send(leader);
    if (leader != NULL && chance(15))
        positions_send(leader);
    if (leader != NULL && sim.forgets && chance(1))
        retention_send(leader);
    if (leader != NULL && withdrawals_are_in(sim.seed) && chance(2))
        withdrawals_send(leader);
    if (clients_wait())
        return;
    /* The log has the key for the hashes. */
    for (unsigned i = 0; i < BLOCKS && n->c != NULL && n->c->have_genesis && !plan_runs(); i++) {
        struct sent *sent = &n->sent[i];

        if (sent->events != 0)
            continue;
        sent->batch = NULL;
        sent->events = (uint32_t)between(1, EVENTS_MAX);
        sent->refused = chance(10);
        sent->ns = sim.now_ns;
        sent->lookups = n->lookups_in_row;
        for (uint32_t e = 0; e < sent->events; e++)
            sent->event[e] = draw_event();
        fill_block(n->c, n->block[i], sent);
        n->block[i]->is_grouped = sent->events < EVENTS_MAX - 2; /* the others count as full */
        n->block[i]->late = chance(20);
        if (!cluster_link_submit(n->link, n->block[i]))
            assert(!"the ring holds all blocks");
        n->turn_ns = sim.now_ns;
        return;
    }
}

/* Most clients try again. */
static void send_again(const struct sent *sent)
{
    if (sent->events > 0 && sent->batch != NULL) {
        trades_answered(sent->batch, sluice_v1_Reason_NOT_LEADER);
        return;
    }
    for (uint32_t i = 0; i < sent->events; i++) {
        if (sim.agains < AGAIN_MAX && chance(85))
            sim.again[sim.agains++] = sent->event[i];
    }
}

void client_lost(struct sim_node *n)
{
    n->last_block = n->last_block_term = 0;
    for (unsigned i = 0; i < BLOCKS; i++) {
        send_again(&n->sent[i]);
        n->sent[i].events = 0;
    }
}

/* A table of 60 keys can turn over in each round of admissions, so that every answer from the files
 * is outdated when it is used, and the block is looked up again. The node's other blocks wait for
 * it (docs/design/dedupe.md). */
static bool has_waited_for_lookups(const struct sim_node *n, const struct sent *sent)
{
    return !sim.remembers && n->lookups_in_row - sent->lookups > 2 * CLUSTER_FORWARD_WINDOW;
}

static void check_refused(struct sim_node *n, const struct block *b, const struct sent *sent)
{
    struct member m[CLUSTER_MEMBERS_MAX];

    for (uint32_t i = 0; i < b->events; i++) {
        if (b->verdict[i] != VERDICT_REFUSED)
            violation("node %u refuses a block, but not its event %u", number_of(n), i);
    }
    /* A block is refused, too, if it may repeat an archived event while the bucket is away. */
    bool excused =
        (b->refuse_reason == sluice_v1_Reason_DISK_FULL && loss_may_be_full()) ||
        (b->refuse_reason == sluice_v1_Reason_OVERLOADED && archive_may_refuse(sent->ns));

    if ((b->refuse_reason != sluice_v1_Reason_NOT_LEADER && !excused) ||
        b->exceptions != sent->refused)
        violation("node %u refuses a block for reason %u with %u exceptions", number_of(n),
                  b->refuse_reason, b->exceptions);
    /* If a leader leaves events out and then loses its place, it cannot hand the block on. */
    /* A block that was sent twice, or would overtake a refused one, gets that reason, too. */
    excused |= archive_may_refuse(sent->ns);
    if (sim.settled && !excused && sent->ns > FAULTS_NS && n->led_ns < sent->ns &&
        n->epoch_ns < sent->ns && n->adopted_ns < sent->ns && !n->c->fenced &&
        !has_waited_for_lookups(n, sent) &&
        members_find(m, (unsigned)newest_members(m), (uint16_t)number_of(n)) != NULL)
        violation("all is well again, but node %u refuses a block (%u)", number_of(n),
                  b->refuse_reason);
    sim.refused++;
    send_again(sent);
}

/* Checks the place in the receipt for event i, which is not new. */
static struct dedupe_place told_place(struct sim_node *n, const struct block *b, uint32_t i)
{
    uint16_t reason = b->verdict[i] == VERDICT_DUPLICATE   ? sluice_v1_Reason_DUPLICATE
                      : b->verdict[i] == VERDICT_WITHDRAWN ? sluice_v1_Reason_WITHDRAWN
                                                           : sluice_v1_Reason_ID_CONFLICT;

    for (uint32_t x = 0; x < b->exceptions; x++) {
        const struct block_exception *e = &b->exception[x];

        if (e->position == i && e->reason == reason)
            return (struct dedupe_place){ e->first_index, e->first_slot };
    }
    violation("node %u says nothing of event %u of a block, which is not new", number_of(n), i);
}

/* Blocks are answered in the order in which they were handed over, and also enter the log in that
 * order, except for late ones. */
static void check_order(struct sim_node *n, const struct history *h, const struct block *b,
                        const struct sent *sent)
{
    const unsigned leader =
        sim.leader[b->term >> CLUSTER_EPOCH_SHIFT][b->term % (1u << CLUSTER_EPOCH_SHIFT)];
    const bool again = b->forward.again || (b->forward.sent && leader == number_of(n));

    /* The log had this block already, and has forgotten it before it was sent again, or before its
     * node came to lead and decided about it itself. */
    for (uint32_t i = 0; again && i < b->events; i++) {
        if (retention_has_former(h, sent->event[i].number))
            return;
    }
    if (b->term >> CLUSTER_EPOCH_SHIFT == n->last_block_term >> CLUSTER_EPOCH_SHIFT &&
        b->index < n->last_block)
        violation("node %u: a block is in the log at %" PRIu64 " (term %" PRIx64
                  "), and one that was handed over before it at %" PRIu64 " (term %" PRIx64 ")",
                  number_of(n), b->index, b->term, n->last_block, n->last_block_term);
    n->last_block = b->index;
    n->last_block_term = b->term;
}

static void check_answered(struct sim_node *n, const struct block *b, const struct sent *sent)
{
    struct history *h = history_of(n, b->term);
    uint16_t slot = 0;

    for (uint32_t i = 0; i < b->events; i++) {
        const struct sim_event *e = &sent->event[i];
        struct dedupe_place told = { b->index, (uint16_t)(b->first_slot + slot) };
        struct accepted *a;

        if (b->verdict[i] == VERDICT_REFUSED && !archive_may_refuse(sent->ns))
            violation("node %u refuses event %u, although each pack can be read", number_of(n), i);
        if (b->verdict[i] == VERDICT_REFUSED)
            continue;
        if (b->verdict[i] == VERDICT_COMMITTED)
            slot++;
        else
            told = told_place(n, b, i);
        a = retention_find(h, e->number, told);
        if (told.index == 0 || told.index != a->place.index || told.slot != a->place.slot)
            violation("node %u says %u of event %u at %" PRIu64 " slot %u; in the log it is at "
                      "%" PRIu64 " slot %u",
                      number_of(n), b->verdict[i], e->number, told.index, told.slot, a->place.index,
                      a->place.slot);
        if (b->verdict[i] == VERDICT_WITHDRAWN)
            continue;
        if ((b->verdict[i] == VERDICT_CONFLICT) != (e->version != a->version))
            violation("node %u says %u of event %u of other bytes, or of the same", number_of(n),
                      b->verdict[i], e->number);
        a->receipted = a->receipted || b->verdict[i] != VERDICT_CONFLICT;
        sim.duplicates += b->verdict[i] == VERDICT_DUPLICATE;
        sim.conflicts += b->verdict[i] == VERDICT_CONFLICT;
    }
    if (b->exceptions != b->events - slot + sent->refused)
        violation("node %u: %u exceptions", number_of(n), b->exceptions);
    if (slot > 0 && h->entry[b->index].term != b->term)
        violation("node %u gives a receipt of term %" PRIx64, number_of(n), b->term);
    if (slot > 0 && !b->late)
        check_order(n, h, b, sent);
    if (sent->batch != NULL)
        trades_answered(sent->batch, 0);
    sim.receipts += slot > 0;
    n->receipts += sim.healing && slot > 0;
}

void client_answered(struct sim_node *n, unsigned at)
{
    const struct block *b = n->block[at];
    struct sent *sent = &n->sent[at];

    if (sent->events == 0)
        violation("node %u answers a block twice", number_of(n));
    assert(sent->events == b->events);
    if (sent->batch != NULL && b->refuse_reason == sluice_v1_Reason_TRADES_UNCHECKED)
        trades_answered(sent->batch, b->refuse_reason);
    else if (b->refuse_reason != 0)
        check_refused(n, b, sent);
    else
        check_answered(n, b, sent);
    sent->events = 0;
}
