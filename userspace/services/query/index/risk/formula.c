/*
 * formula.c - see formula.h.
 *
 * Prices, sizes and spreads are in units of 10^-18. `>>` rounds down, also below 0. m is the
 * logarithm to base 2 of risk.memory_events, rounded down. Each symbol has the means price,
 * distance, size, spread and broken, each with the number n of its values so far, at most 2^m. A
 * value x updates a mean a to `a + ((x - a) >> min(m, floor(log2(n + 1))))`. Step 1 has a minimum,
 * or the smallest tick of a flat symbol would look extreme.
 *
 * 1. `least = max(|price| >> 11, 1)`, `usual spread = max(spread, least)`, `usual distance =
 *    max(distance, usual spread)`, `usual size = max(size, 1)`.
 * 2. `L(x) = 256 b + r`, where b is the position of the highest bit that is set in x, and r the
 *    value of the eight bits after it; `L(0) = 0`. That is 256 times the logarithm to base 2,
 *    interpolated linearly between powers of two.
 * 3. Each part is `L(value) - L(usual) - 256 k`, at least 0 and at most 1024, with k = 2 for price
 *    and spread, and 3 for size. The part book is `(65536 - broken) >> 6` when a side is missing or
 *    the bid is above the ask, else 0.
 * 4. A part then counts `((part * n) >> m) * weight >> 10`, with the n of its mean and its weight
 *    from the settings.
 * 5. The score is 100 minus `(100 - price part) (100 - size part) (100 - spread part) (100 - book
 *    part) / 10^6`, rounded up. It is unknown unless the event has a price and price has n >=
 *    max(2^m / 64, 1), or the event is a quote or book and broken has such an n.
 * 6. Finally, the means take in the values of the event. A distance, size or spread of 32 times the
 *    usual or more is taken as 32 times, and the price as if it were at that distance. The mean
 *    distance takes its first value from the second price on. broken takes 65536 or 0.
 */
#include "query/index/risk/formula.h"

#define LEAST_SHIFT 11u /* a price may always move by 1/2048 (0.05 %) */
#define PART_ONE    1024
/* A value counts when it is more than 2^FROM times the usual one. */
#define FROM_PRICE  2
#define FROM_SIZE   3
#define FROM_SPREAD 2
/* A value beyond 2^FAR_SHIFT times the usual one changes the means only as if it were at that
 * bound, so one wrong price does not hide the next. */
#define FAR_SHIFT 5u

static __int128 larger(__int128 a, __int128 b) { return a > b ? a : b; }
static __int128 distance(__int128 a, __int128 b) { return a - b < 0 ? -(a - b) : a - b; }

/* 256 * log2(v), on a straight line between powers of two; 0 for 0. */
static int log2_of(__int128 v)
{
    uint64_t high = (uint64_t)(v >> 64), low = (uint64_t)v;
    unsigned bits = high != 0 ? 127u - (unsigned)__builtin_clzll(high)
                              : 63u - (unsigned)__builtin_clzll(low | 1);
    unsigned rest = (unsigned)(bits >= 8 ? v >> (bits - 8) : v << (8 - bits));

    return v > 0 ? (int)(bits << 8 | (rest & 255u)) : 0;
}

/* 0 up to 2^from times the usual, then a quarter more for each doubling, up to PART_ONE. */
__attribute__((noinline)) static int part(__int128 value, __int128 usual, int from)
{
    const int above = log2_of(value) - log2_of(usual) - from * 256;

    return above < 0 ? 0 : above < PART_ONE ? above : PART_ONE;
}

/* The remainder of 100 after a deduction for this part, by its weight and by how much is known. */
static uint64_t rest(int part, uint32_t seen, uint32_t weight, uint32_t memory)
{
    uint32_t known = seen < 1u << memory ? seen : 1u << memory;

    return RISK_SCORE_MAX - ((((uint64_t)(uint32_t)part * known) >> memory) * weight >> 10);
}

/* The same for a value. Nearly all values are usual, and need no logarithm. */
static inline uint64_t rest_for(__int128 value, __int128 usual, int from, uint32_t seen,
                                uint32_t weight, uint32_t memory)
{
    if (__builtin_expect(value >> from < usual, 1))
        return RISK_SCORE_MAX;
    return rest(part(value, usual, from), seen, weight, memory);
}

/* Moves the mean by 1/2^memory of the way, and by more while there are few values. */
static void approach(__int128 *mean, __int128 to, uint32_t seen, uint32_t memory)
{
    uint32_t shift = 31u - (uint32_t)__builtin_clz(seen + 1);

    *mean += (to - *mean) >> (shift < memory ? shift : memory);
}

static void count(uint32_t *seen, uint32_t memory)
{
    *seen = *seen < 1u << memory ? *seen + 1 : 1u << memory;
}

/* Updates the mean of a distance or size, which is never negative. */
static inline void learn(__int128 *mean, uint32_t *seen, __int128 value, __int128 usual,
                         uint32_t memory)
{
    if (*seen > 0 && value >> FAR_SHIFT >= usual)
        value = usual << FAR_SHIFT;
    approach(mean, value, *seen, memory);
    count(seen, memory);
}

static void learn_price(struct risk_usual *u, __int128 price, __int128 usual, uint32_t memory)
{
    __int128 away = distance(price, u->price);

    if (u->prices > 0) {
        if (away >> FAR_SHIFT >= usual) {
            away = usual << FAR_SHIFT;
            price = price > u->price ? u->price + away : u->price - away;
        }
        approach(&u->deviation, away, u->prices, memory);
    }
    approach(&u->price, price, u->prices, memory);
    count(&u->prices, memory);
}

static void learn_sides(struct risk_usual *u, bool is_broken, uint32_t memory)
{
    __int128 broken = u->broken;

    approach(&broken, is_broken ? RISK_BROKEN_ONE : 0, u->sides, memory);
    u->broken = (uint32_t)broken;
    count(&u->sides, memory);
}

unsigned risk_score(struct risk_usual *u, const struct risk_sight *s, const struct risk_weights *w)
{
    const uint32_t memory = w->memory;
    const __int128 spread = larger(u->spread, larger(distance(u->price, 0) >> LEAST_SHIFT, 1));
    uint64_t of_price = RISK_SCORE_MAX, of_size = RISK_SCORE_MAX, of_spread = RISK_SCORE_MAX,
             of_book = RISK_SCORE_MAX, left;

    if (s->has_spread) {
        of_spread = rest_for(s->spread, spread, FROM_SPREAD, u->spreads, w->spread, memory);
        learn(&u->spread, &u->spreads, s->spread, spread, memory);
    }
    if (s->has_price) {
        const __int128 away = larger(u->deviation, spread);

        of_price =
            rest_for(distance(s->price, u->price), away, FROM_PRICE, u->prices, w->price, memory);
        learn_price(u, s->price, away, memory);
    }
    if (s->has_size) {
        const __int128 size = larger(u->size, 1);

        of_size = rest_for(s->size, size, FROM_SIZE, u->sizes, w->size, memory);
        learn(&u->size, &u->sizes, s->size, size, memory);
    }
    if (s->is_broken)
        of_book = rest((int)((RISK_BROKEN_ONE - u->broken) >> 6), u->sides, w->book, memory);
    if (s->has_sides)
        learn_sides(u, s->is_broken, memory);
    left = of_price * of_size * of_spread * of_book;
    return RISK_SCORE_MAX - (unsigned)((left + 999999) / 1000000);
}
