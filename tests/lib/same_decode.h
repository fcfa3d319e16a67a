/*
 * same_decode.h - compares quick_decode_event() with pb_decode(), for a unit test and a fuzzer.
 */
#ifndef SLUICE_TESTS_SAME_DECODE_H
#define SLUICE_TESTS_SAME_DECODE_H

#include <assert.h>
#include <pb_decode.h>
#include <pb_encode.h>
#include <string.h>

#include "cli/print/quick_decode.h"

/* Returns whether the quick decoder takes these bytes. If it does, this asserts that pb_decode()
 * takes them too, and that both results have the same encoding. */
static inline bool same_decode(const uint8_t *data, size_t bytes)
{
    static uint8_t quick_bytes[1u << 17], nanopb_bytes[sizeof quick_bytes];
    static sluice_v1_Event quick, nanopb;
    pb_ostream_t quick_out = pb_ostream_from_buffer(quick_bytes, sizeof quick_bytes);
    pb_ostream_t nanopb_out = pb_ostream_from_buffer(nanopb_bytes, sizeof nanopb_bytes);
    pb_istream_t in = pb_istream_from_buffer(data, bytes);

    memset(&quick, 1, sizeof quick); /* shows a field that is not cleared */
    if (!quick_decode_event(&quick, data, bytes))
        return false;
    const bool ok = pb_decode(&in, sluice_v1_Event_fields, &nanopb) &&
                    pb_encode(&nanopb_out, sluice_v1_Event_fields, &nanopb) &&
                    pb_encode(&quick_out, sluice_v1_Event_fields, &quick);

    assert(ok && quick_out.bytes_written == nanopb_out.bytes_written);
    assert(memcmp(quick_bytes, nanopb_bytes, quick_out.bytes_written) == 0);
    return true;
}

#endif
