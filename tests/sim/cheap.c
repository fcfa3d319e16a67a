/*
 * cheap.c - shortcuts for work that takes much of a run's time, and decides nothing in it.
 *
 * A faster hash takes the place of SHA-256: nothing in a run forges a digest, and none is compared
 * with one from outside. The other shortcuts give the same results as the real functions.
 */
#include "tests/sim/sim.h"

#include <openssl/pem.h>
#include <string.h>
#define XXH_STATIC_LINKING_ONLY
#include <xxhash.h>

#include "base/calendar/calendar_private.h"
#include "base/crypto/payload_hash.h"
#include "base/crypto/sha256_many.h"
#include "store/dedupe/filter.h"
#include "store/dedupe/run.h"
#include "store/dedupe/table.h"

#define KEYS_MAX  32u
#define FILES_MAX 1024u

/* --- hashes ----------------------------------------------------------------------------------- */

WRAP(sha256);
void __wrap_sha256(uint8_t ret[SHA256_BYTES], const void *a, size_t a_bytes, const void *b,
                   size_t b_bytes)
{
    XXH128_hash_t half[2];
    XXH3_state_t state;

    XXH3_INITSTATE(&state);
    XXH3_128bits_reset(&state);
    XXH3_128bits_update(&state, a, a_bytes);
    XXH3_128bits_update(&state, b, b_bytes);
    half[0] = XXH3_128bits_digest(&state);
    half[1] = XXH3_128bits(half, sizeof *half);
    memcpy(ret, half, SHA256_BYTES);
}

/* With the SHA extensions, the real one would not call sha256(). */
WRAP(payload_hash);
uint32_t __wrap_payload_hash(uint8_t ret_digest[SHA256_BYTES], const void *data, size_t bytes)
{
    __wrap_sha256(ret_digest, data, bytes, NULL, 0);
    return crc32c(0, data, bytes);
}

WRAP(sha256_many);
void __wrap_sha256_many(enum sha256_code code, const struct sha256_text *text, size_t n, void *ret)
{
    for (const struct sha256_text *t = text; t < text + n; t++)
        __wrap_sha256((uint8_t *)ret + (t - text) * SHA256_BYTES, t->a, t->a_bytes, t->b,
                      t->b_bytes);
}

/* --- results that are computed once ----------------------------------------------------------- */

/* A signer reads its key again and again, and OpenSSL takes a millisecond to parse it. */
WRAP(PEM_read_bio_PrivateKey);
EVP_PKEY *__wrap_PEM_read_bio_PrivateKey(BIO *pem, EVP_PKEY **ret, pem_password_cb *ask, void *arg)
{
    static struct parsed_key {
        uint64_t text_hash;
        EVP_PKEY *key;
    } parsed[KEYS_MAX];
    char *text = NULL;
    const long bytes = BIO_get_mem_data(pem, &text);
    const uint64_t text_hash = XXH3_64bits(text, (size_t)bytes);
    struct parsed_key *p = parsed;

    assert(ret == NULL && BIO_method_type(pem) == BIO_TYPE_MEM);
    while (p < parsed + KEYS_MAX && p->key != NULL && p->text_hash != text_hash)
        p++;
    if (p == parsed + KEYS_MAX)
        return __real_PEM_read_bio_PrivateKey(pem, ret, ask, arg);
    if (p->key == NULL)
        *p = (struct parsed_key){ text_hash, __real_PEM_read_bio_PrivateKey(pem, ret, ask, arg) };
    if (p->key != NULL)
        EVP_PKEY_up_ref(p->key);
    return p->key;
}

/* Each start of a node makes the built-in calendar, and runs have no other one. */
WRAP(calendar_rule_days);
void __wrap_calendar_rule_days(struct calendar *c)
{
    static uint8_t day[CALENDAR_DAYS];
    static bool is_known;

    assert(strcmp(c->name, "us_equities") == 0);
    if (is_known) {
        memcpy(c->day, day, sizeof day);
        return;
    }
    __real_calendar_rule_days(c);
    memcpy(day, c->day, sizeof day);
    is_known = true;
}

/* --- the dedupe index ------------------------------------------------------------------------- */

/* For each open file of the index, the page of its filter that was read and checked last. These
 * files do not change, and the simulator does not damage them. */
static struct {
    bool is_known;
    struct filter_page page;
} filters[FILES_MAX];

WRAP(run_may_have);
int __wrap_run_may_have(const struct run *r, struct key128 key, void *page)
{
    const uint64_t block = filter_block(key, r->info.filter_blocks);
    const struct filter_bits bits = filter_bits(key);
    const unsigned fd = (unsigned)r->fd;
    int e;

    if (fd < FILES_MAX && filters[fd].is_known &&
        filters[fd].page.page == block / FILTER_PAGE_BLOCKS) {
        assert(filters[fd].page.seq == r->info.seq);
        return filter_may_have(filters[fd].page.block[block % FILTER_PAGE_BLOCKS], &bits);
    }
    e = __real_run_may_have(r, key, page);
    if (fd < FILES_MAX && e >= 0) {
        memcpy(&filters[fd].page, page, sizeof filters[fd].page);
        filters[fd].is_known = true;
    }
    return e;
}

WRAP(run_close);
void __wrap_run_close(struct run *r)
{
    if ((unsigned)r->fd < FILES_MAX)
        filters[r->fd].is_known = false;
    __real_run_close(r);
}

/* The real one looks at every slot, because in the daemon the count belongs to another thread. */
WRAP(table_read_stash);
size_t __wrap_table_read_stash(const struct table *t, uint64_t above, uint64_t to,
                               struct entry *ret)
{
    return t->stash_used > 0 ? __real_table_read_stash(t, above, to, ret) : 0;
}
