/*
 * from_bucket.c - writes the stubs of a restored directory, newest first, and keeps those that an
 * interrupted run has written. It also sees to the bucket's other holdings.
 */
#include "restore/from_bucket.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "archive/prefetch.h"
#include "archiver/holdings/places.h"
#include "audit/tree/note.h"
#include "base/text_fault.h"
#include "cluster/copy/copy.h"
#include "cluster/log/segment.h"
#include "cluster/disk/tiers.h"

#define BATCH_OBJECTS 4096u /* of a list are kept in memory, and then checked together */

struct stubs {
    struct bucket_log *bucket;
    struct disk *disk;
    struct pack_name *kept; /* for each link: its stub from an earlier run, or zeros */
    bool has_archived;
    json_t *others; /* the names of all other files */
};

static int sort_file(void *arg, const char *name)
{
    struct stubs *s = arg;
    const ssize_t link = pack_chain_find_stub(&s->bucket->chain, s->disk, name, s->bucket->first);

    s->has_archived |= strstr(name, ".archived") != NULL || strstr(name, ".stub") != NULL;
    if (link >= 0 && !s->kept[link].stub)
        (void)pack_name_parse(name, &s->kept[link]);
    else if (strcmp(name, ".") != 0 && strcmp(name, "..") != 0)
        json_array_append_new(s->others, json_string(name));
    return 0;
}

/* Those records are few, and an earlier run may have begun them at another base. */
static int clear(struct stubs *s)
{
    struct disk *d = s->disk;
    int e = log_copy_look(d) == COPY_BEGUN ? -EEXIST : d->ops->list(d, sort_file, s);

    if (s->bucket->chain.n == 0 && !s->has_archived)
        return e == -EEXIST ? 0 : e; /* log_copy() refuses that */
    for (size_t i = 0; e == 0 && i < json_array_size(s->others); i++)
        e = d->ops->remove(d, json_string_value(json_array_get(s->others, i)));
    e = e ?: d->ops->sync_dir(d);
    return e == 0 && s->bucket->first > 0 ? tiers_set_first(d, s->bucket->chain.at[0].range.first)
                                          : e;
}

static int write_all(const struct stubs *s, uint64_t check_bytes, uint64_t *ret_unread)
{
    struct bucket_log *b = s->bucket;
    const bool checks_all = check_bytes == UINT64_MAX;
    struct pack_chain_stub *stubs = calloc(b->first + 1, sizeof *stubs);
    uint64_t bytes = 0;
    size_t n = 0;
    int e;

    if (stubs == NULL)
        return text_fail(b->chain.call.why, BUCKET_WHY_BYTES, -ENOMEM, "there is no memory");
    for (size_t i = b->first; i-- > 0;) {
        const struct pack_chain_link *l = &b->chain.at[i];
        const struct pack_name *kept = s->kept[i].stub ? &s->kept[i] : NULL;
        const bool is_lost = l->object.has[CATALOG_LOST];
        bool check;

        assert(l->range.last + 1 == l[1].new_first); /* A8 */
        bytes += l->object.bytes;
        check = bytes <= check_bytes && (checks_all || !l->is_frozen) && !is_lost;
        if (check || is_lost || kept == NULL)
            stubs[n++] = (struct pack_chain_stub){ i, check, kept };
        if (!check && !is_lost && *ret_unread == 0)
            *ret_unread = l->range.last;
    }
    b->work = checks_all ? "checking" : "writing stubs";
    e = pack_chain_write_stubs(&b->chain, s->disk, stubs, n);
    free(stubs);
    return e;
}

int from_bucket_stubs(struct bucket_log *b, struct disk *target, uint64_t check_bytes,
                      struct from_bucket_result *result)
{
    struct stubs s = { b, target, calloc(b->first + 1, sizeof *s.kept), .others = json_array() };
    int e = s.kept != NULL && s.others != NULL ? clear(&s) : -ENOMEM;

    *result = (struct from_bucket_result){ .is_cleared = e == 0 };
    e = e ?: write_all(&s, check_bytes, &result->unread);
    json_decref(s.others);
    free(s.kept);
    return e;
}

int from_bucket_place(struct bucket_log *b, const char *target, struct holding_point point,
                      bool *ret_has)
{
    struct holdings h = { b->chain.bucket, .call = &b->chain.call, .point = &point };
    struct place place = { 0 };
    int e = b->chain.n > 0 ? holdings_has_objects(&h) : 0;

    *ret_has = e != 0; /* if they cannot be listed now, the node tries again */
    if (*ret_has)
        place = places_of(h.bucket, point);
    return places_save(&place, *ret_has, target);
}

struct check {
    struct bucket_log *bucket;
    struct holdings holdings;
    from_bucket_fault_fn on_fault;
    void *arg;

    const struct holding *kind;
    uint64_t checked;
    uint64_t total; /* of this kind, if there are more than one batch; otherwise 0 */
    size_t n;
    struct bucket_object batch[BATCH_OBJECTS];
};

/* An encrypted object is in memory twice. */
static uint64_t weigh_object(void *arg, size_t item)
{
    const struct check *c = arg;

    return 2 * MIN(c->batch[1 + item].bytes, PREFETCH_BYTES_MAX) + sizeof(struct note_keys);
}

/* Runs on any thread, with a copy of the public keys, because a failed check loads them again. */
static int check_object(void *arg, size_t item, struct bucket_call *call, void *unused)
{
    const struct check *c = arg;
    struct holdings h = c->holdings;
    int e;

    h.call = call;
    h.keys = h.keys != NULL ? malloc(sizeof *h.keys) : NULL;
    if (h.keys != NULL)
        *h.keys = *c->holdings.keys;
    e = holding_check(&h, c->kind, &c->batch[1 + item]);
    free(h.keys);
    return e;
}

static int note_checked(struct check *c, int e)
{
    const struct pack_chain *chain = &c->bucket->chain;

    c->checked++;
    if (chain->progress != NULL)
        chain->progress(chain->arg, c->checked, c->total ?: c->n);
    if (!holding_fails_alone(e))
        return e;
    c->on_fault(c->arg, e, c->holdings.call->why);
    return 0;
}

/* Checks the first object alone, which loads the public keys for the others. */
static int check_batch(struct check *c)
{
    const struct prefetch_list list = { c->n - 1, 0, c, weigh_object, check_object, NULL };
    struct prefetch *ahead = NULL;
    int e;

    assert(c->n > 0);
    e = note_checked(c, holding_check(&c->holdings, c->kind, &c->batch[0]));
    e = e ?: prefetch_start(&ahead, &list, c->bucket->chain.threads, c->holdings.call);
    for (size_t i = 0; e == 0 && i < list.items; i++)
        e = note_checked(c, prefetch_take(ahead, i));
    prefetch_stop(ahead);
    c->n = 0;
    return e;
}

static int count_object(void *count, const struct bucket_object *o)
{
    ++*(uint64_t *)count;
    return 0;
}

/* A list of more than one batch is read a second time, to get its length for the progress. */
static int add_object(void *arg, const struct bucket_object *o)
{
    struct check *c = arg;
    int e = 0;

    c->batch[c->n++] = *o;
    if (c->n < BATCH_OBJECTS)
        return 0;
    if (c->total == 0)
        e = holding_each(&c->holdings, c->kind, count_object, &c->total);
    return e ?: check_batch(c);
}

static int check_kind(struct check *c, const struct holding *k)
{
    int e;

    if (k->form == HOLDING_DERIVED)
        return holding_each(&c->holdings, k, count_object, &c->checked);
    c->kind = k;
    c->total = 0;
    c->bucket->work = "checking";
    c->bucket->unit = k->words;
    e = holding_each(&c->holdings, k, add_object, c);
    return e == 0 && c->n > 0 ? check_batch(c) : e;
}

int from_bucket_check(struct bucket_log *b, const struct holding_point *point, json_t *counts,
                      from_bucket_fault_fn on_fault, void *arg)
{
    struct check *c = calloc(1, sizeof *c);
    int e = 0;

    if (c == NULL)
        return text_fail(b->chain.call.why, BUCKET_WHY_BYTES, -ENOMEM, "there is no memory");
    c->bucket = b;
    c->holdings =
        (struct holdings){ b->chain.bucket, b->chain.ring, &b->chain.call, .point = point };
    c->on_fault = on_fault;
    c->arg = arg;
    HOLDINGS_EACH (k) {
        c->checked = k->form == HOLDING_CHAIN ? b->last + 1 : 0;
        if (e == 0 && k->form != HOLDING_CHAIN)
            e = check_kind(c, k);
        json_object_set_new(counts, k->name, json_integer((json_int_t)c->checked));
    }
    free(c->holdings.keys);
    free(c);
    return e;
}
