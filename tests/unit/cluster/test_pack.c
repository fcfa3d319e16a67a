/*
 * test_pack.c - packs give every record back as it was, and refuse any other bytes with a sentence.
 * The threads of the pool change none of that. Most cases run with and without stripes.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/job/pool.h"
#include "cluster/columns/stripe_writer.h"
#include "cluster/disk/pack_cache.h"
#include "cluster/pack/pack_format.h"
#include "tests/lib/pack_rig.h"
#include "tests/lib/sample.h"

#define HEX(c) c c c c c c c c c c c c c c c c
#define KEY_A  "echo a " HEX("0123")
#define KEY_B  "echo b " HEX("abcd")

static char error[PACK_ERROR_BYTES];
static struct sample_random luck = { 1 };
static bool uses_stripes;

static struct chain new_chain(void)
{
    return (
        struct chain){ .term = 1 << 20, .time_ns = SAMPLE_TIME_NS, .uses_stripes = uses_stripes };
}

static struct keyring *ring_of(const char *command)
{
    struct keyring *ring;

    assert_int_equal(keyring_open(&ring, NULL, command, error), 0);
    return ring;
}

static void add_events(struct chain *c, unsigned events, unsigned per_block)
{
    static uint8_t event[SAMPLE_BYTES_MAX];

    for (unsigned i = 1; i <= events; i++) {
        const struct sample s = { .type = 1 + i % 3, .n = c->n * 10000 + i, .attributes = i % 2 };

        c->time_ns += sample_below(&luck, 100000);
        chain_add_event(c, event, sample_event(event, sizeof event, &s),
                        c->time_ns + sample_below(&luck, 100000) - 50000);
        if (i % per_block == 0)
            chain_flush(c);
    }
    chain_flush(c);
}

static void seal(struct chain *c) { chain_add(c, LOG_SEAL, "", 0); }

/* Compares each frame with the chain, last first, since frames do not depend on each other. */
static struct pack *expect_chain(const struct buffer *b, struct keyring *ring,
                                 const struct chain *c, uint64_t first, uint64_t last)
{
    const struct byte_source from = byte_source_memory(b->data, b->bytes, "P");
    const struct pack_record *got;
    struct unpacker *u;
    struct pack *p;

    assert_int_equal(pack_open(&p, &from, ring, error), 0);
    assert_int_equal(unpacker_open(&u), 0);
    assert_true(p->range.first == first && p->range.last == last);
    assert_memory_equal(p->range.after, last < c->n ? c->at[last].before : c->digest, SHA256_BYTES);
    for (const struct pack_frame *f = p->frame + p->frames; f-- > p->frame;) {
        assert_int_equal(pack_read_frame(p, &from, f, u, &got, error), 0);
        for (uint64_t index = f->range.first; index <= f->range.last; index++, got++) {
            const struct pack_record *want = &c->at[index - 1];

            assert_ptr_equal(pack_frame_of(p, index), f);
            assert_memory_equal(&got->record, &want->record, sizeof got->record);
            assert_true(memcmp(got->payload, want->payload, want->record.payload_bytes) == 0);
            assert_memory_equal(got->before, want->before, SHA256_BYTES);
            assert_int_equal(got->segment_offset, want->segment_offset);
        }
    }
    assert_true(pack_frame_of(p, first - 1) == NULL && pack_segment_of(p, last + 1) == NULL);
    unpacker_close(u);
    return p;
}

/* Blocks that differ in one bit from what a worker makes. */
static void add_odd_blocks(struct chain *c)
{
    const struct pack_record model = c->at[c->n - 1];
    uint8_t *odd = malloc(model.record.payload_bytes);

    for (uint32_t i = 0; i < model.record.payload_bytes; i++) {
        memcpy(odd, model.payload, model.record.payload_bytes);
        odd[i] ^= (uint8_t)(1u << sample_below(&luck, 8));
        chain_add(c, LOG_EVENTS, odd, model.record.payload_bytes);
    }
    chain_add(c, LOG_AUDIT, model.payload, model.record.payload_bytes);
    free(odd);
}

static void every_record_comes_back_whatever_it_holds(void **state)
{
    static uint8_t noise[BLOCK_PAYLOAD_MAX];
    struct keyring *rings[] = { NULL, ring_of(KEY_A) };
    struct chain c = new_chain();

    for (size_t i = 0; i < sizeof noise; i++)
        noise[i] = (uint8_t)sample_random(&luck);
    add_events(&c, 9000, 3000);
    add_events(&c, 3000, 1);
    seal(&c);
    seal(&c);
    add_events(&c, 3, 3);
    add_odd_blocks(&c);
    for (unsigned i = 0; i < PACK_FRAME_RECORDS_MAX + 10; i++) {
        c.term = sample_random(&luck);
        c.time_ns = sample_random(&luck);
        chain_add(&c, (uint32_t)sample_random(&luck) | 16, noise, i % 9);
    }
    for (uint32_t i = 0; i < 7; i++)
        chain_add(&c, LOG_EVENTS, noise, sizeof noise - i);
    for (unsigned i = 0; i < 2; i++) {
        struct buffer b = chain_pack(&c, 1, c.n, rings[i]);
        struct pack *p = expect_chain(&b, rings[i], &c, 1, c.n);

        assert_true(p->segments == 3 && p->segment[0].frames > 1 && p->segment[2].frames > 2);
        assert_int_equal(p->segment[0].range.events, 12000);
        assert_true(uses_stripes ? p->stripes >= 3 && p->stripes < p->frames : p->stripes == 0);
        assert_int_equal(p->segment[0].range.event_ns_min, SAMPLE_TIME_NS + 1000);
        assert_int_equal(p->segment[1].end_offset, 2 * LOG_ALIGN);
        assert_true((memmem(b.data, b.bytes, noise + 200000, 32) != NULL) == (rings[i] == NULL));
        pack_close(p);
        free(b.data);
        keyring_close(rings[i]);
    }
    chain_fini(&c);
}

static struct buffer with_sections(const struct chain *c, uint64_t first, uint64_t last,
                                   struct keyring *ring)
{
    struct buffer b = { 0 };
    const struct byte_sink to = byte_sink_memory(&b);
    struct pack_writer *w;

    assert_int_equal(pack_writer_open(&w, &to, PACK_RIG_KEY, ring, error), 0);
    if (c->uses_stripes)
        pack_writer_use_stripes(w, 0);
    chain_write(c, first, first, w);
    assert_int_equal(pack_writer_section(w, first, "note", "old", 3), 0);
    assert_int_equal(pack_writer_section(w, first, PACK_SECTION_STATE, "", 0), 0);
    chain_write(c, first + 1, last, w);
    assert_int_equal(pack_writer_section(w, first, "note", &first, sizeof first), 0);
    assert_int_equal(pack_writer_finish(w, NULL), 0);
    pack_writer_close(w);
    return b;
}

/* Each has two blocks and a seal. */
static struct chain small_segments(unsigned n)
{
    struct chain c = new_chain();

    for (unsigned i = 0; i < n; i++) {
        add_events(&c, 4, 2);
        seal(&c);
    }
    return c;
}

static int copy(struct pack_writer *w, const struct buffer *b, struct keyring *ring)
{
    const struct byte_source from = byte_source_memory(b->data, b->bytes, "P");
    struct pack *p;
    int e;

    assert_int_equal(pack_open(&p, &from, ring, error), 0);
    e = pack_writer_copy(w, p, &from, &p->segment[0]);
    pack_close(p);
    return e;
}

static void packs_are_joined_under_the_newest_key(void **state)
{
    struct keyring *a = ring_of(KEY_A), *b = ring_of(KEY_B), *both = ring_of(KEY_A ";" KEY_B);
    struct chain c = small_segments(3);
    struct buffer one = with_sections(&c, 1, 3, NULL), three = with_sections(&c, 7, 9, a);
    struct buffer all = { 0 };
    const struct byte_sink to = byte_sink_memory(&all);
    struct byte_source from;
    struct pack_writer *w;
    struct pack *p;
    uint64_t *note;

    assert_int_equal(pack_writer_open(&w, &to, PACK_RIG_KEY, both, error), 0);
    assert_int_equal(copy(w, &one, both), 0);
    chain_write(&c, 4, 6, w);
    assert_int_equal(copy(w, &three, both), 0);
    assert_int_equal(pack_writer_finish(w, NULL), 0);
    pack_writer_close(w);
    p = expect_chain(&all, b, &c, 1, 9);
    assert_true(p->sections == 3 && pack_section_of(p, 4, "note") == NULL);
    assert_non_null(pack_section_of(p, 7, PACK_SECTION_STATE));
    assert_true(pack_stripe_of(p, 4) == NULL && (pack_stripe_of(p, 7) != NULL) == uses_stripes);
    memset(all.data, 0, p->sections_offset); /* sections need no frame */
    from = byte_source_memory(all.data, all.bytes, "P");
    assert_int_equal(
        pack_read_section(p, &from, pack_section_of(p, 7, "note"), (void **)&note, error), 0);
    assert_int_equal(*note, 7);
    free(note);
    pack_close(p);

    all.bytes = 0;
    assert_int_equal(pack_writer_open(&w, &to, PACK_RIG_KEY, NULL, error), 0);
    assert_int_equal(copy(w, &one, NULL), 0);
    assert_int_equal(copy(w, &three, a), -EILSEQ);
    assert_int_equal(pack_writer_finish(w, NULL), -EILSEQ);
    assert_string_equal(error, "cannot write a pack: record 7 does not continue it");
    pack_writer_close(w);
    free(one.data), free(three.data), free(all.data);
    keyring_close(a), keyring_close(b), keyring_close(both);
    chain_fini(&c);
}

static int verify(const void *data, size_t bytes, struct keyring *ring)
{
    const struct byte_source from = byte_source_memory(data, bytes, "P");
    struct pack *p = NULL;
    int e;

    error[0] = '\0';
    e = pack_open(&p, &from, ring, error);
    if (e == 0)
        e = pack_verify(p, &from, error);
    pack_close(p);
    assert_true(e == 0 || strstr(error, "P ") != NULL);
    return e;
}

static void any_changed_or_missing_byte_is_found(void **state)
{
    struct keyring *rings[] = { NULL, ring_of(KEY_A) };
    struct chain c = small_segments(2);

    for (unsigned i = 0; i < 2; i++) {
        struct buffer b = with_sections(&c, 1, 6, rings[i]);

        for (size_t at = 0; at < b.bytes; at++) {
            b.data[at] ^= (uint8_t)(1 << at % 8);
            assert_int_equal(verify(b.data, b.bytes, rings[i]), -EILSEQ);
            b.data[at] ^= (uint8_t)(1 << at % 8);
            assert_int_equal(verify(b.data, at, rings[i]), -EILSEQ);
            assert_non_null(strstr(error, "truncated"));
            assert_int_equal(verify(b.data + at, b.bytes - at, rings[i]), at > 0 ? -EILSEQ : 0);
        }
        free(b.data);
        keyring_close(rings[i]);
    }
    chain_fini(&c);
}

static void a_payload_that_does_not_fit_the_chain_is_found(void **state)
{
    struct chain c = small_segments(1);
    struct buffer b;

    ((struct block_header *)c.at[1].payload)->node++;
    b = chain_pack(&c, 1, 3, NULL);
    assert_int_equal(verify(b.data, b.bytes, NULL), -EILSEQ);
    assert_string_equal(error, "the pack P is damaged or altered at byte 0: the records do not fit "
                               "the hash chain");
    free(b.data);
    chain_fini(&c);
}

static void wrong_keys_and_forged_checksums_have_their_sentences(void **state)
{
    struct keyring *a = ring_of(KEY_A), *b = ring_of(KEY_B), *x = ring_of("echo a " HEX("9999"));
    struct chain c = small_segments(1);
    struct buffer p = chain_pack(&c, 1, 3, a), again = chain_pack(&c, 1, 3, a);
    struct pack_trailer t;

    assert_memory_not_equal(p.data, again.data, 16);
    assert_int_equal(verify(p.data, p.bytes, NULL), -ENOKEY);
    assert_string_equal(error,
                        "P is encrypted with the key 'a', but no key file or key command is set");
    assert_int_equal(verify(p.data, p.bytes, b), -ENOKEY);
    assert_non_null(strstr(error, "'a', but the key command's output does not have that key"));
    assert_int_equal(verify(p.data, p.bytes, x), -ENOKEY);
    assert_non_null(strstr(error, "'a', but the key that has this id here is a different one"));
    memcpy(&t, p.data + p.bytes - sizeof t, sizeof t);
    p.data[t.directory.offset + 20]++;
    t.directory.crc = crc32c(0, p.data + t.directory.offset, t.directory.bytes);
    t.crc = crc32c(0, &t, offsetof(struct pack_trailer, crc));
    memcpy(p.data + p.bytes - sizeof t, &t, sizeof t);
    assert_int_equal(verify(p.data, p.bytes, a), -EILSEQ);
    assert_non_null(strstr(error, "the encrypted bytes are not authentic"));
    free(p.data), free(again.data);
    keyring_close(a), keyring_close(b), keyring_close(x);
    chain_fini(&c);
}

static int refuse(void *arg, const void *buf, size_t bytes, uint64_t offset)
{
    return (*(int *)arg)-- == 0 ? -ENOSPC : 0;
}

static void one_failed_write_fails_the_pack(void **state)
{
    struct chain c = small_segments(1);

    for (int failing = 0; failing < 4; failing++) {
        int left = failing;
        const struct byte_sink to = { refuse, &left };
        struct pack_writer *w;

        assert_int_equal(pack_writer_open(&w, &to, PACK_RIG_KEY, NULL, error), 0);
        chain_write(&c, 1, 3, w);
        assert_int_equal(pack_writer_section(w, 1, "note", "x", 1), 0);
        assert_int_equal(pack_writer_finish(w, NULL), -ENOSPC);
        assert_string_equal(error, "cannot write a pack: No space left on device");
        pack_writer_close(w);
    }
    chain_fini(&c);
}

static void count_record(void *arg, const struct pack_record *r)
{
    assert_int_equal(r->record.index, ++*(uint64_t *)arg);
}

static void the_pool_makes_the_same_bytes_and_checks_every_frame(void **state)
{
    struct chain c = new_chain();
    struct buffer alone, b;
    struct byte_source from;
    uint64_t seen = 0;
    struct pack *p;

    add_events(&c, uses_stripes ? 70000 : 18000, 500);
    seal(&c);
    add_events(&c, 4000, 500);
    alone = chain_pack(&c, 1, c.n, NULL);
    pool_start(2);
    b = chain_pack(&c, 1, c.n, NULL);
    assert_true(b.bytes == alone.bytes && memcmp(b.data, alone.data, b.bytes) == 0);
    p = expect_chain(&b, NULL, &c, 1, c.n);
    assert_true(p->segment[0].frames > 4 && (!uses_stripes || p->stripes > 3));
    from = byte_source_memory(b.data, b.bytes, "P");
    assert_int_equal(
        pack_verify_with(p, &from, &(struct pack_visitor){ count_record, &seen }, error), 0);
    assert_int_equal(seen, c.n);
    for (const struct pack_frame *f = p->frame; f < p->frame + p->frames;
         f += uses_stripes ? 4 : 1) {
        struct buffer forged;

        c.at[f->range.last - 1].record.payload_sha256[0] ^= 1;
        forged = chain_pack(&c, 1, pack_segment_of(p, f->range.last)->range.last, NULL);
        c.at[f->range.last - 1].record.payload_sha256[0] ^= 1;
        assert_int_equal(verify(forged.data, forged.bytes, NULL), -EILSEQ);
        assert_non_null(strstr(error, "hash chain"));
        free(forged.data);
    }
    pool_stop();
    pack_close(p);
    free(alone.data), free(b.data);
    chain_fini(&c);
}

static void the_checksums_alone_find_any_rotten_byte(void **state)
{
    struct chain c = small_segments(2);
    struct buffer b = with_sections(&c, 1, 6, NULL);
    const struct byte_source from = byte_source_memory(b.data, b.bytes, "P");
    struct pack *p = expect_chain(&b, NULL, &c, 1, 6);

    for (size_t at = 0; at < p->directory_offset; at++) {
        b.data[at] ^= 1;
        assert_int_equal(pack_check_sums(p, &from, error), -EILSEQ);
        b.data[at] ^= 1;
    }
    assert_int_equal(pack_check_sums(p, &from, error), 0);
    pack_close(p);
    free(b.data);
    chain_fini(&c);
}

static uint32_t version_of(const struct buffer *b)
{
    struct pack_trailer t;

    memcpy(&t, b->data + b->bytes - sizeof t, sizeof t);
    return t.version;
}

static void only_a_pack_with_a_stripe_has_version_2(void **state)
{
    struct chain c = small_segments(1);

    add_events(&c, 5, 2);
    seal(&c);
    for (uint64_t last = 3; last <= c.n; last += 4) {
        struct buffer b = { 0 };
        const struct byte_sink to = byte_sink_memory(&b);
        struct pack_writer *w;
        struct pack *p;

        assert_int_equal(pack_writer_open(&w, &to, PACK_RIG_KEY, NULL, error), 0);
        pack_writer_use_stripes(w, 5);
        chain_write(&c, 1, last, w);
        assert_int_equal(pack_writer_finish(w, NULL), 0);
        p = expect_chain(&b, NULL, &c, 1, last);
        assert_null(pack_stripe_of(p, 3));
        assert_int_equal(p->stripes, last > 3);
        assert_int_equal(version_of(&b), last > 3 ? 2 : 1);
        pack_close(p);
        pack_writer_close(w);
        free(b.data);
    }
    chain_fini(&c);
}

/* Stripes of a chain, built without the hash key, as those of an index are. */
struct offered {
    const struct chain *chain;
    uint64_t first[4]; /* of each stripe, and after the last one */
    uint32_t stripes;
};

static int get_offered(void *arg, uint32_t number, struct buffer *to, struct stripe_extent *ret)
{
    const struct offered *o = arg;
    struct stripe_writer *w;

    if (number >= o->stripes)
        return -ENOENT;
    assert_int_equal(stripe_writer_open(&w), 0);
    for (const struct pack_record *r = &o->chain->at[o->first[number] - 1];
         r < &o->chain->at[o->first[number + 1] - 1]; r++)
        assert_int_equal(stripe_writer_add(w, &r->record, r->payload, NULL), 0);
    assert_int_equal(stripe_writer_end(w, to, ret), 0);
    stripe_writer_close(w);
    return 0;
}

/* Packs the chain, which is one segment. The caller frees ret->data. */
static int pack_offered(const struct chain *c, struct offered o, struct keyring *ring,
                        struct buffer *ret)
{
    const struct byte_sink to = byte_sink_memory(ret);
    struct segment_header h;
    struct pack_writer *w;
    int e;

    *ret = (struct buffer){ 0 };
    segment_encode(&h, &(struct segment){ .epoch = 1, .first = 1 }, 0, SEGMENT_BYTES_MAX,
                   c->at[0].before);
    assert_int_equal(pack_writer_open(&w, &to, PACK_RIG_KEY, ring, error), 0);
    pack_writer_use_stripes(w, 0);
    pack_writer_accept_offers(w);
    e = pack_writer_segment(w, &h);
    pack_writer_offer(w, get_offered, &o);
    for (size_t i = 0; e == 0 && i < c->n; i++)
        e = pack_writer_record(w, &c->at[i].record, c->at[i].payload);
    e = e ?: pack_writer_finish(w, NULL);
    pack_writer_close(w);
    return e;
}

static void offered_stripes_are_taken_and_the_rest_is_built(void **state)
{
    struct keyring *rings[] = { NULL, ring_of(KEY_A) };
    struct chain c = new_chain();

    add_events(&c, 20000, 200);
    seal(&c);
    for (unsigned i = 0; i < 8; i++) {
        const struct offered o = { &c, { 1, 70, 71, c.n + 1 }, i / 2 };
        struct buffer b;
        struct pack *p;

        assert_int_equal(pack_offered(&c, o, rings[i % 2], &b), 0);
        p = expect_chain(&b, rings[i % 2], &c, 1, c.n);
        assert_int_equal(p->stripes, o.stripes + (o.stripes < 3));
        assert_true(p->frames > p->stripes + 2 && p->range.events == 20000);
        for (uint32_t k = 0; k < p->stripes; k++)
            assert_int_equal(p->stripe[k].range.first, o.first[k]);
        pack_close(p);
        free(b.data);
    }
    keyring_close(rings[1]);
    chain_fini(&c);
}

static void an_offered_stripe_of_other_records_never_makes_a_good_pack(void **state)
{
    struct chain c = new_chain(), shorter;
    const struct offered whole = { &c, { 1, 5 }, 1 };
    struct byte_source from;
    struct block_view v;
    struct chain other;
    struct pack_record at[4];
    struct buffer b;
    struct pack *p;

    add_events(&c, 30, 10);
    seal(&c);
    assert_int_equal(pack_offered(&c, (struct offered){ &c, { 2, 4 }, 1 }, NULL, &b), 0);
    pack_close(expect_chain(&b, NULL, &c, 1, c.n));
    free(b.data);
    shorter = c;
    shorter.n--;
    assert_int_equal(pack_offered(&shorter, whole, NULL, &b), -EILSEQ);
    free(b.data);

    other = (struct chain){ .at = memcpy(at, c.at, sizeof at), .n = 4 };
    at[1].record.time_ns++;
    assert_int_equal(pack_offered(&other, whole, NULL, &b), -EILSEQ);
    free(b.data);

    /* Only the chain shows that a stripe has other contents. */
    assert_int_equal(block_view(&v, c.at[1].payload, c.at[1].record.payload_bytes), 0);
    ((struct block_header *)v.header)->node ^= 1;
    assert_int_equal(pack_offered(&c, whole, NULL, &b), 0);
    from = byte_source_memory(b.data, b.bytes, "P");
    assert_int_equal(pack_open(&p, &from, NULL, error), 0);
    assert_int_equal(pack_verify(p, &from, error), -EILSEQ);
    pack_close(p);
    free(b.data);

    /* A stripe would give this block back with another key. */
    ((struct block_desc *)v.desc)[9].key.lo ^= 1;
    assert_int_equal(pack_offered(&c, whole, NULL, &b), -EILSEQ);
    free(b.data);
    chain_fini(&c);
}

struct counted {
    struct buffer pack;
    uint64_t reads, bytes;
};

static int read_counted(void *arg, void *buf, size_t bytes, uint64_t offset)
{
    struct counted *c = arg;

    c->reads++;
    c->bytes += bytes;
    memcpy(buf, c->pack.data + offset, bytes);
    return 0;
}

static void any_range_of_an_encrypted_stripe_is_read_alone(void **state)
{
    struct keyring *ring = ring_of(KEY_A);
    struct chain c = small_segments(1);
    struct counted secret = { 0 };
    struct pack *p, *open;
    struct buffer plain;
    uint8_t got[3 * PACK_PAGE_BYTES];

    add_events(&c, 9000, 500);
    plain = chain_pack(&c, 1, c.n, NULL);
    secret.pack = chain_pack(&c, 1, c.n, ring);
    open = expect_chain(&plain, NULL, &c, 1, c.n);
    p = expect_chain(&secret.pack, ring, &c, 1, c.n);
    const struct byte_source from = { read_counted, &secret, secret.pack.bytes, "P" };
    const struct pack_stripe *g = pack_stripe_of(p, c.n);
    const uint8_t *want = plain.data + pack_stripe_of(open, c.n)->stored.offset;

    assert_true(g == &p->stripe[1] && g->range.first == 4 && g->range.events == 9000);
    for (unsigned i = 0; i < 1000; i++) {
        const uint32_t bytes = (uint32_t)sample_below(&luck, sizeof got);
        const uint32_t last = g->extent.bytes - bytes;
        const uint32_t at = i % 50 == 0 ? last : (uint32_t)sample_below(&luck, last);

        secret.bytes = 0;
        assert_int_equal(pack_stripe_read(p, &from, g, got, bytes, at), 0);
        assert_true(memcmp(got, want + at, bytes) == 0);
        assert_in_range(secret.bytes, bytes, bytes + 3 * PACK_PAGE_STORED);
    }
    assert_int_equal(pack_stripe_read(p, &from, g, got, 2, g->extent.bytes - 1), -EILSEQ);
    /* A page is valid only at its own place. */
    memcpy(secret.pack.data + g->stored.offset,
           secret.pack.data + g->stored.offset + PACK_PAGE_STORED, PACK_PAGE_STORED);
    assert_int_equal(pack_stripe_read(p, &from, g, got, 1, PACK_PAGE_BYTES - 1), -EILSEQ);
    assert_int_equal(pack_stripe_read(p, &from, g, got, 1, PACK_PAGE_BYTES), 0);
    pack_close(p), pack_close(open);
    free(plain.data), free(secret.pack.data);
    keyring_close(ring);
    chain_fini(&c);
}

/* Returns whether the cache had the frame. */
static bool read_cached(struct pack_cache *cache, const struct pack *p,
                        const struct byte_source *from, uint32_t frame)
{
    struct cached_frame *f = pack_cache_take_frame(cache, 1, p, &p->frame[frame]);
    const bool had = f->record != NULL;

    if (!had)
        assert_int_equal(pack_read_frame(p, from, &p->frame[frame], f->unpacker, &f->record, error),
                         0);
    assert_int_equal(f->record[0].record.index, p->frame[frame].range.first);
    pack_cache_give_frame(cache, f);
    return had;
}

static void a_cache_loads_a_stripe_once_and_keeps_within_its_limit(void **state)
{
    struct chain c = new_chain();
    struct counted counted = { 0 };
    struct pack *p;

    for (unsigned i = 0; i < 2; i++) {
        add_events(&c, 15000, 500);
        seal(&c);
    }
    counted.pack = chain_pack(&c, 1, c.n, NULL);
    p = expect_chain(&counted.pack, NULL, &c, 1, c.n);
    const struct byte_source from = { read_counted, &counted, counted.pack.bytes, "P" };

    assert_true(p->stripes == 2 && p->stripe[0].frames >= 3 && p->stripe[1].frames >= 3);
    for (size_t room = 0; room <= 1; room++) {
        struct pack_cache cache = { .lock = PTHREAD_MUTEX_INITIALIZER,
                                    .frames_max = 4,
                                    .stripe_bytes_max = room * (64u << 20) };

        counted.reads = 0;
        for (uint32_t i = 0; i < 3; i++) {
            assert_false(read_cached(&cache, p, &from, i));
            assert_false(read_cached(&cache, p, &from, p->stripe[1].frame + i));
        }
        assert_true(read_cached(&cache, p, &from, 1));
        assert_int_equal(counted.reads, room > 0 ? 2 : 6);
        pack_cache_clear(&cache, true);
    }
    pack_close(p);
    free(counted.pack.data);
    chain_fini(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_record_comes_back_whatever_it_holds),
        cmocka_unit_test(packs_are_joined_under_the_newest_key),
        cmocka_unit_test(any_changed_or_missing_byte_is_found),
        cmocka_unit_test(a_payload_that_does_not_fit_the_chain_is_found),
        cmocka_unit_test(wrong_keys_and_forged_checksums_have_their_sentences),
        cmocka_unit_test(one_failed_write_fails_the_pack),
        cmocka_unit_test(the_pool_makes_the_same_bytes_and_checks_every_frame),
        cmocka_unit_test(the_checksums_alone_find_any_rotten_byte),
    };
    const struct CMUnitTest of_stripes[] = {
        cmocka_unit_test(only_a_pack_with_a_stripe_has_version_2),
        cmocka_unit_test(offered_stripes_are_taken_and_the_rest_is_built),
        cmocka_unit_test(an_offered_stripe_of_other_records_never_makes_a_good_pack),
        cmocka_unit_test(any_range_of_an_encrypted_stripe_is_read_alone),
        cmocka_unit_test(a_cache_loads_a_stripe_once_and_keeps_within_its_limit),
    };
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);

    uses_stripes = true;
    return failed + cmocka_run_group_tests(tests, NULL, NULL) +
           cmocka_run_group_tests(of_stripes, NULL, NULL);
}
