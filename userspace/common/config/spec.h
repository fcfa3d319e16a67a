/*
 * spec.h - reads the values of a rule's definition from YAML, and says where one is wrong.
 *
 * Thread:  any; no state.
 * Errors:  -EINVAL: struct text_fault has the line, the column and a sentence.
 */
#ifndef SLUICE_CONFIG_SPEC_H
#define SLUICE_CONFIG_SPEC_H

#include <stdint.h>
#include <stdio.h>

#include "base/text_fault.h"
#include "config/yaml.h"

/* Names the place of n. Returns -EINVAL. */
int spec_fault(struct text_fault *ret, const struct yaml_node *n, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* n must be a group that has no other keys than these, which end with NULL. `what` names it. */
int spec_keys(const struct yaml_node *n, const char *what, const char *const *keys,
              struct text_fault *f);

/* Each of these reads one key of a group, and leaves *ret as it is if the group lacks the key. */

/* The text is borrowed from the document. It is not empty, and has no line break or tab. */
int spec_text(const struct yaml_node *group, const char *key, size_t bytes_max, const char **ret,
              struct text_fault *f);
/* Replaces a spelling like on or 1 in the document by true or false. The log gets the document as
 * JSON, which has no other spelling. */
int spec_bool(const struct yaml_node *group, const char *key, bool *ret, struct text_fault *f);
int spec_number(const struct yaml_node *group, const char *key, uint32_t min, uint32_t max,
                uint32_t *ret, struct text_fault *f);
/* A decimal number like 1.5. */
int spec_real(const struct yaml_node *group, const char *key, double min, double max, double *ret,
              struct text_fault *f);
/* A number and a unit: 250ms, 1.5s, 5m, 2h, 1d. */
int spec_time(const struct yaml_node *group, const char *key, uint32_t min_ms, uint32_t max_ms,
              uint32_t *ret_ms, struct text_fault *f);
/* The place of its text among the words, which end with NULL. */
int spec_word(const struct yaml_node *group, const char *key, const char *const *words,
              unsigned *ret, struct text_fault *f);

/* Reads a decimal number without sign or exponent, and returns its end; NULL: there is none. */
const char *spec_read_real(const char *text, double *ret);
/* The same for a number with a unit of time. */
const char *spec_read_time(const char *text, double *ret_ms);

/* Writes n as JSON on one line. Numbers keep their digits. Returns the last node that begins at or
 * before the byte `at` of the stream, for messages about the JSON. */
const struct yaml_node *spec_json(FILE *out, const struct yaml_node *n, long at);

#endif
