/*
 * pipeline_memory.c - see pipeline_memory.h.
 */
#include "daemon/state/pipeline_memory.h"

#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/report.h"
#include "daemon/state/operate.h"
#include "doctor/arenas.h"
#include "doctor/memory.h"
#include "doctor/memory_plan.h"
#include "net/fault.h"
#include "query/market/latest_file.h"

#define PROBLEM_NS (60 * NS_PER_S) /* a refusal is listed for so long */

static_assert(BUDGET_USERS <= pb_arraysize(sluice_v1_MemoryStatus, users) &&
                  MEMORY_KEYS <= pb_arraysize(sluice_v1_MemoryStatus, lowered),
              "the status has room");

static struct memory_plan plan;
static int statm = -1; /* stays open, so that a node without free descriptors can measure */

/* The budget's current limit. Only the main thread writes these, so it reads without the lock. */
static pthread_mutex_t followed_lock = PTHREAD_MUTEX_INITIALIZER;
static struct memory_limit followed;
static bool is_below_plan;

/* The resident pages without those of files: proc_pid_statm(5). Returns 0 if they are unknown. */
static uint64_t measure(void)
{
    uint64_t resident, shared;
    char text[128] = "";

    if (statm < 0 || pread(statm, text, sizeof text - 1, 0) <= 0 ||
        sscanf(text, "%*s %" SCNu64 " %" SCNu64, &resident, &shared) != 2 || shared > resident)
        return 0;
    return (resident - shared) * (uint64_t)getpagesize();
}

/* Every sanitizer's runtime defines this function, with gcc and with clang. */
extern void __sanitizer_set_report_path(const char *path) __attribute__((weak));

void pipeline_memory_start(struct config *c)
{
    memory_limit_of(c, &followed);
    memory_plan(c, followed.bytes, &plan);
    if (__sanitizer_set_report_path == NULL) /* a sanitizer's own memory must not count */
        statm = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    plan.budget.measure = measure;
    budget_start(&plan.budget);
    arenas_limit(c, followed.bytes);
    for (const struct lowered_key *k = plan.lowered; k < plan.lowered + plan.lowered_n; k++)
        report_info("memory_fitted",
                    "%s is %" PRIu64 " in place of %" PRIu64 ", to fit into %" PRIu64 " MiB (%s)",
                    k->key, k->effective, k->configured, followed.bytes >> 20, followed.what);
}

void pipeline_memory_follow(const struct config *c)
{
    struct memory_limit now;

    memory_limit_of(c, &now);
    if (followed.has_cgroup && !now.has_cgroup)
        return; /* a lack of descriptors must not lift the limit */
    pthread_mutex_lock(&followed_lock);
    if (now.bytes != followed.bytes) {
        report_info("memory_limit",
                    "the memory limit has changed from %" PRIu64 " to %" PRIu64 " MiB (%s)",
                    followed.bytes >> 20, now.bytes >> 20, now.what);
        is_below_plan = !memory_plan_holds(&plan, c, now.bytes);
        budget_set_limit(now.bytes);
    }
    followed = now;
    pthread_mutex_unlock(&followed_lock);
}

/* The caller holds followed_lock. */
static void add_shortage(const struct budget_status *b, struct status_list *list)
{
    char note[STATUS_NOTE_BYTES];

    if (is_below_plan)
        snprintf(note, sizeof note,
                 "the memory limit has fallen to %" PRIu64 " MiB, but the node was sized for "
                 "%" PRIu64 " MiB: raise the limit, or restart the node so that it uses less",
                 b->limit_bytes >> 20, plan.budget.limit_bytes >> 20);
    else if (b->limit_bytes < plan.least_bytes)
        snprintf(note, sizeof note,
                 "%" PRIu64 " MiB of memory may be too little to index or archive a full segment: "
                 "give the node %" PRIu64 " MiB, or lower log.segment_bytes and archive.pack_bytes",
                 b->limit_bytes >> 20, memory_plan_advice(&plan) >> 20);
    else if (followed.exceeds_soft)
        snprintf(note, sizeof note,
                 "the node needs at least %" PRIu64 " MiB of memory, which is above its cgroup's "
                 "soft limit: raise or remove memory.soft_limit_in_bytes, and restart the node",
                 b->limit_bytes >> 20);
    else if (b->bytes == 0)
        snprintf(note, sizeof note,
                 "symbols, connections and caches leave jobs and readers none of the node's "
                 "%" PRIu64 " MiB of memory: raise its limit",
                 b->limit_bytes >> 20);
    else if (b->short_ns != 0 && clock_monotonic_ns() < b->short_ns + PROBLEM_NS)
        snprintf(note, sizeof note,
                 "readers or jobs were refused memory in the last minute: raise the node's limit "
                 "of %" PRIu64 " MiB, or run fewer queries at a time",
                 b->limit_bytes >> 20);
    else
        return;
    snprintf(note + strlen(note), sizeof note - strlen(note), " (the limit is %s)", followed.what);
    status_list_add_note(list, FAULT_KIND(MEMORY_SHORT), note);
}

void pipeline_memory_status(const struct pipeline *p, struct status_list *list)
{
    sluice_v1_MemoryStatus *m = &list->memory;
    struct budget_status b;

    budget_status(&b);
    if (b.limit_bytes == 0)
        return;
    *m = (sluice_v1_MemoryStatus){ .limit_bytes = b.limit_bytes,
                                   .used_bytes = b.used_bytes,
                                   .budget_bytes = b.bytes,
                                   .tight = budget_is_tight(),
                                   .users_count = BUDGET_USERS,
                                   .lowered_count = (pb_size_t)plan.lowered_n };
    for (enum budget_user u = 0; u < BUDGET_USERS; u++) {
        m->users[u] = (sluice_v1_MemoryUser){ .reserved_bytes = b.use[u].bytes,
                                              .tasks = b.use[u].tasks,
                                              .waiting = b.use[u].waiting,
                                              .refusals = b.use[u].refusals };
        snprintf(m->users[u].name, sizeof m->users[u].name, "%s", budget_user_name(u));
    }
    for (unsigned i = 0; i < plan.lowered_n; i++) {
        m->lowered[i].configured = plan.lowered[i].configured;
        m->lowered[i].effective = plan.lowered[i].effective;
        snprintf(m->lowered[i].key, sizeof m->lowered[i].key, "%s", plan.lowered[i].key);
    }
    pthread_mutex_lock(&followed_lock);
    add_shortage(&b, list);
    pthread_mutex_unlock(&followed_lock);
    if (p->latest_has_given_up)
        status_list_add_note(list, FAULT_KIND(LATEST_UNSAVED), LATEST_GIVEN_UP);
}
