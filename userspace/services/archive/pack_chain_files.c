/*
 * pack_chain_files.c - writes packs of a bucket into a log's directory, whole or as stubs.
 */
#include "archive/pack_chain.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "archive/locator.h"
#include "archive/prefetch.h"
#include "base/text_fault.h"
#include "cluster/disk/base.h"
#include "cluster/copy/copy.h"
#include "cluster/disk/stub.h"
#include "cluster/snapshot/checkpoint.h"
#include "store/state/saved.h"

#define UNPACKER_BYTES (2u << 20) /* about what the check of a pack needs beside its window */

#define FAIL(c, code, ...) text_fail((c)->call.why, BUCKET_WHY_BYTES, code, __VA_ARGS__)

/* The bucket's own sentence stays. */
static int written(struct pack_chain *c, const struct object_reader *r, int e)
{
    return e < 0 && r->error == 0
               ? FAIL(c, e, "cannot keep a copy of %s: %s", r->object.name, strerror(-e))
               : e;
}

static int copy_bytes(struct pack_output *o, const struct byte_source *from, uint64_t held_from)
{
    const struct byte_sink sink = pack_output_sink(o);
    void *buf = malloc(OBJECT_WINDOW_BYTES);
    int e = buf != NULL ? 0 : -ENOMEM;

    for (uint64_t at = held_from, n; e == 0 && at < from->bytes; at += n) {
        n = MIN(from->bytes - at, OBJECT_WINDOW_BYTES);
        e = byte_source_read(from, buf, n, at) ?: sink.write(sink.arg, buf, n, at - held_from);
    }
    free(buf);
    return e;
}

int pack_chain_write_file(struct pack_chain *c, struct disk *d, struct object_reader *r,
                          uint64_t held_from)
{
    struct pack_name name = { r->pack->range.first, r->pack->range.last, .stub = held_from > 0 };
    char locator[STUB_LOCATOR_BYTES] = "", text[PACK_FILE_NAME_BYTES];
    struct pack_output o;
    int e;

    if (name.stub && locator_write(locator, sizeof locator, c->bucket, &c->call, &r->object, 0) < 0)
        return -ENAMETOOLONG;
    if (name.stub && r->object.thaw != BUCKET_READABLE) /* the catalog has its sections */
        held_from = r->pack->sections_offset;
    e = pack_output_open(&o, d, PACK_TEMPORARY) ?: copy_bytes(&o, &r->source, held_from);
    e = e ?: pack_output_finish(&o, held_from, locator);
    name.id = o.id;
    pack_name_format(&name, text);
    e = e ?: d->ops->rename(d, PACK_TEMPORARY, text);
    pack_output_close(&o, e < 0);
    return written(c, r, e);
}

void pack_chain_release(void *reader) { object_close(reader); }

/* Opens a link again, with its bytes from `offset` on in memory. The store may have frozen,
 * replaced or altered the pack since the chain was read. Runs on any thread. */
static int open_link(const struct pack_chain *c, struct bucket_call *call, struct object_reader *r,
                     const struct pack_chain_link *l, uint64_t offset)
{
    const bool is_known = !l->is_frozen && !l->object.has[CATALOG_LOST] && !l->lacks_version;
    struct bucket_object known = { .bytes = l->bytes };
    int e;

    assert(offset < l->bytes);
    catalog_name(&l->object, CATALOG_PACK, known.name);
    strcpy(known.version, l->version);
    e = object_open_with_end(r, c->bucket, call, c->ring, &l->object, is_known ? &known : NULL,
                             l->bytes - offset);
    if (is_known && (e == -ENOMEDIUM || e == -ENOENT)) {
        object_close(r);
        e = object_open(r, c->bucket, call, c->ring, &l->object);
    }
    r->visitor = c->visitor;
    if (e == 0 && memcmp(&r->pack->range, &l->range, sizeof l->range) != 0)
        return text_fail(call->why, sizeof call->why, -EILSEQ, "%s was altered while it was read",
                         r->object.name);
    return e;
}

/* The links that are fetched ahead: those of `stubs`, or else all from `first` on. */
struct fetching {
    const struct pack_chain *chain;
    const struct pack_chain_stub *stubs;
    size_t first;
};

/* Takes over a reader that another thread may have opened. */
static struct object_reader *adopt_reader(struct pack_chain *c, const struct prefetch *ahead,
                                          size_t link)
{
    struct object_reader *r = prefetch_result(ahead);

    assert(memcmp(&r->pack->range, &c->at[link].range, sizeof r->pack->range) == 0); /* A7 */
    r->call = &c->call;
    return r;
}

/* The recent packs are local ones if possible. But local segments must not overlap, and no lost or
 * frozen pack can be among them. */
size_t pack_chain_first_local(const struct pack_chain *c, size_t last)
{
    size_t lowest = last, first;

    while (lowest > 0 && !c->at[lowest - 1].object.has[CATALOG_LOST] &&
           !c->at[lowest - 1].is_frozen)
        lowest--;
    while (lowest < last && !c->at[lowest].has_base)
        lowest++;
    first = lowest;
    while (first < last && !c->at[first].object.is_recent)
        first++;
    for (size_t i = first + 1; i <= last; i++)
        first = c->at[i].cuts_segment ? i : first;
    return first;
}

size_t pack_chain_state_link(const struct pack_chain *c, size_t link)
{
    size_t i = link;

    while (i > 0 && !c->at[i - 1].object.has[CATALOG_LOST] &&
           (!c->at[i].has_base || c->at[i].range.first > c->at[link].range.first))
        i--;
    return i;
}

struct folding {
    struct cluster_checkpoint *state;
    uint64_t end; /* the first record that it leaves out */
};

/* A record that fails leaves the state short. */
static void fold_record(void *arg, const struct pack_record *r)
{
    static const struct cluster_app app = { .fold = saved_fold };
    const struct folding *f = arg;
    sluice_v1_Checkpoint *m = &f->state->message;

    if (r->record.index != m->index + 1 || r->record.index >= f->end ||
        checkpoint_fold(&app, f->state, &r->record, r->payload) < 0)
        return;
    m->index = r->record.index;
    m->term = r->record.term;
    m->record_time_ns = r->record.time_ns;
}

static int read_state(struct pack_chain *c, struct object_reader *r, struct cluster_checkpoint *k)
{
    const struct pack_range *range = &r->pack->range;
    void *state = NULL;
    size_t bytes = 0;
    int e = object_read_base(r, &state, &bytes);

    if (e == 0 && (checkpoint_decode(state, bytes, k) < 0 || k->message.index + 1 != range->first ||
                   memcmp(k->message.digest, range->before, SHA256_BYTES) != 0))
        e = FAIL(c, -EILSEQ, "%s has a state that does not fit its records", r->object.name);
    free(state);
    return e;
}

/* Earlier releases have uploaded packs without a state, if the nodes had different segments. */
static int write_base(struct pack_chain *c, struct disk *d, struct object_reader *r, size_t link)
{
    const struct pack_range *range = &r->pack->range;
    const size_t from = pack_chain_state_link(c, link);
    struct cluster_checkpoint *k = calloc(1, sizeof *k);
    const struct pack_visitor folder = { fold_record, &(struct folding){ k, range->first } };
    struct log_base base = { .state = NULL };
    int e = k == NULL ? written(c, r, -ENOMEM) : from == link ? read_state(c, r, k) : 0;

    for (size_t i = from; e == 0 && i < link; i++) {
        struct object_reader earlier;

        e = open_link(c, &c->call, &earlier, &c->at[i], c->at[i].directory_offset);
        if (e == 0 && i == from && c->at[i].range.first > 1)
            e = read_state(c, &earlier, k);
        earlier.visitor = &folder;
        e = e ?: object_verify(&earlier, UINT64_MAX);
        object_close(&earlier);
    }
    if (e == 0 && k->message.index + 1 != range->first)
        e = FAIL(c, -ENODATA, "%s lacks the state before its first record", r->object.name);
    if (e == 0) {
        memcpy(k->message.digest, range->before, SHA256_BYTES);
        k->message.archived_first = c->at[0].range.first < range->first ? c->at[0].range.first : 0;
        e = written(c, r, checkpoint_make_base(k, &base) ?: base_write(d, &base));
    }
    free(base.state);
    free(k);
    return e;
}

static uint64_t weigh_local(void *arg, size_t item)
{
    const struct fetching *f = arg;

    return f->chain->at[f->first + item].bytes + UNPACKER_BYTES;
}

static int fetch_local(void *arg, size_t item, struct bucket_call *call, void *reader)
{
    const struct fetching *f = arg;
    const int e = open_link(f->chain, call, reader, &f->chain->at[f->first + item], 0);

    return e ?: object_load_from(reader, 0) ?: object_verify(reader, UINT64_MAX);
}

int pack_chain_write_log(struct pack_chain *c, struct disk *d, size_t first, size_t last)
{
    struct fetching f = { c, .first = first };
    const struct prefetch_list list = {
        last + 1 - first,  sizeof(struct object_reader), &f, weigh_local, fetch_local,
        pack_chain_release
    };
    struct prefetch *ahead = NULL;
    int e;

    assert(first <= last && last < c->n);
    e = prefetch_start(&ahead, &list, c->threads, &c->call);
    for (size_t i = first; e == 0 && i <= last; i++) {
        struct object_reader *r;

        e = prefetch_take(ahead, i - first);
        if (e < 0)
            break;
        r = adopt_reader(c, ahead, i);
        assert(i == first || !c->at[i].cuts_segment); /* A8 */
        if (i == first && r->pack->range.first > 1)
            e = write_base(c, d, r, i);
        e = e ?: pack_chain_write_file(c, d, r, 0);
        if (e == 0 && i == last)
            e = written(c, r, log_copy_mark(d, r->pack->range.last));
        if (c->progress != NULL)
            c->progress(c->arg, i + 1 - first, last + 1 - first);
    }
    prefetch_stop(ahead);
    return e;
}

static bool has_whole_stub(const struct pack_chain_link *l)
{
    return l->object.is_recent && !l->is_frozen;
}

/* The offset from which a stub's pack is fetched ahead. A very large stub is instead fetched piece
 * by piece while it is written. */
static uint64_t ahead_offset(const struct pack_chain_link *l, bool check)
{
    const bool needs_all = has_whole_stub(l) || (check && l->bytes <= OBJECT_WINDOW_BYTES);
    const uint64_t offset = needs_all ? 0 : l->sections_offset;

    return l->bytes - offset <= PREFETCH_BYTES_MAX || l->is_frozen ? offset : l->directory_offset;
}

static uint64_t weigh_stub(void *arg, size_t item)
{
    const struct fetching *f = arg;
    const struct pack_chain_stub *s = &f->stubs[item];
    const struct pack_chain_link *l = &f->chain->at[s->link];
    const uint64_t bytes = l->bytes - ahead_offset(l, s->check);

    if (!s->check && !has_whole_stub(l))
        return bytes;
    return MAX(bytes, MIN(l->bytes, OBJECT_WINDOW_BYTES)) + UNPACKER_BYTES;
}

/* The check of a large pack moves the reader's window, so the stub's bytes are fetched after it. */
static int fetch_stub(void *arg, size_t item, struct bucket_call *call, void *reader)
{
    const struct fetching *f = arg;
    const struct pack_chain_stub *s = &f->stubs[item];
    const struct pack_chain_link *l = &f->chain->at[s->link];
    const uint64_t offset = ahead_offset(l, s->check);
    struct object_reader *r = reader;
    int e;

    if (!s->check && !has_whole_stub(l))
        return open_link(f->chain, call, r, l, offset);
    e = open_link(f->chain, call, r, l, offset == 0 ? 0 : l->directory_offset);
    return e ?: object_verify(r, UINT64_MAX) ?: object_load_from(r, MIN(offset, r->object.bytes));
}

static int write_stub(struct pack_chain *c, struct disk *d, const struct pack_chain_stub *s,
                      struct object_reader *r)
{
    char locator[STUB_LOCATOR_BYTES];
    int e = locator_write(locator, sizeof locator, c->bucket, &c->call, &r->object, 0);

    assert(s->replaces == NULL || s->replaces->last == r->pack->range.last); /* A9 */
    if (e < 0)
        return e;
    e = s->replaces != NULL ? stub_remove(d, s->replaces) : 0;
    if (e < 0 && e != -ENOENT) /* the whole stub of a later link may have replaced it */
        return written(c, r, e);
    if (has_whole_stub(&c->at[s->link]))
        return written(c, r, stub_write_whole(d, r->pack, &r->source, locator));
    e = stub_add(d, r->pack, &r->source, locator);
    return e == -EILSEQ && r->error == 0 ? object_refuse_tail(r) : written(c, r, e);
}

int pack_chain_write_stubs(struct pack_chain *c, struct disk *d,
                           const struct pack_chain_stub *stubs, size_t n)
{
    struct fetching f = { c, .stubs = stubs };
    const struct prefetch_list list = { n,          sizeof(struct object_reader),
                                        &f,         weigh_stub,
                                        fetch_stub, pack_chain_release };
    struct prefetch *ahead = NULL;
    int e = prefetch_start(&ahead, &list, c->threads, &c->call);

    for (size_t i = 0; e == 0 && i < n; i++) {
        e = prefetch_take(ahead, i);
        e = e ?: write_stub(c, d, &stubs[i], adopt_reader(c, ahead, stubs[i].link));
        if (c->progress != NULL)
            c->progress(c->arg, i + 1, n);
    }
    prefetch_stop(ahead);
    return e;
}

static int compare_last(const void *last, const void *link)
{
    const uint64_t a = *(const uint64_t *)last,
                   b = ((const struct pack_chain_link *)link)->range.last;

    return (a > b) - (a < b);
}

ssize_t pack_chain_find_stub(const struct pack_chain *c, struct disk *d, const char *file,
                             size_t end)
{
    char text[STUB_LOCATOR_BYTES], object[BUCKET_NAME_BYTES];
    const struct pack_chain_link *link;
    struct pack_name name;
    struct locator l;

    if (end == 0 || !pack_name_parse(file, &name) || !name.stub ||
        stub_locator(d, &name, text) < 0 || locator_read(text, &l) < 0)
        return -1;
    link = bsearch(&name.last, c->at, end, sizeof *c->at, compare_last);
    if (link == NULL || strcmp(l.url, bucket_url(c->bucket)) != 0 ||
        strcmp(l.endpoint, bucket_config(c->bucket)->endpoint) != 0)
        return -1;
    catalog_name(&link->object, CATALOG_PACK, object);
    return strcmp(object, l.object.name) == 0 ? link - c->at : -1;
}
