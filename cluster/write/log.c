/*
 * log.c - appends records, reports them in index order when they are durable, and writes the mark.
 *
 * log.h is the contract; log_private.h lists the files of this module.
 */
#include "cluster/write/log_private.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

int log_fail(struct log *l, int e)
{
    assert(e < 0);
    if (l->error == 0)
        l->error = e;
    return l->error;
}

int log_mark_write(struct log *l, uint64_t durable, uint64_t cut_from)
{
    int e;

    assert(cut_from == 0 || cut_from == durable + 1);
    while (l->mark_file.writing)
        (void)l->disk->ops->poll(l->disk, true);
    if (l->error < 0 || l->mark_file.error < 0)
        return log_fail(l, l->error ?: l->mark_file.error);
    l->mark = (struct mark){ .durable = durable, .cut_from = cut_from };
    e = twoslot_write(&l->mark_file, &l->mark, sizeof l->mark);
    return e < 0 ? log_fail(l, e) : 0;
}

int log_lost(struct log *l, uint64_t to)
{
    int e;

    assert(l->in_flight == 0 && to > l->last_index && l->mark.cut_from == 0);
    e = log_mark_write(l, to, 0);
    if (e == 0)
        (void)log_fail(l, -ECANCELED); /* so that closing writes no other mark */
    return e;
}

int log_reserve_own(struct log *l, uint32_t payload_bytes)
{
    int e;

    assert(payload_bytes <= LOG_RECORD_BYTES_MAX - LOG_HEADER_BYTES);
    if (l->error < 0)
        return l->error;
    if (l->in_flight >= l->config.writes_max)
        return -EAGAIN;
    e = prepare_record(l);
    if (e < 0 || !l->tail.ended)
        return e; /* any record fits, because otherwise the segment would have ended */
    return prepare_may_take(l) ? 0 : -EAGAIN;
}

int log_reserve(struct log *l, uint32_t payload_bytes)
{
    if (l->error < 0 || l->in_flight >= l->config.writes_max || log_has_room(l))
        return log_reserve_own(l, payload_bytes);
    if (l->free_bytes < l->config.disk_free_bytes_min || l->prepare == PREPARE_NO_SPACE ||
        l->prepare == PREPARE_READY)
        return -ENOSPC;
    return -EAGAIN; /* the next segment may fit now */
}

int log_reserve_fetched(struct log *l, uint32_t payload_bytes)
{
    const struct tail *t = &l->tail;
    bool needs_space =
        t->ended ? l->prepare == PREPARE_NO_SPACE : t->offset + LOG_RECORD_BYTES_MAX > t->filled;

    if (l->error == 0 && needs_space && l->free_bytes < l->config.disk_free_bytes_min / 2)
        return -ENOSPC;
    return log_reserve_own(l, payload_bytes);
}

bool log_is_cramped(const struct log *l) { return l->cramped; }

/* A sparse next segment counts like an empty tail. */
bool log_tail_is_below(const struct log *l, unsigned percent)
{
    assert(percent < 100 && l->tail.offset <= l->tail.bytes);
    if (l->tail.ended)
        return l->prepare == PREPARE_READY;
    return l->tail.offset < l->tail.bytes / 100 * percent;
}

bool log_has_room(const struct log *l)
{
    const struct tail *t = &l->tail;

    if (l->free_bytes < l->config.disk_free_bytes_min)
        return false;
    return !l->cramped ||
           (!t->ended && t->filled == t->bytes && log_tail_is_below(l, LOG_EVENTS_PERCENT));
}

void log_report(struct log *l)
{
    struct log_write *w;

    while (l->error == 0 && !l->naming && (w = l->first) != NULL && w->complete) {
        l->first = w->next;
        if (l->first == NULL)
            l->last = NULL;
        l->in_flight--;
        assert(w->record.index == l->persisted + 1);
        l->persisted = w->record.index;
        w->done(w);
    }
    if (l->in_flight == 0)
        l->idle_since_ns = l->now_ns;
}

static void on_written(struct disk_write *io, int result)
{
    struct log_write *w = (struct log_write *)((char *)io - offsetof(struct log_write, io));
    struct log *l = io->owner;

    assert(!w->complete);
    if (result < 0) {
        log_fail(l, result);
        return;
    }
    w->complete = true;
    log_report(l);
}

static void enlist(struct log *l, struct log_write *w)
{
    w->complete = false;
    w->next = NULL;
    if (l->last != NULL)
        l->last->next = w;
    else
        l->first = w;
    l->last = w;
    l->in_flight++;
}

int log_append(struct log *l, struct log_write *w)
{
    const struct log_record *r = &w->record;
    uint32_t bytes = record_bytes(r->payload_bytes);
    int e;

    if (l->error < 0)
        return l->error;
    assert(r->index == l->last_index + 1 && l->in_flight < l->config.writes_max);
    assert(r->term >= l->last_term && r->time_ns >= l->last_time_ns);
    if (l->tail.ended) {
        e = prepare_take(l, r->term);
        if (e < 0)
            return e;
    }
    assert(l->tail.offset + bytes <= l->tail.filled);
    record_encode(w->buf, l->tail.seed, l->tail.offset, l->digest, r, w->payload_crc, l->persisted);
    record_digest(w->buf, l->digest);
    w->io = (struct disk_write){ .file = l->tail.file,
                                 .may_join = r->index <= l->backlog_last,
                                 .buf = w->buf,
                                 .bytes = bytes,
                                 .offset = l->tail.offset,
                                 .done = on_written,
                                 .owner = l };
    l->tail.offset += bytes;
    l->tail.sealed = r->type == LOG_SEAL;
    l->tail.ended = segment_ends(l->tail.bytes, l->tail.offset, r->type);
    l->last_index = r->index;
    l->last_term = r->term;
    l->last_time_ns = r->time_ns;
    prepare_note_append(l, r->payload_bytes);
    enlist(l, w);
    l->disk->ops->write(l->disk, &w->io);
    return 0;
}

static bool mark_is_due(const struct log *l)
{
    return l->in_flight == 0 && l->mark.durable != l->persisted && !l->mark_file.writing;
}

static uint64_t mark_due_ns(const struct log *l)
{
    return l->idle_since_ns + l->config.mark_idle_ms * 1000000ull;
}

/* Submits and collects until nothing more happens. Records that done() appends are also written. */
static int turn(struct log *l, bool wait)
{
    int n, total = 0;

    do {
        n = prepare_do_work(l);
        if (n < 0)
            break;
        total += n;
        n = l->disk->ops->poll(l->disk, wait);
        total += n;
        wait = false;
        if (l->mark_file.error < 0)
            log_fail(l, l->mark_file.error);
    } while (n > 0 && l->error == 0 && total < 1024);
    return l->error < 0 ? l->error : total;
}

static int do_work(struct log *l, uint64_t now_ns, bool wait)
{
    int n;

    if (l->error < 0)
        return l->error;
    assert(now_ns >= l->now_ns);
    l->now_ns = now_ns;
    n = turn(l, wait);
    if (n >= 0 && mark_is_due(l) && now_ns >= mark_due_ns(l)) {
        assert(l->mark.cut_from == 0);
        l->mark.durable = l->persisted;
        twoslot_begin(&l->mark_file, &l->mark, sizeof l->mark);
        return turn(l, false) < 0 ? l->error : n + 1;
    }
    return n;
}

int log_do_work(struct log *l, uint64_t now_ns) { return do_work(l, now_ns, false); }
int log_wait(struct log *l, uint64_t now_ns) { return do_work(l, now_ns, true); }

uint64_t log_deadline_ns(const struct log *l)
{
    uint64_t due = UINT64_MAX, again = l->free_checked_ns + FREE_CHECK_NS;

    if (l->error < 0)
        return UINT64_MAX;
    if (l->prepare == PREPARE_NONE && !l->naming)
        return l->now_ns; /* without writes in flight, nothing would wake the owner */
    if (mark_is_due(l))
        due = mark_due_ns(l);
    else if (l->mark_file.writing) /* for a disk without a descriptor to wait on */
        due = l->now_ns + l->config.mark_idle_ms * 1000000ull;
    if (l->cramped || l->free_bytes < l->config.disk_free_bytes_min)
        due = due < again ? due : again;
    return due;
}

void log_close(struct log *l)
{
    if (l == NULL)
        return;
    /* Also after an error, because the disk still reads the callers' buffers. */
    while (l->disk->ops->poll(l->disk, true) > 0) {
    }
    if (l->error == 0 && l->mark_file.page != NULL && mark_is_due(l))
        (void)log_mark_write(l, l->persisted, 0); /* an older mark is true, too */
    prepare_fini(l);
    if (l->tail.file >= 0)
        l->disk->ops->close(l->disk, l->tail.file);
    twoslot_close(&l->mark_file);
    l->disk->tiers->of_log = NULL;
    segment_list_fini(&l->segments);
    free(l->zeros);
    free(l->page);
    free(l->header);
    free(l);
}

uint64_t log_last_index(const struct log *l) { return l->last_index; }
uint64_t log_last_term(const struct log *l) { return l->last_term; }
uint64_t log_last_time_ns(const struct log *l) { return l->last_time_ns; }
uint64_t log_persisted_index(const struct log *l) { return l->persisted; }

uint64_t log_first_index(const struct log *l)
{
    return l->segments.n ? l->segments.at[0].first : l->origin.index + 1;
}

void log_digest(const struct log *l, uint8_t ret[SHA256_BYTES])
{
    memcpy(ret, l->digest, SHA256_BYTES);
}

bool log_at_segment_end(const struct log *l) { return l->last_index > 0 && l->tail.ended; }

uint64_t log_segment_first(const struct log *l)
{
    if (l->tail.ended)
        return l->last_index + 1;
    assert(l->segments.n > 0 && l->segments.at[l->segments.n - 1].first <= l->last_index);
    return l->segments.at[l->segments.n - 1].first;
}

uint64_t log_content_bytes(const struct log *l)
{
    assert(l->tail.file < 0 || l->tail.offset <= l->tail.bytes);
    return log_disk_bytes(l) - (l->tail.file >= 0 ? l->tail.bytes - l->tail.offset : 0);
}

static uint64_t bytes_in(const struct log *l, enum segment_tier tier)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < l->segments.n; i++) {
        const struct segment *s = &l->segments.at[i];

        if (s->tier == tier)
            sum += tier == SEGMENT_PLAIN ? s->bytes : s->stored;
    }
    return sum;
}

uint64_t log_disk_bytes(const struct log *l)
{
    return bytes_in(l, SEGMENT_PLAIN) + log_pack_bytes(l);
}

uint64_t log_pack_bytes(const struct log *l) { return bytes_in(l, SEGMENT_PACKED); }

uint64_t log_packed_end(const struct log *l)
{
    size_t n = l->segments.n;

    while (n > 0 && l->segments.at[n - 1].tier != SEGMENT_PACKED)
        n--;
    return n == 0 ? 0 : n < l->segments.n ? l->segments.at[n].first - 1 : l->last_index;
}

void log_packed(struct log *l, uint64_t first, uint64_t last, uint64_t bytes)
{
    struct segment *from = segment_list_find(&l->segments, first);
    struct segment *to = segment_list_find(&l->segments, last);

    assert(from != NULL && from <= to &&
           (to + 1 < l->segments.at + l->segments.n || l->tail.file < 0));
    for (struct segment *s = from; s <= to; s++) {
        const uint64_t share = bytes / (uint64_t)(to - s + 1);

        s->tier = SEGMENT_PACKED;
        s->stored = share < UINT32_MAX ? (uint32_t)share : UINT32_MAX;
        bytes -= share;
    }
}
