/*
 * abi.c - see abi.h.
 */
#include "client/abi.h"

#include <string.h>

#define UP_TO(type, member) (offsetof(struct type, member) + sizeof(((struct type *)0)->member))

static const struct abi abi_0_1 = {
    .options_bytes = UP_TO(sluice_options, arg),
    .stats_bytes = UP_TO(sluice_stats, receipts_unknown),
};
static const struct abi abi_0_2 = {
    .options_bytes = UP_TO(sluice_options, token_file),
    .subscription_bytes = UP_TO(sluice_subscription, wait_for_name),
    .stats_bytes = UP_TO(sluice_stats, receipts_unknown),
};
const struct abi sluice_abi_0_4 = {
    .options_bytes = UP_TO(sluice_options, token_file),
    .subscription_bytes = UP_TO(sluice_subscription, after_epoch),
    .stats_bytes = UP_TO(sluice_stats, receipts_unknown),
};
static const struct abi abi_0_6 = {
    .options_bytes = UP_TO(sluice_options, retry_credentials),
    .subscription_bytes = UP_TO(sluice_subscription, after_epoch),
    .stats_bytes = UP_TO(sluice_stats, receipts_unknown),
};

ABI_DEFINE(_0_1, &abi_0_1)
ABI_DEFINE(_0_2, &abi_0_2)
ABI_DEFINE(_0_4, &sluice_abi_0_4)
ABI_DEFINE(_0_6, &abi_0_6)

void sluice_abi_options_init(const struct abi *abi, void *options)
{
    struct sluice_options defaults;

    sluice_options_init(&defaults);
    memcpy(options, &defaults, abi->options_bytes);
}

static struct sluice_options options_complete(const struct abi *abi, const void *options)
{
    struct sluice_options o;

    sluice_options_init(&o);
    memcpy(&o, options, abi->options_bytes);
    return o;
}

int sluice_abi_open(const struct abi *abi, struct sluice_client **ret, const void *options)
{
    const struct sluice_options o = options_complete(abi, options);

    return sluice_open(ret, &o);
}

int sluice_abi_subscribe(const struct abi *abi, struct sluice_client **ret, const void *options,
                         const void *subscription)
{
    const struct sluice_options o = options_complete(abi, options);
    struct sluice_subscription s = { 0 };

    memcpy(&s, subscription, abi->subscription_bytes);
    return sluice_subscribe(ret, &o, &s);
}

static int join(struct sluice_client **ret, const void *options, const void *member,
                size_t member_bytes)
{
    const struct sluice_options o = options_complete(&abi_0_6, options);
    struct sluice_member m = { 0 };

    memcpy(&m, member, member_bytes);
    return sluice_join(ret, &o, &m);
}

int sluice_join_as_0_7(struct sluice_client **ret, const void *options,
                       const void *member) __asm__("sluice_join_0_7");
int sluice_join_as_0_7(struct sluice_client **ret, const void *options, const void *member)
{
    return join(ret, options, member, UP_TO(sluice_member, on_revoke));
}

int sluice_join_as_0_8(struct sluice_client **ret, const void *options,
                       const void *member) __asm__("sluice_join_0_8");
int sluice_join_as_0_8(struct sluice_client **ret, const void *options, const void *member)
{
    return join(ret, options, member, UP_TO(sluice_member, member_name));
}

void sluice_abi_stats(const struct abi *abi, struct sluice_client *c, void *ret)
{
    struct sluice_stats stats;

    sluice_stats(c, &stats);
    memcpy(ret, &stats, abi->stats_bytes);
}
