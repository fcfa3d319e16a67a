/*
 * event_keys.h - hash_event_key() of base/hash.h for several events at once.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_BASE_CRYPTO_EVENT_KEYS_H
#define SLUICE_BASE_CRYPTO_EVENT_KEYS_H

#include "base/hash.h"

struct event_identity {
    const uint8_t *source, *id;
    uint32_t source_bytes, id_bytes; /* at most 64 each */
    struct key128 *ret_key;
};

/* A processor that has one of these also has those before it. */
enum event_keys_code { EVENT_KEYS_PLAIN, EVENT_KEYS_AVX2, EVENT_KEYS_AVX512 };

/* The fastest code that this processor can run. */
enum event_keys_code event_keys_best(void);

/* Writes the keys of n events. All codes give the same keys. */
void event_keys(enum event_keys_code code, const uint8_t key[HASH_KEY_BYTES],
                const struct event_identity *e, size_t n);

#endif
