/*
 * trail.c - the steps of the audit trail's two jobs.
 */
#include "audit/trail/trail.h"

#include <poll.h>
#include <sys/random.h>
#include <sys/stat.h>

#include "audit/trail/list.h"
#include "base/alloc.h"
#include "base/audit/notes.h"
#include "base/file.h"
#include "base/report.h"
#include "base/text_fault.h"
#include "audit/trail/copy.h"
#include "cluster/wire/peer_frame.h"

#define PENDING    "pending"
#define HEAD_BYTES (sizeof TRAIL_HEAD - 1)
#define TURN_NS    NS_PER_S /* equal notes of this time share an entry */
#define ASK_NS     NS_PER_S
#define SHORT_NS   (60 * NS_PER_S) /* for another node to upload what the leader has only in part */
#define REPORT_NS  (600 * NS_PER_S)
#define LOOK_MS    20
#define DOUBT_MS   5000 /* a listing waits so long for files to be compared with the log */

struct trail {
    struct cluster *cluster;
    struct archive_access *access;
    struct committed *committed;
    struct job writer, uploader;
    struct trail_copy copy;

    /* The writer's. */
    struct buffer unsent; /* lines */
    bool has_pending;     /* the file */
    uint64_t saved_notes; /* audit_notes_count() when it was written */
    sluice_v1_NodeRequest request;
    sluice_v1_NodeReply reply;

    _Atomic int copy_error;

    /* With uploader.thread.lock. It holds the whole log while these two days differ. */
    uint64_t copied_day, uploaded_day; /* the files, and the bucket, have all days before it */
    uint64_t day_index, history;       /* a record of copied_day, and the log that has it */
    struct log_hold *upload_hold;
    uint64_t short_ns; /* the uploader's: from then on, a short day will do; 0: none waits */
};

static struct days days_of(struct trail *t, const _Atomic bool *stop)
{
    return (struct days){ t->copy.files.days.dir, t->access->bucket,
                          t->access->ring,        .call = { .stop = stop, .attempts = 2 },
                          trail_files_read,       &t->copy.files };
}

/* --- to the log ------------------------------------------------------------------------------- */

static void add_notes(struct trail *t, struct buffer *to, enum audit_take how)
{
    const struct byte_sink sink = byte_sink_memory(to);
    char *text = NULL;
    size_t bytes = 0;
    FILE *out = open_memstream(&text, &bytes);

    if (out == NULL)
        return;
    audit_notes_print(out, how, job_now_ns(&t->writer));
    if (fclose(out) != 0 || (bytes > 0 && sink.write(sink.arg, text, bytes, to->bytes) < 0))
        report_warn("audit_lost", "there is no memory for entries of the audit trail");
    free(text);
}

/* The lines are facts about requests, so no failover drops them. They are made fit for its log. */
static int carry_over(struct buffer *u, uint64_t epoch)
{
    char *text = NULL;
    size_t bytes = 0;
    FILE *out = open_memstream(&text, &bytes);

    if (out != NULL && u->bytes > 0)
        lines_carry_over(out, (const char *)u->data, u->bytes, epoch);
    if (out == NULL || fclose(out) != 0) {
        free(text);
        return -ENOMEM;
    }
    free(u->data);
    *u = (struct buffer){ .at = text, .bytes = bytes, .room = bytes };
    return 0;
}

/* Commits the first unsent lines, or an entry without lines if there are none. */
static int commit_lines(struct trail *t)
{
    struct buffer *u = &t->unsent;
    const size_t room = sizeof t->request.body.trail.bytes - HEAD_BYTES;
    const uint64_t epoch = cluster_epoch(t->cluster, 0);
    int e = carry_over(u, epoch);
    size_t n = u->bytes < room ? u->bytes : room;

    if (e < 0)
        return e;
    while (n > 0 && u->data[n - 1] != '\n')
        n--;
    if (n == 0) /* what is left is no line, so the file was damaged */
        u->bytes = 0;
    t->request.which_body = sluice_v1_NodeRequest_trail_tag;
    t->request.body.trail.size = (pb_size_t)(HEAD_BYTES + n);
    memcpy(t->request.body.trail.bytes, TRAIL_HEAD, HEAD_BYTES);
    if (n > 0)
        memcpy(t->request.body.trail.bytes + HEAD_BYTES, u->data, n);
    t->reply.sentence[0] = '\0';
    e = cluster_ask_in(t->cluster, epoch, &t->request, ASK_NS, &t->reply);
    if (e < 0)
        return e;
    if (n > 0)
        memmove(u->data, u->data + n, u->bytes -= n);
    (void)cluster_wait(t->cluster, t->reply.index, ASK_NS);
    return 0;
}

/* The file also has the notes that still wait in their tables. Their keys keep them from counting
 * twice. */
static void save_pending(struct trail *t, bool is_last)
{
    const uint64_t notes = audit_notes_count();
    struct buffer all = { 0 };
    const struct byte_sink sink = byte_sink_memory(&all);

    if (t->has_pending && notes == t->saved_notes && !is_last)
        return;
    if (sink.write(sink.arg, TRAIL_HEAD, HEAD_BYTES, 0) == 0 &&
        sink.write(sink.arg, t->unsent.data, t->unsent.bytes, all.bytes) == 0) {
        add_notes(t, &all, AUDIT_COPY_ALL);
        if (all.bytes > HEAD_BYTES && file_replace(t->copy.files.days.dir, PENDING ".new", PENDING,
                                                   all.data, all.bytes, true) == 0) {
            t->has_pending = true;
            t->saved_notes = notes;
        }
    }
    free(all.data);
}

static int load_pending(struct trail *t)
{
    struct buffer *u = &t->unsent;
    struct stat st;
    ssize_t n;

    if (fstatat(t->copy.files.days.dir, PENDING, &st, 0) < 0 || (size_t)st.st_size <= HEAD_BYTES)
        return 0;
    if (!ALLOC_GROW(u->data, u->room, (size_t)st.st_size))
        return -ENOMEM;
    n = file_load(t->copy.files.days.dir, PENDING, u->data, (size_t)st.st_size);
    t->has_pending = n > (ssize_t)HEAD_BYTES && memcmp(u->data, TRAIL_HEAD, HEAD_BYTES) == 0;
    if (t->has_pending)
        memmove(u->data, u->data + HEAD_BYTES, u->bytes = (size_t)n - HEAD_BYTES);
    return 0;
}

/* While lines are unsent, new notes stay in their tables, which are bounded. */
static void write_notes(struct trail *t, enum audit_take how)
{
    static struct report_limit limit;
    int e = 0;

    while (e == 0 && t->unsent.bytes > 0)
        e = commit_lines(t);
    if (e == 0)
        add_notes(t, &t->unsent, how);
    while (e == 0 && t->unsent.bytes > 0)
        e = commit_lines(t);
    if (e == 0 && t->has_pending)
        t->has_pending = file_remove(t->copy.files.days.dir, PENDING) < 0;
    if (e == 0)
        return;
    save_pending(t, false);
    report_every(&limit, REPORT_NS, REPORT_INFO, "audit_waits",
                 "entries of the audit trail wait on this node until the log takes them: %s",
                 t->reply.sentence[0] != '\0' ? t->reply.sentence : strerror(-e));
}

/* A day is finished when the log has a record of a later one, so a silent log is given one. */
static int finish_day(struct trail *t)
{
    struct cluster_status c;
    char name[DAYS_NAME_BYTES];

    days_name(t->copy.at.day, name);
    if (t->access->bucket == NULL || !file_exists(t->copy.files.days.dir, name))
        return 0;
    cluster_status(t->cluster, &c);
    if (c.state == CLUSTER_LEADER && c.time_ns / TRAIL_DAY_NS > t->copy.at.day)
        return commit_lines(t);
    return 0;
}

static int write_step(void *arg, struct job *j)
{
    struct trail *t = arg;
    const uint64_t turn = audit_turn_begin();
    int e;

    write_notes(t, AUDIT_TAKE_DUE);
    e = trail_copy_step(&t->copy);
    t->copy_error = e < 0 && e != -EAGAIN ? e : 0;
    if (e == 0 && finish_day(t) < 0)
        job_due(j, job_now_ns(j) + TURN_NS);
    if (audit_turn_end(turn) || t->unsent.bytes > 0 || t->has_pending)
        job_due(j, job_now_ns(j) + TURN_NS);
    return e == -EAGAIN && cluster_commit_index(t->cluster) == 0 ? 0 : e; /* an event ends that */
}

/* --- to the bucket ---------------------------------------------------------------------------- */

static int compare_day(struct trail *t, struct days *d, uint64_t day, bool is_oldest)
{
    const int e = days_mend(d, day, is_oldest);

    if (e == DAYS_ADDED)
        report_warn("audit_edition",
                    "a day of the audit trail in the bucket lacked entries of this log, and has a "
                    "new edition: see docs/operate/audit.md");
    return e < 0 ? e : e == DAYS_HAS;
}

/* A day's lines follow from committed records alone, and an object is only created, never replaced.
 * So any node that has the whole day may come first. Returns -ENODATA if a short day is left. */
static int upload_days(struct trail *t, struct days *d, uint64_t today, bool takes_short)
{
    struct days_set *local = calloc(2, sizeof *local), *uploaded = local + 1;
    bool has_listed = false, has_short = false;
    bool keeps = false; /* a listing asks the bucket only for days up to the oldest file */
    int e = local != NULL ? days_list_local(d, local) : -ENOMEM;

    for (uint64_t day = 0; e == 0 && day < today && day < DAYS_MAX; day++) {
        const bool is_old = day + DAYS_LOCAL < today, is_oldest = !has_listed;

        if (!local->has[day])
            continue;
        if (!has_listed)
            e = catalog_check_owner(d->bucket, &d->call, cluster_id(t->cluster))
                    ?: days_list_bucket(d, uploaded);
        has_listed = true;
        if (e == 0 && !uploaded->has[day])
            e = (d->ring == NULL ? catalog_check_keyless(d->bucket, &d->call) : 0)
                    ?: days_upload(d, day, 1, takes_short && !t->access->awaits_objects);
        else if (e == 0)
            e = compare_day(t, d, day, is_oldest);
        keeps = keeps || e != 1 || !is_old;
        if (!keeps)
            trail_files_remove(&t->copy.files, day);
        has_short |= e == -ENODATA;
        e = e == -ENODATA || e == 1 ? 0 : e;
    }
    free(local);
    return e == 0 && has_short ? -ENODATA : e;
}

/* Sets one of the two days. Returns whether it has changed. */
static bool set_day(struct trail *t, uint64_t *which, uint64_t day)
{
    bool changes;

    pthread_mutex_lock(&t->uploader.thread.lock);
    changes = *which != day;
    *which = day;
    log_hold_move(t->upload_hold, t->copied_day != t->uploaded_day ? 0 : LOG_HOLD_NONE);
    pthread_mutex_unlock(&t->uploader.thread.lock);
    return changes;
}

static void on_day(struct trail_copy *c, uint64_t day)
{
    struct trail *t = c->job->arg;

    pthread_mutex_lock(&t->uploader.thread.lock);
    t->day_index = day != t->copied_day ? c->at.index : t->day_index;
    t->history = c->consumer.history;
    pthread_mutex_unlock(&t->uploader.thread.lock);
    if (set_day(t, &t->copied_day, day))
        job_wake(&t->uploader);
}

/* Otherwise a failover may cut the day's end, and give the day other entries. */
static bool both_regions_have(struct trail *t, uint64_t index)
{
    sluice_v1_NodeStatus *s = malloc(sizeof *s);
    bool have = s != NULL && cluster_self(t->cluster, s, NULL) == 0 && s->members_count > 0;
    struct member m;

    for (pb_size_t i = 0; have && s->region_index < index && i < s->members_count; i++)
        have = member_parse(s->members[i].address, &m) != NULL || m.region == 0 ||
               m.region == s->region;
    free(s);
    return have;
}

static int upload_step(void *arg, struct job *j)
{
    struct trail *t = arg;
    struct days d = days_of(t, &j->thread.stop);
    struct cluster_tiers tiers;
    uint64_t today, index, history;
    int e;

    pthread_mutex_lock(&j->thread.lock);
    today = t->copied_day;
    index = t->day_index;
    history = t->history;
    pthread_mutex_unlock(&j->thread.lock);
    if (today == t->uploaded_day)
        return 0;
    if (cluster_tiers(t->cluster, &tiers) < 0)
        return -EAGAIN;
    if (!both_regions_have(t, index) || cluster_history(t->cluster) != history)
        return job_fail(j, -EAGAIN, "the other region lacks the end of a day");
    d.read = trail_files_read_sure;
    trail_files_look(&t->copy.files);
    e = t->copy.files.doubt < today && t->copy.files.is_changed
            ? -EAGAIN
            : upload_days(t, &d, today,
                          tiers.leads && t->short_ns != 0 && job_now_ns(j) >= t->short_ns);
    t->short_ns = e != -ENODATA || !tiers.leads ? 0 : t->short_ns ?: job_now_ns(j) + SHORT_NS;
    if (t->copy.files.doubt != TRAIL_NO_DOUBT)
        job_wake(&t->writer);
    if (e == 0)
        (void)set_day(t, &t->uploaded_day, today);
    if (e != -ENOENT && e != -EAGAIN && e != -ENODATA)
        return e < 0 ? job_fail(j, e, "%s", d.call.why) : 0;
    if (tiers.leads)
        job_due(j, job_now_ns(j) + TURN_NS);
    return job_fail(j, -EAGAIN, "%s",
                    e == -ENOENT    ? "the archiver has yet to claim the bucket"
                    : e == -ENODATA ? "this node lacks a part of a day, and leaves it to the others"
                                    : "a day has yet to be compared with the log");
}

/* --- the rest --------------------------------------------------------------------------------- */

static void add_warning(json_t *page, const char *text)
{
    json_object_set_new(page, "warning",
                        json_sprintf("%s%s%s", lines_text(page, "warning"),
                                     json_object_get(page, "warning") != NULL ? "; " : "", text));
}

/* Reading a file may put it in doubt. Then the page is made again when that is settled. */
static int list(struct trail *t, struct days *d, const sluice_v1_AuditRequest *request,
                json_t **ret)
{
    struct trail_files *f = &t->copy.files;
    int e;

    for (int ms = 0;;) {
        const uint64_t doubts = f->doubts;
        bool was_sure;

        trail_files_look(f);
        was_sure = f->doubt == TRAIL_NO_DOUBT;
        json_decref(*ret);
        *ret = NULL;
        e = trail_list(d, NULL, request, ret);
        if (was_sure && doubts == f->doubts)
            return e;
        if (ms >= DOUBT_MS || t->copy_error < 0 || job_stops(&t->writer))
            break;
        do {
            job_wake(&t->writer);
            (void)poll(NULL, 0, LOOK_MS);
            ms += LOOK_MS;
        } while (f->doubt != TRAIL_NO_DOUBT && ms < DOUBT_MS && !job_stops(&t->writer));
        audit_turn_wait(); /* for the entry that tells of an edit */
    }
    if (e == 0)
        add_warning(*ret, "this node has not yet compared its copy of the trail with the log: try "
                          "again later, or ask another node");
    return e;
}

int trail_answer(struct trail *t, const sluice_v1_AuditRequest *request, json_t **ret,
                 char why[BUCKET_WHY_BYTES])
{
    struct days d = days_of(t, &t->writer.thread.stop);
    json_t *page = NULL;
    int e;

    if (request->cursor[0] == '\0')
        audit_turn_wait();
    e = list(t, &d, request, &page);
    if (e < 0)
        return text_fail(why, BUCKET_WHY_BYTES, e, "%s", d.call.why);
    e = atomic_load(&t->copy_error);
    if (e == -EREMOTEIO || e == -ENOKEY)
        add_warning(page, "this node cannot read a part of the archive, so it lacks the newest "
                          "entries: see sluice status, or ask another node");
    else if (e < 0)
        add_warning(page, "this node cannot write its copy of the trail, so it lacks the newest "
                          "entries: check its disk, or ask another node");
    else if (t->copy.share->lacks != 0)
        add_warning(page, "the trail is incomplete until this node has fetched the entries that a "
                          "prune has removed from its log: try again later, or ask another node");
    *ret = page;
    return 0;
}

static const struct job_kind writer_kind = {
    .name = "audit",
    .report = "audit_behind",
    .failure = "the audit trail cannot be copied from the log, so this node does not list its "
               "latest entries",
    .events = JOB_ON_LOG,
    .pace_ns = TURN_NS,
    .retry_ns_min = TURN_NS / 2,
    .retry_ns_max = TURN_NS,
    .step = write_step,
};

static const struct job_kind uploader_kind = {
    .name = "audit-up",
    .report = "audit_not_uploaded",
    .failure = "a day of the audit trail is not in the bucket, and retention waits for it",
    .retry_ns_min = TURN_NS / 4,
    .retry_ns_max = 10 * NS_PER_S,
    .step = upload_step,
};

int trail_start(struct trail **ret, const struct trail_config *config)
{
    struct archive_access *access = config->access;
    struct trail *t = *ret = ALLOC_ALIGNED(struct trail);
    char path[CONFIG_PATH_BYTES + 16];
    uint64_t run = clock_unix_ns();
    int dir, e;

    if (t == NULL)
        return -ENOMEM;
    t->cluster = t->copy.cluster = config->cluster;
    t->access = t->copy.access = access;
    t->copy.job = &t->writer;
    t->copy.share = config->share;
    t->copy.on_day = on_day;
    t->copy.has_bucket = access->bucket != NULL;
    snprintf(path, sizeof path, "%s/" DAYS_FOLDER, access->config->data.dir);
    (void)mkdir(path, 0700);
    dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0) /* a node has to start on a full disk */
        report_warn("audit_behind", "%s: %s: this node lists no audit trail until it is restarted",
                    path, strerror(errno));
    trail_files_init(&t->copy.files, dir);
    (void)!getrandom(&run, sizeof run, GRND_NONBLOCK);
    e = committed_open(&t->committed, t->cluster, config->store, config->log_dir)
            ?: load_pending(t);
    if (e < 0)
        return e;
    t->copy.log = committed_source(t->committed, NULL, NULL);
    trail_copy_init(&t->copy, config->consumers);
    audit_notes_open(&t->writer, access->config->node.id, run);
    trail_share_open(config->share, &t->writer);
    if (access->bucket != NULL) {
        t->upload_hold = log_hold_get(config->consumers, "trail upload");
        e = job_start(&t->uploader, &uploader_kind, t);
    }
    return e ?: job_start(&t->writer, &writer_kind, t);
}

void trail_stop(struct trail *t)
{
    if (t == NULL || t->writer.kind == NULL || job_stops(&t->writer))
        return;
    job_stop(&t->uploader);
    job_stop(&t->writer);
    trail_share_open(t->copy.share, NULL);
    if (t->unsent.bytes == 0)
        write_notes(t, AUDIT_TAKE_ALL);
}

void trail_close(struct trail *t)
{
    if (t == NULL)
        return;
    job_stop(&t->uploader);
    trail_share_open(t->copy.share, NULL);
    save_pending(t, true);
    audit_notes_open(NULL, 0, 0);
    trail_copy_fini(&t->copy);
    trail_files_fini(&t->copy.files);
    committed_close(t->committed);
    free(t->unsent.data);
    free(t);
}
