/*
 * recorder.h - writes the leader's progress to the log: steps, dead letters, places, counts, and
 * the results of alarms. It fills an entry, and commits it when the next part does not fit.
 *
 * Thread:  the bus thread.
 * Errors:  once an entry may be lost, recorder_end() returns -ESTALE, and nothing later is written.
 *          The runners have forgotten what they reported, so they have to begin again.
 */
#ifndef SLUICE_DELIVER_RECORDER_H
#define SLUICE_DELIVER_RECORDER_H

#include "deliver/runner.h"

struct recorder {
    /* Commits the entry, and brings `rules` up to date, also when that fails. Returns false when
     * it is of no use to try again. */
    bool (*commit)(void *arg, const struct rule_entry *entry);
    void *arg;
    const struct cluster_rules *rules;
    uint64_t epoch;
    uint64_t token; /* of the last entry; a random number at first */

    /* Its own. */
    struct rule_entry entry;
    uint64_t previous, low, high;        /* of the entry; low > high: it has no steps */
    uint64_t letter_rule, letter_number; /* the next letter in the entry; rule 0: it has none */
    uint32_t rows_free;
    bool has_parts;
    int error;
};

void recorder_begin(struct recorder *r);
/* How many more dead letters of this rule is there room for? */
uint32_t recorder_letter_room(const struct recorder *r, uint64_t rule);
/* Frees the report's steps. A place that has only passed events which the rule does not want is
 * written if `all` is set. */
void recorder_report(struct recorder *r, struct report *report, bool all);
void recorder_alarm(struct recorder *r, const sluice_v1_RuleAlarm *alarm);
/* Closes the dead letters whose events lie before the log's first entry, and returns their number.
 * For each row that has had such an event, lost() returns their bits. If it is NULL, only the rows
 * are closed whose entries are gone, too. */
uint64_t recorder_forget(struct recorder *r, uint64_t first_index,
                         uint64_t (*lost)(void *arg, const sluice_v1_RuleLetterRow *row),
                         void *arg);
/* Commits the rest. Returns 0 or -ESTALE. */
int recorder_end(struct recorder *r);

#endif
