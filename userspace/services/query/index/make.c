/*
 * make.c - see make.h.
 */
#include "query/index/make.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/file.h"
#include "base/job/pause.h"
#include "query/index/build.h"
#include "query/index/state.h"
#include "query/index/stripes.h"

static int add_records(struct index_build *b, struct sealed_walk *w, struct risk *risk,
                       const _Atomic bool *stop)
{
    struct log_record record;
    const void *payload;
    uint64_t offset;
    int e;

    while ((e = sealed_walk_next(w, &record, &payload, &offset)) == 1) {
        job_pause_point();
        if (stop != NULL && *stop)
            return -ECANCELED;
        e = index_build_add_scoring(b, &record, payload, offset, risk);
        if (e < 0)
            return e == -EBADMSG ? -EILSEQ : e;
    }
    return e;
}

static int add_state(struct index_build *b, struct risk *risk, const uint8_t digest[SHA256_BYTES])
{
    uint8_t *state = NULL;
    size_t bytes = 0;
    int e = risk_end_segment(risk, digest) ? risk_save(risk, &state, &bytes) : 0;

    if (e == 0)
        e = index_build_state(b, risk_origin(risk), state, bytes);
    free(state);
    return e;
}

int index_gather_begin(int dir, const struct sealed_walk *w, struct risk **risk,
                       const _Atomic bool *stop)
{
    const int e = state_reach(risk, dir, w->index, w->digest, stop);

    /* A state that has followed the open end has not been told that its segment is complete. For
     * any other state, a second call changes nothing. */
    if (e == 0 && w->index == w->segment.first)
        (void)risk_end_segment(*risk, w->digest);
    return e;
}

int index_gather_end(int dir, const struct sealed_segment *s, const struct sealed_walk *w,
                     struct risk *risk, struct index_build *build, struct index **ret)
{
    uint8_t digest[SHA256_BYTES];
    int e = sealed_digest(dir, s, digest);

    /* The segment behind it has another digest at its beginning if one of the two is being
     * replaced. */
    if (e == 0 && memcmp(digest, w->digest, SHA256_BYTES) != 0)
        e = -EILSEQ;
    e = e ?: add_state(build, risk, digest);
    return e ?: index_build_write(build, s->first, digest, ret);
}

void index_maker_rest(struct index_maker *m)
{
    index_build_close(m->build);
    risk_close(m->risk);
    m->build = NULL;
    m->risk = NULL;
}

int index_make(int dir, const struct sealed_segment *s, struct index_maker *m, struct index **ret)
{
    struct index_maker once = { 0 };
    struct sealed_walk w;
    int e = sealed_walk_open(&w, dir, s, false);

    m = m ?: &once;
    e = e ?: index_build_begin(&m->build, s->epoch, s->first);
    e = e ?: index_gather_begin(dir, &w, &m->risk, m->stop);
    e = e ?: add_records(m->build, &w, m->risk, m->stop);
    e = e ?: index_gather_end(dir, s, &w, m->risk, m->build, ret);
    if (e < 0) {
        risk_close(m->risk);
        m->risk = NULL;
    }
    sealed_walk_close(&w);
    index_maker_rest(&once);
    return e;
}

static int add_scored_records(struct index_build *b, struct sealed_walk *w, const struct index *old)
{
    struct index_cache rows, pages;
    uint8_t scores[BLOCK_EVENTS_MAX];
    struct log_record record;
    const void *payload;
    uint64_t offset;
    int e;

    rows.number = pages.number = 0;
    while ((e = sealed_walk_next(w, &record, &payload, &offset)) == 1) {
        const uint32_t events =
            record.type == LOG_EVENTS ? ((const struct block_header *)payload)->events : 0;
        struct index_record row;

        job_pause_point();
        e = index_get_record_next(old, &rows, (uint32_t)(record.index - old->header.first), &row);
        if (e == 0 && (row.events != events || events > BLOCK_EVENTS_MAX))
            e = -EILSEQ;
        e = e ?: index_get_scores(old, &pages, row.first_event, events, scores)
                     ?: index_build_add(b, &record, payload, offset, scores);
        if (e < 0)
            return e == -EBADMSG ? -EILSEQ : e;
    }
    return e;
}

int index_make_keeping_scores(int dir, const struct sealed_segment *s, const struct index *old,
                              struct index **ret)
{
    struct index_build *b = NULL;
    struct sealed_walk w;
    uint8_t *state = NULL;
    size_t state_bytes = 0;
    int e = sealed_walk_open(&w, dir, s, false) ?: index_build_begin(&b, s->epoch, s->first);

    e = e ?: add_scored_records(b, &w, old);
    if (e == 0 && memcmp(w.digest, old->header.digest, SHA256_BYTES) != 0)
        e = -EILSEQ;
    if (e == 0 && (e = index_get_state(old, &state, &state_bytes)) == -ENOENT)
        e = 0;
    e = e ?: index_build_state(b, old->header.risk_origin, state, state_bytes)
                 ?: index_build_write(b, s->first, w.digest, ret);
    free(state);
    index_build_close(b);
    sealed_walk_close(&w);
    return e;
}

/* Gives the file the owner of the segment, because another user than the daemon's may be making
 * it. */
static void take_owner(int dir, const struct sealed_segment *s, int file)
{
    struct sealed_file segment;
    struct stat st;

    if (sealed_open(&segment, dir, s) < 0)
        return;
    if (fstat(segment.fd, &st) == 0 && fchown(file, st.st_uid, st.st_gid) == 0)
        (void)fchmod(file, st.st_mode & 0777);
    sealed_close(&segment);
}

static bool is_removed(int dir, const struct sealed_segment *s)
{
    return sealed_bytes(dir, s) == -ENOENT;
}

/* The last room on a disk is needed for the segment's pack, which frees much more. */
static bool leaves_room(int dir, const struct sealed_segment *s, size_t bytes)
{
    const int64_t segment_bytes = sealed_bytes(dir, s);
    struct statvfs v;

    return segment_bytes < 0 || fstatvfs(dir, &v) < 0 ||
           (uint64_t)v.f_bavail * v.f_frsize >= bytes + (uint64_t)segment_bytes / 2;
}

int index_write(int dir, const struct sealed_segment *s, const struct index *x)
{
    const size_t bytes = index_bytes(x);
    struct file_pace pace = { 0 };
    char name[SEALED_NAME_BYTES], temporary[SEALED_NAME_BYTES + 8];
    int e, file;

    sealed_index_name(s->epoch, s->first, name);
    snprintf(temporary, sizeof temporary, "%s.tmp", name);
    file = leaves_room(dir, s, bytes) ? file_create(dir, temporary) : -ENOSPC;
    e = file < 0 ? file : file_allocate(file, bytes);
    e = e ?: file_write_paced(&pace, file, x->image, bytes, 0);
    if (e == 0 && x->header.events > 0 && !index_has_stripes(&x->header))
        e = index_append_stripes(dir, s, x->header, file, &pace);
    if (e == 0)
        e = file_sync(file);
    if (file >= 0) {
        take_owner(dir, s, file);
        close(file);
    }
    if (e == 0)
        e = file_rename(dir, temporary, name);
    if (e < 0 && file >= 0)
        (void)file_remove(dir, temporary);
    if (e == 0 && is_removed(dir, s)) /* meanwhile, so nobody else would remove the index */
        (void)file_remove(dir, name);
    return e == -ENOENT && is_removed(dir, s) ? 0 : e;
}

int index_save(int dir, const struct sealed_segment *s, struct index_maker *m)
{
    struct index *x = NULL;
    const int e = index_make(dir, s, m, &x) ?: index_write(dir, s, x);

    index_close(x);
    return e;
}

int index_open_valid(struct index **ret, int dir, const struct sealed_segment *s)
{
    uint8_t digest[SHA256_BYTES];
    struct index *x;
    int e = index_open(&x, dir, s->epoch, s->first);

    if (e < 0)
        return e;
    e = sealed_digest(dir, s, digest);
    if (e == 0 &&
        (x->header.next != s->next || memcmp(digest, x->header.digest, sizeof digest) != 0))
        e = -EILSEQ;
    if (e < 0) {
        index_close(x);
        return e;
    }
    *ret = x;
    return 0;
}

/* Are these the bytes of the open file, apart from its stripes? */
static int compare(const struct index *x, const struct index *made)
{
    const struct index_header header = index_without_stripes(x->header);
    struct index_page page;
    int e = memcmp(&header, &made->header, sizeof header) == 0 ? 0 : -EILSEQ;

    for (uint32_t at = 1; e == 0 && at < made->header.pages; at++) {
        e = file_read(x->file, &page, sizeof page, at * sizeof page);
        if (e == 0 && memcmp(&page, made->image + at, sizeof page) != 0)
            e = -EILSEQ;
    }
    return e == -EIO ? -EILSEQ : e;
}

static bool log_begins_late(int dir)
{
    struct sealed_list list;
    bool late = sealed_list_read_brief(&list, dir) == 0 && list.n > 0 && list.at[0].first != 1;

    sealed_list_fini(&list);
    return late;
}

int index_verify(int dir, const struct sealed_segment *s, struct index_maker *m)
{
    struct index_maker once = { 0 };
    struct index *x, *made = NULL;
    int e = index_open_valid(&x, dir, s);

    if (e < 0)
        return e;
    m = m ?: &once;
    e = index_make(dir, s, m, &made) ?: compare(x, made);
    if (e == -EILSEQ && made != NULL &&
        (x->header.version < INDEX_VERSION || x->header.risk_origin != 1 || log_begins_late(dir) ||
         (m->risk != NULL && risk_differs_from_earlier(m->risk))))
        e = 0;
    e = e ?: index_check(x);
    if (e == 0 && index_has_stripes(&x->header))
        e = index_verify_stripes(dir, s, x);
    index_maker_rest(&once);
    index_close(made);
    index_close(x);
    return e;
}
