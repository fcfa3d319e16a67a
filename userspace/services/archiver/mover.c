/*
 * mover.c - the job that brings a bucket's holdings along, after a restore or a change of
 * archive.url. The archiver uploads the log's packs anew, and this copies all the rest.
 *
 * Each node goes through the places that it remembers, and forgets one only after a whole round
 * has found nothing missing. Objects are only created, so nodes do not disturb each other. The old
 * bucket is only read.
 */
#include <string.h>

#include "archiver/archiver_private.h"
#include "archiver/holdings/places.h"
#include "base/report.h"
#include "cluster/disk/stub.h"

#define PAGE 1000

struct mover {
    struct archiver *a;
    struct places places;
    struct bucket_call call;

    /* The round. */
    char url[CONFIG_BUCKET_TEXT_BYTES]; /* "": none is on */
    struct holdings from;
    struct holding_point point;
    const struct holding *kind;
    char after[BUCKET_NAME_BYTES];
    char failure[BUCKET_WHY_BYTES]; /* of its first object that could not be copied */
    bool is_ours;
    struct bucket_object old[PAGE], new[PAGE];
};

static bool is_here(const struct mover *m, const struct place *p)
{
    return strcmp(p->at.url, bucket_url(m->a->bucket)) == 0;
}

static bool has_our_table(const struct mover *m, const struct place *p)
{
    char why[BUCKET_WHY_BYTES];
    struct config_bucket config;
    struct bucket *b = NULL;
    bool has;

    config_table_bucket(m->a->config, &config);
    has = config.url[0] != '\0' && bucket_open(&b, &config, why) == 0 &&
          strcmp(bucket_url(b), p->at.url) == 0;
    bucket_close(b);
    return has;
}

static struct place *next_place(struct mover *m)
{
    for (struct place *p = m->places.at; p < m->places.at + m->places.n; p++) {
        if (!p->is_copied && !is_here(m, p))
            return p;
    }
    return NULL;
}

/* Tells the status what is left. */
static void tell(struct mover *m, const char *why)
{
    struct archiver *a = m->a;
    char problem[BUCKET_WHY_BYTES] = "", note[BUCKET_WHY_BYTES] = "";
    const struct place *next = next_place(m);
    bool changes;

    for (struct place *p = m->places.at; p < m->places.at + m->places.n; p++) {
        if (!is_here(m, p) && has_our_table(m, p))
            snprintf(note, sizeof note,
                     "the table is still in %.300s: change table.url before you give that up",
                     p->at.url);
    }
    if (next != NULL)
        snprintf(problem, sizeof problem,
                 "the move from %.120s is incomplete, so keep that: %.340s", next->at.url,
                 why ?: "this node is copying its objects");
    pthread_mutex_lock(&a->job.thread.lock);
    changes = (a->move_problem[0] != '\0') != (next != NULL);
    strcpy(a->move_problem, problem);
    strcpy(a->move_note, note);
    pthread_mutex_unlock(&a->job.thread.lock);
    a->access->awaits_objects = next != NULL;
    if (changes) { /* so that the other members hear of it */
        a->is_stale = true;
        job_wake(&a->job);
    }
}

static int save(struct mover *m)
{
    const int e = places_save(m->places.at, m->places.n, m->a->config->data.dir);

    return e < 0 ? FAIL(&m->call, e, "cannot write " PLACES_FILE ": %s", strerror(-e)) : 0;
}

static int write_witness(struct mover *m, const char *url)
{
    struct bucket_object o = places_witness(url);
    const int e = bucket_create(m->a->bucket, &m->call, &o, url);

    return e == -EEXIST ? 0 : e;
}

/* For the next move. */
static int remember_here(struct mover *m)
{
    struct place *p = m->places.at, *end = p + m->places.n;

    while (p < end && !is_here(m, p))
        p++;
    if (p < end && p->point.index == 0 && !p->is_copied)
        return 0;
    if (p == m->places.at + PLACES_MAX)
        return FAIL(&m->call, -EMFILE, PLACES_FILE " names too many buckets");
    m->places.n += p == end;
    *p = places_of(m->a->bucket, (struct holding_point){ 0 });
    return write_witness(m, p->at.url) ?: save(m);
}

static int finish(struct mover *m, struct place *p)
{
    const int e = write_witness(m, p->at.url);

    if (e < 0)
        return e;
    report_info("archive_moved", "only the log's packs can still be needed from %s", p->at.url);
    p->is_copied = true;
    if (!has_our_table(m, p))
        *p = m->places.at[--m->places.n];
    return save(m) ?: 1;
}

/* A copy of the data directory may have gone on in the old bucket, and its objects stay there. What
 * follows the last pack of this log is made again from the log. That is cheap for checkpoints, so
 * they do not wait for a pack that shows another history. */
static int find_common_point(struct mover *m, struct bucket_call *call)
{
    const bool signs = m->a->config->audit.sign_interval_s != 0;
    struct cluster_tiers t = { 0 };
    struct catalog c;
    const int e = catalog_list(&c, m->from.bucket, call, 0);

    (void)cluster_tiers(m->a->cluster, &t);
    m->point = (struct holding_point){ UINT64_MAX, UINT32_MAX };
    for (size_t i = e == 0 ? c.n : 0; i-- > 0;) {
        const struct catalog_object *o = &c.at[i];
        int compared;

        if (!o->has[CATALOG_PACK] || o->has[CATALOG_CUT])
            continue;
        compared = archiver_compare(m->a, call, o);
        if (compared == 0 && m->point.index != UINT64_MAX)
            m->point = (struct holding_point){ o->last, o->time_s };
        else if (compared == 0 && signs)
            m->point.index = o->last;
        else if (compared == -EXDEV || (compared < 0 && o->last > t.settled))
            m->point = (struct holding_point){ o->first - 1, o->time_s };
        if (compared == 0)
            break;
    }
    catalog_fini(&c);
    return e;
}

/* A bucket that was emptied or is not mounted would look as if nothing were left to copy. Returns
 * 1 if the place is done with. */
static int begin_round(struct mover *m, struct place *p)
{
    struct bucket_call call = { .stop = m->call.stop };
    struct bucket_object witness = p->at.object;
    uint8_t owner[16];
    int e;

    m->from = (struct holdings){ .ring = m->a->access->ring, .call = &m->call };
    e = archive_access_bucket(m->a->access, &p->at, &m->from.bucket, &call)
            ?: catalog_read_owner(m->from.bucket, &call, owner);
    m->is_ours = e == 0 && memcmp(owner, cluster_id(m->a->cluster), sizeof owner) == 0;
    if (e == 0 && !m->is_ours && p->point.index == 0)
        e = FAIL(&call, -EXDEV, "it has another cluster's archive now");
    if (e == -ENOENT && p->point.index != 0 &&
        holdings_has_objects(&(struct holdings){ m->from.bucket, .call = &call }) > 0)
        e = 0; /* a restore does without the owner's name */
    m->point = p->point;
    if (e == 0 && m->is_ours)
        e = find_common_point(m, &call);
    if (e < 0 && bucket_stat(m->a->bucket, &m->call, &witness) == 0)
        return finish(m, p);
    if (e < 0)
        return FAIL(&m->call, e,
                    "%.200s; if it is lost for good, remove its line from " PLACES_FILE
                    " in the data directory",
                    e == -ENOENT ? "it has no archive now" : call.why);
    m->from.point = &m->point;
    m->kind = holdings_all;
    m->after[0] = m->failure[0] = '\0';
    strcpy(m->url, p->at.url);
    return 0;
}

/* One bad object does not keep the others from being copied. */
static int copy(struct mover *m, const struct bucket_object *o)
{
    const int e = holding_copy(&m->from, m->kind, o, m->a->bucket);

    job_progress(&m->a->move_job);
    if (holding_fails_alone(e) && m->failure[0] == '\0')
        strcpy(m->failure, m->call.why);
    return holding_fails_alone(e) ? 0 : e;
}

/* The log no longer has the records of these, so the archiver cannot upload them. The mark goes
 * first, or the pack would count as the log's. */
static int copy_cut_packs(struct mover *m)
{
    struct cluster_tiers t = { 0 };
    struct catalog c;
    int e = catalog_list(&c, m->from.bucket, &m->call, 0);

    (void)cluster_tiers(m->a->cluster, &t);
    CATALOG_EACH (o, &c) {
        const enum catalog_file files[] = { CATALOG_CUT, CATALOG_PACK };

        for (unsigned i = 0; i < 2 && e == 0 && m->failure[0] == '\0'; i++) {
            struct bucket_object old = { 0 }, new = { 0 };

            if (!o->has[CATALOG_CUT] || !o->has[CATALOG_PACK] || o->last < t.first)
                break;
            catalog_name(o, files[i], old.name);
            catalog_name(o, files[i], new.name);
            e = bucket_stat(m->a->bucket, &m->call, &new);
            if (e == -ENOENT)
                e = bucket_stat(m->from.bucket, &m->call, &old) ?: copy(m, &old);
        }
    }
    catalog_fini(&c);
    return e;
}

/* Returns 1 if the kind has more objects. */
static int copy_page(struct mover *m)
{
    struct holdings to = { m->a->bucket, .call = &m->call };
    const int n = holding_list(&m->from, m->kind, m->after, m->old, PAGE);
    const int there = n > 0 ? holding_list(&to, m->kind, m->after, m->new, PAGE) : n;
    int e = there < 0 ? there : 0;

    for (int i = 0, k = 0; e == 0 && i < n; i++) {
        while (k < there && strcmp(m->new[k].name, m->old[i].name) < 0)
            k++;
        if (k == PAGE)
            return 1;
        if (k == there || strcmp(m->new[k].name, m->old[i].name) != 0)
            e = copy(m, &m->old[i]);
        if (e == 0)
            strcpy(m->after, m->old[i].name);
    }
    return e ?: n == PAGE;
}

static int move(struct mover *m, struct place *p)
{
    int e;

    assert(!is_here(m, p) && !p->is_copied);
    e = strcmp(m->url, p->at.url) != 0 ? begin_round(m, p) : 0;
    if (e != 0)
        return e;
    while (e == 0 && m->kind->name != NULL) {
        if (m->kind->form == HOLDING_OBJECTS)
            e = copy_page(m);
        else if (m->kind->form == HOLDING_CHAIN && m->is_ours)
            e = copy_cut_packs(m);
        m->kind += e == 0;
        m->after[0] = e == 0 ? '\0' : m->after[0];
    }
    if (e <= 0)
        m->url[0] = '\0';
    if (e != 0)
        return e;
    if (m->failure[0] != '\0')
        return FAIL(&m->call, -EIO, "%s", m->failure);
    /* It may have gone during the round, whose lists were empty then. */
    e = begin_round(m, p);
    m->url[0] = '\0';
    return e ?: finish(m, p);
}

static int step(void *arg, struct job *j)
{
    struct mover *m = arg;
    const char *dir = m->a->config->data.dir;
    struct place *p;
    int e = places_load(&m->places, dir);

    if (e < 0 && e != -ENOENT)
        return job_fail(j, e, "%s/" PLACES_FILE ": %s", dir,
                        e == -EILSEQ ? "it is damaged: mend or remove it" : strerror(-e));
    if (!m->a->may_move)
        return 0;
    e = remember_here(m);
    p = next_place(m);
    e = e == 0 && p != NULL ? move(m, p) : e;
    if (e < 0)
        (void)places_load(&m->places, dir);
    tell(m, e < 0 ? m->call.why : NULL);
    return e < 0 ? job_fail(j, e == -EAGAIN ? -EBUSY : e, "%s",
                            p != NULL ? m->a->move_problem : m->call.why)
                 : e;
}

static const struct job_kind mover_job = {
    .name = "move",
    .report = "archive_not_moved",
    .problem = "archive_failing",
    .priority = JOB_LOW,
    .retry_ns_min = 250 * NS_PER_MS,
    .retry_ns_max = 30 * NS_PER_S,
    .step = step,
};

/* --- the start -------------------------------------------------------------------------------- */

struct ends {
    struct pack_name oldest, newest;
};

static int note_stub(void *arg, const struct pack_name *name)
{
    struct ends *s = arg;

    s->oldest = s->oldest.stub ? s->oldest : *name;
    s->newest = *name;
    return 0;
}

/* Earlier releases remember no place but in their stubs. */
static void learn_from_stubs(struct places *all, const char *log_dir)
{
    char oldest[STUB_LOCATOR_BYTES], newest[STUB_LOCATOR_BYTES];
    struct place *p = &all->at[0];
    struct catalog_object last;
    struct ends s = { 0 };
    struct disk *d;

    if (disk_real_open_beside(&d, log_dir) < 0)
        return;
    if (stub_list(d, note_stub, &s) == 0 && s.oldest.stub &&
        stub_locator(d, &s.oldest, oldest) == 0 && stub_locator(d, &s.newest, newest) == 0 &&
        locator_read(newest, &p->at) == 0 && catalog_name_read(p->at.object.name, &last) >= 0 &&
        locator_read(oldest, &p->at) == 0) {
        p->point = (struct holding_point){ last.last, last.time_s };
        all->n = 1;
    }
    d->ops->fini(d);
}

void archiver_prepare_move(const struct config *config, const char *log_dir)
{
    struct places *all = calloc(1, sizeof *all);

    if (all != NULL && places_load(all, config->data.dir) == -ENOENT) {
        learn_from_stubs(all, log_dir);
        if (all->n > 0 && places_save(all->at, all->n, config->data.dir) < 0)
            report_warn("archive_not_moved", "cannot write %s/" PLACES_FILE, config->data.dir);
    }
    free(all);
}

int archiver_start_move(struct archiver *a)
{
    struct mover *m = calloc(1, sizeof *m);

    if (m == NULL)
        return -ENOMEM;
    m->a = a;
    m->call.stop = &a->move_job.thread.stop;
    (void)places_load(&m->places, a->config->data.dir);
    tell(m, NULL);
    a->mover = m;
    return job_start(&a->move_job, &mover_job, m);
}
