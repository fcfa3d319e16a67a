/*
 * mapped_file.h - reads the events of a file by a mapping, for `sluice send` and `sluice format`.
 */
#ifndef SLUICE_CLI_FILES_MAPPED_FILE_H
#define SLUICE_CLI_FILES_MAPPED_FILE_H

#include "import/json/read_json.h"
#include "import/mapping/mapper.h"
#include "import/mapping/mapping_rows.h"

/* These two return CLI_OK, or an exit code after an error message on stderr. */
int mapped_file_compile(struct mapping **ret, const char *name, const char *text, size_t bytes);
/* Compiles a mapping's file. ret_text may be NULL, or gets its text with a NUL. */
int mapped_file_mapping(struct mapping **ret, const char *path, char *ret_text);

/* Prints a result that is an error of the feed. */
void mapped_error_say(const struct mapped *r);

struct mapped_file {
    struct mapping_context context; /* the caller's, who may change it for each event */
    const struct mapping *mapping;
    struct mapper *mapper;
    bool is_csv;
    bool is_live;  /* set by the caller: the input may pause */
    bool is_quiet; /* likewise: the feed's error messages are not printed */
    struct read_json json;
    struct mapping_rows rows;
    struct lines *lines; /* of one of these */
    uint64_t line;       /* on which the event begins that was read last */
    uint64_t left_out;   /* records that the mapping has skipped */
    const char *skipped; /* the reason of the last one */
    const char *bare;    /* why `invalid: store` took that event without its detail, or NULL */
    char *queue;         /* further results of the record that was read last */
    size_t queue_at, queue_end, queue_room;
    unsigned notices; /* of all events so far */
    bool has_ended;
    int failure; /* of the reader, after the queue */
    char id[96]; /* the first one of the context, and room for a number */
    size_t id_bytes;
    uint64_t read_ahead; /* records */
    uint8_t *to;
    size_t cap, bytes;
    struct form form; /* only for its error */
    char error[FORM_ERROR_BYTES_MAX + 64];
};

/* f is zeroed before, but for its context. Returns 0, or a negative errno with f->error. */
int mapped_file_open(struct mapped_file *f, const struct mapping *m, const struct input *in,
                     bool is_csv);
void mapped_file_close(struct mapped_file *f); /* safe on a zeroed one */
/* Returns the bytes of the next event, 0 at the end, or a negative errno with f->error. After
 * -EINVAL, the next call goes on with the next event. */
ssize_t mapped_file_next(struct mapped_file *f, uint8_t *to, size_t cap);
/* The source and the id of that event, as long as its bytes stay. */
struct quick_event mapped_file_event(const struct mapped_file *f);
/* Returns false if the next event is not there yet, and may take long. */
bool mapped_file_ready(struct mapped_file *f);

#endif
