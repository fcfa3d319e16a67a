/*
 * lines.h - the audit trail as JSON lines, one for each entry (operate/audit.md has the members).
 *
 *   LOG_TRAIL:   | {"trail":1}\n | line\n | line\n | ... |
 *
 * A line in the log has no id yet. It has further members, which lines_settle() removes:
 *
 *   key            unique to the line. A node that cannot tell whether its entry was committed
 *                  sends it again, and only the first line with a key counts. That of a change ends
 *                  with "@" and the epoch in which it was answered
 *   covers, since  the request may have left entries of this type in the log, after this index
 *   entry          the line was made from an entry of this type. It counts only if no line of the
 *                  same actor covers it: its node crashed, or had an earlier release
 *
 * An entry belongs to the day (UTC) on which the log took it, so all nodes agree on each day.
 *
 * Thread:  any.
 */
#ifndef SLUICE_AUDIT_TRAIL_LINES_H
#define SLUICE_AUDIT_TRAIL_LINES_H

#include <jansson.h>
#include <stdio.h>

#include "cluster/log/log.h"

#define TRAIL_HEAD   "{\"trail\":1}\n"
#define TRAIL_LOSS   "trail incomplete" /* the action of lines_print_loss() */
#define TRAIL_DAY_NS 86400000000000ull

struct trail_id {
    uint64_t epoch, index, number;
};

/* Is the record a LOG_TRAIL with at least one line? The record that ends a quiet day has only the
 * head and padding, so its own day may never get a file. */
bool lines_are_in(const struct log_record *r, const void *payload);
/* Prints the lines of any record, which may have none. */
void lines_print(FILE *out, const struct log_record *r, const void *payload);
/* Prints that the records from `first` up to r were removed before this node had read them. */
void lines_print_loss(FILE *out, const struct log_record *r, uint64_t first);
/* The same for lines before r that were edited, and cannot be made anew. */
void lines_print_edit(FILE *out, const struct log_record *r);
/* The bytes of the whole lines in front of the first one with this index and number, or later. */
size_t lines_bytes_before(const char *text, size_t bytes, uint64_t index, uint64_t number);
/* Does a line after that record tell of a loss? *last gets the record of the last other line.
 * Without with_holes, the accepted loss of a pack does not count. */
bool lines_lose_after(const char *text, size_t bytes, uint64_t index, bool with_holes,
                      uint64_t *last);
/* Are these whole entries of the records in [from, before), of which none tells of a loss? */
bool lines_are_whole(const char *text, size_t bytes, uint64_t from, uint64_t before);
/* Copies whole lines that wait for the log of this epoch. A change that was answered in an earlier
 * one says that it may have been cut, and covers no record: its index is of another log. */
void lines_carry_over(FILE *out, const char *text, size_t bytes, uint64_t epoch);
/* Reads whole lines, and returns an array of the entries that count, or NULL without memory.
 * *ret_damaged: the number of lines that are no entry. */
json_t *lines_settle(const char *text, size_t bytes, size_t *ret_damaged);
/* A member of an entry; "" if it is missing. */
const char *lines_text(const json_t *entry, const char *name);
/* The last entry of the array that tells of a loss, or NULL. */
const json_t *lines_loss(const json_t *entries);
/* Adds a warning to those of a listing, unless they have it. What does not fit becomes "more". */
void lines_warn(char *all, size_t room, const char *text);
bool lines_id(const json_t *entry, struct trail_id *ret);

#endif
