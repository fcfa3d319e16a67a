/*
 * view.h - one request for a view of the node's state over HTTP, for the files of this folder. Each
 * request has a thread of its own. The functions return 0, or a negative errno with a sentence.
 */
#ifndef SLUICE_DAEMON_ANSWER_VIEW_VIEW_H
#define SLUICE_DAEMON_ANSWER_VIEW_VIEW_H

#include "daemon/state/operate.h"

struct view_asked {
    struct pipeline *p;
    FILE *out;
    char *error;                  /* ADMIN_ERROR_BYTES */
    struct admin_request request; /* its `rule` has what the path and the query name */
    union admin_operation_answer answer;
};

/* view_rules.c */
int view_rules(struct view_asked *v);
int view_alarms(struct view_asked *v);
int view_rule(struct view_asked *v);
int view_executions(struct view_asked *v);
int view_trace(struct view_asked *v);
int view_dead_letters(struct view_asked *v);

#endif
