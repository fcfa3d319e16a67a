/*
 * signed_json.h - signed checkpoints and public keys as JSON.
 *
 * Thread:  any.  Errors: NULL.
 */
#ifndef SLUICE_STORE_PROOF_SIGNED_JSON_H
#define SLUICE_STORE_PROOF_SIGNED_JSON_H

#include <jansson.h>

#include "store/proof/signed_list.h"

json_t *signed_note_json(const struct note *n);
json_t *signed_keys_json(const char *data_dir);

#endif
