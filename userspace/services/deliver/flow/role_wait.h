/*
 * role_wait.h - holds a rule's calls and new executions back while a role on AWS has no keys.
 *
 * Thread:  that of the calls. Nothing here waits.
 */
#ifndef SLUICE_DELIVER_FLOW_ROLE_WAIT_H
#define SLUICE_DELIVER_FLOW_ROLE_WAIT_H

#include "net/aws_credentials.h"

/* Zeroed, it holds nothing back. */
struct role_wait {
    struct aws_provider lacking; /* its role is the one that the rule waits for, or none */
    char why[AWS_WHY_BYTES];     /* "": no request for the keys has failed */
};

/* May a call be sent that p signs? If w is NULL, it may, and signing it waits for the keys. */
static inline bool role_wait_admits(struct role_wait *w, const struct aws_provider *p)
{
    if (w == NULL || aws_credentials_ready(p, NULL, 0))
        return true;
    w->lacking.role = p->role;
    w->lacking.region = p->region;
    return false;
}

/* It goes on asking for the keys, also when no call is left that waits for them. */
static inline bool role_wait_holds(struct role_wait *w)
{
    w->why[0] = '\0';
    if (aws_credentials_ready(&w->lacking, w->why, sizeof w->why))
        w->lacking.role = CONFIG_AWS_NONE;
    return w->lacking.role != CONFIG_AWS_NONE;
}

#endif
