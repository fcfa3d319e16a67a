/*
 * scrub.c - the job that looks for rot: one pass after the other over all segments but the last,
 * with every check that a start makes, at a bounded rate and the lowest priority, reading past the
 * page cache. Packed segments are read like the others, and then the rest of each pack and stub.
 *
 * A segment in which a reader has met damage is checked at once and at full speed, also in the
 * middle of a pass, and also if there are no passes.
 *
 * It checks a damaged segment twice, since the segment may just have been removed. Then it tells
 * the cluster thread, which repairs the segment (repair.c) or at least reports it.
 */
#include "cluster/repair/scrub.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/report.h"
#include "base/thread/step_back.h"
#include "cluster/disk/pack_check.h"
#include "cluster/disk/stub.h"
#include "cluster/disk/tiers.h"
#include "cluster/repair/repair.h"

#define SCRUB_BUSY_NS  (100 * NS_PER_MS) /* another one is being mended */
#define SCRUB_AGAIN_NS (1 * NS_PER_S)    /* what was asked for is not looked at more often */
#define SCRUB_RETRY_NS (600 * NS_PER_S)  /* the pause after a pass that could not read all */

struct scrub {
    struct cluster *c;
    struct disk *disk;
    uint64_t bytes_per_s, pause_ns, segment_bytes;
    uint64_t due_ns;    /* when what was read is paid for */
    uint64_t next;      /* the pass goes on with this record's segment; 0: with the packs */
    uint64_t pass_ns;   /* but not before then */
    uint64_t wanted_ns; /* c->scrub_wanted waits until then */
    uint64_t damaged;   /* the first record of the segment that was last told as damaged; 0: none */
    char trouble[JOB_TEXT_BYTES]; /* until a pass has been without one */
    bool has_trouble;             /* this pass */
};

static void look_at_wanted(struct scrub *s);

/* So many bytes were read. */
static bool pace(void *arg, uint64_t bytes)
{
    struct scrub *s = arg;
    uint64_t now;

    look_at_wanted(s);
    now = job_now_ns(&s->c->scrub_job);
    if (s->due_ns < now)
        s->due_ns = now;
    s->due_ns += (uint64_t)((double)bytes * (double)NS_PER_S / (double)s->bytes_per_s);
    return job_sleep_until(&s->c->scrub_job, s->due_ns);
}

struct found {
    struct cluster *c;
    const struct log_damage *damage;
    int result;
};

static void found_run(void *arg)
{
    struct found *f = arg;

    f->result = f->c->log != NULL ? repair_segment(f->c, f->damage) : -EAGAIN;
}

/* Returns -EBUSY when it has to be looked at again, as another one is being mended; or perhaps this
 * one. Returns 1 if a repair has begun that was not tried just before, and otherwise 0. */
static int tell(struct scrub *s, const struct log_damage *damage)
{
    const bool is_new = s->damaged != damage->first;
    struct found f = { s->c, damage, -EAGAIN };

    assert(damage->first > 0 && !damage->last);
    if (cluster_call(s->c, found_run, &f) == 0 && f.result == -EBUSY)
        return -EBUSY;
    s->damaged = damage->first;
    return f.result == 0 && is_new;
}

static void whole_run(void *arg)
{
    const struct scrub *s = arg;

    repair_found_whole(s->c, s->damaged);
}

/* Checks the segment of record *at, and sets *at to where to go on, or to 0 if there is no segment
 * behind it. Returns whether it has found damage. */
static bool look(struct scrub *s, uint64_t *at, bool (*paces)(void *arg, uint64_t bytes))
{
    struct job *j = &s->c->scrub_job;
    const uint64_t index = *at;
    struct log_damage damage;
    uint64_t next = 0;
    int e = log_check_segment(s->disk, index, s->segment_bytes, paces, s, &damage, &next);

    if (e == -EILSEQ)
        e = log_check_segment(s->disk, index, s->segment_bytes, paces, s, &damage, &next);
    const int told = e == -EILSEQ && damage.first > 0 ? tell(s, &damage) : 0;

    if (told == -EBUSY) {
        (void)job_sleep_until(j, job_now_ns(j) + SCRUB_BUSY_NS);
        return true;
    }
    if (e == 0 && index <= s->damaged && s->damaged < next && cluster_call(s->c, whole_run, s) == 0)
        s->damaged = 0;
    if (e < 0 && e != -ENOENT && e != -EILSEQ) {
        snprintf(s->trouble, sizeof s->trouble,
                 "the segment of record %" PRIu64 " cannot be looked at: %s", index,
                 tiers_strerror(e));
        s->has_trouble = true;
    }
    /* Missing records come one segment at a time. */
    *at = told == 1 && damage.missing ? damage.first : next;
    return e == -EILSEQ;
}

/* The archiver fetches a missing stub again, and the packer writes a pack anew. */
static void on_damaged(void *arg, const struct pack_name *name, const char *sentence)
{
    struct scrub *s = arg;

    report_warn("scrub", "damaged, and replaced as soon as possible: %s", sentence);
    if (name->stub)
        (void)stub_remove(s->disk, name);
    else
        cluster_want_pack(s->c, name->first);
}

/* Damage to a pack's end spoils all its segments, so this goes on until it finds a good one. */
static void look_at_wanted(struct scrub *s)
{
    struct job *j = &s->c->scrub_job;
    uint64_t index = job_now_ns(j) >= s->wanted_ns ? atomic_exchange(&s->c->scrub_wanted, 0) : 0;
    bool is_damaged = true;

    if (index == 0)
        return;
    step_back_on_disk(false); /* events or queries are refused until the repair */
    (void)pack_check_all(s->disk, &(struct pack_check){ on_damaged, NULL, s, index });
    while (is_damaged && index != 0 && !job_stops(j))
        is_damaged = look(s, &index, NULL);
    step_back_on_disk(true);
    s->wanted_ns = job_now_ns(j) + SCRUB_AGAIN_NS;
}

static void end_pass(struct scrub *s, struct job *j)
{
    const int e = pack_check_all(s->disk, &(struct pack_check){ on_damaged, pace, s, 0 });

    if (e < 0)
        snprintf(s->trouble, sizeof s->trouble, "the packs cannot be looked at: %s",
                 tiers_strerror(e));
    else if (!s->has_trouble)
        s->trouble[0] = '\0';
    s->has_trouble = false;
    s->next = 1;
    s->pass_ns =
        job_now_ns(j) + (s->trouble[0] != '\0' ? MIN(s->pause_ns, SCRUB_RETRY_NS) : s->pause_ns);
    atomic_fetch_add(&s->c->scrub_passes, 1);
}

/* One segment that cannot be read does not keep the others from being checked. */
static int step(void *arg, struct job *j)
{
    struct scrub *s = arg;

    if (s->bytes_per_s == 0) /* no pass would end an earlier trouble */
        s->trouble[0] = '\0';
    look_at_wanted(s);
    if (s->next == 0)
        end_pass(s, j);
    else if (job_now_ns(j) >= s->pass_ns)
        (void)look(s, &s->next, pace);
    if (s->trouble[0] != '\0')
        job_fail_in_part(j, s->trouble);
    job_due(j, s->c->scrub_wanted != 0 ? MIN(s->wanted_ns, s->pass_ns) : s->pass_ns);
    return 0;
}

static void on_reader_damage(void *arg, uint64_t index) { cluster_want_scrub(arg, index); }

static const struct job_kind scrub_job = {
    "scrub",
    "scrub",
    .priority = JOB_IDLE,
    .retry_ns_min = SCRUB_AGAIN_NS,
    .retry_ns_max = SCRUB_AGAIN_NS,
    .step = step,
};

int scrub_start(struct scrub **ret, struct cluster *c)
{
    struct scrub *s = calloc(1, sizeof *s);
    char dir[PATH_MAX];
    int n = snprintf(dir, sizeof dir, "%s/log", c->config.dir), e;

    if (s == NULL || n <= 0 || n >= (int)sizeof dir) {
        free(s);
        return s == NULL ? -ENOMEM : -ENAMETOOLONG;
    }
    s->c = c;
    s->next = 1;
    s->bytes_per_s = c->config.scrub_bytes_per_s;
    s->pass_ns = s->bytes_per_s > 0 ? 0 : UINT64_MAX;
    s->pause_ns = c->config.scrub_pause_ms * NS_PER_MS;
    s->segment_bytes = c->config.log.segment_bytes;
    e = disk_real_open_beside(&s->disk, dir);
    if (e == 0) {
        e = job_start(&c->scrub_job, &scrub_job, s);
        if (e < 0)
            s->disk->ops->fini(s->disk);
    }
    if (e < 0) {
        free(s);
        return e;
    }
    tiers_watch_damage(on_reader_damage, c);
    *ret = s;
    return 0;
}

void scrub_stop(struct scrub *s)
{
    if (s == NULL)
        return;
    assert(s->disk != NULL);
    tiers_watch_damage(NULL, NULL);
    job_stop(&s->c->scrub_job);
    s->disk->ops->fini(s->disk);
    free(s);
}
