/*
 * fibers.c - runs the jobs and helper threads of the nodes as coroutines, in the simulator's time.
 *
 * The linker leads the product's calls for clocks, threads, locks and waits here (WRAP). A fiber
 * gives way where a thread would block, and goes on when its time comes or it is woken. After a
 * crash, every wait ends at once and the disk and the bucket refuse all calls, so the fibers unwind
 * and leave no memory behind.
 */
#include "tests/sim/sim.h"

#include <errno.h>
#include <sodium.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <ucontext.h>

#include "base/job/pool.h"
#include "tests/lib/test_disk.h"

#define FIBERS_MAX  20u /* of a node */
#define STACK_BYTES (2u << 20)
#define GUARD_BYTES (64u << 10)
#define ROUNDS_MAX  100000u /* until a dead node's fiber has ended */

/* AddressSanitizer has to know the stacks. Without it, these are NULL. */
void __sanitizer_start_switch_fiber(void **, const void *, size_t) __attribute__((weak));
void __sanitizer_finish_switch_fiber(void *, const void **, size_t *) __attribute__((weak));
void __asan_unpoison_memory_region(const volatile void *, size_t) __attribute__((weak));

struct context {
    ucontext_t registers;
    const void *stack;
    size_t bytes;
};

static struct fiber {
    struct context context;
    bool is_used, has_ended;
    struct job *job; /* NULL: it stands for a thread */
    void (*run_job)(struct job *j);
    void *(*run_thread)(void *arg);
    void *arg;
    uint64_t due_ns;
    const void *channel; /* what it waits for; NULL: only the time */
    uint32_t bits;       /* of the runner's bell */
    struct call *call;   /* for the node */
} fibers[NODES + 1][FIBERS_MAX], *running;

static struct context scheduler;
static const void *awaited; /* by the scheduler itself, and then no fiber waits for a time */
static bool has_come;
static const char bell;

#define EACH_FIBER(f, n)                                                                           \
    for (struct fiber *f = fibers[number_of(n)]; f < fibers[number_of(n)] + FIBERS_MAX; f++)       \
        if (f->is_used && !f->has_ended)

static struct sim_node *node_of(const struct fiber *f)
{
    return &sim.node[((const char *)f - (const char *)fibers) / sizeof *fibers];
}

/* --- switching -------------------------------------------------------------------------------- */

static void arrive(void *kept)
{
    if (__sanitizer_finish_switch_fiber != NULL)
        __sanitizer_finish_switch_fiber(kept, running != NULL ? &scheduler.stack : NULL,
                                        running != NULL ? &scheduler.bytes : NULL);
}

/* AddressSanitizer warns of swapcontext(), and clears the whole stack's shadow at each call. */
__attribute__((noinline)) static void jump(struct context *from, const struct context *to)
{
    volatile bool is_back = false;

    getcontext(&from->registers);
    if (!is_back) {
        is_back = true;
        setcontext(&to->registers);
    }
}

static void change_to(struct context *from, const struct context *to, bool ends)
{
    void *kept = NULL;

    if (__sanitizer_start_switch_fiber != NULL)
        __sanitizer_start_switch_fiber(ends ? NULL : &kept, to->stack, to->bytes);
    jump(from, to);
    arrive(kept);
}

static void fiber_main(void)
{
    struct fiber *f = running;

    arrive(NULL);
    if (f->job != NULL)
        f->run_job(f->job);
    else
        (void)f->run_thread(f->arg);
    f->has_ended = true;
    running = NULL;
    change_to(&f->context, &scheduler, true);
}

static void resume(struct fiber *f)
{
    assert(running == NULL && f->call == NULL);
    machine_enter(node_of(f));
    running = f;
    change_to(&scheduler, &f->context, false);
    assert(running == NULL);
}

static void make_due(struct fiber *f, uint64_t at_ns)
{
    f->due_ns = at_ns;
    node_of(f)->fiber_ns = MIN(node_of(f)->fiber_ns, at_ns);
}

static struct fiber *fiber_new(void)
{
    struct fiber *f = fibers[number_of(sim.current)];

    while (f->is_used)
        if (++f == fibers[number_of(sim.current)] + FIBERS_MAX)
            violation("more jobs than the simulator holds");
    *f = (struct fiber){ .context = { .stack = f->context.stack, .bytes = STACK_BYTES },
                         .is_used = true };
    if (f->context.stack == NULL) {
        char *at = mmap(NULL, GUARD_BYTES + STACK_BYTES, PROT_NONE,
                        MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);

        if (at == MAP_FAILED || mprotect(at + GUARD_BYTES, STACK_BYTES, PROT_READ | PROT_WRITE) < 0)
            violation("no memory");
        f->context.stack = at + GUARD_BYTES;
    }
    /* The stack's last fiber has never returned from its outermost frames. */
    if (__asan_unpoison_memory_region != NULL)
        __asan_unpoison_memory_region((const char *)f->context.stack + STACK_BYTES - GUARD_BYTES,
                                      GUARD_BYTES);
    make_due(f, sim.now_ns + between(0, NS_PER_MS));
    return f;
}

__attribute__((noinline)) static void fiber_begin(struct fiber *f)
{
    ucontext_t *volatile registers = &f->context.registers;

    getcontext(registers);
    registers->uc_stack = (stack_t){ .ss_sp = (void *)f->context.stack, .ss_size = STACK_BYTES };
    makecontext(registers, fiber_main, 0);
}

static void fiber_wait(const void *channel, uint64_t until_ns)
{
    struct fiber *f = running;

    f->channel = channel;
    make_due(f, MAX(until_ns, sim.now_ns + NS_PER_US));
    running = NULL;
    change_to(&f->context, &scheduler, false);
    f->channel = NULL;
}

bool fiber_pause(uint64_t ns)
{
    if (running != NULL && awaited == NULL)
        fiber_wait(NULL, sim.now_ns + ns);
    return running == NULL || !node_of(running)->is_dying;
}

bool fiber_await(uint64_t until_ns)
{
    fiber_wait(sim.current, until_ns);
    return !sim.current->is_dying;
}

static void wake(struct sim_node *n, const void *channel, uint32_t bits)
{
    has_come |= channel == awaited;
    EACH_FIBER(f, n)
    {
        if (f->channel == channel && (channel != &bell || (f->bits & bits) != 0))
            make_due(f, MIN(f->due_ns, sim.now_ns + between(NS_PER_US, 200 * NS_PER_US)));
    }
}

void fibers_tell(struct sim_node *n) { wake(n, n, 0); }

static void fiber_join(struct fiber *f)
{
    struct sim_node *n = node_of(f);

    assert(n->is_dying || f->has_ended);
    for (unsigned round = 0; !f->has_ended; round++) {
        if (round == ROUNDS_MAX)
            violation("node %u: a job or thread does not end", number_of(n));
        EACH_FIBER(other, n) { resume(other); }
    }
    f->is_used = false;
}

void fibers_kill(struct sim_node *n)
{
    n->is_dying = true;
    cluster_interrupt(n->c);
    EACH_FIBER(f, n)
    {
        f->call = NULL;
        if (f->job != NULL)
            f->job->thread.stop = true;
    }
}

void fibers_step(struct sim_node *n)
{
    const bool had_failed = loss_has_failed(n);
    struct fiber *next = NULL;

    n->fiber_ns = UINT64_MAX;
    EACH_FIBER(f, n)
    {
        if (next == NULL && f->due_ns <= sim.now_ns)
            next = f;
        else
            make_due(f, f->due_ns);
    }
    if (next != NULL && next->call != NULL) {
        struct call *call = next->call;

        next->call = NULL;
        make_due(next, sim.now_ns + between(NS_PER_US, chance(2) ? 300 * NS_PER_MS : NS_PER_MS));
        call->fn(call->arg);
        call->done = true;
        if (packs_survives_call(n))
            machine_run(n);
    } else if (next != NULL) {
        resume(next);
        if (!had_failed && (loss_has_failed(n) || test_disk_is_off(n->disk))) {
            reach(RARE_JOB_DISK_FAILS);
            (void)packs_survives(n);
        }
    }
}

const char *fibers_problem(struct sim_node *n)
{
    static struct job_status s;

    EACH_FIBER(f, n)
    {
        if (f->job != NULL && (job_status(f->job, &s), s.state >= JOB_FAILS))
            return s.text;
    }
    return NULL;
}

struct job *fibers_job(struct sim_node *n, const char *name)
{
    for (struct fiber *f = fibers[number_of(n)]; f < fibers[number_of(n)] + FIBERS_MAX; f++) {
        if (f->is_used && f->job != NULL && strcmp(f->job->kind->name, name) == 0)
            return f->job;
    }
    violation("node %u has no job %s", number_of(n), name);
}

bool fiber_is_job(const char *name)
{
    return running != NULL && running->job != NULL && strcmp(running->job->kind->name, name) == 0;
}

/* --- the runner's driver ---------------------------------------------------------------------- */

static uint64_t drive_now_ns(const struct job *j)
{
    return machine_monotonic_ns(j->driver_data != NULL ? node_of(j->driver_data) : sim.current);
}

static uint64_t drive_unix_ns(const struct job *j)
{
    return machine_unix_ns(j->driver_data != NULL ? node_of(j->driver_data) : sim.current);
}

static uint32_t drive_random(const struct job *j) { return (uint32_t)draw(1ull << 32); }
static void drive_join(struct job *j) { fiber_join(j->driver_data); }

static int drive_start(struct job *j, void (*run)(struct job *j))
{
    struct fiber *f = j->driver_data = fiber_new();

    f->job = j;
    f->run_job = run;
    fiber_begin(f);
    return 0;
}

static void drive_wait(struct job *j, const _Atomic uint32_t *word, uint32_t seen, uint32_t bits,
                       uint64_t until_ns)
{
    running->bits = bits;
    if (*word == seen)
        fiber_wait(&bell, machine_true_ns(sim.current, until_ns));
}

static void drive_ring(const _Atomic uint32_t *word, uint32_t bits)
{
    wake(sim.current, &bell, bits);
}

/* All nodes share the runner, which rings only for the first of them. */
WRAP(jobs_tell);
void __wrap_jobs_tell(unsigned events)
{
    __real_jobs_tell(events);
    wake(sim.current, &bell, events);
}

/* A task takes no time, so this has its own numbers, and leaves the schedule as it is. */
static bool drive_runs_at_once(void)
{
    static uint64_t tasks;

    return (sim.seed + ++tasks) * 0x9e3779b97f4a7c15u >> 63;
}

void fibers_open(void)
{
    static const struct job_driver driver = { drive_now_ns, drive_unix_ns, drive_random,
                                              drive_start,  drive_join,    drive_wait,
                                              drive_ring };

    jobs_drive(&driver);
    pool_drive(2, drive_runs_at_once);
}

/* --- the cluster thread ----------------------------------------------------------------------- */

WRAP(cluster_call);
int __wrap_cluster_call(struct cluster *c, void (*fn)(void *arg), void *arg)
{
    struct call call = { .fn = fn, .arg = arg };

    if (running == NULL) {
        fn(arg);
        return 0;
    }
    if (!sim.current->is_dying) {
        running->call = &call;
        fiber_wait(NULL, sim.now_ns + between(0, chance(2) ? 300 * NS_PER_MS : NS_PER_MS));
    }
    return call.done ? 0 : -ESHUTDOWN;
}

WRAP(cluster_wait);
int __wrap_cluster_wait(struct cluster *c, uint64_t index, uint64_t timeout_ns)
{
    const uint64_t until_ns = sim.now_ns + timeout_ns;

    while (cluster_commit_index(c) < index && sim.now_ns < until_ns && fiber_await(until_ns)) {
    }
    return cluster_commit_index(c) >= index ? 0 : cluster_is_over(c) ? -ESHUTDOWN : -ETIMEDOUT;
}

/* --- the system ------------------------------------------------------------------------------- */

static uint64_t ns_of(const struct timespec *t)
{
    return (uint64_t)t->tv_sec * NS_PER_S + (uint64_t)t->tv_nsec;
}

WRAP(clock_gettime);
int __wrap_clock_gettime(clockid_t id, struct timespec *ret)
{
    *ret = clock_timespec(
        (id == CLOCK_REALTIME ? machine_unix_ns : machine_monotonic_ns)(sim.current));
    return 0;
}

WRAP(nanosleep);
int __wrap_nanosleep(const struct timespec *t, struct timespec *left)
{
    (void)fiber_pause(ns_of(t));
    return 0;
}

WRAP(randombytes_buf);
void __wrap_randombytes_buf(void *const ret, const size_t bytes) { sim_random(NULL, ret, bytes); }

WRAP(arc4random);
uint32_t __wrap_arc4random(void) { return (uint32_t)draw_aside(1ull << 32); }

WRAP(arc4random_buf);
void __wrap_arc4random_buf(void *ret, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++)
        ((uint8_t *)ret)[i] = (uint8_t)draw_aside(256);
}

WRAP(pthread_create);
int __wrap_pthread_create(pthread_t *ret, const pthread_attr_t *attributes, void *(*run)(void *arg),
                          void *arg)
{
    struct fiber *f = fiber_new();

    f->run_thread = run;
    f->arg = arg;
    fiber_begin(f);
    *ret = (pthread_t)f;
    return 0;
}

WRAP(pthread_join);
int __wrap_pthread_join(pthread_t id, void **ret)
{
    fiber_join((struct fiber *)id);
    return 0;
}

WRAP(pthread_setname_np);
int __wrap_pthread_setname_np(pthread_t id, const char *name) { return 0; }

WRAP(pthread_mutex_lock);
int __wrap_pthread_mutex_lock(pthread_mutex_t *lock)
{
    while (pthread_mutex_trylock(lock) != 0) {
        if (running == NULL)
            violation("node %u: a job blocks with a lock that others need", number_of(sim.current));
        fiber_wait(NULL, sim.now_ns + NS_PER_MS);
    }
    return 0;
}

/* Readers and backups are no fibers. While they wait, the node's threads work without delays. */
static int hurry(const void *condition)
{
    awaited = condition;
    has_come = false;
    EACH_FIBER(f, sim.current)
    {
        if (f->job == NULL && !has_come)
            resume(f);
    }
    awaited = NULL;
    return has_come ? 0 : ETIMEDOUT;
}

static int wait_for(pthread_cond_t *condition, pthread_mutex_t *lock, uint64_t until_ns)
{
    int e;

    pthread_mutex_unlock(lock);
    if (running != NULL)
        fiber_wait(condition, until_ns);
    e = running == NULL                                   ? hurry(condition)
        : sim.now_ns >= until_ns || sim.current->is_dying ? ETIMEDOUT
                                                          : 0;
    pthread_mutex_lock(lock);
    return e;
}

WRAP(pthread_cond_wait);
int __wrap_pthread_cond_wait(pthread_cond_t *condition, pthread_mutex_t *lock)
{
    return wait_for(condition, lock, UINT64_MAX);
}

WRAP(pthread_cond_clockwait);
int __wrap_pthread_cond_clockwait(pthread_cond_t *condition, pthread_mutex_t *lock, clockid_t id,
                                  const struct timespec *until)
{
    return wait_for(condition, lock, machine_true_ns(sim.current, ns_of(until)));
}

WRAP(pthread_cond_broadcast);
int __wrap_pthread_cond_broadcast(pthread_cond_t *condition)
{
    wake(sim.current, condition, 0);
    return 0;
}

WRAP(pthread_cond_signal);
int __wrap_pthread_cond_signal(pthread_cond_t *condition)
{
    return pthread_cond_broadcast(condition);
}
