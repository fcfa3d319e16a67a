/*
 * pack_job.c - writes and checks a local pack, and puts it in the place of the files that it
 * replaces.
 */
#include "cluster/write/pack_job.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/disk/base.h"
#include "cluster/write/log_private.h"
#include "cluster/disk/tiers_private.h"

/* Completes the file after the writer has got all segments. */
static int finish_pack(struct pack_job *j, struct pack_writer *w, struct pack_output *o)
{
    int e = pack_writer_finish(w, &j->range);

    if (e == 0)
        e = pack_output_finish(o, 0, "");
    if (e < 0)
        return e;
    j->name = (struct pack_name){ .first = j->range.first, .last = j->range.last, .id = o->id };
    j->bytes = o->written;
    return 0;
}

/* Copies the frames of the bucket's segments, which must begin and end where the request does. */
static int copy_archived(void *arg, struct disk *d, struct pack_writer *w)
{
    const struct pack_request *r = arg;
    int e = 0;

    for (uint64_t next = r->first; e == 0 && next <= r->last;) {
        struct segment s;
        const int file = tiers_open_copy(d, next, &s);
        const struct packed *p = file >= 0 ? tiers_packed(d, file) : NULL;

        if (p == NULL)
            return file;
        e = s.first == next && p->segment->range.last <= r->last ? packed_copy(w, p, p->segment)
                                                                 : -ENOENT;
        if (e == -EILSEQ)
            e = tiers_unavailable("the archive's copy is truncated or altered, too");
        next = p->segment->range.last + 1;
        d->ops->close(d, file);
    }
    return e;
}

static int write_pack(struct pack_job *j, struct disk *from, struct pack_output *o,
                      const uint8_t hash_key[HASH_KEY_BYTES])
{
    const struct byte_sink sink = pack_output_sink(o);
    struct pack_writer *w;
    uint64_t last = j->request.last;
    int e = pack_writer_open(&w, &sink, hash_key, packed_access()->ring, j->error);

    if (e < 0)
        return e;
    if (j->uses_stripes)
        pack_writer_use_stripes(w, PACK_STRIPE_EVENTS_MIN);
    /* After -EILSEQ the packer tries the other origins, which so also do without the index. */
    if (j->request.origin == PACK_FROM_FRAMES)
        pack_writer_accept_offers(w);
    e = j->is_unlisted ? copy_archived(&j->request, from, w)
                       : pack_segments_as(w, from, &j->request, &last);
    if (e == 0)
        e = last == j->request.last ? finish_pack(j, w, o) : -ENOENT;
    pack_writer_close(w);
    return e;
}

/* K2: restores every record from the durable file, and follows the chain. */
static int read_back(struct pack_job *j, struct disk *d, const char *temporary)
{
    struct packed *p;
    int e;

    e = packed_open(&p, d, d->tiers->cache, &j->name, temporary);
    if (e < 0)
        return e;
    e = packed_verify(p, true, j->request.pace, j->request.arg);
    if (e == 0 && memcmp(p->pack->range.after, j->range.after, SHA256_BYTES) != 0)
        e = -EILSEQ;
    packed_close(p);
    return e;
}

int pack_job_write(struct pack_job *j, struct disk *from, struct disk *to,
                   const uint8_t hash_key[HASH_KEY_BYTES])
{
    struct pack_output o;
    int e = pack_output_open(&o, to, PACK_TEMPORARY);

    assert(j->request.first <= j->request.last);
    j->error[0] = packed_error()[0] = '\0';
    if (e == 0)
        e = write_pack(j, from, &o, hash_key);
    pack_output_close(&o, false);
    if (e == 0)
        e = read_back(j, to, PACK_TEMPORARY);
    if (e == -EREMOTEIO || (e < 0 && j->error[0] == '\0'))
        snprintf(j->error, sizeof j->error, "%s",
                 e == -EILSEQ && tiers_error()[0] == '\0' ? "a segment is damaged"
                 : e == -EILSEQ                           ? tiers_error()
                                                          : tiers_strerror(e));
    return e;
}

/* Does a segment of the list begin after the pack, and continue its chain? */
static bool leads_into(const struct pack_job *j, const struct segment_list *list, struct disk *d)
{
    const struct segment *next = segment_list_find(list, j->name.last + 1);
    uint8_t digest[SHA256_BYTES];

    return next != NULL && next->first == j->name.last + 1 &&
           segment_digest_before(d, next, digest) == 0 &&
           memcmp(digest, j->range.after, SHA256_BYTES) == 0;
}

static bool is_current(const struct pack_job *j, const struct segment_list *list, struct disk *d)
{
    const struct segment *first = segment_list_find(list, j->name.first);

    assert(j->name.first == j->request.first && j->name.last == j->request.last);
    return first != NULL && first->first == j->name.first && leads_into(j, list, d);
}

static void remove_pack(struct disk *d, const struct pack_name *name)
{
    char text[PACK_FILE_NAME_BYTES];

    pack_name_format(name, text);
    (void)d->ops->remove(d, text);
}

/* The next plan finds the files that cannot be removed now. */
static void remove_replaced(const struct pack_job *j, struct disk *d)
{
    assert(j->files <= PACK_JOB_FILES_MAX && j->packs <= PACK_JOB_PACKS_MAX);
    for (unsigned i = 0; i < j->files; i++) {
        char name[SEGMENT_NAME_BYTES];

        segment_name(&j->segment[i], name);
        (void)d->ops->remove(d, name);
    }
    for (unsigned i = 0; i < j->packs; i++) {
        if (j->pack[i].first >= j->name.first && j->pack[i].last <= j->name.last &&
            pack_name_compare(&j->pack[i], &j->name) != 0) {
            remove_pack(d, &j->pack[i]);
            /* After a power cut, a damaged pack of the same records could hide the new one. */
            if (j->pack[i].first == j->name.first && j->pack[i].last == j->name.last)
                (void)d->ops->sync_dir(d);
        }
    }
}

int pack_job_name(const struct pack_job *j, struct disk *d)
{
    char name[PACK_FILE_NAME_BYTES];

    assert(!j->name.stub && j->name.first > 0);
    pack_name_format(&j->name, name);
    return d->ops->rename(d, PACK_TEMPORARY, name);
}

/* A start overlooks a gap in the middle of a long log, so the log's list may have it, too. */
static int enter_overlooked(const struct pack_job *j, struct segment_list *list, struct disk *d)
{
    const struct segment *before = segment_list_find(list, j->name.last);
    struct packed *p;
    int e;

    if (before == NULL || before->first >= j->name.first || !leads_into(j, list, d))
        return 0;
    e = packed_open(&p, d, d->tiers->cache, &j->name, PACK_TEMPORARY);
    if (e < 0)
        return e;
    e = pack_list_segments(list, &j->name, p->pack);
    packed_close(p);
    qsort(list->at, list->n, sizeof *list->at, segment_compare);
    return e;
}

int pack_job_commit(struct pack_job *j, struct log *l)
{
    struct disk *d = l->disk;
    int e;

    if (l->error < 0 || j->name.first <= l->config.base.index || j->name.last >= l->persisted)
        return -ESTALE;
    e = j->is_unlisted ? enter_overlooked(j, &l->segments, d) : 0;
    if (e < 0 || !is_current(j, &l->segments, d))
        return e ?: -ESTALE;
    e = pack_job_name(j, d);
    if (e < 0)
        return e;
    log_packed(l, j->name.first, j->name.last, j->bytes);
    e = d->ops->sync_dir(d);
    if (e == 0)
        remove_replaced(j, d);
    return e;
}

int pack_job_commit_closed(struct pack_job *j, struct disk *d)
{
    struct segment_list list;
    int e = segment_list_read(&list, d);

    if (e == 0)
        e = is_current(j, &list, d) ? pack_job_name(j, d) : -ESTALE;
    segment_list_fini(&list);
    if (e == 0)
        e = d->ops->sync_dir(d);
    if (e == 0)
        remove_replaced(j, d);
    return e;
}

void pack_job_end(struct pack_job *j, struct disk *d)
{
    for (unsigned i = 0; i < j->files; i++) {
        if (j->file[i] >= 0)
            d->ops->close(d, j->file[i]);
    }
    (void)d->ops->remove(d, PACK_TEMPORARY);
    /* After a power cut, a removed segment would come back and hide the pack, even if it is
     * rotten. */
    if (j->files > 0)
        (void)d->ops->sync_dir(d);
}

int pack_job_fetch(struct disk *d, uint64_t first, uint64_t last)
{
    assert(first > 0 && first <= last);
    return pack_job_fetch_by(d, last, copy_archived,
                             &(struct pack_request){ .first = first, last });
}

const struct pack_name *pack_job_unlisted(const struct log *l)
{
    return tiers_unlisted_pack(&l->segments, l->config.base.index + 1, UINT64_MAX);
}

/* A node that has just taken a base has no segment to lead into. */
static bool is_whole_log(const struct pack_job *j, const struct segment_list *list, struct disk *d)
{
    struct log_base base;

    if (list->n > 0 || base_read(d, &base) < 0)
        return false;
    free(base.state);
    return base.at.index == j->name.last &&
           memcmp(base.at.digest, j->range.after, SHA256_BYTES) == 0;
}

/* It has a temporary name of its own, because the packer may be at work. */
int pack_job_fetch_by(struct disk *d, uint64_t last, pack_job_fill fill, void *arg)
{
    struct pack_job j = { .request = { .last = last } };
    char name[PACK_FILE_NAME_BYTES];
    uint8_t hash_key[HASH_KEY_BYTES];
    struct pack_writer *w = NULL;
    struct segment_list list;
    struct pack_output o;
    struct segment s;
    int e = segment_list_read(&list, d);

    if (e == 0) /* a node without an archive must not get the marker of packs */
        e = tiers_open_copy(d, last, &s);
    if (e >= 0) {
        const struct byte_sink sink = pack_output_sink(&o);

        memcpy(hash_key, tiers_packed(d, e)->pack->hash_key, sizeof hash_key);
        d->ops->close(d, e);
        e = pack_output_open(&o, d, TIERS_UNPACK)
                ?: pack_writer_open(&w, &sink, hash_key, packed_access()->ring, j.error);
        e = e ?: fill(arg, d, w) ?: finish_pack(&j, w, &o);
        pack_writer_close(w);
        pack_output_close(&o, false);
    }
    assert(e < 0 || j.name.last == last);
    if (e == 0)
        e = leads_into(&j, &list, d) || is_whole_log(&j, &list, d) ? read_back(&j, d, TIERS_UNPACK)
                                                                   : -ENOENT;
    segment_list_fini(&list);
    pack_name_format(&j.name, name);
    if (e == 0)
        e = d->ops->rename(d, TIERS_UNPACK, name);
    if (e < 0)
        (void)d->ops->remove(d, TIERS_UNPACK);
    return e < 0 ? e : d->ops->sync_dir(d);
}

/* Are all of its records in other packs, which can be read? */
static bool is_replaced(const struct segment_list *list, size_t pack)
{
    const struct pack_name *name = &list->pack[pack];
    const struct segment *s = segment_list_find(list, name->first);
    uint64_t covered = name->first - 1;

    for (; s != NULL && s < list->at + list->n && covered < name->last; s++) {
        if (!segment_is_in_pack(s) || s->pack == pack || list->pack[s->pack].first > covered + 1)
            return false;
        covered = list->pack[s->pack].last;
    }
    return covered >= name->last;
}

int pack_job_tidy(struct disk *d)
{
    struct segment_list list;
    int e = segment_list_read(&list, d);

    for (size_t i = 0; e == 0 && i < list.packs; i++) {
        const struct pack_name *name = &list.pack[i];

        if (name->stub ? name->last >= list.archived_first : !is_replaced(&list, i))
            continue;
        e = name->stub ? 0 : d->ops->sync_dir(d); /* the commit of the other one may have failed */
        if (e == 0)
            remove_pack(d, name);
    }
    segment_list_fini(&list);
    return e;
}
