/*
 * rule_event.h - the event at a place of the log, as rules deliver it.
 *
 * The change of an alarm's state is no event of the log, but a part of a LOG_RULES. It becomes an
 * event here, so that alarms have the targets, retries and dead letters of all other rules. Its
 * slot is its number among the alarms of that entry.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_DELIVER_RULE_EVENT_H
#define SLUICE_DELIVER_RULE_EVENT_H

#include "store/event_out.h"
#include "store/rules/rules.h"

#define ALARM_EVENT_TYPE 127u /* in protobuf; as JSON its type is "alarm" */

struct rule_event {
    struct event_out out; /* points into the record, or into `made` */
    struct key128 key;    /* with its time, this tells it from all other events */
    uint32_t symbol_hash;
    uint8_t made[1024];
};

/* name: the rule's, which is an alarm's symbol. Returns 0, -ENOENT or -EBADMSG. */
int rule_event_find(struct rule_event *ret, const struct log_record *record, const void *payload,
                    uint32_t slot, const char *name);

/* For event_view_init(), with the events of alarms. */
const char *alarm_type_name(unsigned type);

/* The key by which a target recognises an event that this rule delivers again in this role. */
struct key128 rule_event_key(const uint8_t hash_key[HASH_KEY_BYTES], const char *name,
                             unsigned role, struct key128 key, uint64_t time_ns);

#endif
