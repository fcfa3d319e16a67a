/*
 * fuzz_capture.c - any bytes as a packet capture or an ITCH day file, and so as datagrams for the
 * sequencer and messages for the decoders. Each event is protobuf within its bounds, and each fault
 * has a sentence.
 */
#undef NDEBUG
#include <assert.h>
#include <pb_decode.h>

#include "base/protobuf/wire.h"
#include "import/multicast/capture.h"
#include "proto/event.pb.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static ssize_t source_read(void *arg, void *to, size_t bytes)
{
    struct wire *w = arg;

    bytes = bytes < wire_left(w) ? bytes : wire_left(w);
    memcpy(to, w->at, bytes);
    w->at += bytes;
    return (ssize_t)bytes;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static sluice_v1_Event decoded;
    const enum capture_kind kind = capture_kind_of(data, bytes);
    struct wire w = wire_init(data, bytes);
    uint8_t event[DECODER_EVENT_BYTES_MAX];
    char error[1024] = "", source[sizeof decoded.source] = "";
    struct capture *c;
    int n;

    if (kind == CAPTURE_NONE)
        return 0;
    memset(source, 's', sizeof source - 1);
    c = capture_open(&(struct input){ .read = source_read, .arg = &w }, kind, source,
                     kind == CAPTURE_DAY ? 20000 : 0, error, sizeof error);
    assert(c != NULL);
    while ((n = capture_next(c, event)) > 0) {
        pb_istream_t in = pb_istream_from_buffer(event, (size_t)n);
        const bool is_read = pb_decode(&in, sluice_v1_Event_fields, &decoded);

        assert(is_read && decoded.id.size > 0 && decoded.symbol[0] != '\0');
    }
    assert((n < 0) == (error[0] != '\0'));
    capture_close(c);
    return 0;
}
