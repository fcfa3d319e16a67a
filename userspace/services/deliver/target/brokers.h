/*
 * brokers.h - the servers, TLS and login of the targets `kafka` and `nats`, which the collector's
 * readers use as well. target_prepare() comes first.
 */
#ifndef SLUICE_DELIVER_TARGET_BROKERS_H
#define SLUICE_DELIVER_TARGET_BROKERS_H

#include <librdkafka/rdkafka.h>
#include <nats/nats.h>

#include "deliver/target/attempt.h"

/* `own` has further names and values, up to a NULL. Returns 0 or -EINVAL. */
int kafka_settings(struct target *t, rd_kafka_conf_t *conf, const char *const (*own)[2],
                   char why[TARGET_ERROR_BYTES]);
/* The caller destroys *ret in every case. */
natsStatus nats_options(struct target *t, long connect_ms, natsOptions **ret);
const char *nats_words(natsStatus status); /* of this thread's last error */

/* For struct library. Each minor release of libnats has a soname and a package of its own. */
#define NATS_TEXT(major, minor)    "libnats.so." #major "." #minor, "libnats" #major "." #minor
#define NATS_RELEASE(major, minor) NATS_TEXT(major, minor)
#define NATS_LIBRARY               NATS_RELEASE(NATS_VERSION_MAJOR, NATS_VERSION_MINOR)
#define KAFKA_LIBRARY              "librdkafka.so.1", "librdkafka1"

#endif
