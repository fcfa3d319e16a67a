/*
 * fuzz_note.c - any bytes as a signed checkpoint, as a list of keys, and as a LOG_SIGNED: what is
 * accepted is written again with the same signed text.
 */
#include <assert.h>
#include <string.h>

#include "audit/tree/signed_entry.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static struct note_keys keys;

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    const struct log_record r = { .type = LOG_SIGNED,
                                  .index = UINT64_MAX,
                                  .term = 1ull << CLUSTER_EPOCH_SHIFT,
                                  .payload_bytes = (uint32_t)bytes };
    char text[NOTE_BYTES_MAX], why[NOTE_WHY_BYTES];
    struct note n, again;
    struct frontier f;

    keys.n = 0;
    if (note_keys_parse(&keys, (const char *)data, bytes) == NULL && keys.n > 0) {
        note_key_put(text, &keys.at[0]);
        assert(memmem(data, bytes, text, strlen(text)) != NULL);
    }
    if (note_parse(&n, (const char *)data, bytes) == NULL) {
        const char *wrong = note_parse(&again, text, note_put(text, &n));

        assert(wrong == NULL && memcmp(&n, &again, sizeof n) == 0);
        assert(memcmp(text, data, (size_t)(strstr(text, "\n\n") - text)) == 0);
        assert(note_verify(&n, keys.at, 0, why) < 0);
    }
    keys.n = 0; /* so every signature is by an unknown key */
    if (note_parse_for(&again, (const char *)data, bytes, &keys) == NULL)
        assert(note_parse(&n, text, note_put(text, &again)) == NULL);
    (void)signed_entry_frontier(&r, data, &f);
    return 0;
}
