/*
 * mapping_set.h - mappings by their names, which users know as formats: the ready ones of
 * import/formats/, which are built into the programs, and a cluster's own.
 *
 * Thread:  any. One thread at a time holds and releases a set.
 * Memory:  allocated in mapping_set_make(), and freed by the last mapping_set_release().
 */
#ifndef SLUICE_IMPORT_MAPPING_MAPPING_SET_H
#define SLUICE_IMPORT_MAPPING_MAPPING_SET_H

#include "import/mapping/mapper.h"

#define MAPPING_NAME_MAX 48u
#define MAPPING_STRICT   "strict" /* the name of Sluice's own form, which has no mapping */

struct named_mapping {
    const char *name, *text;
    const struct mapping *mapping; /* NULL: it does not compile on this machine, */
    const char *error;             /* for this reason */
};

/* A list of mappings is a run of texts, each with its NUL: a name, its YAML, the next name ... */
extern const char mapping_ready_list[];
extern const size_t mapping_ready_list_bytes;

/* The YAML with this name, or NULL. */
const char *mapping_list_find(const char *list, size_t bytes, const char *name);
/* The name after this one. */
const char *mapping_list_next(const char *name);

/* Is the format's name the vendor's, or does it begin with that and a '-'? */
bool mapping_is_of_vendor(const char *name, const char *vendor);
/* Writes the names of the vendor's ready formats, with commas. Returns how many there are. */
unsigned mapping_vendor_names(const char *vendor, char *to, size_t bytes_max);

/* Is it 1 to 48 letters, digits, '_' and '-', with a letter or a digit first? */
bool mapping_name_is_good(const char *name);

struct mapping_set;

/* The ready mappings and those of the list, which win: a later release may bring a ready one with
 * the name of a cluster's own. Ready ones but `open` are compiled when they are first found.
 * Returns NULL without memory. */
struct mapping_set *mapping_set_make(const char *list, size_t bytes);
/* Returns s with one more holder if it was made of the same list, else NULL. s may be NULL. */
struct mapping_set *mapping_set_share(struct mapping_set *s, const char *list, size_t bytes);
void mapping_set_release(struct mapping_set *s); /* safe on NULL */

/* Returns NULL if there is none. s may be NULL. */
const struct named_mapping *mapping_set_find(const struct mapping_set *s, const char *name);

/* The format that claims a file, or NULL. *ret_second is another one that does, or NULL. */
const struct named_mapping *mapping_set_recognise(const struct mapping_set *s, struct mapper *x,
                                                  const struct mapping_sample *sample,
                                                  const struct named_mapping **ret_second);

/* Does this value of http.format name a mapping? */
bool mapping_is_named(const char *format);

#endif
