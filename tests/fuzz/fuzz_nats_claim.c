/*
 * fuzz_nats_claim.c - any text as the description of a consumer. At most one feed owns it, and its
 * numbers are ones that a stream can have.
 */
#include <assert.h>

#include "collect/broker/nats_consumer.h"

#define DIGEST 0xabcd

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = strndup(size > 0 ? (const char *)data : "", size);
    struct nats_identity identity = { 0 };
    uint64_t began;

    assert(text != NULL);
    const enum nats_owner other = nats_consumer_owner(text, 0, &began);
    const enum nats_owner owner = nats_consumer_owner(text, DIGEST, &began);

    assert((owner == OWNER_NOBODY) == (other == OWNER_NOBODY));
    assert(owner == OWNER_THIS_FEED ? other == OWNER_OTHER_FEED : began == 0);
    assert(began < INT64_MAX);
    (void)nats_identity_parse(text, &identity);
    assert(identity.from < INT64_MAX);
    free(text);
    return 0;
}
