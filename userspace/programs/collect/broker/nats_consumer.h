/*
 * nats_consumer.h - finds or creates the durable consumer of a feed. A feed acknowledges the
 * messages of other subjects, too, so only feeds with the same subjects may share a consumer. A
 * claim in the consumer's description says whose it is: see docs/design/spool.md.
 *
 * Thread:  the feed's reader.
 */
#ifndef SLUICE_COLLECT_BROKER_NATS_CONSUMER_H
#define SLUICE_COLLECT_BROKER_NATS_CONSUMER_H

#include "collect/broker/nats_identity.h"

struct nats_consumer {
    uint32_t digest; /* of the feed's subjects; 0 stands for all */
    char name[144];
    bool is_claimed; /* false: this user may not change the consumer, and uses it as it is */
    uint64_t began;  /* the first number that was delivered under the claim, or 0 */
    uint64_t batch_max, bytes_max, expires_ns_max, pending_max; /* the server's limits; 0: none */
    struct nats_identity stream;
    bool may_be_restored; /* the stream has another time of creation, and NATS cannot say why */
};

enum nats_owner { OWNER_NOBODY, OWNER_THIS_FEED, OWNER_OTHER_FEED };

/* Reads the claim in a description, which may be any text, for the feed with this digest. */
enum nats_owner nats_consumer_owner(const char *description, uint32_t digest, uint64_t *began);
/* c has its digest, and the last answer is about the stream. Returns 0 and leaves an answer about
 * the consumer, or returns a negative errno. */
int nats_consumer_join(struct nats_consumer *c, struct nats_api *a);
/* Asks about the consumer, and takes over its limits. Returns 0; -ESTALE if its claim or the
 * stream's identity has changed; or another negative errno. */
int nats_consumer_check(struct nats_consumer *c, struct nats_api *a);

#endif
