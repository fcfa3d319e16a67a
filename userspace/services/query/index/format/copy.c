/*
 * copy.c - makes copies of events, and stores them as differences to earlier ones.
 */
#include "query/index/format/copy.h"

#include <assert.h>
#include <string.h>
#ifdef __SSE4_1__
#include <smmintrin.h>
#endif

#include "base/protobuf/short_text.h"
#include "query/index/format/pack.h"

/* The bits of an entry's head. The number of the base stands above them. */
enum { COPY_THERE = 1, COPY_NEW_LAYOUT = 2, COPY_NEW_SCORE = 4, COPY_NEW_WORDS = 8 };
#define BASE_SHIFT 4u
static_assert(COPY_LAYOUTS << BASE_SHIFT == 0x80, "the head of a copy is one byte");
static_assert(COPY_BYTES_MAX / 8 <= 64, "a number has a bit for each word");

/* --- a UUID as text: 8-4-4-4-12 digits, in small letters ---------------------------------------
 *
 * Eight digits at a time, each in a byte of a word.
 */

#define EACH(byte) (0x0101010101010101ull * (byte))

/* Makes digits of the values in the bytes of v. */
static uint64_t digits_of(uint64_t v)
{
    uint64_t letters = (v + EACH(6)) >> 4 & EACH(1);

    return v + EACH('0') + letters * ('a' - '0' - 10);
}

#ifdef __SSE4_1__
static int four_at(const uint8_t *text)
{
    int four;

    memcpy(&four, text, sizeof four);
    return four;
}

/* Takes four digits from each of a, b, c and d. Returns false if one of them is no digit. */
static inline bool sixteen_pack(uint8_t ret[8], const uint8_t *a, const uint8_t *b,
                                const uint8_t *c, const uint8_t *d)
{
    const __m128i text = _mm_setr_epi32(four_at(a), four_at(b), four_at(c), four_at(d));
    const __m128i letters = _mm_cmpgt_epi8(text, _mm_set1_epi8('9'));
    const __m128i v = _mm_add_epi8(text & _mm_set1_epi8(15), letters & _mm_set1_epi8(9));
    const __m128i again = _mm_shuffle_epi8(_mm_loadu_si128((const void *)"0123456789abcdef"), v);
    const __m128i pairs = _mm_maddubs_epi16(v, _mm_set1_epi16(1 << 8 | 16));
    const int64_t packed = _mm_cvtsi128_si64(_mm_packus_epi16(pairs, pairs));

    memcpy(ret, &packed, sizeof packed);
    return _mm_movemask_epi8(_mm_cmpeq_epi8(again, text)) == 0xffff;
}
#else
/* Returns false if these are not eight digits. */
static bool digits_pack(uint8_t ret[4], const uint8_t *a, const uint8_t *b)
{
    uint64_t text, v;
    uint32_t packed;

    memcpy(&text, a, 4);
    memcpy((uint8_t *)&text + 4, b, 4);
    v = (text & EACH(15)) + (text >> 6 & EACH(1)) * 9;
    if (digits_of(v & EACH(15)) != text)
        return false;
    v = (v << 4 | v >> 8) & 0x00ff00ff00ff00ff;
    v = (v | v >> 8) & 0x0000ffff0000ffff;
    packed = (uint32_t)(v | v >> 16);
    memcpy(ret, &packed, 4);
    return true;
}

static bool sixteen_pack(uint8_t ret[8], const uint8_t *a, const uint8_t *b, const uint8_t *c,
                         const uint8_t *d)
{
    return digits_pack(ret, a, b) && digits_pack(ret + 4, c, d);
}
#endif

static void digits_unpack(uint8_t *a, uint8_t *b, const uint8_t *from)
{
    uint32_t packed;
    uint64_t v;

    memcpy(&packed, from, 4);
    v = (packed | (uint64_t)packed << 16) & 0x0000ffff0000ffff;
    v = (v | v << 8) & 0x00ff00ff00ff00ff;
    v = digits_of((v >> 4 | v << 8) & EACH(15));
    memcpy(a, &v, 4);
    memcpy(b, (uint8_t *)&v + 4, 4);
}

static bool uuid_pack(uint8_t ret[UUID_BYTES], const uint8_t *t)
{
    return t[8] == '-' && t[13] == '-' && t[18] == '-' && t[23] == '-' &&
           sixteen_pack(ret, t, t + 4, t + 9, t + 14) &&
           sixteen_pack(ret + 8, t + 19, t + 24, t + 28, t + 32);
}

static void uuid_unpack(uint8_t t[UUID_TEXT_BYTES], const uint8_t *uuid)
{
    digits_unpack(t, t + 4, uuid);
    digits_unpack(t + 9, t + 14, uuid + 4);
    digits_unpack(t + 19, t + 24, uuid + 8);
    digits_unpack(t + 28, t + 32, uuid + 12);
    t[8] = t[13] = t[18] = t[23] = '-';
}

/* For a length that it knows to be short, GCC would put a slow `rep movs` in place of the call. */
static void move(void *to, const void *from, size_t bytes)
{
    __asm__("" : "+r"(bytes));
    memcpy(to, from, bytes);
}

void copy_make(struct copy *ret, const uint8_t *event, uint32_t bytes, const uint8_t *id,
               uint32_t id_bytes, const uint8_t *time)
{
    size_t uuid_at = id_bytes == UUID_TEXT_BYTES ? (size_t)(id - event) : 0,
           time_at = time != NULL && time - event <= UINT8_MAX ? (size_t)(time - event) : 0,
           zeros_at = time_at;
    uint8_t *to = (uint8_t *)ret->word;

    assert(bytes > 0 && bytes <= COPY_BYTES_MAX);
    if (uuid_at == 0 || uuid_at > UINT8_MAX || !uuid_pack(to, id)) {
        uuid_at = 0;
        ret->word[(bytes - 1) / 8] = 0;
        move(to, event, bytes);
    } else {
        bytes -= UUID_TEXT_BYTES - UUID_BYTES;
        ret->word[(bytes - 1) / 8] = 0;
        short_copy(to + UUID_BYTES, event, uuid_at);
        short_copy(to + UUID_BYTES + uuid_at, id + UUID_TEXT_BYTES, bytes - UUID_BYTES - uuid_at);
        zeros_at = time_at + UUID_BYTES - (time_at > uuid_at ? UUID_TEXT_BYTES : 0);
    }
    if (time_at != 0)
        memset(to + zeros_at, 0, sizeof(uint64_t));
    ret->layout.bytes = (uint16_t)bytes;
    ret->layout.uuid_at = (uint8_t)uuid_at;
    ret->layout.time_at = (uint8_t)time_at;
}

static uint32_t event_bytes(const struct copy_layout *l)
{
    return l->bytes + (l->uuid_at != 0 ? UUID_TEXT_BYTES - UUID_BYTES : 0);
}

uint32_t copy_event(const struct copy *c, uint64_t time_ns, uint8_t *to)
{
    const uint8_t *from = (const uint8_t *)c->word;
    const uint32_t at = c->layout.uuid_at;

    if (at == 0) {
        move(to, from, c->layout.bytes);
    } else {
        move(to, from + UUID_BYTES, at);
        uuid_unpack(to + at, from);
        move(to + at + UUID_TEXT_BYTES, from + UUID_BYTES + at, c->layout.bytes - UUID_BYTES - at);
    }
    if (c->layout.time_at != 0)
        memcpy(to + c->layout.time_at, &time_ns, sizeof time_ns);
    return event_bytes(&c->layout);
}

/* --- differences ------------------------------------------------------------------------------ */

static const struct copy none;

static const struct copy *or_none(const struct copy *c) { return c != NULL ? c : &none; }
static uint32_t words_of(const struct copy *c) { return (c->layout.bytes + 7u) / 8; }
static uint32_t uuid_words(const struct copy *c)
{
    return c->layout.uuid_at != 0 ? UUID_BYTES / 8 : 0;
}

/* Returns the head for the base that is most like c: of its layout, or else of its kind. */
static unsigned choose_base(const struct copy *c, const struct copy_history *h)
{
    unsigned best = (h->layouts - 1) % COPY_LAYOUTS;

    for (unsigned i = 0; i < COPY_LAYOUTS && h->of_layout[i] != NULL; i++) {
        const struct copy *other = h->of_layout[i];

        if (memcmp(&other->layout, &c->layout, sizeof c->layout) == 0 &&
            other->session_flags == c->session_flags)
            return i << BASE_SHIFT;
        if (other->layout.kind == c->layout.kind)
            best = i;
    }
    return best << BASE_SHIFT | COPY_NEW_LAYOUT;
}

static void remember(struct copy_history *h, const struct copy *c, unsigned head, uint64_t words)
{
    const unsigned i = head & COPY_NEW_LAYOUT ? h->layouts++ % COPY_LAYOUTS : head >> BASE_SHIFT;

    h->last = h->of_layout[i] = c;
    h->words[i] = words;
}

#ifdef __SSE4_1__
/* For each mask, the numbers of its bits, a byte each. The other bytes make a shuffle write 0. */
#define PICK(m, i, rest)   ((rest) << 8 * ((m) >> (i)&1) | (i) * ((m) >> (i)&1))
#define PICK_4(m, i, rest) PICK(m, i, PICK(m, (i) + 1, PICK(m, (i) + 2, PICK(m, (i) + 3, rest))))
#define PICKS_1(m)         PICK_4(m, 0, PICK_4(m, 4, EACH(0x80)))
#define PICKS_4(m)         PICKS_1(m), PICKS_1((m) + 1), PICKS_1((m) + 2), PICKS_1((m) + 3)
#define PICKS_16(m)        PICKS_4(m), PICKS_4((m) + 4), PICKS_4((m) + 8), PICKS_4((m) + 12)
#define PICKS_64(m)        PICKS_16(m), PICKS_16((m) + 16), PICKS_16((m) + 32), PICKS_16((m) + 48)
static const uint64_t picks[256] = { PICKS_64(0), PICKS_64(64), PICKS_64(128), PICKS_64(192) };
#endif

/* Writes the bytes in which `word` differs from `base`, after their mask. It may fill the rest of
 * 9 bytes with zeros. */
static uint8_t *pack_word(uint8_t *to, uint64_t word, uint64_t base)
{
#ifdef __SSE4_1__
    const __m128i bytes = _mm_cvtsi64_si128((int64_t)word);
    const unsigned mask = 0xffffu ^ (unsigned)_mm_movemask_epi8(
                                        _mm_cmpeq_epi8(bytes, _mm_cvtsi64_si128((int64_t)base)));
    const int64_t picked =
        _mm_cvtsi128_si64(_mm_shuffle_epi8(bytes, _mm_cvtsi64_si128((int64_t)picks[mask])));

    *to = (uint8_t)mask;
    memcpy(to + 1, &picked, sizeof picked);
    return to + 1 + __builtin_popcount(mask);
#else
    const uint64_t differs = word ^ base;
    uint64_t high = (((differs & EACH(0x7f)) + EACH(0x7f)) | differs) & EACH(0x80);

    *to++ = (uint8_t)((high * 0x0002040810204081ull) >> 56);
    for (; high != 0; high &= high - 1)
        *to++ = (uint8_t)(word >> (__builtin_ctzll(high) - 7));
    return to;
#endif
}

/* Returns n words of the base. If it has fewer, they are in `room`, with zeros after them. */
static const uint64_t *words_of_base(const struct copy *base, uint32_t n, uint64_t *room)
{
    if (words_of(base) >= n)
        return base->word;
    for (uint32_t i = 0; i < n; i++)
        room[i] = i < words_of(base) ? base->word[i] : 0;
    return room;
}

static uint64_t words_that_differ(const struct copy *c, const uint64_t *base)
{
    const size_t n = words_of(c);
    size_t i = uuid_words(c);
    uint64_t words = 0;

#ifdef __SSE4_1__
    for (; i + 4 <= n; i += 4) {
        const __m128i *a = (const void *)&c->word[i], *b = (const void *)&base[i];
        const __m128 low =
            _mm_castsi128_ps(_mm_cmpeq_epi64(_mm_loadu_si128(a), _mm_loadu_si128(b)));
        const __m128 high =
            _mm_castsi128_ps(_mm_cmpeq_epi64(_mm_loadu_si128(a + 1), _mm_loadu_si128(b + 1)));

        words =
            words << 4 |
            (15u ^ (unsigned)_mm_movemask_ps(_mm_shuffle_ps(high, low, _MM_SHUFFLE(0, 2, 0, 2))));
    }
#endif
    for (; i < n; i++)
        words = words << 1 | (c->word[i] != base[i]);
    return words;
}

uint8_t *copy_pack(uint8_t *restrict to, const struct copy *c, uint32_t kind,
                   struct copy_history *h)
{
    const struct copy *last = or_none(h->last);
    uint64_t words, room[COPY_BYTES_MAX / 8];
    const uint64_t *base;
    unsigned head, n;

    if (c == NULL)
        return wire_put_varint(to, (uint64_t)kind << 1);
    assert(c->layout.kind == kind && c->layout.bytes <= COPY_BYTES_MAX);
    head = COPY_THERE | choose_base(c, h) | (c->score != last->score ? COPY_NEW_SCORE : 0);
    n = words_of(c);
    base = words_of_base(or_none(h->of_layout[head >> BASE_SHIFT]), n, room);
    words = words_that_differ(c, base);
    head |= words != h->words[head >> BASE_SHIFT] ? COPY_NEW_WORDS : 0;
    *to++ = (uint8_t)head;
    if (head & COPY_NEW_LAYOUT) {
        to = wire_put_varint(wire_put_varint(to, kind), c->layout.bytes);
        *to++ = c->layout.uuid_at;
        *to++ = c->layout.time_at;
        *to++ = c->session_flags;
    }
    if (head & COPY_NEW_SCORE)
        *to++ = c->score;
    if (head & COPY_NEW_WORDS)
        to = wire_put_varint(to, words);
    to = wire_put_varint(to, pack_sign((int64_t)c->receive_delta_ns - last->receive_delta_ns));
    if (c->layout.uuid_at != 0)
        to = mempcpy(to, c->word, UUID_BYTES);
    for (uint64_t left = words; left != 0; left &= left - 1) {
        const uint32_t i = n - 1 - (uint32_t)__builtin_ctzll(left);

        to = pack_word(to, c->word[i], base[i]);
    }
    remember(h, c, head, words);
    return to;
}

static bool take(struct wire *w, void *ret, size_t bytes)
{
    if (wire_left(w) < bytes)
        return false;
    memcpy(ret, w->at, bytes);
    w->at += bytes;
    return true;
}

static bool unpack_layout(struct wire *w, struct copy *ret)
{
    struct copy_layout *l = &ret->layout;
    uint64_t kind, bytes;

    if (!wire_varint(w, &kind) || kind > UINT32_MAX || !wire_varint(w, &bytes) ||
        bytes > COPY_BYTES_MAX || !take(w, &l->uuid_at, 1) || !take(w, &l->time_at, 1) ||
        !take(w, &ret->session_flags, 1))
        return false;
    l->kind = (uint32_t)kind;
    l->bytes = (uint16_t)bytes;
    return (l->uuid_at == 0 || l->uuid_at + UUID_BYTES <= bytes) &&
           (l->time_at == 0 || l->time_at + sizeof(uint64_t) <= event_bytes(l));
}

static bool unpack_words(struct wire *w, struct copy *ret, const struct copy *base, uint64_t mask)
{
    const uint32_t words = words_of(ret), known = words_of(base), first = uuid_words(ret);

    move(ret->word, base->word, (known < words ? known : words) * sizeof(uint64_t));
    for (uint32_t i = known; i < words; i++)
        ret->word[i] = 0;
    if (first != 0 && !take(w, ret->word, UUID_BYTES))
        return false;
    for (; mask != 0; mask &= mask - 1) {
        const uint32_t back = (uint32_t)__builtin_ctzll(mask);
        uint8_t differs, *word;

        if (back >= words - first || !take(w, &differs, 1))
            return false;
        word = (uint8_t *)&ret->word[words - 1 - back];
        for (unsigned left = differs; left != 0; left &= left - 1)
            if (!take(w, word + __builtin_ctz(left), 1))
                return false;
    }
    return true;
}

bool copy_unpack(struct wire *w, struct copy *ret, struct copy_history *h)
{
    const struct copy *last = or_none(h->last), *base;
    uint64_t head, delta, words;

    if (!wire_varint(w, &head))
        return false;
    if (!(head & COPY_THERE)) {
        ret->layout = (struct copy_layout){ .kind = (uint32_t)(head >> 1) };
        return head >> 1 <= UINT32_MAX;
    }
    if (head >> BASE_SHIFT >= COPY_LAYOUTS)
        return false;
    base = or_none(h->of_layout[head >> BASE_SHIFT]);
    ret->layout = base->layout;
    ret->session_flags = base->session_flags;
    ret->score = last->score;
    words = h->words[head >> BASE_SHIFT];
    if (((head & COPY_NEW_LAYOUT) && !unpack_layout(w, ret)) || ret->layout.bytes == 0 ||
        ((head & COPY_NEW_SCORE) && !take(w, &ret->score, 1)) ||
        ((head & COPY_NEW_WORDS) && !wire_varint(w, &words)) || !wire_varint(w, &delta) ||
        !unpack_words(w, ret, base, words))
        return false;
    ret->receive_delta_ns = last->receive_delta_ns + (uint32_t)wire_unzigzag(delta);
    remember(h, ret, (unsigned)head, words);
    return true;
}

/* Such a copy has its length, and unless that is 0, a varint, three bytes and tokens. A token's
 * halves count the bytes that are left out and those that follow; after 15, a varint adds more. */
bool copy_skip_old(struct wire *w)
{
    uint64_t bytes, delta;
    uint8_t skipped[COPY_BYTES_MAX];

    if (!wire_varint(w, &bytes) || bytes > COPY_BYTES_MAX ||
        (bytes > 0 && (!wire_varint(w, &delta) || !take(w, skipped, 3))))
        return false;
    while (bytes > 0) {
        uint64_t same = 0, other = 0;
        uint8_t token;

        if (!take(w, &token, 1) || (token >> 4 == 15 && !wire_varint(w, &same)) ||
            ((token & 15) == 15 && !wire_varint(w, &other)) || same > bytes || other > bytes)
            return false;
        same += token >> 4;
        other += token & 15;
        if (same + other > bytes || !take(w, skipped, other))
            return false;
        bytes -= same + other;
    }
    return true;
}
