/*
 * bands.c - see bands.h. A 0 gets a key of its own, because it may mean that a member is absent.
 */
#include "query/engine/bands.h"

#include <math.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/decimal.h"
#include "event/event_member.h"
#include "proto/event.pb.h"

#define BODY_BANDED_MAX 8u /* fields; their keys together fit into 64 bits */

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

static unsigned keys_of(const struct banded *b) { return 2 * (b->cuts + 1u); }

/* --- the fields of a schema ------------------------------------------------------------------- */

static bool is_real(const struct schema_field *f)
{
    return f->kind == SCHEMA_DOUBLE || f->kind == SCHEMA_FLOAT;
}

/* Neighbours among the doubles get neighbouring numbers, and both zeros get 0. */
static int64_t rank_of_real(double x)
{
    int64_t bits;

    memcpy(&bits, &x, sizeof bits);
    return bits < 0 ? INT64_MIN - bits : bits;
}

static inline __int128 rank_of(const struct schema_field *f, uint64_t wire)
{
    if (is_real(f))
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
    const __int128 rank = !is_real(b->of)
                              ? decimal_units(&number, 0, &(bool){ false })
                              : rank_of_real(b->of->kind == SCHEMA_FLOAT ? strtof(digits, NULL)
                                                                         : strtod(digits, NULL));

    b->cut[b->cuts++] = rank;
    b->cut[b->cuts++] = rank - 1;
    return true;
}

static void init_of_schema(struct bands *ret, const struct pattern *p, const struct schema *s)
{
    for (unsigned i = 0; i < s->field->children && ret->n < BODY_BANDED_MAX; i++) {
        const struct schema_field *f = s->field->child[i];
        struct banded b = { .of = f };

        if (!schema_is_list(f) && f->wire != WIRE_LENGTH && f->kind != SCHEMA_ENUM &&
            f->kind != SCHEMA_BOOL && pattern_reads_field(p, f) &&
            pattern_numbers_of(p, 0, f, add_cuts_of_field, &b)) {
            ret->of[ret->n++] = b;
            ret->keys *= keys_of(&b);
        }
    }
}

/* A number outside its type's range does not fit, and NaN and the infinities are texts. */
static void find_of_field(const struct banded *b, const struct scan *s, unsigned chunk,
                          uint64_t *restrict ret)
{
    const struct schema_field f = *b->of;
    const struct stripe_vector number =
        s->vector[chunk][stripe_find_column(s->stripe, STRIPE_IN_BODY, f.number, f.wire)];
    const unsigned rows = s->stripe->chunk[chunk].rows, cuts = b->cuts, keys = keys_of(b);

    for (uint32_t i = 0; i < rows; i++) {
        const uint64_t n = stripe_value(&number, i);
        const bool is_odd = is_real(&f) ? !isfinite(body_real(&f, n)) : !body_number_fits(&f, n);
        const __int128 rank = rank_of(&f, n);
        unsigned band = 0;

        for (unsigned c = 0; c < cuts; c++)
            band += rank > b->cut[c];
        ret[i] = ret[i] * keys + 2 * band + is_odd;
    }
}

/* --- all -------------------------------------------------------------------------------------- */

bool bands_stand_for(const struct bands *b, const struct stripe_column *c)
{
    for (unsigned k = 0; c->detail == STRIPE_IN_BODY && k < b->n; k++)
        if (b->of[k].of != NULL && b->of[k].of->number == c->field)
            return true;
    return (c->bit & b->fields) != 0;
}

void bands_init(struct bands *ret, const struct pattern *p, uint32_t fields, uint8_t type,
                const struct schema *schema)
{
    const bool of_trades = type == sluice_v1_EventType_TRADE;
    const uint32_t detail = of_trades ? sluice_v1_Event_trade_tag : sluice_v1_Event_quote_tag;

    assert(of_trades || type == sluice_v1_EventType_QUOTE || schema != NULL);
    *ret = (struct bands){ .type = type, .keys = 1 };
    if (schema != NULL) {
        if ((fields & EVENT_BODY_FIELDS) != EVENT_BODY_FIELDS) /* else it may read the raw body */
            init_of_schema(ret, p, schema);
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
        ret->fields |= EVENT_DETAIL_BIT(field);
        ret->keys *= keys_of(b);
    }
    if (ret->n > 0)
        ret->fields |= EVENT_DETAIL_BIT(event_scale_field(detail, true)) |
                       EVENT_DETAIL_BIT(event_scale_field(detail, false));
}

void bands_find(const struct bands *bands, const struct scan *s, unsigned chunk,
                uint64_t ret[STRIPE_CHUNK_ROWS])
{
    const enum scan_message message =
        bands->type == sluice_v1_EventType_TRADE ? SCAN_TRADE : SCAN_QUOTE;
    const uint32_t rows = s->stripe->chunk[chunk].rows;

    assert(bands->n > 0 && bands->type == s->stripe->chunk[chunk].type);
    memset(ret, 0, rows * sizeof *ret);
    for (unsigned k = 0; k < bands->n; k++) {
        const struct banded b = bands->of[k];

        if (b.of != NULL) {
            find_of_field(&b, s, chunk, ret);
            continue;
        }
        const struct stripe_vector number = *scan_column(s, chunk, message, b.field);
        const struct stripe_vector scale = *scan_column(s, chunk, message, b.scale_field);

        for (uint32_t i = 0; i < rows; i++) {
            const uint64_t n = stripe_value(&number, i);
            /* A row with a higher scale is not plain. */
            const uint64_t unit = decimal_power(
                DECIMAL_SCALE_MAX - (unsigned)MIN(stripe_value(&scale, i), DECIMAL_SCALE_MAX));
            const __int128 units = b.is_price ? (__int128)wire_unzigzag(n) * (int64_t)unit
                                              : (__int128)((unsigned __int128)n * unit);
            unsigned band = 0;

            for (unsigned c = 0; c < b.cuts; c++)
                band += units > b.cut[c];
            ret[i] = ret[i] * keys_of(&b) + 2 * band + (n == 0);
        }
    }
}
