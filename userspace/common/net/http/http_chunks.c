/*
 * http_chunks.c - see http_chunks.h.
 *
 *     chunk     = 1*8HEXDIG [ BWS ";" extension ] CRLF data CRLF
 *     last      = 1*8"0" [ extension ] CRLF *( trailer CRLF ) CRLF
 */
#include "net/http/http_chunks.h"

#include <assert.h>
#include <stdbool.h>

#include "base/hex.h"

enum state {
    SIZE,         /* digits */
    EXTENSION,    /* up to the end of the line */
    SIZE_LF,      /* behind a chunk's size and CR */
    DATA,         /* `left` bytes */
    DATA_CR,      /* behind the data */
    DATA_LF,      /* the same */
    TRAILER,      /* at the start of a line behind the last chunk */
    TRAILER_LINE, /* inside of one */
    TRAILER_LF,   /* behind its CR */
    END_LF,       /* behind the CR of the empty line */
    END,
};

#define DIGITS_MAX 8u

static bool is_text(uint8_t c) { return c == '\t' || (c >= ' ' && c != 0x7f); }

static bool is_overhead(struct http_chunks *c, uint8_t byte)
{
    return is_text(byte) && c->overhead++ < CHUNKS_OVERHEAD_BYTES_MAX;
}

static int size_step(struct http_chunks *c, uint8_t byte)
{
    int digit = hex_digit((char)byte);

    if (digit >= 0) {
        c->left = c->left << 4 | (uint32_t)digit;
        return c->digits++ < DIGITS_MAX ? SIZE : -1;
    }
    if (c->digits == 0)
        return -1;
    if (byte == '\r')
        return SIZE_LF;
    return (byte == ';' || byte == ' ' || byte == '\t') && is_overhead(c, byte) ? EXTENSION : -1;
}

/* Takes one byte outside of the data. Returns the next state; -1: the byte is wrong. */
static int step(struct http_chunks *c, uint8_t byte)
{
    switch ((enum state)c->state) {
    case SIZE:
        return size_step(c, byte);
    case EXTENSION:
        return byte == '\r' ? SIZE_LF : is_overhead(c, byte) ? EXTENSION : -1;
    case SIZE_LF:
        c->digits = 0;
        return byte != '\n' ? -1 : c->left > 0 ? DATA : TRAILER;
    case DATA_CR:
        return byte == '\r' ? DATA_LF : -1;
    case DATA_LF:
        return byte == '\n' ? SIZE : -1;
    case TRAILER:
        return byte == '\r' ? END_LF : is_overhead(c, byte) ? TRAILER_LINE : -1;
    case TRAILER_LINE:
        return byte == '\r' ? TRAILER_LF : is_overhead(c, byte) ? TRAILER_LINE : -1;
    case TRAILER_LF:
        return byte == '\n' ? TRAILER : -1;
    case END_LF:
        return byte == '\n' ? END : -1;
    case DATA:
    case END:
        break;
    }
    assert(!"a state with a byte of its own");
    return -1;
}

enum chunks_read http_chunks_read(struct http_chunks *c, const uint8_t **data, size_t *bytes,
                                  const uint8_t **ret, size_t *ret_bytes)
{
    while (*bytes > 0 && c->state != END) {
        int next;

        if (c->state == DATA) {
            *ret = *data;
            *ret_bytes = *bytes < c->left ? *bytes : c->left;
            *data += *ret_bytes;
            *bytes -= *ret_bytes;
            c->left -= (uint32_t)*ret_bytes;
            c->state = c->left > 0 ? DATA : DATA_CR;
            return CHUNKS_DATA;
        }
        next = step(c, **data);
        if (next < 0)
            return CHUNKS_WRONG;
        c->state = (uint8_t)next;
        (*data)++;
        (*bytes)--;
    }
    return c->state == END ? CHUNKS_DONE : CHUNKS_MORE;
}
