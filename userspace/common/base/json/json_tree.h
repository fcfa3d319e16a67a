/*
 * json_tree.h - a JSON text as a tree that keeps numbers as they are written, and knows where
 * everything stands in the text.
 *
 * Strict (RFC 8259): UTF-8 alone, nothing behind the value, and no name twice in an object.
 * Names, texts and numbers have a NUL behind them. Names and texts may also have one inside.
 * Eight bytes can be read from where a name begins, however short it is.
 *
 * Thread:  any; a tree does not change once it is read.
 * Memory:  allocated in json_tree_read(): as much as the text, and 48 bytes for each value. The
 *          text is not needed afterwards.
 * Limits:  JSON_TREE_DEPTH_MAX, JSON_TREE_BYTES_MAX, exponents of nine digits.
 * Errors:  -EINVAL: struct text_fault says what is wrong and where. -ENOMEM.
 */
#ifndef SLUICE_BASE_JSON_JSON_TREE_H
#define SLUICE_BASE_JSON_JSON_TREE_H

#include <stddef.h>
#include <stdint.h>

#include "base/text_fault.h"
#include "base/value.h"

#define JSON_TREE_BYTES_MAX (1u << 20)
#define JSON_TREE_DEPTH_MAX 64u

struct json_node {
    struct value value;
    const char *name; /* of a member */
    uint32_t name_bytes;
    uint32_t first, next; /* the first value in a list or an object, and the next one; 0: none */
    uint32_t at;          /* where it begins in the text: of a member, its name */
    uint32_t end;         /* where its value ends */
};

struct json_tree {
    struct json_node *node; /* node[1] is the whole; 0 stands for none */
    uint32_t nodes, room;
    char *texts;
    size_t texts_room;
    size_t bytes_max; /* of a text for json_tree_read_first(), if above JSON_TREE_BYTES_MAX */
    unsigned depth;   /* of its deepest list or object */
};

/* json_tree_fini() is due also after a failure. */
int json_tree_read(struct json_tree *ret, const char *text, size_t bytes, struct text_fault *fault);
/* The same, but the caller judges the numbers: NaN, Infinity, -Infinity, and every run of digits,
 * signs, points and exponents that begins with a digit or a minus. Programs write those. */
int json_tree_read_loose(struct json_tree *ret, const char *text, size_t bytes,
                         struct text_fault *fault);
/* Reads the value at the beginning of the text, whatever follows it, into a tree that is zeroed or
 * was read before. Its memory is used again, and grows only if it has to. */
int json_tree_read_first(struct json_tree *t, const char *text, size_t bytes,
                         struct text_fault *fault);
void json_tree_fini(struct json_tree *t);

static inline const struct json_node *json_node_at(const struct json_tree *t, uint32_t i)
{
    return i != 0 ? &t->node[i] : NULL;
}

/* One bit of 64, which tells most names apart. */
static inline uint64_t json_name_bit(const char *name, uint32_t bytes)
{
    const uint32_t ends = bytes > 0 ? (uint8_t)name[0] << 8 | (uint8_t)name[bytes - 1] : 0;

    return UINT64_C(1) << ((ends << 8 | (bytes & 0xff)) * 0x9e3779b1u >> 26);
}

/* A loop over the values of a list, or the members of an object. */
#define JSON_EACH(entry, tree, parent)                                                             \
    for (const struct json_node *entry = json_node_at(tree, (parent)->first); entry != NULL;       \
         entry = json_node_at(tree, entry->next))

#endif
