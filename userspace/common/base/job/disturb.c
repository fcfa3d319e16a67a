/*
 * disturb.c - see disturb.h.
 */
#include "base/job/disturb.h"

#include <fcntl.h>
#include <string.h>
#include <sys/file.h>

#include "base/file.h"
#include "base/job/job.h"
#include "base/report.h"

#define LOOK_NS      (10 * NS_PER_MS) /* between two looks of a held job */
#define DELAY_MS_MAX 3600000u
#define NAME_BYTES   16u
#define EXTRA_JOBS   40u

static int folder = -1;
static bool has_seed;
static uint64_t seed;

/* Each job has a thread of its own. */
static thread_local int step_lock = -1;
static thread_local uint64_t draws;

/* Folds a number into a hash, with the output function of SplitMix64. */
static uint64_t mix(uint64_t hash, uint64_t n)
{
    uint64_t z = hash + (n + 1) * 0x9e3779b97f4a7c15u;

    z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9u;
    z = (z ^ z >> 27) * 0x94d049bb133111ebu;
    return z ^ z >> 31;
}

static uint64_t mix_text(uint64_t hash, const char *text)
{
    for (; *text != '\0'; text++)
        hash = mix(hash, (uint8_t)*text);
    return hash;
}

/* Of 100 steps, 60 are not delayed, 28 by up to 20 ms, 9 by up to 0.2 s, and 3 by up to 1.2 s. */
static uint64_t random_delay_ns(const struct job *j)
{
    const uint64_t n = mix(mix_text(seed, j->kind->name), draws++), share = n % 100;
    const uint64_t ms_max = share < 60 ? 0 : share < 88 ? 20 : share < 97 ? 200 : 1200;

    return n / 100 % (ms_max * NS_PER_MS + 1);
}

static const char *file_of(const struct job *j, const char *ending, char name[NAME_BYTES])
{
    snprintf(name, NAME_BYTES, "%s.%s", j->kind->name, ending);
    return name;
}

static uint64_t asked_delay_ns(const struct job *j)
{
    char name[NAME_BYTES], text[16] = "";
    uint64_t ms;

    if (file_load(folder, file_of(j, "delay", name), text, sizeof text - 1) <= 0)
        return 0;
    ms = strtoull(text, NULL, 10);
    return (ms < DELAY_MS_MAX ? ms : DELAY_MS_MAX) * NS_PER_MS;
}

static void end_step(struct job *j)
{
    if (step_lock >= 0)
        close(step_lock);
    step_lock = -1;
}

/* Takes the lock for a step. Returns NULL, or why the job may not begin one. */
static const char *lock_step(struct job *j)
{
    char name[NAME_BYTES];

    assert(step_lock < 0);
    step_lock = openat(folder, file_of(j, "step", name), O_RDONLY | O_CREAT | O_CLOEXEC, 0644);
    if (step_lock < 0)
        return "it cannot open its file in SLUICE_JOB_HOLDS";
    if (flock(step_lock, LOCK_SH | LOCK_NB) == 0 && !file_exists(folder, file_of(j, "hold", name)))
        return NULL;
    end_step(j);
    return "a test holds it";
}

static void begin_step(struct job *j)
{
    const uint64_t delay_ns =
        (has_seed ? random_delay_ns(j) : 0) + (folder >= 0 ? asked_delay_ns(j) : 0);

    if (delay_ns > 0)
        (void)job_sleep_until(j, job_now_ns(j) + delay_ns);
    while (folder >= 0 && !job_stops(j)) {
        j->kept_back = lock_step(j);
        if (j->kept_back == NULL)
            return;
        (void)job_sleep_until(j, job_now_ns(j) + LOOK_NS);
    }
}

bool disturb_feigns_burst(void) { return folder >= 0 && file_exists(folder, "burst.feign"); }

struct extra_job {
    struct job job;
    struct job_kind kind;
    char name[NAME_BYTES];
    int result; /* of every step */
};

static int extra_step(void *arg, struct job *j) { return ((struct extra_job *)arg)->result; }

/* The extra jobs run until the process ends. */
static int start_extra_jobs(void)
{
    static struct extra_job extra[EXTRA_JOBS];
    int e = 0;

    extra[EXTRA_JOBS - 1].result = -EIO;
    for (unsigned i = 0; e == 0 && i < EXTRA_JOBS; i++) {
        struct extra_job *x = &extra[i];

        snprintf(x->name, sizeof x->name, "extra%u", i + 1);
        x->kind = (struct job_kind){ .name = x->name,
                                     .report = "jobs_disturbed",
                                     .retry_ns_min = LOOK_NS,
                                     .retry_ns_max = 60 * NS_PER_S,
                                     .step = extra_step };
        e = job_start(&x->job, &x->kind, x);
    }
    return e;
}

int disturb_init(uint32_t node)
{
    static const struct job_gate gate = { begin_step, end_step };
    const char *delays = secure_getenv("SLUICE_JOB_DELAYS") ?: "";
    const char *holds = secure_getenv("SLUICE_JOB_HOLDS") ?: "";

    if (holds[0] != '\0') {
        folder = open(holds, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (folder < 0)
            return -errno;
        report_info("jobs_disturbed",
                    "for tests: files in %s hold and delay the jobs (SLUICE_JOB_HOLDS)", holds);
    }
    if (delays[0] != '\0') {
        has_seed = true;
        seed = mix(mix_text(0, delays), node);
        report_info("jobs_disturbed",
                    "for tests: the jobs are delayed at random (SLUICE_JOB_DELAYS=%s)", delays);
    }
    if (folder >= 0 || has_seed)
        jobs_set_gate(&gate);
    return folder >= 0 && file_exists(folder, "jobs.extra") ? start_extra_jobs() : 0;
}
