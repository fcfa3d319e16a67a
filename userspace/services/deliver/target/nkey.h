/*
 * nkey.h - finds the public nkey of a NATS user from its seed, because libnats wants both.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_DELIVER_TARGET_NKEY_H
#define SLUICE_DELIVER_TARGET_NKEY_H

#include <stddef.h>

#define NKEY_PUBLIC_BYTES 57u /* with its NUL */

/* Returns 0, or -EINVAL if the text is not the seed of a user. */
int nkey_public(char ret[NKEY_PUBLIC_BYTES], const char *seed, size_t bytes);

#endif
