/*
 * sim.c - a simulator of a cluster: the real nodes (cluster/), on disks in memory, in a network and
 * a time of its own, with everything that can go wrong following from a seed.
 *
 * One seed is one run, in a process of its own. It has a phase of faults (power cuts, of one or
 * all, partitions, one-way too, rot, old files that come back, slow disks, full ones, ones that
 * fail and ones that lie about flushing, machines that are lost, broken connections, stopped
 * processes, clocks that jump and drift), in which an operator changes members and moves the lead;
 * then everything heals, and the cluster has to recover, with the members that the operator wants
 * in the end. Checked at any time:
 *
 *   - a term has one leader, and it has every entry that was committed in an earlier one
 *   - every node applies the same entries in the same order, without a gap
 *   - an event with a receipt is at its place in the committed log, with its content
 *   - no event is in the committed log twice; a duplicate and a conflict are answered with the
 *     first place, once that is committed; in a fourth of the seeds also one of another time
 *   - entries that a leader reports as durable in both regions are on majorities of both
 *   - the blocks of a node are in the log in its order, as long as one other leads
 *   - every block is answered once; when all is well again, a member that does not lead refuses
 *     none
 *   - the configuration in a node's engine is that of its log
 *   - named subscriptions are at the same places on all nodes at the same entry; these are places
 *     of this log, and move back only when an operator moves them
 *   - readers get each wanted event of their node's log, or are told that they have missed it, and
 *     are told of no loss that has not happened (reader_checks.c)
 *   - in some runs, rules pass no event without a delivery or a dead letter (rule_checks.c)
 *   - in some runs, the log's beginning moves, on all nodes at the same entry; events below it are
 *     unknown from then on, and new when they come again
 *   - in some runs, entries leave the nodes for a bucket only when it has a good copy (archive.c)
 *   - a backup has the committed log, and a restored one the state of its last entry
 *   - in the end all members' hash chains, segments, settings and dedupe indexes are equal
 *
 * A seed that fails prints one line and its trace is printed by `sim -s SEED -v`.
 *
 * An eighth of the runs begins with a single node, which the operator makes one of several.
 *
 * Links behave like TCP: in order, without duplicates, and a broken connection loses all messages
 * that are under way. Checkpoints and dedupe indexes are files of the real file system (in
 * /dev/shm) and do not break; but an index is removed now and then.
 */
#include <errno.h>
#include <ftw.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "archive/access.h"
#include "cluster/write/log_private.h"
#include "cluster/repair/repair.h"
#include "tests/lib/test_disk.h"
#include "tests/sim/groups.h"
#include "tests/sim/loans.h"
#include "tests/sim/spills.h"
#include "tests/sim/trades.h"

#define DIRS "/dev/shm/sluice-sim-%d-%u" /* process, node */

struct sim sim = { .current = sim.node };

/* --- chance, time and trace ------------------------------------------------------------------- */

uint64_t draw(uint64_t below)
{
    uint64_t z = (sim.random += 0x9e3779b97f4a7c15ull);

    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9ull;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebull;
    return (z ^ (z >> 31)) % below;
}

uint64_t between(uint64_t low, uint64_t high) { return low + draw(high - low + 1); }
bool chance(unsigned percent) { return draw(100) < percent; }

__attribute__((format(printf, 1, 0))) static void say(const char *format, va_list a)
{
    printf("%10.3f ms  %s", (double)sim.now_ns / 1e6, twin_side() > 1 ? "the copy: " : "");
    vprintf(format, a);
    printf("\n");
}

void trace(const char *format, ...)
{
    va_list a;

    if (!sim.verbose)
        return;
    va_start(a, format);
    say(format, a);
    va_end(a);
}

void violation(const char *format, ...)
{
    va_list a;

    va_start(a, format);
    printf("seed %" PRIu64 " ", sim.seed);
    say(format, a);
    va_end(a);
    fflush(stdout);
    _exit(1);
}

/* --- what happens -------------------------------------------------------------------------------
 */

struct sim_node *the_leader(void)
{
    for (unsigned i = 1; i <= sim.nodes; i++) {
        if (sim.node[i].c != NULL && sim.node[i].led)
            return &sim.node[i];
    }
    return NULL;
}

/* While a node fetches the log, faults hit it and the leader more often. */
static struct sim_node *victim(void)
{
    struct sim_node *n = &sim.node[between(1, sim.nodes)], *leader = the_leader(), *fetching = NULL;

    for (unsigned i = 1; i <= sim.nodes; i++) {
        if (sim.node[i].c != NULL && sim.node[i].fetching)
            fetching = &sim.node[i];
    }
    if (fetching != NULL && leader != NULL && chance(50))
        n = chance(50) ? fetching : leader;
    return n;
}

static void partition(void)
{
    uint64_t until = sim.now_ns + between(50 * NS_PER_MS, 3 * NS_PER_S);
    unsigned a = number_of(victim());
    bool out = chance(70), in = !out || chance(70);

    trace("node %u is cut off%s%s until %.3f ms", a, out ? ", says nothing" : "",
          in ? ", hears nothing" : "", (double)until / 1e6);
    for (unsigned i = 1; i <= sim.nodes; i++) {
        if (out)
            sim.link[a][i].blocked_ns = until;
        if (in)
            sim.link[i][a].blocked_ns = until;
    }
}

static bool one_is_down_for_long(void)
{
    for (unsigned i = 1; i <= sim.nodes; i++) {
        if (sim.node[i].c == NULL && !sim.node[i].gone && sim.node[i].up_ns > sim.now_ns + NS_PER_S)
            return sim.long_percent > 0;
    }
    return false;
}

/* Divides the nodes into two groups that do not hear each other. */
void split(void)
{
    uint64_t until = sim.now_ns + between(50 * NS_PER_MS, 3 * NS_PER_S),
             one = draw(2u << sim.nodes);

    trace("groups: %" PRIx64 " and the others, until %.3f ms", one, (double)until / 1e6);
    for (unsigned i = 1; i <= sim.nodes; i++) {
        for (unsigned j = 1; j <= sim.nodes; j++) {
            if (((one >> i) & 1) != ((one >> j) & 1))
                sim.link[i][j].blocked_ns = until;
        }
    }
}

static void operate(struct sim_node *n)
{
    archive_operate();
    if (sim.has_table && n->c != NULL && chance(2))
        tables_ask_rebuild(n);
    backup_perhaps(n);
}

static void chaos(void)
{
    if (lie_goes_on() || loss_awaits_most())
        return;
    if (sim.cut != NULL) {
        if (sim.cut->c != NULL)
            machine_crash(sim.cut);
        sim.cut = NULL;
        sim.chaos_ns = sim.now_ns + between(20 * NS_PER_MS, 800 * NS_PER_MS);
        return;
    }
    if (twin_begins())
        return;
    struct sim_node *n = victim();
    const uint64_t what = draw(100);

    sim.chaos_ns = sim.now_ns + between(20 * NS_PER_MS, 800 * NS_PER_MS);
    if ((sim.has_spills || sim.has_groups) && chance(65)) /* such a run has faults of its own */
        return;
    if (chance(10) && sim.now_ns > sim.most_ns)
        rot_running(n);
    bucket_fault();
    operate(n);
    for (unsigned i = 1; i <= sim.nodes; i++) {
        rot_remember(&sim.node[i]);
        if (sim.now_ns >= sim.node[i].full_ns)
            loss_make_room(&sim.node[i]);
    }
    if (!plan_runs() && chance(sim.loss_percent)) {
        if (chance(10))
            loss_of_machine(n);
        else if (chance(50))
            loss_fill(n);
        else
            loss_fail_write(n, 30);
        return;
    }
    if (sim.two && chance(15)) {
        if (chance(50))
            loss_of_most();
        region_fault();
        return;
    }
    if (sim.lies && chance(60))
        lie_begin(n);
    if (sim.lie.step != LIE_NONE ||
        (one_is_down_for_long() && chance(80))) /* the others have to continue meanwhile */
        return;
    if (what < 25) {
        if (n->c != NULL)
            machine_crash(n);
    } else if (what < 32) {
        for (n = &sim.node[1]; n <= &sim.node[sim.nodes]; n++) {
            if (n->c != NULL && chance(80))
                machine_crash(n);
        }
    } else if (what < 52) {
        partition();
    } else if (what < 60) {
        split();
    } else if (what < 70) {
        link_break((unsigned)between(1, sim.nodes), (unsigned)between(1, sim.nodes));
    } else if (what < 82) {
        n->slow_ns = sim.now_ns + between(100 * NS_PER_MS, 3 * NS_PER_S);
        trace("node %u has a slow disk", number_of(n));
    } else if (what < 94) {
        n->stopped_ns = sim.now_ns + between(50 * NS_PER_MS, 2 * NS_PER_S);
        trace("node %u is stopped", number_of(n));
    } else {
        clock_jump(n, (int64_t)between(0, 1200 * NS_PER_S) - (int64_t)(600 * NS_PER_S));
    }
}

static void heal(void)
{
    sim.healing = true;
    sim.fetch_bytes_per_s = 0; /* the log may grow faster than the limit */
    /* The operator now checks whether a failover has to be finished, or is needed. */
    if ((!sim.two && sim.lost > 0) ||
        (sim.failover_ns != UINT64_MAX && sim.failover_ns > sim.now_ns + NS_PER_S))
        sim.failover_ns = sim.now_ns + NS_PER_S;
    trace("all heals");
    archive_heal();
    if (!twin_is_behind())
        bucket_heal();
    for (unsigned i = 1; i <= sim.nodes; i++) {
        struct sim_node *n = &sim.node[i];

        loss_heal(n);
        if (n->gone)
            continue;
        if (n->c == NULL && n->up_ns != UINT64_MAX)
            n->up_ns = sim.now_ns;
        else if (n->c == NULL)
            continue; /* it has no place yet */
        else
            n->c->config.fetch_bytes_per_s = 0;
        for (unsigned j = 1; j <= sim.nodes; j++)
            sim.link[i][j].blocked_ns = 0;
    }
}

static uint64_t later(uint64_t a, uint64_t b) { return a > b ? a : b; }
static uint64_t earlier(uint64_t a, uint64_t b) { return a < b ? a : b; }

/* The earliest time at which node n has work. */
static uint64_t node_next(const struct sim_node *n)
{
    uint64_t at = n->turn_ns;

    if (n->c == NULL)
        return n->up_ns;
    if (n->disk_ns < at)
        at = n->disk_ns;
    if (n->work != NULL && n->work_ns < at)
        at = n->work_ns;
    if (n->store_ns < at)
        at = n->store_ns;
    if (n->scrub_ns < at)
        at = n->scrub_ns;
    at = earlier(at, earlier(n->pack_ns, n->fiber_ns));
    at = earlier(at, n->workers_ns);
    for (unsigned i = 1; i <= sim.nodes; i++) {
        const struct link *l = &sim.link[i][number_of(n)];

        if (l->head != NULL && !l->waits && l->head->due_ns < at)
            at = l->head->due_ns;
    }
    return later(at, n->stopped_ns);
}

static void node_work(struct sim_node *n)
{
    machine_enter(n);
    if (n->c == NULL) {
        machine_start(n);
        return;
    }
    if (n->work != NULL && n->work_ns <= sim.now_ns) {
        void (*work)(struct cluster *) = n->work;

        n->work = NULL;
        work(n->c);
        n->work_done(n->c, 0);
        return;
    }
    if (n->store_ns <= sim.now_ns) {
        app_work(n);
        return;
    }
    if (n->workers_ns <= sim.now_ns) {
        datagrams_turn(n);
        return;
    }
    if (n->scrub_ns <= sim.now_ns) {
        rot_scrub(n);
        return;
    }
    if (earlier(n->pack_ns, n->fiber_ns) <= sim.now_ns) {
        (n->pack_ns <= sim.now_ns ? packs_step : fibers_step)(n);
        return;
    }
    if (n->disk_ns <= sim.now_ns) {
        machine_disk(n);
        return;
    }
    for (unsigned i = 1; i <= sim.nodes; i++) {
        const struct link *l = &sim.link[i][number_of(n)];

        if (l->head != NULL && !l->waits && l->head->due_ns <= sim.now_ns) {
            deliver(i, number_of(n));
            return;
        }
    }
    machine_run(n);
}

void sim_step(void)
{
    struct sim_node *next = NULL;
    uint64_t at = sim.client_ns;

    if (!sim.healing && sim.chaos_ns < at)
        at = sim.chaos_ns;
    if (sim.operator.next_ns<at)
        at = sim.operator.next_ns;
    at = earlier(at, sim.failover_ns);
    for (unsigned i = 1; i <= sim.nodes; i++) {
        if (node_next(&sim.node[i]) < at) {
            next = &sim.node[i];
            at = node_next(next);
        }
    }
    sim.now_ns = later(at, sim.now_ns);
    if (next != NULL)
        node_work(next);
    else if (at == sim.client_ns)
        client_send();
    else if (at == sim.operator.next_ns)
        operator_ask();
    else if (at == sim.failover_ns)
        failover_ask();
    else
        chaos();
    twin_step();
    deposed_step();
    sick_step();
    spills_step();
    groups_step();
    loans_step();
}

/* --- a run ------------------------------------------------------------------------------------ */

static bool is_newer(const struct cluster *a, const struct cluster *b)
{
    uint64_t ea = history_configured(a), eb = history_configured(b);

    return ea != eb ? ea > eb : a->engine->configuration_index > b->engine->configuration_index;
}

/* The members in the newest configuration that any node has applied. */
int newest_members(struct member ret[CLUSTER_MEMBERS_MAX])
{
    const struct cluster *newest = sim.node[1].c;

    for (unsigned i = 2; i <= sim.nodes; i++) {
        const struct cluster *c = sim.node[i].c;

        if (newest == NULL || (c != NULL && is_newer(c, newest)))
            newest = c;
    }
    return newest != NULL ? operator_members(newest, ret) : 0;
}

static bool all_answered(void)
{
    for (unsigned i = 1; i <= sim.nodes; i++) {
        for (unsigned b = 0; b < BLOCKS; b++) {
            if (sim.node[i].sent[b].events != 0)
                return false;
        }
    }
    return true;
}

static bool together(void)
{
    uint8_t first[SHA256_BYTES] = { 0 }, other[SHA256_BYTES];
    struct member m[CLUSTER_MEMBERS_MAX];
    int n = newest_members(m);

    for (int i = 0; i < n; i++) {
        struct cluster *c = sim.node[m[i].node].c;

        if (c == NULL || c->repairing || c->repair->active || c->fenced ||
            c->state.term >> CLUSTER_EPOCH_SHIFT != sim.newest->epoch ||
            c->applied_index != log_last_index(c->log) ||
            c->applied_index != sim.newest->committed || c->engine->appended_n > 0 ||
            (sim.two && c->engine->region.index < sim.newest->committed))
            return false;
        log_digest(c->log, other);
        if (i == 0)
            memcpy(first, other, sizeof first);
        if (memcmp(first, other, sizeof first) != 0)
            violation("the chains of nodes %u and %u differ at %" PRIu64, m[0].node, m[i].node,
                      sim.newest->committed);
    }
    return n > 0;
}

/* The same content must make the same segments, even if other nodes led, or if records were fetched
 * or mended. One of the nodes may have removed more of them. */
static void check_segments(const struct sim_node *n, const struct sim_node *other)
{
    const struct segment_list *a = &n->c->log->segments, *b = &other->c->log->segments;
    size_t i = 0, j = 0;

    while (i < a->n && a->at[i].first <= other->base)
        i++;
    while (j < b->n && b->at[j].first <= n->base)
        j++;
    while (i < a->n && j < b->n && a->at[i].first == b->at[j].first &&
           a->at[i].epoch == b->at[j].epoch)
        i++, j++;
    if (i < a->n || j < b->n)
        violation("nodes %u and %u have %zu and %zu segments, and differ in numbers %zu and %zu",
                  number_of(n), number_of(other), a->n, b->n, i + 1, j + 1);
}

static void check_end(void)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    int n = newest_members(m);

    for (int i = 0; i < n; i++) {
        if (!sim.sizes_differ)
            check_segments(&sim.node[m[i].node], &sim.node[m[0].node]);
        archive_check(&sim.node[m[i].node], sim.newest,
                      sim.node[m[i].node].c->engine->begins.archived);
        proofs_check_end(&sim.node[m[i].node]);
        trails_check_end(&sim.node[m[i].node]);
        tables_check_end(&sim.node[m[i].node]);
        loans_check_end(&sim.node[m[i].node]);
        app_check_end(&sim.node[m[i].node], &sim.node[m[0].node]);
    }
    history_check_end();
    spills_check_end();
    if (sim.archives) {
        archive_check_end(&sim.node[m[draw((uint64_t)n)].node]);
        restore_check(m, n);
    }
}

static int remove_one(const char *path, const struct stat *s, int flag, struct FTW *f)
{
    (void)s, (void)flag, (void)f;
    return remove(path);
}

void remove_dir(const char *dir) { nftw(dir, remove_one, 8, FTW_DEPTH | FTW_PHYS); }

void remove_dirs(pid_t pid)
{
    char dir[64];

    for (unsigned i = 0; i <= NODES; i++) {
        snprintf(dir, sizeof dir, DIRS, (int)pid, i);
        remove_dir(dir);
        remove_dir(strcat(dir, DIR_OF_COPY));
    }
}

static void sim_open(uint64_t seed)
{
    sim.seed = sim.random = seed;
    remove_dirs(getpid()); /* of a process of that number that was killed */
    sim_random(NULL, sim.bootstrap.cluster_id, sizeof sim.bootstrap.cluster_id);
    kind_draw();
    bucket_begin();
    if (sim.twin_ns != 0)
        twin_open();
    for (unsigned i = 0; i <= NODES; i++) {
        if (i > 0 && i <= sim.founders)
            sim.bootstrap.member[sim.bootstrap.members++] = operator_member(i);
        snprintf(sim.node[i].dir, sizeof sim.node[i].dir, DIRS, (int)getpid(), i);
        machine_make(&sim.node[i]);
    }
    archive_open(sim.current);
    for (unsigned i = 1; i <= sim.nodes; i++)
        machine_start(&sim.node[i]);
    kind_schedule();
    readers_begin();
}

static void sim_close(void)
{
    backup_close();
    machine_enter(&sim.node[0]);
    sim.node[0].is_dying = true;
    archive_close(&sim.node[0]);
    test_disk_free(sim.node[0].disk);
    for (unsigned i = 1; i <= NODES; i++) {
        struct sim_node *n = &sim.node[i];

        for (unsigned j = 1; j <= NODES; j++)
            link_break(i, j);
        if (n->c != NULL) {
            test_disk_stall(n->disk, false);
            machine_end(n);
        }
        machine_free(n);
    }
    bucket_free();
    twin_end();
}

static void say_nodes(void)
{
    for (unsigned i = 1; i <= sim.nodes; i++) {
        const struct cluster *c = sim.node[i].c;

        if (c == NULL)
            continue;
        if (c->repairing || c->fenced) {
            trace("node %u, of epoch %" PRIu64 ", repairs its log, or is fenced: %s%s, copy %d", i,
                  c->state.term >> CLUSTER_EPOCH_SHIFT, c->repair->note, c->recovery->note,
                  c->recovery->copy);
            continue;
        }
        trace("node %u: state %d, term %" PRIx64 ", log to %" PRIu64 ", durable %" PRIu64
              ", committed %" PRIu64 ", applied %" PRIu64 ", in both regions %" PRIu64
              ", %u not applied, lead %d, %s, answers %d%s",
              i, c->raft.state, c->state.term, log_last_index(c->log), log_persisted_index(c->log),
              c->commit_index, c->applied_index, c->engine->region.index, c->engine->appended_n,
              c->lead, c->engine->arrived ? "blocks wait" : "no block waits",
              c->engine->answers != NULL, c->repair->active ? ", repairs" : "");
    }
}

/* Nodes that are no members any more get no messages. */
static bool all_mended(void)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    int n = newest_members(m);

    return sim.rotten == 0 || members_find(m, (unsigned)n, (uint16_t)sim.rotten) == NULL;
}

/* Finds the present leader. */
static bool all_give_receipts(void)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    int n = newest_members(m);
    uint64_t all = 0;

    for (unsigned i = 1; i <= sim.nodes; i++)
        all += sim.node[i].receipts;
    for (int i = 0; sim.settled && i < n; i++) {
        if (sim.node[m[i].node].receipts < 10)
            return false;
    }
    return n > 0 && all >= 50;
}

static bool all_reconciled(void)
{
    return !sim.fails_over || (failover_reconciled() && operator_satisfied());
}

static bool all_together(void) { return together() && all_answered() && all_mended(); }

/* Returns the first member with a job that has not caught up, or 0. */
static unsigned lagging(const char **ret_why, const char **ret_problem)
{
    static char holders[128];
    struct member m[CLUSTER_MEMBERS_MAX];

    for (int i = newest_members(m); i-- > 0;) {
        struct sim_node *n = &sim.node[m[i].node];

        *ret_problem = fibers_problem(n);
        *ret_why = archive_lag(n, ret_problem) ?: proofs_lag(n, ret_problem) ?: *ret_problem;
        *ret_why = *ret_why ?: tables_lag(n, ret_problem) ?: trails_lag(n) ?: retainer_lag(n);
        *ret_why = *ret_why ?: loans_lag(n);
        if (*ret_why == NULL &&
            log_holds_are_behind(n->consumers, sim.newest->committed + 1, holders, sizeof holders))
            *ret_why = holders;
        if (*ret_why != NULL)
            return m[i].node;
    }
    return 0;
}

static bool all_caught_up(void)
{
    const char *why, *problem;

    return all_together() && lagging(&why, &problem) == 0;
}

/* Runs until the condition holds, or for that many stretches of healing. It is checked once a
 * millisecond. */
static bool step_until(unsigned stretches, bool (*is_so)(void))
{
    const uint64_t until_ns = FAULTS_NS + stretches * HEAL_NS;
    uint64_t look_ns = sim.now_ns;

    while (sim.now_ns < until_ns) {
        if (sim.now_ns >= look_ns && is_so())
            return true;
        if (sim.now_ns >= look_ns)
            look_ns = sim.now_ns + NS_PER_MS;
        sim_step();
    }
    return is_so();
}

static void say_counts(void)
{
    trace("%u events, %" PRIu64 " duplicates, %" PRIu64 " conflicts, %" PRIu64
          " blocks withdrawn, %" PRIu64 " waits for room, %" PRIu64 " indexes rebuilt, %" PRIu64
          " steps of the stores, %" PRIu64 " entries with positions, the log began anew %" PRIu64
          " times, segments removed %" PRIu64 " times, %" PRIu64 " bases of others, %" PRIu64
          " events forgotten, %u stored again",
          sim.number, sim.duplicates, sim.conflicts, sim.withdrawn, sim.waits, sim.rebuilds,
          sim.store_works, sim.positions, sim.beginnings, sim.pruned, sim.adopted, sim.forgotten,
          sim.newest->formers);
    readers_say_counts();
    trace("%" PRIu64 " packs were made; archived entries were freed %" PRIu64 " times", sim.packed,
          sim.freed);
    trace("rules moved on %" PRIu64 " times, with %" PRIu64 " dead letters", sim.rule_moves,
          sim.letters);
    if (sim.mended > 0)
        reach(RARE_ROT_MENDED);
    if (sim.orphans > 0)
        reach(RARE_ORPHANS);
}

/* No fault is left, so a job must not even have a problem. */
static void await_jobs(void)
{
    const char *why, *problem;
    unsigned node;

    if (!all_together() || step_until((unsigned)(sim.now_ns / HEAL_NS) + 4, all_caught_up) ||
        !all_together() || (node = lagging(&why, &problem)) == 0)
        return;
    violation("node %u does not catch up, and lists %s problem: %s", node,
              problem != NULL ? "a" : "no", why);
}

static unsigned unaware; /* a member that lists no problem */

static bool all_are_fenced(void)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    const int members = newest_members(m);

    for (int i = 0; i < members; i++) {
        struct sim_node *n = &sim.node[unaware = m[i].node];

        if (n->c == NULL || archive_status(n)->problem[0] == '\0' ||
            bucket_gate(n->access->bucket) == BUCKET_OPEN ||
            (n->c->lead == LEAD_READY && !bucket_is_fenced(n->access->bucket)))
            return false;
    }
    return members > 0;
}

/* Runs until the faults end. Returns false if this side's run ends there (twin.c). */
static bool run_faults(void)
{
    enum twin_fate fate;

    while (sim.now_ns < FAULTS_NS && !twin_is_decided())
        sim_step();
    fate = twin_decide();
    if (fate != TWIN_LEAVES)
        heal();
    if (fate == TWIN_IS_FENCED) /* it must not need new entries to notice */
        sim.client_ns = UINT64_MAX;
    if (fate == TWIN_IS_FENCED && !step_until(2, all_are_fenced))
        violation("the bucket has another history, and node %u does not say so", unaware);
    if (fate == TWIN_IS_FENCED)
        reach(RARE_TWIN_FENCED);
    if (fate != TWIN_OWNS)
        sim_close();
    return fate == TWIN_OWNS;
}

void sim_run(uint64_t seed)
{
    bool quiet; /* members change although the log has no other new entries */
    unsigned stretches;

    sim_open(seed);
    quiet = chance(50);
    if (!run_faults())
        return;
    quiet = quiet && sim.lost == 0; /* otherwise, one of the members may never come back */
    sim.settled = quiet;
    if (quiet)
        sim.operator.next_ns = UINT64_MAX;
    if (!step_until(1, all_give_receipts)) {
        say_nodes();
        for (unsigned i = 1; i <= sim.nodes; i++)
            trace("node %u has given %" PRIu64 " receipts since", i, sim.node[i].receipts);
        violation("all is well again for %llu s, but there are too few receipts",
                  HEAL_NS / NS_PER_S);
    }
    trades_finish();
    if (quiet)
        sim.client_ns = UINT64_MAX;
    sim.settled = false;
    operator_end();
    if (!step_until(2, operator_satisfied)) {
        say_nodes();
        violation("the members are not as they were asked for");
    }
    sim.client_ns = UINT64_MAX;
    (void)step_until(3, all_reconciled); /* another epoch may have the members of before */
    sim.operator.next_ns = UINT64_MAX;
    (void)step_until(3, spills_are_drained);
    if (sim.has_groups)
        groups_finish();
    (void)step_until(sim.has_groups ? 6 : 3, all_together);
    await_jobs();
    stretches = (unsigned)later(4, sim.now_ns / HEAL_NS + 1);
    if (together() && !step_until(stretches, readers_finish))
        violation("a reader does not get to the end of the log");
    (void)step_until(stretches, all_together);
    await_jobs(); /* retention may have added an entry */
    say_nodes();
    if (!all_answered())
        violation("a block has no answer");
    if (!all_mended())
        violation("record %" PRIu64 " of node %u is not mended", sim.rot_index, sim.rotten);
    if (!together())
        violation("the members do not come together, of %" PRIu64 " entries",
                  sim.newest->committed);
    check_end();
    say_counts();
    sim_close();
    trace("%" PRIu64 " entries, %" PRIu64 " receipts, %" PRIu64 " refused, %" PRIu64
          " elections, %" PRIu64 " crashes, %" PRIu64 " messages, %" PRIu64 " of %" PRIu64
          " operations done, %" PRIu64 " blocks forwarded, %" PRIu64
          " of them again without an answer, %" PRIu64 " of %" PRIu64 " fetches, rot in %" PRIu64
          " places, mended in %" PRIu64 ", %" PRIu64 " old files, %" PRIu64 " disks full, %" PRIu64
          " failed, %" PRIu64 " lost, %" PRIu64 " disks lied, %" PRIu64 " of %" PRIu64
          " failovers, %" PRIu64 " nodes rejoined, %" PRIu64 " events set aside, %" PRIu64
          " of them were missing, %" PRIu64 " times one node became several",
          sim.newest->committed, sim.receipts, sim.refused, sim.elections, sim.crashes,
          sim.messages, sim.operator.done, sim.operator.asked, sim.forwarded, sim.resent,
          sim.fetched, sim.fetches, sim.rots, sim.mended, sim.restored, sim.fulls, sim.failures,
          sim.lost, sim.lied, sim.failed_over, sim.failovers, sim.rejoined, sim.orphans,
          sim.reconciled, sim.grown);
}
