/*
 * credentials.h - finds passwords and keys that an author has written into a rule.
 *
 * A definition goes into the log, and so into every backup and bucket, where nobody can take it
 * back. This only looks at definitions on their way there: stored rules are read without it.
 *
 * It knows a credential by its name (`X-Api-Key`, `?token=`), or by its form (`Bearer ...`, a long
 * random part of a URL's path). It cannot know one with an ordinary name and form.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_DELIVER_CREDENTIALS_H
#define SLUICE_DELIVER_CREDENTIALS_H

#include "deliver/definition.h"

/* Returns 0; -ENOMEM; or -EINVAL with a sentence, which names the place and never the value. The
 * credentials of `stored`, which may be NULL, are in the log already, and are overlooked. */
int credentials_find(const struct rule_definition *d, const struct rule_definition *stored,
                     char error[TARGET_ERROR_BYTES]);

#endif
