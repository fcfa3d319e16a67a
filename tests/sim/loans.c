/*
 * loans.c - gives each node the daemon's job `index`, and stands for the connections and the pool
 * of threads between the two sides of cluster/node/file_loan.c.
 *
 * During the faults, a maker may answer like an older release, read slowly, lend a wrong file, or
 * replace its file during a copy. In half of the runs, a time comes from which on the makers lend
 * nothing, or the disk of one of them hangs. That does not heal.
 *
 * Checked: a node asks for one segment's index for 3 s at most.
 */
#include "tests/sim/copies.h"
#include "tests/sim/loans.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/file.h"
#include "cluster/node/file_loan.h"
#include "query/index/index_loan.h"
#include "query/index/indexer.h"

#define WAIT_NS_MAX (3 * NS_PER_S + 100 * NS_PER_MS) /* with the drift of clocks */

/* A node's attempt to copy one index. */
struct attempt {
    const struct sealed_segment *segment;
    uint64_t origin;
    int (*save)(void *arg, const struct index *copy);
    void *arg;
    struct file_loan *loan; /* once it asks for pieces */
    uint64_t asked_ns;      /* first; 0: not yet */
    bool meets_old_release;
    uint64_t read_ns; /* that the lender needs for a request, at most */
    enum wrong_file wrong;
    uint64_t wrong_from; /* the offset from which on the lender has the wrong file */
    bool is_forged;
};

/* A request at its lender. */
struct read {
    void (*work)(void *arg), (*done)(void *arg); /* NULL: the slot is free */
    void *arg;
    uint64_t due_ns;
    unsigned borrower;
    sluice_v1_FileRequest request;
};

static struct {
    struct indexer *indexer;
    struct attempt attempt;
    struct read read[PEER_WORKS_MAX];
} nodes[NODES + 1];

static struct read arriving; /* from file_loan_answer() to peers_work() */
static unsigned fault_percent;
static uint64_t idle_makers_ns = UINT64_MAX, hung_disk_ns = UINT64_MAX; /* from then on */
static unsigned hung_node;

void loans_draw(void)
{
    sim.two = sim.seed % 2 == 1;
    sim.grows &= !sim.two;
    sim.packs &= chance(60);
    sim.archives = sim.signs = sim.has_trail = sim.has_rules = sim.backs_up = false;
    sim.retains = RETAINS_NOT;
    fault_percent = (unsigned)between(10, 60);
    if (sim.seed % 8 < 2)
        idle_makers_ns = between(CHAOS_NS / 2, CHAOS_NS);
    else if (sim.seed % 8 < 4)
        hung_disk_ns = between(CHAOS_NS / 2, CHAOS_NS);
    hung_node = (unsigned)between(1, 2);
}

void loans_start(struct sim_node *n)
{
    if (!loans_are_in(sim.seed))
        return;
    if (chance(25))
        loan_files_lose(n);
    if (indexer_start(&nodes[number_of(n)].indexer, n->log_dir, n->c) < 0)
        violation("node %u does not start its job `index`", number_of(n));
}

static void end_read(struct read *r)
{
    r->work = NULL;
    r->done(r->arg);
}

void loans_stop(struct sim_node *n)
{
    const unsigned i = number_of(n);

    indexer_stop(nodes[i].indexer);
    nodes[i].indexer = NULL;
    for (struct read *r = nodes[i].read; r < nodes[i].read + PEER_WORKS_MAX; r++) {
        if (r->work != NULL)
            end_read(r);
    }
}

/* --- the lender ------------------------------------------------------------------------------- */

WRAP(file_loan_answer);
void __wrap_file_loan_answer(const struct node_caller *to, const sluice_v1_FileRequest *request)
{
    if (nodes[to->remote.node].attempt.meets_old_release || copies_meet_old_release()) {
        loans_reach(LOAN_PATH_OLD_RELEASE);
        node_do(to, &(sluice_v1_NodeRequest){ 0 }); /* it has skipped the unknown field */
        return;
    }
    arriving = (struct read){ .borrower = to->remote.node, .request = *request };
    __real_file_loan_answer(to, request);
}

WRAP(peers_work);
int __wrap_peers_work(struct peers *p, void (*work)(void *arg), void (*done)(void *arg), void *arg)
{
    const unsigned i = number_of(sim.current);
    const bool hangs = i == hung_node && sim.now_ns >= hung_disk_ns;

    for (struct read *r = nodes[i].read; r < nodes[i].read + PEER_WORKS_MAX; r++) {
        if (r->work != NULL)
            continue;
        *r = arriving;
        r->work = work;
        r->done = done;
        r->arg = arg;
        r->due_ns =
            hangs ? UINT64_MAX
                  : sim.now_ns + between(0, nodes[r->borrower].attempt.read_ns ?: copies_read_ns());
        return 0;
    }
    return -EBUSY;
}

/* The wrong file has the index's name only during the read, so the lender's own job is not misled.
 * A file keeps its stamp when it is renamed. */
static void run_read(struct sim_node *n, const struct read *r)
{
    struct attempt *a = &nodes[r->borrower].attempt;
    const int dir = loan_files_dir(n);
    char name[SEALED_NAME_BYTES], forged[32];
    bool is_hidden;

    if (a->wrong == FILE_RIGHT || r->request.offset < a->wrong_from) {
        r->work(r->arg);
        return;
    }
    sealed_index_name(r->request.epoch, r->request.first, name);
    snprintf(forged, sizeof forged, "forged-for-%u", r->borrower);
    if (a->wrong != FILE_MISSING && !a->is_forged)
        a->is_forged = loan_files_forge(dir, name, forged, a->wrong);
    if (a->is_forged && a->wrong_from > 0)
        loans_reach(LOAN_PATH_REPLACED);
    is_hidden = file_rename(dir, name, "hidden") == 0;
    if (a->is_forged)
        (void)file_rename(dir, forged, name);
    r->work(r->arg);
    (void)file_rename(dir, name, forged);
    if (is_hidden && file_rename(dir, "hidden", name) < 0)
        violation("node %u does not get its index back", number_of(n));
}

void loans_step(void)
{
    struct sim_node *before = sim.current;

    for (unsigned i = 1; (loans_are_in(sim.seed) || copies_are_in(sim.seed)) && i <= sim.nodes;
         i++) {
        for (struct read *r = nodes[i].read; r < nodes[i].read + PEER_WORKS_MAX; r++) {
            if (r->work == NULL || sim.now_ns < MAX(r->due_ns, sim.node[i].stopped_ns))
                continue;
            machine_enter(&sim.node[i]);
            run_read(&sim.node[i], r);
            end_read(r);
            machine_enter(before);
        }
    }
}

/* --- the borrower ----------------------------------------------------------------------------- */

static struct attempt *own_attempt(void) { return &nodes[number_of(sim.current)].attempt; }

WRAP(file_loan_next);
int __wrap_file_loan_next(struct file_loan *l, void *piece)
{
    struct attempt *a = own_attempt();
    int e;

    if (fiber_is_job("copy"))
        return copies_got_piece(l, piece, __real_file_loan_next(l, piece));
    a->loan = l;
    l->piece_bytes = (uint32_t)between(1, 8 * INDEX_PAGE_BYTES); /* an index has few pages here */
    e = __real_file_loan_next(l, piece);
    if (e == 0 && a->is_forged)
        loans_reach(LOAN_PATH_WRONG_FILE);
    return e;
}

WRAP(node_ask_begin);
int __wrap_node_ask_begin(struct cluster *c, uint16_t node, const sluice_v1_NodeRequest *request,
                          uint64_t timeout_ns, ask_take take, void *arg, struct ask **ret)
{
    struct attempt *a = own_attempt();

    if (!fiber_is_job("copy")) {
        a->asked_ns = a->asked_ns ?: sim.now_ns;
        if (a->loan == NULL && sim.now_ns > a->asked_ns + WAIT_NS_MAX)
            violation("I3: node %u waits too long for the index of %" PRIu64 " from node %u",
                      number_of(sim.current), a->segment->first, node);
    }
    return calls_ask_begin(&sim.node[node], request, timeout_ns, take, arg, ret);
}

static void draw_fault(struct attempt *a)
{
    const uint64_t what = draw(100);

    if (what < 10) {
        a->meets_old_release = true;
    } else if (what < 25) {
        a->read_ns = between(100 * NS_PER_MS, 2500 * NS_PER_MS);
        a->wrong = chance(30) ? FILE_MISSING : FILE_RIGHT;
    } else if (what < 45) {
        a->wrong = FILE_OF_LATER_SCORES;
        a->wrong_from = between(1, 4 * INDEX_PAGE_BYTES);
    } else if (what < 95) {
        a->wrong = (enum wrong_file)between(FILE_MISSING, WRONG_FILES - 1);
    } else {
        jobs_hurry("index");
    }
}

static int save_checked(void *arg, const struct index *copy)
{
    const struct attempt *a = arg;
    int e;

    loan_checks_copy(sim.current, a->segment, a->origin, copy);
    e = a->save(a->arg, copy);
    if (e == 0)
        loan_checks_saved(sim.current, copy);
    return e;
}

WRAP(index_loan_take);
int __wrap_index_loan_take(struct index_loan *l, const struct sealed_segment *s, uint64_t origin,
                           int (*save)(void *arg, const struct index *copy), void *arg)
{
    struct attempt *a = own_attempt();
    int e;

    *a = (struct attempt){ s, origin, save, arg, .read_ns = NS_PER_MS };
    if (sim.now_ns >= idle_makers_ns)
        a->wrong = FILE_MISSING;
    else if (!sim.healing && chance(fault_percent))
        draw_fault(a);
    /* A run is shorter than the minute for which a maker is left alone. */
    if (!sim.healing && chance(70))
        l->retry_ns = 0;
    e = __real_index_loan_take(l, s, origin, save_checked, a);
    if (a->asked_ns != 0)
        trace("node %u has asked for the index of %" PRIu64 " to %" PRIu64 ": %s (file %d)",
              number_of(sim.current), s->first, s->next - 1, e == 0 ? "copied" : "no copy",
              a->wrong);
    if (a->asked_ns != 0 && a->loan == NULL && sim.now_ns >= a->asked_ns + 3 * NS_PER_S)
        loans_reach(LOAN_PATH_GIVEN_UP);
    return e;
}
