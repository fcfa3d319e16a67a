/*
 * nats_api.h - a reader's connection to NATS, and its questions to the API of JetStream.
 *
 * Thread:  the feed's reader.
 */
#ifndef SLUICE_COLLECT_BROKER_NATS_API_H
#define SLUICE_COLLECT_BROKER_NATS_API_H

#include <jansson.h>

#include "collect/broker/broker.h"

#define NATS_ANSWER_MS 5000

/* clang-format off */
#define NATS_FUNCTIONS(F) \
    F(jsMsgMetaData_Destroy) F(natsConnection_Connect) F(natsConnection_Destroy) \
    F(natsConnection_PublishRequestString) F(natsConnection_PublishString) F(natsInbox_Create) \
    F(natsConnection_RequestString) F(natsConnection_SubscribeSync) F(natsInbox_Destroy) \
    F(natsMsgHeader_Get) F(natsMsg_Destroy) F(natsMsg_GetData) F(natsMsg_GetDataLength) \
    F(natsMsg_GetMetaData) F(natsMsg_GetReply) F(natsMsg_GetSubject) F(natsOptions_Destroy) \
    F(natsOptions_SetSendAsap) F(natsSubscription_Destroy) F(natsSubscription_NextMsg) \
    F(natsSubscription_SetPendingLimits)
struct nats_functions { NATS_FUNCTIONS(LIBRARY_POINTER) };
/* clang-format on */
extern struct nats_functions nats_lib;
extern struct library nats_api_library;

struct nats_api {
    struct broker *broker;
    natsConnection *connection;
    json_t *answer;               /* the last one, or NULL if none has come */
    char why[TARGET_ERROR_BYTES]; /* of the last failure */
};

/* Keeps the reason of a failure. Returns -EIO. */
int nats_api_fail(struct nats_api *a, const char *why);
/* Asks about the feed's stream, or about a consumer of it unless that is NULL. Returns 0; -ENOENT
 * if the consumer or message is not there; or -EIO. */
int nats_api_ask(struct nats_api *a, const char *verb, const char *consumer, const char *body);
/* The same with a JSON value, which it takes, and which is NULL after a lack of memory. */
int nats_api_ask_json(struct nats_api *a, const char *verb, const char *consumer, json_t *body);
/* Asks for the first message from the number `first` on that matches the subject. */
int nats_api_next(struct nats_api *a, uint64_t first, const char *subject);

/* A member of the last answer, or of its member `group` unless that is NULL. A missing text is
 * empty. A missing number is 0, and so is a negative one, by which NATS means "no limit". */
json_t *nats_api_member(const struct nats_api *a, const char *group, const char *key);
uint64_t nats_api_number(const struct nats_api *a, const char *group, const char *key);
const char *nats_api_text(const struct nats_api *a, const char *group, const char *key);

#endif
