/*
 * signed_json.c - see signed_json.h.
 */
#include "audit/tree/signed_json.h"

#include <stdlib.h>

#include "base/text.h"

json_t *signed_note_json(const struct note *n)
{
    char text[NOTE_BYTES_MAX], root[48] = "", time[TEXT_TIME_BYTES_MAX];
    json_t *signers = json_array();

    for (unsigned i = 0; i < note_signers(n); i++)
        json_array_append_new(
            signers, json_pack("{s:i, s:i}", "node", n->by[i].node, "region", n->by[i].region));
    note_put(text, n);
    text_base64_put(root, n->root, sizeof n->root);
    text_time_put(time, n->time_ns);
    return json_pack("{s:I, s:s, s:I, s:I, s:s, s:o, s:s}", "size", (json_int_t)n->size, "root",
                     root, "epoch", (json_int_t)n->epoch, "index", (json_int_t)n->index, "time",
                     time, "signers", signers, "note", text);
}

json_t *signed_keys_json(const char *data_dir)
{
    struct signed_key *k = malloc(NOTE_KEYS_MAX * sizeof *k);
    const ssize_t n = k != NULL ? signed_keys(data_dir, k, NOTE_KEYS_MAX) : -1;
    json_t *list = n >= 0 ? json_array() : NULL;

    for (ssize_t i = 0; i < n; i++) {
        char time[TEXT_TIME_BYTES_MAX], text[NOTE_KEY_TEXT_BYTES];

        text_time_put(time, k[i].time_ns);
        note_key_put(text, &k[i].key);
        json_array_append_new(list,
                              json_pack("{s:i, s:i, s:s, s:s}", "node", k[i].key.node, "region",
                                        k[i].key.region, "time", time, "key", text));
    }
    free(k);
    return json_pack("{s:o}", "keys", list);
}
