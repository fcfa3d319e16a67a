/*
 * view.h - prints one answer of the daemon as text or as JSON: `ledger`, `xdp status`.
 */
#ifndef SLUICE_CLI_PRINT_VIEW_H
#define SLUICE_CLI_PRINT_VIEW_H

#include "base/json/json_make.h"
#include "cli/common/cli.h"

/* The functions are given the decoded answer. */
struct view {
    struct admin_request request;
    enum admin_response_body which;
    const pb_msgdesc_t *fields;
    size_t answer_bytes;              /* sizeof the decoded answer */
    int (*judge)(const void *answer); /* returns CLI_OK or CLI_NEGATIVE */
    json_t *(*json)(const void *answer);
    void (*print)(const void *answer);
};

/* A row of JSON_MAKE(): an object with the count of each reason in a repeated field. */
#define COUNTS(name, field) MEMBER(name, view_counts_json(field, field##_count))
json_t *view_counts_json(const sluice_v1_LedgerDrop *list, pb_size_t n);

/* Asks the daemon, and prints the answer. Returns an exit code. */
int view_show(const struct view *v, const struct cli_options *o);

/* The same for a command that has no options of its own, and so has the tables VIEW_FLAGS. */
int view_main(int argc, char **argv, const struct command_line *command, const struct view *v);
extern const struct flag view_heading[];
#define VIEW_FLAGS view_heading, CLI_FLAGS

#endif
