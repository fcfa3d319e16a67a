/*
 * retainer.c - in some runs, each node has the daemon's job `retain`, on as much of a struct
 * pipeline as that job reads.
 *
 * A run is much shorter than a day, and its log much smaller than the lowest retention.bytes. So
 * the plan is told that segments which end before a cutoff are KEPT_DAYS older, and gets a part of
 * that limit. The cutoff follows the log's time at a distance, until the faults end. Checked:
 *
 *   - age removes no entry from the cutoff on, and none that a consumer of the leader has held
 *     all along
 *   - after the faults, the leader has removed all packed segments before the cutoff
 */
#include "tests/sim/sim.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "cluster/write/log_private.h"
#include "daemon/state/operate.h"

/* A lone survivor with a wrong clock may let events expire one day early (retention.md). With
 * two days, no event may expire in a run, and all checks rely on that. */
#define KEPT_DAYS 2

#define BYTES_SCALE 24u /* of retention.bytes */

static struct pipeline *pipelines[NODES + 1];
static struct policy_version policy;
static uint64_t cutoff_ns;
static uint64_t held[NODES + 1]; /* when the node made its last plan */

void retainer_open(struct sim_node *n)
{
    static struct consumers alone[NODES + 1];
    struct pipeline *p = NULL;

    if (sim.retains != RETAINS_NOT && (p = ALLOC_ALIGNED(struct pipeline)) == NULL)
        violation("no memory");
    pipelines[number_of(n)] = p;
    n->consumers = p != NULL ? &p->consumers : &alone[number_of(n)];
    memset(n->consumers, 0, sizeof *n->consumers);
}

void retainer_start(struct sim_node *n)
{
    struct pipeline *p = pipelines[number_of(n)];

    if (p == NULL)
        return;
    snprintf(p->log_dir, sizeof p->log_dir, "%s", n->log_dir);
    p->config = &n->config;
    p->store = n->store;
    p->cluster = n->c;
    p->access = n->access;
    p->archiver = n->archiver;
    p->tree = n->tree;
    p->tree_setting = sim.signs ? SETTINGS_PACKS_ON : SETTINGS_PACKS_OFF;
    p->policy = &policy;
    if (parts_open(&p->parts, p->log_dir, true) < 0 || pipeline_retention_start(p) < 0)
        violation("node %u cannot start its retention", number_of(n));
}

void retainer_stop(struct sim_node *n)
{
    struct pipeline *p = pipelines[number_of(n)];

    if (p == NULL)
        return;
    job_stop(&p->retain);
    parts_close(p->parts);
}

void retainer_close(struct sim_node *n)
{
    free(pipelines[number_of(n)]);
    pipelines[number_of(n)] = NULL;
    n->consumers = NULL;
}

/* As `sluice log prune` does. Otherwise the job makes a plan once a minute. */
static void ask_for_plan(struct sim_node *n)
{
    struct pipeline *p = pipelines[number_of(n)];

    machine_enter(n);
    p->retain_ns = 0;
    job_wake(&p->retain);
}

void retainer_send(struct sim_node *leader)
{
    const struct settings *s = store_settings(leader->store);
    const uint64_t time_ns = sim.newest->entry[sim.newest->committed].time_ns;

    if (sim.retains == RETAINS_BY_AGE && s->retention_days != KEPT_DAYS)
        client_set(leader, "retention.days", KEPT_DAYS);
    if (sim.retains == RETAINS_BY_SIZE && s->retention_bytes == 0)
        client_set(leader, "retention.bytes", 64u << 20);
    if (!sim.healing && time_ns > sim.kept_ns)
        cutoff_ns = MAX(cutoff_ns, time_ns - sim.kept_ns);
    ask_for_plan(leader);
}

/* --- the plan's facts ------------------------------------------------------------------------- */

static int aged_segment(void *arg, size_t i, struct plan_segment *ret)
{
    const struct plan_facts *f = arg;
    const int e = f->segment(f->arg, i, ret);

    if (e == 1 && !ret->unknown && ret->last_ns < cutoff_ns) {
        ret->first_ns -= KEPT_DAYS * EXPIRY_DAY_NS + PLAN_CLOCK_STEP_NS;
        ret->last_ns -= KEPT_DAYS * EXPIRY_DAY_NS + PLAN_CLOCK_STEP_NS;
    }
    return e;
}

WRAP(plan_make);
int __wrap_plan_make(struct plan *ret, const struct plan_facts *facts)
{
    struct plan_facts real = *facts, f = *facts;
    struct settings s = *facts->settings;
    char names[RETENTION_NAMES_BYTES];
    int e;

    held[number_of(sim.current)] =
        MAX(f.hold, log_holds_allow(sim.current->consumers, UINT64_MAX, names, sizeof names));
    s.retention_bytes /= BYTES_SCALE;
    f.settings = &s;
    f.segment = aged_segment;
    f.arg = &real;
    e = __real_plan_make(ret, &f);
    if (e == 0 && sim.current->led)
        trace("node %u plans to move the beginning from %" PRIu64 " to %" PRIu64
              ", and may to %" PRIu64,
              number_of(sim.current), f.first, ret->first, ret->unheld_first);
    return e;
}

/* --- checks ----------------------------------------------------------------------------------- */

void retainer_check(struct sim_node *n, uint64_t epoch, const sluice_v1_Begins *b)
{
    const struct history *h = sim.history[epoch];

    if (b->index == 0 || h == NULL)
        return;
    if (sim.retains == RETAINS_BY_SIZE && sim.archives)
        violation("node %u removes archived events for the size of its disk", number_of(n));
    if (sim.retains == RETAINS_BY_AGE && h->entry[b->index - 1].time_ns >= cutoff_ns)
        violation("node %u removes entry %" PRIu64 " before its time", number_of(n), b->index - 1);
    if (sim.retains == RETAINS_BY_AGE && b->index > held[number_of(n)] && !loss_may_be_full())
        violation("node %u removes the entries before %" PRIu64 " for their age, and a consumer "
                  "needs entry %" PRIu64,
                  number_of(n), (uint64_t)b->index, held[number_of(n)]);
    reach(sim.retains == RETAINS_BY_AGE ? RARE_RETAINED_BY_AGE : RARE_RETAINED_BY_SIZE);
}

/* The first entry that its age does not remove. A plain segment has no index here, so it stays. */
static uint64_t first_young(struct sim_node *n)
{
    const struct segment_list *l = &n->c->log->segments;
    const uint64_t letters = rules_oldest_letter(store_rules(n->store)) ?: UINT64_MAX;
    size_t i = 0;

    while (i + 1 < l->n && l->at[i].tier == SEGMENT_PACKED && l->at[i + 1].first <= letters &&
           sim.newest->entry[l->at[i + 1].first - 1].time_ns < cutoff_ns)
        i++;
    return i > 0 ? l->at[i].first : 0;
}

const char *retainer_lag(struct sim_node *n)
{
    const struct pipeline *p = pipelines[number_of(n)];

    if (p == NULL || !n->led)
        return NULL;
    if (p->retain_ns > machine_monotonic_ns(n) &&
        p->retain_ns < machine_monotonic_ns(n) + (RETENTION_S - 2) * NS_PER_S)
        ask_for_plan(n);
    if (p->retention_waits_for[0] != '\0')
        return "retention waits";
    return store_settings(n->store)->retention_days == KEPT_DAYS &&
                   first_young(n) > MAX(n->c->engine->begins.index, 1)
               ? "retention keeps entries that are too old"
               : NULL;
}
