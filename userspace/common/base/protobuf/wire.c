/*
 * wire.c - reads the varints of more than one byte.
 */
#include "base/protobuf/wire.h"

struct wire_number wire_varint_long(struct wire w)
{
    size_t n = wire_left(&w) < 10 ? wire_left(&w) : 10;
    uint64_t value = 0;

    assert(w.at <= w.end);
#pragma GCC unroll 10
    for (size_t i = 0; i < 10; i++) {
        /* The tenth byte has room for one bit. */
        if (i == n || (i == 9 && w.at[i] > 1))
            break;
        value |= (uint64_t)(w.at[i] & 0x7f) << (7 * i);
        if (w.at[i] < 0x80)
            return (struct wire_number){ value, w.at + i + 1 };
    }
    return (struct wire_number){ 0, NULL };
}
