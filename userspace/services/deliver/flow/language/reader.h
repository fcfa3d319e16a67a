/*
 * reader.h - what all readers of a definition's parts share: the memory of the machine, the first
 * fault with its place, and a cursor in the string that holds a path or a function.
 *
 * Thread:  the caller's.
 * Memory:  all that asl_alloc() gives is freed together.
 * Errors:  a function that fails returns false or NULL. The first error stays in `rc` and `fault`.
 */
#ifndef SLUICE_DELIVER_FLOW_LANGUAGE_READER_H
#define SLUICE_DELIVER_FLOW_LANGUAGE_READER_H

#include "deliver/flow/language/data.h"

#define ASL_NESTING_MAX 10u /* of functions, and of filters and their parentheses */

struct asl_block;

struct asl_reader {
    const char *text;
    struct json_tree tree;
    struct text_fault *fault;
    int rc;
    const char *state; /* the name of the one that is being read, or NULL */
    struct asl_block *blocks;
    bool reads_context;

    const struct json_node *node; /* the string in which the cursor is */
    const char *at;
    unsigned nesting;
};

/* Zeroed. */
[[nodiscard]] void *asl_alloc(struct asl_reader *r, size_t bytes);
void asl_blocks_free(struct asl_block *blocks);
/* A terminated copy. Its `at` is NULL without memory. */
struct asl_text asl_keep(struct asl_reader *r, struct asl_text text);
/* The same of a buffer, which it frees. */
struct asl_text asl_keep_buffer(struct asl_reader *r, struct buffer *b);

/* These two return false. The second one names the cursor's string and its place in it. */
bool asl_refuse(struct asl_reader *r, const struct json_node *node, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
bool asl_refuse_here(struct asl_reader *r, const char *what);

/* A member of an object, or NULL. */
const struct json_node *asl_field(const struct asl_reader *r, const struct json_node *object,
                                  const char *name);
/* Refuses a value of another kind, an empty list, and a string that holds a NUL. */
bool asl_expect(struct asl_reader *r, const struct json_node *node, enum value_kind kind);
/* The member if it is there and of this kind. Otherwise it is refused. */
const struct json_node *asl_require(struct asl_reader *r, const struct json_node *object,
                                    const char *name, enum value_kind kind);
/* Is the word in this list, which has a blank between its words? */
bool asl_listed(const char *words, const char *word);
/* Refuses all members of an object but Comment and those in the list. `what` is "a Task state". */
bool asl_fields_check(struct asl_reader *r, const struct json_node *object, const char *what,
                      const char *words);

/* Puts the cursor at the start of a string. */
bool asl_cursor_set(struct asl_reader *r, const struct json_node *node);
/* Skips blanks, and then the word if it is there. */
bool asl_take(struct asl_reader *r, const char *word);

/* A backslash escapes the string's own quote and a backslash, and in a function also a brace. Any
 * other one is an error in a function, and a character in a path. The template of States.Format
 * keeps the escapes of braces and backslashes for later. */
enum asl_quoting { ASL_IN_PATH, ASL_IN_CALL, ASL_IN_FORMAT };

/* Reads a quoted string, a number, true, false or null, and gives it as JSON. */
struct asl_text asl_literal_read(struct asl_reader *r, enum asl_quoting quoting);

#endif
