/*
 * history.c - writes the steps of an execution as they come, and reads them from the log's form.
 *
 * Every execution keeps a history, because nobody knows yet whether it will fail. So a step is
 * written by hand, and data that is the same as the last is only marked.
 *
 * A history usually takes about 1 KiB, and is `steps` in JSON. After 14 KiB, steps are only
 * counted.
 */
#include "deliver/flow/history.h"

#include <errno.h>
#include <pb_decode.h>
#include <stdlib.h>
#include <string.h>
#include <zstd.h>

#include "base/clock.h"
#include "base/protobuf/wire.h"

#define TAG(field)  sluice_v1_RuleFlowStep_##field##_tag
#define SIZE(field) (sizeof((sluice_v1_RuleFlowStep *)0)->field - 1)
#define KIND(name)  ((int)sluice_v1_RuleFlowStep_Kind_##name == 1 + ASL_STEP_##name)

#define DETAILED_BYTES (10u << 10) /* a longer history takes no more data or causes */
#define BYTES_MAX      (14u << 10)
#define GROWTH_BYTES   1024u /* thousands of executions may wait, so the room does not double */

static_assert(KIND(ENTERED) && KIND(CALLED) && KIND(FAILED) && KIND(WAITING) && KIND(EXITED) &&
                  KIND(CANCELED),
              "rule.proto");
static_assert(ZSTD_COMPRESSBOUND(BYTES_MAX) <= sizeof((sluice_v1_RuleHistory *)0)->steps.bytes,
              "every history fits");
static_assert(TAG(data) < 16, "the last field's tag has one byte");
static_assert(sluice_v1_RuleFlowStep_size < 1 << 14, "a length has two bytes");

/* Readers repair a character that was cut. */
static uint8_t *put_text(uint8_t *to, uint32_t tag, const char *text, size_t bytes, size_t max)
{
    bytes = bytes < max ? bytes : max;
    return bytes > 0 ? mempcpy(wire_put_varint(wire_put_varint(to, tag << 3 | WIRE_LENGTH), bytes),
                               text, bytes)
                     : to;
}

static bool make_room(struct history *h, size_t bytes)
{
    const size_t room = h->bytes + bytes + GROWTH_BYTES;
    uint8_t *more;

    if (h->bytes + bytes <= h->room)
        return true;
    more = realloc(h->data, room);
    if (more == NULL)
        return false;
    h->data = more;
    h->room = (uint32_t)room;
    return true;
}

void history_add(struct history *h, const struct asl_step *s, uint64_t begun_ns)
{
    const size_t kept = s->data.bytes < SIZE(data) ? s->data.bytes : SIZE(data);
    const bool is_detailed = h->bytes < DETAILED_BYTES;
    const bool repeats =
        kept > 0 && kept == h->last_bytes && memcmp(h->data + h->last_at, s->data.at, kept) == 0;
    uint8_t step[2 + sluice_v1_RuleFlowStep_size], *to = step + 2;
    size_t bytes;

    to = wire_put_number(to, TAG(kind), 1u + s->kind);
    to = put_text(to, TAG(state), s->state, strlen(s->state), SIZE(state));
    to = put_text(to, TAG(type), s->type, strlen(s->type), SIZE(type));
    to = wire_put_number(to, TAG(depth), s->depth);
    to = wire_put_number(to, TAG(index), s->index);
    to = wire_put_number(to, TAG(attempt), s->attempt);
    to = wire_put_number(to, TAG(after_us), (s->now_ns - begun_ns) / NS_PER_US);
    to = wire_put_number(to, TAG(wait_ms), s->wait_ns / NS_PER_MS);
    to = put_text(to, TAG(error), s->error.at, s->error.bytes, SIZE(error));
    to = put_text(to, TAG(cause), s->cause.at, s->cause.bytes, is_detailed ? SIZE(cause) : 0);
    to = wire_put_number(to, TAG(data_bytes), s->data.bytes);
    to = wire_put_number(to, TAG(repeats), repeats);
    to = put_text(to, TAG(data), s->data.at, kept, is_detailed && !repeats ? kept : 0);
    bytes = (size_t)(to - step);
    if (h->left_out > 0 || h->bytes + bytes > BYTES_MAX || !make_room(h, bytes)) {
        h->left_out++;
        return;
    }
    step[0] = (uint8_t)((bytes - 2) | 0x80);
    step[1] = (uint8_t)((bytes - 2) >> 7);
    memcpy(h->data + h->bytes, step, bytes);
    h->bytes += (uint32_t)bytes;
    h->steps++;
    if (is_detailed && !repeats && kept > 0) {
        h->last_at = h->bytes - (uint32_t)kept;
        h->last_bytes = (uint32_t)kept;
    }
}

void history_fini(struct history *h)
{
    free(h->data);
    *h = (struct history){ .data = NULL };
}

struct history_frame *history_compress(const struct history *h)
{
    uint8_t frame[ZSTD_COMPRESSBOUND(BYTES_MAX)];
    const size_t bytes = ZSTD_compress(frame, sizeof frame, h->data, h->bytes, 1);
    struct history_frame *f = !ZSTD_isError(bytes) ? malloc(sizeof *f + bytes) : NULL;

    if (f == NULL)
        return NULL;
    *f = (struct history_frame){ h->left_out, (uint32_t)bytes };
    memcpy(f->data, frame, bytes);
    return f;
}

void history_message(const struct history_frame *f, sluice_v1_RuleHistory *ret)
{
    ret->left_out = f->left_out;
    ret->steps.size = (pb_size_t)f->bytes;
    memcpy(ret->steps.bytes, f->data, f->bytes);
}

int history_read(const sluice_v1_RuleHistory *m,
                 void (*each)(void *arg, const sluice_v1_RuleFlowStep *step), void *arg)
{
    uint8_t plain[BYTES_MAX];
    const size_t bytes = ZSTD_decompress(plain, sizeof plain, m->steps.bytes, m->steps.size);
    pb_istream_t in = pb_istream_from_buffer(plain, ZSTD_isError(bytes) ? 0 : bytes);
    sluice_v1_RuleFlowStep step;
    char last[sizeof step.data] = "";

    while (in.bytes_left > 0) {
        if (!pb_decode_ex(&in, sluice_v1_RuleFlowStep_fields, &step, PB_DECODE_DELIMITED))
            return -EBADMSG;
        if (step.repeats)
            strcpy(step.data, last);
        else if (step.data[0] != '\0')
            strcpy(last, step.data);
        each(arg, &step);
    }
    return ZSTD_isError(bytes) ? -EBADMSG : 0;
}
