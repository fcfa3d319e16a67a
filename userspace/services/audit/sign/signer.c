/*
 * signer.c - see signer.h.
 *
 * The list is also the node's memory of what it has signed. A checkpoint enters it only if both
 * this one and the one before it fit the node's own tree, so the list never has two histories.
 */
#include "audit/sign/signer.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "base/report.h"
#include "audit/sign/publish.h"
#include "audit/sign/recheck.h"
#include "audit/sign/secret.h"
#include "audit/tree/signed_entry.h"
#include "audit/tree/signed_list.h"

#define ASK_NS           (2 * NS_PER_S)
#define RANK_NS          (2 * NS_PER_S)  /* a node leaves the second signature to each lower one */
#define LOSS_RECORDS_MAX (1u << 20)      /* that are searched for an accepted loss */
#define SINGLE_NS_MAX    (10 * NS_PER_S) /* until the status has a note */

struct signer {
    struct signer_config config;
    const char *dir;
    uint64_t interval_ns;
    struct job job;
    struct consumer consumer;
    struct publisher publisher;
    struct recheck recheck;
    struct committed *committed;
    struct record_source log;
    pthread_mutex_t lock;
    sluice_v1_SignedStatus shown; /* with the lock; single_ns is as below */
    bool shows_two_regions;
    _Atomic uint64_t both_index;

    struct cluster_status cluster;
    sluice_v1_NodeStatus self;
    uint64_t loaded_epoch;
    bool is_checked;           /* the own tree extends the list, since that was loaded */
    struct note newest;        /* of the list; index 0: it is empty */
    struct signed_entry entry; /* the last one in the log that has `newest`, or zeros */
    uint64_t single_ns;        /* Unix time from which all have one signature; 0: they have not */
    uint64_t sign_ns, key_ns, waits_ns; /* monotonic: when each is due; since when `entry` waits */
    uint64_t quiet_ns; /* until then nothing is due, so an error is no failure yet */
    bool has_two_regions, has_led;
    uint64_t signed_index;            /* the job's position: find_signed_index() */
    uint64_t written_index;           /* of this node's last checkpoint in the log of this epoch */
    uint64_t archived;                /* the last such record, when the list was loaded */
    uint64_t passed;                  /* the records up to this one are left to recheck.c */
    uint64_t repeated;                /* this node has announced all keys again after that record */
    const struct tiers_hole *covered; /* this node has signed past that accepted loss */
    struct note differs;              /* it does not fit the own tree; index 0: all do */
    bool is_forked;                   /* that one is in the list */

    struct note_key key; /* node 0: there is none */
    uint8_t secret[NOTE_KEY_BYTES];
};

static int list_result(struct signer *s, int e)
{
    return e >= 0 ? e
                  : job_fail(&s->job, e, "the folder " SIGNED_FOLDER " of the data directory: %s",
                             e == -EILSEQ ? "a file is damaged" : strerror(-e));
}

/* -EAGAIN: there is no leader just now, which is not the signer's problem. */
static int ask(struct signer *s, const sluice_v1_NodeRequest *request)
{
    sluice_v1_NodeReply *reply = calloc(1, sizeof *reply);
    int e = reply != NULL
                ? cluster_ask_in(s->config.cluster, s->cluster.epoch, request, ASK_NS, reply)
                : -ENOMEM;

    if (e == 0)
        e = cluster_wait(s->config.cluster, reply->index, ASK_NS);
    if (e == -EOPNOTSUPP || e == -ENOSPC)
        job_fail(&s->job, e, "%.300s", reply->sentence);
    else if (e < 0)
        e = -EAGAIN;
    free(reply);
    return e;
}

static int commit(struct signer *s, struct signed_entry *entry)
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_signed_entry_tag };

    entry->version = SIGNED_ENTRY_VERSION;
    request.body.signed_entry.size = (pb_size_t)signed_entry_bytes(entry);
    memcpy(request.body.signed_entry.bytes, entry, signed_entry_bytes(entry));
    return ask(s, &request);
}

static bool is_ours(const struct signer *s, const struct note *n)
{
    return memcmp(n->cluster_id, s->cluster.cluster_id, sizeof n->cluster_id) == 0;
}

/* Returns how many members of this region have a lower number, or -1 if `node` is no member. */
static int look_at_members(struct signer *s, uint16_t node)
{
    bool is_member = false;
    int rank = 0;

    if (cluster_self(s->config.cluster, &s->self, NULL) < 0)
        return 0;
    s->has_two_regions = false;
    for (pb_size_t i = 0; i < s->self.members_count; i++) {
        struct member m;

        is_member |= s->self.members[i].node == node;
        if (member_parse(s->self.members[i].address, &m) != NULL)
            continue;
        s->has_two_regions |= m.region != 0 && m.region != s->cluster.region;
        rank += m.region == s->cluster.region && s->self.members[i].node < node;
    }
    return is_member ? rank : -1;
}

/* --- comparing -------------------------------------------------------------------------------- */

enum { FITS, DIFFERS, TOO_OLD };

/* Returns one of these, or an error. */
static int compare(struct signer *s, const struct note *n)
{
    char why[TREE_WHY_BYTES] = "";
    struct frontier own;
    const int e = tree_at(s->config.tree, &s->log, n->index, &own, why);

    if (e == 0)
        return signed_fits(n, &own) ? FITS : DIFFERS;
    if (e == -EUCLEAN)
        return DIFFERS;
    if (e == -ENOENT || tree_is_hole(e))
        return TOO_OLD;
    return e == -EAGAIN ? e : job_fail(&s->job, e, "%s", why[0] != '\0' ? why : strerror(-e));
}

/* An accepted loss after the newest checkpoint, up to this record, or NULL. */
static const struct tiers_hole *find_loss(const struct signer *s, uint64_t last)
{
    const struct tiers_hole *h = last > s->newest.index ? tiers_hole_at(last) : NULL;

    last = MIN(last, s->newest.index + LOSS_RECORDS_MAX);
    for (uint64_t i = s->newest.index + 1; h == NULL && i < last; i++)
        h = tiers_hole_at(i);
    return h;
}

/* May a tree that begins with this record follow the newest checkpoint without extending it? Once
 * retention has passed a hole, the log only remembers where the last one ended. A node that checks
 * a checkpoint allows for an earlier hole; one that is to sign does not. */
static bool follows_loss(const struct signer *s, uint64_t first, bool signs)
{
    struct cluster_tiers t;

    if (find_loss(s, first - 1) != NULL)
        return true;
    return first > s->newest.index + 1 && cluster_tiers(s->config.cluster, &t) == 0 &&
           first <= t.first && (signs ? first == t.lost + 1 : first <= t.lost + 1);
}

/* A failover during this turn may have put another history under the comparison. */
static int raise_alarm(struct signer *s, const struct note *n, bool is_forked)
{
    struct cluster_status now;

    cluster_status(s->config.cluster, &now);
    if (now.epoch != s->cluster.epoch || now.state == CLUSTER_FENCED)
        return -EAGAIN;
    if (s->differs.index == 0 || is_forked)
        report_error("checkpoint_differs",
                     "this node's events up to record %" PRIu64 " are not those that node %u has "
                     "signed, so it signs nothing: see docs/operate/proofs.md",
                     n->index, n->by[0].node);
    s->differs = *n;
    s->is_forked = is_forked;
    return is_forked ? -EUCLEAN : 0;
}

/* Does the own tree still extend the newest listed checkpoint? After retention, or without
 * its pack, it may be unable to tell. After a start, a tree that has begun anew may have yet to
 * come to that checkpoint's record, which makes it give way. */
static int check_newest(struct signer *s)
{
    const bool was_named = tree_is_named(s->config.tree);
    const int r = s->newest.index != 0 ? compare(s, &s->newest) : FITS;

    if (r == DIFFERS && !(was_named && tree_is_named(s->config.tree)))
        return job_fail(&s->job, -EAGAIN, "the tree has begun anew, and awaits a checkpoint");
    if (r == DIFFERS)
        return raise_alarm(s, &s->newest, true);
    return r < 0 ? r : 0;
}

/* --- the list --------------------------------------------------------------------------------- */

static int read_newest(struct signer *s)
{
    const int e = signed_newest(s->dir, &s->newest);

    if (e == -ENOENT)
        s->newest = (struct note){ 0 };
    return list_result(s, e == -ENOENT ? 0 : e);
}

static void publish(struct signer *s)
{
    if (s->cluster.state == CLUSTER_LEADER)
        publisher_wake(&s->publisher);
}

static int list(struct signer *s, const struct note *n)
{
    const int e = list_result(s, signed_add(s->dir, n));

    if (e < 0 || (e == 0 && n->index <= s->newest.index)) /* else recheck.c was faster */
        return e;
    if (note_signers(n) == 2) {
        s->single_ns = 0;
        s->both_index = MAX(s->both_index, n->index);
    } else if (s->single_ns == 0) {
        s->single_ns = job_unix_ns(&s->job);
    }
    publish(s);
    return read_newest(s);
}

static int tell_cut(struct signer *s, const struct note *n)
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_audit_tag };
    sluice_v1_Audit *a = &request.body.audit;

    *a = (sluice_v1_Audit){ .time_ns = job_unix_ns(&s->job), .result = "a failover has cut it" };
    snprintf(a->actor, sizeof a->actor, "node %u", s->cluster.node);
    snprintf(a->command, sizeof a->command,
             "withdraw the signed checkpoint of %" PRIu64 " events at record %" PRIu64 "-%" PRIu64
             ", which only node %u had signed",
             n->size, n->epoch, n->index, n->by[0].node);
    return ask(s, &request);
}

/* Signing does not wait for the archive. */
static int pass(struct signer *s, uint64_t from, uint64_t last)
{
    const int e = last >= from ? list_result(s, recheck_want(&s->recheck, from, last)) : 0;

    s->passed = e == 0 ? MAX(s->passed, last) : s->passed;
    return e;
}

/* A node that would have to read the archive goes on with the last checkpoint there. */
static int pass_archive(struct signer *s)
{
    const uint64_t from = MAX(MAX(s->newest.index, s->passed) + 1, committed_first(s->committed));
    const uint64_t archived = s->log.archived(s->log.arg);
    struct frontier f;
    uint64_t last;

    s->archived = archived;
    last = from <= archived ? tree_find_stated(s->config.tree, &s->log, UINT64_MAX, &f) : 0;
    return last != 0 && f.index > s->newest.index ? pass(s, from, MIN(last - 1, archived)) : 0;
}

static int load(void *arg, struct consumer_place *ret)
{
    struct signer *s = arg;
    struct log_record r;
    const void *payload;
    int e;

    if (committed_get(s->committed, s->log.last(s->log.arg), &r, &payload) < 0 ||
        r.term >> CLUSTER_EPOCH_SHIFT != s->cluster.epoch)
        return job_fail(&s->job, -EAGAIN, "no record of this epoch is committed yet");
    if ((e = list_result(s, signed_open_folder(s->dir))) < 0)
        return e;
    close(e);
    if (s->loaded_epoch != s->cluster.epoch) {
        s->passed = s->written_index = 0;
        s->differs = (struct note){ 0 };
        s->is_checked = false;
    }
    s->loaded_epoch = s->cluster.epoch;
    s->entry = (struct signed_entry){ 0 };
    e = read_newest(s);
    /* A failover may have cut the newest checkpoint, so its place is checked first. */
    if (e == 0 && (s->is_checked || s->newest.index == 0 || s->newest.epoch == s->cluster.epoch))
        e = pass_archive(s);
    if (e < 0)
        return e;
    *ret =
        (struct consumer_place){ .at = { s->newest.epoch, s->newest.index, POSITION_RECORD_END } };
    /* The log may have another record there now. A restore may have changed only its time. */
    if (s->newest.epoch < s->cluster.epoch && is_ours(s, &s->newest))
        ret->time_ns = s->newest.time_ns;
    if (s->passed > s->newest.index)
        ret->at = (struct ingestion_id){ 0, s->passed, POSITION_RECORD_END };
    return 0;
}

/* Withdraws the newest checkpoint. One that both regions have signed stays. */
static int take_back(void *arg, enum follow_code why, uint64_t kept)
{
    struct signer *s = arg;

    assert(s->newest.index > kept);
    if (why == FOLLOW_AHEAD)
        return -EAGAIN;
    if (note_signers(&s->newest) == 2 || s->newest.epoch >= s->cluster.epoch)
        return raise_alarm(s, &s->newest, true);
    return tell_cut(s, &s->newest) ?: list_result(s, signed_cut(s->dir, s->newest.index));
}

/* Later checkpoints cover those that are gone, and the leader announces the keys again. */
static int missed(void *arg, uint64_t from, uint64_t first) { return 0; }

static int take_checkpoint(struct signer *s, const struct signed_entry *entry, uint64_t at)
{
    const struct note *n = &entry->note;
    const bool is_new = n->index > s->newest.index;
    struct frontier f;
    const bool states = frontier_decode(&f, entry->frontier, entry->frontier_bytes) == 0 &&
                        f.index == n->index && f.first > 0 && f.first <= at;
    int e = is_new && n->size < s->newest.size && !(states && follows_loss(s, f.first, false))
                ? DIFFERS
                : compare(s, n);

    if (e == DIFFERS) {
        e = states ? tree_is_void(s->config.tree, &s->log, &f, at) : 0;
        return e != 0 ? MIN(e, 0) : raise_alarm(s, n, false);
    }
    if (e < 0)
        return e;
    e = (is_new ? check_newest(s) : 0) ?: list(s, n);
    if (e < 0)
        return e;
    if (n->index > s->differs.index)
        s->differs = (struct note){ 0 };
    if (note_signers(n) == 2)
        s->waits_ns = 0;
    if (note_is_same(n, &s->newest))
        s->entry = *entry;
    if (is_new && s->cluster.state != CLUSTER_LEADER)
        s->sign_ns = job_now_ns(&s->job) + s->interval_ns;
    (void)look_at_members(s, s->cluster.node);
    return 0;
}

static int take(void *arg, const struct log_record *r, const void *payload, uint32_t slot)
{
    struct signer *s = arg;
    struct signed_entry entry;
    int e;

    if (!signed_entry_read(&entry, r, payload))
        return 0;
    e = list_result(s, signed_add_keys_of(s->dir, &entry, r->time_ns));
    if (e > 0)
        publish(s);
    return e < 0 ? e : note_signers(&entry.note) > 0 ? take_checkpoint(s, &entry, r->index) : 0;
}

static const struct consumer_kind consumer_kind = {
    .name = "signer",
    .skips_events = true,
    .load = load,
    .take_back = take_back,
    .missed = missed,
    .take = take,
};

/* Reads up to the record `last`. Returns 1 if there is more to read. The list is compared with the
 * tree when its place has been checked, which a step up to record 0 does. */
static int follow(struct signer *s, uint64_t last)
{
    const uint64_t archived = s->log.archived(s->log.arg);
    uint64_t both_index, next;
    int e;

    s->consumer.is_loaded &= s->consumer.place.at.index >= archived || archived == s->archived;
    s->consumer.is_loaded &= s->loaded_epoch == s->cluster.epoch;
    if (!s->consumer.is_loaded && (e = consumer_step(&s->consumer, &s->job, 0)) != 0)
        return e;
    if (!s->is_checked) {
        e = check_newest(s)
                ?: list_result(s, signed_single_since(s->dir, &s->single_ns, &both_index));
        if (e < 0)
            return e;
        s->both_index = both_index;
        s->is_checked = true;
        s->recheck.epoch = s->cluster.epoch;
        s->consumer.is_loaded = false; /* it may pass the archive now */
    }
    e = consumer_step(&s->consumer, &s->job, last);
    next = s->consumer.place.at.index + 1;
    return tree_is_hole(e) ? pass(s, next, MAX(next, archived)) ?: 1 : e;
}

/* --- signing ---------------------------------------------------------------------------------- */

/* If that time has not come, the next step is taken then. */
static bool is_due(struct signer *s, uint64_t at_ns)
{
    if (job_now_ns(&s->job) >= at_ns)
        return true;
    job_due(&s->job, at_ns);
    return false;
}

/* Does somebody wait for a checkpoint that this node could sign with this tree? One that it
 * has written counts at once, since it enters the list only when the tree has passed its record. */
static bool is_awaited(const struct signer *s, const struct frontier *f)
{
    const uint64_t wanted = cluster_hurried(s->config.cluster, CLUSTER_HURRY_SIGNER);

    return wanted > MAX(s->signed_index, s->written_index) && wanted <= f->index;
}

/* The last record up to which all events are in a listed checkpoint. The records after the newest
 * checkpoint count too, as long as they add no event to the tree. */
static uint64_t find_signed_index(const struct signer *s, const struct frontier *f)
{
    if (s->differs.index != 0)
        return 0;
    if (s->newest.index == 0 || !is_ours(s, &s->newest))
        return f->size == 0 ? f->index : 0;
    return signed_fits(&s->newest, f) ? MAX(f->index, s->newest.index) : s->newest.index;
}

/* Reads the key again, and announces it unless the list has it. */
static int renew_key(struct signer *s)
{
    struct signed_entry entry = { .key = {
                                      { .node = s->cluster.node, .region = s->cluster.region } } };
    char why[NOTE_WHY_BYTES];
    int e = secret_load(s->secret, s->config.config, why);

    s->key.node = 0;
    if (e < 0)
        return job_fail(&s->job, e, "%s", why);
    memcpy(entry.key[0].cluster_id, s->cluster.cluster_id, sizeof s->cluster.cluster_id);
    e = note_public_key(entry.key[0].bytes, s->secret)
            ?: list_result(s, signed_has_key(s->dir, &entry.key[0]));
    if (e == 0)
        e = commit(s, &entry);
    if (e < 0)
        return e;
    s->key = entry.key[0];
    s->key_ns = job_now_ns(&s->job) + s->interval_ns;
    return 0;
}

/* After retention, the leader announces all keys again, for new nodes and for restores. */
static int repeat_keys(struct signer *s)
{
    const uint64_t first = committed_first(s->committed), last = s->log.last(s->log.arg);
    struct signed_key *k;
    ssize_t n;
    int e;

    if (s->newest.index == 0 || first <= s->repeated + 1)
        return 0;
    k = malloc(NOTE_KEYS_MAX * sizeof *k);
    n = k != NULL ? signed_keys(s->dir, k, NOTE_KEYS_MAX) : -ENOMEM;
    e = list_result(s, n < 0 ? (int)n : 0);
    for (ssize_t i = 0; e == 0 && i < n; i++)
        e = commit(s, &(struct signed_entry){ .note.time_ns = k[i].time_ns, .key = { k[i].key } });
    free(k);
    if (e == 0)
        s->repeated = last;
    return e;
}

/* A tree that begins after record 1 may only be this node's part of the cluster's tree. It is the
 * whole one if a checkpoint has confirmed it, or if the node has seen all members begin to sign.
 * Only an accepted loss excuses a tree that does not extend the last checkpoint. */
static int check_beginning(struct signer *s, const struct frontier *f)
{
    struct signed_key *k;
    ssize_t n;
    int e = 0;

    if (f->first == 1 || (s->newest.index != 0 && compare(s, &s->newest) == FITS) ||
        follows_loss(s, f->first, true))
        return 0;
    if (s->newest.index != 0 && f->first > s->newest.index)
        return job_fail(&s->job, -ENOENT,
                        "the tree has begun anew with record %" PRIu64
                        ", and does not extend the last checkpoint: see docs/operate/proofs.md",
                        f->first);
    k = malloc(NOTE_KEYS_MAX * sizeof *k);
    n = k != NULL ? signed_keys(s->dir, k, NOTE_KEYS_MAX) : 0;
    (void)look_at_members(s, s->cluster.node);
    for (pb_size_t m = 0; e == 0 && m < s->self.members_count; m++) {
        ssize_t i = 0;

        while (i < n && k[i].key.node != s->self.members[m].node)
            i++;
        if (i >= n)
            e = job_fail(&s->job, -ENOKEY,
                         "this node lacks the tree's beginning and the key of node %u; start that "
                         "node, or run sluice cluster transfer",
                         s->self.members[m].node);
    }
    free(k);
    if (e == 0 && s->newest.index == 0)
        report_warn("tree_begins_anew",
                    "the log states no hashes in front of record %" PRIu64
                    ", so a tree begins there, which extends no earlier checkpoint",
                    f->first);
    return e;
}

/* Before the leader's own first record, an earlier leader may still have stated another tree.
 * An accepted loss that no checkpoint covers is signed at once, and by a follower too if it has the
 * old tree, because the other nodes are about to give that up. */
static int sign_first(struct signer *s, const struct frontier *f, bool leads)
{
    const struct tiers_hole *lost =
        find_loss(s, MAX(MIN(f->index, s->log.archived(s->log.arg)), f->first - 1));
    const struct merkle_hash root = frontier_root(f);
    struct signed_entry entry = { .note = { .size = f->size, .index = f->index },
                                  .key = { s->key } };
    const uint64_t now_ns = job_now_ns(&s->job);
    struct log_record r;
    const void *payload;
    int e;

    if (!leads && (lost == NULL || f->first > s->newest.index))
        return 0;
    /* A node that is new or was behind cannot read a checkpoint that retention has passed. */
    if (lost == NULL && (f->size == 0 || (signed_fits(&s->newest, f) && is_ours(s, &s->newest) &&
                                          s->newest.index >= committed_first(s->committed))))
        return 0;
    if (f->index <= s->newest.index || committed_get(s->committed, f->index, &r, &payload) < 0 ||
        r.term != s->cluster.term ||
        ((lost == NULL || lost == s->covered) && !is_awaited(s, f) && !is_due(s, s->sign_ns)))
        return 0;
    memcpy(entry.note.cluster_id, s->cluster.cluster_id, sizeof entry.note.cluster_id);
    memcpy(entry.note.root, root.bytes, sizeof root.bytes);
    entry.note.epoch = r.term >> CLUSTER_EPOCH_SHIFT;
    entry.note.time_ns = r.time_ns;
    entry.frontier_bytes = (uint32_t)frontier_encode(f, entry.frontier);
    e = check_newest(s) ?: check_beginning(s, f)
            ?: note_sign(&entry.note.by[0], &entry.note, &s->key, s->secret) ?: commit(s, &entry);
    if (e < 0)
        return e;
    s->sign_ns = now_ns + s->interval_ns;
    s->written_index = f->index;
    s->covered = lost;
    return 0;
}

/* Majorities of both regions must have the record, so that no failover can cut it. All of the text
 * is compared with the own log, and it is in the list before the signature leaves the node. */
static int sign_second(struct signer *s)
{
    const struct cluster_common *c = s->config.common;
    const uint64_t now_ns = job_now_ns(&s->job);
    struct signed_entry entry = s->entry;
    struct note *n = &entry.note;
    struct log_record r;
    const void *payload;
    int e;

    if (note_signers(n) != 1 || n->by[0].region == s->cluster.region || !is_ours(s, n))
        return 0;
    if (c->region_epoch != s->cluster.epoch || c->region_index < n->index) {
        job_due(&s->job, now_ns + RANK_NS); /* the leader's word may come without a commit */
        return 0;
    }
    s->waits_ns = s->waits_ns ?: now_ns;
    e = look_at_members(s, s->cluster.node);
    if (e < 0 || !is_due(s, s->waits_ns + (uint64_t)e * RANK_NS) || s->key.node == 0 ||
        committed_get(s->committed, n->index, &r, &payload) < 0)
        return 0;
    if (memcmp(s->key.bytes, entry.key[0].bytes, NOTE_KEY_BYTES) == 0)
        return job_fail(&s->job, -EKEYREJECTED,
                        "this node has the same key as node %u of the other region", n->by[0].node);
    if (r.term >> CLUSTER_EPOCH_SHIFT != n->epoch || r.time_ns != n->time_ns)
        return raise_alarm(s, n, false);
    e = compare(s, n);
    if (e != FITS)
        return e == DIFFERS ? raise_alarm(s, n, true) : e < 0 ? e : 0;
    entry.key[1] = s->key;
    return note_sign(&n->by[1], n, &s->key, s->secret) ?: list(s, n) ?: commit(s, &entry);
}

/* --- the job ---------------------------------------------------------------------------------- */

/* Returns 1 if there is more to do at once. */
static int turn(struct signer *s)
{
    const uint64_t history = s->log.history(s->log.arg);
    struct frontier f;
    bool leads;
    int e;

    committed_rest(s->committed);
    cluster_status(s->config.cluster, &s->cluster); /* the epoch, before the tree */
    if (s->is_forked || !s->config.is_on(s->config.arg)) {
        consumer_release(&s->consumer);
        job_reach(&s->job, history, 0);
        return 0;
    }
    leads = s->cluster.state == CLUSTER_LEADER;
    if (!s->has_led && s->newest.index != 0)
        publish(s);
    s->has_led = leads && s->newest.index != 0;
    if (tree_now(s->config.tree, &f) < 0 || f.index < s->log.archived(s->log.arg) ||
        (!leads && s->cluster.state != CLUSTER_FOLLOWER))
        return 0;
    e = follow(s, f.index);
    if (e == 0 && s->recheck.differs && s->newest.index != 0)
        e = raise_alarm(s, &s->newest, true);
    if (e != 0)
        return e;
    /* The operator has removed the node that signed something else. */
    if (s->differs.index != 0 && is_ours(s, &s->differs) &&
        look_at_members(s, s->differs.by[0].node) < 0)
        s->differs = (struct note){ 0 };
    s->signed_index = find_signed_index(s, &f);
    job_reach(&s->job, history, s->signed_index);
    if (s->differs.index != 0)
        return 0;
    if (is_due(s, s->key_ns) || (s->key.node == 0 && (s->newest.index != 0 || is_awaited(s, &f))))
        e = renew_key(s);
    job_due(&s->job, s->key_ns);
    e = e ?: sign_second(s) ?: s->key.node != 0 ? sign_first(s, &f, leads) : 0;
    return e ?: leads ? repeat_keys(s) : 0;
}

static void show(struct signer *s)
{
    sluice_v1_SignedStatus t = {
        .size = s->newest.size,
        .index = s->newest.index,
        .time_ns = s->newest.time_ns,
        .signatures = note_signers(&s->newest),
        .single_ns = s->single_ns,
        .differs_at = s->differs.index,
    };

    if (t.differs_at != 0)
        snprintf(t.problem, sizeof t.problem,
                 "checkpoint differs: this node's events up to record %" PRIu64
                 " are not those that node %u has signed, so it signs nothing; run sluice audit "
                 "verify",
                 t.differs_at, s->differs.by[0].node);
    pthread_mutex_lock(&s->lock);
    s->shown = t;
    s->shows_two_regions = s->has_two_regions;
    pthread_mutex_unlock(&s->lock);
}

static int step(void *arg, struct job *j)
{
    struct signer *s = arg;
    char why[NOTE_WHY_BYTES];
    int e;

    if (s->quiet_ns == 0) {
        s->sign_ns = s->key_ns = s->quiet_ns = job_now_ns(j) + s->interval_ns;
        (void)secret_load(s->secret, s->config.config, why); /* makes it; renew_key() reports */
    }
    e = turn(s);
    show(s);
    if (tiers_hole_at(s->recheck.hole_last) != NULL)
        job_wake(&s->recheck.job);
    if (s->is_forked) /* that has its own alarm; the next step releases the log */
        return e < 0;
    return e < 0 && job_now_ns(j) < s->quiet_ns ? -EAGAIN : e;
}

static const struct job_kind job_kind = {
    .name = "signer",
    .report = "checkpoints_not_signed",
    .failure = "checkpoints are not signed",
    .problem = "proofs",
    .events = JOB_ON_LOG | JOB_ON_SETTINGS | JOB_ON_CONSUMER,
    .pace_ns = 100 * NS_PER_MS,
    .retry_ns_min = 250 * NS_PER_MS,
    .retry_ns_max = 2 * NS_PER_S,
    .step = step,
};

static uint64_t last_lost(void *cluster)
{
    struct cluster_tiers t;

    return cluster_tiers(cluster, &t) == 0 ? t.lost : 0;
}

int signer_start(struct signer **ret, const struct signer_config *config)
{
    struct signer *s;
    int e;

    tree_watch_losses(config->tree, last_lost, config->cluster);
    if (config->config->audit.sign_interval_s == 0)
        return 0;
    s = calloc(1, sizeof *s);
    if (s == NULL)
        return -ENOMEM;
    s->config = *config;
    s->dir = config->config->data.dir;
    s->interval_ns = config->config->audit.sign_interval_s * NS_PER_S;
    pthread_mutex_init(&s->lock, NULL);
    e = committed_open(&s->committed, config->cluster, config->store, config->log_dir);
    if (e == 0) {
        s->log = committed_source(s->committed, NULL, NULL);
        consumer_init(&s->consumer, &consumer_kind, s, &s->log, config->consumers);
        e = recheck_start(&s->recheck, &s->config) ?: job_start(&s->job, &job_kind, s);
    }
    if (e == 0 && config->access->bucket != NULL)
        e = publisher_start(&s->publisher, &s->config);
    if (e < 0)
        signer_close(s);
    else
        *ret = s;
    return e;
}

void signer_stop(struct signer *s)
{
    if (s == NULL)
        return;
    job_stop(&s->job);
    job_stop(&s->publisher.job);
    job_stop(&s->recheck.job);
}

void signer_close(struct signer *s)
{
    if (s == NULL)
        return;
    signer_stop(s);
    recheck_fini(&s->recheck);
    committed_close(s->committed);
    pthread_mutex_destroy(&s->lock);
    explicit_bzero(s->secret, sizeof s->secret);
    free(s);
}

int signer_fetch(struct signer *s, struct job *j, const char *name, struct buffer *ret)
{
    return s != NULL ? publish_fetch(s->config.access, j, name, ret) : -ENOENT;
}

int signer_mend_span(struct signer *s, struct bucket_call *call, const char *name)
{
    return s != NULL ? publish_mend_span(&s->config, call, name, &(uint64_t){ 0 }) : -ENOENT;
}

int signer_trusts(struct signer *s, uint64_t from, uint64_t last)
{
    return recheck_want(&s->recheck, from, last);
}

uint64_t signer_both_index(const struct signer *s) { return s != NULL ? s->both_index : 0; }

bool signer_status(struct signer *s, sluice_v1_SignedStatus *ret)
{
    uint64_t now_ns, unread;
    bool has_two_regions;

    if (s == NULL)
        return false;
    now_ns = job_unix_ns(&s->job);
    unread = s->recheck.hole_last;
    pthread_mutex_lock(&s->lock);
    *ret = s->shown;
    has_two_regions = s->shows_two_regions;
    pthread_mutex_unlock(&s->lock);
    ret->single_ns = ret->single_ns != 0 && now_ns > ret->single_ns ? now_ns - ret->single_ns : 0;
    for (unsigned i = 0; i < 2 && ret->differs_at == 0; i++) {
        struct job_status j;

        job_status(i == 0 ? &s->publisher.job : &s->job, &j);
        if (j.state == JOB_FAILS)
            snprintf(ret->problem, sizeof ret->problem, "%.199s", j.text);
    }
    if (ret->problem[0] == '\0')
        publisher_problem(&s->publisher, ret->problem, sizeof ret->problem);
    if (ret->problem[0] == '\0' && unread != 0)
        snprintf(ret->problem, sizeof ret->problem,
                 "checkpoints and keys up to record %" PRIu64
                 " may be missing on this node, which could not read the archive",
                 unread);
    if (ret->problem[0] == '\0' && has_two_regions && ret->single_ns > SINGLE_NS_MAX)
        snprintf(ret->problem, sizeof ret->problem,
                 "checkpoints have had only one region's signature for %" PRIu64 " s",
                 (uint64_t)(ret->single_ns / NS_PER_S));
    return true;
}
