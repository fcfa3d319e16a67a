/*
 * test_hash.c - the hashes against published vectors, and quick variants against plain ones.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <string.h>

#include "base/crypto/event_keys.h"
#include "base/crypto/payload_hash.h"
#include "base/crypto/sha256_many.h"
#include "base/hash.h"
#include "tests/lib/sample.h"

/* RFC 3720, B.4. */
static void crc32c_gives_the_published_values(void **state)
{
    uint8_t b[32];

    (void)state;
    memset(b, 0, sizeof b);
    assert_int_equal(crc32c(0, b, sizeof b), 0x8a9136aau);
    memset(b, 0xff, sizeof b);
    assert_int_equal(crc32c(0, b, sizeof b), 0x62a8ab43u);
    for (unsigned i = 0; i < sizeof b; i++)
        b[i] = (uint8_t)i;
    assert_int_equal(crc32c(0, b, sizeof b), 0x46dd794eu);
    assert_int_equal(crc32c(0, "123456789", 9), 0xe3069283u);
}

static void crc32c_of_pieces_is_that_of_the_whole(void **state)
{
    const char text[] = "The quick brown fox jumps over the lazy dog, twice over.";

    (void)state;
    for (size_t cut = 0; cut <= sizeof text; cut++)
        assert_int_equal(crc32c(crc32c(0, text, cut), text + cut, sizeof text - cut),
                         crc32c(0, text, sizeof text));
}

/* Long ones are worked out in lanes, short ones are not. */
static void crc32c_of_a_long_piece_is_that_of_its_bytes(void **state)
{
    static uint8_t b[3 * 4096];

    (void)state;
    for (unsigned i = 0; i < sizeof b; i++)
        b[i] = (uint8_t)(i * 2654435761u >> 24);
    for (unsigned from = 0; from < 3; from++) {
        uint32_t crc = 7;

        for (unsigned n = 0; from + n < sizeof b; n++) {
            if (n % 61 == 0 || n % 1360 < 2)
                assert_int_equal(crc32c(7, b + from, n), crc);
            crc = crc32c(crc, b + from + n, 1);
        }
    }
}

/* FIPS 180-2, appendix B.1. */
static void sha256_gives_the_published_value_in_one_piece_or_two(void **state)
{
    static const uint8_t abc[SHA256_BYTES] = {
        0xba, 0x78, 0x16, 0xbf, 0x8f, 0x01, 0xcf, 0xea, 0x41, 0x41, 0x40,
        0xde, 0x5d, 0xae, 0x22, 0x23, 0xb0, 0x03, 0x61, 0xa3, 0x96, 0x17,
        0x7a, 0x9c, 0xb4, 0x10, 0xff, 0x61, 0xf2, 0x00, 0x15, 0xad,
    };
    uint8_t got[SHA256_BYTES];

    (void)state;
    sha256(got, "abc", 3, NULL, 0);
    assert_memory_equal(got, abc, sizeof abc);
    sha256(got, "a", 1, "bc", 2);
    assert_memory_equal(got, abc, sizeof abc);
}

static int same(struct key128 a, struct key128 b) { return a.lo == b.lo && a.hi == b.hi; }

static void an_event_key_depends_on_where_source_ends_and_on_the_secret(void **state)
{
    const uint8_t key[HASH_KEY_BYTES] = { 1 }, other[HASH_KEY_BYTES] = { 2 };
    struct key128 k = hash_event_key(key, "ab", 2, "c", 1);

    (void)state;
    assert_true(same(k, hash_event_key(key, "ab", 2, "c", 1)));
    assert_false(same(k, hash_event_key(key, "a", 1, "bc", 2)));
    assert_false(same(k, hash_event_key(key, "ab", 2, "d", 1)));
    assert_false(same(k, hash_event_key(key, "ab", 2, "c\0", 2)));
    assert_false(same(k, hash_event_key(other, "ab", 2, "c", 1)));
}

static void content_depends_on_every_byte_and_on_the_secret(void **state)
{
    const uint8_t key[HASH_KEY_BYTES] = { 1 }, other[HASH_KEY_BYTES] = { 2 };
    uint8_t event[200];
    uint64_t h;

    (void)state;
    memset(event, 7, sizeof event);
    h = hash_content(key, event, sizeof event);
    assert_true(h != hash_content(other, event, sizeof event));
    assert_true(h != hash_content(key, event, sizeof event - 1));
    for (size_t i = 0; i < sizeof event; i++) {
        event[i] ^= 1;
        assert_true(h != hash_content(key, event, sizeof event));
        event[i] ^= 1;
    }
    assert_true(h == hash_content(key, event, sizeof event));
}

static const uint8_t *noise(void)
{
    static uint8_t bytes[20000];
    struct sample_random r = { 1 };

    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (uint8_t)sample_random(&r);
    return bytes;
}

static void keys_of_many_events_are_those_of_each_with_every_code(void **state)
{
    const uint8_t *text = noise();
    struct sample_random r = { 2 };
    struct event_identity e[20];
    struct key128 got[21];

    (void)state;
    for (unsigned round = 0; round < 6000; round++) {
        const enum event_keys_code code = round % (event_keys_best() + 1);
        const size_t n = sample_below(&r, 21);
        const uint8_t *key = text + sample_below(&r, 1000);

        memset(got, 0, sizeof got);
        for (size_t i = 0; i < n; i++)
            e[i] = (struct event_identity){ text + sample_below(&r, 1000),
                                            text + sample_below(&r, 1000),
                                            (uint32_t)sample_below(&r, 65),
                                            (uint32_t)sample_below(&r, 65), &got[i] };
        event_keys(code, key, e, n);
        for (size_t i = 0; i < n; i++)
            assert_true(same(got[i], hash_event_key(key, e[i].source, e[i].source_bytes, e[i].id,
                                                    e[i].id_bytes)));
        assert_true(same(got[n], (struct key128){ 0, 0 }));
    }
}

static void one_pass_gives_the_crc_and_the_digest_of_payloads_of_any_length(void **state)
{
    const uint8_t *text = noise();
    uint8_t got[SHA256_BYTES], digest[SHA256_BYTES];

    (void)state;
    for (size_t bytes = 0; bytes < 19000; bytes += bytes < 2100 ? 1 : 997) {
        const uint8_t *data = text + bytes % 61;

        assert_int_equal(payload_hash(got, data, bytes), crc32c(0, data, bytes));
        sha256(digest, data, bytes, NULL, 0);
        assert_memory_equal(got, digest, sizeof digest);
    }
}

/* The first text of a round has each length in turn, up to some that are too long for a lane. */
static void digests_of_many_texts_are_those_of_each_with_every_code(void **state)
{
    const uint8_t *text = noise(), zero[SHA256_BYTES] = { 0 };
    uint8_t got[21][SHA256_BYTES], digest[SHA256_BYTES];
    struct sample_random r = { 3 };
    struct sha256_text t[20];

    (void)state;
    assert_true(sha256_has(sha256_best()));
    for (unsigned round = 0; round < 4 * 2 * 2200; round++) {
        const enum sha256_code code = round % 4;
        const size_t n = round / 4 % 2 ? sample_below(&r, 21) : 3 + sample_below(&r, 18);

        if (!sha256_has(code))
            continue;
        memset(got, 0, sizeof got);
        for (size_t i = 0; i < n; i++) {
            const uint32_t bytes = i == 0 ? round / 8 : sample_below(&r, i % 7 ? 200 : 2200);
            const uint32_t a_bytes = sample_below(&r, bytes + 1);

            t[i] = (struct sha256_text){ text + sample_below(&r, 1000),
                                         text + sample_below(&r, 1000), a_bytes, bytes - a_bytes };
        }
        sha256_many(code, t, n, got);
        for (size_t i = 0; i < n; i++) {
            sha256(digest, t[i].a, t[i].a_bytes, t[i].b, t[i].b_bytes);
            assert_memory_equal(got[i], digest, sizeof digest);
        }
        assert_memory_equal(got[n], zero, sizeof zero);
    }
}

/* Texts that end in the same chunk may be hashed as a group, straight from their pieces. */
static void digests_of_texts_of_similar_length_are_those_of_each(void **state)
{
    uint8_t data[400], got[19][SHA256_BYTES], digest[SHA256_BYTES];
    struct sha256_text t[19];

    for (size_t i = 0; i < sizeof data; i++)
        data[i] = (uint8_t)(i * 7 + 1);
    for (uint32_t b_bytes = 0; b_bytes < 300; b_bytes++) {
        const enum sha256_code code = sha256_has(SHA256_AVX512) ? SHA256_AVX512 : sha256_best();

        for (uint32_t a_bytes = 0; a_bytes <= 33; a_bytes++) {
            for (unsigned i = 0; i < 19; i++)
                t[i] = (struct sha256_text){ data + i, data + 50 + i, a_bytes, b_bytes + i % 3 };
            sha256_many(code, t, 19, got);
            for (unsigned i = 0; i < 19; i++) {
                sha256(digest, t[i].a, t[i].a_bytes, t[i].b, t[i].b_bytes);
                assert_memory_equal(got[i], digest, sizeof digest);
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(crc32c_gives_the_published_values),
        cmocka_unit_test(crc32c_of_pieces_is_that_of_the_whole),
        cmocka_unit_test(crc32c_of_a_long_piece_is_that_of_its_bytes),
        cmocka_unit_test(sha256_gives_the_published_value_in_one_piece_or_two),
        cmocka_unit_test(an_event_key_depends_on_where_source_ends_and_on_the_secret),
        cmocka_unit_test(content_depends_on_every_byte_and_on_the_secret),
        cmocka_unit_test(keys_of_many_events_are_those_of_each_with_every_code),
        cmocka_unit_test(one_pass_gives_the_crc_and_the_digest_of_payloads_of_any_length),
        cmocka_unit_test(digests_of_texts_of_similar_length_are_those_of_each),
        cmocka_unit_test(digests_of_many_texts_are_those_of_each_with_every_code),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
