/*
 * profile.h - reads a profile: the nodes of a remote cluster, and the certificates for them.
 *
 * docs/operate/deploy.md#profiles has the format, and reach.h chooses among the nodes.
 */
#ifndef SLUICE_CLI_COMMON_PROFILE_H
#define SLUICE_CLI_COMMON_PROFILE_H

#include <limits.h>

#include "config/spec.h"
#include "net/tls/tls.h"

#define PROFILE_NODES_MAX   16u /* as many as libsluice takes */
#define PROFILE_ADDRESS_MAX 261u

struct profile {
    struct tls_files tls; /* all NULL: the cluster has no TLS */
    bool retries_forever; /* the default of `sluice send --retry` */
    unsigned nodes;
    struct profile_node {
        uint32_t id, region;
        const char *name, *admin, *ingest; /* "": none */
        const char *socket;                /* without TLS, in place of `admin`; or "" */
    } node[PROFILE_NODES_MAX];
};

/* Fills in a zeroed profile, which borrows the document's texts. Returns 0 or -EINVAL. */
int profile_read(struct profile *ret, const struct yaml_node *root, struct text_fault *f);
/* Finds the file of a name or a path. The result has a slash. Returns false if it is too long. */
bool profile_find(const char *name, char ret[PATH_MAX]);
/* Finds and reads the profile of a name or a path. A process has one profile, which lives until its
 * end. Returns NULL after an error message. */
const struct profile *profile_load(const char *name);
/* The same for a second cluster: the one to which a replay sends. */
const struct profile *profile_load_target(const char *name);
/* Has profile_load() read a profile with `retry: forever`? */
bool profile_retries_forever(void);

#endif
