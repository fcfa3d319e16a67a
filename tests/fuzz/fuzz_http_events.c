/*
 * fuzz_http_events.c - a body of POST /ingest: it is events, or an error with a status. The answers
 * for both are JSON, and fit into their room.
 *
 * The first byte selects how the body is to be read. The second one selects its ids, whether it is
 * a shipper's, and what becomes of its events.
 */
#include <assert.h>
#include <jansson.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/utf8.h"
#include "ingest/core/core.h"
#include "ingest/protocol/http_reply.h"
#include "net/frame.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

#define BODY_BYTES_MAX   65536u
#define EVENTS_BYTES_MAX 65536u
#define EVENTS_MAX       BATCH_EVENTS_MAX

static char reply[1 << 20];
static const struct http_reply_head head = { true, "Vary: Origin\r\n", true };

static void reply_check(const char *from, size_t bytes)
{
    const char *body = memmem(from, bytes, "\r\n\r\n", 4);
    json_error_t error;
    json_t *root;

    assert(body != NULL);
    root = json_loadb(body + 4, bytes - (size_t)(body + 4 - from),
                      JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);
    if (root == NULL)
        fprintf(stderr, "%s: %.*s\n", error.text, (int)bytes, from);
    assert(root != NULL);
    json_decref(root);
}

/* The stages accept no other event, so only such a source gets into an answer. */
static bool has_valid_source(struct slice event)
{
    const struct slice source = http_event_names(event).source;

    return source.bytes > 0 && source.bytes <= 64 && utf8_valid(source.data, source.bytes);
}

/* Writes the answer for a receipt in which some events were refused, found again, or given ids. */
static void receipt_check(const struct http_events *e, const struct slice *slices, bool is_shipper,
                          uint8_t seed)
{
    static uint8_t ids[EVENTS_MAX * 65], frame[1 << 17];
    static struct receipt_exception exception[EVENTS_MAX];
    static struct receipt_assigned assigned[EVENTS_MAX];
    static struct http_notes notes;
    const uint32_t n = e->n, room = http_reply_prepare(e, slices, ids, &notes);
    const struct http_ids list = { .at = ids, .n = n, .is_shipper = is_shipper, .notes = &notes };
    struct receipt r = { .epoch = INT64_MAX,
                         .index = INT64_MAX,
                         .durability = seed % 4,
                         .exception = exception,
                         .assigned_id = assigned };
    uint32_t random = seed;
    const char *from;
    size_t written;
    ssize_t bytes;

    for (uint32_t i = 0; i < n; i++) {
        const struct slice id = http_event_names(slices[i]).id;

        random = random * 1103515245 + 12345;
        if (!has_valid_source(slices[i]) || (seed > 0 && random >> 16 & 1)) {
            unsigned reason = random >> 17 & 1 ? sluice_v1_Reason_DUPLICATE
                                               : 1 + (random >> 18) % sluice_v1_Reason_PAUSED;

            r.duplicates += reason == sluice_v1_Reason_DUPLICATE;
            r.refused += reason != sluice_v1_Reason_DUPLICATE;
            exception[r.exceptions++] =
                (struct receipt_exception){ INT64_MAX, UINT32_MAX, i, .reason = reason };
        } else {
            r.accepted++;
            if (id.bytes == 0)
                assigned[r.assigned++] =
                    (struct receipt_assigned){ i, 16, (const uint8_t *)"0123456789abcdef" };
        }
    }
    bytes = frame_put_receipt(frame, sizeof frame, &r);
    assert(bytes > 0);
    written = http_reply_receipt(reply, room, &list, frame, (size_t)bytes, &head, &from);
    reply_check(from, written);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static struct http_reader *reader;
    static struct slice slices[EVENTS_MAX];
    static struct http_events e;
    const char *from;
    uint32_t sum = 0;

    if (reader == NULL && http_reader_open(&reader, BODY_BYTES_MAX, EVENTS_BYTES_MAX) < 0)
        abort();
    if (bytes < 2 || bytes > BODY_BYTES_MAX)
        return 0;
    const struct http_form form = {
        .media = data[0] % 4 % MEDIA_UNKNOWN,
        .coding = data[0] / 4 % 4 % CODING_UNKNOWN,
        .text_ids = data[0] & 0x10,
        .numbers = data[0] / 0x20 % 3,
        .time_unit = data[0] & 0x80 ? FORM_TIME_MS : FORM_TIME_NS,
        .is_shipper = data[1] & 0x40,
        .generation = data[1] & 0x20 ? 12 : 0,
    };
    const struct http_text key = { "key", data[1] & 0x80 ? 3 : 0 };

    http_events_read(reader, &form, data + 2, bytes - 2, key, NULL, NULL, slices, EVENTS_MAX, &e);
    if (e.status != 0) {
        assert(e.status >= 400 && e.error[0] != '\0');
        sum = (uint32_t)http_reply_error(reply, HTTP_ERROR_BYTES_MAX, &e, &head, &from);
        reply_check(from, sum);
        return 0;
    }
    assert((e.n > 0 || form.is_shipper) && e.n <= EVENTS_MAX);
    for (uint32_t i = 0; i < e.n; i++)
        sum += slices[i].bytes;
    assert(sum == e.bytes);
    receipt_check(&e, slices, form.is_shipper, data[1]);
    return 0;
}
