/*
 * recheck.c - see recheck.h.
 */
#include "audit/sign/recheck.h"

#include <inttypes.h>
#include <limits.h>
#include <string.h>
#include <sys/param.h>

#include "base/file.h"
#include "base/report.h"
#include "audit/tree/signed_entry.h"
#include "audit/tree/signed_list.h"
#include "query/follow/consumer.h"

#define NAME        "unchecked"
#define STEP_BYTES  (4u << 20)
#define SAVE_BYTES  (64u << 20)
#define DELAY_NS    (3 * NS_PER_S) /* what the node needs in order to serve comes first */
#define REPORT_NS   (600 * NS_PER_S)
#define LOOK_NS_MAX (3600 * NS_PER_S)

static uint64_t crc_of(const struct unchecked *u)
{
    return crc32c(1, u, offsetof(struct unchecked, crc));
}

/* With the lock. */
static int save(struct recheck *r, struct unchecked u)
{
    const int dir = signed_open_folder(r->config->config->data.dir);
    int e;

    if (dir < 0)
        return dir;
    u.crc = crc_of(&u);
    e = u.last != 0 ? file_replace(dir, NAME ".new", NAME, &u, sizeof u, true)
                    : file_remove(dir, NAME);
    close(dir);
    if (e == 0)
        r->wanted = u;
    return e;
}

int recheck_want(struct recheck *r, uint64_t from, uint64_t last)
{
    int e;

    assert(from > 0 && last > 0);
    pthread_mutex_lock(&r->lock);
    e = save(r, (struct unchecked){ r->wanted.last != 0 ? MIN(from, r->wanted.next) : from,
                                    MAX(last, r->wanted.last), 0 });
    r->wishes++;
    pthread_mutex_unlock(&r->lock);
    job_wake(&r->job);
    return e;
}

/* Records that could not be read stay in the file. */
static int note_progress(struct recheck *r)
{
    struct unchecked u = { r->hole ?: r->left.next,
                           r->left.next <= r->left.last ? r->left.last : r->hole_last, 0 };
    int e = 0;

    pthread_mutex_lock(&r->lock);
    if (r->wishes == r->wishes_seen)
        e = save(r, u);
    pthread_mutex_unlock(&r->lock);
    r->unsaved_bytes = 0;
    return e;
}

/* Returns 1 if the tree has that frontier now, 0 if it cannot tell, or an error. */
static int ask_tree(struct recheck *r, uint64_t index, struct frontier *ret)
{
    char why[TREE_WHY_BYTES];
    const int e = tree_at(r->config->tree, &r->log, index, ret, why);

    if (e == -ENOENT || tree_is_hole(e))
        return 0;
    return e == 0 ? 1 : job_fail(&r->job, e, "%s", why);
}

static int get_nothing(void *arg, uint64_t index, struct log_record *ret, const void **ret_payload)
{
    return -EREMOTEIO;
}

/* The same for a checkpoint, which lies some way back. Its edge spares a second download. */
static int ask_edges(struct recheck *r, uint64_t index, struct frontier *ret)
{
    struct record_source blind = r->log;
    char why[TREE_WHY_BYTES];

    blind.get = get_nothing;
    return tree_at(r->config->tree, &blind, index, ret, why) == 0 ? 1 : ask_tree(r, index, ret);
}

/* A checkpoint that does not fit is reported and left out: later ones have not built on it. */
static int take_entry(struct recheck *r, const struct log_record *record, const void *payload)
{
    const char *dir = r->config->config->data.dir;
    struct signed_entry entry;
    struct frontier own, stated;
    int e;

    if (!signed_entry_read(&entry, record, payload))
        return 0;
    if ((e = signed_add_keys_of(dir, &entry, record->time_ns)) < 0 ||
        note_signers(&entry.note) == 0)
        return MIN(e, 0);
    if ((e = ask_edges(r, entry.note.index, &own)) < 0)
        return e;
    if (e == 0 || signed_fits(&entry.note, &own))
        return MIN(signed_add_earlier(dir, &entry.note), 0);
    e = frontier_decode(&stated, entry.frontier, entry.frontier_bytes) == 0 &&
                stated.index == entry.note.index && stated.first <= record->index
            ? tree_is_void(r->config->tree, &r->log, &stated, record->index)
            : 0;
    if (e == 0)
        report_error("checkpoint_differs",
                     "this node's events up to record %" PRIu64 " are not those that node %u had "
                     "signed then: see docs/operate/proofs.md",
                     entry.note.index, entry.note.by[0].node);
    return MIN(e, 0);
}

/* -EUCLEAN: what it has made from the events is not what the tree has. */
static int compare(struct recheck *r)
{
    struct frontier own;
    const int e = r->made.first != 0 ? ask_tree(r, r->made.index, &own) : 0;
    struct merkle_hash root[2];

    if (e <= 0)
        return e;
    root[0] = frontier_root(&own);
    root[1] = frontier_root(&r->made);
    if (own.first != r->made.first) /* the tree has given way to another */
        r->made.first = 0;
    return r->made.first == 0 || (own.size == r->made.size && merkle_same(&root[0], &root[1]))
               ? 0
               : -EUCLEAN;
}

static int pass_hole(struct recheck *r)
{
    const struct tiers_hole *lost = tiers_hole_at(r->left.next);
    const int e = compare(r);

    if (e < 0)
        return e;
    r->made.first = 0;
    if (lost != NULL) { /* its loss was accepted, so there is nothing to wait for */
        r->left.next = MIN(lost->last, r->left.last);
        return 0;
    }
    if (r->hole_last == 0)
        report_error("checkpoints_skipped",
                     "the archive cannot be read from record %" PRIu64 " on, so this node may lack "
                     "checkpoints and keys: see docs/operate/proofs.md",
                     r->left.next);
    r->hole = r->hole ?: r->left.next;
    r->hole_last = MAX(r->hole_last, r->left.next);
    return 0;
}

static int take_record(struct recheck *r, size_t *bytes)
{
    struct log_record record;
    const void *payload;
    int e = r->log.get(r->log.arg, r->left.next, &record, &payload);

    *bytes += LOG_ALIGN + (e == 0 ? record.payload_bytes : 0);
    if (tree_is_hole(e))
        return pass_hole(r);
    if (e < 0) /* after a prune, the next step begins later */
        return job_fail(&r->job, e == -ENOENT ? -EAGAIN : e, "record %" PRIu64 ": %s", r->left.next,
                        strerror(-e));
    if (r->made.first != 0)
        e = frontier_advance(&r->made, &record, payload);
    return e ?: take_entry(r, &record, payload);
}

/* Returns 1 if a failover has cut this checkpoint, 0, or an error. The logs may part before the
 * epoch's end, which only the tree shows. */
static int is_cut(struct recheck *r, const struct note *n)
{
    const struct consumer_place place = { .at = { n->epoch, n->index, POSITION_RECORD_END } };
    struct follow_fault fault;
    const enum follow_code code = consumer_check(&r->log, &place, &fault);
    struct frontier own;
    int e;

    if (code == FOLLOW_TAKEN_BACK || code == FOLLOW_INVALID)
        return 1;
    if (code == FOLLOW_AHEAD)
        return job_fail(&r->job, -EAGAIN, "%s", fault.message);
    if (n->epoch == position_last_epoch(&r->log))
        return 0;
    e = ask_edges(r, n->index, &own);
    if (e == 0 && code == FOLLOW_NOT_READY)
        return job_fail(&r->job, -EAGAIN, "%s", fault.message);
    return e > 0 ? !signed_fits(n, &own) : e;
}

/* Drops the collected checkpoints that a failover has cut since, or they would enter the list after
 * the signer has withdrawn them. They are the newest ones, because this runs after each start and
 * each cut of the log, before more are collected. */
static int drop_cut_checkpoints(struct recheck *r)
{
    const char *dir = r->config->config->data.dir;

    for (;;) {
        struct note n;
        int e = signed_newest_earlier(dir, &n);

        if (e == -ENOENT)
            return 0;
        e = e ?: is_cut(r, &n);
        if (e <= 0)
            return e;
        e = signed_cut_earlier(dir, n.index);
        if (e < 0)
            return e;
    }
}

/* Each step begins with a frontier that the tree has, and must end with one. */
static int take_records(struct recheck *r)
{
    const uint64_t history = r->log.history(r->log.arg);
    struct unchecked *left = &r->left;
    struct frontier before;
    size_t bytes = 0;
    uint64_t from;
    int e = 0;

    if (!r->has_history || history != r->history)
        e = drop_cut_checkpoints(r);
    if (e < 0)
        return e;
    from = left->next = MAX(left->next, r->log.first(r->log.arg));
    if (r->made.index + 1 != from || history != r->history)
        r->made.first = 0;
    r->history = history;
    r->has_history = true;
    before = r->made;
    for (; e == 0 && left->next <= left->last && bytes < STEP_BYTES; left->next += e == 0) {
        /* Within a hole, only the first record of a step is worth the question. */
        if (r->made.first == 0 && (left->next == from || left->next - 1 == r->hole_last + 1 ||
                                   tiers_hole_at(left->next - 2) != NULL))
            e = MIN(ask_tree(r, left->next - 1, &r->made), 0);
        e = e ?: take_record(r, &bytes);
    }
    e = e ?: compare(r);
    if (r->log.history(r->log.arg) != history)
        e = -EAGAIN;
    if (e < 0) {
        left->next = from;
        r->made = before;
    }
    r->unsaved_bytes += bytes;
    return e;
}

/* Begins again if there are new wishes, if the first hole can be read now, or if the loss of the
 * last one was accepted. Returns whether there are records to take at once. */
static bool look(struct recheck *r)
{
    const uint64_t now_ns = job_now_ns(&r->job);
    struct log_record record;
    const void *payload;
    bool begins = r->left.last == 0 && tiers_hole_at(r->hole_last) != NULL;

    if (!begins && r->left.last == 0 && r->hole != 0 && now_ns >= r->look_ns) {
        begins = !tree_is_hole(r->log.get(r->log.arg, r->hole, &record, &payload));
        r->wait_ns = MIN(2 * r->wait_ns, LOOK_NS_MAX);
        r->look_ns = now_ns + r->wait_ns;
    }
    pthread_mutex_lock(&r->lock);
    if (begins || r->wishes != r->wishes_seen) {
        r->left = r->wanted;
        r->wishes_seen = r->wishes;
        r->time_left = (struct time_left){ 0 };
        r->reported_ns = now_ns;
        r->hole = 0;
        r->hole_last = 0;
        r->wait_ns = DELAY_NS;
        r->look_ns = now_ns + (begins ? 0 : DELAY_NS);
    }
    pthread_mutex_unlock(&r->lock);
    if (r->left.last != 0 && now_ns >= r->look_ns)
        return true;
    if (r->left.last != 0 || r->hole != 0)
        job_due(&r->job, r->look_ns);
    return false;
}

/* Puts the progress into the job's status, and now and then into the node's log. */
static void show_progress(struct recheck *r)
{
    const uint64_t now_ns = job_now_ns(&r->job);
    char text[JOB_TEXT_BYTES], left[TIME_LEFT_TEXT_BYTES];

    time_left_note(&r->time_left, now_ns, r->left.last + 1 - r->left.next);
    snprintf(text, sizeof text, "checking the archive: at record %" PRIu64 " of %" PRIu64 ", %s",
             r->left.next, r->left.last, time_left_text(&r->time_left, left));
    job_describe(&r->job, text);
    if (now_ns < r->reported_ns + REPORT_NS)
        return;
    r->reported_ns = now_ns;
    report_info("recheck_progress", "%s", text);
}

static int step(void *arg, struct job *j)
{
    struct recheck *r = arg;
    struct cluster_status c;
    struct frontier now;
    int e;

    if (r->committed == NULL && r->wishes != 0) {
        if ((e = committed_open(&r->committed, r->config->cluster, r->config->store,
                                r->config->log_dir)) < 0)
            return e;
        r->log = committed_source(r->committed, NULL, NULL);
    }
    if (r->committed == NULL || r->differs || !look(r) || !r->config->is_on(r->config->arg)) {
        committed_close(r->committed); /* or it would keep removed files open */
        r->committed = NULL;
        return 0;
    }
    if (tree_now(r->config->tree, &now) < 0 || r->log.first(r->log.arg) == 0)
        return job_fail(j, -EAGAIN, "the node is making its tree");
    r->left.last = MIN(r->left.last, r->log.last(r->log.arg)); /* a failover may have cut it */
    e = take_records(r);
    if (e == -EUCLEAN) {
        r->differs = true;
        jobs_tell(JOB_ON_CONSUMER);
        return 1;
    }
    if (e == 0 && r->left.next <= r->left.last)
        show_progress(r);
    if (e < 0 || r->left.next <= r->left.last)
        return e ?: (r->unsaved_bytes >= SAVE_BYTES ? note_progress(r) : 0) ?: 1;
    /* The signer looks only at the newest checkpoint, so these would hide those that were cut. */
    cluster_status(r->config->cluster, &c);
    if (r->epoch != c.epoch || r->log.history(r->log.arg) != r->history)
        return job_fail(j, -EAGAIN, "the signer has yet to compare its list with the log");
    e = signed_merge_earlier(r->config->config->data.dir) ?: note_progress(r);
    if (e < 0)
        return e;
    if (r->hole == 0)
        report_info("archive_rechecked",
                    "the archived events up to record %" PRIu64 " fit the tree", r->left.last);
    r->left.last = 0;
    r->look_ns = job_now_ns(j) + r->wait_ns;
    return 1;
}

static const struct job_kind kind = {
    .name = "recheck",
    .report = "recheck_failed",
    .failure = "the archived events are not compared with the tree",
    .problem = "proofs",
    .priority = JOB_LOW,
    .events = JOB_ON_SETTINGS,
    .retry_ns_min = NS_PER_S,
    .retry_ns_max = 30 * NS_PER_S,
    .step = step,
};

/* A damaged file means the whole log. */
int recheck_start(struct recheck *r, const struct signer_config *config)
{
    char path[PATH_MAX];
    ssize_t n;

    r->config = config;
    pthread_mutex_init(&r->lock, NULL);
    snprintf(path, sizeof path, "%s/" SIGNED_FOLDER "/" NAME, config->config->data.dir);
    n = file_load(AT_FDCWD, path, &r->wanted, sizeof r->wanted);
    if (n != -ENOENT && (n != sizeof r->wanted || r->wanted.crc != crc_of(&r->wanted)))
        r->wanted = (struct unchecked){ 1, UINT64_MAX, 0 };
    r->wishes = n != -ENOENT;
    return job_start(&r->job, &kind, r);
}

void recheck_fini(struct recheck *r) { committed_close(r->committed); }
