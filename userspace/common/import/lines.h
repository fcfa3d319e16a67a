/*
 * lines.h - the lines of an input, in UTF-8 whatever it was written in.
 *
 * All that reads events from text reads them by way of this file: byte order marks, UTF-16 and the
 * ends of lines are dealt with here and nowhere else. A line ends with LF or CRLF; where the first
 * one ends with CR alone, as on old Macs, CR ends the others, too.
 *
 * A reader looks at lines first and takes them afterwards, so that it can go back to a line that
 * it has seen: a table does that when a quote has no end.
 *
 * Thread:  one reader, one thread.
 * Memory:  the lines that may be looked at together, and 128 KiB; or thrice what is read ahead.
 * Errors:  -EIO; -EFBIG for lines that do not fit: lines_take_long() goes on behind such a one;
 *          -EILSEQ for an input that is no text, and lines.refused says what it is.
 */
#ifndef SLUICE_IMPORT_LINES_H
#define SLUICE_IMPORT_LINES_H

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "base/encoding.h"
#include "import/input.h"

struct line {
    const char *text; /* until the next call, without its end */
    size_t bytes;
    size_t next; /* where the line behind it begins, for lines_look() */
    bool ended;  /* false: the input ended before the line did */
};

struct lines {
    struct input in;
    char *text;
    size_t begin, end, room; /* of text */
    uint64_t dropped;        /* the bytes that were before it */
    int failure;             /* that lines_read_ahead() has met */
    size_t bytes_max;
    uint8_t *raw; /* UTF-16 that waits to be decoded */
    size_t raw_bytes;
    enum encoding encoding;
    bool begun, input_ended, cr_ends, cr_decided, in_long;
    uint64_t number; /* of the next line to be taken, from 1 */
    const char *refused;
    /* The readers keep here the text of the row or object that they have read last. */
    const char *record;
    size_t record_bytes;
};

/* bytes_max: of the lines that are looked at together. 0 or -ENOMEM; lines_fini() is due. */
int lines_init(struct lines *l, const struct input *in, size_t bytes_max);
void lines_fini(struct lines *l);

/* The line that begins `from` bytes behind what was taken. 1, 0 when there is none, or an error. */
int lines_look(struct lines *l, size_t from, struct line *ret);
/* Takes `count` lines; next is that of the last one. */
void lines_take(struct lines *l, size_t next, uint64_t count);
/* After -EFBIG: goes on behind the first line, however long it is. Nothing is read here, so an
 * endless line has been reported before its end is looked for. */
void lines_take_long(struct lines *l);

/* For a reader that does not go by lines: adds to the text between begin and end. Returns 1, 0 at
 * the end, or an error. */
int lines_more(struct lines *l);

/* Reads until the text that was not taken has so many bytes, and returns how many of them it has.
 * lines_look() reports an error only when it has come to that place. */
size_t lines_read_ahead(struct lines *l, size_t bytes);
/* The bytes of UTF-8 that were taken. */
static inline uint64_t lines_place(const struct lines *l) { return l->dropped + l->begin; }

/* False: the next line is not there yet, and may take long. The first `from` bytes do not
 * count, nor do characters of the filler after them. */
bool lines_ready_after(struct lines *l, size_t from, const char *filler);
static inline bool lines_ready(struct lines *l) { return lines_ready_after(l, 0, " \t\r\n"); }

#endif
