/*
 * digest_map.h - a hash table from 64-bit digests to numbers. It begins as zeros.
 *
 * Memory:  21 to 43 bytes for each key. Without memory the program ends, as with cli_alloc().
 */
#ifndef SLUICE_CLI_LOAD_DIGEST_MAP_H
#define SLUICE_CLI_LOAD_DIGEST_MAP_H

#include <stddef.h>
#include <stdint.h>

struct digest_map {
    struct digest_entry {
        uint64_t key, value;
    } * entry;
    size_t n, room;
};

/* Prefetches the memory that a search for the key will need. */
void digest_map_expect(const struct digest_map *m, uint64_t key);
/* Returns the key's value, or NULL. The pointer is valid until the next key is added. */
[[nodiscard]] uint64_t *digest_map_find(const struct digest_map *m, uint64_t key);
/* The same, but adds a missing key with the value 0. */
[[nodiscard]] uint64_t *digest_map_add(struct digest_map *m, uint64_t key);
/* Leaves an empty map. */
void digest_map_fini(struct digest_map *m);

#endif
