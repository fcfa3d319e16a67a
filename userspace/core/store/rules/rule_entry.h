/*
 * rule_entry.h - reads and writes the payload of a LOG_RULES (RuleEntry of rule.proto), one part
 * after the other.
 *
 * Thread:  any; no state.  Memory: the caller's.
 */
#ifndef SLUICE_STORE_RULE_ENTRY_H
#define SLUICE_STORE_RULE_ENTRY_H

#include <pb.h>

#include "base/protobuf/wire.h"
#include "proto/rule.pb.h"

#define RULE_ENTRY_BYTES_MAX 16384u /* = max_size of NodeRequest.rules */

/* Field numbers of RuleEntry. */
enum rule_part_kind {
    PART_HEAD = 1,
    PART_CHANGE,
    PART_LINK,
    PART_STEP,
    PART_PROGRESS,
    PART_LETTERS,
    PART_ALARM,
    PART_HISTORY,
};

struct rule_part {
    enum rule_part_kind kind;
    union {
        sluice_v1_RuleHead head;
        sluice_v1_RuleChange change;
        sluice_v1_RuleLink link;
        sluice_v1_RuleStep step;
        sluice_v1_RuleProgress progress;
        sluice_v1_RuleLetters letters;
        sluice_v1_RuleAlarm alarm;
        sluice_v1_RuleHistory history;
    };
};

/* Reads the next part of the payload that w was begun with. Overlooks parts that it does not know
 * or cannot read, and returns false at the end, or where the payload is no message any more. */
bool rule_entry_next(struct wire *w, struct rule_part *ret);

struct rule_entry {
    size_t bytes;
    uint8_t data[RULE_ENTRY_BYTES_MAX];
};

void rule_entry_begin(struct rule_entry *e, const sluice_v1_RuleHead *head);
/* Adds a part, whose message is of that kind. Returns false, and adds nothing, unless `spare` bytes
 * of the entry stay free. */
bool rule_entry_add(struct rule_entry *e, enum rule_part_kind kind, const void *message,
                    size_t spare);

static inline uint64_t place_make(uint64_t index, uint32_t slot) { return index << 16 | slot; }
static inline uint64_t place_index(uint64_t place) { return place >> 16; }
static inline uint32_t place_slot(uint64_t place) { return place & 0xffff; }

#endif
