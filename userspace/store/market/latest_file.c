/*
 * latest_file.c - checks, reads and replaces the saved table of last events.
 */
#include "store/market/latest_file.h"

#include <sys/param.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/crypto/encrypted_file.h"
#include "base/file.h"
#include "base/protobuf/wire.h"
#include "cluster/disk/packed.h"
#include "store/index/state.h"
#include "store/market/market.h"
#include "store/query/frames.h"

#define TEMPORARY_NAME LATEST_NAME ".tmp"
#define SYMBOLS_MAX    200000u /* stops a search whose table cannot fit into MARKET_MEMO_BYTES */
/* The file is written again when it takes at most so much for each new event, or lacks so many
 * parts. */
#define BYTES_FOR_EVENT 32u
#define PARTS_BEHIND    32u

enum {
    KIND,
    FIRST_NS,
    AMENDED_NS,
    PLACE,
    TIME_NS,
    EPOCH,
    INDEX,
    RECORD_NS,
    SLOT,
    ARRIVAL,
    NUMBERS
};

uint64_t latest_file_records(const struct last_events *t)
{
    uint64_t n = 0;

    for (size_t i = 0; i < t->edges; i += 2)
        n += t->edge[i + 1] - t->edge[i];
    return n;
}

static int find_anchor(int dir, const struct part_list *list, uint64_t last,
                       uint8_t ret[SHA256_BYTES])
{
    const size_t at = parts_search(list, last);
    const struct part *part = at < list->n ? list->at[at] : NULL;
    struct frame_reader reader = { .dir = dir };
    struct part_list segments = { 0 };
    uint64_t facts[4] = { last };
    int e = -EILSEQ;

    if (part != NULL && part->form == PART_SEGMENTS &&
        frames_list(&reader, &part->segment, last, last, &segments) == 0 && segments.n == 1)
        part = segments.at[0];
    if (part != NULL && part->next - 1 == last && !part->is_cut && part->form != PART_UNKNOWN) {
        facts[1] = part->record_time_ns;
        facts[2] = state_index_origin(dir, &part->segment);
        for (size_t i = 0; i <= at; i++)
            facts[3] += part_hole(list->at[i]) != NULL ? list->at[i]->next : 0;
        sha256(ret, part->digest, SHA256_BYTES, facts, sizeof facts);
        e = 0;
    }
    parts_put(&segments);
    return e;
}

static uint32_t crc_of(const struct buffer *file)
{
    const size_t from = offsetof(struct latest_head, last);

    return crc32c(0, file->data + from, file->bytes - from);
}

/* --- reading ---------------------------------------------------------------------------------- */

static bool get_numbers(struct wire *w, uint64_t *ret, size_t n)
{
    while (n > 0 && wire_varint(w, ret++))
        n--;
    return n == 0;
}

static int get_entry(struct last_events *t, struct wire *w)
{
    const uint8_t *symbol, *enrichment;
    struct event_out o = { 0 };
    uint32_t symbol_bytes;
    uint64_t n[NUMBERS];
    int64_t number;

    if (!get_numbers(w, n, NUMBERS) || !wire_bytes(w, &symbol, &symbol_bytes) ||
        !wire_bytes(w, &o.event, &o.event_bytes) ||
        !wire_bytes(w, &enrichment, &o.enrichment_bytes) || n[KIND] >= LAST_KINDS ||
        n[INDEX] == 0 || symbol_bytes > INDEX_SYMBOL_BYTES || o.event_bytes == 0 ||
        o.event_bytes > UINT16_MAX || o.enrichment_bytes > sizeof o.enrichment)
        return -EILSEQ;
    number = last_events_number(t, symbol, symbol_bytes);
    if (number < 0)
        return (int)number;
    t->symbol[number].first_ns = n[FIRST_NS];
    t->symbol[number].amended_ns = n[AMENDED_NS];
    o.time_ns = n[TIME_NS];
    o.epoch = n[EPOCH];
    o.index = n[INDEX];
    o.record_ns = n[RECORD_NS];
    o.slot = (uint32_t)n[SLOT];
    o.arrival = (uint8_t)n[ARRIVAL];
    memcpy(o.enrichment, enrichment, o.enrichment_bytes);
    return newest_append(&t->symbol[number].last[n[KIND]], &o, n[PLACE]);
}

int latest_file_parse(struct last_events *t, const void *body, size_t bytes)
{
    struct wire w = wire_init(body, bytes);
    uint64_t edges;
    int e = 0;

    if (!get_numbers(&w, t->since_ns, LAST_KINDS) || !wire_varint(&w, &edges) || edges % 2 != 0 ||
        edges > wire_left(&w))
        e = -EILSEQ;
    else if (!ALLOC_GROW(t->edge, t->edges_room, edges + 1))
        e = -ENOMEM;
    for (; e == 0 && t->edges < edges; t->edges++)
        if (!wire_varint(&w, &t->edge[t->edges]) ||
            (t->edges > 0 && t->edge[t->edges] <= t->edge[t->edges - 1]))
            e = -EILSEQ;
    while (e == 0 && wire_left(&w) > 0)
        e = get_entry(t, &w);
    if (e < 0)
        last_events_fini(t);
    return e;
}

int latest_file_peek(struct parts *p, struct latest_head *ret)
{
    return file_load(parts_dir(p), LATEST_NAME, ret, sizeof *ret) == sizeof *ret ? 0 : -EILSEQ;
}

static int read_file(int dir, struct buffer *file, struct latest_head *ret)
{
    const int fd = openat(dir, LATEST_NAME, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    struct stat st;
    int e = -EILSEQ;

    if (fd < 0)
        return -errno;
    if (fstat(fd, &st) == 0 && (size_t)st.st_size >= sizeof *ret &&
        st.st_size <= 2 * MARKET_MEMO_BYTES && buffer_room(file, (size_t)st.st_size) != NULL)
        e = file_read(fd, file->data, file->bytes = (size_t)st.st_size, 0);
    close(fd);
    if (e < 0)
        return e;
    memcpy(ret, file->data, sizeof *ret);
    return ret->magic == LATEST_MAGIC && ret->version == LATEST_VERSION && ret->crc == crc_of(file)
               ? 0
               : -EILSEQ;
}

int latest_file_load(struct parts *p, uint64_t committed, struct last_events *t,
                     struct latest_head *ret)
{
    struct keyring *ring = packed_access()->ring;
    struct buffer file = { 0 }, plain = { 0 };
    char error[KEYRING_ERROR_BYTES];
    struct part_list list = { 0 };
    uint8_t anchor[SHA256_BYTES];
    int e = read_file(parts_dir(p), &file, ret) ?: parts_get(p, committed, &list);

    e = e ?: find_anchor(parts_dir(p), &list, ret->last, anchor);
    if (e == 0 && memcmp(anchor, ret->anchor, sizeof anchor) != 0)
        e = -EILSEQ;
    if (e == 0) {
        const uint8_t *body = file.data + sizeof *ret;
        const size_t bytes = file.bytes - sizeof *ret;
        const struct byte_source from = byte_source_memory(body, bytes, LATEST_NAME);
        const struct byte_sink to = byte_sink_memory(&plain);

        if (ring != NULL)
            e = encrypted_file_read(ring, LATEST_NAME, &from, &to, error)
                    ?: latest_file_parse(t, plain.data, plain.bytes);
        else
            e = encrypted_file_is(body, bytes) ? -ENOKEY : latest_file_parse(t, body, bytes);
    }
    parts_put(&list);
    buffer_fini(&file);
    buffer_fini(&plain);
    return e;
}

/* --- writing ---------------------------------------------------------------------------------- */

static void put_numbers(struct buffer *b, const uint64_t *number, size_t n)
{
    for (size_t i = 0; i < n; i++)
        buffer_put_varint(b, number[i]);
}

static void put_bytes(struct buffer *b, const void *data, size_t bytes)
{
    buffer_put_varint(b, bytes);
    buffer_put(b, data, bytes);
}

/* Returns the lowest index of its events. */
static uint64_t put_table(struct buffer *b, const struct last_events *t)
{
    uint64_t index_min = UINT64_MAX;

    put_numbers(b, t->since_ns, LAST_KINDS);
    buffer_put_varint(b, t->edges);
    put_numbers(b, t->edge, t->edges);
    for (uint32_t i = 0; i < t->names.n * LAST_KINDS; i++) {
        const struct last_symbol *s = &t->symbol[i / LAST_KINDS];
        const struct name *name = &t->names.at[i / LAST_KINDS];

        for (const struct newest *l = &s->last[i % LAST_KINDS]; l != NULL && l->copy.out.index != 0;
             l = l->rival) {
            const struct event_out *o = &l->copy.out;
            const uint64_t n[NUMBERS] = { i % LAST_KINDS, s->first_ns, s->amended_ns, l->place,
                                          o->time_ns,     o->epoch,    o->index,      o->record_ns,
                                          o->slot,        o->arrival };

            put_numbers(b, n, NUMBERS);
            put_bytes(b, name->text, name->bytes);
            put_bytes(b, o->event, o->event_bytes);
            put_bytes(b, o->enrichment, o->enrichment_bytes);
            index_min = MIN(index_min, o->index);
        }
    }
    return index_min;
}

static int write_file(int dir, struct latest_head *head, const struct buffer *plain)
{
    const struct byte_source from = byte_source_memory(plain->data, plain->bytes, LATEST_NAME);
    struct keyring *ring = packed_access()->ring;
    struct buffer encrypted = { 0 }, file = { 0 };
    const struct byte_sink to = byte_sink_memory(&encrypted);
    const struct buffer *body = ring != NULL ? &encrypted : plain;
    char error[KEYRING_ERROR_BYTES];
    int e = ring != NULL ? encrypted_file_write(ring, LATEST_NAME, &from, &to, error) : 0;

    buffer_put(&file, head, sizeof *head);
    if (e == 0)
        buffer_put(&file, body->data, body->bytes);
    e = e ?: plain->failed || file.failed ? -ENOMEM : 0;
    if (e == 0) {
        head->crc = crc_of(&file);
        memcpy(file.data, head, sizeof *head);
        e = file_replace(dir, TEMPORARY_NAME, LATEST_NAME, file.data, file.bytes, false);
    }
    if (e < 0)
        (void)file_remove(dir, TEMPORARY_NAME);
    buffer_fini(&encrypted);
    buffer_fini(&file);
    return e;
}

static bool is_due(const struct latest_saver *s, const struct part_list *list,
                   const struct query *q)
{
    const size_t from = parts_search(list, s->last + 1);
    uint64_t events = 0;

    for (size_t i = from; i < list->n; i++)
        events += list->at[i]->events;
    return s->last == 0 || s->history != q->history || s->index_min < q->expiry->first ||
           events * BYTES_FOR_EVENT >= s->bytes || list->n - from >= PARTS_BEHIND;
}

/* What a search has found is saved even if it could not end, because the bucket is away. */
static int renew(struct latest_saver *s, const struct part_list *list, struct query *q,
                 struct last_events *t, struct buffer *body)
{
    struct latest_head head = { LATEST_MAGIC, LATEST_VERSION, .last = q->last }, old = { 0 };
    const int dir = parts_dir(s->parts);
    const bool is_good = latest_file_load(s->parts, q->last, t, &old) == 0;
    const uint64_t records = latest_file_records(t), index_min = put_table(body, t);
    struct query_result result = { 0 };
    int e, searched;

    s->history = q->history;
    s->last = 0;
    if (!is_good) /* it may have events that the log has not */
        (void)file_remove(dir, LATEST_NAME);
    t->remembers = true;
    t->symbols_max = SYMBOLS_MAX;
    if (find_anchor(dir, list, q->last, head.anchor) < 0 || last_events_expire(t, s->parts, q) < 0)
        return -EAGAIN;
    searched = last_events_search(t, s->parts, q, &result);
    s->has_given_up = searched == -E2BIG || last_events_bytes(t) > MARKET_MEMO_BYTES;
    if (s->has_given_up)
        return file_remove(dir, LATEST_NAME);
    if (searched == -ENOMEM || searched == -ECANCELED)
        return searched;
    buffer_reset(body);
    s->index_min = put_table(body, t);
    s->bytes = body->bytes;
    head.records = latest_file_records(t);
    if ((head.records != records || s->index_min != index_min ||
         (is_good && head.last != old.last)) &&
        (e = write_file(dir, &head, body)) < 0)
        return e;
    s->last = searched == 0 && !result.late ? q->last : 0;
    return searched < 0 ? -EAGAIN : result.late;
}

int latest_file_save(struct latest_saver *s, const struct query *all)
{
    struct last_events table = { 0 };
    struct buffer body = { 0 };
    struct query q = *all;
    struct part_list list;
    int e = 0;

    if (s->has_given_up)
        return 0;
    parts_follow(s->parts, q.history);
    parts_begin(s->parts, q.expiry->first);
    parts_only_sealed(s->parts, q.last);
    if (parts_get(s->parts, q.last, &list) < 0)
        return -EAGAIN;
    if (list.n == 0) {
        s->last = 0;
        e = faccessat(parts_dir(s->parts), LATEST_NAME, F_OK, 0) == 0
                ? file_remove(parts_dir(s->parts), LATEST_NAME)
                : 0;
    } else if (is_due(s, &list, &q)) {
        q.last = list.at[list.n - 1]->next - 1;
        e = renew(s, &list, &q, &table, &body);
    }
    parts_put(&list);
    last_events_fini(&table);
    buffer_fini(&body);
    return e;
}
