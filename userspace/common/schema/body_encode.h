/*
 * body_encode.h - makes a body of JSON values, or of the cells of a table.
 *
 * It takes what body_put_json() writes, and protobuf's own JSON. It writes what Google's serializer
 * writes: fields by their numbers, packed numbers, and no defaults. A map keeps the given order.
 * Nothing is cut or left out, so a value that its field cannot have is refused.
 *
 * Thread:  one draft, one thread.
 * Memory:  borrows the values until body_draft_encode(). A cell with JSON gets a tree on the heap.
 * Errors:  -EINVAL and `error`, which begins with the path of `field`, and quotes no value.
 */
#ifndef SLUICE_SCHEMA_BODY_ENCODE_H
#define SLUICE_SCHEMA_BODY_ENCODE_H

#include "base/json/json_tree.h"
#include "schema/body.h"

/* Without a node, the value is the text of a cell. A message, a list or a map is JSON there. */
struct body_given {
    struct value value;
    const struct json_tree *tree;
    const struct json_node *node;
};

struct body_draft {
    const struct schema *schema;
    struct body_given given[1 + SCHEMA_FIELDS_MAX]; /* by the places of the fields in the schema */
    const struct schema_field *field;
    char error[SCHEMA_ERROR_BYTES];
    size_t bytes;
    uint8_t body[BODY_BYTES_LIMIT + 64]; /* with room for a value and the heads around it */
};

static inline struct body_given body_given_of(const struct json_tree *t, const struct json_node *n)
{
    return (struct body_given){ n->value, t, n };
}

void body_draft_init(struct body_draft *d, const struct schema *s);
/* Gives a value to the message, or to a field that is not inside a list or a map. */
int body_draft_add(struct body_draft *d, const struct schema_field *f, struct body_given given);
/* Sets `body` and `bytes`. The result fits the schema. */
int body_draft_encode(struct body_draft *d);

/* Finds a field by a path like leg.price, from a message on. Letter case, blanks, "_" and "-" make
 * no difference. Returns NULL and a sentence if there is none, or if it is in a list or a map. */
const struct schema_field *body_field_at(const struct schema_field *message, const char *path,
                                         char error[SCHEMA_ERROR_BYTES]);

#endif
