/*
 * fuzz_proof.c - any bytes as the file of a proof, as a frontier and as a span. A proof that is
 * read is checked, written and read again.
 */
#include <stdlib.h>
#include <string.h>

#include "audit/tree/proof.h"
#include "audit/tree/span.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* It gets the right CRC, or nothing behind that would be reached. */
static void read_span(const uint8_t *data, size_t size)
{
    uint8_t *copy = size >= 8 ? malloc(size) : NULL;
    struct span span;
    struct edge edge;
    uint32_t crc;

    if (copy == NULL)
        return;
    crc = crc32c(0, data + 8, size - 8);
    memcpy(copy, data, size);
    memcpy(copy + 4, &crc, sizeof crc);
    if (span_parse(&span, NULL, copy, size) == 0) {
        assert(span.to.size == span.from.size + (uint64_t)span.tiles * TILE_LEAVES);
        for (uint32_t i = 0; i < span.edges; i++)
            (void)span_edge(&span, i, &edge);
    }
    free(copy);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct proof p, again;
    static char text[PROOF_BYTES_MAX];
    uint8_t encoded[FRONTIER_BYTES_MAX];
    char why[NOTE_WHY_BYTES];
    struct frontier f;

    read_span(data, size);
    if (frontier_decode(&f, data, size) == 0) {
        assert(frontier_encode(&f, encoded) == size && memcmp(encoded, data, size) == 0);
        frontier_append(&f, 0, frontier_root(&f));
    }
    if (proof_parse(&p, (const char *)data, size, NULL, why) != PROOF_VALID)
        return 0;
    (void)proof_fits(&p);
    if (note_signers(&p.note) == 0 || (p.is_consistency && note_signers(&p.old) == 0))
        return 0;
    assert(proof_parse(&again, text, proof_put(text, &p), NULL, why) == PROOF_VALID);
    assert(proof_fits(&again) == proof_fits(&p) && note_is_same(&again.note, &p.note));
    return 0;
}
