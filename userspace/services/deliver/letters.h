/*
 * letters.h - reads dead letters from the log.
 *
 * The replicated state only says which letters are open (store/rules/rules.h). Their events and
 * errors are in the steps of LOG_RULES entries. Each of these names the entry before it that has
 * letters of the same rule.
 *
 * Thread:  that of the struct committed.
 */
#ifndef SLUICE_DELIVER_LETTERS_H
#define SLUICE_DELIVER_LETTERS_H

#include "query/follow/committed.h"
#include "store/rules/rules.h"

/* The letters of one row, by their bits. */
struct letters {
    uint64_t found;
    struct letter {
        uint64_t place, begun_ns, ended_ns;
        uint32_t role, attempts;
        char error[sizeof((sluice_v1_RuleStep *)0)->error];
    } at[RULES_ROW_LETTERS];
};

/* Reads the wanted letters, but for those whose events lie before the log's first entry, `begins`.
 * Returns 0, or as committed_get(). */
int letters_read(struct letters *ret, struct committed *log, uint64_t begins,
                 const sluice_v1_RuleLetterRow *row, uint64_t wanted);

#endif
