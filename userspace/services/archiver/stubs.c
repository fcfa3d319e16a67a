/*
 * stubs.c - keeps this node's stubs in step with the catalog.
 */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "archiver/archiver_private.h"
#include "archive/locator.h"
#include "base/crypto/cipher.h"
#include "cluster/copy/log_keys.h"
#include "cluster/disk/base.h"
#include "cluster/disk/stub.h"
#include "cluster/node/stub_loan.h"
#include "cluster/snapshot/epoch_end.h"

struct match {
    struct archiver *a;
    struct disk *disk;
    bool all;
    enum { STUB_FOUND = 1, STUB_IS_STALE = 2 } * found; /* for each object of the catalog */
    int ours, stubs;
    uint64_t from; /* the lowest first record of a stub */
    uint64_t end;  /* of the stubs that follow the log's beginning without a gap */
};

static bool has_range(const struct catalog *c, size_t i, const struct pack_name *name)
{
    return i < c->n && c->at[i].first == name->first && c->at[i].last == name->last;
}

/* The object of exactly this range that is known to have the stub, or NULL. If two seem to have
 * it, the stub of one has replaced the other's. */
static struct catalog_object *known(const struct catalog *c, const struct pack_name *name)
{
    const struct catalog_object range = { .first = name->first, .last = name->last };
    struct catalog_object *o = NULL;

    for (size_t i = catalog_position(c, &range); has_range(c, i, name); i++) {
        if (c->at[i].notes.has_stub && o != NULL)
            return NULL;
        o = c->at[i].notes.has_stub ? &c->at[i] : o;
    }
    return o != NULL && catalog_is_good(o) ? o : NULL;
}

/* Do good packs with other stubs have all its records? */
static bool is_replaced(const struct archiver *a, const struct pack_name *name)
{
    uint64_t end = (name->first > a->facts.first ? name->first : a->facts.first) - 1;
    const uint64_t begin = end;

    CATALOG_EACH (o, &a->catalog) {
        if (o->first <= end + 1 && o->last > end && o->notes.has_stub && catalog_is_good(o) &&
            (o->first != name->first || o->last != name->last))
            end = o->last;
    }
    return end > begin && begin < name->last && end >= name->last;
}

static int match_stub(void *arg, const struct pack_name *name)
{
    struct match *m = arg;
    struct archiver *a = m->a;
    const struct catalog_object range = { .first = name->first, .last = name->last };
    struct catalog_object named, *o = m->all ? NULL : known(&a->catalog, name);
    char text[STUB_LOCATOR_BYTES];
    struct locator l;

    m->stubs++;
    m->from = MIN(m->from, name->first);
    if (o != NULL) {
        m->ours++;
    } else if (stub_locator(m->disk, name, text) == 0 && locator_read(text, &l) == 0 &&
               strcmp(l.url, bucket_url(a->bucket)) == 0) {
        m->ours++;
        (void)catalog_name_read(l.object.name, &named);
        /* A stub that a failover has shortened does not stand for its whole pack. */
        o = named.last == name->last ? catalog_find(&a->catalog, &named) : NULL;
        /* It is written again even beside one that has the mark, since readers take either. */
        if (o != NULL && o->has[CATALOG_LOST] && l.object.thaw != BUCKET_LOST) {
            m->found[o - a->catalog.at] |= STUB_IS_STALE;
            o = NULL;
        }
        pthread_mutex_lock(&a->job.thread.lock);
        if (o != NULL) {
            o->notes.fetched_until_s = l.fetched_until_s;
            o->notes.good_bytes = o->notes.good_bytes ?: l.object.bytes;
        }
        pthread_mutex_unlock(&a->job.thread.lock);
    }
    if ((o == NULL || !catalog_is_good(o)) && is_replaced(a, name)) {
        (void)stub_remove(m->disk, name);
        return 0;
    }
    /* A crash may leave the stub of a replaced copy beside the new one, which is written again. */
    for (size_t i = catalog_position(&a->catalog, &range);
         (o == NULL || !catalog_is_good(o)) && has_range(&a->catalog, i, name); i++)
        m->found[i] |= &a->catalog.at[i] != o ? STUB_IS_STALE : 0;
    if (o != NULL)
        m->found[o - a->catalog.at] |= STUB_FOUND;
    if (name->first <= m->end + 1)
        m->end = MAX(m->end, name->last);
    return 0;
}

int archiver_match_stubs(struct archiver *a, bool all)
{
    struct match m = { a, .all = all, .from = UINT64_MAX, .end = a->facts.first - 1 };
    int e = archiver_open_log(a, &a->call, &m.disk);

    if (e < 0)
        return e;
    m.found = calloc(a->catalog.n + 1, sizeof *m.found);
    pthread_mutex_lock(&a->stub_lock);
    e = m.found != NULL ? stub_list(m.disk, match_stub, &m) : -ENOMEM;
    a->stubs_from = e == 0 ? m.from : 0;
    pthread_mutex_unlock(&a->stub_lock);
    m.disk->ops->fini(m.disk);
    pthread_mutex_lock(&a->job.thread.lock);
    a->facts.is_moving = m.stubs > m.ours;
    a->stubs_end = e == 0 ? m.end : a->stubs_end;
    for (size_t i = 0; e == 0 && i < a->catalog.n; i++)
        a->catalog.at[i].notes.has_stub = m.found[i] == STUB_FOUND;
    pthread_mutex_unlock(&a->job.thread.lock);
    free(m.found);
    return e < 0 ? FAIL(&a->call, e, "cannot list the stubs: %s", strerror(-e)) : m.ours;
}

int archiver_borrow_stub(struct archiver *a)
{
    const uint64_t index = MAX(a->stubs_end + 1, a->facts.first);
    bool is_lost = true;
    struct disk *d;
    int e;

    CATALOG_EACH (o, &a->catalog) {
        if (o->first <= index && index <= o->last && catalog_is_good(o)) {
            if (o->notes.has_stub || o->notes.retry_ns == 0) /* the bucket has not failed yet */
                return 0;
            is_lost = false;
        }
    }
    if (index > a->facts.base || archiver_open_log(a, &a->call, &d) < 0)
        return 0;
    pthread_mutex_lock(&a->stub_lock);
    e = stub_loan_take(a->cluster, d, index);
    a->stubs_from = e == 0 ? 0 : a->stubs_from;
    pthread_mutex_unlock(&a->stub_lock);
    d->ops->fini(d);
    tiers_set_lost(e == -ENOENT && is_lost ? index : 0);
    return e == 0;
}

struct key_check {
    struct archiver *a;
    char *why;
    uint64_t stubs_end; /* stubs that end after this record are left out */
    uint64_t last;      /* of the file that was checked last */
};

static int check_key(void *arg, const struct cipher_key *key, const char *file, uint64_t last)
{
    struct key_check *k = arg;
    const bool counts = key->id[0] != '\0' && (last <= k->stubs_end || !strstr(file, ".stub"));
    struct cipher c;
    const int e = counts ? cipher_init(&c, k->a->access->ring, key, file, k->why) : 0;

    cipher_fini(&c);
    k->last = last;
    return e == -ENOKEY ? e : job_stops(&k->a->job);
}

/* Damage is the scrub's business. */
int archiver_check_keys(struct archiver *a)
{
    struct key_check k = { a, a->call.why, UINT64_MAX, 0 };

    if (log_keys_each(a->log_dir, check_key, &k) != -ENOKEY)
        return 0;
    CATALOG_EACH (o, &a->catalog) {
        if (o->last == k.last && catalog_is_good(o) && archiver_may_replace_key(a, o))
            atomic_store(&a->access->suspect, o->first);
    }
    return -ENOKEY;
}

/* In a cluster, another node has verified the pack with its own key. A key that does not open all
 * of which this node has no other copy may itself be the mistyped one. */
bool archiver_may_replace_key(struct archiver *a, const struct catalog_object *o)
{
    struct key_check k = { a, (char[BUCKET_WHY_BYTES]){ "" }, a->facts.base, 0 };

    return a->facts.members == 1 && o->first > a->facts.base &&
           log_keys_each(a->log_dir, check_key, &k) == 0;
}

/* Of the stubs with the record wanted[0].first, wanted[1] gets the one that begins last. */
static int find_stub(void *arg, const struct pack_name *name)
{
    struct pack_name *wanted = arg;

    if (name->first <= wanted->first && wanted->first <= name->last &&
        name->first > wanted[1].first)
        wanted[1] = *name;
    return 0;
}

int archiver_open_stub(struct archiver *a, struct bucket_call *call, uint64_t index,
                       struct object_reader *ret, struct catalog_object *ret_object,
                       struct locator *ret_place)
{
    struct pack_name name[2] = { { .first = index } };
    struct pack_file f = { .file = -1 };
    uint64_t bytes = 0;
    void *tail = NULL;
    struct disk *d;
    int e = archiver_open_log(a, call, &d);

    *ret = (struct object_reader){ .bucket = a->bucket, .call = call };
    if (e < 0)
        return e;
    e = stub_list(d, find_stub, name) ?: name[1].stub ? pack_file_open(&f, d, &name[1]) : -ENOENT;
    e = e ?: locator_read(f.locator, ret_place);
    if (e == 0) {
        bytes = f.trailer.pack_bytes - f.trailer.held_from;
        tail = malloc(bytes + 1);
        e = tail != NULL ? pack_file_read(&f, tail, bytes, f.trailer.held_from) : -ENOMEM;
    }
    pack_file_close(&f);
    d->ops->fini(d);
    if (e < 0) {
        free(tail);
        return FAIL(call, e, "this node has no stub of an archived record %" PRIu64 "%s%s", index,
                    e != -ENOENT ? ": " : "", e != -ENOENT ? strerror(-e) : "");
    }
    ret->object = ret_place->object;
    (void)catalog_name_read(ret->object.name, ret_object);
    return object_open_by_tail(ret, a->access->ring, ret_object, tail, bytes);
}

struct stub_source {
    const struct archiver *a;
    struct object_reader *r;
    uint64_t history; /* in which the pack was chosen */
    bool is_open;     /* the log was then */
};

/* Fails once a failover may have cut the pack's records. A later cut stops the stub (stub.h). */
static int read_unless_cut(void *arg, void *buf, size_t bytes, uint64_t offset)
{
    const struct stub_source *s = arg;
    struct object_reader *r = s->r;
    struct cluster_tiers t;

    if (cluster_tiers(s->a->cluster, &t) < 0 ||
        (t.open && r->pack->range.last_term >> CLUSTER_EPOCH_SHIFT > t.epoch) ||
        ((s->is_open || t.open) && r->pack->range.last > MAX(t.archived, t.base)) ||
        cluster_history(s->a->cluster) != s->history)
        return r->error = FAIL(r->call, -EAGAIN, "the log no longer says that %s is archived",
                               r->object.name);
    return byte_source_read(&r->source, buf, bytes, offset);
}

/* A pack of cut records may return when no node has the records to compare it with. But it reaches
 * beyond the end of its epoch in this log, which even a base knows. Returns -EXDEV for it. */
static int check_epoch(struct archiver *a, struct disk *d, struct object_reader *r)
{
    const uint64_t epoch = r->pack->range.last_term >> CLUSTER_EPOCH_SHIFT;
    const uint64_t commit = cluster_commit_index(a->cluster);
    struct cluster_tiers t;
    struct epoch_end end;
    int e;

    if (commit == 0 || cluster_tiers(a->cluster, &t) < 0 || epoch >= t.epoch)
        return 0;
    e = epoch_end_find(d, epoch, commit, &end);
    if (e == 0 && (end.next <= r->pack->range.last || (end.epoch_last ?: epoch) != epoch))
        return FAIL(r->call, -EXDEV, "a failover has cut the records of %s", r->object.name);
    return e == 0 || e == -EAGAIN /* the epoch has not ended here */
               ? 0
               : FAIL(r->call, -EAGAIN, "the log cannot be read now: %s", tiers_strerror(e));
}

static int write_stub(struct archiver *a, struct bucket *b, struct bucket_call *call,
                      const struct catalog_object *o, uint64_t fetched_until_s,
                      struct stub_source source)
{
    char locator[STUB_LOCATOR_BYTES];
    struct object_reader r;
    struct disk *d = NULL;
    int e = object_open(&r, b, call, a->access->ring, o);

    source.r = &r;
    if (e == 0 && fetched_until_s != 0)
        e = object_load(&r) ?: object_verify(&r, UINT64_MAX);
    e = e ?: locator_write(locator, sizeof locator, b, call, &r.object, fetched_until_s);
    e = e ?: archiver_open_log(a, call, &d) ?: check_epoch(a, d, &r);
    if (e == 0) {
        const struct byte_source from = { read_unless_cut, &source, r.source.bytes, r.source.name };

        pthread_mutex_lock(&a->stub_lock);
        if (fetched_until_s != 0)
            e = stub_write_whole(d, r.pack, &from, locator);
        else if (r.pack->range.last < a->stubs_from) /* a new node begins with the newest */
            e = stub_add(d, r.pack, &from, locator);
        else
            e = stub_write(d, r.pack, &from, locator);
        a->stubs_from = MIN(a->stubs_from, r.pack->range.first);
        pthread_mutex_unlock(&a->stub_lock);
        if (e < 0 && r.error == 0)
            FAIL(call, e, "cannot write the stub of %s: %s", r.object.name,
                 e == -EILSEQ ? "the bytes from the bucket are damaged" : strerror(-e));
    }
    if (d != NULL)
        d->ops->fini(d);
    object_close(&r);
    return e;
}

int archiver_write_stub(struct archiver *a, struct bucket *b, struct bucket_call *call,
                        const struct catalog_object *o, uint64_t fetched_until_s)
{
    return write_stub(a, b, call, o, fetched_until_s,
                      (struct stub_source){ a, NULL, a->history, true });
}

/* A node that has just taken a base has no segment that would tell this digest. */
static bool ends_at_base(struct disk *d, const struct catalog_object *o)
{
    struct log_base base;

    if (base_read(d, &base) < 0)
        return false;
    free(base.state);
    return base.at.index == o->last && memcmp(base.at.digest, o->digest, sizeof o->digest) == 0;
}

/* A pack with that record, which ends as this node's log does there. A failover may have cut it. */
static const struct catalog_object *find_replacement(struct archiver *a, struct disk *d,
                                                     const struct catalog *c, uint64_t index,
                                                     const char *failed)
{
    CATALOG_EACH (o, c) {
        char name[BUCKET_NAME_BYTES];

        catalog_name(o, CATALOG_PACK, name);
        if (o->first <= index && index <= o->last && o->has[CATALOG_PACK] &&
            o->has[CATALOG_ENTRY] && !o->has[CATALOG_BAD] && !o->has[CATALOG_LOST] &&
            !o->is_given_up && !o->is_recent && strcmp(name, failed) != 0 &&
            (ends_at_base(d, o) || archiver_compare(a, &a->call, o) == 0))
            return o;
    }
    return NULL;
}

/* It goes backwards, because a stub gives the digest that the pack before it has to end with. */
static int write_stubs(struct archiver *a, struct disk *d, uint64_t first, uint64_t last,
                       const char *failed)
{
    const struct stub_source source = { a, .history = cluster_history(a->cluster) };
    struct catalog c = { 0 };
    int e = catalog_list_all(&c, a->bucket, &a->call, 0);

    while (e == 0 && last >= first) {
        const struct catalog_object *o = find_replacement(a, d, &c, last, failed);

        e = o != NULL ? write_stub(a, a->bucket, &a->call, o, 0, source) : -ENOENT;
        last = e == 0 ? o->first - 1 : last;
        job_progress(&a->job);
    }
    catalog_fini(&c);
    return e;
}

/* gap[1] has the records after the stubs so far, and gap[0] the last gap between them. */
static int find_gap(void *arg, const struct pack_name *name)
{
    struct pack_name *gap = arg;

    if (name->first > gap[1].first && name->first <= gap[1].last + 1)
        gap[0] = (struct pack_name){ .first = gap[1].first, .last = name->first - 1 };
    if (name->first <= gap[1].last + 1)
        gap[1].first = MAX(gap[1].first, name->last + 1);
    return 0;
}

void archiver_renew_stubs(struct archiver *a, uint64_t suspect)
{
    const uint64_t first = cluster_first_index(a->cluster);
    struct pack_name name[2] = { { .first = suspect } }, gap[2] = { { 0 }, { .first = first } };
    char text[STUB_LOCATOR_BYTES];
    struct locator stale;
    struct disk *d;

    if (archiver_open_log(a, &a->call, &d) < 0)
        return;
    if (stub_list(d, find_stub, name) == 0 && name[1].stub &&
        (stub_locator(d, &name[1], text) ?: locator_read(text, &stale)) == 0 &&
        write_stubs(a, d, MAX(name[1].first, MIN(first, name[1].last)), name[1].last,
                    strcmp(stale.url, bucket_url(a->bucket)) == 0 ? stale.object.name : "") == 0)
        (void)stub_remove(d, &name[1]);
    if (base_read_index(d, &gap[1].last) == 0 && stub_list(d, find_gap, gap) == 0) {
        const struct pack_name *newest = gap[1].first <= gap[1].last ? &gap[1] : &gap[0];

        if (newest->first != 0)
            (void)write_stubs(a, d, newest->first, newest->last, "");
    }
    d->ops->fini(d);
}
