/*
 * pack.h - writes varints, and those of up to 128 bits: seven bits a byte, the lowest first, as
 * protobuf has them. base/protobuf/wire.h reads them.
 */
#ifndef SLUICE_STORE_INDEX_FORMAT_PACK_H
#define SLUICE_STORE_INDEX_FORMAT_PACK_H

#include "base/protobuf/wire.h"

/* As wire_put_varint(), for 128 bits. */
static inline uint8_t *pack_put_wide(uint8_t *p, unsigned __int128 v)
{
    while (v >= 0x80) {
        *p++ = (uint8_t)((uint8_t)v | 0x80);
        v >>= 7;
    }
    *p++ = (uint8_t)v;
    return p;
}

/* False if the bytes end before the number does, or if it has more bits than fit. */
static inline bool pack_take_wide(struct wire *w, unsigned __int128 *ret)
{
    unsigned __int128 v = 0;

    for (unsigned shift = 0; w->at < w->end && shift < 128; shift += 7) {
        uint8_t byte = *w->at++;

        v |= (unsigned __int128)(byte & 0x7f) << shift;
        if (byte < 0x80) {
            *ret = v;
            return shift < 126 || byte <= 3;
        }
    }
    return false;
}

/* Maps signed numbers near 0 to small ones, and back. */
static inline unsigned __int128 pack_sign_wide(__int128 v)
{
    return (unsigned __int128)v << 1 ^ (v < 0 ? ~(unsigned __int128)0 : 0);
}
static inline __int128 pack_unsign_wide(unsigned __int128 v)
{
    return (__int128)(v >> 1 ^ -(v & 1));
}

#endif
