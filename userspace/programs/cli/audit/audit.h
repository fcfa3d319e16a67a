/*
 * audit.h - the options of `sluice audit`, and its subcommands, which return an exit code.
 */
#ifndef SLUICE_CLI_AUDIT_AUDIT_H
#define SLUICE_CLI_AUDIT_AUDIT_H

#include "cli/common/ask.h"
#include "cli/common/cli.h"
#include "cli/common/times.h"

#define AUDIT_KEYS_MAX 16u

struct audit_options {
    struct cli_options common; /* its words are the subcommand's arguments */
    const char *key[AUDIT_KEYS_MAX];
    size_t keys;
    const char *checkpoint[AUDIT_KEYS_MAX], *compare;
    size_t checkpoints;
    const char *source, *output;
    uint32_t wait_s, regions;
    const char *from, *to, *zone, *dir; /* NULL: not given */
    struct {
        const char *actor, *action, *result, *cursor;
        uint32_t limit;
        bool csv;
    } list;
};

int audit_list(const struct audit_options *o);
/* Writes the text of `sluice audit keys`. */
[[nodiscard]] int audit_keys_write(const struct audit_options *o, FILE *out);
int audit_prove(const struct audit_options *o);
int audit_check(const struct audit_options *o);
int audit_consistent(const struct audit_options *o);
int audit_checkpoint(const struct audit_options *o);
int audit_keys(const struct audit_options *o);
int audit_verify(const struct audit_options *o);

#endif
