/*
 * main.c - the simulator's command: runs each seed in a process of its own, and counts the runs
 * that have reached each rare path.
 *
 *   sim [-s FIRST] [-n SEEDS] [-j JOBS] [-1] [-w FEATURES] [-r] [-v]
 *
 *   -1  stops when a seed has failed
 *   -w  leaves out the seeds whose runs lack one of these: 0 (no jobs, which is quick),
 *       2 (regions), a (archive), b (backups), c (a cut of uploads), d (damage), e (failovers),
 *       f (requests that outlast a failover), g (one founder), i (Iceberg table), k (keys),
 *       l (a disk that lies), m (move), n (plan.c), o (deposed.c), p (proofs), r (the job retain),
 *       s (stubs lost in a move), t (trail), u (rules), w (second writer), x (prunes),
 *       z (segments of different sizes)
 *   -r  fails if no run has reached one of the rare paths. So that chance cannot cause that, it
 *       first goes on with up to three times as many seeds again
 *   -v  prints a trace
 *
 * The seeds from 5000000 to 5999999 are runs with trades (trades.h); the odd ones have failovers.
 * They have rare paths of their own, for which -r takes no further seeds.
 * The seeds from 6000000 to 6999999 are runs with withdrawals (withdrawals.h).
 * The seeds from 7000000 to 7999999 are runs with one lasting fault (sick.c). Do not use -r there.
 * The seeds from 8000000 to 8999999 are runs with spills (spills.h); the odd ones have failovers.
 * They have rare paths of their own, too.
 * The seeds from 9000000 to 9999999 are runs with a consumer group (groups.h), and its rare paths.
 * The seeds from 10000000 to 10999999 are runs with copied indexes (loans.h), and their rare paths.
 * The seeds from 11000000 to 11999999 are runs with copied packs (copies.h), and their rare paths.
 */
#include "tests/sim/copies.h"
#include "tests/sim/groups.h"
#include "tests/sim/loans.h"
#include "tests/sim/spills.h"
#include "tests/sim/trades.h"

#include <inttypes.h>
#include <limits.h>
#include <malloc.h>
#include <stdarg.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/report.h"

/* The paths are numbered in the order of the enums rare, trade_path, spill_path, group_path,
 * loan_path and copy_path. */
#define FIRST_SPILL_PATH ((unsigned)RARES + TRADE_PATHS)
#define FIRST_GROUP_PATH (FIRST_SPILL_PATH + SPILL_PATHS)
#define FIRST_LOAN_PATH  (FIRST_GROUP_PATH + GROUP_PATHS)
#define FIRST_COPY_PATH  (FIRST_LOAN_PATH + LOAN_PATHS)
#define PATHS            (FIRST_COPY_PATH + COPY_PATHS)

static _Atomic uint64_t *reached;              /* by so many runs; all processes share it */
static unsigned paths_from, paths_end = RARES; /* the paths that the chosen seeds should reach */

static void path_count(unsigned path)
{
    static bool is_counted[PATHS];

    reached[path] += !is_counted[path];
    is_counted[path] = true;
}

void reach(enum rare path) { path_count(path); }
void trades_reach(enum trade_path path) { path_count(RARES + (unsigned)path); }
void spills_reach(enum spill_path path) { path_count(FIRST_SPILL_PATH + (unsigned)path); }
void groups_reach(enum group_path path) { path_count(FIRST_GROUP_PATH + (unsigned)path); }
void loans_reach(enum loan_path path) { path_count(FIRST_LOAN_PATH + (unsigned)path); }
void copies_reach(enum copy_path path) { path_count(FIRST_COPY_PATH + (unsigned)path); }

static void choose_paths(uint64_t first)
{
    if (trades_are_in(first)) {
        paths_from = RARES;
        paths_end = FIRST_SPILL_PATH;
    } else if (spills_are_in(first)) {
        paths_from = FIRST_SPILL_PATH;
        paths_end = FIRST_GROUP_PATH;
    } else if (groups_are_in(first)) {
        paths_from = FIRST_GROUP_PATH;
        paths_end = FIRST_LOAN_PATH;
    } else if (loans_are_in(first)) {
        paths_from = FIRST_LOAN_PATH;
        paths_end = FIRST_COPY_PATH;
    } else if (copies_are_in(first)) {
        paths_from = FIRST_COPY_PATH;
        paths_end = PATHS;
    }
}

static bool has_missed(void)
{
    for (unsigned i = paths_from; i < paths_end; i++) {
        if (reached[i] == 0)
            return true;
    }
    return false;
}

static void say_reached(void)
{
#define RARE_TEXT(name, text) text,
    static const char *const text[] = { RARE_PATHS(RARE_TEXT) };
    static const char *const spill_text[] = { SPILL_RARE_PATHS(RARE_TEXT) };
    static const char *const group_text[] = { GROUP_RARE_PATHS(RARE_TEXT) };
    static const char *const loan_text[] = { LOAN_RARE_PATHS(RARE_TEXT) };
    static const char *const copy_text[] = { COPY_RARE_PATHS(RARE_TEXT) };
    static const char *const trade_text[] = {
        [PATH_DUPLICATE] = "a sender finds a trade's twin",
        [PATH_LEASE_REFUSED] = "a lease's fence is refused",
        [PATH_LIVE_REFUSED] = "a live fence is refused",
    };

    for (unsigned i = paths_from; i < paths_end; i++) {
        printf("%6" PRIu64 " runs: %s\n", (uint64_t)reached[i],
               i < RARES              ? text[i]
               : i < FIRST_SPILL_PATH ? trade_text[i - RARES]
               : i < FIRST_GROUP_PATH ? spill_text[i - FIRST_SPILL_PATH]
               : i < FIRST_LOAN_PATH  ? group_text[i - FIRST_GROUP_PATH]
               : i < FIRST_COPY_PATH  ? loan_text[i - FIRST_LOAN_PATH]
                                      : copy_text[i - FIRST_COPY_PATH]);
    }
}

/* The nodes' warnings and errors go to the trace. */
#define TRACED(name)                                                                               \
    __attribute__((format(printf, 2, 3))) void __wrap_##name(const char *event,                    \
                                                             const char *format, ...)              \
    {                                                                                              \
        char text[REPORT_LINE_BYTES];                                                              \
        va_list a;                                                                                 \
                                                                                                   \
        va_start(a, format);                                                                       \
        vsnprintf(text, sizeof text, format, a);                                                   \
        va_end(a);                                                                                 \
        trace("node %u reports %s: %s", number_of(sim.current), event, text);                      \
    }

WRAP(report_warn);
WRAP(report_error);
TRACED(report_warn)
TRACED(report_error)

#define JOBS_MAX 64u

static struct {
    pid_t pid; /* 0: none */
    uint64_t seed;
} job[JOBS_MAX];

/* Waits for the next run that ends. Returns its job. */
static unsigned wait_for_one(uint64_t *bad)
{
    int status = 0;
    pid_t pid = wait(&status);
    unsigned i = 0;

    while (job[i].pid != pid)
        i++;
    remove_dirs(pid);
    if (WIFSIGNALED(status)) /* it has not printed the reason itself */
        printf("seed %" PRIu64 " ended by signal %d\n", job[i].seed, WTERMSIG(status));
    *bad += status != 0;
    job[i].pid = 0;
    return i;
}

int main(int argc, char **argv)
{
    uint64_t first = (uint64_t)time(NULL) * 1000, seeds = 0, bad = 0, done = 0;
    unsigned jobs = 1, running = 0;
    bool until_bad = false, given = false, needs_all = false;
    int opt;

    while ((opt = getopt(argc, argv, "s:n:j:w:1rv")) != -1) {
        if (opt == 's')
            first = strtoull(optarg, NULL, 10), given = true;
        else if (opt == 'n')
            seeds = strtoull(optarg, NULL, 10);
        else if (opt == 'j' && atoi(optarg) > 0 && atoi(optarg) <= (int)JOBS_MAX)
            jobs = (unsigned)atoi(optarg);
        else if (opt == '1')
            until_bad = true;
        else if (opt == 'w')
            sim.wanted = optarg;
        else if (opt == 'r')
            needs_all = true;
        else if (opt == 'v')
            sim.verbose = true;
        else
            return 2;
    }
    /* Every start of a node needs large buffers, so free memory is kept and not given back. */
    mallopt(M_MMAP_THRESHOLD, 1 << 30);
    mallopt(M_TRIM_THRESHOLD, INT_MAX);
    report_init(REPORT_ERROR, REPORT_TEXT, 2); /* the trace says what happens */
    reached = mmap(NULL, PATHS * sizeof *reached, PROT_READ | PROT_WRITE,
                   MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (reached == MAP_FAILED)
        return 1;
    machine_make_blocks();
    fibers_open();
    if (seeds == 0)
        seeds = given ? 1 : 100;
    choose_paths(first);
    const bool may_go_on = needs_all && !trades_are_in(first);

    for (uint64_t seed = first;
         seed < first + seeds * (may_go_on && has_missed() ? 4 : 1) && !(until_bad && bad > 0);
         seed++) {
        unsigned at = running < jobs ? running++ : wait_for_one(&bad);

        fflush(stdout);
        job[at].seed = seed;
        job[at].pid = fork();
        if (job[at].pid == 0) {
            sim_run(seed);
            exit(0);
        }
        if (job[at].pid < 0)
            return 1;
        if (++done % 1000 == 0)
            printf("%" PRIu64 " seeds begun, %" PRIu64 " failed\n", done, bad);
    }
    for (; running > 0; running--)
        (void)wait_for_one(&bad);
    if (done > 1)
        say_reached();
    printf("%" PRIu64 " seeds from %" PRIu64 ", %" PRIu64 " failed%s\n", done, first, bad,
           needs_all && has_missed() ? ", and a rare path was never reached" : "");
    return bad > 0 || (needs_all && has_missed());
}
