/*
 * hosts.h - the servers that a target names, and whether this node may reach them.
 *
 * The reader takes only spellings that mean the same to every library: a name, four decimal
 * numbers, or an IPv6 address in brackets. The libraries get the host as host_put() writes it.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_DELIVER_TARGET_HOSTS_H
#define SLUICE_DELIVER_TARGET_HOSTS_H

#include "base/output/buffer.h"
#include "deliver/target/target.h"

#define HOST_NAME_BYTES 254u
#define HOSTS_MAX       16u /* of one target */

struct host {
    char name[HOST_NAME_BYTES]; /* in lower case; an address in its usual form, without brackets */
    uint16_t port;              /* 0: the text has none */
    bool is_address, is_loopback;
};

/* Reads HOST or HOST:PORT. Returns 0 or -EINVAL. */
int host_read(struct host *ret, const char *text, size_t bytes);
/* Appends HOST:PORT. */
void host_put(struct buffer *out, const struct host *h);
/* Do rules.hosts and rules.insecure allow it? Returns 0, or -EACCES with a sentence. */
int host_check(const struct host *h, bool tls, const struct config_rules *config,
               char error[TARGET_ERROR_BYTES]);

#endif
