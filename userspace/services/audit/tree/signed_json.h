/*
 * signed_json.h - signed checkpoints and public keys as JSON.
 *
 * Thread:  any.  Errors: NULL.
 */
#ifndef SLUICE_AUDIT_TREE_SIGNED_JSON_H
#define SLUICE_AUDIT_TREE_SIGNED_JSON_H

#include <jansson.h>

#include "audit/tree/signed_list.h"

json_t *signed_note_json(const struct note *n);
json_t *signed_keys_json(const char *data_dir);

#endif
