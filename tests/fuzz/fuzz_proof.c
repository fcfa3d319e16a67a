/*
 * fuzz_proof.c - any bytes as the file of a proof, and as a frontier. A proof that is read is
 * checked, written and read again.
 */
#include <string.h>

#include "store/proof/proof.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct proof p, again;
    static char text[PROOF_BYTES_MAX];
    uint8_t encoded[FRONTIER_BYTES_MAX];
    char why[NOTE_WHY_BYTES];
    struct frontier f;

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
