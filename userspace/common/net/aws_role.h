/*
 * aws_role.h - asks one of AWS's endpoints for the temporary keys of a role.
 *
 * The environment says where the endpoint is, with the variables of AWS's SDKs. A token's file is
 * read for each request, because Kubernetes replaces it. Only STS is reached through a proxy.
 *
 * Thread:  any that may wait.
 * Errors:  a negative errno, and a sentence without a full stop that never has a secret in it.
 */
#ifndef SLUICE_NET_AWS_ROLE_H
#define SLUICE_NET_AWS_ROLE_H

#include <stddef.h>

#include "config/config_bucket.h"

/* Set the first three members, and zero the rest. Wipe it after use. */
struct aws_role_request {
    enum config_aws_role role;
    const char *region; /* of STS, unless the environment names one */
    const _Atomic bool *stop;

    char token[20003];      /* STS takes 20,000 bytes, and a file may have a line end */
    char text[64u << 10];   /* the form or the header with that token */
    char answer[32u << 10]; /* terminated, also after an error: XML from STS, and otherwise JSON */
    char why[400];
    bool may_pass; /* the failure is of a kind that another attempt may not have */
};

int aws_role_ask(struct aws_role_request *r);

/* The domain under which a region has its endpoints, such as "amazonaws.com". */
const char *aws_domain(const char *region);

#endif
