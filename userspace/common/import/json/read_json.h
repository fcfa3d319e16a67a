/*
 * read_json.h - JSON as events: one object a line, or objects of several lines, one after the other
 * or in a list.
 *
 * json_event.h says which forms an event may have. Empty lines are skipped.
 *
 * Thread:  one reader, one thread.
 * Memory:  twice JSON_LINE_BYTES_MAX, and the tree of one event.
 * Errors:  -EINVAL with read_json.error, which names the line; the next call goes on behind it.
 */
#ifndef SLUICE_IMPORT_JSON_READ_JSON_H
#define SLUICE_IMPORT_JSON_READ_JSON_H

#include <stdio.h>

#include "import/json/json_event.h"
#include "import/json/quick_json.h"
#include "import/lines.h"

struct read_json {
    struct lines lines;
    struct quick_json *quick;
    uint64_t line_number; /* on which the event begins that was read last */
    size_t at;            /* what was read of the line that comes next */
    /* Reads one object, as json_event_read() does. A caller may put in its own. */
    int (*read)(void *arg, struct form *f, const char *text, size_t bytes);
    /* May be NULL. Reads the object that begins the line, if that has its end. Returns its bytes,
     * or 0 without having done anything. */
    size_t (*line_read)(void *arg, const char *text, size_t bytes);
    void *read_arg;
    struct line known_line; /* that has more events; its text is NULL otherwise */
    /* May be NULL. Gets each byte that follows the list in the object around it. */
    void (*on_outer_byte)(void *arg, char c);
    void *outer_arg;
    /* With `to`, an event that has a source, a time and an id goes there as protobuf, and not into
     * the form. Then `written` has its bytes, and quick_json_event() tells more. */
    uint8_t *to;
    size_t cap, written;
    bool takes_uuids; /* also one whose id is text only because it looks like a UUID */
    bool in_list;
    bool lost; /* behind a broken event: the next one begins a line */
    char error[FORM_ERROR_BYTES_MAX + 64];
};

int read_json_init(struct read_json *r, const struct input *in);
void read_json_fini(struct read_json *r);
/* 1: an event is in f; 0: the end; -EINVAL: see above; -EILSEQ: the input is no text, and error
 * says what it is; -EIO. */
int read_json_next(struct read_json *r, struct form *f);
/* False: the next event is not there yet, and may take long. */
static inline bool read_json_ready(struct read_json *r)
{
    return lines_ready_after(&r->lines, r->lines.in.is_stream ? 0 : r->at, " \t\r\n,[]");
}

/* For json_stream.c, which takes over from read_json_next() in a list that has a long line. */
int json_stream_next(struct read_json *r, struct form *f);
/* Writes the event at the beginning of the text to r->to, if it is complete. With ret_end NULL,
 * nothing may follow it. */
bool read_json_complete(struct read_json *r, const struct form *f, const char *text, size_t bytes,
                        size_t *ret_end);

#endif
