/*
 * bands.c - see bands.h. A 0 gets a key of its own, because it may mean that a member is absent.
 */
#include "query/engine/bands.h"

#include <math.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/columns/stripe_format.h"
#include "event/event_member.h"
#include "proto/event.pb.h"
#include "query/engine/scan_body.h"

#define INLINE __attribute__((always_inline)) static inline

/* The keys of a schema's field. */
enum { KEY_IS_NULL, KEY_IS_MISFIT, KEY_IS_NAN, KEY_OF_BAND };
static_assert(KEY_OF_BAND + BANDS_CUTS_MAX < 16 && EVENT_NUMBERS <= 16, "all keys fit 64 bits");

static bool add_cuts(void *arg, struct value text)
{
    const struct decimal number = decimal_read(text.text, text.bytes);
    struct banded *b = arg;
    bool is_exact;
    const __int128 units = decimal_units(&number, DECIMAL_SCALE_MAX, &is_exact);

    if (b->cuts + 2u > BANDS_CUTS_MAX)
        return false;
    b->cut[b->cuts++] = units;
    if (is_exact)
        b->cut[b->cuts++] = units - 1;
    return true;
}

static unsigned keys_of(const struct banded *b)
{
    return b->of != NULL ? KEY_OF_BAND + b->cuts + 1u : 2 * (b->cuts + 1u);
}

/* --- the fields of a trade or quote ----------------------------------------------------------- */

#define PRICE_BIAS (UINT64_C(1) << 63)

static struct stripe_vector column_of(const struct bands *b, const struct scan *s, unsigned chunk,
                                      unsigned field)
{
    return *scan_column(s, chunk, b->type == sluice_v1_EventType_TRADE ? SCAN_TRADE : SCAN_QUOTE,
                        field);
}

static int compare_cuts(const void *a, const void *b)
{
    const __int128 x = *(const __int128 *)a, y = *(const __int128 *)b;

    return (x > y) - (x < y);
}

/* number * unit > cut holds exactly if number > floor(cut / unit). */
static void scale_cuts(struct banded *b)
{
    const __int128 bias = b->is_price ? PRICE_BIAS : 0;

    qsort(b->cut, b->cuts, sizeof *b->cut, compare_cuts);
    for (unsigned scale = 0; scale <= DECIMAL_SCALE_MAX; scale++) {
        const __int128 unit = decimal_power(DECIMAL_SCALE_MAX - scale);
        struct scaled_cuts *to = &b->at_scale[scale];

        memset(to->cut, 0xff, sizeof to->cut);
        for (unsigned c = 0; c < b->cuts; c++) {
            const __int128 cut = b->cut[c] / unit - (b->cut[c] % unit < 0);

            if (cut < -bias)
                to->below++;
            else if (cut < UINT64_MAX - bias)
                to->cut[c - to->below] = (uint64_t)(cut + bias);
        }
    }
}

INLINE uint64_t biased(bool is_price, uint64_t wire)
{
    return is_price ? (uint64_t)wire_unzigzag(wire) + PRICE_BIAS : wire;
}

INLINE unsigned band_of(const struct scaled_cuts *at, unsigned cuts, uint64_t n)
{
    unsigned band = at->below;

#pragma GCC unroll 2
    for (unsigned c = 0; c < cuts; c++)
        band += n > at->cut[c];
    return band;
}

/* The usual values of is_price and cuts come as constants, for loops of their own. */
INLINE void find_of_member(const struct banded *b, bool is_price, unsigned cuts,
                           struct stripe_vector number, struct stripe_vector scale,
                           struct stripe_selection selected, uint64_t *restrict ret)
{
    const uint64_t keys = keys_of(b);

    for (const uint16_t *row = selected.row; row < selected.row + selected.n; row++) {
        const uint64_t wire = stripe_value(&number, *row);
        /* A row with a higher scale is not plain. */
        const struct scaled_cuts *at =
            &b->at_scale[MIN(stripe_value(&scale, *row), DECIMAL_SCALE_MAX)];

        ret[*row] = ret[*row] * keys + 2 * band_of(at, cuts, biased(is_price, wire)) + (wire == 0);
    }
}

/* The numbers after `above`, of which there are `n`. */
struct interval {
    uint64_t above, n;
};

/* The positive numbers of a band at one scale. */
static struct interval interval_of(const struct banded *b, unsigned band, unsigned scale)
{
    const struct scaled_cuts *at = &b->at_scale[scale];

    if (band < at->below)
        return (struct interval){ 0 };
    const unsigned c = band - at->below;
    const uint64_t above = MAX(c > 0 ? at->cut[c - 1] : 0, biased(b->is_price, 0));
    const uint64_t last = c < BANDS_CUTS_MAX ? at->cut[c] : UINT64_MAX;

    return (struct interval){ above, MAX(last, above) - above };
}

/* Most rows of a selective pattern cost no more than this loop. */
INLINE uint32_t select_outside(bool is_price, const struct interval *of_scale,
                               const uint64_t *scale, const uint64_t *number,
                               struct stripe_selection from, uint16_t *to)
{
    uint32_t n = 0;

#pragma GCC unroll 8
    for (uint32_t i = 0; i < from.n; i++) {
        const uint16_t row = from.row[i];
        const struct interval in = of_scale[scale != NULL ? scale[row] : 0];

        if (__builtin_expect(biased(is_price, number[row]) - (in.above + 1) >= in.n, 0))
            to[n++] = row;
    }
    return n;
}

struct stripe_selection bands_skip_alike(const struct bands *bands, const struct scan *s,
                                         unsigned chunk, struct stripe_selection selected,
                                         uint16_t *room)
{
    const struct banded *b = bands->of;
    const struct stripe_vector number = column_of(bands, s, chunk, b->field);
    const struct stripe_vector scale = column_of(bands, s, chunk, b->scale_field);
    struct interval in[DECIMAL_SCALE_MAX + 1];
    uint32_t n;

    if (bands->n != 1 || b->of != NULL || number.mask == 0 || number.value[*selected.row] == 0 ||
        scale.highest > DECIMAL_SCALE_MAX)
        return selected;
    const unsigned band = band_of(&b->at_scale[stripe_value(&scale, *selected.row)], b->cuts,
                                  biased(b->is_price, number.value[*selected.row]));

    for (unsigned i = 0; i <= scale.highest; i++)
        in[i] = interval_of(b, band, i);
    if (scale.mask != 0)
        n = select_outside(b->is_price, in, scale.value, number.value, selected, room);
    else if (b->is_price)
        n = select_outside(true, &in[scale.highest], NULL, number.value, selected, room);
    else
        n = select_outside(false, &in[scale.highest], NULL, number.value, selected, room);
    return (struct stripe_selection){ room, n };
}

/* --- the fields of a schema ------------------------------------------------------------------- */

/* Neighbours among the doubles get neighbouring numbers, and both zeros get 0. */
static int64_t rank_of_real(double x)
{
    int64_t bits;

    memcpy(&bits, &x, sizeof bits);
    return bits < 0 ? INT64_MIN - bits : bits;
}

INLINE __int128 rank_of(const struct schema_field *f, uint64_t wire)
{
    if (schema_is_real(f))
        return rank_of_real(body_real(f, wire));
    return body_is_unsigned_64(f) ? (__int128)wire : (__int128)body_integer(f, wire);
}

/* A pattern sees a double as the shortest decimal that rounds to it. So all doubles below the one
 * to which the pattern's number rounds are below that number, too. */
static bool add_cuts_of_field(void *arg, struct value text)
{
    const struct decimal number = decimal_read(text.text, text.bytes);
    struct banded *b = arg;
    char digits[64];

    if (b->cuts + 2u > BANDS_CUTS_MAX || text.bytes >= sizeof digits)
        return false;
    *(char *)mempcpy(digits, text.text, text.bytes) = '\0';
    const __int128 rank = !schema_is_real(b->of)
                              ? decimal_units(&number, 0, &(bool){ false })
                              : rank_of_real(b->of->kind == SCHEMA_FLOAT ? strtof(digits, NULL)
                                                                         : strtod(digits, NULL));

    b->cut[b->cuts++] = rank;
    b->cut[b->cuts++] = rank - 1;
    return true;
}

/* Adds the numbers that the pattern reads in a field, and whatever it reads there that a row may
 * lack. False: they are too many. */
static bool add_field(struct bands *to, const struct pattern *p, const struct schema_field *f)
{
    struct banded b = { .of = f };
    bool may_lack = f->depth > 0 && f->label == SCHEMA_OPTIONAL;

    if (schema_is_list(f) || (f->depth > 0 && !pattern_reads_field(p, f)))
        return true;
    for (unsigned i = 0; i < f->children; i++) {
        const unsigned n = to->n;

        if (!add_field(to, p, f->child[i]))
            return false;
        if (to->n > n && f->child[i]->label == SCHEMA_PLAIN) /* its key tells that, too */
            may_lack = false;
    }
    b.has_bands = schema_is_number(f) && pattern_numbers_of(p, 0, f, add_cuts_of_field, &b);
    if (!b.has_bands && !may_lack)
        return true;
    if (to->n == EVENT_NUMBERS)
        return false;
    to->of[to->n++] = b;
    to->keys *= keys_of(&b);
    return true;
}

/* The usual kinds come as constants, for loops of their own. */
INLINE unsigned key_of(const struct banded *b, enum schema_kind kind, uint64_t wire)
{
    const struct schema_field f = { .kind = kind };
    const __int128 rank = rank_of(&f, wire);
    unsigned key = KEY_OF_BAND;

    for (unsigned c = 0; c < b->cuts; c++)
        key += rank > b->cut[c];
    if (schema_is_real(&f))
        return isnan(body_real(&f, wire)) ? KEY_IS_NAN : key;
    return body_number_fits(&f, wire) ? key : KEY_IS_MISFIT;
}

/* Most rows of a message that is one text have one of a few texts, or the same as the last row. */
static void find_of_cells(const struct banded *b, const struct scan *s, const struct scan_field *p,
                          struct stripe_selection selected, uint64_t *restrict ret)
{
    struct {
        uint64_t text;
        unsigned key;
    } known[2 * STRIPE_WORDS_MAX] = { 0 }, *k;

    for (const uint16_t *row = selected.row; row < selected.row + selected.n; row++) {
        const uint32_t i = *row;
        const uint64_t text = stripe_value(&p->vector, i);

        k = &known[(text * 0x9e3779b97f4a7c15u >> 32) % (2 * STRIPE_WORDS_MAX)];
        if (k->text != text || text == 0) {
            bool is_misfit = false;
            const struct body_cell cell = scan_body_cell(s, p, b->of, i, &is_misfit);

            k->text = text;
            k->key = is_misfit           ? KEY_IS_MISFIT
                     : cell.data == NULL ? KEY_IS_NULL
                     : b->has_bands      ? key_of(b, b->of->kind, cell.number)
                                         : KEY_OF_BAND;
        }
        ret[i] = ret[i] * keys_of(b) + k->key;
    }
}

/* SCHEMA_BYTES stands for any field without bands. */
INLINE void find_of_column(const struct banded *b, enum schema_kind kind, const struct scan *s,
                           const struct scan_field *p, struct stripe_selection selected,
                           uint64_t *restrict ret)
{
    const struct stripe_vector v = p->vector;
    const bool all_have = scan_body_all_have(p);
    const uint64_t keys = keys_of(b);
    const uint16_t *const end = selected.row + selected.n;

    for (const uint16_t *row = selected.row; row < end; row++)
        ret[*row] = ret[*row] * keys +
                    (kind == SCHEMA_BYTES ? KEY_OF_BAND : key_of(b, kind, stripe_value(&v, *row)));
    for (const uint16_t *row = selected.row; !all_have && row < end; row++)
        if (!scan_body_has(s, p, *row))
            ret[*row] -= ret[*row] % keys - KEY_IS_NULL;
}

static void find_of_field(const struct banded *b, const struct scan *s, unsigned chunk,
                          struct stripe_selection selected, uint64_t *restrict ret)
{
    const struct schema_field *f = b->of;
    struct scan_field p;

    scan_body_find(s, chunk, f, &p);
    if ((p.outer->kind == SCHEMA_MESSAGE || f->form != SCHEMA_BARE) && p.vector.parts == 0)
        find_of_cells(b, s, &p, selected, ret);
    else if (!b->has_bands)
        find_of_column(b, SCHEMA_BYTES, s, &p, selected, ret);
    else if (f->kind == SCHEMA_INT64)
        find_of_column(b, SCHEMA_INT64, s, &p, selected, ret);
    else if (f->kind == SCHEMA_DOUBLE)
        find_of_column(b, SCHEMA_DOUBLE, s, &p, selected, ret);
    else
        find_of_column(b, f->kind, s, &p, selected, ret);
}

bool bands_stand_for(const struct bands *b, const struct pattern *p, const struct schema_field *f)
{
    if (schema_is_list(f))
        return false;
    for (unsigned i = 0; i < f->children; i++)
        if (pattern_reads_field(p, f->child[i]) && !bands_stand_for(b, p, f->child[i]))
            return false;
    for (unsigned k = 0; k < b->n; k++)
        if (b->of[k].of == f && b->of[k].has_bands)
            return true;
    return f->kind == SCHEMA_MESSAGE;
}

/* --- all -------------------------------------------------------------------------------------- */

void bands_init(struct bands *ret, const struct pattern *p, uint32_t fields, uint8_t type,
                const struct schema *schema)
{
    const bool of_trades = type == sluice_v1_EventType_TRADE;
    const uint32_t detail = of_trades ? sluice_v1_Event_trade_tag : sluice_v1_Event_quote_tag;

    assert(of_trades || type == sluice_v1_EventType_QUOTE || schema != NULL);
    *ret = (struct bands){ .type = type, .keys = 1 };
    if (schema != NULL) {
        if ((fields & EVENT_BODY_FIELDS) == EVENT_BODY_FIELDS || /* it may read the raw body */
            !add_field(ret, p, schema->field))
            ret->n = 0;
        return;
    }
    for (unsigned member = 0; member < event_members(); member++) {
        const struct member *m = event_member_at(member);
        const uint8_t field = of_trades ? m->trade : m->quote;

        if (field == 0 || (fields & EVENT_DETAIL_BIT(field)) == 0 ||
            (m->kind != KIND_PRICE && m->kind != KIND_SIZE && m->kind != KIND_COUNT))
            continue;
        struct banded *b = &ret->of[ret->n++];

        b->field = field;
        b->is_price = m->kind == KIND_PRICE;
        if (m->kind != KIND_COUNT)
            b->scale_field = (uint8_t)event_scale_field(detail, b->is_price);
        if (!pattern_numbers_of(p, member, NULL, add_cuts, b)) {
            ret->n = 0;
            return;
        }
        if (b->cuts == 0) /* the pattern may not have asked for its scale */
            b->scale_field = 0;
        scale_cuts(b);
        ret->fields |= EVENT_DETAIL_BIT(field);
        ret->keys *= keys_of(b);
    }
    if (ret->n > 0)
        ret->fields |= EVENT_DETAIL_BIT(event_scale_field(detail, true)) |
                       EVENT_DETAIL_BIT(event_scale_field(detail, false));
}

void bands_find(const struct bands *bands, const struct scan *s, unsigned chunk,
                struct stripe_selection selected, uint64_t ret[STRIPE_CHUNK_ROWS])
{
    assert(bands->n > 0 && bands->type == s->stripe->chunk[chunk].type);
    for (uint32_t i = 0; i < selected.n; i++)
        ret[selected.row[i]] = 0;
    for (const struct banded *b = bands->of; b < bands->of + bands->n; b++) {
        const struct stripe_vector number = column_of(bands, s, chunk, b->field);
        const struct stripe_vector scale = column_of(bands, s, chunk, b->scale_field);

        if (b->of != NULL)
            find_of_field(b, s, chunk, selected, ret);
        else if (b->cuts > 2)
            find_of_member(b, b->is_price, b->cuts, number, scale, selected, ret);
        else if (b->is_price)
            find_of_member(b, true, 2, number, scale, selected, ret);
        else
            find_of_member(b, false, 2, number, scale, selected, ret);
    }
}
