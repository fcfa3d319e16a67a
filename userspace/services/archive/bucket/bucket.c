/*
 * bucket.c - chooses the kind of store by its URL, and passes calls on to it.
 */
#include "archive/bucket/bucket_kind.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/job/job.h"

int bucket_open(struct bucket **ret, const struct config_bucket *config, char why[BUCKET_WHY_BYTES])
{
    struct bucket *b = calloc(1, sizeof *b);
    struct bucket_call c = { 0 };
    int e;

    if (b == NULL)
        return text_fail(why, BUCKET_WHY_BYTES, -ENOMEM, "there is no memory for the bucket");
    b->config = *config;
    for (size_t n = strlen(b->config.url); n > 1 && b->config.url[n - 1] == '/'; n--)
        b->config.url[n - 1] = '\0';
    b->kind = strncmp(config->url, "s3://", 5) == 0 ? &bucket_s3 : &bucket_directory;
    e = b->kind->open(b, &c);
    if (e < 0) {
        bucket_close(b);
        return text_fail(why, BUCKET_WHY_BYTES, e, "%s", c.why);
    }
    *ret = b;
    return 0;
}

void bucket_close(struct bucket *b)
{
    if (b != NULL && b->kind->close != NULL)
        b->kind->close(b);
    free(b);
}

const struct config_bucket *bucket_config(const struct bucket *b) { return &b->config; }

const char *bucket_url(const struct bucket *b) { return b->config.url; }

void bucket_set_gate(struct bucket *b, enum bucket_gate gate) { b->gate = gate; }

enum bucket_gate bucket_gate(const struct bucket *b) { return b->gate; }

bool bucket_is_fenced(const struct bucket *b) { return b->gate == BUCKET_FENCED; }

static int pass_gate(const struct bucket *b, struct bucket_call *c)
{
    const enum bucket_gate gate = b->gate;

    if (gate == BUCKET_OPEN || c->skips_gate)
        return 0;
    return BUCKET_FAIL(
        c, gate == BUCKET_FENCED ? -EROFS : -EAGAIN, "this node changes nothing in %s, which %s",
        b->config.url,
        gate == BUCKET_FENCED
            ? "has another history of this cluster, or belongs to the original of this copy"
            : "it has not compared with its log yet");
}

int bucket_probe(struct bucket *b, struct bucket_call *c, struct bucket_features *ret)
{
    struct bucket_object o = BUCKET_PROBE_OBJECT;
    int e;

    *ret = (struct bucket_features){ 0 };
    e = pass_gate(b, c) ?: b->kind->probe(b, c, ret);
    if (e < 0)
        return e;
    e = bucket_create(b, c, &o, BUCKET_PROBE_TEXT);
    if (e == 0 || e == -ENOTSUP)
        return BUCKET_FAIL(c, -ENOTSUP,
                           "%s %s conditional writes (If-None-Match), so one node could overwrite "
                           "another one's packs: use a store that honours them",
                           b->config.url, e == 0 ? "ignores" : "refuses");
    return e == -EEXIST ? 0 : e;
}

/* A call that has succeeded is progress of the job that has made it. */
static int beat(int e)
{
    if (e >= 0)
        job_beat();
    return e;
}

int bucket_create(struct bucket *b, struct bucket_call *c, struct bucket_object *o,
                  const void *data)
{
    return pass_gate(b, c) ?: beat(b->kind->write(b, c, o, data, false));
}

int bucket_replace(struct bucket *b, struct bucket_call *c, struct bucket_object *o,
                   const void *data)
{
    return pass_gate(b, c) ?: beat(b->kind->write(b, c, o, data, true));
}

int bucket_stat(struct bucket *b, struct bucket_call *c, struct bucket_object *o)
{
    return beat(b->kind->stat(b, c, o));
}

int bucket_read(struct bucket *b, struct bucket_call *c, const struct bucket_object *o, void *buf,
                size_t bytes, uint64_t offset)
{
    return bytes > 0 ? beat(b->kind->read(b, c, o, buf, bytes, offset)) : 0;
}

int bucket_list(struct bucket *b, struct bucket_call *c, const struct bucket_listing *l)
{
    assert(strchr(l->prefix, '/') != NULL && (l->after == NULL || !l->versions));
    return beat(b->kind->list(b, c, l));
}

int bucket_remove(struct bucket *b, struct bucket_call *c, const struct bucket_object *o)
{
    const int e = pass_gate(b, c) ?: beat(b->kind->remove(b, c, o));

    return e == -ENOENT ? 0 : e;
}

int bucket_thaw(struct bucket *b, struct bucket_call *c, const struct bucket_object *o,
                unsigned days)
{
    return b->kind->thaw != NULL ? b->kind->thaw(b, c, o, days) : 0;
}

int bucket_set_lifecycle(struct bucket *b, struct bucket_call *c, const char *folder)
{
    return b->kind->set_lifecycle != NULL
               ? pass_gate(b, c) ?: b->kind->set_lifecycle(b, c, folder)
               : BUCKET_FAIL(c, -ENOTSUP, "a directory has no storage classes");
}
