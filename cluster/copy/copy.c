/*
 * copy.c - see copy.h.
 */
#include "cluster/copy/copy.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/disk/base.h"
#include "cluster/log/block.h"
#include "cluster/copy/copy_encrypted.h"
#include "cluster/copy/copy_output.h"
#include "cluster/write/log_private.h"
#include "cluster/write/pack_job.h"
#include "cluster/disk/share.h"
#include "cluster/disk/tiers_private.h"

#define COPY_NAME   "copy.tmp"
#define PIECE_BYTES (4u << 20)
#define TRIES_MAX   10u          /* while a node removes the segments that are to be copied */
#define LIVE_BYTES  (512u << 10) /* beside a node, whose writes wait for this one */

static_assert(PIECE_BYTES % LOG_ALIGN == 0, "O_DIRECT");

/* --- the copy --------------------------------------------------------------------------------- */

struct copying {
    const struct log_copy *c;
    struct log_copied *ret;
    char *error;
    struct segment_list from, to;
    struct log_base base; /* of the source; index 0: it begins with record 1 */
    int no_base;          /* the error if the state before the archived segments is not known */
    struct mark mark;     /* of the source */
    size_t begin;         /* the first segment that is copied */
    bool anew;            /* the copy keeps none of its segments */
    bool dry;             /* the source is only checked */
    struct scan scan;
    void *buf;
    struct copy_output out; /* file -1: the segment is not written */
    struct copy_pack pack;  /* in its place, if the copy is encrypted */
    uint64_t told;          /* the bytes at the last progress */
    bool ended;             /* at c->last, or at the end of the source */
    /* The last copied segment, and the bytes of its contents if it was sealed. */
    struct segment before;
    uint64_t before_bytes;
};

__attribute__((format(printf, 3, 4))) static int refuse(struct copying *k, int e,
                                                        const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(k->error, LOG_ERROR_BYTES, format, args);
    va_end(args);
    return e;
}

static int refuse_disk(struct copying *k, int e, const char *what)
{
    return refuse(k, e, "%s: %s", what, tiers_strerror(e));
}

static int refuse_removed(struct copying *k, const struct segment *s)
{
    return refuse(k, -EAGAIN,
                  "record %" PRIu64 " was removed while it was to be copied: repeat the command",
                  s->first);
}

/* Reports damage of the source at the scan's position. */
static int refuse_here(struct copying *k, const char *why)
{
    char name[SEGMENT_NAME_BYTES];

    assert(why != NULL);
    if (k->scan.ahead.failure < 0)
        return refuse_disk(k, k->scan.ahead.failure, "the log cannot be read");
    segment_name(&k->scan.segment, name);
    return refuse(k, -EILSEQ, "%s, offset %" PRIu64 ", record %" PRIu64 ": %s", name,
                  k->scan.offset, k->scan.index, why);
}

static int read_header(struct disk *d, const struct segment *s, void *page)
{
    char name[SEGMENT_NAME_BYTES];
    int64_t n;
    int file;

    segment_name(s, name);
    file = d->ops->open(d, name, false);
    if (file < 0)
        return file;
    n = d->ops->read(d, file, page, LOG_ALIGN, 0);
    d->ops->close(d, file);
    return n == LOG_ALIGN ? 0 : n < 0 ? (int)n : -EILSEQ;
}

/* Can the source's segment take the place of the copy's? A header has the chain's digest before its
 * records. A node that began with another's base does not know its previous segment. */
static bool fits_in_place(const struct segment_header *from, const struct segment_header *to,
                          uint64_t previous_first)
{
    return from->magic == to->magic && from->segment_bytes == to->segment_bytes &&
           memcmp(from->before, to->before, SHA256_BYTES) == 0 &&
           (from->previous_first == to->previous_first || from->previous_first == 0 ||
            from->previous_first == previous_first || previous_first == 0);
}

/* Do both logs have this segment, and the same records before it? Returns 1, 0 or an error. */
static int is_shared(struct copying *k, const struct segment *s, size_t *ret_at)
{
    struct segment_header *a = k->buf, *b = a + 1;
    int e;

    for (size_t i = k->from.n; i > 0; i--) {
        const struct segment *f = &k->from.at[i - 1];

        if (f->first != s->first || f->epoch != s->epoch)
            continue;
        *ret_at = i - 1;
        e = read_header(k->c->from, f, a);
        if (e == 0)
            e = read_header(k->c->to, s, b);
        if (e < 0)
            return e == -EILSEQ ? 0 : e;
        return fits_in_place(a, b, s > k->to.at ? s[-1].first : 0);
    }
    return 0;
}

/* The source has removed records that the copy lacks, so the copy cannot go on. */
static int refuse_gap(struct copying *k)
{
    struct log_origin end;
    int e = log_copy_end(k->c->to, &end);

    if (e < 0)
        return refuse_disk(k, e, "the copy cannot be read");
    return refuse(k, -ESTALE,
                  "the node has removed its records before %" PRIu64
                  ", so the copy, which has records %" PRIu64 " to %" PRIu64
                  ", cannot be continued: keep it, and begin another one in a new directory",
                  k->from.at[0].first, k->to.at[0].first, end.index);
}

/* Does the copy end with the very record behind which the source begins? */
static bool ends_at_base(struct copying *k)
{
    const struct log_origin *base = &k->base.at;
    struct log_origin end;

    return log_copy_end(k->c->to, &end) == 0 && end.index == base->index &&
           memcmp(end.digest, base->digest, SHA256_BYTES) == 0;
}

/* The copy is cut behind the last segment that begins in the same way in both logs. */
static int find_begin(struct copying *k)
{
    size_t keep = k->to.n;
    int e = 0;

    k->begin = 0;
    while (keep > 0) {
        const struct segment *s = &k->to.at[keep - 1];

        if (s->first <= k->c->last)
            e = is_shared(k, s, &k->begin);
        if (e != 0)
            break;
        k->ret->other = s->first;
        keep--;
    }
    if (e == -ENOENT && k->c->live)
        return refuse_removed(k, &k->to.at[keep - 1]);
    if (e < 0)
        return refuse_disk(k, e, "the copy cannot be read");
    k->anew = keep == 0;
    if (k->anew && !k->c->unfinished && k->to.n > 0 && k->to.at[0].first < k->from.at[0].first) {
        if (!ends_at_base(k))
            return refuse_gap(k);
        k->anew = false;
        k->ret->other = 0;
    }
    if (keep == 0)
        k->begin = 0;
    k->ret->from = k->from.at[k->begin].first;
    k->ret->first = k->anew ? k->ret->from : k->to.at[0].first;
    return 0;
}

int log_copy_mark(struct disk *d, uint64_t durable)
{
    struct mark m = { .durable = durable };
    struct twoslot t;
    int e = twoslot_open(&t, d, SEGMENT_MARK, MARK_MAGIC, &m, sizeof m);

    if (e >= 0 && (m.durable != durable || m.cut_from != 0)) {
        m = (struct mark){ .durable = durable };
        e = twoslot_write(&t, &m, sizeof m);
    }
    twoslot_close(&t);
    return e < 0 ? e : 0;
}

static int set_mark(struct copying *k, uint64_t durable)
{
    const int e = log_copy_mark(k->c->to, durable);

    return e < 0 ? refuse_disk(k, e, "the copy's mark cannot be written") : 0;
}

/* Removes the last segment first, so that the copy is a log at any time. */
static int remove_others(struct copying *k)
{
    struct disk *d = k->c->to;
    int e = d->ops->remove(d, COPY_NAME);

    if (e == -ENOENT)
        e = 0;
    for (size_t i = k->to.n; e >= 0 && i > 0; i--) {
        const struct segment *s = &k->to.at[i - 1];

        if (!k->anew && s->first < k->ret->from) { /* the copy ends where the source begins */
            assert(i == k->to.n && k->ret->from == k->base.at.index + 1);
            break;
        }
        e = segment_index_remove(s, d);
        if (e < 0 || (!k->anew && s->first == k->ret->from))
            break; /* it is replaced */
        e = cut_segment(d, s);
    }
    if (e >= 0)
        e = d->ops->sync_dir(d);
    return e < 0 ? refuse_disk(k, e, "the copy's old files cannot be removed") : 0;
}

static void note_record(struct copying *k, const struct record_header *h)
{
    const struct block_header *b = (const void *)(h + 1);
    struct log_copied *r = k->ret;

    assert(r->index == 0 || h->agreed.index == r->index + 1);
    r->index = h->agreed.index;
    r->term = h->agreed.term;
    r->time_ns = h->agreed.time_ns;
    memcpy(r->digest, k->scan.digest, SHA256_BYTES);
    r->bytes += record_bytes(h->agreed.payload_bytes);
    r->read += record_bytes(h->agreed.payload_bytes);
    if (h->agreed.type == LOG_EVENTS && h->agreed.payload_bytes >= sizeof *b)
        r->events += b->events;
}

/* Checks the end of the source: did it have more records once? */
static int check_end(struct copying *k, enum scan_result r)
{
    uint64_t durable = k->mark.durable;
    struct scan_rest rest;

    if (k->c->live)
        return refuse_here(k, r == SCAN_BAD ? k->scan.why : "the record is missing");
    scan_rest(&k->scan, &rest);
    if (k->mark.cut_from == 0 && rest.durable > durable)
        durable = rest.durable;
    if (durable >= k->scan.index)
        return refuse_here(k, r == SCAN_BAD ? k->scan.why : "the record is missing");
    k->ended = true;
    return 0;
}

static int put_record(struct copying *k, const struct record_header *h)
{
    struct log_record r;

    if (k->out.file >= 0)
        return copy_output_put(&k->out, h, record_bytes(h->agreed.payload_bytes));
    record_decode(h, &r);
    return k->pack.writer != NULL ? pack_writer_record(k->pack.writer, &r, h + 1) : 0;
}

static int copy_records(struct copying *k, bool last)
{
    const struct record_header *h;
    enum scan_result r = SCAN_RECORD;
    int e = 0;

    while (e == 0 && k->scan.index <= k->c->last &&
           (k->mark.cut_from == 0 || k->scan.index < k->mark.cut_from) &&
           (r = scan_next(&k->scan, &h)) == SCAN_RECORD) {
        note_record(k, h);
        e = put_record(k, h);
        if (e == 0 && k->ret->bytes - k->told >= k->out.piece_bytes && k->c->progress != NULL) {
            k->told = k->ret->bytes;
            if (!k->c->progress(k->c->arg, k->ret))
                return refuse(k, -ECANCELED, "interrupted");
        }
    }
    if (e < 0)
        return refuse_disk(k, e, "the copy cannot be written");
    if (r == SCAN_RECORD) {
        k->ended = true;
        return 0;
    }
    if (r == SCAN_ENDED)
        return 0;
    return last ? check_end(k, r)
                : refuse_here(k, r == SCAN_BAD ? k->scan.why : "the record is missing");
}

/* Gives the file the length in its header. Its free part gets disk space, unless no record will be
 * appended. */
static int fill_up(struct copying *k)
{
    struct disk *d = k->c->to;
    uint64_t full = k->scan.header.segment_bytes;
    int e = 0;

    if (!k->scan.sealed)
        e = copy_output_put(&k->out, NULL, full - k->scan.offset);
    if (copy_output_end(&k->out) < 0)
        e = k->out.error;
    if (e == 0 && k->scan.sealed && k->scan.offset < full)
        e = d->ops->truncate(d, k->out.file, full);
    return e < 0 ? refuse_disk(k, e, "the copy cannot be written") : 0;
}

/* The segment before is not the last one any more, so it gives back its unused space. */
static int trim_before(struct copying *k)
{
    struct disk *d = k->c->to;
    char name[SEGMENT_NAME_BYTES];
    int file, e;

    assert(k->before_bytes % LOG_ALIGN == 0);
    if (k->before_bytes == 0)
        return 0;
    segment_name(&k->before, name);
    file = d->ops->open(d, name, false);
    if (file < 0)
        return file;
    e = d->ops->truncate(d, file, k->before_bytes);
    d->ops->close(d, file);
    return e;
}

static int give_name(struct copying *k, const struct segment *s, bool shared)
{
    struct disk *d = k->c->to;
    char name[SEGMENT_NAME_BYTES];
    int e;

    assert(k->ret->index >= s->first && k->out.error == 0);
    segment_name(s, name);
    e = d->ops->rename(d, COPY_NAME, name);
    if (e == 0 && shared) /* a rename does nothing if both names are links to one file */
        (void)d->ops->remove(d, COPY_NAME);
    if (e == 0)
        e = d->ops->sync_dir(d);
    if (e == 0 && s->first == k->ret->from && k->to.packs > 0) /* it may hide its packed self */
        e = tiers_cut(d, s->first);
    if (e == 0)
        e = trim_before(k);
    k->before = *s;
    k->before_bytes = k->scan.sealed && !shared ? k->scan.offset : 0;
    return e < 0 ? refuse_disk(k, e, "the copy cannot be written") : 0;
}

/* Does this segment continue the chain behind the record that was copied last? */
static int check_link(struct copying *k, size_t i)
{
    const struct segment_header *h = &k->scan.header;

    assert(k->scan.index == k->from.at[i].first);
    if (i == k->begin)
        return 0;
    if (h->previous_first != 0 && h->previous_first != k->from.at[i - 1].first)
        return refuse_here(k, "the segment before it is missing");
    if (memcmp(h->before, k->ret->digest, SHA256_BYTES) != 0)
        return refuse_here(k, "the segment does not link to the record before it");
    k->scan.term = k->ret->term;
    k->scan.time_ns = k->ret->time_ns;
    return 0;
}

static int open_segment(struct copying *k, size_t i)
{
    const struct segment *s = &k->from.at[i];
    int e = scan_open(&k->scan, k->c->from, s, i + 1 == k->from.n && !k->c->live, k->buf);

    if (e == -EILSEQ) {
        k->scan.index = s->first;
        return refuse_here(k, k->scan.why);
    }
    if (e == -ENOENT && k->c->live)
        return refuse_removed(k, s);
    return e < 0 ? refuse_disk(k, e, "the log cannot be read") : check_link(k, i);
}

/* Shares the open segment if the copy needs all of it. Its file must have its full length, because
 * it is the copy's last one until the next has its name. */
static bool share_segment(struct copying *k, size_t i)
{
    char name[SEGMENT_NAME_BYTES];
    const struct share s = { k->c->from, k->c->to, name, COPY_NAME, k->scan.file, k->c->link };

    assert(k->scan.file >= 0 && k->scan.offset == LOG_ALIGN);
    segment_name(&k->from.at[i], name);
    return i + 1 < k->from.n && k->from.at[i + 1].first <= k->c->last &&
           k->scan.segment.bytes == k->scan.header.segment_bytes && share_file(&s);
}

static int write_segment(struct copying *k, bool last)
{
    struct disk *d = k->c->to;
    int file = d->ops->open(d, COPY_NAME, true), e;

    assert(!k->dry && k->out.file < 0);
    assert(k->c->encrypt == NULL);
    if (file < 0)
        return refuse_disk(k, file, "the copy cannot be written");
    k->out.file = file;
    k->out.offset = k->out.used = 0;
    e = copy_output_put(&k->out, &k->scan.header, LOG_ALIGN);
    e = e < 0 ? refuse_disk(k, e, "the copy cannot be written") : copy_records(k, last);
    if (e == 0)
        e = fill_up(k);
    (void)copy_output_end(&k->out); /* there must be no writes under way */
    d->ops->close(d, file);
    k->out.file = -1;
    return e;
}

static int encrypt_segment(struct copying *k, size_t i)
{
    const uint64_t before = k->ret->bytes;
    int e = open_segment(k, i);

    assert(!k->dry && k->out.file < 0 && k->before_bytes == 0); /* no plain file is written */
    if (e < 0) {
        scan_close(&k->scan);
        return e;
    }
    e = copy_pack_open(&k->pack, k->c->to, k->c->encrypt, &k->scan.header);
    e = e < 0 ? refuse_disk(k, e, "the copy cannot be written")
              : copy_records(k, i + 1 == k->from.n);
    if (e == 0 && k->scan.index > k->from.at[i].first && (e = copy_pack_finish(&k->pack)) < 0)
        refuse_disk(k, e, "the copy cannot be written");
    k->told = k->ret->bytes = before + k->pack.output.written;
    copy_pack_close(&k->pack);
    scan_close(&k->scan);
    return e;
}

/* A shared segment is read and checked like any other. */
static int copy_segment(struct copying *k, size_t i)
{
    const struct segment *s = &k->from.at[i];
    const uint64_t before = k->ret->bytes;
    struct disk *d = k->c->to;
    bool last = i + 1 == k->from.n;
    int e = open_segment(k, i);
    bool shared = e == 0 && !k->dry && share_segment(k, i);

    if (e == 0)
        e = shared || k->dry ? copy_records(k, last) : write_segment(k, last);
    scan_close(&k->scan);
    if (k->dry)
        return e;
    if (shared)
        k->ret->shared += k->ret->bytes - before;
    if (e == 0 && k->scan.index == s->first) /* it has no record yet */
        return d->ops->remove(d, COPY_NAME);
    if (e == 0)
        return give_name(k, s, shared);
    (void)d->ops->remove(d, COPY_NAME);
    return e;
}

/* The number of segments from i on that become one pack. A copied record has to follow them. */
static size_t packed_run(const struct copying *k, size_t i)
{
    const struct segment *at = k->from.at;
    size_t n = 0;

    /* One that replaces the copy's last segment stays alone, so that a crash mixes no histories. */
    if (k->c->encrypt != NULL && (at[i].tier == SEGMENT_PLAIN || (i == k->begin && !k->anew)))
        return !k->dry && i + 1 < k->from.n && at[i + 1].first <= k->c->last;
    while (!k->dry && i + n + 1 < k->from.n && at[i + n + 1].first <= k->c->last &&
           (at[i + n].tier == SEGMENT_PACKED || at[i + n].tier == SEGMENT_COLD) &&
           at[i + n].pack == at[i].pack)
        n++;
    return n;
}

static bool goes_on(void *arg, uint64_t bytes)
{
    const struct copying *k = arg;

    k->ret->read += bytes;
    return k->c->progress == NULL || k->c->progress(k->c->arg, k->ret);
}

/* The first segment is there as a file by now, so the copy has it at every moment. */
static int name_pack(struct copying *k, const struct pack_job *j, bool replaces)
{
    struct disk *d = k->c->to;
    char name[SEGMENT_NAME_BYTES];
    int e = pack_job_name(j, d);

    segment_name(&k->before, name);
    if (e == 0)
        e = d->ops->sync_dir(d);
    if (e == 0 && k->c->encrypt != NULL)
        e = copy_pack_replaces(d, &j->name);
    else if (e == 0)
        e = replaces ? d->ops->remove(d, name) : trim_before(k);
    k->before_bytes = 0;
    return e < 0 ? refuse_disk(k, e, "the copy cannot be written") : 0;
}

static int copy_packed(struct copying *k, size_t i, size_t n)
{
    const bool replaces = i == k->begin && !k->anew && k->c->encrypt == NULL;
    struct pack_job j = { .request = { .first = k->from.at[i].first,
                                       .last = k->from.at[i + n].first - 1,
                                       .pace = goes_on,
                                       .arg = k } };
    const struct log_copied before = *k->ret;
    uint8_t key[HASH_KEY_BYTES];
    struct log_copied *r = k->ret;
    int e = replaces ? copy_segment(k, i) : open_segment(k, i);

    scan_close(&k->scan);
    if (e < 0)
        return e;
    e = k->c->encrypt != NULL ? 0 : tiers_hash_key(k->c->from, &k->from.at[i], key);
    if (e == 0)
        e = pack_job_write(&j, k->c->from, k->c->to, k->c->encrypt ?: key);
    if (e == -ENOENT && k->c->live)
        e = refuse_removed(k, &k->from.at[i]);
    else if (e < 0)
        refuse(k, e, "%s",
               e == -ECANCELED ? "interrupted"
               : j.error[0]    ? j.error
                               : tiers_strerror(e));
    else
        e = name_pack(k, &j, replaces);
    pack_job_end(&j, k->c->to);
    if (e < 0)
        return e;
    r->index = j.range.last;
    r->term = j.range.last_term;
    r->time_ns = j.range.last_time_ns;
    memcpy(r->digest, j.range.after, SHA256_BYTES);
    r->shared = before.shared;
    r->read += k->from.at[i].tier != SEGMENT_PLAIN ? j.bytes : 0;
    r->events = before.events + j.range.events;
    k->told = r->bytes = before.bytes + j.bytes;
    return 0;
}

static int copy_segments(struct copying *k)
{
    int e = 0;

    assert(k->begin < k->from.n && k->ret->from <= k->c->last);
    k->ended = false;
    k->told = k->ret->index = k->ret->bytes = k->ret->events = k->ret->read = 0;
    for (size_t i = k->begin, n; e == 0 && !k->ended && i<k->from.n; i += n> 0 ? n : 1) {
        if (i > k->begin && k->from.at[i].first > k->c->last)
            break;
        n = packed_run(k, i);
        e = n > 0                              ? copy_packed(k, i, n)
            : k->c->encrypt != NULL && !k->dry ? encrypt_segment(k, i)
                                               : copy_segment(k, i);
    }
    if (e == 0 && k->c->last != UINT64_MAX && k->ret->index < k->c->last)
        e = refuse(k, -ENOENT, "the log ends with record %" PRIu64, k->ret->index);
    return e;
}

/* A copy that begins where the source does gets its base, or none. */
static int copy_base(struct copying *k)
{
    struct disk *d = k->c->to;
    int e;

    if (k->ret->first != k->from.at[0].first || (k->no_base < 0 && !k->anew))
        return 0;
    assert(k->from.at[0].first == k->base.at.index + 1);
    e = k->base.at.index == 0   ? d->ops->remove(d, BASE_NAME)
        : k->c->encrypt != NULL ? copy_encrypted_base(d, &k->base)
                                : base_write(d, &k->base);
    return e < 0 && e != -ENOENT ? refuse_disk(k, e, "the copy cannot be written") : 0;
}

static int copy_all(struct copying *k)
{
    int e = find_begin(k);

    if (e == 0 && k->no_base < 0 && k->anew)
        return refuse(
            k, k->no_base,
            "the node has not read the catalog of its archive yet, or is just freeing its "
            "disk: repeat the command while it runs");
    /* Segments also differ if the source's are damaged or missing. Then the copy may have the only
     * good ones, so it gives up none before their replacements are known to be good. */
    k->dry = k->ret->other != 0 && !k->c->unfinished;
    if (e == 0 && k->dry)
        e = copy_segments(k);
    k->dry = false;
    if (e == 0) /* before the copy has fewer records than it says */
        e = set_mark(k, k->ret->from - 1);
    if (e == 0)
        e = remove_others(k);
    if (e == 0)
        e = copy_base(k);
    if (e == 0)
        e = copy_segments(k);
    return e == 0 ? set_mark(k, k->ret->index) : e;
}

/* The copy begins with the first archived segment, whose pack has the state before it. */
static int read_archived_base(struct copying *k)
{
    const struct segment *s = k->from.at;
    size_t bytes;
    void *state;
    int e;

    free(k->base.state);
    k->base = (struct log_base){ .state = NULL };
    if (s->first == 1 && s->tier != SEGMENT_AWAY)
        return 0;
    e = k->c->to_base != NULL
            ? tiers_archived_section(k->c->from, s, TIERS_BASE_SECTION, &state, &bytes)
            : -ENOTSUP;
    if (e == 0) {
        e = k->c->to_base(state, bytes, &k->base);
        free(state);
    }
    return e < 0 || k->base.at.index + 1 != s->first ? -EAGAIN : 0;
}

/* The copy's base must not say that a bucket has the records before it. */
static int forget_archive(struct copying *k)
{
    uint8_t *state = k->base.state;
    const int e = k->c->to_base != NULL ? k->c->to_base(state, k->base.bytes, &k->base) : -ENOTSUP;

    if (e < 0)
        return refuse_disk(k, e, "the log's base");
    free(state);
    return 0;
}

/* The source begins behind its base, or with record 1. */
static int read_base(struct copying *k)
{
    struct segment_list *l = &k->from;
    int e = base_read(k->c->from, &k->base);

    if (e == -EILSEQ)
        return refuse(k, e, "%s: both copies are damaged", BASE_NAME);
    if (e < 0 && e != -ENOENT)
        return refuse_disk(k, e, "the log's base");
    if (l->archived_first > 0 && l->archived_first <= k->base.at.index) {
        e = k->c->local ? forget_archive(k) : 0;
        k->no_base = k->c->local ? 0 : read_archived_base(k);
        if (e < 0 || k->no_base < 0)
            return e;
    }
    while (l->n > 0 && l->at[0].first <= k->base.at.index) /* a start would remove it */
        memmove(l->at, l->at + 1, --l->n * sizeof *l->at);
    if (l->n == 0)
        return refuse(k, -ENOENT, "there is no record behind number %" PRIu64, k->base.at.index);
    if (l->at[0].first != k->base.at.index + 1)
        return refuse(k, -EILSEQ,
                      "the log begins with record %" PRIu64 ": the segments before it are missing",
                      l->at[0].first);
    if (k->c->last <= k->base.at.index)
        return refuse(k, -ENOENT,
                      "the log begins with record %" PRIu64 ": what was before it is removed",
                      l->at[0].first);
    return 0;
}

/* Segments that an interrupted cut had to remove are not part of the log. */
static int read_source(struct copying *k)
{
    struct disk *d = k->c->from;
    int e;

    tiers_set_reach(d, k->c->local ? TIERS_READER : TIERS_WHOLE);
    e = segment_list_read(&k->from, d);
    if (e < 0)
        return refuse_disk(k, e, "the log");
    if (!k->c->live)
        e = twoslot_peek(d, SEGMENT_MARK, MARK_MAGIC, &k->mark, sizeof k->mark);
    if (e == -EILSEQ || e == -ENOENT)
        return refuse(k, -EILSEQ, "%s: the mark is %s, so the end of the log is not known",
                      SEGMENT_MARK, e == -ENOENT ? "missing" : "damaged");
    if (e < 0)
        return refuse_disk(k, e, "the log's mark");
    while (k->mark.cut_from != 0 && k->from.n > 0 &&
           k->from.at[k->from.n - 1].first >= k->mark.cut_from)
        k->from.n--;
    if (k->from.n == 0)
        return refuse(k, -ENOENT, "there is no log");
    return read_base(k);
}

/* Refuses a copy that a node has written to, because its records may have been acknowledged. */
static int check_copy(struct copying *k)
{
    int e = log_copy_look(k->c->to);

    if (e == COPY_FINISHED || e == -ENOENT)
        return 0;
    return e < 0 ? refuse_disk(k, e, "the copy cannot be read")
                 : refuse(k, -EEXIST,
                          "a node has been started on the copy, which has a log of its own now: "
                          "give another directory");
}

static int run(struct copying *k)
{
    int e = check_copy(k);

    if (e == 0)
        e = read_source(k);

    if (e == 0)
        e = segment_list_read(&k->to, k->c->to);
    if (e == 0)
        e = copy_all(k);
    free(k->base.state);
    segment_list_fini(&k->from);
    segment_list_fini(&k->to);
    return e;
}

static int try_once(const struct log_copy *c, struct log_copied *ret, char *error, uint8_t *pieces,
                    void *buf)
{
    struct copying k = { .c = c, .ret = ret, .error = error, .scan = { .file = -1 }, .buf = buf };

    *ret = (struct log_copied){ .index = 0 };
    error[0] = '\0';
    if (pieces == NULL || buf == NULL)
        return refuse_disk(&k, -ENOMEM, "the copy");
    k.out = (struct copy_output){ .disk = c->to,
                                  .file = -1,
                                  .piece_bytes = c->live ? LIVE_BYTES : PIECE_BYTES,
                                  .pieces = c->live ? 1 : COPY_PIECES };
    for (unsigned i = 0; i < COPY_PIECES; i++)
        k.out.piece[i].buf = pieces + (size_t)i * PIECE_BYTES;
    return run(&k);
}

int log_copy(const struct log_copy *c, struct log_copied *ret, char error[LOG_ERROR_BYTES])
{
    uint8_t *pieces = aligned_alloc(LOG_ALIGN, COPY_PIECES * PIECE_BYTES);
    void *buf = aligned_alloc(LOG_ALIGN, SCAN_BYTES);
    const enum tiers_reach reach = c->from->tiers->reach;
    int e = -EAGAIN;

    assert(c->from != c->to && (!c->live || c->last != UINT64_MAX));
    for (unsigned i = 0; e == -EAGAIN && i < TRIES_MAX; i++)
        e = try_once(c, ret, error, pieces, buf);
    tiers_set_reach(c->from, reach);
    free(pieces);
    free(buf);
    return e;
}
