/*
 * aws_credentials.h - finds the keys that sign requests to AWS and to stores like S3, and renews
 * them.
 *
 * A provider that names a role gets them only from that (aws_role.h), and no other provider asks
 * such an endpoint. The others take the first of these:
 *   1. the provider's command, which prints what AWS defines for `credential_process`;
 *   2. the provider's file, in the format of ~/.aws/credentials or ~/.aws/config;
 *   3. AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN, unless it names a profile;
 *   4. AWS_SHARED_CREDENTIALS_FILE or ~/.aws/credentials, then AWS_CONFIG_FILE or ~/.aws/config.
 * A profile has keys, or a `credential_process`.
 *
 * A file is read again after ten seconds. A command runs again five minutes before its keys expire,
 * or when half of their time has passed if that is later, and after 15 minutes at the latest. If
 * that fails, the old keys serve until they expire. Without old keys, there are three attempts.
 *
 * A role's keys are renewed at the same times, but on a thread of their own, which a caller starts
 * when they are due. The environment has one role of each kind, so the whole process shares them.
 * While an instance's metadata service gives no fresh keys, its last ones serve even after they
 * have expired, because AWS extends their life during such an outage.
 *
 * Thread:  any that may wait. One caller renews; others wait only if they have no valid keys.
 * Errors:  a negative errno, and a sentence without a full stop that never has a secret in it.
 */
#ifndef SLUICE_NET_AWS_CREDENTIALS_H
#define SLUICE_NET_AWS_CREDENTIALS_H

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>

#include "config/config_bucket.h"

#define AWS_WHY_BYTES 512u

/* The texts are terminated, and have only visible ASCII characters, so they fit into a header. */
struct aws_credentials {
    char key_id[129], secret[257];
    char token[8193];    /* "": none */
    uint64_t expires_ns; /* Unix time; 0: never */
    bool is_overdue;     /* an instance's keys at or after their end, so a server may refuse them */
};

/* Set the role and the texts, which it borrows, and zero the rest. NULL and "" mean none. */
struct aws_provider {
    const char *command, *file, *profile;
    enum config_aws_role role;
    const char *region; /* a role needs one */

    pthread_mutex_t lock;
    pthread_cond_t renewed;
    bool is_renewing;
    uint64_t tried_ns, renew_ns; /* monotonic */
    struct aws_credentials current;
    char why[AWS_WHY_BYTES]; /* of the last attempt; "": it has not failed */
};

/* May wait 30 s for each attempt; `stop` ends that, and may be NULL. Returns 0 or -ENOKEY. It also
 * says why if the keys are overdue. */
int aws_credentials_get(struct aws_provider *p, const _Atomic bool *stop,
                        struct aws_credentials *ret, char *why, size_t why_bytes);
/* Never waits. Returns false while a role lacks keys that will outlast a request, and then says
 * why, or gives "" if no attempt has failed. */
bool aws_credentials_ready(const struct aws_provider *p, char *why, size_t why_bytes);
/* A server has refused the keys: the next call looks for new ones, but at most ten times a second,
 * or once for a role. */
void aws_credentials_refused(struct aws_provider *p);

/* The readers, for tests. A profile gives keys or a command; -ENOENT: the text has neither. */
int aws_profile_read(const char *text, const char *profile, struct aws_credentials *ret,
                     char *ret_command, size_t command_bytes, char *why, size_t why_bytes);
int aws_process_output_read(const char *text, size_t bytes, struct aws_credentials *ret, char *why,
                            size_t why_bytes);
int aws_role_answer_read(const char *text, enum config_aws_role role, struct aws_credentials *ret,
                         char *why, size_t why_bytes);

#endif
