/*
 * stripe_keys.c - finds a key in a stripe; see search.h. It reads the times of the chunks that
 * cover the question, and the sources and ids of the chunks that have a row of that time. Only the
 * chunk with the event is decoded whole, because the hash of an event's bytes is needed, too.
 */
#include <assert.h>
#include <errno.h>

#include "cluster/log/block_lean.h"
#include "proto/event.pb.h"
#include "store/dedupe/search.h"

#define NAME_BYTES_MAX 64u /* as in hash_event_key() */
#define NAME_FIELDS                                                                                \
    (EVENT_TOP_BIT(sluice_v1_Event_source_tag) | EVENT_TOP_BIT(sluice_v1_Event_id_tag))

struct search {
    const struct stripe *stripe;
    struct stripe_reader *reader;
    const struct byte_source *from;
    const uint8_t *hash_key;
    const struct dedupe_question *question;
    struct neighbours *neighbours;
    struct damage *damage;
    void (*each)(void *arg, struct key128 key); /* if set, it gets the keys, and none is found */
    void *arg;
    unsigned source, id; /* their columns */
    bool repeats_names;  /* an event has two sources or ids, which are in other columns */
    uint8_t *event;      /* STRIPE_EVENT_BYTES */
};

static bool is_damage(int e) { return e == -EILSEQ || e == -EIO; }

/* -EALREADY: these fields, or fewer, could not be loaded before. The reader is still usable. */
static int load(struct search *s, uint32_t chunk, uint64_t fields)
{
    uint64_t *const failed = &s->damage->fields[chunk];
    int e;

    fields |= STRIPE_WITH_TIMES;
    if (*failed != 0 && (fields & *failed) == *failed)
        return -EALREADY;
    e = stripe_load(s->reader, s->from, chunk, fields);
    if (is_damage(e))
        *failed = fields;
    return e;
}

/* Restores a row, whose fields are all loaded, and sets the key and the time. Returns the length of
 * s->event, or -EILSEQ. */
static int restore(struct search *s, uint32_t chunk, uint32_t row, uint32_t symbol,
                   struct block_desc *ret)
{
    const int bytes =
        stripe_restore_event(s->reader, chunk, row, symbol, EVENT_ALL_FIELDS, s->event);

    return bytes > 0 && block_describe(s->hash_key, s->event, (uint32_t)bytes, ret) ? bytes
                                                                                    : -EILSEQ;
}

static int key_from_columns(const struct search *s, const struct stripe_vector *v, uint32_t row,
                            struct key128 *ret)
{
    const struct wire source = stripe_text(&v[s->source], row), id = stripe_text(&v[s->id], row);

    if (wire_left(&source) > NAME_BYTES_MAX || wire_left(&id) > NAME_BYTES_MAX)
        return -EILSEQ;
    *ret = hash_event_key(s->hash_key, source.at, wire_left(&source), id.at, wire_left(&id));
    return 0;
}

/* Returns 1 if a row of the chunk has the key and the time, 0, or a negative errno. */
static int chunk_has_key(struct search *s, uint32_t chunk)
{
    const struct stripe_chunk *c = &s->stripe->chunk[chunk];
    const uint64_t min_ns = s->question->min_ns, span_ns = s->question->max_ns - min_ns;
    const struct stripe_vector *v;
    uint32_t loaded = 0;
    int e = load(s, chunk, 0);

    if (e < 0)
        return e;
    v = stripe_vectors(s->reader, chunk);
    for (uint32_t row = 0; row < c->rows; row++) {
        struct block_desc d;
        uint32_t fields;

        if (stripe_value(&v[STRIPE_TIME], row) - min_ns > span_ns)
            continue;
        fields = s->repeats_names || stripe_value(&v[STRIPE_LAYOUT], row) == STRIPE_KEPT_WHOLE
                     ? EVENT_ALL_FIELDS
                     : NAME_FIELDS;
        if ((fields & ~loaded) != 0 && (e = load(s, chunk, fields)) < 0)
            return e;
        loaded |= fields;
        /* The symbol is no part of the key, so any one will do. */
        e = fields == NAME_FIELDS ? key_from_columns(s, v, row, &d.key)
                                  : restore(s, chunk, row, c->run[0].symbol, &d);
        if (e < 0)
            return e;
        if (s->each != NULL)
            s->each(s->arg, d.key);
        else if (key_equal(&d.key, &s->question->key))
            return 1;
    }
    return 0;
}

/* Adds all events of the chunk to the neighbours. Returns 1 and the one that answers the question,
 * 0 if it lies in another record than those asked for, or a negative errno. */
static int read_chunk(struct search *s, uint32_t chunk, struct entry *ret)
{
    const struct stripe_chunk *c = &s->stripe->chunk[chunk];
    const struct stripe_run *run = c->run;
    int e = load(s, chunk, EVENT_ALL_FIELDS | STRIPE_WITH_PLACES);

    for (uint32_t row = 0; e >= 0 && row < c->rows; row++) {
        const uint32_t place =
            (uint32_t)stripe_value(&stripe_vectors(s->reader, chunk)[STRIPE_PLACE], row);
        const struct stripe_record *r = stripe_record_at(s->stripe, place);
        struct block_desc d;
        struct entry x;
        int bytes;

        run += row == run->first + run->rows;
        if ((bytes = restore(s, chunk, row, run->symbol, &d)) < 0)
            return bytes;
        assert(place >= r->first_place && place - r->first_place < r->events);
        x = (struct entry){ d.key,
                            entry_place(s->stripe->first + (uint64_t)(r - s->stripe->record),
                                        (uint16_t)(place - r->first_place)),
                            hash_content(s->hash_key, s->event, (size_t)bytes), d.timestamp_ns };
        neighbours_add(s->neighbours, s->question, &x);
        if (e == 0 && question_matches(s->question, &x)) {
            *ret = x;
            e = 1;
        }
    }
    return e;
}

/* The descriptors of such a block may have other keys than its events' sources and ids give. */
static bool has_whole_block(const struct stripe *s)
{
    for (uint32_t i = 0; i < s->records; i++)
        if (s->record[i].is_whole && s->record[i].type == LOG_EVENTS)
            return true;
    return false;
}

static void find_columns(struct search *s)
{
    const uint32_t source = sluice_v1_Event_source_tag, id = sluice_v1_Event_id_tag;

    s->source = stripe_find_column(s->stripe, 0, source, WIRE_LENGTH);
    s->id = stripe_find_column(s->stripe, 0, id, WIRE_LENGTH);
    s->repeats_names = stripe_find_column(s->stripe, 0, source, STRIPE_REPEATED) != STRIPE_ABSENT ||
                       stripe_find_column(s->stripe, 0, id, STRIPE_REPEATED) != STRIPE_ABSENT;
}

/* Goes on after a chunk that is known to be damaged, since a later one may have the event. */
static int search_chunks(struct search *s, const struct pack_stripe *g, struct entry *ret)
{
    int absent = 0;

    find_columns(s);
    for (uint32_t chunk = 0; chunk < s->stripe->chunks; chunk++) {
        const struct stripe_chunk *c = &s->stripe->chunk[chunk];
        int e = 0;

        if (question_overlaps(s->question, g->range.first, g->range.last,
                              (struct times){ c->time_min, c->time_max }))
            e = chunk_has_key(s, chunk);
        if (e == 1)
            e = read_chunk(s, chunk, ret);
        if (e == -EALREADY)
            absent = e;
        else if (e != 0)
            return e;
    }
    return absent;
}

static int search(struct search *s, struct sealed_kept *kept, const struct sealed_pack *p,
                  const struct pack_stripe *g, struct entry *ret)
{
    uint8_t event[STRIPE_EVENT_BYTES];
    struct sealed_stripe from;
    int e = sealed_stripe_init(&from, p, g);

    assert(!sealed_pack_is_cold(p) && s->question->min_ns <= s->question->max_ns);
    if (e < 0)
        return e;
    e = sealed_kept_open(kept, &from);
    if (e == 0 && has_whole_block(kept->stripe))
        return -ENODATA;
    s->damage->is_whole = is_damage(e);
    s->stripe = kept->stripe;
    s->reader = kept->reader;
    s->from = &from.source;
    s->hash_key = p->pack->hash_key;
    s->event = event;
    e = e ?: search_chunks(s, g, ret);
    s->from = NULL;
    s->event = NULL;
    if (e >= 0 || e == -EALREADY)
        return e >= 0 ? e : -EILSEQ;
    sealed_kept_fini(kept);
    return sealed_stripe_failed(&from, e);
}

int stripe_keys_find(struct sealed_kept *kept, const struct sealed_pack *p,
                     const struct pack_stripe *g, const struct dedupe_question *q,
                     struct neighbours *n, struct damage *d, struct entry *ret)
{
    struct search s = { .question = q, .neighbours = n, .damage = d };

    return search(&s, kept, p, g, ret);
}

int stripe_keys_each(const struct sealed_pack *p, const struct pack_stripe *g,
                     void (*each)(void *arg, struct key128 key), void *arg)
{
    const struct dedupe_question all = { .max_ns = UINT64_MAX, .last = UINT64_MAX };
    struct damage damage = { 0 };
    struct search s = { .question = &all, .damage = &damage, .each = each, .arg = arg };
    struct sealed_kept kept = { 0 };
    struct entry none;
    const int e = search(&s, &kept, p, g, &none);

    assert(e <= 0);
    sealed_kept_fini(&kept);
    return e;
}
