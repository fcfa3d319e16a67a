/*
 * foreign.h - names the kinds of files that Sluice does not read, with the way to load them.
 *
 * Any thread; nothing is allocated.
 */
#ifndef SLUICE_IMPORT_FILE_FOREIGN_H
#define SLUICE_IMPORT_FILE_FOREIGN_H

#include <stddef.h>

/* Each returns the rest of a sentence that begins with the file's name, or NULL. */

/* By the signature in its first bytes. */
const char *foreign_by_signature(const void *head, size_t bytes);
/* By the look of its beginning, in UTF-8: FIX, XML, or no text at all. */
const char *foreign_by_text(const char *text, size_t bytes);
/* A zip archive that has a member of this name. */
const char *foreign_by_member(const char *name);

#endif
