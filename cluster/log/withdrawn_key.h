/*
 * withdrawn_key.h - how the key of a LOG_SETTING begins if it adds or undoes a withdrawal
 * (store/withdrawn.h). The cluster needs it to name those that a failover has cut.
 */
#ifndef SLUICE_CLUSTER_LOG_WITHDRAWN_KEY_H
#define SLUICE_CLUSTER_LOG_WITHDRAWN_KEY_H

#include <string.h>

#define WITHDRAWN_KEY "withdrawn."
#define WITHDRAWN_MAX 1024u /* in force at one time */
/* Withdrawals beyond this number are stored in another form (store/withdrawn.h). */
#define WITHDRAWN_OLD_MAX 256u

static inline bool withdrawn_is_key(const char *key)
{
    return strncmp(key, WITHDRAWN_KEY, strlen(WITHDRAWN_KEY)) == 0;
}

#endif
