/*
 * abi.h - the entry points for objects that were compiled with an earlier sluice.h.
 *
 * A caller allocates sluice_options, sluice_subscription and sluice_stats, so the library must know
 * their sizes. The symbols of the functions that take these structs therefore end in the release
 * that last changed one of them, as in sluice_open_0_9. An earlier symbol copies only the members
 * that its header had, and gives the other members their defaults.
 *
 * To add a member to one of these three structs, append the member, change the suffix in
 * SLUICE_SYMBOL, and add the previous suffix to abi.c. sluice_receipt belongs to the library, and
 * can simply grow at its end. Callers index arrays of sluice_outcome and sluice_event, so these two
 * never change: add a parallel array to the receipt, or a function such as sluice_epoch().
 *
 * sluice_join() has its own suffix, which must change when sluice_options or sluice_member grows.
 * sluice_assignment and sluice_batch can grow at their ends, and sluice_share never changes.
 * tests/e2e/releases/test_released_headers.py enforces these rules.
 */
#ifndef SLUICE_CLIENT_ABI_H
#define SLUICE_CLIENT_ABI_H

#include "client/sluice.h"

/* The bytes that a caller's structs have, without padding at their ends. */
struct abi {
    size_t options_bytes, subscription_bytes, stats_bytes;
};

extern const struct abi sluice_abi_0_4;

void sluice_abi_options_init(const struct abi *abi, void *options);
int sluice_abi_open(const struct abi *abi, struct sluice_client **ret, const void *options);
int sluice_abi_subscribe(const struct abi *abi, struct sluice_client **ret, const void *options,
                         const void *subscription);
void sluice_abi_stats(const struct abi *abi, struct sluice_client *c, void *ret);

/* Defines the four symbols that end in `suffix`. Their names in C differ from those of sluice.h. */
#define ABI_DEFINE(suffix, abi)                                                                    \
    void init_as##suffix(void *o) __asm__("sluice_options_init" #suffix);                          \
    int open_as##suffix(struct sluice_client **ret, const void *o) __asm__("sluice_open" #suffix); \
    int subscribe_as##suffix(struct sluice_client **ret, const void *o,                            \
                             const void *s) __asm__("sluice_subscribe" #suffix);                   \
    void stats_as##suffix(struct sluice_client *c, void *ret) __asm__("sluice_stats" #suffix);     \
    void init_as##suffix(void *o) { sluice_abi_options_init(abi, o); }                             \
    int open_as##suffix(struct sluice_client **ret, const void *o)                                 \
    {                                                                                              \
        return sluice_abi_open(abi, ret, o);                                                       \
    }                                                                                              \
    int subscribe_as##suffix(struct sluice_client **ret, const void *o, const void *s)             \
    {                                                                                              \
        return sluice_abi_subscribe(abi, ret, o, s);                                               \
    }                                                                                              \
    void stats_as##suffix(struct sluice_client *c, void *ret) { sluice_abi_stats(abi, c, ret); }

#endif
