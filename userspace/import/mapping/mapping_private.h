/*
 * mapping_private.h - a compiled mapping, and the state of a mapper, for the files of this folder.
 */
#ifndef SLUICE_IMPORT_MAPPING_MAPPING_PRIVATE_H
#define SLUICE_IMPORT_MAPPING_MAPPING_PRIVATE_H

#include "base/json/json_tree.h"
#include "import/csv/local_time.h"
#include "import/json/quick_json_private.h"
#include "import/mapping/mapper.h"

#define MAPPING_FIELDS_MAX 64u
#define MAPPING_PATHS_MAX  512u
#define MAPPING_STEPS_MAX  1024u
#define MAPPING_PARTS_MAX  16u /* of a join or a digest */

/* One step of a path: to a member of an object, or to a value of a list. */
struct mapping_step {
    const char *name;    /* NULL: into a list */
    uint32_t number;     /* the name's bytes, or the place in the list */
    uint64_t head, mask; /* the name's first eight bytes, and those of them that it has */
};

struct mapping_path {
    const struct mapping_step *step, *end; /* no steps: the whole object */
    uint64_t bit;                          /* json_name_bit() of the first step, or all bits */
    const char *text;                      /* as it is written */
};

struct mapping_paths {
    const struct mapping_path *at, *end;
};

/* The units of times beside those of enum form_time_unit. */
enum { MAPPING_UNIT_UNSAID = -1, MAPPING_UNIT_AUTO = -2 };

struct mapping_field {
    const char *name;           /* of an attribute: its key */
    uint8_t member;             /* enum member */
    uint8_t details;            /* the tags of the details that have it, as bits; 0: all events */
    bool optional, digests;     /* digests: `parts` are hashed, not joined */
    bool arrival;               /* the default is the time of arrival */
    struct mapping_paths from;  /* the first one that has a value counts */
    struct mapping_paths parts; /* if none has */
    uint64_t bits;              /* an object without any of these names gives it nothing to do */
    const char *separator;      /* of joined parts */
    const char *fallback;       /* the constant or the default; NULL: there is none */
    const struct yaml_node *values;
    uint32_t bytes_max;          /* texts */
    int unit;                    /* decimals: of 10^-unit; times: enum form_time_unit, or above */
    int round;                   /* decimals; TEXT_EXACT: not rounded */
    struct local_time local;     /* times */
    struct mapping_field *level; /* levels: price, size and orders */
};

/* A size is required if its price is among the members `seen`. */
static inline bool mapping_field_is_required(const struct mapping_field *f, uint64_t seen)
{
    const uint64_t always = BIT(SOURCE) | BIT(ID) | BIT(TIMESTAMP) | BIT(OPEN) |
                            ((seen & BIT(CANCELS)) == 0 ? BIT(PRICE) : 0);

    _Static_assert((PRICES << 1 & SIZES) == SIZES, "each size follows its price");
    return !f->optional && !f->arrival && (BIT(f->member) & (always | (seen & PRICES) << 1)) != 0;
}

enum mapping_input { MAPPING_JSON, MAPPING_CSV, MAPPING_DYNAMODB };
enum mapping_rest { MAPPING_KEEP, MAPPING_WHOLE, MAPPING_DROP, MAPPING_REFUSE };

struct mapping {
    struct yaml_doc doc; /* has the texts */
    const char *description;
    enum mapping_input input;
    enum mapping_rest rest;
    bool stores_invalid; /* as an event of another type */
    bool has_bars;       /* it has the field `close` */
    bool rounds;         /* prices and sizes lose the decimals that do not fit */
    char separator;
    const struct yaml_node *columns; /* NULL: a table has a header */
    struct mapping_paths ignored;
    uint32_t fields, paths, steps;
    struct mapping_field field[MAPPING_FIELDS_MAX]; /* by member, so the type is the first */
    struct mapping_field level[2][3];
    struct mapping_path path[MAPPING_PATHS_MAX];
    struct mapping_step step[MAPPING_STEPS_MAX];
};

struct mapper {
    const struct mapping *mapping;
    const struct mapping_context *context;
    struct mapping_fault *fault;
    struct mapping_fault left_out; /* the first one that cost the event its detail */
    struct json_tree tree;
    const char *text;     /* of the tree */
    uint64_t names;       /* the bits of the object's members */
    uint32_t by_name[64]; /* for each of these bits, the first member that has it */
    bool assigned_time;
    bool may_not_fit; /* a price or size has many digits or decimals */
    struct quick_json event;
    uint32_t made_bytes;
    char made[4096]; /* texts that were joined or hashed */
    uint32_t used;   /* members of the object that have become fields */
    const struct json_node *use[MAPPING_FIELDS_MAX * MAPPING_PARTS_MAX];
    char plain[MAPPER_OBJECT_BYTES_MAX]; /* an item of DynamoDB as an ordinary object */
    char rest[MAPPER_OBJECT_BYTES_MAX];  /* the members that are kept */
    uint8_t fields[QUICK_EVENT_BYTES_MAX];
};

/* mapping_value.c */
/* Writes the fault, and returns -EINVAL. */
int mapper_refuse(struct mapper *x, const char *member, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Puts a value into x->event, or into *level. Returns 1, 0 if it stands for none, or -EINVAL. */
int mapper_value_set(struct mapper *x, const struct mapping_field *f, const char *member,
                     struct text value, struct level *level);
/* Rounds the prices or the sizes of x->event, so that they fit at one scale. Returns false if a
 * price would become 0. */
bool mapper_decimals_fit(struct mapper *x, bool are_prices);

/* mapping_dynamodb.c: writes x->tree to x->plain without DynamoDB's types. Returns its bytes, or
 * -EINVAL. */
ssize_t mapper_dynamodb_unwrap(struct mapper *x);

#endif
