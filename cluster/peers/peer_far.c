/*
 * peer_far.c - keeps the leader's newest entries for the other region, compressed.
 *
 * Standbys get only committed entries (standby.c), which soon leave the leader's memory. So each
 * entry is copied when it is appended, and libuv's pool compresses the copy. If an entry has no
 * copy here, peer_out.c takes it from the cache of entry.c or the readback, and compresses it.
 *
 * Thread:  the cluster thread. A busy job and its entry belong to the pool.
 * Memory:  up to FAR_KEPT payloads, and a compressor for each job. All when it is first needed.
 * Errors:  none; without memory, an entry is not kept.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/peers/peer_internal.h"

#define FAR_KEPT   128u  /* twice as many as a leader has uncommitted by default */
#define FAR_JOBS   3u    /* the fourth thread is for snapshots, names and readback.c */
#define POOL_BYTES 4096u /* a shorter payload is compressed sooner than handed over */

enum kept_state { KEPT_READY, KEPT_WAITS, KEPT_BUSY };

struct kept {
    enum kept_state state;
    uint64_t led_term; /* a leader does not change its log during its term */
    struct log_record record;
    uint32_t crc, zstd_bytes, cap;
    void *data;
};

struct far_job {
    uv_work_t request;
    struct peers *p;
    struct kept *kept; /* NULL: idle */
    struct peer_compressor compressor;
};

struct far {
    uint64_t term, next; /* the next entry to be kept */
    unsigned waiting;
    uint8_t hash_key[sizeof((struct cluster *)NULL)->genesis_hash_key];
    struct peer_compressor compressor; /* for short payloads */
    struct kept kept[FAR_KEPT];
    struct far_job job[FAR_JOBS];
};

bool far_is(const struct peer_out *o) { return o->known.region != o->p->c->config.region; }

static struct far *far_new(struct peers *p)
{
    struct far *f = calloc(1, sizeof *f);

    if (f == NULL)
        return NULL;
    memcpy(f->hash_key, p->c->genesis_hash_key, sizeof f->hash_key);
    f->compressor.level = p->compressor.level;
    f->compressor.hash_key = f->hash_key;
    for (unsigned i = 0; i < FAR_JOBS; i++)
        f->job[i] = (struct far_job){ .p = p, .compressor = f->compressor };
    return f;
}

void far_free(struct far *f)
{
    if (f == NULL)
        return;
    for (unsigned i = 0; i < FAR_JOBS; i++) {
        assert(f->job[i].kept == NULL);
        peer_compressor_fini(&f->job[i].compressor);
    }
    for (unsigned i = 0; i < FAR_KEPT; i++)
        free(f->kept[i].data);
    peer_compressor_fini(&f->compressor);
    free(f);
}

static void on_work(uv_work_t *request)
{
    struct far_job *j = request->data;

    j->kept->zstd_bytes = peer_compress_over(&j->compressor, &j->kept->record, j->kept->data);
}

/* The turn before the next sleep sends the entry, and gives the job another one. */
static void on_worked(uv_work_t *request, int status)
{
    struct far_job *j = request->data;

    assert(status == 0 && j->kept->state == KEPT_BUSY);
    j->kept->state = KEPT_READY;
    j->kept = NULL;
}

/* The oldest entries first. */
static void start_jobs(struct peers *p, struct far *f)
{
    uint64_t at = f->next;

    for (struct far_job *j = f->job; f->waiting > 0 && j < f->job + FAR_JOBS; j++) {
        if (j->kept != NULL)
            continue;
        while (f->kept[at % FAR_KEPT].state != KEPT_WAITS)
            at++;
        j->kept = &f->kept[at % FAR_KEPT];
        j->kept->state = KEPT_BUSY;
        j->request.data = j;
        f->waiting--;
        if (uv_queue_work(p->loop, &j->request, on_work, on_worked) < 0)
            on_worked(&j->request, 0); /* it is sent as it is */
    }
}

static void keep(struct far *f, struct kept *k, const struct peer_entry *entry)
{
    const uint32_t bytes = entry->record->payload_bytes;

    assert(k->state == KEPT_READY);
    k->led_term = 0;
    if (k->cap < bytes) {
        free(k->data);
        k->data = malloc(bytes);
        k->cap = k->data != NULL ? bytes : 0;
    }
    if (k->cap < bytes)
        return;
    if (bytes > 0)
        memcpy(k->data, entry->payload, bytes);
    k->led_term = f->term;
    k->record = *entry->record;
    k->crc = entry->payload_crc;
    k->zstd_bytes = 0;
    if (bytes < POOL_BYTES || f->compressor.level == 0) {
        k->zstd_bytes = peer_compress_over(&f->compressor, &k->record, k->data);
    } else {
        k->state = KEPT_WAITS;
        f->waiting++;
    }
}

/* The last entry that can be kept without replacing one that every node still needs. 0: none. */
static uint64_t last_wanted(const struct peers *p)
{
    uint64_t last = 0;

    for (unsigned i = 0; i < PEER_OUT_MAX; i++) {
        const struct peer_out *o = p->out[i];

        if (o != NULL && o->written_to > 0 && far_is(o) && o->written_to + FAR_KEPT > last)
            last = o->written_to + FAR_KEPT;
    }
    return last;
}

void far_turn(struct peers *p)
{
    struct cluster *c = p->c;
    const uint64_t last = c->have_genesis && consensus_leads(c) ? last_wanted(p) : 0;
    struct far *f = p->far;
    struct peer_entry entry;

    if (f == NULL && last > 0)
        f = p->far = far_new(p);
    if (f == NULL)
        return;
    if (f->term != c->state.term || f->next <= c->applied_index)
        f->next = c->applied_index + 1;
    f->term = c->state.term;
    for (; f->next <= last && f->next <= log_last_index(c->log); f->next++) {
        struct kept *k = &f->kept[f->next % FAR_KEPT];

        if (k->state == KEPT_READY && entry_in_memory(c, f->next) &&
            entry_get(c, f->next, &entry) == 0)
            keep(f, k, &entry);
    }
    start_jobs(p, f);
}

int far_get(const struct peers *p, uint64_t index, struct peer_entry *ret)
{
    const struct kept *k = p->far != NULL ? &p->far->kept[index % FAR_KEPT] : NULL;

    assert(consensus_leads(p->c));
    if (k == NULL || k->led_term != p->c->state.term || k->record.index != index)
        return -ENOENT;
    if (k->state != KEPT_READY)
        return -EINPROGRESS;
    *ret = (struct peer_entry){ .record = &k->record,
                                .payload = k->zstd_bytes == 0 ? k->data : NULL,
                                .payload_crc = k->crc,
                                .zstd_bytes = k->zstd_bytes,
                                .compressed = k->data };
    return 0;
}
