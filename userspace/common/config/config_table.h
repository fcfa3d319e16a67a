/*
 * config_table.h - the table of config keys, private to config*.c.
 */
#ifndef SLUICE_CONFIG_CONFIG_TABLE_H
#define SLUICE_CONFIG_CONFIG_TABLE_H

#include "config/config.h"
#include "config/yaml.h"

#define KiB 1024ull
#define MiB (1024ull * KiB)
#define GiB (1024ull * MiB)

enum config_type {
    TYPE_NUMBER,     /* uint32_t */
    TYPE_SIZE,       /* uint64_t, in bytes; quantity.h has the units */
    TYPE_BOOL,       /* bool */
    TYPE_NAME,       /* char[]: [A-Za-z0-9._-]; empty only if the default is */
    TYPE_PATH,       /* char[] */
    TYPE_CHOICE,     /* uint32_t: an enumeration, 0 for the first of its choices */
    TYPE_ENDPOINT,   /* struct config_endpoint: ADDRESS:PORT, or empty */
    TYPE_ADDRESSES,  /* struct config_addresses */
    TYPE_NETWORKS,   /* struct config_networks */
    TYPE_UIDS,       /* struct config_uids */
    TYPE_INTERFACES, /* struct config_interfaces */
    TYPE_MEMBERS,    /* struct config_members */
    TYPE_TEXTS,      /* struct config_texts */
    TYPE_SOME_TEXTS, /* the same, but one text needs no list, and is printed without one */
    TYPE_CALENDARS,  /* struct calendar_set *, built by config_calendar.c */
    TYPE_FUNCTIONS,  /* struct config_functions, built by config_functions.c */
    TYPE_FEEDS,      /* struct config_feeds, built by config_feeds.c */
};

struct config_key {
    const char *path;
    enum config_type type;
    uint32_t offset, bytes;
    const char *const *choices; /* CHOICE: their names, and NULL behind the last */
    uint64_t min, max;          /* NUMBER, SIZE */
    const char *value_default;  /* as it would stand in the file */
    const char *help;           /* sentences; lines end with \n */
};

extern const struct config_key config_keys[];
extern const uint32_t config_keys_n;

/* config_value.c: one scalar or list, checked and stored in the struct that the key belongs to.
 * Returns 0 or -EINVAL. */
int config_value_set(void *into, const struct config_key *key, const struct yaml_node *n,
                     const char *file, char error[CONFIG_ERROR_BYTES]);

/* config_feeds.c: returns NULL, or what is wrong with the line. */
const char *config_line_fault(const struct config_line *l);

/* The value as it would stand in the file. */
void config_value_text(const struct config *c, const struct config_key *key,
                       char ret_text[CONFIG_VALUE_BYTES]);

/* A number as it would stand in the file: 65536 of a size is 64KiB. */
void config_number_text(const struct config_key *key, uint64_t number, char *ret_text,
                        size_t ret_bytes);

/* "a, b or c": the choices of a TYPE_CHOICE. */
void config_choices_text(const struct config_key *key, char *ret_text, size_t ret_bytes);

uint32_t config_count_items(const struct config *c, const struct config_key *key);

/* Item i of a list, without quotes. */
void config_item_text(const struct config *c, const struct config_key *key, uint32_t i,
                      char ret_text[CONFIG_ITEM_BYTES]);

/* config_calendar.c */
int config_calendars_set(struct calendar_set *set, const struct yaml_node *n, const char *file,
                         char error[CONFIG_ERROR_BYTES]);

/* config_feeds.c */
int config_feeds_set(struct config_feeds *ret, const struct yaml_node *n, const char *file,
                     char error[CONFIG_ERROR_BYTES]);

/* config_functions.c */
int config_functions_set(struct config_functions *ret, const struct yaml_node *n, const char *file,
                         char error[CONFIG_ERROR_BYTES]);

#endif
