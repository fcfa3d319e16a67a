/*
 * encoding.h - finds out how a text was written, and makes UTF-8 of it.
 *
 * Every reader of users' files begins here: events from JSON and CSV, and the configuration. UTF-8
 * is read with or without a byte order mark, and UTF-16 with one, by iconv(3). Input that is no
 * text, such as a compressed file, is refused by its name.
 *
 * Thread:  any; nothing is kept.
 * Memory:  the caller's.
 */
#ifndef SLUICE_BASE_ENCODING_H
#define SLUICE_BASE_ENCODING_H

#include <stddef.h>
#include <stdint.h>

#define ENCODING_LOOK_BYTES 4u /* that many first bytes say it, or the whole of a shorter input */

enum encoding { ENCODING_UTF8, ENCODING_UTF16_LE, ENCODING_UTF16_BE };

/* Looks at the first bytes of an input. NULL when it can be read: *ret says how it is written, and
 * *ret_mark_bytes how long its byte order mark is. Otherwise a few words that say what it is and
 * what helps, for a message. */
const char *encoding_detect(const void *first, size_t bytes, enum encoding *ret,
                            size_t *ret_mark_bytes);

/* From UTF-16 to UTF-8; returns how many bytes were written, at most 3 for every 2 of text. A
 * character of which a part is missing is left for the next call (*ret_used says how much was
 * read), unless last is set. A broken character becomes the byte 0xff, which is never part of
 * UTF-8, so a later check of the text refuses it. */
size_t encoding_from_utf16(enum encoding encoding, const void *text, size_t bytes, bool last,
                           char *ret, size_t *ret_used);

#endif
