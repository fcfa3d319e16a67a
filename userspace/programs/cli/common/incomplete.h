/*
 * incomplete.h - a command has found that its directory, backup or bucket lacks a part of the log.
 *
 * It may still give what there is, but it never exits with 0. With --json, its document gets
 *
 *   "complete": false, "reason": "beginning" | "gap" | "abandoned" | "end" | "unfinished" |
 *   "damaged" | "lost" | "unreadable" | "frozen", "problem": the sentence
 *
 * and an output without such a document ends with these as one line.
 *
 * Thread:  the command's own.
 */
#ifndef SLUICE_CLI_COMMON_INCOMPLETE_H
#define SLUICE_CLI_COMMON_INCOMPLETE_H

#include <jansson.h>
#include <stdarg.h>
#include <stdint.h>

/* The error that was reported last is the problem. Only the first call counts. Returns
 * CLI_NEGATIVE. */
int incomplete_note(const char *reason);
/* Reports a hole as "lost". Holes come in the order of the log, and each is reported once. Returns
 * the record behind it. */
struct tiers_hole;
uint64_t incomplete_pass(const struct tiers_hole *hole);
/* The output is JSON. */
void incomplete_wants_json(void);
/* Gets the command's exit code, and returns the one to use. */
int incomplete_end(int code);

/* For cli_error() and cli_print_json(). */
void incomplete_hear(const char *format, va_list args) __attribute__((format(printf, 1, 0)));
void incomplete_add(json_t *document);

#endif
