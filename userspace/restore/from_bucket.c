/*
 * from_bucket.c - writes the stubs of a restored directory, newest first, and keeps those that an
 * interrupted run has written. It also sees to the bucket's other holdings.
 */
#include "restore/from_bucket.h"

#include <stdlib.h>
#include <string.h>

#include "archiver/holdings/places.h"
#include "cluster/copy/copy.h"
#include "cluster/log/segment.h"
#include "cluster/disk/tiers.h"

struct stubs {
    struct bucket_log *bucket;
    struct disk *disk;
    bool *is_there; /* for each link */
    bool has_archived;
    json_t *others; /* the names of all other files */
};

static int sort_file(void *arg, const char *name)
{
    struct stubs *s = arg;
    const ssize_t link = pack_chain_find_stub(&s->bucket->chain, s->disk, name, s->bucket->first);

    s->has_archived |= strstr(name, ".archived") != NULL || strstr(name, ".stub") != NULL;
    if (link >= 0)
        s->is_there[link] = true;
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
    uint64_t bytes = 0;
    int e = 0;

    b->work = checks_all ? "checking" : "writing stubs";
    for (size_t i = b->first; e == 0 && i-- > 0;) {
        const struct pack_chain_link *l = &b->chain.at[i];
        const bool is_lost = l->object.has[CATALOG_LOST];
        const bool check =
            (bytes += l->object.bytes) <= check_bytes && (checks_all || !l->is_frozen) && !is_lost;

        if (check || is_lost || !s->is_there[i])
            e = pack_chain_write_stub(&b->chain, s->disk, i, check, s->is_there[i]);
        if (!check && !is_lost && *ret_unread == 0)
            *ret_unread = l->range.last;
        if (b->chain.progress != NULL)
            b->chain.progress(b->chain.arg, b->first - i, b->first);
    }
    return e;
}

int from_bucket_stubs(struct bucket_log *b, struct disk *target, uint64_t check_bytes,
                      struct from_bucket_result *result)
{
    struct stubs s = { b, target, calloc(b->first + 1, sizeof *s.is_there),
                       .others = json_array() };
    int e = s.is_there != NULL && s.others != NULL ? clear(&s) : -ENOMEM;

    *result = (struct from_bucket_result){ .is_cleared = e == 0 };
    e = e ?: write_all(&s, check_bytes, &result->unread);
    json_decref(s.others);
    free(s.is_there);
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
    struct holdings holdings;
    const struct holding *kind;
    json_int_t count;
    from_bucket_fault_fn on_fault;
    void *arg;
};

static int check_object(void *arg, const struct bucket_object *o)
{
    struct check *c = arg;
    const int e = c->kind->form == HOLDING_OBJECTS ? holding_check(&c->holdings, c->kind, o) : 0;

    c->count++;
    if (!holding_fails_alone(e))
        return e;
    c->on_fault(c->arg, e, c->holdings.call->why);
    return 0;
}

int from_bucket_check(struct bucket_log *b, const struct holding_point *point, json_t *counts,
                      from_bucket_fault_fn on_fault, void *arg)
{
    struct check c = { .holdings = { b->chain.bucket, b->chain.ring, .call = &b->chain.call,
                                     .point = point },
                       .on_fault = on_fault,
                       .arg = arg };
    int e = 0;

    HOLDINGS_EACH (k) {
        c.kind = k;
        c.count = k->form == HOLDING_CHAIN ? (json_int_t)b->last + 1 : 0;
        if (e == 0 && k->form != HOLDING_CHAIN)
            e = holding_each(&c.holdings, k, check_object, &c);
        json_object_set_new(counts, k->name, json_integer(c.count));
    }
    free(c.holdings.keys);
    return e;
}
