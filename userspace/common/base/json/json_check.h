/*
 * json_check.h - checks that a text is one JSON object, in one pass and without allocating.
 *
 * It is as strict as json_tree.h, which reads every text that passes: RFC 8259, UTF-8 alone, no
 * name twice in an object, exponents of nine digits. json_scan.h walks such a text.
 *
 * Thread:  any.
 * Memory:  128 KiB of stack, of which it touches less than three times the size of the text.
 * Limits:  JSON_CHECK_BYTES_MAX, JSON_CHECK_DEPTH_MAX.
 */
#ifndef SLUICE_BASE_JSON_JSON_CHECK_H
#define SLUICE_BASE_JSON_JSON_CHECK_H

#include <stddef.h>

#define JSON_CHECK_BYTES_MAX 65535u
/* Less than JSON_TREE_DEPTH_MAX, so that the object can still be read inside of others. */
#define JSON_CHECK_DEPTH_MAX 48u

/* Returns NULL, or a sentence that says what is wrong *ret_at bytes into the text. */
const char *json_check(const char *text, size_t bytes, size_t *ret_at);

#endif
