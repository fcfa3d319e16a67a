/*
 * asked.h - an operator's request about rules, for the files of this folder. Each request has a
 * thread of its own.
 */
#ifndef SLUICE_DAEMON_ANSWER_RULE_ASKED_H
#define SLUICE_DAEMON_ANSWER_RULE_ASKED_H

#include "base/text_fault.h"
#include "daemon/state/operate.h"
#include "deliver/definition.h"
#include "deliver/rule_event.h"
#include "serve/health/state_json.h"

#define KIND(name) sluice_v1_RuleRequest_Kind_##name
#define BEHIND_NS  STATE_BEHIND_NS /* a node that lags by more may have old rules */
#define CHANGE_NS  (10 * NS_PER_S)

struct asked {
    struct pipeline *p;
    const sluice_v1_RuleRequest *request;
    const struct admin_asker *asker;
    char *error; /* ADMIN_ERROR_BYTES */
    struct admin_rule_answer *out;
    sluice_v1_RuleAnswer answer;        /* is added to out at the end */
    uint64_t epoch, history;            /* of the log that is looked at */
    uint64_t until_ns;                  /* a search in the log ends then */
    struct committed *log;              /* NULL: not needed yet */
    struct rule_definition *definition; /* of each rule; NULL: not needed yet */
    const char *(*type_name)(unsigned type);
    bool wants_risk; /* asked_event() adds the score */
    struct rule_event event;
    struct event_view view;
    struct cluster_rules rules;
};

/* Returns e. */
#define asked_refuse(a, e, ...) text_fail((a)->error, ADMIN_ERROR_BYTES, e, __VA_ARGS__)

/* Adds a field to the answer. Returns false if there is no room for it. */
bool asked_put(struct asked *a, uint32_t tag, const pb_msgdesc_t *fields, const void *message);
/* The same for a->event, if there is room for a step behind it, too. */
bool asked_put_event(struct asked *a);

/* The ingestion id of a->event. */
void asked_event_id(const struct asked *a, char ret[41]);

/* These return 0, or a negative errno with a sentence. */

/* Finds the rule that the request names. */
int asked_rule(struct asked *a, const sluice_v1_RuleState **ret);
int asked_open_log(struct asked *a);
int asked_record(struct asked *a, uint64_t index, struct log_record *ret, const void **ret_payload);
/* Fills in a->event and a->view. -ENOENT: the log has no such event. */
int asked_event(struct asked *a, uint64_t place);
/* The place of the event that the request names; a->event is that event. */
int asked_place(struct asked *a, uint64_t *ret);
/* Fills in a->definition, with names. One that cannot be read has no targets, and is an alarm. */
int asked_definitions(struct asked *a);
/* Copies the rules again, and forgets their definitions. */
int asked_look_again(struct asked *a);
/* Returns the entry's index when this node has applied it. */
int64_t asked_commit(struct asked *a, const struct rule_entry *entry);

/* Begins an operator's entry, and fills in the change's name and actor. */
void asked_begin_entry(struct asked *a, sluice_v1_RuleChange *change, struct rule_entry *ret);

/* The requests. */
int rule_list(struct asked *a);
int rule_history(struct asked *a);
int rule_change(struct asked *a);
int rule_trace(struct asked *a);
int rule_recent(struct asked *a);
int rule_letters(struct asked *a);
int format_list(struct asked *a);
int format_change(struct asked *a);
int schema_change(struct asked *a);

#endif
