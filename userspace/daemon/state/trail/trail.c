/*
 * trail.c - the turns of the audit trail's two threads.
 */
#include "daemon/state/trail/trail.h"

#include <poll.h>
#include <sys/random.h>
#include <sys/stat.h>

#include "archive/trail/list.h"
#include "base/alloc.h"
#include "base/audit/notes.h"
#include "base/file.h"
#include "base/report.h"
#include "base/text_fault.h"
#include "base/thread.h"
#include "daemon/state/trail/copy.h"

#define PENDING    "pending"
#define HEAD_BYTES (sizeof TRAIL_HEAD - 1)
#define TURN_MS    1000
#define ASK_NS     NS_PER_S
#define RETRY_NS   (10 * NS_PER_S)
#define SHORT_NS   (60 * NS_PER_S) /* for another node to upload what the leader has only in part */
#define REPORT_NS  (600 * NS_PER_S)
#define RELEASE_MS 3000
#define LOOK_MS    20
#define DOUBT_MS   5000 /* a listing waits so long for files to be compared with the log */

struct trail {
    struct wake wake;
    struct cluster *cluster;
    struct archive_access *access;
    struct thread writer, uploader;
    struct trail_copy copy;

    /* The writer's. */
    struct byte_buffer unsent; /* lines */
    bool has_pending;          /* the file */
    uint64_t saved_notes;      /* audit_notes_count() when it was written */
    sluice_v1_NodeRequest request;
    sluice_v1_NodeReply reply;

    _Atomic uint64_t copied_index, copied_day;
    _Atomic bool copy_fails;
    _Atomic uint64_t uploaded_day; /* the bucket has all local days before it */
};

static struct days days_of(struct trail *t, const _Atomic bool *stop)
{
    return (struct days){ t->copy.files.days.dir, t->access->bucket,
                          t->access->ring,        .call = { .stop = stop, .attempts = 2 },
                          trail_files_read,       &t->copy.files };
}

/* --- to the log ------------------------------------------------------------------------------- */

static void add_notes(struct byte_buffer *to, enum audit_take how)
{
    const struct byte_sink sink = byte_sink_memory(to);
    char *text = NULL;
    size_t bytes = 0;
    FILE *out = open_memstream(&text, &bytes);

    if (out == NULL)
        return;
    audit_notes_print(out, how, clock_monotonic_ns());
    if (fclose(out) != 0 || (bytes > 0 && sink.write(sink.arg, text, bytes, to->bytes) < 0))
        report_warn("audit_lost", "there is no memory for entries of the audit trail");
    free(text);
}

/* The lines are facts about requests, so no failover drops them. They are made fit for its log. */
static int carry_over(struct byte_buffer *u, uint64_t epoch)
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
    *u = (struct byte_buffer){ (uint8_t *)text, bytes, bytes };
    return 0;
}

/* Commits the first unsent lines, or an entry without lines if there are none. */
static int commit_lines(struct trail *t)
{
    struct byte_buffer *u = &t->unsent;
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
    struct byte_buffer all = { 0 };
    const struct byte_sink sink = byte_sink_memory(&all);

    if (t->has_pending && notes == t->saved_notes && !is_last)
        return;
    if (sink.write(sink.arg, TRAIL_HEAD, HEAD_BYTES, 0) == 0 &&
        sink.write(sink.arg, t->unsent.data, t->unsent.bytes, all.bytes) == 0) {
        add_notes(&all, AUDIT_COPY_ALL);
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
    struct byte_buffer *u = &t->unsent;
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
        add_notes(&t->unsent, how);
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
static void finish_day(struct trail *t)
{
    struct cluster_status c;
    char name[DAYS_NAME_BYTES];

    days_name(t->copy.at.day, name);
    if (t->access->bucket == NULL || faccessat(t->copy.files.days.dir, name, F_OK, 0) < 0)
        return;
    cluster_status(t->cluster, &c);
    if (c.state == CLUSTER_LEADER && c.time_ns / TRAIL_DAY_NS > t->copy.at.day)
        (void)commit_lines(t);
}

/* Returns true if there is more to do at once. */
static bool copy_lines(struct trail *t)
{
    static struct report_limit limit;
    const int e = trail_copy_turn(&t->copy);

    atomic_store(&t->copy_fails, e < 0 && e != -EAGAIN);
    if (e >= 0) {
        atomic_store(&t->copied_day, t->copy.at.day);
        atomic_store(&t->copied_index, t->copy.at.index);
    } else if (e != -EAGAIN && e != -ENOENT) { /* the record may have been removed just now */
        report_every(&limit, REPORT_NS, REPORT_WARN, "audit_behind",
                     "the audit trail cannot be copied from the log, so this node does not list "
                     "its latest entries: %s",
                     strerror(-e));
    }
    if (e == 0)
        finish_day(t);
    return e > 0;
}

static void writer_main(void *arg)
{
    struct trail *t = arg;
    struct pollfd woken = { .fd = t->wake.fd, .events = POLLIN };

    while (!thread_stops(&t->writer)) {
        const uint64_t turn = audit_turn_begin();
        bool more;

        write_notes(t, AUDIT_TAKE_DUE);
        more = copy_lines(t);
        wake_prepare(&t->wake);
        more |= audit_turn_end(turn);
        if (!more && !thread_stops(&t->writer))
            (void)poll(&woken, 1, TURN_MS);
        wake_done(&t->wake);
        wake_drain(&t->wake);
    }
    if (t->unsent.bytes == 0)
        write_notes(t, AUDIT_TAKE_ALL);
}

/* --- to the bucket ---------------------------------------------------------------------------- */

/* A day's lines follow from committed records alone, and an object is only created, never replaced.
 * So any node that has the whole day may come first. Returns -ENODATA if a short day is left. */
static int upload_days(struct trail *t, struct days *d, uint64_t today, bool takes_short)
{
    struct days_set *local = calloc(2, sizeof *local), *uploaded = local + 1;
    bool has_listed = false, has_short = false;
    int e = local != NULL ? days_list_local(d, local) : -ENOMEM;

    for (uint64_t day = 0; e == 0 && day < today && day < DAYS_MAX; day++) {
        const bool is_old = day + DAYS_LOCAL < today;

        if (!local->has[day])
            continue;
        if (!has_listed)
            e = catalog_check_owner(d->bucket, &d->call, cluster_id(t->cluster))
                    ?: days_list_bucket(d, uploaded);
        has_listed = true;
        if (e == 0 && !uploaded->has[day])
            e = (d->ring == NULL ? catalog_check_keyless(d->bucket, &d->call) : 0)
                    ?: days_upload(d, day, takes_short && !t->access->awaits_objects);
        else if (e == 0 && is_old && uploaded->has[day])
            trail_files_remove(&t->copy.files, day);
        has_short |= e == -ENODATA;
        e = e == -ENODATA ? 0 : e;
    }
    free(local);
    return e == 0 && has_short ? -ENODATA : e;
}

static void uploader_main(void *arg)
{
    static struct report_limit limit;
    struct trail *t = arg;
    uint64_t pause_ns = NS_PER_S, short_ns = UINT64_MAX; /* from then on, a short day will do */

    while (thread_sleep_until(&t->uploader, clock_monotonic_ns() + pause_ns)) {
        const uint64_t today = atomic_load(&t->copied_day);
        struct days d = days_of(t, &t->uploader.stop);
        struct cluster_tiers tiers;
        int e;

        if (today == atomic_load(&t->uploaded_day) || cluster_tiers(t->cluster, &tiers) < 0)
            continue;
        d.read = trail_files_read_sure;
        trail_files_look(&t->copy.files);
        e = t->copy.files.doubt < today && t->copy.files.is_changed
                ? -EAGAIN
                : upload_days(t, &d, today, tiers.leads && clock_monotonic_ns() >= short_ns);
        /* -ENOENT: the archiver has yet to claim the bucket. -EAGAIN: a day is in doubt. */
        const bool waits = e == -ENOENT || e == -EAGAIN || e == -ENODATA;

        pause_ns = e == 0 || (waits && tiers.leads) ? NS_PER_S : RETRY_NS;
        if (e != -ENODATA || !tiers.leads)
            short_ns = UINT64_MAX;
        else if (short_ns == UINT64_MAX)
            short_ns = clock_monotonic_ns() + SHORT_NS;
        if (e == 0)
            atomic_store(&t->uploaded_day, today);
        if (e < 0 && e != -ECANCELED && !waits)
            report_every(&limit, REPORT_NS, REPORT_WARN, "audit_not_uploaded",
                         "a day of the audit trail is not in the bucket, and retention waits for "
                         "it: %s",
                         d.call.why[0] != '\0' ? d.call.why : strerror(-e));
    }
}

/* A disk that is too full for the copy must not keep retention from freeing it. */
bool trail_releases(struct trail *t, uint64_t index)
{
    for (int ms = 0; ms < RELEASE_MS && !thread_stops(&t->writer); ms += LOOK_MS) {
        if (atomic_load(&t->copy_fails) ||
            (atomic_load(&t->copied_index) + 1 >= index &&
             (t->access->bucket == NULL ||
              atomic_load(&t->uploaded_day) == atomic_load(&t->copied_day))))
            return true;
        wake_up(&t->wake);
        (void)poll(NULL, 0, LOOK_MS);
    }
    return false;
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
        if (ms >= DOUBT_MS || t->copy_fails || thread_stops(&t->writer))
            break;
        do {
            wake_up(&t->wake);
            (void)poll(NULL, 0, LOOK_MS);
            ms += LOOK_MS;
        } while (f->doubt != TRAIL_NO_DOUBT && ms < DOUBT_MS && !thread_stops(&t->writer));
        audit_turn_wait(); /* for the entry that tells of an edit */
    }
    if (e == 0)
        add_warning(*ret, "this node has not yet compared its copy of the trail with the log: try "
                          "again later, or ask another node");
    return e;
}

int trail_answer(struct trail *t, const sluice_v1_AuditRequest *request,
                 struct admin_rule_answer *ret, char error[ADMIN_ERROR_BYTES])
{
    struct days d = days_of(t, &t->writer.stop);
    json_t *page = NULL;
    int e;

    if (request->cursor[0] == '\0')
        audit_turn_wait();
    e = list(t, &d, request, &page);
    if (e < 0)
        return text_fail(error, ADMIN_ERROR_BYTES, e, "%s", d.call.why);
    if (atomic_load(&t->copy_fails))
        add_warning(page, "this node cannot write its copy of the trail, so it lacks the newest "
                          "entries: check its disk, or ask another node");
    ret->bytes = json_dumpb(page, (char *)ret->data, sizeof ret->data, JSON_COMPACT);
    json_decref(page);
    return ret->bytes > 0 && ret->bytes <= sizeof ret->data ? 0 : -EMSGSIZE;
}

int trail_start(struct trail **ret, struct cluster *cluster, struct archive_access *access,
                const char *log_dir)
{
    struct trail *t = *ret = ALLOC_ALIGNED(struct trail);
    char path[CONFIG_PATH_BYTES + 16];
    uint64_t run = clock_unix_ns();
    int dir, e;

    if (t == NULL)
        return -ENOMEM;
    t->cluster = t->copy.cluster = cluster;
    t->access = access;
    t->copy.log_dir = log_dir;
    t->copy.has_bucket = access->bucket != NULL;
    snprintf(path, sizeof path, "%s/" DAYS_FOLDER, access->config->data.dir);
    (void)mkdir(path, 0700);
    dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0) /* a node has to start on a full disk */
        report_warn("audit_behind", "%s: %s: this node lists no audit trail until it is restarted",
                    path, strerror(errno));
    trail_files_init(&t->copy.files, dir);
    (void)!getrandom(&run, sizeof run, GRND_NONBLOCK);
    e = wake_open(&t->wake) ?: load_pending(t);
    if (e == 0)
        audit_notes_open(&t->wake, access->config->node.id, run);
    if (e == 0)
        e = thread_start(&t->writer, "sluice-audit", writer_main, t);
    if (e == 0 && access->bucket != NULL)
        e = thread_start(&t->uploader, "sluice-audit-up", uploader_main, t);
    return e;
}

void trail_stop(struct trail *t)
{
    if (t == NULL)
        return;
    thread_stop(&t->uploader, NULL);
    thread_stop(&t->writer, &t->wake);
}

void trail_close(struct trail *t)
{
    if (t == NULL)
        return;
    save_pending(t, true);
    audit_notes_open(NULL, 0, 0);
    trail_copy_fini(&t->copy);
    trail_files_fini(&t->copy.files);
    wake_close(&t->wake);
    free(t->unsent.data);
    free(t);
}
