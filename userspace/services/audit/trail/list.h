/*
 * list.h - a page of the audit trail, newest first, as GET /audit answers it.
 *
 * Thread:  any that may wait.
 * Limits:  a page has up to TRAIL_PAGE_MAX entries, and about TRAIL_PAGE_BYTES. It looks at
 *          TRAIL_PAGE_DAYS days, so it may be short and have a `next`.
 * Errors:  as days.h.
 */
#ifndef SLUICE_AUDIT_TRAIL_LIST_H
#define SLUICE_AUDIT_TRAIL_LIST_H

#include "audit/trail/days.h"
#include "proto/admin.pb.h"

#define TRAIL_PAGE_MAX   1000u
#define TRAIL_PAGE_BYTES (240u << 10)
#define TRAIL_PAGE_DAYS  31u

#define TRAIL_KEY_BYTES 24u

/* A day's number as text. Returns ret. */
const char *trail_day_key(char ret[TRAIL_KEY_BYTES], uint64_t day);
/* recent: NULL, or lines that the directory does not have yet, in an object by the day's number. */
int trail_list(struct days *d, const json_t *recent, const sluice_v1_AuditRequest *request,
               json_t **ret);
/* Adds a record's lines to such an object. Returns 0 or -ENOMEM. */
int trail_add_recent(json_t *recent, const struct log_record *r, const void *payload);
/* Prints an array of entries as CSV. A spreadsheet takes no cell for a formula. */
void trail_print_csv(FILE *out, const json_t *entries, bool with_header);

#endif
