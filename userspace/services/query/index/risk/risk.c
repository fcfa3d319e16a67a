/*
 * risk.c - keeps the symbols in the order in which they came, with a hash table, and saves them.
 */
#define XXH_INLINE_ALL
#include "query/index/risk/risk.h"

#include <assert.h>
#include <errno.h>
#include <pb_decode.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/alloc.h"
#include "base/job/budget.h"
#include "base/protobuf/short_text.h"
#include "cluster/log/block.h"
#include "config/settings/settings.h"
#include "proto/entry.pb.h"
#include "query/index/format/pack.h"
#include "query/index/risk/sight.h"

struct known {
    struct risk_usual usual;
    uint64_t used; /* when it was seen last */
    uint32_t hash;
    uint8_t name_bytes;
    char name[RISK_SYMBOL_BYTES]; /* zeros behind it */
};

struct risk {
    struct settings settings; /* only those of the risk score */
    struct risk_weights weights;
    bool begun_late; /* the log's beginning is missing, and RISK_BEGUN_EVENTS have not come yet */
    bool placed;     /* the digest is set; otherwise no record was taken yet */
    bool differs_from_earlier;
    uint64_t origin, next;
    uint8_t digest[SHA256_BYTES];
    uint64_t now; /* counts events that have a symbol */
    /* Bytes of log: in this segment, and in the earlier ones since an index had the whole state. */
    uint64_t segment_bytes, earlier_bytes;
    uint64_t marked_next, marked_now;
    struct known *at;
    uint32_t n, room;
    uint32_t *slot; /* number + 1 */
    uint32_t slots; /* a power of two */
};

#define ROOM_FIRST      8u
#define CHECKED_SYMBOLS 4096u /* the memory budget is checked after so many new ones */
/* Beyond this, there is room for all symbols at once, so that a large table is never copied. The
 * system provides that memory only as it is used. */
#define ROOM_DOUBLED_MAX 32768u
#define SLOTS_MAX        (1u << 21)
static_assert(RISK_SYMBOLS_MAX < SLOTS_MAX / 3 * 2, "a search soon meets an empty slot");
static_assert(RISK_SYMBOLS_MAX * sizeof(struct known) + SLOTS_MAX * 4 < 190000000,
              "as risk.h says");

/* --- symbols ---------------------------------------------------------------------------------- */

__attribute__((flatten)) static uint32_t hash_name(const uint8_t *name, uint32_t bytes)
{
    assert(bytes <= RISK_SYMBOL_BYTES);
    return (uint32_t)XXH3_64bits(name, bytes);
}

static void enter(struct risk *r, uint32_t number)
{
    uint32_t at = r->at[number].hash & (r->slots - 1);

    while (r->slot[at] != 0)
        at = (at + 1) & (r->slots - 1);
    r->slot[at] = number + 1;
}

static void enter_all(struct risk *r)
{
    memset(r->slot, 0, r->slots * sizeof *r->slot);
    for (uint32_t i = 0; i < r->n; i++)
        enter(r, i);
}

static int grow_room(struct risk *r, uint32_t room)
{
    struct known *at = alloc_larger(r->at, r->n * sizeof *at, room * sizeof *at);

    if (at == NULL)
        return -ENOMEM;
    r->at = at;
    r->room = room;
    return 0;
}

static int grow_slots(struct risk *r, uint32_t slots)
{
    uint32_t *slot = alloc_large(slots * sizeof *slot);

    if (slot == NULL)
        return -ENOMEM;
    free(r->slot);
    r->slot = slot;
    r->slots = slots;
    enter_all(r);
    return 0;
}

static int by_age(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

/* Forgets the symbols that were not seen for longest. The others keep their order. */
static int forget(struct risk *r)
{
    uint64_t *used = malloc(r->n * sizeof *used), newest_gone;
    uint32_t left = 0;

    if (used == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; i < r->n; i++)
        used[i] = r->at[i].used;
    qsort(used, r->n, sizeof *used, by_age);
    newest_gone = used[r->n - RISK_SYMBOLS_KEPT - 1];
    free(used);
    for (uint32_t i = 0; i < r->n; i++)
        if (r->at[i].used > newest_gone)
            r->at[left++] = r->at[i];
    r->n = left;
    r->marked_next = 0;
    enter_all(r);
    return 0;
}

__attribute__((always_inline)) static inline struct known *
find(const struct risk *r, const uint8_t *name, uint32_t bytes, uint32_t hash)
{
    for (uint32_t at = hash & (r->slots - 1); r->slot[at] != 0; at = (at + 1) & (r->slots - 1)) {
        struct known *k = &r->at[r->slot[at] - 1];

        if (k->hash == hash && k->name_bytes == bytes &&
            short_equal((const uint8_t *)k->name, name, bytes))
            return k;
    }
    return NULL;
}

/* Adds a symbol that is not there yet. NULL: no memory. */
static struct known *add(struct risk *r, const uint8_t *name, uint32_t bytes, uint32_t hash)
{
    struct known *k;
    int e = 0;

    assert(bytes > 0 && bytes <= RISK_SYMBOL_BYTES);
    if (r->n == RISK_SYMBOLS_MAX)
        e = forget(r);
    else if (r->n == r->room)
        e = grow_room(r, r->room < ROOM_DOUBLED_MAX ? 2 * r->room : RISK_SYMBOLS_MAX);
    if (e == 0 && 2 * r->n == r->slots && r->slots < SLOTS_MAX)
        e = grow_slots(r, 2 * r->slots);
    if (e == 0 && (r->n + 1) % CHECKED_SYMBOLS == 0)
        e = budget_check(0);
    if (e < 0)
        return NULL;
    k = &r->at[r->n];
    *k = (struct known){ .hash = hash, .name_bytes = (uint8_t)bytes };
    memcpy(k->name, name, bytes);
    enter(r, r->n++);
    return k;
}

/* --- settings --------------------------------------------------------------------------------- */

static void take_weights(struct risk *r)
{
    const struct settings *s = &r->settings;

    r->weights =
        (struct risk_weights){ .memory = 31u - (uint32_t)__builtin_clz(s->risk_memory_events),
                               .price = s->risk_price,
                               .size = s->risk_size,
                               .spread = s->risk_spread,
                               .book = s->risk_book };
}

/* Takes the settings of the risk score, and ignores all others. These do not depend on other
 * settings, so they are accepted or refused here as in store/state/apply.c. */
static int take_setting(struct risk *r, const struct log_record *record, const void *payload)
{
    pb_istream_t in = pb_istream_from_buffer(payload, record->payload_bytes);
    sluice_v1_Setting change = sluice_v1_Setting_init_zero;

    if (!pb_decode_ex(&in, sluice_v1_Setting_fields, &change, PB_DECODE_NULLTERMINATED))
        return -EBADMSG;
    if (strncmp(change.key, "risk.", 5) == 0 &&
        settings_apply(&r->settings, change.key, change.value) == 0)
        take_weights(r);
    return 0;
}

/* --- records ---------------------------------------------------------------------------------- */

int risk_open(struct risk **ret, uint64_t next, const struct settings *settings)
{
    struct risk *r = calloc(1, sizeof *r);

    if (r == NULL)
        return -ENOMEM;
    assert(next > 0);
    r->origin = r->next = next;
    r->begun_late = next != 1;
    settings_init(&r->settings);
    if (settings != NULL) {
        r->settings.risk_memory_events = settings->risk_memory_events;
        r->settings.risk_price = settings->risk_price;
        r->settings.risk_size = settings->risk_size;
        r->settings.risk_spread = settings->risk_spread;
        r->settings.risk_book = settings->risk_book;
    }
    take_weights(r);
    if (grow_room(r, ROOM_FIRST) < 0 || grow_slots(r, 16 * ROOM_FIRST) < 0) {
        risk_close(r);
        return -ENOMEM;
    }
    *ret = r;
    return 0;
}

void risk_close(struct risk *r)
{
    if (r == NULL)
        return;
    free(r->at);
    free(r->slot);
    free(r);
}

/* Does a state that began late know as much of the symbol as any other would? */
static bool is_full(const struct risk_usual *u, const struct risk_weights *w)
{
    return u->prices >> w->memory != 0 || u->sides >> w->memory != 0;
}

enum age { AGE_LIVE, AGE_DELAYED, AGE_BACKFILL };

static enum age age_of(const struct block_view *view, uint32_t slot)
{
    const uint64_t received_ns = view->header->receive_time_ns;
    const uint64_t age_ns = received_ns - MIN(received_ns, view->desc[slot].timestamp_ns);

    return age_ns > RISK_BACKFILL_NS  ? AGE_BACKFILL
           : age_ns > RISK_DELAYED_NS ? AGE_DELAYED
                                      : AGE_LIVE;
}

/* Gives the name of an event's means, with the help of NUL, which no symbol has. A long symbol goes
 * by its hash, after a NUL, and so do the symbol and source of a delayed event, before a 1. The
 * name for backfills ends with a further NUL. */
static inline const uint8_t *make_name(const struct index_fields *f, enum age age,
                                       uint8_t room[RISK_SYMBOL_BYTES], uint32_t *ret_bytes)
{
    const uint8_t *name = f->symbol;
    uint32_t bytes = f->symbol_bytes;

    if (age == AGE_DELAYED || bytes + (age == AGE_BACKFILL) > RISK_SYMBOL_BYTES) {
        const XXH128_hash_t all = XXH3_128bits_withSeed(
            name, bytes, age == AGE_DELAYED ? XXH3_64bits(f->source, f->source_bytes) : 0);

        room[0] = 0;
        memcpy(room + 1, &all, sizeof all);
        name = room;
        bytes = 1 + sizeof all;
    }
    if (age != AGE_LIVE) {
        name = memmove(room, name, bytes);
        room[bytes++] = age == AGE_DELAYED;
    }
    *ret_bytes = bytes;
    return name;
}

/* Returns the score that an event would have had if it were live, or RISK_UNKNOWN. */
static unsigned score_as_live(const struct risk *r, const struct index_fields *f,
                              const struct risk_sight *sight)
{
    uint8_t room[RISK_SYMBOL_BYTES];
    uint32_t bytes;
    const uint8_t *name = make_name(f, AGE_LIVE, room, &bytes);
    const struct known *k = find(r, name, bytes, hash_name(name, bytes));
    struct risk_usual copy;

    if (k == NULL || !is_full(&k->usual, &r->weights) ||
        !risk_can_score(&k->usual, sight, &r->weights))
        return RISK_UNKNOWN;
    copy = k->usual;
    return risk_score(&copy, sight, &r->weights);
}

int risk_take_event(struct risk *r, const struct block_view *view, uint32_t slot,
                    const struct index_fields *f)
{
    const enum age age = age_of(view, slot);
    const uint8_t *name;
    struct risk_sight sight;
    uint32_t name_bytes, hash;
    uint8_t room[RISK_SYMBOL_BYTES];
    struct known *k;
    unsigned score, as_live;
    bool is_known, was_full;

    if (f->may_be_trade && f->has_trade)
        r->differs_from_earlier = true;
    risk_sight_of(&sight, f);
    if (f->symbol_bytes == 0 || (!sight.has_price && !sight.has_sides))
        return 0;
    r->differs_from_earlier |= age != AGE_LIVE;
    name = make_name(f, age, room, &name_bytes);
    hash = hash_name(name, name_bytes);
    k = find(r, name, name_bytes, hash);
    if (k == NULL)
        k = add(r, name, name_bytes, hash);
    if (k == NULL)
        return -ENOMEM;
    k->used = r->now++;
    r->begun_late = r->begun_late && r->now < RISK_BEGUN_EVENTS;
    was_full = is_full(&k->usual, &r->weights);
    is_known = r->begun_late ? was_full : risk_can_score(&k->usual, &sight, &r->weights);
    score = risk_score(&k->usual, &sight, &r->weights);
    /* A live feed that is held up has no delayed means, or only those of its last hold-up. */
    as_live = age == AGE_DELAYED ? score_as_live(r, f, &sight) : RISK_UNKNOWN;
    if (as_live != RISK_UNKNOWN)
        return (int)(was_full ? MIN(score, as_live) : as_live);
    return is_known ? (int)score : (int)RISK_UNKNOWN;
}

bool risk_differs_from_earlier(const struct risk *r) { return r->differs_from_earlier; }

static int take_events(struct risk *r, const struct log_record *record, const void *payload,
                       uint8_t *scores)
{
    struct block_view view;
    int e = block_view(&view, payload, record->payload_bytes);

    for (uint32_t i = 0; e >= 0 && i < view.header->events; i++) {
        struct index_fields f;

        index_fields_at(&f, &view, i);
        e = risk_take_event(r, &view, i, &f);
        scores[i] = (uint8_t)(e < 0 ? 0 : e);
    }
    return e < 0 ? e : 0;
}

int risk_take(struct risk *r, const struct log_record *record, const void *payload, uint8_t *scores)
{
    int e = 0;

    assert(record->index == r->next);
    r->segment_bytes += LOG_ALIGN + record->payload_bytes / LOG_ALIGN * LOG_ALIGN;
    if (record->type == LOG_EVENTS && scores != NULL)
        e = take_events(r, record, payload, scores);
    else if (record->type == LOG_SETTING)
        e = take_setting(r, record, payload);
    r->next++;
    return e;
}

/* --- its place -------------------------------------------------------------------------------- */

void risk_set_place(struct risk *r, const uint8_t digest[SHA256_BYTES])
{
    memcpy(r->digest, digest, sizeof r->digest);
    r->placed = true;
}

bool risk_is_at(const struct risk *r, uint64_t next, const uint8_t digest[SHA256_BYTES])
{
    return r->next == next && (!r->placed || memcmp(r->digest, digest, sizeof r->digest) == 0);
}

uint64_t risk_next(const struct risk *r) { return r->next; }
uint64_t risk_origin(const struct risk *r) { return r->origin; }

#define SAVED_SYMBOL_BYTES 64u /* about */
#define WHOLE_SHARE        8u  /* bytes of log for each byte of whole states */
#define BUSY_SEGMENT_BYTES (512u << 10)

bool risk_end_segment(struct risk *r, const uint8_t digest[SHA256_BYTES])
{
    uint64_t bytes = (uint64_t)r->n * SAVED_SYMBOL_BYTES;
    /* A quiet segment never gets a state that is larger than itself, whatever came before it. */
    bool is_busy = r->segment_bytes >= bytes || r->segment_bytes >= BUSY_SEGMENT_BYTES;
    bool is_paid = r->earlier_bytes + r->segment_bytes >= WHOLE_SHARE * bytes;
    bool is_due = bytes <= LOG_ALIGN || (is_busy && is_paid);

    r->earlier_bytes = is_due ? 0 : r->earlier_bytes + r->segment_bytes;
    r->segment_bytes = 0;
    risk_set_place(r, digest);
    return is_due;
}

/* --- saved ------------------------------------------------------------------------------------
 *
 * Varints: SAVED_FORM, the origin, `earlier_bytes`, whether it has begun late, the settings, `now`,
 * the number of symbols; and for each of them its name with its length, how long ago it was seen,
 * and its means in the order of struct risk_usual, the price as a signed one. Changes have the same
 * form, with only the symbols that were seen since the mark.
 *
 * The state in an index of version 2 lacks the first three numbers, so it begins with 0 or 1.
 */

#define SAVED_FORM      2u
#define HEAD_BYTES_MAX  64u  /* 11 varints: three of 10 bytes, two of 3, and the others of 1 */
#define KNOWN_BYTES_MAX 160u /* 1 + 32 for the name, 10, four of 19, five of 5 */

static uint8_t *put_known(uint8_t *to, const struct risk *r, const struct known *k)
{
    const struct risk_usual *u = &k->usual;

    *to++ = k->name_bytes;
    memcpy(to, k->name, k->name_bytes);
    to = wire_put_varint(to + k->name_bytes, r->now - k->used);
    to = pack_put_wide(to, pack_sign_wide(u->price));
    to = pack_put_wide(to, (unsigned __int128)u->deviation);
    to = pack_put_wide(to, (unsigned __int128)u->size);
    to = pack_put_wide(to, (unsigned __int128)u->spread);
    to = wire_put_varint(to, u->prices);
    to = wire_put_varint(to, u->sizes);
    to = wire_put_varint(to, u->spreads);
    to = wire_put_varint(to, u->sides);
    return wire_put_varint(to, u->broken);
}

/* Saves the symbols that were seen when `now` was `since`, or later. */
static int save(const struct risk *r, uint64_t since, uint8_t **ret, size_t *ret_bytes)
{
    uint8_t *data, *to;
    uint32_t n = 0;

    for (uint32_t i = 0; i < r->n; i++)
        n += r->at[i].used >= since;
    if (n >= CHECKED_SYMBOLS && budget_check(n * sizeof *r->at / 2) < 0)
        return -ENOMEM;
    data = malloc(HEAD_BYTES_MAX + (size_t)n * KNOWN_BYTES_MAX);
    if (data == NULL)
        return -ENOMEM;
    to = data;
    *to++ = SAVED_FORM;
    to = wire_put_varint(to, r->origin);
    to = wire_put_varint(to, r->earlier_bytes);
    *to++ = r->begun_late;
    to = wire_put_varint(to, r->settings.risk_memory_events);
    to = wire_put_varint(to, r->settings.risk_price);
    to = wire_put_varint(to, r->settings.risk_size);
    to = wire_put_varint(to, r->settings.risk_spread);
    to = wire_put_varint(to, r->settings.risk_book);
    to = wire_put_varint(to, r->now);
    to = wire_put_varint(to, n);
    for (uint32_t i = 0; i < r->n; i++)
        if (r->at[i].used >= since)
            to = put_known(to, r, &r->at[i]);
    *ret = data;
    *ret_bytes = (size_t)(to - data);
    return 0;
}

int risk_save(const struct risk *r, uint8_t **ret, size_t *ret_bytes)
{
    return save(r, 0, ret, ret_bytes);
}

void risk_mark(struct risk *r)
{
    r->marked_next = r->next;
    r->marked_now = r->now;
}

uint64_t risk_marked(const struct risk *r) { return r->marked_next; }

int risk_save_changes(const struct risk *r, uint8_t **ret, size_t *ret_bytes)
{
    assert(r->marked_next != 0);
    return save(r, r->marked_now, ret, ret_bytes);
}

static bool take_number(struct wire *w, uint64_t max, uint32_t *ret)
{
    uint64_t v;

    if (!wire_varint(w, &v) || v > max)
        return false;
    *ret = (uint32_t)v;
    return true;
}

/* Larger numbers than an event can state would overflow later. */
static bool take_value(struct wire *w, bool is_signed, __int128 *ret)
{
    unsigned __int128 v;
    __int128 value;

    if (!pack_take_wide(w, &v))
        return false;
    value = is_signed ? pack_unsign_wide(v) : (__int128)v;
    *ret = value;
    /* The distance of two prices is below 2^RISK_VALUE_BITS. */
    return is_signed ? (value >> (RISK_VALUE_BITS - 1) == 0 || value >> (RISK_VALUE_BITS - 1) == -1)
                     : value >> RISK_VALUE_BITS == 0;
}

static bool take_usual(struct wire *w, struct risk_usual *u)
{
    const uint32_t most = 1u << RISK_MEMORY_MAX;

    return take_value(w, true, &u->price) && take_value(w, false, &u->deviation) &&
           take_value(w, false, &u->size) && take_value(w, false, &u->spread) &&
           take_number(w, most, &u->prices) && take_number(w, most, &u->sizes) &&
           take_number(w, most, &u->spreads) && take_number(w, most, &u->sides) &&
           take_number(w, RISK_BROKEN_ONE, &u->broken);
}

/* since: the state's `now` before these bytes were loaded. */
static int take_known(struct risk *r, struct wire *w, uint64_t since)
{
    uint64_t ago, bytes;
    struct known *k;
    uint32_t hash;

    if (!wire_varint(w, &bytes) || bytes == 0 || bytes > RISK_SYMBOL_BYTES || bytes > wire_left(w))
        return -EILSEQ;
    hash = hash_name(w->at, (uint32_t)bytes);
    k = find(r, w->at, (uint32_t)bytes, hash);
    if (k != NULL ? k->used >= since : r->n == RISK_SYMBOLS_MAX)
        return -EILSEQ;
    if (k == NULL)
        k = add(r, w->at, (uint32_t)bytes, hash);
    if (k == NULL)
        return -ENOMEM;
    w->at += bytes;
    if (!wire_varint(w, &ago) || ago > r->now - since || !take_usual(w, &k->usual))
        return -EILSEQ;
    k->used = r->now - ago;
    return 0;
}

/* A state of version 2 may have forgotten symbols that are kept now, so it is a new origin. */
static bool take_origin(struct risk *r, struct wire *w)
{
    if (wire_left(w) == 0 || *w->at != SAVED_FORM) {
        r->origin = r->next;
        return true;
    }
    w->at++;
    return wire_varint(w, &r->origin) && r->origin > 0 && r->origin <= r->next &&
           wire_varint(w, &r->earlier_bytes) && r->earlier_bytes >> 62 == 0;
}

static int take_saved(struct risk *r, struct wire *w)
{
    struct settings *s = &r->settings;
    uint64_t since = r->now;
    uint32_t n, late;
    int e = 0;

    if (!take_origin(r, w) || !take_number(w, 1, &late) ||
        !take_number(w, 1u << RISK_MEMORY_MAX, &s->risk_memory_events) ||
        s->risk_memory_events == 0 || !take_number(w, RISK_SCORE_MAX, &s->risk_price) ||
        !take_number(w, RISK_SCORE_MAX, &s->risk_size) ||
        !take_number(w, RISK_SCORE_MAX, &s->risk_spread) ||
        !take_number(w, RISK_SCORE_MAX, &s->risk_book) || !wire_varint(w, &r->now) ||
        r->now >> 62 != 0 || r->now < since || !take_number(w, RISK_SYMBOLS_MAX, &n))
        return -EILSEQ;
    r->begun_late = late != 0;
    take_weights(r);
    for (uint32_t i = 0; e == 0 && i < n; i++)
        e = take_known(r, w, since);
    return e == 0 && wire_left(w) > 0 ? -EILSEQ : e;
}

int risk_load_changes(struct risk *r, uint64_t next, const uint8_t digest[SHA256_BYTES],
                      const uint8_t *data, size_t bytes)
{
    struct wire w = wire_init(data, bytes);

    r->next = next;
    risk_set_place(r, digest);
    return take_saved(r, &w);
}

int risk_load(struct risk **ret, uint64_t next, const uint8_t digest[SHA256_BYTES],
              const uint8_t *data, size_t bytes)
{
    struct risk *r;
    int e = risk_open(&r, next, NULL);

    if (e < 0)
        return e;
    e = risk_load_changes(r, next, digest, data, bytes);
    if (e < 0)
        risk_close(r);
    else
        *ret = r;
    return e;
}

/* --- symbols, without a state ----------------------------------------------------------------- */

int risk_list_saved_symbols(const uint8_t *data, size_t bytes, const struct symbol_sink *to)
{
    const unsigned head_numbers = 11; /* as save() writes them */
    struct wire w = wire_init(data, bytes);
    struct risk_usual usual;
    uint64_t number;

    for (unsigned i = 0; i < head_numbers; i++) {
        if (!wire_varint(&w, &number) || (i == 0 && number != SAVED_FORM))
            return -EILSEQ;
    }
    while (wire_left(&w) > 0) {
        uint32_t name_bytes;

        if (!take_number(&w, RISK_SYMBOL_BYTES, &name_bytes) || name_bytes == 0 ||
            name_bytes > wire_left(&w))
            return -EILSEQ;
        to->each(to->arg, hash_name(w.at, name_bytes));
        w.at += name_bytes;
        if (!wire_varint(&w, &number) || !take_usual(&w, &usual))
            return -EILSEQ;
    }
    return 0;
}

void risk_list_record_symbols(const struct log_record *record, const void *payload,
                              const struct symbol_sink *to)
{
    struct block_view view;

    if (record->type != LOG_EVENTS || block_view(&view, payload, record->payload_bytes) < 0)
        return;
    for (uint32_t i = 0; i < view.header->events; i++) {
        uint8_t room[RISK_SYMBOL_BYTES];
        struct index_fields f;
        const uint8_t *name;
        uint32_t bytes;

        index_fields_at(&f, &view, i);
        if (f.symbol_bytes == 0)
            continue;
        name = make_name(&f, age_of(&view, i), room, &bytes);
        to->each(to->arg, hash_name(name, bytes));
    }
}
