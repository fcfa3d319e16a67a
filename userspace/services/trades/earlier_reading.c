/*
 * earlier_reading.c - see earlier_reading.h. A "move" is one way in which a reading may change
 * the times of all rows, and a "twin" is the stored event that a move finds for a sample. It reads
 * the events as they were sent (query.h), including those that do not stand.
 */
#include "trades/earlier_reading.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/protobuf/event_known.h"
#include "net/trades/known_rows.h"
#include "proto/event.pb.h"

#define SAMPLES_MAX pb_arraysize(sluice_v1_LoadQuestion, samples)
#define PRICES_MIN  3u /* with fewer distinct prices, all samples may have twins by chance */
#define PRICES_PART 8u /* with so many at one end of the file, the other samples need no twins */
#define STEP_NS     (1800 * NS_PER_S)
#define HOUR_NS     (3600 * (int64_t)NS_PER_S)
#define DAY_NS      (86400 * NS_PER_S)
#define ZONE_STEPS  40 /* to each side; a whole day would match data that is repeated daily */

/* The part of a date that has changed places with its day. */
enum swap { SWAP_NONE, SWAP_MONTH, SWAP_YEAR };

struct move {
    enum swap swap;
    int64_t shift_ns;
    /* If period_ns is not 0, times were cut back to this offset in their period. */
    uint64_t period_ns, offset_ns;
};

struct sample {
    struct row_fields row;
    struct row_values values;
    uint64_t name; /* row_digest.name */
};

/* The result of the search for one sample at one time. */
struct twin {
    const struct sample *sample;
    bool is_stored; /* the sample itself is there, so sending it adds nothing */
    bool is_found;
    sluice_v1_EarlierReading reading;
};

struct search {
    struct parts *parts;
    struct query query;
    struct sample sample[SAMPLES_MAX]; /* only those that are not stored */
    struct sample stored[SAMPLES_MAX];
    size_t n, stored_n;
    int error;
};

static bool is_same_text(struct trade_field a, struct trade_field b)
{
    return a.n == b.n && memcmp(a.at, b.at, a.n) == 0;
}

/* Is the symbol a whole word of the other one, as ACME is of ACME_EQ and of ="ACME"? */
static bool is_word_of(struct trade_field word, struct trade_field text)
{
    const uint8_t *at = memmem(text.at, text.n, word.at, word.n);

    return at != NULL && (at == text.at || !isalnum(at[-1])) &&
           (at + word.n == text.at + text.n || !isalnum(at[word.n]));
}

/* Two instruments can have equal prices. So another symbol counts only if the event of `a` shows
 * that it may belong to the symbol of `b`. */
static bool may_have_symbol_of(const struct row_fields *a, const struct row_fields *b)
{
    return a->symbol.n == 0 || is_word_of(a->symbol, b->symbol) ||
           row_has_attribute_value(a, b->symbol);
}

static int on_candidate(void *twin, const struct event_out *event)
{
    struct twin *t = twin;
    const struct sample *s = t->sample;
    struct row_fields f;

    /* A cancel or correction may repeat its trade's time and price, but is no reading of it. */
    if (!row_fields_read(&f, event->event, event->event_bytes) ||
        (event_may_be_trade(s->row.event.at, s->row.event.n) &&
         !event_may_be_trade(f.event.at, f.event.n)))
        return 0;
    const struct row_values values = row_values_read(&f);
    const bool is_moved = f.ns != s->row.ns, has_symbol = is_same_text(f.symbol, s->row.symbol);
    const bool has_prices =
        values.prices == s->values.prices && row_variant(&f) == row_variant(&s->row) &&
        (values.trade_id == s->values.trade_id || !values.trade_id || !s->values.trade_id);

    /* A bar of the same time is a revision, of which queries take only the last one. */
    t->is_stored =
        !is_moved && (row_digest_make(&f).name == s->name || row_stem_name(&f) == s->name ||
                      (has_prices && has_symbol && f.type == sluice_v1_EventType_BAR));
    if (!t->is_stored && (t->is_found || !has_prices))
        return 0;
    t->is_found =
        is_moved ? has_symbol && (values.size == s->values.size || values.size == 0)
                 : has_symbol || may_have_symbol_of(&f, &s->row) || may_have_symbol_of(&s->row, &f);
    t->reading = (sluice_v1_EarlierReading){
        .kind = is_moved     ? sluice_v1_EarlierReading_Kind_TIMES
                : has_symbol ? sluice_v1_EarlierReading_Kind_CONTENTS
                             : sluice_v1_EarlierReading_Kind_SYMBOLS,
        .first_epoch = event->epoch,
        .first = event->index,
        .last_epoch = event->epoch,
        .last = event->index,
        .sample_ns = s->row.ns,
        .stored_ns = f.ns,
    };
    memcpy(t->reading.stored_symbol, f.symbol.at, f.symbol.n);
    return t->is_stored || (t->is_found && is_moved);
}

static struct twin twin_find(struct search *s, const struct sample *sample, struct move move)
{
    const struct row_fields *row = &sample->row;
    struct twin t = { .sample = sample };
    struct query_result result = { 0 };
    struct query *q = &s->query;

    q->from_ns = row->ns + (uint64_t)move.shift_ns;
    if (move.period_ns != 0)
        q->from_ns -= (row->ns - move.offset_ns) % move.period_ns;
    if (s->error < 0 || q->from_ns > INT64_MAX)
        return t;
    q->to_ns = q->from_ns + 1;
    q->types = 1;
    q->type[0] = row->type;
    q->symbols = q->from_ns != row->ns && row->symbol.n > 0;
    *(char *)mempcpy(q->symbol[0].text, row->symbol.at, row->symbol.n) = '\0';
    const int e =
        query_events(s->parts, q, false, 0, (struct query_place){ 0 }, on_candidate, &t, &result);

    /* The times around a file may be in frozen or damaged packs, which must not stop its load. */
    if (e != -EREMOTEIO && e != -ENOKEY && e != -EILSEQ)
        s->error = e < 0 ? e : result.late ? -ETIME : 0;
    return t;
}

/* Returns how far the swap moves the date that the time has in UTC, or false if that gives none. */
static bool swap_shift(uint64_t ns, enum swap swap, int64_t *ret_ns)
{
    const time_t seconds = (time_t)(ns / NS_PER_S);
    struct tm date;

    gmtime_r(&seconds, &date);
    const int day = date.tm_mday;

    date.tm_mday = swap == SWAP_MONTH ? date.tm_mon + 1 : date.tm_year % 100;
    date.tm_mon = swap == SWAP_MONTH ? day - 1 : date.tm_mon;
    date.tm_year = swap == SWAP_YEAR ? 100 + day : date.tm_year;
    if (date.tm_mon >= 12 || date.tm_mday < 1 || date.tm_mday > 31)
        return false;
    *ret_ns = (timegm(&date) - seconds) * (int64_t)NS_PER_S;
    return true;
}

/* The file's zone is unknown. So its date may be a day before or after that in UTC, and summer time
 * may add an hour to one of the two dates. */
static struct twin swapped_twin_find(struct search *s, const struct sample *sample, enum swap swap)
{
    struct twin t = { 0 };
    int64_t shift_ns;

    for (uint64_t ns = sample->row.ns - DAY_NS; ns <= sample->row.ns + DAY_NS; ns += DAY_NS) {
        for (int64_t hours = -1; hours <= 1 && swap_shift(ns, swap, &shift_ns); hours++) {
            t = twin_find(s, sample, (struct move){ .shift_ns = shift_ns + hours * HOUR_NS });
            if (t.is_found || t.is_stored)
                return t;
        }
    }
    return t;
}

static void reading_widen(sluice_v1_EarlierReading *all, const sluice_v1_EarlierReading *one)
{
    if (one->first < all->first) {
        all->first_epoch = one->first_epoch;
        all->first = one->first;
    }
    if (one->last > all->last) {
        all->last_epoch = one->last_epoch;
        all->last = one->last;
    }
}

/* Does the sample make it less likely that those of the list have their twins by chance? A closed
 * market repeats its prices at other times, so moved samples must show a price changing. */
static bool adds_evidence(const struct sample *sample, bool is_moved, const struct sample **list,
                          size_t n)
{
    if (is_moved && n > 0 && sample->row.type != sluice_v1_EventType_TRADE &&
        !is_same_text(sample->row.symbol, list[0]->row.symbol))
        return false;
    for (size_t i = 0; i < n; i++) {
        if (list[i]->values.prices == sample->values.prices ||
            (is_moved && list[i]->row.ns == sample->row.ns))
            return false;
    }
    return true;
}

/* Does the move find twins for all samples, or for many from the file's first or last row on? */
static bool end_has_twins(struct search *s, struct move move, bool is_backward,
                          sluice_v1_EarlierReading *ret)
{
    const struct sample *counted[SAMPLES_MAX];
    size_t distinct = 0;
    bool may_have_stopped = false; /* at a row that the move makes a bad one */

    for (size_t i = 0; i < s->n; i++) {
        const struct sample *sample = &s->sample[is_backward ? s->n - 1 - i : i];
        const struct twin t = move.swap != SWAP_NONE ? swapped_twin_find(s, sample, move.swap)
                                                     : twin_find(s, sample, move);
        int64_t shift_ns;

        if (!t.is_found && move.swap != SWAP_NONE &&
            !swap_shift(sample->row.ns, move.swap, &shift_ns)) {
            may_have_stopped = true;
            continue;
        }
        if (!t.is_found)
            return distinct >= (may_have_stopped ? PRICES_MIN : PRICES_PART);
        if (distinct == 0)
            *ret = t.reading;
        reading_widen(ret, &t.reading);
        if (adds_evidence(sample, move.swap || move.shift_ns || move.period_ns, counted, distinct))
            counted[distinct++] = sample;
    }
    return distinct >= PRICES_MIN;
}

/* Leaves *ret as it is unless it returns true. */
static bool move_fits(struct search *s, struct move move, sluice_v1_EarlierReading *ret)
{
    sluice_v1_EarlierReading found;
    const bool fits = end_has_twins(s, move, false, &found) ||
                      (s->n > PRICES_PART && end_has_twins(s, move, true, &found));

    if (fits)
        *ret = found;
    return fits;
}

/* Widens the reading by the rows on the other side of a change to summer time. */
static void seasons_widen(struct search *s, int64_t shift_ns, sluice_v1_EarlierReading *reading)
{
    for (size_t i = 0; i < s->n; i++) {
        struct twin t = twin_find(s, &s->sample[i], (struct move){ .shift_ns = shift_ns });

        for (int64_t side = -1; side <= 1 && !t.is_found; side += 2)
            t = twin_find(s, &s->sample[i], (struct move){ .shift_ns = shift_ns + side * HOUR_NS });
        if (t.is_found)
            reading_widen(reading, &t.reading);
    }
}

/* Tries other time zones, and a bar's other end. If several shifts fit, the data is periodic,
 * unless the file's two ends have one each, as in two seasons. */
static bool shift_fits(struct search *s, sluice_v1_EarlierReading *ret)
{
    const uint64_t bar_ns = row_bar_ns(&s->sample[0].row);
    const bool is_step = bar_ns % STEP_NS == 0 && bar_ns <= ZONE_STEPS * STEP_NS;
    unsigned fitting = 0, fitting_first = 0;
    int64_t shift_ns = 0;

    for (int64_t step = -ZONE_STEPS; step <= ZONE_STEPS; step++) {
        const struct move move = { .shift_ns = step * (int64_t)STEP_NS };

        if (step == 0 || !move_fits(s, move, ret))
            continue;
        fitting_first += twin_find(s, &s->sample[0], move).is_found;
        if (fitting > 0 &&
            (fitting > 1 || fitting_first != 1 || move.shift_ns - shift_ns > HOUR_NS))
            return false;
        fitting++;
        shift_ns = move.shift_ns;
    }
    if (fitting > 0)
        seasons_widen(s, shift_ns, ret);
    fitting = fitting > 0;
    for (int64_t side = -1; side <= 1 && !is_step && bar_ns <= INT64_MAX; side += 2)
        fitting += move_fits(s, (struct move){ .shift_ns = side * (int64_t)bar_ns }, ret);
    return fitting == 1;
}

/* Tries times without their fraction or their seconds, and the midnight of each zone. */
static bool cut_fits(struct search *s, sluice_v1_EarlierReading *ret)
{
    if (s->sample[0].row.type == sluice_v1_EventType_BAR)
        return false;
    bool fits = move_fits(s, (struct move){ .period_ns = NS_PER_S }, ret) ||
                move_fits(s, (struct move){ .period_ns = 60 * NS_PER_S }, ret);

    for (uint64_t midnight_ns = 0; !fits && midnight_ns < DAY_NS; midnight_ns += STEP_NS)
        fits = move_fits(s, (struct move){ .period_ns = DAY_NS, .offset_ns = midnight_ns }, ret);
    return fits;
}

/* A date like 1 January survives a swap, so its stored row shows how far the load reaches. */
static bool swap_fits(struct search *s, enum swap swap, sluice_v1_EarlierReading *ret)
{
    if (!move_fits(s, (struct move){ .swap = swap }, ret))
        return false;
    for (size_t i = 0; i < s->stored_n; i++) {
        const struct twin t = swapped_twin_find(s, &s->stored[i], swap);

        if (t.is_stored)
            reading_widen(ret, &t.reading);
    }
    return true;
}

int earlier_reading_find(struct parts *parts, const struct query *within,
                         const sluice_v1_LoadQuestion *q, sluice_v1_EarlierReading *ret)
{
    struct search s = { .parts = parts, .query = *within };
    const struct move none = { 0 };
    sluice_v1_EarlierReading found;

    for (pb_size_t i = 0; i < q->samples_count; i++) {
        struct sample *sample = &s.sample[s.n];

        if (!row_fields_read(&sample->row, q->samples[i].bytes, q->samples[i].size))
            continue;
        sample->values = row_values_read(&sample->row);
        sample->name = row_digest_make(&sample->row).name;
        const struct twin t = twin_find(&s, sample, none);

        if (t.is_stored)
            s.stored[s.stored_n++] = *sample;
        s.n += !t.is_stored;
    }
    const bool is_found =
        s.n >= PRICES_MIN &&
        (move_fits(&s, none, &found) || shift_fits(&s, &found) || cut_fits(&s, &found) ||
         swap_fits(&s, SWAP_MONTH, &found) || swap_fits(&s, SWAP_YEAR, &found));

    if (is_found)
        *ret = found;
    return is_found ? 1 : s.error;
}
