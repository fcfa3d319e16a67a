/*
 * publish.c - see publish.h.
 */
#include "signer/publish.h"

#include <inttypes.h>
#include <string.h>

#include "archive/catalog.h"
#include "base/text.h"
#include "store/proof/signed_list.h"

static struct bucket_object object_of(const struct note *n)
{
    struct bucket_object o = { .is_locked = true };

    snprintf(o.name, sizeof o.name, "checkpoints/%020" PRIu64 "-e%" PRIu64 "-s%u.note", n->index,
             n->epoch, note_signers(n));
    return o;
}

static int create(struct publisher *p, struct bucket_object *o, const char *text)
{
    int e;

    o->bytes = strlen(text);
    e = bucket_create(p->config->bucket, &p->call, o, text);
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
        e = bucket_stat(p->config->bucket, &p->call, &o);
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

/* *done: the number of keys that the bucket has. A new one may be anywhere in the list. */
static int put_keys(struct publisher *p, ssize_t *done)
{
    struct signed_key *k = malloc(NOTE_KEYS_MAX * sizeof *k);
    const ssize_t n =
        k != NULL ? signed_keys(p->config->config->data.dir, k, NOTE_KEYS_MAX) : -ENOMEM;
    int e = n < 0 ? (int)n : 0;

    for (ssize_t i = 0; e == 0 && *done < n && i < n; i++) {
        struct bucket_object o = { .is_locked = true };
        char text[NOTE_KEY_TEXT_BYTES + 1], hex[17] = "";

        text_hex_put(hex, k[i].key.bytes, 8);
        snprintf(o.name, sizeof o.name, "signers/node-%u-%s.pub", k[i].key.node, hex);
        note_key_put(text, &k[i].key);
        memcpy(text + strlen(text), "\n", 2);
        e = create(p, &o, text);
    }
    if (e == 0)
        *done = n;
    free(k);
    return e;
}

static int step(void *arg, struct job *j)
{
    struct publisher *p = arg;
    int e;

    if (!atomic_exchange(&p->is_due, false))
        return 0;
    p->call = (struct bucket_call){ .stop = &j->thread.stop };
    e = catalog_check_owner(p->config->bucket, &p->call, cluster_id(p->config->cluster))
            ?: put_keys(p, &p->keys) ?: put_checkpoints(p);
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
