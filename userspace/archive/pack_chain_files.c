/*
 * pack_chain_files.c - writes packs of a bucket into a log's directory, whole or as stubs.
 */
#include "archive/pack_chain.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "archive/locator.h"
#include "base/text_fault.h"
#include "cluster/disk/base.h"
#include "cluster/copy/copy.h"
#include "cluster/disk/stub.h"
#include "cluster/snapshot/checkpoint.h"
#include "store/state/saved.h"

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

/* The store may answer otherwise than when the chain was read. */
static int open_link(struct pack_chain *c, struct object_reader *r, const struct pack_chain_link *l)
{
    const int e = object_open(r, c->bucket, &c->call, c->ring, &l->object);

    r->visitor = c->visitor;
    return e == 0 && memcmp(&r->pack->range, &l->range, sizeof l->range) != 0
               ? FAIL(c, -EILSEQ, "%s was altered while it was read", r->object.name)
               : e;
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

        e = open_link(c, &earlier, &c->at[i]);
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

int pack_chain_write_log(struct pack_chain *c, struct disk *d, size_t first, size_t last)
{
    int e = 0;

    for (size_t i = first; e == 0 && i <= last; i++) {
        struct object_reader r;

        e = open_link(c, &r, &c->at[i]) ?: object_load(&r) ?: object_verify(&r, UINT64_MAX);
        if (e == 0 && i == first && r.pack->range.first > 1)
            e = write_base(c, d, &r, i);
        e = e ?: pack_chain_write_file(c, d, &r, 0);
        if (e == 0 && i == last)
            e = written(c, &r, log_copy_mark(d, r.pack->range.last));
        object_close(&r);
        if (c->progress != NULL)
            c->progress(c->arg, i + 1 - first, last + 1 - first);
    }
    return e;
}

int pack_chain_write_stub(struct pack_chain *c, struct disk *d, size_t link, bool check,
                          bool replaces)
{
    const bool is_whole = c->at[link].object.is_recent && !c->at[link].is_frozen;
    char locator[STUB_LOCATOR_BYTES] = "";
    struct object_reader r;
    int e = open_link(c, &r, &c->at[link]);

    if (e == 0 && (check || is_whole))
        e = object_verify(&r, UINT64_MAX);
    e = e ?: locator_write(locator, sizeof locator, c->bucket, &c->call, &r.object, 0);
    if (e == 0 && is_whole)
        e = written(c, &r, stub_write_whole(d, r.pack, &r.source, locator));
    else if (e == 0 &&
             (e = (replaces ? stub_write : stub_add)(d, r.pack, &r.source, locator)) == -EILSEQ &&
             r.error == 0)
        object_refuse_tail(&r);
    else if (e < 0 && locator[0] != '\0')
        written(c, &r, e);
    object_close(&r);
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
