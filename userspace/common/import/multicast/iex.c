/*
 * iex.c - reads the messages of IEX's TOPS and DEEP. Each begins with its type, flags, time and
 * symbol, and IEX may add fields at its end.
 */
#include "import/multicast/decoder.h"

/* A letter for each flag that is set, from the highest bit down. */
static void flags_spell(char *to, uint8_t flags, const char *letters)
{
    for (unsigned i = 0; letters[i] != '\0'; i++) {
        if ((flags & 0x80 >> i) != 0 && letters[i] != ' ')
            *to++ = letters[i];
    }
}

static struct decoder_book *book_find(struct decoder *d, const uint8_t *symbol)
{
    struct slot *s = d->symbols.used < DECODER_BOOKS_MAX
                         ? slots_get(&d->symbols, decoder_little(symbol, 8))
                         : NULL;

    if (s != NULL && s->count == 0)
        s->count = (uint32_t)d->symbols.used;
    return s != NULL && decoder_name(d, &d->book[s->count - 1], symbol) ? &d->book[s->count - 1]
                                                                        : NULL;
}

/* Notes the symbol of a trading status. Each symbol gets one before regular hours begin. */
static void status_take(struct decoder *d, const uint8_t *m)
{
    if (d->directory == DIRECTORY_UNHEARD)
        d->directory = DIRECTORY_BEGUN;
    (void)decoder_symbol_note(d, m + 10);
}

bool iex_decode(struct decoder *d, const uint8_t *m, size_t bytes)
{
    static const uint8_t bytes_min[256] = {
        ['S'] = 10, ['Q'] = 42, ['T'] = 38, ['B'] = 38, ['8'] = 30, ['5'] = 30
    };
    struct decoder_book *b;

    d->number++;
    if (bytes == 0 || bytes_min[*m] == 0) {
        if (bytes >= 18 && *m == 'H')
            status_take(d, m);
        return true;
    }
    if (bytes < bytes_min[*m] || (int64_t)decoder_little(m + 2, 8) <= 0)
        return decoder_refuse(d);
    d->time_ns = decoder_little(m + 2, 8);
    if (*m == 'S') {
        if (m[1] == 'R')
            decoder_directory_end(d);
        return m[1] != 'C' || decoder_end_books(d);
    }
    b = book_find(d, m + 10);
    if (b == NULL || m[29] >= 0x80 || (*m == 'Q' && m[37] >= 0x80)) /* a negative price */
        return decoder_refuse(d);
    if (!b->is_wanted)
        return true;
    const struct decoder_level l = { decoder_little(m + 22, 8), decoder_little(m + 18, 4), 0 };
    struct decoder_trade t = { .price = l.price, .size = l.size, .is_cancel = *m == 'B' };

    if (*m == '8' || *m == '5') {
        decoder_keep(d, b);
        return decoder_change(d, b, *m == '5', &l, 1);
    }
    flags_spell(t.conditions, m[1], *m == 'Q' ? "HT" : "FTI X");
    if (*m == 'Q') {
        const struct decoder_level ask = { decoder_little(m + 30, 8), decoder_little(m + 38, 4),
                                           0 };

        decoder_quote(d, b, l, ask, t.conditions);
    } else {
        t.id = decoder_little(m + 30, 8);
        decoder_trade(d, b, &t);
    }
    return true;
}
