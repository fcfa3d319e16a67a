/*
 * nats_identity.h - tells an edited NATS stream from a new one with the same name. The time of
 * creation is not enough, because servers before 2.15 can change it. A consumer is deleted with its
 * stream, so its description keeps the identity (docs/design/spool.md), as one word:
 *
 *   sluice-stream=NAME,CREATED,STABLE,FROM     the members of struct nats_identity
 *
 * Thread:  the feed's reader.
 */
#ifndef SLUICE_COLLECT_BROKER_NATS_IDENTITY_H
#define SLUICE_COLLECT_BROKER_NATS_IDENTITY_H

#include "collect/broker/nats_api.h"

struct nats_identity {
    uint32_t name;    /* follows the @ in the stream's name; the first known value of `created` */
    uint32_t created; /* the digest of the time of creation that the server gave last */
    bool is_stable;   /* that server changes the time only if the stream is recreated or restored */
    uint64_t from;    /* the consumer may have reported lower numbers under another name */
};

/* The identity of the stream in the last answer, if no consumer knows an earlier one. */
struct nats_identity nats_identity_of_stream(const struct nats_api *a);
/* Reads the identity in a description, which may be any text. Returns false if it has none. */
bool nats_identity_parse(const char *description, struct nats_identity *ret);
/* Reads the identity that a consumer keeps. Returns false if it has none, or that of another stream
 * than `now`. `info` is the server's answer about the consumer. */
bool nats_identity_kept(const json_t *info, const struct nats_identity *now,
                        struct nats_identity *ret);
/* Asks for the stream's consumers. Returns the name that one of them keeps, or else now->name. */
uint32_t nats_identity_shared_name(struct nats_api *a, const struct nats_identity *now);
/* Puts the identity into the description of a consumer's configuration, in place of an old one. */
void nats_identity_put(const struct nats_identity *identity, json_t *config);

#endif
