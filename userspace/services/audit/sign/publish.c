/*
 * publish.c - see publish.h.
 *
 * Every log.scrub_pause_s, the leader checks and repairs 256 objects of each kind in the bucket.
 */
#include "audit/sign/publish.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "archive/catalog.h"
#include "base/crypto/encrypted_file.h"
#include "base/report.h"
#include "base/text.h"
#include "audit/tree/signed_list.h"

#define CHECKPOINTS "checkpoints/"
#define CHECKED     256u /* spans, and as many checkpoints, after each pause */

static struct bucket_object object_of(const struct note *n)
{
    struct bucket_object o = { .is_locked = true };

    snprintf(o.name, sizeof o.name, CHECKPOINTS "%020" PRIu64 "-e%" PRIu64 "-s%u.note", n->index,
             n->epoch, note_signers(n));
    return o;
}

static struct bucket_object key_object(const struct note_key *k, bool is_shared,
                                       char ret_text[NOTE_BYTES_MAX])
{
    struct bucket_object o = { .is_locked = true };
    char hex[17] = "", cluster[17] = "", more[24] = "";

    text_hex_put(hex, k->bytes, 8);
    text_hex_put(cluster, k->cluster_id, 8);
    if (is_shared)
        snprintf(more, sizeof more, "-%s-r%u", cluster, k->region);
    snprintf(o.name, sizeof o.name, "signers/node-%u-%s%s.pub", k->node, hex, more);
    note_key_put(ret_text, k);
    memcpy(ret_text + strlen(ret_text), "\n", 2);
    return o;
}

static int fetch_from(struct archive_access *a, struct bucket *b, struct bucket_call *call,
                      const char *name, struct buffer *ret)
{
    const struct byte_sink to = byte_sink_memory(ret);
    struct bucket_object o = { 0 };
    struct byte_source from;
    void *data;
    int e;

    snprintf(o.name, sizeof o.name, "%s", name);
    if ((e = bucket_stat(b, call, &o)) < 0 || o.bytes == 0 || o.bytes > SPAN_BYTES_MAX)
        return e ?: -EBADMSG;
    data = malloc(o.bytes);
    from = byte_source_memory(data, o.bytes, name);
    e = data != NULL ? bucket_read(b, call, &o, data, o.bytes, 0) : -ENOMEM;
    if (e == 0)
        e = encrypted_file_is(data, o.bytes)
                ? encrypted_file_read(a->ring, name, &from, &to, call->why)
                : to.write(to.arg, data, o.bytes, 0);
    free(data);
    return e;
}

static int create(struct publisher *p, struct bucket_object *o, const char *text)
{
    int e;

    o->bytes = strlen(text);
    e = bucket_create(p->config->access->bucket, &p->call, o, text);
    return e == -EEXIST ? 0 : e;
}

/* They are written in order, so the bucket has all that precede the newest one that it has. */
static int put_checkpoints(struct publisher *p)
{
    const char *dir = p->config->config->data.dir;
    char text[NOTE_BYTES_MAX];
    uint64_t from = UINT64_MAX;
    struct bucket_object o;
    struct note n;
    int e;

    while ((e = signed_before(dir, from, &n)) == 0) {
        o = object_of(&n);
        e = bucket_stat(p->config->access->bucket, &p->call, &o);
        if (e != -ENOENT)
            break;
        from = n.index;
    }
    if (e < 0 && e != -ENOENT)
        return e;
    while ((e = signed_covering(dir, from, &n)) == 0) {
        o = object_of(&n);
        note_put(text, &n);
        if ((e = create(p, &o, text)) < 0)
            return e;
        from = n.index + 1;
        job_progress(&p->job);
    }
    return e == -ENOENT ? 0 : e;
}

/* Ends the listing with 1 once that has passed the wanted checkpoint, or with -ENOENT if the list
 * has no more. */
static int find_gap(void *arg, const struct bucket_object *o)
{
    struct publisher *p = arg;
    const int order = strcmp(o->name, object_of(&p->wanted).name);

    job_progress(&p->job);
    if (order != 0)
        return order > 0;
    return signed_covering(p->config->config->data.dir, p->wanted.index + 1, &p->wanted);
}

/* An older one may have been lost, also from the bucket before a move. */
static int fill_gaps(struct publisher *p)
{
    struct bucket_object o = { 0 };
    struct bucket_listing l = { .prefix = CHECKPOINTS, .each = find_gap, .arg = p };
    char text[NOTE_BYTES_MAX];
    int e = 0;

    for (uint64_t from = 0; !p->has_no_gaps; from = p->wanted.index + 1, l.after = o.name) {
        e = signed_covering(p->config->config->data.dir, from, &p->wanted)
                ?: bucket_list(p->config->access->bucket, &p->call, &l);
        p->has_no_gaps = e == -ENOENT;
        if (e < 0)
            break;
        o = object_of(&p->wanted);
        note_put(text, &p->wanted);
        if ((e = create(p, &o, text)) < 0)
            break;
    }
    return p->has_no_gaps ? 0 : e;
}

/* With audit.key_file, a restored node has the same key in another cluster, and the object of that
 * one may have the short name. Returns 1, 0, or why the bucket does not tell. */
static int is_shared(struct publisher *p, const struct note_key *k)
{
    struct archive_access *a = p->config->access;
    struct note_keys *there = calloc(1, sizeof *there);
    char text[NOTE_BYTES_MAX];
    const struct bucket_object o = key_object(k, false, text);
    struct buffer read = { 0 };
    const int e = there != NULL ? fetch_from(a, a->bucket, &p->call, o.name, &read) : -ENOMEM;
    const bool is = e == 0 && note_keys_parse(there, (const char *)read.data, read.bytes) == NULL &&
                    memcmp(there->at[0].bytes, k->bytes, sizeof k->bytes) == 0 &&
                    memcmp(&there->at[0], k, sizeof *k) != 0;

    free(read.data);
    free(there);
    if (e == -ENOENT || e == -EBADMSG || e == -EILSEQ || e == -ENOMEDIUM || e == -EACCES)
        return 0; /* check_object() deals with these */
    return e ?: is;
}

/* *done: the number of keys that the bucket has. A new one may be anywhere in the list. */
static int put_keys(struct publisher *p, ssize_t *done)
{
    struct signed_key *k = malloc(NOTE_KEYS_MAX * sizeof *k);
    const ssize_t n =
        k != NULL ? signed_keys(p->config->config->data.dir, k, NOTE_KEYS_MAX) : -ENOMEM;
    int e = n < 0 ? (int)n : 0;

    for (ssize_t i = 0; e == 0 && *done < n && i < n; i++) {
        char text[NOTE_BYTES_MAX];
        struct bucket_object o = key_object(&k[i].key, false, text);

        e = create(p, &o, text) ?: is_shared(p, &k[i].key);
        if (e == 1) {
            o = key_object(&k[i].key, true, text);
            e = create(p, &o, text);
        }
    }
    if (e == 0)
        *done = n;
    free(k);
    return e;
}

/* --- tiles ------------------------------------------------------------------------------------ */

/* With a checkpoint, hashes in clear text would let anybody test a guess of single events. */
static int put_span(const struct signer_config *config, struct bucket_call *call, uint64_t first,
                    uint64_t end, bool replaces)
{
    struct archive_access *a = config->access;
    struct buffer plain = { 0 }, encrypted = { 0 };
    const struct buffer *body = a->ring != NULL ? &encrypted : &plain;
    struct bucket_object o = { .is_locked = true };
    struct span span;
    int e =
        tree_span_name(config->tree, end, o.name) ?: tree_span(config->tree, first, end, &plain);

    if (e == 0 && span_parse(&span, o.name, plain.data, plain.bytes) < 0)
        e = -EAGAIN; /* the tree was cut meanwhile */
    if (e == 0 && a->ring != NULL) {
        const struct byte_source from = byte_source_memory(plain.data, plain.bytes, o.name);
        const struct byte_sink to = byte_sink_memory(&encrypted);

        e = encrypted_file_write(a->ring, o.name, &from, &to, call->why);
    } else if (e == 0) {
        e = catalog_check_keyless(a->bucket, call);
    }
    o.bytes = body->bytes;
    e = e ?: (replaces ? bucket_replace : bucket_create)(a->bucket, call, &o, body->data);
    free(plain.data);
    free(encrypted.data);
    return e == -EEXIST ? 0 : e;
}

/* Returns 1 if the bucket has a span that ends there, or if this node cannot give one. */
static int has_span(struct publisher *p, uint64_t end)
{
    struct bucket_object o = { 0 };
    int e = end > 0 ? tree_span_name(p->config->tree, end, o.name) : -ENOENT;

    if (e < 0)
        return e == -ENOENT ? 1 : e;
    e = bucket_stat(p->config->access->bucket, &p->call, &o);
    return e == 0 ? 1 : e == -ENOENT ? 0 : e;
}

/* Spans end with a checkpoint, or at a multiple of SPAN_TILES_MAX. Those of the second kind are
 * whole, so that a reader needs few. They are written in order, like the checkpoints. */
static int put_spans(struct publisher *p, uint64_t end)
{
    uint64_t from = end - end % SPAN_TILES_MAX;
    int e = has_span(p, end);

    if (e == 0 && p->tiles > from && p->tiles < end && (e = has_span(p, p->tiles)) > 0) {
        from = p->tiles;
        e = 0;
    }
    if (e != 0)
        return MIN(e, 0);
    while (from != p->tiles && (e = has_span(p, from)) == 0)
        from -= SPAN_TILES_MAX;
    while ((e >= 0 || e == -ENOENT) && from < end) {
        const uint64_t to = MIN(end, from - from % SPAN_TILES_MAX + SPAN_TILES_MAX);

        e = put_span(p->config, &p->call, from, to, false);
        from = to;
        job_progress(&p->job);
    }
    return e == -ENOENT ? 0 : e;
}

static int put_tiles(struct publisher *p)
{
    struct note n;
    int e = signed_newest(p->config->config->data.dir, &n);

    if (e < 0 || !p->config->is_on(p->config->arg))
        return e == -ENOENT ? 0 : e;
    e = put_spans(p, n.size / TILE_LEAVES);
    p->tiles = e == 0 ? n.size / TILE_LEAVES : p->tiles;
    return e;
}

int publish_fetch(struct archive_access *a, struct job *j, const char *name, struct buffer *ret)
{
    struct bucket_call call = { .stop = &j->thread.stop };
    int e = a->bucket != NULL ? fetch_from(a, a->bucket, &call, name, ret) : -ENOENT;

    for (unsigned i = 0; (e == -ENOENT || e == -ENOMEDIUM) && i < ACCESS_BUCKETS_MAX; i++) {
        struct bucket *b;

        pthread_mutex_lock(&a->lock);
        b = a->other[i];
        pthread_mutex_unlock(&a->lock);
        e = b != NULL ? fetch_from(a, b, &call, name, ret) : e;
    }
    return e == -ENOMEDIUM ? -ENOENT : e;
}

/* One garbled read proves nothing. The name says what the span must have, so any node may write. */
int publish_mend_span(const struct signer_config *config, struct bucket_call *call,
                      const char *name, uint64_t *ret_first)
{
    const uint64_t end = strtoull(name + strlen(SPAN_FOLDER), NULL, 10);
    struct archive_access *a = config->access;
    struct buffer plain = { 0 };
    char own[SPAN_NAME_BYTES];
    struct span span = { 0 };
    int e = -EILSEQ;

    if (end == 0 || tree_span_name(config->tree, end, own) < 0 || strcmp(name, own) != 0)
        return -ENOENT;
    for (unsigned i = 0; i < 2 && (e == -EILSEQ || e == -EBADMSG); i++) {
        plain.bytes = 0;
        e = fetch_from(a, a->bucket, call, name, &plain)
                ?: span_parse(&span, name, plain.data, plain.bytes);
    }
    free(plain.data);
    *ret_first = e == 0 ? span.from.size / TILE_LEAVES : end - 1 - (end - 1) % SPAN_TILES_MAX;
    if (e != -EILSEQ && e != -EBADMSG && e != -ENOENT)
        return e;
    e = catalog_check_owner(a->bucket, call, cluster_id(config->cluster))
            ?: put_span(config, call, *ret_first, end, true);
    if (e == 0)
        report_warn("archive_damaged", "%s was damaged or missing, and is written again", name);
    return e;
}

/* --- the regular check ------------------------------------------------------------------------ */

enum finding { WHOLE, DAMAGED, DIFFERS };

struct checker {
    struct signed_key listed[NOTE_KEYS_MAX];
    struct note_keys keys, read;
    char text[NOTE_BYTES_MAX]; /* what the object should have */
    struct note note;          /* the same; index 0: it is a key */
};

/* Another text is evidence of a fork, unless each of its signatures is known to be wrong. The same
 * text may have another second signer. */
static enum finding judge(struct checker *c, const char *text, size_t bytes)
{
    char why[NOTE_WHY_BYTES];
    struct note n;

    if (bytes == strlen(c->text) && memcmp(text, c->text, bytes) == 0)
        return WHOLE;
    c->read.n = 0;
    if (c->note.index == 0)
        return note_keys_parse(&c->read, text, bytes) != NULL || c->read.n == 0 ? DAMAGED : DIFFERS;
    if (note_parse_for(&n, text, bytes, &c->keys) != NULL)
        return DAMAGED;
    if (note_is_same(&n, &c->note))
        return note_verify(&n, c->keys.at, c->keys.n, why) > 0 ? WHOLE : DAMAGED;
    for (unsigned i = 0; i < note_signers(&n); i++) {
        struct note one = n;

        one.by[0] = n.by[i];
        one.by[1].node = 0;
        if (note_verify(&one, c->keys.at, c->keys.n, why) != -EBADMSG)
            return DIFFERS;
    }
    return DAMAGED;
}

/* name NULL: all objects. */
static void note_soundness(struct publisher *p, const char *name, bool is_sound)
{
    pthread_mutex_lock(&p->job.thread.lock);
    for (unsigned i = p->unsound_n; i-- > 0;) {
        if (name == NULL || strcmp(p->unsound[i], name) == 0)
            memmove(p->unsound[i], p->unsound[--p->unsound_n], sizeof *p->unsound);
    }
    if (name != NULL && !is_sound && p->unsound_n < sizeof p->unsound / sizeof *p->unsound)
        snprintf(p->unsound[p->unsound_n++], sizeof *p->unsound, "%s", name);
    pthread_mutex_unlock(&p->job.thread.lock);
}

void publisher_problem(struct publisher *p, char *ret, size_t bytes)
{
    if (p->config == NULL)
        return;
    pthread_mutex_lock(&p->job.thread.lock);
    if (p->unsound_n > 0)
        snprintf(ret, bytes,
                 "the bucket's %.120s is not what this node has: run sluice archive verify",
                 p->unsound[p->unsound_n - 1]);
    pthread_mutex_unlock(&p->job.thread.lock);
}

/* One garbled read proves nothing. -ENOENT: the object is missing. One that is frozen or refused is
 * no error, so that it does not keep the others from their check. */
static int check_object(struct publisher *p, struct checker *c, struct bucket_object *o)
{
    struct archive_access *a = p->config->access;
    struct buffer read = { 0 };
    enum finding v = DAMAGED;
    bool differs = false;
    int e = 0;

    for (unsigned i = 0; i < 2 && e == 0 && v != WHOLE; i++) {
        read.bytes = 0;
        e = fetch_from(a, a->bucket, &p->call, o->name, &read);
        v = e == 0 ? judge(c, (const char *)read.data, read.bytes) : DAMAGED;
        differs |= v == DIFFERS;
        e = e == -EBADMSG || e == -EILSEQ ? 0 : e;
    }
    free(read.data);
    job_progress(&p->job);
    if (e == -ENOENT || v == WHOLE)
        note_soundness(p, o->name, true);
    if (e < 0 || v == WHOLE)
        return e == -ENOMEDIUM || e == -EACCES ? 0 : e;
    o->bytes = strlen(c->text);
    if (differs)
        report_error("archive_damaged", "%s is not what this node has, and is kept as evidence",
                     o->name);
    else if ((e = bucket_replace(a->bucket, &p->call, o, c->text)) < 0)
        report_error("archive_damaged", "%s is damaged, and cannot be written again: %s", o->name,
                     p->call.why);
    else
        report_warn("archive_damaged", "%s was damaged, and is written again", o->name);
    note_soundness(p, o->name, !differs && e == 0);
    return 0;
}

static int check_keys(struct publisher *p, struct checker *c)
{
    const ssize_t n = signed_keys(p->config->config->data.dir, c->listed, NOTE_KEYS_MAX);
    int e = n < 0 ? (int)n : 0;

    for (ssize_t i = 0; e == 0 && i < n; i++) {
        const struct note_key *k = &c->listed[i].key;
        const int shared = is_shared(p, k);
        struct bucket_object o = key_object(k, shared == 1, c->text);

        if (shared < 0)
            return shared;
        c->keys.at[c->keys.n++] = *k;
        e = check_object(p, c, &o);
        e = e == -ENOENT ? create(p, &o, c->text) : e;
    }
    return e;
}

/* Goes backwards. A checkpoint of both regions may also be there with its first signature alone.
 * Its span may lie beside the way of a new node, but a drill reads that one, too. */
static void check_checkpoints(struct publisher *p, struct checker *c)
{
    char span[SPAN_NAME_BYTES];
    struct note *n = &c->note;
    int e = 0;

    for (unsigned i = 0; e == 0 && i < CHECKED; i++) {
        e = signed_before(p->config->config->data.dir, p->check_index ?: UINT64_MAX, n);
        p->check_index = e == 0 ? n->index : 0;
        if (e == 0 && has_span(p, n->size / TILE_LEAVES) > 0 &&
            tree_span_name(p->config->tree, n->size / TILE_LEAVES, span) == 0)
            (void)publish_mend_span(p->config, &p->call, span, &(uint64_t){ 0 });
        for (; e == 0 && note_signers(n) > 0; n->by[note_signers(n) - 1].node = 0) {
            struct bucket_object o = object_of(n);

            note_put(c->text, n);
            e = check_object(p, c, &o);
            e = e == -ENOENT ? 0 : e;
        }
    }
}

static void check_list(struct publisher *p)
{
    struct bucket *b = p->config->access->bucket;
    struct checker *c = calloc(1, sizeof *c);

    if (c != NULL && bucket_gate(b) == BUCKET_OPEN &&
        catalog_check_owner(b, &p->call, cluster_id(p->config->cluster)) == 0 &&
        check_keys(p, c) == 0) {
        check_checkpoints(p, c);
        p->has_no_gaps = false;
        (void)fill_gaps(p); /* a failure is repeated, and reported, with the next checkpoint */
    }
    free(c);
}

/* Follows the spans as a new node does. */
static void check_spans(struct publisher *p)
{
    for (unsigned i = 0; p->tiles != 0 && i < CHECKED; i++) {
        const uint64_t end = p->check_end ?: p->tiles;
        char name[SPAN_NAME_BYTES];

        p->check_end = 0;
        if (tree_span_name(p->config->tree, end, name) < 0 ||
            publish_mend_span(p->config, &p->call, name, &p->check_end) < 0 || p->check_end == 0)
            break;
        job_progress(&p->job);
    }
}

/* Checks a part after each pause of the scrub, and never fails the job: `sluice archive verify`
 * names what cannot be mended here, and the archiver tells of a bucket that is away. */
static void check(struct publisher *p)
{
    const struct config *config = p->config->config;
    const uint64_t now_ns = job_now_ns(&p->job);
    struct cluster_status c;

    if (p->keys == 0 || config->log.scrub_bytes_per_s == 0)
        return;
    cluster_status(p->config->cluster, &c);
    if (c.state != CLUSTER_LEADER) {
        note_soundness(p, NULL, true); /* the new leader checks */
        return;
    }
    if (p->check_ns != 0 && now_ns >= p->check_ns) {
        check_spans(p);
        check_list(p);
    }
    if (now_ns >= p->check_ns)
        p->check_ns = job_now_ns(&p->job) + config->log.scrub_pause_s * NS_PER_S;
    job_due(&p->job, p->check_ns);
}

/* --- the job ---------------------------------------------------------------------------------- */

static int put_all(struct publisher *p)
{
    int e =
        catalog_check_owner(p->config->access->bucket, &p->call, cluster_id(p->config->cluster));

    return e ?: put_keys(p, &p->keys) ?: put_checkpoints(p) ?: put_tiles(p);
}

static int step(void *arg, struct job *j)
{
    struct publisher *p = arg;
    const bool is_due = atomic_exchange(&p->is_due, false);
    int e;

    p->call = (struct bucket_call){ .stop = &j->thread.stop };
    e = is_due ? put_all(p) : 0;
    if (e == 0) {
        check(p); /* also if a gap cannot be filled */
        p->call.why[0] = '\0';
        e = is_due ? fill_gaps(p) : 0;
    }
    if (e == 0)
        return 0;
    p->is_due = true;
    /* The archiver has yet to claim a new bucket. */
    return job_fail(j, e == -ENOENT ? -EAGAIN : e, "%s",
                    p->call.why[0] != '\0' ? p->call.why : strerror(-e));
}

static const struct job_kind kind = {
    .name = "publish",
    .report = "checkpoints_not_published",
    .failure = "checkpoints do not reach the bucket",
    .problem = "proofs",
    .retry_ns_min = NS_PER_S,
    .retry_ns_max = 30 * NS_PER_S,
    .step = step,
};

int publisher_start(struct publisher *p, const struct signer_config *config)
{
    p->config = config;
    return job_start(&p->job, &kind, p);
}

void publisher_wake(struct publisher *p)
{
    p->is_due = true;
    job_wake(&p->job);
}
