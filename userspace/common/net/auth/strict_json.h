/*
 * strict_json.h - a JSON object from somebody who is not known yet: bounded, and with one meaning.
 *
 * Refused are names that are there twice (programs disagree on which of them counts), objects and
 * arrays that are nested too deeply, and numbers that do not fit.
 *
 * Thread:  any.
 * Memory:  what jansson allocates: some 50 bytes for each value, so the caller bounds the text.
 */
#ifndef SLUICE_NET_AUTH_STRICT_JSON_H
#define SLUICE_NET_AUTH_STRICT_JSON_H

#include <jansson.h>
#include <stddef.h>

/* NULL: it is no such object. To be freed with json_decref(). */
json_t *strict_json_object(const char *text, size_t bytes);

#endif
