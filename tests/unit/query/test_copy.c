/*
 * test_copy.c - copies of events in an index: each comes back as it was, whatever was before it,
 * and what is no copy is refused.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "query/index/format/copy.h"
#include "tests/lib/sample.h"

#define ROUNDS 20000u
#define LIST   50u /* events, at most */

union copy_buffer {
    struct copy copy;
    uint8_t bytes[sizeof(struct copy) + COPY_BYTES_MAX + 8];
};

/* The event before it with some bytes changed, more or fewer of them, and often a UUID. */
static uint32_t change(uint8_t *event, uint32_t bytes, struct sample_random *r, uint32_t *ret_id)
{
    static const char uuid[] = "0123abcd-89ef-4000-8000-00000000abcd";

    if (bytes == 0 || sample_below(r, 4) == 0)
        bytes = 1 + (uint32_t)sample_below(r, sample_below(r, 9) == 0 ? COPY_BYTES_MAX : 150);
    for (uint64_t n = sample_below(r, sample_below(r, 5) == 0 ? 200 : 12); n > 0 && bytes > 0; n--)
        event[sample_below(r, bytes)] = (uint8_t)sample_random(r);
    *ret_id = 1 + (uint32_t)sample_below(r, 300);
    if (*ret_id + UUID_TEXT_BYTES > bytes) {
        *ret_id = 0;
        return bytes;
    }
    memcpy(event + *ret_id, uuid, UUID_TEXT_BYTES);
    for (unsigned i = 0; i < 8; i++)
        event[*ret_id + i] = (uint8_t) "0123456789abcdef"[sample_below(r, 16)];
    if (sample_below(r, 4) == 0) /* nearly one */
        event[*ret_id + sample_below(r, UUID_TEXT_BYTES)] ^= 1u << sample_below(r, 8);
    return bytes;
}

static void expect_copy(const struct copy *c, uint64_t time_ns, const uint8_t *event,
                        uint32_t bytes)
{
    uint8_t back[COPY_EVENT_MAX];

    assert_int_equal(copy_event(c, time_ns, back), bytes);
    assert_memory_equal(back, event, bytes);
}

/* Eight bytes of the event outside its id, mostly the same ones, or NULL. */
static const uint8_t *any_time(const uint8_t *event, uint32_t bytes, uint32_t id,
                               struct sample_random *r, uint64_t *ret)
{
    const uint32_t at = sample_below(r, 4) > 0 ? 3 : 1 + (uint32_t)sample_below(r, 300);

    *ret = sample_random(r);
    if (at + 8 > bytes || (id != 0 && at + 8 > id && at < id + UUID_TEXT_BYTES))
        return NULL;
    memcpy(ret, event + at, 8);
    return event + at;
}

static void an_event_comes_back_as_it_was(void **state)
{
    static union copy_buffer made[LIST], got[LIST];
    struct copy_history written, read;
    uint8_t event[COPY_BYTES_MAX] = { 0 };
    struct sample_random r = { 1 };
    uint32_t bytes = 0, uuids = 0, times = 0;

    for (unsigned i = 0; i < ROUNDS; i++) {
        struct copy *c = &made[i % LIST].copy, *back = &got[i % LIST].copy;
        const bool is_left_out = sample_below(&r, 20) == 0;
        uint8_t packed[COPY_PACKED_MAX], *end;
        uint64_t time_ns;
        struct wire w;
        uint32_t id;

        if (i % LIST == 0)
            written = read = (struct copy_history){ 0 };
        bytes = change(event, bytes, &r, &id);
        c->receive_delta_ns = (uint32_t)sample_random(&r);
        c->session_flags = sample_below(&r, 9) == 0 ? (uint8_t)sample_random(&r) : 0;
        c->score = (uint8_t)sample_below(&r, 3);
        c->layout.kind = sample_below(&r, 9) == 0 ? (uint32_t)sample_random(&r) : 1;
        copy_make(c, event, bytes, event + id, id ? UUID_TEXT_BYTES : 0,
                  any_time(event, bytes, id, &r, &time_ns));
        uuids += c->layout.uuid_at > 0;
        times += c->layout.time_at > 0;
        expect_copy(c, time_ns, event, bytes);
        end = copy_pack(packed, is_left_out ? NULL : c, c->layout.kind, &written);
        assert_in_range(end - packed, 1, COPY_PACKED_MAX);
        w = wire_init(packed, (size_t)(end - packed));
        assert_true(copy_unpack(&w, back, &read));
        assert_int_equal(wire_left(&w), 0);
        assert_int_equal(back->layout.kind, c->layout.kind);
        assert_int_equal(back->layout.bytes == 0, is_left_out);
        if (is_left_out)
            continue;
        expect_copy(back, time_ns, event, bytes);
        assert_int_equal(back->receive_delta_ns, c->receive_delta_ns);
        assert_int_equal(back->session_flags, c->session_flags);
        assert_int_equal(back->score, c->score);
    }
    assert_true(uuids > ROUNDS / 10 && times > ROUNDS / 10);
}

static void what_is_no_copy_is_refused_or_stays_in_its_room(void **state)
{
    static union copy_buffer before, got;
    struct sample_random r = { 2 };
    unsigned refused = 0, copies = 0;

    before.copy.layout.bytes = 100;
    for (unsigned i = 0; i < ROUNDS; i++) {
        struct copy_history h = { .of_layout = { i % 3 ? &before.copy : NULL } };
        uint8_t data[64], event[COPY_EVENT_MAX];
        struct wire w = wire_init(data, sample_below(&r, sizeof data + 1)), old = w;

        for (unsigned k = 0; k < sizeof data; k++)
            data[k] = (uint8_t)(sample_random(&r) & (i % 2 ? 0xff : 0x1f));
        got.bytes[copy_room(COPY_BYTES_MAX)] = 0x77;
        if (!copy_unpack(&w, &got.copy, &h))
            refused++;
        else
            copies += copy_event(&got.copy, 1, event) > 0;
        assert_int_equal(got.bytes[copy_room(COPY_BYTES_MAX)], 0x77);
        assert_true(!copy_skip_old(&old) || old.at <= old.end);
    }
    assert_true(refused > ROUNDS / 10 && copies > ROUNDS / 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_event_comes_back_as_it_was),
        cmocka_unit_test(what_is_no_copy_is_refused_or_stays_in_its_room),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
