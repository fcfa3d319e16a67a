/*
 * mapper.h - turns the objects or rows of one input, a file or the body of a request, into events
 * as a mapping says. One record may give no event or several, and several rows may give one.
 *
 * Thread:  one mapper, one thread. It works with any mapping, one input after the other.
 * Memory:  about 1 MiB, of which little is touched, and a tree and a book that grow with the
 *          largest so far. Tables for ids and symbols come with the first mapping that needs them.
 * Limits:  mapping_object_bytes_max(), CSV_COLUMNS_MAX.
 * Errors:  a bad record is a result like an event. Only `take` can end a run of results.
 */
#ifndef SLUICE_IMPORT_MAPPING_MAPPER_H
#define SLUICE_IMPORT_MAPPING_MAPPER_H

#include <stdint.h>
#include <sys/types.h>

#include "base/json/json_scan.h"
#include "base/value.h"
#include "import/csv/local_time.h"
#include "import/csv/number_style.h"
#include "import/csv/table_options.h"
#include "import/json/quick_json.h"
#include "import/mapping/mapping.h"

/* The facts of struct mapping_context that an input can need, as bits. */
enum mapping_lack {
    MAPPING_LACKS_SYMBOL = 1,
    MAPPING_LACKS_DATE = 2,
    MAPPING_LACKS_ZONE = 4,
    MAPPING_LACKS_BAR_LENGTH = 8,
};

struct mapping_fault {
    char member[64];    /* its path, or the column; "": the fault is not that of one member */
    char sentence[400]; /* begins with the member and a colon, if there is one */
    unsigned lacks;     /* the facts that the sentence asks for: bits of enum mapping_lack */
};

enum mapped_kind {
    MAPPED_EVENT,
    MAPPED_SKIPPED, /* the mapping leaves such records out, heartbeats for example */
    MAPPED_REFUSED,
};

/* The outcome of a record. It is valid during the call of `take`. */
struct mapped {
    enum mapped_kind kind;
    uint64_t line;        /* as given with the record; of joined rows, with the first one */
    const uint8_t *event; /* protobuf */
    size_t bytes;
    bool has_arrival_time;
    bool has_content_id;
    bool has_more;   /* the next event has further levels of this book */
    bool is_rounded; /* `precision: round` has changed a price or size */
    bool is_error;   /* it is skipped as an error of the other side; `why` has it as plain text */
    /* Why it is no event. With an event: why `invalid: store` took it without its detail, or
     * NULL. */
    const char *why;
    const char *member; /* of a refusal, as in struct mapping_fault */
    unsigned notices;   /* of an event: bits of enum csv_notice */
    unsigned lacks;     /* of a refusal, as in struct mapping_fault */
};

/* Returns the cause and the remedy if an event's notices show a second reading of its input, and
 * otherwise NULL. Rivals are two different values for one price or size. */
const char *mapped_doubt(const struct mapped *m, bool counts_rivals);

/* The facts that the records do not have. The mapper borrows it, and the caller may change now_ns
 * and the id at any time. */
struct mapping_context {
    const char *source;         /* unless the mapping names one; at most 64 bytes */
    uint64_t now_ns;            /* the time of arrival */
    const char *id;             /* of an event that gets none from the mapping */
    size_t id_bytes;            /* at most 64; 0: the node assigns an id */
    bool id_wins;               /* over the mapping's id */
    bool is_recording;          /* a file, whose time of arrival says nothing about its events */
    bool untyped;               /* with `invalid: store`, an object without a type is stored, too */
    struct json_slice envelope; /* for Extra.envelope; may be empty */
    /* The number of a type that is not built in, by its name, or negative. May be NULL. */
    int (*type_of)(void *arg, const char *name);
    void *type_arg;

    /* These may be NULL or 0. The user's symbol, date and zone win over the file's name and the
     * mapping's zone, and a record's own win over them. */
    const char *file; /* its path; of a zip's member, "day.zip/member.csv" */
    const char *symbol, *date, *zone;
    const char *bar_length; /* such as 5m, if neither a record nor the file's name has one */
    enum date_order date_order;
    bool may_change_unit; /* a time that does not fit the mapping's unit is read as with `auto` */
    struct number_style *numbers;      /* of prices and sizes such as 1.234,5; reading settles it */
    const struct table_options *table; /* for --only and --bar-time */
    uint32_t levels_max;               /* a side of one event; 0: as many as an event holds */

    /* Gets each result in the order of the input. Returns 0, or a negative number to stop. */
    int (*take)(void *arg, const struct mapped *result);
    void *take_arg;
    uint32_t books_max; /* that are made of single orders; 0: as many as a file may have */
    bool is_planned;    /* the mapping was made from the user's options, such as --round */
};

struct csv_row;
struct mapper;

int mapper_open(struct mapper **ret);
void mapper_close(struct mapper *x); /* safe on NULL */

/* Begins an input. Returns 0, or -EINVAL if it lacks a symbol, a date or a zone. */
int mapper_begin(struct mapper *x, const struct mapping *m, const struct mapping_context *c,
                 struct mapping_fault *fault);
/* Shows it the first row of a table. Returns 1 if that is the header, 0 if it is due to
 * mapper_row() as well, or -EINVAL. Only text, cell and cells of a row are read. */
int mapper_header(struct mapper *x, const struct csv_row *row, struct mapping_fault *fault);
unsigned mapper_columns(const struct mapper *x);
bool mapper_has_column(const struct mapper *x, const char *name);
/* Writes the fields that read this column, with commas, and returns its name. */
const char *mapper_column_describe(const struct mapper *x, unsigned column, char *ret,
                                   size_t bytes);

/* Why a record has shown that the whole input is not of this format, or NULL. All records after it
 * are refused. */
const char *mapper_mismatch(const struct mapper *x);

/* A row could not be read. It may be an order, or a level of the snapshot that is being joined. */
void mapper_row_lose(struct mapper *x);

/* These three return 0, or the error of `take`. */
int mapper_row(struct mapper *x, const struct csv_row *row, uint64_t line);
/* Reads the JSON object or list that begins the text; *ret_end gets its bytes, or 0 if it is not
 * JSON. With ret_end NULL, nothing may follow it. */
int mapper_object(struct mapper *x, const char *text, size_t bytes, size_t *ret_end, uint64_t line);
/* Is the text a bare word that the mapping leaves out, such as pong? mapper_object() skips it. m
 * may be NULL. */
bool mapping_skips_word(const struct mapping *m, const char *text, size_t bytes);
/* During `take` of a JSON record: its text or number at a path such as data.u, with a NUL after it.
 * It is empty if there is none, or if the path is NULL. */
struct value mapper_member(const struct mapper *x, const char *path);
/* Gives up the objects that wait for a time, and the book whose rows were being joined. */
int mapper_end(struct mapper *x);

/* An input of one object and one event, without `take`. Returns the bytes written, -EINVAL and a
 * fault, or -EMSGSIZE. */
ssize_t mapper_event(struct mapper *x, const struct mapping *m, const struct mapping_context *c,
                     const char *text, size_t bytes, size_t *ret_end, uint8_t *to, size_t cap,
                     struct mapping_fault *fault);

/* The beginning of a file. A stream may begin with a greeting, so try its first objects in turn. */
struct mapping_sample {
    const char *file;          /* as in struct mapping_context */
    const struct csv_row *row; /* the first row of a table, or NULL and */
    const char *json;          /* an object or list */
    size_t json_bytes;
    const char *vendor; /* whom the user has named, or NULL; it also counts as the file's name */
    unsigned more_max;  /* columns that it may have beside a long header of a format */
};

/* Does the mapping's `recognise` claim the file? It ends the mapper's input. */
bool mapper_recognises(struct mapper *x, const struct mapping *m, const struct mapping_sample *s);

/* The JSON record that was mapped last. */
const struct json_tree *mapper_tree(const struct mapper *x);

#endif
