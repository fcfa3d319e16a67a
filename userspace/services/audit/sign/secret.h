/*
 * secret.h - a node's private key: an Ed25519 key in a PEM file (PKCS #8), without a passphrase.
 */
#ifndef SLUICE_AUDIT_SIGN_SECRET_H
#define SLUICE_AUDIT_SIGN_SECRET_H

#include "config/config.h"
#include "audit/tree/note.h"

#define SECRET_FILE "signing.key" /* in the data directory */

/* Reads audit.key_file, or else the node's own file, which is made if it is missing. Returns 0, or
 * a negative errno with a sentence. */
int secret_load(uint8_t ret[NOTE_KEY_BYTES], const struct config *c, char why[NOTE_WHY_BYTES]);

#endif
