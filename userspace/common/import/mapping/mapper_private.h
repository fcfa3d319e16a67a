/*
 * mapper_private.h - the state of a mapper, for the files of this folder.
 *
 * A record is a JSON object, an element of a list, or a row. The cells of a row are nodes like
 * those of an object, so that one code reads the fields of both. Unless a function says otherwise,
 * it returns -EINVAL with x->fault.
 */
#ifndef SLUICE_IMPORT_MAPPING_MAPPER_PRIVATE_H
#define SLUICE_IMPORT_MAPPING_MAPPER_PRIVATE_H

#include "import/csv/csv_row.h"
#include "import/mapping/mapper.h"
#include "import/mapping/mapping_private.h"

#define MAPPER_RECORD_BYTES_MAX 262144u
#define MAPPER_LEVELS_MAX       262144u /* on one side of a book, before it is split */

struct book_level {
    struct level level;
    uint32_t place; /* among those of its side, as they came */
    bool is_ask;
};

struct book_side {
    struct book_level *at;
    size_t levels, room;
    size_t left_out;   /* levels of a snapshot that are empty, repeated or unreadable */
    size_t before_odd; /* as in struct mapped_side */
};

/* An event whose fields are read. */
struct draft {
    struct book_side side[2];
    bool may_not_fit; /* a price or size has many digits or decimals */
    bool is_rounded;  /* so that it fits */
    bool needs_order; /* its levels come in any order, and may be empty */
    bool has_more;    /* another part follows */
    bool joins;       /* the next rows may have more of its levels */
    bool has_arrival_time;
    bool has_default_volume;
    /* With --bar-time end: is its time a date alone, and in which zone is it read? */
    bool has_only_date;
    const struct zone *zone;
    bool has_unread_value; /* the record has a value for a field, and it does not fit */
    unsigned notices;      /* enum csv_notice */
    bool is_bare;          /* `invalid: store` has taken its detail away */
    uint64_t key;          /* which those rows have in common */
    uint64_t line;
    uint32_t part; /* of a book that is split, from 0 */
    struct event_extra extra;
    struct quick_json event;
};

/* The state of a symbol in one input. */
struct symbol_memory {
    uint64_t hash, input;
    uint64_t snapshot_key; /* of the joined rows that came last, if they were a snapshot */
    uint64_t lost_key;     /* the same of a snapshot of which a row was refused */
    uint64_t book_ns;      /* the time of its last book, in a mapping that is in order */
    bool lacks_snapshot, has_changed; /* has_changed: that book was no snapshot */
    uint8_t known;                    /* which of `last`, as bits */
    struct decimal last[MAPPING_UNCHANGED_FIELDS];
};

/* Where paths begin. */
struct scope {
    const struct json_node *root, *parent, *record;
    const struct json_node *item;  /* not NULL: it is or has the record, an event of the bus */
    const struct json_node *keyed; /* the member whose name is $key */
};

struct mapper {
    bool allows_odd_levels;
    const struct mapping *mapping;
    const struct mapping_context *context;
    uint64_t input; /* counts them */
    uint64_t line;
    uint32_t events;    /* of this call */
    int stopped;        /* by `take` */
    bool has_one_event; /* a book cannot be split */
    bool is_table;
    bool pointed_seen;    /* in a field with whole_unit */
    uint64_t counts_seen; /* numbers with `whole_below` */
    unsigned wholes_seen; /* the kinds of prices without a point: bits of mapper_value.c */
    bool has_lost_row;
    uint64_t cases_off_path;    /* those whose `path` the file does not fit, as bits */
    struct order_books *orders; /* NULL before the input's first order */
    uint64_t checked_input;     /* `input`, once mapper_doubts_find() has seen its first event */
    uint64_t swapped_input; /* `input`, while its bars have the volume in the place of its worth */
    /* In a recording, an event without a time takes the newest one so far. The objects before the
     * first time are only searched for one, and wait. */
    bool is_recording, is_searching, lacks_time;
    uint64_t newest_ns;
    char *waiting; /* of each object its line, its bytes and its text */
    size_t waiting_bytes, waiting_room;
    struct scope scope;
    struct draft *draft, *held;
    bool holds;
    size_t field_bytes; /* of x->written, before the extra */
    struct text source; /* the context's */
    char bus_source[65];
    struct mapping_fault fault;
    struct mapping_fault mismatch; /* see mapper_mismatch(); without one, its sentence is "" */
    struct mapping_fault left_out; /* the first one that cost the event its detail */

    struct json_tree tree;
    const char *text;              /* of the tree or the row */
    const struct json_node *named; /* the object that the next two are about */
    uint64_t names;                /* the bits of its members */
    uint32_t by_name[64];          /* for each of these bits, the first member that has it */
    /* Each element of a list may follow a path into the object around it. That is done once. */
    uint64_t object; /* counts them */
    struct outer_path {
        uint64_t object;
        const struct json_node *from, *to;
    } outer[MAPPING_PATHS_MAX];
    struct json_node key, file_part[MAPPING_SLOTS_MAX];

    /* Cells count from 1, and cell[0] is that of a column which the table does not have. */
    unsigned columns, nameless_columns;
    unsigned level_number, level_numbers; /* {n}: the one that is read, and the last one plus 1 */
    uint32_t found_slots;                 /* the numbered paths that have columns, as bits */
    char *header;                         /* has the names, unless the mapping has them */
    const struct json_node *cell_of[MAPPING_PATHS_MAX];
    struct json_node row, cell[1 + CSV_COLUMNS_MAX];
    uint16_t numbered[MAPPING_SLOTS_MAX][CSV_COLUMNS_MAX];

    struct zone *zone; /* the context's */
    char zone_name[64];
    struct local_recent recent;
    struct symbol_memory *symbol;
    uint32_t symbols, lost_snapshots;
    struct equal_events *equal;
    sluice_v1_Event *row_event; /* for `ids: rows`; room for row_id_say() follows it */

    uint32_t made_bytes;
    char made[4096];       /* texts that were joined or hashed */
    char held_texts[4096]; /* of x->held */
    uint32_t used;         /* members of the record that have become fields */
    const struct json_node *use[MAPPING_CASE_FIELDS_MAX * MAPPING_PARTS_MAX];
    struct draft drafts[2];
    char plain[MAPPER_RECORD_BYTES_MAX]; /* an item of DynamoDB, or a row, as an ordinary object */
    char rest[MAPPER_RECORD_BYTES_MAX];  /* the members that are kept */
    uint8_t written[QUICK_EVENT_BYTES_MAX + 2 * UINT16_MAX];
    uint8_t shortened[QUICK_EVENT_BYTES_MAX]; /* the same event, for its digest */
};

/* mapper.c */
/* These two give a result to `take`, unless that has stopped. */
void mapper_give(struct mapper *x, const struct mapped *result);
void mapper_give_fault(struct mapper *x, uint64_t line);
/* Writes the fault, and returns -EINVAL. */
int mapper_refuse(struct mapper *x, const char *member, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Applies the mapping to a row, or to an object or list of x->tree. */
void mapper_record(struct mapper *x, const struct json_node *root);

/* mapper_doubts.c: adds to the draft's notices, for a record whose fields are taken. A record with
 * two values for a price or size loses its detail. */
void mapper_doubts_find(struct mapper *x, const struct mapping_case *k);
/* Has the record a value for the field, or a price under a name that the mapping does not read? */
bool mapper_has_value_for(struct mapper *x, const struct mapping_field *f);

/* mapper_path.c */
bool mapper_has_name(const struct json_node *n, const struct mapping_step *s);
const struct json_node *mapper_step(const struct mapper *x, const struct json_node *from,
                                    const struct mapping_step *s);
const struct json_node *mapper_base(struct mapper *x, const struct json_node *record,
                                    const struct mapping_path *p);
/* The node at the end of a path, or NULL. */
const struct json_node *mapper_walk(struct mapper *x, const struct json_node *record,
                                    const struct mapping_path *p);
/* Speeds up the paths into this object. */
void mapper_names_note(struct mapper *x, const struct json_node *object);
bool mapper_case_fits(struct mapper *x, const struct mapping_case *k);

static inline const struct json_node *
mapper_follow(struct mapper *x, const struct json_node *record, const struct mapping_path *p)
{
    const struct json_node *cell = x->is_table ? x->cell_of[p->number] : NULL;

    return cell != NULL ? cell : mapper_walk(x, record, p);
}

/* null and "" are no values. */
static inline bool mapper_has_value(const struct json_node *n)
{
    return n != NULL && n->value.kind != VALUE_NULL &&
           (n->value.kind != VALUE_TEXT || n->value.bytes > 0);
}

static inline bool mapper_is_nested(const struct json_node *n)
{
    return n->value.kind == VALUE_LIST || n->value.kind == VALUE_OBJECT;
}

static inline struct text mapper_scalar(const struct json_node *n)
{
    return n->value.kind == VALUE_TRUE    ? (struct text){ "true", 4 }
           : n->value.kind == VALUE_FALSE ? (struct text){ "false", 5 }
                                          : (struct text){ n->value.text, n->value.bytes };
}

/* The first path that has a value, or NULL. */
static inline const struct mapping_path *mapper_try(struct mapper *x,
                                                    const struct json_node *record,
                                                    struct mapping_paths paths,
                                                    const struct json_node **ret)
{
    for (const struct mapping_path *p = paths.at; p != paths.end; p++) {
        if (mapper_has_value(*ret = mapper_follow(x, record, p)))
            return p;
    }
    return NULL;
}

/* The event's detail, as in mapping_field.details. */
static inline unsigned mapper_detail_bit(const struct quick_json *q)
{
    return q->detail != 0 ? 1u << (q->detail - sluice_v1_Event_trade_tag) : 0;
}

/* A node has become a field, so it does not belong to the rest. */
static inline void mapper_use(struct mapper *x, const struct json_node *n)
{
    if (x->used < COUNT(x->use))
        x->use[x->used++] = n;
}

/* mapper_table.c: writes the cells that `wanted` picks, or all, as an object. Returns its end, or
 * NULL with a fault. */
char *mapper_row_put(struct mapper *x, char to[MAPPER_RECORD_BYTES_MAX],
                     bool (*wanted)(const struct mapper *x, const struct json_node *n));
int mapper_cells_take(struct mapper *x, const struct csv_row *row);

/* mapper_field.c */
/* Fills x->draft. */
int mapper_fields_take(struct mapper *x, const struct mapping_case *k);
/* Reads a field into x->draft, or into *level. Returns 1, or 0 if it has no value. */
int mapper_field_take(struct mapper *x, const struct json_node *record,
                      const struct mapping_field *f, struct book_level *level);

/* mapper_value.c and mapper_time.c */
/* Puts a value into x->draft, or into *level. Returns 1, or 0 if it stands for none. */
int mapper_value_set(struct mapper *x, const struct mapping_field *f, const char *member,
                     struct text value, struct book_level *level);
/* Rounds the prices or the sizes, so that they fit at one scale. Returns false if a price would
 * become 0. */
bool mapper_decimals_fit(struct draft *d, bool are_prices);

/* A value on its way into a field. */
struct field_value {
    struct mapper *x;
    const struct mapping_field *f;
    const char *member;
    struct text v;
};
int mapper_misfit(const struct field_value *r, const char *why);
int mapper_time_read(const struct field_value *r, uint64_t *ret);
int mapper_length_read(const struct field_value *r, uint64_t *ret);

static inline bool mapper_has_bar_ends(const struct mapper *x)
{
    return x->context != NULL && x->context->table != NULL &&
           x->context->table->bar_time == TABLE_BAR_END;
}

/* Has the case a `path` that the file does not fit? */
static inline bool mapper_is_off_path(const struct mapper *x, const struct mapping_case *k)
{
    return k->path.at != NULL && (x->cases_off_path >> (k - x->mapping->kase) & 1) != 0;
}

/* mapper_event.c */
void mapper_draft_clear(struct mapper *x);
/* Makes the event of x->scope.record, and gives it or its fault. */
void mapper_event_make(struct mapper *x, const struct mapping_case *k);
/* Checks the detail of a draft, and gives its numbers their scales. */
[[nodiscard]] int mapper_detail_finish(struct mapper *x, struct draft *d);
/* Writes it to x->written. Returns its bytes. */
[[nodiscard]] ssize_t mapper_event_write(struct mapper *x, struct draft *d);
/* Gives it to `take`, with its id. */
void mapper_event_give(struct mapper *x, struct draft *d, size_t bytes);

/* mapper_book.c */
int mapper_level_add(struct mapper *x, struct draft *d, const struct book_level *l);
int mapper_levels_take(struct mapper *x, const struct mapping_field *f);
/* Gives the events of a book. After -EINVAL there were none, or its first part. */
int mapper_book_give(struct mapper *x, struct draft *d);
/* Holds x->draft back, or adds its level to the book that is held. */
int mapper_book_join(struct mapper *x);
void mapper_book_flush(struct mapper *x);
/* If the draft is a snapshot, its symbol's changes are refused until the next one. */
void mapper_book_lose(struct mapper *x, const struct draft *d);

/* mapper_orders.c */
/* Applies x->scope.record to its book, and gives the events or the fault. */
void mapper_order_take(struct mapper *x, const struct mapping_case *k);
/* Interrupts all books, because a row is lost that may belong to any of them. Keeps x->fault. */
void mapper_orders_lose(struct mapper *x);
/* These two free x->orders, which is not NULL. The first gives the books' last events before. */
void mapper_orders_end(struct mapper *x);
void mapper_orders_free(struct mapper *x);

/* mapper_memory.c */
/* Of the draft's source, symbol and venue, as far as they are read. */
uint64_t mapper_symbol_hash(const struct quick_json *q);
/* Returns NULL with a fault if there is no room. */
struct symbol_memory *mapper_symbol_memory(struct mapper *x, const struct quick_json *q);
int mapper_equal_events_begin(struct mapper *x);
/* How many events with this hash, and so with this time, the input has had before. */
uint32_t mapper_equal_events_count(struct equal_events *e, uint64_t hash, uint64_t time_ns);

/* mapper_bus.c */
/* The event of EventBridge's bus that this object is or has, or NULL. */
const struct json_node *mapper_bus_find(struct mapper *x, const struct json_node *item);
/* Gives the draft of such a record its detail, envelope, source and id. */
int mapper_bus_take(struct mapper *x, struct draft *d);

/* mapper_dynamodb.c: writes x->tree to x->plain without DynamoDB's types. Returns its bytes. */
ssize_t mapper_dynamodb_unwrap(struct mapper *x);

/* The end of a sentence that tells the user how to round numbers, or "". */
const char *mapper_round_advice(const struct mapper *x);

#endif
